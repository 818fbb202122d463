//! Reads the text files of this directory. `seeds.txt` explains their notation.

use std::{env, fmt, fs};

/// One line of a file.
#[derive(Debug, Clone, Default)]
pub struct Step {
    /// How often it is sent here.
    pub count: usize,
    /// How often it is sent to real servers. Only a step that has this count is scaled.
    pub real_count: Option<usize>,
    pub method: String,
    pub target: String,
    pub body: String,
    /// A variable, and the field of the response that it gets.
    pub capture: Option<(String, String)>,
}

/// A request to measure, with all that it needs.
#[derive(Debug, Clone, Default)]
pub struct Probe {
    pub before: Vec<Step>,
    /// Watches that are open while the request runs.
    pub beside: Vec<Step>,
    pub request: Step,
    pub after: Vec<Step>,
    /// It has no variants.
    pub is_fixed: bool,
    /// It is not exported.
    pub is_private: bool,
    /// It must fail.
    pub is_refused: bool,
}

impl Step {
    pub fn parse(line: &str) -> Step {
        let (line, capture) = line.rsplit_once(" => ").map_or((line, None), |(line, capture)| (line, Some(capture)));
        let capture = capture.and_then(|it| it.split_once('=')).map(|(name, field)| (name.into(), field.into()));
        let (counts, line) =
            line.split_once(' ').filter(|_| line.as_bytes()[0].is_ascii_digit()).unwrap_or(("1", line));
        let mut counts = counts.split("..").map(|count| count.parse().unwrap());
        let mut words = line.splitn(3, ' ').map(String::from);
        let [method, target, body] = [(); 3].map(|()| words.next().unwrap_or_default());
        Step { count: counts.next().unwrap(), real_count: counts.next(), method, target, body, capture }
    }

    pub fn path(&self) -> &str {
        self.target.split('?').next().unwrap()
    }

    /// The same with so many tenths of its count.
    pub fn scaled(&self, tenths: usize) -> Step {
        let count = self.real_count.map_or(self.count, |max| (self.count * scale()).min(max) * tenths / 10);
        Step { count: count.max(1), ..self.clone() }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:.200} {:.500}", self.method, self.target, self.body)
    }
}

pub fn scale() -> usize {
    env::var("EXPENSE_SCALE").map_or(1, |scale| scale.parse().unwrap())
}

pub fn only() -> Option<String> {
    env::var("EXPENSE_ONLY").ok()
}

/// The lines after `[name]`, with the empty ones between them. The files are not compiled in, so an edit needs no build.
fn lines(file: &str, name: &str) -> Vec<String> {
    let text = fs::read_to_string(format!("{}/tests/expense/{file}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let (text, header) = (text.replace("\n    ", " "), format!("[{name}]"));
    let section = text.lines().skip_while(|line| *line != header).skip(1).take_while(|line| !line.starts_with('['));
    section.filter(|line| !line.starts_with("//")).map(String::from).collect()
}

pub fn section(file: &str, name: &str) -> Vec<String> {
    lines(file, name).into_iter().filter(|line| !line.is_empty()).collect()
}

pub fn data(name: &str) -> Vec<Step> {
    section("data.txt", name).iter().map(|line| Step::parse(line)).collect()
}

pub fn seeds() -> Vec<Probe> {
    let mut probes = Vec::new();
    for block in lines("seeds.txt", "requests").split(String::is_empty) {
        let (mut shared, mut requests) = (Probe::default(), Vec::new());
        for line in block {
            match line.split_once(' ').unwrap_or((line, "")) {
                ("before", step) => shared.before.push(Step::parse(step)),
                ("beside", step) => shared.beside.push(Step::parse(step)),
                ("after", step) => shared.after.push(Step::parse(step)),
                ("fixed", _) => shared.is_fixed = true,
                ("refused", _) => shared.is_refused = true,
                ("private", _) => shared.is_private = true,
                _ => requests.push(Step::parse(line)),
            }
        }
        probes.extend(requests.into_iter().map(|request| Probe { request, ..shared.clone() }));
    }
    probes
}

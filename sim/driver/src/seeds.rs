//! The file `planted/seeds.txt`: the seed and the checker that have last found each planted bug. A hunt begins there.
//!
//! A slow machine might not reach a failing seed from the first one. Many changes of the product change which seeds fail,
//! so the hunt rewrites the file with what it finds on turmoil. `--starts N` repeats a hunt from other seeds.
//!
//! The file names only the checker that reports a bug first. So it lacks the workloads `quota`, `tokens` and
//! `wrong-configuration`, which create the states in which other checkers find their bugs.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fs, io};

const HEADER: &str = "\
# Which checker has last found which bug. `cargo sim planted` begins at these seeds, and rewrites this file.
# A run of `sweep` has the default options, and a `hinted` one has the arguments that `cargo sim list` shows for its bug.
# bug                                    run     seed  workload and checker
";

/// The options of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Run {
    /// The default ones.
    Sweep,
    /// The arguments of a bug.
    Hinted,
}

/// How a bug was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BugFinding {
    pub run: Run,
    pub seed: u64,
    pub checker: String,
}

fn parse(line: &str) -> Option<(&str, BugFinding)> {
    let [bug, run, seed, ref checker @ ..] = Vec::from_iter(line.split_whitespace())[..] else { return None };
    let run = [Run::Sweep, Run::Hinted].into_iter().find(|known| known.name() == run)?;
    Some((bug, BugFinding { run, seed: seed.parse().ok()?, checker: checker.join(" ") }))
}

impl Run {
    fn name(self) -> &'static str {
        match self {
            Run::Sweep => "sweep",
            Run::Hinted => "hinted",
        }
    }
}

pub struct Seeds {
    file: PathBuf,
    by_bug: BTreeMap<String, BugFinding>,
}

impl Seeds {
    /// # Errors
    /// If the file cannot be read, or has a malformed or repeated line.
    pub fn read(file: PathBuf) -> io::Result<Self> {
        let invalid = |reason: String| io::Error::other(format!("{}: {reason}", file.display()));
        let text = fs::read_to_string(&file).map_err(|error| invalid(error.to_string()))?;
        let mut by_bug = BTreeMap::new();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let Some((bug, find)) = parse(line) else {
                return Err(invalid(format!("expected a bug, a kind of run, a seed and a checker, found {line:?}")));
            };
            if by_bug.insert(bug.to_owned(), find).is_some() {
                return Err(invalid(format!("{bug} has two lines")));
            }
        }
        Ok(Seeds { file, by_bug })
    }

    /// The hunt for a new bug begins at seed 1.
    pub fn get(&self, bug: &str) -> BugFinding {
        self.by_bug.get(bug).cloned().unwrap_or(BugFinding { run: Run::Hinted, seed: 1, checker: String::new() })
    }

    /// # Errors
    /// Unless the file has a line for each of these bugs, and no other.
    pub fn check(&self, bugs: &[&str]) -> io::Result<()> {
        let missing = bugs.iter().filter(|bug| !self.by_bug.contains_key(**bug));
        let missing = missing.map(|bug| format!("\n{bug} has no line: run `cargo sim planted {bug}`"));
        let stale = self.by_bug.keys().filter(|bug| !bugs.contains(&bug.as_str()));
        let stale = stale.map(|bug| format!("\n{bug} is no bug for the simulator: remove its line"));
        let problems: String = missing.chain(stale).collect();
        if problems.is_empty() { Ok(()) } else { Err(io::Error::other(format!("{}:{problems}", self.file.display()))) }
    }

    /// Writes a new seed at once, because a hunt takes hours and may be interrupted.
    ///
    /// # Errors
    /// If the file cannot be read or written.
    pub fn record(&mut self, bug: &str, find: BugFinding) -> io::Result<()> {
        // Somebody may have edited the file since the hunt began.
        *self = Seeds::read(self.file.clone())?;
        self.by_bug.insert(bug.to_owned(), find);
        let mut lines = String::new();
        for (bug, BugFinding { run, seed, checker }) in &self.by_bug {
            lines += &format!("{bug:<40} {:<6} {seed:>5}  {checker}\n", run.name());
        }
        fs::write(&self.file, format!("{HEADER}{lines}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct TemporaryFile(PathBuf);

    impl TemporaryFile {
        fn new(test: &str) -> Self {
            TemporaryFile(std::env::temp_dir().join(format!("quorate-seeds-{}-{test}", std::process::id())))
        }

        fn with(&self, text: &str) -> io::Result<Seeds> {
            fs::write(&self.0, text)?;
            Seeds::read(self.0.clone())
        }
    }

    impl Drop for TemporaryFile {
        fn drop(&mut self) {
            let _ = fs::remove_file(&self.0);
        }
    }

    #[test]
    fn a_recorded_seed_changes_only_the_line_of_its_bug() {
        let file = TemporaryFile::new("record");
        let mut seeds = file.with("a sweep 21 x\nc hinted 5 x\n").unwrap();
        assert_eq!(["a", "b"].map(|bug| seeds.get(bug).seed), [21, 1]);
        let edited = file.with("a sweep 21 x\nc hinted 6 x\n").unwrap();
        let find = BugFinding { run: Run::Hinted, seed: 30, checker: "locks L1".into() };
        seeds.record("a", find.clone()).unwrap();
        let written = Seeds::read(file.0.clone()).unwrap();
        assert_eq!(["a", "c"].map(|bug| written.get(bug)), [find, edited.get("c")]);
    }

    #[test]
    fn a_missing_and_a_stale_line_are_named() {
        let seeds = TemporaryFile::new("check").with("a sweep 1\nb sweep 2\n").unwrap();
        seeds.check(&["a", "b"]).unwrap();
        assert!(seeds.check(&["a", "b", "c"]).unwrap_err().to_string().contains("\nc has no line"));
        assert!(seeds.check(&["a"]).unwrap_err().to_string().contains("\nb is no bug"));
    }

    #[test]
    fn a_malformed_or_repeated_line_is_refused() {
        let file = TemporaryFile::new("read");
        for (text, reason) in
            [("a", "found \"a\""), ("a none", "found \"a none\""), ("a sweep 1\na sweep 2", "a has two lines")]
        {
            assert!(file.with(text).map(drop).unwrap_err().to_string().ends_with(reason), "{text}");
        }
    }
}

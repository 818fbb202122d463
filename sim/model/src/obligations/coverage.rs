//! Compares what a sweep has reached with the obligations.

use std::collections::{BTreeMap, BTreeSet};

use super::{Counts, Obligation, Origin, all};

/// The obligations that no random request must meet.
#[derive(Default)]
pub struct Lists {
    /// `sim/scripted.txt`: a fixed request must reach them.
    scripted: BTreeSet<Obligation>,
    /// `sim/exceptions.txt`
    excepted: BTreeSet<Obligation>,
}

impl Lists {
    /// The files are not compiled in, so an edit needs no build.
    ///
    /// # Errors
    /// If a line names no obligation or repeats one, or if an exception has no reason.
    pub fn read() -> Result<Lists, String> {
        let read = |path: &str, needs_reasons| {
            let text = std::fs::read_to_string(crate::repository().join(path)).map_err(|error| error.to_string());
            text.and_then(|text| parse(&text, needs_reasons)).map_err(|reason| format!("{path}: {reason}"))
        };
        Ok(Lists { scripted: read("sim/scripted.txt", false)?, excepted: read("sim/exceptions.txt", true)? })
    }
}

fn parse(text: &str, needs_reasons: bool) -> Result<BTreeSet<Obligation>, String> {
    let mut items = BTreeMap::from_iter(all().into_iter().map(|item| (item.to_string(), item)));
    let mut listed = BTreeSet::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let name = line.split_once(" | ").map(|(name, _reason)| name).or((!needs_reasons).then_some(line));
        let name = name.ok_or_else(|| format!("{line:?} has no reason"))?;
        listed.insert(items.remove(name.trim()).ok_or_else(|| format!("{name:?} is no obligation, or is repeated"))?);
    }
    Ok(listed)
}

pub struct Coverage(Vec<Row>);

struct Row {
    item: Obligation,
    random: u64,
    fixed: u64,
    is_scripted: bool,
    is_excepted: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum CoverageStatus {
    Met,
    Scripted,
    Excepted,
    Missing,
}

impl Row {
    fn status(&self) -> CoverageStatus {
        match self {
            Row { random: 1.., .. } => CoverageStatus::Met,
            Row { fixed: 1.., is_scripted: true, .. } => CoverageStatus::Scripted,
            Row { is_excepted: true, .. } => CoverageStatus::Excepted,
            _ => CoverageStatus::Missing,
        }
    }
}

impl Coverage {
    pub fn new(counts: &Counts, lists: &Lists) -> Coverage {
        let rows = all().into_iter().map(|item| {
            let [random, fixed] = [Origin::Random, Origin::Fixed].map(|it| counts.get(&(item.clone(), it)).copied());
            let (is_scripted, is_excepted) = (lists.scripted.contains(&item), lists.excepted.contains(&item));
            Row { item, random: random.unwrap_or(0), fixed: fixed.unwrap_or(0), is_scripted, is_excepted }
        });
        Coverage(rows.collect())
    }

    /// What no random request has reached, unless the lists allow that.
    pub fn missing(&self) -> impl Iterator<Item = &Obligation> {
        self.0.iter().filter(|row| row.status() == CoverageStatus::Missing).map(|row| &row.item)
    }

    /// What is listed as scripted, although no fixed request has reached it.
    pub fn unscripted(&self) -> impl Iterator<Item = &Obligation> {
        self.0.iter().filter(|row| row.is_scripted && row.fixed == 0).map(|row| &row.item)
    }

    /// The sums of each kind, and the items that need attention. `verbose` adds all counts.
    pub fn table(&self, verbose: bool) -> String {
        let line = |title: &str, rows: &[Row]| {
            let all =
                [CoverageStatus::Met, CoverageStatus::Scripted, CoverageStatus::Excepted, CoverageStatus::Missing];
            let counts = all.map(|wanted| format!("{:>10}", rows.iter().filter(|row| row.status() == wanted).count()));
            format!("  {title:<26}{}\n", counts.concat())
        };
        let mut text =
            format!("{:<28}{:>10}{:>10}{:>10}{:>10}\n", "obligations", "random", "scripted", "excepted", "missing");
        for rows in self.0.chunk_by(|one, next| one.item.kind == next.item.kind) {
            text += &line(&rows[0].item.kind.to_string(), rows);
        }
        text += &line("all", &self.0);
        text += &self.section("reached", |row| verbose && row.random + row.fixed > 0);
        text += &self.section("listed as scripted, but met", |row| row.is_scripted && row.random > 0);
        text += &self.section("excepted, but reached", |row| row.is_excepted && row.random + row.fixed > 0);
        text + &self.section("missing", |row| row.status() == CoverageStatus::Missing)
    }

    fn section(&self, title: &str, has: impl Fn(&Row) -> bool) -> String {
        let line = |Row { item, random, fixed, .. }: &Row| match random + fixed {
            0 => format!("  {item}\n"),
            _ => format!("  {:<56} {random:>9} random {fixed:>6} fixed\n", item.to_string()),
        };
        let lines = String::from_iter(self.0.iter().filter(|row| has(row)).map(line));
        if lines.is_empty() { lines } else { format!("\n{title}\n{lines}") }
    }

    /// All counts, as `cargo sim coverage` reads them.
    pub fn tab_separated(&self) -> String {
        self.0.iter().map(|Row { item, random, fixed, .. }| format!("{}\t{item}\n", random + fixed)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::obligations::ObligationKind;

    #[test]
    #[cfg_attr(not(debug_assertions), ignore = "only a build with debug assertions has probes")]
    fn each_line_of_the_lists_names_one_obligation() {
        assert_eq!(Lists::read().err(), None);
    }

    #[test]
    fn an_exception_needs_a_whole_name_and_a_reason() {
        for text in ["route GET /v1/agent/ | a prefix", "opcode 1", "opcode 1 | ", "opcode 1 | once\nopcode 1 | twice"]
        {
            assert!(parse(text, true).is_err(), "{text}");
        }
    }

    #[test]
    fn a_fixed_request_meets_no_obligation_and_a_line_excuses_only_its_own_item() {
        let opcode = |number| Obligation::new(ObligationKind::Opcode, number);
        let mut counts = Counts::from_iter(all().into_iter().map(|item| ((item, Origin::Random), 1)));
        counts.retain(|(item, _), _| ![1, 3, 4, 5, 6].map(opcode).contains(item));
        counts.extend([3, 4].map(|number| ((opcode(number), Origin::Fixed), 1)));
        let lists = Lists { excepted: [1, 2].map(opcode).into(), scripted: [3, 5].map(opcode).into() };
        let coverage = Coverage::new(&counts, &lists);
        assert_eq!(Vec::from_iter(coverage.missing().cloned()), [4, 5, 6].map(opcode));
        assert!(coverage.table(false).contains("excepted, but reached\n  opcode 2 "));
    }
}

//! Compares what a sweep has reached with the obligations and their exceptions.

use std::collections::{BTreeMap, BTreeSet};

use super::{Counts, Item, all};

/// The items of `sim/exceptions.txt`. The file is not compiled in, so an edit needs no build.
///
/// # Errors
/// If a line names no obligation, repeats one, or has no reason.
pub fn exceptions() -> Result<BTreeSet<Item>, String> {
    let text = std::fs::read_to_string(crate::repository().join("sim/exceptions.txt"));
    text.map_err(|error| error.to_string())
        .and_then(|text| parse(&text))
        .map_err(|why| format!("sim/exceptions.txt: {why}"))
}

fn parse(text: &str) -> Result<BTreeSet<Item>, String> {
    let mut items = BTreeMap::from_iter(all().into_iter().map(|item| (item.to_string(), item)));
    let mut excepted = BTreeSet::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (name, _reason) = line.split_once(" | ").ok_or_else(|| format!("{line:?} has no reason"))?;
        excepted.insert(items.remove(name.trim()).ok_or_else(|| format!("{name:?} is no obligation, or is repeated"))?);
    }
    Ok(excepted)
}

pub struct Coverage(Vec<Row>);

struct Row {
    item: Item,
    count: u64,
    is_excepted: bool,
}

impl Row {
    fn is_missing(&self) -> bool {
        self.count == 0 && !self.is_excepted
    }
}

impl Coverage {
    pub fn new(counts: &Counts, exceptions: &BTreeSet<Item>) -> Coverage {
        let rows = all().into_iter().map(|item| Row {
            count: counts.get(&item).copied().unwrap_or(0),
            is_excepted: exceptions.contains(&item),
            item,
        });
        Coverage(rows.collect())
    }

    /// What is neither reached nor excepted.
    pub fn missing(&self) -> impl Iterator<Item = &Item> {
        self.0.iter().filter(|row| row.is_missing()).map(|row| &row.item)
    }

    /// The sums of each kind, and the items that need attention. `verbose` adds all counts.
    pub fn table(&self, verbose: bool) -> String {
        let mut text = format!("{:<38}{:>10}{:>10}{:>10}\n", "obligations", "reached", "excepted", "missing");
        for rows in self.0.chunk_by(|one, next| one.item.kind == next.item.kind) {
            let reached = rows.iter().filter(|row| row.count > 0).count();
            let missing = rows.iter().filter(|row| row.is_missing()).count();
            let excepted = rows.len() - reached - missing;
            text += &format!("  {:<36}{reached:>10}{excepted:>10}{missing:>10}\n", rows[0].item.kind);
        }
        text += &self.section("reached", |row| verbose && row.count > 0);
        text += &self.section("excepted, but reached", |row| row.is_excepted && row.count > 0);
        text + &self.section("missing", Row::is_missing)
    }

    fn section(&self, title: &str, has: impl Fn(&Row) -> bool) -> String {
        let lines =
            String::from_iter(self.0.iter().filter(|row| has(row)).map(|Row { item, count, .. }| match count {
                0 => format!("  {item}\n"),
                _ => format!("  {:<56} {count:>9}\n", item.to_string()),
            }));
        if lines.is_empty() { lines } else { format!("\n{title}\n{lines}") }
    }

    /// All counts, as `cargo sim coverage` reads them.
    pub fn tab_separated(&self) -> String {
        self.0.iter().map(|Row { item, count, .. }| format!("{count}\t{item}\n")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::obligations::Kind;

    #[test]
    #[cfg_attr(not(debug_assertions), ignore = "only a build with debug assertions has probes")]
    fn each_exception_names_one_obligation() {
        assert_eq!(exceptions().err(), None);
    }

    #[test]
    fn an_exception_needs_a_whole_name_and_a_reason() {
        for text in ["route GET /v1/agent/ | a prefix", "opcode 1", "opcode 1 | ", "opcode 1 | once\nopcode 1 | twice"]
        {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn an_exception_excuses_only_its_own_item() {
        let mut counts = Counts::from_iter(all().into_iter().map(|item| (item, 1)));
        counts.retain(|item, _| !["opcode 1", "opcode 11"].contains(&&*item.to_string()));
        let coverage = Coverage::new(&counts, &parse("opcode 1 | why\nopcode 2 | why").unwrap());
        assert_eq!(Vec::from_iter(coverage.missing()), [&Item::new(Kind::Opcode, 11)]);
        assert!(coverage.table(false).contains("excepted, but reached\n  opcode 2 "));
    }
}

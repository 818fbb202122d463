//! What the search has found, and which of it `exceptions.txt` excuses.

use std::collections::BTreeMap;

use crate::script;

/// For each item, such as `memory of GET /v1/kv/{*key}`, the size (in KiB or visits) and the description of its worst case.
#[derive(Default)]
pub struct Findings(BTreeMap<String, (u64, String)>);

impl Findings {
    pub fn add(&mut self, item: String, size: u64, description: String) {
        let worst = self.0.entry(item).or_default();
        *worst = (size, description).max(worst.clone());
    }

    /// Fails for each finding without an exception, and for each exception without a finding.
    pub fn conclude(mut self, section: &str) {
        let mut errors = Vec::new();
        for line in script::section("exceptions.txt", section) {
            let (item, _reason) = line.split_once(": ").expect("an exception has a reason");
            let (item, scale) =
                item.split_once(" at scale ").map_or((item, None), |(item, scale)| (item, scale.parse().ok()));
            if scale.is_some_and(|scale: usize| scale != script::scale()) {
                continue;
            }
            let (item, max) = item.split_once(" up to ").map_or((item, 0), |(item, max)| (item, max.parse().unwrap()));
            match self.0.get(item) {
                Some((size, _)) if *size <= max => drop(self.0.remove(item)),
                None if script::only().is_none() => {
                    errors.push(format!("{item}: nothing is found, so remove this line from exceptions.txt"));
                }
                _ => {}
            }
        }
        errors.extend(self.0.iter().map(|(item, (_, description))| format!("{item}: {description}")));
        assert!(errors.is_empty(), "{} findings:\n{}\n", errors.len(), errors.join("\n"));
    }
}

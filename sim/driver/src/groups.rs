//! Finds out which of many bugs fail a seed alone, without a run for each.
//!
//! They run together. If that fails, their halves run. But each bug changes the run for the others, so both halves can
//! pass. Then these stay apart for the next seeds, until one of them fails again.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, PoisonError};

use crate::planted::Outcome;

/// The seeds for which two halves stay apart.
const APART: u32 = 12;

/// Runs a seed with these bugs.
pub type Run<'a> = &'a dyn Fn(&[&str]) -> io::Result<Outcome>;

/// For each bug that is apart from the rest: the name of its group, and the seeds that are left.
#[derive(Default)]
pub struct Groups(Mutex<BTreeMap<String, (String, u32)>>);

impl Groups {
    /// The groups for the next seed.
    pub fn next<'a>(&self, bugs: &[&'a str]) -> Vec<Vec<&'a str>> {
        let (mut apart, mut groups) = (self.0.lock().unwrap_or_else(PoisonError::into_inner), BTreeMap::new());
        apart.retain(|_, (_, left)| left.checked_sub(1).map(|less| *left = less).is_some());
        for bug in bugs {
            groups.entry(apart.get(*bug).map(|(group, _)| group)).or_insert_with(Vec::new).push(*bug);
        }
        groups.into_values().collect()
    }

    /// The bugs that fail a seed alone, each with its checker. `outcome` is that of a run with all of them.
    pub fn culprits<'a>(&self, bugs: &[&'a str], outcome: Outcome, run: Run<'_>) -> io::Result<Vec<(&'a str, String)>> {
        let Some((_, checker)) = outcome.found else { return Ok(Vec::new()) };
        if let [bug] = bugs {
            return Ok(vec![(bug, checker)]);
        }
        let (left, right) = bugs.split_at(bugs.len() / 2);
        let (of_left, of_right) = (run(left)?, run(right)?);
        if of_left.found.is_none() && of_right.found.is_none() {
            let mut apart = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            for half in [left, right] {
                apart.extend(half.iter().map(|bug| (bug.to_string(), (half.join(","), APART))));
            }
        }
        Ok([self.culprits(left, of_left, run)?, self.culprits(right, of_right, run)?].concat())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_bug_that_fails_a_seed_alone_counts_and_halves_that_pass_stay_apart_for_a_while() {
        // `a` and `b` fail it only together.
        let run = |bugs: &[&str]| {
            let fails = bugs.contains(&"c") || bugs.contains(&"e") || (bugs.contains(&"a") && bugs.contains(&"b"));
            Ok(Outcome { found: fails.then(|| (1, "locks".into())), runs: 1, seconds: 1.0 })
        };
        let (bugs, groups) = (["a", "b", "c", "d", "e"], Groups::default());
        let found = groups.culprits(&bugs, run(&bugs).unwrap(), &run).unwrap();
        assert_eq!(found, [("c", "locks".into()), ("e", "locks".into())]);
        for _ in 0..APART {
            assert_eq!(groups.next(&["a", "b", "d"]), [["d"], ["a"], ["b"]]);
        }
        assert_eq!(groups.next(&["a", "b", "d"]), [["a", "b", "d"]]);
    }
}

//! The checkers: each checks what one run showed, from the outside, against one promise. Start at [`history`].
//!
//! A checker never reports what a correct store could have shown, so every violation is a bug: of the store, or of the
//! simulator. None looks into the servers; the clients' responses and the servers' own metrics are all there is.
//!
//! Which there are, and what each is about: [`CHECKERS`], and those that workloads name.
//!
//! A new checker is a file with a function that takes the run's records and returns a [`Verdict`]. Call the function
//! from a workload's `check`, and name the checker in that workload's `about`. Add histories that the checker must
//! accept and reject to `tests/`.

pub mod consul_locks;
pub mod index;
pub mod linear;
pub mod locks;
pub mod raft;
mod realtime;
mod register;
pub mod revision_order;
pub mod semaphores;
pub mod stream;
#[cfg(test)]
mod tests;
mod verdict;
mod versions;

use std::collections::BTreeMap;
use std::fmt;

pub use verdict::{Verdict, Violation};

use crate::record::history::History;

/// A name, and the promises that it is about.
pub type Checker = (&'static str, &'static str);

/// Those that every run has. All but the last are alarms of the run itself.
pub const CHECKERS: &[Checker] = &[
    ("panic", "nothing panics"),
    ("engine", "every run comes to an end"),
    ("process", "no server ends without cause, and no checkpoint goes back (R2)"),
    (
        "liveness",
        "in calm all servers agree within 60 s, answer, grant every lock, wake every watcher, and let go of what they held",
    ),
    ("script", "the golden script of the seed gives its expected output"),
    ("audit", "in calm, the data is what the clients were told"),
    (
        "contradiction",
        "what one client or one line of a log can tell: A1, A2, A4, A8, G1, G7, G8, L5, L6, L13, L17, L19, N5, N6, R1, R4, R7",
    ),
    ("raft", "R6, L18, one leader per term, one state per entry (Ongaro and Ousterhout 2014)"),
];

/// One checker's verdict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckResult {
    /// The checker's name.
    pub checker: &'static str,
    /// The key it looked at, if it looks at one.
    pub key: Option<String>,
    /// What it found.
    pub verdict: Verdict,
}

/// All verdicts on one run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CheckReport {
    /// In a fixed order: the same run gives the same report.
    pub checks: Vec<CheckResult>,
}

/// Checks what was done to registers. `budget` bounds the search on each of them, in steps: [`linear::BUDGET`] unless
/// the caller has a reason.
pub fn history(history: &History, budget: u64, report: &mut CheckReport) {
    for (key, operations) in history.by_key() {
        report.add("revision-order", Some(key), revision_order::check(&operations));
        report.add("linear", Some(key), linear::check(&operations, budget));
        report.add("index", Some(key), index::check_key(&operations));
    }
    for subject in index::SUBJECTS {
        report.add("index", None, index::check_subject(history, subject));
    }
}

impl CheckReport {
    /// Adds a verdict, of the run or of one register.
    pub fn add(&mut self, checker: &'static str, key: Option<&str>, verdict: Verdict) {
        self.checks.push(CheckResult { checker, key: key.map(String::from), verdict });
    }

    /// Whether no checker found a violation. One that gave up found none.
    pub fn is_ok(&self) -> bool {
        self.violations().next().is_none()
    }

    /// What is wrong, and who says so.
    pub fn violations(&self) -> impl Iterator<Item = (&'static str, &Violation)> {
        self.checks.iter().filter_map(|check| match &check.verdict {
            Verdict::Violation(violation) => Some((check.checker, violation)),
            Verdict::Ok | Verdict::GaveUp { .. } => None,
        })
    }

    /// How many searches gave up.
    pub fn gave_up(&self) -> usize {
        self.checks.iter().filter(|check| matches!(check.verdict, Verdict::GaveUp { .. })).count()
    }
}

/// A line per checker with its counts.
impl fmt::Display for CheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut counts: BTreeMap<&str, [u64; 3]> = BTreeMap::new();
        for check in &self.checks {
            let column = match check.verdict {
                Verdict::Ok => 0,
                Verdict::Violation(_) => 1,
                Verdict::GaveUp { .. } => 2,
            };
            counts.entry(check.checker).or_default()[column] += 1;
        }
        write!(f, "{:<14}  {:>6}  {:>10}  {:>7}", "checker", "ok", "violations", "gave up")?;
        for (checker, [ok, violations, gave_up]) in counts {
            write!(f, "\n{checker:<14}  {ok:>6}  {violations:>10}  {gave_up:>7}")?;
        }
        Ok(())
    }
}

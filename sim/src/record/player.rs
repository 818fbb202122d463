//! Who acts in a run, and by what name.
//!
//! A [`RecordedClient`] is no more than a name: what it does is in `workload`, and who plays in a run says its scene's
//! [cast](crate::scene::Scene::cast). Timeline, page, verdicts and `--without` all call it by the same one.

use std::fmt;

/// The client who changes the cluster: `workload::operator`.
pub const OPERATOR: &str = "op";
/// The client who looks at every server: `observer`.
pub const OBSERVER: &str = "obs";

/// One client. In the order of the cast.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordedClient {
    /// Counted from 1 over the whole cast: no two players write the same value, because they make theirs of it.
    pub number: u32,
    /// The letter of its workload, [`OPERATOR`] or [`OBSERVER`].
    pub role: &'static str,
    /// Counted from 1 over those who do the same; 0 if there is only one in every run.
    pub nth: u32,
}

impl RecordedClient {
    /// Whether it is the operator or the observer, to whom nothing happens.
    pub fn is_staff(&self) -> bool {
        self.nth == 0
    }
}

/// `c2`, `l1`, `op`.
impl fmt::Display for RecordedClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.nth {
            0 => f.write_str(self.role),
            nth => write!(f, "{}{nth}", self.role),
        }
    }
}

#[cfg(test)]
impl RecordedClient {
    /// A client of registers, and nobody else.
    pub fn client(number: u32) -> Self {
        RecordedClient { number, role: "c", nth: number }
    }
}

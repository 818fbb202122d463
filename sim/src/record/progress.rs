//! How far a run is. The run writes it, and a thread beside the run shows it. It never affects the run.

use std::fmt;
use std::sync::Mutex;
use std::time::Duration;

use crate::world::hold;

/// What a run is doing, in the order in which it does so.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunStep {
    /// Clients work under faults, for the second of these times.
    Faults(Duration, Duration),
    /// The servers must agree within the second of these times.
    Recovery(Duration, Duration),
    /// So many of so many audits of the cluster are done.
    Audits(usize, usize),
    /// So many of so many checks of the records are done.
    Checks(usize, usize),
}

impl fmt::Display for RunStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            RunStep::Faults(now, end) => {
                write!(f, "1/4 clients and faults, {} of {} simulated seconds", now.as_secs(), end.as_secs())
            }
            RunStep::Recovery(now, end) => {
                write!(f, "2/4 recovery, {} of at most {} simulated seconds", now.as_secs(), end.as_secs())
            }
            RunStep::Audits(done, all) => write!(f, "3/4 checking the cluster, {done} of {all} checks are done"),
            RunStep::Checks(done, all) => write!(f, "4/4 checking the responses, {done} of {all} checks are done"),
        }
    }
}

/// The newest step of a run, once it has begun.
#[derive(Debug, Default)]
pub struct RunProgress(Mutex<Option<RunStep>>);

impl RunProgress {
    /// The run has come so far.
    pub fn set(&self, step: RunStep) {
        *hold(&self.0) = Some(step);
    }

    /// How far the run has come.
    pub fn get(&self) -> Option<RunStep> {
        *hold(&self.0)
    }
}

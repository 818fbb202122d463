//! Counts how often something happens, and adds up its time, without a lock.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

#[derive(Debug, Default)]
pub struct Meter {
    times: AtomicU64,
    nanos: AtomicU64,
}

/// The values of a [`Meter`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Measured {
    /// The count since the node started.
    pub times: u64,
    /// The total time.
    pub took: Duration,
}

impl Meter {
    pub fn add(&self, took: Duration) {
        self.times.fetch_add(1, Relaxed);
        // 2^64 nanoseconds are 584 years.
        self.nanos.fetch_add(took.as_nanos() as u64, Relaxed);
    }

    pub fn read(&self) -> Measured {
        Measured { times: self.times.load(Relaxed), took: Duration::from_nanos(self.nanos.load(Relaxed)) }
    }
}

//! Counts how often something happens and how long it takes, without a lock.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// The upper bounds of a histogram's buckets, in microseconds.
pub const BOUNDS: [u32; 14] =
    [100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000, 5_000_000, u32::MAX];
/// How many of the last times are kept.
const RECENT: usize = 128;

#[derive(Debug)]
pub struct LatencyMeter {
    times: AtomicU64,
    nanos: AtomicU64,
    buckets: [AtomicU64; BOUNDS.len()],
    /// A ring, in microseconds.
    recent: [AtomicU32; RECENT],
}

impl Default for LatencyMeter {
    fn default() -> Self {
        LatencyMeter {
            times: 0.into(),
            nanos: 0.into(),
            buckets: Default::default(),
            recent: [const { AtomicU32::new(0) }; RECENT],
        }
    }
}

/// All that a [`LatencyMeter`] knows.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MeterDistribution {
    pub total: MeterSummary,
    /// The count between each of [`BOUNDS`] and the one before.
    pub buckets: [u64; BOUNDS.len()],
    /// The last times, the oldest first.
    pub recent: Vec<Duration>,
}

/// The values of a [`LatencyMeter`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct MeterSummary {
    /// The count since the node started.
    pub times: u64,
    /// The total time.
    pub took: Duration,
}

impl LatencyMeter {
    pub fn add(&self, took: Duration) {
        let micros = u32::try_from(took.as_micros()).unwrap_or(u32::MAX);
        self.recent[self.times.fetch_add(1, Relaxed) as usize % RECENT].store(micros, Relaxed);
        self.buckets[BOUNDS.partition_point(|bound| *bound < micros)].fetch_add(1, Relaxed);
        // 2^64 nanoseconds are 584 years.
        self.nanos.fetch_add(took.as_nanos() as u64, Relaxed);
    }

    pub fn distribution(&self) -> MeterDistribution {
        let total = self.read();
        let time = |position: u64| Duration::from_micros(self.recent[position as usize % RECENT].load(Relaxed).into());
        let recent = (total.times.saturating_sub(RECENT as u64)..total.times).map(time).collect();
        MeterDistribution { total, buckets: self.buckets.each_ref().map(|count| count.load(Relaxed)), recent }
    }

    pub fn read(&self) -> MeterSummary {
        MeterSummary { times: self.times.load(Relaxed), took: Duration::from_nanos(self.nanos.load(Relaxed)) }
    }
}

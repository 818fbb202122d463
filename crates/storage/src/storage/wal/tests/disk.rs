//! The world of the log's tests: the disk of the test kit, and a clock that never waits.

use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_testkit::disk::{self, DiskFaults, SimDisk};
use quorate_testkit::rng::{Rng, SeededEntropy};
use quorate_testkit::time::Yielding;

use crate::world::{Clock, Instant, Sleep, WallTime, World, real};

pub(super) const SECTOR: usize = disk::SECTOR as usize;

/// A disk whose faults end with each crash. Clones share it.
#[derive(Clone)]
pub(super) struct FaultyDisk {
    disk: SimDisk,
    entropy: Arc<SeededEntropy>,
}

impl Deref for FaultyDisk {
    type Target = SimDisk;

    fn deref(&self) -> &SimDisk {
        &self.disk
    }
}

/// Writes stay slow, so that other tasks run during each of them.
fn reset(faults: &mut DiskFaults) {
    *faults = DiskFaults { slow_write: Duration::from_millis(1), tear_zeros: true, ..DiskFaults::default() };
}

impl FaultyDisk {
    pub(super) fn new(seed: u64) -> Self {
        let disk = SimDisk::new(Rng::named(seed, "disk"));
        disk.prepare(Path::new("/data"));
        disk.set_faults(reset);
        FaultyDisk { disk, entropy: Arc::new(SeededEntropy::new(Rng::named(seed, "entropy"))) }
    }

    /// Kills the process. The operating system keeps everything that was written.
    pub(super) fn kill(&self) {
        self.end_process();
        self.set_faults(reset);
    }

    /// Cuts the power. A random half of the unsynced data survives.
    pub(super) fn power_loss(&self) {
        self.lose_power();
        self.set_faults(reset);
    }

    /// A separate copy, as after a crash that loses nothing.
    pub(super) fn copy(&self) -> Self {
        FaultyDisk { disk: self.fork(), entropy: self.entropy.clone() }
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.names_in(super::dir())
    }

    /// A world with new handles of this disk. Needed again after each crash.
    pub(super) fn world(&self) -> World {
        World {
            clock: Arc::new(HastyClock(AtomicU64::new(0))),
            net: Arc::new(real::RealNetwork),
            disk: Arc::new(self.mount(Arc::new(Yielding))),
            entropy: self.entropy.clone(),
            spawn: Arc::new(real::RealSpawn),
        }
    }
}

/// Every sleep ends as soon as other tasks have run.
struct HastyClock(AtomicU64);

impl Clock for HastyClock {
    fn now(&self) -> Instant {
        Instant(self.0.load(Ordering::Relaxed))
    }

    fn wall(&self) -> WallTime {
        WallTime(0)
    }

    fn sleep_until(&self, deadline: Instant) -> Sleep {
        self.0.fetch_max(deadline.0, Ordering::Relaxed);
        Box::pin(async {
            for _ in 0..10 {
                tokio::task::yield_now().await;
            }
        })
    }
}

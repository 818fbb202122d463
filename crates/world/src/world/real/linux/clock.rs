//! CLOCK_BOOTTIME, which also counts while the machine is suspended.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// The time since the start of the machine, including the time in which it was suspended.
pub fn since_boot() -> Duration {
    read(ClockId::Boottime)
}

pub(super) fn read(clock: ClockId) -> Duration {
    let time = clock_gettime(clock);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap_or(0))
}

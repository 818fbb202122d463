//! The time since boot, the wall clock, and tokio's timer.
//!
//! The time since boot also counts while the machine is suspended. So a lease that ended in the meantime has ended.
//! tokio's timer does not count then, so a sleep can end late. Code with a deadline must look at the clock again.

use std::time::{Duration, SystemTime};

use super::platform;
use crate::world::{Clock, Instant, Sleep, WallTime};

/// Counts from the start of the machine, so all its processes have the same clock.
pub struct RealClock;

/// The clock starts above zero, so that a time-out can be subtracted from `now`.
pub(super) const HEAD_START: Duration = Duration::from_secs(60);

impl Clock for RealClock {
    fn now(&self) -> Instant {
        Instant::default() + HEAD_START + platform::since_boot()
    }

    fn wall(&self) -> WallTime {
        let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        WallTime(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
    }

    fn sleep_until(&self, deadline: Instant) -> Sleep {
        let left = deadline.since(self.now());
        Box::pin(tokio::time::sleep(left))
    }
}

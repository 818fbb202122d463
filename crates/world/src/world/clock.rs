//! Clocks. All decisions use the monotonic clock. The wall clock is only for people.

use std::future::Future;
use std::ops::{Add, Sub};
use std::pin::Pin;
use std::time::Duration;

/// A moment on the monotonic clock of one machine, in nanoseconds. It has no meaning on other machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Instant(pub u64);

impl Instant {
    /// The time since an earlier moment, or zero if that moment is later.
    pub fn since(self, earlier: Instant) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl Add<Duration> for Instant {
    type Output = Instant;
    fn add(self, duration: Duration) -> Instant {
        Instant(self.0.saturating_add(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl Sub<Duration> for Instant {
    type Output = Instant;
    fn sub(self, duration: Duration) -> Instant {
        Instant(self.0.saturating_sub(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)))
    }
}

/// Milliseconds since 1970. The wall clock can jump in both directions, so no decision uses it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct WallTime(pub u64);

pub type Sleep = Pin<Box<dyn Future<Output = ()> + Send + Sync>>;

pub trait Clock: Send + Sync {
    /// Never goes back, does not follow jumps of the wall clock, and counts while the machine is suspended.
    fn now(&self) -> Instant;
    /// For people.
    fn wall(&self) -> WallTime;
    /// Waits until a moment. If the machine is suspended, the wait can take longer by this time.
    fn sleep_until(&self, deadline: Instant) -> Sleep;
    fn sleep(&self, duration: Duration) -> Sleep {
        self.sleep_until(self.now() + duration)
    }
}

//! Limits the rate of a log line that clients can cause.

use crate::limits;
use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, World};

/// The time of the last line.
#[derive(Default)]
pub(crate) struct Throttle(Mutex<Option<Instant>>);

impl Throttle {
    /// Whether a line may be written now.
    pub fn admits(&self, world: &World) -> bool {
        let now = world.clock.now();
        let mut last = self.0.locked();
        let is_due = last.is_none_or(|last| now.since(last) >= limits::REFUSAL_LOG_PAUSE);
        if is_due {
            *last = Some(now);
        }
        is_due
    }
}

//! Repeats requests that are safe to repeat.

use std::time::Duration;

use crate::error::{Error, Result};
use crate::limits;
use crate::world::{Instant, World};

/// Repeats an attempt after errors that can pass. The attempt must be safe to repeat.
///
/// # Errors
/// The last error when `end` has come, or the first error that does not pass by itself.
pub async fn persist<T, F>(world: &World, end: Instant, mut attempt: impl FnMut() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let mut last = None;
    loop {
        let left = end.since(world.clock.now());
        match world.timeout(left, attempt()).await {
            Some(Err(error)) if error.may_pass() => last = Some(error),
            Some(outcome) => return outcome,
            None => {}
        }
        if world.clock.now() >= end {
            return Err(last.unwrap_or_else(|| Error::Unknown(format!("no answer within {left:?}"))));
        }
        world.sleep(limits::LOCK_RETRY.min(left / PAUSES)).await;
    }
}

/// The pause is this part of the remaining time, so that some attempts are possible even in a short time.
const PAUSES: u32 = 8;

/// The time until `end`, or for ever.
pub fn left(world: &World, end: Option<Instant>) -> Duration {
    end.map_or(Duration::MAX, |end| end.since(world.clock.now()))
}

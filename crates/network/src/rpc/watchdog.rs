//! A time limit for each of many waits, with few timers.
//!
//! A busy connection waits once for each frame, and [`World::timeout`] would create and cancel a timer each time.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use crate::world::{Instant, Sleep, World};

/// The waits of a busy connection share one timer for this long, so their timeouts can be shorter by this time.
const TIMER_REUSE: Duration = Duration::from_millis(100);

pub struct ReusableTimeout {
    limit: Duration,
    /// The timer of an earlier wait, with the time at which it was set.
    timer: Option<(Instant, Sleep)>,
}

impl ReusableTimeout {
    pub fn new(limit: Duration) -> ReusableTimeout {
        debug_assert!(limit >= 10 * TIMER_REUSE, "a limit of {limit:?} would be too inexact");
        ReusableTimeout { limit, timer: None }
    }

    /// As [`World::timeout`], but the time can be shorter by `TIMER_REUSE`.
    pub async fn guard<F: Future>(&mut self, world: &World, future: F) -> Option<F::Output> {
        let (mut future, mut began) = (pin!(future), None);
        poll_fn(|cx| {
            if let Poll::Ready(output) = future.as_mut().poll(cx) {
                return Poll::Ready(Some(output));
            }
            // The wait begins when the future is first pending. It reuses the last timer, unless that one is too old.
            let began = *began.get_or_insert_with(|| world.clock.now());
            self.timer.take_if(|(set, _)| began.since(*set) > TIMER_REUSE);
            let (_, timer) = self.timer.get_or_insert_with(|| (began, world.clock.sleep_until(began + self.limit)));
            std::task::ready!(timer.as_mut().poll(cx));
            self.timer = None;
            Poll::Ready(None)
        })
        .await
    }
}

//! A future with a time limit.
//!
//! An `async fn` would hold the future twice, as its argument and as a local variable. Time limits are nested, and each
//! one would double the memory of a request.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::task::coop;

use super::{Clock, Sleep};

pin_project_lite::pin_project! {
    pub(super) struct Timeout<'a, F> {
        clock: &'a dyn Clock,
        duration: Duration,
        // Most futures are ready at once and need no timer.
        sleep: Option<Sleep>,
        #[pin]
        future: F,
    }
}

impl<'a, F> Timeout<'a, F> {
    pub(super) fn new(clock: &'a dyn Clock, duration: Duration, future: F) -> Self {
        Timeout { clock, duration, sleep: None, future }
    }
}

impl<F: Future> Future for Timeout<'_, F> {
    type Output = Option<F::Output>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = self.project();
        let had_budget = coop::has_budget_remaining();
        if let Poll::Ready(output) = this.future.poll(cx) {
            return Poll::Ready(Some(output));
        }
        let sleep = this.sleep.get_or_insert_with(|| this.clock.sleep(*this.duration));
        // Without budget, tokio's timer is never ready. If the budget was gone before this poll, the future has not had
        // its turn, and may be ready.
        if had_budget && !coop::has_budget_remaining() {
            return Pin::new(&mut coop::unconstrained(sleep)).poll(cx).map(|()| None);
        }
        sleep.as_mut().poll(cx).map(|()| None)
    }
}

#[cfg(test)]
mod tests {
    use std::future::Ready;

    use super::*;
    use crate::world::World;
    use crate::world::real::block_on;

    #[test]
    fn a_future_that_uses_up_the_budget_of_every_poll_times_out() {
        let outcome = block_on(async |world| {
            let began = world.clock.now();
            // Only a failing test runs that long.
            let greedy = async {
                while world.clock.now().since(began) < Duration::from_secs(20) {
                    coop::consume_budget().await;
                }
            };
            world.timeout(Duration::from_millis(1), greedy).await
        });
        assert_eq!(outcome.unwrap(), None);
    }

    #[test]
    fn a_time_limit_holds_its_future_once() {
        fn size<'a, F>(_: impl Fn(&'a World, Duration, Ready<[u8; 1000]>) -> F) -> usize {
            size_of::<F>()
        }
        let size = size(World::timeout);
        assert!(size < 1100, "{size} bytes");
    }
}

//! The time that a simulated disk takes for its work.

use std::task::Poll;
use std::time::Duration;

use quorate_world::world::Sleep;

/// True virtual time, the same for all hosts.
pub trait Time: Send + Sync {
    /// Since the run began.
    fn elapsed(&self) -> Duration;
    /// Sleeps this long.
    fn sleep(&self, duration: Duration) -> Sleep;
}

/// Time for tests: none passes, and no sleep takes any.
pub struct StandingStill;

impl Time for StandingStill {
    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }

    fn sleep(&self, _: Duration) -> Sleep {
        Box::pin(std::future::ready(()))
    }
}

/// No time passes, but every sleep yields to tokio once. So a test can cut the power in the middle of an operation.
pub struct Yielding;

impl Time for Yielding {
    fn elapsed(&self) -> Duration {
        Duration::ZERO
    }

    fn sleep(&self, _: Duration) -> Sleep {
        Box::pin(tokio::task::yield_now())
    }
}

/// Lets other tasks have a turn. Tokio's own needs tokio's scheduler, which is not every engine's.
pub async fn yield_now() {
    let mut had = false;
    std::future::poll_fn(|cx| {
        if std::mem::replace(&mut had, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

//! Keeps the work of clients from outrunning the backstop.
//!
//! Thousands of connections can become ready at once, and fill the memory between two readings of the backstop. So they count
//! their steps, and read the use themselves when the steps could have taken what was free. If it has risen near the limit, all
//! pause until the backstop has acted on that.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::task::{Poll, ready};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use quorate_base::probe;

use super::gauge::MemoryPressure;
use super::{BudgetConnection, ClientBudgets};
use crate::limits;
use crate::sync::Notify;

/// From `REFUSE_GROWTH_PERCENT`, connections pause when the use has risen by the memory divided by this number since
/// the backstop's last reading. They wait for the next reading for at most `PACE_WAIT`.
const PACE_DIVISOR: u64 = 200;
const PACE_WAIT: Duration = Duration::from_secs(1);

pub struct WorkPacer {
    /// The steps until the next reading. Threads can miss a few of each other's. Without a backstop, they never run out.
    steps: AtomicU64,
    /// The use at which the connections pause.
    pause_at: AtomicU64,
    is_paused: AtomicBool,
    /// Tells the backstop that they have paused.
    pub paused: Notify,
    resumed: Notify,
}

impl Default for WorkPacer {
    fn default() -> WorkPacer {
        let (is_paused, paused, resumed) = Default::default();
        WorkPacer { steps: u64::MAX.into(), pause_at: u64::MAX.into(), is_paused, paused, resumed }
    }
}

impl WorkPacer {
    /// Lets the connections go on, after the backstop has acted on this reading.
    pub fn resume(&self, used: u64, limit: u64) {
        let pause_at = MemoryPressure::RefuseGrowth.threshold(limit).max(used + limit / PACE_DIVISOR);
        self.pause_at.store(pause_at, Relaxed);
        // Allow as many steps as fit below `pause_at`, if each takes `STEP_MEMORY`.
        self.steps.store((pause_at - used) / limits::STEP_MEMORY, Relaxed);
        if self.is_paused.swap(false, Relaxed) {
            self.resumed.notify_waiters();
        }
    }
}

impl ClientBudgets {
    /// Counts a step, and says whether it must wait.
    fn must_pause(&self) -> bool {
        let WorkPacer { steps, pause_at, is_paused, paused, .. } = &self.pace;
        if is_paused.load(Relaxed) {
            return true;
        }
        if let Some(left) = steps.load(Relaxed).checked_sub(1) {
            steps.store(left, Relaxed);
            return false;
        }
        // The steps have run out, so read the real use. Pause if it is above `pause_at`, and otherwise allow more
        // steps.
        let (last, limit) = self.gauge.reading();
        let used = self.world.spawn.memory_used(limit).unwrap_or(last);
        let Some(free) = pause_at.load(Relaxed).checked_sub(used) else {
            probe!("connections pause for the backstop");
            is_paused.store(true, Relaxed);
            paused.notify_one();
            return true;
        };
        steps.store(free / limits::STEP_MEMORY, Relaxed);
        false
    }
}

/// Counts a step within one poll of [`paced`] work, and says whether that work must yield first.
pub fn must_pause(connection: &BudgetConnection) -> bool {
    connection.0.budgets.must_pause()
}

/// Runs the work of a connection. Each poll is a step.
pub fn paced<'a, F: Future + ?Sized>(
    connection: &'a BudgetConnection,
    mut work: Pin<&'a mut F>,
) -> impl Future<Output = F::Output> + use<'a, F> {
    let (budgets, mut pause) = (&connection.0.budgets, None::<BoxFuture<'a, ()>>);
    poll_fn(move |cx| -> Poll<F::Output> {
        if pause.is_none() && budgets.must_pause() {
            // The backstop must be able to close it, also if it is a forwarded request.
            connection.0.enlist();
            pause = Some(Box::pin(async {
                // After each of the backstop's readings, only the first few connections may go on.
                let waiting = async {
                    loop {
                        let resumed = budgets.pace.resumed.notified();
                        if !budgets.must_pause() {
                            return;
                        }
                        resumed.await;
                    }
                };
                budgets.world.timeout(PACE_WAIT, waiting).await;
            }));
        }
        if let Some(waiting) = &mut pause {
            ready!(waiting.poll_unpin(cx));
            pause = None;
        }
        work.as_mut().poll(cx)
    })
}

//! Meters the work of patterns and filters, which can be far out of proportion to the request that brings them.
//!
//! A step is one instruction of a pattern at one character, and takes a few nanoseconds. Searches and filters return a
//! plain `bool`, so the meter belongs to the thread. After [`spend`] has refused, their results mean nothing, and
//! [`metered`] drops whatever was made of them. Outside of it, nothing is refused.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use quorate_base::visits;

/// So many steps take about as long as the visit of a row.
const VISIT_STEPS: u64 = 64;
/// The steps between two checks of the flag that cancels the work.
pub(crate) const CANCEL_STEPS: u64 = 1 << 16;

thread_local! {
    /// The steps of this thread since its start.
    static SPENT: Cell<u64> = const { Cell::new(0) };
    /// The highest [`SPENT`] that the current meter allows.
    static LIMIT: Cell<u64> = const { Cell::new(u64::MAX) };
    static CANCELLED: RefCell<Option<Arc<AtomicBool>>> = const { RefCell::new(None) };
}

/// Requests steps. After `false`, the caller must stop, and can return anything.
#[inline]
pub fn spend(steps: usize) -> bool {
    let before = SPENT.get();
    let after = before.saturating_add(steps as u64);
    let is_cancelled = || CANCELLED.with_borrow(|flag| flag.as_ref().is_some_and(|flag| flag.load(Relaxed)));
    if after > LIMIT.get() || (after / CANCEL_STEPS != before / CANCEL_STEPS && is_cancelled()) {
        // All later calls are refused too, also those for no steps.
        SPENT.set(before.max(1));
        LIMIT.set(0);
        return false;
    }
    SPENT.set(after);
    if cfg!(debug_assertions) {
        (before / VISIT_STEPS..after / VISIT_STEPS).for_each(|_| visits::record());
    }
    true
}

/// Whether the current meter has refused steps. Then no result may be cached.
pub fn is_exhausted() -> bool {
    SPENT.get() > LIMIT.get()
}

/// Runs `work`, and returns its result with the steps that it took. There is no result if it needs more than `max`
/// steps, or has noticed that it is `cancelled`. A meter around this one is charged too, but does not stop the work.
pub fn metered<T>(max_steps: u64, cancelled: Option<Arc<AtomicBool>>, work: impl FnOnce() -> T) -> (Option<T>, u64) {
    /// Restores the outer meter, also after a panic.
    struct Outer(u64, Option<Arc<AtomicBool>>);
    impl Drop for Outer {
        fn drop(&mut self) {
            LIMIT.set(self.0);
            CANCELLED.set(self.1.take());
        }
    }
    let began = SPENT.get();
    let _outer = Outer(LIMIT.replace(began.saturating_add(max_steps)), CANCELLED.replace(cancelled));
    let result = work();
    ((!is_exhausted()).then_some(result), SPENT.get() - began)
}

/// The result of `work`, unless it needs more than `max` steps.
pub fn within<T>(max_steps: u64, work: impl FnOnce() -> T) -> Option<T> {
    metered(max_steps, None, work).0
}

//! Sums the memory that a thread has charged to budgets, so that a test can compare it with what the thread allocates.
//!
//! Only builds with debug assertions count. The sum means something only where all nodes run on one thread.

use std::cell::Cell;

use super::BudgetResource;

thread_local! {
    static CHARGED: Cell<usize> = const { Cell::new(0) };
}

/// Adds an amount to this thread's sum, or takes it off. `apply` must wrap around, because another thread may have
/// taken the permit that this one drops.
#[inline]
pub(super) fn record(resource: BudgetResource, amount: usize, apply: fn(usize, usize) -> usize) {
    if cfg!(debug_assertions) && resource.is_memory() {
        CHARGED.set(apply(CHARGED.get(), amount));
    }
}

/// The bytes of all permits that this thread has taken and not dropped. Allowances are not in them.
pub fn charged_bytes() -> usize {
    CHARGED.get()
}

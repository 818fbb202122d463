//! Counts the rows that a thread visits, so that a test can find a scan without measuring time.
//!
//! Only builds with debug assertions count. The product never reads the count, so it cannot influence a result.

use std::cell::Cell;

thread_local! {
    static VISITS: Cell<u64> = const { Cell::new(0) };
}

/// Counts one row of a table, or one entry of an index.
#[inline]
pub fn record() {
    if cfg!(debug_assertions) {
        VISITS.set(VISITS.get() + 1);
    }
}

/// The visits of this thread since its start.
pub fn total() -> u64 {
    VISITS.get()
}

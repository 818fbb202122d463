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
/// The steps between two looks at the flag that cancels the work.
const CANCEL_STEPS: u64 = 1 << 16;

thread_local! {
    /// The steps of this thread since its start.
    static SPENT: Cell<u64> = const { Cell::new(0) };
    /// The highest [`SPENT`] that the current meter allows.
    static LIMIT: Cell<u64> = const { Cell::new(u64::MAX) };
    static CANCELLED: RefCell<Option<Arc<AtomicBool>>> = const { RefCell::new(None) };
}

/// Asks for steps. After `false`, the caller must stop, and can return anything.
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

/// Runs `work`, and returns its result with the steps that it took. There is no result if it needs more than `most`
/// steps, or has noticed that it is `cancelled`. A meter around this one is charged too, but does not stop the work.
pub fn metered<T>(most: u64, cancelled: Option<Arc<AtomicBool>>, work: impl FnOnce() -> T) -> (Option<T>, u64) {
    /// Restores the outer meter, also after a panic.
    struct Outer(u64, Option<Arc<AtomicBool>>);
    impl Drop for Outer {
        fn drop(&mut self) {
            LIMIT.set(self.0);
            CANCELLED.set(self.1.take());
        }
    }
    let began = SPENT.get();
    let _outer = Outer(LIMIT.replace(began.saturating_add(most)), CANCELLED.replace(cancelled));
    let result = work();
    ((!is_exhausted()).then_some(result), SPENT.get() - began)
}

/// The result of `work`, unless it needs more than `most` steps.
pub fn within<T>(most: u64, work: impl FnOnce() -> T) -> Option<T> {
    metered(most, None, work).0
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::folder::Host;
    use crate::filter::Filter;

    fn host(length: usize) -> Host {
        Host { host: "x".repeat(length), ..Host::default() }
    }

    #[test]
    fn a_search_that_is_cut_off_has_no_result() {
        for (text, whole) in [("Host matches `(.?){90}Z`", false), ("not Host matches `(.?){90}Z`", true)] {
            let (filter, host) = (Filter::<Host>::parse(text).unwrap(), host(1000));
            let (result, steps) = metered(u64::MAX, None, || filter.wants(&host));
            assert!(result == Some(whole) && steps > 100_000, "{steps}");
            assert_eq!(within(steps, || filter.wants(&host)), Some(whole));
            assert_eq!(within(steps - 1, || filter.wants(&host)), None);
            assert_eq!(filter.wants(&host), whole, "the meter has ended");
        }
    }

    #[test]
    fn a_cancelled_search_stops_within_its_text() {
        let filter = Filter::<Host>::parse("Host matches `(.?){9000}Z`").unwrap();
        let (result, steps) = metered(u64::MAX, Some(Arc::new(true.into())), || filter.wants(&host(1_000_000)));
        assert!(result.is_none() && steps < CANCEL_STEPS, "{steps}");
    }

    #[test]
    fn comparisons_and_compiling_are_metered_too() {
        let filter = Filter::<Host>::parse(&["Host contains y"; 100].join(" or ")).unwrap();
        assert_eq!(within(10_000, || filter.wants(&host(10))), Some(false));
        assert_eq!(within(10_000, || filter.wants(&host(10_000))), None);
        let parses = |text| within(10_000, || Filter::<Host>::parse(text).is_ok());
        assert_eq!(parses("Host matches `(?i)^web-[^-]+$`"), Some(true));
        assert_eq!(parses(r"Host matches `(?i)\p{Any}`"), None);
    }

    #[test]
    fn an_ordinary_pattern_over_a_large_catalog_is_far_below_the_budget() {
        let filter = Filter::<Host>::parse("Host matches `.*(timeout|refused).*`").unwrap();
        let (_, steps) = metered(u64::MAX, None, || filter.wants(&host(100)));
        assert!(170_000 * steps < crate::internal::REQUEST_STEPS / 2, "{steps}");
    }
}

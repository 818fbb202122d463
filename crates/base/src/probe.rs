//! What the product tells a simulator: the rare branches that a sweep must reach, and checks that are too slow for a server.
//!
//! A probe marks a branch, as FoundationDB's `CODE_PROBE` does. The linker collects all probes, so no list can miss one.
//! Nothing here changes what a node does, and a build without debug assertions contains neither probes nor checks.

use std::cell::Cell;

pub use inventory::submit as register;

/// A branch that the simulator's default sweep must reach.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CoverageProbe {
    /// The path of its module.
    pub module: &'static str,
    /// What happens there. No other probe has the same name.
    pub name: &'static str,
}

inventory::collect!(CoverageProbe);

thread_local! {
    /// A simulated cluster runs on one thread.
    static OBSERVER: Cell<Option<fn(&'static CoverageProbe)>> = const { Cell::new(None) };
}

impl CoverageProbe {
    /// All probes of this program, by module and name.
    pub fn all() -> Vec<&'static CoverageProbe> {
        let mut all = Vec::from_iter(inventory::iter::<CoverageProbe>);
        all.sort_unstable();
        all
    }

    /// Reports each probe that this thread passes from now on, and turns on its expensive checks.
    pub fn observe(observer: fn(&'static CoverageProbe)) {
        OBSERVER.set(Some(observer));
    }

    /// For the macro `probe`.
    pub fn pass(&'static self) {
        if let Some(observer) = OBSERVER.get() {
            observer(self);
        }
    }
}

/// Whether a simulator observes this thread. Only assertions may depend on it.
#[inline]
pub fn is_observed() -> bool {
    cfg!(debug_assertions) && OBSERVER.get().is_some()
}

/// Runs assertions that cost more than the operation around them, but only in the simulator. They must change nothing.
#[inline]
pub fn expensive_check(assertions: impl FnOnce()) {
    if is_observed() {
        assertions();
    }
}

/// Marks a rare branch: `probe!("a follower truncates its log")`, or `probe!(removed > 0, "…")` without a branch of its own.
/// Only the simulator evaluates the condition.
#[macro_export]
macro_rules! probe {
    ($name:literal) => {
        $crate::probe!(true, $name)
    };
    ($condition:expr, $name:literal) => {{
        const PROBE: $crate::probe::CoverageProbe =
            $crate::probe::CoverageProbe { module: module_path!(), name: $name };
        #[cfg(debug_assertions)]
        $crate::probe::register!(PROBE);
        if $crate::probe::is_observed() && $condition {
            PROBE.pass();
        }
    }};
}

#[cfg(all(test, debug_assertions))]
mod tests {
    use std::cell::RefCell;

    use super::*;

    thread_local! {
        static SEEN: RefCell<Vec<&'static str>> = const { RefCell::new(Vec::new()) };
    }

    fn work(is_rare: bool) {
        probe!(is_rare, "rare");
        probe!(false, "never");
        expensive_check(|| SEEN.with_borrow_mut(|seen| seen.push("checked")));
    }

    #[test]
    fn every_probe_is_listed_and_only_an_observed_thread_reports_and_checks() {
        assert_eq!(Vec::from_iter(CoverageProbe::all().iter().map(|probe| probe.name)), ["never", "rare"]);
        work(true);
        assert!(SEEN.take().is_empty());
        CoverageProbe::observe(|probe| SEEN.with_borrow_mut(|seen| seen.push(probe.name)));
        work(false);
        work(true);
        assert_eq!(SEEN.take(), ["checked", "rare", "checked"]);
    }
}

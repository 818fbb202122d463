//! A filter stops when its steps are spent, and then has no result.

use std::sync::Arc;

use super::Filter;
use crate::api::folder::Host;
use crate::steps::{CANCEL_STEPS, metered, within};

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
    assert!(170_000 * steps < crate::limits::REQUEST_STEPS / 2, "{steps}");
}

//! Filter expressions. A valid one must also be able to test a row.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate::api::catalog::{Check, ServiceEntry};
use quorate::filter::Filter;

fuzz_target!(|text: &str| {
    let _bound = quorate_fuzz::Bound::EXPANDING.enforce(text.len());
    if let Ok(filter) = Filter::<ServiceEntry>::parse(text) {
        let entry = ServiceEntry { checks: vec![Check::default()], ..ServiceEntry::default() };
        filter.wants(&entry);
    }
    let _ = Filter::<Check>::parse(text);
});

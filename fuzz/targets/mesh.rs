//! Config entries, services with sidecars, and the certificates of peers. What is accepted can be written back.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate::api::config_entry::ConfigEntry;
use quorate::api::sidecar::Registration;
use quorate::tls::mesh::{Holder, ServiceId};

fuzz_target!(|bytes: &[u8]| {
    let _bound = quorate_fuzz::Bound::LINEAR.enforce(bytes.len());
    Holder::of(&bytes.into());
    let Ok(text) = str::from_utf8(bytes) else { return };
    ServiceId::parse(text);
    let Ok(document) = quorate::hcl::parse(text) else { return };
    let _ = Registration::read(document.clone());
    if let Ok(entry) = ConfigEntry::read(document) {
        entry.requirements();
        assert!(ConfigEntry::read(entry.shown((1, 1))).is_ok());
    }
});

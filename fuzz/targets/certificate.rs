//! Certificates as a stranger can show them: the bytes, or with a first byte of 0, changes to a valid one.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate::tls::constraints;
use quorate::tls::normalize::{ChainPosition, normalized};
use quorate_fuzz::edit;

const VALID: &str = include_str!("../../tests/process/certificates/policies.crt");

fuzz_target!(|data: &[u8]| {
    let _bound = quorate_fuzz::Bound::LINEAR.enforce(data.len());
    let mut bytes = data.to_vec();
    if let [0, edits @ ..] = data {
        bytes = quorate::tls::issue::parse(VALID).expect("a certificate").to_vec();
        edit(&mut bytes, edits);
    }
    let _ = constraints::check_authority(&bytes);
    constraints::without_uris(data, &[b"spiffe://a.consul/web"]);
    constraints::without_uris(b"\xa0\x06\x30\x04\x86\x02.a", &[data]);
    let certificate = bytes.into();
    for position in [ChainPosition::Leaf, ChainPosition::Authority] {
        normalized(&certificate, position);
    }
});

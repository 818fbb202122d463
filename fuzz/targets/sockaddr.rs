//! Templates for addresses.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate::config::sockaddr;
use quorate::world::Link;

fuzz_target!(|text: &str| {
    let _bound = quorate_fuzz::Bound::EXPANDING.enforce(text.len());
    let links =
        [("lo", "127.0.0.1", 8), ("eth0", "10.0.0.5", 24), ("eth0", "2001:db8::5", 64)].map(|(name, addr, prefix)| {
            let addr = addr.parse().expect("an address");
            Link { name: name.into(), addr, prefix, is_up: true, is_point_to_point: false, is_default: name == "eth0" }
        });
    let _ = sockaddr::expand(text, &links);
});

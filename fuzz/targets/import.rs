//! The `state.bin` of a snapshot of Consul, in an archive with valid checksums.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_fuzz::packed;
use serde_json::json;

const HEADER: &[u8] = b"\x81\xa9LastIndex\x07";

fuzz_target!(|records: &[u8]| {
    let content = [HEADER, records].concat();
    let meta = json!({"Version": 1, "ID": "2-7-1", "Index": 7, "Term": 2, "Peers": "", "Configuration": {"Servers": []},
        "ConfigurationIndex": 1, "Size": content.len()});
    let archive = packed(&[("meta.json".into(), meta.to_string().into()), ("state.bin".into(), content)]);
    let imported = quorate::import::read(&mut &archive[..], 0);
    assert!(imported.is_ok() || !records.is_empty(), "the target does not reach the records");
});

//! The `state.bin` of a snapshot of Consul, in an archive with valid checksums.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate::archive::BackupReadPurpose;
use quorate::import::BackupDecoder;
use quorate_fuzz::packed;
use serde_json::json;

const HEADER: &[u8] = b"\x81\xa9LastIndex\x07";

fuzz_target!(|records: &[u8]| {
    let _bound = quorate_fuzz::Bound::CODEC.enforce(records.len());
    let content = [HEADER, records].concat();
    let meta = json!({"Version": 1, "ID": "2-7-1", "Index": 7, "Term": 2, "Peers": "", "Configuration": {"Servers": []},
        "ConfigurationIndex": 1, "Size": content.len()});
    let archive = packed(&[("meta.json".into(), meta.to_string().into()), ("state.bin".into(), content)]);
    let imported = quorate::import::read(&mut &archive[..], 0);
    assert!(imported.is_ok() || !records.is_empty(), "the target does not reach the records");

    // Where the pieces end must not matter.
    let mut decoder = BackupDecoder::new(BackupReadPurpose::Load);
    let fed = archive.chunks(records.len() % 16 + 1).try_for_each(|mut piece| {
        while !piece.is_empty() {
            piece = &piece[decoder.feed(piece)?..];
        }
        Ok(())
    });
    let streamed = fed.and_then(|()| decoder.finish(0));
    assert_eq!(streamed.ok().map(|decoded| decoded.archive.chunks), imported.ok().map(|(archive, _)| archive.chunks));
});

//! Join tokens and init files: any text, and any content with the right checksum.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate::codec;
use quorate::config::JoinToken;
use quorate_agent::config::enrollment::init_file::InitFile;

fuzz_target!(|bytes: &[u8]| {
    let _bound = quorate_fuzz::Bound::CODEC.enforce(bytes.len());
    let _ = format!("quorate-join-{}", String::from_utf8_lossy(bytes)).parse::<JoinToken>();
    if let Ok(token) = codec::decode::<JoinToken>(&quorate_fuzz::with_header(1, bytes))
        && let Some(text) = token.encode()
    {
        assert_eq!(text.parse(), Ok(token));
    }
    if let Ok(file) = codec::decode::<InitFile>(&quorate_fuzz::with_header(1, bytes))
        && let Some(text) = file.encode()
    {
        let _ = (file.window(), file.rows());
        assert_eq!(text.parse(), Ok(file));
    }
});

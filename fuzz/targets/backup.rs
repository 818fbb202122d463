//! Backups with changed bytes and valid checksums. If the first byte is 0, the rest is the whole file.

#![no_main]

use std::io::Read;
use std::sync::LazyLock;

use bytes::Bytes;
use flate2::read::GzDecoder;
use libfuzzer_sys::fuzz_target;
use quorate::archive::{self, BackupOrigin, BackupReadPurpose, RestoreCapacity};
use quorate::import::BackupDecoder;
use quorate::state::{Command, Key};
use quorate_fuzz::{edit, packed, state, with_header};
use uuid::Uuid;

/// The length of the first line. `HEAD` is the length of a chunk's size, version and checksum.
const LINE: usize = "quorate state 1\n".len();
const HEAD: usize = 4 + 5;

/// The names and contents of the files in a valid backup.
static FILES: LazyLock<Vec<(String, Vec<u8>)>> = LazyLock::new(|| {
    let set =
        |key: &str| Command::KvSet { key: Key::from(key), value: Bytes::from_static(b"value"), flags: 7, cas: None };
    let state = state([set("a"), set("b/c")]);
    let mut bytes = Vec::new();
    let origin = BackupOrigin { cluster: Uuid::from_u128(7), index: 3, term: 1, servers: Vec::new() };
    archive::write(&state, &origin, &mut bytes).expect("a backup");
    let mut tar = tar::Archive::new(GzDecoder::new(&bytes[..]));
    let files = tar.entries().expect("a tar").map(|file| {
        let mut file = file.expect("a file");
        let mut content = Vec::new();
        file.read_to_end(&mut content).expect("its content");
        (file.path().expect("its name").display().to_string(), content)
    });
    files.collect()
});

fuzz_target!(|data: &[u8]| {
    let _bound = quorate_fuzz::Bound::CODEC.enforce(data.len());
    let Some((first, rest)) = data.split_first() else { return };
    let bytes = match first {
        0 => rest.to_vec(),
        which => {
            let mut files = FILES.clone();
            let position = usize::from(*which) % files.len();
            let content = &mut files[position].1;
            if content.starts_with(b"quorate state") && which % 2 == 0 {
                // Changes the rows and computes their checksum again.
                let mut rows = content.split_off(LINE + HEAD);
                edit(&mut rows, rest);
                let version = content[LINE + 4];
                content.truncate(LINE + 4);
                content.extend(with_header(version, &rows));
            } else {
                edit(content, rest);
            }
            packed(&files)
        }
    };
    let whole = quorate::import::read(&mut &bytes[..], 0).ok();
    // The server reads pieces, and drops the rows of each part. What it accepts so, the restore must be able to load.
    let mut decoder = BackupDecoder::new(BackupReadPurpose::Restore(RestoreCapacity::default()));
    let fed = bytes.chunks(rest.len() % 600 + 1).try_for_each(|mut piece| {
        while !piece.is_empty() {
            piece = &piece[decoder.feed(piece)?..];
        }
        Ok(())
    });
    if let Ok(streamed) = fed.and_then(|()| decoder.finish(0)) {
        assert_eq!(Some(&streamed.archive.chunks), whole.as_ref().map(|(archive, _)| &archive.chunks));
    }
    if let Some((archive, _)) = whole {
        archive.state.pack(&mut drop);
    }
});

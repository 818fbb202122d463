//! Complete backups, and everything that can be wrong with one.

use std::io::Read;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use sha2::{Digest, Sha256};

use super::encoder::{header, padding};
use super::*;
use crate::codec::hex;
use crate::limits::{ARCHIVE_STEP, KIB, MAX_ARCHIVE, MIB, RESTORE_MARGIN};
use crate::state::{ClusterChange, Command, CommandEntry, Key, LogTime, STATE_FORMAT};

fn state(keys: usize, len: usize) -> State {
    let mut state = State::default();
    for number in 0..keys {
        let command = Command::KvSet {
            key: Key::from(format!("web/{}/key{number}", number % 3).as_bytes()),
            value: Bytes::from(vec![b'a' + (number % 26) as u8; len]),
            flags: number as u64,
            cas: None,
        };
        let entry = CommandEntry::new(LogTime(number as u64), command);
        state.apply(1, &entry, &mut Vec::new());
    }
    state.backup()
}

fn origin() -> BackupOrigin {
    let servers = vec![(Uuid::from_u128(1), "10.0.0.1:8300".into()), (Uuid::from_u128(2), "10.0.0.2:8300".into())];
    BackupOrigin { cluster: Uuid::from_u128(7), index: 42, term: 3, servers }
}

fn packed(state: &State) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(state, &origin(), &mut bytes).unwrap();
    bytes
}

fn refusal(bytes: &[u8]) -> String {
    match read(&mut &bytes[..]) {
        Err(Error::Request(text) | Error::TooLarge(text)) => text,
        other => panic!("not refused: {other:?}"),
    }
}

/// The files in an archive.
fn unzip(bytes: &[u8]) -> Vec<(String, Vec<u8>)> {
    let mut tar = tar::Archive::new(GzDecoder::new(bytes));
    let file = |entry: std::io::Result<tar::Entry<'_, _>>| {
        let mut entry: tar::Entry<'_, GzDecoder<&[u8]>> = entry.unwrap();
        let mut content = Vec::new();
        entry.read_to_end(&mut content).unwrap();
        (entry.path().unwrap().to_string_lossy().into_owned(), content)
    };
    tar.entries().unwrap().map(file).collect()
}

fn write_file(
    out: &mut dyn Write,
    name: &str,
    size: u64,
    content: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    out.write_all(header(name, size).as_bytes())?;
    content(out)?;
    out.write_all(padding(size))
}

fn zip(files: &[(String, Vec<u8>)]) -> Vec<u8> {
    let mut gz = GzEncoder::new(Vec::new(), Compression::fast());
    for (name, content) in files {
        write_file(&mut gz, name, content.len() as u64, |out| out.write_all(content)).unwrap();
    }
    gz.write_all(&[0; 1024]).unwrap();
    gz.finish().unwrap()
}

/// An archive with the right checksums for any content.
fn summed(meta: &[u8], state: &[u8]) -> Vec<u8> {
    let sums = format!("{}  state.bin\n{}  meta.json\n", hex(&Sha256::digest(state)), hex(&Sha256::digest(meta)));
    zip(&[(META.into(), meta.into()), (STATE.into(), state.into()), (SUMS.into(), sums.into())])
}

fn files(state: &State) -> (Vec<u8>, Vec<u8>) {
    let mut files = unzip(&packed(state)).into_iter().map(|(_, content)| content);
    (files.next().unwrap(), files.next().unwrap())
}

#[test]
fn what_is_written_is_read_back() {
    for (keys, len) in [(0, 0), (5, 10), (40, 100_000)] {
        let state = state(keys, len);
        let archive = read(&mut &packed(&state)[..]).unwrap();
        assert_eq!(archive.state.digest(), state.digest());
        let mut chunks = Vec::new();
        state.pack(&mut |chunk| chunks.push(chunk));
        assert_eq!(archive.chunks, chunks);
        assert_eq!(archive.meta.quorate.revision, state.revision());
        assert_eq!((archive.meta.index, archive.meta.term, archive.meta.quorate.cluster), (42, 3, origin().cluster));
    }
}

#[test]
fn the_same_state_gives_the_same_bytes() {
    assert_eq!(packed(&state(9, 100)), packed(&state(9, 100)));
}

#[test]
fn the_envelope_is_consuls() {
    let files = unzip(&packed(&state(5, 10)));
    assert_eq!(files.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>(), [META, STATE, SUMS]);
    let meta: serde_json::Value = serde_json::from_slice(&files[0].1).unwrap();
    assert_eq!(meta["Version"], 1);
    assert_eq!(meta["ID"], "3-42-6");
    assert_eq!((&meta["Index"], &meta["Term"]), (&42.into(), &3.into()));
    assert_eq!(meta["Peers"], serde_json::Value::Null);
    assert_eq!(meta["Configuration"]["Servers"][1]["Address"], "10.0.0.2:8300");
    assert_eq!(meta["Configuration"]["Servers"][1]["Suffrage"], 0);
    assert_eq!(meta["Size"], files[1].1.len());
    let listed = String::from_utf8(files[2].1.clone()).unwrap();
    for (line, (name, content)) in listed.lines().zip(&files) {
        assert_eq!(line, format!("{}  {name}", hex(&Sha256::digest(content))));
    }
    assert_eq!(listed.lines().count(), 2);
}

#[test]
fn an_archive_that_is_cut_anywhere_is_refused() {
    let whole = packed(&state(5, 10));
    for len in 0..whole.len() {
        let text = refusal(&whole[..len]);
        assert!(text.contains("damaged") || text.contains("not a whole backup"), "cut at {len}: {text}");
    }
    let text = refusal(&[&whole[..], b"more"].concat());
    assert!(text.contains("something follows its end"), "{text}");
}

#[test]
fn only_the_whole_trailer_of_etcdctl_may_follow_an_archive() {
    let mut whole = packed(&state(5, 10));
    let end = whole.len();
    whole.extend_from_slice(padding(end as u64));
    whole.extend(Sha256::digest(&whole));
    for split in [0, end - 1, end, end + 1, whole.len() - 1] {
        assert_eq!(read(&mut whole[..split].chain(&whole[split..])).unwrap().meta.index, 42);
    }
    let unpadded = [&whole[..end], &vec![1; whole.len() - end]].concat();
    for wrong in [&whole[..whole.len() - 1], &[&whole[..], &[0]].concat(), &unpadded] {
        assert!(refusal(wrong).contains("something follows its end"));
    }
}

#[test]
fn a_flipped_bit_is_refused_or_means_nothing() {
    let state = state(5, 10);
    let whole = packed(&state);
    let mut harmless = 0;
    for bit in 0..whole.len() * 8 {
        let mut bad = whole.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        match read(&mut &bad[..]) {
            Err(Error::Request(_)) => {}
            Ok(archive) => {
                assert_eq!(archive.state.digest(), state.digest(), "bit {bit}");
                harmless += 1;
            }
            Err(other) => panic!("bit {bit}: {other:?}"),
        }
    }
    // Some bits do not matter: flags, time and system in the header of gzip, and codes that its content never uses.
    assert!(harmless < whole.len() * 8 / 20, "{harmless} of {}", whole.len() * 8);
}

/// The checksums are right here. The checksum of a row, the digest, or the description shows the damage.
#[test]
fn a_flipped_bit_under_right_sums_is_refused() {
    let (meta, content) = files(&state(5, 10));
    for bit in 0..content.len() * 8 {
        let mut bad = content.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        refusal(&summed(&meta, &bad));
    }
    for len in 0..content.len() {
        refusal(&summed(&meta, &content[..len]));
    }
}

#[test]
fn whole_chunks_that_are_missing_twice_there_or_of_another_state_are_refused() {
    let (meta, content) = files(&state(40, 100_000));
    let line = content.iter().position(|byte| *byte == b'\n').unwrap() + 1;
    let first = 4 + u32::from_le_bytes(content[line..line + 4].try_into().unwrap()) as usize;
    assert!(line + first < content.len(), "there are several chunks");
    let without = [&content[..line], &content[line + first..]].concat();
    assert!(refusal(&summed(&meta, &without)).contains("damaged"));
    let only = &content[..line + first];
    assert!(refusal(&summed(&meta, only)).contains("damaged"));
    let (_, other) = files(&state(41, 100_000));
    assert!(refusal(&summed(&meta, &other)).contains("meta.json does not describe the state"));
}

#[test]
fn what_is_not_ours_is_called_by_its_name() {
    let (meta, content) = files(&state(5, 10));
    let text = |name: &str, content: &[u8]| (name.to_string(), content.to_vec());
    let mut consul: serde_json::Value = serde_json::from_slice(&meta).unwrap();
    consul.as_object_mut().unwrap().remove("Quorate");
    let consul = serde_json::to_vec(&consul).unwrap();
    let mut newer: serde_json::Value = serde_json::from_slice(&meta).unwrap();
    newer["Quorate"]["Format"] = (STATE_FORMAT + 1).into();
    let newer = serde_json::to_vec(&newer).unwrap();
    let layout = [b"quorate state 2\n", &content[16..]].concat();
    let sums = unzip(&packed(&state(5, 10))).remove(2).1;
    let wrong = String::from_utf8(sums.clone()).unwrap().replace(['0', '1', '2'], "3").into_bytes();
    for (bytes, says) in [
        (Vec::new(), "it is empty"),
        (b"PK\x03\x04".to_vec(), "it does not begin as gzip does"),
        (b"{}".to_vec(), "it does not begin as gzip does"),
        (zip(&[]), "meta.json is not in it"),
        (zip(&[text(META, &meta), text(SUMS, &sums)]), "state.bin is not in it"),
        (zip(&[text(META, &meta), text(STATE, &content)]), "SHA256SUMS is not in it"),
        (zip(&[text(META, &meta), text(META, &meta)]), "meta.json is there twice"),
        (zip(&[text("etc/passwd", b"x")]), "it contains \"etc/passwd\""),
        (zip(&[text(META, &meta), text(STATE, &content), text(SUMS, &wrong)]), "its checksums are wrong"),
        (zip(&[text(META, &meta), text(STATE, &content), text(SUMS, b"x")]), "its checksums are wrong"),
        (summed(b"{}", &content), "meta.json is invalid"),
        (summed(&consul, b"\x00\x83msgpack"), "a snapshot of Consul"),
        (summed(&consul, b""), "a snapshot of Consul"),
        (summed(&newer, &content), "the version that wrote it, or a newer one"),
        (summed(&meta, &layout), "the backup has layout 2"),
        (summed(&consul, &content), "meta.json does not describe the state"),
    ] {
        let said = refusal(&bytes);
        assert!(said.contains(says), "{said}");
    }
}

/// A megabyte of gzip can contain a gigabyte of zeros. The reader must check sizes before it allocates memory.
#[test]
fn what_unpacks_to_too_much_is_refused() {
    let (meta, _) = files(&state(0, 0));
    let zeros = |name: &str, size: u64, begin: &[u8]| {
        let mut gz = GzEncoder::new(Vec::new(), Compression::fast());
        write_file(&mut gz, META, meta.len() as u64, |out| out.write_all(&meta)).unwrap();
        write_file(&mut gz, name, size, |out| {
            out.write_all(begin)?;
            std::io::copy(&mut std::io::repeat(0).take((8 << 20) - begin.len() as u64), out).map(drop)
        })
        .unwrap();
        gz.finish().unwrap()
    };
    let claims = [b"quorate state 1\n", &u32::MAX.to_le_bytes()[..]].concat();
    assert!(refusal(&zeros(STATE, 8 << 20, &claims)).contains("a part of it claims to have 4294967295 bytes"));
    assert!(refusal(&zeros(SUMS, 8 << 20, b"")).contains("its description is too long"));
    assert!(refusal(&zeros("././@LongLink", 8 << 20, b"")).contains("@LongLink"));
    assert!(refusal(&zeros(STATE, 1 << 30, b"")).contains("it ends early"));
    for begin in [&b""[..], b"quorate state 1\n"] {
        assert!(refusal(&zeros(STATE, 1 << 44, begin)).contains("a restore takes at most 34359738368 bytes"));
    }
    let mut endless = GzEncoder::new(Vec::new(), Compression::fast());
    endless.write_all(&vec![0; 2 * MIB]).unwrap();
    assert!(refusal(&endless.finish().unwrap()).contains("something follows the end of its tar"));

    #[derive(Serialize, Deserialize)]
    struct Empty(Vec<(u8, u8, u8)>);
    impl crate::codec::Stored for Empty {
        const NAME: &'static str = "empty rows";
        const VERSION: u8 = 1;
    }
    let part = crate::codec::encode(&Empty(vec![(0, 0, 0); 210_000])).unwrap();
    let error = crate::state::restore::unpack(&part, &mut State::loader()).unwrap_err();
    assert!(error.to_string().contains("at most 209715 rows"), "{error}");
}

fn decode(file: &[u8], piece: usize, purpose: BackupReadPurpose) -> Result<(BackupArchive, BackupSummary)> {
    let mut unpacker = BackupUnpacker::new(purpose);
    for mut rest in file.chunks(piece) {
        while !rest.is_empty() {
            rest = &rest[unpacker.feed(rest, &mut |_| Ok(()))?..];
        }
    }
    let UnpackedBackup::Ours(archive, summary) = unpacker.finish(&mut |_| Ok(()))? else { panic!("it is foreign") };
    Ok((*archive, summary))
}

fn apply(state: &mut State, command: Command) {
    state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
}

fn with_quota(quota: u64) -> RestoreCapacity {
    let mut state = State::default();
    apply(&mut state, Command::Cluster(ClusterChange::Upgrade { version: STATE_FORMAT, new: true }));
    let change = ClusterChange::Configure { enforce_agent_tokens: None, lock_delay: None, quota: Some(quota) };
    apply(&mut state, Command::Cluster(change));
    RestoreCapacity::of(&state)
}

#[test]
fn the_size_is_known_before_the_first_byte_and_only_what_shrinks_is_compressed() {
    let mut state = state(8, 400_000);
    for number in 0..6_u8 {
        let mut value = vec![0; 400_000];
        let mut random = u64::from(number);
        value.fill_with(|| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (random >> 56) as u8
        });
        apply(
            &mut state,
            Command::KvSet { key: Key::from(&[b'z', number][..]), value: value.into(), flags: 0, cas: None },
        );
    }
    let encoder = BackupSizer::with_file_size(state.backup(), origin(), 0).finish().unwrap();
    let (size, pieces) = (encoder.size().unwrap(), Vec::from_iter(encoder));
    assert!(pieces.iter().all(|piece| piece.len() < MIB + KIB));
    let file = pieces.concat();
    assert_eq!(file.len() as u64, size);
    assert!((2_400_000..2_450_000).contains(&size), "{size}");
    assert_eq!(unzip(&file).len(), 3);
    assert_eq!(read(&mut &file[..]).unwrap().state.digest(), state.backup().digest());
}

#[test]
fn the_file_is_the_same_however_much_of_it_is_kept() {
    let state = state(7, 400_000);
    let file = packed(&state);
    assert_eq!(read(&mut &file[..]).unwrap().state.digest(), state.digest());
    for max_kept_bytes in [0, file.len() / 2, usize::MAX] {
        let encoder = BackupSizer::with_file_size(state.clone(), origin(), max_kept_bytes).finish().unwrap();
        assert_eq!(encoder.size(), Some(file.len() as u64));
        assert!(Vec::from_iter(encoder).concat() == file, "with {max_kept_bytes} bytes kept");
    }
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only a build with debug assertions counts visits")]
fn a_part_is_compressed_twice_only_for_a_download_that_cannot_keep_it() {
    let state = state(7, 400_000);
    let visits = |max_kept_bytes: Option<usize>| {
        let before = quorate_base::visits::total();
        let sizer = match max_kept_bytes {
            Some(bytes) => BackupSizer::with_file_size(state.clone(), origin(), bytes),
            None => BackupSizer::new(state.clone(), origin()),
        };
        sizer.finish().unwrap().for_each(drop);
        quorate_base::visits::total() - before
    };
    let [file, unkept, bounded, kept] = [None, Some(0), Some(packed(&state).len() / 2), Some(usize::MAX)].map(visits);
    assert_eq!(unkept, file + 4, "each of the four parts is compressed again");
    assert!(kept <= unkept / 2 + 1, "{kept} visits are not half of {unkept}");
    assert!(kept < bounded && bounded < unkept, "{bounded} visits are not between {kept} and {unkept}");
}

#[test]
fn each_purpose_checks_all_rows_and_keeps_only_what_it_needs() {
    for (state, piece) in [(state(9, 100), 1), (state(25, 100_000), 1_000)] {
        let file = packed(&state);
        let whole = read(&mut &file[..]).unwrap();
        let verified = decode(&file, piece, BackupReadPurpose::Verify).unwrap().0;
        assert_eq!((&verified.meta, verified.chunks.len(), verified.state.stored_bytes()), (&whole.meta, 0, 0));
        let restored = decode(&file, piece, BackupReadPurpose::Restore(RestoreCapacity::default())).unwrap().0;
        assert_eq!((&restored.chunks, restored.state.stored_bytes()), (&whole.chunks, 0));
        let summary = decode(&file, piece, BackupReadPurpose::Inspect(BackupSummary::with_keys("web/", 2))).unwrap().1;
        assert_eq!(summary.into_shares(), (whole.kinds(), Some(whole.keys("web/", 2))));
    }
    let (meta, content) = files(&state(25, 100_000));
    let first = 20 + u32::from_le_bytes(content[16..20].try_into().unwrap()) as usize;
    let error = decode(&summed(&meta, &content[..first]), MIB, BackupReadPurpose::Verify).unwrap_err();
    assert!(error.to_string().contains("the digest of its rows is wrong"), "{error}");
}

#[test]
fn one_step_unpacks_a_bounded_part_of_its_input() {
    let file = packed(&state(10, 4 * ARCHIVE_STEP / 10));
    let taken = BackupUnpacker::new(BackupReadPurpose::Verify).feed(&file, &mut |_| Ok(())).unwrap();
    assert!(taken < file.len() / 2, "{taken} of {}", file.len());
}

#[test]
fn the_quota_bounds_a_restore_before_its_rows_are_read() {
    let announced = |size: u64, quota: u64| {
        let mut gz = GzEncoder::new(Vec::new(), Compression::fast());
        gz.write_all(&[header(STATE, size).as_bytes(), &b"quorate state 1\n\0\0\x01\0"[..], &[0; 99]].concat())
            .unwrap();
        decode(&gz.finish().unwrap(), MIB, BackupReadPurpose::Restore(with_quota(quota))).unwrap_err().to_string()
    };
    assert!(announced(RESTORE_MARGIN + 2_000, 1_000).contains("it ends early"));
    assert!(announced(RESTORE_MARGIN + 2_001, 1_000).contains("Raise the quota"));
    for quota in [0, MAX_ARCHIVE] {
        assert!(announced(MAX_ARCHIVE, quota).contains("it ends early"));
        assert!(announced(MAX_ARCHIVE + 1, quota).contains("whatever the quota is"));
    }
}

#[test]
fn small_rows_count_with_their_memory_against_that_of_the_servers() {
    let backup = state(1_000, 1);
    let mut cluster = State::default();
    apply(&mut cluster, Command::Cluster(ClusterChange::Upgrade { version: 10, new: false }));
    let read = |memory| {
        decode(&packed(&backup), MIB, BackupReadPurpose::Restore(RestoreCapacity::with_memory(&cluster, Some(memory))))
    };
    assert!(read(2 * backup.footprint()).is_ok());
    assert!(matches!(read(2 * backup.footprint() - 2), Err(Error::TooLarge(_))));
}

/// tar's octal digits end below 8 GiB.
#[test]
fn a_backup_can_announce_more_than_8_gib() {
    let mut state = State::default();
    apply(&mut state, Command::Cluster(ClusterChange::Upgrade { version: 10, new: false }));
    let header = header(STATE, 9 << 30);
    assert_eq!(header.entry_size().unwrap(), 9 << 30);
    let mut gz = GzEncoder::new(Vec::new(), Compression::fast());
    gz.write_all(&[header.as_bytes(), &b"quorate state 1\n\0\0\x01\0"[..], &[0; 99]].concat()).unwrap();
    let file = gz.finish().unwrap();
    for (memory, expected) in [(16 << 30, "it ends early"), (8 << 30, "limits.memory")] {
        let error = decode(&file, MIB, BackupReadPurpose::Restore(RestoreCapacity::with_memory(&state, Some(memory))))
            .unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }
}

/// Go writes the size of a file of 8 GiB so.
#[test]
fn a_size_in_a_pax_header_counts() {
    let files = unzip(&packed(&state(5, 10)));
    let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (name, content) in &files {
        let mut size = content.len() as u64;
        if name == STATE {
            tar.append_pax_extensions([("size", std::mem::take(&mut size).to_string().as_bytes())]).unwrap();
        }
        tar.append(&header(name, size), &content[..]).unwrap();
    }
    let file = tar.into_inner().unwrap().finish().unwrap();
    assert_eq!(read(&mut &file[..]).unwrap().state.digest(), state(5, 10).digest());
}

#[test]
fn it_is_told_what_the_state_is_made_of() {
    let archive = read(&mut &packed(&state(9, 100))[..]).unwrap();
    let kinds = archive.kinds();
    let keys = kinds.iter().find(|kind| kind.name == "KVS").unwrap();
    assert_eq!(keys.count, 9);
    assert!(kinds.is_sorted_by(|a, b| a.size >= b.size));
    let names =
        |shares: Vec<DataKindSize>| shares.into_iter().map(|share| (share.name, share.count)).collect::<Vec<_>>();
    assert_eq!(names(archive.keys("", 1)), [("web".to_string(), 9)]);
    assert_eq!(names(archive.keys("", 2)), [("web/0".to_string(), 3), ("web/1".into(), 3), ("web/2".into(), 3)]);
    assert_eq!(names(archive.keys("web/1", 2)), [("web/1".to_string(), 3)]);
    assert_eq!(names(archive.keys("none", 2)), []);
}

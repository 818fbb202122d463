//! Verifies the files of a generation before fjall opens them, and changes its list of tables where fjall has no way to.
//!
//! fjall trusts its *manifest*, the list of its tables, without looking at its checksum. When it opens a database, it
//! deletes the tables that the manifest does not name and all older manifests, and it takes a missing file for a
//! creation that was interrupted. So damage in one file would cost sound ones.
//!
//! The format is that of lsm-tree 3. Numbers are little-endian, and checksums are XXH3-128.
//!
//! | file | content |
//! |---|---|
//! | `keyspaces/<n>/current` | the number of the manifest, and the checksum of its whole file |
//! | `keyspaces/<n>/v<number>` | the manifest. Its section `tables` has levels, a level has runs, and a run has tables |
//! | `keyspaces/<n>/tables/<id>` | a table. Its sections consist of blocks, each with checksums |
//!
//! Manifests and tables end with a list of their sections, and a trailer that points to this list.

#![expect(clippy::disallowed_methods, reason = "fjall's files are not on a world's disk")]

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, Cursor, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use twox_hash::XxHash3_128;

use crate::world::real::sync_dir;

/// Retries to lock the checkpoint's database, whose previous user may be about to close it.
const CHECKPOINT_LOCK_RETRIES: usize = 3;
/// Pause between attempts to lock the checkpoint's database.
const CHECKPOINT_LOCK_PAUSE: Duration = Duration::from_millis(100);

/// fjall's list of keyspaces, and the rows.
const KEYSPACES: [&str; 2] = ["keyspaces/0", "keyspaces/1"];
/// The sections of a table that consist of blocks.
const BLOCK_SECTIONS: [&[u8]; 6] = [b"data", b"tli", b"index", b"filter", b"filter_tli", b"meta"];
const TRAILER_MAGIC: &[u8; 6] = b"SFA!\x01\x00";
const TRAILER_BYTES: u64 = 38;
const BLOCK_HEADER_BYTES: usize = 33;
/// A table in a run: its id, a checksum with its type, and a sequence number.
const TABLE_ENTRY_BYTES: usize = 33;
/// A manifest has one byte for the number of runs in a level.
const MAX_RUNS: usize = u8::MAX as usize;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum VerificationDepth {
    /// Enough to know which files fjall may delete.
    Manifests,
    /// Reads every table, too.
    Blocks,
}

/// Verifies the generation in `dir`. Only if all is sound, it repairs what would keep fjall from reading it.
///
/// # Errors
/// `InvalidData`, `UnexpectedEof` or `NotFound` for damage, and `WouldBlock` if the database is open.
pub(super) fn prepare(dir: &Path, depth: VerificationDepth) -> io::Result<()> {
    let _lock = FjallLock::acquire(&dir.join("lock"))?;
    in_file(&dir.join("version"), |path| fs::metadata(path))?;
    let mut manifests = Vec::new();
    for keyspace in KEYSPACES {
        let manifest = LsmManifest::read(dir.join(keyspace))?;
        for id in manifest.tables() {
            in_file(&manifest.dir.join(format!("tables/{id}")), |path| match depth {
                VerificationDepth::Manifests => fs::metadata(path).map(drop),
                VerificationDepth::Blocks => verify_table(File::open(path)?),
            })?;
        }
        manifests.push(manifest);
    }
    let has_journal = fs::read_dir(dir)?.flatten().any(|entry| entry.path().extension().is_some_and(|e| e == "jnl"));
    if !has_journal {
        // It is always empty, but without it fjall shows no rows.
        File::create(dir.join("0.jnl"))?;
    }
    manifests.into_iter().filter(LsmManifest::has_overflowed).try_for_each(LsmManifest::repair)
}

/// Takes tables out of the rows of the closed generation in `dir`, in one atomic step. fjall deletes their files when it opens
/// the database. If a single run is left, it goes to the last level, where later merges need not rewrite all of it.
pub(super) fn remove_tables(dir: &Path, ids: &BTreeSet<u64>) -> io::Result<()> {
    let _lock = FjallLock::acquire(&dir.join("lock"))?;
    let mut manifest = LsmManifest::read(dir.join(KEYSPACES[1]))?;
    let stays = |entry: &&[u8]| table_id(entry).is_none_or(|id| !ids.contains(&id));
    for runs in &mut manifest.levels {
        runs.iter_mut().for_each(|run| *run = run.chunks(TABLE_ENTRY_BYTES).filter(stays).flatten().copied().collect());
        runs.retain(|run| !run.is_empty());
    }
    // Sorting moves the only level that is not empty to the end.
    if manifest.levels.iter().flatten().count() == 1 {
        manifest.levels.sort_by_key(Vec::len);
    }
    manifest.write_next()
}

fn table_id(entry: &[u8]) -> Option<u64> {
    entry.first_chunk().copied().map(u64::from_le_bytes)
}

/// fjall's own lock. While another process holds it, the files can change.
struct FjallLock(File);

impl FjallLock {
    fn acquire(path: &Path) -> io::Result<FjallLock> {
        let file = in_file(path, |path| File::options().read(true).write(true).open(path))?;
        for _ in 0..CHECKPOINT_LOCK_RETRIES {
            match file.try_lock() {
                Ok(()) => return Ok(FjallLock(file)),
                Err(TryLockError::WouldBlock) => std::thread::sleep(CHECKPOINT_LOCK_PAUSE),
                Err(TryLockError::Error(error)) => return Err(error),
            }
        }
        Err(io::ErrorKind::WouldBlock.into())
    }
}

impl Drop for FjallLock {
    fn drop(&mut self) {
        // Closing is not enough while a child process that is being started has a copy of the file.
        let _ = self.0.unlock();
    }
}

/// The entries of a run's tables.
type LsmRun = Vec<u8>;

struct LsmManifest {
    /// The directory of the keyspace.
    dir: PathBuf,
    number: u64,
    bytes: Vec<u8>,
    levels: Vec<Vec<LsmRun>>,
}

impl LsmManifest {
    fn read(dir: PathBuf) -> io::Result<LsmManifest> {
        let (number, checksum) = in_file(&dir.join("current"), |path| {
            let mut file = File::open(path)?;
            Ok((u64::from_le_bytes(array(&mut file)?), array(&mut file)?))
        })?;
        in_file(&dir.join(format!("v{number}")), |path| {
            let bytes = fs::read(path)?;
            verify_checksum(&bytes, checksum)?;
            let tables = sections(&mut Cursor::new(&bytes))?.into_iter().find(|(name, _)| name == b"tables");
            let (_, section) = tables.ok_or_else(|| invalid("it has no list of tables"))?;
            let list = &bytes[section.start as usize..section.end as usize];
            // Earlier releases let level 0 grow beyond `MAX_RUNS`, and stored only the low byte of the count. So try 0,
            // 256, 512 and so on as the number of uncounted runs, until the list decodes.
            let mut hidden_runs = (0..list.len() / TABLE_ENTRY_BYTES + 1).step_by(MAX_RUNS + 1);
            let levels = hidden_runs.find_map(|hidden| decode_levels(list, hidden));
            let levels = levels.ok_or_else(|| invalid("its list of tables is unreadable"))?;
            Ok(LsmManifest { dir, number, bytes, levels })
        })
    }

    fn tables(&self) -> impl Iterator<Item = u64> {
        let entries = self.levels.iter().flatten().flat_map(|run| run.chunks(TABLE_ENTRY_BYTES));
        entries.filter_map(table_id)
    }

    fn has_overflowed(&self) -> bool {
        self.levels.iter().any(|runs| runs.len() > MAX_RUNS)
    }

    fn repair(self) -> io::Result<()> {
        self.write_next()?;
        tracing::warn!(dir = %self.dir.display(), "repaired a checkpoint with too many unmerged files; no data is lost");
        Ok(())
    }

    /// Writes the next manifest, with the oldest runs of a level that overflows in the level below. The order of all runs
    /// stays the same.
    fn write_next(&self) -> io::Result<()> {
        // The list has the number of levels, for each level the number of runs, and for each run the number of tables
        // and their entries. `runs` carries what a level cannot hold into the next.
        let (mut list, mut runs) = (vec![self.levels.len() as u8], Vec::new());
        for level in &self.levels {
            runs.extend(level);
            let count = runs.len().min(MAX_RUNS);
            list.push(count as u8);
            for run in runs.drain(..count) {
                list.extend(((run.len() / TABLE_ENTRY_BYTES) as u32).to_le_bytes());
                list.extend(run);
            }
        }
        if !runs.is_empty() {
            return Err(invalid("it has more runs than its levels can hold"));
        }
        let bytes = replace_section(&self.bytes, b"tables", &list)?;
        let number = self.number + 1;
        // The file `current` has the manifest's number, its checksum, and a zero byte. Renaming it is the atomic step.
        let current = [&number.to_le_bytes()[..], &XxHash3_128::oneshot(&bytes).to_le_bytes(), &[0]].concat();
        for (name, bytes) in [(&*format!("v{number}"), &bytes), ("current.new", &current)] {
            let mut file = File::create(self.dir.join(name))?;
            file.write_all(bytes)?;
            file.sync_all()?;
        }
        sync_dir(&self.dir)?;
        fs::rename(self.dir.join("current.new"), self.dir.join("current"))
    }
}

/// The same file with another content in one section.
fn replace_section(file: &[u8], replaced: &[u8], content: &[u8]) -> io::Result<Vec<u8>> {
    let sections = sections(&mut Cursor::new(file))?;
    let mut bytes = Vec::new();
    // The file has the sections, then a list of their offsets, lengths and names, and then the trailer.
    let mut list = [&b"TOC!"[..], &(sections.len() as u32).to_le_bytes()].concat();
    for (name, range) in sections {
        let section = if name == replaced { content } else { &file[range.start as usize..range.end as usize] };
        list.extend((bytes.len() as u64).to_le_bytes());
        list.extend((section.len() as u64).to_le_bytes());
        list.extend((name.len() as u16).to_le_bytes());
        list.extend(name);
        bytes.extend(section);
    }
    let (start, len) = ((bytes.len() as u64).to_le_bytes(), (list.len() as u64).to_le_bytes());
    Ok([&bytes[..], &list, TRAILER_MAGIC, &XxHash3_128::oneshot(&list).to_le_bytes(), &start, &len].concat())
}

/// Decodes a list of tables, assuming that level 0 has `hidden` runs more than its count says. `None` if the list does
/// not end exactly there.
fn decode_levels(mut list: &[u8], mut hidden: usize) -> Option<Vec<Vec<LsmRun>>> {
    let mut levels = Vec::new();
    for _ in 0..*list.split_off_first()? {
        let mut runs = Vec::new();
        for _ in 0..usize::from(*list.split_off_first()?) + std::mem::take(&mut hidden) {
            let tables = u32::from_le_bytes(array(&mut list).ok()?) as usize;
            runs.push(list.split_off(..tables.checked_mul(TABLE_ENTRY_BYTES)?)?.to_vec());
        }
        levels.push(runs);
    }
    list.is_empty().then_some(levels)
}

/// Verifies the checksums of each block of a table. The manifest's checksum of the whole table is of no use, because
/// lsm-tree computes a wrong one after a short write.
fn verify_table(mut file: File) -> io::Result<()> {
    let mut block = Vec::new();
    for (_, range) in sections(&mut file)?.into_iter().filter(|(name, _)| BLOCK_SECTIONS.contains(&name.as_slice())) {
        file.seek(SeekFrom::Start(range.start))?;
        let mut section = (&file).take(range.end - range.start);
        while section.limit() > 0 {
            let header: [u8; BLOCK_HEADER_BYTES] = array(&mut section)?;
            // A header ends with the first 4 bytes of its own checksum.
            let (fields, checksum) = header.split_at(BLOCK_HEADER_BYTES - 4);
            if !XxHash3_128::oneshot(fields).to_le_bytes().starts_with(checksum) {
                return Err(invalid("the header of a block has a wrong checksum"));
            }
            // Skip the magic bytes and the type. The checksum and the length of the block follow.
            let mut fields = &fields[5..];
            let (checksum, len) = (array(&mut fields)?, u32::from_le_bytes(array(&mut fields)?));
            block.resize(len as usize, 0);
            section.read_exact(&mut block)?;
            verify_checksum(&block, checksum)?;
        }
    }
    Ok(())
}

/// The names and positions of a file's sections.
fn sections(file: &mut (impl Read + Seek)) -> io::Result<Vec<(Vec<u8>, Range<u64>)>> {
    let no_trailer = || invalid("its trailer is wrong");
    let trailer = file.seek(SeekFrom::End(0))?.checked_sub(TRAILER_BYTES).ok_or_else(no_trailer)?;
    file.seek(SeekFrom::Start(trailer))?;
    // The trailer has the magic bytes, and the checksum, offset and length of the list of sections.
    let (magic, checksum) = (array(file)?, array(file)?);
    let (start, len) = (u64::from_le_bytes(array(file)?), u64::from_le_bytes(array(file)?));
    if &magic != TRAILER_MAGIC || start.checked_add(len) != Some(trailer) {
        return Err(no_trailer());
    }
    let mut list = vec![0; len as usize];
    file.seek(SeekFrom::Start(start))?;
    file.read_exact(&mut list)?;
    verify_checksum(&list, checksum)?;
    let mut list = list.strip_prefix(b"TOC!").ok_or_else(no_trailer)?;
    let mut sections = Vec::new();
    for _ in 0..u32::from_le_bytes(array(&mut list)?) {
        let (at, len) = (u64::from_le_bytes(array(&mut list)?), u64::from_le_bytes(array(&mut list)?));
        let end = at.checked_add(len).filter(|end| *end <= start).ok_or_else(no_trailer)?;
        let mut name = vec![0; u16::from_le_bytes(array(&mut list)?).into()];
        list.read_exact(&mut name)?;
        sections.push((name, at..end));
    }
    Ok(sections)
}

fn verify_checksum(bytes: &[u8], checksum: [u8; 16]) -> io::Result<()> {
    if XxHash3_128::oneshot(bytes).to_le_bytes() == checksum { Ok(()) } else { Err(invalid("a checksum is wrong")) }
}

fn array<const N: usize>(reader: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    reader.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn invalid(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}

/// Adds the name of the file to an error.
fn in_file<T>(path: &Path, read: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    read(path).map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

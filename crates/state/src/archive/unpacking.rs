//! Reads a backup that can be incomplete, damaged, from another program, or made to use up the memory.
//!
//! The caller pushes the bytes as they arrive, and nothing here waits for more. They pass gzip, the tar, and then
//! `content.rs`.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::mem;

use flate2::write::GzDecoder;
use sha2::{Digest, Sha256};

use super::content::{ForeignStateSink, StateFileReader};
use super::encoder::padding;
use super::{BLOCK, BackupArchive, BackupMeta, BackupReadPurpose, BackupSummary, META, STATE, SUMS};
use crate::codec::hex;
use crate::error::{Error, Result};
use crate::limits;

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
/// Stands for the entry before a file of 8 GiB or more, in which Go writes its size.
const PAX: &str = "a PAX header";
/// The size of the checksum in a trailer.
const TRAILER_SUM: u64 = 32;
const TRAILING: &str = "something follows its end";

/// Reads a backup, and loads its state to check it.
///
/// # Errors
/// [`Error::Request`] with the cause and the cure, if it is not a complete backup that this program can read.
/// [`Error::TooLarge`] if no cluster could restore it.
pub fn read(input: &mut dyn Read) -> Result<BackupArchive> {
    let mut unpacker = BackupUnpacker::new(BackupReadPurpose::Load);
    pump(input, &mut |bytes| unpacker.feed(bytes, &mut |_| Ok(())))?;
    match unpacker.finish(&mut |_| Ok(()))? {
        UnpackedBackup::Ours(archive, _) => Ok(*archive),
        UnpackedBackup::Foreign(..) => Err(refused("it is a snapshot of Consul or of another program")),
    }
}

/// The description of a backup, from the first bytes of its file. `None` if they have none. No checksum is verified.
pub fn read_meta(head: &[u8]) -> Option<BackupMeta> {
    let mut unpacker = BackupUnpacker::new(BackupReadPurpose::Verify);
    // In small pieces, because gzip passes on the output of a write only at the next one.
    for mut piece in head.chunks(32) {
        let fed = pump(&mut piece, &mut |bytes| unpacker.feed(bytes, &mut |_| Ok(())));
        if fed.is_err() || unpacker.tar.meta.is_some() {
            break;
        }
    }
    unpacker.tar.meta
}

/// Passes all bytes of a reader to `feed`, which returns how many it has taken.
pub(crate) fn pump(input: &mut dyn Read, feed: &mut dyn FnMut(&[u8]) -> Result<usize>) -> Result<()> {
    let mut buffer = vec![0; 32 * limits::KIB];
    loop {
        let mut rest = match input.read(&mut buffer) {
            Ok(0) => return Ok(()),
            Ok(len) => &buffer[..len],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => return Err(broken(error)),
        };
        while !rest.is_empty() {
            rest = &rest[feed(rest)?..];
        }
    }
}

/// A file whose checksums are right.
pub(crate) enum UnpackedBackup {
    Ours(Box<BackupArchive>, BackupSummary),
    Foreign(Box<BackupMeta>, BackupReadPurpose),
}

pub(crate) struct BackupUnpacker {
    gzip: GzDecoder<Vec<u8>>,
    /// The bytes that gzip has taken.
    taken: u64,
    /// The bytes after its end. See [`BackupUnpacker::skip_trailer`].
    trailer: u64,
    tar: TarReader,
}

impl BackupUnpacker {
    pub fn new(purpose: BackupReadPurpose) -> BackupUnpacker {
        let tar = TarReader {
            position: TarPosition::Header,
            pending: Vec::new(),
            next_size: None,
            meta: None,
            listed: None,
            content: StateFileReader::new(purpose),
            sums: BTreeMap::new(),
        };
        BackupUnpacker { gzip: GzDecoder::new(Vec::new()), taken: 0, trailer: 0, tar }
    }

    /// Takes bytes until they have unpacked to about [`limits::ARCHIVE_STEP`]. Returns how many.
    pub fn feed(&mut self, input: &[u8], foreign: ForeignStateSink<'_>) -> Result<usize> {
        // Compares those of gzip's two magic bytes that earlier calls have not taken.
        if GZIP_MAGIC.iter().skip(self.taken.min(2) as usize).zip(input).any(|(magic, byte)| magic != byte) {
            return Err(refused("it does not begin as gzip does"));
        }
        let (mut rest, mut unpacked) = (input, 0);
        while !rest.is_empty() && unpacked < limits::ARCHIVE_STEP {
            // One write unpacks at most the 32 KiB of the decoder's buffer.
            let taken = if self.trailer == 0 { self.gzip.write(rest).map_err(broken)? } else { 0 };
            // gzip takes nothing once its stream has ended, so the rest must be the trailer.
            if taken == 0 {
                self.skip_trailer(mem::take(&mut rest))?;
                break;
            }
            (rest, self.taken) = (&rest[taken..], self.taken + taken as u64);
            unpacked += self.pass_on(foreign)?;
        }
        self.tar.content.capacity().map_or(Ok(()), |capacity| capacity.check_file(self.taken))?;
        Ok(input.len() - rest.len())
    }

    /// Call it at the end of the file.
    pub fn finish(mut self, foreign: ForeignStateSink<'_>) -> Result<UnpackedBackup> {
        if self.taken == 0 {
            return Err(refused("it is empty"));
        }
        if self.trailer != 0 && self.trailer != padding(self.taken).len() as u64 + TRAILER_SUM {
            return Err(refused(TRAILING));
        }
        let ended = self.gzip.try_finish();
        self.pass_on(foreign)?;
        match (&self.tar.position, ended) {
            (TarPosition::End(_), Err(error)) => Err(broken(error)),
            (TarPosition::End(_) | TarPosition::Header, Ok(())) if self.tar.pending.is_empty() => self.tar.finish(),
            _ => Err(broken("it ends early")),
        }
    }

    /// Skips bytes after the end of gzip. A backup from etcd's API has a trailer there, as etcdctl demands: zeros up to
    /// a whole block, and a SHA-256. That sum is not verified, because the other checksums cover the same bytes.
    fn skip_trailer(&mut self, bytes: &[u8]) -> Result<()> {
        let zeros = padding(self.taken).len() as u64;
        let is_padded = bytes.iter().take(zeros.saturating_sub(self.trailer) as usize).all(|byte| *byte == 0);
        self.trailer += bytes.len() as u64;
        if is_padded && self.trailer <= zeros + TRAILER_SUM { Ok(()) } else { Err(refused(TRAILING)) }
    }

    /// Gives the tar what gzip has unpacked, and returns its size.
    fn pass_on(&mut self, foreign: ForeignStateSink<'_>) -> Result<usize> {
        let plain = self.gzip.get_mut();
        let (mut rest, len) = (&plain[..], plain.len());
        while !rest.is_empty() {
            self.tar.advance(&mut rest, foreign)?;
        }
        plain.clear();
        Ok(len)
    }
}

pub(super) fn refused(reason: &str) -> Error {
    Error::Request(format!(
        "this is not a whole backup of quorate: {reason}. Give a file that `quorate snapshot save` wrote"
    ))
}

pub(super) fn broken(reason: impl std::fmt::Display) -> Error {
    Error::Request(format!("the backup is damaged: {reason}. Fetch it again, or use another one"))
}

/// Takes up to `max` bytes from the front of `input`.
fn take<'a>(input: &mut &'a [u8], max_bytes: u64) -> &'a [u8] {
    let (taken, rest) = input.split_at(max_bytes.min(input.len() as u64) as usize);
    *input = rest;
    taken
}

/// Moves bytes from `input` until `buffer` has at least `len`. Returns whether it has.
pub(super) fn fill(buffer: &mut Vec<u8>, len: usize, input: &mut &[u8]) -> bool {
    buffer.extend_from_slice(take(input, len.saturating_sub(buffer.len()) as u64));
    buffer.len() >= len
}

/// The files that were found so far.
struct TarReader {
    position: TarPosition,
    /// What has arrived of a header or of a small file.
    pending: Vec<u8>,
    /// The size of the next file, if [`PAX`] has named it.
    next_size: Option<u64>,
    meta: Option<BackupMeta>,
    /// The lines of `SHA256SUMS`.
    listed: Option<String>,
    content: StateFileReader,
    /// The computed checksums.
    sums: BTreeMap<&'static str, String>,
}

enum TarPosition {
    Header,
    File {
        name: &'static str,
        size: u64,
        left: u64,
        sum: Sha256,
    },
    /// With the bytes that are left of it.
    Padding(u64),
    /// With the bytes that have followed.
    End(u64),
}

impl TarReader {
    /// Takes bytes up to the next change of the position.
    fn advance(&mut self, input: &mut &[u8], foreign: ForeignStateSink<'_>) -> Result<()> {
        match &mut self.position {
            TarPosition::Header => {
                if fill(&mut self.pending, BLOCK as usize, input) {
                    let block = mem::take(&mut self.pending);
                    self.position = self.begin(&block)?;
                }
            }
            TarPosition::File { name, size, left, sum } => {
                let bytes = take(input, *left);
                sum.update(bytes);
                *left -= bytes.len() as u64;
                match *name {
                    STATE => self.content.feed(bytes, *size, foreign)?,
                    _ => self.pending.extend_from_slice(bytes),
                }
                if *left == 0 {
                    let (name, size) = (*name, *size);
                    self.sums.insert(name, hex(&mem::take(sum).finalize()));
                    self.end(name)?;
                    self.position = TarPosition::Padding(padding(size).len() as u64);
                }
            }
            TarPosition::Padding(left) => {
                *left -= take(input, *left).len() as u64;
                if *left == 0 {
                    self.position = TarPosition::Header;
                }
            }
            TarPosition::End(followed) => {
                let bytes = take(input, u64::MAX);
                *followed += bytes.len() as u64;
                if *followed > limits::MAX_ARCHIVE_META || bytes.iter().any(|byte| *byte != 0) {
                    return Err(refused("something follows the end of its tar"));
                }
            }
        }
        Ok(())
    }

    /// Reads a header.
    fn begin(&mut self, block: &[u8]) -> Result<TarPosition> {
        if block.iter().all(|byte| *byte == 0) {
            return Ok(TarPosition::End(0));
        }
        let header = tar::Header::from_byte_slice(block);
        let mut expected = header.clone();
        expected.set_cksum();
        if header.cksum().ok() != expected.cksum().ok() {
            return Err(broken("a header of its tar has a wrong checksum"));
        }
        let (path, kind) = (header.path_bytes(), header.entry_type());
        let file = [META, STATE, SUMS].into_iter().find(|name| kind.is_file() && name.as_bytes() == &*path);
        let Some(name) = file.or(kind.is_pax_local_extensions().then_some(PAX)) else {
            let name = String::from_utf8_lossy(&path).chars().take(100).collect::<String>();
            return Err(refused(&format!("it contains {name:?}")));
        };
        if self.sums.contains_key(name) {
            return Err(refused(&format!("{name} is there twice")));
        }
        let size = self.next_size.take().map_or_else(|| header.entry_size(), Ok).map_err(broken)?;
        if name != STATE && size > limits::MAX_ARCHIVE_META {
            return Err(refused("its description is too long"));
        }
        Ok(TarPosition::File { name, size, left: size, sum: Sha256::new() })
    }

    /// Reads a small file that has arrived.
    fn end(&mut self, name: &'static str) -> Result<()> {
        let text = mem::take(&mut self.pending);
        match name {
            META => {
                let meta = serde_json::from_slice(&text);
                self.meta = Some(meta.map_err(|error| broken(format!("{META} is invalid: {error}")))?);
            }
            SUMS => self.listed = Some(String::from_utf8_lossy(&text).into_owned()),
            PAX => {
                let mut fields = tar::PaxExtensions::new(&text).map_while(io::Result::ok);
                let size = fields.find(|field| field.key_bytes() == b"size");
                self.next_size = size.and_then(|field| field.value().ok()?.parse().ok());
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks that all files exist and fit together.
    fn finish(self) -> Result<UnpackedBackup> {
        let missing = |name| move || refused(&format!("{name} is not in it"));
        let meta = self.meta.ok_or_else(missing(META))?;
        self.sums.get(STATE).ok_or_else(missing(STATE))?;
        let listed = self.listed.ok_or_else(missing(SUMS))?;
        let lines = listed.lines().map(|line| line.split_once("  ").unwrap_or_default());
        let mut lines: Vec<(&str, &str)> = lines.map(|(sum, name)| (name, sum)).collect();
        lines.sort_unstable();
        let actual = |name: &'static str| self.sums.get(name).map_or((name, ""), |sum| (name, sum.as_str()));
        if lines != [actual(META), actual(STATE)] {
            return Err(broken("its checksums are wrong"));
        }
        self.content.finish(meta)
    }
}

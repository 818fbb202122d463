//! Reads a backup that can be incomplete, damaged, from another program, or made to use up the memory.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read};

use bytes::Bytes;
use flate2::bufread::GzDecoder;
use sha2::{Digest, Sha256};

use super::{Archive, LAYOUT, MAGIC, META, Meta, Own, STATE, SUMS, hex};
use crate::codec;
use crate::error::{Error, Result};
use crate::limits;
use crate::state::{self, Loader, STATE_FORMAT, State};

/// In the first line of `state.bin`.
const MAX_DIGITS: usize = 10;

/// Reads a backup, and loads its state to check it.
///
/// # Errors
/// [`Error::Request`] with the cause and the cure, if it is not a complete backup that this program can read.
pub fn read(input: &mut dyn Read) -> Result<Archive> {
    match unpack(input, &mut |_| {})? {
        Unpacked::Ours(archive) => Ok(*archive),
        Unpacked::Foreign(_) => Err(refused("it is a snapshot of Consul or of another program")),
    }
}

/// A file whose checksums are right.
pub(crate) enum Unpacked {
    Ours(Box<Archive>),
    Foreign(Box<Meta>),
}

/// Reads the `state.bin` of another program, before its checksum is known.
type Foreign<'a> = &'a mut dyn FnMut(&mut dyn Read);

/// [`read`] for the files of other programs, too.
pub(crate) fn unpack(input: &mut dyn Read, foreign: Foreign<'_>) -> Result<Unpacked> {
    let mut input = BufReader::new(input);
    match input.fill_buf().map_err(|error| damaged(&error))? {
        [] => return Err(refused("it is empty")),
        [0x1f, 0x8b, ..] => {}
        _ => return Err(refused("it does not begin as gzip does")),
    }
    let mut plain = bounded(GzDecoder::new(input), limits::MAX_ARCHIVE);
    let mut parts = Parts::default();
    // In raw mode, long names are separate entries, and nobody reads them into memory.
    let mut tar = tar::Archive::new(&mut plain);
    for entry in tar.entries().map_err(|error| damaged(&error))?.raw(true) {
        parts.take(entry.map_err(|error| damaged(&error))?, foreign)?;
    }
    at_end(&mut plain)?;
    if !plain.inner.into_inner().fill_buf().map_err(|error| damaged(&error))?.is_empty() {
        return Err(refused("something follows its end"));
    }
    parts.whole()
}

/// Reads to the end, where gzip has its own checksum.
fn at_end(plain: &mut impl Read) -> Result<()> {
    let mut block = [0; 4096];
    loop {
        match plain.read(&mut block).map_err(|error| damaged(&error))? {
            0 => return Ok(()),
            len if block[..len].iter().all(|byte| *byte == 0) => {}
            _ => return Err(refused("something follows the end of its tar")),
        }
    }
}

fn refused(why: &str) -> Error {
    Error::Request(format!(
        "this is not a whole backup of quorate: {why}. Give a file that `quorate snapshot save` wrote"
    ))
}

fn broken(why: impl std::fmt::Display) -> Error {
    Error::Request(format!("the backup is damaged: {why}. Fetch it again, or use another one"))
}

fn damaged(error: &io::Error) -> Error {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => broken("it ends early"),
        _ => broken(error),
    }
}

/// The parts that were found so far.
#[derive(Default)]
struct Parts {
    meta: Option<Meta>,
    /// The lines of `SHA256SUMS`.
    listed: Option<String>,
    state: Option<Content>,
    /// The computed checksums.
    sums: BTreeMap<&'static str, String>,
}

/// The content of `state.bin`.
enum Content {
    /// An error in a chunk is kept until everything else was checked. For example, a newer format is not damage.
    Ours {
        chunks: Vec<Bytes>,
        loader: Box<Loader>,
        loaded: Result<()>,
        size: u64,
    },
    Foreign,
}

impl Parts {
    /// Reads one entry of the tar.
    fn take<R: Read>(&mut self, entry: tar::Entry<'_, R>, foreign: Foreign<'_>) -> Result<()> {
        let name = entry.path_bytes().into_owned();
        let known = [META, STATE, SUMS].into_iter().find(|known| known.as_bytes() == name);
        let (Some(name), true) = (known, entry.header().entry_type().is_file()) else {
            let name = String::from_utf8_lossy(&name).chars().take(100).collect::<String>();
            return Err(refused(&format!("it contains {name:?}")));
        };
        if self.sums.contains_key(name) {
            return Err(refused(&format!("{name} is there twice")));
        }
        let size = entry.header().size().map_err(|error| damaged(&error))?;
        let mut content = Summed { inner: entry, sum: Sha256::new(), count: 0 };
        match name {
            META => {
                let text = small(&mut content)?;
                let meta = serde_json::from_slice(&text);
                self.meta = Some(meta.map_err(|error| broken(format!("{META} is invalid: {error}")))?);
            }
            SUMS => self.listed = Some(String::from_utf8_lossy(&small(&mut content)?).into_owned()),
            _ => self.state = Some(take_state(&mut content, foreign)?),
        }
        let Summed { sum, count, .. } = content;
        if count != size {
            return Err(broken("it ends early"));
        }
        self.sums.insert(name, hex(&sum.finalize()));
        Ok(())
    }

    /// Checks that all parts exist and fit together.
    fn whole(self) -> Result<Unpacked> {
        let missing = |name| move || refused(&format!("{name} is not in it"));
        let meta = self.meta.ok_or_else(missing(META))?;
        let state = self.state.ok_or_else(missing(STATE))?;
        let listed = self.listed.ok_or_else(missing(SUMS))?;
        let lines = listed.lines().map(|line| line.split_once("  ").unwrap_or_default());
        let mut lines: Vec<(&str, &str)> = lines.map(|(sum, name)| (name, sum)).collect();
        lines.sort_unstable();
        let actual = |name: &'static str| self.sums.get(name).map_or((name, ""), |sum| (name, sum.as_str()));
        if lines != [actual(META), actual(STATE)] {
            return Err(broken("its checksums are wrong"));
        }
        let Content::Ours { chunks, loader, loaded, size } = state else {
            return Ok(Unpacked::Foreign(meta.into()));
        };
        check_format(meta.own.format)?;
        loaded.map_err(broken)?;
        let state = loader.finish().map_err(|_| broken("the digest of its rows is wrong"))?;
        check_meta(&meta, &state, size)?;
        Ok(Unpacked::Ours(Archive { meta, chunks, state }.into()))
    }
}

fn check_format(format: u8) -> Result<()> {
    if format <= STATE_FORMAT {
        return Ok(());
    }
    Err(Error::Request(format!(
        "the backup has state format {format}, and this quorate reads up to {STATE_FORMAT}: use the version that wrote it, or a \
         newer one"
    )))
}

/// Checks the description against the state, because a restore relies on it.
fn check_meta(meta: &Meta, state: &State, size: u64) -> Result<()> {
    let Own { format: _, cluster, revision, epoch } = meta.own;
    if cluster.is_nil() || (revision, epoch, meta.size) != (state.revision(), state.epoch(), size) {
        return Err(broken(format!("{META} does not describe the state")));
    }
    Ok(())
}

/// Reads a small file into memory.
fn small(content: &mut impl Read) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    content.take(limits::MAX_ARCHIVE_META + 1).read_to_end(&mut bytes).map_err(|error| damaged(&error))?;
    if bytes.len() as u64 > limits::MAX_ARCHIVE_META {
        return Err(refused("its description is too long"));
    }
    Ok(bytes)
}

/// Reads `state.bin` to its end.
fn take_state<R: Read>(content: &mut Summed<R>, foreign: Foreign<'_>) -> Result<Content> {
    let failed = |error: io::Error| damaged(&error);
    let mut magic = Vec::new();
    content.take(MAGIC.len() as u64).read_to_end(&mut magic).map_err(failed)?;
    let layout = if magic == MAGIC.as_bytes() { layout(content).map_err(failed)? } else { None };
    let Some(layout) = layout else {
        foreign(&mut magic.chain(&mut *content));
        io::copy(content, &mut io::sink()).map_err(failed)?;
        return Ok(Content::Foreign);
    };
    if layout != LAYOUT {
        return Err(Error::Request(format!(
            "the backup has layout {layout}, and this quorate reads {LAYOUT}: use the version that wrote it, or a newer one"
        )));
    }
    let (mut chunks, mut loader, mut loaded) = (Vec::new(), Box::new(State::loader()), Ok(()));
    while let Some(len) = length(content).map_err(failed)? {
        if u64::from(len) > codec::MAX_SEALED as u64 {
            return Err(broken(format!("a part of it claims to have {len} bytes")));
        }
        let mut chunk = Vec::new();
        content.take(len.into()).read_to_end(&mut chunk).map_err(failed)?;
        if chunk.len() as u64 != u64::from(len) {
            return Err(broken("it ends early"));
        }
        let chunk = Bytes::from(chunk);
        loaded = loaded.and_then(|()| state::restore::unpack(&chunk, &mut loader));
        if loaded.is_ok() {
            chunks.push(chunk);
        }
    }
    Ok(Content::Ours { chunks, loader, loaded, size: content.count })
}

/// The rest of the first line. `None` if it is no number.
fn layout(content: &mut impl Read) -> io::Result<Option<u32>> {
    let mut number = String::new();
    loop {
        let mut byte = [0];
        content.read_exact(&mut byte)?;
        match char::from(byte[0]) {
            '\n' => return Ok(number.parse().ok()),
            digit if number.len() < MAX_DIGITS => number.push(digit),
            _ => return Ok(None),
        }
    }
}

/// The length of the next chunk. `None` at the end.
fn length(content: &mut impl Read) -> io::Result<Option<u32>> {
    let mut len = Vec::with_capacity(4);
    content.take(4).read_to_end(&mut len)?;
    match <[u8; 4]>::try_from(len) {
        Ok(len) => Ok(Some(u32::from_le_bytes(len))),
        Err(rest) if rest.is_empty() => Ok(None),
        Err(_) => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

/// Limits a reader to this many bytes.
pub(super) fn bounded<R>(inner: R, left: u64) -> Bounded<R> {
    Bounded { inner, left }
}

/// Returns an error after the limit, because a small file can unpack to any size.
pub(super) struct Bounded<R> {
    inner: R,
    left: u64,
}

impl<R: Read> Read for Bounded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        let Some(left) = self.left.checked_sub(count as u64) else {
            return Err(io::Error::other(format!("it unpacks to more than {} bytes", limits::MAX_ARCHIVE)));
        };
        self.left = left;
        Ok(count)
    }
}

/// Computes the checksum of what is read through it.
struct Summed<R> {
    inner: R,
    sum: Sha256,
    count: u64,
}

impl<R: Read> Read for Summed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.sum.update(&buffer[..count]);
        self.count += count as u64;
        Ok(count)
    }
}

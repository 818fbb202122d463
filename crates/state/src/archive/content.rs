//! Reads `state.bin` as it arrives: its first line, and then one part after the other.
//!
//! The digest of a state is a sum over its rows. So the rows of a part can be dropped once they are added to it, and a
//! check takes the memory of one part.

use std::mem;

use bytes::Bytes;

use super::unpacking::{UnpackedBackup, broken, fill};
use super::{BackupArchive, BackupMeta, BackupReadPurpose, LAYOUT, MAGIC, META, QuorateMeta, RestoreCapacity};
use crate::codec;
use crate::error::{Error, Result};
use crate::state::{self, STATE_FORMAT, State, StateLoader};

/// The longest first line, with the ten digits of a `u32`.
const FIRST_LINE: usize = MAGIC.len() + 11;

/// Reads the next bytes of the `state.bin` of another program, before its checksum is known.
pub(crate) type ForeignStateSink<'a> = &'a mut dyn FnMut(&[u8]) -> Result<()>;

pub(super) struct StateFileReader {
    purpose: BackupReadPurpose,
    /// `None` until the first line is there.
    format: Option<StateFileFormat>,
    /// What has arrived of the first line, or of a part with its length.
    pending: Vec<u8>,
    size: u64,
    chunks: Vec<Bytes>,
    /// An error in a part is kept until everything else was checked. For example, a newer format is not damage.
    loader: Result<Box<StateLoader>>,
    /// The size of the rows that were dropped.
    dropped: u64,
    dropped_footprint: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum StateFileFormat {
    Ours,
    Foreign,
}

impl StateFileReader {
    pub fn new(purpose: BackupReadPurpose) -> StateFileReader {
        let loader = Ok(Box::new(State::loader()));
        StateFileReader {
            purpose,
            format: None,
            pending: Vec::new(),
            size: 0,
            chunks: Vec::new(),
            loader,
            dropped: 0,
            dropped_footprint: 0,
        }
    }

    pub fn capacity(&self) -> Option<RestoreCapacity> {
        self.purpose.capacity()
    }

    /// Takes the next bytes of a file of this size.
    pub fn feed(&mut self, mut input: &[u8], size: u64, foreign: ForeignStateSink<'_>) -> Result<()> {
        if self.format.is_none() {
            if !fill(&mut self.pending, size.min(FIRST_LINE as u64) as usize, &mut input) {
                return Ok(());
            }
            let first = mem::take(&mut self.pending);
            let rest = self.begin(&first, size)?;
            self.feed(rest, size, foreign)?;
        }
        if self.format == Some(StateFileFormat::Foreign) {
            return foreign(input);
        }
        while fill(&mut self.pending, 4, &mut input) {
            let len = self.pending.first_chunk().map_or(0, |len| u32::from_le_bytes(*len)) as usize;
            if len > codec::MAX_ENCODED {
                return Err(broken(format!("a part of it claims to have {len} bytes")));
            }
            self.pending.reserve_exact(4 + len - self.pending.len());
            if !fill(&mut self.pending, 4 + len, &mut input) {
                break;
            }
            self.load()?;
            self.pending.clear();
        }
        Ok(())
    }

    /// Finds the format, and refuses a file that is too large. Returns what follows the first line.
    fn begin<'a>(&mut self, first: &'a [u8], size: u64) -> Result<&'a [u8]> {
        let line = first.strip_prefix(MAGIC.as_bytes()).and_then(|rest| {
            let end = rest.iter().position(|byte| *byte == b'\n')?;
            Some((std::str::from_utf8(&rest[..end]).ok()?.parse::<u32>().ok()?, &rest[end + 1..]))
        });
        self.size = size;
        match line {
            None => {
                self.format = Some(StateFileFormat::Foreign);
                self.capacity().unwrap_or_default().check_foreign(size).map(|()| first)
            }
            Some((LAYOUT, rest)) => {
                self.format = Some(StateFileFormat::Ours);
                self.capacity().map_or(Ok(()), |capacity| capacity.check_parts(size)).map(|()| rest)
            }
            Some((layout, _)) => Err(Error::Request(format!(
                "the backup has layout {layout}, and this quorate reads {LAYOUT}: use the version that wrote it, or a \
                 newer one"
            ))),
        }
    }

    /// Loads the part that has arrived.
    fn load(&mut self) -> Result<()> {
        let (Ok(loader), part) = (&mut self.loader, &self.pending[4..]) else { return Ok(()) };
        if let Err(error) = state::restore::unpack(part, loader) {
            (self.loader, self.chunks) = (Err(error), Vec::new());
            return Ok(());
        }
        if let Some(capacity) = self.purpose.capacity() {
            capacity.check_footprint(self.dropped_footprint + loader.footprint())?;
            capacity.check_data(self.dropped + loader.total_bytes())?;
            self.chunks.push(Bytes::copy_from_slice(part));
        }
        if !matches!(self.purpose, BackupReadPurpose::Load) {
            let footprint = loader.footprint();
            let rows = loader.take_rows();
            self.dropped += rows.total_bytes();
            self.dropped_footprint += footprint - loader.footprint();
            if let BackupReadPurpose::Inspect(summary) = &mut self.purpose {
                summary.add_tables(&rows);
            }
        }
        Ok(())
    }

    /// Call it when the checksums are known to be right.
    pub fn finish(self, meta: BackupMeta) -> Result<UnpackedBackup> {
        if self.format != Some(StateFileFormat::Ours) {
            return Ok(UnpackedBackup::Foreign(meta.into(), self.purpose));
        }
        if !self.pending.is_empty() {
            return Err(broken("it ends early"));
        }
        check_format(meta.quorate.format)?;
        let state = self.loader.map_err(broken)?.finish().map_err(|_| broken("the digest of its rows is wrong"))?;
        check_meta(&meta, &state, self.size)?;
        let summary = self.purpose.summarize(&state);
        Ok(UnpackedBackup::Ours(BackupArchive { meta, chunks: self.chunks, state }.into(), summary))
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
fn check_meta(meta: &BackupMeta, state: &State, size: u64) -> Result<()> {
    let QuorateMeta { format: _, cluster, revision, epoch } = meta.quorate;
    if cluster.is_nil() || (revision, epoch, meta.size) != (state.revision(), state.epoch(), size) {
        return Err(broken(format!("{META} does not describe the state")));
    }
    Ok(())
}

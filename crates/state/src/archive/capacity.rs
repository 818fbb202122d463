//! How much a backup may unpack to. A megabyte of gzip can contain a gigabyte.

use crate::error::{Error, Result};
use crate::limits::{MAX_ARCHIVE, MAX_ARCHIVE_DATA, MAX_ARCHIVE_META, RESTORE_MARGIN};
use crate::state::State;
use crate::state::refusal::Refusal;

/// A snapshot can be this many times larger than its data, because each record names all fields.
const IMPORT_VERBOSITY: u64 = 16;

/// The bounds of a restore. The default is what any cluster can restore, given enough quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestoreCapacity {
    /// In the bytes that count against a quota.
    data: u64,
    /// In the bytes of encoded rows.
    parts: u64,
    /// In the memory of decoded rows.
    footprint: u64,
}

impl Default for RestoreCapacity {
    fn default() -> RestoreCapacity {
        RestoreCapacity { data: MAX_ARCHIVE_DATA, parts: MAX_ARCHIVE, footprint: u64::MAX }
    }
}

impl RestoreCapacity {
    /// What a cluster with this state accepts: twice its quota, because sessions, tokens and replicas can take the data
    /// above it. A cluster that has more data than its quota can restore its own backup, too. The backup must also fit
    /// into the memory of the servers, beside this state.
    pub fn of(state: &State) -> RestoreCapacity {
        RestoreCapacity::with_memory(state, state.server_memory())
    }

    /// The same for servers with this much memory.
    pub fn with_memory(state: &State, memory: Option<u64>) -> RestoreCapacity {
        let quota = state.storage_quota().unwrap_or(u64::MAX).max(state.stored_bytes());
        let data = quota.saturating_mul(2).saturating_add(RESTORE_MARGIN).min(MAX_ARCHIVE_DATA);
        RestoreCapacity { data, parts: MAX_ARCHIVE, footprint: state.restore_capacity(memory) }
    }

    /// Checks the size of a file, or of what has arrived of it.
    ///
    /// # Errors
    /// [`Error::TooLarge`] with the cure.
    pub fn check_file(&self, bytes: u64) -> Result<()> {
        self.check_parts(bytes.saturating_sub(2 * MAX_ARCHIVE_META))
    }

    /// Checks the size of the encoded rows.
    pub(crate) fn check_parts(&self, bytes: u64) -> Result<()> {
        if bytes > self.parts { Err(above_any_quota(self.parts)) } else { self.check_data(bytes) }
    }

    /// Checks the size of the `state.bin` of another program.
    pub(crate) fn check_foreign(&self, bytes: u64) -> Result<()> {
        self.check_data(bytes / IMPORT_VERBOSITY)
    }

    /// Checks the memory that the backup takes.
    pub(crate) fn check_footprint(&self, bytes: u64) -> Result<()> {
        if bytes <= self.footprint {
            return Ok(());
        }
        Err(Error::TooLarge(Refusal::BackupExceedsMemory { capacity: self.footprint }.to_string()))
    }

    /// Checks the size of the keys and fields. They take at least as much memory.
    pub(crate) fn check_data(&self, bytes: u64) -> Result<()> {
        self.check_footprint(bytes)?;
        match bytes {
            _ if bytes <= self.data => Ok(()),
            _ if bytes > MAX_ARCHIVE_DATA => Err(above_any_quota(self.parts)),
            _ => Err(Error::TooLarge(format!(
                "the backup is too large for the storage quota of this cluster: it has more than {} bytes. Raise the \
                 quota with quorate operator cluster set -quota-bytes",
                self.data
            ))),
        }
    }
}

fn above_any_quota(limit: u64) -> Error {
    Error::TooLarge(format!(
        "the backup is too large: a restore takes at most {limit} bytes before compression, whatever the quota \
         is. Delete data where it comes from, and save another one"
    ))
}

//! How much a backup may unpack to. A megabyte of gzip can contain a gigabyte.

use crate::error::{Error, Result};
use crate::limits::{IMPORT_VERBOSITY, MAX_ARCHIVE, MAX_ARCHIVE_DATA, MAX_ARCHIVE_META, RESTORE_MARGIN};
use crate::state::State;

/// The bounds of a restore. The default is what any cluster can restore, given enough quota.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capacity {
    /// In the bytes that count against a quota.
    data: u64,
}

impl Default for Capacity {
    fn default() -> Capacity {
        Capacity { data: MAX_ARCHIVE_DATA }
    }
}

impl Capacity {
    /// What a cluster with this state accepts: twice its quota, because sessions, tokens and replicas can take the data
    /// above it. A cluster that has more data than its quota can restore its own backup, too.
    pub fn of(state: &State) -> Capacity {
        let quota = state.storage_quota().unwrap_or(u64::MAX).max(state.stored_bytes());
        Capacity { data: quota.saturating_mul(2).saturating_add(RESTORE_MARGIN).min(MAX_ARCHIVE_DATA) }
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
        if bytes > MAX_ARCHIVE { Err(above_any_quota()) } else { self.check_data(bytes) }
    }

    /// Checks the size of the `state.bin` of another program.
    pub(crate) fn check_foreign(&self, bytes: u64) -> Result<()> {
        self.check_data(bytes / IMPORT_VERBOSITY)
    }

    /// Checks the size of the data, as a quota counts it.
    pub(crate) fn check_data(&self, bytes: u64) -> Result<()> {
        match bytes {
            _ if bytes <= self.data => Ok(()),
            _ if bytes > MAX_ARCHIVE_DATA => Err(above_any_quota()),
            _ => Err(Error::TooLarge(format!(
                "the backup is too large for the storage quota of this cluster: it has more than {} bytes. Raise the \
                 quota with quorate operator cluster set -quota-bytes",
                self.data
            ))),
        }
    }
}

fn above_any_quota() -> Error {
    Error::TooLarge(format!(
        "the backup is too large: a restore takes at most {MAX_ARCHIVE} bytes before compression, whatever the quota \
         is. Delete data where it comes from, and save another one"
    ))
}

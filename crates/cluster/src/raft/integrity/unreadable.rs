//! Entries of the log that this version cannot read.
//!
//! A newer version can write unknown entries. If this server skipped one, its data would differ from that of the others
//! (R6). So it stops, and keeps its data for a newer version.

use std::io;
use std::sync::{Arc, OnceLock};

use crate::error::Error;
use crate::raft::types::LogId;

/// The reason to stop. openraft would hide it in a longer text.
#[derive(Clone, Default)]
pub(crate) struct UnreadableEntrySlot(Arc<OnceLock<Error>>);

impl UnreadableEntrySlot {
    /// Notes that an entry cannot be read. Returns the error for openraft.
    pub fn note(&self, at: &LogId, reason: impl std::fmt::Display) -> io::Error {
        let text = format!("raft entry {} cannot be read: {reason}. This server's data is unchanged", at.index);
        io::Error::other(self.0.get_or_init(|| Error::Operator(text)).clone())
    }

    /// The first reason.
    pub fn error(&self) -> Option<Error> {
        self.0.get().cloned()
    }
}

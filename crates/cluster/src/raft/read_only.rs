//! A server that shows a backup. Its log takes no write, and its log time stands still, so nothing in it expires.

use super::{Raft, RaftInner};
use crate::error::{Error, Result};
use crate::state::Command;

fn refusal() -> Error {
    Error::Request("this server shows a backup, and is read-only: send the request to the cluster itself".into())
}

impl RaftInner {
    /// Every proposal passes this check.
    pub(super) fn check_read_only(&self, command: &Command) -> Result<()> {
        if self.is_read_only && !command.serves_readers() { Err(refusal()) } else { Ok(()) }
    }
}

impl Raft {
    /// Whether this server was started with [`RaftOptions::read_only`](super::RaftOptions::read_only).
    pub fn is_read_only(&self) -> bool {
        self.inner.is_read_only
    }

    /// For a request that would have an effect without the log, such as a renewal.
    ///
    /// # Errors
    /// [`Error::Request`] if this server is read-only.
    pub fn refuse_if_read_only(&self) -> Result<()> {
        if self.is_read_only() { Err(refusal()) } else { Ok(()) }
    }
}

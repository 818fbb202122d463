//! Fenced writes: a command takes effect only if a lock is held with a certain fence at its position in the log (G3).

use serde::{Deserialize, Serialize};

use super::folder::{AuthorStamp, StampedCommand};
use super::refusal::Result;
use super::txn::KvVerb;
use super::{Command, CommandExecution, CommandReply, Key, State};
use crate::error::Error;

/// The hold of a lock on which a write depends.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockFence {
    pub lock: Key,
    /// The revision that has granted the lock.
    pub token: u64,
}

impl LockFence {
    /// The cluster version of [`Command::Fenced`].
    pub const FIRST_VERSION: u8 = 13;

    /// Turns a write of one key or tree into [`Command::KvFenced`], which every cluster version has. Any other command
    /// stays as it is, and needs [`LockFence::around`].
    pub fn onto_key_write(&self, command: Command) -> Command {
        let (key, verb) = match command {
            Command::KvSet { key, value, flags, cas: None } => (key, KvVerb::Set { value, flags }),
            Command::KvSet { key, value, flags, cas: Some(index) } => (key, KvVerb::Cas { value, flags, index }),
            Command::KvDelete { key, cas } => (key, cas.map_or(KvVerb::Delete, KvVerb::DeleteCas)),
            Command::KvDeleteTree { prefix } => (prefix, KvVerb::DeleteTree),
            other => return other,
        };
        Command::KvFenced { lock: self.lock.clone(), fence: self.token, key, verb }
    }

    /// Any command with this fence and its stamp.
    ///
    /// # Errors
    /// As [`Command::annotated`].
    pub fn around(&self, command: Command, stamp: AuthorStamp) -> Result<Command, Error> {
        Ok(Command::Fenced { fence: self.clone(), inner: StampedCommand::new(command, stamp, None)?.into() })
    }
}

impl State {
    /// The reply to a write with this fence, unless the lock is held with it.
    pub fn fenced_off(&self, lock: &Key, fence: u64) -> Option<CommandReply> {
        let current = self.kv.get(lock.as_bytes()).and_then(|row| row.holder).map(|holder| holder.fence);
        (current != Some(fence)).then_some(CommandReply::FencedOff { current })
    }

    pub(super) fn dispatch_fenced(
        &mut self,
        fence: &LockFence,
        inner: &StampedCommand,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        match self.fenced_off(&fence.lock, fence.token) {
            Some(reply) => Ok(reply),
            None => self.dispatch_annotated(inner, step),
        }
    }
}

//! Who wrote, when and why. A command that needs this is wrapped in another one.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::row;
use crate::codec;
use crate::error::Error;
use crate::limits::{MAX_DESCRIPTION, MAX_EXPIRY, MAX_MESSAGE};
use crate::state::refusal::{DecodeDiagnostic, Refusal, Result};
use crate::state::{Command, CommandEntry, CommandExecution, CommandReply, LogTime, State};

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AuthorStamp {
    /// In milliseconds since 1970. 0 if it is not known.
    pub time: u64,
    /// The subject or the description of the token, or the address of the client. Empty for the servers.
    pub author: String,
    pub accessor: Option<Uuid>,
    pub message: String,
}

row!(AuthorStamp, STAMPS, "author of a revision");

impl AuthorStamp {
    /// Identifies the client that has written: by its token's accessor id, or without a token by `author`.
    pub(super) fn client(&self) -> String {
        self.accessor.map_or_else(|| self.author.clone(), |accessor| accessor.to_string())
    }
}

/// A command with its stamp.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StampedCommand {
    stamp: Arc<AuthorStamp>,
    /// The key that the command writes is deleted after this time.
    pub(in crate::state) expire: Option<Duration>,
    /// An encoded entry with the command, so that no input can make the decoder recurse.
    entry: Bytes,
}

impl StampedCommand {
    pub(in crate::state) fn new(
        command: Command,
        stamp: AuthorStamp,
        expire: Option<Duration>,
    ) -> Result<StampedCommand, Error> {
        let entry = CommandEntry::new(LogTime(0), command);
        let entry = codec::encode(&entry).map_err(|error| Error::TooLarge(error.to_string()))?.into();
        Ok(StampedCommand { stamp: stamp.into(), expire, entry })
    }

    pub fn stamp(&self) -> &AuthorStamp {
        &self.stamp
    }

    /// # Errors
    /// [`Error::Request`] if it does not contain one.
    pub fn command(&self) -> Result<Command, Error> {
        codec::decode::<CommandEntry>(&self.entry)
            .map(|entry| entry.command)
            .map_err(|error| Error::Request(error.to_string()))
    }
}

impl Command {
    /// The inner command with its stamp, if this command wraps one.
    pub fn annotation(&self) -> Option<&StampedCommand> {
        match self {
            Command::Annotated(inner) | Command::Fenced { inner, .. } | Command::Conditional { inner, .. } => {
                Some(inner)
            }
            _ => None,
        }
    }

    /// The command that the state executes for this one. It refuses an annotation that is unreadable or nested.
    pub fn without_annotation(&self) -> Cow<'_, Command> {
        match self.annotation() {
            Some(annotated) if let Ok(command) = annotated.command() => Cow::Owned(command),
            _ => Cow::Borrowed(self),
        }
    }

    /// This command with a stamp, and with the life of the key that it writes.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if it does not fit into an entry.
    pub fn annotated(self, stamp: AuthorStamp, expire: Option<Duration>) -> Result<Command, Error> {
        Ok(Command::Annotated(StampedCommand::new(self, stamp, expire)?.into()))
    }
}

impl State {
    /// Tells people apart. The token of the stamp must still exist.
    pub(super) fn principal(&self, stamp: &AuthorStamp) -> String {
        stamp.accessor.map_or_else(|| stamp.client(), |accessor| self.acl().principal(accessor).to_string())
    }

    /// Whether a command that names no key can still make a version, so that the leader should add the time.
    pub fn needs_time(&self, command: &Command) -> bool {
        let ends_keys = matches!(
            command,
            Command::LockPass
                | Command::LockQueue { .. }
                | Command::SessionDestroy { .. }
                | Command::SessionExpire { .. }
                | Command::Deregister { .. }
                | Command::Replica { .. }
        );
        // The successor may publish a value.
        let passes_lock = matches!(command, Command::LockRelease { .. } | Command::Resign { .. });
        (ends_keys || (passes_lock && !self.candidacies.is_empty())) && !self.rules().is_empty()
    }

    /// Executes a wrapped command with its author's stamp. If the wrapper has an expiry and the write succeeds, the key
    /// gets that expiry.
    pub(in crate::state) fn dispatch_annotated(
        &mut self,
        annotated: &StampedCommand,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply> {
        let StampedCommand { stamp, expire, .. } = annotated;
        // A stamp that is already set means that this wrapper is inside another one.
        if !self.semantics().has_folders() || step.stamp.is_some() {
            return Err(Refusal::AnnotationNotAllowed);
        }
        if stamp.message.len() > MAX_MESSAGE || stamp.author.len() > MAX_DESCRIPTION {
            return Err(Refusal::MessageTooLong);
        }
        let command =
            annotated.command().map_err(|error| Refusal::UnreadableCommand { cause: DecodeDiagnostic::of(&error) })?;
        step.stamp = Some(stamp.clone());
        let Some(life) = *expire else { return self.dispatch_reviewed(&command, step) };
        let (Command::KvSet { key, .. }
        | Command::KvAcquire { key, .. }
        | Command::KvRelease { key, .. }
        | Command::KvFenced { key, .. }) = &command
        else {
            return Err(Refusal::ExpiryNotAllowed);
        };
        if life.is_zero() || life > MAX_EXPIRY {
            return Err(Refusal::InvalidExpiry);
        }
        self.check_unreviewed(key)?;
        let reply = self.dispatch_reviewed(&command, step)?;
        if matches!(reply, CommandReply::Done(true) | CommandReply::Granted { .. }) {
            self.set_expiry(key, life, step);
        }
        Ok(reply)
    }
}

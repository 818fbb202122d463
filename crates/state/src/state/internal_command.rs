//! The one place for new commands that only quorate itself proposes.
//!
//! [`Command`] and [`Reply`](super::Reply) are released and exhaustive, so neither can get a variant. Add the command to
//! [`InternalCommand`], and decide it in the two `match`es here. It needs `acl:write`, passes at the quota, must change few
//! rows, and must end no lease. It replies whether it still applied, or with a [`Refusal`](super::refusal::Refusal), whose
//! table can grow. A proposer that needs more reads it from the state at the revision of the response.

use serde::{Deserialize, Serialize};

use super::cluster::FORK_VERSION;
use super::fork::ForkChange;
use super::refusal::Result;
use super::{Command, State, enrollment};

/// Add new commands at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum InternalCommand {
    Fork(ForkChange),
    /// Takes back the beginning of a move to join tokens, unless a host has enrolled.
    CancelMove,
    /// Notes that the join token with this id is for the servers of another datacenter.
    LabelJoinToken {
        id: String,
        datacenter: String,
    },
}

/// Keeps an [`InternalCommand`] out of the public API.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedCommand(Box<InternalCommand>);

impl From<InternalCommand> for Command {
    /// It travels in a released enum that may grow.
    fn from(command: InternalCommand) -> Command {
        Command::Enrollment(enrollment::Change::Internal(SealedCommand(command.into())).into())
    }
}

impl SealedCommand {
    /// See [`Command::first_version`].
    pub(super) fn first_version(&self) -> u8 {
        match *self.0 {
            InternalCommand::Fork(_) | InternalCommand::CancelMove | InternalCommand::LabelJoinToken { .. } => {
                FORK_VERSION
            }
        }
    }

    /// Returns whether the state has changed. The caller undoes a refused command.
    pub(super) fn apply(&self, state: &mut State) -> Result<bool> {
        match &*self.0 {
            InternalCommand::Fork(change) => state.change_fork(change),
            InternalCommand::CancelMove => Ok(state.cancel_move()),
            InternalCommand::LabelJoinToken { id, datacenter } => Ok(state.label_join_token(id, datacenter)),
        }
    }
}

//! The changes that note something about the enrollment: of a fork, of a move to join tokens, or of a join token.

use serde::{Deserialize, Serialize};

use super::EnrollmentChange;
use crate::state::CommandExecution;
use crate::state::fork::ForkChange;
use crate::state::refusal::Result;
use crate::state::{Command, OLDEST_RUNNING_FORMAT, State, rivalry};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EnrollmentBookkeepingChange {
    Fork(ForkChange),
    /// Takes back the beginning of a move to join tokens, unless a host has enrolled.
    CancelMove,
    /// Notes that the join token with this id is for the servers of another datacenter.
    LabelJoinToken {
        id: String,
        datacenter: String,
    },
}

impl From<EnrollmentBookkeepingChange> for Command {
    fn from(change: EnrollmentBookkeepingChange) -> Command {
        Command::Enrollment(EnrollmentChange::Bookkeeping(change.into()).into())
    }
}

impl EnrollmentChange {
    /// See [`Command::first_version`].
    pub(in crate::state) fn first_version(&self) -> u8 {
        match self {
            EnrollmentChange::Bookkeeping(change)
                if matches!(**change, EnrollmentBookkeepingChange::Fork(ForkChange::Yield(_))) =>
            {
                rivalry::FIRST_VERSION
            }
            _ => OLDEST_RUNNING_FORMAT,
        }
    }
}

impl State {
    /// Returns whether the state has changed. The caller undoes a refused change.
    pub(super) fn apply_bookkeeping(
        &mut self,
        change: &EnrollmentBookkeepingChange,
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        match change {
            EnrollmentBookkeepingChange::Fork(change) => self.change_fork(change, step),
            EnrollmentBookkeepingChange::CancelMove => Ok(self.cancel_move()),
            EnrollmentBookkeepingChange::LabelJoinToken { id, datacenter } => Ok(self.label_join_token(id, datacenter)),
        }
    }
}

//! Enters in the register of problems why valid writes fail. The writes of all protocols pass here, once they have failed.
//!
//! No `match` here has a default. What a client can cause on its own, in a healthy cluster, is never a problem.

use super::Raft;
use super::admission::ProposalClient;
use crate::error::Error;
use crate::limits;
use crate::state::LogTime;
use crate::state::refusal::Refusal;
use crate::state::refusal::blame::{RefusalBlame, blame};
use crate::sync::{Mutex, MutexExt};
use crate::world::{Instant, ProblemKind};

/// The client whose write was last refused as one too many, and when.
#[derive(Default)]
pub(super) struct LastBusyRefusal(Mutex<Option<(ProposalClient, Instant)>>);

impl LastBusyRefusal {
    /// Notes a refusal, and says whether another client has just had one. A single client may only have exceeded its share.
    fn is_shared(&self, client: ProposalClient, now: Instant) -> bool {
        // Any client can be behind a write that names none.
        if matches!(client, ProposalClient::Server(_)) {
            return false;
        }
        let last = self.0.locked().replace((client, now));
        last.is_some_and(|(other, at)| other != client && now.since(at) <= limits::ADMISSION_WAIT)
    }
}

impl Raft {
    /// The log time of this moment, if this server leads. The state's own stands still between entries.
    pub fn log_now(&self) -> Option<LogTime> {
        let clock = *self.inner.leadership.borrow();
        clock.map(|clock| clock.at(self.inner.world.clock.now()))
    }

    /// Reports the state of the cluster that has caused a refusal, if one has.
    #[cold]
    pub fn report_refusal(&self, refusal: &Refusal) {
        if let Refusal::RolledBack(operations) = refusal {
            return operations.iter().for_each(|failed| self.report_refusal(&failed.refusal));
        }
        let (kind, subject) = match blame(&self.view().state, refusal) {
            RefusalBlame::Client => return,
            // The leader's monitor and the replica report these for as long as they last, also without a request.
            RefusalBlame::LockDelay | RefusalBlame::Replication => return,
            RefusalBlame::Full(resource) => (ProblemKind::LimitReached, resource),
            RefusalBlame::OldVersion => (ProblemKind::UpgradeUnfinished, "cluster version"),
            RefusalBlame::Import => (ProblemKind::ImportUnfinished, "writes"),
            RefusalBlame::Bug => (ProblemKind::WritesFail, "bug"),
        };
        self.inner.world.problems().report(kind, subject, refusal);
    }

    /// The same for a write that has no result.
    #[cold]
    pub(super) fn report_failure(&self, client: ProposalClient, error: &Error) {
        let world = &self.inner.world;
        let (kind, subject) = match error {
            Error::Request(_) | Error::TooLarge(_) => return,
            Error::Busy(_) if self.inner.last_busy.is_shared(client, world.clock.now()) => {
                (ProblemKind::Overloaded, "writes")
            }
            Error::Busy(_) => return,
            // That is the problem `no_leader`.
            Error::Retry(_) | Error::Unknown(_) if !self.knows_leader() => return,
            Error::Retry(_) | Error::Unknown(_) | Error::Operator(_) => (ProblemKind::WritesFail, "log"),
            Error::Bug(_) => (ProblemKind::WritesFail, "bug"),
        };
        world.problems().report(kind, subject, error);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overload_takes_two_clients_at_the_same_time() {
        let (last, now) = (LastBusyRefusal::default(), Instant(0));
        for client in
            [ProposalClient::Host(1), ProposalClient::Host(1), ProposalClient::Server(None), ProposalClient::Host(1)]
        {
            assert!(!last.is_shared(client, now));
        }
        assert!(last.is_shared(ProposalClient::Host(2), now));
        assert!(!last.is_shared(ProposalClient::Host(1), now + limits::ADMISSION_WAIT * 2));
    }
}

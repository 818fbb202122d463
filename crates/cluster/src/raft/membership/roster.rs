//! The leader's view of the servers, and changes of their votes.
//!
//! A decision about votes relies on a [`ServerRoster`]. [`Raft::change_votes`] makes the change only if the roster's
//! membership is still the newest, and the term is the same. So two independent decisions cannot both take effect.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver;
use openraft::{ChangeMembers, Precondition};
use uuid::Uuid;

use super::{RaftServerInfo, max_silence, refusal};
use crate::error::{Error, Result};
use crate::limits;
use crate::raft::Raft;
use crate::raft::message::{RoleRequest, RoleResponse, call};
use crate::raft::types::LogId;

/// A leader that has not heard from a quorum for two heartbeats plus this time stops timing out other nodes. Well below
/// `SILENCE` and `SUSPICION`, after which a partitioned leader would consider all other nodes dead.
const MAJORITY_SILENCE: Duration = Duration::from_secs(1);

/// The servers of the committed membership, as the leader sees them.
#[derive(Debug, Clone)]
pub struct ServerRoster {
    pub servers: Vec<FollowerContact>,
    term: u64,
    /// The log entry with this membership.
    membership: Option<LogId>,
}

/// When a server last responded to the leader, and how far it is.
#[derive(Debug, Clone)]
pub struct FollowerContact {
    pub server: RaftServerInfo,
    /// The term of the last entry that it is known to have. 0 if none.
    pub last_term: u64,
    /// The time since its last response. `None` if it has never responded.
    pub silence: Option<Duration>,
}

impl Raft {
    /// The servers as this leader sees them. `None` if this server does not lead, or if the membership is changing,
    /// because then the voters are not certain.
    pub fn roster(&self) -> Option<ServerRoster> {
        let term = self.leads_in()?;
        let newest = self.inner.raft.server_metrics().borrow_watched().membership_config.clone();
        let (membership, at) = (newest.membership(), *newest.log_id());
        if membership.get_joint_config().len() != 1 || at != *self.view().membership.log_id() {
            return None;
        }
        let data = self.inner.raft.data_metrics().borrow_watched().clone();
        let silence = self.silence();
        let contact = |server: RaftServerInfo| {
            let last = match server.leader {
                true => data.last_log,
                false => data.replication.as_ref().and_then(|all| all.get(&server.id).copied().flatten()),
            };
            let silence = if server.leader { Some(Duration::ZERO) } else { silence.get(&server.id).copied().flatten() };
            FollowerContact { last_term: last.map_or(0, |last| last.committed_leader_id().term), silence, server }
        };
        let servers = self.servers_in(membership).into_iter().map(contact).collect();
        Some(ServerRoster { servers, term, membership: at })
    }

    /// Gives votes to some servers and removes others in one change. It needs a majority of both the old and the new
    /// voters.
    ///
    /// # Errors
    /// [`Error::Retry`] if the membership or the leader has changed since the roster was made. Then nothing was done.
    /// [`Error::Unknown`].
    pub async fn change_votes(
        &self,
        roster: &ServerRoster,
        promote: &BTreeSet<Uuid>,
        remove: &BTreeSet<Uuid>,
    ) -> Result<()> {
        let votes = |id: &Uuid| roster.servers.iter().any(|contact| contact.server.id == *id && contact.server.voter);
        let (voters, learners) = remove.iter().copied().partition(votes);
        let change = ChangeMembers::Batch(vec![
            ChangeMembers::AddVoterIds(promote.clone()),
            ChangeMembers::RemoveVoters(voters),
            ChangeMembers::RemoveNodes(learners),
        ]);
        let committed_leader_id = *LogId::new_term_index(roster.term, 0).committed_leader_id();
        let still = [
            Precondition::CommittedLeaderId { committed_leader_id },
            Precondition::LastMembershipLogId { last_membership_log_id: roster.membership },
        ];
        let changing = async {
            let _guard = self.inner.membership.lock().await;
            let keep_removed_voters = false;
            let changed = self.inner.raft.change_membership_if(change, keep_removed_voters, still).await;
            changed.map(drop).map_err(refusal)
        };
        match self.inner.world.timeout(limits::MEMBERSHIP_WAIT, changing).await {
            Some(changed) => changed,
            None => Err(Error::Unknown("the change may or may not be made: no majority answered in time".into())),
        }
    }

    /// The time since each server's last response to this leader. Empty if this server does not lead.
    fn silence(&self) -> BTreeMap<Uuid, Option<Duration>> {
        let heard = self.inner.raft.data_metrics().borrow_watched().heartbeat.clone().unwrap_or_default();
        let now = self.inner.world.clock.now();
        // openraft knows when the acknowledged message was sent. For a distant server that is long before the response.
        let silence = |id: &Uuid, sent| now.since(self.inner.links.last_response(id).max(sent));
        heard.into_iter().map(|(id, at)| (id, at.map(|at| silence(&id, at.into_inner().0)))).collect()
    }

    /// Whether a majority of the voters responds to this leader's heartbeats.
    pub(crate) fn hears_majority(&self) -> bool {
        let (local_id, silence) = (self.inner.joining.id, self.silence());
        let max = 2 * self.heartbeat() + MAJORITY_SILENCE;
        let heard =
            |id: &Uuid| *id == local_id || silence.get(id).copied().flatten().is_some_and(|silence| silence <= max);
        let voters: Vec<Uuid> = self.inner.raft.voter_ids().collect();
        voters.iter().filter(|id| heard(id)).count() > voters.len() / 2
    }

    /// The servers that have responded to this leader recently, and this server. Empty if it does not lead.
    pub fn alive(&self) -> BTreeSet<Uuid> {
        let (local_id, max_silence) = (self.inner.joining.id, max_silence(self.inner.multiplier));
        let of_late = |silence: Option<Duration>| silence.is_some_and(|silence| silence <= max_silence);
        let alive = self.silence().into_iter().filter(|(id, silence)| *id == local_id || of_late(*silence));
        alive.map(|(id, _)| id).collect()
    }

    /// The time between two heartbeats.
    pub fn heartbeat(&self) -> Duration {
        limits::HEARTBEAT * self.inner.multiplier
    }

    /// Asks servers whether they are read replicas. Servers that do not respond are missing in the result.
    pub async fn roles(&self, servers: &[&RaftServerInfo]) -> Vec<(Uuid, bool)> {
        let send = async |server: &RaftServerInfo| {
            if server.id == self.inner.joining.id {
                return Some((server.id, self.inner.read_replica));
            }
            let to = (server.id, &server.member);
            let RoleResponse { read_replica, .. } =
                self.inner.links.call::<call::Role>(to, &RoleRequest::default(), limits::MEMBERS_WAIT).await.ok()?;
            Some((server.id, read_replica))
        };
        join_all(servers.iter().map(|server| send(server))).await.into_iter().flatten().collect()
    }
}

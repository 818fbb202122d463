//! Changes of the membership: joining, leaving, removing a server, and transferring the leadership.
//!
//! A server joins as a learner without a vote, so a new server never delays the majority. `leader/autopilot` decides
//! when it gets a vote, and `roster.rs` makes the change. A server that returns with another address stays the same
//! member.

pub mod cluster;
pub(super) mod join;
mod readiness;
pub(super) mod roster;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{join_all, select_ok};
use openraft::ChangeMembers;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use quorate_base::probe;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::forward::LeaderLocation;
use super::message::{Empty, JoinRequest, ServersResponse, TargetServer, VersionRequest, VersionResponse, call};
use super::types::{Membership, RaftNodeInfo, TypeConfig};
use super::{Raft, cause, no_leader};
use crate::api::phrase::{NO_OTHER_PEER, NO_SUCH_PEER};
use crate::error::{Error, Result};
use crate::limits;
use crate::rpc::TypedCall;
use crate::world::retry::Retry;

/// Pause before a change of the membership is retried.
const MEMBERSHIP_RETRY: Duration = Duration::from_millis(200);
/// How long a stopping node tries to leave its cluster. The rest of `LEAVE_WAIT` is for all other steps.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);
/// After a failed leave, a server that is stopping has this long before it would join again.
const REJOIN_PAUSE: Duration = Duration::from_secs(30);

/// Leaves only the new voters of a joint membership. It changes no other membership.
const SECOND_STEP: ChangeMembers<Uuid, RaftNodeInfo> = ChangeMembers::AddVoterIds(BTreeSet::new());

/// A server, as the leader knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaftServerInfo {
    pub id: Uuid,
    /// The name, and the address of the server port.
    pub member: RaftNodeInfo,
    pub leader: bool,
    /// Whether it has a vote. A server without a vote is new, or a read replica.
    pub voter: bool,
    /// The raft index of the last entry that it is known to have. 0 if none.
    pub last_index: u64,
}

impl Raft {
    /// The servers in the committed membership, from the leader. With `stale`, as this server knows them.
    ///
    /// # Errors
    /// [`Error::Retry`] if no leader responds.
    pub async fn servers(&self, stale: bool) -> Result<Vec<RaftServerInfo>> {
        if stale || self.lead().is_ok() {
            let mut servers = self.servers_agreed();
            // Raft remembers the last leader until there is another one.
            if stale && !self.knows_leader() {
                servers.iter_mut().for_each(|server| server.leader = false);
            }
            return Ok(servers);
        }
        // Asks all of them, and only the leader responds. A removed server would not know the leader.
        let others = self.local_servers().into_iter().filter(|server| server.id != self.inner.joining.id);
        let send = |RaftServerInfo { id, member, .. }: RaftServerInfo| {
            Box::pin(async move {
                let pending = self.inner.links.call::<call::Servers>((id, &member), &Empty, limits::HELLO_TIMEOUT);
                pending.await.map(|ServersResponse(servers)| servers)
            })
        };
        let calls: Vec<_> = others.map(send).collect();
        if calls.is_empty() {
            return Err(no_leader());
        }
        select_ok(calls).await.map(|(servers, _)| servers).map_err(|_| no_leader())
    }

    /// Removes a server from the cluster, whether it runs or not.
    ///
    /// # Errors
    /// [`Error::Request`] if there is no such server, or if it is the last voter. [`Error::Retry`], also if the voters
    /// that respond would be no majority afterwards. [`Error::Unknown`].
    pub async fn remove(&self, id: Uuid) -> Result<()> {
        if self.lead().is_ok() {
            self.remove_as_leader(id).await
        } else {
            self.send_to_leader::<call::Remove>(&TargetServer(Some(id))).await
        }
    }

    /// Removes this server from the cluster, and stores that it has left. Tries again during elections. There is always
    /// one if this server was the leader.
    ///
    /// # Errors
    /// Those of [`Raft::remove`]. [`Error::Retry`] after `LEAVE_TIMEOUT`. [`Error::Operator`] if the disk
    /// refuses.
    pub async fn leave(&self) -> Result<()> {
        // The last server cannot leave its own cluster, and a server without a cluster has nothing to leave.
        if self.local_servers().len() < 2 {
            return Ok(());
        }
        let mut last_error = None;
        // Boxed, because this large future is rarely needed and would make all its callers' futures large.
        let attempts = Box::pin(async {
            // A removed server would ask to join again. Prevent that during the attempts, and for a pause after them.
            let no_rejoin_until = &self.inner.joining.leaving;
            *no_rejoin_until.lock().await = self.inner.world.clock.now() + LEAVE_TIMEOUT + REJOIN_PAUSE;
            while let Err(error) = self.try_to_leave().await {
                if !matches!(error, Error::Retry(_) | Error::Unknown(_)) {
                    return Err(error);
                }
                tracing::info!(%error, "cannot leave the cluster yet, trying again");
                last_error = Some(error);
                self.inner.world.sleep(MEMBERSHIP_RETRY).await;
            }
            probe!("a server is removed, and has not stored that it has left");
            self.inner.links.cluster.leave().await?;
            // The server has left, so this process does not ask to join again.
            *no_rejoin_until.lock().await = crate::world::Instant(u64::MAX);
            Ok(())
        });
        if let Some(result) = self.inner.world.timeout(LEAVE_TIMEOUT, attempts).await {
            return result;
        }
        let reason = last_error.map(|error| format!(": {error}")).unwrap_or_default();
        Err(Error::Retry(format!("no leader agreed to it in time{reason}")))
    }

    /// Lets a server that has left join again, because its operator has told it to.
    pub fn allow_rejoin(&self) {
        self.inner.joining.may_rejoin.send_replace(true);
    }

    async fn try_to_leave(&self) -> Result<()> {
        self.step_down().await;
        let local_id = self.inner.joining.id;
        // An earlier attempt may have succeeded without a response.
        match self.servers(false).await?.iter().any(|server| server.id == local_id) {
            true => self.remove(local_id).await,
            false => Ok(()),
        }
    }

    /// Transfers the leadership to the given server, or to the one with most of the log. Waits for the new leader.
    ///
    /// # Errors
    /// [`Error::Request`] if the server is not a voter, or if there is no other voter. [`Error::Retry`] if it does not
    /// become the leader.
    pub async fn hand_over(&self, to: Option<Uuid>) -> Result<()> {
        if self.lead().is_ok() {
            return self.hand_over_as_leader(to).await;
        }
        let before = self.whereabouts();
        let result = self.send_to_leader::<call::HandOver>(&TargetServer(to)).await;
        // The new leader may be known before the old leader responds. Then the transfer has succeeded, too.
        let taken = match self.whereabouts() {
            Some(LeaderLocation::Local) => to.is_none_or(|to| to == self.inner.joining.id),
            Some(LeaderLocation::Remote(id, _)) => to.is_none_or(|to| to == id),
            None => false,
        };
        if taken && before != self.whereabouts() { Ok(()) } else { result }
    }

    /// Transfers the leadership if this server has it, and hears a majority with another voter. If this fails, the
    /// others hold an election.
    pub async fn step_down(&self) {
        let others = self.local_servers().iter().filter(|server| server.voter).count() > 1;
        if others
            && self.lead().is_ok()
            && self.knows_leader()
            && let Err(error) = self.hand_over_as_leader(None).await
        {
            tracing::warn!(%error, "could not hand over the lead");
        }
    }

    /// Adds a server, or changes its address. A new server has no vote yet.
    pub(super) async fn join(&self, join: JoinRequest) -> Result<()> {
        match self.whereabouts() {
            Some(LeaderLocation::Local) => {
                self.visit(&join).await?;
                self.check_version_of(&join).await?;
                self.check_name_of(&join).await?;
                self.join_as_leader(join).await
            }
            Some(LeaderLocation::Remote(leader, at)) => {
                let response = self.call_leader::<call::Join>((leader, &at), &join).await;
                // A request to join can be repeated safely.
                response.map(drop).map_err(|failed| Error::Retry(failed.error.to_string()))
            }
            None => Err(no_leader()),
        }
    }

    async fn send_to_leader<C: TypedCall>(&self, request: &C::Request) -> Result<()> {
        match self.whereabouts() {
            Some(LeaderLocation::Remote(id, member)) => {
                let response = self.call_leader::<C>((id, &member), request).await;
                response.map(drop).map_err(|failed| failed.error)
            }
            _ => Err(no_leader()),
        }
    }

    /// The servers in the newest membership, which may not be committed yet. On the leader, with how far each one is.
    pub(super) fn local_servers(&self) -> Vec<RaftServerInfo> {
        let membership = self.inner.raft.server_metrics().borrow_watched().membership_config.membership().clone();
        self.servers_in(&membership)
    }

    /// The servers in the committed membership.
    pub(super) fn servers_agreed(&self) -> Vec<RaftServerInfo> {
        self.servers_in(self.view().membership.membership())
    }

    pub(super) fn servers_in(&self, membership: &Membership) -> Vec<RaftServerInfo> {
        let raft = &self.inner.raft;
        let (server, data) =
            (raft.server_metrics().borrow_watched().clone(), raft.data_metrics().borrow_watched().clone());
        let voters: BTreeSet<Uuid> = membership.voter_ids().collect();
        let matched = |id: &Uuid| match &data.replication {
            _ if *id == server.id => data.last_log,
            Some(replication) => replication.get(id).copied().flatten(),
            None => None,
        };
        let servers = membership.nodes().map(|(id, member)| RaftServerInfo {
            id: *id,
            member: member.clone(),
            leader: server.current_leader == Some(*id),
            voter: voters.contains(id),
            last_index: matched(id).map_or(0, |log_id| log_id.index),
        });
        servers.collect()
    }

    /// The versions of these servers. `None` for one that does not respond.
    pub async fn versions(&self, servers: &[&RaftServerInfo]) -> Vec<(Uuid, Option<String>)> {
        let send = async |server: &RaftServerInfo| {
            let to = (server.id, &server.member);
            let response =
                self.inner.links.call::<call::Version>(to, &VersionRequest::default(), limits::MEMBERS_WAIT).await;
            let known =
                response.ok().map(|VersionResponse { text, .. }| text).filter(|text| text.len() <= limits::MEMBER_TEXT);
            (server.id, known)
        };
        join_all(servers.iter().map(|server| send(server))).await
    }

    /// Whether the committed membership has this server with this address. An uncommitted membership does not count: it
    /// could be lost, and then the next leader would look for this server at its old address.
    pub(super) fn is_member(&self, id: Uuid, member: &RaftNodeInfo) -> bool {
        self.view().membership.membership().get_node(&id) == Some(member)
    }

    pub(super) async fn join_as_leader(&self, JoinRequest { id, member, moves }: JoinRequest) -> Result<()> {
        super::links::address(&member)?;
        let servers = self.local_servers();
        match servers.iter().find(|server| server.id == id) {
            Some(server) if server.member == member => return Ok(()),
            Some(_) => {
                tracing::info!(server = %id, name = %member.name, address = %member.address, "a server has a new address");
                probe!("a server returns at a new address");
                return self.change(ChangeMembers::SetNodes(BTreeMap::from([(id, member)]))).await;
            }
            None if moves => {
                return Err(Error::Request(format!(
                    "server {} ({id}) was removed from the cluster before it told its new address",
                    member.name
                )));
            }
            None if servers.len() >= limits::MAX_SERVERS => {
                return Err(Error::Request(format!("a cluster has at most {} servers", limits::MAX_SERVERS)));
            }
            None => {}
        }
        if let Some(other) = servers.iter().find(|server| server.member.address == member.address) {
            tracing::warn!(server = %id, other = %other.id, address = %member.address,
                "a new server has the address of another: remove the other if it is gone for good");
        }
        tracing::info!(server = %id, name = %member.name, address = %member.address, "a server joins");
        debug_assert!(
            servers.len() < limits::MAX_SERVERS && !moves,
            "a server joins a full cluster, or after its removal"
        );
        probe!("a server joins as a learner");
        self.change(ChangeMembers::AddNodes(BTreeMap::from([(id, member)]))).await
    }

    pub(super) async fn remove_as_leader(&self, id: Uuid) -> Result<()> {
        let servers = self.local_servers();
        let server = servers.iter().find(|server| server.id == id);
        let server = server.ok_or_else(|| Error::Request(format!("id \"{id}\" {NO_SUCH_PEER}")))?;
        if server.voter && servers.iter().filter(|server| server.voter).count() == 1 {
            return Err(Error::Request("the last voting server cannot be removed".into()));
        }
        tracing::info!(server = %id, name = %server.member.name, "a server is removed");
        debug_assert!(servers.iter().any(|other| other.voter && other.id != id), "the last voter is removed");
        probe!(server.voter, "a voter is removed on request");
        let ids = BTreeSet::from([id]);
        let change = if server.voter { ChangeMembers::RemoveVoters(ids) } else { ChangeMembers::RemoveNodes(ids) };
        self.change(change).await
    }

    /// Transfers the lead to `to`, or else to the live voter with most of the log. Waits until another server leads.
    pub(super) async fn hand_over_as_leader(&self, to: Option<Uuid>) -> Result<()> {
        let (local_id, alive) = (self.inner.links.cluster.identity().node, self.alive());
        let others = self.local_servers().into_iter().filter(|server| server.voter && server.id != local_id);
        // The successor that the caller has named, if any. It must be alive, and no other one counts as success.
        let requested = to;
        let to = match to {
            Some(to) if to == local_id => return Ok(()),
            Some(to) => others.map(|server| server.id).find(|id| *id == to),
            None => others.max_by_key(|server| (alive.contains(&server.id), server.last_index)).map(|server| server.id),
        };
        let to = to.ok_or_else(|| Error::Request(format!("{NO_OTHER_PEER}: no other voting server can lead")))?;
        if requested.is_some() && !alive.contains(&to) {
            return Err(Error::Retry(format!("server {to} does not answer the leader: start it, or choose another")));
        }
        tracing::info!(%to, "handing over the lead");
        debug_assert!(
            to != local_id && requested.is_none_or(|requested| requested == to),
            "the lead goes to the wrong server"
        );
        self.inner.raft.trigger().transfer_leader(to).await.map_err(|fatal| Error::Retry(cause(&fatal).into()))?;
        let mut metrics = self.inner.raft.server_metrics();
        let moved = async {
            while self.whereabouts().is_none_or(|leader| leader == LeaderLocation::Local) {
                let _ = metrics.borrow_and_update();
                if self.whereabouts().is_none_or(|leader| leader == LeaderLocation::Local)
                    && metrics.changed().await.is_err()
                {
                    return;
                }
            }
        };
        let moved = self.inner.world.timeout(limits::HAND_OVER_WAIT, moved).await;
        probe!(moved.is_none(), "no server takes over after a hand-over");
        let is_other =
            matches!(self.whereabouts(), Some(LeaderLocation::Remote(id, _)) if requested.is_some_and(|to| to != id));
        moved.filter(|()| !is_other).ok_or_else(|| Error::Retry(format!("server {to} did not take over the lead")))
    }

    /// Fails unless a majority of the voters that would remain responds now. A change of voters needs that majority and
    /// cannot be undone, so without it the cluster would stop.
    async fn check_majority_without(&self, removed: &BTreeSet<Uuid>) -> Result<()> {
        let (alive, mut rest) = (self.alive(), self.local_servers());
        rest.retain(|server| server.voter && !removed.contains(&server.id));
        // Call each one too, because a server that has just died still counts as alive.
        let responds = async |server: &RaftServerInfo| alive.contains(&server.id) && self.responds_now(server).await;
        let responded = join_all(rest.iter().map(responds)).await;
        let silent = rest.iter().zip(responded).filter(|(_, responded)| !responded);
        let silent = Vec::from_iter(silent.map(|(server, _)| &*server.member.name));
        if silent.len() * 2 < rest.len() {
            return Ok(());
        }
        probe!("a removal is refused because the rest would have no majority");
        let names = silent.join(", ");
        Err(Error::Retry(format!(
            "the other voters would have no majority: first start or remove those that do not answer ({names})"
        )))
    }

    /// Changes the membership, after all earlier changes. A change of voters has two steps, unless every old quorum
    /// overlaps every new one. A failed leader may have made only the first step. Then this change also makes the second.
    /// Removed voters always leave the cluster. If a removed leader stayed as a learner, it would continue to lead.
    async fn change(&self, change: ChangeMembers<Uuid, RaftNodeInfo>) -> Result<()> {
        let keep_removed_voters = false;
        let changing = async {
            let _guard = self.inner.membership.lock().await;
            loop {
                // A leader that was just removed continues for a moment, but openraft refuses its changes.
                if !self.local_servers().iter().any(|server| server.id == self.inner.joining.id) {
                    return Err(no_leader());
                }
                if let ChangeMembers::RemoveVoters(removed) = &change {
                    self.check_majority_without(removed).await?;
                }
                // The second step must not remove a further voter. A leader of an earlier release can make another second
                // step before it has committed an entry, and the quorums of the two steps might not overlap.
                let is_deferred = self.is_joint() && matches!(change, ChangeMembers::RemoveVoters(_));
                let mut steps = vec![SECOND_STEP];
                steps.extend((!is_deferred).then(|| change.clone()));
                match self.inner.raft.change_membership(ChangeMembers::Batch(steps), keep_removed_voters).await {
                    // Only the earlier change is finished now. The next pass makes this one.
                    Ok(_) if is_deferred => {}
                    // An earlier change, or the first entry of this leader, is not committed yet.
                    Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
                        ChangeMembershipError::InProgress(_) | ChangeMembershipError::UncommittedLeaderLog(_),
                    ))) => self.inner.world.sleep(MEMBERSHIP_RETRY).await,
                    changed => return changed.map(drop).map_err(refusal),
                }
            }
        };
        match self.inner.world.timeout(limits::MEMBERSHIP_WAIT, changing).await {
            Some(changed) => changed,
            None => Err(Error::Unknown("the change may or may not be made: no majority answered in time".into())),
        }
    }

    /// Whether the newest membership is between the two steps of a change.
    fn is_joint(&self) -> bool {
        self.inner.raft.server_metrics().borrow_watched().membership_config.get_joint_config().len() > 1
    }

    /// Makes the second step of a change of voters if the leader has failed after the first. Until then, every decision
    /// needs a majority of both the old and the new voters, which includes removed servers.
    async fn finish_change(&self) -> Result<()> {
        if !self.is_joint() || self.inner.membership.try_lock().is_err() {
            return Ok(());
        }
        tracing::info!("finishing a change of the voters that another leader began");
        probe!("a leader finishes another's change of the voters");
        self.change(SECOND_STEP).await
    }
}

pub(super) fn refusal(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> Error {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(_)) => no_leader(),
        RaftError::APIError(error) => {
            tracing::debug!(%error, "raft refuses a change of the membership");
            Error::Retry("the membership cannot be changed now: the servers have changed meanwhile; try again".into())
        }
        RaftError::Fatal(fatal) => Error::Unknown(format!("the change may or may not be made: {}", cause(&fatal))),
    }
}

/// Finishes the changes of earlier leaders while this server leads. Runs until the node stops.
pub(super) async fn finish_changes(raft: Raft) {
    let mut retry = Retry::new(&raft.inner.world, "change of the voters", MEMBERSHIP_RETRY);
    loop {
        raft.inner.world.sleep(MEMBERSHIP_RETRY).await;
        if raft.is_leader() {
            retry.observe(raft.finish_change().await).await;
        } else {
            retry.succeed();
        }
    }
}

/// Tells [`super::links::PeerConnections`] the addresses of the newest membership. Runs until the node stops.
pub(super) async fn addresses(raft: Raft) {
    let mut metrics = raft.inner.changes.clone();
    loop {
        raft.inner.links.learn(metrics.borrow_and_update().membership_config.membership());
        if metrics.changed().await.is_err() {
            return;
        }
    }
}

/// After this silence, a leader or a follower counts as gone: the leader's lease, and the heartbeats that may renew it.
pub(super) fn max_silence(multiplier: u32) -> Duration {
    (limits::ELECTION + limits::HEARTBEAT) * 2 * multiplier
}

//! The connections to the other servers.
//!
//! openraft remembers the address that a server had when the connection was created. A server can move, so this module
//! looks up the current address for each call. A server that has moved announces its new address
//! ([`PeerConnections::meet`]). It cannot wait for a new membership, because the majority may need its vote to agree on
//! one. Anybody can send such an announcement. So it counts only while the server cannot be reached at the address in
//! the membership.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use uuid::Uuid;

use super::campaign::ElectionCampaign;
use super::contact::LeaderContact;
use super::integrity::terms::TermValidator;
use super::membership::cluster::ClusterIdStore;
use super::outdated::OutdatedMembers;
use super::piggyback::CommitDeferrals;
use super::retention::LogRetention;
use super::spare::ReadIndexRoundTracker;
use super::types::{Membership, RaftNodeInfo};
use super::view::ViewPublisher;
use crate::error::{Error, Result};
use crate::rpc::{CallError, CallType, RpcClient, RpcClientPool, RpcError, TypedCall};
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{Instant, World};

pub(super) struct PeerConnections {
    pub(super) world: World,
    pub(super) cluster: ClusterIdStore,
    pub(super) terms: TermValidator,
    pool: RpcClientPool,
    /// Forwarded writes have connections of their own, so that no read and no renewal waits behind their megabytes.
    writes: RpcClientPool,
    /// The members in the newest membership of this server's log.
    members: ArcSwap<BTreeMap<Uuid, RaftNodeInfo>>,
    /// The members that have announced another address.
    moved: ArcSwap<BTreeMap<Uuid, RaftNodeInfo>>,
    /// When each member last responded to a heartbeat of this server.
    last_responses: Mutex<BTreeMap<Uuid, Instant>>,
    pub(super) outdated: OutdatedMembers,
    pub(super) contact: LeaderContact,
    pub(super) campaign: ElectionCampaign,
    pub(super) deferrals: CommitDeferrals,
    pub(super) rounds: ReadIndexRoundTracker,
    pub(super) retention: Arc<LogRetention>,
}

/// Why a call has failed, and whether it is safe to repeat (R3).
#[derive(Debug, Clone)]
pub(super) struct PeerCallFailure {
    pub(super) error: Error,
    pub(super) nothing_was_done: bool,
    /// Whether the other server has refused the call for another reason than that it does not lead, such as a full
    /// disk.
    pub(super) refused: bool,
}

impl PeerCallFailure {
    /// The call may have been executed, and its response has not arrived.
    pub(super) fn lost(error: Error) -> Self {
        PeerCallFailure { error, nothing_was_done: false, refused: false }
    }

    /// An error that the other server returned.
    pub(super) fn remote(error: Error) -> Self {
        let nothing_was_done = !matches!(error, Error::Unknown(_) | Error::Bug(_));
        PeerCallFailure { nothing_was_done, refused: error != super::no_leader(), error }
    }
}

impl PeerCallFailure {
    /// The error of a call that changes nothing, and is always safe to repeat. If a leader does not respond, the
    /// message is "no leader", because clients look for these words.
    pub(super) fn harmless(self) -> Error {
        match self.error {
            error @ (Error::Unknown(_) | Error::Retry(_)) if !self.refused && error != super::no_leader() => {
                Error::Retry(format!("No cluster leader: {error}"))
            }
            Error::Unknown(text) => Error::Retry(text),
            error => error,
        }
    }
}

impl From<RpcError> for PeerCallFailure {
    fn from(error: RpcError) -> Self {
        match error {
            RpcError::Remote(error) => PeerCallFailure::remote(error),
            error => {
                PeerCallFailure { nothing_was_done: error.nothing_was_done(), refused: false, error: error.into() }
            }
        }
    }
}

impl From<CallError> for PeerCallFailure {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Encode(error) => error.into(),
            CallError::Rpc(error) => error.into(),
            CallError::Decode(error) => PeerCallFailure::lost(error),
        }
    }
}

impl From<Error> for PeerCallFailure {
    fn from(error: Error) -> Self {
        PeerCallFailure { error, nothing_was_done: true, refused: false }
    }
}

impl PeerConnections {
    pub(super) fn new(
        world: &World,
        cluster: ClusterIdStore,
        terms: TermValidator,
        published: Arc<ViewPublisher>,
    ) -> Self {
        let [pool, writes] = [(); 2].map(|()| RpcClientPool::new(world, cluster.identity()));
        let (members, moved, last_responses, campaign, deferrals, rounds) = Default::default();
        let (contact, retention) =
            (LeaderContact::new(world, cluster.identity().node, published), LogRetention::new(world));
        PeerConnections {
            world: world.clone(),
            cluster,
            terms,
            pool,
            writes,
            members,
            moved,
            last_responses,
            outdated: OutdatedMembers::default(),
            contact,
            campaign,
            deferrals,
            rounds,
            retention: Arc::new(retention),
        }
    }

    fn last_responses(&self) -> MutexGuard<'_, BTreeMap<Uuid, Instant>> {
        self.last_responses.locked()
    }

    pub(super) fn note_response(&self, from: Uuid) {
        self.last_responses().insert(from, self.world.clock.now());
    }

    /// When a member last responded to a heartbeat. The beginning of time if it never did.
    pub(super) fn last_response(&self, id: &Uuid) -> Instant {
        self.last_responses().get(id).copied().unwrap_or_default()
    }

    /// Whether the newest membership contains this server.
    pub(super) fn is_member(&self, id: &Uuid) -> bool {
        self.members.load().contains_key(id)
    }

    /// Reads the addresses in a membership. They replace announced addresses.
    pub(super) fn learn(&self, membership: &Membership) {
        let members: BTreeMap<Uuid, RaftNodeInfo> =
            membership.nodes().map(|(id, member)| (*id, member.clone())).collect();
        self.last_responses().retain(|id, _| members.contains_key(id));
        self.outdated.retain(&members);
        // An announced address is kept only while the membership has the same name and address for its server.
        let before = self.members.swap(Arc::new(members.clone()));
        self.moved.rcu(|moved| {
            let mut moved = BTreeMap::clone(moved);
            moved.retain(|id, _| members.get(id).is_some_and(|member| before.get(id) == Some(member)));
            moved
        });
    }

    /// A server announces its address. This is remembered only for members.
    pub(super) fn meet(&self, id: Uuid, member: &RaftNodeInfo) {
        let has_moved = self.members.load().get(&id).is_some_and(|known| known.address != member.address);
        if has_moved && self.moved.load().get(&id) != Some(member) {
            self.moved.rcu(|moved| {
                let mut moved = BTreeMap::clone(moved);
                moved.insert(id, member.clone());
                moved
            });
        }
    }

    /// The client for a server. It uses the address in the newest membership, or else `last_known`. While it cannot
    /// connect, it also tries the announced address.
    pub(super) fn client(&self, id: Uuid, last_known: &RaftNodeInfo) -> Result<Arc<RpcClient>> {
        self.client_of(&self.pool, id, last_known)
    }

    fn client_of(&self, pool: &RpcClientPool, id: Uuid, last_known: &RaftNodeInfo) -> Result<Arc<RpcClient>> {
        let client = |member: &RaftNodeInfo| address(member).map(|at| pool.get(at, Some(id)));
        let known = client(self.members.load().get(&id).unwrap_or(last_known))?;
        // Use the announced address if the known one has failed more recently. So the two alternate while both fail.
        match self.moved.load().get(&id).map(client) {
            Some(Ok(moved)) if known.last_failure() > moved.last_failure() => Ok(moved),
            _ => Ok(known),
        }
    }

    /// The address of a member, and the one that it has announced.
    pub(super) fn addresses(&self, id: Uuid) -> Vec<SocketAddr> {
        [&self.members, &self.moved].iter().filter_map(|known| address(known.load().get(&id)?).ok()).collect()
    }

    /// Whether the newest membership has another address for this server than the one at which it was called.
    pub(super) fn is_only_announced(&self, id: Uuid, at: SocketAddr) -> bool {
        self.members.load().get(&id).is_some_and(|member| address(member).ok() != Some(at))
    }

    /// Whether a member has this address. Anybody can claim the id of a member, but cannot send from its address.
    pub(super) fn knows(&self, id: Uuid, from: IpAddr) -> bool {
        self.members.load().get(&id).and_then(|member| address(member).ok()).is_some_and(|known| known.ip() == from)
    }

    /// Sends a call to a member.
    pub(super) async fn call<C: TypedCall>(
        &self,
        to: (Uuid, &RaftNodeInfo),
        request: &C::Request,
        deadline: Duration,
    ) -> Result<C::Response, PeerCallFailure> {
        let pool = if C::TYPE == CallType::Write { &self.writes } else { &self.pool };
        Ok(self.client_of(pool, to.0, to.1)?.request::<C>(request, deadline).await?)
    }

    /// Sends a call to the server at an address.
    pub(super) async fn call_at<C: TypedCall>(
        &self,
        to: SocketAddr,
        request: &C::Request,
        deadline: Duration,
    ) -> Result<C::Response, PeerCallFailure> {
        Ok(self.pool.get(to, None).request::<C>(request, deadline).await?)
    }
}

/// Members have their address as `ip:port`.
pub(super) fn address(member: &RaftNodeInfo) -> Result<SocketAddr> {
    let wrong = |_| Error::Retry(format!("server {} has no usable address: {:?}", member.name, member.address));
    member.address.parse().map_err(wrong)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;
    use crate::raft::view::StateView;
    use crate::storage::Wal;
    use crate::world::{MemoryDisk, real};

    fn at(port: u16) -> RaftNodeInfo {
        RaftNodeInfo { name: "one".into(), address: format!("127.0.0.1:{port}") }
    }

    fn membership(port: u16) -> Membership {
        let one = Uuid::from_u128(1);
        Membership::new(vec![BTreeSet::from([one])], BTreeMap::from([(one, at(port))])).unwrap()
    }

    /// The simulator found this bug. A majority needed the vote of a server that had moved, and asked at its old
    /// address.
    #[test]
    fn a_member_that_says_it_has_moved_is_found_until_the_membership_knows_better() {
        real::block_on(|mut world: World| async move {
            world.disk = Arc::new(MemoryDisk::default());
            let cluster = ClusterIdStore::open(&world, Path::new(""), Uuid::from_u128(9)).await.unwrap();
            let wal = Wal::open(&world, Path::new("wal"), crate::limits::SEGMENT_BYTES).await.unwrap();
            let published = Arc::new(ViewPublisher::new(StateView::default(), Vec::new()));
            let links = PeerConnections::new(&world, cluster, TermValidator::new(world.clock.clone(), wal), published);
            let one = Uuid::from_u128(1);
            let goes_to = |port| {
                let client = links.client(one, &at(1)).unwrap();
                Arc::ptr_eq(&client, &links.pool.get(address(&at(port)).unwrap(), Some(one)))
            };
            // No server listens at these addresses.
            let fails = async || links.client(one, &at(1)).unwrap().stream(1).await.err().unwrap();
            assert!(goes_to(1), "nobody knows it");
            links.meet(one, &at(2));
            fails().await;
            assert!(goes_to(1), "it is no member");
            links.learn(&membership(3));
            links.meet(one, &at(4));
            assert!(goes_to(3), "it may still be there, whoever said that it is not");
            fails().await;
            links.learn(&membership(3));
            assert!(goes_to(4), "the membership said nothing new");
            fails().await;
            assert!(goes_to(3), "it may have come back");
            links.learn(&membership(5));
            assert!(goes_to(5), "an agreed move is newer");
            fails().await;
            assert!(goes_to(5), "nobody has said since where else it is");
        })
        .unwrap();
    }
}

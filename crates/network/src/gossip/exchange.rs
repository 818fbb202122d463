//! Two nodes exchange everything that they know, over a connection. Nodes join this way, and learn what lost datagrams
//! contained.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::area::GossipPool;
use super::conflict::ClaimRank;
use super::datacenters::DescribeResponse;
use super::join::{LOCATE, LOCATE_WAN, locate_response, locate_wan_response};
use super::member_info::{LeaveStatus, MemberInfo};
use super::ring::MergeableKeyring;
use super::swim::{self, SwimMember};
use super::{GossipInner, GossipMember, events};
use crate::budget::NodeMemory;
use crate::error::{Error, Result};
use crate::limits;
use crate::opaque::{Opaque, WeakOpaque};
use crate::rpc::{self, RpcClient, RpcError, RpcPeer, StreamReceiver, StreamSender};
use crate::world::{ProblemKind, World};

/// The kinds of calls: exchange everything, exchange only the keys, probe, or describe a server of the WAN pool.
const EXCHANGE: u8 = 1;
const KEYS: u8 = 2;
pub(super) const PROBE: u8 = 3;
pub(super) const DESCRIBE: u8 = 4;
/// Requests the content of a member's register of problems.
pub(super) const PROBLEMS: u8 = 5;
/// Asks a host to enroll again.
pub(super) const NOTICE: u8 = 6;

/// Everything that a node knows. What must spread by exchanges belongs in its [digest](super::digest) too.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PushPullMessage {
    /// The info of the sender.
    pub(super) own: MemberInfo,
    /// The id of its cluster, if it belongs to one.
    pub(super) cluster: Option<Uuid>,
    /// The only failed member here is the receiver. Empty if the sender only wants to read.
    pub(super) members: Vec<SwimMember>,
    events: Vec<Vec<u8>>,
    /// The keys, if nodes may send them.
    keys: Option<MergeableKeyring>,
    /// The members that have failed or left, and how long ago.
    #[serde(skip_deserializing)]
    departed: Vec<(SwimMember, Duration)>,
    /// Whether its cluster is the declared successor of its original.
    #[serde(skip_deserializing)]
    pub(super) is_declared: bool,
}

impl PushPullMessage {
    /// The message of an outdated node lacks the last fields. It is read all the same, so that the node can be named.
    fn decode(bytes: &[u8]) -> Result<PushPullMessage> {
        let (knowledge, rest) = postcard::take_from_bytes::<PushPullMessage>(bytes).map_err(unreadable)?;
        if rest.is_empty() {
            return Ok(knowledge);
        }
        let (departed, rest) = postcard::take_from_bytes(rest).map_err(unreadable)?;
        Ok(PushPullMessage { departed, is_declared: !rest.is_empty() && read(rest)?, ..knowledge })
    }
}

pub(super) fn write(knowledge: &impl Serialize) -> Bytes {
    postcard::to_vec(knowledge).expect("numbers and texts can be written").into()
}

/// Ignores fields that later versions add at the end.
pub(super) fn read<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    postcard::take_from_bytes::<T>(bytes).map(|(message, _)| message).map_err(unreadable)
}

fn unreadable(error: impl std::fmt::Display) -> Error {
    Error::Request(format!("cannot read its gossip: {error}"))
}

impl GossipInner {
    /// What this node tells another one in an exchange. `is_receiver` recognizes that node's own info.
    fn knowledge(&self, is_receiver: impl Fn(&MemberInfo) -> bool) -> PushPullMessage {
        let core = self.core();
        let mut members = swim::state(&core.swim);
        // Failed members go into `departed`, with their ages. The receiver stays, so that it can refute its failure.
        members.retain(|member| swim::lives(member) || member.id().gone != LeaveStatus::No || is_receiver(member.id()));
        PushPullMessage {
            own: core.swim.identity().clone(),
            cluster: self.identity.cluster(),
            members,
            events: self.heard.written(),
            keys: self.exchanged_keys(),
            departed: core.departed(self.world.clock.now()),
            is_declared: self.is_declared.load(Ordering::Relaxed),
        }
    }

    /// The gossip keys for an exchange. `None` with a roll, where only servers hand out keys.
    pub(super) fn exchanged_keys(&self) -> Option<MergeableKeyring> {
        self.keyring.shareable_ring().filter(|_| !self.has_roll())
    }

    fn check_datacenter(&self, peer: &MemberInfo) -> Result<()> {
        let datacenter = self.core().swim.identity().datacenter.clone();
        if !self.identity.admission().admits_datacenter(&datacenter, &peer.datacenter) {
            return Err(Error::Operator(format!(
                "{} is of datacenter {}, and this node of {datacenter}",
                peer.name, peer.datacenter
            )));
        }
        Ok(())
    }

    /// The WAN pool admits other clusters, but none with the name of this datacenter.
    fn check_namesake(&self, peer: &MemberInfo, cluster: Option<Uuid>) -> Result<()> {
        let is_other = cluster.zip(self.identity.cluster()).is_some_and(|(theirs, ours)| theirs != ours);
        if self.area.is_wan() && is_other && peer.datacenter == self.core().swim.identity().datacenter {
            return Err(Error::Operator(format!(
                "two clusters call their datacenter {}: give one of them another name (datacenter)",
                peer.datacenter
            )));
        }
        Ok(())
    }

    /// Makes a client agent without a cluster enter the peer's `cluster`, or else the one in which it has enrolled.
    /// Servers learn their id when they join their cluster.
    fn adopt(&self, cluster: Option<Uuid>, members: &[SwimMember]) -> Result<()> {
        // Agents that met without a cluster would stay in one pool when only one of them enters a recovered cluster.
        let enrolled = self.enrolled_cluster();
        if let Some(cluster) = cluster.or(enrolled).filter(|_| !self.server && self.identity.cluster().is_none()) {
            if enrolled != Some(cluster) {
                self.require_enrollment(cluster, members)?;
                self.check_first_cluster(cluster)?;
            }
            let _ = self.identity.cluster.set(cluster);
        }
        Ok(())
    }

    /// The handshake has compared the clusters, but that of this node may have changed since.
    fn check_cluster(&self, cluster: Option<Uuid>) -> Result<()> {
        match cluster.zip(self.identity.cluster()) {
            Some((theirs, ours)) if !self.identity.admission().admits_cluster(Some(ours), Some(theirs)) => {
                Err(Error::Operator(format!("the two nodes belong to different clusters: {theirs} and {ours}")))
            }
            _ => Ok(()),
        }
    }

    /// Takes over what another node knows.
    async fn learn(&self, knowledge: PushPullMessage) -> Result<()> {
        let PushPullMessage { own: peer, cluster, members, events, keys, departed, is_declared } = knowledge;
        self.check_datacenter(&peer)?;
        // Learn nothing from a peer that only reads (`peek`), nor from this process itself.
        if members.is_empty() || peer.run_id == self.run_id() {
            return Ok(());
        }
        // Refuse a peer of the wrong cluster, or with the id of another live host.
        self.check_namesake(&peer, cluster)?;
        Box::pin(self.check_fork_of_datacenter(&peer, cluster, is_declared)).await?;
        self.adopt(cluster, &members)?;
        self.check_cluster(cluster)?;
        self.admit(&peer).await?;
        if let Some(keys) = keys.filter(|_| !self.has_roll()) {
            self.keyring.hear(&keys).await?;
        }
        self.heard.catch_up(events.iter().take(limits::EVENTS).filter_map(|event| events::read(event)).collect());
        // Pair each member with the time since it has departed, or with zero. A member in both lists counts once.
        let aged: BTreeSet<Uuid> = departed.iter().map(|(member, _)| member.id().id).collect();
        let others = members.into_iter().filter(|member| !aged.contains(&member.id().id));
        let mut updates: Vec<_> = others.map(|member| (member, Duration::ZERO)).chain(departed).collect();
        let admission = self.identity.admission();
        updates.retain(|(member, _)| admission.admits_datacenter(&peer.datacenter, &member.id().datacenter));
        updates.truncate(limits::MAX_MEMBERS);
        self.retain_new(&mut updates);
        // Gossip shares its thread with Raft, so it yields between batches.
        while updates.len() > limits::GOSSIP_STEP {
            self.merge(&peer, cluster, updates.drain(..limits::GOSSIP_STEP).collect()).await?;
            tokio::task::yield_now().await;
        }
        self.merge(&peer, cluster, updates).await
    }

    /// Drops what this node knows already of others, because foca searches all members for each update.
    fn retain_new(&self, updates: &mut Vec<(SwimMember, Duration)>) {
        let core = self.core();
        let others = core.swim.iter_membership_state().filter(|known| known.id().id != self.identity.node);
        let held = BTreeMap::from_iter(others.map(|known| (known.id().id, known)));
        updates.retain(|(member, _)| held.get(&member.id().id) != Some(&member));
    }

    /// Applies some updates of an exchange.
    async fn merge(
        &self,
        peer: &MemberInfo,
        cluster: Option<Uuid>,
        updates: Vec<(SwimMember, Duration)>,
    ) -> Result<()> {
        self.update(|core, now, output| {
            self.check_cluster(cluster)?;
            // The first merge makes this node a member. Its time decides a later conflict over the node id.
            match core.rank {
                ClaimRank::Withdrawn => return Err(withdrawn()),
                ClaimRank::Joining => core.rank = ClaimRank::Joined(self.world.clock.wall().0),
                ClaimRank::Joined(_) | ClaimRank::Unstated => {}
            }
            let capacity = NodeMemory::of(&self.world).members();
            for (member, age) in updates {
                let full = core.swim.iter_membership_state().len() >= capacity;
                if full && core.held(member.id().id).is_none() {
                    let cause = format!("ignored a member beyond the {capacity} that limits.memory allows");
                    self.world.problems().report(ProblemKind::LimitReached, "members", cause);
                    continue;
                }
                // The peer has an info of this node itself, perhaps of an earlier run with a higher generation.
                if member.id().id == self.identity.node && !core.is_twin(&member) {
                    core.outbid(member.id(), output);
                }
                let screened = core.screen(member, age, now, output);
                let applied = core.swim.apply_many(screened.into_iter(), true, &mut *output);
                applied.map_err(|error| Error::Request(error.to_string()))?;
            }
            // The exchange has shown that the peer is a live server of this node's cluster.
            let ours = cluster.is_some() && cluster == self.identity.cluster();
            if ours && peer.server_port.is_some() && core.held(peer.id).is_some_and(swim::lives) {
                core.servers.verified.insert(peer.id);
            }
            Ok(())
        })
        .await
    }

    /// Reads what the node at an address knows, as a node of `cluster`. Neither node changes its members by it.
    pub(super) async fn peek(&self, at: SocketAddr, cluster: Option<Uuid>) -> Result<PushPullMessage, RpcError> {
        let local = self.core().swim.identity().clone();
        let (members, events, departed) = Default::default();
        let request =
            PushPullMessage { own: local, cluster: None, members, events, keys: None, departed, is_declared: false };
        let client = RpcClient::new(&self.world, &self.identity.in_cluster(cluster), at, None);
        let response = client.call(self.area.number(EXCHANGE), write(&request), limits::EXCHANGE_WAIT).await?;
        PushPullMessage::decode(&response).map_err(RpcError::Remote)
    }

    /// Exchanges everything with the node at an address.
    ///
    /// # Errors
    /// Nobody responds there, the node belongs to another datacenter or cluster, or a member has the id of this node.
    pub(super) async fn exchange(&self, with: SocketAddr) -> Result<(), RpcError> {
        // A newcomer reads before it shows its info. So it displaces no host with its id, and enters only one cluster.
        if !matches!(self.core().rank, ClaimRank::Joined(_)) || !(self.server || self.identity.cluster().is_some()) {
            let known = self.peek(with, self.identity.cluster()).await?;
            self.adopt(known.cluster, &known.members).map_err(RpcError::Remote)?;
            self.check_id(&known.members).await.map_err(RpcError::Remote)?;
        }
        // If the other node thinks that this one has failed, this node learns so in the first exchange. It issues a new
        // info, and sends it in a second exchange.
        for _ in 0..2 {
            let request = self.knowledge(|info| info.address == with);
            // The connection is not kept, because a node talks to too many others.
            let client = RpcClient::new(&self.world, &self.identity.in_cluster(request.cluster), with, None);
            let response = client.call(self.area.number(EXCHANGE), write(&request), limits::EXCHANGE_WAIT).await?;
            let response = PushPullMessage::decode(&response).map_err(RpcError::Remote)?;
            self.learn(response).await.map_err(RpcError::Remote)?;
            if *self.core().swim.identity() == request.own {
                break;
            }
        }
        Ok(())
    }
}

impl GossipInner {
    /// Sends the keys to a member, and returns the keys that it has then.
    pub(super) async fn send_keys(&self, member: &GossipMember) -> Result<MergeableKeyring> {
        let keys = self.keyring.shareable_ring().ok_or_else(|| Error::Request(OPEN.into()))?;
        let client = RpcClient::new(&self.world, &self.identity, member.address, Some(member.id));
        read(&client.call(self.area.number(KEYS), write(&keys), limits::EXCHANGE_WAIT).await?)
    }
}

/// The error if nodes may not send keys.
pub(super) const OPEN: &str = "there are no keys, or some agents may still communicate without them (encrypt_verify_incoming, encrypt_verify_outgoing)";

fn withdrawn() -> Error {
    Error::Operator("node id conflict: this node takes no part, because another host has its id".into())
}

/// Handles the calls of other nodes.
pub(super) struct GossipService(pub(super) Arc<std::sync::OnceLock<WeakOpaque<GossipInner>>>);

#[async_trait]
impl rpc::RpcService for GossipService {
    fn call_world(&self, kind: u8) -> Option<World> {
        let GossipPool::Wan { service, .. } = &self.0.get()?.upgrade()?.area else { return None };
        service.call_world(kind)
    }

    fn stream_world(&self, kind: u8) -> Option<World> {
        let GossipPool::Wan { service, .. } = &self.0.get()?.upgrade()?.area else { return None };
        service.stream_world(kind)
    }

    fn superseded(&self, peer: &RpcPeer) {
        if let Some(inner) = self.0.get().and_then(WeakOpaque::upgrade).filter(|inner| inner.hears(peer.address.ip())) {
            inner.call_back_fork(peer);
        }
    }

    async fn call(&self, peer: RpcPeer, kind: u8, body: Bytes) -> Result<Bytes> {
        let inner = self.admit(&peer)?;
        // Find gossip's own number for the call. Only the WAN port gets others, most of which are for its service.
        let call = match (&inner.area, inner.area.call(kind)) {
            (_, Some(call)) => call,
            (_, None) if kind == LOCATE => {
                return Err(Error::Request("this is a port for other datacenters: join it with -wan".into()));
            }
            (GossipPool::Wan { service, .. }, None) if kind != LOCATE_WAN => {
                return service.call(peer, kind, body).await;
            }
            (_, None) => return locate_wan_response(None),
        };
        match call {
            EXCHANGE if inner.core().rank == ClaimRank::Withdrawn => Err(withdrawn()),
            EXCHANGE => {
                let request = PushPullMessage::decode(&body)?;
                let from = request.own.id;
                inner.learn(request).await?;
                Ok(write(&inner.knowledge(|info| info.id == from)))
            }
            PROBE => Ok(write(&inner.handle_probe(read(&body)?).await)),
            PROBLEMS => inner.problems_response(&peer, &body),
            LOCATE => locate_response(Some(inner.core().swim.identity().address.port())),
            NOTICE => inner.notice_response(&peer, &body).await,
            KEYS if !peer.server && inner.has_roll() => Err(Error::Request("only a server can change the keys".into())),
            KEYS if inner.is_unconfirmed_successor(&peer) => {
                Err(Error::Retry("this node does not follow the fork to which the sender belongs".into()))
            }
            KEYS => {
                inner.keyring.hear(&read(&body)?).await?;
                Ok(write(&inner.keyring.shareable_ring().ok_or_else(|| Error::Request(OPEN.into()))?))
            }
            DESCRIBE => {
                let description = DescribeResponse {
                    cluster: inner.identity.cluster(),
                    coordinate: inner.local_coordinate().known(),
                };
                Ok(write(&(description, inner.identity.authenticator.hosts().and_then(|hosts| hosts.recovered_at()))))
            }
            LOCATE_WAN => {
                Err(Error::Request("this port is for gossip within its datacenter: name ports.serf_wan".into()))
            }
            _ => Err(unknown_exchange(kind)),
        }
    }

    async fn stream(&self, peer: RpcPeer, kind: u8, incoming: StreamReceiver, outgoing: StreamSender) {
        if let Ok(GossipPool::Wan { service, .. }) = self.admit(&peer).as_ref().map(|inner| &inner.area) {
            service.stream(peer, kind, incoming, outgoing).await;
        }
    }
}

impl GossipService {
    fn admit(&self, peer: &RpcPeer) -> Result<Opaque<GossipInner>> {
        let inner = self.0.get().and_then(WeakOpaque::upgrade);
        let inner = inner.ok_or_else(|| Error::Retry("this node is starting or stopping".into()))?;
        if !inner.hears(peer.address.ip()) {
            let area = inner.area.name();
            return Err(Error::Request(format!(
                "this node does not gossip with your network (serf_{area}_allowed_cidrs)"
            )));
        }
        if inner.area.is_wan() && !peer.server {
            return Err(Error::Request("only a peer with the certificate of a server can join datacenters".into()));
        }
        Ok(inner)
    }
}

/// Peers recognize this error by its text, which is the same in all versions.
pub(super) fn unknown_exchange(kind: u8) -> Error {
    Error::Request(format!("this node knows no exchange of kind {kind}: upgrade it"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gossip::tests::member_info;

    /// The message of versions without `departed`.
    type Older = (MemberInfo, Option<Uuid>, Vec<SwimMember>, Vec<Vec<u8>>, Option<MergeableKeyring>);

    #[test]
    fn older_and_later_versions_read_each_others_exchanges() {
        let (members, departed) =
            (vec![SwimMember::alive(member_info(1))], vec![(SwimMember::down(member_info(2)), Duration::from_secs(7))]);
        let sent = PushPullMessage {
            is_declared: false,
            own: member_info(1),
            cluster: None,
            members,
            events: vec![vec![1]],
            keys: None,
            departed,
        };
        let older: Older = read(&write(&sent)).unwrap();
        assert_eq!((&older.2, &older.3), (&sent.members, &sent.events));
        let from_older = PushPullMessage::decode(&write(&older)).unwrap();
        assert_eq!((&from_older.members, from_older.departed.len()), (&sent.members, 0));
        let from_later = PushPullMessage::decode(&write(&(&sent, "one more field"))).unwrap();
        assert_eq!((from_later.members, from_later.departed), (sent.members, sent.departed));
    }
}

//! When gossip lets a fork take the place of its original: for a client agent, and for a server of another datacenter.
//!
//! Both ask [`ForkSighting::may_follow`]. An agent with a roll leaves that to its enrollment, and enters only the cluster in
//! which it has enrolled. The agent first forgets all members and takes a new `run_id`. So it carries no member from one cluster
//! to the other, and the old members reach it neither by TCP nor by UDP. A server never changes its cluster.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use quorate_base::probe;
use uuid::Uuid;

use super::area::GossipPool;
use super::conflict::ClaimRank;
use super::member_info::MemberInfo;
use super::swim::{self, SwimMember};
use super::{Gossip, GossipInner, GossipMember, MemberStatus, known};
use crate::error::{Error, Result};
use crate::rpc::lineage::ForkSighting;
use crate::{limits, rpc};

/// What a node remembers of the other servers.
#[derive(Default)]
pub(super) struct RememberedServers {
    /// Their gossip addresses and names, the most recently alive first. `reconnect_timeout` does not remove them.
    recent: VecDeque<(SocketAddr, String)>,
    /// The live ones that have shown the cluster id of this node. A new server can be a member and then found another
    /// cluster.
    pub(super) verified: BTreeSet<Uuid>,
    /// Clusters that were seen while a server of this one responded.
    neighbours: VecDeque<Uuid>,
}

impl RememberedServers {
    /// Updates the remembered servers after a change of the members.
    pub(super) fn note(&mut self, members: &[GossipMember], local_id: Uuid) {
        let servers: Vec<&GossipMember> =
            members.iter().filter(|one| one.server_port.is_some() && one.id != local_id).collect();
        self.verified.retain(|id| servers.iter().any(|server| server.id == *id && server.life == MemberStatus::Alive));
        // Drop the servers that have left or are alive, and add the live ones again at the front. Failed ones stay
        // behind.
        self.recent.retain(|(at, _)| !servers.iter().any(|one| one.address == *at && one.life != MemberStatus::Failed));
        for server in servers.iter().filter(|server| server.life == MemberStatus::Alive) {
            self.recent.push_front((server.address, server.name.clone()));
        }
        self.recent.truncate(limits::JOINED_AT_ONCE);
    }

    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        self.recent.iter().map(|(address, _)| *address).collect()
    }
}

/// Whether one cluster is a fork of the other. Of two recoveries from the same data, the later can have the lower id.
fn is_related(one: Uuid, other: Uuid) -> bool {
    rpc::is_fork_of(one, other) || rpc::is_fork_of(other, one)
}

/// Makes a server tell the nodes that it meets that its cluster is the declared successor of its original.
pub fn set_declared(gossip: &Gossip) {
    gossip.inner.is_declared.store(true, Ordering::Relaxed);
}

impl GossipInner {
    /// Makes a client agent request an exchange with a node of a fork that has called it, to learn whether the fork is
    /// declared. Only the connection shows that node's IP address.
    pub(super) fn call_back_fork(&self, peer: &rpc::RpcPeer) {
        if self.server {
            return;
        }
        probe!("a fork calls a client agent of its original");
        let mut core = self.core();
        // A server that the original never had is most likely at the same port as this agent.
        let info = core.held(peer.node).map_or(core.swim.identity(), SwimMember::id).clone();
        core.call_back(MemberInfo {
            id: peer.node,
            address: SocketAddr::new(peer.address.ip(), info.address.port()),
            ..info
        });
        self.suspected.notify_one();
    }

    /// Checks the first cluster that an agent meets after its start against the one that it had before.
    pub(super) fn check_first_cluster(&self, cluster: Uuid) -> Result<()> {
        let Some(last) = self.last_cluster else { return Ok(()) };
        // The servers of the original would grant the fork's locks again.
        if rpc::is_fork_of(last, cluster) {
            return Err(Error::Operator(format!(
                "this agent has left the cluster {cluster} for its fork {last}: erase the lost servers. To go back to them, \
                 stop this agent, and run quorate operator unfollow -data-dir=DIR"
            )));
        }
        // A restart is no reason to follow a fork. The agent stays in its cluster, and the next attempt decides as usual.
        if rpc::is_fork_of(cluster, last) {
            let _ = self.identity.cluster.set(last);
            return Err(Error::Retry(format!("it belongs to the fork {cluster} of this agent's cluster")));
        }
        Ok(())
    }

    /// Keeps the fork of another datacenter out of the WAN pool, unless this server may follow it.
    pub(super) async fn check_fork_of_datacenter(
        &self,
        peer: &MemberInfo,
        cluster: Option<Uuid>,
        is_declared: bool,
    ) -> Result<()> {
        let (GossipPool::Wan { directory, .. }, Some(cluster)) = (&self.area, cluster) else { return Ok(()) };
        let Some((original, addresses)) = directory.original_of(&peer.datacenter, cluster) else { return Ok(()) };
        let has_original = self.any_serves(&addresses, original).await;
        let sighting = ForkSighting {
            has_original,
            is_dialed: !self.has_roll() && addresses.contains(&peer.address),
            is_declared,
            is_rejected: false,
        };
        sighting.may_follow().map_err(|stay| Error::Operator(format!("{} does not count: {stay}", peer.name)))
    }

    /// The cluster that has issued the roll of this host.
    pub(super) fn enrolled_cluster(&self) -> Option<Uuid> {
        self.identity.authenticator.hosts()?.cluster()
    }

    /// The cluster that has issued the roll of this host, unless that is `cluster`.
    fn enrolled_in_other_cluster(&self, cluster: Uuid) -> Option<Uuid> {
        self.enrolled_cluster().filter(|enrolled| *enrolled != cluster)
    }

    /// Refuses a cluster with these members, unless this agent has enrolled there or has no roll.
    pub(super) fn require_enrollment(&self, cluster: Uuid, members: &[SwimMember]) -> Result<()> {
        let Some(enrolled) = self.enrolled_in_other_cluster(cluster) else { return Ok(()) };
        if is_related(cluster, enrolled) {
            self.note_successors(members, false);
        }
        Err(Error::Operator(format!(
            "it belongs to the cluster {cluster}, and this agent has enrolled in the cluster {enrolled}"
        )))
    }

    /// Tells the enrollment where the servers of a fork are, because they may have new addresses.
    fn note_successors(&self, members: &[SwimMember], is_named: bool) {
        let live = members.iter().filter(|member| swim::lives(member)).map(SwimMember::id);
        let servers = live.filter_map(|info| Some(SocketAddr::new(info.address.ip(), info.server_port?)));
        let servers = Vec::from_iter(servers);
        if !servers.is_empty()
            && let Some(hosts) = self.identity.authenticator.hosts()
        {
            hosts.invite(servers, is_named);
        }
    }

    /// Whether a peer belongs to a fork that this host does not follow. The handshake admits such a peer to
    /// the WAN pool, and to an agent that has just started.
    pub(super) fn is_unconfirmed_successor(&self, peer: &rpc::RpcPeer) -> bool {
        peer.cluster.is_some_and(|theirs| match &self.area {
            GossipPool::Wan { directory, .. } => self.has_roll() && directory.follows_ancestor_of(theirs),
            GossipPool::Lan => {
                self.enrolled_in_other_cluster(theirs).is_some_and(|enrolled| rpc::is_fork_of(theirs, enrolled))
            }
        })
    }

    /// The node at an address has refused this one, because it belongs to `cluster`. Changes to that cluster if it has
    /// replaced ours, and returns whether this node belongs to it now. `configured` says that the operator has named
    /// the address.
    pub(super) async fn follow_cluster(&self, at: SocketAddr, cluster: Uuid, configured: bool) -> bool {
        let Some(old) = self.identity.cluster() else { return false };
        if self.server {
            // The configuration of a copy can lead it to its original. With a roll, only a key shows who is a server.
            if !self.has_roll() && rpc::are_relatives(old, cluster) && self.any_serves(&[at], cluster).await {
                self.identity.authenticator.note_original(cluster, at);
            }
            return false;
        }
        if old == cluster {
            return true;
        }
        // An agent with a roll must first enroll in the other cluster, so only tell its enrollment where the servers
        // are.
        if self.enrolled_in_other_cluster(cluster).is_some() {
            if is_related(cluster, old)
                && let Ok(known) = self.peek(at, Some(cluster)).await
            {
                self.note_successors(&known.members, configured);
            }
            return false;
        }
        let has_replaced = self.enrolled_cluster() == Some(cluster)
            || (rpc::is_fork_of(cluster, old) && self.may_follow_fork(old, at, cluster, configured).await)
            || (!is_related(cluster, old) && self.is_rebuilt(old, at, cluster, configured).await);
        if !has_replaced {
            return false;
        }
        self.update(|core, _, output| {
            if self.identity.cluster() == Some(old) {
                tracing::warn!(%old, new = %cluster, %at, "the servers have a new cluster id: this agent follows them");
                probe!("a client agent follows new servers");
                probe!(!is_related(cluster, old), "a client agent follows a rebuilt cluster");
                self.forget_members(core, output);
                // The agent joins anew, unless it has left its id to another host: `Withdrawn` is the higher value.
                core.rank = core.rank.max(ClaimRank::Joining);
                self.identity.follow(cluster);
                self.rpc_identity.follow(cluster);
                debug_assert_eq!(core.swim.num_members(), 0, "no member is carried into another cluster");
                self.cluster_changes.send_replace(());
            }
            self.identity.cluster() == Some(cluster)
        })
        .await
    }

    /// Whether an agent without a roll may leave the `original` for the `fork`, a node of which it has met at `at`.
    async fn may_follow_fork(&self, original: Uuid, at: SocketAddr, fork: Uuid, configured: bool) -> bool {
        let Ok(known) = self.peek(at, Some(fork)).await else { return false };
        // After a restart, only the file has the addresses.
        let mut addresses = self.core().servers.addresses();
        addresses.extend(known::load(self).await.iter().filter_map(|line| line.parse::<SocketAddr>().ok()));
        let addresses = Vec::from_iter(BTreeSet::from_iter(addresses));
        let is_member = self.members.borrow().iter().any(|member| member.address == at);
        let sighting = ForkSighting {
            has_original: self.any_serves(&addresses, original).await,
            is_dialed: configured || is_member || addresses.contains(&at),
            is_declared: known.is_declared,
            is_rejected: match self.settings.known.as_ref().and_then(|file| file.parent()) {
                Some(dir) => known::FormerCluster::has_rejected(&self.world, dir, fork).await,
                None => false,
            },
        };
        sighting.may_follow().inspect_err(|stay| tracing::debug!(%at, "this agent does not follow: {stay}")).is_ok()
    }

    /// Whether no server of `old` is left, and the servers of `new` have taken their place. A cluster that was rebuilt
    /// without join tokens has no id that shows its original. So it must also have the name of an old server, or be at
    /// an address that the operator has named (`configured`).
    async fn is_rebuilt(&self, old: Uuid, at: SocketAddr, new: Uuid, configured: bool) -> bool {
        // `served`: a server of `old` is still listed as alive. `neighbour`: `new` was seen running beside `old`.
        let (ours, served, neighbour) = {
            let servers = &self.core().servers;
            (servers.addresses(), !servers.verified.is_empty(), servers.neighbours.contains(&new))
        };
        if served && neighbour {
            return false;
        }
        // Both clusters run, so remember `new` as a neighbour.
        if self.any_serves(&ours, old).await {
            let neighbours = &mut self.core().servers.neighbours;
            neighbours.retain(|known| *known != new);
            neighbours.push_front(new);
            neighbours.truncate(limits::JOINED_AT_ONCE);
            return false;
        }
        if served {
            return false;
        }
        let Ok(known) = self.peek(at, Some(new)).await else { return false };
        let live = known.members.iter().filter(|member| swim::lives(member)).map(SwimMember::id);
        let theirs: Vec<_> = live.filter(|info| info.server_port.is_some()).take(limits::JOINED_AT_ONCE).collect();
        // A remembered address alone proves nothing, because any cluster may have got it since.
        let namesake = theirs.iter().any(|info| self.core().servers.recent.iter().any(|(_, name)| *name == info.name));
        let addresses: Vec<SocketAddr> = theirs.iter().map(|info| info.address).collect();
        (namesake || (configured && !neighbour))
            && self.any_serves(&addresses, new).await
            && self.core().servers.verified.is_empty()
    }

    /// Whether a server of this cluster responds at one of the addresses.
    async fn any_serves(&self, addresses: &[SocketAddr], cluster: Uuid) -> bool {
        let responses = join_all(addresses.iter().map(|address| self.peek(*address, Some(cluster)))).await;
        responses.iter().flatten().any(|known| known.cluster == Some(cluster) && known.own.server_port.is_some())
    }
}

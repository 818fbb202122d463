//! When a client agent changes its cluster id: after its servers were rebuilt, or recovered from a lost majority.
//!
//! The agent first forgets all members and takes a new `run_id`. So it carries no member from one cluster to the other,
//! and the old members reach it neither by TCP nor by UDP. A server never changes its cluster here.
//!
//! A stolen disk can be recovered too. So an agent with a roll enters only the cluster in which it has enrolled, and the
//! enrollment waits until the original is silent.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;

use futures_util::future::join_all;
use quorate_base::internal::probe;
use uuid::Uuid;

use super::area::Area;
use super::card::Card;
use super::conflict::Standing;
use super::swim::{self, Known};
use super::{Inner, Life, Member, known};
use crate::error::{Error, Result};
use crate::{limits, rpc};

/// What a node remembers of the other servers.
#[derive(Default)]
pub(super) struct Servers {
    /// Their gossip addresses and names, the most recently alive first. `reconnect_timeout` does not remove them.
    recent: VecDeque<(SocketAddr, String)>,
    /// The live ones that have shown the cluster id of this node. A new server can be a member and then found another
    /// cluster.
    pub(super) verified: BTreeSet<Uuid>,
    /// Clusters that were seen while a server of this one answered.
    neighbours: VecDeque<Uuid>,
}

impl Servers {
    pub(super) fn note(&mut self, members: &[Member], own: Uuid) {
        let servers: Vec<&Member> = members.iter().filter(|one| one.server_port.is_some() && one.id != own).collect();
        self.verified.retain(|id| servers.iter().any(|server| server.id == *id && server.life == Life::Alive));
        self.recent.retain(|(at, _)| !servers.iter().any(|one| one.address == *at && one.life != Life::Failed));
        for server in servers.iter().filter(|server| server.life == Life::Alive) {
            self.recent.push_front((server.address, server.name.clone()));
        }
        self.recent.truncate(limits::JOINED_AT_ONCE);
    }

    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        self.recent.iter().map(|(address, _)| *address).collect()
    }
}

/// Whether only recoveries separate two clusters. Of two recoveries from the same data, the later can have the lower id.
fn is_related(one: Uuid, other: Uuid) -> bool {
    rpc::supersedes(one, other) || rpc::supersedes(other, one)
}

impl Inner {
    /// A server has recovered the cluster, and may have a new address that only its connection shows.
    pub(super) fn call_survivor(&self, peer: &rpc::Peer) {
        let mut core = self.core();
        let server = core.held(peer.node).map(Known::id).filter(|card| card.server_port.is_some() && !self.server);
        if let Some(card) = server.cloned() {
            probe!("a recovered server calls a client agent of the lost cluster");
            core.call_back(Card { address: SocketAddr::new(peer.address.ip(), card.address.port()), ..card });
            self.suspected.notify_one();
        }
    }

    /// Refuses the lost servers of the cluster that this agent had before its restart. They would grant its locks again.
    pub(super) fn refuse_ancestor(&self, cluster: Uuid) -> Result<()> {
        match (self.last_cluster, known::cluster_file(&self.settings)) {
            (Some(last), Some(file)) if rpc::supersedes(last, cluster) => Err(Error::Operator(format!(
                "its cluster {cluster} was lost, and recovered as {last}: erase the lost servers. To join them all the \
                 same, remove {} and restart this agent",
                file.display()
            ))),
            _ => Ok(()),
        }
    }

    /// Whether a recovered cluster has answered. An agent that gave up now would begin its wait anew with each start.
    pub(super) fn has_successor(&self) -> bool {
        self.identity.guard.hosts().is_some_and(|hosts| !hosts.successors().is_empty())
    }

    /// The cluster that has issued the roll of this host.
    pub(super) fn enrolled_cluster(&self) -> Option<Uuid> {
        self.identity.guard.hosts()?.cluster()
    }

    /// The same, if it is not this one.
    fn enrolled_elsewhere(&self, cluster: Uuid) -> Option<Uuid> {
        self.enrolled_cluster().filter(|own| *own != cluster)
    }

    /// Refuses a cluster with these members, unless this agent has enrolled there or has no roll.
    pub(super) fn require_enrollment(&self, cluster: Uuid, members: &[Known]) -> Result<()> {
        let Some(own) = self.enrolled_elsewhere(cluster) else { return Ok(()) };
        if is_related(cluster, own) {
            self.note_successors(members);
        }
        Err(Error::Operator(format!(
            "it belongs to the cluster {cluster}, which this agent follows only once its own cluster {own} is silent"
        )))
    }

    /// Tells the enrollment where the servers of a recovered cluster are, because they may have new addresses.
    fn note_successors(&self, members: &[Known]) {
        let live = members.iter().filter(|member| swim::lives(member)).map(Known::id);
        let servers = live.filter_map(|card| Some(SocketAddr::new(card.address.ip(), card.server_port?)));
        let servers = Vec::from_iter(servers.take(limits::SEARCHED_SERVERS));
        if let Some(hosts) = self.identity.guard.hosts().filter(|_| !servers.is_empty()) {
            hosts.set_successors(servers);
        }
    }

    /// Whether a peer belongs to a recovered cluster that this host does not follow. The handshake admits such a peer to
    /// the WAN pool, and to an agent that has just started.
    pub(super) fn is_unconfirmed_successor(&self, peer: &rpc::Peer) -> bool {
        peer.cluster.is_some_and(|theirs| match &self.area {
            Area::Wan { directory, .. } => self.has_roll() && directory.follows_ancestor_of(theirs),
            Area::Lan => self.enrolled_elsewhere(theirs).is_some_and(|own| rpc::supersedes(theirs, own)),
        })
    }

    /// The node at an address has refused this one, because it belongs to `cluster`. Changes to that cluster if it has
    /// replaced ours, and returns whether this node belongs to it now. `configured` says that the operator has named
    /// the address.
    pub(super) async fn follow_cluster(&self, at: SocketAddr, cluster: Uuid, configured: bool) -> bool {
        let Some(old) = self.identity.cluster().filter(|_| !self.server) else { return false };
        if old == cluster {
            return true;
        }
        if self.enrolled_elsewhere(cluster).is_some() {
            if is_related(cluster, old)
                && let Ok(known) = self.peek(at, Some(cluster)).await
            {
                self.note_successors(&known.members);
            }
            return false;
        }
        let has_replaced = self.enrolled_cluster() == Some(cluster)
            || rpc::supersedes(cluster, old)
            || (!is_related(cluster, old) && self.is_rebuilt(old, at, cluster, configured).await);
        if !has_replaced {
            return false;
        }
        self.update(|core, _, wishes| {
            if self.identity.cluster() == Some(old) {
                tracing::warn!(%old, new = %cluster, %at, "the servers have a new cluster id: this agent follows them");
                probe!("a client agent follows new servers");
                probe!(!is_related(cluster, old), "a client agent follows a rebuilt cluster");
                self.forget_members(core, wishes);
                core.standing = core.standing.max(Standing::Joining);
                self.identity.follow(cluster);
                self.rpc_identity.follow(cluster);
                debug_assert_eq!(core.swim.num_members(), 0, "no member is carried into another cluster");
                self.cluster_changes.send_replace(());
            }
            self.identity.cluster() == Some(cluster)
        })
        .await
    }

    /// Whether no server of `old` is left, and the servers of `new` have taken their place.
    async fn is_rebuilt(&self, old: Uuid, at: SocketAddr, new: Uuid, configured: bool) -> bool {
        let (ours, served, neighbour) = {
            let servers = &self.core().servers;
            (servers.addresses(), !servers.verified.is_empty(), servers.neighbours.contains(&new))
        };
        if served && neighbour {
            return false;
        }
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
        let live = known.members.iter().filter(|member| swim::lives(member)).map(Known::id);
        let theirs: Vec<_> = live.filter(|card| card.server_port.is_some()).take(limits::JOINED_AT_ONCE).collect();
        // A remembered address alone proves nothing, because any cluster may have got it since.
        let namesake = theirs.iter().any(|card| self.core().servers.recent.iter().any(|(_, name)| *name == card.name));
        let addresses: Vec<SocketAddr> = theirs.iter().map(|card| card.address).collect();
        (namesake || (configured && !neighbour))
            && self.any_serves(&addresses, new).await
            && self.core().servers.verified.is_empty()
    }

    /// Whether a server of this cluster answers at one of the addresses.
    async fn any_serves(&self, addresses: &[SocketAddr], cluster: Uuid) -> bool {
        let responses = join_all(addresses.iter().map(|address| self.peek(*address, Some(cluster)))).await;
        responses.iter().flatten().any(|known| known.cluster == Some(cluster) && known.own.server_port.is_some())
    }
}

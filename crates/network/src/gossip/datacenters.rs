//! The other datacenters of the WAN pool: their servers, their distance, and which cluster each of them is.
//!
//! A name can stand for two clusters: after a recovery whose lost servers return, or by a mistake. Requests that went to
//! both could give a lock two holders. So each datacenter has an identity whose handshake accepts one cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use uuid::Uuid;

use super::area::GossipPool;
use super::exchange::{DESCRIBE, read};
use super::{Gossip, GossipInner, GossipMember, GossipMembers, MemberStatus};
use crate::coordinate::Coordinate;
use crate::limits;
use crate::opaque::Opaque;
use crate::rpc::{self, PeerAdmission, RpcClientPool};
use crate::sync::{Mutex, MutexExt, MutexGuard};

/// How often a server measures the round trip to each server of the WAN pool, and requests its cluster.
const SURVEY_PERIOD: Duration = Duration::from_secs(3);

/// Another datacenter.
#[derive(Clone)]
pub struct RemoteDatacenter {
    pub name: String,
    /// Its servers that have not left. [`GossipMember::server`] is the address where they take requests from here.
    pub servers: watch::Receiver<GossipMembers>,
    /// For connections to them.
    pub identity: rpc::RpcIdentity,
    /// The round-trip time to the nearest of them that has responded.
    pub round_trip: Option<Duration>,
}

/// The response to [`DESCRIBE`]. The version of the roll at its last recovery follows it.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct DescribeResponse {
    pub(super) cluster: Option<Uuid>,
    pub(super) coordinate: Option<Coordinate>,
}

#[derive(Default)]
pub(super) struct DatacenterDirectory(Mutex<KnownDatacenters>);

#[derive(Default)]
struct KnownDatacenters {
    datacenters: BTreeMap<String, DatacenterEntry>,
    described: ServerDescriptions,
}

/// The last response of each live server, and the time that it took.
type ServerDescriptions = BTreeMap<Uuid, (DescribeResponse, Duration)>;

struct DatacenterEntry {
    servers: watch::Sender<GossipMembers>,
    identity: rpc::RpcIdentity,
    /// The servers that were last seen in the chosen cluster.
    chosen: BTreeSet<Uuid>,
    /// Other clusters with its name that are in the log.
    reported: BTreeSet<Uuid>,
}

impl DatacenterDirectory {
    fn known(&self) -> MutexGuard<'_, KnownDatacenters> {
        self.0.locked()
    }

    /// Updates the servers of each other datacenter after a change of the members, and forgets the datacenters without
    /// any.
    pub(super) fn regroup(&self, members: &[GossipMember], local_datacenter: &str, identity: &rpc::RpcIdentity) {
        let mut groups: BTreeMap<&str, Vec<GossipMember>> = BTreeMap::new();
        for member in
            members.iter().filter(|member| member.datacenter != local_datacenter && member.life != MemberStatus::Left)
        {
            let server = GossipMember { server_port: Some(member.address.port()), ..member.clone() };
            groups.entry(&member.datacenter).or_default().push(server);
        }
        let mut known = self.known();
        known.datacenters.retain(|name, _| groups.contains_key(name.as_str()));
        known
            .described
            .retain(|id, _| members.iter().any(|member| member.id == *id && member.life == MemberStatus::Alive));
        for (name, servers) in groups {
            let new = || DatacenterEntry {
                servers: watch::Sender::default(),
                identity: identity.in_cluster(None).with_admission(PeerAdmission::default()),
                chosen: BTreeSet::new(),
                reported: BTreeSet::new(),
            };
            known.datacenters.entry(name.into()).or_insert_with(new).servers.send_replace(Arc::new(servers));
        }
    }

    /// Whether this cluster is a fork of one that still stands for its datacenter.
    pub(super) fn follows_ancestor_of(&self, cluster: Uuid) -> bool {
        self.known()
            .datacenters
            .values()
            .filter_map(|entry| entry.identity.cluster())
            .any(|chosen| rpc::is_fork_of(cluster, chosen))
    }

    /// The cluster that stands for a datacenter and the addresses of its servers, if this other cluster is a fork of it.
    pub(super) fn original_of(&self, datacenter: &str, fork: Uuid) -> Option<(Uuid, Vec<SocketAddr>)> {
        let known = self.known();
        let entry = known.datacenters.get(datacenter)?;
        let original = entry.identity.cluster().filter(|chosen| rpc::is_fork_of(fork, *chosen))?;
        Some((original, entry.servers.borrow().iter().map(|server| server.address).collect()))
    }

    /// Records the responses of a survey, and chooses the cluster of each datacenter anew.
    fn note(&self, responses: Vec<(Uuid, DescribeResponse, Duration)>, has_roll: bool) {
        let KnownDatacenters { datacenters, described } = &mut *self.known();
        for (id, description, took) in responses {
            // The time grows by at most a quarter per survey, so that one slow response does not reorder the
            // datacenters.
            let took = described.get(&id).map_or(took, |(_, before)| took.min(*before + *before / 4));
            described.insert(id, (description, took));
        }
        for (name, entry) in datacenters {
            entry.update_cluster(name, described, has_roll);
        }
    }
}

impl DatacenterEntry {
    /// Chooses the cluster that stands for this datacenter, and logs the other clusters with its name.
    fn update_cluster(&mut self, name: &str, described: &ServerDescriptions, has_roll: bool) {
        // The candidates are the clusters with a live server. A failed server of the current cluster may return, so it
        // counts until it has left.
        let servers = self.servers.borrow().clone();
        let current = self.identity.cluster();
        let live: BTreeSet<Uuid> = servers.iter().filter_map(|server| cluster_of(described, server.id)).collect();
        self.chosen.retain(|id| servers.iter().any(|server| server.id == *id));
        let mut candidates = live.clone();
        if self.chosen.iter().any(|id| cluster_of(described, *id).is_none()) {
            candidates.extend(current);
        }

        // With a roll, only the clusters that the state has accepted describe themselves. So a single live one wins,
        // which lets an operator go back to an original.
        let chosen = if has_roll && live.len() == 1 { live.first().copied() } else { choose(current, &candidates) };
        let Some(chosen) = chosen else { return };

        // Remember its servers. A silent one stays among them while the choice is the same.
        let mut chosen_servers = BTreeSet::new();
        for server in servers.iter() {
            let belongs = match cluster_of(described, server.id) {
                Some(cluster) => cluster == chosen,
                None => current == Some(chosen) && self.chosen.contains(&server.id),
            };
            if belongs {
                chosen_servers.insert(server.id);
            }
        }
        self.chosen = chosen_servers;
        if self.identity.cluster() != Some(chosen) {
            self.identity.follow(chosen);
        }

        // Log each other cluster once.
        for other in live.iter().filter(|other| **other != chosen && !self.reported.contains(other)) {
            tracing::error!(
                datacenter = %name, used = %chosen, ignored = %other,
                "two clusters have the name of one datacenter: rename one, or stop its servers and use force-leave -wan"
            );
        }
        self.reported = live;
    }
}

/// The cluster that a live server has named in its last response.
fn cluster_of(described: &ServerDescriptions, server: Uuid) -> Option<Uuid> {
    let (description, _) = described.get(&server)?;
    description.cluster
}

/// The cluster that stands for a datacenter. It stays while it has a server, unless a fork of it was let into the pool.
fn choose(current: Option<Uuid>, live: &BTreeSet<Uuid>) -> Option<Uuid> {
    // A cluster is lost if a live cluster, or the current one, is a fork of it.
    let is_lost = |id: &Uuid| live.iter().chain(&current).any(|other| rpc::is_fork_of(*other, *id));
    let mut candidates = current.iter().filter(|current| live.contains(current)).chain(live);
    candidates.find(|id| !is_lost(id)).copied().or(current)
}

/// Asks all servers of the WAN pool for their [`DescribeResponse`], at once when they are new, and then from time to
/// time.
pub(super) async fn survey(inner: Opaque<GossipInner>) {
    let GossipPool::Wan { directory, .. } = &inner.area else { return };
    let (pool, mut members) = (RpcClientPool::new(&inner.world, &inner.identity), inner.members.subscribe());
    loop {
        let all = members.borrow_and_update().clone();
        let others = all.iter().filter(|member| member.life == MemberStatus::Alive && member.id != inner.identity.node);
        let calls: Vec<_> = others.map(|member| inner.describe(&pool, member)).collect();
        directory.note(join_all(calls).await.into_iter().flatten().collect(), inner.has_roll());
        inner.world.timeout(SURVEY_PERIOD, members.changed()).await;
    }
}

impl GossipInner {
    /// Asks a server for its cluster and its coordinate, and measures the round trip. `None` if it does not respond.
    async fn describe(
        &self,
        pool: &RpcClientPool,
        member: &GossipMember,
    ) -> Option<(Uuid, DescribeResponse, Duration)> {
        let (client, kind) = (pool.get(member.address, Some(member.id)), self.area.number(DESCRIBE));
        // The first call may have to connect, so only the second one is timed.
        client.call(kind, Bytes::new(), limits::RPC_CONNECT).await.ok()?;
        let sent = self.world.clock.now();
        let response = client.call(kind, Bytes::new(), limits::RPC_CONNECT).await.ok()?;
        let (mut description, rest) = postcard::take_from_bytes::<DescribeResponse>(&response).ok()?;
        // With a roll, a fork counts only once its report is accepted. So ignore the server's cluster id if the
        // `recovered_at` at the end of its response differs from the accepted one.
        let accepted = self.identity.authenticator.hosts().and_then(|hosts| hosts.recovered_at_of(&member.datacenter));
        description.cluster.take_if(|_| accepted.is_some() && read::<Option<u64>>(rest).ok() != Some(accepted));
        description.coordinate.take_if(|coordinate| coordinate.check().is_err());
        Some((member.id, description, self.world.clock.now().since(sent)))
    }
}

impl Gossip {
    /// The other datacenters that have a server which has not left, the nearest first. Empty for a LAN pool.
    pub fn datacenters(&self) -> Vec<RemoteDatacenter> {
        let GossipPool::Wan { directory, .. } = &self.inner.area else { return Vec::new() };
        let known = directory.known();
        let mut all: Vec<_> = known.datacenters.iter().map(|(name, entry)| known.datacenter(name, entry)).collect();
        all.sort_by_key(|datacenter| datacenter.round_trip.unwrap_or(Duration::MAX));
        all
    }

    /// One of [`Gossip::datacenters`].
    pub fn datacenter(&self, name: &str) -> Option<RemoteDatacenter> {
        let GossipPool::Wan { directory, .. } = &self.inner.area else { return None };
        let known = directory.known();
        Some(known.datacenter(name, known.datacenters.get(name)?))
    }

    /// Whether there are any [`Gossip::datacenters`].
    pub fn has_datacenters(&self) -> bool {
        matches!(&self.inner.area, GossipPool::Wan { directory, .. } if !directory.known().datacenters.is_empty())
    }

    /// The coordinate of a server of the WAN pool. `None` until it has one and has told it.
    pub fn coordinate_of(&self, id: Uuid) -> Option<Coordinate> {
        match &self.inner.area {
            _ if id == self.inner.identity.node => self.coordinate(),
            GossipPool::Wan { directory, .. } => directory.known().described.get(&id)?.0.coordinate,
            GossipPool::Lan => None,
        }
    }
}

impl KnownDatacenters {
    fn datacenter(&self, name: &str, entry: &DatacenterEntry) -> RemoteDatacenter {
        let round_trip =
            entry.servers.borrow().iter().filter_map(|server| Some(self.described.get(&server.id)?.1)).min();
        RemoteDatacenter {
            name: name.into(),
            servers: entry.servers.subscribe(),
            identity: entry.identity.clone(),
            round_trip,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_datacenter_changes_its_cluster_only_for_a_successor_or_when_the_old_one_is_gone() {
        let [lost, recovered, stranger] = [(9 << 32) + 1, (9 << 32) + 2, 1 << 32].map(Uuid::from_u128);
        for (current, live, chosen) in [
            (None, vec![], None),
            (None, vec![lost, recovered], Some(recovered)),
            (Some(lost), vec![lost, stranger], Some(lost)),
            (Some(lost), vec![lost, recovered], Some(recovered)),
            (Some(recovered), vec![lost], Some(recovered)),
            (Some(lost), vec![stranger], Some(stranger)),
        ] {
            assert_eq!(choose(current, &live.iter().copied().collect()), chosen, "{current:?} {live:?}");
        }
    }
}

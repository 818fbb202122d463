//! The data of one cluster, as the protocols use it: write, read, wait, stream.
//!
//! A protocol reads a request, calls [`Store`], and writes the response. This module does the rest. It knows nothing of
//! HTTP and DNS, does not use the operating system, and changes the state only through the log.
//!
//! Start with [`Store`]. Then read `query.rs` for reads that wait, and `watch.rs` for what wakes them. [`Store`]
//! checks no permissions: the request of a client goes through [`AuthorizedStore`].

pub mod authorized;
mod await_restore;
mod cluster;
pub mod etcd;
mod intervals;
mod lock;
mod members;
mod query;
mod recent_changes;
pub mod restore;
mod sessions;
pub mod stream;
mod unlogged;
mod watch;
mod witnesses;
mod write_error;
pub mod zookeeper;

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;

use crate::coordinate::Coordinate;
use crate::error::Result;
use crate::identity::LocalNodeInfo;
use crate::leader::{Ack, LeaderDuties, requests};
use crate::limits;
use crate::opaque::Opaque;
use crate::raft::backpressure::DiskNeeds;
use crate::raft::{self, Raft};
use crate::state::catalog::CatalogCounts;
use crate::state::{Command, CommandResponse, LogTime, State, WriteOrigin};
use crate::world::World;

pub use crate::leader::ServerHealthEntry;
pub use crate::raft::RaftServerInfo;
pub use authorized::{
    AccessError, AuthorizedStore, AuthorizedStream, Caller, CallerGroup, CampaignOutcome, CampaignRequest,
    ConfirmWithLeader, WriteOptions,
};
pub use query::{ReadConsistency, ReadOptions, ReadResponse, ReadResult};
pub use restore::BackupSource;
pub use sessions::LiveSession;
pub use stream::{HistoryCompacted, KeyChangeStream, KeyStreamEvent};
pub use watch::{WatchIndex, WatchScope};
pub use write_error::{MODIFIED, WriteError};

/// The operator's settings for reads and sessions.
#[derive(Debug, Clone)]
pub struct StoreSettings {
    /// How long a blocking query waits if it has no `wait`.
    pub default_query_time: Duration,
    /// The longest wait of a blocking query.
    pub max_query_time: Duration,
    /// The shortest TTL that a session can have.
    pub session_ttl_min: Duration,
}

impl Default for StoreSettings {
    fn default() -> Self {
        StoreSettings {
            default_query_time: limits::DEFAULT_QUERY_TIME,
            max_query_time: limits::MAX_QUERY_TIME,
            session_ttl_min: limits::SESSION_TTL_MIN,
        }
    }
}

/// Metrics of the data and of this server.
#[derive(Debug, Clone, PartialEq)]
pub struct StoreMetrics {
    pub raft: raft::ConsensusMetrics,
    /// The newest index that clients can see.
    pub index: u64,
    /// The number of reads that wait for a change.
    pub waiting: usize,
    pub keys: usize,
    pub sessions: usize,
    /// The sessions whose leases this server keeps. Only the leader has any.
    pub leases: usize,
    /// The sessions in the queues of locks.
    pub lock_waiters: usize,
    pub catalog: CatalogCounts,
}

/// The data of one cluster, through one of its servers. Cloning it returns another handle.
#[derive(Clone)]
pub struct Store {
    inner: Opaque<StoreInner>,
}

struct StoreInner {
    world: World,
    identity: LocalNodeInfo,
    settings: StoreSettings,
    raft: Raft,
    leader: LeaderDuties,
    watch: Arc<WatchIndex>,
    dissent: witnesses::RecentlyRefusedHosts,
}

impl Store {
    /// Creates the store. `watch` must have been told of every state since Raft started.
    pub fn new(
        world: &World,
        identity: LocalNodeInfo,
        settings: StoreSettings,
        (raft, leader): (Raft, LeaderDuties),
        watch: Arc<WatchIndex>,
    ) -> Store {
        watch.starting_at(&raft.view());
        watch.report_to(raft.demand().clone());
        let (world, dissent) = (world.clone(), witnesses::RecentlyRefusedHosts::default());
        Store { inner: Opaque::new(StoreInner { world, identity, settings, raft, leader, watch, dissent }) }
    }

    /// Tells the leader the coordinate of a node. If the node is registered, it is stored within a few seconds.
    ///
    /// # Errors
    /// `Request` if the coordinate is invalid, `Retry` if there is no leader.
    pub async fn update_coordinate(&self, node: String, at: Coordinate) -> Result<()> {
        requests::send(&self.inner.raft, requests::UpdateCoordinate(node, at)).await.map(|Ack| ())
    }

    /// The address and the server port of the leader.
    pub fn leader(&self) -> Option<String> {
        self.inner.raft.leader().map(|(_, member)| member.address)
    }

    /// The addresses and the server ports of all voting servers.
    pub fn peers(&self) -> Vec<String> {
        self.inner.raft.voters().into_iter().map(|(_, member)| member.address).collect()
    }

    /// The servers of the cluster as the leader knows them, or with `stale` as this server does.
    ///
    /// # Errors
    /// As [`Raft::servers`].
    pub async fn servers(&self, stale: bool) -> Result<Vec<RaftServerInfo>> {
        self.inner.raft.servers(stale).await
    }

    /// Removes a server from the cluster.
    ///
    /// # Errors
    /// As [`Raft::remove`].
    pub async fn remove_server(&self, id: Uuid) -> Result<()> {
        self.inner.raft.remove(id).await
    }

    /// Makes another server the leader: the given one, or the one with the most complete log.
    ///
    /// # Errors
    /// As [`Raft::hand_over`].
    pub async fn hand_over(&self, to: Option<Uuid>) -> Result<()> {
        self.inner.raft.hand_over(to).await
    }

    pub fn identity(&self) -> &LocalNodeInfo {
        &self.inner.identity
    }

    /// `None` if this server does not belong to a cluster yet.
    pub fn cluster_id(&self) -> Option<Uuid> {
        self.inner.raft.cluster()
    }

    /// The term and the index of the last entry that this server has applied.
    pub fn applied(&self) -> (u64, u64) {
        let view = self.inner.raft.view();
        (view.applied_term().unwrap_or(0), view.applied_index().unwrap_or(0))
    }

    /// Whether this server can hear a leader that has a majority, and keeps up with it.
    pub fn knows_leader(&self) -> bool {
        self.inner.raft.knows_leader() && !self.inner.raft.lags()
    }

    /// This server's part in raft. Only the program itself should need it.
    pub fn raft(&self) -> &Raft {
        &self.inner.raft
    }

    /// Whether this server leads.
    pub fn leads(&self) -> bool {
        self.inner.raft.is_leader()
    }

    /// [`State::entries`](crate::state::State::entries) of this server. New request ids need it.
    pub fn entries(&self) -> u64 {
        self.inner.raft.view().state.entries()
    }

    /// Waits while checkpoints are far behind the log. A bulk writer calls this before each write.
    pub async fn throttle_bulk_write(&self) {
        self.inner.raft.throttle_bulk_write().await;
    }

    pub fn metrics(&self) -> StoreMetrics {
        let state = &self.inner.raft.view().state;
        StoreMetrics {
            raft: self.inner.raft.metrics(),
            index: state.revision(),
            waiting: self.inner.watch.waiting(),
            keys: state.kv().len(),
            sessions: state.sessions().len(),
            leases: self.inner.leader.leases(),
            lock_waiters: state.queues().len(),
            catalog: state.catalog().counts(),
        }
    }

    /// Metrics for people, in sections, with Consul's names where it has them.
    pub fn stats(&self) -> BTreeMap<&'static str, BTreeMap<&'static str, String>> {
        let view = self.inner.raft.view();
        let leads = self.inner.raft.is_leader();
        let election = self.inner.raft.election_state();
        let raft = self.inner.raft.stats_with(&election);
        let consul = BTreeMap::from([
            ("bootstrap", (self.inner.raft.voters().len() == 1).to_string()),
            ("known_datacenters", "1".into()),
            ("leader", leads.to_string()),
            ("leader_addr", election.leader_address.unwrap_or_default()),
            ("server", self.inner.identity.server.to_string()),
        ]);
        let state = BTreeMap::from([
            ("blocked_queries", self.inner.watch.waiting().to_string()),
            ("digest", view.state.digest().to_string()),
            ("entries", view.state.entries().to_string()),
            ("epoch", view.state.epoch().to_string()),
            ("history_bytes", view.state.kv().history().bytes().to_string()),
            ("history_changes", view.state.kv().history().len().to_string()),
            ("history_floor", view.state.kv().history().floor().to_string()),
            ("keys", view.state.kv().len().to_string()),
            ("log_time_ms", view.state.log_time().0.to_string()),
            ("revision", view.state.revision().to_string()),
            ("sessions", view.state.sessions().len().to_string()),
            ("lock_waiters", view.state.queues().len().to_string()),
            ("leases", self.inner.leader.leases().to_string()),
        ]);
        let build = BTreeMap::from([("version", self.inner.identity.version.to_string())]);
        BTreeMap::from([("build", build), ("consul", consul), ("raft", raft), ("state", state)])
    }

    /// Reads a state without waiting for a change. The read is linearizable unless `options` request less.
    ///
    /// # Errors
    /// As [`Store::read`].
    pub async fn read_once<T>(&self, options: &ReadOptions, read: impl Fn(&State) -> T) -> Result<ReadResponse<T>> {
        let seen = self.fresh_view(options).await?;
        let state = &seen.view.state;
        Ok(self.read_response(ReadResult { value: Some(read(state)), index: state.revision() }, &seen))
    }

    /// Reads the state of this server, however old it is.
    pub fn read_local<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.inner.raft.view().state)
    }

    pub fn world(&self) -> &World {
        &self.inner.world
    }

    pub fn disk_needs(&self) -> DiskNeeds {
        self.inner.raft.disk_needs()
    }

    /// The log time of this moment, if this server leads.
    pub fn log_now(&self) -> Option<LogTime> {
        self.inner.raft.log_now()
    }

    /// Checks that this server votes and has caught up, and that the cluster has its data.
    ///
    /// # Errors
    /// `Retry` or `Busy`, with what this server waits for.
    pub async fn require_ready(&self) -> Result<()> {
        self.inner.raft.require_ready().await?;
        self.require_data().await
    }

    /// Writes a command to the log, and returns its result. It checks no permissions: the command of a client goes
    /// through a [`AuthorizedWriter`](authorized::AuthorizedWriter).
    ///
    /// # Errors
    /// As `Raft::submit`: `Retry` if the command was certainly not applied, `Unknown` if it may have been (R3).
    // Not an `async fn`, which would hold the arguments twice.
    pub fn submit(
        &self,
        origin: impl Into<WriteOrigin>,
        command: impl Borrow<Command>,
    ) -> impl Future<Output = Result<CommandResponse>> {
        self.inner.raft.submit(origin, command)
    }
}

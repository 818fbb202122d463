//! The duties of the leader, one file for each. The leader keeps the leases of sessions, lets time pass in the queues
//! of locks, registers nodes in the catalog, writes their coordinates, decides which servers vote, keeps the root
//! certificate, and handles requests of the other servers.
//!
//! Every server runs these tasks. They wait until the server is the leader. Every decision is a proposal in the
//! leader's own term, so a replaced leader cannot change anything.
//!
//! Start with [`LeaderDuties`]. `messages.rs` has the requests of other servers, and `requests.rs` sends them.

pub mod authority;
mod autopilot;
mod changed_nodes;
mod contact;
mod coordinates;
pub mod guarded;
mod hosts;
pub mod leases;
mod lessor;
mod messages;
mod queues;
mod registrar;
pub mod requests;
mod server_responses;
pub mod versions;

use std::sync::{Arc, OnceLock};

use tokio::sync::{Notify, watch};
use uuid::Uuid;

use crate::error::Result;
use crate::gossip::{ForceLeaveHandle, GossipMembers};
use crate::identity::LocalNodeInfo;
use crate::limits;
use crate::raft::{LeaderRequestHandler, Raft, StateView, StateViewObserver};
use crate::state::acl::AclChange;
use crate::state::history::HistoryLimits;
use crate::state::{AutopilotConfig, ClusterChange, Command, TouchedRow, etcd, zookeeper};
use crate::world::retry::Retry;
use crate::world::{Task, World};

use changed_nodes::ChangedNodes;
use contact::QuorumContact;
use coordinates::PendingCoordinates;
use lessor::SessionLessor;
use registrar::ServerRegistrar;

pub use autopilot::{ServerHealthEntry, ServerHealthResponse};
pub use lessor::RenewResponse;
pub use messages::{Ack, LeaderRequest, LeasesResponse, LiveServersResponse, RenewZooKeeperResponse, send_untyped};

/// The settings of the leader's own configuration.
#[derive(Debug, Clone)]
pub struct LeaderSettings {
    /// The bounds of the history, which apply while this server leads.
    pub history: HistoryLimits,
    /// The settings of autopilot for a new cluster.
    pub autopilot: AutopilotConfig,
    /// The first tokens and policies, if access control is on.
    pub initial_acl: Option<AclChange>,
}

/// The members of the datacenter.
#[derive(Clone)]
pub struct DatacenterMembers {
    /// The current members.
    pub members: watch::Receiver<GossipMembers>,
    /// Marks failed members as left.
    pub dismissals: ForceLeaveHandle,
}

/// What the duties learn from each published state. It is created before raft starts, so that no state is missed.
pub struct StateUpdates {
    lessors: ProtocolLessors,
    /// Notified when locks have changed.
    locks: Arc<Notify>,
    nodes: Arc<ChangedNodes>,
}

/// The leases of each protocol.
#[derive(Clone)]
struct ProtocolLessors {
    sessions: Arc<SessionLessor>,
    etcd: Arc<SessionLessor<etcd::EtcdLease>>,
    zookeeper: Arc<SessionLessor<zookeeper::ZooKeeperSessionRow>>,
}

impl ProtocolLessors {
    async fn run(self, raft: Raft) {
        tokio::join!(self.sessions.run(raft.clone()), self.etcd.run(raft.clone()), self.zookeeper.run(raft));
    }
}

impl StateUpdates {
    /// Created before the first state.
    pub fn new(world: &World) -> Arc<Self> {
        let (sessions, etcd, zookeeper) =
            (SessionLessor::new(world).into(), SessionLessor::new(world).into(), SessionLessor::new(world).into());
        Arc::new(StateUpdates {
            lessors: ProtocolLessors { sessions, etcd, zookeeper },
            locks: Arc::default(),
            nodes: Arc::default(),
        })
    }
}

impl StateViewObserver for StateUpdates {
    fn published(&self, view: &Arc<StateView>, touched: Option<&[TouchedRow]>) {
        self.lessors.sessions.published(view, touched);
        self.lessors.etcd.published(view, touched);
        self.lessors.zookeeper.published(view, touched);
        self.nodes.published(touched);
        if queues::concerns(touched) {
            self.locks.notify_one();
        }
    }
}

/// The leader's duties on one server. Cloning it returns another handle.
#[derive(Clone)]
pub struct LeaderDuties {
    inner: Arc<LeaderDutiesInner>,
}

struct LeaderDutiesInner {
    world: World,
    identity: LocalNodeInfo,
    settings: LeaderSettings,
    /// For the first root. Without one it is random.
    trust_domain: Option<Uuid>,
    /// The members, if the node gossips.
    members: Option<watch::Receiver<GossipMembers>>,
    dismissals: Option<ForceLeaveHandle>,
    /// The health of the servers.
    reported: autopilot::LastHealthReport,
    raft: Raft,
    lessors: ProtocolLessors,
    changed_nodes: Arc<ChangedNodes>,
    coordinates: PendingCoordinates,
    /// The tasks, which run until the node stops.
    tasks: OnceLock<Vec<Task<()>>>,
}

impl LeaderDuties {
    /// Starts the tasks. `trust_domain` is for the service mesh of a new cluster.
    pub fn start(
        world: &World,
        identity: LocalNodeInfo,
        settings: LeaderSettings,
        nodes: Option<DatacenterMembers>,
        raft: Raft,
        updates: &StateUpdates,
        trust_domain: Option<Uuid>,
    ) -> LeaderDuties {
        let (members, dismissals) = nodes.map(|nodes| (nodes.members, nodes.dismissals)).unzip();
        let inner = Arc::new(LeaderDutiesInner {
            world: world.clone(),
            identity,
            settings,
            trust_domain,
            members,
            dismissals,
            reported: autopilot::LastHealthReport::default(),
            raft,
            lessors: updates.lessors.clone(),
            changed_nodes: updates.nodes.clone(),
            coordinates: PendingCoordinates::default(),
            tasks: OnceLock::new(),
        });
        let world = &inner.world;
        let duties: Arc<dyn LeaderRequestHandler> = inner.clone();
        inner.raft.serve(&duties);
        let mut tasks = vec![world.spawn(inner.lessors.clone().run(inner.raft.clone()))];
        // The other duties only write.
        if !inner.raft.is_read_only() {
            tasks.extend([
                world.spawn(queues::run_timers(world.clone(), inner.raft.clone(), updates.locks.clone())),
                world.spawn(autopilot::run(inner.clone())),
                world.spawn(write_coordinates(inner.clone())),
                world.spawn(upkeep(inner.clone())),
            ]);
        }
        let _ = inner.tasks.set(tasks);
        LeaderDuties { inner }
    }

    /// Stops the tasks.
    pub fn shutdown(&self) {
        self.inner.tasks.get().into_iter().flatten().for_each(Task::abort);
    }

    /// The number of leases. 0 if this server does not lead.
    pub fn leases(&self) -> usize {
        self.inner.lessors.sessions.count()
    }
}

async fn write_coordinates(inner: Arc<LeaderDutiesInner>) {
    inner.coordinates.write(&inner.world, &inner.raft).await;
}

/// Keeps the catalog, the settings, the root certificate and the first tokens in place while this server leads. Runs
/// until the node stops.
async fn upkeep(inner: Arc<LeaderDutiesInner>) {
    let LeaderDutiesInner { world, raft, .. } = &*inner;
    loop {
        let Some(term) = raft.leads_in() else {
            raft.leads_no_more_in(None).await;
            continue;
        };
        let contact = QuorumContact::new(world.clock.now());
        tokio::select! {
            biased;
            () = contact.monitor(world, raft) => {}
            () = reconcile(&inner, term, &contact) => {}
        }
        inner.changed_nodes.stop();
    }
}

/// Drops `value`, on a blocking thread if it has many `rows`. Freeing a million of them would hold up Raft's thread.
fn free(world: &World, rows: usize, value: impl Send + 'static) {
    if rows > limits::APPLY_ROWS {
        world.spawn.blocking(Box::new(move || drop(value)));
    }
}

/// Does the work of `upkeep` in rounds, until this server no longer leads in `term`.
async fn reconcile(inner: &LeaderDutiesInner, term: u64, contact: &QuorumContact) {
    let LeaderDutiesInner { world, identity, raft, .. } = inner;
    let mut registrar = ServerRegistrar::new(inner.dismissals.clone(), world.clock.now());
    let mut members = inner.members.clone();
    // No step may hold up the others, so they share the pause at the end of a round.
    let [mut access, mut settings, mut root] =
        ["creation of the first tokens", "update of the cluster's settings", "renewal of the mesh's root"]
            .map(|task| Retry::new(world, task, limits::RECONCILE));
    while raft.leads_in() == Some(term) {
        // This comes first, because clients may send the first token as soon as there is a leader.
        access.note(initialize_acl(inner, term).await);
        let there = members.as_mut().map(|members| members.borrow_and_update().clone());
        registrar.poll(identity, (there, &inner.changed_nodes), world, raft, (term, contact)).await;
        settings.note(replicate_settings(inner, term).await);
        root.note(authority::maintain_root(raft, term, inner.trust_domain).await);
        tokio::select! {
            () = world.sleep(if registrar.has_more() { limits::HOSTS_PAUSE } else { limits::RECONCILE }) => {}
            () = changed(&mut members) => {}
            () = raft.leads_no_more_in(Some(term)) => {}
        }
    }
    free(world, registrar.hosts_count(), registrar);
}

/// Waits until a member has joined, failed or left, because the catalog should show this soon.
async fn changed(members: &mut Option<watch::Receiver<GossipMembers>>) {
    if let Some(members) = members
        && members.changed().await.is_ok()
    {
        return;
    }
    std::future::pending().await
}

/// Replicates the leader's bounds of the history, because they apply to all servers. The first leader also stores the
/// settings of autopilot. After that, only operators change them.
async fn replicate_settings(LeaderDutiesInner { raft, settings, .. }: &LeaderDutiesInner, term: u64) -> Result<()> {
    let state = &raft.view().state;
    if state.kv().history().bounds() != settings.history {
        raft.propose_in(term, Command::KeepHistory(settings.history)).await?;
    }
    if state.autopilot().config().is_none() {
        raft.propose_in(term, Command::AutopilotSet { config: settings.autopilot, cas: Some(0) }).await?;
    }
    Ok(())
}

/// Creates the first tokens and policies, if access control is on.
async fn initialize_acl(inner: &LeaderDutiesInner, term: u64) -> Result<()> {
    match &inner.settings.initial_acl {
        Some(initial_acl) if initial_acl.is_missing(&inner.raft.view().state) => {
            // No token may exist while a server could still be open.
            if let Some(mode) = inner.raft.configured_acl_mode() {
                inner.raft.propose_in(term, Command::Cluster(ClusterChange::RaiseAcl(mode))).await?;
            }
            inner.raft.propose_in(term, Command::Acl(Box::new(initial_acl.clone()))).await.map(drop)
        }
        _ => Ok(()),
    }
}

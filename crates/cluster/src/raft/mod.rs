//! Consensus: all servers have the same log, in the same order. This module hides openraft behind [`Raft`].
//!
//! **A write.** `Raft::submit` sends a command to the leader (`forward.rs`). There the command waits for its
//! client's turn (`admission.rs`). The leader adds log time and encodes the entry once (`propose.rs`). openraft combines
//! queued entries into batches, and our log syncs each batch. When a majority has the entry, the state machine applies
//! it and publishes the new state, and the writer gets its response.
//!
//! **A read.** [`Raft::linearizable`] waits for the next read-index round, on any server, and returns the published
//! [`StateView`]. [`Raft::view`] returns this server's newest view without asking anybody.
//!
//! This module does not interpret commands, which is the task of `state`. It repeats a write with an unknown outcome
//! only if a request id makes that safe.
//!
//! Start with [`Raft`]. Then read `state_machine.rs`, `log_store.rs`, `reads.rs` and `checkpointer.rs`. Between
//! servers, `message.rs` has the messages, `network.rs` sends them, and `service.rs` handles them. `membership`
//! changes the cluster. `duties.rs` has the other tasks of a leader. `integrity` stops a server with bad data.
//! `fitness.rs` keeps a server with a lasting fault from leading, and `retention.rs` keeps the log for a slow one.
//! `backpressure.rs` makes writers wait for checkpoints, and `compaction.rs` keeps space for those on the disk.
//! `upgrade.rs` raises the cluster version, and `outdated.rs` keeps out servers that are too old. `recovery` continues
//! without a majority. `profiles.rs` compares the settings and the clocks of the servers.
//! `failover.rs` replaces a dead leader at once, and `lease.rs` lets a leader
//! read alone. `lag.rs` says whether this server is current. `offload.rs` runs heavy entries on another thread, and
//! `lookahead.rs` serves renewals meanwhile. `piggyback.rs` saves the messages that only announce a commit, and
//! `spare.rs` those to followers that the majority does not need. `read_only.rs` refuses the writes of a server that shows
//! a backup.

mod admission;
mod backlog;
pub mod backpressure;
mod campaign;
mod changes;
mod checkpointer;
mod compaction;
mod contact;
mod diagnostics;
mod duties;
mod failover;
mod fitness;
mod forward;
mod integrity;
mod lag;
mod leadership;
mod lease;
mod links;
mod log_clock;
mod log_store;
mod lookahead;
pub mod membership;
mod memory;
mod message;
mod metrics;
mod network;
mod obstacles;
mod offload;
mod outdated;
mod piggyback;
mod pressure;
mod profiles;
mod propose;
mod read_only;
mod reads;
pub mod recovery;
mod relocation;
mod retention;
mod runtime;
mod service;
mod snapshot;
mod spare;
mod state_machine;
#[cfg(test)]
mod tests;
mod types;
mod upgrade;
mod view;

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{Fatal, InitializeError, RaftError};
use openraft::{Config, SnapshotPolicy};
use uuid::Uuid;

use crate::budget::ClientHost;
use crate::error::{Error, Result};
use crate::opaque::Opaque;
use crate::state::folder::AuthorStamp;
use crate::state::{ClusterChange, Command, CommandEntry, CommandResponse, State, WriteOrigin};
use crate::storage::{CURE, CheckpointStore, Wal};
use crate::world::{Instant, Task, World};
use crate::{codec, limits};

use admission::TwoLaneProposalGate;
use checkpointer::Checkpointer;
use forward::{LeaderLocation, RequestIdAllocator};
use integrity::data_loss::DataLossCheck;
use integrity::digests::RecentDigests;
use integrity::terms::TermValidator;
use integrity::unreadable::UnreadableEntrySlot;
use leadership::LeadershipWatch;
use links::PeerConnections;
use log_clock::LogClock;
use log_store::LogStore;
use membership::join::JoiningServer;
use reads::ReadIndexQueue;
use state_machine::StateMachine;
use types::{OpenRaft, Proposal};
use view::ViewPublisher;

pub use checkpointer::Checkpoints;
pub use diagnostics::RaftDiagnostics;
pub use duties::LeaderRequestHandler;
pub use integrity::data_loss::{StoredProgressRecords, records};
pub use lag::LagReason;
pub use membership::RaftServerInfo;
pub use membership::cluster::{ClusterIdStore, read_id, write_id};
pub use membership::join::ServerDiscovery;
pub use membership::roster::{FollowerContact, ServerRoster};
pub use metrics::{ConsensusMetrics, RaftActivityCounters};
pub use piggyback::CommitDemand;
pub use profiles::SharedSettings;
pub use profiles::acl_mode;
pub use retention::RetentionStats;
pub use service::RaftRpcService;
pub use types::{RaftNodeInfo, checkpoint_index};
pub use view::{StateView, StateViewObserver};

/// Commits that can queue behind a heavy entry. Each takes little memory, and a full queue would stop the heartbeats.
const APPLY_QUEUE: u64 = 1 << 20;

/// What a server needs to take part in a cluster.
pub struct RaftOptions {
    /// The ids of the server and of its cluster.
    pub cluster: ClusterIdStore,
    /// The server's name and address.
    pub member: RaftNodeInfo,
    /// Whether to bootstrap a cluster of one server, if the data directory is empty.
    pub bootstrap: bool,
    /// Makes heartbeats and election time-outs longer. See [`limits::RAFT_MULTIPLIER`].
    pub multiplier: u32,
    pub checkpoints: Checkpoints,
    /// Whether the server stores all data but never votes.
    pub read_replica: bool,
    /// How the server finds the others, if it is not a member yet.
    pub discovery: ServerDiscovery,
    /// If the data directory is a copy: the file that shows it.
    pub copied: Option<PathBuf>,
    /// The state that a new server shows without changing it: see [`State::into_read_only`].
    pub read_only: Option<Box<State>>,
}

/// A server of a cluster. Cloning it returns another handle.
#[derive(Clone)]
pub struct Raft {
    inner: Opaque<RaftInner>,
}

struct RaftInner {
    world: World,
    started: Instant,
    raft: OpenRaft,
    changes: changes::ServerMetricsWatch,
    wal: Wal,
    unreadable: UnreadableEntrySlot,
    published: Arc<ViewPublisher>,
    links: Arc<PeerConnections>,
    data_loss_check: Arc<DataLossCheck>,
    second_leader: integrity::two_leaders::StopReason,
    joining: JoiningServer,
    multiplier: u32,
    read_replica: bool,
    is_read_only: bool,
    /// The request ids for small writes (0) and for large ones (1). A large write can wait for seconds, and would hold
    /// up the ids of all after it.
    numbers: [RequestIdAllocator; 2],
    reads: ReadIndexQueue,
    leadership: LeadershipWatch,
    activity: Arc<RaftActivityCounters>,
    diagnostics: diagnostics::DiagnosticsRecorder,
    last_busy: obstacles::LastBusyRefusal,
    fitness: fitness::LeaderFitness,
    backpressure: backpressure::LogBackpressure,
    lag: lag::LagSignal,
    offload: Arc<offload::HeavyWorkOffloader>,
    lookahead: lookahead::LogLookahead,
    failover: failover::FastFailover,
    grants: lease::ReadLeaseGrants,
    profiles: profiles::ServerProfiles,
    /// Held while a snapshot is installed.
    installing: Arc<tokio::sync::Mutex<()>>,
    /// Prevents two changes of the membership at the same time, because a change can take two steps.
    membership: tokio::sync::Mutex<()>,
    /// A weak reference, because the layer above holds a handle of this server.
    duties: OnceLock<Weak<dyn LeaderRequestHandler>>,
    /// The writes that this server proposes as the leader.
    admission: TwoLaneProposalGate,
    /// The writes that it forwards. They share request ids and a connection, so their clients take turns here too.
    forwarding: TwoLaneProposalGate,
    /// Empty in a world that does not know its use of memory.
    gauge: OnceLock<Arc<crate::budget::gauge::MemoryGauge>>,
    /// The last snapshot that did not fit into the memory, and when it was given up.
    unfit_snapshot: crate::sync::Mutex<Option<(crate::world::Instant, pressure::SnapshotAttempt)>>,
    /// The tasks that run until the server stops.
    tasks: OnceLock<Vec<Task<()>>>,
}

impl Raft {
    /// Starts the server with its log and its checkpoint.
    ///
    /// # Errors
    /// [`Error::Operator`] if the data is damaged, or if log and checkpoint do not belong together.
    pub fn start(
        world: &World,
        options: RaftOptions,
        wal: Wal,
        store: Arc<dyn CheckpointStore>,
        observers: Vec<Arc<dyn StateViewObserver>>,
    ) -> BoxFuture<'_, Result<Raft>> {
        Box::pin(Self::launch(world, options, wal, store, observers))
    }

    async fn launch(
        world: &World,
        mut options: RaftOptions,
        wal: Wal,
        store: Arc<dyn CheckpointStore>,
        observers: Vec<Arc<dyn StateViewObserver>>,
    ) -> Result<Raft> {
        // Load the checkpoint. Refuse a copied data directory, and a log that does not continue the checkpoint.
        let checkpointer = Arc::new(Checkpointer::open(world, store, wal.clone()).await?);
        let is_read_only = options.read_only.is_some();
        if let Some(state) = options.read_only.take() {
            checkpointer.begin_with(*state);
        }
        let stored = StateView::clone(&checkpointer.stored());
        let id = options.cluster.identity().node;
        if let Some(mark) = &options.copied {
            integrity::copied::check(id, &wal, &stored, mark)?;
        }
        check_contiguous(&wal, &stored)?;
        let has_run = wal.vote().is_some();

        // Build the three parts that openraft needs: the state machine, the log and the network.
        let published = Arc::new(ViewPublisher::new(stored, observers));
        let unreadable = UnreadableEntrySlot::default();
        let digests = Arc::<RecentDigests>::default();
        let offload = Arc::new(offload::HeavyWorkOffloader::new(world));
        let state_machine = StateMachine::new(
            published.clone(),
            checkpointer.clone(),
            unreadable.clone(),
            digests.clone(),
            offload.clone(),
            world.entropy.portion(limits::APPLY_ROWS),
        );
        let config = Arc::new(config(options.multiplier)?);
        let terms = TermValidator::new(world.clock.clone(), wal.clone());
        let links = Arc::new(PeerConnections::new(world, options.cluster.clone(), terms, published.clone()));
        let message_bytes = world.entropy.portion(limits::APPEND_BYTES);
        let log = LogStore::new(wal.clone(), unreadable.clone(), message_bytes, links.retention.clone());
        log.forget_impossible_vote().await?;
        let data_loss_check =
            Arc::new(DataLossCheck::open(links.clone(), wal.clone(), published.clone(), digests).await?);
        let network = network::PeerNetwork {
            links: links.clone(),
            data_loss_check: data_loss_check.clone(),
            multiplier: options.multiplier,
        };

        // Start openraft. The future is boxed, because it contains the state machine several times.
        let raft = Box::pin(OpenRaft::new(id, config, network, log, state_machine)).await;
        let raft = raft.map_err(|error| match error {
            RaftError::Fatal(fatal) => unreadable.error().unwrap_or_else(|| stopped(&wal, &fatal)),
            RaftError::APIError(error) => Error::Bug(format!("raft settings: {error}")),
        })?;
        links.contact.watch(raft.metrics());
        // A sole voter elects itself at once, and may already have reached an entry that it cannot read.
        elect_sole_voter(&raft, &options, &wal).await.map_err(|error| unreadable.error().unwrap_or(error))?;
        stop_unless_supported(&raft, &links, &published, &wal).await?;

        // Build the server around openraft, and start its background tasks.
        let (reads, waiting_reads) = ReadIndexQueue::new(world, published.clone());
        let activity = Arc::<RaftActivityCounters>::default();
        let changes = changes::watch(world, &raft);
        let leadership = leadership::follow(
            world,
            raft.clone(),
            links.clone(),
            changes.clone(),
            published.clone(),
            activity.clone(),
            is_read_only,
        );
        let admitted_bytes = limits::admitted_bytes(wal.segment_bytes());
        let inner = RaftInner {
            world: world.clone(),
            started: world.clock.now(),
            grants: lease::ReadLeaseGrants::new(world.clock.now(), has_run),
            changes,
            raft,
            wal,
            unreadable,
            published,
            links,
            data_loss_check,
            second_leader: Default::default(),
            joining: JoiningServer::new(id, options.member, options.discovery),
            multiplier: options.multiplier,
            read_replica: options.read_replica,
            is_read_only,
            numbers: Default::default(),
            reads,
            leadership,
            activity,
            diagnostics: diagnostics::DiagnosticsRecorder::new(checkpointer.times.clone()),
            last_busy: obstacles::LastBusyRefusal::default(),
            fitness: Default::default(),
            backpressure: Default::default(),
            lag: Default::default(),
            offload,
            lookahead: Default::default(),
            failover: Default::default(),
            profiles: Default::default(),
            installing: Arc::default(),
            membership: tokio::sync::Mutex::default(),
            duties: OnceLock::new(),
            admission: TwoLaneProposalGate::new(limits::ADMITTED_COMMANDS, admitted_bytes),
            forwarding: TwoLaneProposalGate::new(limits::OPEN_REQUESTS, admitted_bytes),
            gauge: OnceLock::new(),
            unfit_snapshot: Default::default(),
            tasks: OnceLock::new(),
        };
        let raft = Raft { inner: Opaque::new(inner) };
        raft.spawn_tasks(Arc::downgrade(&checkpointer), options.checkpoints, waiting_reads);
        Ok(raft)
    }

    fn spawn_tasks(
        &self,
        checkpointer: Weak<Checkpointer>,
        checkpoints: Checkpoints,
        waiting: reads::ReadIndexReceiver,
    ) {
        let world = &self.inner.world;
        let tasks = vec![
            world.spawn(checkpointer::run(self.clone(), checkpointer, checkpoints)),
            world.spawn(compaction::trim_histories(self.clone())),
            world.spawn(fitness::run(self.clone())),
            world.spawn(lag::run(self.clone())),
            world.spawn(failover::run(self.clone())),
            world.spawn(reads::run(self.clone(), waiting)),
            world.spawn(membership::addresses(self.clone())),
            world.spawn(membership::finish_changes(self.clone())),
            world.spawn(membership::join::run(self.clone())),
            world.spawn(integrity::data_loss::run(self.clone())),
            world.spawn(upgrade::run(self.clone())),
            world.spawn(profiles::run(self.clone())),
            world.spawn(memory::run(self.clone())),
        ];
        let _ = self.inner.tasks.set(tasks);
    }

    /// Writes a command to the log, from any server, and returns the result of applying it.
    ///
    /// # Errors
    /// [`Error::Retry`], [`Error::Busy`] or [`Error::Operator`] if the command was certainly not applied: there is no
    /// leader, too many commands are waiting, or the disk is full. [`Error::Unknown`] if it may have been applied (R3).
    /// [`Error::TooLarge`] if it does not fit into a log entry. [`Error::Request`] if not all servers support it.
    pub async fn submit(
        &self,
        origin: impl Into<WriteOrigin>,
        command: impl Borrow<Command>,
    ) -> Result<CommandResponse> {
        self.submit_for(None, origin.into(), command.borrow()).await
    }

    /// [`Raft::submit`] for a client. A client without a token shares its turns with the others of its `host`.
    pub async fn submit_for(
        &self,
        host: Option<ClientHost>,
        origin: WriteOrigin,
        command: &Command,
    ) -> Result<CommandResponse> {
        // A leader of the previous release could not read a newer command, and would not say why.
        self.require_version(command.first_version()).await?;
        self.propose_anywhere(host, origin, command, false)
            .await
            .inspect_err(|_| self.inner.diagnostics.count_failed_proposal())
    }

    /// Tells the state the time of a restore, and the cluster of its backup.
    pub async fn prepare_restore(&self, id: Uuid, cluster: Option<Uuid>) -> Result<()> {
        let change = ClusterChange::PrepareRestore { id, time: self.time().0, cluster };
        self.submit(None, Command::Cluster(change)).await.map(drop)
    }

    /// A state with all writes that were acknowledged before this call (R1).
    ///
    /// # Errors
    /// [`Error::Retry`] if there is no leader, or if it cannot reach a majority.
    pub async fn linearizable(&self) -> Result<Arc<StateView>> {
        let start = self.inner.world.clock.now();
        loop {
            let read = self.inner.reads.linearizable().await;
            // An empty or old state is not served until a leader has raised its cluster version.
            if read.as_ref().is_ok_and(|view| view.state.is_current()) {
                return read;
            }
            if self.inner.world.clock.now().since(start) >= self.leader_wait() {
                return Err(read.err().unwrap_or_else(|| self.not_current()));
            }
            self.inner.world.sleep(limits::FORWARD_RETRY).await;
        }
    }

    /// How old the state of this server can be. A view that is taken after this call contains every write that was
    /// acknowledged longer ago than this. Zero on a leader with a majority. `None` if this server never heard from a leader.
    pub fn last_contact(&self) -> Option<Duration> {
        let contact = &self.inner.links.contact;
        self.leads_in().map_or_else(|| contact.age(), |term| contact.as_leader_in(term))
    }

    /// Whether this server can hear a leader that has a majority.
    pub fn knows_leader(&self) -> bool {
        let contact = &self.inner.links.contact;
        let silence = match self.whereabouts() {
            Some(LeaderLocation::Local) => contact.as_leader(),
            Some(LeaderLocation::Remote(..)) => contact.as_follower(),
            None => None,
        };
        silence.is_some_and(|silence| silence <= membership::max_silence(self.inner.multiplier))
    }

    /// The addresses and the ids of the other servers. A server whose log lacks them, or has old ones, knows those that
    /// it asks to join.
    pub fn other_servers(&self) -> Vec<(std::net::SocketAddr, Uuid)> {
        let joining = &self.inner.joining;
        let mut all: BTreeMap<Uuid, RaftNodeInfo> =
            self.local_servers().into_iter().map(|server| (server.id, server.member)).collect();
        if self.cluster().is_some() {
            all.extend(joining.responsive());
        }
        all.remove(&joining.id);
        all.iter().filter_map(|(id, member)| Some((links::address(member).ok()?, *id))).collect()
    }

    /// How this server introduces itself to the others.
    pub fn rpc_identity(&self) -> &crate::rpc::RpcIdentity {
        self.inner.links.cluster.identity()
    }

    /// `None` if the server does not belong to a cluster yet.
    pub fn cluster(&self) -> Option<Uuid> {
        self.inner.links.cluster.id()
    }

    /// The newest state of this server. Other servers can have a newer one.
    pub fn view(&self) -> Arc<StateView> {
        self.inner.published.view()
    }

    /// The flag that callers set when a client waits for entries on this server. See `piggyback.rs`.
    pub fn demand(&self) -> &CommitDemand {
        &self.inner.published.demand
    }

    /// The leader as this server knows it.
    pub fn leader(&self) -> Option<(Uuid, RaftNodeInfo)> {
        let metrics = self.inner.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let id = metrics.current_leader?;
        let member = metrics.membership_config.membership().get_node(&id)?.clone();
        Some((id, member))
    }

    /// Whether this server leads and is ready to act.
    pub fn is_leader(&self) -> bool {
        self.inner.leadership.borrow().is_some()
    }

    pub fn voters(&self) -> Vec<(Uuid, RaftNodeInfo)> {
        let metrics = self.inner.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let voters = membership.voter_ids().collect::<std::collections::BTreeSet<_>>();
        membership.nodes().filter(|(id, _)| voters.contains(id)).map(|(id, member)| (*id, member.clone())).collect()
    }

    /// Waits until this node is a ready leader, and returns its log clock. Fails if the node no longer leads.
    async fn log_clock(&self) -> Result<LogClock> {
        if let Some(clock) = *self.inner.leadership.borrow() {
            return Ok(clock);
        }
        let mut leadership = self.inner.leadership.clone();
        let mut metrics = self.inner.raft.server_metrics();
        let ready = async {
            loop {
                let _ = metrics.borrow_and_update();
                if let Some(clock) = *leadership.borrow_and_update() {
                    return Ok(clock);
                }
                self.lead()?;
                let changed = tokio::select! {
                    changed = leadership.changed() => changed.is_ok(),
                    changed = metrics.changed() => changed.is_ok(),
                };
                if !changed {
                    return Err(no_leader());
                }
            }
        };
        self.inner.world.timeout(self.leader_wait(), ready).await.unwrap_or_else(|| Err(no_leader()))
    }

    /// How long a request waits for a leader.
    fn leader_wait(&self) -> Duration {
        self.inner.world.entropy.timeout(limits::LEADER_WAIT)
    }

    /// Waits until this server has to stop, and returns the reason.
    pub async fn failed(&self) -> Error {
        let (all, mut server) = (self.inner.raft.metrics(), self.inner.changes.clone());
        let mut gave_up = self.inner.joining.gave_up.subscribe();
        loop {
            // Watches only channels that rarely change. All of them are closed when openraft ends.
            let _ = server.borrow_and_update();
            if let Err(fatal) = &all.borrow_watched().running_state {
                return self.inner.stopped(fatal);
            }
            if let Some(error) = &*gave_up.borrow_and_update() {
                return error.clone();
            }
            // openraft notices a failed log only at the next write. But a leader with a failed log accepts no writes.
            let changed = tokio::select! {
                changed = server.changed() => changed.is_ok(),
                changed = gave_up.changed() => changed.is_ok(),
                error = self.inner.wal.failed() => return error,
                error = self.inner.data_loss_check.refused() => return error,
                error = self.stopped_by_second_leader() => return error,
            };
            if !changed {
                let reason = all.borrow_watched().running_state.clone().err();
                return self.inner.stopped(&reason.unwrap_or(Fatal::Stopped));
            }
        }
    }

    /// Stops the server. Acknowledged writes are already on disk.
    pub async fn shutdown(&self) {
        for task in self.inner.tasks.get().into_iter().flatten() {
            task.abort();
        }
        // An error means that it had stopped before.
        let _ = self.inner.raft.shutdown().await;
        self.inner.wal.close().await;
    }
}

impl RaftInner {
    fn stopped(&self, fatal: &Fatal<types::TypeConfig>) -> Error {
        self.unreadable.error().unwrap_or_else(|| stopped(&self.wal, fatal))
    }

    /// Stamps and encodes an entry, once for the log and every follower.
    fn encode_entry(&self, clock: LogClock, origin: WriteOrigin, command: Command) -> Result<Proposal> {
        self.check_read_only(&command)?;
        let WriteOrigin { request, permissions_index, caller } = origin;
        // Add the leader's wall time if the command can make a version of a key without naming one.
        let command = match self.published.view().state.needs_time(&command) {
            true => {
                command.annotated(AuthorStamp { time: self.world.clock.wall().0, ..AuthorStamp::default() }, None)?
            }
            false => command,
        };
        let version = command.first_version();
        let max_bytes = max_entry(&command);
        let entry =
            CommandEntry { time: clock.at(self.world.clock.now()), request, command, permissions_index, caller };
        let encoded = codec::encode(&entry).map_err(|e| Error::TooLarge(e.to_string()))?;
        // Leave 1 KiB for the head of the message that carries the entry to a follower, which has the same limit.
        if encoded.len() > max_bytes - limits::KIB {
            return Err(Error::TooLarge(format!("the write has {} bytes in the log: split it", encoded.len())));
        }
        upgrade::require(&self.published.view().state, version.max(codec::version(&encoded)))?;
        Ok(Proposal(encoded.into()))
    }
}

/// The most bytes of a command's entry. Only the commands that can carry a large node of ZooKeeper exceed the usual size.
fn max_entry(command: &Command) -> usize {
    match command {
        Command::ZooKeeper(_) | Command::Restore { .. } => codec::MAX_ENCODED,
        _ => limits::MAX_PORTABLE_ENCODING,
    }
}

/// Refuses a gap between the checkpoint and the log.
fn check_contiguous(wal: &Wal, stored: &StateView) -> Result<()> {
    if wal.purged().map(types::to_log_id) > stored.applied {
        return Err(Error::Operator(format!(
            "the log begins after raft index {}, but the checkpoint ends at {}: one of them was lost or replaced. \
                 {CURE}",
            wal.purged().map_or(0, |position| position.index),
            stored.applied_index().map_or_else(|| "nothing".into(), |index| index.to_string()),
        )));
    }
    Ok(())
}

fn config(multiplier: u32) -> Result<Config> {
    let millis = |duration: std::time::Duration| duration.as_millis() as u64 * u64::from(multiplier);
    let config = Config {
        cluster_name: "quorate".into(),
        heartbeat_interval: millis(limits::HEARTBEAT),
        election_timeout_min: millis(limits::ELECTION),
        election_timeout_max: millis(limits::ELECTION) * 2,
        max_payload_entries: limits::APPEND_ENTRIES as u64,
        state_machine_channel_size: Some(APPLY_QUEUE),
        enable_pre_vote: Some(true),
        // Otherwise a restarted leader campaigns at once and without a pre-vote, which can depose its successor.
        enable_leader_restore: Some(false),
        // `checkpointer::run` writes checkpoints by size and time, and purges the log by size.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        ..Config::default()
    };
    config.validate().map_err(|e| Error::Bug(format!("raft timers: {e}")))
}

/// Bootstraps a cluster of one server. The only voter of a cluster leads at once, without waiting for an election
/// timeout.
async fn elect_sole_voter(raft: &OpenRaft, options: &RaftOptions, wal: &Wal) -> Result<()> {
    let initialized = raft.is_initialized().await.map_err(|fatal| stopped(wal, &fatal))?;
    let id = options.cluster.identity().node;
    if !initialized && options.bootstrap {
        options.cluster.bootstrap(options.cluster.supported_version(), options.cluster.is_for_restore()).await?;
        let members = BTreeMap::from([(id, options.member.clone())]);
        match raft.initialize(members).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
            Err(error) => return Err(Error::Bug(format!("cannot found the cluster: {error}"))),
        }
    }
    let voters: Vec<Uuid> = raft.voter_ids().collect();
    if initialized && voters == [id] {
        // The oldest data of a single server has no cluster id, and its first version is unknown.
        options.cluster.bootstrap(0, false).await?;
        raft.trigger().elect(false).await.map_err(|fatal| stopped(wal, &fatal))?;
    }
    Ok(())
}

/// Shuts down a server that has just started, if its release cannot run in this cluster.
async fn stop_unless_supported(
    raft: &OpenRaft,
    links: &PeerConnections,
    published: &ViewPublisher,
    wal: &Wal,
) -> Result<()> {
    let membership = raft.server_metrics().borrow_watched().membership_config.clone();
    if let Err(refusal) = links.check_start(&published.view().state, membership.membership()).await {
        let _ = raft.shutdown().await;
        wal.close().await;
        return Err(refusal);
    }
    Ok(())
}

/// Clients look for these words of Consul.
fn no_leader() -> Error {
    Error::Retry(crate::api::phrase::NO_LEADER.into())
}

fn unknown(reason: &str) -> Error {
    Error::Unknown(format!("the write may or may not have been applied: {reason}"))
}

/// Why raft has stopped, in words for clients.
fn cause(fatal: &Fatal<types::TypeConfig>) -> &'static str {
    match fatal {
        Fatal::Stopped => "the server is stopping",
        Fatal::StorageError(_) | Fatal::Panicked => "the server has failed, and its log says why",
    }
}

/// The error for a server whose openraft has ended. A failure of the log comes first, because it is more exact.
fn stopped(wal: &Wal, fatal: &Fatal<types::TypeConfig>) -> Error {
    wal.failure().unwrap_or_else(|| match fatal {
        Fatal::Stopped => Error::Retry("this node is stopping; ask another".into()),
        Fatal::StorageError(error) => Error::Operator(format!("storage failed: {error}")),
        Fatal::Panicked => Error::Bug("raft panicked; see the log".into()),
    })
}

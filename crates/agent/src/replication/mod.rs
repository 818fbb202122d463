//! Copies data of other datacenters: tokens and config entries of the primary one, and prefixes of keys (D3, D4).
//!
//! The leader subscribes at a server of the source (`source.rs`), and writes what it gets to the log (`follow.rs`). The
//! state has the position, so a new leader goes on from there. Every server finds out for itself how old its copy is
//! (`monitor.rs`). `lineage.rs` decides whether a source may replace what is here. This file starts and stops all that,
//! as the configuration and the state say.
//!
//! Start with [`WanReplication::start`].

mod follow;
mod lineage;
mod messages;
mod monitor;
mod source;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::acl::{AccessControl, AgentTokenPurpose};
use crate::config::{self, Config};
use crate::error::{Error, Result};
use crate::forward::{Forwarder, RetryPolicy};
use crate::limits;
use crate::secret::Secret;
use crate::state::refusal::Refusal;
use crate::state::replica::{self, ReplicaChange, ReplicaPosition, ReplicaRow, ReplicatedDataset};
use crate::state::{AclMode, Command, CommandReply};
use crate::store::Store;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::tokens::AgentTokenStore;
use crate::wan::Wan;
use crate::world::Task;

use lineage::SourceOffer;
use messages::{SourcePosition, SourcePositionResponse, SubscribeRequest};
use monitor::{LastSourceResponse, StalenessMonitor};

pub use monitor::ReplicaHealth;
pub use source::ReplicationSource;

/// How often a server adjusts its replication tasks to the stored state and to its Raft role.
const REPLICA_UPKEEP: Duration = Duration::from_millis(250);

/// The replicas of a server. They stop with the last handle.
#[derive(Clone)]
pub struct WanReplication {
    replicas: Arc<ReplicasByDataset>,
    _supervisor: Arc<CancelOnDrop>,
}

type ReplicasByDataset = Mutex<BTreeMap<ReplicatedDataset, Arc<DatasetReplica>>>;

/// A task that ends when this is dropped.
struct CancelOnDrop(Task<()>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// What all replicas share.
struct ReplicationContext {
    store: Store,
    wan: Wan,
    tokens: Arc<AgentTokenStore>,
    config: config::Replication,
}

struct DatasetReplica {
    node: Arc<ReplicationContext>,
    dataset: ReplicatedDataset,
    source: replica::ReplicaSource,
    monitor: Arc<StalenessMonitor>,
    part_size: usize,
}

/// A replica, as this server sees it.
pub struct ReplicaStatus {
    pub dataset: ReplicatedDataset,
    pub source: replica::ReplicaSource,
    /// Whether it has begun.
    pub running: bool,
    /// The index of the source up to which it has all changes.
    pub index: u64,
    pub lag: Option<Duration>,
    pub health: ReplicaHealth,
}

impl WanReplication {
    pub fn start(
        store: Store,
        wan: Wan,
        access: &AccessControl,
        tokens: Arc<AgentTokenStore>,
        config: &Config,
    ) -> WanReplication {
        let world = store.world().clone();
        let node = Arc::new(ReplicationContext { store, wan, tokens, config: config.replication.clone() });
        // Pair each configured dataset with its source. `None` as the source says that it must not be a replica.
        let of_keys = node.config.prefixes.iter().map(|(prefix, source)| {
            let source = source.clone().map(|datacenter| replica::ReplicaSource { datacenter, hashed: false });
            (ReplicatedDataset::Prefix(prefix.as_str().into()), source)
        });
        let of_tokens =
            access.primary.clone().map(|datacenter| replica::ReplicaSource { datacenter, hashed: !node.config.tokens });
        let (replicas, tokens) =
            (Arc::<ReplicasByDataset>::default(), Arc::new(StalenessMonitor::new(&world, config.acl.token_ttl)));
        access.follow(tokens.clone(), config.acl.down_policy);
        // Only a configuration that names this datacenter as the primary one ends the copy of the tokens.
        let of_tokens = (of_tokens.is_some() || node.config.is_primary).then_some((ReplicatedDataset::Acl, of_tokens));
        let of_config =
            config.other_primary.clone().map(|datacenter| replica::ReplicaSource { datacenter, hashed: false });
        let of_config =
            (of_config.is_some() || node.config.is_primary).then_some((ReplicatedDataset::Config, of_config));
        let configured = of_keys.chain(of_tokens).chain(of_config).collect();
        let (has_acl, shared_replicas) = (config.acl.enabled, replicas.clone());
        let supervisor = ReplicaSupervisor {
            node,
            configured,
            tokens,
            has_acl,
            replicas: shared_replicas,
            running: BTreeMap::new(),
        };
        WanReplication { replicas, _supervisor: Arc::new(CancelOnDrop(world.spawn(supervisor.run()))) }
    }

    /// All replicas, that of the tokens first.
    pub fn status(&self) -> Vec<ReplicaStatus> {
        let status = |replica: &Arc<DatasetReplica>| {
            let row = replica.node.row(&replica.dataset);
            ReplicaStatus {
                dataset: replica.dataset.clone(),
                source: replica.source.clone(),
                running: row.is_some(),
                index: row.and_then(|row| row.cursor.position).map_or(0, |position| position.index),
                lag: replica.monitor.lag(),
                health: replica.monitor.health(),
            }
        };
        lock_replicas(&self.replicas).values().map(status).collect()
    }
}

fn lock_replicas(replicas: &ReplicasByDataset) -> MutexGuard<'_, BTreeMap<ReplicatedDataset, Arc<DatasetReplica>>> {
    replicas.locked()
}

impl ReplicationContext {
    fn row(&self, dataset: &ReplicatedDataset) -> Option<ReplicaRow> {
        self.store.read_local(|state| state.replicas().get(dataset).cloned())
    }

    fn local_cluster(&self) -> lineage::LocalCluster<'_> {
        (&self.store.identity().datacenter, self.store.raft().cluster().unwrap_or_default())
    }

    /// Makes a copy this datacenter's own, if there is one and this server leads.
    async fn promote(&self, dataset: &ReplicatedDataset) {
        let local = self.local_cluster();
        let change = self.store.read_local(|state| {
            // Data can belong to another datacenter without being a running replica, as after a restore of a copy.
            let is_foreign = lineage::owner(state, dataset).is_some_and(|owner| owner != local.0);
            let change =
                || lineage::successor(state, dataset, local).map_or(ReplicaChange::Stop, ReplicaChange::Promote);
            (state.replicas().get(dataset).is_some() || is_foreign).then(change)
        });
        let Some(change) = change.filter(|_| self.store.metrics().raft.leads) else { return };
        if self.change(dataset, change).await.is_ok() {
            tracing::info!("{dataset} are no longer replicated, and can be written here");
        }
    }

    async fn change(&self, dataset: &ReplicatedDataset, change: ReplicaChange) -> Result<bool> {
        Ok(self.try_change(dataset, change).await??)
    }

    /// The same, for a caller that decides by the refusal.
    async fn try_change(&self, dataset: &ReplicatedDataset, change: ReplicaChange) -> Result<Result<bool, Refusal>> {
        let command = Command::Replica { dataset: dataset.clone(), change: change.into() };
        match self.store.submit(None, command).await?.reply {
            Ok(CommandReply::Done(done)) => Ok(Ok(done)),
            Ok(other) => Err(Error::Bug(format!("a replica was answered {other:?}"))),
            Err(refusal) => Ok(Err(refusal)),
        }
    }
}

impl DatasetReplica {
    async fn link(&self) -> Result<Forwarder> {
        let name = &self.source.datacenter;
        let unknown = |_| Error::Operator(format!("this server knows no datacenter {name}: join it (retry_join_wan)"));
        self.node.wan.link(name).await.map_err(unknown)
    }

    /// The generation of this replica's row. `None` if the state has no row with this source.
    fn stored_generation(&self) -> Option<u64> {
        let row = self.node.row(&self.dataset)?;
        if row.source == self.source { Some(row.cursor.generation) } else { None }
    }

    fn subscription(&self, position: Option<ReplicaPosition>) -> SubscribeRequest {
        let token = Secret(self.node.tokens.get(AgentTokenPurpose::Replication));
        SubscribeRequest {
            dataset: self.dataset.clone(),
            hashed: self.source.hashed,
            token,
            position,
            describe: true,
            extended: true,
            protections: 0,
        }
    }

    /// Asks the source for its newest change. The inner error is its refusal.
    async fn source_position(&self) -> Result<Result<SourceOffer>> {
        let (link, subscription) = (self.link().await?, self.subscription(None));
        match link
            .invoke::<SourcePosition>(&subscription, limits::REPLICA_CATCH_UP, RetryPolicy::EachServerOnce)
            .await?
        {
            SourcePositionResponse::Described { position, origin, description } => {
                Ok(Ok(SourceOffer { position, origin, description }))
            }
            SourcePositionResponse::Refused(reason) => Ok(Err(Error::Operator(reason))),
            SourcePositionResponse::Reserved => Err(Error::Bug("the source has not described its data".into())),
        }
    }

    /// Checks that the data of the source may replace those of this datacenter.
    fn accept(&self, offer: SourceOffer) -> Result<SourceOffer> {
        let (store, local) = (&self.node.store, self.node.local_cluster());
        store.read_local(|state| {
            state.check_replica(&self.dataset, true)?;
            if self.node.config.overwrite { Ok(()) } else { offer.check(state, &self.dataset, &self.source, local) }
        })?;
        Ok(offer)
    }

    /// Stores whose data the copy is, once it is complete.
    async fn store_lineage(&self, offer: &SourceOffer) -> Result<()> {
        let lineage = offer.description.lineage.clone();
        let is_due = self.node.store.read_local(|state| {
            let known = state.replicas().lineage(&self.dataset).and_then(|stored| stored.0.last());
            known != lineage.0.last()
        });
        if is_due {
            self.node
                .change(&self.dataset, ReplicaChange::SetLineage { cluster: offer.position.cluster, lineage })
                .await?;
        }
        Ok(())
    }

    /// Begins the replica, which makes the data here read-only, if nothing speaks against it. The monitor reports what
    /// does.
    async fn begin(&self) -> Result<()> {
        // Whether the replica may begin although this datacenter has data in the dataset.
        let overwrite = match (self.monitor.health().response, &self.dataset) {
            // Check the offer again, because a promotion or a restore may have changed the data here since.
            (LastSourceResponse::Accepted(offer), _) => self.accept(offer).map(|_| true)?,
            // A backup has brought back a copy. Whether the source may replace it is decided when that responds.
            _ if self
                .node
                .store
                .read_local(|state| lineage::owner(state, &self.dataset) == Some(&self.source.datacenter)) =>
            {
                true
            }
            // A datacenter keeps its own tokens and config entries until the primary one can give it others.
            (_, ReplicatedDataset::Acl | ReplicatedDataset::Config) => return Ok(()),
            (_, ReplicatedDataset::Prefix(_)) => self.node.config.overwrite,
        };
        if self.node.store.read_local(|state| state.check_replica(&self.dataset, overwrite).is_ok()) {
            self.node.change(&self.dataset, ReplicaChange::Start { source: self.source.clone(), overwrite }).await?;
            tracing::info!(source = self.source.datacenter, "{} are now a read-only copy", self.dataset);
        }
        Ok(())
    }
}

struct ReplicaSupervisor {
    node: Arc<ReplicationContext>,
    /// `None` for what must not be a replica.
    configured: BTreeMap<ReplicatedDataset, Option<replica::ReplicaSource>>,
    /// The monitor of the tokens, which access control asks.
    tokens: Arc<StalenessMonitor>,
    /// `acl.enabled`
    has_acl: bool,
    replicas: Arc<ReplicasByDataset>,
    running: BTreeMap<ReplicatedDataset, RunningReplica>,
}

struct RunningReplica {
    replica: Arc<DatasetReplica>,
    _confirming: CancelOnDrop,
    /// Only on the leader.
    following: Option<FollowTask>,
}

/// The task that follows the source for one generation of a replica's row.
struct FollowTask {
    generation: u64,
    _task: CancelOnDrop,
}

impl RunningReplica {
    /// Creates a replica, and starts the task that confirms how old its copy is.
    fn start(
        node: &Arc<ReplicationContext>,
        dataset: &ReplicatedDataset,
        source: replica::ReplicaSource,
        token_monitor: &Arc<StalenessMonitor>,
    ) -> RunningReplica {
        let world = node.store.world();
        let monitor = match dataset {
            ReplicatedDataset::Acl => token_monitor.clone(),
            ReplicatedDataset::Prefix(_) | ReplicatedDataset::Config => {
                Arc::new(StalenessMonitor::new(world, Duration::ZERO))
            }
        };
        let part_size = world.entropy.portion(limits::REPLICA_PART);
        let replica =
            Arc::new(DatasetReplica { node: node.clone(), dataset: dataset.clone(), source, monitor, part_size });
        let for_task = replica.clone();
        let confirming = CancelOnDrop(world.spawn(async move { match for_task.confirm_forever().await {} }));
        RunningReplica { replica, _confirming: confirming, following: None }
    }
}

impl ReplicaSupervisor {
    /// Again and again, starts, stops and promotes replicas until they match the configuration and the state.
    async fn run(mut self) {
        loop {
            let (store, mut wanted) = (self.node.store.clone(), self.configured.clone());
            // Only a leader can promote the tokens. Until it has, a follower keeps their replica running, because
            // without its confirmations the down policy would apply.
            if wanted.get(&ReplicatedDataset::Acl) == Some(&None) && !store.metrics().raft.leads {
                wanted.remove(&ReplicatedDataset::Acl);
            }
            // A stored replica that this server's configuration does not name goes on, because the other servers may
            // have a newer configuration.
            store.read_local(|state| {
                // Without access control, the copy of the tokens ends with the replication token.
                let has_token = !self.node.tokens.get(AgentTokenPurpose::Replication).is_empty();
                let is_on = self.has_acl || state.acl_mode() > AclMode::Off || !state.is_current();
                for row in
                    state.replicas().iter().filter(|row| is_on || has_token || row.dataset != ReplicatedDataset::Acl)
                {
                    wanted.entry(row.dataset.clone()).or_insert_with(|| Some(row.source.clone()));
                }
            });
            // Stop the replicas that are no longer wanted, or that have another source now.
            self.running.retain(|dataset, running| {
                wanted.get(dataset).and_then(Option::as_ref) == Some(&running.replica.source)
            });
            for (dataset, source) in wanted {
                match source {
                    Some(source) => self.supervise_replica(dataset, source).await,
                    None => self.node.promote(&dataset).await,
                }
            }
            if self.node.row(&ReplicatedDataset::Acl).is_none() {
                self.tokens.cancel_waits();
            }
            *lock_replicas(&self.replicas) =
                self.running.iter().map(|(dataset, running)| (dataset.clone(), running.replica.clone())).collect();
            store.world().sleep(REPLICA_UPKEEP).await;
        }
    }

    /// Keeps the replica of a dataset running. On the leader, also begins its copy and follows its source.
    async fn supervise_replica(&mut self, dataset: ReplicatedDataset, source: replica::ReplicaSource) {
        let running = self.running.entry(dataset.clone()).or_insert_with(|| {
            if !self.configured.contains_key(&dataset) {
                let cure = dataset.how_to_end();
                tracing::warn!(source = source.datacenter, "{dataset} are still replicated: to end that, {cure}");
            }
            RunningReplica::start(&self.node, &dataset, source, &self.tokens)
        });
        let replica = running.replica.clone();
        let is_leader = self.node.store.metrics().raft.leads;

        // The leader writes the replica's row, if the state has none for this source.
        if is_leader
            && replica.stored_generation().is_none()
            && let Err(error) = replica.begin().await
        {
            replica.monitor.fail(&replica, &error);
        }

        // Only the leader follows the source, with a new task for each generation of the row.
        match replica.stored_generation() {
            Some(generation) if is_leader => {
                if running.following.as_ref().is_some_and(|task| task.generation == generation) {
                    return;
                }
                let world = self.node.store.world();
                let task = CancelOnDrop(world.spawn(async move { match replica.follow().await {} }));
                running.following = Some(FollowTask { generation, _task: task });
            }
            _ => running.following = None,
        }
    }
}

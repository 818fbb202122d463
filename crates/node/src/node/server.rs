//! The parts that only a server has: its log, raft, and the port for other nodes.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::sync::watch;

use super::service::ServerRpcService;
use super::{OpenCheckpoint, TaskStopper, data};
use crate::config::Config;
use crate::error::Result;
use crate::gossip::GossipMembers;
use crate::identity::LocalNodeInfo;
use crate::leader::{self, DatacenterMembers, LeaderDuties, StateUpdates};
use crate::raft::{Checkpoints, ClusterIdStore, Raft, RaftNodeInfo, RaftOptions, ServerDiscovery, StateViewObserver};
use crate::state::acl::AclChange;
use crate::state::history::HistoryLimits;
use crate::state::{AutopilotConfig, State};
use crate::storage::{CheckpointStore, Wal, original};
use crate::store::{Store, StoreSettings, WatchIndex};
use crate::world::World;
use crate::{acl, limits, rpc};

/// A server whose port is open, but that does not take part in raft yet.
pub(super) struct BoundServer {
    pub(super) cluster: ClusterIdStore,
    service: ServerRpcService,
    /// `None` if the port is off. Then the server is alone.
    rpc: Option<rpc::RpcServer>,
}

/// A server that takes part in raft.
pub(super) struct RunningServer {
    pub(super) raft: Raft,
    leader: LeaderDuties,
    pub(super) store: Store,
    pub(super) service: ServerRpcService,
    _restore_wait: TaskStopper,
    pub(super) checkpoint: Arc<dyn CheckpointStore>,
    rpc: Option<rpc::RpcServer>,
}

/// Opens the port for other nodes: on `bind_addr`, or else on all IPv4 addresses, as Consul does. With `-dev` only on
/// loopback.
pub(super) async fn bind(
    world: &World,
    workers: &World,
    config: &Config,
    cluster: ClusterIdStore,
) -> Result<BoundServer> {
    let service = ServerRpcService::new(workers, cluster.supported_version());
    let Some(port) = config.ports.server else { return Ok(BoundServer { cluster, service, rpc: None }) };
    let addr = SocketAddr::new(listen(config), port);
    let rpc = rpc::serve(world, addr, cluster.identity(), Arc::new(service.clone())).await?;
    Ok(BoundServer { cluster, service, rpc: Some(rpc) })
}

/// The address to listen on for other nodes.
pub(super) fn listen(config: &Config) -> IpAddr {
    let any = if config.dev { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED };
    config.bind_addr.unwrap_or(IpAddr::V4(any))
}

impl BoundServer {
    /// The port. 0 if it is off.
    pub(super) fn port(&self) -> u16 {
        self.rpc.as_ref().map_or(0, |rpc| rpc.addr.port())
    }

    /// Lets nodes join that only know the port for servers.
    pub(super) fn set_gossip_port(&self, port: u16) {
        let _ = self.service.gossip_port.set(port);
    }

    /// Starts raft.
    pub(super) async fn start(
        self,
        world: &World,
        config: &Config,
        identity: &LocalNodeInfo,
        nodes: Option<DatacenterMembers>,
        (dir, wal, copied, read_only): (&Path, Wal, Option<PathBuf>, Option<Box<State>>),
        (open_checkpoint, mut observers): (OpenCheckpoint, Vec<Arc<dyn StateViewObserver>>),
    ) -> Result<RunningServer> {
        let checkpoint: Arc<dyn CheckpointStore> = open_checkpoint(world.clone(), data::checkpoint(dir)).await?;
        let watch = Arc::new(WatchIndex::remembering(world.entropy.portion(limits::WATCH_RECENT)));
        let updates = StateUpdates::new(world);
        let address = SocketAddr::new(identity.advertise, identity.server_port).to_string();
        let options = RaftOptions {
            cluster: self.cluster,
            member: RaftNodeInfo { name: identity.name.clone(), address },
            bootstrap: config.bootstrap || config.bootstrap_expect == 1,
            multiplier: config.performance.raft_multiplier,
            checkpoints: Checkpoints { interval: config.checkpoints.interval, trailing: config.checkpoints.trailing },
            read_replica: config.read_replica,
            discovery: discovery(config, nodes.as_ref().map(|nodes| nodes.members.clone())),
            copied: copied.clone(),
            read_only,
        };
        observers.extend([watch.clone() as Arc<dyn StateViewObserver>, updates.clone()]);
        let raft = Raft::start(world, options, wal, checkpoint.clone(), observers).await?;
        raft.share_settings(super::settings::shared(config));
        if config.lease_reads {
            raft.enable_lease_reads();
        }
        self.service.raft.open(raft.clone());
        // If Raft has started on a copy, that is of a server that has never been in a cluster, so it counts as an
        // original from now on. Any other copy has become a fork, or Raft has refused it.
        if copied.is_some() {
            original::mark(world, &data::wal(dir)).await?;
        }
        let settings = StoreSettings {
            default_query_time: config.default_query_time,
            max_query_time: config.max_query_time,
            session_ttl_min: config.session_ttl_min,
        };
        let domain = config.mesh.authority.as_ref().and_then(|authority| authority.settings().ok()?.cluster_id);
        let leader =
            LeaderDuties::start(world, identity.clone(), leading(config, world), nodes, raft.clone(), &updates, domain);
        let store = Store::new(world, identity.clone(), settings, (raft.clone(), leader.clone()), watch);
        let _restore_wait = TaskStopper(world.spawn(store.clone().report_restore_wait()));
        Ok(RunningServer { raft, leader, store, _restore_wait, checkpoint, service: self.service, rpc: self.rpc })
    }
}

impl RunningServer {
    /// The address for other nodes.
    pub(super) fn addr(&self) -> Option<SocketAddr> {
        self.rpc.as_ref().map(|rpc| rpc.addr)
    }

    pub(super) fn admit_by_memory(&self, budgets: &Arc<crate::budget::ClientBudgets>) {
        self.rpc.iter().for_each(|rpc| crate::rpc::server::admit_by_memory(rpc, budgets));
    }

    pub(super) async fn shutdown(mut self) {
        if let Some(rpc) = &mut self.rpc {
            // Agents can open new streams all the time, so the end of the last one can take for ever.
            let max = limits::SHUTDOWN_GRACE + limits::RPC_LINGER;
            self.store.world().timeout(max, self.service.streams.finish(rpc)).await;
        }
        // This server may have become the leader while it was stopping.
        self.raft.step_down().await;
        self.leader.shutdown();
        self.raft.shutdown().await;
        if let Some(rpc) = self.rpc {
            rpc.shutdown().await;
        }
    }
}

/// The settings that the cluster gets from this server if it leads.
fn leading(config: &Config, world: &World) -> leader::LeaderSettings {
    let (history, autopilot) = (&config.history, &config.autopilot);
    leader::LeaderSettings {
        history: HistoryLimits { revisions: history.revisions, bytes: history.bytes },
        autopilot: AutopilotConfig {
            cleanup_dead_servers: autopilot.cleanup_dead_servers,
            last_contact_threshold: autopilot.last_contact_threshold,
            max_trailing_logs: autopilot.max_trailing_logs,
            min_quorum: autopilot.min_quorum,
            server_stabilization_time: autopilot.server_stabilization_time,
        },
        initial_acl: initial_acl(config, world),
    }
}

/// The first tokens and policies, if the configuration has access control.
pub(super) fn initial_acl(config: &Config, world: &World) -> Option<AclChange> {
    config.acl.enabled.then(|| {
        let management = config.acl.initial_management.clone().map(|secret| (world.entropy.uuid(), secret));
        acl::initial_acl(management, world.clock.wall().0)
    })
}

/// How this server finds others: by gossip, or else at the configured addresses.
fn discovery(config: &Config, members: Option<watch::Receiver<GossipMembers>>) -> ServerDiscovery {
    let join = &config.join;
    let configured: Vec<String> = join.retry_join.iter().chain(&join.start_join).cloned().collect();
    let gossips = members.is_some();
    ServerDiscovery {
        expect: config.bootstrap_expect,
        rejoin: join.rejoin_after_leave || (gossips && !configured.is_empty()),
        addresses: if gossips { Vec::new() } else { configured },
        port: config.ports.server.unwrap_or(limits::SERVER_PORT),
        interval: if gossips { limits::HELLO_INTERVAL } else { join.retry_interval },
        max_attempts: join.retry_max,
        members,
    }
}

//! A running node: starts a server or a client agent on a [`World`], and connects its modules.
//!
//! The command line starts it on the real world, and the simulator on its own. This module makes no decisions that a
//! lower layer could make.
//!
//! Start with [`start`].

pub mod address;
mod auto_encrypt;
mod certificate_files;
mod consul;
mod data;
mod details;
mod mesh;
mod monitor;
mod obstacles;
mod prefix_quotas;
pub mod preflight;
mod protection;
mod protocols;
mod read_only;
mod recovery;
mod server;
mod service;
mod settings;
mod unapplied;
mod unsafe_settings;
mod wan;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::{BoxFuture, join_all};
use quorate_store::backstop;
use tokio::sync::{Mutex, mpsc, watch};
use uuid::Uuid;

use crate::acl::AccessControl;
use crate::agent::exec::RemoteExecTask;
use crate::agent::watches::{self, AgentWatches};
use crate::agent::{Agent, ConfiguredDefinitions};
use crate::config::Config;
use crate::config::enrollment::in_place::is_in_place;
use crate::context::{DataBackend, ProtocolContext, ShutdownTrigger};
use crate::enrollment::HostEnrollment;
use crate::error::{Error, Result};
use crate::forward::witness::RollbackWitness;
use crate::forward::{DataLocation, Forwarder};
use crate::gossip::{self, Gossip, GossipKeyring};
use crate::http::ui::UiAssets;
use crate::identity::{LocalNodeInfo, VERSION};
use crate::leader::DatacenterMembers;
use crate::raft::{ClusterIdStore, RaftNodeInfo, StateViewObserver};
use crate::serve::ProtocolServer;
use crate::state::State;
use crate::storage::checkpoint::{CheckpointStore, FjallCheckpoint, MemoryCheckpoint};
use crate::store::Store;
use crate::telemetry::audit::AuditLogger;
use crate::tls::Certificates;
use crate::wan::Wan;
use crate::world::problems::Cures;
use crate::world::{Lock, MemoryDisk, Pool, ProblemKind, Task, World};
use crate::{backup, limits, rpc};

use protection::NodeSecurity;
use protocols::JoinedNode;
use server::RunningServer;

pub use crate::http::Ask;
#[doc(hidden)]
pub use preflight::preflight;
#[doc(hidden)]
pub use read_only::start_read_only;
#[doc(hidden)]
pub use recovery::OfflineDataDirectory;

/// Most worker threads that a server and a client agent start by default.
const SERVER_WORKERS: usize = 32;
const CLIENT_WORKERS: usize = 4;

/// The `server_port` of a client agent.
const NO_SERVER_PORT: u16 = 0;

/// Opens the checkpoint store in a directory. A [`World`] cannot do this, because fjall opens files and starts threads
/// itself.
pub type OpenCheckpoint =
    Box<dyn FnOnce(World, PathBuf) -> BoxFuture<'static, Result<Arc<dyn CheckpointStore>>> + Send>;

/// A running node.
pub struct Node {
    pub(crate) context: Arc<ProtocolContext>,
    stop: ShutdownTrigger,
    /// `None` on a client agent.
    server: Option<RunningServer>,
    /// `None` if the node does not gossip.
    gossip: Option<Gossip>,
    /// `None` on a client agent.
    wan: Option<Wan>,
    agent: Agent,
    protocols: Vec<Box<dyn ProtocolServer>>,
    watches: AgentWatches,
    protection: NodeSecurity,
    /// `None` if remote commands are off.
    exec: Option<RemoteExecTask>,
    /// The task of `auto_encrypt`.
    auto_encrypt: Option<TaskStopper>,
    /// The task that renews the credentials of an enrolled host.
    renewal: Option<TaskStopper>,
    /// The task with which a declared successor calls the hosts of its original.
    successor: Option<TaskStopper>,
    _mesh: Option<TaskStopper>,
    _settings: Option<TaskStopper>,
    /// The task that watches limits and certificate files.
    monitor: TaskStopper,
    /// The task that frees memory under pressure. It runs on the main thread.
    backstop: Option<TaskStopper>,
    /// The configuration of the last reload.
    config: Arc<Mutex<Config>>,
    /// The task of scheduled backups.
    backups: Option<TaskStopper>,
    /// Requests of clients for the program around the node.
    requests: mpsc::Receiver<Ask>,
    /// Held until the node has stopped, so that no other process uses the directory.
    _lock: Box<dyn Lock>,
}

/// A task that stops when it is dropped.
struct TaskStopper(Task<()>);

impl Drop for TaskStopper {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Starts a node with its data in `config.data_dir`, or in memory with `-dev`.
///
/// # Errors
/// [`Error::Operator`] with the cure, for example if another process uses the directory or a port.
pub fn start(world: World, config: Config) -> BoxFuture<'static, Result<Node>> {
    start_in(world.with_problems(), config)
}

/// Like [`start`], in a world that has its register of problems already, so that the caller can follow the start.
pub fn start_in(world: World, config: Config) -> BoxFuture<'static, Result<Node>> {
    let open: OpenCheckpoint = if config.data_dir.is_some() {
        Box::new(|world, dir| {
            Box::pin(
                async move { Ok(Arc::new(FjallCheckpoint::open(&world, &dir).await?) as Arc<dyn CheckpointStore>) },
            )
        })
    } else {
        memory_checkpoint()
    };
    Box::pin(launch(world, config, open, Vec::new(), None))
}

fn memory_checkpoint() -> OpenCheckpoint {
    Box::new(|_, _| Box::pin(async { Ok(Arc::new(MemoryCheckpoint::default()) as Arc<dyn CheckpointStore>) }))
}

/// Like [`start`], with another checkpoint store. The future is boxed, because an `async fn` is compiled again in every
/// crate that awaits it, and this one reaches the whole program.
///
/// # Errors
/// Those of [`start`].
pub fn start_with(world: World, config: Config, open_checkpoint: OpenCheckpoint) -> BoxFuture<'static, Result<Node>> {
    start_observed(world, config, open_checkpoint, Vec::new())
}

/// Like [`start_with`]. A server tells these observers of each entry that it applies.
///
/// # Errors
/// Those of [`start`].
#[doc(hidden)]
pub fn start_observed(
    world: World,
    config: Config,
    open_checkpoint: OpenCheckpoint,
    observers: Vec<Arc<dyn StateViewObserver>>,
) -> BoxFuture<'static, Result<Node>> {
    Box::pin(launch(world.with_problems(), config, open_checkpoint, observers, None))
}

/// What servers and client agents both need before they open their data.
struct LaunchSetup {
    /// The world without the bound of `limits.memory`.
    process: World,
    /// The world with the disk of the machine, even if the node's data is in memory.
    machine: World,
    ui: Option<UiAssets>,
    audit: Option<AuditLogger>,
    dir: PathBuf,
    advertise: IpAddr,
    workers: World,
}

/// Prepares what every node needs, and then starts a server or a client agent. `read_only` is the state of a server that
/// shows a backup.
async fn launch(
    mut world: World,
    config: Config,
    open_checkpoint: OpenCheckpoint,
    observers: Vec<Arc<dyn StateViewObserver>>,
    read_only: Option<Box<State>>,
) -> Result<Node> {
    // Reports mistakes in watches before anything is started.
    watches::read(&config.watches)?;
    if config.managed.as_deref().is_some_and(|managed| !is_in_place(managed)) {
        world.problems().note_join_tokens();
    }
    for (key, risk) in unsafe_settings::find(&config) {
        world.problems().report(ProblemKind::UnsafeSetting, key, risk);
    }

    // The backstop measures the whole process. In a program that embeds the node, `limits.memory` is only a part of that.
    let process = world.clone();
    if let Some(configured) = config.memory {
        if let Some(available) = world.spawn.memory_limit().filter(|available| *available < configured) {
            let risk = format!("it is {configured} bytes, but this process may use only {available}: lower it");
            world.problems().report(ProblemKind::UnsafeSetting, "limits.memory", risk);
        }
        world = world.with_memory_limit(configured);
    }

    // The web UI and the audit log use the machine's disk, even if the node's data is in memory.
    let machine = world.clone();
    let ui = config.ui.clone().map(|ui| UiAssets::new(&ui.content_path, ui.dir, machine.disk.clone()));
    let audit = match config.audit.clone() {
        Some(log) => Some(AuditLogger::start(&world, log).await?),
        None => None,
    };
    if config.data_dir.is_none() {
        world.disk = Arc::new(MemoryDisk::default());
    }

    let dir = config.data_dir.clone().unwrap_or_default();
    let advertise = address::choose(&world, &config).await?;
    let workers = pool(&world, &config, Pool::Workers)?;
    let setup = LaunchSetup { process, machine, ui, audit, dir, advertise, workers };
    if config.server {
        Box::pin(launch_server(&world, config, setup, open_checkpoint, observers, read_only)).await
    } else {
        Box::pin(launch_client(&world, config, setup)).await
    }
}

/// Starts a client agent, which forwards requests to the servers that it finds by gossip.
async fn launch_client(world: &World, mut config: Config, setup: LaunchSetup) -> Result<Node> {
    let LaunchSetup { process, machine, ui, audit, dir, advertise, workers } = setup;
    require_gossip(&config)?;

    // Lock the data directory, and enroll if this host has a join token.
    let (mut id, lock) = data::open_client(world, &dir, &config).await?;
    let host = HostEnrollment::open(world, &mut config, &mut id, advertise).await?;
    if let Some(host) = &host {
        config.join.retry_join.extend(host.known_servers());
    }
    address::store(world, &config, advertise).await;

    // Load the keys and certificates before any port opens.
    let identity = local_node_info(&config, id, advertise, NO_SERVER_PORT);
    let rpc_identity = rpc::RpcIdentity::new(id);
    let (protection, keyring) =
        NodeSecurity::begin((world, &machine), &config, &dir, &rpc_identity.authenticator).await?;
    if let Some(host) = &host {
        host.protect_ports(&rpc_identity.authenticator, &keyring)?;
    }

    // Find the servers, and then serve clients.
    let gossip = start_gossip(world, &config, &identity, &rpc_identity, keyring).await?;
    let gossip = gossip.ok_or_else(|| Error::Bug("the port for gossip is on".into()))?;
    let witness = RollbackWitness::open(world, config.data_dir.clone()).await?;
    let forwarder = Forwarder::new(&workers, &rpc_identity, &identity.name, &gossip, witness);
    let (data, gossip) = (DataLocation::Remote(forwarder), Some(gossip));
    let joined =
        JoinedNode { machine, identity, data, server: None, gossip, wan: None, ui, audit, protection, host, lock };
    serve_on(&process, workers, config, joined).await
}

/// Starts a server: first its data, then gossip and Raft, and last the protocols.
async fn launch_server(
    world: &World,
    mut config: Config,
    setup: LaunchSetup,
    open_checkpoint: OpenCheckpoint,
    mut observers: Vec<Arc<dyn StateViewObserver>>,
    read_only: Option<Box<State>>,
) -> Result<Node> {
    let LaunchSetup { process, machine, ui, audit, dir, advertise, workers } = setup;

    // Lock the data directory, and enroll if this host has a join token.
    let mut data = data::open(world, &dir, &config).await?;
    let mut host = HostEnrollment::open(world, &mut config, &mut data.id, advertise).await?;
    if let Some(host) = &mut host {
        if recovery::is_pending(world, &dir, &data).await {
            host.forget_servers().await?;
        }
        config.join.retry_join.extend(host.known_servers());
    }
    address::store(world, &config, advertise).await;

    // Recover the cluster if there is a `peers.json`, and fork it if the directory is a copy.
    let address = SocketAddr::new(advertise, config.ports.server.unwrap_or(0)).to_string();
    let member = RaftNodeInfo { name: config.node_name.clone(), address };
    let open_checkpoint =
        Box::pin(recovery::apply(world, &config, &dir, member.clone(), &mut data, open_checkpoint)).await?;
    let (open_checkpoint, is_copy) =
        Box::pin(recovery::fork_copy(world, &dir, member, &mut data, open_checkpoint)).await?;
    recovery::rejoin(world, &mut config, &dir, &data).await?;

    // A server that replaces an earlier cluster expects a restore.
    let data::DataDirectory { id, wal, copied, lock } = data;
    let cluster = ClusterIdStore::open(world, &dir, id).await?.supporting(config.supported_version);
    // Backups beside a server without a cluster are those of an earlier one.
    let is_beside_backups = cluster.id().is_none() && backup::dir_with_backups(world, &config).await.is_some();
    let replaces_cluster = config.await_restore || is_beside_backups || consul::has_run_in(world, &dir).await;
    let cluster = cluster.expecting_restore(replaces_cluster);

    // Load the keys and certificates before any port opens.
    let authenticator = &cluster.identity().authenticator;
    let (protection, keyring) = NodeSecurity::begin((world, &machine), &config, &dir, authenticator).await?;
    if let Some(host) = &host {
        host.protect_ports(authenticator, &keyring)?;
        host.protect_wan_port(&protection.wan)?;
        observers.push(host.observer());
    }

    // Bind the port for servers first, because gossip announces it. Then start Raft.
    let bound = server::bind(world, &workers, &config, cluster).await?;
    let identity = local_node_info(&config, id, advertise, bound.port());
    let gossip = start_gossip(world, &config, &identity, bound.cluster.identity(), keyring.clone()).await?;
    let wan_identity = rpc::RpcIdentity { authenticator: protection.wan.clone(), ..bound.cluster.identity().clone() };
    if let Some(gossip) = &gossip {
        bound.set_gossip_port(gossip.address().port());
    }
    let nodes =
        gossip.as_ref().map(|gossip| DatacenterMembers { members: gossip.follow(), dismissals: gossip.dismissals() });
    let data = (&*dir, wal, copied, read_only);
    let server = Box::pin(bound.start(world, &config, &identity, nodes, data, (open_checkpoint, observers))).await?;
    if let Some(host) = &host {
        // Raft tells its observers only of the views after its first, so hand over the first one here.
        host.observer().published(&server.raft.view(), None);
    }

    // A copy serves nobody until it has waited for a call from its original.
    if is_copy {
        recovery::listen(world, &dir, &server.raft).await?;
    }
    let data = DataLocation::Local(server.store.clone());
    let wan = wan::start(&config, &identity, &server, (wan_identity, keyring, gossip.clone())).await?;
    let (server, wan) = (Some(server), Some(wan));
    let joined = JoinedNode { machine, identity, data, server, gossip, wan, ui, audit, protection, host, lock };
    serve_on(&process, workers, config, joined).await
}

fn local_node_info(config: &Config, id: Uuid, advertise: IpAddr, server_port: u16) -> LocalNodeInfo {
    LocalNodeInfo {
        id,
        name: config.node_name.clone(),
        datacenter: config.datacenter.clone(),
        server: config.server,
        advertise,
        server_port,
        version: VERSION,
    }
}

fn require_gossip(config: &Config) -> Result<()> {
    if !config.server && config.ports.serf_lan.is_none() {
        return Err(Error::Operator(
            "a client agent finds its servers by gossip: leave its port on (ports.serf_lan, -serf-lan-port)".into(),
        ));
    }
    Ok(())
}

/// How many threads serve clients. One processor is left for raft and gossip.
fn worker_threads(world: &World, config: &Config) -> usize {
    let max_threads = if config.server { SERVER_WORKERS } else { CLIENT_WORKERS };
    config.worker_threads.unwrap_or_else(|| world.spawn.processors().saturating_sub(1).clamp(1, max_threads))
}

fn pool(world: &World, config: &Config, pool: Pool) -> Result<World> {
    let started = world.pool(pool, worker_threads(world, config));
    started.map_err(|error| Error::io("cannot start the threads of performance.worker_threads", &error))
}

/// Starts the agent and the protocols on the workers, so that their sockets belong to those threads. Clients are served
/// only once the caller has the node, so a client that gets a response can also stop the node in order.
async fn serve_on(world: &World, workers: World, config: Config, joined: JoinedNode) -> Result<Node> {
    let (open, opened) = watch::channel(());
    let started = workers.run(Box::pin(protocols::start(workers.clone(), config, joined, opened))).await;
    // Dropping `open` lets the ports accept. A task of this thread does that, so it happens after this function
    // returns.
    world.spawn(async move { drop(open) });
    let mut node = started.map_err(|lost| Error::Bug(format!("starting: {lost}")))??;
    let budgets = node.context.budgets.clone();
    let store = match &node.context.backend {
        DataBackend::Server(store) => Some(store.clone()),
        DataBackend::Client(_) => None,
    };
    node.backstop = Some(TaskStopper(world.spawn(backstop::run(world.clone(), budgets, store))));
    Ok(node)
}

/// Starts gossip, unless its port is off.
async fn start_gossip(
    world: &World,
    config: &Config,
    identity: &LocalNodeInfo,
    rpc_identity: &rpc::RpcIdentity,
    keyring: GossipKeyring,
) -> Result<Option<Gossip>> {
    let Some(port) = config.ports.serf_lan else { return Ok(None) };
    let join = &config.join;
    let settings = gossip::GossipSettings {
        listen: SocketAddr::new(server::listen(config), port),
        advertise: identity.advertise,
        join: join.retry_join.iter().chain(&join.start_join).cloned().collect(),
        port: if port == 0 { limits::GOSSIP_PORT } else { port },
        interval: join.retry_interval,
        max_attempts: join.retry_max,
        reconnect: join.reconnect,
        known: config.data_dir.as_ref().map(|dir| dir.join(crate::fork::LAN_MEMBERS)),
        rejoin: join.rejoin_after_leave,
        from: join.from.clone(),
        coordinates: config.coordinates,
    };
    Gossip::start_with(world, identity, rpc_identity, keyring, settings, config.gossip_lan).await.map(Some)
}

/// Checks the services, checks, watches and ports of a configuration.
///
/// # Errors
/// [`Error::Operator`] with the mistake.
pub fn check(config: &Config) -> Result<()> {
    defined(config, Certificates::default()).validate(&config.node_name, config.mesh.sidecar_ports.clone())?;
    config.check_ports()?;
    watches::read(&config.watches).map(drop)
}

/// The services and checks of the configuration.
fn defined(config: &Config, certificates: Certificates) -> ConfiguredDefinitions {
    ConfiguredDefinitions {
        rules: config.check_rules,
        services: config.services.clone(),
        checks: config.checks.clone(),
        certificates,
    }
}

/// Access control as configured.
fn access_control(config: &Config) -> AccessControl {
    let acl = &config.acl;
    let mut access = match acl.enabled {
        true => AccessControl::new(acl.default_policy, acl.key_lists, &config.datacenter)
            .secondary_to(config.other_primary.clone()),
        false => AccessControl::off(&config.datacenter),
    };
    access.key_lists = acl.key_lists;
    access.async_cache = config.async_token_cache;
    access
}

/// An event that the program around the node must handle.
pub enum Event {
    /// The node has failed and must stop.
    Failed(Error),
    /// A client has a request for the program.
    Asked(Ask),
}

impl Node {
    pub fn node_id(&self) -> Uuid {
        self.context.identity.id
    }

    /// The addresses for HTTP.
    pub fn http_addrs(&self) -> &[SocketAddr] {
        self.addrs("http")
    }

    /// The addresses for HTTPS.
    pub fn https_addrs(&self) -> &[SocketAddr] {
        self.addrs("https")
    }

    /// The addresses for DNS.
    pub fn dns_addrs(&self) -> &[SocketAddr] {
        self.addrs("dns")
    }

    /// The addresses for xDS without TLS.
    pub fn grpc_addrs(&self) -> &[SocketAddr] {
        self.addrs("grpc")
    }

    /// The addresses for xDS with TLS.
    pub fn grpc_tls_addrs(&self) -> &[SocketAddr] {
        self.addrs("grpc_tls")
    }

    /// The addresses for ZooKeeper's protocol.
    pub fn zookeeper_addrs(&self) -> &[SocketAddr] {
        self.addrs("zookeeper")
    }

    /// The addresses for etcd's API.
    pub fn etcd_addrs(&self) -> &[SocketAddr] {
        self.addrs("etcd")
    }

    fn addrs(&self, port: &str) -> &[SocketAddr] {
        self.protocols.iter().map(|protocol| protocol.addrs(port)).find(|addrs| !addrs.is_empty()).unwrap_or_default()
    }

    /// The address for other nodes. `None` if its port is off.
    pub fn rpc_addr(&self) -> Option<SocketAddr> {
        self.server.as_ref().and_then(RunningServer::addr)
    }

    /// The address for gossip. `None` if its port is off.
    pub fn gossip_addr(&self) -> Option<SocketAddr> {
        self.gossip.as_ref().map(Gossip::address)
    }

    /// The address for other datacenters. `None` until its port is open.
    pub fn wan_addr(&self) -> Option<SocketAddr> {
        Some(self.wan.as_ref()?.pool()?.address())
    }

    /// Whether the node has not yet tried the addresses that it is to join.
    #[doc(hidden)]
    pub fn is_joining(&self) -> bool {
        self.gossip.as_ref().is_some_and(Gossip::is_joining)
    }

    /// Whether this client agent waits for its first certificate.
    #[doc(hidden)]
    pub fn is_enrolling(&self) -> bool {
        self.server.is_none() && self.auto_encrypt.is_some() && !self.protection.issued.exists()
    }

    /// The store. `None` on a client agent.
    pub fn store(&self) -> Option<&Store> {
        self.server.as_ref().map(|server| &server.store)
    }

    /// Waits for the next event.
    pub async fn next(&mut self) -> Event {
        let failed = async {
            match &self.server {
                Some(server) => server.raft.failed().await,
                None => std::future::pending().await,
            }
        };
        let gave_up = async {
            match &self.gossip {
                Some(gossip) => gossip.gave_up().await,
                None => std::future::pending().await,
            }
        };
        let gave_up_wan = async {
            match &self.wan {
                Some(wan) => wan.gave_up().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            error = failed => Event::Failed(error),
            error = gave_up_wan => Event::Failed(error),
            error = gave_up => Event::Failed(error),
            Some(request) = self.requests.recv() => Event::Asked(request),
        }
    }

    /// Waits until the node fails, and returns the reason. Other events are ignored.
    pub async fn stopped(&mut self) -> Error {
        loop {
            if let Event::Failed(error) = self.next().await {
                return error;
            }
        }
    }

    /// Applies what can change while the node runs: services, checks, watches, certificates, tokens, and DNS.
    ///
    /// # Errors
    /// [`Error::Operator`] with the mistake. Then nothing has changed.
    pub async fn reload(&self, config: &Config) -> Result<()> {
        // Read and check everything first, so that a mistake changes nothing.
        let watches = watches::read(&config.watches)?;
        let mut current = self.config.lock().await;
        let certificates = self.protection.read(config).await?;
        let defined = defined(config, self.protection.for_checks(config).await?);
        let mut reloads = Vec::new();
        for protocol in &self.protocols {
            reloads.push(protocol.prepare_reload(config).await?);
        }
        // The agent can still refuse its definitions, so it is the first to change.
        self.agent.reload(defined).await.map_err(|refused| Error::Operator(refused.text().into()))?;
        self.protection.renew(certificates)?;
        reloads.into_iter().try_for_each(|reload| reload())?;
        self.context.tokens.configure(config.acl.tokens.clone());
        self.watches.run(watches);
        current.clone_from(config);
        Ok(())
    }

    /// Leaves the cluster for good. A server gives up its vote, so the others need a smaller majority. The services of
    /// the node are removed from the catalog. Call [`Node::shutdown`] afterwards.
    ///
    /// # Errors
    /// Those of [`Raft::leave`](crate::raft::Raft::leave).
    pub async fn leave(&self) -> Result<()> {
        let left = match &self.server {
            Some(server) => server.raft.leave().await,
            None => Ok(()),
        };
        if left.is_ok() {
            // Stop the agent first, or it would register its services again when the leader removes them.
            self.agent.shutdown().await;
            let pools: Vec<Gossip> =
                self.gossip.clone().into_iter().chain(self.wan.as_ref().and_then(Wan::pool)).collect();
            join_all(pools.iter().map(Gossip::leave)).await;
        }
        left
    }

    /// Hands over the leadership, stops accepting requests, finishes the open ones, and stops.
    pub async fn shutdown(self) {
        drop((self.watches, self.exec, self.auto_encrypt, self.renewal, self.successor, self.backups));
        drop((self.monitor, self.backstop));
        // The agent stops and the leader steps down while clients are still served. Their requests go to the next
        // leader.
        self.agent.shutdown().await;
        if let Some(server) = &self.server {
            server.raft.step_down().await;
        }
        // Tell the protocols to stop, and wait for their open requests. DNS serves on until the others have finished.
        drop(self.stop);
        let (last, first): (Vec<_>, Vec<_>) = self.protocols.into_iter().partition(|protocol| protocol.stops_last());
        for protocols in [first, last] {
            join_all(protocols.into_iter().map(ProtocolServer::shutdown)).await;
        }
        // A client agent stores how far it has seen the cluster's history, to notice a rollback after its restart.
        if let DataBackend::Client(forwarder) = &self.context.backend {
            forwarder.store_point().await;
        }
        if let Some(server) = self.server {
            server.shutdown().await;
        }
        if let Some(wan) = self.wan {
            wan.shutdown().await;
        }
        if let Some(gossip) = self.gossip {
            gossip.shutdown().await;
        }
    }

    /// The node's register, for the problems of the program around it.
    #[doc(hidden)]
    pub fn problems(&self) -> crate::world::Problems {
        self.context.world.problems()
    }
}

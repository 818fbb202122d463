//! A running node: starts a server or a client agent on a [`World`], and connects its modules.
//!
//! The command line starts it on the real world, and the simulator on its own. This module makes no decisions that a
//! lower layer could make.
//!
//! Start with [`start`].

mod anti_entropy;
mod consul;
mod data;
mod enrollment;
mod mesh;
mod protection;
mod recovery;
mod server;
mod service;
mod settings;
mod wan;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, OptionFuture, join_all};
use tokio::sync::{mpsc, watch};
use uuid::Uuid;

use crate::acl::Access;
use crate::acl::AccessControl;
use crate::agent::exec::{self, Exec};
use crate::agent::tokens::Tokens;
use crate::agent::watches::{self, Watches};
use crate::agent::{Agent, Defined, SyncService};
use crate::config::Config;
use crate::dns;
use crate::error::{Error, Result};
use crate::etcd;
use crate::forward::{Data, Forwarder};
use crate::gossip::{self, Gossip, Keyring};
use crate::http::ui::Ui;
use crate::http::{self, Federation, HttpConfig, Served};
use crate::identity::{Identity, VERSION};
use crate::leader::Nodes;
use crate::limits;
use crate::meter::Meter;
use crate::raft::{Cluster, Member};
use crate::replication::Replication;
use crate::rpc;
use crate::state::catalog;
use crate::storage::checkpoint::{CheckpointStore, FjallCheckpoint, MemoryCheckpoint};
use crate::store::Store;
use crate::telemetry::audit::Audit;
use crate::telemetry::metrics;
use crate::tls::Certificates;
use crate::wan::Wan;
use crate::world::{Lock, MemoryDisk, Pool, Task, World};

use enrollment::Enrollment;
use protection::Protection;
use server::Server;

pub use crate::http::Ask;
pub(crate) use recovery::Offline;

/// Opens the checkpoint store in a directory. A [`World`] cannot do this, because fjall opens files and starts threads
/// itself.
pub type OpenCheckpoint =
    Box<dyn FnOnce(World, PathBuf) -> BoxFuture<'static, Result<Arc<dyn CheckpointStore>>> + Send>;

/// A running node.
pub struct Node {
    id: Uuid,
    /// `None` on a client agent.
    server: Option<Server>,
    /// `None` if the node does not gossip.
    gossip: Option<Gossip>,
    /// `None` on a client agent.
    wan: Option<Wan>,
    agent: Agent,
    tokens: Arc<Tokens>,
    http: http::Server,
    dns: dns::Server,
    /// `None` on a client agent.
    etcd: Option<etcd::Server>,
    watches: Watches,
    protection: Protection,
    /// `None` if remote commands are off.
    exec: Option<Exec>,
    /// The task of `auto_encrypt`.
    enrollment: Option<Stopping>,
    _mesh: Option<Stopping>,
    _settings: Option<Stopping>,
    /// The task of scheduled backups.
    backups: Option<Stopping>,
    /// Requests of clients for the program around the node.
    asks: mpsc::Receiver<Ask>,
    /// Held until the node has stopped, so that no other process uses the directory.
    _lock: Box<dyn Lock>,
}

/// A task that stops when it is dropped.
struct Stopping(Task<()>);

impl Drop for Stopping {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Starts a node with its data in `config.data_dir`, or in memory with `-dev`.
///
/// # Errors
/// [`Error::Operator`] with the cure, for example if another process uses the directory or a port.
pub fn start(world: World, config: Config) -> BoxFuture<'static, Result<Node>> {
    let open: OpenCheckpoint = if config.data_dir.is_some() {
        Box::new(|world, dir| {
            Box::pin(
                async move { Ok(Arc::new(FjallCheckpoint::open(&world, &dir).await?) as Arc<dyn CheckpointStore>) },
            )
        })
    } else {
        Box::new(|_, _| Box::pin(async { Ok(Arc::new(MemoryCheckpoint::default()) as Arc<dyn CheckpointStore>) }))
    };
    start_with(world, config, open)
}

/// Like [`start`], with another checkpoint store. The future is boxed, because an `async fn` is compiled again in every
/// crate that awaits it, and this one reaches the whole program.
///
/// # Errors
/// Those of [`start`].
pub fn start_with(world: World, config: Config, open_checkpoint: OpenCheckpoint) -> BoxFuture<'static, Result<Node>> {
    Box::pin(launch(world, config, open_checkpoint))
}

async fn launch(mut world: World, mut config: Config, open_checkpoint: OpenCheckpoint) -> Result<Node> {
    // Reports mistakes in watches before anything is started.
    watches::read(&config.watches)?;
    // With the disk of the machine, even if the node's data is in memory.
    let machine = world.clone();
    let ui = config.ui.clone().map(|ui| Ui::new(&ui.content_path, ui.dir, machine.disk.clone()));
    let audit = match config.audit.clone() {
        Some(log) => Some(Audit::start(&world, log).await?),
        None => None,
    };
    if config.data_dir.is_none() {
        world.disk = Arc::new(MemoryDisk::default());
    }
    let dir = config.data_dir.clone().unwrap_or_default();
    let interfaces = world.net.interfaces().map_err(|e| Error::io("cannot list this machine's addresses", &e))?;
    let advertise = config.advertise_addr(&interfaces)?;
    let own = |config: &Config, id, server_port| Identity {
        id,
        name: config.node_name.clone(),
        datacenter: config.datacenter.clone(),
        server: config.server,
        advertise,
        server_port,
        version: VERSION,
    };
    let workers = pool(&world, &config, Pool::Workers)?;
    if !config.server {
        if config.ports.serf_lan.is_none() {
            return Err(Error::Operator(
                "a client agent finds its servers by gossip: leave its port on (ports.serf_lan, -serf-lan-port)".into(),
            ));
        }
        let (id, lock) = data::open_client(&world, &dir, &config).await?;
        let (identity, known_as) = (own(&config, id, 0), rpc::Identity::new(id));
        let (protection, keyring) = Protection::begin((&world, &machine), &config, &dir, &known_as.guard).await?;
        let gossip = gossip(&world, &config, &identity, (&known_as, keyring)).await?;
        let gossip = gossip.ok_or_else(|| Error::Bug("the port for gossip is on".into()))?;
        let carrier = Forwarder::new(&workers, &known_as, &identity.name, &gossip);
        let others = (None, Some(gossip), None);
        let data = Data::Elsewhere(carrier);
        let parts = (ui, audit, protection);
        return on(&world, workers, move |world, opened| async move {
            edges(&world, &config, identity, data, others, parts, (lock, opened)).await
        })
        .await;
    }
    let mut data = data::open(&world, &dir, &config).await?;
    let address = SocketAddr::new(advertise, config.ports.server.unwrap_or(0)).to_string();
    let member = Member { name: config.node_name.clone(), address };
    let open_checkpoint = Box::pin(recovery::apply(&world, &config, &dir, member, &mut data, open_checkpoint)).await?;
    recovery::rejoin(&world, &mut config, &dir, &data).await?;
    let data::Data { id, wal, copied, lock } = data;
    let cluster = Cluster::open(&world, &dir, id).await?.supporting(config.supported_version);
    let guard = &cluster.identity().guard;
    let (protection, keyring) = Protection::begin((&world, &machine), &config, &dir, guard).await?;
    let bound = server::bind(&world, &workers, &config, cluster).await?;
    let identity = own(&config, id, bound.port());
    let gossip = gossip(&world, &config, &identity, (bound.cluster.identity(), keyring.clone())).await?;
    let in_wan = rpc::Identity { guard: protection.wan.clone(), ..bound.cluster.identity().clone() };
    gossip.iter().for_each(|gossip| bound.set_gossip_port(gossip.address().port()));
    let nodes = gossip.as_ref().map(|gossip| Nodes { members: gossip.follow(), dismissals: gossip.dismissals() });
    let data = (&*dir, wal, copied);
    let server = Box::pin(bound.start(&world, &config, &identity, nodes, data, open_checkpoint)).await?;
    let data = Data::Here(server.store.clone());
    let wan = wan::start(&config, &identity, &server, (in_wan, keyring, gossip.clone())).await?;
    let (others, parts) = ((Some(server), gossip, Some(wan)), (ui, audit, protection));
    on(&world, workers, move |world, opened| async move {
        edges(&world, &config, identity, data, others, parts, (lock, opened)).await
    })
    .await
}

/// How many threads serve clients. One processor is left for raft and gossip.
fn worker_threads(world: &World, config: &Config) -> usize {
    let most = if config.server { limits::SERVER_WORKERS } else { limits::CLIENT_WORKERS };
    config.worker_threads.unwrap_or_else(|| world.spawn.processors().saturating_sub(1).clamp(1, most))
}

fn pool(world: &World, config: &Config, pool: Pool) -> Result<World> {
    let started = world.pool(pool, worker_threads(world, config));
    started.map_err(|error| Error::io("cannot start the threads of performance.worker_threads", &error))
}

/// Starts the node on the workers, so that its sockets belong to them. HTTP is served once the caller has the node, so
/// a client that gets an answer can also stop it in order.
async fn on<F>(world: &World, workers: World, start: impl FnOnce(World, watch::Receiver<()>) -> F) -> Result<Node>
where
    F: Future<Output = Result<Node>> + Send + 'static,
{
    let (open, opened) = watch::channel(());
    let started = workers.run(Box::pin(start(workers.clone(), opened))).await;
    world.spawn(async move { drop(open) });
    started.map_err(|lost| Error::Bug(format!("starting: {lost}")))?
}

/// Starts the parts that serve clients: the agent, HTTP and DNS.
async fn edges(
    world: &World,
    config: &Config,
    identity: Identity,
    data: Data,
    (server, gossip, wan): (Option<Server>, Option<Gossip>, Option<Wan>),
    (ui, audit, protection): (Option<Ui>, Option<Audit>, Protection),
    (lock, opened): (Box<dyn Lock>, watch::Receiver<()>),
) -> Result<Node> {
    let Identity { id, name, datacenter, advertise, version, .. } = &identity;
    let mut node = catalog::Node::with_agent(*id, name, datacenter, *advertise, Some(version));
    node.meta.extend(config.node_meta.clone());
    node.tagged_addresses
        .extend(config.wan.advertise.iter().map(|(tag, address)| ((*tag).into(), address.to_string())));
    let files = config.data_dir.as_ref().map(|dir| dir.join("agent"));
    let defined = defined(config, protection.for_checks(config).await?);
    let file =
        config.data_dir.as_ref().filter(|_| config.acl.persist).map(|dir| dir.join(crate::agent::tokens::TOKENS));
    let tokens = Tokens::open(world, config.acl.tokens.clone(), file).await?;
    let (servers, sync_started) = anti_entropy::connect(config, &data);
    let agent = Agent::start_with(
        world,
        servers,
        tokens.clone(),
        (node, identity.server),
        gossip.clone(),
        files,
        (defined, config.mesh.sidecar_ports.clone()),
    )
    .await?;
    let (ask, asks) = mpsc::channel(1);
    let answered = Arc::<Meter>::default();
    let (names, settings) = (config.dns_addrs(), config.dns.clone());
    let access = Arc::new(access_control(config));
    let following =
        server.as_ref().map(|server| self::settings::follow(&server.store, &access, server::founded(config, world)));
    let following = following.map(|task| Stopping(world.spawn(task)));
    let rights = (access.clone(), tokens.clone());
    let replication = server.as_ref().zip(wan.clone());
    let replication =
        replication.map(|(server, wan)| Replication::start(server.store.clone(), wan, &access, tokens.clone(), config));
    let (translate, primary) = (config.wan.translate, config.other_primary.clone());
    let (source, settings) = ((data.clone(), wan.clone()), (settings, translate));
    let dns = dns::serve_federated(world, &identity, source, rights, &names, settings, answered.clone()).await?;
    dns.configure_cache(config.dns_cache);
    let enrollment = match (&data, &server, config.auto_encrypt.clone().zip(gossip.clone())) {
        (Data::Elsewhere(forwarder), _, Some((settings, gossip))) => {
            let (world, node, issued) = (world.clone(), identity.name.clone(), protection.issued.clone());
            let file = config.data_dir.clone().unwrap_or_default().join(enrollment::CERTIFICATE);
            let (tokens, forwarder) = (tokens.clone(), forwarder.clone());
            Some(Enrollment { world, node, settings, file, tokens, gossip, forwarder, issued }.run().boxed())
        }
        (_, Some(server), _) if config.tls.keyed_clients => {
            let guard = server.service.guard.get_or_init(|| protection.issued.guard.clone());
            Some(enrollment::admit_agents(server.store.clone(), guard.clone()).boxed())
        }
        _ => None,
    };
    let enrollment = enrollment.map(|task| Stopping(world.spawn(task)));
    let mut settings = config.mesh.clone();
    // A secondary datacenter gets its entries from the primary one.
    settings.bootstrap.retain(|_| config.other_primary.is_none());
    let mesh = server.as_ref().filter(|_| settings.authority.is_some() || !settings.bootstrap.is_empty());
    let mesh = mesh.map(|server| Stopping(world.spawn(mesh::bootstrap(server.store.clone(), settings))));
    let id = identity.id;
    let served = Served {
        world: world.clone(),
        identity,
        data,
        gossip: gossip.clone(),
        agent: agent.clone(),
        access: access.clone(),
        tokens: tokens.clone(),
        asks: ask,
        dns: answered,
        audit: audit.clone(),
    };
    let secure = protection.https(config.https_addrs());
    let federation = Federation { wan: wan.clone(), replication, translate, primary };
    let background = config.server.then(|| pool(world, config, Pool::Background)).transpose()?;
    let options = http::Options {
        sockets: config.sockets.clone(),
        allowed_hosts: config.allowed_hosts.clone(),
        telemetry: config.telemetry.clone(),
        dns_addrs: dns.addrs().into(),
        enable_debug: config.enable_debug,
        ceded_files: if config.etcd.is_some() { crate::limits::ETCD_FILES } else { 0 },
        mesh: config.mesh.clone(),
        opened: Some(opened.clone()),
        background: background.map(|background| (background, worker_threads(world, config))),
    };
    let (http, carried) =
        http::serve_federated(served, HttpConfig { ui, secure, ..http_config(config) }, federation, options).await?;
    http.report_expiry(protection.expiry());
    let backups = server.as_ref().zip(config.backup.clone());
    let backups = backups.map(|(server, schedule)| crate::backup::start(world, server.store.clone(), schedule));
    let backups = backups.transpose()?.map(|(backups, task)| {
        http.report(move || backups.metrics());
        Stopping(world.spawn(task))
    });
    let mut etcd = None;
    if let Some(server) = &server {
        let (store, budgets) = (carried.store()?, carried.budgets()?);
        let node = etcd::Node { store, budgets, tokens: tokens.clone(), audit: audit.clone(), opened };
        let started = Box::pin(etcd::start(world, node, config, protection.for_etcd(config).await?)).await?;
        http.report(started.metrics());
        // Weak, so that the checkpoint closes with its server.
        let checkpoint = Arc::downgrade(&server.checkpoint);
        http.report(move || Vec::from_iter(checkpoint.upgrade().map(|store| metrics::server::checkpoint(&*store))));
        etcd = Some(started);
        let sync = Arc::new(SyncService::new(carried.store()?, audit, config));
        sync_started.send_replace(Some(sync.clone()));
        server.open(access, carried, sync);
    }
    let (inside, own) = http.in_process(world);
    let watches = Watches::through(world, &inside, own.clone());
    watches.run(watches::read(&config.watches)?);
    let exec = config.remote_exec.then(|| exec::serve(&inside, &config.node_name, own, tokens.clone(), agent.events()));
    Ok(Node {
        id,
        server,
        gossip,
        wan,
        agent,
        tokens,
        http,
        dns,
        etcd,
        watches,
        protection,
        exec,
        enrollment,
        _mesh: mesh,
        _settings: following,
        backups,
        asks,
        _lock: lock,
    })
}

/// Starts gossip, unless its port is off.
async fn gossip(
    world: &World,
    config: &Config,
    identity: &Identity,
    (known_as, keyring): (&rpc::Identity, Keyring),
) -> Result<Option<Gossip>> {
    let Some(port) = config.ports.serf_lan else { return Ok(None) };
    let join = &config.join;
    let settings = gossip::Settings {
        listen: SocketAddr::new(server::listen(config), port),
        advertise: identity.advertise,
        join: join.retry_join.iter().chain(&join.start_join).cloned().collect(),
        port: if port == 0 { limits::GOSSIP_PORT } else { port },
        interval: join.retry_interval,
        most: join.retry_max,
        reconnect: join.reconnect,
        known: config.data_dir.as_ref().map(|dir| dir.join("gossip")),
        rejoin: join.rejoin_after_leave,
        from: join.from.clone(),
        coordinates: config.coordinates,
    };
    Gossip::start_with(world, identity, known_as, keyring, settings, config.gossip_lan).await.map(Some)
}

/// Checks the services, checks, watches and ports of a configuration.
///
/// # Errors
/// [`Error::Operator`] with the mistake.
pub fn check(config: &Config) -> Result<()> {
    defined(config, Certificates::default()).check_with(&config.node_name, config.mesh.sidecar_ports.clone())?;
    config.check_ports()?;
    watches::read(&config.watches).map(drop)
}

/// The services and checks of the configuration.
fn defined(config: &Config, certificates: Certificates) -> Defined {
    Defined {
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
        false => AccessControl::off_in(&config.datacenter),
    };
    access.key_lists = acl.key_lists;
    access.async_cache = config.async_token_cache;
    access
}

fn http_config(config: &Config) -> HttpConfig {
    let mut headers = config.http.headers.clone();
    if config.wan.translate {
        headers.insert("x-consul-translate-addresses", ::http::HeaderValue::from_static("true"));
    }
    HttpConfig {
        listen: config.http_addrs(),
        handshake: config.limits.https_handshake_timeout,
        max_value: config.limits.kv_max_value_size,
        max_body: config.limits.txn_max_req_len,
        connections_per_client: config.limits.http_max_conns_per_client,
        sessions_per_client: config.limits.sessions_per_client,
        discovery_max_stale: config.discovery_max_stale,
        pretty: config.pretty_json,
        data_dir: config.data_dir.clone().unwrap_or_else(|| "/".into()),
        closed: config.http.closed.clone(),
        cached: config.http.cached,
        writers: config.http.writers.clone(),
        rates: http::Rates {
            read: config.limits.requests.read,
            write: config.limits.requests.write,
            permissive: config.limits.requests.permissive,
        },
        headers,
        default_acl_policy: if config.acl.enabled && config.acl.default_policy == Access::Deny {
            "deny"
        } else {
            "allow"
        },
        tokens: (config.acl.token_ttl, config.acl.down_policy),
        domain: config.dns.domain.clone(),
        dns_port: config.ports.dns,
        coordinates: config.coordinates,
        ..HttpConfig::default()
    }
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
        self.id
    }

    /// The addresses for HTTP.
    pub fn http_addrs(&self) -> &[SocketAddr] {
        self.http.addrs()
    }

    /// The addresses for HTTPS.
    pub fn https_addrs(&self) -> &[SocketAddr] {
        self.http.secure_addrs()
    }

    /// The addresses for DNS.
    pub fn dns_addrs(&self) -> &[SocketAddr] {
        self.dns.addrs()
    }

    /// The addresses for etcd's API.
    pub fn etcd_addrs(&self) -> &[SocketAddr] {
        self.etcd.as_ref().map_or(&[], etcd::Server::addrs)
    }

    /// The address for other nodes. `None` if its port is off.
    pub fn rpc_addr(&self) -> Option<SocketAddr> {
        self.server.as_ref().and_then(Server::addr)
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
    pub(crate) fn is_joining(&self) -> bool {
        self.gossip.as_ref().is_some_and(Gossip::is_joining)
    }

    /// Whether this client agent waits for its first certificate.
    pub(crate) fn is_enrolling(&self) -> bool {
        self.server.is_none() && self.enrollment.is_some() && !self.protection.issued.exists()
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
            Some(ask) = self.asks.recv() => Event::Asked(ask),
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
        let watches = watches::read(&config.watches)?;
        let certificates = self.protection.read(config).await?;
        let defined = defined(config, self.protection.for_checks(config).await?);
        let for_etcd = self.protection.for_etcd(config).await?;
        self.dns.configure(config.dns.clone())?;
        self.dns.configure_cache(config.dns_cache);
        self.http.rename(&config.dns.domain);
        self.agent.reload(defined).await.map_err(|refused| Error::Operator(refused.text().into()))?;
        self.protection.renew(certificates)?;
        self.etcd.iter().try_for_each(|etcd| etcd.reload(config, for_etcd.clone()))?;
        self.tokens.configure(config.acl.tokens.clone());
        self.watches.run(watches);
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
            let pools: Vec<Gossip> =
                self.gossip.clone().into_iter().chain(self.wan.as_ref().and_then(Wan::pool)).collect();
            join_all(pools.iter().map(Gossip::leave)).await;
        }
        left
    }

    /// Hands over the leadership, stops accepting requests, finishes the open ones, and stops.
    pub async fn shutdown(self) {
        drop((self.watches, self.exec, self.enrollment, self.backups));
        // This comes first, while clients are still served. Their requests go to the next leader.
        self.agent.shutdown().await;
        if let Some(server) = &self.server {
            server.raft.step_down().await;
        }
        tokio::join!(self.http.shutdown(), OptionFuture::from(self.etcd.map(etcd::Server::shutdown)));
        self.dns.shutdown().await;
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
}

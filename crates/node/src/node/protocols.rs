//! Starts the parts of a node that serve clients: first what they share, then the agent, then the protocols.

use std::path::PathBuf;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join};
use tokio::sync::{mpsc, watch};

use super::auto_encrypt::{self, AutoEncryptClient};
use super::certificate_files::CertificateFiles;
use super::monitor::ProblemMonitor;
use super::protection::NodeSecurity;
use super::server::{self, RunningServer};
use super::service::AgentRequestHandlers;
use super::unsafe_settings::ExposedPort;
use super::{Node, TaskStopper, access_control, defined, details, mesh, pool, settings, worker_threads};
use crate::acl::AccessControl;
use crate::agent::watches::{self, AgentWatches};
use crate::agent::{self, Agent, CatalogClient, RemoteCatalog, SyncService, exec};
use crate::config::Config;
use crate::context::{self, DataBackend, ProtocolContext};
use crate::enrollment::HostEnrollment;
use crate::error::Result;
use crate::forward::DataLocation;
use crate::gossip::Gossip;
use crate::http::ui::UiAssets;
use crate::identity::LocalNodeInfo;
use crate::meter::LatencyMeter;
use crate::replication::WanReplication;
use crate::serve::{PortPlanner, ProtocolServer};
use crate::state::catalog;
use crate::store::Store;
use crate::telemetry::audit::AuditLogger;
use crate::telemetry::metrics;
use crate::tokens::{AgentTokenStore, TOKENS};
use crate::wan::Wan;
use crate::world::{Lock, Pool, World};
use crate::{backup, dns, etcd, fork, http, limits, xds, zookeeper};

/// A node that takes part in its cluster, and serves no client yet.
pub(super) struct JoinedNode {
    /// With the disk of the machine, even if the node's data is in memory.
    pub machine: World,
    pub identity: LocalNodeInfo,
    pub data: DataLocation,
    pub server: Option<RunningServer>,
    pub gossip: Option<Gossip>,
    pub wan: Option<Wan>,
    pub ui: Option<UiAssets>,
    pub audit: Option<AuditLogger>,
    pub protection: NodeSecurity,
    pub host: Option<Box<HostEnrollment>>,
    pub lock: Box<dyn Lock>,
}

/// Starts everything that serves clients, and returns the running node.
/// No connection is accepted until the sender of `opened` is dropped.
pub(super) async fn start(
    world: World,
    config: Config,
    joined: JoinedNode,
    opened: watch::Receiver<()>,
) -> Result<Node> {
    let JoinedNode { machine, identity, data, server, gossip, wan, ui, audit, protection, mut host, lock } = joined;
    let hosts = host.as_ref().map(|host| host.hosts());
    let (world, config) = (&world, &config);
    let store = server.as_ref().map(|server| &server.store);

    // Load the agent's tokens. An enrolled server also commits what it has prepared, and begins to enroll others.
    let tokens = AgentTokenStore::open(world, config.acl.tokens.clone(), token_file(config)).await?;
    if let Some(host) = &mut host {
        if host.is_in_place() {
            tokens.prefer_own();
        }
        tokens.set_issued(&host.agent_token());
        if let (Some(server), Some(gossip), Some(wan)) = (&server, &gossip, &wan) {
            Box::pin(host.commit_init(&server.store)).await?;
            Box::pin(host.commit_bootstrap(&server.store)).await?;
            host.start_server(config, &server.store, (gossip, wan, &protection.keyring));
        }
    }

    // Start what all protocols share: access control, replication, and the context of requests.
    let access = Arc::new(access_control(config));
    let _settings = store.map(|store| follow_settings(world, config, store, &access, &tokens));
    let replication = match (store, wan.clone()) {
        (Some(store), Some(wan)) => Some(WanReplication::start(store.clone(), wan, &access, tokens.clone(), config)),
        _ => None,
    };
    let (context, stop) = ProtocolContext::start(context::ContextSetup {
        world: world.clone(),
        machine,
        identity,
        data,
        wan: wan.clone(),
        access,
        tokens,
        audit,
        data_dir: config.data_dir.clone(),
        token_ttl: config.acl.token_ttl,
        down_policy: config.acl.down_policy,
    })
    .await;

    // Start the agent and the background tasks.
    let (servers, sync): (Arc<dyn CatalogClient>, _) = match &context.backend {
        DataBackend::Client(forwarder) => (Arc::new(RemoteCatalog::new(forwarder.clone())), None),
        DataBackend::Server(store) => {
            // The agent of a server is authorized and audited like all others.
            let sync = Arc::new(SyncService::new(context.clone(), store.clone(), config));
            (sync.clone(), Some((store.clone(), sync)))
        }
    };
    let agent = start_agent(&context, config, &protection, servers, gossip.clone()).await?;
    let auto_encrypt = auto_encrypt_task(&context, config, &protection, server.as_ref(), gossip.clone())
        .map(|task| spawn(world, task));
    let _mesh = store.and_then(|store| mesh::task(store, config)).map(|task| spawn(world, task));
    let (scheduled, backups) = schedule_backups(&context, config)?.unzip();
    let details = details::source(config, &protection, context.backend.store().cloned(), scheduled);
    if let Some(gossip) = &gossip {
        gossip.share_details(&details);
    }
    register_metrics(&context, &protection, server.as_ref());

    // Open the ports of the protocols.
    let ports = &mut PortPlanner::new(context.clone(), limits::HTTP_FILES + limits::DNS_FILES, Some(opened));
    let dns_latency = Arc::<LatencyMeter>::default();
    let dns = dns::start(ports, dns::DnsServerSetup::of(config, wan.clone(), dns_latency.clone())).await?;
    let dns_addrs = dns.addrs("dns").into();
    let mut protocols: Vec<Box<dyn ProtocolServer>> = vec![Box::new(dns)];
    protocols.extend(Box::pin(etcd::start(ports, config)).await?);
    protocols.extend(Box::pin(zookeeper::start(ports, config, worker_threads(world, config))).await?);
    let xds_port = xds::reserve(ports, config);
    // The HTTP API comes last, because it takes the open files that are left. The node itself is one of its clients.
    let (request_sender, requests) = mpsc::channel(1);
    let background = if config.server { Some(pool(world, config, Pool::Background)?) } else { None };
    let parts = http::NodeParts {
        agent: agent.clone(),
        gossip: gossip.clone(),
        wan: wan.clone(),
        replication,
        original: host.as_deref().zip(store).map(|(host, store)| host.original_check(store)),
        requests: request_sender,
        dns: dns_latency,
        details: Some(details),
        background: background.map(|pool| (pool, worker_threads(world, config))),
    };
    let secure = protection.https(config.https_addrs());
    let bind_addr = Some(super::server::listen(config));
    let http_settings = http::HttpSettings { ui, secure, dns_addrs, bind_addr, ..http::HttpSettings::of(config) };
    let http = http::start(ports, parts, http_settings).await?;

    // With HTTP running, a server can take the requests of client agents, and `-init` can finish.
    if let Some(server) = &server
        && let Some((store, sync)) = sync
    {
        server.service.open(AgentRequestHandlers { context: context.clone(), store, http: http.forwarded(), sync });
        server.admit_by_memory(&context.budgets);
    }
    if let Some(host) = &mut host {
        Box::pin(host.finish_init(config, http.addrs("http"), http.addrs("https"))).await?;
    }

    // Start the tasks that call the hosts of a fork's original cluster, and that renew this host's credentials.
    let successor = match (store.cloned(), gossip.clone(), wan.clone()) {
        (Some(store), Some(gossip), Some(wan)) => {
            let inviter = host.as_deref().map(HostEnrollment::inviter);
            Some(spawn(world, fork::successor::run(store, gossip, wan, inviter).boxed()))
        }
        _ => None,
    };
    let renewal = host
        .zip(gossip.clone())
        .map(|(host, gossip)| spawn(world, host.run(gossip, protection.keyring.clone(), context.clone()).boxed()));

    // xDS, watches and remote commands use the HTTP API within the process.
    if let Some(port) = xds_port {
        protocols.push(Box::pin(xds::start(port, context.clone(), config, http.in_process_for_clients(world))).await);
    }
    let (local_client, server_end) = http.in_process(world);
    protocols.push(Box::new(http));
    let watches = AgentWatches::through(world, Some((local_client.clone(), server_end.clone())));
    watches.run(watches::read(&config.watches)?);
    let exec = if config.remote_exec {
        Some(exec::serve(&local_client, &config.node_name, server_end, context.tokens.clone(), agent.events()))
    } else {
        None
    };

    // One task looks for problems, and for changed certificate files.
    let monitor = ProblemMonitor {
        context: context.clone(),
        members: gossip.as_ref().map(Gossip::follow),
        wan: wan.as_ref().map(Wan::downgrade),
        ports: ports.connections.clone(),
        etcd: ExposedPort::of_etcd(config),
        data_dir: config.data_dir.clone(),
        hosts,
    };
    let files = CertificateFiles {
        context: context.clone(),
        protection: protection.clone(),
        agent: agent.clone(),
        acceptors: protocols.iter().filter_map(|protocol| protocol.tls()).collect(),
        config: Arc::new(config.clone().into()),
    };
    Ok(Node {
        config: files.config.clone(),
        monitor: spawn(world, join(monitor.run(), files.watch()).map(drop).boxed()),
        backstop: None,
        context,
        stop,
        server,
        gossip,
        wan,
        agent,
        protocols,
        watches,
        protection,
        exec,
        auto_encrypt,
        renewal,
        successor,
        _mesh,
        _settings,
        backups,
        requests,
        _lock: lock,
    })
}

fn spawn(world: &World, task: BoxFuture<'static, ()>) -> TaskStopper {
    TaskStopper(world.spawn(task))
}

/// The file with the agent's tokens. `None` if they are not persisted.
fn token_file(config: &Config) -> Option<PathBuf> {
    if !config.acl.persist {
        return None;
    }
    Some(config.data_dir.as_ref()?.join(TOKENS))
}

/// Starts the task with which a server follows the cluster's settings.
fn follow_settings(
    world: &World,
    config: &Config,
    store: &Store,
    access: &Arc<AccessControl>,
    tokens: &Arc<AgentTokenStore>,
) -> TaskStopper {
    let secondary_tokens = if config.other_primary.is_some() { Some(tokens.clone()) } else { None };
    spawn(world, settings::follow(store, access.clone(), server::initial_acl(config, world), secondary_tokens).boxed())
}

async fn start_agent(
    context: &ProtocolContext,
    config: &Config,
    protection: &NodeSecurity,
    servers: Arc<dyn CatalogClient>,
    gossip: Option<Gossip>,
) -> Result<Agent> {
    let LocalNodeInfo { id, name, datacenter, advertise, version, server, .. } = &context.identity;
    let mut node = catalog::Node::with_agent(*id, name, datacenter, *advertise, Some(version));
    node.meta.extend(config.node_meta.clone());
    node.tagged_addresses
        .extend(config.wan.advertise.iter().map(|(tag, address)| ((*tag).into(), address.to_string())));
    let setup = agent::AgentSetup {
        servers,
        tokens: context.tokens.clone(),
        node,
        server: *server,
        is_read_only: context.backend.store().is_some_and(|store| store.raft().is_read_only()),
        gossip,
        dir: config.data_dir.as_ref().map(|dir| dir.join("agent")),
        defined: defined(config, protection.for_checks(config).await?),
        sidecar_ports: config.mesh.sidecar_ports.clone(),
    };
    match &config.data_dir {
        Some(dir) if super::consul::has_run_in(&context.world, dir).await => {
            Agent::take_over(&context.world, setup).await
        }
        _ => Agent::open(&context.world, setup).await,
    }
}

/// The task of `auto_encrypt`: a client agent gets its certificates, and a server admits those that it has issued.
fn auto_encrypt_task(
    context: &ProtocolContext,
    config: &Config,
    protection: &NodeSecurity,
    server: Option<&RunningServer>,
    gossip: Option<Gossip>,
) -> Option<BoxFuture<'static, ()>> {
    match (&context.backend, server, config.auto_encrypt.clone().zip(gossip)) {
        (DataBackend::Client(forwarder), _, Some((settings, gossip))) => {
            let client = AutoEncryptClient {
                world: context.world.clone(),
                node: context.identity.name.clone(),
                settings,
                file: config.data_dir.clone().unwrap_or_default().join(auto_encrypt::CERTIFICATE),
                tokens: context.tokens.clone(),
                gossip,
                forwarder: forwarder.clone(),
                issued: protection.issued.clone(),
            };
            Some(client.run().boxed())
        }
        (_, Some(server), _) if config.tls.keyed_clients => {
            let authenticator = server.service.authenticator.get_or_init(|| protection.issued.authenticator.clone());
            Some(auto_encrypt::admit_agents(server.store.clone(), authenticator.clone()).boxed())
        }
        _ => None,
    }
}

fn schedule_backups(
    context: &ProtocolContext,
    config: &Config,
) -> Result<Option<(Arc<backup::BackupScheduler>, TaskStopper)>> {
    let Some((store, schedule)) = context.backend.store().zip(config.backup.clone()) else { return Ok(None) };
    let (backups, task) = backup::start(&context.world, store.clone(), schedule)?;
    let measured = backups.clone();
    context.metrics.register(move || measured.metrics());
    Ok(Some((backups, TaskStopper(context.world.spawn(task)))))
}

fn register_metrics(context: &ProtocolContext, protection: &NodeSecurity, server: Option<&RunningServer>) {
    let (monitor, clock) = (protection.expiry(), context.world.clock.clone());
    context.metrics.register(move || metrics::certificates::collect(&monitor.expiries(), clock.wall()));
    if let Some(server) = server {
        // Weak, so that the checkpoint closes with its server.
        let checkpoint = Arc::downgrade(&server.checkpoint);
        let collect = move || Vec::from_iter(checkpoint.upgrade().map(|store| metrics::server::checkpoint(&*store)));
        context.metrics.register(collect);
    }
}

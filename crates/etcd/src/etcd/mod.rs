//! etcd's v3 API, as gRPC and as its JSON gateway. It reads a request, calls the store, and writes etcd's response.
//!
//! It holds none of the cluster's data, and decides about no permission: [`EtcdStore`] does.
//!
//! Start with the table of calls in `router.rs`. `requests.rs` and `transport.rs` have what differs between gRPC and JSON.
//! The handlers are in one file for each service, such as `kv.rs`.

mod auth;
mod chunked;
pub mod client;
mod cluster;
mod delay;
mod election;
mod health;
mod json;
mod kv;
mod lease;
mod lock;
mod maintenance;
pub mod messages;
mod metrics;
mod range_stream;
mod requests;
pub mod router;
mod status;
mod transport;
mod upkeep;
mod watch;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use async_trait::async_trait;
use tokio::sync::{Semaphore, watch as channel};
use uuid::Uuid;

use self::messages::ResponseHeader;
use self::metrics::EtcdCounters;
use self::router::EtcdRouter;
use self::status::GrpcStatus;
use crate::acl::{AccessLevel, AclResource, Authorizer, Permission, TokenBearer};
use crate::budget::BudgetAccount;
use crate::budget::eviction::on_pressure;
use crate::config::{Config, Etcd};
use crate::context::{DataBackend, ProtocolContext};
use crate::error::Result;
use crate::opaque::Opaque;
use crate::secret::Secret;
use crate::serve::backups::TransferPermits;
use crate::serve::browser::HostCheck;
use crate::serve::{
    self, CertificateTokens, HttpAcceptor, ImplicitToken, ListenerTls, LoginThrottle, PasswordHasher, PortCapacity,
    PortPlanner, PreparedReload, ProtocolPort, ProtocolServer, certificates,
};
use crate::state::State;
use crate::store::authorized::DenialReporter;
use crate::store::etcd::EtcdStore;
use crate::store::etcd::writer::EtcdWriter;
use crate::store::{Caller, ConfirmWithLeader, Store};
use crate::world::{Instant, World};
use crate::{limits, tls};

/// Lease renewals in flight on all streams together. Beyond that, each stream renews one lease at a time, because reads
/// queue behind renewals on the link to the leader.
const ETCD_PIPELINED_RENEWALS: usize = 2_048;
/// A lagging server waits this long before it ends a new watch or lock call, because some clients retry without a
/// pause.
const ETCD_DIVERSION_PAUSE: Duration = Duration::from_millis(500);

/// The protocol in messages.
const NAME: &str = "etcd's API";

/// The port of one server. If it is off, this has no addresses.
struct EtcdServer {
    addrs: Vec<SocketAddr>,
    service: Opaque<EtcdService>,
    acceptor: Option<tls::Acceptor>,
    port: ProtocolPort,
}

/// What all calls share.
struct EtcdService {
    world: World,
    keys: EtcdStore,
    context: Arc<ProtocolContext>,
    certificate_tokens: CertificateTokens,
    logins: LoginThrottle,
    passwords: PasswordHasher,
    allowed_hosts: Vec<String>,
    /// Where clients reach this server. `None` if the port is off.
    url: Option<String>,
    /// Why streams must end, if they must.
    health: channel::Sender<ServingStatus>,
    counters: EtcdCounters,
    /// For the downloads of backups.
    downloads: TransferPermits,
    /// For the renewals that streams pipeline.
    renewals: Arc<Semaphore>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ServingStatus {
    Serving,
    Leaderless,
    Stopping,
}

/// One call of a client.
#[derive(Clone)]
struct EtcdCall {
    service: Opaque<EtcdService>,
    caller: Caller,
    /// `None` if the client has sent a token.
    implicit_token: Option<ImplicitToken>,
    account: BudgetAccount,
    /// The metadata `hasleader`: the client would rather ask another server than wait for a leader.
    requires_leader: bool,
    /// Whether it waits for changes of keys, which a server that lags does not see.
    awaits_changes: bool,
    /// From the metadata `grpc-timeout`.
    deadline: Option<Instant>,
}

/// Listens on `ports.etcd`, if it is on. `None` on a client agent.
///
/// # Errors
/// [`Operator`](crate::error::Error::Operator) if an address or a certificate cannot be used.
pub async fn start(ports: &mut PortPlanner, config: &Config) -> Result<Option<Box<dyn ProtocolServer>>> {
    let context = ports.context.clone();
    let (DataBackend::Server(store), world) = (&context.backend, &context.world) else { return Ok(None) };
    let acceptor = certificates::acceptor(&context, config.etcd.as_ref().and_then(|etcd| etcd.tls.as_ref())).await?;
    let mut listeners = Vec::new();
    for addr in config.etcd_addrs() {
        listeners.push(serve::listen(world, addr, NAME).await?);
    }
    let addrs = Vec::from_iter(listeners.iter().map(|(addr, _)| *addr));
    let max_operations = config.etcd.as_ref().map_or(limits::MAX_ETCD_OPERATIONS, |etcd| etcd.max_txn_ops);
    let service = Opaque::new(EtcdService {
        world: world.clone(),
        keys: EtcdStore::new(store.clone()).with_max_operations(max_operations),
        context: context.clone(),
        certificate_tokens: ArcSwap::from_pointee(certificate_tokens(config)),
        logins: LoginThrottle::new(world, NAME),
        passwords: PasswordHasher::new(world),
        allowed_hosts: config.allowed_hosts.clone(),
        url: config.etcd.as_ref().and_then(|etcd| advertised_url(etcd, &addrs, context.identity.advertise)),
        health: channel::Sender::new(ServingStatus::Serving),
        renewals: Arc::new(Semaphore::new(ETCD_PIPELINED_RENEWALS)),
        counters: EtcdCounters::default(),
        downloads: TransferPermits::new(limits::SNAPSHOT_DOWNLOADS),
    });
    let files = if config.etcd.is_some() { limits::ETCD_FILES } else { 0 };
    let port = ports.open(
        NAME,
        PortCapacity {
            port: "etcd",
            per_client_setting: None,
            connections: limits::HTTP_CONNECTIONS,
            per_client: limits::ETCD_CONNECTIONS_PER_CLIENT,
            files,
        },
    );
    let port = port.with_probes();
    let settings = config.etcd.as_ref().map(|etcd| upkeep::EtcdUpkeepSettings { history_bytes: etcd.history_bytes });
    world.spawn(upkeep::run(service.clone(), settings, port.stopping()));
    if !addrs.is_empty() {
        // Weak, because the service holds the registry.
        let service = Opaque::downgrade(&service);
        context.metrics.register(move || service.upgrade().map(|it| metrics::collect(&it)).unwrap_or_default());
    }
    let weak = Opaque::downgrade(&service);
    on_pressure(&context.budgets, move || weak.upgrade().into_iter().for_each(|service| service.keys.shed_caches()));
    let router = Arc::new(EtcdRouter::new(service.clone()));
    for (addr, listener) in listeners {
        let tls = acceptor
            .clone()
            .map(|acceptor| ListenerTls { acceptor, handshake_timeout: config.limits.https_handshake_timeout });
        let host_check = HostCheck::of(Some(addr), tls.is_some());
        HttpAcceptor { router: router.clone(), host_check, tls }.spawn(&port, listener);
    }
    Ok(Some(Box::new(EtcdServer { addrs, service, acceptor, port })))
}

fn certificate_tokens(config: &Config) -> BTreeMap<String, Secret> {
    config.etcd.as_ref().map(|etcd| etcd.certificate_tokens.clone()).unwrap_or_default()
}

/// The URL that the member list shows for this server. Patroni moves to it, so the node's advertised IP is preferred,
/// and loopback comes last.
fn advertised_url(etcd: &Etcd, addrs: &[SocketAddr], local_ip: IpAddr) -> Option<String> {
    let reached =
        |addr: &SocketAddr| if addr.ip().is_unspecified() { SocketAddr::new(local_ip, addr.port()) } else { *addr };
    let best = addrs.iter().map(reached).min_by_key(|addr| (addr.ip() != local_ip, addr.ip().is_loopback()))?;
    let scheme = if etcd.tls.is_some() { "https" } else { "http" };
    Some(etcd.advertise_url.clone().unwrap_or_else(|| format!("{scheme}://{best}")))
}

#[async_trait]
impl ProtocolServer for EtcdServer {
    fn addrs(&self, port: &str) -> &[SocketAddr] {
        if port == "etcd" { &self.addrs } else { &[] }
    }

    fn tls(&self) -> Option<(&'static str, crate::tls::Acceptor)> {
        Some(("etcd", self.acceptor.clone()?))
    }

    /// New connections get the new certificates, and all of them the new tokens.
    async fn prepare_reload<'a>(&'a self, config: &'a Config) -> Result<PreparedReload<'a>> {
        let Some(etcd) = config.etcd.as_ref().filter(|_| !self.addrs.is_empty()) else {
            return Ok(Box::new(|| Ok(())));
        };
        let renew = certificates::prepare_reload(
            &self.service.context,
            self.acceptor.as_ref(),
            etcd.tls.as_ref(),
            "ports.etcd",
        )
        .await?;
        Ok(Box::new(move || renew().map(|()| self.service.certificate_tokens.store(certificate_tokens(config).into()))))
    }

    /// Ends all streams first.
    async fn shutdown(self: Box<Self>) {
        self.service.health.send_replace(ServingStatus::Stopping);
        self.port.shutdown().await;
    }
}

impl EtcdCall {
    /// Writes as the client.
    fn writer(&self) -> EtcdWriter<'_> {
        self.service.keys.writer(&self.caller)
    }

    /// Lets a stream go on with the token that a new call of its client would have.
    async fn refresh_token(&mut self) -> Result<()> {
        let EtcdService { context, certificate_tokens, keys, .. } = &*self.service;
        let Some(implicit) = &self.implicit_token else { return Ok(()) };
        let Some(caller) = implicit.replacement(context, certificate_tokens, &self.caller) else { return Ok(()) };
        let caller = caller.with_users(implicit.user_name(certificate_tokens));
        // A server that is behind would take a new token for an unknown one.
        Box::pin(keys.authorized().knows_token(&caller)).await?;
        self.caller = caller;
        Ok(())
    }

    /// Refuses a client that may neither read nor write any key, in the words of any other refusal.
    async fn demand_any_permission(&self) -> Result<(), GrpcStatus> {
        let may = |authorizer: &Authorizer| {
            let any = |wanted| authorizer.permissions().demand_any(AclResource::EtcdKey, wanted);
            any(AccessLevel::Read).or_else(|_| any(AccessLevel::Write))
        };
        let caller = self.caller.clone().confirming(ConfirmWithLeader::IfPossible);
        Ok(self.service.keys.authorized().authorize(&caller, &may).await.map(drop)?)
    }

    /// Refuses a client that has neither logged in nor may read any key. It needs no leader.
    async fn demand_login(&self) -> Result<(), GrpcStatus> {
        let may = |authorizer: &Authorizer| match authorizer.permissions().bearer() {
            TokenBearer::Anonymous => authorizer.permissions().demand_any(AclResource::EtcdKey, AccessLevel::Read),
            _ => Ok(()),
        };
        let caller = self.caller.clone().confirming(ConfirmWithLeader::IfPossible);
        Ok(Box::pin(self.service.keys.authorized().authorize(&caller, &may)).await.map(drop)?)
    }

    /// Tells the operator why the client gets this status, if access control is the cause.
    fn report_denial(&self, status: &GrpcStatus) {
        const OPERATION: &str = "a call of etcd's API";
        let EtcdService { world, keys, .. } = &*self.service;
        if let Some(denied) = &status.denied {
            let user = self.service.store().read_local(|state| {
                let id = keys.authorized().user(&self.caller, state)?.id;
                Some(state.users().by_id(id)?.0.to_string())
            });
            DenialReporter::new(&self.caller).with_user(user).missing_permission(world, OPERATION, denied);
        } else if *status == status::INVALID_TOKEN {
            DenialReporter::new(&self.caller).unknown_token(world, OPERATION);
        }
    }

    /// Checks permissions that are about no key.
    async fn authorize(&self, needs: &'static [Permission], confirm: ConfirmWithLeader) -> Result<(), GrpcStatus> {
        let caller = self.caller.clone().needing(needs).confirming(confirm);
        Ok(Box::pin(self.service.keys.authorized().authorize(&caller, &|_| Ok(()))).await.map(drop)?)
    }

    /// Waits until a stream or a wait for a lock must end: the server stops, it has no leader and the client requires one,
    /// or only another server sees the changes that the call awaits.
    fn interrupted(&self) -> impl Future<Output = GrpcStatus> + use<> {
        let (mut health, requires_leader) = (self.service.health.subscribe(), self.requires_leader);
        let ends = move |health: &ServingStatus| {
            *health == ServingStatus::Stopping || (*health == ServingStatus::Leaderless && requires_leader)
        };
        let context = self.service.context.clone();
        let awaits_changes = self.awaits_changes;
        async move {
            // Ends once this server lags. If it lags already, pause first, because some clients retry at once.
            let diverted = async {
                if context.diversion().is_some() {
                    context.world.sleep(ETCD_DIVERSION_PAUSE).await;
                }
                context.diverted().await;
            };
            tokio::select! {
                biased;
                health = health.wait_for(ends) => match health.as_deref() {
                    Ok(ServingStatus::Leaderless) => status::NO_LEADER,
                    _ => status::STOPPED,
                },
                () = diverted, if awaits_changes => status::LAGGING,
            }
        }
    }

    /// Waits until the deadline, if the call has one.
    fn expired(&self) -> impl Future<Output = GrpcStatus> + use<> {
        let world = &self.service.world;
        let sleep = self.deadline.map(|deadline| world.sleep(deadline.since(world.clock.now())));
        async move {
            match sleep {
                Some(sleep) => sleep.await,
                None => std::future::pending().await,
            }
            status::DEADLINE_EXCEEDED
        }
    }
}

impl EtcdService {
    fn store(&self) -> &Store {
        self.keys.authorized().unchecked()
    }

    /// Whether the URL that the state lists for this server differs from its real one.
    fn has_moved(&self, state: &State) -> bool {
        let listed = state.etcd().endpoint(self.store().identity().id);
        state.is_current() && listed != self.url.as_deref()
    }

    /// The header of a response that has this revision.
    fn header(&self, revision: u64) -> Option<ResponseHeader> {
        let store = self.store();
        Some(ResponseHeader {
            cluster_id: store.cluster_id().map_or(0, short_id),
            member_id: short_id(store.identity().id),
            revision: revision.cast_signed(),
            raft_term: store.applied().0,
        })
    }

    /// The header of a response that is about no key.
    fn current_header(&self) -> Option<ResponseHeader> {
        self.header(self.store().read_local(|state| state.etcd().revision()))
    }
}

/// etcd's ids have 64 bits.
fn short_id(id: Uuid) -> u64 {
    let (high, low) = id.as_u64_pair();
    high ^ low
}

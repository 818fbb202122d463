//! etcd's v3 API, as gRPC and as its JSON gateway. It reads a request, calls the store, and writes etcd's answer.
//!
//! It holds none of the cluster's data, and decides about no right: [`EtcdStore`] does. Connections are accepted and
//! limited by the code of the HTTP API.
//!
//! Start with the table of calls in `router.rs`. `requests.rs` and `transport.rs` have what differs between gRPC and JSON.
//! `kv.rs`, `watch.rs`, `lease.rs` and `cluster.rs` have the handlers.

pub(crate) mod client;
mod cluster;
mod json;
mod kv;
mod lease;
pub(crate) mod messages;
mod metrics;
mod requests;
mod router;
mod status;
mod transport;
mod upkeep;
mod watch;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use arc_swap::ArcSwap;
use tokio::sync::watch as channel;
use uuid::Uuid;

use self::messages::ResponseHeader;
use self::metrics::Counters;
use self::router::Router;
use self::status::Status;
use crate::acl::{Access, Authorizer, Resource};
use crate::agent::tokens::Tokens;
use crate::budget::{Account, Budgets};
use crate::config::{Config, Etcd};
use crate::error::{Error, Result};
use crate::http::{Acceptor, Tls};
use crate::limits;
use crate::seats::{Seats, affordable};
use crate::secret::Secret;
use crate::store::etcd::EtcdStore;
use crate::store::{AuthorizedStore, Caller, Confirm, Store};
use crate::telemetry::audit::Audit;
use crate::telemetry::metrics::Metric;
use crate::tls;
use crate::world::World;

/// The server that is served.
pub(crate) struct Node {
    pub store: AuthorizedStore,
    pub budgets: Arc<Budgets>,
    pub tokens: Arc<Tokens>,
    pub audit: Option<Audit>,
    /// No connection is accepted until its sender is dropped.
    pub opened: channel::Receiver<()>,
}

/// The port of one server. If it is off, this has no addresses. Dropping it stops it, without waiting.
pub(crate) struct Server {
    addrs: Vec<SocketAddr>,
    service: Arc<Service>,
    acceptor: Option<tls::Acceptor>,
    stop: channel::Sender<bool>,
}

/// What all calls share.
struct Service {
    world: World,
    keys: EtcdStore,
    tokens: Arc<Tokens>,
    certificate_tokens: ArcSwap<BTreeMap<String, Secret>>,
    audit: Option<Audit>,
    /// The name and the datacenter of this node.
    names: (Arc<str>, Arc<str>),
    allowed_hosts: Vec<String>,
    /// Why streams must end, if they must.
    health: channel::Sender<Health>,
    counters: Counters,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Health {
    Serving,
    Leaderless,
    Stopping,
}

/// One call of a client.
#[derive(Clone)]
struct Call {
    service: Arc<Service>,
    caller: Caller,
    account: Account,
    /// The metadata `hasleader`: the client would rather ask another server than wait for a leader.
    requires_leader: bool,
}

/// Listens on `ports.etcd`, if it is on.
///
/// # Errors
/// [`Error::Operator`] if an address or a certificate cannot be used.
pub(crate) async fn start(world: &World, node: Node, config: &Config, tls: Option<tls::Served>) -> Result<Server> {
    let acceptor = tls.map(|served| tls::Acceptor::new(world, served)).transpose()?;
    let mut listeners = Vec::new();
    for addr in config.etcd_addrs() {
        let failed = |error| Error::io(format!("cannot listen on {addr} for etcd's API"), &error);
        let listener = world.net.listen(addr).await.map_err(failed)?;
        listeners.push((listener.local_addr().map_err(failed)?, listener));
    }
    let identity = node.store.unchecked().identity().clone();
    let service = Arc::new(Service {
        world: world.clone(),
        keys: EtcdStore::new(node.store),
        tokens: node.tokens,
        certificate_tokens: ArcSwap::from_pointee(certificate_tokens(config)),
        audit: node.audit,
        names: (identity.name.into(), identity.datacenter.into()),
        allowed_hosts: config.allowed_hosts.clone(),
        health: channel::Sender::new(Health::Serving),
        counters: Counters::default(),
    });
    let addrs = Vec::from_iter(listeners.iter().map(|(addr, _)| *addr));
    let (stop, stopping) = channel::channel(false);
    let settings = config.etcd.as_ref().map(|etcd| upkeep::Settings {
        url: advertised_url(etcd, &addrs, identity.advertise),
        history_bytes: etcd.history_bytes,
    });
    world.spawn(upkeep::run(service.clone(), settings, stopping.clone()));
    let most = affordable(world.disk.open_files(), limits::HTTP_CONNECTIONS, limits::ETCD_FILES);
    let (seats, router) =
        (Seats::new(most, limits::ETCD_CONNECTIONS_PER_CLIENT), Arc::new(Router::new(service.clone())));
    let is_open = !service.keys.authorized().access().is_on()
        && !config.etcd.iter().flat_map(|etcd| &etcd.tls).any(|tls| tls.verify_incoming);
    for (addr, listener) in listeners {
        let is_loopback = addr.ip().to_canonical().is_loopback();
        if is_open && !is_loopback {
            let cure = "set tls.etcd.verify_incoming, or acl.enabled";
            tracing::warn!(%addr, "whoever reaches the port of etcd's API can read and change its keys: {cure}");
        }
        let tls = acceptor.clone().map(|acceptor| Tls { acceptor, patience: config.limits.https_handshake_timeout });
        let (world, router, stopping, seats) = (world.clone(), router.clone(), stopping.clone(), seats.clone());
        // With TLS, a browser has checked the name of the host.
        let loopback = is_loopback && tls.is_none();
        let budgets = node.budgets.clone();
        Acceptor { world, router, stopping, seats, budgets, loopback, tls }.spawn(listener, Some(node.opened.clone()));
    }
    Ok(Server { addrs, service, acceptor, stop })
}

fn certificate_tokens(config: &Config) -> BTreeMap<String, Secret> {
    config.etcd.as_ref().map(|etcd| etcd.certificate_tokens.clone()).unwrap_or_default()
}

/// Patroni moves to this URL, so it prefers an address that other hosts reach.
fn advertised_url(etcd: &Etcd, addrs: &[SocketAddr], own: IpAddr) -> Option<String> {
    let reached =
        |addr: &SocketAddr| if addr.ip().is_unspecified() { SocketAddr::new(own, addr.port()) } else { *addr };
    let best = addrs.iter().map(reached).min_by_key(|addr| (addr.ip() != own, addr.ip().is_loopback()))?;
    let scheme = if etcd.tls.is_some() { "https" } else { "http" };
    Some(etcd.advertise_url.clone().unwrap_or_else(|| format!("{scheme}://{best}")))
}

impl Server {
    /// A port that was configured as 0 has its real number.
    pub fn addrs(&self) -> &[SocketAddr] {
        &self.addrs
    }

    /// What collects its metrics. There are none while the port is off.
    pub fn metrics(&self) -> impl Fn() -> Vec<Metric> + Send + Sync + use<> {
        let service = (!self.addrs.is_empty()).then(|| Arc::downgrade(&self.service));
        move || {
            service.as_ref().and_then(|service| service.upgrade()).map(|it| metrics::collect(&it)).unwrap_or_default()
        }
    }

    /// Uses other certificates for new connections, and other tokens for new calls.
    ///
    /// # Errors
    /// [`Error::Operator`] if the certificates cannot be used, or if TLS would be turned on or off.
    pub fn reload(&self, config: &Config, tls: Option<tls::Served>) -> Result<()> {
        match (&self.acceptor, tls) {
            _ if self.addrs.is_empty() || config.etcd.is_none() => return Ok(()),
            (Some(acceptor), Some(served)) => acceptor.replace(&self.service.world, served)?,
            (None, None) => {}
            _ => return Err(Error::Operator("a reload cannot turn TLS of ports.etcd on or off: restart".into())),
        }
        self.service.certificate_tokens.store(certificate_tokens(config).into());
        Ok(())
    }

    /// Ends all streams, lets other calls finish, and returns when all connections are closed.
    pub async fn shutdown(self) {
        self.service.health.send_replace(Health::Stopping);
        self.stop.send_replace(true);
        // Every connection's task holds a receiver.
        self.stop.closed().await;
    }
}

impl Call {
    /// Refuses a client that may not even read one key, in the words of any other refusal.
    async fn demand_any_right(&self) -> Result<(), Status> {
        let may = |authorizer: &Authorizer| authorizer.rights().demand_any(Resource::EtcdKey, Access::Read);
        let caller = self.caller.clone().confirming(Confirm::IfPossible);
        Ok(self.service.keys.authorized().authorize(&caller, &may).await.map(drop)?)
    }
}

impl Service {
    fn store(&self) -> &Store {
        self.keys.authorized().unchecked()
    }

    /// The header of an answer that has this revision.
    fn header(&self, revision: u64) -> Option<ResponseHeader> {
        let store = self.store();
        Some(ResponseHeader {
            cluster_id: store.cluster_id().map_or(0, short_id),
            member_id: short_id(store.identity().id),
            revision: revision.cast_signed(),
            raft_term: store.applied().0,
        })
    }

    /// The header of an answer that is about no key.
    fn current_header(&self) -> Option<ResponseHeader> {
        self.header(self.store().here(|state| state.etcd().revision()))
    }
}

/// etcd's ids have 64 bits.
fn short_id(id: Uuid) -> u64 {
    let (high, low) = id.as_u64_pair();
    high ^ low
}

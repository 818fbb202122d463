//! What every protocol of a node gets: the store or the way to the servers, tokens, budgets, the audit log, metrics, and
//! the signal to stop. It knows no protocol.
//!
//! Start with [`ProtocolContext`]. `authorize.rs` finds the permissions of a caller on servers and on client agents,
//! and `audit.rs` records its requests.

mod audit;
mod authorize;
mod enforcement;
mod primary_tokens;
pub mod remote_permissions;
mod token_cache;
mod xds;

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

pub use self::audit::AuditedRequest;
use self::enforcement::AclEnforcement;
use self::token_cache::TokenCache;
pub use self::xds::XdsRegistry;
use crate::acl::{AccessControl, AgentTokenPurpose, DownPolicy};
use crate::budget::ClientBudgets;
use crate::error::{Error, Result};
use crate::forward::{DataLocation, Forwarder, LaggingServerRelay};
use crate::identity::LocalNodeInfo;
use crate::raft::LagReason;
use crate::secret::Secret;
use crate::store::{AuthorizedStore, Caller, Store};
use crate::telemetry::audit::AuditLogger;
use crate::telemetry::metrics::MetricsRegistry;
use crate::tokens::AgentTokenStore;
use crate::wan::Wan;
use crate::world::World;

/// What a [`ProtocolContext`] is made of.
pub struct ContextSetup {
    pub world: World,
    /// With the disk of the machine, even if the node's data is in memory.
    pub machine: World,
    pub identity: LocalNodeInfo,
    pub data: DataLocation,
    /// `None` on a client agent.
    pub wan: Option<Wan>,
    pub access: Arc<AccessControl>,
    pub tokens: Arc<AgentTokenStore>,
    pub audit: Option<AuditLogger>,
    /// `None` if the node stores nothing.
    pub data_dir: Option<PathBuf>,
    /// `acl.token_ttl`
    pub token_ttl: Duration,
    /// `acl.down_policy`
    pub down_policy: DownPolicy,
}

/// The parts of a node that its protocols share. The port for other datacenters holds it, so it must not hold a [`Wan`].
pub struct ProtocolContext {
    pub world: World,
    /// See [`ContextSetup::machine`].
    pub machine: World,
    pub identity: LocalNodeInfo,
    pub backend: DataBackend,
    /// The way to the other servers while this one lags. `None` on a client agent.
    pub relay: Option<LaggingServerRelay>,
    pub access: Arc<AccessControl>,
    /// The tokens that the agent itself uses.
    pub tokens: Arc<AgentTokenStore>,
    pub budgets: Arc<ClientBudgets>,
    pub metrics: MetricsRegistry,
    pub xds: XdsRegistry,
    /// The name and the datacenter of this node, which its callers share.
    pub names: (Arc<str>, Arc<str>),
    audit: Option<AuditLogger>,
    token_cache: Arc<TokenCache>,
    enforcement: AclEnforcement,
    stopping: watch::Receiver<bool>,
}

/// What serves the requests for the cluster's data.
pub enum DataBackend {
    Server(AuthorizedStore),
    /// A client agent forwards them.
    Client(Forwarder),
}

/// Dropping it ends all waits of clients, and the tasks of the [`ProtocolContext`].
pub struct ShutdownTrigger(watch::Sender<bool>);

impl Drop for ShutdownTrigger {
    fn drop(&mut self) {
        self.0.send_replace(true);
    }
}

impl ProtocolContext {
    pub async fn start(setup: ContextSetup) -> (Arc<ProtocolContext>, ShutdownTrigger) {
        let (stop, stopping) = watch::channel(false);
        let enforcement = AclEnforcement::load(&setup).await;
        primary_tokens::install(&setup);
        let ContextSetup { world, machine, identity, data, access, tokens, audit, token_ttl, down_policy, .. } = setup;
        let backend = match data {
            DataLocation::Local(store) => {
                let tokens = tokens.clone();
                let is_recovery = Box::new(move |secret: &str| secret == tokens.get(AgentTokenPurpose::Recovery));
                DataBackend::Server(AuthorizedStore::start(store, access.clone(), is_recovery, stopping.clone()))
            }
            DataLocation::Remote(forwarder) => DataBackend::Client(forwarder),
        };
        let context = Arc::new(ProtocolContext {
            budgets: ClientBudgets::new(&world),
            relay: backend.store().map(|store| LaggingServerRelay::new(&world, store)),
            metrics: MetricsRegistry::default(),
            xds: XdsRegistry::default(),
            names: (identity.name.as_str().into(), identity.datacenter.as_str().into()),
            token_cache: TokenCache::new(&world, (token_ttl, down_policy), access.async_cache),
            world,
            machine,
            identity,
            backend,
            access,
            tokens,
            audit,
            enforcement,
            stopping,
        });
        if matches!(context.backend, DataBackend::Client(_)) && !context.access.is_on() {
            context.world.spawn(enforcement::follow(context.clone(), token_ttl));
        }
        (context, ShutdownTrigger(stop))
    }

    /// A client that is connected to this node.
    pub fn caller(&self, token: Secret, address: Option<IpAddr>) -> Caller {
        let (agent, datacenter) = self.names.clone();
        Caller::client(token, address, agent, datacenter)
    }

    /// The store, for a call of another node.
    ///
    /// # Errors
    /// [`Error::Retry`] if this server is stopping, and [`Error::Request`] on a client agent.
    pub fn serving_store(&self) -> Result<&AuthorizedStore> {
        match &self.backend {
            _ if self.is_stopping() => Err(not_serving()),
            DataBackend::Server(store) => Ok(store),
            DataBackend::Client(_) => Err(Error::Request("This agent is no server".into())),
        }
    }

    /// The forwarder to the other servers, if this server's data is stale and another server is up to date (R9).
    pub fn diversion(&self) -> Option<&Forwarder> {
        self.relay.as_ref()?.diversion(LagReason::is_stale)
    }

    /// Waits until there is a [`ProtocolContext::diversion`]. A protocol that cannot forward then sends its clients
    /// away.
    pub async fn diverted(&self) {
        match &self.relay {
            Some(relay) => relay.diverted(LagReason::is_stale).await,
            None => std::future::pending().await,
        }
    }

    pub fn is_stopping(&self) -> bool {
        *self.stopping.borrow()
    }

    /// Waits until the node stops.
    pub fn stopped(&self) -> impl Future<Output = ()> + use<> {
        let mut stopping = self.stopping.clone();
        async move {
            let _ = stopping.wait_for(|stopping| *stopping).await;
        }
    }
}

/// What a server tells other nodes before it has started, and once it stops.
pub fn not_serving() -> Error {
    Error::Retry("This server is starting or shutting down; ask another".into())
}

impl DataBackend {
    /// The store of a server, which checks no permissions.
    pub fn store(&self) -> Option<&Store> {
        match self {
            DataBackend::Server(store) => Some(store.unchecked()),
            DataBackend::Client(_) => None,
        }
    }

    /// The generation of the servers' data, with which every cache ends. A server needs none, because its indexes never
    /// go back.
    pub fn generation(&self) -> u64 {
        match self {
            DataBackend::Server(_) => 0,
            DataBackend::Client(forwarder) => forwarder.generation(),
        }
    }
}

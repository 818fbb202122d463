//! What every protocol of a node gets: the store or the way to the servers, tokens, budgets, the audit log, metrics, and
//! the signal to stop. It knows no protocol.
//!
//! Start with [`Context`]. `authorize.rs` finds the permissions of a caller on servers and on client agents, and
//! `audit.rs` records its requests.

mod audit;
mod authorize;
mod enforcement;
mod primary_tokens;
pub mod remote_permissions;
mod token_cache;

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

pub use self::audit::Audited;
use self::enforcement::Enforcement;
use self::token_cache::TokenCache;
use crate::acl::{AccessControl, AgentTokenPurpose, DownPolicy};
use crate::budget::ClientBudgets;
use crate::error::{Error, Result};
use crate::forward::{Data, Forwarder, Relay};
use crate::identity::Identity;
use crate::raft::LagReason;
use crate::secret::Secret;
use crate::store::{AuthorizedStore, Caller, Store};
use crate::telemetry::audit::Audit;
use crate::telemetry::metrics::Registry;
use crate::tokens::Tokens;
use crate::wan::Wan;
use crate::world::World;

/// What a [`Context`] is made of.
pub struct Setup {
    pub world: World,
    /// With the disk of the machine, even if the node's data is in memory.
    pub machine: World,
    pub identity: Identity,
    pub data: Data,
    /// `None` on a client agent.
    pub wan: Option<Wan>,
    pub access: Arc<AccessControl>,
    pub tokens: Arc<Tokens>,
    pub audit: Option<Audit>,
    /// `None` if the node stores nothing.
    pub data_dir: Option<PathBuf>,
    /// `acl.token_ttl`
    pub token_ttl: Duration,
    /// `acl.down_policy`
    pub down_policy: DownPolicy,
}

/// The parts of a node that its protocols share. The port for other datacenters holds it, so it must not hold a [`Wan`].
pub struct Context {
    pub world: World,
    /// See [`Setup::machine`].
    pub machine: World,
    pub identity: Identity,
    pub backend: Backend,
    /// The way to the other servers while this one lags. `None` on a client agent.
    pub relay: Option<Relay>,
    pub access: Arc<AccessControl>,
    /// The tokens that the agent itself uses.
    pub tokens: Arc<Tokens>,
    pub budgets: Arc<ClientBudgets>,
    pub metrics: Registry,
    /// The name and the datacenter of this node, which its callers share.
    pub names: (Arc<str>, Arc<str>),
    audit: Option<Audit>,
    token_cache: Arc<TokenCache>,
    enforcement: Enforcement,
    stopping: watch::Receiver<bool>,
}

/// What serves the requests for the cluster's data.
pub enum Backend {
    Server(AuthorizedStore),
    /// A client agent forwards them.
    Client(Forwarder),
}

/// Dropping it ends all waits of clients, and the tasks of the [`Context`].
pub struct Stop(watch::Sender<bool>);

impl Drop for Stop {
    fn drop(&mut self) {
        self.0.send_replace(true);
    }
}

impl Context {
    pub async fn start(setup: Setup) -> (Arc<Context>, Stop) {
        let (stop, stopping) = watch::channel(false);
        let enforcement = Enforcement::load(&setup).await;
        primary_tokens::install(&setup);
        let Setup { world, machine, identity, data, access, tokens, audit, token_ttl, down_policy, .. } = setup;
        let backend = match data {
            Data::Local(store) => {
                let tokens = tokens.clone();
                let is_recovery = Box::new(move |secret: &str| secret == tokens.get(AgentTokenPurpose::Recovery));
                Backend::Server(AuthorizedStore::start(store, access.clone(), is_recovery, stopping.clone()))
            }
            Data::Elsewhere(forwarder) => Backend::Client(forwarder),
        };
        let context = Arc::new(Context {
            budgets: ClientBudgets::new(&world),
            relay: backend.store().map(|store| Relay::new(&world, store)),
            metrics: Registry::default(),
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
        if matches!(context.backend, Backend::Client(_)) && !context.access.is_on() {
            context.world.spawn(enforcement::follow(context.clone(), token_ttl));
        }
        (context, Stop(stop))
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
            Backend::Server(store) => Ok(store),
            Backend::Client(_) => Err(Error::Request("This agent is no server".into())),
        }
    }

    /// The way to another server, if that is current while the data of this one is stale (R9).
    pub fn diversion(&self) -> Option<&Forwarder> {
        self.relay.as_ref()?.diversion(LagReason::is_stale)
    }

    /// Waits until there is a [`Context::diversion`]. A protocol that cannot forward then sends its clients away.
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

impl Backend {
    /// The store of a server, which checks no permissions.
    pub fn store(&self) -> Option<&Store> {
        match self {
            Backend::Server(store) => Some(store.unchecked()),
            Backend::Client(_) => None,
        }
    }

    /// The generation of the servers' data, with which every cache ends. A server needs none, because its indexes never
    /// go back.
    pub fn generation(&self) -> u64 {
        match self {
            Backend::Server(_) => 0,
            Backend::Client(forwarder) => forwarder.generation(),
        }
    }
}

//! The other datacenters, as a server sees them: the WAN pool, and a [`Forwarder`] to each.
//!
//! Everything between datacenters uses one port, `ports.serf_wan`: gossip, requests and replication. So the port for
//! raft never admits another cluster. A server that has no setting for the WAN opens the port when it is first asked to
//! join, because several servers may share its address.
//!
//! Only `keyring` and `query` look into a request. Start with [`Wan::link`].

mod failover;
pub mod instances;
pub mod keyring;
pub mod query;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use uuid::Uuid;

use crate::acl::AccessControl;
use crate::error::{Error, Result};
use crate::forward::Forwarder;
use crate::gossip::{self, Gossip, GossipKeyring, GossipLan, MemberStatus, RemoteDatacenter};
use crate::opaque::{Opaque, WeakOpaque};
use crate::store::Store;
use crate::sync::{Mutex, MutexExt, MutexGuard};
use crate::world::{Instant, Task, World};
use crate::{limits, rpc};

/// How long requests for an unknown datacenter wait at a server that has just started, and is still joining.
const WAN_JOIN: Duration = Duration::from_secs(5);
/// How often a server looks for new datacenters, and for local servers that are missing from the WAN pool (the gossip
/// between datacenters).
const WAN_UPKEEP: Duration = Duration::from_millis(500);
/// Pause between two attempts to bring the same server into the WAN pool.
const WAN_FLOOD_PAUSE: Duration = Duration::from_secs(5);

/// The words that Consul's clients know.
pub const NO_PATH: &str = crate::api::datacenter::NO_PATH;

/// What the pool is started with.
pub struct WanSetup {
    /// With the authenticator for the port.
    pub identity: rpc::RpcIdentity,
    pub keyring: GossipKeyring,
    pub settings: gossip::GossipSettings,
    pub timing: GossipLan,
    /// Serves other datacenters.
    pub service: Arc<dyn rpc::RpcService>,
}

/// Cloning it returns another handle.
#[derive(Clone)]
pub struct Wan(Opaque<WanInner>);

/// A handle that does not keep the pool running.
#[derive(Clone, Default)]
pub struct WeakWan(WeakOpaque<WanInner>);

struct WanInner {
    store: Store,
    /// Where the connections for forwarded requests run.
    workers: World,
    /// `None` if the port is off, or the server has stopped.
    setup: tokio::sync::Mutex<Option<WanSetup>>,
    open: Mutex<Option<OpenWanPool>>,
}

struct OpenWanPool {
    pool: Gossip,
    since: Instant,
    links: BTreeMap<String, Forwarder>,
    task: Task<()>,
}

/// The state of the link to another datacenter.
pub struct LinkStatus {
    pub datacenter: String,
    pub servers: usize,
    pub alive: usize,
    pub reachable: bool,
    pub round_trip: Option<Duration>,
    pub queued: u64,
}

impl WeakWan {
    pub fn upgrade(&self) -> Option<Wan> {
        self.0.upgrade().map(Wan)
    }
}

impl Wan {
    pub fn new(store: Store, workers: World, setup: Option<WanSetup>) -> Wan {
        Wan(Opaque::new(WanInner { store, workers, setup: setup.into(), open: Mutex::default() }))
    }

    pub fn downgrade(&self) -> WeakWan {
        WeakWan(Opaque::downgrade(&self.0))
    }

    fn state(&self) -> MutexGuard<'_, Option<OpenWanPool>> {
        self.0.open.locked()
    }

    /// The pool, if its port is open.
    pub fn pool(&self) -> Option<Gossip> {
        self.state().as_ref().map(|open| open.pool.clone())
    }

    /// The pool. Opens its port if that has not happened yet.
    ///
    /// # Errors
    /// [`Error::Operator`] if the port is off, or none can be used.
    pub async fn open(&self) -> Result<Gossip> {
        // On the first thread, because a socket belongs to the thread that opens it.
        let wan = self.clone();
        let opened = self.0.store.world().run(Box::pin(async move { wan.open_locally().await })).await;
        opened.map_err(|lost| Error::Retry(lost.to_string()))?
    }

    /// Opens the port on the calling thread, and starts the pool. The lock of `setup` lets only one caller do that.
    async fn open_locally(&self) -> Result<Gossip> {
        let setup = self.0.setup.lock().await;
        let off = || Error::Operator("This server does not join other datacenters (ports.serf_wan is -1)".into());
        let WanSetup { identity, keyring, settings, timing, service } = setup.as_ref().ok_or_else(off)?;
        if let Some(pool) = self.pool() {
            return Ok(pool);
        }
        let (world, local) = (self.0.store.world(), self.0.store.identity());
        let start = |port: u16| {
            let settings = gossip::GossipSettings { listen: (settings.listen.ip(), port).into(), ..settings.clone() };
            Gossip::start_wan(world, local, identity, keyring.clone(), (settings, *timing), service.clone())
        };
        let pool = match start(settings.listen.port()).await {
            Ok(pool) => pool,
            Err(error) => {
                // The configured port cannot be used, so let the system choose a free one.
                let pool = start(0).await?;
                let address = pool.address();
                tracing::warn!(%error, %address, "other datacenters must use another port: set a free one in ports.serf_wan");
                pool
            }
        };
        tracing::info!(address = %pool.address(), "opened the port for other datacenters");
        let task = world.spawn(maintain(self.downgrade()));
        *self.state() =
            Some(OpenWanPool { pool: pool.clone(), since: world.clock.now(), links: BTreeMap::new(), task });
        Ok(pool)
    }

    /// Whether this server knows another datacenter.
    pub fn has_others(&self) -> bool {
        self.state().as_ref().is_some_and(|open| open.pool.has_datacenters())
    }

    /// The other datacenters, the nearest first.
    pub fn datacenters(&self) -> Vec<RemoteDatacenter> {
        self.state().as_ref().map(|open| open.pool.datacenters()).unwrap_or_default()
    }

    /// The way to a datacenter, if this server knows it now.
    pub fn known_link(&self, name: &str) -> Option<Forwarder> {
        let mut open = self.state();
        let OpenWanPool { pool, links, .. } = open.as_mut()?;
        let datacenter = pool.datacenter(name)?;
        if !links.get(name).is_some_and(|link| link.leads_to(&datacenter)) {
            let store = &self.0.store;
            links.insert(name.into(), Forwarder::to_datacenter(&self.0.workers, &store.identity().name, &datacenter));
        }
        links.get(name).cloned()
    }

    /// Whether this server has just started, and may not know all datacenters yet.
    pub fn is_joining(&self) -> bool {
        let now = self.0.store.world().clock.now();
        self.state().as_ref().is_some_and(|open| open.pool.is_joining() && now.since(open.since) < WAN_JOIN)
    }

    /// The way to a datacenter. A server that has just started waits until it has joined the others.
    ///
    /// # Errors
    /// [`Error::Operator`] if there is no such datacenter.
    pub async fn link(&self, name: &str) -> Result<Forwarder> {
        let world = self.0.store.world();
        loop {
            let joining = self.is_joining();
            match self.known_link(name) {
                Some(link) => return Ok(link),
                None if joining => world.sleep(limits::FORWARD_RETRY).await,
                None => return Err(Error::Operator(NO_PATH.into())),
            }
        }
    }

    /// The links to all other datacenters, the nearest first.
    pub fn status(&self) -> Vec<LinkStatus> {
        let status = |RemoteDatacenter { name, servers, round_trip, .. }: RemoteDatacenter| {
            let (link, servers) = (self.known_link(&name)?, servers.borrow().clone());
            let (alive, reachable, queued) = (link.servers(), !link.is_cut_off(), link.queued());
            Some(LinkStatus { datacenter: name, servers: servers.len(), alive, reachable, round_trip, queued })
        };
        self.datacenters().into_iter().filter_map(status).collect()
    }

    /// Whether a secret must stay in this datacenter. A request with a local token goes to another one without it.
    pub fn is_local_token(&self, access: &AccessControl, secret: &str) -> bool {
        access.is_on()
            && self.0.store.read_local(|state| state.acl().by_secret(secret).is_some_and(|(_, row)| row.token.local))
    }

    /// Waits until this server gives up joining (`retry_max_wan`), and returns the reason.
    pub async fn gave_up(&self) -> Error {
        match self.pool() {
            Some(pool) => pool.gave_up().await,
            None => std::future::pending().await,
        }
    }

    pub async fn shutdown(&self) {
        self.0.setup.lock().await.take();
        let open = self.state().take();
        if let Some(OpenWanPool { pool, task, .. }) = open {
            task.abort();
            let _ = task.await;
            pool.shutdown().await;
        }
    }
}

/// Keeps a link to each datacenter, so that its health is known before a request needs it. Also joins the other servers
/// of this datacenter, so that one join connects them all.
async fn maintain(wan: WeakWan) {
    let mut tried: BTreeMap<Uuid, Instant> = BTreeMap::new();
    while let Some((wan, pool)) = wan.upgrade().and_then(|wan| wan.pool().map(|pool| (wan, pool))) {
        let (store, members) = (&wan.0.store, pool.members());
        // `status` also creates the missing links. Those to datacenters that have gone are dropped.
        let (world, names) = (store.world().clone(), wan.status());
        if let Some(open) = &mut *wan.state() {
            open.links.retain(|name, _| names.iter().any(|link| link.datacenter == *name));
        }
        let now = world.clock.now();
        tried.retain(|_, at| now.since(*at) < WAN_FLOOD_PAUSE);
        let mut missing = store.servers(true).await.unwrap_or_default();
        // Keep the servers that are not alive in the pool, and were not tried within `WAN_FLOOD_PAUSE`. Only a new
        // entry of `tried` has the time `now`.
        missing.retain(|server| {
            let is_there = members.iter().any(|member| member.id == server.id && member.life == MemberStatus::Alive);
            !is_there && *tried.entry(server.id).or_insert(now) == now
        });
        let addresses: Vec<[String; 1]> = missing.into_iter().map(|server| [server.member.address]).collect();
        for error in
            join_all(addresses.iter().map(|address| pool.join(address))).await.into_iter().filter_map(Result::err)
        {
            tracing::debug!(%error, "a server of this datacenter does not join the WAN pool");
        }
        // This task must not keep the pool alive while it sleeps.
        drop((wan, pool));
        world.sleep(WAN_UPKEEP).await;
    }
}

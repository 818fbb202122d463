//! Gossip: every agent of a datacenter knows all others, and notices which of them fail. Nobody needs a list of
//! servers.
//!
//! Each node describes itself with a `MemberInfo`. Datagrams check whether nodes are alive and spread changes (`swim`).
//! Connections exchange everything at once (`exchange`), if two nodes differ (`digest`). If the datacenter has a key, a node
//! without it cannot take part (`keyring`, `encryption`). Nodes measure the round-trip times between them (`distance`).
//!
//! Each node decides for itself which members have failed (`detector`, `probe`), and which host keeps an id that
//! two have (`conflict`). A node without a server looks for one (`join`, `successor`).
//!
//! Servers also form a second pool with those of other datacenters (`area`, `datacenters`).
//!
//! This module decides nothing for the cluster. The leader compares the catalog with the members, and servers find each
//! other among them.
//!
//! Start with [`Gossip`].

mod area;
mod conflict;
mod datacenters;
mod detector;
pub mod diagnosis;
mod digest;
mod discover;
mod distance;
mod encryption;
pub mod enrollment;
mod events;
mod exchange;
mod join;
pub mod keyring;
pub mod known;
mod member_info;
mod operate;
mod probe;
mod ring;
mod run;
mod settings;
pub mod successor;
mod swim;
#[cfg(test)]
mod tests;
mod vivaldi;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use foca::{Identity as _, Timer};
use futures_util::future::BoxFuture;
use ipnet::IpNet;
use tokio::sync::{Semaphore, watch};
use uuid::Uuid;

use crate::coordinate::Coordinate;
use crate::error::{Error, Result};
use crate::identity::LocalNodeInfo;
use crate::opaque::{Opaque, WeakOpaque};
use crate::sync::{Mutex, MutexExt, MutexGuard, Notify};
use crate::world::{Instant, Socket, Task, World};
use crate::{limits, rpc};

use area::GossipPool;
use conflict::ClaimRank;
use detector::FailureDetector;
use distance::LocalCoordinate;
use encryption::Encryption;
use member_info::{LeaveStatus, MemberInfo};
use successor::RememberedServers;
use swim::{SwimOutput, SwimProtocol};

pub use datacenters::RemoteDatacenter;
pub use diagnosis::local_diagnosis;
pub use events::{GossipUserEvent, ReceivedUserEvents, RecentUserEvents};
pub use join::{LOCATE, locate_response, locate_wan_response};
pub use keyring::GossipKeyring;
pub use operate::{KeyringOperation, MemberGossipKeys};
pub use settings::{Encrypt, GossipLan, Secret};

/// A node detects a failure within this many suspicion timeouts (guarantee N1).
const DETECTION_SUSPICIONS: u32 = 4;
/// How many times a node announces that it is leaving.
const LEAVE_REPEATS: usize = 3;

/// A node of the datacenter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GossipMember {
    pub id: Uuid,
    pub name: String,
    /// Its address for gossip.
    pub address: SocketAddr,
    /// The port of its connections with other agents, if it is a server.
    pub server_port: Option<u16>,
    pub datacenter: String,
    /// The version of quorate that it runs.
    pub version: String,
    /// Whether it is alive.
    pub life: MemberStatus,
}

impl GossipMember {
    /// The address for connections with other agents, if this is a server that is alive and not outdated.
    pub fn server(&self) -> Option<SocketAddr> {
        let port = self.server_port?;
        (self.life == MemberStatus::Alive && !self.is_outdated()).then(|| SocketAddr::new(self.address.ip(), port))
    }

    /// Whether it is older than the previous release. It stays a member, so that `quorate doctor` can name it.
    pub fn is_outdated(&self) -> bool {
        crate::identity::is_outdated(&self.version)
    }
}

/// The status of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemberStatus {
    /// Unknown, because neither gossip nor a leader can tell.
    Unknown,
    /// It responds.
    Alive,
    /// It has left on purpose, or an operator has removed it.
    Left,
    /// It does not respond.
    Failed,
}

/// All members, this node included, sorted by name.
pub type GossipMembers = Arc<Vec<GossipMember>>;

/// The settings of gossip.
#[derive(Debug, Clone)]
pub struct GossipSettings {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The address where others reach this node.
    pub advertise: IpAddr,
    /// The nodes to join, as `host[:port]`.
    pub join: Vec<String>,
    /// The port of nodes to join that have none.
    pub port: u16,
    /// The pause between failed attempts to join.
    pub interval: Duration,
    /// The number of failed attempts after which the node gives up. 0 means never.
    pub max_attempts: u32,
    /// How long a failed node is remembered.
    pub reconnect: Duration,
    /// The file with the addresses of known members, which the node joins after a restart.
    pub known: Option<PathBuf>,
    /// Whether to keep this file when the node leaves.
    pub rejoin: bool,
    /// Accept gossip only from these networks. Empty for all.
    pub from: Vec<IpNet>,
    /// Whether to measure round-trip times.
    pub coordinates: bool,
}

/// This node as a member. Cloning it returns another handle.
#[derive(Clone)]
pub struct Gossip {
    inner: Opaque<GossipInner>,
    tasks: Arc<Vec<Task<()>>>,
    server: Arc<rpc::RpcServer>,
}

/// Lets the leader mark failed nodes as left. It does not keep gossip running.
#[derive(Clone)]
pub struct ForceLeaveHandle(WeakOpaque<GossipInner>);

impl ForceLeaveHandle {
    /// Whether this node has found a failed member silent at or after `since`. If not, it probes the member again.
    pub fn confirm_failure(&self, id: Uuid, since: Instant) -> bool {
        let Some(inner) = self.0.upgrade() else { return false };
        let confirmed = inner.core().confirm_failure(id, since, inner.world.clock.now());
        inner.suspected.notify_one();
        confirmed
    }

    /// Whether a member that is listed as left has really left. Any node can say so, with `force-leave`.
    pub async fn confirm_leave(&self, id: Uuid) -> bool {
        let Some(inner) = self.0.upgrade() else { return false };
        inner.probe_leaver(id).await
    }

    /// Whether a member that is listed as alive responds to this node.
    pub async fn confirm_alive(&self, id: Uuid) -> bool {
        let Some(inner) = self.0.upgrade() else { return false };
        inner.probe_member(id).await.is_some()
    }

    /// Whether no agent runs at the address of a host that is no member.
    pub async fn confirm_absence(&self, host: IpAddr) -> bool {
        let Some(inner) = self.0.upgrade() else { return false };
        inner.is_absent(host).await
    }

    /// Whether this node may not yet have detected a failure from before `since`.
    pub fn may_lag(&self, since: Instant) -> bool {
        let Some(inner) = self.0.upgrade() else { return false };
        let detection = inner.core().suspicion_timeout().saturating_mul(DETECTION_SUSPICIONS);
        inner.world.clock.now().since(since) < detection
    }

    /// Adds the members that `force-leave -prune` has taken off the list, as having left, if `remains` says that the
    /// leader has not removed them yet. The leader would give a node that gossip does not know a grace period.
    pub fn with_pruned(&self, members: GossipMembers, remains: impl Fn(Uuid) -> bool) -> GossipMembers {
        let Some(inner) = self.0.upgrade() else { return members };
        let is_missing = |id| remains(id) && members.iter().all(|member| member.id != id);
        let pruned = Vec::from_iter(swim::pruned(&inner.core().swim).filter(|member| is_missing(member.id)));
        if pruned.is_empty() { members } else { Vec::from_iter(members.iter().cloned().chain(pruned)).into() }
    }

    pub fn reconnect_timeout(&self) -> Option<Duration> {
        self.0.upgrade().map(|inner| inner.settings.reconnect)
    }

    /// Marks the node with this id as left, if it has failed.
    pub async fn dismiss(&self, id: Uuid) {
        let Some(inner) = self.0.upgrade() else { return };
        let failed = inner.members.borrow().iter().any(|member| member.id == id && member.life == MemberStatus::Failed);
        if failed && let Err(error) = inner.dismiss(|info| info.id == id, LeaveStatus::Left).await {
            tracing::debug!(%error, "cannot tell the other nodes that a node has left");
        }
    }
}

struct GossipInner {
    /// The permits for calls that collect the problems of members.
    diagnoses: Semaphore,
    /// Weak, because gossip must not keep the store of a stopped node open.
    details: OnceLock<Weak<diagnosis::DetailSource>>,
    world: World,
    area: GossipPool,
    identity: rpc::RpcIdentity,
    /// Like `identity`, with the authenticator of the port for servers.
    rpc_identity: rpc::RpcIdentity,
    /// Whether this node is a server.
    server: bool,
    /// The cluster of a client agent before its restart.
    last_cluster: Option<Uuid>,
    keyring: GossipKeyring,
    encryption: Mutex<Encryption>,
    settings: GossipSettings,
    socket: Arc<dyn Socket>,
    core: Mutex<SwimCore>,
    heard: ReceivedUserEvents,
    local_coordinate: Mutex<LocalCoordinate>,
    comparisons: digest::DigestComparisons,
    /// Wakes the task of the timers, because there is an earlier one.
    planned: Notify,
    /// Wakes the task of the probes.
    suspected: Notify,
    members: watch::Sender<GossipMembers>,
    cluster_changes: watch::Sender<()>,
    gave_up: watch::Sender<Option<Error>>,
    /// Whether the first attempt to join has not ended yet.
    joining: AtomicBool,
    /// Whether this server has learned that its cluster is the declared successor of its original.
    is_declared: AtomicBool,
}

/// The state of the protocol, and its timers.
struct SwimCore {
    swim: SwimProtocol,
    /// By the time when they are due, and then by the order in which they were set.
    timers: BTreeMap<(Instant, u64), Timer<MemberInfo>>,
    /// The number of timers so far, which makes their keys unique.
    count: u64,
    timing: GossipLan,
    reconnect: Duration,
    detector: FailureDetector,
    rank: ClaimRank,
    /// The host to which this node has left its id.
    withdrawn_for: Option<MemberInfo>,
    servers: RememberedServers,
    /// The ids that this node hears nothing from, and nothing about.
    revoked: BTreeSet<Uuid>,
}

impl SwimCore {
    fn new(swim: SwimProtocol, timing: GossipLan, reconnect: Duration) -> SwimCore {
        SwimCore {
            swim,
            timers: BTreeMap::new(),
            count: 0,
            timing,
            reconnect,
            detector: FailureDetector::default(),
            rank: ClaimRank::Joining,
            withdrawn_for: None,
            servers: RememberedServers::default(),
            revoked: BTreeSet::new(),
        }
    }
}

impl Gossip {
    /// Starts to listen, and joins the others. `identity` is the one of the node's other connections. Gossip uses it
    /// with its own authenticator.
    ///
    /// # Errors
    /// [`Error::Operator`] if the port cannot be used.
    pub async fn start(
        world: &World,
        local: &LocalNodeInfo,
        identity: &rpc::RpcIdentity,
        keyring: GossipKeyring,
        settings: GossipSettings,
    ) -> Result<Gossip> {
        Gossip::start_with(world, local, identity, keyring, settings, GossipLan::default()).await
    }

    /// [`Gossip::start`] with the timing of `gossip_lan`.
    pub fn start_with<'a>(
        world: &'a World,
        local: &'a LocalNodeInfo,
        identity: &'a rpc::RpcIdentity,
        keyring: GossipKeyring,
        settings: GossipSettings,
        timing: GossipLan,
    ) -> BoxFuture<'a, Result<Gossip>> {
        let gossip_identity = rpc::RpcIdentity { authenticator: keyring.authenticator(), ..identity.clone() };
        let identities = (gossip_identity.with_admission(identity.admission()), identity.clone());
        Box::pin(Self::launch(world, GossipPool::Lan, local, identities, keyring, settings, timing))
    }

    /// Starts this server as a member of the WAN pool, under the name `NODE.DATACENTER`. The authenticator of
    /// `identity` protects its port, and `service` responds to what other servers send there besides gossip.
    pub fn start_wan<'a>(
        world: &'a World,
        local: &LocalNodeInfo,
        identity: &rpc::RpcIdentity,
        keyring: GossipKeyring,
        (settings, timing): (GossipSettings, GossipLan),
        service: Arc<dyn rpc::RpcService>,
    ) -> BoxFuture<'a, Result<Gossip>> {
        let local = LocalNodeInfo { name: format!("{}.{}", local.name, local.datacenter), ..local.clone() };
        let identity = identity.clone().with_admission(rpc::PeerAdmission::ALL);
        let (area, identities) =
            (GossipPool::Wan { service, directory: Default::default() }, (identity.clone(), identity));
        Box::pin(async move { Self::launch(world, area, &local, identities, keyring, settings, timing).await })
    }

    async fn launch(
        world: &World,
        area: GossipPool,
        local: &LocalNodeInfo,
        (identity, rpc_identity): (rpc::RpcIdentity, rpc::RpcIdentity),
        keyring: GossipKeyring,
        settings: GossipSettings,
        timing: GossipLan,
    ) -> Result<Gossip> {
        identity.authenticator.share_node_with(&rpc_identity.authenticator);
        // The port opens first, because this node's info names it. Its service gets `inner` through this handle later.
        let handle = Arc::new(OnceLock::new());
        let (server, socket) = listen(world, settings.listen, &area, &identity, &handle).await?;
        let last_cluster = if local.server { None } else { known::load_cluster(world, &settings).await };
        let run_id = world.entropy.u64();
        let info = MemberInfo {
            id: local.id,
            // Higher than before a restart, unless the clock was set back. Then the first exchange corrects it.
            generation: world.clock.wall().0,
            address: SocketAddr::new(settings.advertise, server.addr.port()),
            server_port: local.server.then_some(local.server_port),
            gone: LeaveStatus::No,
            name: local.name.clone(),
            datacenter: local.datacenter.clone(),
            version: local.version.into(),
            run_id,
        };
        let heard = ReceivedUserEvents::default();
        let swim = swim::new(info, &timing, world.entropy.u64(), heard.clone());
        let members = watch::Sender::new(Arc::new(swim::members(&swim)));
        let inner = Opaque::new(GossipInner {
            diagnoses: Semaphore::new(limits::DIAGNOSIS_CALLS),
            details: OnceLock::new(),
            world: world.clone(),
            area,
            identity,
            rpc_identity,
            server: local.server,
            last_cluster,
            keyring,
            encryption: Mutex::new(Encryption::new(&*world.entropy)),
            core: Mutex::new(SwimCore::new(swim, timing, settings.reconnect)),
            settings,
            socket,
            heard,
            local_coordinate: Mutex::new(LocalCoordinate::new(world.entropy.u64())),
            comparisons: digest::DigestComparisons::default(),
            planned: Notify::new(),
            suspected: Notify::new(),
            members,
            cluster_changes: watch::Sender::new(()),
            gave_up: watch::Sender::new(None),
            joining: AtomicBool::new(true),
            is_declared: AtomicBool::new(false),
        });
        let _ = handle.set(Opaque::downgrade(&inner));
        let mut tasks = vec![
            world.spawn(run::receive(inner.clone())),
            world.spawn(run::run_timers(inner.clone())),
            world.spawn(probe::run(inner.clone())),
            world.spawn(join::run(inner.clone())),
            world.spawn(run::mend(inner.clone())),
            world.spawn(known::persist(inner.clone())),
        ];
        if inner.area.is_wan() {
            tasks.push(world.spawn(datacenters::survey(inner.clone())));
        }
        if inner.settings.coordinates {
            tasks.push(world.spawn(distance::measure(inner.clone())));
        }
        Ok(Gossip { inner, tasks: Arc::new(tasks), server: Arc::new(server) })
    }

    /// All members, as this node knows them now.
    pub fn members(&self) -> GossipMembers {
        self.inner.members.borrow().clone()
    }

    /// The members, and every change of them.
    pub fn follow(&self) -> watch::Receiver<GossipMembers> {
        self.inner.members.subscribe()
    }

    /// Changes when this client agent follows another cluster.
    pub fn cluster_changes(&self) -> watch::Receiver<()> {
        self.inner.cluster_changes.subscribe()
    }

    /// The address for gossip. If the configured port was 0, it has the real port.
    pub fn address(&self) -> SocketAddr {
        self.inner.core().swim.identity().address
    }

    /// The events that this node has received.
    pub fn events(&self) -> &ReceivedUserEvents {
        &self.inner.heard
    }

    /// The coordinate of this node. `None` before the first measurement.
    pub fn coordinate(&self) -> Option<Coordinate> {
        self.inner.local_coordinate().known()
    }

    /// Joins the nodes at these addresses, and returns the number of those that responded.
    ///
    /// # Errors
    /// None responded. The error has the reason for each address.
    pub async fn join(&self, addresses: &[String]) -> Result<usize> {
        let (joined, failed) = self.inner.join(addresses).await;
        match joined {
            // The only address was this node's own.
            0 if failed.is_empty() => Ok(1),
            0 => Err(Error::Retry(failed.join("; "))),
            joined => Ok(joined),
        }
    }

    /// Whether this node has not yet tried the configured addresses, and those that it knew before its restart.
    pub fn is_joining(&self) -> bool {
        self.inner.joining.load(Ordering::Relaxed)
    }

    /// Sends an event to all agents, this one included.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if it does not fit into a datagram.
    pub async fn fire(&self, event: GossipUserEvent) -> Result<()> {
        let written = events::write(&event).ok_or_else(|| {
            Error::TooLarge(format!("an event has at most {} bytes with its name and its filters", limits::EVENT_BYTES))
        })?;
        let fired = self.inner.act(|swim, output| {
            swim.add_broadcast(&written)?;
            swim.gossip(output)
        });
        fired.await.map_err(|error| Error::Bug(error.to_string()))
    }

    /// Marks the failed nodes of this name as left. With `forget`, they also disappear from all lists.
    ///
    /// # Errors
    /// [`Error::Request`] if no node has this name.
    pub async fn dismiss(&self, name: &str, forget: bool) -> Result<()> {
        let gone = if forget { LeaveStatus::Forgotten } else { LeaveStatus::Left };
        match self.inner.dismiss(|info| info.name == name, gone).await? {
            true => Ok(()),
            // A node that runs would refute it.
            false if self.inner.core().swim.identity().name == name => Ok(()),
            false => Err(Error::Request(format!("No node found with name '{name}'"))),
        }
    }

    /// Lets the leader mark failed nodes as left.
    pub fn dismissals(&self) -> ForceLeaveHandle {
        ForceLeaveHandle(Opaque::downgrade(&self.inner))
    }

    /// Tells the others that this node leaves.
    pub async fn leave(&self) {
        let left = self.inner.act(|swim, output| {
            let info = swim.identity().clone();
            swim.change_identity(
                MemberInfo { generation: info.generation + 1, gone: LeaveStatus::Left, ..info },
                &mut *output,
            )?;
            swim.leave_cluster(output)
        });
        if let Err(error) = left.await {
            tracing::debug!(%error, "cannot tell the other nodes that this node leaves");
        }
        for _ in 0..LEAVE_REPEATS {
            self.inner.world.sleep(limits::GOSSIP_PERIOD).await;
            let _ = self.inner.act(|swim, output| swim.gossip(output)).await;
        }
        if !self.inner.settings.rejoin {
            known::forget(&self.inner).await;
        }
    }

    /// Waits until this node gives up joining (`retry_max`), and returns the reason.
    pub async fn gave_up(&self) -> Error {
        let mut gave_up = self.inner.gave_up.subscribe();
        loop {
            if let Some(error) = gave_up.borrow_and_update().clone() {
                return error;
            }
            if gave_up.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Stops. Without [`Gossip::leave`] before, the others will see this node as failed.
    pub async fn shutdown(self) {
        self.tasks.iter().for_each(Task::abort);
        if let Some(server) = Arc::into_inner(self.server) {
            server.shutdown().await;
        }
    }
}

/// Opens the TCP and the UDP socket on the same port. If the system chooses the port for TCP, another program may have
/// it for UDP.
async fn listen(
    world: &World,
    addr: SocketAddr,
    area: &GossipPool,
    identity: &rpc::RpcIdentity,
    handle: &Arc<OnceLock<WeakOpaque<GossipInner>>>,
) -> Result<(rpc::RpcServer, Arc<dyn Socket>)> {
    let mut tries = if addr.port() == 0 { limits::DNS_PORT_TRIES } else { 1 };
    loop {
        let service = Arc::new(exchange::GossipService(handle.clone()));
        let server = rpc::serve(world, addr, identity, service).await?;
        tries -= 1;
        match world.net.bind(SocketAddr::new(addr.ip(), server.addr.port())).await {
            Ok(socket) => return Ok((server, socket)),
            Err(_) if tries > 0 => server.shutdown().await,
            Err(error) => {
                server.shutdown().await;
                let doing = format!("cannot listen on {addr} for gossip (ports.serf_{})", area.name());
                return Err(Error::io(doing, &error));
            }
        }
    }
}

impl GossipInner {
    fn core(&self) -> MutexGuard<'_, SwimCore> {
        // The protocol tolerates lost messages, so it also tolerates a half-done change.
        self.core.locked()
    }

    fn encryption(&self) -> MutexGuard<'_, Encryption> {
        self.encryption.locked()
    }

    /// Decrypts a datagram. `None` if it was not encrypted with one of our keys, or if it is a repeat.
    fn decrypt(&self, datagram: &[u8]) -> Option<Vec<u8>> {
        let run_id = self.run_id();
        self.encryption().decrypt(&self.keyring.keys(), run_id, datagram)
    }

    /// Sends a datagram to the node with this `run_id`. It may be lost.
    async fn send_encrypted(&self, datagram: &[u8], to: SocketAddr, run_id: u64) {
        let encrypted = self.encryption().encrypt(&self.keyring.keys(), run_id, datagram);
        if let Err(error) = self.socket.send_to(&encrypted, to).await {
            tracing::trace!(%error, %to, "cannot send gossip");
        }
    }

    fn run_id(&self) -> u64 {
        self.core().swim.identity().run_id
    }

    /// Begins a new run without members. Their datagrams are for the old run, and no longer count.
    fn forget_members(&self, core: &mut SwimCore, output: &mut SwimOutput) {
        let old = core.swim.identity().clone();
        let info = MemberInfo { generation: old.generation + 1, run_id: self.world.entropy.u64(), ..old };
        core.swim = swim::new(info, &core.timing, self.world.entropy.u64(), self.heard.clone());
        core.detector = FailureDetector::default();
        core.timers.clear();
        output.members_changed = true;
    }

    fn local_coordinate(&self) -> MutexGuard<'_, LocalCoordinate> {
        self.local_coordinate.locked()
    }

    /// Changes the state of the protocol, and executes what the protocol requests.
    async fn act<T>(
        &self,
        act: impl FnOnce(&mut SwimProtocol, &mut SwimOutput) -> std::result::Result<T, foca::Error>,
    ) -> std::result::Result<T, foca::Error> {
        self.update(|core, _, output| act(&mut core.swim, output)).await
    }

    /// Changes the state of gossip under its lock, and then sends the datagrams that the change has produced.
    async fn update<T>(&self, update: impl FnOnce(&mut SwimCore, Instant, &mut SwimOutput) -> T) -> T {
        let (done, datagrams) = {
            let (mut output, now, mut core) = (SwimOutput::default(), self.world.clock.now(), self.core());
            let done = update(&mut core, now, &mut output);
            (done, self.apply(&mut core, now, output))
        };
        self.send_all(datagrams).await;
        done
    }

    /// Sets the timers and publishes the members after an update. Returns the datagrams to send.
    fn apply(&self, core: &mut SwimCore, now: Instant, output: SwimOutput) -> Vec<swim::OutgoingDatagram> {
        output.missed.into_iter().for_each(|member| core.missed_ping(member, now));
        // Add the new timers, and wake their task if the earliest one has changed.
        let next = core.timers.first_key_value().map(|((at, _), _)| *at);
        for (after, timer) in output.timers {
            core.count += 1;
            let order = (now + after, core.count);
            core.timers.insert(order, timer);
        }
        if core.timers.first_key_value().map(|((at, _), _)| *at) != next {
            self.planned.notify_one();
        }
        if output.members_changed {
            let members = swim::members(&core.swim);
            core.note_changes(now);
            core.servers.note(&members, self.identity.node);
            // The number of transmissions can depend on the number of members, which includes this node.
            let config = swim::config(&core.timing, core.swim.num_members() + 1);
            if let Err(error) = core.swim.set_config(config) {
                tracing::debug!(%error, "cannot adapt gossip to the size of the cluster");
            }
            self.members.send_if_modified(|known| {
                let has_changed = **known != members;
                if has_changed {
                    if let GossipPool::Wan { directory, .. } = &self.area {
                        directory.regroup(&members, &core.swim.identity().datacenter, &self.identity);
                    }
                    run::log_changes(known, &members);
                    *known = Arc::new(members);
                }
                has_changed
            });
        }
        if std::mem::take(&mut core.detector.changed) {
            self.suspected.notify_one();
        }
        output.datagrams
    }

    async fn send_all(&self, datagrams: Vec<swim::OutgoingDatagram>) {
        for (to, run_id, datagram) in datagrams {
            self.send_encrypted(&datagram, to, run_id).await;
        }
    }

    /// Marks the members that `is` selects as left or forgotten. Returns false if there is no such member.
    async fn dismiss(&self, is: impl Fn(&MemberInfo) -> bool, gone: LeaveStatus) -> Result<bool> {
        let selected = |known: &&swim::SwimMember| is(known.id()) && known.id().gone <= gone;
        let all: Vec<swim::SwimMember> = self.core().swim.iter_membership_state().filter(selected).cloned().collect();
        for known in &all {
            // A host that was rebuilt has the name of its dead predecessors. It stays if it responds.
            if all.len() > 1 && swim::lives(known) && !self.probe_leaver(known.id().id).await {
                continue;
            }
            // The next generation overrules the member's last info on every node.
            let info = MemberInfo { generation: known.id().generation + 1, gone, ..known.id().clone() };
            let sent = self.act(|swim, output| {
                swim.apply_many([swim::SwimMember::down(info)].into_iter(), true, &mut *output)?;
                swim.gossip(output)
            });
            sent.await.map_err(|error| Error::Bug(error.to_string()))?;
        }
        Ok(!all.is_empty())
    }

    /// Whether nodes at this address may take part.
    fn hears(&self, address: IpAddr) -> bool {
        let from = &self.settings.from;
        from.is_empty() || from.iter().any(|network| network.contains(&address.to_canonical()))
    }

    /// Whether this address is this node's own, for gossip or for servers.
    fn is_own(&self, address: SocketAddr) -> bool {
        let core = self.core();
        let identity = core.swim.identity();
        identity.address == address
            || (identity.address.ip(), identity.server_port) == (address.ip(), Some(address.port()))
    }

    fn id(&self) -> Uuid {
        self.core().swim.identity().addr()
    }
}

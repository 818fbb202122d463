//! One node: the real `quorate::node`, configured as an operator would, on a simulated machine. It is a server, or the client agent
//! of a host without one.
//!
//! A [`SimNode`] is what its process and the run share; [`process`] is the process.

mod setup;

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};
use std::time::Duration;

use quorate::config::Config;
use quorate::error::{Error, Result};
use quorate::limits;
use quorate::node::{Ask, Event, Node as Running};
use quorate::state::OLDEST_RUNNING_FORMAT;
use quorate::storage::{CheckpointStore, small};
use quorate::world::World;
use tokio::sync::Notify;
use uuid::Uuid;

use crate::event;
use crate::world::primitives::{Primitives, Time};
use crate::world::{Image, Machine, hold};

pub use self::setup::{Autopilot, ConfigEdit, KEY, MANAGEMENT, NodeSetup, Timeouts, WAN_TIMING, apply_edits};

/// Where nodes keep everything.
pub const DATA: &str = "/data";
/// `backup.dir`
pub const BACKUPS: &str = "/backups";
/// Port of the HTTP API.
pub const HTTP: u16 = 8500;
/// Port of etcd's API.
pub const ETCD: u16 = 2379;
/// Port of ZooKeeper's protocol.
pub const ZOOKEEPER: u16 = 2181;
/// Port of the discovery service (xDS).
pub const GRPC: u16 = 8502;
/// Port of the name server.
pub const DNS: u16 = 8600;
/// Port of the servers for other nodes.
const RPC: u16 = 8300;
/// Port of the gossip: far from that of the servers, because both change when a node moves.
const GOSSIP: u16 = 8400;

/// How soon a supervisor starts a process again that ended by itself.
pub const RESPAWN: Duration = Duration::from_millis(1000);

/// One node: its machine, and what its process and the run tell each other.
pub struct SimNode {
    /// Its machine.
    pub machine: Arc<Machine>,
    /// Its address.
    pub ip: IpAddr,
    /// How all nodes are set up.
    pub setup: NodeSetup,
    /// All servers write the entries that they apply into the same one.
    pub history: Arc<quorate_model::ModelHistory>,
    node_index: usize,
    /// Where all nodes are, as the operator would write it into their configuration.
    locations: Arc<Mutex<Vec<Location>>>,
    enlisted: AtomicBool,
    revoked: AtomicBool,
    /// Whether its disk is a copy.
    copied: AtomicBool,
    old: AtomicBool,
    stop: Notify,
    /// Whether it leaves for good when it is told to stop.
    leaves: AtomicBool,
    /// Whether it has come to serve since this was last asked.
    ready: AtomicBool,
    started: AtomicBool,
    /// The node id of its last process.
    id: Mutex<Option<Uuid>>,
    exit: Mutex<Option<ProcessExit>>,
    preparation: Mutex<Option<DataDirPreparation>>,
    /// Whether it has got a `peers.json`, and has not set its data aside yet.
    recovers: AtomicBool,
    /// What the operator has changed in its configuration.
    edits: Mutex<Vec<ConfigEdit>>,
}

/// What the operator does in the data directory, before the next process starts.
#[derive(Debug, Clone)]
pub enum DataDirPreparation {
    /// Writes a file, whose path is below [`DATA`].
    Write(&'static str, Vec<u8>),
    /// Runs `quorate operator unfollow`.
    Unfollow,
}

impl DataDirPreparation {
    async fn carry_out(self, world: &World) -> Result<()> {
        match self {
            DataDirPreparation::Write(path, bytes) => {
                let written = small::replace(world, &Path::new(DATA).join(path), |_| bytes).await;
                written.map_err(|error| Error::io(format!("cannot write {path}"), &error))
            }
            DataDirPreparation::Unfollow => quorate::fork::former::unfollow(world, Path::new(DATA)).await.map(drop),
        }
    }
}

/// Where a node is. Each time that it moves, it listens on other ports.
#[derive(Debug, Clone, Copy)]
struct Location {
    ip: IpAddr,
    moves: u16,
}

impl Location {
    fn at(self, port: u16) -> SocketAddr {
        SocketAddr::new(self.ip, port + self.moves)
    }
}

/// How a process ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProcessExit {
    /// As it was told to.
    Stopped,
    /// It has left, because a client requested it: nobody starts it again by itself.
    Left,
    /// With an error, as a process that prints it and exits with 1.
    Failed(Error),
}

impl fmt::Display for ProcessExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProcessExit::Stopped => f.write_str("as it was told to"),
            ProcessExit::Left => f.write_str("when it had left"),
            ProcessExit::Failed(error) => error.fmt(f),
        }
    }
}

impl ProcessExit {
    /// Whether it says that what is on the disk is not what was written, and what to do about it.
    pub fn refuses_data(&self) -> bool {
        matches!(self, ProcessExit::Failed(error) if error.to_string().contains("cannot be trusted"))
    }
}

fn prepare_disk(machine: &Machine) {
    [DATA, BACKUPS].into_iter().for_each(|directory| machine.disk.prepare(Path::new(directory)));
}

impl SimNode {
    /// Nodes with empty data directories. Servers that do not bootstrap the cluster do not run yet.
    pub fn all(machines: &[Arc<Machine>], ips: &[IpAddr], setup: &NodeSetup) -> Vec<Arc<Self>> {
        let locations = Arc::new(Mutex::new(ips.iter().map(|ip| Location { ip: *ip, moves: 0 }).collect()));
        let history = Arc::new(quorate_model::ModelHistory::new(crate::trace::now));
        let nodes = machines.iter().zip(ips).enumerate().map(|(node_index, (machine, ip))| {
            prepare_disk(machine);
            Arc::new(SimNode {
                machine: machine.clone(),
                ip: *ip,
                node_index,
                setup: setup.clone(),
                history: history.clone(),
                locations: Arc::clone(&locations),
                enlisted: AtomicBool::new(
                    node_index < setup.initial_servers || (node_index >= setup.servers && !setup.managed),
                ),
                revoked: AtomicBool::new(false),
                copied: AtomicBool::new(false),
                old: AtomicBool::new(node_index < setup.old_servers),
                stop: Notify::new(),
                leaves: AtomicBool::new(false),
                ready: AtomicBool::new(false),
                started: AtomicBool::new(false),
                id: Mutex::default(),
                exit: Mutex::default(),
                preparation: Mutex::default(),
                recovers: AtomicBool::new(false),
                edits: Mutex::default(),
            })
        });
        nodes.collect()
    }

    /// A server that is none of the cluster's nodes, and does not run yet. The operator completes its configuration.
    pub fn outsider(machine: Arc<Machine>, ip: IpAddr, setup: &NodeSetup) -> Arc<Self> {
        let setup = NodeSetup { initial_servers: 0, servers: 1, old_servers: 0, read_replica: false, ..setup.clone() };
        SimNode::all(&[machine], &[ip], &setup).remove(0)
    }

    /// Whether it is a server.
    pub fn is_server(&self) -> bool {
        self.node_index < self.setup.servers
    }

    /// Whether it is one of the servers that bootstrap the cluster.
    pub fn bootstraps(&self) -> bool {
        self.node_index < self.setup.initial_servers
    }

    /// Whether it is a server that never votes.
    pub fn is_read_replica(&self) -> bool {
        self.setup.read_replica && self.is_server() && !self.bootstraps()
    }

    /// Where it gossips.
    pub fn gossip_addr(&self) -> SocketAddr {
        hold(&self.locations)[self.node_index].at(GOSSIP)
    }

    /// Its next process recovers the cluster with this `peers.json`.
    pub fn recover_with(&self, peers: String) {
        self.prepare(DataDirPreparation::Write("raft/peers.json", peers.into()));
        self.recovers.store(true, Ordering::Relaxed);
    }

    /// See [`DataDirPreparation`].
    pub fn prepare(&self, preparation: DataDirPreparation) {
        *hold(&self.preparation) = Some(preparation);
    }

    /// Gives its machine, which is off, a disk: a copy, or the one that it had.
    pub fn insert_disk(&self, image: Image, is_copy: bool) {
        self.machine.put_back(image, is_copy);
        self.copied.store(is_copy, Ordering::Relaxed);
    }

    /// Lets its process refuse to run, until it gets another disk.
    pub fn allow_refusal(&self) {
        self.copied.store(true, Ordering::Relaxed);
    }

    /// Whether its process may refuse to run, again and again, because it is revoked or has a copy of a disk.
    pub fn may_refuse(&self) -> bool {
        self.is_revoked() || self.copied.load(Ordering::Relaxed)
    }

    /// Changes the configuration of its next processes.
    pub fn edit(&self, edits: &[ConfigEdit]) {
        hold(&self.edits).extend_from_slice(edits);
    }

    /// Its next processes have the configuration that the seed drew.
    pub fn undo_edits(&self) {
        hold(&self.edits).clear();
    }

    /// Where its HTTP API listens.
    pub fn http_addr(&self) -> SocketAddr {
        SocketAddr::new(self.ip, HTTP)
    }

    /// Where it listens for other nodes, if it is a server.
    pub fn rpc_addr(&self) -> SocketAddr {
        hold(&self.locations)[self.node_index].at(RPC)
    }

    /// From its next start it listens for other nodes elsewhere.
    pub fn move_on(&self) {
        hold(&self.locations)[self.node_index].moves += 1;
    }

    /// Whether it is to run: a server may join the cluster later.
    pub fn enlisted(&self) -> bool {
        self.enlisted.load(Ordering::Relaxed)
    }

    /// Lets the node run from its next start on.
    pub fn enlist(&self) {
        self.enlisted.store(true, Ordering::Relaxed);
    }

    /// Whether it is to run, and the cluster is to have it.
    pub fn is_member(&self) -> bool {
        self.enlisted() && !self.is_revoked()
    }

    /// Whether the operator has revoked it, or is about to.
    pub fn is_revoked(&self) -> bool {
        self.revoked.load(Ordering::Relaxed)
    }

    /// See [`SimNode::is_revoked`].
    pub fn set_revoked(&self, revoked: bool) {
        self.revoked.store(revoked, Ordering::Relaxed);
    }

    /// Whether its next process is the previous release. A simulated one only supports no newer cluster version.
    pub fn is_old(&self) -> bool {
        self.old.load(Ordering::Relaxed)
    }

    /// See [`SimNode::is_old`].
    pub fn set_old(&self, old: bool) {
        self.old.store(old, Ordering::Relaxed);
    }

    /// Tells its process to stop, and to leave for good before that if `leaves` says so.
    pub fn stop(&self, leaves: bool) {
        self.leaves.store(leaves, Ordering::Relaxed);
        self.stop.notify_one();
    }

    /// The node id of its last simulated process.
    pub fn id(&self) -> Option<Uuid> {
        *hold(&self.id)
    }

    /// Whether a process of it has come to serve since this was asked last.
    pub fn take_ready(&self) -> bool {
        self.ready.swap(false, Ordering::Relaxed)
    }

    /// How its process ended, once after it did.
    pub fn take_exit(&self) -> Option<ProcessExit> {
        hold(&self.exit).take()
    }

    /// The machine is lost with all that it kept; a new one takes its place.
    pub fn replace_machine(&self) {
        self.machine.disk.wipe();
        self.machine.checkpoint.wipe();
        prepare_disk(&self.machine);
    }

    /// Whether the run has told its process to stop since the last call, and if so, whether it must leave first.
    pub fn take_stop(&self) -> Option<bool> {
        let told = pin!(self.stop.notified()).poll(&mut Context::from_waker(Waker::noop())).is_ready();
        told.then(|| self.leaves.load(Ordering::Relaxed))
    }

    /// Whether its latest process has come to serve.
    pub fn has_started(&self) -> bool {
        self.started.load(Ordering::Relaxed)
    }

    /// A new process of it begins.
    pub fn starts(&self) {
        self.started.store(false, Ordering::Relaxed);
    }

    /// Its process has started.
    pub fn serves(&self) {
        self.started.store(true, Ordering::Relaxed);
        self.ready.store(true, Ordering::Relaxed);
    }

    /// Its process has ended.
    pub fn ended(&self, exit: ProcessExit) {
        hold(&self.exit).get_or_insert(exit);
    }
}

/// The process of a node, from its start. When the real one would exit, this leaves word of it and stays, for the run
/// to end it as an operating system would: at once, with all its tasks and sockets.
///
/// The future is boxed here, because otherwise each engine would compile it again, with all that it awaits.
pub fn process(node: Arc<SimNode>, engine: Primitives) -> Pin<Box<dyn Future<Output = ()>>> {
    Box::pin(async move {
        if !node.enlisted() {
            return std::future::pending().await;
        }
        let machine = node.machine.clone();
        let world = machine.boot(engine.clone());
        event!("start", "{}", machine.name);
        let life = world.clone().enter(life(node.clone(), world, engine.time.clone()));
        let exit = machine.gate.guard(engine.time, life).await.unwrap_or_else(ProcessExit::Failed);
        node.ended(exit);
        std::future::pending().await
    })
}

/// Starts the node and runs it until it stops, leaves or fails, as the command line would.
async fn life(machine: Arc<SimNode>, world: World, time: Arc<dyn Time>) -> Result<ProcessExit> {
    let mut config = Config::load(&world, &machine.flags()).await?;
    if machine.is_old() {
        config.supported_version = OLDEST_RUNNING_FORMAT;
    }
    let preparation = hold(&machine.preparation).clone();
    if let Some(preparation) = preparation {
        preparation.carry_out(&world).await?;
        *hold(&machine.preparation) = None;
    }
    let open: quorate::node::OpenCheckpoint = Box::new({
        let machine = machine.clone();
        move |world, _| Box::pin(open_checkpoint(machine, world, time))
    });
    let mut node = quorate::node::start_observed(world.clone(), config, open, vec![machine.history.clone()]).await?;
    event!("ready", "{} {}", machine.machine.name, node.node_id());
    *hold(&machine.id) = Some(node.node_id());
    machine.serves();
    loop {
        tokio::select! {
            biased;
            () = machine.stop.notified() => {
                // A node that does not stop is ended.
                let leaves = machine.leaves.load(Ordering::Relaxed);
                world.timeout(limits::LEAVE_WAIT, end(node, leaves)).await;
                return Ok(ProcessExit::Stopped);
            }
            event = node.next() => match event {
                Event::Failed(error) => return Err(error),
                Event::Asked(Ask::Leave(responder)) => {
                    let left = node.leave().await;
                    let done = left.is_ok();
                    let _ = responder.send(left);
                    if done {
                        node.shutdown().await;
                        return Ok(ProcessExit::Left);
                    }
                }
                Event::Asked(_) => {}
            },
        }
    }
}

/// The simulated checkpoint is no directory, so it does not move by itself when a recovery sets the old data aside.
async fn open_checkpoint(node: Arc<SimNode>, world: World, time: Arc<dyn Time>) -> Result<Arc<dyn CheckpointStore>> {
    if node.recovers.load(Ordering::Relaxed) {
        let names = world.disk.list(&Path::new(DATA).join("raft")).await.unwrap_or_default();
        if names.iter().any(|name| name.starts_with("replaced-")) {
            node.recovers.store(false, Ordering::Relaxed);
            node.machine.checkpoint.wipe();
        }
    }
    Ok(Arc::new(node.machine.checkpoint.open(time)))
}

async fn end(node: Running, leaves: bool) {
    if leaves && let Err(error) = node.leave().await {
        event!("leave", "{error}");
    }
    node.shutdown().await;
}

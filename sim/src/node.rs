//! One node: the real `quorate::node`, configured as an operator would, on a simulated machine. It is a server, or the client agent
//! of a host without one.
//!
//! A [`Node`] is what its process and the run share; [`process`] is the process.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};
use std::time::Duration;

use quorate::config::{Config, FlagValue, Flags};
use quorate::error::{Error, Result};
use quorate::limits;
use quorate::node::{Ask, Event, Node as Running};
use quorate::storage::CheckpointStore;
use quorate::world::World;
use serde_json::{Value, json};
use tokio::sync::Notify;

use crate::event;
use crate::world::primitives::{Primitives, Time};
use crate::world::{Machine, hold};

/// Where nodes keep everything.
const DATA: &str = "/data";
/// Port of the HTTP API.
const HTTP: u16 = 8500;
/// Port of the name server.
pub const DNS: u16 = 8600;
/// Port of the servers for other nodes.
const RPC: u16 = 8300;
/// Port of the gossip: far from that of the servers, because both change when a node moves.
pub const GOSSIP: u16 = 8400;
/// A key, if they have one.
const KEY: &str = "YSBzaW11bGF0ZWQga2V5IQ==";

/// The secret of the first token, if there is access control.
const MANAGEMENT: &str = "10000000-0000-4000-8000-000000000001";

/// How soon a supervisor starts a process again that ended by itself.
pub const RESPAWN: Duration = Duration::from_millis(1000);

/// How all nodes of a run are set up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setup {
    /// How many of them found the cluster; other servers join it later.
    pub founders: usize,
    /// How many are servers. Behind them come the client agents.
    pub servers: usize,
    /// Whether they find each other by gossip; otherwise each server is told where the others are.
    pub gossip: bool,
    /// `raft_snapshot_interval`
    pub checkpoint_every: Duration,
    /// `raft_trailing_logs`
    pub trailing: u64,
    /// `history.revisions`
    pub history: u64,
    /// Whether they answer DNS, and if so, whether they ask the leader first.
    pub names: Option<bool>,
    /// `encrypt`: whether they have a key, and encrypt what they say to each other.
    pub encrypted: bool,
    /// `acl`: whether there is access control. A request without a token has all rights then, so only those who send one notice.
    pub access: bool,
}

/// One node: its machine, and what its process and the run tell each other.
pub struct Node {
    /// Its machine.
    pub machine: Arc<Machine>,
    /// Its address.
    pub ip: IpAddr,
    place: usize,
    setup: Setup,
    /// Where all nodes are, as the operator would write it into their configuration.
    places: Arc<Mutex<Vec<Place>>>,
    enlisted: AtomicBool,
    old: AtomicBool,
    stop: Notify,
    /// Whether it leaves for good when it is told to stop.
    leaves: AtomicBool,
    /// Whether it has come to serve since this was last asked.
    ready: AtomicBool,
    exit: Mutex<Option<Exit>>,
}

/// Where a node is. Each time that it moves, it listens on other ports.
#[derive(Debug, Clone, Copy)]
struct Place {
    ip: IpAddr,
    moves: u16,
}

impl Place {
    fn at(self, port: u16) -> SocketAddr {
        SocketAddr::new(self.ip, port + self.moves)
    }
}

/// How a process ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Exit {
    /// As it was told to.
    Stopped,
    /// It has left, because a client asked for it: nobody starts it again by itself.
    Left,
    /// With an error, as a process that prints it and exits with 1.
    Failed(Error),
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Exit::Stopped => f.write_str("as it was told to"),
            Exit::Left => f.write_str("when it had left"),
            Exit::Failed(error) => error.fmt(f),
        }
    }
}

impl Exit {
    /// Whether it says that what is on the disk is not what was written, and what to do about it.
    pub fn refuses_data(&self) -> bool {
        matches!(self, Exit::Failed(error) if error.to_string().contains("cannot be trusted"))
    }
}

impl Node {
    /// Nodes with empty data directories. Servers that do not found the cluster do not run yet.
    pub fn all(machines: &[Arc<Machine>], ips: &[IpAddr], setup: &Setup) -> Vec<Arc<Self>> {
        let places = Arc::new(Mutex::new(ips.iter().map(|ip| Place { ip: *ip, moves: 0 }).collect()));
        let nodes = machines.iter().zip(ips).enumerate().map(|(place, (machine, ip))| {
            machine.disk.prepare(Path::new(DATA));
            Arc::new(Node {
                machine: machine.clone(),
                ip: *ip,
                place,
                setup: setup.clone(),
                places: Arc::clone(&places),
                enlisted: AtomicBool::new(place < setup.founders || place >= setup.servers),
                old: AtomicBool::new(false),
                stop: Notify::new(),
                leaves: AtomicBool::new(false),
                ready: AtomicBool::new(false),
                exit: Mutex::default(),
            })
        });
        nodes.collect()
    }

    /// Whether it is a server.
    pub fn is_server(&self) -> bool {
        self.place < self.setup.servers
    }

    /// Whether it is one of the servers that found the cluster.
    pub fn founds(&self) -> bool {
        self.place < self.setup.founders
    }

    /// Where its HTTP API listens.
    pub fn http_addr(&self) -> SocketAddr {
        SocketAddr::new(self.ip, HTTP)
    }

    /// Where it listens for other nodes, if it is a server.
    pub fn rpc_addr(&self) -> SocketAddr {
        hold(&self.places)[self.place].at(RPC)
    }

    /// From its next start it listens for other nodes elsewhere.
    pub fn move_on(&self) {
        hold(&self.places)[self.place].moves += 1;
    }

    /// Whether it answers DNS.
    pub fn answers_names(&self) -> bool {
        self.setup.names.is_some()
    }

    /// Whether it controls access.
    pub fn controls_access(&self) -> bool {
        self.setup.access
    }

    /// Whether it gossips.
    pub fn gossips(&self) -> bool {
        self.setup.gossip
    }

    /// Whether it is to run: a server may join the cluster later.
    pub fn enlisted(&self) -> bool {
        self.enlisted.load(Ordering::Relaxed)
    }

    /// From its next start it is.
    pub fn enlist(&self) {
        self.enlisted.store(true, Ordering::Relaxed);
    }

    /// Whether its next process is an older version of the program. Only real processes have versions.
    pub fn is_old(&self) -> bool {
        self.old.load(Ordering::Relaxed)
    }

    /// See [`Node::is_old`].
    pub fn set_old(&self, old: bool) {
        self.old.store(old, Ordering::Relaxed);
    }

    /// Tells its process to stop, and to leave for good before that if `leaves` says so.
    pub fn stop(&self, leaves: bool) {
        self.leaves.store(leaves, Ordering::Relaxed);
        self.stop.notify_one();
    }

    /// Whether a process of it has come to serve since this was asked last.
    pub fn take_ready(&self) -> bool {
        self.ready.swap(false, Ordering::Relaxed)
    }

    /// How its process ended, once after it did.
    pub fn take_exit(&self) -> Option<Exit> {
        hold(&self.exit).take()
    }

    /// The machine is lost with all that it kept; a new one takes its place.
    pub fn replace_machine(&self) {
        self.machine.disk.wipe();
        self.machine.checkpoint.wipe();
        self.machine.disk.prepare(Path::new(DATA));
    }

    /// Whether the run has told its process to stop since the last call, and if so, whether it must leave first.
    pub fn take_stop(&self) -> Option<bool> {
        let told = pin!(self.stop.notified()).poll(&mut Context::from_waker(Waker::noop())).is_ready();
        told.then(|| self.leaves.load(Ordering::Relaxed))
    }

    /// Its process has started.
    pub fn serves(&self) {
        self.ready.store(true, Ordering::Relaxed);
    }

    /// Its process has ended.
    pub fn ended(&self, exit: Exit) {
        hold(&self.exit).get_or_insert(exit);
    }

    /// Its configuration file, for a real process.
    pub fn configuration(&self) -> Value {
        let Flags { scalars, lists, .. } = self.flags();
        let mut file = json!({});
        for FlagValue { key, value, .. } in scalars.into_iter().chain(lists) {
            *key.split('.').fold(&mut file, |place, part| &mut place[part]) = value;
        }
        file
    }

    fn flags(&self) -> Flags {
        let places = hold(&self.places).clone();
        let set = |key, value: Value| FlagValue { flag: "-simulated", key, value };
        let mut scalars = vec![
            set("server", json!(self.is_server())),
            set("node_name", json!(self.machine.name)),
            set("data_dir", json!(DATA)),
            set("bind_addr", json!(self.ip.to_string())),
            set("client_addr", json!("0.0.0.0")),
            set("ports.http", json!(HTTP)),
            set("ports.dns", json!(self.setup.names.map_or(-1, |_| i32::from(DNS)))),
            set("dns_config.allow_stale", json!(self.setup.names != Some(true))),
            set("ports.server", json!(places[self.place].at(RPC).port())),
            set(
                "ports.serf_lan",
                if self.setup.gossip { json!(places[self.place].at(GOSSIP).port()) } else { json!(-1) },
            ),
            set("retry_interval", json!("1s")),
            // As small as may be: files are full and reused more often.
            set("raft_logstore.wal.segment_size_mb", json!(limits::MIN_SEGMENT_BYTES / limits::MIB)),
            set("raft_snapshot_interval", json!(format!("{}ms", self.setup.checkpoint_every.as_millis()))),
            set("raft_trailing_logs", json!(self.setup.trailing)),
            set("history.revisions", json!(self.setup.history)),
        ];
        if self.setup.encrypted {
            scalars.push(set("encrypt", json!(KEY)));
        }
        if self.setup.access {
            let tokens = ["acl.tokens.initial_management", "acl.tokens.default"];
            scalars.extend([set("acl.enabled", json!(true)), set("acl.default_policy", json!("deny"))]);
            scalars.extend(tokens.map(|key| set(key, json!(MANAGEMENT))));
        }
        if self.setup.founders == 1 && self.place == 0 {
            scalars.push(set("bootstrap", json!(true)));
        } else if self.place < self.setup.founders {
            scalars.push(set("bootstrap_expect", json!(self.setup.founders)));
        }
        // A new node names the servers that were there before it; they need not name it.
        let port = if self.setup.gossip { GOSSIP } else { RPC };
        let known = places.iter().take(self.setup.founders).enumerate().filter(|(place, _)| *place != self.place);
        let others: Vec<String> = known.map(|(_, place)| place.at(port).to_string()).collect();
        let lists = if others.is_empty() { Vec::new() } else { vec![set("retry_join", json!(others))] };
        Flags { scalars, lists, ..Flags::default() }
    }
}

/// The process of a node, from its start. When the real one would exit, this leaves word of it and stays, for the run
/// to end it as an operating system would: at once, with all its tasks and sockets.
///
/// The future is boxed here, because otherwise each engine would compile it again, with all that it awaits.
pub fn process(node: Arc<Node>, engine: Primitives) -> Pin<Box<dyn Future<Output = ()>>> {
    Box::pin(async move {
        if !node.enlisted() {
            return std::future::pending().await;
        }
        let machine = node.machine.clone();
        let world = machine.boot(engine.clone());
        event!("start", "{}", machine.name);
        let life = world.clone().enter(life(node.clone(), world, engine.time.clone()));
        let exit = machine.gate.guard(engine.time, life).await.unwrap_or_else(Exit::Failed);
        node.ended(exit);
        std::future::pending().await
    })
}

/// What the command line does with a node that runs.
async fn life(own: Arc<Node>, world: World, time: Arc<dyn Time>) -> Result<Exit> {
    let config = Config::load(&world, &own.flags()).await?;
    let checkpoint = own.machine.checkpoint.clone();
    let open: quorate::node::OpenCheckpoint =
        Box::new(move |_, _| Box::pin(async move { Ok(Arc::new(checkpoint.open(time)) as Arc<dyn CheckpointStore>) }));
    let mut node = quorate::node::start_with(world.clone(), config, open).await?;
    event!("ready", "{} {}", own.machine.name, node.node_id());
    own.serves();
    loop {
        tokio::select! {
            biased;
            () = own.stop.notified() => {
                // A node that does not stop is ended.
                let leaves = own.leaves.load(Ordering::Relaxed);
                world.timeout(limits::LEAVE_WAIT, end(node, leaves)).await;
                return Ok(Exit::Stopped);
            }
            event = node.next() => match event {
                Event::Failed(error) => return Err(error),
                Event::Asked(Ask::Leave(answer)) => {
                    let left = node.leave().await;
                    let done = left.is_ok();
                    let _ = answer.send(left);
                    if done {
                        node.shutdown().await;
                        return Ok(Exit::Left);
                    }
                }
                Event::Asked(_) => {}
            },
        }
    }
}

async fn end(node: Running, leaves: bool) {
    if leaves && let Err(error) = node.leave().await {
        event!("leave", "{error}");
    }
    node.shutdown().await;
}

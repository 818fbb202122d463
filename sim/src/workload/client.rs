//! What every client has, whatever it does: a name, a machine, chance of its own, and a connection.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use quorate::world::{Instant, World};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::http::{Http, Reply, Sending, excerpt, mismatch};
use super::{MachineAction, SharedRunState};
use crate::nemesis::Trap;
use crate::node::SimNode;
use crate::record::player::RecordedClient;
use crate::rng::Rng;
use crate::world::Machine;
use crate::world::traps;

/// How long [`WorkloadClient::call`] waits for a response.
const TIMEOUT: Duration = Duration::from_secs(4);
/// Between two attempts of [`CalmCluster::retry`].
const AGAIN: Duration = Duration::from_millis(250);

/// A client.
pub struct WorkloadClient {
    /// Its name.
    pub player: RecordedClient,
    /// Time, sockets and tasks. The host is shared with other clients, so a port may be taken.
    pub world: World,
    /// What is wrong with its clock, and what holds it back.
    pub machine: Arc<Machine>,
    /// The run.
    pub shared: Arc<SharedRunState>,
    /// The source of its random choices.
    pub rng: Rng,
    /// Its connection, to one server at a time.
    pub http: Http,
    /// The nodes that it turns to.
    pub nodes: Vec<SocketAddr>,
    /// Operations that it may still begin.
    left: u32,
}

impl WorkloadClient {
    /// A client of all nodes.
    pub fn new(
        player: RecordedClient,
        world: World,
        machine: Arc<Machine>,
        shared: Arc<SharedRunState>,
        rng: Rng,
    ) -> Self {
        let nodes = shared.nodes.clone();
        let http = Http::new(&world, nodes[player.number as usize % nodes.len()]);
        let left = shared.max_operations.unwrap_or(u32::MAX);
        WorkloadClient { player, world, machine, shared, rng, http, nodes, left }
    }

    /// Another client with the same name and host, and its own connection to one of `nodes`. `role` names its random
    /// stream.
    pub fn beside(&self, role: &str, nodes: &[SocketAddr]) -> WorkloadClient {
        let WorkloadClient { player, world, machine, shared, .. } = self;
        let rng = Rng::named(world.entropy.u64(), role);
        let mut client = WorkloadClient::new(*player, world.clone(), machine.clone(), shared.clone(), rng);
        client.nodes = nodes.into();
        client.switch_server();
        client
    }

    /// Whether to begin one more operation: the storm lasts, and there have been fewer than `--most`.
    pub fn goes_on(&mut self) -> bool {
        let more = self.left > 0 && self.shared.storms();
        self.left = self.left.saturating_sub(1);
        more
    }

    /// Goes on with another node, or the same.
    pub fn switch_server(&mut self) {
        let node = *self.rng.pick(&self.nodes);
        self.http.switch_to(node);
    }

    /// The Rust client that users run, for the same node.
    ///
    /// # Panics
    /// Never: only a token can be invalid.
    pub fn library(&self) -> quorate::client::http::Http {
        let address = quorate::client::address::Address::of(&self.http.server());
        quorate::client::http::Http::new(self.world.clone(), address, None).expect("it has no token")
    }

    /// Waits for some milliseconds.
    pub async fn pause(&mut self, min: u64, max: u64) {
        let pause = Duration::from_millis(self.rng.between(min, max));
        self.world.sleep(pause).await;
    }

    /// Sends a request and waits for its response, at most for `timeout`.
    pub fn send<'a>(
        &'a mut self,
        method: Method,
        path: &'a str,
        body: impl Into<Bytes>,
        timeout: Duration,
    ) -> Sending<'a> {
        self.http.send(method, path, None, body, timeout)
    }

    /// Sends JSON, or no body for null. Returns the response, which is null unless it is JSON.
    ///
    /// # Errors
    /// What came in place of status 200.
    pub async fn call(&mut self, method: Method, path: &str, body: Value) -> Result<Value, String> {
        let body = if body.is_null() { Bytes::new() } else { body.to_string().into() };
        match self.send(method.clone(), path, body.clone(), TIMEOUT).await {
            Reply::Response { status: 200, body, .. } => Ok(serde_json::from_slice(&body).unwrap_or_default()),
            reply => {
                let request = format!("{method} {path} {}", excerpt(&body));
                Err(format!("a request fails at {}{}", self.http.server(), mismatch(&request, "200", reply)))
            }
        }
    }

    /// [`WorkloadClient::call`] with `PUT`.
    ///
    /// # Errors
    /// The same.
    pub async fn put(&mut self, path: &str, body: Value) -> Result<Value, String> {
        self.call(Method::PUT, path, body).await
    }

    /// Reads a JSON response.
    ///
    /// # Errors
    /// What came in its place.
    pub async fn get<T: DeserializeOwned>(&mut self, path: &str) -> Result<T, String> {
        let response = self.call(Method::GET, path, Value::Null).await?;
        serde_json::from_value(response).map_err(|error| format!("{path}: {error}"))
    }

    /// Waits until the cluster serves, or the storm is over.
    pub async fn await_cluster(&mut self) {
        while self.shared.storms() && self.get::<Value>("/v1/operator/cluster").await.is_err() {
            self.switch_server();
            self.pause(300, 1_000).await;
        }
    }
}

/// The cluster as an audit gets it: the faults have ended, and all servers agree.
pub struct CalmCluster {
    /// The observer's own.
    pub world: World,
    /// The run.
    pub shared: Arc<SharedRunState>,
    /// The nodes that run: the servers of the cluster, and client agents.
    pub nodes: Vec<SocketAddr>,
    machine: Arc<Machine>,
    /// The next client.
    player: RecordedClient,
    clients: AtomicU32,
}

impl CalmCluster {
    /// The cluster of these running nodes. Its clients run on the observer's machine.
    pub fn new(observer: &WorkloadClient, nodes: Vec<SocketAddr>) -> Self {
        let WorkloadClient { player, world, machine, shared, .. } = observer;
        let (world, shared, machine) = (world.clone(), shared.clone(), machine.clone());
        CalmCluster { world, shared, nodes, machine, player: *player, clients: AtomicU32::new(0) }
    }

    /// A new client of a random node. It has a number of its own, so the values that it writes are unique.
    pub fn client(&self) -> WorkloadClient {
        let number = self.player.number + self.clients.fetch_add(1, Ordering::Relaxed);
        let (player, rng) = (RecordedClient { number, ..self.player }, Rng::new(self.world.entropy.u64()));
        let client = WorkloadClient::new(player, self.world.clone(), self.machine.clone(), self.shared.clone(), rng);
        let mut client = WorkloadClient { nodes: self.nodes.clone(), ..client };
        client.switch_server();
        client
    }

    /// Until [`traps::clear`], a node can crash once in the middle of a procedure. It starts again at once.
    pub(crate) fn set_trap(&self, module: &str) {
        let trap = Trap::in_procedure(module, &mut Rng::new(self.world.entropy.u64()));
        traps::set(trap, self.shared.hosts.iter().map(|node| node.machine.clone()).collect());
    }

    /// Switches a node off and on, and waits until its old process can respond to no request.
    pub(crate) async fn power_cycle(&self, node: &SimNode) {
        let boots = node.machine.boots();
        [MachineAction::Off, MachineAction::On]
            .into_iter()
            .for_each(|switch| self.shared.machines.switch(node.ip, switch));
        while node.machine.boots() == boots {
            self.world.sleep(Duration::from_millis(10)).await;
        }
    }

    /// One more client, of this node.
    pub fn client_of(&self, node: SocketAddr) -> WorkloadClient {
        let mut client = self.client();
        client.http.switch_to(node);
        client
    }

    /// Attempts that go on for this long: `while retry.again(attempt).await? {}`.
    pub fn retry(&self, time: Duration) -> Retry {
        Retry { world: self.world.clone(), began: self.world.clock.now(), time }
    }

    /// Polls the condition `so` until it returns `Ok`, for at most `time`.
    ///
    /// # Errors
    /// The last error of `so`, when time is up.
    pub async fn until(&self, time: Duration, mut so: impl FnMut() -> Result<(), String>) -> Result<(), String> {
        let began = self.world.clock.now();
        loop {
            match so() {
                Ok(()) => return Ok(()),
                Err(reason) if self.world.clock.now().since(began) > time => {
                    return Err(format!("after {time:?} {reason}"));
                }
                Err(_) => self.world.sleep(Duration::from_millis(20)).await,
            }
        }
    }
}

/// See [`CalmCluster::retry`].
pub struct Retry {
    world: World,
    began: Instant,
    time: Duration,
}

impl Retry {
    /// Whether to try again after this outcome. It pauses first.
    ///
    /// # Errors
    /// The outcome, when time is up.
    pub async fn again<T>(&self, outcome: Result<T, String>) -> Result<bool, String> {
        let Err(reason) = outcome else { return Ok(false) };
        if self.world.clock.now().since(self.began) > self.time {
            return Err(format!("after {:?} {reason}", self.time));
        }
        self.world.sleep(AGAIN).await;
        Ok(true)
    }
}

//! Without a majority, nothing is served that needs one (R1, G1.1), and nothing is refused for the lack of it (A1).
//!
//! In calm, all servers but one stand still. That one and a client agent then get a request of each kind. Each must fail
//! as unavailable: success would be a guess, and a 4xx would tell the client that its key, session or token is gone.
//! Changes of permissions are under way when the others stop, and one that is refused must not be done (R3).

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{join, join_all};
use hyper::Method;
use quorate::limits;
use quorate::zookeeper::client as zookeeper;
use quorate::zookeeper::wire::{ConnectHandshake, opcode};
use serde_json::{Value, json};

use super::http::Reply;
use super::{CalmCluster, MachineAction, Workload, WorkloadClient, WorkloadInfo, dns, rows};
use crate::node::{NodeSetup, ZOOKEEPER};
use crate::rng::Rng;
use crate::trace;

/// Until the servers stand still, and their last messages have arrived.
const SETTLE: Duration = Duration::from_millis(100);
/// So many clients change permissions for so long before the outage. It then finds them at different steps of a
/// request.
const WRITERS: usize = 6;
const WRITING: Duration = Duration::from_millis(150);
/// With lease reads, a leader may serve default reads for this long without a majority.
const READ_LEASE: Duration = Duration::from_millis(300);
/// Longer than a request waits for a leader.
const TIMEOUT: Duration = limits::LEADER_WAIT.saturating_add(Duration::from_secs(1));
/// How long the cluster may take to work again.
const RECOVERY: Duration = Duration::from_secs(30);
/// The timeout of the session of ZooKeeper's protocol.
const SESSION: Duration = Duration::from_secs(4);
/// A session with this TTL lives long enough for routine renewals, and is due for one after half of it.
const ROUTINE_TTL: Duration = Duration::from_secs(3);
/// Linearizable reads of each table.
const READS: [&str; 6] = [
    "/v1/kv/minority",
    "/v1/session/list",
    "/v1/catalog/nodes?consistent",
    "/v1/health/service/consul?consistent",
    "/v1/query",
    "/v1/snapshot",
];
const ACL_READS: [&str; 2] = ["/v1/acl/token/self", "/v1/acl/policies"];

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct MinorityWorkload {
    plays: bool,
    failed: AtomicU64,
}

#[async_trait]
impl Workload for MinorityWorkload {
    fn draw(seed: u64) -> Self {
        MinorityWorkload { plays: Rng::named(seed, "minority").chance(400), failed: AtomicU64::new(0) }
    }

    fn fits(&self, setup: &NodeSetup) -> bool {
        setup.initial_servers > 1
    }

    fn about(&self) -> WorkloadInfo {
        let what = "ask a server and a client agent in calm, while all other servers stand still";
        WorkloadInfo { name: "minority", letter: "mi", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.plays.into()
    }

    fn drawn(&self) -> String {
        "which asks a server without a majority at the end".into()
    }

    async fn play(&self, _: WorkloadClient) {}

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let mut client = calm.client();
        let configuration: Value = client.get("/v1/operator/raft/configuration").await?;
        let voters = configuration["Servers"].as_array().into_iter().flatten().filter(|server| server["Voter"] == true);
        let voters: Vec<&Value> = voters.collect();
        // `lone` is the one server that keeps running. Mostly it is the leader.
        let leader = voters.iter().find(|server| server["Leader"] == true).filter(|_| client.rng.chance(700));
        let lone = leader.or(voters.first()).and_then(|server| calm.shared.node(&server["Node"]));
        let Some(lone) = lone.filter(|_| voters.len() > 1) else { return Ok(()) };
        client.http.switch_to(lone);
        // A routine renewal waits for a heartbeat to confirm the leader, and any other begins a round.
        let is_routine = client.rng.chance(500);
        let ttl = format!("{}s", if is_routine { ROUTINE_TTL.as_secs() } else { 60 });
        let session = client.put("/v1/session/create", json!({"Name": "minority", "TTL": ttl})).await?;
        if is_routine {
            calm.world.sleep(ROUTINE_TTL / 2).await;
        }
        let session = session["ID"].as_str().unwrap_or_default();

        let (agents, servers): (Vec<SocketAddr>, _) = calm.nodes.iter().partition(|node| calm.shared.is_agent(**node));
        let switch = |switch| {
            let others = servers.iter().filter(|server| **server != lone);
            others.for_each(|server| calm.shared.machines.switch(server.ip(), switch));
        };
        let pinging = open_session(calm, lone).await?;
        let (writers, until) = (if calm.shared.setup.access { WRITERS } else { 0 }, trace::now() + WRITING);
        let changes = join_all((0..writers).map(|_| create_roles(calm.client_of(lone), until + SETTLE)));
        let outage = async {
            calm.world.sleep(WRITING).await;
            switch(MachineAction::Pause);
            calm.world.sleep(SETTLE).await;
            let asked = [&lone].into_iter().chain(agents.first()).map(|node| self.ask(calm, *node, session));
            let (outcomes, pinged) = join(join_all(asked), ping(calm, pinging)).await;
            switch(MachineAction::Resume);
            outcomes.into_iter().chain([pinged]).collect::<Result<(), _>>()
        };
        let (outcome, refused) = join(outage, changes).await;
        outcome?;

        let retry = calm.retry(RECOVERY);
        for node in &calm.nodes {
            client.http.switch_to(*node);
            while retry.again(client.put(&format!("/v1/session/destroy/{session}"), Value::Null).await).await? {}
        }
        for name in refused.into_iter().flatten() {
            if !rows::read(&mut client, &format!("/v1/acl/role/name/{name}?consistent")).await?.is_empty() {
                return Err(format!("R3: {lone} has refused to create the role {name}, and it exists"));
            }
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("requests without a majority", self.failed.load(Ordering::Relaxed))]
    }
}

impl MinorityWorkload {
    /// Sends all requests to a node at once. None may get a status below 500.
    async fn ask(&self, calm: &CalmCluster, node: SocketAddr, session: &str) -> Result<(), String> {
        let setup = &calm.shared.setup;
        let lease = if setup.lease_reads { READ_LEASE } else { Duration::ZERO };
        let reads = READS.iter().chain(ACL_READS.iter().filter(|_| setup.access));
        let reads = reads.map(|path| (Method::GET, (*path).to_string()));
        let writes = [format!("/v1/session/renew/{session}"), "/v1/kv/minority".into()].map(|path| (Method::PUT, path));
        let requests = reads.chain(writes).map(|(method, path)| async move {
            // Wait out the read lease, during which a default read may still succeed.
            if method == Method::GET && !path.ends_with("?consistent") && !lease.is_zero() {
                calm.world.sleep(lease).await;
            }
            match calm.client_of(node).send(method.clone(), &path, "", TIMEOUT).await {
                reply @ Reply::Response { status: ..500, .. } => {
                    Err(format!("R1: without a majority, {node} answers {method} {path} with {reply}"))
                }
                _ => Ok(self.failed.fetch_add(1, Ordering::Relaxed)),
            }
        });
        let resolved = async {
            let fresh = setup.names == Some(true) && !setup.dns_cache;
            if !lease.is_zero() {
                calm.world.sleep(lease).await;
            }
            if fresh { dns::ports(&calm.world, node, "consul", &mut calm.client().rng).await } else { None }
        };
        match join(join_all(requests), resolved).await {
            (_, Some(_)) => Err(format!("S1: without a majority, {node} resolves a name although allow_stale is off")),
            (responses, None) => responses.into_iter().try_for_each(|response| response.map(drop)),
        }
    }
}

/// Creates one role after the other. Returns the name of the first that is refused, unless its outcome is unknown.
async fn create_roles(mut client: WorkloadClient, until: Duration) -> Option<String> {
    client.pause(0, WRITING.as_millis() as u64).await;
    while trace::now() < until {
        let name = format!("minority-{:x}", client.rng.u64());
        match client.send(Method::PUT, "/v1/acl/role", json!({"Name": name}).to_string(), TIMEOUT).await {
            Reply::Response { status: 200, .. } => {}
            Reply::Response { status: 504, .. } | Reply::Lost | Reply::NotSent => break,
            Reply::Response { .. } => return Some(name),
        }
    }
    None
}

/// A session of ZooKeeper's protocol, if the servers speak it.
async fn open_session(
    calm: &CalmCluster,
    server: SocketAddr,
) -> Result<Option<zookeeper::ZooKeeperFrameClient>, String> {
    if !calm.shared.setup.zookeeper {
        return Ok(None);
    }
    let hello =
        ConnectHandshake { timeout: SESSION.as_millis() as i32, password: vec![0; 16], ..ConnectHandshake::default() };
    let connecting = async {
        let stream = calm.world.net.connect(SocketAddr::new(server.ip(), ZOOKEEPER)).await?;
        zookeeper::ZooKeeperFrameClient::connect(stream, 0, &hello).await
    };
    let connected = calm.world.timeout(SESSION, connecting).await.and_then(Result::ok);
    connected.map(|(session, _)| Some(session)).ok_or(format!("Z1: {server} opens no session in calm"))
}

/// Checks that a server without a majority answers no ping (Z4), even if it still believes that it leads. The pause
/// makes the session's last renewal too old to cover the response.
async fn ping(calm: &CalmCluster, session: Option<zookeeper::ZooKeeperFrameClient>) -> Result<(), String> {
    let Some(mut session) = session else { return Ok(()) };
    calm.world.sleep(SESSION / 6).await;
    // ZooKeeper reserves the xid -2 for pings.
    session.queue(-2, opcode::PING, |out| out);
    let pinging = async { session.flush().await.and(session.receive().await) };
    match calm.world.timeout(SESSION, pinging).await {
        Some(Ok(_)) => Err("Z4: a server without a majority answers a ping".into()),
        _ => Ok(()),
    }
}

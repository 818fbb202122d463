//! Lock holders that behave like Consul's Go client (R8).
//!
//! Such a holder has no deadline, and a failed renewal tells it nothing. It believes in its lock until its consistent
//! blocking query shows another holder, or fails. So only the end of that query keeps it from working beside its successor.
//!
//! In the storm, sessions are short and faults come together, so a holder must only learn of its successor within a bound.
//! In calm, a holder with a TTL of 10 s loses all links of its node, and must give up before a rival gets the lock.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate::client::lock::LOCK_FLAGS;
use quorate::limits;
use quorate_base::probe;
use serde_json::{Value, json};

use super::http::Reply;
use super::{CalmCluster, MachineAction, Workload, WorkloadClient, WorkloadInfo};
use crate::check::{self, CheckReport, Checker};
use crate::event;
use crate::record::book::LockBelief;
use crate::record::evidence::RunEvidence;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

pub const NAME: &str = "consul-locks";
const CHECKER: Checker = (NAME, "R8: a holder that only watches its key soon learns of its successor");
const LOCK: &str = "consul-lock/storm";
const AUDITED_LOCK: &str = "consul-lock/calm";
/// How long after a cut the holder may believe (R8).
const BOUND: Duration = Duration::from_secs(13);
/// How long a holder may still believe in the storm, once it has a successor. It is longer than `BOUND`, because a
/// server that was paused or has restarted waits for a leader anew.
const STORM_BOUND: Duration = BOUND.saturating_add(limits::LEADER_WAIT);
/// The shortest TTL that Consul allows.
const CONSUL_TTL: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(3);
/// How often a holder checks that it runs and reaches its node, and how long that may take.
const PING: Duration = Duration::from_millis(500);
/// How long the cluster may take to work again, and to grant a lock after the delay of a restore.
const RECOVERY: Duration = Duration::from_secs(120);

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct ConsulLocks {
    pub clients: u32,
    ttl: Duration,
    /// Whether the audit cuts a holder off.
    pub cuts_off: bool,
    claims: Mutex<Vec<LockBelief>>,
}

#[async_trait]
impl Workload for ConsulLocks {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, NAME);
        let clients = if rng.chance(500) { 2 } else { 0 };
        let ttl = Duration::from_secs(*rng.pick(&[1, 2, 3, 10]));
        ConsulLocks { clients, ttl, cuts_off: rng.chance(400), claims: Mutex::default() }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "hold a lock as Consul's Go client does, until their blocking query shows a loss or fails";
        let verdict = "no client of Consul kept believing in a lost lock";
        WorkloadInfo { name: NAME, letter: "cl", what, verdict, checkers: &[CHECKER] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        let end = if self.cuts_off { ", and one is cut off at the end" } else { "" };
        format!("whose sessions have a TTL of {:?}{end}", self.ttl)
    }

    async fn play(&self, mut client: WorkloadClient) {
        while client.goes_on() {
            client.switch_server();
            if let Ok(session) = Session::create(&mut client, self.ttl).await {
                let renewer = beside(&client);
                tokio::select! {
                    biased;
                    () = self.contend(&mut client, &session) => {}
                    () = session.keep(renewer) => {}
                }
                let _ = session.destroy(&mut client).await;
            }
            client.pause(200, 1_000).await;
        }
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        if !self.cuts_off {
            return Ok(());
        }
        let (mut client, retry) = (calm.client(), calm.retry(RECOVERY));
        let mut voters = Vec::new();
        while retry.again(read_voters(&mut client).await.map(|found| voters = found)).await? {}
        // The others must keep a majority.
        let nodes = Vec::from_iter(calm.nodes.iter().filter(|node| voters.len() > 2 || !voters.contains(node)));
        if nodes.is_empty() {
            return Ok(());
        }
        let node = **client.rng.pick(&nodes);
        let Some(other) = voters.iter().find(|voter| **voter != node) else { return Ok(()) };
        cut_off_holder(calm, node, *other).await?;

        // Autopilot may have removed the server meanwhile.
        let is_back =
            |now: Vec<_>| (now.len() >= voters.len()).then_some(()).ok_or(format!("{node} does not vote again"));
        let retry = calm.retry(RECOVERY);
        while retry.again(read_voters(&mut client).await.and_then(is_back)).await? {}
        Ok(())
    }

    fn check(&self, _: &RunEvidence, report: &mut CheckReport) {
        report.add(CHECKER.0, None, check::consul_locks::check(&hold(&self.claims), STORM_BOUND));
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("locks held by clients of Consul", hold(&self.claims).len() as u64)]
    }
}

impl ConsulLocks {
    /// Acquires the lock, and holds it for a while.
    async fn contend(&self, client: &mut WorkloadClient, session: &Session) {
        let fence = loop {
            match session.acquire(client, LOCK).await {
                Ok(Some(fence)) => break fence,
                Ok(None) if client.shared.storms() => client.pause(500, 1_500).await,
                _ => return,
            }
        };
        let from = trace::now();
        let end = if client.rng.chance(500) { from + client.rng.within(CONSUL_TTL) } else { Duration::MAX };
        let mut claim = LockBelief { client: client.player, lock: LOCK.into(), fence, from, until: from };
        let pinger = beside(client);
        tokio::select! {
            biased;
            () = session.monitor(client, LOCK) => {}
            () = extend_while_connected(pinger, &mut claim, end) => {}
        }
        event!("believed", "{claim}");
        hold(&self.claims).push(claim);
    }
}

/// Extends a claim until `end`, or the end of the storm. It stops earlier if the client stands still or does not reach its
/// node, because nobody can tell such a client anything.
async fn extend_while_connected(mut client: WorkloadClient, claim: &mut LockBelief, end: Duration) {
    let node = client.http.server().ip();
    while client.shared.storms() && claim.until < end {
        client.world.sleep(PING).await;
        // Every node serves this method itself.
        let has_response = matches!(client.send(Method::OPTIONS, "/v1/kv/", "", PING).await, Reply::Response { .. });
        // A round takes at most two `PING`s, the sleep and the request. After three, the client has stood still.
        if !has_response
            || trace::now() > claim.until + 3 * PING
            || client.shared.machines.severed_since(node, claim.from)
        {
            return;
        }
        claim.until = trace::now();
    }
}

/// Cuts the node of a holder off, while a rival asks the `other` node for the lock.
async fn cut_off_holder(calm: &CalmCluster, node: SocketAddr, other: SocketAddr) -> Result<(), String> {
    let (mut holder, mut rival) = (calm.client_of(node), calm.client_of(other));
    let theirs = Session::create_soon(calm, &mut rival, RECOVERY).await?;
    let own = Session::create_soon(calm, &mut holder, CONSUL_TTL).await?;
    let (renewer, delay) = (beside(&holder), holder.rng.within(CONSUL_TTL / 2));
    // Yields how long after the cut the holder gave up, or `None` if that was before the cut. Fails if the rival gets
    // the lock first.
    let holding = async {
        own.acquire_soon(calm, &mut holder).await?;
        let cut = trace::now() + delay;
        let contest = async {
            calm.world.sleep(delay).await;
            calm.shared.machines.switch(node.ip(), MachineAction::Isolate);
            theirs.acquire_soon(calm, &mut rival).await
        };
        tokio::select! {
            biased;
            () = own.monitor(&mut holder, AUDITED_LOCK) => Ok(trace::now().checked_sub(cut)),
            acquired = contest => acquired.and(Err(format!(
                "R8: {:.1?} after {node} was cut off, {AUDITED_LOCK} has a new holder, and the blocking query of the old one \
                 still waits",
                trace::now() - cut
            ))),
        }
    };
    let believed = tokio::select! {
        biased;
        believed = holding => believed?,
        () = own.keep(renewer) => unreachable!("it goes on until it is dropped"),
    };
    // An aftermath of another audit can end the query before the cut.
    if let Some(believed) = believed {
        probe!("a client of Consul gives up its lock at a node that is cut off");
        calm.shared.machines.switch(node.ip(), MachineAction::Reconnect);
        calm.shared.disturb(trace::now());
        if believed > BOUND {
            return Err(format!("R8: a blocking query at {node} ends {believed:.1?} after that node was cut off"));
        }
        calm.world.sleep(limits::RPC_SILENCE).await;
    }
    theirs.destroy_soon(calm, other).await?;
    // At each node, because the next audit needs all of them.
    for node in &calm.nodes {
        own.destroy_soon(calm, *node).await?;
    }
    Ok(())
}

/// Another connection of a client to its node.
fn beside(client: &WorkloadClient) -> WorkloadClient {
    client.beside(NAME, &[client.http.server()])
}

async fn read_voters(client: &mut WorkloadClient) -> Result<Vec<SocketAddr>, String> {
    let configuration: Value = client.get("/v1/operator/raft/configuration").await?;
    let voters = configuration["Servers"].as_array().into_iter().flatten().filter(|server| server["Voter"] == true);
    Ok(voters.filter_map(|server| client.shared.node(&server["Node"])).collect())
}

/// A session without `exact`, and with next to no lock-delay.
#[derive(Default)]
struct Session {
    id: String,
    ttl: Duration,
}

impl Session {
    async fn create(client: &mut WorkloadClient, ttl: Duration) -> Result<Session, String> {
        let body = json!({"Name": NAME, "TTL": format!("{}s", ttl.as_secs()), "LockDelay": "1ms"});
        let created = client.put("/v1/session/create", body).await?;
        Ok(Session { id: created["ID"].as_str().unwrap_or_default().into(), ttl })
    }

    async fn create_soon(calm: &CalmCluster, client: &mut WorkloadClient, ttl: Duration) -> Result<Session, String> {
        let (mut session, retry) = (Session::default(), calm.retry(RECOVERY));
        while retry.again(Session::create(client, ttl).await.map(|created| session = created)).await? {}
        Ok(session)
    }

    /// Renews at half the TTL, and a second after a failure. It never ends.
    async fn keep(&self, mut client: WorkloadClient) {
        let (path, mut pause) = (format!("/v1/session/renew/{}", self.id), self.ttl / 2);
        loop {
            client.world.sleep(pause).await;
            let is_renewed = client.put(&path, Value::Null).await.is_ok();
            pause = if is_renewed { self.ttl / 2 } else { Duration::from_secs(1) };
        }
    }

    /// The fence, if the session has got the lock.
    async fn acquire(&self, client: &mut WorkloadClient, lock: &str) -> Result<Option<u64>, String> {
        let path = format!("/v1/kv/{lock}?acquire={}&flags={LOCK_FLAGS}", self.id);
        match client.send(Method::PUT, &path, "", TIMEOUT).await {
            Reply::Response { status: 200, fence, body, .. } => {
                Ok(if body.starts_with(b"true") { fence } else { None })
            }
            reply => Err(format!("{} answers PUT {path} with {reply}", client.http.server())),
        }
    }

    async fn acquire_soon(&self, calm: &CalmCluster, client: &mut WorkloadClient) -> Result<(), String> {
        let retry = calm.retry(RECOVERY);
        let held = |fence: Option<u64>| fence.ok_or(format!("G4: nobody gets {AUDITED_LOCK}"));
        while retry.again(self.acquire(client, AUDITED_LOCK).await.and_then(held)).await? {}
        Ok(())
    }

    /// Waits for as long as the holder believes in its lock.
    async fn monitor(&self, client: &mut WorkloadClient, lock: &str) {
        let mut path = format!("/v1/kv/{lock}?consistent");
        while let Reply::Response { status: 200, index, body, .. } =
            client.send(Method::GET, &path, "", limits::MAX_QUERY_TIME).await
            && serde_json::from_slice::<Value>(&body).is_ok_and(|rows| rows[0]["Session"] == self.id)
        {
            path = format!("/v1/kv/{lock}?consistent&index={index}");
        }
    }

    async fn destroy(&self, client: &mut WorkloadClient) -> Result<Value, String> {
        client.put(&format!("/v1/session/destroy/{}", self.id), Value::Null).await
    }

    async fn destroy_soon(&self, calm: &CalmCluster, node: SocketAddr) -> Result<(), String> {
        let (mut client, retry) = (calm.client_of(node), calm.retry(RECOVERY));
        while retry.again(self.destroy(&mut client).await).await? {}
        Ok(())
    }
}

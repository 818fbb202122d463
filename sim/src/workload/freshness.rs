//! The age of responses where the model does not check it: from caches, by DNS, and of real processes (R7). And
//! blocking queries that wait through faults (R8).
//!
//! The first client gives an instance rising ports, which every way of looking shows. A response must show every port
//! that was acknowledged before the age that it claims. The next clients wait for changes, and the others ask often.
//!
//! A blocking query must end within 30 s after its result has changed and the last fault is over.

use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{join, join_all};
use hyper::Method;
use quorate::state::State;
use quorate_base::probe;
use serde_json::{Value, json};

use super::http::Reply;
use super::{CalmCluster, SharedRunState, Workload, WorkloadClient, WorkloadInfo, dns};
use crate::event;
use crate::node::NodeSetup;
use crate::reached;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// Of the workload, the node and the service.
const NAME: &str = "freshness";
const PATH: &str = "/v1/health/service/freshness";
/// So many clients wait for changes.
const WAITERS: u32 = 2;
/// How long a request may take besides its wait.
const TIMEOUT: Duration = Duration::from_secs(4);
/// How soon a blocking query ends after a change, without faults and after the last one.
const SOON: Duration = Duration::from_secs(3);
const RECOVERED: Duration = Duration::from_secs(30);
/// How much older than its `Age` a cached response can be: an agent needs time to notice that it has lost the servers.
const NOTICE: Duration = Duration::from_secs(10);
/// How long after the last fault a client agent may serve DNS from its cache.
const SETTLED: Duration = Duration::from_secs(15);

/// What the seed drew, and what was written.
#[derive(Debug, Default)]
pub struct FreshnessWorkload {
    /// Clients. The first one writes.
    pub clients: u32,
    fresh_names: bool,
    seed: u64,
    /// For each port from 1: when it was sent, and when it was acknowledged.
    writes: Mutex<Vec<(Duration, Option<Duration>)>>,
    /// How many clients still wait for changes.
    waiting: AtomicU32,
    /// The audit fails and deregisters the instance, which a slow read from the storm can see.
    may_be_missing: AtomicBool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Mode {
    Consistent,
    Stale,
    MaxStale(Duration),
    /// With this `Cache-Control`.
    Cached(&'static str),
}

#[async_trait]
impl Workload for FreshnessWorkload {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, NAME);
        FreshnessWorkload {
            clients: rng.between(4, 6) as u32,
            fresh_names: rng.chance(500),
            seed,
            ..FreshnessWorkload::default()
        }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "read a rising port of a service with consistent, stale, max_stale and cached, and by DNS. Two \
                    send identical blocking queries, which share a client agent's view, and keep waiting through \
                    faults, snapshots and restores";
        let verdict = "stale reads kept their bounds, watches woke up";
        WorkloadInfo { name: NAME, letter: "o", what, verdict, checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "one writes, and the others read stale, from caches and by DNS".into()
    }

    fn configure(&self, setup: &mut NodeSetup) {
        setup.names.get_or_insert(self.fresh_names);
    }

    async fn play(&self, mut client: WorkloadClient) {
        client.switch_server();
        while client.goes_on() {
            if client.player.nth == 1 {
                if self.write(&mut client).await.is_err() {
                    client.switch_server();
                }
            } else if client.player.nth <= 1 + WAITERS {
                self.waiting.fetch_add(1, Ordering::Relaxed);
                self.follow(&mut client).await;
                self.waiting.fetch_sub(1, Ordering::Relaxed);
            } else {
                // A client changes nodes often, because some are cut off and others are not.
                client.switch_server();
                let mode = Mode::draw(&mut client.rng);
                match client.rng.chance(100) {
                    true => self.resolve(&mut client).await,
                    false => drop(self.read(&mut client, mode, None).await),
                }
            }
            client.pause(5, 150).await;
        }
    }

    /// The queries of the storm end after one more change. Then each kind of change wakes a query at every node (S5).
    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let (mut client, retry) = (calm.client(), calm.retry(RECOVERED));
        while retry.again(self.write(&mut client).await).await? {}
        let have_ended = || self.waiting.load(Ordering::Relaxed) == 0;
        calm.until(RECOVERED, || have_ended().then_some(()).ok_or(format!("R8: a query for {PATH} still waits")))
            .await?;
        self.may_be_missing.store(true, Ordering::Relaxed);
        let check = |status| json!({"Name": NAME, "ServiceID": NAME, "Status": status});
        for (verb, change) in [
            ("register", json!({"Node": NAME, "SkipNodeUpdate": true, "Check": check("critical")})),
            ("register", json!({"Node": NAME, "SkipNodeUpdate": true, "Check": check("passing")})),
            ("deregister", json!({"Node": NAME, "CheckID": NAME})),
            ("deregister", json!({"Node": NAME, "ServiceID": NAME})),
        ] {
            let mut waits = Vec::new();
            for found in join_all(calm.nodes.iter().map(|node| index_at(calm, *node))).await {
                waits.push(wakes(found?));
            }
            let (path, body) = (format!("/v1/catalog/{verb}"), change.clone());
            let changes = async {
                client.pause(0, 200).await;
                client.put(&path, body).await
            };
            let (woken, changed) = join(join_all(waits), changes).await;
            changed?;
            woken
                .into_iter()
                .collect::<Result<(), _>>()
                .map_err(|reason| format!("S5: after {verb} {change}, {reason}"))?;
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("writes for stale readers", hold(&self.writes).len() as u64)]
    }
}

impl Mode {
    fn draw(rng: &mut Rng) -> Mode {
        let max = Duration::from_millis(rng.between(1, 2_000));
        let control = *rng.pick(&["", "", "max-age=2", "no-cache", "max-age=1, stale-if-error=60"]);
        *rng.pick(&[Mode::Consistent, Mode::Stale, Mode::MaxStale(max), Mode::Cached(control)])
    }

    /// How old a response with this `X-Consul-LastContact` and this `Age` of a cache may be.
    fn age(self, setup: &NodeSetup, contact: Duration, cached: Option<Duration>) -> Duration {
        let default = setup.max_stale.unwrap_or_default();
        let age = match self {
            Mode::Consistent => Duration::ZERO,
            Mode::Stale | Mode::MaxStale(_) => contact,
            Mode::Cached("no-cache") => default,
            Mode::Cached(_) => default + cached.map_or(Duration::ZERO, |age| age + NOTICE),
        };
        // A clock may run slow, and ages are rounded down.
        age.mul_f64(1.011) + Duration::from_millis(1)
    }
}

impl FreshnessWorkload {
    async fn write(&self, client: &mut WorkloadClient) -> Result<(), String> {
        let position = hold(&self.writes).len();
        hold(&self.writes).push((trace::now(), None));
        let instance = json!({"Service": NAME, "Port": position + 1});
        client.put("/v1/catalog/register", json!({"Node": NAME, "Address": "10.9.8.5", "Service": instance})).await?;
        hold(&self.writes)[position].1 = Some(trace::now());
        Ok(())
    }

    /// Reads once, and follows with some blocking queries. Gives up if a fault may have lost the node's response.
    async fn follow(&self, client: &mut WorkloadClient) {
        // The random stream depends only on the seed and the current period of three seconds. So all waiters that
        // begin in one period pick the same node, mode and wait. Client agents get equal queries, which share a view.
        let period = trace::now().as_secs() / 3;
        let mut rng = Rng::named(self.seed, &format!("{NAME}/{period}"));
        let (node, mode) = (*rng.pick(&client.nodes), Mode::draw(&mut rng));
        let wait = Duration::from_millis(*rng.pick(&[700, 3_000, 120_000]));
        client.http.switch_to(node);
        let (world, shared, began) = (client.world.clone(), client.shared.clone(), trace::now());
        let reads = async {
            let mut index = self.read(client, mode, None).await?;
            while client.rng.chance(800) && client.goes_on() {
                // The next query of a slow watcher can arrive while a delta for the other one is on its way.
                let is_slow_watcher = client.player.nth > WAITERS;
                if is_slow_watcher {
                    client.pause(0, 200).await;
                }
                let snapshots_before = reached::count(reached::SNAPSHOT);
                let restores_before = reached::count(reached::RESTORE);
                index = self.read(client, mode, Some((index, wait))).await?;
                if reached::count(reached::SNAPSHOT) > snapshots_before {
                    probe!("a blocking query spans a snapshot");
                }
                if reached::count(reached::RESTORE) > restores_before {
                    probe!("a blocking query spans a restore");
                }
            }
            Some(())
        };
        let severed = async {
            while !shared.machines.severed_since(node.ip(), began) {
                world.sleep(Duration::from_millis(250)).await;
            }
        };
        tokio::select! {
            biased;
            _ = reads => {}
            () = severed => {}
        }
    }

    /// Reads by HTTP, after an index and for at most a wait if it `blocks`. Returns the index of the response.
    async fn read(&self, client: &mut WorkloadClient, mode: Mode, blocks: Option<(u64, Duration)>) -> Option<u64> {
        let (shared, node, sent) = (client.shared.clone(), client.http.server(), trace::now());
        let (mut path, control) = match mode {
            Mode::Consistent => (format!("{PATH}?consistent"), ""),
            Mode::Stale => (format!("{PATH}?stale"), ""),
            Mode::MaxStale(max) => (format!("{PATH}?max_stale={}ms", max.as_millis()), ""),
            Mode::Cached(control) => {
                shared.reads_cache(&client.machine.name, node, PATH);
                (format!("{PATH}?cached"), control)
            }
        };
        client.http.cache_control = control;
        path.extend(blocks.map(|(index, wait)| format!("&index={index}&wait={}ms", wait.as_millis())));
        let timeout = blocks.map_or(TIMEOUT, |(_, wait)| wait * 2 + TIMEOUT);
        let reply = client.send(Method::GET, &path, "", timeout).await;
        let Reply::Response { status: 200, index, contact, age, body, .. } = reply else { return None };
        let by = format!("{path} at {node}, with the contact {contact:?} and the age {:?}", age.unwrap_or_default());
        if age.is_some_and(|age| !age.is_zero()) {
            probe!("a cache answers without a server");
        }
        let is_too_old = match mode {
            Mode::MaxStale(max) => contact > max,
            Mode::Cached("max-age=2") => blocks.is_none() && age.is_some_and(|age| age.as_secs() > 2),
            Mode::Consistent | Mode::Stale | Mode::Cached(_) => false,
        };
        if is_too_old {
            shared.contradict("R7", format!("an answer is older than its request allows: {by}"));
        }
        let port = serde_json::from_slice::<Value>(&body).ok()?[0]["Service"]["Port"].as_u64().unwrap_or(0);
        self.evaluate(&shared, sent.saturating_sub(mode.age(&shared.setup, contact, age)), port as usize, &by);
        Some(index)
    }

    async fn resolve(&self, client: &mut WorkloadClient) {
        let (shared, node, sent) = (&client.shared, client.http.server(), trace::now());
        let Some(ports) = dns::ports(&client.world, node, NAME, &mut client.rng).await else { return };
        let is_settled = shared.is_undisturbed_since(sent.saturating_sub(SETTLED));
        let may_be_cached = shared.setup.dns_cache && shared.is_agent(node) && !is_settled;
        let age = if shared.setup.names == Some(true) { Some(Duration::ZERO) } else { shared.setup.max_stale };
        if let Some(age) = age.filter(|_| !may_be_cached) {
            let port = ports.last().map_or(0, |port| usize::from(*port));
            self.evaluate(shared, sent.saturating_sub(age.mul_f64(1.011)), port, &format!("DNS at {node}"));
        }
    }

    /// Checks the port `shown` in a response that must have all writes which were acknowledged before `as_of`. Port 0
    /// means that the instance is missing. `by` describes the request.
    fn evaluate(&self, shared: &SharedRunState, as_of: Duration, shown: usize, by: &str) {
        event!("freshness", "{shown} by {by}");
        if shown == 0 && self.may_be_missing.load(Ordering::Relaxed) {
            return;
        }
        let writes = hold(&self.writes);
        // A write without a response can be applied at any later time, also after higher ports.
        if shown.checked_sub(1).and_then(|position| writes.get(position)).is_some_and(|(_, done)| done.is_none()) {
            return;
        }
        let Some(last) = writes.iter().rposition(|(_, done)| done.is_some_and(|done| done < as_of)) else { return };
        // The write at position n sets the port n + 1, so `due` is the lowest port that the response may show.
        let (due, (sent, done)) = (last + 1, writes[last]);
        let saved = |backup: &State| backup.catalog().service(NAME, NAME).map_or(0, |row| row.service.port.into());
        if shown < due && !shared.restore_explains(sent, |backup| shown == saved(backup)) {
            shared.contradict("R7", format!("{by}: the port is {shown} as of {as_of:?}, and was {due} by {done:?}"));
        }
    }
}

/// A client of this node, and the index of the service there.
async fn index_at(calm: &CalmCluster, node: SocketAddr) -> Result<(WorkloadClient, u64), String> {
    let (mut client, retry) = (calm.client_of(node), calm.retry(RECOVERED));
    loop {
        match client.send(Method::GET, &format!("{PATH}?consistent"), "", TIMEOUT).await {
            Reply::Response { status: 200, index, .. } => return Ok((client, index)),
            reply => retry.again(Err::<(), _>(format!("{node} answers {PATH} with {reply}"))).await?,
        };
    }
}

/// Whether a blocking query for this index ends soon with a higher one.
async fn wakes((mut client, index): (WorkloadClient, u64)) -> Result<(), String> {
    match client.send(Method::GET, &format!("{PATH}?index={index}&wait=1m"), "", SOON).await {
        Reply::Response { status: 200, index: newer, .. } if newer > index => Ok(()),
        reply => Err(format!("a query for the index {index} at {} is answered {reply}", client.http.server())),
    }
}

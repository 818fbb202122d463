//! Generated requests for the whole API, through any node. The reference model must explain every response.
//!
//! The crate `quorate-model` has the generator, the model and the checker. Here they meet the run.
//!
//! A server can refuse a write of Consul's API because permissions changed too often during the request. No fault
//! justifies this refusal. The model accepts it only if the write's own token, roles or policies, or a rule of the
//! generated folders, have changed meanwhile. The clients that check R9 count it as an ordinary failure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Range;
use std::pin::pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{join_all, select};
use quorate_model::{AGENT_SERVICES, ModelHistory, RequestGenerator, RouteFocus, Serial, ZooKeeperClient};
use serde_json::{Value, json};
use tokio::sync::Notify;

use super::{CalmCluster, SharedRunState, Workload, WorkloadClient, WorkloadInfo, zookeeper};
use crate::check::{CheckReport, Verdict, Violation};
use crate::node::{ETCD, MANAGEMENT, NodeSetup, ZOOKEEPER};
use crate::record::evidence::RunEvidence;
use crate::rng::Rng;
use crate::trace;

/// How long a fault, or the start of the cluster, can still delay responses.
pub const AFTERMATH: Duration = Duration::from_secs(10);
/// How long the requests of the storm have in the calm phase. The engines resend no lost segment, so some never end.
const GRACE: Duration = Duration::from_secs(10);
/// The longest life of a generated session.
const LEASE: Duration = Duration::from_secs(10);
/// Longer than any of their requests takes without a fault.
const SOON: Duration = Duration::from_secs(30);

/// What else happens in the run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Mode {
    /// Faults, and the clients of other workloads.
    #[default]
    BesideScripts,
    /// Only faults.
    UnderFaults,
    /// Nothing, so no request may fail.
    Alone,
}

/// What the seed drew, and what came of it.
#[derive(Default)]
pub struct GeneratedWorkload {
    /// The longest pause of a client, in milliseconds.
    pub pause: u64,
    /// What else happens.
    pub mode: Mode,
    /// The clients that use HTTP. Every third one only reads, and waits for changes.
    pub senders: u32,
    /// What half of their requests are about.
    pub focus: Option<RouteFocus>,
    /// How long they go on in the calm phase.
    pub calm: Duration,
    /// Whether they wait there until all timers of the storm must have run out.
    pub awaits_timers: bool,
    /// When they only wait.
    pub idle: Range<Duration>,
    /// Whether the run ends with all serial models.
    pub runs_serial_models: bool,
    seed: u64,
    /// How many senders are at work.
    playing: AtomicU32,
    /// Notified when the senders of the storm must give up, and when the history ends.
    abandoned: Notify,
    closed: Notify,
    run: OnceLock<(quorate_model::ModelSetup, Arc<RequestGenerator>, Arc<ModelHistory>)>,
    /// What the model knows of the cluster at its end.
    last_setup: OnceLock<quorate_model::ModelSetup>,
    situations: OnceLock<BTreeMap<String, u64>>,
}

#[async_trait]
impl Workload for GeneratedWorkload {
    fn draw(seed: u64) -> Self {
        let pause = *Rng::named(seed, "generated").pick(&[20, 60, 150]);
        GeneratedWorkload {
            pause,
            senders: 5,
            calm: Duration::from_secs(5),
            awaits_timers: true,
            seed,
            ..GeneratedWorkload::default()
        }
    }

    fn about(&self) -> WorkloadInfo {
        WorkloadInfo {
            name: "generated",
            letter: "gen",
            what: "send random requests for the whole API, with old ids, indexes and tokens",
            verdict: "every response matched the reference model",
            checkers: &[("model", "every answer is that of a reference model, which replays the committed log")],
        }
    }

    /// The senders, one client that leases ZooKeeper's sessions, and two to four that use its znodes.
    fn clients(&self) -> u32 {
        self.senders + 1 + (self.senders / 3).clamp(2, 4)
    }

    fn drawn(&self) -> String {
        format!("which pause for up to {} ms", self.pause)
    }

    fn configure(&self, setup: &mut NodeSetup) {
        let has_all_protocols = self.mode != Mode::BesideScripts;
        setup.etcd |= has_all_protocols;
        setup.zookeeper |= has_all_protocols;
    }

    async fn play(&self, client: WorkloadClient) {
        if self.mode == Mode::Alone {
            client.world.sleep(AFTERMATH).await;
        }
        match client.player.nth {
            nth if nth <= self.senders => {
                self.playing.fetch_add(1, Ordering::Relaxed);
                let sending = self.send(client, nth, &self.idle, WorkloadClient::goes_on);
                select(pin!(self.abandoned.notified()), Box::pin(sending)).await;
                self.playing.fetch_sub(1, Ordering::Relaxed);
            }
            _ if !client.shared.setup.zookeeper => {}
            nth if nth == self.senders + 1 => {
                select(pin!(self.closed.notified()), Box::pin(self.lease_sessions(client))).await;
            }
            _ => {
                select(pin!(self.closed.notified()), Box::pin(self.use_znodes(client))).await;
            }
        }
    }

    /// The model ends here, before other audits rebuild the cluster.
    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let SharedRunState { hosts, machines, .. } = &*calm.shared;
        let has_ended = || self.playing.load(Ordering::Relaxed) == 0;
        // Abandon the requests of the storm that have not ended after `GRACE`.
        if calm.until(GRACE, || has_ended().then_some(()).ok_or_else(String::new)).await.is_err() {
            self.abandoned.notify_waiters();
            hosts[0].history.abandon_requests();
        }
        self.send_in_calm(calm).await?;
        hosts[0].history.close();
        self.closed.notify_waiters();
        // Tell the model until when each node was free of faults.
        let unaffected = || hosts.iter().map(|node| (node, machines.unaffected_until(node.ip)));
        self.last_setup.get_or_init(|| quorate_model::ModelSetup {
            unaffected_until: unaffected().map(|(node, time)| (node.machine.name.clone(), time)).collect(),
            unaffected_addresses: unaffected().map(|(node, time)| (node.ip, time)).collect(),
            ..known(&calm.shared.setup, self.mode == Mode::Alone)
        });

        let retry = calm.retry(SOON);
        while retry.again(end_sessions(calm.client()).await).await? {}
        for node in hosts.iter().filter(|node| calm.shared.setup.access && node.enlisted()) {
            let retry = calm.retry(SOON);
            while retry.again(end_services(calm.client_of(node.http_addr())).await).await? {}
        }
        if self.mode == Mode::Alone && self.runs_serial_models {
            self.run_serial_models(calm).await.iter().for_each(|text| contradict(&calm.shared, text));
        }
        Ok(())
    }

    fn check(&self, _: &RunEvidence, report: &mut CheckReport) {
        let Some((setup, _, history)) = self.run.get() else { return };
        let verdict = history.verdict(self.last_setup.get().unwrap_or(setup));
        let wrong = |first: &quorate_model::Violation| {
            Verdict::Violation(Violation { at: Some(first.at), ..Violation::new(first.guarantee, first.text.clone()) })
        };
        report.add("model", None, verdict.violations.first().map_or(Verdict::Ok, wrong));
        self.situations.get_or_init(|| verdict.situations);
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let checked = |kind: &str| -> u64 {
            let all = self.situations.get().into_iter().flatten();
            all.filter(|(name, _)| name.starts_with(kind)).map(|(_, count)| count).sum()
        };
        vec![
            ("responses checked", self.run.get().map_or(0, |(.., history)| history.responses().1 as u64)),
            ("expiries judged by the model", checked("expiry")),
            ("races with a change of permissions", checked("race")),
        ]
    }
}

impl GeneratedWorkload {
    /// Lets four senders go on without faults. In a run without scripted workloads, they may first stay idle until all
    /// timers of the storm must have run out.
    async fn send_in_calm(&self, calm: &CalmCluster) -> Result<(), String> {
        let quiet =
            if self.mode == Mode::UnderFaults && self.awaits_timers { AFTERMATH + LEASE } else { Duration::ZERO };
        let idle = trace::now()..trace::now() + quiet;
        let end = idle.end + self.calm;
        let senders = (1..=4).map(|nth| self.send(calm.client(), nth, &idle, move |_| trace::now() < end));
        let ended = calm.world.timeout(quiet + self.calm + SOON, join_all(senders)).await;
        ended.map(drop).ok_or_else(|| format!("after {SOON:?} a generated request has no response"))
    }

    async fn run_serial_models(&self, calm: &CalmCluster) -> Vec<String> {
        let history = &calm.shared.hosts[0].history;
        history.set_serial(true);
        let findings = serial(&calm.client(), true).run(SocketAddr::new(calm.nodes[0].ip(), ZOOKEEPER)).await;
        history.set_serial(false);
        findings
    }

    async fn use_znodes(&self, mut client: WorkloadClient) {
        let (_, generator, history) = self.run.get_or_init(|| self.start(&client.shared));
        let mut own = ZooKeeperClient::new(client.world.clone(), generator.clone(), history.clone());
        while client.goes_on() {
            if self.idle.contains(&trace::now()) {
                client.world.sleep(self.idle.end - trace::now()).await;
            }
            let (servers, pause) = (zookeeper::servers(&client), Duration::from_millis(2 * self.pause));
            own.visit(&servers, pause, || client.goes_on() && !self.idle.contains(&trace::now())).await;
            client.pause(0, self.pause).await;
        }
    }

    async fn lease_sessions(&self, mut client: WorkloadClient) {
        let models = serial(&client, false);
        while client.goes_on() {
            if !self.idle.contains(&trace::now()) {
                models.lease_zookeeper_session(&zookeeper::servers(&client), &client.shared.hosts[0].history).await;
            }
            client.pause(100, 1_000).await;
        }
    }

    fn start(
        &self,
        SharedRunState { setup, hosts, .. }: &SharedRunState,
    ) -> (quorate_model::ModelSetup, Arc<RequestGenerator>, Arc<ModelHistory>) {
        let setup = known(setup, self.mode == Mode::Alone);
        let mut rng = Rng::named(self.seed, "generated/operations");
        let generator = RequestGenerator::new(&setup, || rng.u64()).with_focus(self.focus);
        (setup, generator.into(), hosts[0].history.clone())
    }

    /// Sends generated requests while `goes_on` allows, except during `idle`. `nth` numbers the senders from 1.
    async fn send(
        &self,
        mut client: WorkloadClient,
        nth: u32,
        idle: &Range<Duration>,
        goes_on: impl Fn(&mut WorkloadClient) -> bool,
    ) {
        let shared = client.shared.clone();
        let (_, generator, history) = self.run.get_or_init(|| self.start(&shared));
        let mut own =
            quorate_model::Client::new(client.world.clone(), generator.clone(), history.clone(), nth % 3 == 1);
        let undisturbed_since = |moment: Duration| shared.is_undisturbed_since(moment.saturating_sub(AFTERMATH));
        while goes_on(&mut client) {
            let node = client.http.server();
            // A client agent has no port for etcd, so those requests go to the first server.
            let server = if shared.is_agent(node) { shared.nodes[0] } else { node };
            let addresses = [node, SocketAddr::new(server.ip(), ETCD)];
            if idle.contains(&trace::now()) {
                own.idle_until(idle.end, addresses, &undisturbed_since).await;
            }
            let served = own.step(addresses, &undisturbed_since).await;
            if let Some(request) = &served {
                let target = request.target();
                crate::event!("generated", "{} {target}", request.method);
            }
            if let Some(cached) = own.cached_request() {
                shared.reads_cache(&client.machine.name, node, &cached);
            }
            if served.is_none() || client.rng.chance(150) {
                self.choose_node(&mut client);
            }
            client.pause(0, self.pause).await;
        }
    }

    /// Lookups meet in a cache or a view only if they come to the same client agent.
    fn choose_node(&self, client: &mut WorkloadClient) {
        let agent = client.nodes.iter().copied().find(|node| client.shared.is_agent(*node));
        match agent.filter(|_| self.focus == Some(RouteFocus::Discovery) && client.rng.chance(600)) {
            Some(agent) => client.http.switch_to(agent),
            None => client.switch_server(),
        }
    }
}

/// What the model is told about the cluster. `alone` means that there are no faults and no other clients.
fn known(setup: &NodeSetup, alone: bool) -> quorate_model::ModelSetup {
    let management = setup.access.then(|| MANAGEMENT.into());
    quorate_model::ModelSetup {
        management,
        etcd: setup.etcd,
        discovery_max_stale: setup.max_stale,
        history: setup.history,
        alone,
        misconfigured: setup.misconfigured.is_some(),
        max_query_time: setup.timeouts.map(|timeouts| timeouts.max_query_time),
        ..quorate_model::ModelSetup::default()
    }
}

/// The models that need no log. They use the first server.
pub fn serial(client: &WorkloadClient, alone: bool) -> Serial {
    let server = client.shared.nodes[0];
    Serial::new(client.world.clone(), known(&client.shared.setup, alone), [server, SocketAddr::new(server.ip(), ETCD)])
}

/// Splits a finding of a serial model into the guarantee that it breaks, and the rest.
fn guarantee(finding: &str) -> (&'static str, &str) {
    let mut all = "A1 A2 C1 C2 E1 E2 E4 E5 G1 G2 G5 G6 M1 M3 R1 R3 R4 Z1 Z2 Z3 quota".split(' ');
    let named = all.find_map(|promise| Some((promise, finding.strip_prefix(promise)?.strip_prefix(": ")?)));
    named.unwrap_or(("R1", finding))
}

/// Reports a finding of a model.
pub fn contradict(shared: &SharedRunState, finding: &str) {
    let (invariant, text) = guarantee(finding);
    shared.contradict(invariant, text.into());
}

/// Removes the generated services from an agent. Each is first registered again, because its old token may have lost
/// its permission, and then the catalog would not follow the agent.
async fn end_services(mut agent: WorkloadClient) -> Result<(), String> {
    for id in BTreeSet::from_iter(AGENT_SERVICES) {
        agent.put("/v1/agent/service/register?replace-existing-checks", json!({"Name": id})).await?;
        agent.put(&format!("/v1/agent/service/deregister/{id}"), Value::Null).await?;
    }
    Ok(())
}

/// Other audits expect that no session is left. Leases run out by themselves.
async fn end_sessions(mut client: WorkloadClient) -> Result<(), String> {
    for node in ["gen-a", "gen-b", "gen-c"] {
        client.put("/v1/catalog/deregister", json!({"Node": node})).await?;
        for session in client.get::<Vec<Value>>(&format!("/v1/session/node/{node}")).await? {
            client
                .put(&format!("/v1/session/destroy/{}", session["ID"].as_str().unwrap_or_default()), Value::Null)
                .await?;
        }
    }
    Ok(())
}

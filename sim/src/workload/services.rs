//! Services: programs register with the agent of a server, report how they are, and take themselves back; everybody looks for them.
//!
//! A program owns its instances: it does one thing after the other, and gives an instance up once a change of it has no
//! response. So the [`InstanceLedger`] knows what a reader must be shown (S1, S2), by HTTP from any server and by DNS.
//! In calm the agents must know what they have acknowledged (S3). The observer compares the catalog and DNS with them
//! (S4).
//!
//! In calm, changing or removing a check, or removing an instance, must wake a blocking query at every node within 3 s
//! (S5).

mod ledger;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate::api::catalog::{Check, ServiceEntry};
use quorate::state::State;
use quorate::state::catalog::CheckStatus;
use serde_json::{Value, json};

use self::ledger::{
    AcknowledgedInstance, InstanceLedger, InstanceState, LedgerSnapshot, LookupKind, ObservedInstances,
    WrongObservation,
};
use super::http::{Http, Reply};
use super::{CalmCluster, SharedRunState, Workload, WorkloadClient, WorkloadInfo, display, dns};
use crate::event;
use crate::node::NodeSetup;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// How long a program waits for its agent, which may have to write several files to a slow disk.
const TIMEOUT: Duration = Duration::from_secs(12);
/// How long a reader waits for a response.
const READ: Duration = Duration::from_secs(8);
/// A response within this time means that the cluster has the change. An agent that cannot sync waits for 2 s before it
/// responds, by a clock that is up to 1 % fast.
const SOONER: Duration = Duration::from_millis(1_900);
/// The time between two reports that a lively program may take, in milliseconds; others have a day.
const LIVELY: (u64, u64) = (2_000, 4_000);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// How soon in calm a program that fell silent is critical: the agent may have been away, and grants the time twice then.
const SILENT: Duration = Duration::from_secs(10);
/// How long a restored backup may show again what agents know better (S4).
const REPAIRED: Duration = Duration::from_secs(10);
/// How soon in calm every agent responds.
const SOON: Duration = Duration::from_secs(30);
/// Ports of the first program; each has so many of its own.
const PORTS: u16 = 10_000;
const PORTS_EACH: u16 = 2_000;

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct ServicesWorkload {
    /// Programs that register.
    pub programs: u32,
    /// Services that they share.
    pub services: u64,
    /// Whether name servers ask the leader before they respond; then names are checked in the storm, too.
    pub fresh_names: bool,
    ledger: Mutex<InstanceLedger>,
    counts: Mutex<Counts>,
}

#[derive(Debug, Default)]
struct Counts {
    changes: u64,
    polls: u64,
    names: u64,
}

#[async_trait]
impl Workload for ServicesWorkload {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "services");
        ServicesWorkload {
            programs: if rng.chance(500) { rng.between(1, 4) as u32 } else { 0 },
            services: rng.between(1, 2),
            fresh_names: rng.chance(700),
            ledger: Mutex::default(),
            counts: Mutex::default(),
        }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "register services with any agent, report checks, stop reporting, start maintenance, replace \
                    checks, and deregister. After each step they look for services by HTTP and DNS";
        WorkloadInfo {
            name: "services",
            letter: "p",
            what,
            verdict: "the catalog and DNS followed the agents",
            checkers: &[],
        }
    }

    fn clients(&self) -> u32 {
        self.programs
    }

    fn drawn(&self) -> String {
        let names = if self.fresh_names { "asks the leader" } else { "may be stale" };
        format!("which register and look up services; DNS {names}")
    }

    fn configure(&self, setup: &mut NodeSetup) {
        setup.names = Some(self.fresh_names);
    }

    async fn play(&self, mut client: WorkloadClient) {
        let agent = *client.rng.pick(&client.nodes);
        let reader = Http::new(&client.world, agent);
        let mut program = Program { client, of: self, agent, reader, reads: agent, lives: 0 };
        while program.client.goes_on() {
            program.live().await;
            program.client.pause(20, 300).await;
        }
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        if self.clients() == 0 || hold(&self.ledger).entries().next().is_none() {
            return Ok(());
        }
        calm.world.sleep(SILENT).await;
        for server in &calm.nodes {
            let (mut auditor, retry) = (calm.client_of(*server), calm.retry(SOON));
            while retry.again(self.is_kept(&mut auditor).await).await? {}
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let Counts { changes, polls, names } = &*hold(&self.counts);
        vec![("changes of instances", *changes), ("lookups", *polls), ("of these, by DNS", *names)]
    }
}

/// A program and what it has at the agent of its life.
struct Program<'a> {
    client: WorkloadClient,
    of: &'a ServicesWorkload,
    /// The agent of its machine.
    agent: SocketAddr,
    /// Its connection for looking around, and where to.
    reader: Http,
    reads: SocketAddr,
    lives: u16,
}

/// An instance, as its program knows it.
struct Instance {
    service: String,
    id: String,
    port: u16,
    /// How often the program must report.
    ttl: Duration,
    /// Until when it has reported.
    until: Duration,
    /// Which of its checks it is: it may be replaced by another.
    check: u32,
    version: u32,
    /// As it was reported.
    status: CheckStatus,
    /// As its check was when it was new: programs say that again whenever they register.
    first: CheckStatus,
    maintained: bool,
    /// Whether the cluster has taken its last registration. If the agent could not ask in time, the cluster may refuse it later, and the
    /// responses to other changes do not say so.
    taken: bool,
}

/// What a program does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    /// Registers for the first time, or with other tags.
    Register,
    /// Registers with another check in the place of the old one.
    Replace,
    Report(CheckStatus),
    /// Goes into maintenance, or comes back.
    Maintain(bool),
    Deregister,
}

impl Program<'_> {
    /// Registers an instance at a random agent, changes it a few times, and mostly deregisters it. `None` if the
    /// outcome of a change is unknown, or it is refused.
    async fn live(&mut self) -> Option<()> {
        self.agent = *self.client.rng.pick(&self.client.nodes);
        self.client.http.switch_to(self.agent);
        let rng = &mut self.client.rng;
        // Each program has its own range of ports, so a port identifies an instance.
        let port = PORTS + PORTS_EACH * (self.client.player.nth as u16 - 1) + self.lives % PORTS_EACH;
        self.lives += 1;
        let lively = rng.chance(300);
        let status = if rng.chance(700) { CheckStatus::Passing } else { CheckStatus::Critical };
        let mut instance = Instance {
            service: format!("web{}", rng.below(self.of.services)),
            id: format!("web-{port}"),
            port,
            ttl: if lively { Duration::from_millis(rng.between(LIVELY.0, LIVELY.1)) } else { DAY },
            until: Duration::ZERO,
            check: 0,
            version: 0,
            status,
            first: status,
            maintained: false,
            taken: false,
        };
        self.change(&mut instance, Change::Register).await?;
        let max = if lively { 400 } else { 1_500 };
        for _ in 0..self.client.rng.between(1, 9) {
            let change = match self.client.rng.below(10) {
                0..5 => Change::Report(*self.client.rng.pick(&[
                    CheckStatus::Passing,
                    CheckStatus::Warning,
                    CheckStatus::Critical,
                ])),
                5..7 => Change::Maintain(!instance.maintained),
                // Replacing the checks would also end a maintenance.
                7 if !instance.maintained => Change::Replace,
                _ => Change::Register,
            };
            self.change(&mut instance, change).await?;
            self.discover(&instance.service).await;
            self.client.pause(10, max).await;
            self.discover(&instance.service).await;
        }
        if self.client.rng.chance(800) {
            self.change(&mut instance, Change::Deregister).await?;
            self.discover(&instance.service).await;
        }
        // Others stay, and a lively one falls silent.
        Some(())
    }

    /// Changes an instance, and writes down what is certain then.
    async fn change(&mut self, instance: &mut Instance, change: Change) -> Option<()> {
        let (path, body) = instance.request(change);
        let port = instance.port;
        loop {
            let sent = trace::now();
            let before = hold(&self.of.ledger).begin(port, &instance.service, self.agent.ip());
            let reply = self.client.send(Method::PUT, &path, body.clone(), TIMEOUT).await;
            let completed = trace::now();
            let refused = match reply {
                // The agent may have lost what it was told before, or just now.
                Reply::Response { .. }
                    if self.client.shared.machines.lost_since(self.agent.ip(), before.since(sent)) =>
                {
                    return None;
                }
                Reply::Response { status: 200, .. } => {
                    instance.changed(change, sent);
                    let shape = (change != Change::Deregister).then(|| instance.shape());
                    let soon = completed - sent < SOONER;
                    if matches!(change, Change::Register | Change::Replace) {
                        instance.taken = soon;
                    }
                    // A later report that changes nothing does not wait for the maintenance.
                    instance.taken &= soon || !matches!(change, Change::Maintain(_));
                    // `heard` means that the catalog has the change too, and not only the agent.
                    let heard = soon && instance.taken;
                    event!("program", "{} {change:?} {heard}", instance.id);
                    let known = AcknowledgedInstance { shape, since: completed, until: instance.until };
                    hold(&self.of.ledger).settle(port, known, heard);
                    hold(&self.of.counts).changes += 1;
                    return Some(());
                }
                Reply::Response { status, body, .. } => format!("{status} {}", String::from_utf8_lossy(&body)),
                Reply::NotSent if self.client.shared.storms() => {
                    hold(&self.of.ledger).undo(port, before);
                    self.client.pause(50, 300).await;
                    continue;
                }
                _ => return None,
            };
            event!("program", "{} {change:?}: {refused}", instance.id);
            // The agent may say that the cluster does not take its node. It never forgets what it has acknowledged.
            let down = refused.starts_with("403") && self.client.shared.setup.has_down_policy("deny");
            if !refused.starts_with('5') && !down && before.kept.is_some() {
                let sentence = format!("{} at {}, PUT {path}: {refused}", instance.id, self.agent);
                self.client.shared.contradict("S3", sentence);
            }
            return None;
        }
    }

    /// Looks a service up by HTTP or DNS, and checks the response against the ledger unless it may be stale.
    async fn discover(&mut self, service: &str) {
        if self.client.rng.chance(150) {
            self.switch_server();
        }
        let lookup_kind = *self.client.rng.pick(&[LookupKind::All, LookupKind::Passing, LookupKind::Names]);
        let glimpse = hold(&self.of.ledger).glimpse(service);
        let found = match lookup_kind {
            LookupKind::Names => {
                let ports = dns::ports(&self.client.world, self.reads, service, &mut self.client.rng).await;
                hold(&self.of.counts).names += u64::from(ports.is_some());
                ports.map(|ports| ports.into_iter().map(|port| (port, None)).collect())
            }
            _ => {
                let reply = self.reader.send(Method::GET, &path(service, lookup_kind), None, "", READ).await;
                instances_in(&reply)
            }
        };
        let Some(found) = found else { return self.switch_server() };
        hold(&self.of.counts).polls += 1;
        let cached = self.client.shared.setup.dns_cache && self.client.shared.is_agent(self.reads);
        if lookup_kind != LookupKind::Names || (self.of.fresh_names && !cached) {
            self.of.evaluate(&self.client.shared, &glimpse, lookup_kind, &found);
        }
    }

    fn switch_server(&mut self) {
        self.reads = *self.client.rng.pick(&self.client.nodes);
        self.reader.switch_to(self.reads);
    }
}

impl Instance {
    fn shape(&self) -> InstanceState {
        let status = if self.maintained { CheckStatus::Critical } else { self.status };
        InstanceState { status, version: self.version }
    }

    /// The request for a change.
    fn request(&self, change: Change) -> (String, String) {
        let (id, service) = (&self.id, &self.service);
        let register = |check: u32, status: CheckStatus| {
            let ttl = format!("{}ms", self.ttl.as_millis());
            let check = json!({"CheckID": format!("{id}-{check}"), "TTL": ttl, "Status": word(status)});
            let version = (self.version + 1).to_string();
            json!({"ID": id, "Name": service, "Port": self.port, "Tags": [version], "Check": check}).to_string()
        };
        match change {
            Change::Register => ("/v1/agent/service/register".into(), register(self.check, self.first)),
            Change::Replace => {
                let path = "/v1/agent/service/register?replace-existing-checks=true";
                (path.into(), register(self.check + 1, self.status))
            }
            Change::Report(status) => {
                let verb = match status {
                    CheckStatus::Passing => "pass",
                    CheckStatus::Warning => "warn",
                    CheckStatus::Critical => "fail",
                };
                (format!("/v1/agent/check/{verb}/{id}-{}", self.check), String::new())
            }
            Change::Maintain(on) => (format!("/v1/agent/service/maintenance/{id}?enable={on}"), String::new()),
            Change::Deregister => (format!("/v1/agent/service/deregister/{id}"), String::new()),
        }
    }

    /// Applies an acknowledged change. A TTL counts from `sent`, the earliest moment at which the agent can have
    /// started it.
    fn changed(&mut self, change: Change, sent: Duration) {
        // The agent's clock may be fast.
        let until = sent + self.ttl.mul_f64(0.985);
        match change {
            Change::Register => {
                self.version += 1;
                // Its check goes on as before.
                self.until = if self.version == 1 { until } else { self.until };
            }
            Change::Replace => {
                (self.version, self.check, self.until) = (self.version + 1, self.check + 1, until);
                self.first = self.status;
            }
            Change::Report(status) => (self.status, self.until) = (status, until),
            Change::Maintain(on) => self.maintained = on,
            Change::Deregister => self.until = Duration::MAX,
        }
    }
}

fn word(status: CheckStatus) -> &'static str {
    match status {
        CheckStatus::Passing => "passing",
        CheckStatus::Warning => "warning",
        CheckStatus::Critical => "critical",
    }
}

fn path(service: &str, lookup_kind: LookupKind) -> String {
    // `discovery_max_stale` may be set.
    format!("/v1/health/service/{service}?leader{}", if lookup_kind == LookupKind::Passing { "&passing" } else { "" })
}

/// The instances in a response.
fn instances_in(reply: &Reply) -> Option<ObservedInstances> {
    let Reply::Response { status: 200, body, .. } = reply else { return None };
    let entries: Vec<ServiceEntry> = serde_json::from_slice(body).ok()?;
    let shape = |entry: &ServiceEntry| {
        let service_checks = entry.checks.iter().filter(|check| !check.service_id.is_empty());
        let status = |check: &Check| {
            let all = [CheckStatus::Passing, CheckStatus::Warning, CheckStatus::Critical];
            all.into_iter().find(|status| word(*status) == check.status)
        };
        let version = entry.service.tags.first()?.parse().ok()?;
        Some(InstanceState { status: service_checks.filter_map(status).max()?, version })
    };
    Some(entries.iter().map(|entry| (entry.service.port, shape(entry))).collect())
}

impl ServicesWorkload {
    /// Reports where a response contradicts the ledger, unless a forgotten node or a restore explains it. `glimpse` is
    /// the ledger as it was when the request was sent.
    fn evaluate(
        &self,
        shared: &SharedRunState,
        glimpse: &LedgerSnapshot,
        lookup_kind: LookupKind,
        found: &ObservedInstances,
    ) {
        for wrong in hold(&self.ledger).evaluate(glimpse, lookup_kind, found, trace::now()) {
            if !shared.machines.is_forgotten_since(wrong.agent, wrong.since) && !is_restored(shared, &wrong) {
                shared
                    .contradict(wrong.promise, format!("{}, since {:.3} s", wrong.sentence, wrong.since.as_secs_f64()));
            }
        }
    }

    /// Checks that an agent has each instance in the version and the status that it has acknowledged (S3).
    async fn is_kept(&self, auditor: &mut WorkloadClient) -> Result<(), String> {
        let services: BTreeMap<String, Value> = auditor.get("/v1/agent/services").await?;
        let checks: BTreeMap<String, Check> = auditor.get("/v1/agent/checks").await?;
        let node = auditor.http.server();
        let ledger = hold(&self.ledger);
        for (port, entry) in ledger.entries().filter(|(_, entry)| entry.agent == node.ip()) {
            let Some(known) = entry.kept else { continue };
            if auditor.shared.machines.lost_since(entry.agent, known.since) {
                continue;
            }
            let id = format!("web-{port}");
            let of_it = checks.values().filter(|check| check.service_id == id);
            // The tuples sort critical above warning above passing.
            let worst =
                of_it.map(|check| (check.status == "critical", check.status == "warning", &*check.status)).max();
            let version = services.get(&id).and_then(|service| service["Tags"][0].as_str());
            let has = version.zip(worst.map(|(.., status)| status));
            let wanted = known.shape.map(|shape| {
                let silent = trace::now() > known.until;
                (shape.version.to_string(), word(if silent { CheckStatus::Critical } else { shape.status }))
            });
            if has != wanted.as_ref().map(|(version, status)| (&**version, *status)) {
                let has = display::listed(has.map(|(version, status)| format!("version {version}, {status}")));
                let wanted = display::listed(wanted.map(|(version, status)| format!("version {version}, {status}")));
                return Err(format!("S3: the agent of {node} has {id} as {has}, and had acknowledged {wanted}"));
            }
        }
        Ok(())
    }
}

/// Whether a restored backup explains what was found. Its agent has yet to repair the catalog then (S4).
fn is_restored(
    shared: &SharedRunState,
    WrongObservation { agent, port, since, certain, found, .. }: &WrongObservation,
) -> bool {
    let Some(node) = shared.hosts.iter().find(|node| node.ip == *agent) else { return false };
    shared.restore_explains(since.saturating_sub(REPAIRED), |backup: &State| {
        let saved = backup.catalog().service(&node.machine.name, &format!("web-{port}"));
        match (certain, found) {
            (_, None) => saved.is_none(),
            (None, Some(_)) => saved.is_some(),
            (Some(certain), Some(Some(found))) if certain.version != found.version => {
                saved.is_some_and(|row| row.service.tags == [found.version.to_string()])
            }
            // The checks of any backup, mixed with those that the agent has sent since, can give another status.
            _ => true,
        }
    })
}

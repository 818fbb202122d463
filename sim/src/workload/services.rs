//! Services: programs register with the agent of a server, report how they are, and take themselves back; everybody looks for them.
//!
//! A program owns its instances: it does one thing after the other, and gives an instance up once a change of it has no answer. So
//! the [`Ledger`] knows what a reader must be shown (S1, S2), by HTTP from any server and by DNS. In calm the agents must know what
//! they have acknowledged (S3), the catalog must be what they know (S4), names must lead to the same instances, and who watches a
//! service must learn of the last of many changes (S5).

mod ledger;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate::api::catalog::{Check, ServiceEntry};
use quorate::state::catalog::Status;
use serde_json::{Value, json};

use self::ledger::{Found, Glimpse, Known, Ledger, Look, Shape};
use super::http::{Http, Reply};
use super::{About, Calm, Client, Shared, Workload, dns};
use crate::event;
use crate::node::Setup;
use crate::record::player::Player;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// How long a program waits for its agent, which may have to write several files to a slow disk.
const PATIENCE: Duration = Duration::from_secs(12);
/// How long a reader waits for an answer.
const READ: Duration = Duration::from_secs(8);
/// An answer that came sooner says that the cluster has heard: an agent that speaks for itself alone waits for 2 s first, by a clock
/// that is up to 1 % fast.
const SOONER: Duration = Duration::from_millis(1_900);
/// The time between two reports that a lively program may take, in milliseconds; others have a day.
const LIVELY: (u64, u64) = (2_000, 4_000);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// How soon in calm a program that fell silent is critical: the agent may have been away, and grants the time twice then.
const SILENT: Duration = Duration::from_secs(10);
/// How long a restored backup may show again what agents know better (S4).
const REPAIRED: Duration = Duration::from_secs(10);
/// How soon in calm the catalog has what an agent has, and nothing else.
const EQUAL: Duration = Duration::from_secs(30);
/// How soon in calm names lead to all instances, and watchers know a change.
const SOON: Duration = Duration::from_secs(3);
/// How long what was asked in the storm may keep a watcher from asking in calm.
const ASKED: Duration = Duration::from_secs(10);
/// How long a query waits in calm: far longer than [`SOON`], so that only a wake-up is soon.
const LONG: Duration = Duration::from_secs(30);
/// Changes in a row while somebody watches.
const BURST: u32 = 12;
/// Between two looks in calm.
const AGAIN: Duration = Duration::from_millis(200);
/// Ports of the first program; each has so many of its own.
const PORTS: u16 = 10_000;
const PORTS_EACH: u16 = 2_000;

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct Services {
    /// Programs that register.
    pub programs: u32,
    /// Clients that watch a service each.
    pub watchers: u32,
    /// Services that they share.
    pub services: u64,
    /// Whether name servers ask the leader before they answer; then names are judged in the storm, too.
    pub fresh_names: bool,
    ledger: Mutex<Ledger>,
    watched: Mutex<Watched>,
    counts: Mutex<Counts>,
}

/// What watchers are told, and what they saw.
#[derive(Debug, Default)]
struct Watched {
    /// In calm, the nodes to watch at: until then watchers rest.
    at: Option<Vec<SocketAddr>>,
    /// What each saw last in calm, and of what.
    seen: BTreeMap<Player, (String, Option<BTreeSet<u16>>)>,
}

#[derive(Debug, Default)]
struct Counts {
    changes: u64,
    looks: u64,
    names: u64,
}

#[async_trait]
impl Workload for Services {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "services");
        let plays = rng.chance(500);
        let (programs, watchers) = (rng.between(1, 4) as u32, rng.between(0, 2) as u32);
        Services {
            programs: if plays { programs } else { 0 },
            watchers: if plays { watchers } else { 0 },
            services: rng.between(1, 2),
            fresh_names: rng.chance(700),
            ledger: Mutex::default(),
            watched: Mutex::default(),
            counts: Mutex::default(),
        }
    }

    fn about(&self) -> About {
        let what = "register services, report their checks, and look for them by HTTP and DNS";
        About { name: "services", letter: "p", what, verdict: "the catalog and DNS followed the agents", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.programs + self.watchers
    }

    fn drawn(&self) -> String {
        let names = if self.fresh_names { "asks the leader" } else { "may be stale" };
        format!("which register and look up services; DNS {names}")
    }

    fn configure(&self, setup: &mut Setup) {
        setup.names = Some(self.fresh_names);
    }

    async fn play(&self, mut client: Client) {
        client.turn();
        if client.player.nth > self.programs {
            return self.follow(client).await;
        }
        let agent = *client.rng.pick(&client.nodes);
        let reader = Http::new(&client.world, agent);
        let mut program = Program { client, of: self, agent, reader, reads: agent, lives: 0 };
        while program.client.goes_on() {
            program.live().await;
            program.client.pause(20, 300).await;
        }
    }

    async fn audit(&self, calm: &Calm) -> Result<(), String> {
        if self.clients() == 0 || hold(&self.ledger).entries().next().is_none() {
            return Ok(());
        }
        calm.world.sleep(SILENT).await;
        for server in &calm.nodes {
            let (mut auditor, retry) = (calm.client_of(*server), calm.retry(EQUAL));
            while retry.again(self.equal(&mut auditor).await).await? {}
        }
        self.wake(calm).await?;
        for server in &calm.nodes {
            let (mut auditor, retry) = (calm.client_of(*server), calm.retry(SOON));
            while retry.again(self.resolved(&mut auditor).await).await? {}
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let Counts { changes, looks, names } = &*hold(&self.counts);
        vec![("changes of instances", *changes), ("lookups", *looks), ("of these, by DNS", *names)]
    }
}

/// A program and what it has at the agent of its life.
struct Program<'a> {
    client: Client,
    of: &'a Services,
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
    status: Status,
    /// As its check was when it was new: programs say that again whenever they register.
    first: Status,
    maintained: bool,
    /// Whether the cluster has taken its last registration. If the agent could not ask in time, the cluster may refuse it later, and the
    /// answers to other changes do not say so.
    taken: bool,
}

/// What a program does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Change {
    /// Registers for the first time, or with other tags.
    Register,
    /// Registers with another check in the place of the old one.
    Replace,
    Report(Status),
    /// Goes into maintenance, or comes back.
    Maintain(bool),
    Deregister,
}

impl Program<'_> {
    /// One instance, from beginning to end; `None` if it was given up.
    async fn live(&mut self) -> Option<()> {
        self.agent = *self.client.rng.pick(&self.client.nodes);
        self.client.http.turn_to(self.agent);
        let rng = &mut self.client.rng;
        let port = PORTS + PORTS_EACH * (self.client.player.nth as u16 - 1) + self.lives % PORTS_EACH;
        self.lives += 1;
        let lively = rng.chance(300);
        let status = if rng.chance(700) { Status::Passing } else { Status::Critical };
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
        let most = if lively { 400 } else { 1_500 };
        for _ in 0..self.client.rng.between(1, 9) {
            let change = match self.client.rng.below(10) {
                0..5 => Change::Report(*self.client.rng.pick(&[Status::Passing, Status::Warning, Status::Critical])),
                5..7 => Change::Maintain(!instance.maintained),
                // That would end its maintenance, too.
                7 if !instance.maintained => Change::Replace,
                _ => Change::Register,
            };
            self.change(&mut instance, change).await?;
            self.look(&instance.service).await;
            self.client.pause(10, most).await;
            self.look(&instance.service).await;
        }
        if self.client.rng.chance(800) {
            self.change(&mut instance, Change::Deregister).await?;
            self.look(&instance.service).await;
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
            let reply = self.client.send(Method::PUT, &path, body.clone(), PATIENCE).await;
            let answered = trace::now();
            let refused = match reply {
                // The agent may have lost what it was told before, or just now.
                Reply::Answer { .. } if self.client.shared.machines.lost_since(self.agent.ip(), before.since(sent)) => {
                    return None;
                }
                Reply::Answer { status: 200, .. } => {
                    instance.changed(change, sent);
                    let shape = (change != Change::Deregister).then(|| instance.shape());
                    let soon = answered - sent < SOONER;
                    if matches!(change, Change::Register | Change::Replace) {
                        instance.taken = soon;
                    }
                    // A later report that changes nothing does not wait for the maintenance.
                    instance.taken &= soon || !matches!(change, Change::Maintain(_));
                    let heard = soon && instance.taken;
                    event!("program", "{} {change:?} {heard}", instance.id);
                    let known = Known { shape, since: answered, until: instance.until };
                    hold(&self.of.ledger).settle(port, known, heard);
                    hold(&self.of.counts).changes += 1;
                    return Some(());
                }
                Reply::Answer { status, body, .. } => format!("{status} {}", String::from_utf8_lossy(&body)),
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
                let sentence = format!("{} at {}, {change:?}: {refused}", instance.id, self.agent);
                self.client.shared.contradict("S3", sentence);
            }
            return None;
        }
    }

    /// Looks for a service, one way or another.
    async fn look(&mut self, service: &str) {
        if self.client.rng.chance(150) {
            self.turn();
        }
        let look = *self.client.rng.pick(&[Look::All, Look::Passing, Look::Names]);
        let glimpse = hold(&self.of.ledger).glimpse(service);
        let found = match look {
            Look::Names => {
                let ports = dns::ports(&self.client.world, self.reads, service, &mut self.client.rng).await;
                hold(&self.of.counts).names += u64::from(ports.is_some());
                ports.map(|ports| ports.into_iter().map(|port| (port, None)).collect())
            }
            _ => {
                let reply = self.reader.send(Method::GET, &path(service, look), None, "", READ).await;
                found(&reply).map(|(_, found)| found)
            }
        };
        let Some(found) = found else { return self.turn() };
        hold(&self.of.counts).looks += 1;
        let cached = self.client.shared.setup.dns_cache && self.client.shared.is_agent(self.reads);
        if look != Look::Names || (self.of.fresh_names && !cached) {
            self.of.judge(&self.client.shared, &glimpse, look, &found);
        }
    }

    fn turn(&mut self) {
        self.reads = *self.client.rng.pick(&self.client.nodes);
        self.reader.turn_to(self.reads);
    }
}

impl Instance {
    fn shape(&self) -> Shape {
        let status = if self.maintained { Status::Critical } else { self.status };
        Shape { status, version: self.version }
    }

    /// The request for a change.
    fn request(&self, change: Change) -> (String, String) {
        let (id, service) = (&self.id, &self.service);
        let register = |check: u32, status: Status| {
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
                    Status::Passing => "pass",
                    Status::Warning => "warn",
                    Status::Critical => "fail",
                };
                (format!("/v1/agent/check/{verb}/{id}-{}", self.check), String::new())
            }
            Change::Maintain(on) => (format!("/v1/agent/service/maintenance/{id}?enable={on}"), String::new()),
            Change::Deregister => (format!("/v1/agent/service/deregister/{id}"), String::new()),
        }
    }

    /// It was done, some time after it was sent.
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

fn word(status: Status) -> &'static str {
    match status {
        Status::Passing => "passing",
        Status::Warning => "warning",
        Status::Critical => "critical",
    }
}

fn path(service: &str, look: Look) -> String {
    // `discovery_max_stale` may be set.
    format!("/v1/health/service/{service}?leader{}", if look == Look::Passing { "&passing" } else { "" })
}

/// The index of an answer, and the instances in it.
fn found(reply: &Reply) -> Option<(u64, Found)> {
    let Reply::Answer { status: 200, index, body, .. } = reply else { return None };
    let entries: Vec<ServiceEntry> = serde_json::from_slice(body).ok()?;
    let shape = |entry: &ServiceEntry| {
        let own = entry.checks.iter().filter(|check| !check.service_id.is_empty());
        let status = |check: &Check| {
            let all = [Status::Passing, Status::Warning, Status::Critical];
            all.into_iter().find(|status| word(*status) == check.status)
        };
        let version = entry.service.tags.first()?.parse().ok()?;
        Some(Shape { status: own.filter_map(status).max()?, version })
    };
    Some((*index, entries.iter().map(|entry| (entry.service.port, shape(entry))).collect()))
}

impl Services {
    /// Says what cannot be in an answer that has just come.
    fn judge(&self, shared: &Shared, glimpse: &Glimpse, look: Look, found: &Found) {
        for wrong in hold(&self.ledger).judge(glimpse, look, found, trace::now()) {
            if !shared.machines.is_forgotten_since(wrong.agent, wrong.since) {
                let sentence = format!("{}, since {:.3} s", wrong.sentence, wrong.since.as_secs_f64());
                shared.contradict_since(wrong.since.saturating_sub(REPAIRED), wrong.promise, sentence);
            }
        }
    }

    /// Follows a service until all is quiet.
    async fn follow(&self, mut client: Client) {
        let service = format!("web{}", client.rng.below(self.services));
        let (player, mut index, mut rested) = (client.player, 0, false);
        hold(&self.watched).seen.insert(player, (service.clone(), None));
        loop {
            let calm = !client.shared.storms();
            let at = hold(&self.watched).at.clone();
            match (calm, at) {
                (false, _) => {}
                (true, Some(at)) => client.nodes = at,
                (true, None) => {
                    client.world.sleep(AGAIN).await;
                    continue;
                }
            }
            if calm && !rested {
                // What was last asked in the storm may never be answered.
                (rested, index) = (true, 0);
                client.turn();
            }
            let wait = if calm { LONG } else { Duration::from_millis(client.rng.between(100, 3_000)) };
            let path = format!("{}&index={index}&wait={}ms", path(&service, Look::Passing), wait.as_millis());
            let glimpse = hold(&self.ledger).glimpse(&service);
            let reply = client.send(Method::GET, &path, "", wait * 2).await;
            let Some((now, found)) = found(&reply) else {
                client.turn();
                client.pause(50, 300).await;
                continue;
            };
            event!("watched", "{service} {:?} at {now}", found.keys());
            if now < index {
                let sentence = format!("{player} watching {service}: the index went back from {index} to {now}");
                client.shared.contradict("R4", sentence);
            }
            index = now;
            self.judge(&client.shared, &glimpse, Look::Passing, &found);
            if calm {
                hold(&self.watched).seen.insert(player, (service.clone(), Some(found.into_keys().collect())));
            }
        }
    }

    /// The agent of a server knows what it has acknowledged, and the catalog has that and nothing else.
    async fn equal(&self, auditor: &mut Client) -> Result<(), String> {
        let own: Value = auditor.get("/v1/agent/self").await?;
        let node = own["Config"]["NodeName"].as_str().unwrap_or_default().to_owned();
        let own: BTreeMap<String, Value> = auditor.get("/v1/agent/services").await?;
        let services = own.iter().map(|(id, service)| (id.clone(), part(service))).collect();
        let there: Value = auditor.get(&format!("/v1/catalog/node-services/{node}")).await?;
        let there = there["Services"].as_array().cloned().unwrap_or_default();
        let there = there.iter().map(|service| (service["ID"].as_str().unwrap_or_default().to_owned(), part(service)));
        compare(&node, "service", &services, there.filter(|(id, _)| id != "consul").collect())?;

        // What a check prints is told later.
        let plain = |check: Check| Check { output: String::new(), create_index: 0, modify_index: 0, ..check };
        let own: BTreeMap<String, Check> = auditor.get("/v1/agent/checks").await?;
        let checks: BTreeMap<String, Check> = own.into_iter().map(|(id, check)| (id, plain(check))).collect();
        let there: Vec<Check> = auditor.get(&format!("/v1/health/node/{node}")).await?;
        let there = there.into_iter().filter(|check| check.check_id != "serfHealth");
        compare(&node, "check", &checks, there.map(|check| (check.check_id.clone(), plain(check))).collect())?;

        let ledger = hold(&self.ledger);
        for (port, entry) in ledger.entries().filter(|(_, entry)| entry.agent == auditor.http.server().ip()) {
            let Some(known) = entry.kept else { continue };
            if auditor.shared.machines.lost_since(entry.agent, known.since) {
                continue;
            }
            let id = format!("web-{port}");
            let of_it = checks.values().filter(|check| check.service_id == id);
            let worst =
                of_it.map(|check| (check.status == "critical", check.status == "warning", &*check.status)).max();
            let version = services.get(&id).and_then(|service| service["Tags"][0].as_str());
            let has = version.zip(worst.map(|(.., status)| status));
            let wanted = known.shape.map(|shape| {
                let silent = trace::now() > known.until;
                (shape.version.to_string(), word(if silent { Status::Critical } else { shape.status }))
            });
            if has != wanted.as_ref().map(|(version, status)| (&**version, *status)) {
                return Err(format!("S3: the agent of {node} has {id} as {has:?}, and had acknowledged {wanted:?}"));
            }
        }
        Ok(())
    }

    /// Who watches a service knows the last of many changes soon.
    async fn wake(&self, calm: &Calm) -> Result<(), String> {
        let watchers: Vec<(Player, String)> =
            hold(&self.watched).seen.iter().map(|(watcher, (service, _))| (*watcher, service.clone())).collect();
        hold(&self.watched).at = Some(calm.nodes.clone());
        calm.until(ASKED, || {
            let watched = hold(&self.watched);
            let late = watched.seen.iter().find(|(_, (_, seen))| seen.is_none());
            late.map_or(Ok(()), |(watcher, (name, _))| {
                Err(format!("{watcher} watching {name} is not answered in calm"))
            })
        })
        .await?;
        for (number, (watcher, service)) in (0..).zip(watchers) {
            let mut client = calm.client();
            let port = PORTS - 1 - number;
            let mut instance = Instance {
                service: service.clone(),
                id: format!("last-{port}"),
                port,
                ttl: DAY,
                until: DAY,
                check: 0,
                version: 0,
                status: Status::Passing,
                first: Status::Passing,
                maintained: false,
                taken: false,
            };
            let mut registered = false;
            for turn in 0..BURST {
                // In the end it is well, and half of the time taken back then.
                let change = match (BURST - turn, client.rng.below(3)) {
                    (BURST, _) => Change::Register,
                    (3, _) if instance.maintained => Change::Maintain(false),
                    (2 | 3, _) => Change::Report(Status::Passing),
                    (1, _) if client.rng.chance(500) => Change::Deregister,
                    (_, 0) => Change::Maintain(!instance.maintained),
                    (_, 1) => Change::Report(Status::Passing),
                    _ => Change::Report(Status::Critical),
                };
                let (path, body) = instance.request(change);
                let Reply::Answer { status: 200, .. } = client.send(Method::PUT, &path, body, PATIENCE).await else {
                    return Err(format!("{change:?} of {} is not done in calm", instance.id));
                };
                instance.changed(change, trace::now());
                registered = change != Change::Deregister;
            }
            let reply = client.send(Method::GET, &path(&service, Look::Passing), "", READ).await;
            let (_, last) = found(&reply).ok_or("a service is not read in calm")?;
            let well = registered && instance.shape().status == Status::Passing;
            if last.contains_key(&port) != well {
                return Err(format!("S2: {} is well: {well}, and found are {last:?}", instance.id));
            }
            let last: BTreeSet<u16> = last.into_keys().collect();
            calm.until(SOON, || match hold(&self.watched).seen.get(&watcher) {
                Some((_, Some(seen))) if *seen == last => Ok(()),
                seen => Err(format!("S5: {watcher} watching {service} saw {seen:?}, and does not learn of {last:?}")),
            })
            .await?;
        }
        Ok(())
    }

    /// Names lead to the instances that are not critical.
    async fn resolved(&self, auditor: &mut Client) -> Result<(), String> {
        for service in (0..self.services).map(|number| format!("web{number}")) {
            let entries: Vec<ServiceEntry> = auditor.get(&path(&service, Look::All)).await?;
            let well = |entry: &&ServiceEntry| entry.checks.iter().all(|check| check.status != "critical");
            let wanted: BTreeSet<u16> = entries.iter().filter(well).map(|entry| entry.service.port).collect();
            let found = dns::ports(&auditor.world, auditor.http.server(), &service, &mut auditor.rng).await;
            if found.as_ref() != Some(&wanted) {
                return Err(format!(
                    "S5: {service} is {found:?} by DNS at {}, and not {wanted:?}",
                    auditor.http.server()
                ));
            }
        }
        Ok(())
    }
}

/// What agent and catalog say of an instance in the same words.
fn part(service: &Value) -> Value {
    let same = ["Service", "Tags", "Port", "Address", "Weights", "EnableTagOverride"];
    same.into_iter().map(|field| (field.to_owned(), service[field].clone())).collect()
}

fn compare<T: PartialEq + std::fmt::Debug>(
    node: &str,
    what: &str,
    agent: &BTreeMap<String, T>,
    catalog: BTreeMap<String, T>,
) -> Result<(), String> {
    let ids: BTreeSet<&String> = agent.keys().chain(catalog.keys()).collect();
    let differs = ids.into_iter().find(|id| agent.get(*id) != catalog.get(*id));
    differs.map_or(Ok(()), |id| {
        let (own, there) = (agent.get(id), catalog.get(id));
        Err(format!("S4: {what} {id} of {node} is {own:?} to its agent, and {there:?} in the catalog"))
    })
}

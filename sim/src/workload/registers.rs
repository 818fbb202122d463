//! Registers under contention: clients put, read, compare-and-set and delete a few of them, and write down what they saw.
//!
//! No two writes have the same value, so a read tells which write it saw. Some clients give up early, hang up, and turn to
//! another server; some number their writes with `X-Quorate-Request-Id`, repeat them until they are answered, and now and
//! then once more (L13). Some reads wait for what comes after the last one. What registers are made of is in `registers/kind.rs`.
//!
//! No read may see half of a pair of keys, a write of a failed transaction, or a write that returned status 500 (R1 to
//! R3). The index never decreases for a register, the list of all keys, or the list of all catalog nodes (R4).

mod kind;

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use uuid::Uuid;

pub use self::kind::{Put, RequestDraft};
use super::http::Reply;
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo, display};
use crate::check::{self, CheckReport, Checker};
use crate::event;
use crate::node::RESPAWN;
use crate::record::evidence::RunEvidence;
use crate::record::history::{Call, Operation, Outcome};
use crate::record::player::RecordedClient;
use crate::record::register::{LIST, RegisterKind};
use crate::record::timeline::{MarkStyle, TimelineMark, TimelineRow};
use crate::rng::Rng;
use crate::world::hold;

/// How long a patient client waits for a response: longer than a server may take.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Of a thousand operations, so many list keys.
const LISTS: u64 = 60;
/// Of a thousand operations, so many delete all keys.
const TREES: u64 = 8;
/// Of a thousand reads of keys, so many are repeated later, as of their index.
const PASTS: u64 = 50;
/// Of a thousand reads of pairs, so many are transactions, which respond with only what is there.
const TRANSACTIONS: u64 = 300;

/// How often a read in calm is sent: a server that was told to stop in the storm may do so only now.
const AUDIT_ATTEMPTS: u32 = 4;
/// How often a write with a request id is sent before the client gives up.
const ATTEMPTS: u32 = 4;

/// What the seed drew.
#[derive(Debug, Clone)]
pub struct RegistersWorkload {
    /// Clients.
    pub clients: u32,
    /// Keys they share.
    pub keys: u64,
    /// Pairs of keys, written in transactions.
    pub pairs: u64,
    /// Machines in the catalog.
    pub machines: u64,
    /// Of a thousand operations, so many are reads.
    pub reads: u64,
    /// Of a thousand writes, so many are deletes.
    pub deletes: u64,
    /// Of a thousand writes, so many compare first.
    pub compares: u64,
    /// Of a thousand operations, so many are abandoned if they take longer than some time below `hurry`.
    pub abandons: u64,
    /// See `abandons`.
    pub hurry: Duration,
    /// Of a thousand reads, so many wait for a change.
    pub waits: u64,
    /// Of a thousand puts of pairs, so many must fail as a whole.
    pub doomed: u64,
    /// After so many of a thousand operations, a client goes on with another server.
    pub turns: u64,
    /// Longest pause between two operations of a client.
    pub pause: Duration,
    /// Bytes that values are padded to: large ones fill log segments, and make checkpoints and purges.
    pub padding: usize,
}

impl RegistersWorkload {
    /// Their names.
    pub fn names(&self) -> Vec<String> {
        let all = |letter, count| (0..count).map(move |number| format!("{letter}{number}"));
        all('k', self.keys).chain(all('p', self.pairs)).chain(all('m', self.machines)).collect()
    }
}

/// Checkers of histories. Whoever else writes registers is checked with them.
const CHECKERS: &[Checker] = &[
    ("revision-order", "R1, R2, R3: the servers' revisions as the order of writes (Gibbons and Korach 1997)"),
    ("linear", "R1: a search for an order (Wing and Gong 1993, Lowe 2017)"),
    ("index", "R4: indexes never go back"),
];

const READ: MarkStyle = MarkStyle { name: "read", color: "#7fa8c9" };
const WRITE: MarkStyle = MarkStyle { name: "write", color: "#2f7d4f" };
const UNKNOWN: MarkStyle = MarkStyle { name: "outcome unknown", color: "#d1242f" };

#[async_trait]
impl Workload for RegistersWorkload {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "mix");
        RegistersWorkload {
            clients: rng.between(3, 10) as u32,
            keys: rng.between(1, 6),
            // These four are rates per thousand.
            reads: rng.between(200, 700),
            deletes: rng.between(0, 300),
            compares: rng.between(0, 600),
            abandons: rng.between(0, 60),
            hurry: Duration::from_millis(200),
            pause: Duration::from_millis(rng.between(5, 60)),
            // In bytes. 15% of the runs have large values.
            padding: if rng.chance(150) { rng.between(20_000, 120_000) as usize } else { 0 },
            // The numbers of registers that are no single keys.
            pairs: rng.below(3),
            machines: rng.below(3),
            // These three are rates per thousand.
            waits: rng.below(200),
            doomed: rng.below(300),
            turns: 30,
        }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "put, read, compare-and-set and delete registers: keys, pairs of keys in one transaction, and \
                    nodes in the catalog. They list keys, delete all at once, read old revisions, wait for changes, \
                    and close connections early. They retry writes with request ids, even after the response. Some \
                    transactions contain an operation that must fail";
        WorkloadInfo { name: "registers", letter: "c", what, verdict: "", checkers: CHECKERS }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        let RegistersWorkload { keys, pairs, machines, reads, deletes, compares, padding, .. } = self;
        let registers = keys + pairs + machines;
        let values = if *padding > 0 { format!("; values of {padding} bytes") } else { String::new() };
        let [reads, deletes, compares] = [reads, deletes, compares].map(|per_mille| per_mille / 10);
        format!(
            "on {registers} shared values: keys, pairs of keys in transactions, or catalog nodes\n\
             {reads} % reads; of the writes, {deletes} % delete and {compares} % compare-and-set{values}"
        )
    }

    async fn play(&self, client: WorkloadClient) {
        let names = client.shared.registers.clone();
        let mut clerk = RegisterClient::new(client);
        (clerk.padding, clerk.waits, clerk.doomed) = (self.padding, self.waits, self.doomed);
        clerk.transactions = TRANSACTIONS;
        while clerk.client.goes_on() {
            if clerk.client.rng.chance(LISTS) {
                clerk.list().await;
                continue;
            }
            if clerk.client.rng.chance(TREES) {
                clerk.delete_tree().await;
                continue;
            }
            let name = clerk.client.rng.pick(&names).clone();
            let call = clerk.choose(&name, self);
            let hurried = clerk.client.rng.chance(self.abandons);
            let timeout = if hurried { clerk.client.rng.within(self.hurry) } else { TIMEOUT };
            clerk.operate(&name, call, timeout).await;
            if clerk.client.rng.chance(self.turns) {
                clerk.client.switch_server();
            }
            let pause = clerk.client.rng.within(self.pause);
            clerk.client.world.sleep(pause).await;
        }
    }

    /// Reads every register once through each server: what the run left behind must be what the history says.
    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let mut clerk = RegisterClient::new(calm.client());
        for server in &calm.nodes {
            clerk.client.http.switch_to(*server);
            for name in &calm.shared.registers {
                let mut attempts = 0;
                while !matches!(clerk.get(name).await, Outcome::Read { .. }) {
                    attempts += 1;
                    if attempts == AUDIT_ATTEMPTS {
                        return Err(format!("a read of {name} at {server} in calm was not answered"));
                    }
                    clerk.client.http.switch_to(*server);
                    clerk.client.world.sleep(RESPAWN * 2).await;
                }
            }
        }
        Ok(())
    }

    fn check(&self, seen: &RunEvidence, report: &mut CheckReport) {
        check::history(seen.recorder.history(), check::linear::BUDGET, report);
    }

    /// A row for each client: what it asked, and for how long.
    fn rows(&self, seen: &RunEvidence, report: &CheckReport) -> Vec<TimelineRow> {
        let proof: Vec<&Operation> = report.violations().flat_map(|(_, violation)| &violation.proof).collect();
        let mut rows: BTreeMap<RecordedClient, Vec<TimelineMark>> = BTreeMap::new();
        for operation in seen.recorder.history().operations() {
            let Operation { client, key, call, start, end, outcome } = operation;
            let ink = match (outcome, call) {
                (Outcome::Unknown, _) => UNKNOWN,
                (_, Call::Get) => READ,
                _ => WRITE,
            };
            let from = seen.recorder.time_of(*start);
            let until = end.map_or(from, |end| seen.recorder.time_of(end));
            let title = format!("{:.3} s {client}: {call} of {key}: {outcome}", from.as_secs_f64());
            let is_proof = proof.contains(&operation);
            rows.entry(*client).or_default().push(TimelineMark { from, until, ink, title, is_proof });
        }
        rows.into_iter().map(|(client, marks)| TimelineRow { name: client.to_string(), marks }).collect()
    }
}

/// Reads and writes registers for a client, and records it.
pub struct RegisterClient {
    /// The client.
    pub client: WorkloadClient,
    /// For each register, the last modify index seen (for `cas`), and the index of that response (for a blocking
    /// query).
    seen: BTreeMap<String, (u64, u64)>,
    /// Names this client in request ids.
    incarnation: Uuid,
    writes: u64,
    padding: usize,
    waits: u64,
    doomed: u64,
    transactions: u64,
    /// A read of a key to be repeated later, as of its index, and what it found.
    past: Option<(String, Outcome)>,
}

impl RegisterClient {
    /// A client of a random node, with plain requests: no padding, blocking queries, or transactions that must fail.
    pub fn new(mut client: WorkloadClient) -> Self {
        client.switch_server();
        let incarnation = client.world.entropy.uuid();
        let seen = BTreeMap::new();
        let past = None;
        RegisterClient { client, seen, incarnation, writes: 0, padding: 0, waits: 0, doomed: 0, transactions: 0, past }
    }

    /// A value that nobody else writes.
    fn fresh_value(&mut self) -> u64 {
        self.writes += 1;
        u64::from(self.client.player.number) * 1_000_000 + self.writes
    }

    /// Overwrites a register.
    pub async fn put(&mut self, name: &str) -> Outcome {
        let call = Call::Put { value: self.fresh_value(), cas: None };
        self.operate(name, call, TIMEOUT).await
    }

    /// Reads a register.
    pub async fn get(&mut self, name: &str) -> Outcome {
        self.operate(name, Call::Get, TIMEOUT).await
    }

    fn choose(&mut self, key: &str, mix: &RegistersWorkload) -> Call {
        if self.client.rng.chance(mix.reads) {
            return Call::Get;
        }
        let seen = self.seen.get(key).map_or(0, |(modified, _)| *modified);
        let cas = (RegisterKind::of(key).compares() && self.client.rng.chance(mix.compares)).then_some(seen);
        if self.client.rng.chance(mix.deletes) {
            // With `cas=0` there would be nothing to delete, so such a deletion is unconditional.
            return Call::Delete { cas: cas.filter(|index| *index > 0) };
        }
        Call::Put { value: self.fresh_value(), cas }
    }

    /// Carries out one call, and records its start, its end and its outcome in the history.
    async fn operate(&mut self, key: &str, call: Call, timeout: Duration) -> Outcome {
        let position = hold(&self.client.shared.history).begin(self.client.player, key, call);
        event!("call", "{key} {call:?}");
        let outcome = match call {
            Call::Get => self.read(key, timeout).await,
            _ => self.write(key, call, timeout).await,
        };
        event!("outcome", "{key} {outcome:?}");
        hold(&self.client.shared.history).end(position, outcome);
        if matches!(outcome, Outcome::Unknown | Outcome::Failed) {
            self.client.switch_server();
            let pause = Duration::from_millis(self.client.rng.below(100));
            self.client.world.sleep(pause).await;
        }
        outcome
    }

    /// Lists keys. What it looks at is the index alone, which must never go back, whatever was deleted meanwhile (R4).
    async fn list(&mut self) {
        let position = hold(&self.client.shared.history).begin(self.client.player, LIST, Call::Get);
        let reply = self.client.http.send(Method::GET, "/v1/kv/k?keys", None, String::new(), TIMEOUT).await;
        let outcome = match reply {
            Reply::Response { status: 200 | 404, index, .. } => Outcome::Read { found: None, index },
            _ => Outcome::Failed,
        };
        event!("outcome", "{LIST} {outcome:?}");
        hold(&self.client.shared.history).end(position, outcome);
        if outcome == Outcome::Failed {
            self.client.switch_server();
        }
    }

    /// Deletes all keys at once. In the history that is a deletion of each.
    pub async fn delete_tree(&mut self) {
        let keys = self.client.shared.registers.iter().filter(|name| RegisterKind::of(name) == RegisterKind::Key);
        let positions: Vec<_> = {
            let mut history = hold(&self.client.shared.history);
            keys.map(|key| history.begin(self.client.player, key, Call::Delete { cas: None })).collect()
        };
        let reply = self.client.http.send(Method::DELETE, "/v1/kv/k?recurse", None, String::new(), TIMEOUT).await;
        let outcome = RegisterKind::Key.written(&reply);
        event!("outcome", "all keys deleted: {outcome:?}");
        positions.into_iter().for_each(|position| hold(&self.client.shared.history).end(position, outcome));
        if matches!(outcome, Outcome::Unknown | Outcome::Failed) {
            self.client.switch_server();
        }
    }

    /// Repeats an earlier read as of its index: it must find the same, whatever was written since.
    async fn read_the_past(&mut self) {
        let Some((key, then)) = self.past.take() else { return };
        let Outcome::Read { found, index } = then else { return };
        let path = format!("/v1/kv/{key}?at={index}");
        let reply = self.client.http.send(Method::GET, &path, None, String::new(), TIMEOUT).await;
        // The history may have forgotten this index, and a restore clears it.
        if let Ok(Outcome::Read { found: now, .. }) = RegisterKind::Key.read(&reply)
            && now != found
        {
            let [found, now] = [found, now].map(display::listed);
            let sentence = format!("{} read {found} of {key} at {index}, and later {now}", self.client.player);
            self.client.shared.contradict("R5", sentence);
        }
    }

    async fn read(&mut self, key: &str, timeout: Duration) -> Outcome {
        let kind = RegisterKind::of(key);
        if self.client.rng.chance(PASTS) {
            self.read_the_past().await;
        }
        let mut request = kind.get(key);
        let (_, seen) = self.seen.get(key).copied().unwrap_or_default();
        if kind == RegisterKind::Pair && self.client.rng.chance(self.transactions) {
            request = RegisterKind::get_in_transaction(key);
        } else if timeout == TIMEOUT && seen > 0 && self.client.rng.chance(self.waits) {
            request.path += &format!("&index={seen}&wait={}ms", self.client.rng.between(10, 500));
        }
        if self.client.rng.chance(300) {
            request.path += "&consistent";
        }
        let reply = self.client.http.send(request.method, &request.path, None, request.body, timeout).await;
        let outcome = kind.read(&reply).unwrap_or_else(|sentence| {
            self.client.shared.contradict("R1", format!("{} read {key}: {sentence}", self.client.player));
            Outcome::Failed
        });
        if let Outcome::Read { found, index } = outcome {
            if kind == RegisterKind::Key && self.past.is_none() {
                self.past = Some((key.into(), outcome));
            }
            self.seen.insert(key.into(), (found.map_or(0, |found| found.modify_index), index));
        }
        outcome
    }

    async fn write(&mut self, key: &str, call: Call, timeout: Duration) -> Outcome {
        let kind = RegisterKind::of(key);
        let late = self.client.rng.chance(500);
        let (request, doomed) = match call {
            Call::Put { value, cas } => {
                let doomed = kind == RegisterKind::Pair && self.client.rng.chance(self.doomed);
                (kind.put(key, Put { value, padding: self.padding, cas, late, doomed }), doomed)
            }
            Call::Delete { cas } => (kind.delete(key, cas, late), false),
            Call::Get => unreachable!("reads go elsewhere"),
        };
        let outcome = self.send(kind, &request, timeout).await;
        if !doomed {
            return outcome;
        }
        // A `doomed` transaction has an operation that must fail. So it counts as failed whatever the response was, and
        // nobody may ever read its value.
        if outcome == (Outcome::Written { applied: true }) {
            let sentence = format!("{} wrote {key}, although a part of it could not be done", self.client.player);
            self.client.shared.contradict("R1", sentence);
        }
        Outcome::Failed
    }

    /// Sends a write. Half of the writes have a request id, and are repeated while their outcome is unknown.
    async fn send(&mut self, kind: RegisterKind, request: &RequestDraft, timeout: Duration) -> Outcome {
        // Only a numbered write may be repeated without risk.
        let id = self.client.rng.chance(500).then(|| self.next_id());
        // The id of a repeat ends with a `born` of 0. If the servers have forgotten the client while it stood still,
        // they then refuse the repeat, and do not apply it twice.
        let repeat = id.as_ref().map(|id| format!("{id}/0"));
        let mut maybe_applied = false;
        for attempt in 1..=ATTEMPTS {
            let sent_id = if maybe_applied { &repeat } else { &id };
            let outcome = self.send_once(kind, request, sent_id.as_deref(), timeout).await;
            match outcome {
                // The failure of a repeat says nothing about the earlier attempt.
                Outcome::Failed if maybe_applied => {}
                Outcome::Unknown => maybe_applied = true,
                // Sometimes repeat a write that was answered. The response must be the same (L13).
                Outcome::Written { .. } if id.is_some() && self.client.rng.chance(50) => {
                    self.client.switch_server();
                    let again = self.send_once(kind, request, repeat.as_deref(), timeout).await;
                    if matches!(again, Outcome::Written { .. }) && again != outcome {
                        let sentence =
                            format!("{} was answered with {outcome}, and its retry with {again}", request.path);
                        self.client.shared.contradict("L13", sentence);
                    }
                    return outcome;
                }
                outcome => return outcome,
            }
            // A client in a hurry, which has a short timeout, does not repeat.
            if id.is_none() || attempt == ATTEMPTS || timeout < TIMEOUT {
                break;
            }
            self.client.switch_server();
            let pause = Duration::from_millis(self.client.rng.between(10, 300));
            self.client.world.sleep(pause).await;
        }
        if maybe_applied { Outcome::Unknown } else { Outcome::Failed }
    }

    async fn send_once(
        &mut self,
        kind: RegisterKind,
        request: &RequestDraft,
        id: Option<&str>,
        timeout: Duration,
    ) -> Outcome {
        let reply =
            self.client.http.send(request.method.clone(), &request.path, id, request.body.clone(), timeout).await;
        kind.written(&reply)
    }

    /// `<incarnation>/<sequence>/<acknowledged-below>`: it repeats only its last write.
    fn next_id(&mut self) -> String {
        self.writes += 1;
        format!("{}/{}/{}", self.incarnation, self.writes, self.writes)
    }
}

//! Locks: clients make sessions, hold locks, renew them or let them run out, and believe in them exactly as long as G1 allows.
//!
//! A holder counts its lease from before it sent the create or renewal that was answered, on its own clock, which runs up to
//! 1 % fast or slow. While it believes, it writes fenced by its lock and looks who holds it; after it has stopped it tries once
//! more, which nobody may see. What it believed and when, in true time, is for `check::locks`.
//!
//! The clients also check these rules:
//!
//! - No client learns that its session is gone while its lease runs, or while its checks pass (L5, L6).
//! - A session whose end was acknowledged holds no lock and gets none (L8, L9).
//! - A late release does not free a later holder's lock, and a retry with the same request id gets the first response
//!   (L12, L13).
//! - While a client relies on a lock, a read of the lock shows its session and its fencing token (L19).
//! - In calm, every session that is not renewed expires within 20 s, or within 2 s if its TTL is 1 s. Every lock is
//!   granted within 20 s (L14, L20).

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use quorate::world::Instant;
use serde_json::{Value, json};

use super::http::Reply;
use super::{About, Calm, Client, Workload, display};
use crate::check::{self, Checker, Report};
use crate::event;
use crate::record::book::{Book, Claim, Destroyed, FencedWrite, Glimpse, Grant};
use crate::record::evidence::Evidence;
use crate::record::player::Player;
use crate::record::timeline::{Ink, Mark, Row};
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// How long one request of a holder may take: beyond its lease an answer is of no use.
const PATIENCE: Duration = Duration::from_secs(2);
/// The same for those that make and end sessions.
const LONG: Duration = Duration::from_secs(15);
/// How long calm may take to end every session and grant every lock: the longest TTL and delay, and an election.
const FREE: Duration = Duration::from_secs(20);
/// Between two looks whether it has.
const RETRY: Duration = Duration::from_millis(250);

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct Locks {
    /// Clients that take locks.
    pub lockers: u32,
    /// Locks they share.
    pub locks: u64,
    /// Longest TTL, in seconds.
    pub ttl: u64,
    book: Mutex<Book>,
}

/// Who judges a [`Book`].
pub const CHECKER: Checker =
    ("locks", "L1, L2, L4, L10, L11: no two holders, fences rise, no delay is cut short, no waiter is overtaken");

const HELD: Ink = Ink { name: "lock held", color: "#6f42c1" };

#[async_trait]
impl Workload for Locks {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "locks");
        let (lockers, locks, ttl) = (rng.between(2, 4) as u32, rng.between(1, 2), rng.between(1, 4));
        Locks { lockers, locks, ttl, book: Mutex::default() }
    }

    fn about(&self) -> About {
        let what = "create sessions with TTLs of 1 s or more, acquire locks with and without the queue and in \
                    transactions, and rely on them as long as their leases allow, each by its own clock. They renew \
                    sessions or let them expire, release locks late or twice, destroy sessions, delete locked keys, \
                    read who holds a lock, and send fenced writes";
        About { name: "locks", letter: "l", what, verdict: "no lock had two holders", checkers: &[CHECKER] }
    }

    fn clients(&self) -> u32 {
        self.lockers
    }

    fn drawn(&self) -> String {
        format!("which contend for locks, with TTLs of up to {} s", self.ttl)
    }

    async fn play(&self, mut client: Client) {
        client.turn();
        let mut locker = Locker {
            client,
            book: &self.book,
            session: None,
            former: Vec::new(),
            astray: Vec::new(),
            given_up: Vec::new(),
        };
        while locker.client.goes_on() {
            if !locker.has_session() && !locker.create(self.ttl).await {
                locker.client.turn();
                locker.client.pause(50, 400).await;
                continue;
            }
            let lock = format!("lock/{}", locker.client.rng.below(self.locks));
            if let Some(fence) = locker.acquire(&lock).await {
                locker.hold(&lock, fence).await;
            } else if locker.client.rng.chance(500) {
                locker.wait_for(&lock).await;
            } else {
                locker.client.pause(20, 400).await;
            }
            locker.renew().await;
        }
    }

    fn has_clocks(&self) -> bool {
        true
    }

    /// Every session ends, whoever made it, and every lock is granted.
    async fn audit(&self, calm: &Calm) -> Result<(), String> {
        let mut client = calm.client();
        let began = calm.world.clock.now();
        let late = |what: &str| match calm.world.clock.now().since(began) > FREE {
            true => Err(format!("after {FREE:?} of calm {what}")),
            false => Ok(()),
        };
        loop {
            match client.send(Method::GET, "/v1/session/list", "", LONG).await {
                // Sessions of other workloads have names, and no TTL.
                Reply::Answer { status: 200, body, .. } if !String::from_utf8_lossy(&body).contains(r#""Name":"""#) => {
                    break;
                }
                Reply::Answer { body, .. } => {
                    late(&format!("sessions live on that nobody renews: {}", String::from_utf8_lossy(&body)))?
                }
                _ => late("a server does not list its sessions")?,
            }
            calm.world.sleep(RETRY).await;
        }
        ends_in_time(&mut client).await?;
        if let Some(most) = calm.shared.setup.sessions_per_client {
            limit_holds(&mut client, most as usize).await?;
        }
        for lock in (0..self.locks).map(|number| format!("lock/{number}")) {
            let session = loop {
                if let Some(session) = session(&mut client, "60s").await {
                    break session;
                }
                late("no session is made")?;
                calm.world.sleep(RETRY).await;
            };
            // Whoever waited before has no session any more.
            let path = format!("/v1/lock/{lock}?session={session}&wait=10s");
            let fence = loop {
                let reply = client.send(Method::PUT, &path, "", LONG).await;
                if let Reply::Answer { status: 200, fence: Some(fence), .. } = reply {
                    break fence;
                }
                late(&format!("{lock} is not granted"))?;
                calm.world.sleep(RETRY).await;
            };
            client.send(Method::PUT, &format!("/v1/session/destroy/{session}"), "", LONG).await;
            let last = hold(&self.book).last_fence(&lock);
            if fence <= last {
                return Err(format!("L2: {lock} was granted under fence {last}, and later under {fence}"));
            }
        }
        Ok(())
    }

    fn check(&self, seen: &Evidence, report: &mut Report) {
        report.add(CHECKER.0, None, check::locks::check(&hold(&self.book), &seen.restores));
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let book = hold(&self.book);
        vec![("locks acquired", book.claims.len() as u64), ("fenced writes", book.writes.len() as u64)]
    }

    /// A row for each lock and each who believed to hold it, so that two at once are seen.
    fn rows(&self, _: &Evidence, _: &Report) -> Vec<Row> {
        let mut rows: BTreeMap<(String, Player), Vec<Mark>> = BTreeMap::new();
        for claim in &hold(&self.book).claims {
            let Claim { client, lock, from, until, .. } = claim;
            let mark = Mark { from: *from, until: *until, ink: HELD, title: claim.to_string(), is_proof: false };
            rows.entry((lock.clone(), *client)).or_default().push(mark);
        }
        rows.into_iter().map(|((lock, client), marks)| Row { name: format!("{lock} {client}"), marks }).collect()
    }
}

struct Locker<'a> {
    client: Client,
    book: &'a Mutex<Book>,
    session: Option<Session>,
    /// Holds that it has released: session, lock, fence.
    former: Vec<(String, String, u64)>,
    /// Sessions and locks of requests that were not answered: they may be granted at any later time.
    astray: Vec<(String, String)>,
    /// The holds that it has tried to end, by lock and fence.
    given_up: Vec<(String, u64)>,
}

#[derive(Clone)]
struct Session {
    id: String,
    /// When it was asked for.
    born: Duration,
    delay: Duration,
    /// How much of its lease is left when it is to be renewed.
    margin: Duration,
    /// What a client written for Consul relies on, whatever the server promises: twice its TTL. `None` if it asked for exact
    /// timing.
    habit: Option<Duration>,
    /// Until when its holder may believe in it, on its own clock.
    until: Instant,
}

impl Locker<'_> {
    fn now(&self) -> Instant {
        self.client.world.clock.now()
    }

    /// Whether it has a session that it believes in. One whose lease has run out is gone for it.
    fn has_session(&mut self) -> bool {
        let now = self.now();
        self.session.take_if(|session| session.until <= now);
        self.session.is_some()
    }

    /// Whether it is right to: what servers say is held against this.
    fn is_leased(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.until > self.now())
    }

    async fn create(&mut self, most: u64) -> bool {
        let ttl = Duration::from_millis(self.client.rng.between(1_000, most * 1_000));
        let delay = Duration::from_millis(*self.client.rng.pick(&[0, 0, 500, 2_000]));
        let behavior = if self.client.rng.chance(200) { "delete" } else { "release" };
        let body = format!(
            r#"{{"TTL": "{}ms", "LockDelay": "{}ms", "Behavior": "{behavior}"}}"#,
            ttl.as_millis(),
            delay.as_millis()
        );
        let (born, sent) = (trace::now(), self.now());
        // Less what its clock and the leader's may differ by.
        let habit = self.client.rng.chance(500).then(|| (ttl * 2).mul_f64(0.98) - Duration::from_millis(10));
        let path = if habit.is_some() { "/v1/session/create" } else { "/v1/session/create?exact" };
        let reply = self.client.send(Method::PUT, path, body, LONG).await;
        let Reply::Answer { status: 200, body, lease: Some(lease), .. } = reply else { return false };
        let Some(id) =
            serde_json::from_slice::<Value>(&body).ok().and_then(|body| Some(body["ID"].as_str()?.to_owned()))
        else {
            return false;
        };
        let lease = habit.unwrap_or(lease);
        event!("session", "{id} of {ttl:?}, lock-delay {delay:?}, {behavior}, lease {lease:?}");
        // Some renew in good time, some when it is nearly too late.
        let good = self.client.rng.chance(700);
        let margin = if good { ttl * 2 / 3 } else { Duration::from_millis(self.client.rng.between(1, 150)) };
        self.session = Some(Session { id, born, delay, margin, habit, until: sent + lease });
        self.has_session()
    }

    /// Renews the session when it is due, mostly.
    async fn renew(&mut self) {
        let now = self.now();
        let due = |session: &Session| session.until.since(now) <= session.margin;
        let Some(session) = self.session.clone().filter(due) else { return };
        if self.client.rng.chance(150) {
            return;
        }
        let sent = self.now();
        let path = format!("/v1/session/renew/{}", session.id);
        match self.client.send(Method::PUT, &path, "", PATIENCE).await {
            Reply::Answer { status: 200, lease: Some(lease), .. } => {
                // Also when the answer comes late: a session that could be renewed had not ended.
                let lease = session.habit.unwrap_or(lease);
                self.session = Some(Session { until: session.until.max(sent + lease), ..session });
            }
            Reply::Answer { status: 404, .. } => self.refused(&session).await,
            _ => self.client.turn(),
        }
    }

    /// A renewal was refused: the session is gone, or its node is, which ends it only when its lease has run out (G1.7).
    async fn refused(&mut self, session: &Session) {
        let path = format!("/v1/session/info/{}", session.id);
        let reply = self.client.send(Method::GET, &path, "", PATIENCE).await;
        let Reply::Answer { status: 200, body, .. } = reply else { return };
        if &body[..] == b"[]" {
            return self.lost("its session is gone");
        }
        let shared = &self.client.shared;
        let node = serde_json::from_slice(&body).ok().and_then(|body: Value| shared.node(body.pointer("/0/Node")?));
        if let Some(node) = node
            && !shared.machines.is_forgotten_since(node.ip(), session.born)
            && !shared.machines.is_shadowed_since(node.ip(), session.born)
            && !shared.restored_since(session.born)
        {
            let sentence = format!("{} cannot renew its session, although {node} is no lost node", self.client.player);
            shared.contradict("L6", sentence);
        }
    }

    /// The session is said to be gone.
    fn lost(&mut self, how: &str) {
        if self.is_leased()
            && let Some(session) = self.session.take()
            && !self.client.shared.restored_since(session.born)
        {
            let (now, left) = (self.true_time(self.now()), session.until.since(self.now()));
            let text =
                format!("{}: {how}, at {now:?}, with {left:?} of its lease left: {}", self.client.player, session.id);
            self.client.shared.contradict("L6", text);
        }
        self.session = None;
    }

    /// Asks once, in a transaction, or in the lock's queue. Some hang up before their turn.
    async fn acquire(&mut self, lock: &str) -> Option<u64> {
        let session = self.session.clone()?;
        if self.client.rng.chance(150) {
            return self.acquire_in_transaction(lock, &session.id).await;
        }
        let queues = self.client.rng.chance(500);
        let wait = Duration::from_millis(self.client.rng.between(0, 2_500));
        let path = match queues {
            true => format!("/v1/lock/{lock}?session={}&wait={}ms", session.id, wait.as_millis()),
            false => format!("/v1/kv/{lock}?acquire={}", session.id),
        };
        let body = if queues { String::new() } else { format!("client {}", self.client.player.number) };
        if queues && self.client.rng.chance(300) {
            let glimpse = glimpse(&mut self.client, lock).await;
            hold(self.book).glimpses.extend(glimpse);
        }
        let (sent, strayed) = (trace::now(), (session.id.clone(), lock.to_owned()));
        let reply = self.client.send(Method::PUT, &path, body, PATIENCE).await;
        let clean = !self.astray.contains(&strayed);
        match reply {
            Reply::Answer { status: 200, fence: Some(fence), .. } => {
                let (lock, session, answered) = (lock.to_owned(), session.id, trace::now());
                let grant = Grant { lock, session, queued: queues, sent, answered, fence };
                hold(self.book).grants.extend(clean.then_some(grant));
                return Some(fence);
            }
            Reply::Answer { status: 423, .. } => {
                // A server's clock may run fast. A request that was given up can arrive late, and end the wait (G6).
                let waited = trace::now() - sent;
                let is_alive = self.is_leased() && !self.client.shared.restored_since(session.born);
                if clean && waited < wait.mul_f64(0.99) && is_alive {
                    let sentence = format!("{} waited {waited:?} of {wait:?} for {lock}", self.client.player);
                    self.client.shared.contradict("L11", sentence);
                }
            }
            Reply::Answer { status: 200, .. } => {}
            Reply::Answer { status: 500, body, .. } if body.starts_with(b"invalid session") => {
                self.lost("an acquisition was answered that its session is gone");
            }
            _ => {
                self.astray.push(strayed);
                self.client.turn();
            }
        }
        None
    }

    /// The transaction does not say the fence, so a read must.
    async fn acquire_in_transaction(&mut self, lock: &str, session: &str) -> Option<u64> {
        let body = json!([{"KV": {"Verb": "lock", "Key": lock, "Value": "", "Session": session}}]);
        match self.client.send(Method::PUT, "/v1/txn", body.to_string(), PATIENCE).await {
            Reply::Answer { status: 200, .. } => {}
            Reply::Answer { status: 409, .. } => return None,
            _ => {
                self.astray.push((session.into(), lock.into()));
                self.client.turn();
                return None;
            }
        }
        let reply = self.client.send(Method::GET, &format!("/v1/kv/{lock}"), "", PATIENCE).await;
        let Reply::Answer { status: 200, fence, body, .. } = reply else { return None };
        fence.filter(|_| holder(&body).as_deref() == Some(session))
    }

    /// Waits until the lock's key changes, as clients of Consul do.
    async fn wait_for(&mut self, lock: &str) {
        let path = format!("/v1/kv/{lock}");
        let Reply::Answer { index, .. } = self.client.send(Method::GET, &path, "", PATIENCE).await else {
            return self.client.turn();
        };
        let path = format!("{path}?index={index}&wait=700ms");
        self.client.send(Method::GET, &path, "", PATIENCE).await;
    }

    /// Holds a lock that was granted, and ends the hold in one of the ways there are.
    async fn hold(&mut self, lock: &str, fence: u64) {
        // A release without an answer can still arrive, and ends this hold then (G5).
        if self.given_up.contains(&(lock.into(), fence)) {
            event!("doubt", "{lock} is still held under fence {fence}");
            return self.delete(lock, fence).await;
        }
        let from = self.now();
        // Half of the holders do nothing but renew, as who leads and has no work to do: nothing else tells them the truth.
        let idle = self.client.rng.chance(500);
        let stop = from + Duration::from_millis(self.client.rng.below(if idle { 9_000 } else { 3_000 }));
        let mut until = from;
        let mut number = 0;
        while self.has_session() && self.now() < stop && self.client.shared.storms() {
            until = self.session.as_ref().map_or(until, |session| session.until);
            number += 1;
            if idle {
                self.rest(stop).await;
                self.renew().await;
                continue;
            }
            if self.client.rng.chance(300) {
                self.look(lock, fence).await;
            } else if self.client.rng.chance(100) {
                self.release_again(lock, fence).await;
            }
            self.write(lock, fence, number).await;
            self.client.pause(10, 200).await;
            self.renew().await;
        }
        // Between two of the steps above the belief may have ended: at the lease that was known then.
        let now = self.now();
        let end = if self.has_session() { now } else { until };
        self.claim(lock, fence, from, end);
        self.given_up.push((lock.into(), fence));
        self.let_go(lock, fence).await;
        self.write(lock, fence, 0).await;
    }

    /// Records the time in which it relied on a lock, by its own clock.
    fn claim(&self, lock: &str, fence: u64, from: Instant, until: Instant) {
        let (from, until) = (self.true_time(from), self.true_time(until));
        if from < until {
            event!("claim", "{lock} fence {fence} {from:?} to {until:?}");
            let claim = Claim { client: self.client.player, lock: lock.into(), fence, from, until };
            hold(self.book).claims.push(claim);
        }
    }

    /// Sleeps until the session is to be renewed, at most until then.
    async fn rest(&self, stop: Instant) {
        let Some(session) = &self.session else { return };
        let (now, left) = (self.now(), session.until.since(self.now()));
        let due = left.saturating_sub(session.margin).max(Duration::from_millis(1));
        self.client.world.sleep(due.min(stop.since(now)).max(Duration::from_millis(1))).await;
    }

    /// Releases the lock, or destroys its session, or just stops: then the belief goes on to the end of the lease.
    async fn let_go(&mut self, lock: &str, fence: u64) {
        let Some(session) = self.session.clone() else { return };
        if self.client.rng.chance(400) {
            self.release(&session.id, lock, fence).await;
            self.former.push((session.id, lock.into(), fence));
        } else if self.client.rng.chance(200) {
            self.delete(lock, fence).await;
        } else if self.client.rng.chance(500) {
            let sent = self.true_time(self.now());
            let path = format!("/v1/session/destroy/{}", session.id);
            let reply = self.client.send(Method::PUT, &path, "", LONG).await;
            let done = matches!(&reply, Reply::Answer { status: 200, body, .. } if &body[..] == b"true");
            // Only a session that cannot have run out before, or have ended by a restore, is known to have ended then.
            let restored = hold(&self.client.shared.restores).since(session.born);
            if done && !restored && self.is_leased() {
                let destroyed = Destroyed { lock: lock.into(), fence, delay: session.delay, sent };
                hold(self.book).destroyed.push(destroyed);
            }
            if done {
                self.gone(&session.id, lock).await;
            }
            self.session = None;
        } else {
            self.claim(lock, fence, self.now(), session.until);
            self.session = None;
            // It is silent for about as long as its lease lasts.
            self.client.pause(100, 3_000).await;
        }
    }

    /// Whether the server says that this hold has ended now.
    async fn release(&mut self, session: &str, lock: &str, fence: u64) -> bool {
        if self.client.rng.chance(300) {
            let unlock = json!({"Verb": "unlock", "Key": lock, "Value": "", "Session": session, "Index": fence});
            let body = json!([{"KV": unlock}]).to_string();
            let reply = self.client.send(Method::PUT, "/v1/txn", body, PATIENCE).await;
            return matches!(reply, Reply::Answer { status: 200, .. });
        }
        let path = format!("/v1/kv/{lock}?release={session}&fence={fence}");
        let reply = self.client.send(Method::PUT, &path, "", PATIENCE).await;
        matches!(&reply, Reply::Answer { status: 200, body, .. } if &body[..] == b"true")
    }

    /// Releases once more what it has released before: late, and of no effect on what it holds now.
    async fn release_again(&mut self, lock: &str, fence: u64) {
        let Some((session, lock, former)) = self.former.iter().find(|former| former.1 == lock).cloned() else { return };
        if former < fence && self.release(&session, &lock, former).await {
            let sentence = format!("a late release of {lock} under fence {former} ended something: {fence} is held");
            self.client.shared.contradict("L12", sentence);
        }
    }

    /// Deletes the lock's key, if it is held under this fence: its next fence must be larger all the same (L16).
    async fn delete(&mut self, lock: &str, fence: u64) {
        let body = format!(
            r#"[{{"KV": {{"Verb": "check-fence", "Key": "{lock}", "Index": {fence}}}}},
                {{"KV": {{"Verb": "delete", "Key": "{lock}"}}}}]"#
        );
        self.client.send(Method::PUT, "/v1/txn", body, PATIENCE).await;
    }

    /// Looks who holds the lock: while it believes, it must be this session under this fence.
    async fn look(&mut self, lock: &str, fence: u64) {
        let Some(session) = self.session.clone() else { return };
        let path = format!("/v1/kv/{lock}");
        let Reply::Answer { status, fence: shown, body, .. } = self.client.send(Method::GET, &path, "", PATIENCE).await
        else {
            return self.client.turn();
        };
        let is_holder = status == 200 && holder(&body).as_deref() == Some(&session.id);
        let is_right = if is_holder { shown == Some(fence) } else { self.client.shared.restored_since(session.born) };
        if matches!(status, 200 | 404) && !is_right && self.is_leased() {
            let body = String::from_utf8_lossy(&body);
            let shown = display::listed(shown);
            let sentence =
                format!("{} holds {lock} under {fence}, and reads {status} {body} (fence {shown})", self.client.player);
            self.client.shared.contradict("L19", sentence);
        }
    }

    /// The end of a session was acknowledged: it holds nothing any more, and is granted nothing.
    async fn gone(&mut self, session: &str, lock: &str) {
        let path = format!("/v1/kv/{lock}");
        let reply = self.client.send(Method::GET, &path, "", PATIENCE).await;
        if matches!(&reply, Reply::Answer { status: 200, body, .. } if holder(body).as_deref() == Some(session)) {
            self.client.shared.contradict("L9", format!("{lock} is held by session {session} after its end"));
        }
        let path = format!("{path}?acquire={session}");
        let reply = self.client.send(Method::PUT, &path, "", PATIENCE).await;
        if matches!(&reply, Reply::Answer { status: 200, body, .. } if &body[..] == b"true") {
            self.client.shared.contradict("L8", format!("{lock} was granted to session {session} after its end"));
        }
    }

    /// Writes beside the lock, if it is held under this fence.
    async fn write(&mut self, lock: &str, fence: u64, number: u64) {
        let value = format!("{fence} {number}");
        if self.client.rng.chance(500) {
            let path = format!("/v1/kv/guarded/{lock}?lock={lock}&fence={fence}");
            self.client.send(Method::PUT, &path, value, PATIENCE).await;
            return self.witness(lock).await;
        }
        let value = STANDARD.encode(value);
        let body = format!(
            r#"[{{"KV": {{"Verb": "check-fence", "Key": "{lock}", "Index": {fence}}}}},
                {{"KV": {{"Verb": "set", "Key": "guarded/{lock}", "Value": "{value}"}}}}]"#
        );
        let reply = self.client.send(Method::PUT, "/v1/txn", body, PATIENCE).await;
        let Reply::Answer { status: 200, body, .. } = reply else { return };
        let answer = serde_json::from_slice::<Value>(&body).unwrap_or_default();
        let revision = answer.pointer("/Results/1/KV/ModifyIndex").and_then(Value::as_u64).unwrap_or_default();
        hold(self.book).writes.push(FencedWrite { lock: lock.into(), fence, revision });
    }

    /// Reads what stands beside the lock: whoever wrote it, and whenever, it says under which fence.
    async fn witness(&mut self, lock: &str) {
        let path = format!("/v1/kv/guarded/{lock}?raw");
        let reply = self.client.send(Method::GET, &path, "", PATIENCE).await;
        let Reply::Answer { status: 200, index: revision, body, .. } = reply else { return };
        let text = String::from_utf8_lossy(&body);
        if let Some(fence) = text.split(' ').next().and_then(|fence| fence.parse().ok()) {
            hold(self.book).writes.push(FencedWrite { lock: lock.into(), fence, revision });
        }
    }

    /// A moment of this client's clock in true time.
    fn true_time(&self, local: Instant) -> Duration {
        self.client.machine.drift.true_time(local)
    }
}

/// A short session ends soon, although a long one lives on (G4).
async fn ends_in_time(client: &mut Client) -> Result<(), String> {
    let (Some(long), Some(short)) = (session(client, "60s").await, session(client, "1s").await) else { return Ok(()) };
    client.world.sleep(Duration::from_secs(2)).await;
    let reply = client.send(Method::GET, &format!("/v1/session/info/{short}"), "", LONG).await;
    client.send(Method::PUT, &format!("/v1/session/destroy/{long}"), "", LONG).await;
    match reply {
        Reply::Answer { status: 200, body, .. } if &body[..] != b"[]" => {
            Err(format!("L14: a session of 1 s lives after 2 s: {}", String::from_utf8_lossy(&body)))
        }
        _ => Ok(()),
    }
}

/// A client gets no more sessions than `limits.sessions_per_client`, whichever nodes it asks.
async fn limit_holds(client: &mut Client, most: usize) -> Result<(), String> {
    let mut sessions = Vec::new();
    for _ in 0..most + client.nodes.len() {
        client.turn();
        sessions.extend(session(client, "60s").await);
    }
    for id in &sessions {
        client.put(&format!("/v1/session/destroy/{id}"), Value::Null).await?;
    }
    if sessions.len() <= most { Ok(()) } else { Err(format!("a client has {} sessions, above {most}", sessions.len())) }
}

/// Makes a session that nobody renews.
async fn session(client: &mut Client, ttl: &str) -> Option<String> {
    let body = format!(r#"{{"TTL": "{ttl}", "LockDelay": "0s"}}"#);
    let reply = client.send(Method::PUT, "/v1/session/create?exact", body, LONG).await;
    let Reply::Answer { status: 200, body, .. } = reply else { return None };
    Some(serde_json::from_slice::<Value>(&body).ok()?["ID"].as_str()?.to_owned())
}

/// Looks who waits for a lock (L11).
pub async fn glimpse(client: &mut Client, lock: &str) -> Option<Glimpse> {
    let sent = trace::now();
    let reply = client.send(Method::GET, &format!("/v1/lock/{lock}"), "", PATIENCE).await;
    let Reply::Answer { status: 200, body, .. } = reply else { return None };
    let shown: quorate::api::lock::Lock = serde_json::from_slice(&body).ok()?;
    let queue = shown.queue.iter().map(|waiting| waiting.session.to_string()).collect();
    Some(Glimpse { lock: lock.into(), seen: (sent, trace::now()), queue })
}

/// The session that holds a key.
fn holder(body: &[u8]) -> Option<String> {
    let body: Value = serde_json::from_slice(body).ok()?;
    Some(body.pointer("/0/Session")?.as_str()?.to_owned())
}

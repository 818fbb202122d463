//! Locks: clients compete with the lock of the Rust client, which users run, and rely on it as long as its guard allows.
//!
//! Each client's clock runs up to 1 % fast or slow. A holder makes fenced writes and reads who holds the lock. After its
//! hold it writes once more, which nobody may see. `check::locks` checks the holds, in true time. The model has the
//! requests that this lock never sends, such as those with a lock-delay.
//!
//! In most runs [a person](super::meddler) destroys their sessions and deletes their keys. Half of the holders do not watch
//! their key, and learn of that only from a renewal. Often [campaigns](super::campaigns) compete for the same locks.
//!
//! The clients also check these rules:
//!
//! - While a lease runs, its session can be renewed, and a read of the lock shows it as the holder. If a person has ended
//!   the session, the read shows its hold as revoked (L5, L6, L19).
//! - A session that is renewed at the last moment gets its whole lease, and that is no longer than its life (G1).
//! - In calm, every session that is not renewed expires within 20 s, or within 2 s if its TTL is 1 s. Every lock is
//!   granted within 20 s. A revoked lock passes on within a second after its lease, or after its release (L14, L20).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate::client::http::Http;
use quorate::client::keeper::Loss;
use quorate::client::kv::{Delete, PutOptions, ReadOptions, Under};
use quorate::client::lock::{Guard, Lock};
use quorate::client::session::SessionOptions;
use quorate::world::{Instant, World};
use quorate_base::probe;
use serde_json::Value;

use super::http::Reply;
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo, display, meddler};
use crate::check::{self, CheckReport, Checker};
use crate::event;
use crate::record::book::{FencedWrite, LockBelief, LockHistory};
use crate::record::evidence::RunEvidence;
use crate::record::player::RecordedClient;
use crate::record::timeline::{MarkStyle, TimelineMark, TimelineRow};
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// How long one request of a holder may take: beyond its lease a response is of no use.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The same for those that make and end sessions.
const LONG: Duration = Duration::from_secs(15);
/// So long before its deadline, a client checks that it still has its session.
const MARGIN: Duration = Duration::from_millis(150);
/// How long calm may take to end every session and grant every lock: the longest TTL and delay, and an election.
const FREE: Duration = Duration::from_secs(20);
/// Between two checks whether it has.
const RETRY: Duration = Duration::from_millis(250);

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct LocksWorkload {
    /// Clients that take locks.
    pub lockers: u32,
    /// Locks they share.
    pub locks: u64,
    /// Longest TTL, in seconds.
    pub ttl: u64,
    /// Whether one more client takes their locks away.
    pub has_meddler: bool,
    book: Arc<Mutex<LockHistory>>,
}

/// What another workload needs to compete for the same locks.
#[derive(Debug)]
pub struct SharedLocks {
    /// How many there are.
    pub count: u64,
    /// Whether a person takes them away.
    pub has_meddler: bool,
    /// The history that this workload's checker judges.
    pub history: Arc<Mutex<LockHistory>>,
}

impl LocksWorkload {
    /// Its locks, for another workload.
    pub fn shared(&self) -> SharedLocks {
        SharedLocks { count: self.locks, has_meddler: self.has_meddler, history: self.book.clone() }
    }
}

/// The key of the lock with this number.
pub fn key(number: u64) -> String {
    format!("lock/{number}")
}

/// Who checks a [`LockHistory`].
pub const CHECKER: Checker = ("locks", "L1, L2, L4, L11: no two holders, fences rise, no waiter is overtaken");

const HELD: MarkStyle = MarkStyle { name: "lock held", color: "#6f42c1" };

#[async_trait]
impl Workload for LocksWorkload {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "locks");
        let (lockers, locks, ttl) = (rng.between(2, 4) as u32, rng.between(1, 2), rng.between(1, 4));
        LocksWorkload { lockers, locks, ttl, has_meddler: rng.chance(600), book: Arc::default() }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "take locks with the Rust client and TTLs of 1 s or more, and rely on them as long as their leases \
                    allow, each by its own clock. They send fenced writes and read who holds the lock. Then they \
                    release it, delete its key, or let their session expire. Others renew a session at the last moment. \
                    A person destroys their sessions, and deletes, rolls back and prunes their keys";
        WorkloadInfo { name: "locks", letter: "l", what, verdict: "no lock had two holders", checkers: &[CHECKER] }
    }

    fn clients(&self) -> u32 {
        self.lockers + u32::from(self.has_meddler)
    }

    fn drawn(&self) -> String {
        let meddler = if self.has_meddler { ", while the last one meddles" } else { "" };
        format!("which contend for locks, with TTLs of up to {} s{meddler}", self.ttl)
    }

    async fn play(&self, mut client: WorkloadClient) {
        if client.player.nth > self.lockers {
            return meddler::play(client, "lock/").await;
        }
        while client.goes_on() {
            client.switch_server();
            let (http, began) = (client.library(), trace::now());
            let key = key(client.rng.below(self.locks));
            let [ttl, wait, timeout] = [(1_000, self.ttl * 1_000), (0, 2_500), (1_000, 8_000)]
                .map(|(min, max)| Duration::from_millis(client.rng.between(min, max)));
            // The audit knows these sessions by their empty name. Some clients hang up while they wait.
            let lock = Lock::new(&http, &key).session("", ttl);
            if let Some(Ok(Some(guard))) = client.world.timeout(timeout, lock.acquire(Some(wait))).await
                && let Some(holder) = Holder::new(&mut client, http, self, &guard, began)
            {
                holder.hold(guard).await;
            } else if client.rng.chance(400) {
                renew_late(&mut client).await;
            }
            client.pause(20, 400).await;
        }
    }

    fn has_clocks(&self) -> bool {
        true
    }

    /// Checks that this workload's sessions all expire, and that each lock is then granted with a higher fence.
    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let mut client = calm.client();
        let began = calm.world.clock.now();
        let late = |what: &str| match calm.world.clock.now().since(began) > FREE {
            true => Err(format!("after {FREE:?} of calm {what}")),
            false => Ok(()),
        };
        loop {
            match client.send(Method::GET, "/v1/session/list", "", LONG).await {
                // Sessions of other workloads have names, and no TTL.
                Reply::Response { status: 200, body, .. }
                    if !String::from_utf8_lossy(&body).contains(r#""Name":"""#) =>
                {
                    break;
                }
                Reply::Response { body, .. } => {
                    late(&format!("sessions live on that nobody renews: {}", String::from_utf8_lossy(&body)))?
                }
                _ => late("a server does not list its sessions")?,
            }
            calm.world.sleep(RETRY).await;
        }
        ends_in_time(&mut client).await?;
        if self.has_meddler {
            passes_on_in_time(&mut client).await?;
        }
        if let Some(max) = calm.shared.setup.sessions_per_client {
            limit_holds(&mut client, max as usize).await?;
        }
        for lock in (0..self.locks).map(key) {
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
                if let Reply::Response { status: 200, fence: Some(fence), .. } = reply {
                    break fence;
                }
                late(&format!("{lock} is not granted"))?;
                calm.world.sleep(RETRY).await;
            };
            leave(&mut client, &lock, &session).await;
            let last = hold(&self.book).last_fence(&lock);
            if fence <= last {
                return Err(format!("L2: {lock} was granted under fence {last}, and later under {fence}"));
            }
        }
        Ok(())
    }

    fn check(&self, seen: &RunEvidence, report: &mut CheckReport) {
        report.add(CHECKER.0, None, check::locks::check(&hold(&self.book), &seen.restores));
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let book = hold(&self.book);
        vec![("locks acquired", book.claims.len() as u64), ("fenced writes", book.writes.len() as u64)]
    }

    /// A row for each lock and each of its holders, so that two at once are seen.
    fn rows(&self, _: &RunEvidence, _: &CheckReport) -> Vec<TimelineRow> {
        let book = hold(&self.book);
        let proof = check::locks::conflict(&book);
        let mut rows: BTreeMap<(String, RecordedClient), Vec<TimelineMark>> = BTreeMap::new();
        for claim @ LockBelief { client, lock, from, until, .. } in &book.claims {
            let is_proof = proof.as_ref().is_some_and(|(one, other)| [one, other].contains(&claim));
            let mark = TimelineMark { from: *from, until: *until, ink: HELD, title: claim.to_string(), is_proof };
            rows.entry((lock.clone(), *client)).or_default().push(mark);
        }
        rows.into_iter()
            .map(|((lock, client), marks)| TimelineRow { name: format!("{lock} {client}"), marks })
            .collect()
    }
}

/// A client during one hold.
struct Holder<'a> {
    client: &'a mut WorkloadClient,
    world: World,
    http: Http,
    of: &'a LocksWorkload,
    /// The position of this hold among the claims of the book.
    claim: usize,
    under: Under,
    session: String,
    /// When it began to acquire the lock, in true time.
    began: Duration,
    /// The end of the last lease that it knows, on its own clock.
    deadline: Instant,
}

impl<'a> Holder<'a> {
    /// Records the hold at once, because a violation can end the run during it. `None` if the lease has run out already.
    fn new(
        client: &'a mut WorkloadClient,
        http: Http,
        of: &'a LocksWorkload,
        guard: &Guard,
        began: Duration,
    ) -> Option<Self> {
        let (world, under, deadline) = (client.world.clone(), guard.under()?, guard.until()?);
        let [from, until] = [world.clock.now(), deadline].map(|local| client.machine.drift.true_time(local));
        event!("claim", "{} fence {}", under.lock, under.fence);
        let claims = &mut hold(&of.book).claims;
        claims.push(LockBelief { client: client.player, lock: under.lock.clone(), fence: under.fence, from, until });
        let (claim, session) = (claims.len() - 1, guard.keeper().session().to_string());
        Some(Holder { client, world, http, of, claim, under, session, began, deadline })
    }

    /// Works under the lock until it is lost or the work is done. Then releases it, deletes its key, or lets the lease
    /// run out. A last write follows with the old fence, which must not overwrite a successor's.
    async fn hold(mut self, guard: Guard) {
        let watches = !self.of.has_meddler || self.client.rng.chance(500);
        let loss = tokio::select! {
            biased;
            loss = guard.lost(), if watches => Some(loss),
            loss = guard.keeper().lost() => Some(loss),
            () = self.work(&guard) => None,
        };
        self.deadline = guard.until().unwrap_or(self.deadline);
        self.rely_until(self.world.clock.now().min(self.deadline));
        if let Some(loss) = loss {
            event!("lost", "{loss}");
            if loss == Loss::Ended {
                self.check_refusal().await;
            }
            self.check_holder().await;
            // It has stopped, so its successor need not wait for the lease.
            if self.of.has_meddler && self.client.rng.chance(500) {
                let _ = guard.release().await;
            }
        } else if self.client.rng.chance(500) {
            let _ = guard.release().await;
        } else if self.client.rng.chance(250) {
            // The next fence must be larger all the same (L16).
            let deletion = self.http.kv_delete(&self.under.lock, &Delete::Key, Some(&self.under), None);
            self.world.timeout(TIMEOUT, deletion).await;
        } else {
            // Without a guard, the lock is still safe until the deadline.
            drop(guard);
            self.rely_until(self.deadline);
            self.world.sleep(self.deadline.since(self.world.clock.now()).saturating_sub(MARGIN)).await;
            self.check_holder().await;
        }
        self.write().await;
    }

    /// Half of the holders send nothing, like a leader without work. Only their guard can tell them of a loss.
    async fn work(&mut self, guard: &Guard) {
        let is_idle = self.client.rng.chance(500);
        let stop = self.world.clock.now() + self.client.rng.within(Duration::from_secs(if is_idle { 9 } else { 3 }));
        while self.world.clock.now() < stop && self.client.shared.storms() {
            let Some(deadline) = guard.until() else { return };
            self.deadline = deadline;
            self.rely_until(deadline);
            if !is_idle {
                if self.client.rng.chance(300) {
                    self.check_holder().await;
                }
                self.write().await;
            }
            self.client.pause(10, 200).await;
        }
    }

    /// Sets the end of the hold, which is a moment of this client's clock.
    fn rely_until(&self, end: Instant) {
        hold(&self.of.book).claims[self.claim].until = self.client.machine.drift.true_time(end);
    }

    /// Whether the lease still runs by this client's clock, and no restore can have ended the session.
    fn is_leased(&self) -> bool {
        self.world.clock.now() < self.deadline && !self.client.shared.restored_since(self.began)
    }

    /// Checks that a read shows this session as the holder while its lease runs, unless the hold was revoked (L19).
    async fn check_holder(&mut self) {
        let Under { lock, fence } = &self.under.clone();
        let Some(Ok(read)) = self.world.timeout(TIMEOUT, self.http.kv_get(lock, &ReadOptions::default())).await else {
            return;
        };
        let holder = read.data.and_then(|pair| pair.session);
        if holder.as_ref() != Some(&self.session) && !self.may_be_revoked().await && self.is_leased() {
            let (player, holder) = (self.client.player, display::listed(holder));
            let sentence = format!("{player} holds {lock} under fence {fence}, but a read shows the holder {holder}");
            self.client.shared.contradict("L19", sentence);
        }
    }

    /// Whether the lock shows this hold as revoked, or cannot be read.
    async fn may_be_revoked(&mut self) -> bool {
        if !self.of.has_meddler {
            return false;
        }
        match self.client.send(Method::GET, &format!("/v1/lock/{}", self.under.lock), "", TIMEOUT).await {
            Reply::Response { status: 200, body, .. } => {
                let is_revoked =
                    serde_json::from_slice::<Value>(&body).is_ok_and(|it| it["RevokedSession"] == self.session);
                probe!(is_revoked && self.is_leased(), "a holder finds its hold revoked while its lease runs");
                is_revoked
            }
            reply => !matches!(reply, Reply::Response { status: 404, .. }),
        }
    }

    /// A renewal was refused. If the session still exists, its node must be gone (G1.7).
    async fn check_refusal(&self) {
        let Some(Ok(Some(session))) = self.world.timeout(TIMEOUT, self.http.session_info(&self.session)).await else {
            return;
        };
        let shared = &self.client.shared;
        if let Some(node) = shared.node(&Value::from(&*session.node))
            && !shared.machines.is_forgotten_since(node.ip(), self.began)
            && !shared.machines.is_shadowed_since(node.ip(), self.began)
            && !shared.restored_since(self.began)
        {
            let sentence = format!("{} cannot renew its session, although {node} is no lost node", self.client.player);
            shared.contradict("L6", sentence);
        }
    }

    async fn write(&self) {
        write_fenced(&self.world, &self.http, &self.under, &self.of.book).await;
    }
}

/// Writes a fence beside its lock, with that fence as the condition. Then records whose write is there.
pub async fn write_fenced(world: &World, http: &Http, under: &Under, book: &Mutex<LockHistory>) {
    let Under { lock, fence } = under;
    let (key, fenced) = (format!("guarded/{lock}"), PutOptions { under: Some(under.clone()), ..PutOptions::default() });
    world.timeout(TIMEOUT, http.kv_put(&key, fence.to_string().into(), &fenced)).await;
    if let Some(Ok(read)) = world.timeout(TIMEOUT, http.kv_get(&key, &ReadOptions::default())).await
        && let Some(pair) = read.data
        && let Ok(fence) = String::from_utf8_lossy(&pair.value).parse()
    {
        hold(book).writes.push(FencedWrite { lock: lock.clone(), fence, revision: pair.modify_index });
    }
}

/// Renews a session without a lock at about its deadline, which the Rust client's keeper never risks. A late response
/// counts too: a session that could be renewed had not ended. Half of these clients have Consul's habits.
async fn renew_late(client: &mut WorkloadClient) -> Option<()> {
    const TTL: Duration = Duration::from_secs(1);
    let (world, player, began, exact) = (client.world.clone(), client.player, trace::now(), client.rng.chance(500));
    let options =
        SessionOptions { ttl: Some("1s".into()), node_checks: Some(Vec::new()), exact, ..SessionOptions::default() };
    let (http, mut sent) = (client.library(), world.clock.now());
    let (id, mut lease) = world.timeout(TIMEOUT, http.session_create(&options)).await?.ok()?;
    let id = id.to_string();
    // Check just before the deadline that the session lives: once after its creation, and once after a late renewal.
    for is_renewed in [false, true] {
        // A client written for Consul relies on two TTLs, less what its clock and the leader's may differ by.
        let deadline = if exact { lease.until? } else { sent + (2 * TTL).mul_f64(0.975) };
        if exact && deadline > sent + TTL {
            let sentence = format!("{player} gets a lease of {:.3?} for a TTL of {TTL:?}", deadline.since(sent));
            client.shared.contradict("G1", sentence);
        }
        world.sleep(deadline.since(world.clock.now()).saturating_sub(MARGIN)).await;
        let is_gone = world.timeout(TIMEOUT, http.session_info(&id)).await?.ok()?.is_none();
        let left = deadline.since(world.clock.now());
        if is_gone && !left.is_zero() && !client.shared.restored_since(began) {
            let sentence = format!("the session {id} of {player} is gone, with {left:.3?} of its lease left");
            client.shared.contradict(if is_renewed { "L6" } else { "L5" }, sentence);
        }
        if !is_renewed {
            world.sleep(client.rng.within(2 * MARGIN)).await;
            sent = world.clock.now();
            (_, lease) = world.timeout(TIMEOUT, http.session_renew(&id)).await?.ok()??;
        }
    }
    Some(())
}

/// A short session ends soon, although a long one lives on (G4).
async fn ends_in_time(client: &mut WorkloadClient) -> Result<(), String> {
    let (Some(long), Some(short)) = (session(client, "60s").await, session(client, "1s").await) else { return Ok(()) };
    client.world.sleep(Duration::from_secs(2)).await;
    let reply = client.send(Method::GET, &format!("/v1/session/info/{short}"), "", LONG).await;
    client.send(Method::PUT, &format!("/v1/session/destroy/{long}"), "", LONG).await;
    match reply {
        Reply::Response { status: 200, body, .. } if &body[..] != b"[]" => {
            Err(format!("L14: a session of 1 s lives after 2 s: {}", String::from_utf8_lossy(&body)))
        }
        _ => Ok(()),
    }
}

/// A revoked lock goes to its waiter soon after the lease, and at once if its holder releases it (G4).
async fn passes_on_in_time(client: &mut WorkloadClient) -> Result<(), String> {
    const LOCK: &str = "revoked-lock";
    for (ttl, releases) in [("1s", false), ("60s", true)] {
        let (Some(next), Some(first)) = (session(client, "60s").await, session(client, ttl).await) else {
            return Ok(());
        };
        let queue = |session: &str, wait: &str| format!("/v1/lock/{LOCK}?session={session}&wait={wait}");
        let is_held = client.put(&queue(&first, "0s"), Value::Null).await.is_ok();
        let is_destroyed = client.put(&format!("/v1/session/destroy/{first}"), Value::Null).await.is_ok();
        if releases {
            leave(client, LOCK, &first).await;
        }
        let reply = client.send(Method::PUT, &queue(&next, if releases { "1s" } else { "2s" }), "", LONG).await;
        leave(client, LOCK, &next).await;
        if is_held && is_destroyed && matches!(reply, Reply::Response { status: 423, .. }) {
            let cause = if releases { "its release" } else { "its lease" };
            return Err(format!(
                "G4: the lock of a destroyed session has not passed on a second after {cause}: {reply}"
            ));
        }
    }
    Ok(())
}

/// Releases a lock and ends its session. The end alone would keep the lock from others for the rest of the lease.
async fn leave(client: &mut WorkloadClient, lock: &str, session: &str) {
    client.send(Method::DELETE, &format!("/v1/lock/{lock}?session={session}"), "", LONG).await;
    client.send(Method::PUT, &format!("/v1/session/destroy/{session}"), "", LONG).await;
}

/// A client gets no more sessions than `limits.sessions_per_client`, whichever nodes it asks.
async fn limit_holds(client: &mut WorkloadClient, max: usize) -> Result<(), String> {
    let mut sessions = Vec::new();
    for _ in 0..max + client.nodes.len() {
        client.switch_server();
        sessions.extend(session(client, "60s").await);
    }
    for id in &sessions {
        client.put(&format!("/v1/session/destroy/{id}"), Value::Null).await?;
    }
    if sessions.len() <= max { Ok(()) } else { Err(format!("a client has {} sessions, above {max}", sessions.len())) }
}

/// Makes a session that nobody renews.
async fn session(client: &mut WorkloadClient, ttl: &str) -> Option<String> {
    let body = format!(r#"{{"TTL": "{ttl}", "LockDelay": "0s"}}"#);
    let reply = client.send(Method::PUT, "/v1/session/create?exact", body, LONG).await;
    let Reply::Response { status: 200, body, .. } = reply else { return None };
    Some(serde_json::from_slice::<Value>(&body).ok()?["ID"].as_str()?.to_owned())
}

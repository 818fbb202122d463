//! A counter under a lock, incremented by clients that now and then stand still between the read and the write, as a paused
//! process does: it knows nothing of the time that has passed, and writes (L21).
//!
//! Each client increments two counters under the same hold: one with the fence of its lock, one without. Where two
//! acknowledged writes left the same number an update was lost. With a fence that must never be; without one it happens, or
//! the pauses prove nothing. It also writes to two resources outside of the store, of which one remembers the highest fence
//! that it has seen, and refuses a lower one: what it refuses, the other one does.
//!
//! These clients also check the order of the queue (L11). That needs exactly one request for each grant, so they do not use
//! the lock of the Rust client, which repeats its requests.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate::api::kv::KvEntry;
use quorate::api::session::Created;
use quorate::world::Instant;
use quorate_base::probe;

use super::http::Reply;
use super::{Workload, WorkloadClient, WorkloadInfo, locks};
use crate::check::{self, CheckReport};
use crate::event;
use crate::record::book::{LockGrant, LockHistory, QueueObservation};
use crate::record::evidence::RunEvidence;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// How long a client waits for a response.
const TIMEOUT: Duration = Duration::from_secs(4);
/// TTL of the sessions: shorter than the longest pause.
const TTL: Duration = Duration::from_secs(1);
/// The longest that a client stands still.
const PAUSE: Duration = Duration::from_secs(4);

/// Of a thousand holds, before so many the client looks who waits.
const GLIMPSES: u64 = 150;

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct CountersWorkload {
    /// Clients.
    pub clients: u32,
    /// Locks, each with its counters.
    pub locks: u64,
    /// Of a thousand holds, in so many the client stands still.
    pub pauses: u64,
    tally: Mutex<Tally>,
    book: Mutex<LockHistory>,
}

#[async_trait]
impl Workload for CountersWorkload {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "counters");
        let clients = if rng.chance(400) { 3 } else { 0 };
        let (tally, book) = (Mutex::default(), Mutex::default());
        CountersWorkload { clients, locks: 1, pauses: rng.between(20, 200), tally, book }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "increment a counter under a queued lock, once with the fencing token and once without. Sometimes \
                    they pause between the read and the write until their session has expired";
        WorkloadInfo { name: "counters", letter: "i", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        format!("which pause between read and write in {} % of their increments", self.pauses / 10)
    }

    async fn play(&self, mut client: WorkloadClient) {
        client.switch_server();
        let mut counter = Counter { client, of: self, session: None };
        while counter.client.goes_on() {
            if counter.increment().await.is_none() {
                counter.client.switch_server();
                counter.client.pause(20, 200).await;
            }
        }
    }

    fn check(&self, seen: &RunEvidence, report: &mut CheckReport) {
        report.add(locks::CHECKER.0, None, check::locks::check(&hold(&self.book), &seen.restores));
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let Tally { grants, lost, stale, .. } = &*hold(&self.tally);
        vec![
            ("increments under a lock", *grants),
            ("updates lost without a fence", *lost),
            ("late writes that a fence stops", *stale),
        ]
    }
}

/// What was counted.
#[derive(Debug, Default)]
struct Tally {
    /// How often a lock was granted.
    grants: u64,
    /// Updates that were lost without a fence.
    lost: u64,
    /// Writes to an outside resource under a fence below the highest that it has seen. Only a resource that checks
    /// fences refuses them.
    stale: u64,
    /// The highest fence that the resource behind a lock has seen.
    outside: BTreeMap<String, u64>,
    /// The key, the count and the restore generation of each acknowledged write. A duplicate is a lost update. The
    /// generation is part of it because a restore can bring back an earlier count.
    left: BTreeSet<(String, u64, usize)>,
}

impl Tally {
    /// Simulates a write to an outside resource under this fence, and counts it if the fence is stale.
    fn write_outside(&mut self, lock: &str, fence: u64) {
        let highest = self.outside.entry(lock.into()).or_default();
        self.stale += u64::from(fence < *highest);
        *highest = fence.max(*highest);
    }
}

struct Counter<'a> {
    client: WorkloadClient,
    of: &'a CountersWorkload,
    /// With the time of its last renewal.
    session: Option<(String, Instant)>,
}

impl Counter<'_> {
    /// Acquires a lock, increments both its counters, and releases it. `None` if a request fails.
    async fn increment(&mut self) -> Option<()> {
        let session = self.session().await?;
        let lock = format!("count/{}", self.client.rng.below(self.of.locks));
        if self.client.rng.chance(GLIMPSES) {
            let glimpse = self.glimpse(&lock).await;
            hold(&self.of.book).glimpses.extend(glimpse);
        }
        let path = format!("/v1/lock/{lock}?session={session}&wait=1500ms");
        let sent = trace::now();
        let Reply::Response { status: 200, fence: Some(fence), .. } =
            self.client.send(Method::PUT, &path, "", TIMEOUT).await
        else {
            // The lock may still be granted to this session. Drop the session, so that no grant has two requests.
            self.session = None;
            return None;
        };
        hold(&self.of.tally).grants += 1;
        let completed = trace::now();
        let grant = LockGrant { lock: lock.clone(), session: session.clone(), sent, completed, fence };
        hold(&self.of.book).grants.push(grant);
        let (fenced, loose) = self.counters(&lock).await?;
        if self.client.rng.chance(self.of.pauses) {
            event!("paused", "{} under fence {fence} of {lock}", self.client.player);
            let pause = self.client.rng.within(PAUSE);
            self.client.world.sleep(pause).await;
        }
        hold(&self.of.tally).write_outside(&lock, fence);
        let condition = format!("?lock={lock}&fence={fence}");
        self.write(&format!("{lock}/fenced"), &condition, fenced + 1).await?;
        self.write(&format!("{lock}/loose"), "", loose + 1).await?;
        let path = format!("/v1/lock/{lock}?session={session}&fence={fence}");
        self.client.send(Method::DELETE, &path, "", TIMEOUT).await;
        Some(())
    }

    /// The client's session, renewed once a quarter of its TTL has passed. Creates one if there is none, or the renewal
    /// fails.
    async fn session(&mut self) -> Option<String> {
        let now = self.client.world.clock.now();
        match self.session.clone() {
            Some((session, renewed)) if now.since(renewed) < TTL / 4 => return Some(session),
            Some((session, _)) => {
                let path = format!("/v1/session/renew/{session}");
                if let Reply::Response { status: 200, .. } = self.client.send(Method::PUT, &path, "", TIMEOUT).await {
                    self.session = Some((session.clone(), now));
                    return Some(session);
                }
                self.session = None;
            }
            None => {}
        }
        let body = format!(r#"{{"TTL": "{}ms", "LockDelay": "0s", "NodeChecks": []}}"#, TTL.as_millis());
        let reply = self.client.send(Method::PUT, "/v1/session/create?exact", body, TIMEOUT).await;
        let Reply::Response { status: 200, body, .. } = reply else { return None };
        let created: Created = serde_json::from_slice(&body).ok()?;
        self.session = Some((created.id.to_string(), now));
        Some(created.id.to_string())
    }

    /// Looks who waits for a lock (L11).
    async fn glimpse(&mut self, lock: &str) -> Option<QueueObservation> {
        let sent = trace::now();
        let shown: quorate::api::lock::Lock = self.client.get(&format!("/v1/lock/{lock}")).await.ok()?;
        let queue = shown.queue.iter().map(|waiting| waiting.session.to_string()).collect();
        Some(QueueObservation { lock: lock.into(), seen: (sent, trace::now()), queue })
    }

    /// Reads the counter that is written with the fence, and the one without. A missing key counts as 0.
    async fn counters(&mut self, lock: &str) -> Option<(u64, u64)> {
        let entries: Vec<KvEntry> =
            match self.client.send(Method::GET, &format!("/v1/kv/{lock}/?recurse"), "", TIMEOUT).await {
                Reply::Response { status: 404, .. } => Vec::new(),
                Reply::Response { status: 200, body, .. } => serde_json::from_slice(&body).ok()?,
                _ => return None,
            };
        let count = |name: &str| {
            let entry = entries.iter().find(|entry| entry.key.ends_with(name));
            entry.map_or(Some(0), |entry| std::str::from_utf8(&entry.value).ok()?.parse().ok())
        };
        Some((count("/fenced")?, count("/loose")?))
    }

    /// Sets a counter, and detects a lost update: an earlier acknowledged write of the same count. `condition` is the
    /// query with the fence, or empty.
    async fn write(&mut self, key: &str, condition: &str, count: u64) -> Option<()> {
        let generation = hold(&self.client.shared.restores).generation();
        let reply =
            self.client.send(Method::PUT, &format!("/v1/kv/{key}{condition}"), count.to_string(), TIMEOUT).await;
        let Reply::Response { status, .. } = reply else { return None };
        // While a restore is under way nobody knows on which side of it a write is.
        let Some(generation) = generation else { return Some(()) };
        if status == 200 && !hold(&self.of.tally).left.insert((key.into(), count, generation)) {
            if condition.is_empty() {
                hold(&self.of.tally).lost += 1;
                probe!("a write without a fence loses an update");
            } else {
                let sentence =
                    format!("{}: {key} was set to {count} twice, each time under a fence", self.client.player);
                self.client.shared.contradict("G3", sentence);
            }
        }
        Some(())
    }
}

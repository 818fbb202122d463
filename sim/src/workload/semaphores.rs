//! Semaphores by Consul's recipe, with the requests of its Go client (L1, G1.8, G1.9).
//!
//! A contender locks `PREFIX/SESSION`, lists the prefix, drops the holders without a session, and adds itself to
//! `PREFIX/.lock` by a check-and-set. It then relies on its slot for as long as its lease allows, like a holder that is
//! cut off: no response ends its belief.
//!
//! In half of the runs all sessions have exact leases, and some contenders use the Rust client. There [a person](super::meddler)
//! destroys sessions, and deletes and overwrites the contenders' keys and the list. That must free no slot before its lease ends.
//!
//! After a restore, a slot that is still held must not be granted. After a recovery, no slot may be granted.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use quorate::client::lock::SEMAPHORE_FLAGS;
use quorate::client::semaphore;
use quorate::state::QUOTA_EXCEEDED;
use quorate::world::Instant;
use quorate_base::probe;
use serde_json::{Value, json};

use super::http::Reply;
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo, meddler};
use crate::check::{self, CheckReport, Checker};
use crate::event;
use crate::record::book::LockBelief;
use crate::record::evidence::RunEvidence;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

const CHECKER: Checker = ("semaphores", "L1: no more clients rely on a semaphore than its limit allows");
const TIMEOUT: Duration = Duration::from_secs(3);
/// How soon in calm a slot is free: the longest lease, the delay of a restore, and an election.
const FREE: Duration = Duration::from_secs(30);

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct SemaphoresWorkload {
    contenders: u32,
    /// Whether their sessions have exact leases, and one more client takes their slots away.
    has_meddler: bool,
    semaphore: Semaphore,
    claims: Mutex<Vec<LockBelief>>,
}

#[async_trait]
impl Workload for SemaphoresWorkload {
    fn draw(seed: u64) -> Self {
        let mut rng = Rng::named(seed, "semaphores");
        let limit = rng.between(1, 2) as usize;
        let contenders = if rng.chance(600) { limit as u32 + 2 } else { 0 };
        let has_meddler = contenders > 0 && rng.chance(500);
        SemaphoresWorkload {
            contenders,
            has_meddler,
            semaphore: Semaphore { prefix: "pool", limit },
            claims: Mutex::default(),
        }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "share a semaphore as Consul's Go client does, and rely on their slots as long as their leases allow. \
                    If the leases are exact, a person destroys their sessions, and deletes and overwrites their keys";
        let verdict = "no semaphore had too many holders";
        WorkloadInfo { name: "semaphores", letter: "se", what, verdict, checkers: &[CHECKER] }
    }

    fn clients(&self) -> u32 {
        self.contenders + u32::from(self.has_meddler)
    }

    fn drawn(&self) -> String {
        let meddler = if self.has_meddler { ", while the last one meddles" } else { "" };
        format!("which contend for a semaphore with a limit of {}{meddler}", self.semaphore.limit)
    }

    async fn play(&self, mut client: WorkloadClient) {
        if client.player.nth > self.contenders {
            return meddler::play(client, &format!("{}/", self.semaphore.prefix)).await;
        }
        while client.goes_on() {
            let outcome = match self.has_meddler && client.rng.chance(400) {
                true => self.contend_with_library(&mut client).await,
                false => self.contend(&mut client).await,
            };
            match outcome {
                Ok(()) => {}
                Err(reason) if reason.contains(QUOTA_EXCEEDED) => client.shared.contradict("quota", reason),
                Err(_) => client.switch_server(),
            }
            client.pause(50, 600).await;
        }
    }

    fn has_clocks(&self) -> bool {
        true
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let (mut client, retry) = (calm.client(), calm.retry(FREE));
        while retry.again(self.semaphore.acquire_and_release(&mut client).await).await? {}
        Ok(())
    }

    fn check(&self, _: &RunEvidence, report: &mut CheckReport) {
        report.add(CHECKER.0, None, check::semaphores::check(&hold(&self.claims), self.semaphore.limit));
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("slots of semaphores acquired", hold(&self.claims).len() as u64)]
    }
}

impl SemaphoresWorkload {
    /// Creates a session, waits for a slot, and holds it for up to 4 s. Then releases it, or lets the lease run out.
    async fn contend(&self, client: &mut WorkloadClient) -> Result<(), String> {
        let (born, mut lease) = (trace::now(), Lease::create(client, self.has_meddler).await?);
        let fence = self.semaphore.enter(client, &lease.session).await?;
        let mut index = 0;
        while !self.semaphore.take(client, &lease.session, &mut index).await? {
            if !lease.renew(client).await || !client.shared.storms() {
                return Ok(());
            }
        }
        let from = client.world.clock.now();
        let stop = from + Duration::from_millis(client.rng.below(4_000));
        while client.world.clock.now() < stop && lease.renew(client).await && client.shared.storms() {
            client.pause(100, 400).await;
        }
        let releases = client.rng.chance(800);
        let until = if releases { lease.until.min(client.world.clock.now()) } else { lease.until };
        if from < until && client.shared.restored_since(born) {
            probe!("a restore ends the session of a semaphore's holder");
        }
        self.record(client, fence, from, until);
        if !releases {
            return Ok(());
        }
        // Without this step, an exact session keeps its slot from others for the rest of its lease.
        if self.has_meddler && client.rng.chance(800) {
            let (prefix, session) = (self.semaphore.prefix, &lease.session);
            client
                .put(&format!("/v1/kv/{prefix}/{session}?release={session}&flags={SEMAPHORE_FLAGS}"), Value::Null)
                .await?;
        }
        self.semaphore.release(client, &lease.session).await
    }

    /// Like `contend`, but with the Rust client. Its holder does not watch the list, and so learns of a loss only from
    /// a renewal.
    async fn contend_with_library(&self, client: &mut WorkloadClient) -> Result<(), String> {
        let ttl = Duration::from_millis(client.rng.between(1_000, 3_000));
        let own = semaphore::Semaphore::new(&client.library(), self.semaphore.prefix, self.semaphore.limit);
        let acquired = own.session("pool", ttl).acquire(Some(TIMEOUT)).await.map_err(|error| error.to_string())?;
        let Some(slot) = acquired else { return Ok(()) };
        let from = client.world.clock.now();
        let (Some(fence), Some(mut deadline)) = (slot.fence(), slot.until()) else { return Ok(()) };
        let stop = from + client.rng.within(Duration::from_secs(4));
        while let Some(until) = slot.until()
            && client.world.clock.now() < stop
        {
            deadline = until;
            client.pause(20, 100).await;
        }
        self.record(client, fence, from, deadline.min(client.world.clock.now()));
        slot.release().await.map(drop).map_err(|error| error.to_string())
    }

    /// Records that a client has relied on a slot between two moments of its own clock.
    fn record(&self, client: &WorkloadClient, fence: u64, from: Instant, until: Instant) {
        if from < until {
            let [from, until] = [from, until].map(|moment| client.machine.drift.true_time(moment));
            let claim = LockBelief { client: client.player, lock: self.semaphore.prefix.into(), fence, from, until };
            event!("claim", "{claim}");
            hold(&self.claims).push(claim);
        }
    }
}

/// A session that its client renews itself.
struct Lease {
    session: String,
    /// The TTL if it is exact and otherwise twice that, less what two clocks may differ by.
    life: Duration,
    until: Instant,
}

impl Lease {
    async fn create(client: &mut WorkloadClient, is_exact: bool) -> Result<Lease, String> {
        let (ttl, sent) = (Duration::from_millis(client.rng.between(1_000, 3_000)), client.world.clock.now());
        let life = (if is_exact { ttl } else { ttl * 2 }).mul_f64(0.98) - Duration::from_millis(10);
        Ok(Lease { session: create_session(client, ttl, is_exact).await?, life, until: sent + life })
    }

    /// Renews it after a quarter of its life. Returns whether it still runs.
    async fn renew(&mut self, client: &mut WorkloadClient) -> bool {
        let sent = client.world.clock.now();
        if sent < self.until && self.until.since(sent) < self.life * 3 / 4 {
            match client.put(&format!("/v1/session/renew/{}", self.session), Value::Null).await {
                Ok(_) => self.until = sent + self.life,
                Err(_) => client.switch_server(),
            }
        }
        client.world.clock.now() < self.until
    }
}

async fn create_session(client: &mut WorkloadClient, ttl: Duration, is_exact: bool) -> Result<String, String> {
    let ttl = format!("{}ms", ttl.as_millis());
    let body = json!({"Name": "Consul API Semaphore", "TTL": ttl, "Behavior": "delete", "NodeChecks": []});
    let path = if is_exact { "/v1/session/create?exact" } else { "/v1/session/create" };
    Ok(client.put(path, body).await?["ID"].as_str().unwrap_or_default().to_owned())
}

/// The keys of a semaphore.
#[derive(Debug, Clone, Copy)]
pub(super) struct Semaphore {
    pub prefix: &'static str,
    pub limit: usize,
}

/// What a list of the prefix shows.
#[derive(Default)]
struct Listing {
    holders: BTreeMap<String, bool>,
    /// The `ModifyIndex` of `.lock`, or 0.
    modified: u64,
    /// The sessions that hold a key.
    alive: Vec<String>,
}

impl Semaphore {
    /// Asks once, with a new session that lives for a minute. Returns the session if it has got a slot.
    pub async fn try_acquire(self, client: &mut WorkloadClient) -> Result<Option<String>, String> {
        let session = create_session(client, Duration::from_secs(30), false).await?;
        self.enter(client, &session).await?;
        if self.take(client, &session, &mut 0).await? {
            return Ok(Some(session));
        }
        self.release(client, &session).await.map(|()| None)
    }

    pub async fn acquire_and_release(self, client: &mut WorkloadClient) -> Result<(), String> {
        let session = self.try_acquire(client).await?.ok_or(format!("G4: {} has no free slot", self.prefix))?;
        self.release(client, &session).await
    }

    /// Locks the session's own key, and returns the fence.
    async fn enter(self, client: &mut WorkloadClient, session: &str) -> Result<u64, String> {
        let path = format!("/v1/kv/{}/{session}?acquire={session}&flags={SEMAPHORE_FLAGS}", self.prefix);
        match client.send(Method::PUT, &path, "", TIMEOUT).await {
            Reply::Response { status: 200, fence: Some(fence), .. } => Ok(fence),
            reply => Err(format!("the key of a contender is answered {reply}")),
        }
    }

    /// One round of the recipe, after a change since `index`. Returns whether the session has got a slot.
    async fn take(self, client: &mut WorkloadClient, session: &str, index: &mut u64) -> Result<bool, String> {
        let (mut listing, newest) = self.list(client, *index).await?;
        listing.holders.retain(|holder, _| listing.alive.contains(holder));
        if listing.holders.len() >= self.limit {
            *index = newest;
            return Ok(false);
        }
        listing.holders.insert(session.into(), true);
        self.write(client, &listing).await
    }

    async fn release(self, client: &mut WorkloadClient, session: &str) -> Result<(), String> {
        loop {
            let (mut listing, _) = self.list(client, 0).await?;
            if listing.holders.remove(session).is_none() || self.write(client, &listing).await? {
                break;
            }
        }
        client.call(Method::DELETE, &format!("/v1/kv/{}/{session}", self.prefix), Value::Null).await?;
        client.put(&format!("/v1/session/destroy/{session}"), Value::Null).await.map(drop)
    }

    /// Lists the prefix with a blocking query after `index`. Also returns the index of the response.
    async fn list(self, client: &mut WorkloadClient, index: u64) -> Result<(Listing, u64), String> {
        let path = format!("/v1/kv/{}/?recurse&index={index}&wait=500ms", self.prefix);
        let (pairs, index): (Vec<Value>, u64) = match client.send(Method::GET, &path, "", TIMEOUT).await {
            Reply::Response { status: 200 | 404, index, body, .. } => {
                (serde_json::from_slice(&body).unwrap_or_default(), index)
            }
            reply => return Err(format!("{path} is answered {reply}")),
        };
        let alive = pairs.iter().filter_map(|pair| Some(pair["Session"].as_str()?.to_owned())).collect();
        let mut listing = Listing { alive, ..Listing::default() };
        if let Some(lock) = pairs.iter().find(|pair| pair["Key"] == format!("{}/.lock", self.prefix)) {
            let value = STANDARD.decode(lock["Value"].as_str().unwrap_or_default()).unwrap_or_default();
            let value: Value = serde_json::from_slice(&value).unwrap_or_default();
            listing.holders = serde_json::from_value(value["Holders"].clone()).map_err(|error| error.to_string())?;
            listing.modified = lock["ModifyIndex"].as_u64().unwrap_or_default();
        }
        Ok((listing, index))
    }

    /// Stores the holders in `.lock` by a check-and-set. Returns false if the key has changed since the listing.
    async fn write(self, client: &mut WorkloadClient, listing: &Listing) -> Result<bool, String> {
        let path = format!("/v1/kv/{}/.lock?cas={}&flags={SEMAPHORE_FLAGS}", self.prefix, listing.modified);
        let written = client.put(&path, json!({"Limit": self.limit, "Holders": listing.holders})).await? == true;
        if !written {
            // The Go client asks again at once, which would only cost time here.
            client.pause(20, 200).await;
        }
        Ok(written)
    }
}

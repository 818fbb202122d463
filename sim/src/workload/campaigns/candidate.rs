//! One campaign: the loop of `docs/reference/campaigns.md`, from its first request to a resignation or a crash.
//!
//! The client relies on the lock exactly as long as that page allows, by its own clock. It also checks that a new candidate
//! has no fence, and that a candidate has ended once it has resigned (G7).

use std::time::Duration;

use hyper::Method;
use quorate::api::lock::{Campaigned, Lock};
use quorate::client::kv::Under;
use quorate::world::Instant;
use quorate_base::probe;
use serde_json::{Value, json};

use super::{CampaignsWorkload, JOB_LOCK, SERVICE, SERVICE_LOCK, count_checked, job, reader};
use crate::event;
use crate::record::book::LockBelief;
use crate::trace;
use crate::workload::http::{Http, Reply};
use crate::workload::{WorkloadClient, locks};
use crate::world::hold;

/// Of a thousand responses, so many are dropped.
const DROPPED: u64 = 150;
/// Of a thousand requests, so many are sent again later.
const COPIED: u64 = 150;
/// A copy is late by at most so long, which is longer than a candidate outlives its last request.
const LATEST: Duration = Duration::from_secs(4);
/// The lowest port of an instance. Each client has an instance at every node that it has used.
const PORTS: u32 = 9_000;

/// A client during one campaign.
struct Campaign<'a> {
    client: &'a mut WorkloadClient,
    of: &'a CampaignsWorkload,
    lock: String,
    ttl: Duration,
    instance: Option<Instance>,
    /// What it publishes: the id of its instance or its name, and a number. Empty if it publishes nothing.
    value: String,
    candidate: String,
    /// Its latest term. A response can bring it back after its deadline, if nobody else has led in between.
    term: Option<Term>,
}

/// The service instance for which a client campaigns, at the agent that it calls.
struct Instance {
    id: String,
    is_healthy: bool,
}

#[derive(Clone, Copy)]
struct Term {
    fence: u64,
    /// On the client's clock.
    deadline: Instant,
    /// Its position among the claims of the history.
    claim: usize,
}

/// Campaigns for a random lock, until the client has led for some requests or has lost its patience.
pub(super) async fn campaign(client: &mut WorkloadClient, of: &CampaignsWorkload) {
    let lock = of.pick_lock(&mut client.rng);
    let ttl = Duration::from_millis(client.rng.between(1_000, of.ttl * 1_000));
    let instance = if lock == SERVICE_LOCK { Instance::register(client).await } else { None };
    if lock == SERVICE_LOCK && instance.is_none() {
        return;
    }
    let (value, candidate) = (String::new(), String::new());
    let mut campaign = Campaign { client, of, lock, ttl, instance, value, candidate, term: None };
    campaign.run().await;
    campaign.end().await;
}

/// Sends a copy of a request later, to any node unless `is_local`, and ignores the response.
pub(super) fn repeat_later(
    client: &mut WorkloadClient,
    of: &CampaignsWorkload,
    (method, path, body): (Method, String, String),
    is_local: bool,
) {
    let node = if is_local { client.http.server() } else { *client.rng.pick(&client.nodes) };
    let (world, shared, delay) = (client.world.clone(), client.shared.clone(), client.rng.within(LATEST));
    hold(&of.ledger).copies += 1;
    client.world.spawn(async move {
        world.sleep(delay).await;
        if shared.storms() {
            Http::new(&world, node).send(method, &path, None, body, LATEST).await;
        }
    });
}

impl Campaign<'_> {
    async fn run(&mut self) {
        let (started, patience) = (trace::now(), Duration::from_millis(self.client.rng.between(500, 6_000)));
        // Many terms end after their first response, whose lease has begun before the grant.
        let mut renewals = *self.client.rng.pick(&[0, 0, 0, 1, 2, 3, 6]);
        while self.client.shared.storms() && (self.leads().is_some() || trace::now() < started + patience) {
            if let Some(instance) = &mut self.instance {
                instance.flap(self.client).await;
            }
            let sent = self.client.world.clock.now();
            let Some(response) = self.request().await else {
                self.client.world.sleep(self.ttl / 10).await;
                continue;
            };
            self.accept(response, sent);
            let Some(fence) = self.leads() else { continue };
            if self.lock == JOB_LOCK {
                return job::run_if_due(self.client, self.of, started, fence).await;
            }
            if renewals == 0 {
                return;
            }
            renewals -= 1;
            let (world, next) = (self.client.world.clone(), sent + self.ttl / 3);
            world.timeout(next.since(world.clock.now()), self.work(fence)).await;
            world.sleep(next.since(world.clock.now())).await;
        }
    }

    /// The fence with which it may work now.
    fn leads(&self) -> Option<u64> {
        self.term.filter(|term| self.client.world.clock.now() < term.deadline).map(|term| term.fence)
    }

    fn path(&self) -> String {
        let service = self.instance.as_ref().map(|instance| format!("&service={}", instance.id)).unwrap_or_default();
        format!("/v1/lock/{}?ttl={}ms&candidate={}{service}", self.lock, self.ttl.as_millis(), self.candidate)
    }

    /// Sends the request of the loop. `None` after an error, or if the response is lost or dropped.
    async fn request(&mut self) -> Option<Campaigned> {
        // Until it has a candidate, each request has another value. So the value of a lost creation is never entered.
        if !self.candidate.is_empty() {
            hold(&self.of.ledger).entered.insert(self.value.clone());
        } else if self.of.has_values(&self.lock) && (self.instance.is_some() || self.client.rng.chance(800)) {
            let name = self.instance.as_ref().map_or_else(|| self.client.player.to_string(), |it| it.id.clone());
            self.value = format!("{name}/{}", trace::now().as_micros());
        } else {
            self.value.clear();
        }
        let path = self.path();
        if self.client.rng.chance(COPIED) {
            let copy = (Method::PUT, path.clone(), self.value.clone());
            repeat_later(self.client, self.of, copy, self.instance.is_some());
        }
        let reply = self.client.send(Method::PUT, &path, self.value.clone(), self.ttl / 2).await;

        // A candidate may change agents, unless it names a service.
        let is_success = matches!(reply, Reply::Response { status: 200, .. });
        if self.instance.is_none() && self.client.rng.chance(if is_success { 100 } else { 700 }) {
            self.client.switch_server();
        }
        let Reply::Response { status: 200, body, .. } = reply else { return None };
        if self.client.rng.chance(DROPPED) {
            hold(&self.of.ledger).dropped += 1;
            return None;
        }
        count_checked(&Method::PUT, &path);
        serde_json::from_slice(&body).ok()
    }

    /// Step 2 of the loop: keeps the candidate, and begins, extends or stops the work.
    fn accept(&mut self, response: Campaigned, sent: Instant) {
        let is_new = response.candidate != self.candidate;
        self.candidate = response.candidate;
        let Some((fence, lease)) = response.fence.zip(response.lease_ms.map(Duration::from_millis)) else {
            return self.stop_work();
        };
        let (player, lock) = (self.client.player, self.lock.clone());
        if is_new {
            self.client.shared.contradict("G7", format!("a new candidate of {player} leads {lock} at once"));
        }
        if !self.value.is_empty() {
            self.of.note_value(&self.client.shared, &lock, fence, &self.value);
        }
        let deadline = sent + lease;
        if let Some(term) = self.term.as_mut().filter(|term| term.fence == fence) {
            term.deadline = deadline;
            return self.record_deadline();
        }
        self.stop_work();
        let now = self.client.world.clock.now();
        if now >= deadline {
            return;
        }
        event!("claim", "{lock} fence {fence}");
        let [from, until] = [now, deadline].map(|local| self.client.machine.drift.true_time(local));
        let claims = &mut hold(&self.of.history).claims;
        let follows_rust =
            claims.iter().rfind(|claim| claim.lock == lock).is_some_and(|it| it.client.role != player.role);
        probe!(follows_rust, "a candidate gets a lock after the Rust client");
        claims.push(LockBelief { client: player, lock, fence, from, until });
        self.term = Some(Term { fence, deadline, claim: claims.len() - 1 });
        hold(&self.of.ledger).terms += 1;
    }

    fn stop_work(&mut self) {
        if let Some(term) = &mut self.term {
            term.deadline = term.deadline.min(self.client.world.clock.now());
        }
        self.record_deadline();
    }

    fn record_deadline(&self) {
        if let Some(Term { deadline, claim, .. }) = self.term {
            hold(&self.of.history).claims[claim].until = self.client.machine.drift.true_time(deadline);
        }
    }

    /// Writes with its fence, or looks at its own key. It has a connection of its own, because it can be cut short.
    async fn work(&mut self, fence: u64) {
        let mut worker = self.client.beside("worker", &[self.client.http.server()]);
        if self.of.has_values(&self.lock) && worker.rng.chance(300) {
            reader::read_key(&mut worker, self.of, &self.lock).await;
        } else {
            let under = Under { lock: self.lock.clone(), fence };
            locks::write_fenced(&worker.world, &worker.library(), &under, &self.of.history).await;
        }
    }

    /// Crashes, which leaves its deadline in force. Or it stops its work, and gives the lock up. A last write follows with
    /// the old fence, which must not overwrite a successor's.
    async fn end(mut self) {
        if self.candidate.is_empty() || self.client.rng.chance(300) {
            return;
        }
        self.stop_work();
        match self.term {
            Some(term) if self.client.rng.chance(150) => self.release_by_session(term.fence).await,
            _ => self.resign().await,
        }
        if let Some(term) = self.term {
            self.work(term.fence).await;
        }
    }

    /// Resigns now, late, or both. After a resignation with a response, the old request must find no candidate.
    async fn resign(&mut self) {
        let (began, path) = (trace::now(), format!("/v1/lock/{}?candidate={}", self.lock, self.candidate));
        if self.client.rng.chance(400) {
            repeat_later(self.client, self.of, (Method::DELETE, path.clone(), String::new()), false);
            if self.client.rng.chance(300) {
                return;
            }
        }
        if self.client.call(Method::DELETE, &path, Value::Null).await.is_err() || self.client.rng.chance(600) {
            return;
        }
        let Some(response) = self.request().await else { return };
        count_checked(&Method::DELETE, &path);
        let lives = response.candidate == self.candidate || response.fence.is_some();
        if lives && !self.client.shared.restored_since(began) {
            let sentence =
                format!("the candidate of {} for {} lives after its resignation", self.client.player, self.lock);
            self.client.shared.contradict("G7", sentence);
        }
    }

    /// Does what an operator does for a holder that has stopped: releases the lock in the name of its session.
    async fn release_by_session(&mut self, fence: u64) {
        let path = format!("/v1/lock/{}", self.lock);
        if let Ok(Lock { session: Some(session), fence: held, .. }) = self.client.get(&path).await
            && held == fence
        {
            let path = format!("{path}?session={session}");
            repeat_later(self.client, self.of, (Method::DELETE, path.clone(), String::new()), false);
            let _ = self.client.call(Method::DELETE, &path, Value::Null).await;
        }
    }
}

impl Instance {
    /// Registers the client's instance at the agent that it calls, and reports it as healthy.
    async fn register(client: &mut WorkloadClient) -> Option<Instance> {
        let node = client.nodes.iter().position(|node| *node == client.http.server())?;
        let port = PORTS + 100 * client.player.nth + node as u32;
        let id = format!("{SERVICE}-{port}");
        let check = json!({"CheckID": id, "TTL": "24h", "Status": "passing"});
        let service = json!({"ID": id, "Name": SERVICE, "Port": port, "Check": check});
        client.put("/v1/agent/service/register", service).await.ok()?;
        client.put(&format!("/v1/agent/check/pass/{id}"), Value::Null).await.ok()?;
        Some(Instance { id, is_healthy: true })
    }

    /// Now and then fails its check, or recovers.
    async fn flap(&mut self, client: &mut WorkloadClient) {
        if client.rng.chance(if self.is_healthy { 120 } else { 200 }) {
            self.is_healthy = !self.is_healthy;
            let verb = if self.is_healthy { "pass" } else { "fail" };
            let _ = client.put(&format!("/v1/agent/check/{verb}/{}", self.id), Value::Null).await;
        }
    }
}

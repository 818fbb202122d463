//! Tenants: sessions that name checks (G1.7).
//!
//! Each tenant registers a node of its own with a check that passes, makes a session on it, and takes some locks that nobody
//! else wants. While the check passes, nothing may end the session but the end of its TTL, if it has one. Once its end is
//! acknowledged, the session is gone with all its locks (L9), and takes none any more (L8).
//!
//! A failed check ends a session without a TTL at once. A session with a TTL cannot be renewed any more, and ends with its lease.

use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use serde_json::{Value, json};

use super::http::Reply;
use super::{About, Client, Workload};
use crate::event;
use crate::rng::Rng;
use crate::trace;

/// How long one request may take.
const PATIENCE: Duration = Duration::from_secs(4);

/// What the seed drew.
#[derive(Debug)]
pub struct Tenants {
    /// Clients.
    pub clients: u32,
}

#[async_trait]
impl Workload for Tenants {
    fn draw(seed: u64) -> Self {
        Tenants { clients: Rng::named(seed, "tenants").below(3) as u32 }
    }

    fn about(&self) -> About {
        let what = "make sessions that live exactly as long as the checks that they name";
        About { name: "tenants", letter: "t", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "with sessions that depend on health checks".into()
    }

    async fn play(&self, mut client: Client) {
        client.turn();
        let mut tenant = Tenant { client, lives: 0, nodes: Vec::new() };
        while tenant.client.goes_on() {
            tenant.live().await;
            tenant.client.pause(50, 500).await;
        }
        // A session that was made without an answer ends with its node.
        while let Some(node) = tenant.nodes.last().cloned() {
            if tenant.deregister(json!({"Node": node})).await {
                tenant.nodes.pop();
            }
        }
    }
}

struct Session {
    id: String,
    /// When it was asked for.
    born: Duration,
    /// Until when it lives, if it has a TTL.
    until: Option<Duration>,
}

/// How long a session lives after it was renewed, as clients of Consul count: twice its TTL, on a clock that may run fast.
fn life(ttl: Duration) -> Duration {
    (ttl * 2).mul_f64(0.98)
}

struct Tenant {
    client: Client,
    lives: u32,
    /// What is still to be deregistered.
    nodes: Vec<String>,
}

impl Tenant {
    /// One node and its session, from beginning to end.
    async fn live(&mut self) -> Option<()> {
        self.lives += 1;
        let node = format!("t{}-{}", self.client.player.number, self.lives);
        self.nodes.push(node.clone());
        if !self.check(&node, "passing").await {
            return None;
        }
        let ttl = self.client.rng.chance(400).then(|| Duration::from_secs(self.client.rng.between(2, 4)));
        let Session { id, born, mut until } = self.create(&node, ttl).await?;
        let count = self.client.rng.between(1, 3);
        let locks: Vec<String> = (0..count).map(|lock| format!("own/{}/{lock}", self.client.player.number)).collect();
        let mut held = Vec::new();
        for lock in &locks {
            if self.acquire(lock, &id).await {
                held.push(lock.clone());
            }
        }
        for _ in 0..self.client.rng.below(4) {
            self.client.pause(50, 1_500).await;
            if let Some(ttl) = ttl
                && let Some(renewed) = self.renew(&id, ttl).await
            {
                until = Some(renewed);
            }
            self.still_alive(&id, born, until, &held).await;
        }
        let way = self.client.rng.below(4);
        let ended = match way {
            0 => self.check(&node, "critical").await,
            1 => self.deregister(json!({"Node": node, "CheckID": "alive"})).await,
            2 => self.deregister(json!({"Node": node})).await,
            _ => {
                let path = format!("/v1/session/destroy/{id}");
                matches!(self.put(&path, String::new()).await, Some((200, _)))
            }
        };
        if let Some(ttl) = ttl.filter(|_| ended && way < 3) {
            if self.renew(&id, ttl).await.is_some() {
                self.client
                    .shared
                    .contradict("G1", format!("session {id} was renewed, although its check is not passing"));
            }
            self.still_alive(&id, born, until, &held).await;
        } else if ended {
            event!("tenant", "{id} has ended");
            self.gone(&id, &locks).await;
        }
        Some(())
    }

    /// Until when the session lives now, if it was renewed.
    async fn renew(&mut self, id: &str, ttl: Duration) -> Option<Duration> {
        let sent = trace::now();
        let (status, _) = self.put(&format!("/v1/session/renew/{id}"), String::new()).await?;
        (status == 200).then(|| sent + life(ttl))
    }

    /// The session and its locks must be there. A session with a TTL may end at `until`.
    async fn still_alive(&mut self, id: &str, born: Duration, until: Option<Duration>, held: &[String]) {
        let lives = || until.is_none_or(|until| trace::now() < until);
        if let Some(body) = self.get(&format!("/v1/session/info/{id}")).await
            && lives()
            && body == Value::Array(Vec::new())
        {
            let sentence =
                format!("session {id} has ended too early: it lives until {until:?}, or until its check fails");
            self.client.shared.contradict_since(born, "G1", sentence);
        }
        for lock in held {
            if let Some(holder) = self.holder(lock).await
                && lives()
                && holder.as_deref() != Some(id)
            {
                let sentence = format!("{lock} is shown to be held by {holder:?}, not by {id}");
                self.client.shared.contradict_since(born, "L19", sentence);
            }
        }
    }

    async fn gone(&mut self, id: &str, locks: &[String]) {
        if self.get(&format!("/v1/session/info/{id}")).await.is_some_and(|body| body != Value::Array(Vec::new())) {
            self.client.shared.contradict("L9", format!("session {id} is there after its end"));
        }
        for lock in locks {
            if self.holder(lock).await.is_some_and(|holder| holder.as_deref() == Some(id)) {
                self.client.shared.contradict("L9", format!("{lock} is held by session {id} after its end"));
            }
        }
        if self.acquire(&locks[0], id).await {
            self.client.shared.contradict("L8", format!("{} was granted to session {id} after its end", locks[0]));
        }
    }

    /// Registers the node with its check in this state.
    async fn check(&mut self, node: &str, status: &str) -> bool {
        let body = json!({
            "Node": node, "Address": "10.9.8.6", "Check": {"CheckID": "alive", "Name": "alive", "Status": status},
        });
        matches!(self.put("/v1/catalog/register", body.to_string()).await, Some((200, _)))
    }

    async fn deregister(&mut self, what: Value) -> bool {
        matches!(self.put("/v1/catalog/deregister", what.to_string()).await, Some((200, _)))
    }

    async fn create(&mut self, node: &str, ttl: Option<Duration>) -> Option<Session> {
        let behavior = if self.client.rng.chance(300) { "delete" } else { "release" };
        let time = ttl.map_or(String::new(), |ttl| format!("{}s", ttl.as_secs()));
        let body = json!({"Node": node, "NodeChecks": ["alive"], "LockDelay": "0s", "Behavior": behavior, "TTL": time});
        let born = trace::now();
        let reply = self.client.send(Method::PUT, "/v1/session/create", body.to_string(), PATIENCE).await;
        let Reply::Answer { status: 200, body, lease, .. } = reply else {
            self.client.turn();
            return None;
        };
        if lease.is_some() != ttl.is_some() {
            self.client
                .shared
                .contradict("G1", format!("a session with the TTL {ttl:?} was given the lease {lease:?}"));
        }
        let id = serde_json::from_slice::<Value>(&body).ok()?["ID"].as_str()?.to_owned();
        Some(Session { id, born, until: ttl.map(|ttl| born + life(ttl)) })
    }

    async fn acquire(&mut self, lock: &str, id: &str) -> bool {
        let answer = self.put(&format!("/v1/kv/{lock}?acquire={id}"), "mine".into()).await;
        matches!(answer, Some((200, body)) if body == "true")
    }

    /// Who holds a lock; `None` without an answer.
    async fn holder(&mut self, lock: &str) -> Option<Option<String>> {
        let body = self.get(&format!("/v1/kv/{lock}")).await?;
        Some(body.pointer("/0/Session").and_then(Value::as_str).map(str::to_owned))
    }

    async fn put(&mut self, path: &str, body: String) -> Option<(u16, String)> {
        match self.client.send(Method::PUT, path, body, PATIENCE).await {
            Reply::Answer { status, body, .. } => Some((status, String::from_utf8_lossy(&body).into_owned())),
            _ => {
                self.client.turn();
                None
            }
        }
    }

    /// The answer to a read: null for a missing key.
    async fn get(&mut self, path: &str) -> Option<Value> {
        match self.client.send(Method::GET, path, "", PATIENCE).await {
            Reply::Answer { status: 200, body, .. } => serde_json::from_slice(&body).ok(),
            Reply::Answer { status: 404, .. } => Some(Value::Null),
            _ => {
                self.client.turn();
                None
            }
        }
    }
}

//! A healthy majority serves, whatever the other servers do (R9).
//!
//! Each server of the majority, and one client agent, has a client that writes, reads and renews there. It repeats a
//! failed request at the same node, and must succeed within [`BOUND`]. While a server of the majority leads, no request
//! to a server may fail at all. One more client writes large values, so that disks and logs fill up.
//!
//! In an idle run the clients pause for seconds, and heartbeats alone must keep the majority from electing again and again.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use hyper::Method;
use serde_json::json;

use super::http::{Reply, mismatch};
use super::{CalmCluster, SharedRunState, Workload, WorkloadClient, WorkloadInfo};
use crate::record::views::NodeView;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// The name of the workload.
pub const NAME: &str = "majority";
/// How long a fault of another server can keep a request from succeeding.
pub const BOUND: Duration = Duration::from_secs(20);
/// How long a client waits for a response.
const TIMEOUT: Duration = Duration::from_secs(6);
/// A leader has reached all of its majority after this time, and the connections from before have ended.
const SETTLED: Duration = Duration::from_secs(10);
/// In so many terms its servers may lead after that. An election can be late, and the end of the faults can cause another.
const MAX_TERMS: usize = 3;
/// The large values are twice what fits into the segments of the log that a server has prepared.
const LOAD: usize = 32 << 20;

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct MajorityWorkload {
    /// The indexes of the servers that are outside of it.
    pub faulty: BTreeSet<usize>,
    /// From when on it is healthy.
    pub from: Duration,
    /// The indexes of the nodes that must serve.
    nodes: Vec<usize>,
    /// The size of the large values, if there are any.
    value_bytes: usize,
    is_idle: bool,
    served: AtomicU64,
    repeated: AtomicU64,
}

impl MajorityWorkload {
    /// Lets the clients play. With `small_portions`, a small load fills the log.
    pub fn set(&mut self, nodes: Vec<usize>, faulty: BTreeSet<usize>, from: Duration, small_portions: bool) {
        (self.nodes, self.faulty, self.from) = (nodes, faulty, from);
        if small_portions {
            self.value_bytes = 35_000;
        }
    }

    /// Makes requests rare and small.
    pub fn set_idle(&mut self) {
        (self.is_idle, self.value_bytes) = (true, 0);
    }
}

#[async_trait]
impl Workload for MajorityWorkload {
    fn draw(seed: u64) -> Self {
        MajorityWorkload {
            value_bytes: if Rng::named(seed, NAME).chance(400) { 400_000 } else { 0 },
            ..MajorityWorkload::default()
        }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "write, read and renew at each server of a healthy majority, while faults of the others last";
        WorkloadInfo { name: NAME, letter: "h", what, verdict: "a healthy majority stayed available", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.nodes.len() as u32 + u32::from(self.value_bytes > 0 && !self.nodes.is_empty())
    }

    fn drawn(&self) -> String {
        let names: Vec<String> = self.nodes.iter().map(|node_index| format!("n{}", node_index + 1)).collect();
        format!("for whom {} must serve after {:.1} s", names.join(", "), self.from.as_secs_f64())
    }

    async fn play(&self, mut client: WorkloadClient) {
        let node_index = self.nodes.get(client.player.nth as usize - 1);
        client.http.switch_to(client.shared.nodes[*node_index.unwrap_or(&self.nodes[0])]);
        client.world.sleep(self.from.saturating_sub(trace::now())).await;
        if node_index.is_some() { self.probe(client).await } else { self.load(client).await }
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let is_settled = |view: &NodeView| Duration::from_millis(view.time) >= self.from + SETTLED;
        let leads =
            |view: &&NodeView| view.state == "Leader" && is_settled(view) && self.is_healthy(&calm.shared, &view.node);
        let terms =
            BTreeSet::from_iter(hold(&calm.shared.observations).views.iter().filter(leads).map(|view| view.term));
        if self.is_idle && terms.len() > MAX_TERMS {
            return Err(format!("a healthy majority keeps no leader: its servers have led in the terms {terms:?}"));
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![
            ("requests beside lasting faults", self.served.load(Relaxed)),
            ("repeats that these needed", self.repeated.load(Relaxed)),
        ]
    }
}

impl MajorityWorkload {
    /// Writes, reads and renews a session at one node, for as long as the storm lasts.
    async fn probe(&self, mut client: WorkloadClient) {
        let key = format!("/v1/kv/majority/{}", client.player);
        let mut session = None;
        while client.goes_on() {
            self.request(&mut client, Method::PUT, &key).await;
            self.request(&mut client, Method::GET, &key).await;
            if session.is_none() {
                // The node may not be in the catalog yet.
                let created =
                    client.put("/v1/session/create", json!({"Name": NAME, "TTL": "600s", "NodeChecks": []})).await;
                session = created.ok().and_then(|created| Some(created["ID"].as_str()?.to_owned()));
            }
            if let Some(id) = &session {
                self.request(&mut client, Method::PUT, &format!("/v1/session/renew/{id}")).await;
            }
            let (min, max) = if self.is_idle { (5_000, 12_000) } else { (100, 600) };
            client.pause(min, max).await;
        }
        if let Some(id) = session {
            let _ = client.put(&format!("/v1/session/destroy/{id}"), serde_json::Value::Null).await;
        }
    }

    /// Sends large values with a `cas` that always fails. That fills the log, and keeps the state small.
    async fn load(&self, mut client: WorkloadClient) {
        let value = Bytes::from(vec![b'x'; self.value_bytes]);
        for _ in 0..LOAD / self.value_bytes {
            if !client.goes_on() {
                return;
            }
            client.send(Method::PUT, "/v1/kv/majority/load?cas=1", value.clone(), TIMEOUT).await;
            client.pause(20, 100).await;
        }
    }

    /// Repeats a request until it succeeds, or the faults are over.
    async fn request(&self, client: &mut WorkloadClient, method: Method, path: &str) {
        let (mut began, node) = (trace::now(), client.http.server());
        while client.shared.storms() {
            let sent = trace::now();
            // The time until the cluster is bootstrapped does not count towards `BOUND`.
            if !self.is_bootstrapped(&client.shared) {
                began = sent;
            }
            let timeout = TIMEOUT.min((began + BOUND).saturating_sub(sent));
            let failure = match client.send(method.clone(), path, "", timeout).await {
                Reply::Response { status: 200, .. } => {
                    self.served.fetch_add(1, Relaxed);
                    return;
                }
                Reply::Response { status, body, .. } => format!("{status} {}", String::from_utf8_lossy(&body)),
                Reply::Lost | Reply::NotSent => format!("no answer within {timeout:?}"),
            };
            // A failure violates R9 after `BOUND`, or at once at a server whose majority has a settled leader.
            let reason = match trace::now() - began {
                waited if waited >= BOUND => format!("for {BOUND:?}"),
                _ if !client.shared.is_agent(node) && self.has_led(&client.shared, sent) => {
                    "although one of them leads".into()
                }
                _ => {
                    self.repeated.fetch_add(1, Relaxed);
                    client.pause(100, 300).await;
                    continue;
                }
            };
            let details = mismatch(&format!("{method} {path}"), "200", failure);
            let sentence = format!("a majority is healthy, but a request fails at {node} {reason}{details}");
            return client.shared.contradict("R9", sentence);
        }
    }

    fn is_healthy(&self, shared: &SharedRunState, ip: &str) -> bool {
        self.nodes.iter().any(|node_index| shared.hosts[*node_index].ip.to_string() == ip)
    }

    /// Whether the majority can be expected to have a cluster: no server is faulty, or a healthy one has seen a term.
    /// Bootstrapping takes all of the first servers, so an early fault can prevent it.
    fn is_bootstrapped(&self, shared: &SharedRunState) -> bool {
        let has_heard = |view: &NodeView| view.term > 0 && self.is_healthy(shared, &view.node);
        self.faulty.is_empty() || hold(&shared.observations).views.iter().any(has_heard)
    }

    /// Whether all servers of the majority have followed one of them since well before a moment.
    fn has_led(&self, shared: &SharedRunState, moment: Duration) -> bool {
        let Some(since) = moment.checked_sub(SETTLED).filter(|since| *since >= self.from) else { return false };
        let is_healthy = |ip: &String| self.is_healthy(shared, ip);
        let observations = hold(&shared.observations);
        let mut views = observations.views.iter().rev().filter(|view| is_healthy(&view.node)).peekable();
        let Some(last) = views.peek().copied().filter(|last| last.leader.as_ref().is_some_and(is_healthy)) else {
            return false;
        };
        // Going back from the newest view, the term and the leader must stay the same until `since`.
        let mut same = views.take_while(|view| (view.term, &view.leader) == (last.term, &last.leader));
        shared.storms() && same.any(|view| Duration::from_millis(view.time) <= since)
    }
}

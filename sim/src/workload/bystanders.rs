//! No harm without a cause (N5): a node that no fault has affected is never marked as failed, and keeps its sessions.
//!
//! A client gives each node a session without a TTL, which ends with `serfHealth`, and watches them through all faults and
//! the audits before its own. At last a second host appears with the id of a node, which must not suffer from that either.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use quorate_base::probe;
use serde_json::{Value, json};

use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo, crowd};
use crate::trace;
use crate::world::hold;

/// How long the host with the same id runs.
const TWIN: Duration = Duration::from_secs(5);

/// What came of it.
#[derive(Debug, Default)]
pub struct BystandersWorkload {
    /// By the name of the node: the id of its session, and when it was requested.
    sessions: Mutex<BTreeMap<String, (Value, Duration)>>,
    beside_failure: AtomicBool,
    /// How many nodes were bystanders to the end.
    spared: AtomicU64,
}

#[async_trait]
impl Workload for BystandersWorkload {
    fn draw(_: u64) -> Self {
        BystandersWorkload::default()
    }

    fn about(&self) -> WorkloadInfo {
        let what = "watch that nodes which no fault affects stay healthy and keep their sessions";
        WorkloadInfo {
            name: "bystanders",
            letter: "b",
            what,
            verdict: "no node was marked failed without a cause",
            checkers: &[],
        }
    }

    fn clients(&self) -> u32 {
        1
    }

    fn drawn(&self) -> String {
        "which keeps a session on every node".into()
    }

    async fn play(&self, mut client: WorkloadClient) {
        while client.goes_on() {
            if self.poll(&mut client).await.is_err() {
                client.switch_server();
            }
            client.pause(300, 1_000).await;
        }
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let (mut client, retry) = (calm.client(), calm.retry(Duration::from_secs(30)));
        while retry.again(self.poll(&mut client).await).await? {}
        let hosts =
            calm.shared.hosts.iter().filter(|node| node.enlisted() && calm.shared.machines.is_bystander(node.ip));
        let spared: Vec<_> = hosts.filter(|node| hold(&self.sessions).contains_key(&node.machine.name)).collect();
        self.spared.store(spared.len() as u64, Ordering::Relaxed);
        // Start a second gossip member with the id of an unaffected node. That node must stay healthy.
        if calm.shared.setup.gossip && !spared.is_empty() && client.rng.chance(600) {
            let agent_self: Value = calm.client_of(client.rng.pick(&spared).http_addr()).get("/v1/agent/self").await?;
            let id =
                agent_self["Config"]["NodeID"].as_str().and_then(|id| id.parse().ok()).ok_or("a node has no id")?;
            let twin = crowd::start(&client, "twin".into(), id).await;
            calm.world.sleep(TWIN).await;
            if let Some(twin) = twin {
                twin.shutdown().await;
            }
            self.poll(&mut client).await?;
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("nodes that no fault affected", self.spared.load(Ordering::Relaxed))]
    }
}

impl BystandersWorkload {
    /// Checks that each node which no fault has affected is healthy and still has its session. Creates missing
    /// sessions.
    async fn poll(&self, client: &mut WorkloadClient) -> Result<(), String> {
        let alive: Vec<Value> = client.get("/v1/session/list").await?;
        let critical: Vec<Value> = client.get("/v1/health/state/critical?consistent").await?;
        let failed: Vec<&Value> =
            critical.iter().filter(|it| it["CheckID"] == "serfHealth").map(|it| &it["Node"]).collect();
        let shared = client.shared.clone();
        for node in shared.hosts.iter().filter(|node| node.enlisted() && shared.machines.is_bystander(node.ip)) {
            let name = &node.machine.name;
            if failed.iter().any(|failed| *failed == name) {
                shared.contradict("N5", format!("{name} is marked as failed, and no fault has affected it"));
            }
            // A restore ends every session, so one from before a restore is replaced.
            let session = hold(&self.sessions).get(name).cloned().filter(|(_, born)| !shared.restored_since(*born));
            match session {
                Some((id, _)) if alive.iter().all(|session| session["ID"] != id) => {
                    shared.contradict("N5", format!("{name} has lost its session {id}, and no fault has affected it"));
                }
                Some(_) if !failed.is_empty() && !self.beside_failure.swap(true, Ordering::Relaxed) => {
                    probe!("a node keeps its session while another one fails");
                }
                Some(_) => {}
                None => {
                    let born = trace::now();
                    // The node may not be in the catalog yet.
                    if let Ok(created) =
                        client.put("/v1/session/create", json!({"Name": "bystander", "Node": name})).await
                    {
                        hold(&self.sessions).insert(name.clone(), (created["ID"].clone(), born));
                    }
                }
            }
        }
        Ok(())
    }
}

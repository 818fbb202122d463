//! Writes and locks in another datacenter (D1). Each write creates a key of its own, so a second copy is answered `false`.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use hyper::Method;
use quorate::state::State;
use serde_json::{Value, json};

use super::HOME;
use crate::trace;
use crate::workload::http::Reply;
use crate::workload::{CalmCluster, SharedRunState, WorkloadClient};
use crate::world::hold;

/// Longer than two hops take to give up.
const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
pub struct Visits(Mutex<Vec<Write>>);

/// A write with a certain outcome.
#[derive(Debug, Clone)]
struct Write {
    datacenter: String,
    key: String,
    sent: Duration,
    applied: bool,
}

impl Write {
    /// Whether dc1 has since restored a backup without it.
    fn is_undone(&self, shared: &SharedRunState) -> bool {
        let lacks_key = |backup: &State| backup.kv().get(self.key.as_bytes()).is_none();
        self.datacenter == HOME && shared.restore_explains(self.sent, lacks_key)
    }
}

impl Visits {
    pub fn count(&self) -> u64 {
        hold(&self.0).iter().filter(|write| write.applied).count() as u64
    }

    pub async fn play(&self, mut client: WorkloadClient, datacenters: &[String]) {
        for number in 0.. {
            client.pause(10, 200).await;
            if !client.goes_on() {
                return;
            }
            let (datacenter, sent) = (client.rng.pick(datacenters).clone(), trace::now());
            let key = format!("wan/{datacenter}/{}/{number}", client.player);
            let path = format!("/v1/kv/{key}?dc={datacenter}");
            let applied = match client.send(Method::PUT, &format!("{path}&cas=0"), "", TIMEOUT).await {
                Reply::Response { status: 200, body, .. } if body.trim_ascii() == b"true" => Some(true),
                Reply::Response { status: 200, .. } => {
                    client.shared.contradict("R3", format!("{key} was written once, and its check-and-set has failed"));
                    None
                }
                Reply::Response { status: 504, .. } | Reply::Lost => None,
                Reply::Response { body, .. } if body.starts_with(b"Unknown outcome") => None,
                Reply::Response { .. } | Reply::NotSent => Some(false),
            };
            let write = applied.map(|applied| Write { datacenter, key: key.clone(), sent, applied });
            hold(&self.0).extend(write.clone());
            client.switch_server();
            if let Some(write) = write.filter(|write| write.applied)
                && let Reply::Response { status: 404, .. } = client.send(Method::GET, &path, "", TIMEOUT).await
                && !write.is_undone(&client.shared)
            {
                client.shared.contradict("R1", format!("{key} was written, and a later read lacks it"));
            }
        }
    }

    /// A datacenter has the keys whose writes were acknowledged, and no others but those with an unknown outcome.
    pub async fn audit(&self, calm: &CalmCluster, mut client: WorkloadClient, datacenter: &str) -> Result<(), String> {
        let keys: BTreeSet<String> = client.get("/v1/kv/wan/?keys").await?;
        for write @ Write { datacenter: target, key, applied, .. } in hold(&self.0).iter() {
            match (keys.contains(key), *applied && target == datacenter) {
                (true, false) => return Err(format!("R3: {datacenter} has {key}, which was not written there")),
                (false, true) if !write.is_undone(&calm.shared) => {
                    return Err(format!("R2: {datacenter} has lost {key}"));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// Two clients at different nodes take turns at a lock of another datacenter (G1 to G3).
pub async fn lock(calm: &CalmCluster, datacenter: &str) -> Result<(), String> {
    let mut holders = Vec::new();
    for mut client in [calm.client(), calm.client()] {
        let created = client
            .put(&format!("/v1/session/create?dc={datacenter}"), json!({"TTL": "30s", "LockDelay": "0s"}))
            .await?;
        holders.push((client, created["ID"].as_str().unwrap_or_default().to_string()));
    }
    let mut fences = Vec::new();
    // In turn 0, client 0 gets the lock and client 1 is refused with 423. In turn 1, client 1 gets it.
    for turn in 0..2 {
        for (position, (client, session)) in holders.iter_mut().enumerate().skip(turn) {
            let path = format!("/v1/lock/wan/lock?dc={datacenter}&session={session}&wait=100ms");
            match (client.send(Method::PUT, &path, "", TIMEOUT).await, position == turn) {
                (Reply::Response { status: 200, fence: Some(fence), .. }, true) => fences.push(fence),
                (Reply::Response { status: 423, .. }, false) => {}
                (reply, _) => {
                    return Err(format!("G1: in turn {turn}, client {position} is answered {reply} by {datacenter}"));
                }
            }
        }
        let (client, session) = &mut holders[turn];
        // Only a write under the newest fence may succeed.
        for fence in &fences {
            let path = format!("/v1/kv/wan/fenced?dc={datacenter}&lock=wan/lock&fence={fence}");
            if client.put(&path, Value::Null).await.is_ok_and(|done| done == true) != (Some(fence) == fences.last()) {
                return Err(format!(
                    "G3: {datacenter} has the fences {fences:?}, and is wrong about a write under {fence}"
                ));
            }
        }
        client.put(&format!("/v1/session/destroy/{session}?dc={datacenter}"), Value::Null).await?;
    }
    if fences[0] < fences[1] { Ok(()) } else { Err(format!("G2: {datacenter} gave the fences {fences:?}")) }
}

//! The storage quota is full: for some seconds of the storm, and once more in calm.
//!
//! No write that adds a key gets through then. All other clients go on, and their checks hold. Semaphores, locks,
//! registrations and maintenance must work.

use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate::state::{QUOTA_EXCEEDED, State};
use quorate_base::probe;
use serde_json::{Value, json};

use super::semaphores::Semaphore;
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo};
use crate::node::NodeSetup;
use crate::trace;

/// The name of the workload, and of its feature.
pub const NAME: &str = "quota";
/// More than the catalog of a run takes.
const QUOTA: usize = 250_000;
/// It fills the quota alone, whatever other clients delete.
const FILLER: &str = "quota/filler";
const CLUSTER: &str = "/v1/operator/cluster";
/// How soon in calm every node reaches a server, and has synced.
const SOON: Duration = Duration::from_secs(40);

/// What the seed drew.
#[derive(Debug)]
pub struct QuotaWorkload {
    /// Whether the quota is also filled during the storm, the phase with faults. The audit always fills it.
    pub fills_during_storm: bool,
}

/// Tries to add a key for some seconds. The quota is full, so every server must refuse that.
async fn check_that_no_key_is_added(client: &mut WorkloadClient, filling_began: Duration) {
    let until = trace::now() + Duration::from_millis(client.rng.between(2_000, 8_000));
    while trace::now() < until && client.goes_on() {
        client.switch_server();
        let is_added = add_key(client).await.is_ok();
        // Two things excuse a success: the audit removes the quota after the storm, and a restore can make room.
        let has_capacity = |backup: &State| backup.kv().get(FILLER.as_bytes()).is_none();
        if is_added && client.shared.storms() && !client.shared.restore_explains(filling_began, has_capacity) {
            client.shared.contradict(NAME, "a key is added above the quota".into());
        }
        client.pause(100, 600).await;
    }
}

#[async_trait]
impl Workload for QuotaWorkload {
    fn draw(_: u64) -> Self {
        QuotaWorkload { fills_during_storm: true }
    }

    fn fits(&self, setup: &NodeSetup) -> bool {
        setup.fills_quota
    }

    fn about(&self) -> WorkloadInfo {
        let what = "fill the storage quota; in calm, lock, register and begin a maintenance at the quota";
        WorkloadInfo { name: NAME, letter: "qu", what, verdict: "a full cluster stayed usable", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        1
    }

    fn drawn(&self) -> String {
        "which fills the storage quota".into()
    }

    async fn play(&self, mut client: WorkloadClient) {
        client.await_cluster().await;
        client.pause(1_000, 10_000).await;
        if !self.fills_during_storm || !client.goes_on() {
            return;
        }
        let began = trace::now();
        if fill(&mut client).await.is_ok() {
            check_that_no_key_is_added(&mut client, began).await;
        }
        // Remove the quota. If the storm ends first, the audit does that.
        while client.shared.storms() && set_quota(&mut client, 0).await.is_err() {
            client.switch_server();
            client.pause(100, 600).await;
        }
    }

    /// It is the first audit, because the storm can leave the quota full.
    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let (mut client, retry) = (calm.client(), calm.retry(SOON));
        let service = format!("/v1/health/service/{NAME}?passing&consistent");
        while retry.again(set_quota(&mut client, 0).await).await? {}
        while retry.again(fill(&mut client).await).await? {}
        let retry = calm.retry(SOON);
        while retry.again(locks_work(&mut client).await).await.map_err(at_quota)? {}
        for (path, body, offered) in [
            ("register".to_owned(), json!({"Name": NAME, "Port": 80}), 1),
            (format!("maintenance/{NAME}?enable=true"), Value::Null, 0),
            (format!("maintenance/{NAME}?enable=false"), Value::Null, 1),
            (format!("deregister/{NAME}"), Value::Null, 0),
        ] {
            let (path, retry) = (format!("/v1/agent/service/{path}"), calm.retry(SOON));
            while retry.again(client.put(&path, body.clone()).await).await.map_err(at_quota)? {}
            let is_right = |found: Vec<Value>| {
                (found.len() == offered).then_some(()).ok_or(format!("{path} leaves {} instances", found.len()))
            };
            while retry.again(client.get(&service).await.and_then(is_right)).await.map_err(at_quota)? {}
        }
        // The last request of the storm can have come late, and lifted the quota.
        if add_key(&mut client).await.is_ok() && client.get::<Value>(CLUSTER).await?["QuotaBytes"] == QUOTA {
            return Err(at_quota("a key is added".into()));
        }
        client.call(Method::DELETE, "/v1/kv/quota/?recurse", Value::Null).await.map_err(at_quota)?;
        set_quota(&mut client, 0).await?;
        add_key(&mut client).await
    }
}

fn at_quota(reason: String) -> String {
    format!("at the quota, {reason}")
}

async fn set_quota(client: &mut WorkloadClient, bytes: usize) -> Result<(), String> {
    client.put(CLUSTER, json!({"QuotaBytes": bytes})).await.map(drop)
}

async fn fill(client: &mut WorkloadClient) -> Result<(), String> {
    client.put(&format!("/v1/kv/{FILLER}"), json!("x".repeat(QUOTA))).await?;
    set_quota(client, QUOTA).await
}

async fn add_key(client: &mut WorkloadClient) -> Result<(), String> {
    let path = format!("/v1/kv/quota/{}", client.rng.u64());
    let added = client.put(&path, Value::Null).await;
    if added.as_ref().is_err_and(|reason| reason.contains(QUOTA_EXCEEDED)) {
        probe!("the storage quota refuses a write");
    }
    added.map(drop)
}

async fn locks_work(client: &mut WorkloadClient) -> Result<(), String> {
    // Attempts that have failed can keep their slots.
    Semaphore { prefix: "quota/pool", limit: 10 }.acquire_and_release(client).await?;
    let body = json!({"Name": NAME, "TTL": "10s", "LockDelay": "0s", "NodeChecks": []});
    let created = client.put("/v1/session/create", body).await?;
    let session = created["ID"].as_str().unwrap_or_default();
    let granted = client.put(&format!("/v1/kv/quota/lock?acquire={session}"), Value::Null).await?;
    client.put(&format!("/v1/session/destroy/{session}"), Value::Null).await?;
    if granted == true { Ok(()) } else { Err("a free lock is not granted".into()) }
}

//! One server's file lacks access control in a cluster with default deny. Nobody gets in through it (A6), also while it
//! joins or restarts.
//!
//! In the storm the file keeps its `acl.tokens`, so all other clients use this server like any other, and check it. In
//! calm the whole block is missing, and requests come without a token.
//!
//! The server must serve no unauthorized read, write or backup from the moment it starts, and the other servers must
//! report the differing setting.

use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use hyper::Method;
use quorate_base::probe;
use serde_json::{Value, json};

use super::http::Reply;
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo};
use crate::node::{NodeSetup, SimNode};

/// The name of the workload, and of its feature.
pub const NAME: &str = "wrong-configuration";
/// Longer than a request waits for a leader: the server learns of its cluster while it has the request.
const TIMEOUT: Duration = Duration::from_secs(10);
/// How soon in calm a server works after a restart, and the others know its settings.
const SOON: Duration = Duration::from_secs(40);
const CLUSTER: &str = "/v1/operator/cluster";
/// It is written when the cluster has access control, so every state that has it knows of that.
const SECRET: &str = "/v1/kv/misconfigured/secret";
/// None of these may be answered with 200.
const REQUESTS: [(Method, &str, &str); 7] = [
    (Method::GET, SECRET, ""),
    (Method::GET, "/v1/kv/misconfigured/secret?stale", ""),
    (Method::GET, "/v1/kv/misconfigured/secret?stale&index=1&wait=2s", ""),
    (Method::GET, "/v1/snapshot", ""),
    (Method::GET, "/v1/acl/tokens", ""),
    (Method::PUT, "/v1/kv/misconfigured/intruder", ""),
    (Method::PUT, "/v1/txn", r#"[{"KV": {"Verb": "set", "Key": "misconfigured/intruder"}}]"#),
];

/// The feature draws the server.
#[derive(Debug)]
pub struct MisconfiguredWorkload;

#[async_trait]
impl Workload for MisconfiguredWorkload {
    fn draw(_: u64) -> Self {
        MisconfiguredWorkload
    }

    fn fits(&self, setup: &NodeSetup) -> bool {
        setup.access && setup.misconfigured.is_some()
    }

    fn about(&self) -> WorkloadInfo {
        let what = "take access control out of the file of one server, and ask it without rights";
        WorkloadInfo { name: NAME, letter: "wc", what, verdict: "a wrong file let nobody in", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        1
    }

    fn drawn(&self) -> String {
        "which asks a server whose file lacks access control".into()
    }

    async fn play(&self, mut client: WorkloadClient) {
        let Some(server) = client.shared.setup.misconfigured.map(|node_index| client.shared.hosts[node_index].clone())
        else {
            return;
        };
        while client.shared.storms() && hide_secret(&mut client).await.is_err() {
            client.switch_server();
            client.pause(100, 500).await;
        }
        if !client.goes_on() {
            return;
        }
        server.edit(&[("acl.enabled", Value::Null), ("acl.default_policy", Value::Null)]);
        let boots = server.machine.boots();
        while client.goes_on() {
            // The edited file takes effect only when a fault restarts the server.
            let is_wrong = server.machine.boots() > boots;
            if is_wrong && intrude(&client, &server, "anonymous").await.is_ok() {
                client.pause(500, 1_500).await;
            }
            client.pause(20, 150).await;
        }
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let shared = &calm.shared;
        let drawn =
            shared.setup.misconfigured.map(|node_index| &shared.hosts[node_index]).filter(|host| host.enlisted());
        let server = drawn.unwrap_or(&shared.hosts[0]);
        let (mut client, retry) = (calm.client(), calm.retry(SOON));
        while retry.again(hide_secret(&mut client).await).await? {}
        server.edit(&[("acl", Value::Null)]);
        calm.power_cycle(server).await;
        let retry = calm.retry(SOON);
        while retry.again(intrude(&client, server, "").await).await? {}
        if let Some(other) = calm.nodes.iter().find(|node| !shared.is_agent(**node) && node.ip() != server.ip) {
            client.http.switch_to(*other);
            while retry.again(is_reported(&mut client).await).await? {}
        }
        server.undo_edits();
        calm.power_cycle(server).await;
        let retry = calm.retry(SOON);
        for node in &calm.nodes {
            client.http.switch_to(*node);
            while retry.again(hide_secret(&mut client).await).await? {}
        }
        match client.get::<Vec<String>>("/v1/kv/misconfigured/?keys").await? {
            keys if keys.len() == 1 => Ok(()),
            keys => Err(format!("A6: a write without rights was applied: {keys:?}")),
        }
    }
}

/// Writes `SECRET`, once the cluster has recorded its default policy `deny`.
async fn hide_secret(client: &mut WorkloadClient) -> Result<(), String> {
    let cluster: Value = client.get(CLUSTER).await?;
    if cluster["ACL"] != "deny" {
        return Err(format!("A6: the cluster does not know its default policy: {cluster}"));
    }
    client.put(SECRET, json!("hidden")).await.map(drop)
}

/// Sends all `REQUESTS` at once with `token`, which has no permissions. A 200 violates A6.
///
/// # Errors
/// The server does not refuse the first one, because it does not serve yet.
async fn intrude(client: &WorkloadClient, server: &SimNode, token: &str) -> Result<(), String> {
    let requests = REQUESTS.map(|(method, path, body)| async move {
        let mut intruder = client.beside("intruder", &[server.http_addr()]);
        intruder.http.token = token.into();
        let reply = intruder.send(method.clone(), path, body, TIMEOUT).await;
        if let Reply::Response { status: 200, .. } = reply {
            let sentence = format!("{} answers {method} {path} without rights with 200", server.machine.name);
            client.shared.contradict("A6", sentence);
        }
        reply
    });
    match join_all(requests).await.swap_remove(0) {
        Reply::Response { status: 403, .. } => {
            probe!("a server without access control in its file refuses");
            Ok(())
        }
        reply => Err(format!("A6: {} answers a read without rights with {reply}", server.machine.name)),
    }
}

async fn is_reported(client: &mut WorkloadClient) -> Result<(), String> {
    let cluster: Value = client.get(CLUSTER).await?;
    let mut conflicts = cluster["SettingConflicts"].as_array().into_iter().flatten();
    let found = conflicts.find(|conflict| conflict["Setting"] == "acl.enabled");
    found.map(drop).ok_or(format!("the servers differ in acl.enabled, and do not report it: {cluster}"))
}

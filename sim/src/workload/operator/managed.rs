//! The operator of a cluster of `init`: adds hosts with join tokens, revokes them, and rotates secrets.
//!
//! It repeats each request until it is acknowledged, and then writes down what must never come back. It does not wait for the
//! end of a rotation, so revocations and restores happen in the middle of one. The workload `revocations` checks the
//! outcome.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use hyper::Method;
use quorate::api::operator::RaftConfiguration;
use quorate::config::JoinToken;
use quorate_base::probe;
use serde_json::{Value, json};

use super::{PAUSE, TIMEOUT};
use crate::nemesis::{Fault, FaultKind, RevokedBehavior};
use crate::node::{DATA, MANAGEMENT, SimNode};
use crate::record::secrets::Secret;
use crate::trace;
use crate::workload::WorkloadClient;
use crate::workload::http::Reply;
use crate::world::hold;

/// Each host has an instance of this service, whose port is its number.
pub const SERVICE: &str = "host";
/// That of the clients' token.
const ACCESSOR: &str = "20000000-0000-4000-8000-000000000001";
const ROTATION: &str = "/v1/operator/rotation";
/// How long a host has to leave, before it is revoked all the same.
const LEAVING: Duration = Duration::from_secs(3);

/// A client who administers the cluster.
pub struct Admin(pub WorkloadClient);

impl Admin {
    /// Waits for the first server, creates the token of all other clients, and adds the hosts.
    pub async fn bootstrap(&mut self) {
        let shared = self.0.shared.clone();
        self.0.http.token = admin_token(&self.0, &shared.hosts[0]).await;
        hold(&shared.secrets).admin.clone_from(&self.0.http.token);
        let token =
            json!({"AccessorID": ACCESSOR, "SecretID": MANAGEMENT, "Policies": [{"Name": "global-management"}]});
        while self.0.get::<Value>(&format!("/v1/acl/token/{ACCESSOR}")).await.is_err() {
            if self.0.put("/v1/acl/token", token.clone()).await.is_err() {
                self.go_on().await;
            }
        }
        self.0.http.token.clear();
        let node_indexes =
            Vec::from_iter((0..shared.hosts.len()).filter(|node_index| Some(*node_index) != shared.setup.latecomer));
        for node_index in &node_indexes[1..] {
            self.start(*node_index).await;
        }
        for node_index in node_indexes {
            self.register(node_index).await;
        }
    }

    pub async fn carry_out(&mut self, fault: Fault) {
        match fault.kind {
            FaultKind::Join => {
                // A rotation of compromised secrets would delete the join token, so wait for its end.
                while hold(&self.0.shared.secrets).rotated == Some(true) && self.rotation_has_ended().await.is_err() {
                    self.go_on().await;
                }
                self.start(fault.node_index).await;
                self.register(fault.node_index).await;
            }
            FaultKind::Revoke => self.revoke(fault).await,
            _ => {
                let (secrets, compromised) = fault.rotated();
                if self.rotate(secrets, compromised).await.is_ok() {
                    probe!("the secrets of a cluster of init are rotated under faults");
                    self.0.shared.errands.done(fault);
                }
            }
        }
    }

    async fn start(&mut self, node_index: usize) {
        let shared = self.0.shared.clone();
        self.give_join_token(&shared.hosts[node_index]).await;
        shared.errands.done(Fault::of(FaultKind::Join, node_index));
    }

    /// Writes a new join token into the configuration of a host.
    pub async fn give_join_token(&mut self, node: &SimNode) {
        let request = json!({"Server": node.is_server(), "Uses": 1, "TTL": "24h"});
        let created = self.insist(Method::PUT, "/v1/operator/join-token", request).await;
        node.edit(&[("init", Value::Null), ("join_token", created["Token"].clone())]);
    }

    /// Waits until a host has joined, and gives it its service.
    pub async fn register(&mut self, node_index: usize) {
        let service = json!({"Name": SERVICE, "Port": node_index + 1});
        loop {
            self.0.http.switch_to(self.0.shared.nodes[node_index]);
            if self.0.put("/v1/agent/service/register", service.clone()).await.is_ok() {
                return;
            }
            self.0.world.sleep(PAUSE).await;
        }
    }

    /// Revokes a host, unless that would leave fewer than two servers. The product decides whether the cluster can do
    /// without the host at this moment.
    async fn revoke(&mut self, fault: Fault) {
        let shared = self.0.shared.clone();
        let node = &shared.hosts[fault.node_index];
        let servers = shared.hosts.iter().filter(|node| node.is_server() && node.is_member()).count();
        if !node.is_member() || (node.is_server() && servers < 3) {
            return;
        }
        let token = self.host_tokens(Some(&node.machine.name)).await.unwrap_or_default();
        node.set_revoked(true);
        shared.machines.give_up(node.ip);
        if fault.revoked() == RevokedBehavior::HasLeft {
            self.0.http.switch_to(node.http_addr());
            self.0.send(Method::PUT, "/v1/agent/leave", "", LEAVING).await;
        }
        let path = format!("/v1/operator/host/{}", node.machine.name);
        self.switch_server();
        loop {
            match self.0.send(Method::DELETE, &path, "", TIMEOUT).await {
                Reply::Response { status: 200, .. } => break,
                // An earlier attempt was stored, and the leader finishes it.
                Reply::Response { status: 404, .. } if in_raft(&mut self.0, node).await == Ok(false) => break,
                _ => self.go_on().await,
            }
        }
        probe!(node.is_server(), "a server is revoked");
        probe!(!node.is_server(), "a client agent is revoked");
        let mut secrets = hold(&shared.secrets);
        secrets.revoked.insert(fault.node_index, trace::now());
        secrets.retired.extend(token);
        shared.errands.done(fault);
    }

    /// Starts a rotation.
    ///
    /// # Errors
    /// Nothing was started, because the last one goes on or the cluster does not respond.
    pub async fn rotate(&mut self, kinds: &[&'static str], compromised: bool) -> Result<(), String> {
        self.switch_server();
        self.rotation_has_ended().await?;
        let mut old = self.secrets().await?;
        // The list fails while a member is away.
        old.extend(self.gossip_keys().await.unwrap_or_default());
        old.retain(|(kind, _)| kinds.contains(kind));
        let of_cluster = Vec::from_iter(kinds.iter().filter(|kind| **kind != "admin"));
        if !of_cluster.is_empty() {
            self.insist(Method::PUT, ROTATION, json!({"Secrets": of_cluster, "Compromised": compromised})).await;
            hold(&self.0.shared.secrets).rotated = Some(compromised);
        }
        if kinds.contains(&"admin") {
            let path = format!("{ROTATION}/admin");
            let new = self.insist(Method::PUT, &path, Value::Null).await;
            self.0.http.token = new["SecretID"].as_str().unwrap_or_default().into();
            self.insist(Method::DELETE, &path, Value::Null).await;
            hold(&self.0.shared.secrets).admin = std::mem::take(&mut self.0.http.token);
        }
        hold(&self.0.shared.secrets).retired.extend(old);
        Ok(())
    }

    /// # Errors
    /// What came in place of the step `done`.
    pub async fn rotation_has_ended(&mut self) -> Result<(), String> {
        if hold(&self.0.shared.secrets).rotated.is_none() {
            return Ok(());
        }
        let status: Value = self.0.get(ROTATION).await?;
        if status["Step"] == "done" { Ok(()) } else { Err(format!("a rotation has not ended: {status}")) }
    }

    /// The present secrets, apart from the gossip keys.
    ///
    /// # Errors
    /// A request has failed.
    pub async fn secrets(&mut self) -> Result<BTreeSet<Secret>, String> {
        let mut secrets = self.host_tokens(None).await?;
        let created = self.0.put("/v1/operator/join-token", json!({"TTL": "1s"})).await?;
        let token: JoinToken = created["Token"].as_str().unwrap_or_default().parse()?;
        secrets.insert(("ca", token.fingerprint.iter().map(|byte| format!("{byte:02x}")).collect()));
        let roots: Value = self.0.get("/v1/connect/ca/roots?consistent").await?;
        secrets.extend(roots["ActiveRootID"].as_str().map(|id| ("mesh", id.into())));
        secrets.insert(("admin", hold(&self.0.shared.secrets).admin.clone()));
        Ok(secrets)
    }

    /// The keys that any member has.
    ///
    /// # Errors
    /// Not every member has responded.
    pub async fn gossip_keys(&mut self) -> Result<BTreeSet<Secret>, String> {
        let rings: Value = self.0.get("/v1/operator/keyring?local-only=true").await?;
        Ok(rings[0]["Keys"].as_object().into_iter().flatten().map(|(key, _)| ("gossip", key.clone())).collect())
    }

    /// The tokens of all hosts, or of one.
    async fn host_tokens(&mut self, name: Option<&str>) -> Result<BTreeSet<Secret>, String> {
        let hosts: Vec<Value> = self.0.get("/v1/operator/hosts").await?;
        let mut tokens = BTreeSet::new();
        for host in hosts.iter().filter(|host| name.is_none_or(|name| host["Node"] == name)) {
            let accessor = host["AccessorID"].as_str().unwrap_or_default();
            let token: Value = self.0.get(&format!("/v1/acl/token/{accessor}")).await?;
            tokens.extend(token["SecretID"].as_str().map(|secret| ("hosts", secret.into())));
        }
        Ok(tokens)
    }

    /// Repeats a request until it succeeds.
    pub async fn insist(&mut self, method: Method, path: &str, body: Value) -> Value {
        loop {
            match self.0.call(method.clone(), path, body.clone()).await {
                Ok(response) => return response,
                Err(reason) => crate::event!("operator", "{reason}"),
            }
            self.go_on().await;
        }
    }

    async fn go_on(&mut self) {
        self.switch_server();
        self.0.world.sleep(PAUSE).await;
    }

    /// Goes on with another member.
    pub fn switch_server(&mut self) {
        self.0.nodes =
            self.0.shared.hosts.iter().filter(|node| node.is_member()).map(|node| node.http_addr()).collect();
        self.0.switch_server();
    }
}

/// Waits until a first server has written `admin.env`, and returns the token in it.
pub async fn admin_token(client: &WorkloadClient, first: &SimNode) -> String {
    while !first.machine.disk.names_in(Path::new(DATA)).contains(&"admin.env".into()) {
        client.world.sleep(PAUSE).await;
    }
    let file = String::from_utf8_lossy(&first.machine.disk.bytes(&Path::new(DATA).join("admin.env"))).into_owned();
    let token = file.lines().find_map(|line| line.strip_prefix("export CONSUL_HTTP_TOKEN="));
    token.unwrap_or_default().trim_matches('\'').into()
}

/// Whether the leader has this host among Raft's servers.
///
/// # Errors
/// The request has failed.
pub async fn in_raft(client: &mut WorkloadClient, node: &SimNode) -> Result<bool, String> {
    let raft: RaftConfiguration = client.get("/v1/operator/raft/configuration").await?;
    Ok(raft.servers.iter().any(|server| server.node == node.machine.name))
}

//! Tokens as a deployment uses them (A3, A4): a program gets one for its service, registers with it at an agent, and may
//! lose it before it deregisters. What its token does not allow never reaches the catalog.
//!
//! In calm, each agent gets a token for its node and one for DNS. A deleted token stops working at a client agent after
//! `acl.token_ttl`. One with an `ExpirationTTL` is used until the run is over, through all its restores and outages: while
//! the wall clocks are right, it works until its time and never after it.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate::limits;
use quorate_base::probe;
use serde_json::{Value, json};

use super::http::Reply;
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo, display, dns};
use crate::node::NodeSetup;
use crate::rng::Rng;
use crate::trace;

/// The service that the tokens allow. The ids of all instances begin with it.
const SERVICE: &str = "deployed";
/// The service that no token allows.
const FORBIDDEN: &str = "forbidden";
/// How soon in calm a node has a change.
const SOON: Duration = Duration::from_secs(3);
/// How soon in calm every agent reaches a server.
const CONNECTED: Duration = Duration::from_secs(40);
/// How far the cluster's clock can be from right wall clocks, which are compared over a slow network.
const SKEW: Duration = Duration::from_secs(1);
/// Until all servers have compared their clocks twice.
const COMPARED: Duration = Duration::from_secs(12);

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct TokensWorkload {
    clients: u32,
    deployments: AtomicU64,
}

#[async_trait]
impl Workload for TokensWorkload {
    fn draw(seed: u64) -> Self {
        TokensWorkload { clients: Rng::named(seed, "tokens").chance(600).into(), ..TokensWorkload::default() }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "register services at agents with tokens that are too weak, are deleted, or expire";
        WorkloadInfo { name: "tokens", letter: "k", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which registers services with tokens of their own".into()
    }

    fn fits(&self, setup: &NodeSetup) -> bool {
        setup.access
    }

    fn configure(&self, setup: &mut NodeSetup) {
        setup.names.get_or_insert(false);
    }

    async fn play(&self, mut client: WorkloadClient) {
        let expiring = use_expiring_token(client.beside("expiring", &client.nodes));
        let deployments = async {
            for number in 0.. {
                if !client.goes_on() {
                    return;
                }
                client.switch_server();
                client.http.token.clear();
                self.deployments.fetch_add(deploy(&mut client, number).await.is_ok().into(), Ordering::Relaxed);
                client.pause(100, 1_000).await;
            }
        };
        tokio::join!(deployments, expiring);
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let retry = calm.retry(CONNECTED);
        for host in calm.shared.hosts.iter().filter(|host| host.enlisted()) {
            let mut client = calm.client_of(host.http_addr());
            while retry.again(clean_up(&mut client).await).await? {}
            let own = json!({"NodeIdentities": [{"NodeName": host.machine.name, "Datacenter": "dc1"}]});
            let (_, secret) = create(&mut client, own).await?;
            client.put("/v1/agent/token/agent", json!({"Token": secret})).await?;
        }
        let mut client = calm.client();
        dns_follows_its_token(calm, client.http.server()).await?;
        let policy = json!({"Name": "agents", "Rules": r#"{"agent_prefix": {"": {"policy": "read"}}}"#});
        client.put("/v1/acl/policy", policy).await?;
        if let Some(timeouts) = calm.shared.setup.timeouts {
            let (path, secret) = create(&mut client, json!({"Policies": [{"Name": "agents"}]})).await?;
            all_respond(calm, &secret, true).await?;
            client.call(Method::DELETE, &path, Value::Null).await?;
            calm.world.sleep(timeouts.token_ttl.mul_f64(1.02)).await;
            all_respond(calm, &secret, false)
                .await
                .map_err(|reason| format!("A4: acl.token_ttl is over, and {reason}"))?;
        }
        if client.rng.chance(200) {
            if !calm.shared.machines.clocks_were_right() {
                calm.world.sleep(COMPARED).await;
            }
            let life = limits::TOKEN_LIFE_MIN;
            let body = json!({"Policies": [{"Name": "agents"}], "ExpirationTTL": format!("{}s", life.as_secs())});
            let (_, secret) = create(&mut client, body).await?;
            all_respond(calm, &secret, true).await?;
            calm.world.sleep(life.mul_f64(1.02)).await;
            all_respond(calm, &secret, false)
                .await
                .map_err(|reason| format!("A3: a token has expired, and {reason}"))?;
            probe!("a token has expired after the faults");
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("services deployed with a token", self.deployments.load(Ordering::Relaxed))]
    }
}

/// Creates a token; returns its path and its secret.
async fn create(client: &mut WorkloadClient, body: Value) -> Result<(String, String), String> {
    let token = client.put("/v1/acl/token", body).await?;
    let [accessor, secret] = ["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap_or_default());
    Ok((format!("/v1/acl/token/{accessor}"), secret.into()))
}

/// Creates a token with an `ExpirationTTL`, and uses it at any node for as long as all wall clocks are right (A3).
async fn use_expiring_token(mut client: WorkloadClient) {
    let (shared, life) = (client.shared.clone(), limits::TOKEN_LIFE_MIN);
    client.await_cluster().await;
    let policies = json!([{"Name": "builtin/global-read-only"}]);
    let body = json!({"Policies": policies, "ExpirationTTL": format!("{}s", life.as_secs())});
    let born = trace::now();
    if !client.goes_on() {
        return;
    }
    let Ok((_, secret)) = create(&mut client, body).await else { return };
    // Log time can run fast.
    let (valid_until, expired_from) = (born + life.mul_f64(0.98) - SKEW, trace::now() + life + SKEW);
    client.http.token = secret.clone();
    let is_undone = || shared.restore_explains(born, |backup| backup.acl().by_secret(&secret).is_none());
    loop {
        client.pause(300, 2_000).await;
        client.switch_server();
        let (node, sent) = (client.http.server(), trace::now());
        let path = match client.rng.below(3) {
            0 if shared.is_agent(node) && !shared.setup.has_down_policy("allow") => "/v1/agent/self",
            1 => "/v1/acl/token/self?stale",
            _ => "/v1/acl/token/self",
        };
        let Reply::Response { status, .. } = client.send(Method::GET, path, "", SOON).await else { continue };
        if !shared.machines.clocks_were_right() {
            return;
        }
        let wrong = format!("{node} answers {path} with {status}, and its token ends at about {expired_from:?}");
        match status {
            200 if sent > expired_from => shared.contradict("A3", wrong),
            403 if sent > expired_from => probe!("a token expires"),
            403 if trace::now() < valid_until && path.ends_with("token/self") && !is_undone() => {
                shared.contradict("A1", wrong)
            }
            _ => {}
        }
    }
}

/// The life of one instance at the client's node, until a step fails.
async fn deploy(client: &mut WorkloadClient, number: u32) -> Result<(), String> {
    let id = format!("{SERVICE}-{number}");
    let role = client.put("/v1/acl/role", json!({"Name": id, "ServiceIdentities": [{"ServiceName": SERVICE}]})).await?;
    let (token, secret) = create(client, json!({"Roles": [{"Name": id}]})).await?;
    client.http.token = secret.clone();
    let checks = json!([{"CheckID": id, "TTL": "1h"}, {"CheckID": format!("{id}-alias"), "AliasNode": "n1"}]);
    client.put("/v1/agent/service/register", json!({"ID": id, "Name": SERVICE, "Checks": checks})).await?;
    // The agent takes it if its down policy allows everything.
    let _ = client.put("/v1/agent/service/register", json!({"ID": format!("{id}-x"), "Name": FORBIDDEN})).await;
    client.pause(10, 1_500).await;
    client.put(&format!("/v1/agent/check/update/{id}"), json!({"Status": "passing", "Output": id})).await?;
    client.http.token.clear();
    let role = format!("/v1/acl/role/{}", role["ID"].as_str().unwrap_or_default());
    match client.rng.below(3) {
        0 => drop(client.call(Method::DELETE, &token, Value::Null).await?),
        1 => drop(client.call(Method::DELETE, &role, Value::Null).await?),
        _ => client.http.token = secret,
    }
    client.put(&format!("/v1/agent/check/fail/{id}?note=stopping"), Value::Null).await?;
    client.pause(10, 1_500).await;
    client.put(&format!("/v1/agent/service/deregister/{id}"), Value::Null).await?;
    client.http.token.clear();
    let cluster: Value = client.get("/v1/operator/cluster").await?;
    let found: Vec<Value> = client.get(&format!("/v1/catalog/service/{FORBIDDEN}?consistent")).await?;
    if cluster["EnforceAgentTokens"] == true && !found.is_empty() {
        client
            .shared
            .contradict("A4", format!("an agent has synced a service that its token does not allow: {}", found[0]));
    }
    Ok(())
}

/// Removes what interrupted deployments have left at an agent.
async fn clean_up(client: &mut WorkloadClient) -> Result<(), String> {
    client.get::<Value>("/v1/acl/token/self").await?;
    let services: BTreeMap<String, Value> = client.get("/v1/agent/services").await?;
    for id in services.keys().filter(|id| id.starts_with(SERVICE)) {
        client.put(&format!("/v1/agent/service/deregister/{id}"), Value::Null).await?;
    }
    Ok(())
}

/// Soon every node allows or refuses a request about itself with this token. A cache may first have to be refreshed.
async fn all_respond(calm: &CalmCluster, secret: &str, allowed: bool) -> Result<(), String> {
    // Unless the run shortens it, an agent caches a token for the default `acl.token_ttl` of 30 s.
    let cached = calm.shared.setup.timeouts.map_or(Duration::from_secs(31), |_| Duration::ZERO);
    for node in &calm.nodes {
        // With `async-cache`, only the first request at an agent begins its refresh.
        let retry = calm.retry(SOON + cached);
        let mut client = calm.client_of(*node);
        client.http.token = secret.into();
        loop {
            let reply = client.send(Method::GET, "/v1/agent/self", "", SOON).await;
            let status = if let Reply::Response { status, .. } = reply { Some(status) } else { None };
            let wanted = if allowed { 200 } else { 403 };
            let wrong = || format!("{node} answers a request with the token with {reply}, and not {wanted}");
            if !retry.again((status == Some(wanted)).then_some(()).ok_or_else(wrong)).await? {
                break;
            }
        }
    }
    Ok(())
}

/// DNS shows the servers while its token may read them, and no longer, also if the agent has a cache (A1).
async fn dns_follows_its_token(calm: &CalmCluster, node: SocketAddr) -> Result<(), String> {
    let mut client = calm.client_of(node);
    let (path, secret) = create(&mut client, json!({"ServiceIdentities": [{"ServiceName": SERVICE}]})).await?;
    client.put("/v1/agent/token/dns", json!({"Token": secret})).await?;
    for (shown, time) in [(true, CONNECTED), (false, SOON)] {
        if !shown {
            client.call(Method::DELETE, &path, Value::Null).await?;
        }
        let retry = calm.retry(time);
        loop {
            let ports = dns::ports(&calm.world, node, "consul", &mut client.rng).await;
            let found = display::ports(ports.as_ref());
            let right = ports.as_ref().filter(|ports| ports.is_empty() != shown);
            if !retry
                .again(right.ok_or(format!("A1: DNS at {node} gives {found}, and its token exists: {shown}")))
                .await?
            {
                break;
            }
        }
    }
    client.put("/v1/agent/token/dns", json!({"Token": ""})).await.map(drop)
}

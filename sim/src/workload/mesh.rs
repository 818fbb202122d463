//! The service mesh: a root that rotates, and the caches of certificates and decisions (M1 to M3).
//!
//! A node gives no certificate to an unknown token, also from its cache. In calm, a rotation and the change of an
//! intention reach the certificates and the cached decisions of every node. The model checks `intention check`.
//!
//! A certificate of the new root must have the cross-signed root in its chain.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use serde_json::{Value, json};

use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo};
use crate::rng::Rng;

const LEAF: &str = "/v1/agent/connect/ca/leaf/shop";
/// The time in which a change reaches every node in calm.
const SOON: Duration = Duration::from_secs(20);

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct MeshWorkload {
    clients: u32,
    certificates: AtomicU64,
}

#[async_trait]
impl Workload for MeshWorkload {
    fn draw(seed: u64) -> Self {
        MeshWorkload { clients: Rng::named(seed, "mesh").chance(300).into(), ..MeshWorkload::default() }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "change an intention, rotate the root, and ask for certificates";
        WorkloadInfo { name: "mesh", letter: "n", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which uses the service mesh".into()
    }

    async fn play(&self, mut client: WorkloadClient) {
        for round in 0.. {
            if !client.goes_on() {
                return;
            }
            client.switch_server();
            if round == 3 {
                let _ = client.call(Method::POST, "/v1/connect/ca/rotate", Value::Null).await;
            }
            reads_cache(&client, ["roots", "roots for an unknown token"]);
            self.certificates.fetch_add(client.get::<Value>(LEAF).await.is_ok().into(), Ordering::Relaxed);
            // With `allow`, an agent without a server gives every token all permissions.
            if client.shared.setup.access
                && client.get::<Value>(&format!("{LEAF}?token=unknown")).await.is_ok()
                && !client.shared.setup.has_down_policy("allow")
            {
                client
                    .shared
                    .contradict("M2", format!("{} gives a certificate to an unknown token", client.http.server()));
            }
            client.pause(300, 1_500).await;
        }
    }

    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        if self.clients == 0 {
            return Ok(());
        }
        for is_allowed in [true, false] {
            let (mut client, retry) = (calm.client(), calm.retry(SOON));
            let entry = json!({"Kind": "service-intentions", "Name": "vault", "Sources": [{"Name": "shop", "Action": action(is_allowed)}]});
            while retry.again(client.put("/v1/config", entry.clone()).await).await? {}
            while retry.again(client.call(Method::POST, "/v1/connect/ca/rotate", Value::Null).await).await? {}
            for node in &calm.nodes {
                let (mut client, retry) = (calm.client_of(*node), calm.retry(SOON));
                while retry
                    .again(follows(&mut client, is_allowed).await.map_err(|reason| format!("{reason} at {node}")))
                    .await?
                {}
            }
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("certificates", self.certificates.load(Ordering::Relaxed))]
    }
}

fn action(is_allowed: bool) -> &'static str {
    if is_allowed { "allow" } else { "deny" }
}

/// For certificates and decisions, a client agent asks its own cache, and so keeps these responses current.
fn reads_cache(client: &WorkloadClient, requests: [&str; 2]) {
    for request in requests {
        client.shared.reads_cache(&client.machine.name, client.http.server(), request);
    }
}

/// Whether a node has a certificate of the active root, and decides by the newest intention.
async fn follows(client: &mut WorkloadClient, is_allowed: bool) -> Result<(), String> {
    let roots: Value = client.get("/v1/connect/ca/roots?consistent").await?;
    let active = roots["Roots"].as_array().into_iter().flatten().find(|root| root["Active"] == true);
    let chain = active.and_then(|root| root["IntermediateCerts"].as_array()).filter(|chain| !chain.is_empty());
    let cross_signed: String = chain.ok_or("M3: no root is cross-signed")?.iter().filter_map(Value::as_str).collect();
    reads_cache(client, ["roots", "intentions"]);
    let leaf: Value = client.get(LEAF).await?;
    if !leaf["CertPEM"].as_str().is_some_and(|chain| chain.ends_with(&cross_signed)) {
        return Err("M3: the certificate is of an earlier root".into());
    }
    let asked = json!({"Target": "vault", "ClientCertURI": leaf["ServiceURI"]});
    match client.call(Method::POST, "/v1/agent/connect/authorize", asked).await? {
        decision if decision["Authorized"] == is_allowed => Ok(()),
        decision => Err(format!("M1: an intention to {} gives {decision}", action(is_allowed))),
    }
}

//! The gossip key changes under faults, by the steps that the manual has. No node may be shut out by that, which all other
//! workloads would notice. In calm the first key comes back, because new machines have it in their configuration.

use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use quorate_base::internal::probe;
use serde_json::{Value, json};

use super::{About, Calm, Client, Workload};
use crate::node::{KEY, Setup};
use crate::rng::Rng;

const PATH: &str = "/v1/operator/keyring";
const NEXT: &str = "YW5vdGhlciBnb29kIGtleQ==";
/// How soon in calm all members take a change.
const SOON: Duration = Duration::from_secs(40);

/// What the seed drew.
#[derive(Debug)]
pub struct Keyring {
    clients: u32,
}

#[async_trait]
impl Workload for Keyring {
    fn draw(seed: u64) -> Self {
        Keyring { clients: Rng::named(seed, "keyring").chance(700).into() }
    }

    fn about(&self) -> About {
        About { name: "keyring", letter: "y", what: "change the gossip key", verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which changes the gossip key".into()
    }

    fn fits(&self, setup: &Setup) -> bool {
        setup.encrypted && setup.gossip
    }

    async fn play(&self, mut client: Client) {
        for method in [Method::POST, Method::PUT] {
            loop {
                client.pause(500, 3_000).await;
                client.turn();
                if !client.goes_on() {
                    return;
                }
                if client.call(method.clone(), PATH, json!({"Key": NEXT})).await.is_ok() {
                    break;
                }
            }
        }
        probe!("the gossip key is changed under faults");
    }

    async fn audit(&self, calm: &Calm) -> Result<(), String> {
        let (mut client, retry) = (calm.client(), calm.retry(SOON));
        while retry.again(return_to_first(&mut client, calm.nodes.len()).await).await? {}
        Ok(())
    }
}

async fn return_to_first(client: &mut Client, nodes: usize) -> Result<(), String> {
    for (method, key) in [(Method::PUT, KEY), (Method::DELETE, NEXT)] {
        client.call(method, PATH, json!({"Key": key})).await?;
    }
    let rings: Value = client.get(&format!("{PATH}?local-only=true")).await?;
    let members = &rings[0]["NumNodes"];
    let all = members.as_u64() >= Some(nodes as u64) && rings[0]["Keys"] == json!({KEY: members});
    if all { Ok(()) } else { Err(format!("not all {nodes} nodes have only the first key: {rings}")) }
}

//! User events: a client fires them at any node. No node lists one twice, and in calm every node gets every event.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use serde_json::{Value, json};

use super::{About, Calm, Client, Workload, display};
use crate::node::Setup;
use crate::rng::Rng;

/// How soon in calm an event reaches all nodes. The members may have to find each other first.
const SOON: Duration = Duration::from_secs(40);
/// How long gossip spreads one event.
const SPREAD: Duration = Duration::from_secs(3);

/// What the seed drew.
#[derive(Debug)]
pub struct Events {
    clients: u32,
}

#[async_trait]
impl Workload for Events {
    fn draw(seed: u64) -> Self {
        Events { clients: Rng::named(seed, "events").chance(400).into() }
    }

    fn about(&self) -> About {
        About { name: "events", letter: "u", what: "fire user events, and list them", verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which fires user events".into()
    }

    fn fits(&self, setup: &Setup) -> bool {
        setup.gossip
    }

    async fn play(&self, mut client: Client) {
        while client.goes_on() {
            let filter = *client.rng.pick(&["", "", "?node=n[12]", "?service=web0&tag=1"]);
            // An event without an answer is as good as any.
            let _ = client.put(&format!("/v1/event/fire/deploy{filter}"), json!(1)).await;
            client.turn();
            let _ = list(&mut client).await;
            client.pause(100, 2_000).await;
        }
    }

    async fn audit(&self, calm: &Calm) -> Result<(), String> {
        let retry = calm.retry(SOON);
        while retry.again(spreads(calm).await).await? {}
        Ok(())
    }
}

async fn spreads(calm: &Calm) -> Result<(), String> {
    let fired = calm.client().put("/v1/event/fire/last", Value::Null).await?;
    calm.world.sleep(SPREAD).await;
    for node in &calm.nodes {
        if !list(&mut calm.client_of(*node)).await?.contains(&fired["ID"].to_string()) {
            return Err(format!("an event does not reach {node}"));
        }
    }
    Ok(())
}

/// The ids of the events that a node has.
async fn list(client: &mut Client) -> Result<BTreeSet<String>, String> {
    let events: Vec<Value> = client.get("/v1/event/list").await?;
    let ids: BTreeSet<String> = events.iter().map(|event| event["ID"].to_string()).collect();
    if ids.len() < events.len() {
        client.shared.contradict(
            "events",
            format!("{} lists an event twice: {}", client.http.server(), display::listed(&events)),
        );
    }
    Ok(ids)
}

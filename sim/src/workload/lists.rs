//! Lists: each client changes the keys under its own prefix, and reads them back in pages, each page from another node.
//!
//! The pages must have exactly the client's keys. A blocking query waits for the prefix during each change. It must end
//! soon after the change, unless a fault can have delayed it. So wake-ups are judged in the storm, too. After a request
//! with an unknown outcome, the client begins again with a new prefix.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use serde_json::{Value, json};

use super::http::{Http, Reply};
use super::{About, Client, Workload};
use crate::rng::Rng;
use crate::trace;

/// How long one request may take.
const PATIENCE: Duration = Duration::from_secs(4);
/// How soon a blocking query must end when its node has the change.
const SOON: Duration = Duration::from_secs(3);
/// The most keys under a prefix.
const KEYS: u64 = 12;

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct Lists {
    clients: u32,
    pages: AtomicU64,
    wake_ups: AtomicU64,
}

#[async_trait]
impl Workload for Lists {
    fn draw(seed: u64) -> Self {
        Lists { clients: Rng::named(seed, "lists").below(2) as u32, ..Lists::default() }
    }

    fn about(&self) -> About {
        let what = "change keys under a prefix, wait for the change, and read the keys in pages";
        About { name: "lists", letter: "d", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "each lists its keys in pages".into()
    }

    async fn play(&self, mut client: Client) {
        while client.goes_on() {
            let began = trace::now();
            let prefix = format!("dir/{}-{}/", client.player, began.as_micros());
            if let Some(sentence) = self.use_prefix(&mut client, &prefix).await {
                client.shared.contradict_since(began, "R1", sentence);
            }
            client.turn();
        }
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let [pages, wake_ups] = [&self.pages, &self.wake_ups].map(|count| count.load(Ordering::Relaxed));
        vec![("pages of lists", pages), ("wake-ups checked between faults", wake_ups)]
    }
}

impl Lists {
    /// Goes on until a request fails. Returns what is wrong, if anything is.
    async fn use_prefix(&self, client: &mut Client, prefix: &str) -> Option<String> {
        let mut keys = BTreeSet::new();
        while client.goes_on() {
            client.pause(100, 800).await;
            let (began, node) = (trace::now(), *client.rng.pick(&client.nodes));
            client.http.turn_to(node);
            let (_, index) = page(client, prefix, "").await?;
            let (mut line, world) = (Http::new(&client.world, node), client.world.clone());
            let path = format!("/v1/kv/{prefix}?keys&index={index}&wait=60s");
            let waiting = world.spawn(async move { line.send(Method::GET, &path, None, "", SOON * 2).await });
            change(client, prefix, &mut keys).await?;
            // After this read the node has the change.
            page(client, prefix, "").await?;
            let woke = world.timeout(SOON, waiting).await.is_some();
            if client.shared.is_undisturbed_since(began) {
                self.wake_ups.fetch_add(1, Ordering::Relaxed);
                if !woke {
                    return Some(format!("a query at {node} still waits for {prefix}, {SOON:?} after a change"));
                }
            }
            let listed = self.pages(client, prefix).await?;
            if !listed.iter().eq(&keys) {
                return Some(format!("the pages have {listed:?}, but the keys are {keys:?}"));
            }
        }
        None
    }

    /// The keys of all pages.
    async fn pages(&self, client: &mut Client, prefix: &str) -> Option<Vec<String>> {
        let mut listed: Vec<String> = Vec::new();
        loop {
            client.turn();
            let limit = client.rng.between(2, KEYS) as usize;
            let after = listed.last().map(|last| format!("&start_after={last}")).unwrap_or_default();
            let (keys, _) = page(client, prefix, &format!("&limit={limit}{after}")).await?;
            self.pages.fetch_add(1, Ordering::Relaxed);
            let full = keys.len() == limit;
            listed.extend(keys);
            if !full || listed.len() > KEYS as usize {
                return Some(listed);
            }
        }
    }
}

/// Creates and deletes some keys in one transaction.
async fn change(client: &mut Client, prefix: &str, keys: &mut BTreeSet<String>) -> Option<()> {
    let chosen: BTreeSet<String> = (0..5).map(|_| format!("{prefix}{}", client.rng.below(KEYS))).collect();
    let operation = |key| json!({"KV": {"Verb": if keys.contains(key) { "delete" } else { "set" }, "Key": key}});
    let body: Value = chosen.iter().map(operation).collect();
    *keys = &*keys ^ &chosen;
    let reply = client.send(Method::PUT, "/v1/txn", body.to_string(), PATIENCE).await;
    matches!(reply, Reply::Answer { status: 200, .. }).then_some(())
}

/// The keys of one answer, and its index.
async fn page(client: &mut Client, prefix: &str, parameters: &str) -> Option<(Vec<String>, u64)> {
    match client.send(Method::GET, &format!("/v1/kv/{prefix}?keys{parameters}"), "", PATIENCE).await {
        Reply::Answer { status: 200 | 404, body, index, .. } => {
            Some((serde_json::from_slice(&body).unwrap_or_default(), index))
        }
        _ => None,
    }
}

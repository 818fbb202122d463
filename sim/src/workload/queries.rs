//! Prepared queries: each client creates, renames and deletes its own queries, and asks any node for them by name.
//!
//! A name belongs to one query at a time, and is free when that query gives it up. Servers derive their index of names
//! from the rows, so no digest covers it. After a request with an unknown outcome, the client begins again with new names.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;
use serde_json::{Value, json};

use super::http::Reply;
use super::{About, Client, Workload};
use crate::rng::Rng;
use crate::trace;

/// How long one request may take.
const PATIENCE: Duration = Duration::from_secs(4);

/// What the seed drew, and what came of it.
#[derive(Debug)]
pub struct Queries {
    clients: u32,
    changes: AtomicU64,
}

#[async_trait]
impl Workload for Queries {
    fn draw(seed: u64) -> Self {
        Queries { clients: Rng::named(seed, "queries").below(2) as u32, changes: AtomicU64::default() }
    }

    fn about(&self) -> About {
        let what = "create, rename and delete prepared queries, and ask for them by name";
        About { name: "queries", letter: "q", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "which renames prepared queries".into()
    }

    async fn play(&self, mut client: Client) {
        while client.goes_on() {
            let began = trace::now();
            let names = ["a", "b"].map(|name| format!("{}-{}-{name}", client.player, began.as_micros()));
            if let Some(sentence) = self.use_names(&mut client, &names).await {
                client.shared.contradict_since(began, "R1", sentence);
            }
            client.turn();
        }
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("changes of prepared queries", self.changes.load(Ordering::Relaxed))]
    }
}

impl Queries {
    /// Goes on until a request fails. Returns what is wrong, if anything is.
    async fn use_names(&self, client: &mut Client, names: &[String; 2]) -> Option<String> {
        // The id of the query, and its name.
        let mut query: Option<(String, &String)> = None;
        while client.goes_on() {
            client.pause(100, 600).await;
            let name = client.rng.pick(names);
            let (method, path) = match &query {
                None => (Method::POST, "/v1/query".into()),
                Some((id, _)) => (client.rng.pick(&[Method::PUT, Method::DELETE]).clone(), format!("/v1/query/{id}")),
            };
            let body = json!({"Name": name, "Service": {"Service": "web"}}).to_string();
            let body = if method == Method::DELETE { String::new() } else { body };
            let Reply::Answer { status, body, .. } = client.send(method.clone(), &path, body, PATIENCE).await else {
                return None;
            };
            if status != 200 {
                let text = String::from_utf8_lossy(&body);
                return text.contains("belongs to the query").then(|| format!("{name} is free, but: {text}"));
            }
            query = match method {
                Method::POST => Some((serde_json::from_slice::<Value>(&body).ok()?["ID"].as_str()?.into(), name)),
                Method::PUT => query.map(|(id, _)| (id, name)),
                _ => None,
            };
            self.changes.fetch_add(1, Ordering::Relaxed);
            client.turn();
            let asked = client.rng.pick(names);
            let reply = client.send(Method::GET, &format!("/v1/query/{asked}/execute"), "", PATIENCE).await;
            if let Reply::Answer { status: status @ (200 | 404), .. } = reply
                && (status == 200) != query.as_ref().is_some_and(|(_, name)| *name == asked)
            {
                return Some(format!("{asked} is answered with {status}, but the query is {query:?}"));
            }
        }
        None
    }
}

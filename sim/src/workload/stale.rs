//! Stale reads: any server answers from its own state, and says how old that state can be (R1).
//!
//! The first client writes rising numbers to one key. The others read the key with `stale`, or with `max_stale`, which limits
//! the age. An answer must show every write that was acknowledged before that age began.

use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use hyper::Method;

use super::http::Reply;
use super::{About, Client, Workload};
use crate::event;
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

/// How long one request may take.
const PATIENCE: Duration = Duration::from_secs(4);
/// The key.
const PATH: &str = "/v1/kv/old";
/// The age is in whole milliseconds, rounded down.
const ROUNDING: Duration = Duration::from_millis(1);

/// What the seed drew, and what was written.
#[derive(Debug)]
pub struct Stale {
    /// Clients. The first one writes.
    pub clients: u32,
    /// Each number that was acknowledged, after the times of its request and of its answer.
    written: Mutex<Vec<(Duration, Duration, u64)>>,
}

#[async_trait]
impl Workload for Stale {
    fn draw(seed: u64) -> Self {
        Stale { clients: Rng::named(seed, "stale").between(2, 3) as u32, written: Mutex::default() }
    }

    fn about(&self) -> About {
        let what = "read with stale and max_stale, and compare what they see with the age that the server names";
        About { name: "stale", letter: "o", what, verdict: "", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        "one writes, and the others read with stale and max_stale".into()
    }

    async fn play(&self, mut client: Client) {
        client.turn();
        let mut number = 0;
        while client.goes_on() {
            if client.player.nth == 1 {
                number += 1;
                self.write(&mut client, number).await;
            } else {
                self.read(&mut client).await;
            }
            client.pause(5, 150).await;
        }
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("writes for stale readers", hold(&self.written).len() as u64)]
    }
}

impl Stale {
    async fn write(&self, client: &mut Client, number: u64) {
        let sent = trace::now();
        match client.send(Method::PUT, PATH, number.to_string(), PATIENCE).await {
            Reply::Answer { status: 200, .. } => hold(&self.written).push((sent, trace::now(), number)),
            _ => client.turn(),
        }
    }

    async fn read(&self, client: &mut Client) {
        let most = client.rng.chance(500).then(|| Duration::from_millis(client.rng.between(1, 2_000)));
        let mode = most.map_or("stale".into(), |most| format!("max_stale={}ms", most.as_millis()));
        let sent = trace::now();
        let reply = client.send(Method::GET, &format!("{PATH}?raw&{mode}"), "", PATIENCE).await;
        // A client changes servers often, because some are cut off and others are not.
        client.turn();
        let Reply::Answer { status: 200 | 404, body, contact, .. } = reply else { return };
        let seen: u64 = std::str::from_utf8(&body).ok().and_then(|text| text.parse().ok()).unwrap_or(0);
        // The server's clock may run slow.
        let age = most.map_or(contact, |most| most.min(contact)).mul_f64(1.01) + ROUNDING;
        let since = sent.saturating_sub(age);
        event!("stale", "{seen} by {mode}, {contact:?} old");
        let written = hold(&self.written);
        // A write without an answer can be applied at any later time, also after higher numbers.
        if seen > 0 && !written.iter().any(|(_, _, number)| *number == seen) {
            return;
        }
        let last = written.iter().rfind(|(_, at, _)| *at < since).copied();
        if let Some((begun, at, number)) = last.filter(|(_, _, number)| *number > seen) {
            let player = client.player;
            let sentence = format!(
                "{player} read {seen} with {mode} at {sent:?}, {contact:?} old, although {number} was written at {at:?}"
            );
            // A restore can undo a write before its answer arrives.
            client.shared.contradict_since(begun, "R1", sentence);
        }
    }
}

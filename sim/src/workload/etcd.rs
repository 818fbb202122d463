//! Clients of etcd's API, through its JSON gateway: writers, watchers, and a holder of leases (E2 to E4).
//!
//! Every revision but that of a restore has an event for a watch of all keys. What any client learns about a revision
//! goes into one [`RevisionLedger`], which refuses a second opinion. The model checks reads and transactions (E1).
//!
//! - A revision never refers to two different states, even after a restore (E1).
//! - A watch gets every revision exactly once, complete, and before the progress notification that covers it. A watch
//!   that requires a leader ends when its server loses the leader (E2, E3).
//! - A lease lives for at least its TTL after the last acknowledged renewal. In calm, all leases end, and their keys
//!   are deleted (E4).

pub mod imports;
mod ledger;
pub mod locks;
mod stream;
pub mod users;
mod watcher;

use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use quorate::state::State;
use quorate_base::probe;
use serde_json::{Value, json};

use self::ledger::{Event, RevisionLedger};
use super::{CalmCluster, Workload, WorkloadClient, WorkloadInfo};
use crate::node::{ETCD, NodeSetup};
use crate::rng::Rng;
use crate::trace;
use crate::world::hold;

const KEYS: [&str; 4] = ["a", "b", "c", "rare"];
/// The key that has a lease.
const LEASED: &str = "leased";
/// A zero byte in base64. As key and end of a range, it means all keys.
const ALL: &str = "AA==";
/// The time in which all leases have ended in calm.
const SOON: Duration = Duration::from_secs(20);

/// Two watch, one holds leases, and two write.
pub const CLIENTS: u32 = 5;

/// What the seed drew, and what came of it.
#[derive(Debug, Default)]
pub struct EtcdWorkload {
    /// None, or one for each role.
    pub clients: u32,
    /// Whether watches speak HTTP/2 as gRPC does, and not HTTP/1.1 as Patroni does.
    is_http2: bool,
    ledger: Mutex<RevisionLedger>,
    events: AtomicU64,
}

#[async_trait]
impl Workload for EtcdWorkload {
    fn draw(seed: u64) -> Self {
        let clients = if Rng::named(seed, "etcd").chance(400) { CLIENTS } else { 0 };
        EtcdWorkload { clients, is_http2: Rng::named(seed, "etcd-watch").chance(500), ..EtcdWorkload::default() }
    }

    fn about(&self) -> WorkloadInfo {
        let what = "write transactions, compact and hold leases through etcd's JSON gateway. Their watches use \
                    HTTP/1.1 or HTTP/2, and resume at any server";
        WorkloadInfo { name: "etcd", letter: "et", what, verdict: "etcd's watches missed no revision", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.clients
    }

    fn drawn(&self) -> String {
        format!("two write, two watch over HTTP/{}, and one holds leases", if self.is_http2 { "2" } else { "1.1" })
    }

    fn configure(&self, setup: &mut NodeSetup) {
        setup.etcd = true;
    }

    async fn play(&self, client: WorkloadClient) {
        let mut client = of_servers(client);
        match client.player.number % CLIENTS {
            0 => watcher::follow(self, client, None).await,
            1 => watcher::follow(self, client, Some("rare")).await,
            2 => {
                while client.goes_on() {
                    if hold_lease(&mut client).await.is_err() {
                        client.switch_server();
                        client.pause(100, 500).await;
                    }
                }
            }
            _ => self.work(client).await,
        }
    }

    /// A watch at every server gets a new revision, and all leases end.
    async fn audit(&self, calm: &CalmCluster) -> Result<(), String> {
        let (mut client, retry) = (of_servers(calm.client()), calm.retry(SOON));
        while retry.again(leases_are_over(&mut client).await).await? {}
        for server in client.nodes.clone() {
            client.http.switch_to(server);
            let retry = calm.retry(SOON);
            while retry.again(watcher::sees_a_write(&mut client, self.is_http2).await).await? {}
        }
        Ok(())
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("etcd events", self.events.load(Ordering::Relaxed))]
    }
}

impl EtcdWorkload {
    async fn work(&self, mut client: WorkloadClient) {
        for round in 0.. {
            if !client.goes_on() {
                return;
            }
            // Mostly write, and sometimes compact at or just below the newest known revision.
            let done = if client.rng.chance(860) {
                self.write(&mut client, round).await
            } else {
                let revision = hold(&self.ledger).newest().saturating_sub(client.rng.below(3));
                call(&mut client, "kv/compaction", json!({"revision": revision})).await.map(drop)
            };
            if done.is_err() || client.rng.chance(200) {
                client.switch_server();
            }
            client.pause(20, 400).await;
        }
    }

    /// Puts and deletes some keys in one transaction.
    async fn write(&self, client: &mut WorkloadClient, round: u32) -> Result<(), String> {
        let (value, mut events) = (format!("{}-{round}", client.player), Vec::new());
        for key in KEYS {
            if client.rng.chance(if key == "rare" { 40 } else { 600 }) {
                events.push((key.to_owned(), client.rng.chance(650).then(|| value.clone())));
            }
        }
        let operation = |(key, value): &Event| match value {
            Some(value) => json!({"request_put": {"key": encode(key), "value": encode(value)}}),
            None => json!({"request_delete_range": {"key": encode(key)}}),
        };
        let response = call(client, "kv/txn", json!({"success": Vec::from_iter(events.iter().map(operation))})).await?;
        // The deletion of a missing key has no event, and a transaction without events takes no revision.
        let mut responses = list(&response["responses"]);
        events.retain(|(_, value)| {
            let deleted = responses.next().is_some_and(|done| number(&done["response_delete_range"]["deleted"]) > 0);
            value.is_some() || deleted
        });
        if !events.is_empty() {
            report(client, "E2", hold(&self.ledger).note(revision(&response), events));
        }
        Ok(())
    }
}

/// Renews a lease a few times, and then looks at its key until it is gone.
async fn hold_lease(client: &mut WorkloadClient) -> Result<(), String> {
    let (ttl, began) = (client.rng.between(2, 4), trace::now());
    let id = call(client, "lease/grant", json!({"TTL": ttl})).await?["ID"].clone();
    // A server's clock can be 1 % fast.
    let (life, name) = (Duration::from_secs(ttl).mul_f64(0.98), format!("{LEASED}/{}", number(&id)));
    let (key, lacks_key) = (encode(&name), |backup: &State| backup.etcd().get(&name.as_str().into()).is_none());
    call(client, "kv/put", json!({"key": key, "value": key, "lease": id})).await?;
    let (mut renewed, mut renewals) = (began, client.rng.below(6));
    while client.shared.storms() {
        client.pause(200, 1_200).await;
        let sent = trace::now();
        let is_renewal = renewals > 0;
        // Renew while renewals are left, and then only read the key. Both yield whether the lease lives, and when its
        // last acknowledged renewal was sent.
        let is_alive = match renewals.checked_sub(1) {
            Some(left) => {
                renewals = left;
                call(client, "lease/keepalive", json!({"ID": id})).await.and_then(
                    |response| match &response["result"] {
                        Value::Null => Err(response.to_string()),
                        result => Ok((number(&result["TTL"]) > 0, sent)),
                    },
                )
            }
            None => {
                call(client, "kv/range", json!({"key": key})).await.map(|found| (number(&found["count"]) > 0, renewed))
            }
        };
        match is_alive {
            Ok((true, since)) => renewed = since,
            // A restore can condemn the lease. Its key must still live for the whole TTL.
            Ok((false, _)) if is_renewal && client.shared.restored_since(began) => renewals = 0,
            Ok((false, _)) if trace::now() < renewed + life && !client.shared.restore_explains(began, lacks_key) => {
                let sentence = format!("lease {id} with a TTL of {ttl} s is gone, and was renewed at {renewed:?}");
                client.shared.contradict("E4", sentence);
                break;
            }
            Ok((false, _)) => {
                probe!("an etcd lease runs out");
                break;
            }
            Err(_) => client.switch_server(),
        }
    }
    Ok(())
}

async fn leases_are_over(client: &mut WorkloadClient) -> Result<(), String> {
    let leases = call(client, "lease/leases", json!({})).await?;
    // `0` is the character after `/`, so this range is the whole prefix.
    let range = json!({"key": encode(&format!("{LEASED}/")), "range_end": encode(&format!("{LEASED}0"))});
    match (list(&leases["leases"]).count(), number(&call(client, "kv/range", range).await?["count"])) {
        (0, 0) => Ok(()),
        (leases, keys) => Err(format!("E4: {leases} leases of etcd and {keys} of their keys outlive their TTL")),
    }
}

/// Points the client at etcd's port on the servers.
fn of_servers(mut client: WorkloadClient) -> WorkloadClient {
    let servers = client.nodes.iter().filter(|node| !client.shared.is_agent(**node));
    client.nodes = servers.map(|server| SocketAddr::new(server.ip(), ETCD)).collect();
    client.switch_server();
    client
}

async fn call(client: &mut WorkloadClient, path: &str, request: Value) -> Result<Value, String> {
    client.call(Method::POST, &format!("/v3/{path}"), request).await
}

fn report(client: &WorkloadClient, guarantee: &'static str, verdict: Result<(), String>) {
    if let Err(sentence) = verdict {
        client.shared.contradict(guarantee, format!("{} at {}: {sentence}", client.player, client.http.server()));
    }
}

fn encode(text: &str) -> String {
    STANDARD.encode(text)
}

fn decode(field: &Value) -> String {
    String::from_utf8_lossy(&STANDARD.decode(field.as_str().unwrap_or_default()).unwrap_or_default()).into()
}

/// The gateway writes numbers as texts, and leaves out 0.
fn number(field: &Value) -> u64 {
    field.as_str().and_then(|text| text.parse().ok()).unwrap_or(0)
}

fn revision(response: &Value) -> u64 {
    number(&response["header"]["revision"])
}

fn list(field: &Value) -> impl Iterator<Item = &Value> {
    field.as_array().into_iter().flatten()
}

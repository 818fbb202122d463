//! A person who takes locks away from their holders, as operators and other teams do: by mistake, or to clean up.
//!
//! The locks and the semaphores each have such a client, and their checkers excuse nothing that it does (L1). So it leaves
//! out the two things that may give a lock two holders: a release in the holder's name, and anything at all while the
//! cluster has a version that does not revoke holds.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use quorate::api::cluster::ClusterStatus;
use quorate_base::probe;
use serde_json::{Value, json};

use super::WorkloadClient;
use crate::event;
use crate::trace;

/// The first cluster version that revokes holds.
const REVOKES_HOLDS: u8 = 13;

/// What a person does to a folder, or to one of its keys.
#[derive(Debug, Clone, Copy)]
enum Action {
    DestroySession,
    DestroySessionInTransaction,
    Delete,
    DeleteUnchanged,
    DeleteInTransaction,
    DeleteTree,
    Expire,
    /// Puts back an earlier value with a plain write, such as a list with other holders.
    Overwrite,
    /// Writes the same value without its flags, as `kv put` does.
    DropFlags,
    RollBack,
    Prune,
}

const ACTIONS: [Action; 13] = [
    Action::DestroySession,
    Action::DestroySession,
    Action::DestroySessionInTransaction,
    Action::Delete,
    Action::DeleteUnchanged,
    Action::DeleteInTransaction,
    Action::DeleteTree,
    Action::Expire,
    Action::Overwrite,
    Action::Overwrite,
    Action::DropFlags,
    Action::RollBack,
    Action::Prune,
];

/// Meddles with the locks in a folder for as long as the storm lasts. All their sessions must have exact leases.
pub async fn play(mut client: WorkloadClient, folder: &str) {
    let mut earlier = Vec::new();
    // When it has last seen a version that revokes holds. Only a start from a backup can lower that.
    let mut seen = None;
    while client.goes_on() {
        client.pause(100, 1_200).await;
        if seen.is_none_or(|seen| client.shared.restored_since(seen)) {
            let requested_at = trace::now();
            seen = revokes_holds(&mut client).await.then_some(requested_at);
        }
        let keys = if seen.is_some() { read_locks(&mut client, folder).await } else { Vec::new() };
        if keys.is_empty() {
            client.switch_server();
            continue;
        }
        if !client.shared.storms() {
            return;
        }
        let (action, key) = (*client.rng.pick(&ACTIONS), client.rng.pick(&keys).clone());
        event!("meddles", "{action:?} {}", key["Key"]);
        let (method, path, body) = Folder { prefix: folder, keys: &keys, earlier: &earlier }.request(action, &key);
        if client.call(method, &path, body).await.is_ok() {
            probe!(key["Session"].is_string(), "a person meddles with a lock that is held");
        }
        if earlier.is_empty() || client.rng.chance(300) {
            earlier = keys;
        }
    }
}

/// Whether the cluster keeps the lock of an exact session from others until its lease ends.
async fn revokes_holds(client: &mut WorkloadClient) -> bool {
    client.get::<ClusterStatus>("/v1/operator/cluster").await.is_ok_and(|status| status.version >= REVOKES_HOLDS)
}

/// The locks of a folder. There are none if the server does not respond.
async fn read_locks(client: &mut WorkloadClient, folder: &str) -> Vec<Value> {
    let mut keys: Vec<Value> = client.get(&format!("/v1/kv/{folder}?recurse")).await.unwrap_or_default();
    // A lock that was just granted has no flags yet. Written again like that, it would be data that no client locks.
    keys.retain(|row| row["Flags"] != 0 || !value(row).is_null());
    keys
}

/// A folder as a person has seen it, just now and some time ago.
struct Folder<'a> {
    prefix: &'a str,
    keys: &'a [Value],
    earlier: &'a [Value],
}

impl Folder<'_> {
    fn request(&self, action: Action, row: &Value) -> (Method, String, Value) {
        let key = format!("/v1/kv/{}", row["Key"].as_str().unwrap_or_default());
        let txn = |operation: Value| (Method::PUT, "/v1/txn".into(), json!([operation]));
        match (action, row["Session"].as_str()) {
            (Action::DestroySession, Some(id)) => (Method::PUT, format!("/v1/session/destroy/{id}"), Value::Null),
            (Action::DestroySessionInTransaction, Some(id)) => {
                txn(json!({"Session": {"Verb": "delete", "Session": {"ID": id}}}))
            }
            (Action::Delete | Action::DestroySession, _) => (Method::DELETE, key, Value::Null),
            (Action::DeleteUnchanged, _) => (Method::DELETE, format!("{key}?cas={}", row["ModifyIndex"]), Value::Null),
            (Action::DeleteInTransaction, _) => txn(json!({"KV": {"Verb": "delete", "Key": row["Key"]}})),
            (Action::DestroySessionInTransaction, None) => {
                txn(json!({"KV": {"Verb": "delete-tree", "Key": self.prefix}}))
            }
            (Action::DeleteTree, _) => (Method::DELETE, format!("/v1/kv/{}?recurse", self.prefix), Value::Null),
            (Action::Expire, _) => (Method::PUT, format!("{key}?flags={}&expire=300ms", row["Flags"]), value(row)),
            (Action::Overwrite, _) => {
                let old = self.earlier.iter().find(|old| old["Key"] == row["Key"]).unwrap_or(row);
                (Method::PUT, format!("{key}?flags={}", old["Flags"]), value(old))
            }
            (Action::DropFlags, _) => (Method::PUT, format!("{key}?cas={}", row["ModifyIndex"]), value(row)),
            (Action::RollBack, _) => self.push(self.earlier),
            (Action::Prune, _) => self.push(&[]),
        }
    }

    /// Requests a folder that has exactly these keys, as `kv rollback` and `kv push -prune` do.
    fn push(&self, wanted: &[Value]) -> (Method, String, Value) {
        let set = wanted.iter().map(|row| json!({"Key": row["Key"], "Value": row["Value"], "Flags": row["Flags"]}));
        let others = self.keys.iter().map(|row| &row["Key"]).filter(|key| wanted.iter().all(|row| row["Key"] != **key));
        let body = json!({"Set": Value::from_iter(set), "Delete": Value::from_iter(others.cloned())});
        (Method::PUT, format!("/v1/folder/content/{}", self.prefix), body)
    }
}

/// The value of a key, which is JSON or empty.
fn value(row: &Value) -> Value {
    let bytes = STANDARD.decode(row["Value"].as_str().unwrap_or_default()).unwrap_or_default();
    serde_json::from_slice(&bytes).unwrap_or_default()
}

//! The client that reads what campaigns publish, and checks these rules (G7):
//!
//! - A key never has the value of a candidate that nobody knows, so such a candidate has never got the lock.
//! - In the revision of a grant, the key has the value of its holder.
//! - The tag `leader` selects the holder's instance unless that has a critical check, and never another one.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use quorate::api::catalog::ServiceEntry;
use quorate_base::probe;
use serde_json::Value;

use super::{CampaignsWorkload, SERVICE, SERVICE_LOCK};
use crate::trace;
use crate::workload::{WorkloadClient, display};
use crate::world::hold;

/// The key of a lock, as a linearizable read has shown it.
#[derive(PartialEq, Eq)]
pub(super) struct LockKey {
    revision: u64,
    is_held: bool,
    value: String,
}

/// Reads for as long as the storm lasts.
pub(super) async fn play(mut client: WorkloadClient, of: &CampaignsWorkload) {
    while client.shared.storms() {
        client.pause(50, 400).await;
        let lock = of.pick_lock(&mut client.rng);
        let has_response = match lock.as_str() {
            SERVICE_LOCK => look_up_leader(&mut client, of).await.is_some(),
            lock if of.has_values(lock) => read_key(&mut client, of, lock).await.is_some(),
            _ => continue,
        };
        if !has_response || client.rng.chance(100) {
            client.switch_server();
        }
    }
}

/// Reads the key of a lock in which campaigns publish, and checks its value. `None` if it is missing or cannot be read.
pub(super) async fn read_key(client: &mut WorkloadClient, of: &CampaignsWorkload, lock: &str) -> Option<LockKey> {
    let [row]: [Value; 1] = client.get(&format!("/v1/kv/{lock}?consistent")).await.ok()?;
    let value = String::from_utf8(STANDARD.decode(row["Value"].as_str().unwrap_or_default()).ok()?).ok()?;
    let revision = row["ModifyIndex"].as_u64()?;
    if !value.is_empty() && !hold(&of.ledger).entered.contains(&value) {
        let sentence = format!("a candidate that no client knows has got {lock}, and has published {value:?}");
        client.shared.contradict("G7", sentence);
    }
    of.note_value(&client.shared, lock, revision, &value);
    Some(LockKey { revision, is_held: row["Session"].is_string(), value })
}

/// Requests the service's leader between two reads of its lock and of all its instances. If those show no change, they
/// say what the tag must select.
async fn look_up_leader(client: &mut WorkloadClient, of: &CampaignsWorkload) -> Option<()> {
    // `discovery_max_stale` may be set.
    let (began, path) = (trace::now(), format!("/v1/health/service/{SERVICE}?consistent"));
    let key = read_key(client, of, SERVICE_LOCK).await?;
    let instances: Value = client.get(&path).await.ok()?;
    let selected: Vec<ServiceEntry> = client.get(&format!("{path}&tag=leader")).await.ok()?;
    let are_instances_same = client.get::<Value>(&path).await.ok()? == instances;
    if read_key(client, of, SERVICE_LOCK).await? != key || client.shared.restored_since(began) {
        return Some(());
    }
    hold(&of.ledger).lookups += 1;

    let holder = key.value.split('/').next().filter(|_| key.is_held);
    let may_be_selected = |entry: &ServiceEntry| {
        holder == Some(entry.service.id.as_str()) && entry.checks.iter().all(|check| check.status != "critical")
    };
    let instances: Vec<ServiceEntry> = serde_json::from_value(instances).ok()?;
    let is_leader_healthy = instances.iter().any(may_be_selected);
    probe!(key.is_held && !is_leader_healthy, "a client looks for a leader that is unhealthy");
    let is_missing = are_instances_same && is_leader_healthy && selected.is_empty();
    if is_missing || !selected.iter().all(may_be_selected) {
        let selected = display::listed(selected.iter().map(|entry| &entry.service.id));
        let (holder, health) = (display::listed(holder), if is_leader_healthy { "healthy" } else { "not healthy" });
        let sentence = format!("the tag leader selects {selected}, and the holder's instance is {holder}, {health}");
        client.shared.contradict("G7", sentence);
    }
    Some(())
}

//! At the end of half of the runs, somebody changes what the catalog has of each node. The agents and the leader must repair
//! it (S4, N1).

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::{Value, json};

use super::rest;
use crate::workload::Calm;

const ID: &str = "tampered";
/// Agents remove the rows of others once a minute, and their query for changes takes up to a minute.
const REMOVED: Duration = Duration::from_secs(150);

pub async fn run(calm: &Calm, services: &BTreeSet<String>) -> Result<(), String> {
    let (mut client, mut expected) = (calm.client(), Vec::new());
    if client.rng.chance(500) {
        return Ok(());
    }
    let kinds = if client.rng.chance(250) { 10 } else { 8 };
    for node in calm.shared.hosts.iter().filter(|node| node.enlisted()) {
        let (name, mut agent, overrides) =
            (&node.machine.name, calm.client_of(node.http_addr()), client.rng.chance(400));
        let check = json!({"CheckID": ID, "TTL": "1h", "Status": "passing"});
        let own = json!({"Name": ID, "Port": 1, "Tags": ["own"], "EnableTagOverride": overrides, "Check": check});
        agent.put("/v1/agent/service/register", own).await?;
        let row = client.get::<Value>(&format!("/v1/catalog/node/{name}?consistent")).await?["Node"].take();
        let service = |port| json!({"Service": ID, "Port": port, "Tags": ["other"], "EnableTagOverride": overrides});
        let check = |id| json!({"CheckID": id, "Name": id, "Status": "critical"});
        let kind = client.rng.below(kinds);
        let (verb, field, value) = match kind {
            0 | 1 => ("register", "Service", service(kind + 1)),
            2 => ("register", "Check", check(ID)),
            3 => ("register", "Check", check("serfHealth")),
            4 => ("register", *client.rng.pick(&["Address", "TaggedAddresses"]), Value::Null),
            5 if node.is_server() => ("register", "Service", json!({"Service": "consul", "Port": 1})),
            5 | 6 => ("deregister", *client.rng.pick(&["ServiceID", "CheckID"]), ID.into()),
            7 => ("deregister", "Node", json!(name)),
            8 => ("register", "Service", json!({"Service": "foreign"})),
            _ => ("register", "Check", check("foreign")),
        };
        let address = if field == "Address" { json!("10.9.9.8") } else { row["Address"].clone() };
        let mut body = json!({"Node": name, "ID": row["ID"], "SkipNodeUpdate": kind != 4, field: value});
        body["Address"] = address;
        let body = if verb == "register" { body } else { json!({"Node": name, field: value}) };
        client.put(&format!("/v1/catalog/{verb}"), body).await?;
        let tag = if overrides && kind < 2 { "other" } else { "own" };
        expected.push(
            json!({"Node": name, "TaggedAddresses": row["TaggedAddresses"], "ServiceTags": [tag], "ServicePort": 1}),
        );
    }
    let (retry, path) = (calm.retry(REMOVED), format!("/v1/catalog/service/{ID}?consistent"));
    let is_repaired = |rows: Vec<Value>| {
        let has = |own: &&Value| {
            rows.iter().any(|row| own.as_object().into_iter().flatten().all(|(it, value)| row[it] == *value))
        };
        expected
            .iter()
            .find(|own| !has(own))
            .map_or(Ok(()), |own| Err(format!("S4: the catalog does not get {own} back")))
    };
    while retry.again(client.get(&path).await.and_then(is_repaired)).await? {}
    rest::audit_within(calm, services, REMOVED).await
}

//! At the end of some runs, somebody changes what the catalog has of each node. The agents and the leader must repair
//! it (S4, N1). The change is one drawn field of a real row, or a whole row.
//!
//! An eighth of the short runs and half of the others do this, and then compare the copies again as `rest.rs` does.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate::api::register::{NewCheck, NewNode, NewService};
use quorate_model::Field;
use serde_json::{Value, json};

use super::rest;
use crate::workload::rows::INDEXES;
use crate::workload::{CalmCluster, WorkloadClient};

const ID: &str = "tampered";
/// Agents remove the rows of others once a minute, and their query for changes takes up to a minute.
const REMOVED: Duration = Duration::from_secs(150);

pub async fn run(calm: &CalmCluster, services: &BTreeSet<String>) -> Result<(), String> {
    let (mut client, mut expected) = (calm.client(), Vec::new());
    // The kinds 8 and 9 add foreign rows, whose removal takes minutes, so most runs leave them out.
    let kinds = if client.rng.chance(250) { 10 } else { 8 };
    let mut changes = Vec::new();
    for node in calm.shared.hosts.iter().filter(|node| node.enlisted()) {
        let (name, mut agent, overrides) =
            (&node.machine.name, calm.client_of(node.http_addr()), client.rng.chance(400));
        let check = json!({"CheckID": ID, "TTL": "1h", "Status": "passing"});
        let own = json!({"Name": ID, "Port": 1, "Tags": ["own"], "EnableTagOverride": overrides, "Check": check});
        agent.put("/v1/agent/service/register", own).await?;
        if client.rng.chance(600) {
            changes.extend(change_field(&mut client, name).await?);
            continue;
        }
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
        // With `EnableTagOverride`, the agent keeps the tags that the catalog was given.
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
    for change in &changes {
        while retry.again(change.is_repaired(&mut client).await).await? {}
    }
    rest::audit_within(calm, services, REMOVED).await
}

/// A field that was tampered with.
struct Change {
    /// The read whose first element has the field, at this JSON pointer.
    path: String,
    pointer: String,
    expected: Value,
}

impl Change {
    async fn is_repaired(&self, client: &mut WorkloadClient) -> Result<(), String> {
        let Change { path, pointer, expected } = self;
        match client.get::<Value>(path).await?[0].pointer(pointer).unwrap_or_default() {
            found if found == expected => Ok(()),
            found => Err(format!("S4: GET {path} has {found} at {pointer}, and does not get {expected} back")),
        }
    }
}

/// Changes any field of a node, of an instance on it or of a check, apart from those that identify the row.
async fn change_field(client: &mut WorkloadClient, node: &str) -> Result<Option<Change>, String> {
    let service = *client.rng.pick(&[ID, ID, ID, "consul"]);
    let path = format!("/v1/health/service/{service}?consistent&filter=Node.Node%3D%3D{node}");
    let Some(entry) = client.get::<Vec<Value>>(&path).await?.pop() else { return Ok(None) };
    let check = client.rng.below(entry["Checks"].as_array().map_or(0, Vec::len) as u64);
    let (kind, pointer, fields) = match client.rng.below(5) {
        0 => ("Node", "/Node".into(), Field::except::<NewNode>(&["ID", "Node", "Datacenter"])),
        1 | 2 => ("Service", "/Service".into(), Field::except::<NewService>(&["ID"])),
        // An agent syncs the output of a check only every five minutes.
        _ => (
            "Check",
            format!("/Checks/{check}"),
            Field::except::<NewCheck>(&["Node", "CheckID", "ServiceID", "Output"]),
        ),
    };
    let Some(before) = entry.pointer(&pointer) else { return Ok(None) };
    let fields = Vec::from_iter(fields.iter().filter(|field| !INDEXES.contains(&field.path[0])));
    let field = client.rng.pick(&fields);
    let mut row = before.clone();
    field.change(&mut row);
    let name = field.path[0];
    let expected = if name == "Tags" && row["EnableTagOverride"] == true { &row[name] } else { &before[name] }.clone();
    let body = match kind {
        "Node" => json!({
            "Node": node,
            "ID": row["ID"],
            "Address": row["Address"],
            "TaggedAddresses": row["TaggedAddresses"],
            "NodeMeta": row["Meta"],
        }),
        _ => json!({"Node": node, "SkipNodeUpdate": true, kind: row}),
    };
    crate::event!("tamper", "{kind}.{} on {node}", field.path.join("."));
    client.put("/v1/catalog/register", body).await?;
    Ok(Some(Change { path, pointer: format!("{pointer}/{name}"), expected }))
}

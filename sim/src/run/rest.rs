//! At rest, every copy equals its source, row by row:
//!
//! - The voters of raft and the catalog have the servers that really run, and the catalog's nodes are the members (N1).
//! - Each server's own state has these servers, also one that has caught up by a snapshot (R6).
//! - Every node serves a linearizable read, whatever its role.
//! - The catalog has the services and checks of each agent, and no others (S4).
//! - The caches of the client agents and the name servers respond as the servers do (R7).
//!
//! The workload `datacenters` compares the replicas in the same way.
//!
//! The copies must converge within 30 s. The observer compares them twice: before those final checks that inject their
//! own faults, and after all final checks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate::api::catalog::{Check, Service, ServiceEntry};
use quorate::api::operator::{RaftConfiguration, RaftServer};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::node::SimNode;
use crate::workload::rows::{self, INDEXES};
use crate::workload::{CalmCluster, WorkloadClient, display, dns};

/// How soon in calm all copies must be right.
const SOON: Duration = Duration::from_secs(30);
/// Between two requests to caches in the storm.
const AGAIN: Duration = Duration::from_secs(1);
const CONFIGURATION: &str = "/v1/operator/raft/configuration";
const SERVICES: &str = "/v1/catalog/services";

/// Asks the caches of the client agents for every service, until it is dropped. So the audit meets responses that have
/// gone through the faults. It must be the same host that asks, because an agent caches for each address.
pub async fn fill_caches(observer: &WorkloadClient, services: &mut BTreeSet<String>) {
    let agents = &observer.shared.nodes[observer.shared.setup.servers..];
    if agents.is_empty() {
        return std::future::pending().await;
    }
    let mut client = observer.beside("caches", agents);
    for agent in agents.iter().cycle() {
        client.world.sleep(AGAIN).await;
        client.http.switch_to(*agent);
        if !uses_caches(&client) {
            continue;
        }
        let Ok(found) = cached(&mut client, SERVICES).await else { continue };
        services.extend(names(&found));
        for service in services.iter() {
            if cached(&mut client, &health(service)).await.is_err() {
                break;
            }
            if client.shared.setup.dns_cache && client.shared.setup.names.is_some() {
                dns::ports(&client.world, *agent, service, &mut client.rng).await;
            }
        }
    }
}

/// Waits until all copies are right. `services` are those that `fill_caches` has asked the caches for.
pub async fn audit(calm: &CalmCluster, services: &BTreeSet<String>) -> Result<(), String> {
    audit_within(calm, services, SOON).await
}

pub async fn audit_within(calm: &CalmCluster, services: &BTreeSet<String>, time: Duration) -> Result<(), String> {
    let nodes: Vec<&Arc<SimNode>> = calm.shared.hosts.iter().filter(|node| node.enlisted()).collect();
    let (mut client, retry) = (calm.client(), calm.retry(SOON));
    while retry.again(servers(&mut client, &nodes).await).await? {
        client.switch_server();
    }
    while calm.shared.setup.gossip && retry.again(members(&mut client).await).await? {}
    let copies = nodes.iter().map(|node| async {
        let (mut local, mut server) = (calm.client_of(node.http_addr()), calm.client_of(calm.nodes[0]));
        let retry = calm.retry(time);
        while retry.again(rows::read(&mut local, &format!("{SERVICES}?consistent")).await).await? {}
        while retry.again(registrations(&mut local, &mut server, &node.machine.name).await).await? {}
        while retry.again(responses(&mut local, &mut server, services).await).await? {}
        Ok(())
    });
    join_all(copies).await.into_iter().collect()
}

/// Checks that Raft, each server's own state, autopilot and the catalog all list the servers that really run. Faults
/// have added, moved and replaced servers, and a restore can have brought back an old catalog.
async fn servers(client: &mut WorkloadClient, nodes: &[&Arc<SimNode>]) -> Result<(), String> {
    let real = nodes.iter().filter(|node| node.is_server());
    let row = |node: &&Arc<SimNode>| json!([node.machine.name, node.rpc_addr(), !node.is_read_replica()]);
    let expected = Vec::from_iter(real.clone().map(row));
    let compare = |what: &str, servers: &[RaftServer]| {
        let raft = servers.iter().map(|server| json!([server.node, server.address, server.voter]));
        rows::compare(what, &Vec::from_iter(raft), &expected, &[])
    };
    let RaftConfiguration { servers, .. } = client.get(CONFIGURATION).await?;
    compare("N1: the list of raft's servers", &servers)?;
    let asked = client.http.server();
    for node in real {
        client.http.switch_to(node.http_addr());
        let local: RaftConfiguration = client.get(&format!("{CONFIGURATION}?stale")).await?;
        compare(&format!("R6: {}'s own list of raft's servers", node.machine.name), &local.servers)?;
    }
    client.http.switch_to(asked);

    let cluster: Value = client.get("/v1/operator/cluster").await?;
    let names =
        Vec::from_iter(cluster["Servers"].as_array().into_iter().flatten().filter_map(|local| local["Node"].as_str()));
    if names.len() != servers.len() || !names.is_sorted() {
        return Err(format!("N1: the status of the cluster has the servers {names:?}"));
    }
    let health: Value = client.get("/v1/operator/autopilot/health").await?;
    let shown = health["Servers"].as_array().into_iter().flatten();
    let shown = shown.map(|local| {
        json!([local["Name"], local["Voter"], local["Leader"], local["Healthy"], health["FailureTolerance"]])
    });
    let tolerance = (servers.iter().filter(|server| server.voter).count() - 1) / 2;
    let raft = servers.iter().map(|server| json!([server.node, server.voter, server.leader, true, tolerance]));
    rows::compare("N6: autopilot's list of servers", &Vec::from_iter(shown), &Vec::from_iter(raft), &[])?;

    let catalog: Vec<ServiceEntry> = client.get("/v1/health/service/consul?consistent").await?;
    let catalog = catalog.iter().map(|ServiceEntry { node, service, checks }| {
        let alive = checks.iter().any(|check| check.check_id == "serfHealth" && check.status == "passing");
        json!([node.id, format!("{}:{}", node.address, service.port), alive])
    });
    let raft = servers.iter().map(|server| json!([server.id, server.address, true]));
    rows::compare("N1: the catalog's list of servers", &Vec::from_iter(catalog), &Vec::from_iter(raft), &[])
}

/// The nodes of the run, each with its id, its address and its `serfHealth`. The workload `crowd` counts its own.
async fn members(client: &mut WorkloadClient) -> Result<(), String> {
    let members = rows::read(client, "/v1/agent/members").await?;
    let nodes = rows::read(client, "/v1/catalog/nodes?consistent").await?;
    let checks = rows::read(client, "/v1/health/state/any?consistent").await?;
    let catalog = nodes.iter().filter(|node| client.shared.node(&node["Node"]).is_some()).map(|node| {
        let health = checks.iter().find(|check| check["Node"] == node["Node"] && check["CheckID"] == "serfHealth");
        json!([node["Node"], node["ID"], node["Address"], health.map(|check| &check["Status"])])
    });
    let members = members.iter().filter(|member| client.shared.node(&member["Name"]).is_some()).filter_map(|member| {
        let status = match member["Status"].as_u64()? {
            1 => "passing",
            // Status 1 is alive, and 4 is failed. A failed node that the catalog lacks is not registered anew.
            4 if nodes.iter().any(|node| node["Node"] == member["Name"]) => "critical",
            _ => return None,
        };
        Some(json!([member["Name"], member["Tags"]["id"], member["Addr"], status]))
    });
    rows::compare("N1: the catalog's list of members", &Vec::from_iter(catalog), &Vec::from_iter(members), &[])
}

async fn registrations(agent: &mut WorkloadClient, server: &mut WorkloadClient, node: &str) -> Result<(), String> {
    let local: BTreeMap<String, Value> = agent.get("/v1/agent/services").await?;
    let listed: Value = server.get(&format!("/v1/catalog/node-services/{node}?consistent")).await?;
    let listed = listed["Services"].as_array().into_iter().flatten().filter(|service| service["ID"] != "consul");
    let what = format!("S4: among the services of {node}, the catalog");
    rows::compare(&what, &shaped::<Service>(listed)?, &shaped::<Service>(local.values())?, INDEXES)?;

    let local: BTreeMap<String, Value> = agent.get("/v1/agent/checks").await?;
    let listed = rows::read(server, &format!("/v1/health/node/{node}?consistent")).await?;
    let listed = listed.iter().filter(|check| check["CheckID"] != "serfHealth");
    // An agent syncs the output of a check with a delay.
    let (what, ignored) = (format!("S4: among the checks of {node}, the catalog"), [INDEXES, &["Output"]].concat());
    rows::compare(&what, &shaped::<Check>(listed)?, &shaped::<Check>(local.values())?, &ignored)
}

/// Agents and the catalog leave out different empty fields. These rows have all fields of the catalog's type.
fn shaped<'a, T: Serialize + DeserializeOwned>(rows: impl Iterator<Item = &'a Value>) -> Result<Vec<Value>, String> {
    let shape = |row| T::deserialize(row).and_then(serde_json::to_value).map_err(|error| format!("{row}: {error}"));
    rows.map(shape).collect()
}

/// Checks that the cache and the name server of the node `own` respond as a consistent read at `server` does.
async fn responses(
    own: &mut WorkloadClient,
    server: &mut WorkloadClient,
    asked: &BTreeSet<String>,
) -> Result<(), String> {
    let (node, has_names) = (own.http.server(), own.shared.setup.names.is_some());
    let has_cache = own.shared.is_agent(node) && uses_caches(own);
    let listed = rows::read(server, &format!("{SERVICES}?consistent")).await?;
    if has_cache {
        rows::compare(&format!("R7: the cache of {node}"), &cached(own, SERVICES).await?, &listed, &[])?;
    }
    for service in &asked.iter().cloned().chain(names(&listed)).collect::<BTreeSet<_>>() {
        let instances = rows::read(server, &format!("{}?consistent", health(service))).await?;
        if has_cache {
            let what = format!("R7: for {service}, the cache of {node}");
            rows::compare(&what, &cached(own, &health(service)).await?, &instances, &[])?;
        }
        if has_names {
            let is_critical =
                |row: &Value| row["Checks"].as_array().into_iter().flatten().any(|it| it["Status"] == "critical");
            let ports = instances.iter().filter(|row| !is_critical(row)).map(|row| row["Service"]["Port"].as_u64());
            let ports: BTreeSet<u16> = ports.map(|port| port.unwrap_or(0) as u16).collect();
            let found = dns::ports(&own.world, node, service, &mut own.rng).await;
            if found.as_ref() != Some(&ports) {
                let [found, ports] = [found, Some(ports)].map(display::ports);
                return Err(format!("S2: DNS at {node} gives {found} for {service}, and not {ports}"));
            }
        }
    }
    Ok(())
}

/// Each cached response lets a node keep more tasks. So a run whose clients use no cache keeps its tight bound for
/// leaks.
fn uses_caches(client: &WorkloadClient) -> bool {
    client.shared.cached_requests() > 0
}

async fn cached(client: &mut WorkloadClient, path: &str) -> Result<Vec<Value>, String> {
    client.shared.reads_cache(&client.machine.name, client.http.server(), path);
    rows::read(client, &format!("{path}?cached")).await
}

fn health(service: &str) -> String {
    format!("/v1/health/service/{service}")
}

/// The names in a response of [`SERVICES`] that DNS can have.
fn names(response: &[Value]) -> impl Iterator<Item = String> {
    let all = response.iter().filter_map(Value::as_object).flat_map(|services| services.keys());
    let is_label = |name: &&String| name.len() < 64 && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-');
    all.filter(is_label).map(|name| name.to_lowercase())
}

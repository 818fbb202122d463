//! What the nodes tell their operator at the end of a run: the metrics are true, and the problems of the storm have ended.

use std::collections::BTreeMap;
use std::time::Duration;

use hyper::Method;
use quorate::api::problem::Diagnosis;

use crate::node::SimNode;
use crate::workload::http::Reply;
use crate::workload::{CalmCluster, WorkloadClient};

const SOON: Duration = Duration::from_secs(10);
/// A problem that no longer recurs is listed for another minute.
const FORGOTTEN: Duration = Duration::from_secs(90);

/// These gauges count what clients hold or await, and the clients are gone.
const HELD: [&str; 12] = [
    "quorate_budget_waiting",
    "quorate_budget_used{resource=\"request_bytes\"}",
    "quorate_budget_used{resource=\"answer_bytes\"}",
    "quorate_budget_used{resource=\"streams\"}",
    "quorate_budget_used{resource=\"watch_bytes\"}",
    "quorate_http_held_bytes",
    "quorate_etcd_watches",
    "quorate_xds_clients",
    "quorate_xds_feeds",
    "quorate_zookeeper_connections",
    "quorate_zookeeper_watches",
    "quorate_zookeeper_outstanding_requests",
];

/// The problems whose cause the end of the faults does not remove.
const LASTING: [&str; 3] = ["unsafe_setting", "rollout_failed", "cluster_changed"];

pub async fn audit(calm: &CalmCluster, awaits_problems: bool) -> Result<(), String> {
    // The other datacenters have ended with the clients, which is a problem that lasts.
    let awaits_problems = awaits_problems && !calm.shared.setup.federated;
    let nodes = Vec::from_iter(calm.shared.hosts.iter().filter(|node| node.is_member()).map(|node| &**node));
    for node in &nodes {
        let mut client = calm.client_of(node.http_addr());
        let retry = calm.retry(SOON);
        while retry.again(metrics(&mut client, node, &nodes).await).await? {}
        let retry = calm.retry(FORGOTTEN);
        while awaits_problems && retry.again(problems(&mut client).await).await? {
            calm.world.sleep(SOON).await;
        }
    }
    Ok(())
}

async fn metrics(client: &mut WorkloadClient, node: &SimNode, nodes: &[&SimNode]) -> Result<(), String> {
    let reply = client.send(Method::GET, "/v1/agent/metrics?format=prometheus", "", SOON).await;
    let Reply::Response { status: 200, body, .. } = reply else { return Err(format!("the metrics are {reply}")) };
    let text = String::from_utf8_lossy(&body);
    let found = BTreeMap::from_iter(text.lines().filter_map(|line| line.rsplit_once(' ')));

    let held = found.keys().filter(|series| HELD.iter().any(|name| series.starts_with(name)));
    let mut expected = BTreeMap::from_iter(held.map(|series| (*series, 0)));
    let servers = || nodes.iter().filter(|node| node.is_server());
    if node.is_server() {
        let leader: String = client.get("/v1/status/leader").await?;
        expected.extend([
            ("quorate_raft_leads", usize::from(leader == node.rpc_addr().to_string())),
            ("quorate_raft_knows_leader", 1),
            ("quorate_raft_lags", 0),
            ("quorate_raft_voters", servers().filter(|server| !server.is_read_replica()).count()),
        ]);
    } else {
        expected.insert("quorate_known_servers", servers().count());
    }
    match expected.into_iter().find(|(series, value)| found.get(series).copied() != Some(&value.to_string())) {
        Some((series, value)) => {
            let shown = found.get(series).unwrap_or(&"missing");
            Err(format!("{series} of {} is {shown}, and not {value}", node.machine.name))
        }
        None => Ok(()),
    }
}

async fn problems(client: &mut WorkloadClient) -> Result<(), String> {
    let diagnosis: Diagnosis = client.get("/v1/agent/problems").await?;
    match diagnosis.problems.iter().find(|problem| !LASTING.contains(&&*problem.kind)) {
        Some(it) => Err(format!("{} still reports {} ({}): {}", it.node, it.kind, it.subject, it.cause)),
        None => Ok(()),
    }
}

//! Compares the servers that really run with the voters of raft, the catalog, and `serfHealth`.
//!
//! Servers were added, moved and replaced, and a restored backup can have brought back the catalog of other servers.

use std::sync::Arc;
use std::time::Duration;

use quorate::api::catalog::ServiceEntry;
use quorate::api::operator::RaftConfiguration;

use crate::node::Node;
use crate::workload::{Calm, Client};

/// How soon in calm all lists must be right.
const SOON: Duration = Duration::from_secs(30);

/// Waits until all lists have exactly these servers.
pub async fn audit(calm: &Calm, servers: &[&Arc<Node>]) -> Result<(), String> {
    let (mut client, retry) = (calm.client(), calm.retry(SOON));
    while retry.again(compare(&mut client, servers).await).await.map_err(|why| format!("N1: {why}"))? {
        client.turn();
    }
    Ok(())
}

async fn compare(client: &mut Client, servers: &[&Arc<Node>]) -> Result<(), String> {
    let raft: RaftConfiguration = client.get("/v1/operator/raft/configuration").await?;
    same(
        "raft",
        raft.servers.iter().map(|server| (server.node.clone(), server.address.clone(), server.voter)).collect(),
        servers.iter().map(|it| (it.machine.name.clone(), it.rpc_addr().to_string(), !it.is_read_replica())).collect(),
    )?;
    let catalog: Vec<ServiceEntry> = client.get("/v1/health/service/consul?consistent").await?;
    let listed = |ServiceEntry { node, service, checks }| {
        let alive = checks.iter().any(|check| check.check_id == "serfHealth" && check.status == "passing");
        (node.id, format!("{}:{}", node.address, service.port), alive)
    };
    same(
        "the catalog",
        catalog.into_iter().map(listed).collect(),
        raft.servers.into_iter().map(|server| (server.id.to_string(), server.address, true)).collect(),
    )
}

/// The name or the id of a server, its address, and whether it is well.
type Listed = (String, String, bool);

fn same(list: &str, mut found: Vec<Listed>, mut real: Vec<Listed>) -> Result<(), String> {
    found.sort();
    real.sort();
    if found == real { Ok(()) } else { Err(format!("{list} has the servers {found:?}, but there are {real:?}")) }
}

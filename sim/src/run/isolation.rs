//! Without a fault, no client can make another's request fail (R10).
//!
//! At the end of a run, in a settled cluster, some clients use all protocols at the leader, a follower and a client agent.
//! Meanwhile others revoke their own permissions as fast as they can. Each is a [`Tenant`] that shares nothing with the
//! rest. No request is retried, and every one must succeed.
//!
//! Each long general run, and an eighth of the short ones, has this check. It begins 10 s after the last fault or fault
//! point, once every node has responded to a consistent read. Each request has 4 s.
//!
//! - The first group uses keys, a transaction, a session, a lock, the catalog, the agent's services, a push and a
//!   blocking query. If the run has their ports, it also uses etcd's keys and leases, and znodes with a watch.
//! - In the second group, five clients change their policy, their role or their folder rule, delete tokens, or log out.
//!   Without access control, three change folder rules.

mod protocols;
mod revocations;
mod tenant;

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use quorate::api::operator::RaftConfiguration;
use quorate_base::probe;
use serde_json::{Value, json};

use self::tenant::Tenant;
use crate::event;
use crate::trace;
use crate::workload::{CalmCluster, WorkloadClient};

/// This long after a fault, the nodes have given up the connections that it broke.
const AFTERMATH: Duration = Duration::from_secs(10);
/// How soon after a fault a client agent has a server again (R8).
const RECOVERY: Duration = Duration::from_secs(30);

/// What a tenant does. It ends at the first request that fails.
type Script = fn(Tenant) -> Task;
type Task = BoxFuture<'static, Result<(), String>>;

pub async fn audit(calm: &CalmCluster) -> Result<(), String> {
    let mut client = calm.client();
    let nodes = settle(calm, &mut client).await?;
    event!("isolation", "begins at {nodes:?}");

    let users = nodes.iter().map(|node| (*node, scripts_at(calm, *node), false));
    let revokers = revokers(calm).into_iter().zip(nodes.iter().cycle());
    let plans = users.chain(revokers.map(|(script, node)| (*node, vec![script], true)));
    let prepared = plans.map(|(node, scripts, is_admin)| prepare(calm.client_of(node), scripts, is_admin));
    let mut tasks = Vec::new();
    for prepared in join_all(prepared).await {
        tasks.extend(prepared.map_err(violation)?);
    }
    let failures = Vec::from_iter(join_all(tasks).await.into_iter().filter_map(Result::err));
    probe!("clients work while others revoke their permissions");
    if failures.is_empty() { Ok(()) } else { Err(violation(failures.join("\n  "))) }
}

/// Creates a tenant. Its scripts begin when their tasks are awaited.
async fn prepare(client: WorkloadClient, scripts: Vec<Script>, is_admin: bool) -> Result<Vec<Task>, String> {
    let tenant = Tenant::create(client, is_admin).await?;
    Ok(scripts.iter().map(|script| script(tenant.connect())).collect())
}

fn violation(failures: String) -> String {
    format!("R10: without a fault, {failures}")
}

/// Waits until no earlier fault can explain a failure. Returns the leader, and a follower and a client agent if there are any.
pub(super) async fn settle(calm: &CalmCluster, client: &mut WorkloadClient) -> Result<Vec<SocketAddr>, String> {
    let shared = &calm.shared;
    let is_settled = || shared.is_undisturbed_since(trace::now().saturating_sub(AFTERMATH));
    calm.until(RECOVERY, || is_settled().then_some(()).ok_or("the faults do not end".into())).await?;
    let retry = calm.retry(RECOVERY);
    for node in &calm.nodes {
        client.http.switch_to(*node);
        while retry.again(client.get::<Value>("/v1/catalog/nodes?consistent").await).await? {}
    }
    let RaftConfiguration { servers, .. } = client.get("/v1/operator/raft/configuration").await?;
    let leader = servers.iter().find(|server| server.leader).and_then(|server| shared.node(&json!(server.node)));
    let leader = leader.ok_or_else(|| violation("no server leads".into()))?;
    let others = calm.nodes.iter().copied().filter(|node| *node != leader);
    let (agents, followers): (Vec<_>, Vec<_>) = others.partition(|node| shared.is_agent(*node));
    let kinds = [vec![leader], followers, agents];
    Ok(kinds.iter().filter(|nodes| !nodes.is_empty()).map(|nodes| *client.rng.pick(nodes)).collect())
}

/// The scripts for the protocols that this node serves.
fn scripts_at(calm: &CalmCluster, node: SocketAddr) -> Vec<Script> {
    let setup = &calm.shared.setup;
    let is_server = !calm.shared.is_agent(node);
    let scripts: [(bool, Script); 5] = [
        (true, |tenant| Box::pin(protocols::keys_and_locks(tenant))),
        (true, |tenant| Box::pin(protocols::services(tenant))),
        (true, |tenant| Box::pin(protocols::folder(tenant))),
        (is_server && setup.etcd, |tenant| Box::pin(protocols::etcd(tenant))),
        (is_server && setup.zookeeper, |tenant| Box::pin(protocols::zookeeper(tenant))),
    ];
    scripts.into_iter().filter_map(|(is_served, script)| is_served.then_some(script)).collect()
}

/// The scripts that revoke permissions.
fn revokers(calm: &CalmCluster) -> Vec<Script> {
    let folder_rules: Script = |tenant| Box::pin(revocations::change_folder_rules(tenant));
    match calm.shared.setup.access {
        false => vec![folder_rules; 3],
        true => vec![
            |tenant| Box::pin(revocations::change_policy(tenant)),
            |tenant| Box::pin(revocations::change_role(tenant)),
            |tenant| Box::pin(revocations::delete_tokens(tenant)),
            folder_rules,
            |tenant| Box::pin(revocations::log_out(tenant)),
        ],
    }
}

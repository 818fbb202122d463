//! One more client, which only looks: it asks every server for `/v1/agent/self` all the time, and once calm has come it
//! waits until all servers agree, and then reads every key through each of them.
//!
//! What it saw is for `check::raft`. The one thing it decides itself is liveness: within [`TOGETHER`] of calm all servers
//! respond, name one leader, and have the same state.
//!
//! It also reads every service from the caches of the client agents. When all clients have disconnected, a server must
//! have no more tasks than a new one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use quorate::world::{Instant, World};
use serde::Deserialize;

use super::{catch_up, isolation, reports, rest, tamper, truncation};
use crate::event;
use crate::node::SimNode;
use crate::record::progress::RunStep;
use crate::record::views::NodeView;
use crate::trace;
use crate::workload::http::{Http, Reply};
use crate::workload::{
    CalmCluster, RunPhase, SharedRunState, Workload, WorkloadClient, consul_locks, datacenters, display, misconfigured,
};
use crate::world::hold;

/// Between two polls.
const INTERVAL: Duration = Duration::from_millis(300);
/// How long a server may take to respond to a look.
const TIMEOUT: Duration = Duration::from_millis(2_000);
/// How long calm may take to bring all servers together: twice a client's longest wait for a response.
const TOGETHER: Duration = Duration::from_secs(60);

/// Queries that wait at an idle server: each agent waits for changes of its services and of its checks.
const AGENT_WAITS: u64 = 2;
/// One query can have two waits. For example, a match of intentions waits for its destination, and for `*`.
const WAITS_FOR_CACHED: usize = 2;
/// Every server has a task for changes of permissions, because its cluster can turn access control on.
const FOLLOWS_PERMISSIONS: usize = 1;
/// Tasks that a server has when nobody asks it for anything; for gossip, for each other server, and for each client agent, which waits
/// there for changes. A connection that has moved to the workers has two.
const TASKS: usize = 45;
const TASKS_FOR_GOSSIP: usize = 11;
const TASKS_FOR_SERVER: usize = 10;
const TASKS_FOR_AGENT: usize = 7;
/// Tasks of a client agent, and for each server that it has asked: one for calls, one for the rpc stream, and two for
/// HTTP/2.
const TASKS_OF_AGENT: usize = 23;
const TASKS_FOR_LINK: usize = 4;
/// A client agent keeps the view of a list that `freshness` or `xds` has watched for longer than [`LET_GO`].
const TASKS_FOR_VIEW: usize = 1;
/// Tasks that keep one cached response current, on the client agent or on its server.
const TASKS_FOR_CACHED: usize = 2;
/// Tasks of a name server.
const TASKS_FOR_NAMES: usize = 2;
/// The listener of xDS, and the task that reports its problems.
const TASKS_FOR_XDS: usize = 2;
/// Tasks of a host of `init` or a join token.
const TASKS_FOR_MANAGED: usize = 8;
/// The WAN pool with its links and a replica, and its connections with each other server of the cluster.
const TASKS_FOR_WAN: (usize, usize) = (20, 3);
/// How long servers may take to let go of what clients left behind.
const LET_GO: Duration = Duration::from_secs(10);

/// The audits of these workloads cause faults of their own, which can repair what the storm has left wrong.
const DISTURBING: [&str; 7] =
    ["members", "bystanders", "minority", consul_locks::NAME, misconfigured::NAME, "backups", datacenters::NAME];

/// Which audits follow those of the workloads.
#[derive(Clone, Copy)]
pub struct LastAudits {
    pub tamper: bool,
    pub isolation: bool,
    pub catch_up: bool,
    /// Whether the metrics are checked, and if so, whether all problems must end too.
    pub reports: Option<bool>,
}

/// Looks until calm has brought all servers together, or should have; then audits what the run left behind.
pub async fn observe(
    client: WorkloadClient,
    nodes: Vec<Arc<SimNode>>,
    workloads: Vec<Arc<dyn Workload>>,
    last: LastAudits,
) {
    let (world, shared) = (&client.world, &client.shared);
    let servers: Vec<Arc<SimNode>> = nodes.iter().filter(|node| node.is_server()).cloned().collect();
    let mut services = BTreeSet::new();
    let together = tokio::select! {
        biased;
        together = come_together(world, shared, &servers) => together,
        () = rest::fill_caches(&client, &mut services) => unreachable!("it goes on until it is dropped"),
    };
    let verdict = match together {
        Ok(()) => audit(&client, &workloads, &services, last).await,
        apart => apart,
    };
    shared.enter(RunPhase::Quiet);
    let verdict = match verdict {
        Ok(()) => let_go(world, &nodes, shared.cached_requests()).await,
        bad => bad,
    };
    let verdict = match (verdict, last.reports) {
        (Ok(()), Some(awaits_problems)) => {
            hold(&shared.observations).audit = Some("reports");
            reports::audit(&CalmCluster::new(&client, shared.nodes.clone()), awaits_problems).await
        }
        (verdict, _) => verdict,
    };
    hold(&shared.observations).violation = verdict.err();
    shared.enter(RunPhase::Over);
}

/// Polls all servers throughout the storm and records their views. Returns once they agree in calm, and fails if that
/// takes longer than `TOGETHER`.
async fn come_together(world: &World, shared: &SharedRunState, servers: &[Arc<SimNode>]) -> Result<(), String> {
    let mut lines: Vec<Http> = servers.iter().map(|server| Http::new(world, server.http_addr())).collect();
    let mut calm_since = None;
    loop {
        let (calm, requested_at) = (shared.phase() == RunPhase::Calm, trace::now());
        let mut views = Vec::new();
        for (line, server) in lines.iter_mut().zip(servers) {
            if !server.is_member() {
                continue;
            }
            let view = poll(line, server).await;
            if let Some(view) = &view {
                all_vote(view, shared, servers);
            }
            hold(&shared.observations).views.extend(view.clone());
            views.push(view);
        }
        if calm {
            let now = world.clock.now();
            let waited = now.since(*calm_since.get_or_insert(now));
            shared.progress.set(RunStep::Recovery(waited, TOGETHER));
            let settled = shared.is_undisturbed_since(requested_at);
            if together(&views) && settled {
                event!("together", "after {waited:?}");
                hold(&shared.observations).together_after = Some(waited);
                return Ok(());
            }
            if waited > TOGETHER {
                let views: Vec<String> = views.iter().map(describe).collect();
                let reason = if settled { "" } else { " (the operator's errand or the stop of a node does not end)" };
                let views = views.join("\n  ");
                return Err(format!("after {TOGETHER:?} of calm the servers do not agree{reason}:\n  {views}"));
            }
        }
        world.sleep(INTERVAL).await;
    }
}

/// A server keeps its vote unless its machine is lost or autopilot removes it, which leaves `min_quorum` voters (N6).
fn all_vote(view: &NodeView, shared: &SharedRunState, servers: &[Arc<SimNode>]) {
    let initial_servers = || servers.iter().filter(|server| server.bootstraps());
    let lost = |server: &&Arc<SimNode>| shared.machines.lost_since(server.ip, Duration::ZERO);
    let stay =
        initial_servers().filter(|server| !lost(server) && !shared.machines.is_removed(server.ip)).count() as u64;
    let quorum = shared.setup.autopilot().min_quorum.min(initial_servers().count() as u64);
    // After the loss of a machine an operator may remove servers, so `min_quorum` is no bound any more.
    let min = if servers.iter().any(|server| lost(&server)) { stay } else { stay.max(quorum) };
    if view.state == "Leader" && view.voters < min {
        shared.contradict("N6", format!("at least {min} servers must vote, but fewer do: {view}"));
    }
}

/// What the run left behind must be what its history says, and everybody who waits must be served.
async fn audit(
    client: &WorkloadClient,
    workloads: &[Arc<dyn Workload>],
    services: &BTreeSet<String>,
    last: LastAudits,
) -> Result<(), String> {
    let members = client.shared.hosts.iter().filter(|node| node.is_member());
    let calm = CalmCluster::new(client, members.map(|node| node.http_addr()).collect());
    let reconnected = client.world.clock.now() + quorate::limits::RPC_SILENCE;
    let first = workloads.iter().position(|workload| DISTURBING.contains(&workload.about().name));
    // Count the audits for the progress display. `catch_up` has two, and the last comparison of copies and `let_go`
    // always run.
    let optional = [last.tamper, last.isolation, last.catch_up, last.catch_up, first.is_some()];
    let (mut done, all) = (0, workloads.len() + 2 + optional.into_iter().map(usize::from).sum::<usize>());
    let mut begin = |name: &'static str| {
        event!("audit", "{name}");
        hold(&client.shared.observations).audit = Some(name);
        client.shared.progress.set(RunStep::Audits(done, all));
        done += 1;
    };
    for (position, workload) in workloads.iter().enumerate() {
        if Some(position) == first {
            begin("copies");
            rest::audit(&calm, services).await?;
            // These audits repeat no write. The engines do not resend a lost segment, so its connection hangs until a
            // node gives it up.
            client.world.sleep(reconnected.since(client.world.clock.now())).await;
        }
        begin(workload.about().name);
        workload.audit(&calm).await?;
    }
    begin("copies");
    rest::audit(&calm, services).await?;
    if last.tamper {
        begin("tamper");
        client.world.sleep(reconnected.since(client.world.clock.now())).await;
        tamper::run(&calm, services).await?;
    }
    if last.isolation {
        begin("isolation");
        isolation::audit(&calm).await?;
    }
    if last.catch_up {
        begin("catch-up");
        catch_up::audit(&calm).await?;
        begin("truncation");
        truncation::audit(&calm).await?;
    }
    begin("leaks");
    Ok(())
}

/// Once all clients have hung up, nodes have nothing left but what they always have: no connection, no wait, no task.
/// Only the `cached` responses are still kept current.
async fn let_go(world: &World, nodes: &[Arc<SimNode>], cached: usize) -> Result<(), String> {
    let began = world.clock.now();
    let nodes: Vec<&Arc<SimNode>> = nodes.iter().filter(|node| node.enlisted()).collect();
    let agents = nodes.iter().filter(|node| !node.is_server()).count();
    for node in &nodes {
        // First the queries, because requesting them takes a connection. The agents of hosts without a server wait at
        // servers.
        while node.is_server() {
            let waits = blocked(world, node).await;
            let others = AGENT_WAITS as usize * agents
                + usize::from(node.setup.access || node.setup.managed)
                + WAITS_FOR_CACHED * cached;
            if waits.is_some_and(|waits| waits <= AGENT_WAITS + others as u64) {
                break;
            }
            held(world, began, || {
                format!("{} still holds {} blocking queries", node.machine.name, display::listed(waits))
            })?;
            world.sleep(INTERVAL).await;
        }
        let max = idle_tasks(node, nodes.len() - agents, agents) + TASKS_FOR_CACHED * cached;
        event!("idle", "{} has {} tasks, and may keep {max}", node.machine.name, node.machine.gate.tasks());
        while node.machine.gate.tasks() > max {
            let tasks = node.machine.gate.tasks();
            held(world, began, || format!("{} still has {tasks} tasks, above {max}", node.machine.name))?;
            world.sleep(INTERVAL).await;
        }
    }
    Ok(())
}

/// How many tasks a node has at most when nobody asks it for anything.
fn idle_tasks(node: &SimNode, servers: usize, agents: usize) -> usize {
    let names = if node.setup.names.is_some() { TASKS_FOR_NAMES } else { 0 };
    let gossip = if node.setup.gossip { TASKS_FOR_GOSSIP } else { 0 };
    // A server tries to raise the cluster version until that is done.
    let upgrade = usize::from(node.setup.old_servers > 0);
    let own = match node.is_server() {
        true => {
            TASKS
                + upgrade
                + usize::from(node.setup.etcd)
                + usize::from(node.setup.zookeeper)
                + usize::from(node.setup.dns_cache)
                + usize::from(node.setup.backups.is_some())
                + FOLLOWS_PERMISSIONS
                + gossip
                + usize::from(node.setup.federated) * (TASKS_FOR_WAN.0 + TASKS_FOR_WAN.1 * (servers - 1))
                + TASKS_FOR_SERVER * (servers - 1)
                + TASKS_FOR_AGENT * agents
        }
        false => TASKS_OF_AGENT + TASKS_FOR_VIEW * (1 + usize::from(node.setup.xds)) + TASKS_FOR_LINK * servers,
    };
    let xds = if node.setup.xds { TASKS_FOR_XDS } else { 0 };
    own + names + xds + if node.setup.managed { TASKS_FOR_MANAGED } else { 0 }
}

/// Says what is still held, once it should have been let go of.
fn held(world: &World, began: Instant, what: impl FnOnce() -> String) -> Result<(), String> {
    let late = world.clock.now().since(began) > LET_GO;
    if late { Err(format!("{LET_GO:?} after all clients have hung up, {}", what())) } else { Ok(()) }
}

fn describe(view: &Option<NodeView>) -> String {
    view.as_ref().map_or_else(|| "no answer".into(), NodeView::to_string)
}

/// All respond, name the same leader, and have executed the same entries.
fn together(views: &[Option<NodeView>]) -> bool {
    let Some(Some(first)) = views.first() else { return false };
    let same = |view: &NodeView| view.entries == first.entries && view.leader == first.leader;
    first.leader.is_some() && views.iter().all(|view| view.as_ref().is_some_and(same))
}

/// The blocking queries that a server says it holds.
async fn blocked(world: &World, server: &SimNode) -> Option<u64> {
    let mut line = Http::new(world, server.http_addr());
    let reply = line.send(Method::GET, "/v1/agent/self", None, String::new(), TIMEOUT).await;
    let Reply::Response { status: 200, body, .. } = reply else { return None };
    let AgentSelfBody { stats } = serde_json::from_slice(&body).ok()?;
    stats.get("state")?.get("blocked_queries")?.parse().ok()
}

/// What `/v1/agent/self` says, as far as it is looked at.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct AgentSelfBody {
    stats: BTreeMap<String, BTreeMap<String, String>>,
}

/// What a server says about itself. A response is dropped if the server restarted meanwhile, because it could be of
/// either process.
async fn poll(line: &mut Http, server: &SimNode) -> Option<NodeView> {
    let incarnation = server.machine.boots();
    let reply = line.send(Method::GET, "/v1/agent/self", None, String::new(), TIMEOUT).await;
    let Reply::Response { status: 200, body, .. } = reply else { return None };
    if server.machine.boots() != incarnation {
        return None;
    }
    let AgentSelfBody { stats } = serde_json::from_slice(&body).ok()?;
    let text = |section: &str, name: &str| stats.get(section)?.get(name).cloned();
    let number = |section: &str, name: &str| text(section, name)?.parse::<u64>().ok();
    let view = NodeView {
        // By their machines: servers move to other ports, and are replaced.
        node: server.ip.to_string(),
        incarnation,
        time: trace::now().as_millis() as u64,
        term: number("raft", "term")?,
        leader: text("consul", "leader_addr")
            .and_then(|leader| Some(leader.parse::<SocketAddr>().ok()?.ip().to_string())),
        voters: number("raft", "num_peers")? + 1,
        state: text("raft", "state")?,
        applied: number("raft", "applied_index")?,
        entries: number("state", "entries")?,
        revision: number("state", "revision")?,
        digest: text("state", "digest")?,
    };
    event!("view", "{view}");
    Some(view)
}

//! The operator: a client who changes the cluster itself, over `/v1/operator/raft`, as a person or a script would.
//!
//! The nemesis requests an errand; the operator runs it when the cluster is able to, and says when machines may go.
//! Only one server is ever on its way out or in, and a machine is lost only while all others are voters who have
//! everything: what a cluster may not lose (R2 says: a majority) is never taken from it. While a new server looks for
//! the cluster no other one moves, or it might look where nobody is any more.
//!
//! Start with [`run`].

pub(super) mod managed;
mod restores;

use std::sync::Arc;
use std::time::Duration;

use hyper::Method;
use quorate::api::operator::{RaftConfiguration, RaftServer};
use quorate::world::World;
use uuid::Uuid;

use self::managed::Admin;
use self::restores::Backup;
use super::http::{Http, Reply};
use super::{RunPhase, SharedRunState, WorkloadClient};
use crate::nemesis::{Fault, FaultKind};
use crate::node::SimNode;
use crate::record::player::RecordedClient;
use crate::rng::Rng;

/// Between two attempts.
const PAUSE: Duration = Duration::from_millis(300);
/// How long one call may take: longer than a server takes to say "unknown".
const TIMEOUT: Duration = Duration::from_secs(20);
/// Attempts to find the cluster able to lose a machine, before the errand is dropped.
const ATTEMPTS: u32 = 10;

/// Responds with 200 if all servers are healthy.
const HEALTH: &str = "/v1/operator/autopilot/health";

/// Runs errands until the run is over. What was begun in the storm is finished in calm.
pub async fn run(client: WorkloadClient, nodes: Vec<Arc<SimNode>>) {
    let admin = client.shared.setup.managed.then(|| client.beside("admin", &client.nodes));
    let WorkloadClient { player, world, shared, mut http, rng, .. } = client;
    http.switch_to(shared.nodes[0]);
    let mut operator = Operator { player, world, shared, nodes, http, rng, admin: admin.map(Admin), older: None };
    if let Some(admin) = &mut operator.admin {
        operator.shared.errands.set_busy(true);
        admin.bootstrap().await;
        operator.shared.errands.set_busy(false);
    }
    loop {
        let storm = operator.shared.phase() == RunPhase::Storm;
        let errand = operator.shared.errands.next().filter(|_| storm);
        match errand {
            Some(fault) => {
                operator.shared.errands.set_busy(true);
                operator.carry_out(fault).await;
                operator.shared.errands.set_busy(false);
            }
            None => operator.world.sleep(PAUSE).await,
        }
    }
}

struct Operator {
    player: RecordedClient,
    world: World,
    shared: Arc<SharedRunState>,
    nodes: Vec<Arc<SimNode>>,
    http: Http,
    rng: Rng,
    /// Its part in a cluster of `init`.
    admin: Option<Admin>,
    /// A backup from before a revocation or a rotation, for the next restore.
    older: Option<Backup>,
}

impl Operator {
    /// Does the operator's part of an errand. `errands.done` then lets the run do its part, such as wiping the machine.
    async fn carry_out(&mut self, fault: Fault) {
        let node_index = fault.node_index;
        match fault.kind {
            FaultKind::Transfer => self.transfer(fault).await,
            FaultKind::Restore => self.turn_back(fault).await,
            FaultKind::Join | FaultKind::Revoke | FaultKind::Rotate => {
                if self.older.is_none() {
                    self.older = self.back_up().await;
                }
                if let Some(admin) = &mut self.admin {
                    admin.carry_out(fault).await;
                }
                self.switch_server();
            }
            // The server is removed from Raft first, and then its machine is replaced.
            FaultKind::Replace => {
                let Some(server) = self.expendable(node_index).await else { return };
                self.shared.machines.give_up(self.nodes[node_index].ip);
                if self.rng.chance(400) {
                    self.http.switch_to(self.nodes[node_index].http_addr());
                    self.call(Method::PUT, "/v1/agent/leave").await;
                    self.switch_server();
                }
                self.remove(&server).await;
                self.shared.errands.done(fault);
                // It still ran after its removal, and may have joined again.
                if self.joined(node_index, Some(server.id)).await {
                    self.remove(&server).await;
                }
            }
            // The machine is replaced first, and the old server is removed once the new one has joined.
            FaultKind::Destroy => {
                let Some(server) = self.expendable(node_index).await else { return };
                self.shared.errands.done(fault);
                self.joined(node_index, Some(server.id)).await;
                self.remove(&server).await;
            }
            // The disk is damaged. If a new server takes the place of the old one, the old one is removed.
            FaultKind::Rot | FaultKind::Misdirect | FaultKind::Copy | FaultKind::Rollback => {
                let Some(server) = self.expendable(node_index).await else { return };
                self.shared.errands.done(fault);
                // A copy from before the server had data starts as a new server.
                if self.damaged().await || self.nodes[node_index].id().is_some_and(|id| id != server.id) {
                    self.joined(node_index, Some(server.id)).await;
                    self.remove(&server).await;
                }
            }
            FaultKind::Grow => {
                let spares = Vec::from_iter((0..self.nodes.len()).filter(|node| !self.nodes[*node].enlisted()));
                if !spares.is_empty() {
                    self.shared.errands.done(fault);
                }
                for spare in spares {
                    self.joined(spare, None).await;
                }
            }
            _ => {}
        }
    }

    /// Waits until it is known what became of a damaged disk; whether its data were lost.
    async fn damaged(&self) -> bool {
        loop {
            if let Some(lost) = self.shared.errands.take_damage() {
                return lost;
            }
            self.pause().await;
        }
    }

    async fn turn_back(&mut self, fault: Fault) {
        if Box::pin(self.restore(fault.time())).await {
            self.shared.errands.done(fault);
        }
    }

    /// Transfers the leadership to the fault's node, or, if `size` is 0, to a server of the leader's choice.
    async fn transfer(&mut self, fault: Fault) {
        let query = if fault.size == 0 {
            String::new()
        } else {
            let servers = self.configuration().await.unwrap_or_default();
            let Some(server) = self.at(fault.node_index, &servers) else { return };
            format!("?id={}", server.id)
        };
        let path = format!("/v1/operator/raft/transfer-leader{query}");
        if self.call(Method::POST, &path).await.is_some() {
            self.shared.errands.done(fault);
        }
    }

    /// The server on this machine, once the cluster can do without it: all servers vote, and that is agreed upon.
    async fn expendable(&mut self, node: usize) -> Option<RaftServer> {
        for _ in 0..ATTEMPTS {
            if let Some(servers) = self.agreed().await
                && servers.iter().filter(|server| server.voter).count() > 2
                && servers.iter().all(|server| self.has_its_role(server))
                && let Some(server) = self.at(node, &servers)
                // A quick autopilot may be about to remove another one.
                && (self.shared.setup.autopilot.is_none() || self.call(Method::GET, HEALTH).await.is_some())
            {
                return Some(server);
            }
            self.pause().await;
        }
        None
    }

    /// The committed membership, or `None` if that is in doubt. A leader also shows a membership that it has only
    /// proposed. But one that it shows both before and after an acknowledged write precedes that write in the log.
    async fn agreed(&mut self) -> Option<Vec<RaftServer>> {
        let before = self.configuration().await?;
        self.call(Method::PUT, "/v1/kv/operator").await?;
        let after = self.configuration().await?;
        let who = |servers: &[RaftServer]| -> Vec<_> {
            servers.iter().map(|server| (server.id, server.voter, server.address.clone())).collect()
        };
        (who(&before) == who(&after)).then_some(after)
    }

    /// Removes a server, however long it takes.
    async fn remove(&mut self, server: &RaftServer) {
        let path = format!("/v1/operator/raft/peer?id={}", server.id);
        loop {
            if self.call(Method::DELETE, &path).await.is_some() {
                return;
            }
            // It may have been done all the same.
            let gone = self.agreed().await.is_some_and(|servers| servers.iter().all(|other| other.id != server.id));
            if gone {
                return;
            }
            self.pause().await;
        }
    }

    /// Waits until a server other than the lost one votes on this machine. Returns whether the lost one is a member.
    async fn joined(&mut self, node: usize, lost: Option<Uuid>) -> bool {
        loop {
            let mut servers = self.agreed().await.unwrap_or_default();
            let remains = servers.iter().any(|server| Some(server.id) == lost);
            servers.retain(|server| Some(server.id) != lost && self.has_its_role(server));
            if self.at(node, &servers).is_some() {
                return remains;
            }
            self.pause().await;
        }
    }

    /// Whether a server votes, or is a read replica.
    fn has_its_role(&self, server: &RaftServer) -> bool {
        server.voter || self.nodes.iter().any(|node| node.machine.name == server.node && node.is_read_replica())
    }

    /// The server at a machine's address.
    fn at(&self, node: usize, servers: &[RaftServer]) -> Option<RaftServer> {
        let address = self.nodes[node].rpc_addr().to_string();
        servers.iter().find(|server| server.address == address).cloned()
    }

    async fn configuration(&mut self) -> Option<Vec<RaftServer>> {
        let body = self.call(Method::GET, "/v1/operator/raft/configuration").await?;
        serde_json::from_slice::<RaftConfiguration>(&body).ok().map(|configuration| configuration.servers)
    }

    /// Sends a request, and returns the body of a 200. After any other outcome, it switches to another server.
    async fn call(&mut self, method: Method, path: &str) -> Option<bytes::Bytes> {
        match self.http.send(method, path, None, String::new(), TIMEOUT).await {
            Reply::Response { status: 200, body, .. } => Some(body),
            _ => {
                self.switch_server();
                None
            }
        }
    }

    /// Goes on with another node that is not on its way out.
    pub fn switch_server(&mut self) {
        // `lost_since` with the latest moment is true only for a machine that is given up, and not yet lost.
        let there = |node: &&Arc<SimNode>| node.is_member() && !self.shared.machines.lost_since(node.ip, Duration::MAX);
        let nodes: Vec<&Arc<SimNode>> = self.nodes.iter().filter(there).collect();
        self.http.switch_to(self.rng.pick(&nodes).http_addr());
    }

    pub async fn pause(&self) {
        self.world.sleep(PAUSE).await;
    }
}

//! Registers the servers in the catalog: for each its node, the service `consul` and the check `serfHealth`. The leader
//! does this for all servers, because it is the first to know which are alive. `hosts.rs` does the same for all other
//! nodes.
//!
//! [`ServerRegistrar`] is a value without a clock, a task or a network. It gets the facts and returns the commands to
//! propose. If nothing has changed, there are none.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_base::probe;
use uuid::Uuid;

use super::changed_nodes::ChangedNodes;
use super::contact::QuorumContact;
use super::hosts::{HostReconciler, ReconcileBatch, has_new_failure, leavers, recoveries};
use super::versions::ServerVersions;
use crate::gossip::{self, ForceLeaveHandle, GossipMembers, MemberStatus};
use crate::identity::LocalNodeInfo;
use crate::limits;
use crate::limits::{RPC_SILENCE, SILENCE};
use crate::raft::{Raft, RaftServerInfo};
use crate::state::catalog::{Check, CheckStatus, Node, Service};
use crate::state::cursor::instances_after;
use crate::state::enrollment::view::EnrollmentView;
use crate::state::fork::ForkView;
use crate::state::session::SERF_HEALTH;
use crate::state::{Catalog, CatalogRegistration, Command, Key, State, WatchSubject};
use crate::world::{Instant, World};

/// Replaces `SILENCE` unless gossip also misses the server, to leave time to replace a broken connection.
const LIVE_SERVER_SILENCE: Duration = RPC_SILENCE.saturating_add(SILENCE);

/// The service of the servers.
pub(super) const SERVICE: &str = "consul";
/// A key in the metadata of their instances.
const RAFT_VERSION: &str = "raft_version";

/// What a leader remembers of the servers.
#[derive(Default)]
pub(super) struct ServerRegistrar {
    /// The servers that do not respond, and since when.
    silent: BTreeMap<Uuid, Instant>,
    /// The refused registrations, with the catalog's index at that time. Before the index changes, the response would
    /// be the same.
    refused: BTreeMap<Uuid, (CatalogRegistration, u64)>,
    /// The last instance of [`SERVICE`] that was compared with the servers. Programs can register any number of them.
    last_instance: Key,
    versions: ServerVersions,
    hosts: HostReconciler,
    gossip: Option<ForceLeaveHandle>,
    /// When the term began.
    elected: Instant,
}

impl ServerRegistrar {
    pub(super) fn new(gossip: Option<ForceLeaveHandle>, elected: Instant) -> ServerRegistrar {
        let hosts = HostReconciler::new(gossip.as_ref().and_then(ForceLeaveHandle::reconnect_timeout));
        ServerRegistrar { hosts, gossip, elected, ..ServerRegistrar::default() }
    }

    /// Whether a server that does not respond still counts as alive. A critical check ends sessions, so it needs a long
    /// silence. Only a response ends a failure, also one that an earlier leader has found.
    fn tolerates_silence(
        &mut self,
        id: Uuid,
        members: &[gossip::GossipMember],
        catalog: &Catalog,
        now: Instant,
    ) -> bool {
        // One dead connection can explain a silence, so the timeout is longer unless gossip misses the server too. A
        // server that gossip does not list at all may live.
        let mut lives = members.iter().filter(|member| member.id == id).map(|member| member.life).peekable();
        let may_live = lives.peek().is_none() || lives.any(|life| life == MemberStatus::Alive);
        let timeout = if may_live { LIVE_SERVER_SILENCE } else { limits::SILENCE };
        now.since(*self.silent.entry(id).or_insert(now)) < timeout && !has_failed(catalog, id)
    }

    /// The commands that make the catalog equal to the list of servers and their health.
    fn reconcile(
        &mut self,
        local: &LocalNodeInfo,
        servers: &[RaftServerInfo],
        (alive, members): (&BTreeSet<Uuid>, &[gossip::GossipMember]),
        (catalog, index): (&Catalog, u64),
        now: Instant,
    ) -> Vec<Command> {
        self.refused.retain(|_, (_, at)| *at == index);
        self.silent.retain(|id, _| servers.iter().any(|server| server.id == *id) && !alive.contains(id));
        let mut commands = Vec::new();
        // Register each server whose rows differ, unless the catalog has just refused the same registration.
        for server in servers {
            let lives = alive.contains(&server.id) || self.tolerates_silence(server.id, members, catalog, now);
            debug_assert_eq!(
                self.silent.contains_key(&server.id),
                !alive.contains(&server.id),
                "the silence of a server is not timed, or outlasts its answer"
            );
            probe!(!lives && !has_failed(catalog, server.id), "a leader marks a silent server as failed");
            let version = match server.id == local.id {
                true => Some(local.version.to_string()),
                false => self.versions.of(server, catalog),
            };
            let registration = registration(local, server, lives, catalog, version);
            let refused = self.refused.get(&server.id).map(|(refused, _)| refused);
            commands.extend(registration.filter(|it| refused != Some(it)).map(|it| Command::Register(it.into())));
        }
        // Remove the nodes of former servers. Each poll looks at one page of instances, and starts over after the last.
        let instances = instances_after(catalog, SERVICE, std::mem::take(&mut self.last_instance));
        let instances = Vec::from_iter(instances.take(limits::HOSTS_AT_ONCE));
        self.last_instance =
            instances.get(limits::HOSTS_AT_ONCE - 1).map(|(key, _)| (*key).clone()).unwrap_or_default();
        let gone = instances.into_iter().map(|(_, row)| row).filter(|row| {
            let id = catalog.node(&row.node_name).and_then(|row| row.node.id);
            row.service.id == SERVICE
                && is_server(catalog, &row.node_name)
                && !servers.iter().any(|server| Some(server.id) == id)
        });
        commands.extend(gone.map(|row| Command::Deregister {
            node: row.node_name.clone(),
            service: None,
            check: None,
        }));
        commands.extend(orphans(members, servers, catalog));
        commands
    }

    fn was_refused(&self, command: &Command) -> bool {
        let Command::Register(registration) = command else { return false };
        registration.node.id.and_then(|id| self.refused.get(&id)).is_some_and(|(refused, _)| refused == &**registration)
    }

    /// Notes that the catalog has refused a command at this index.
    fn learn(&mut self, refused: Command, index: u64) {
        if let Command::Register(registration) = refused
            && let Some(id) = registration.node.id
        {
            self.refused.insert(id, (*registration, index));
        }
    }
}

/// Removes the nodes that leaving servers have synced again after their removal. Such a node has no `serfHealth`, so
/// nothing else would ever fail or remove it.
fn orphans(
    members: &[gossip::GossipMember],
    servers: &[RaftServerInfo],
    catalog: &Catalog,
) -> impl Iterator<Item = Command> {
    members
        .iter()
        .filter(|member| member.life == MemberStatus::Left && member.server_port.is_some())
        .filter(|member| servers.iter().all(|server| server.id != member.id))
        .filter_map(|member| catalog.node_by_id(member.id))
        .filter(|row| catalog.check(&row.node.name, SERF_HEALTH).is_none())
        .map(|row| Command::Deregister { node: row.node.name.clone(), service: None, check: None })
}

/// Whether a leader has registered this node as a server. Programs register services of the same name, too.
pub(super) fn is_server(catalog: &Catalog, node: &str) -> bool {
    catalog.check(node, SERF_HEALTH).is_some()
        && catalog.service(node, SERVICE).is_some_and(|row| row.service.meta.contains_key(RAFT_VERSION))
}

/// Whether the catalog has this node as failed.
pub(super) fn has_failed(catalog: &Catalog, id: Uuid) -> bool {
    let check = catalog.node_by_id(id).and_then(|row| catalog.check(&row.node.name, SERF_HEALTH));
    check.is_some_and(|row| row.check.status == CheckStatus::Critical)
}

/// Narrows the removal of a former server's node to its service `consul`, if a live client agent has that name now. So
/// the agent keeps its sessions.
fn spare_host(command: &mut Command, members: &GossipMembers) {
    if let Command::Deregister { node, service, .. } = command
        && members.iter().any(|one| one.name == *node && one.server_port.is_none() && one.life == MemberStatus::Alive)
    {
        *service = Some(SERVICE.into());
    }
}

/// Whether a command registers a server that runs as a client agent now. `hosts.rs` says whether that one is alive.
fn registers_host(command: &Command, local: &LocalNodeInfo, members: &GossipMembers) -> bool {
    let Command::Register(registration) = command else { return false };
    members.iter().any(|one| Some(one.id) == registration.node.id && one.id != local.id && one.server_port.is_none())
}

/// Whether a member is a host of the cluster. Without a roll, each one is.
fn is_enrolled(state: &State, id: Uuid, name: &str) -> bool {
    EnrollmentView::of(state).roll().is_none()
        || EnrollmentView::of(state).host_key(id).is_some_and(|row| row.name.eq_ignore_ascii_case(name))
}

/// An index that rises with every change that can make a refused registration possible.
fn index(state: &State) -> u64 {
    let subjects = [WatchSubject::Node, WatchSubject::NodeServices, WatchSubject::Check];
    subjects.into_iter().map(|subject| state.index_of(subject)).max().unwrap_or_default()
}

/// The registration of a server, unless the catalog has it already.
fn registration(
    local: &LocalNodeInfo,
    server: &RaftServerInfo,
    lives: bool,
    catalog: &Catalog,
    version: Option<String>,
) -> Option<CatalogRegistration> {
    let address: SocketAddr = server.member.address.parse().ok()?;
    let name = &server.member.name;
    let node = Node::with_agent(server.id, name, &local.datacenter, address.ip(), version.as_deref());
    // The agent may have registered more data about its node, which stays.
    let node = match catalog.node(name).map(|row| &row.node) {
        Some(row) if (row.id, &row.address) == (node.id, &node.address) => row.clone(),
        _ => node,
    };
    let version = version.map(|version| ("version".to_string(), version));
    let meta = [(RAFT_VERSION.into(), crate::api::operator::PROTOCOL.into())].into_iter().chain(version);
    let service = Service {
        id: SERVICE.into(),
        name: SERVICE.into(),
        port: address.port(),
        meta: meta.collect(),
        ..Service::default()
    };
    let check = health(lives);
    let there = catalog.node(name).is_some_and(|row| row.node == node)
        && catalog.service(name, SERVICE).is_some_and(|row| row.service == service)
        && catalog.check(name, SERF_HEALTH).is_some_and(|row| row.check == check);
    (!there).then(|| CatalogRegistration { node, skip_node: false, service: Some(service), checks: vec![check] })
}

/// The check that says whether a node is alive.
pub(super) fn health(lives: bool) -> Check {
    let (status, output) = match lives {
        true => (CheckStatus::Passing, "Agent alive and reachable"),
        false => (CheckStatus::Critical, "Agent not live or unreachable"),
    };
    Check {
        id: SERF_HEALTH.into(),
        name: "Serf Health Status".into(),
        status,
        output: output.into(),
        ..Check::default()
    }
}

impl ServerRegistrar {
    /// Probes the hosts that are listed as left, and returns those that have left.
    async fn confirm_leaves(&self, members: &[gossip::GossipMember], raft: &Raft) -> BTreeSet<Uuid> {
        let ids: Vec<Uuid> = leavers(members, raft.view().state.catalog()).take(limits::TCP_PROBES).collect();
        let Some(gossip) = &self.gossip else { return ids.into_iter().collect() };
        let left = join_all(ids.iter().map(|id| gossip.confirm_leave(*id))).await;
        ids.into_iter().zip(left).filter_map(|(id, left)| left.then_some(id)).collect()
    }

    /// Probes the failed hosts that are listed as alive, and returns those without a response. A new leader's list can
    /// lack a failure that the last leader has found. Later it suffices, because the others may relay for a host.
    async fn unconfirmed_recoveries(&self, members: &[gossip::GossipMember], raft: &Raft) -> BTreeSet<Uuid> {
        let Some(gossip) = self.gossip.as_ref().filter(|gossip| gossip.may_lag(self.elected)) else {
            return BTreeSet::new();
        };
        let ids: Vec<Uuid> = recoveries(members, raft.view().state.catalog()).collect();
        let mut alive = join_all(ids.iter().take(limits::TCP_PROBES).map(|id| gossip.confirm_alive(*id))).await;
        // The hosts beyond the limit of probes stay unconfirmed.
        alive.resize(ids.len(), false);
        ids.into_iter().zip(alive).filter_map(|(id, alive)| (!alive).then_some(id)).collect()
    }

    /// Probes the hosts that only the catalog knows.
    async fn probe_unknown(&mut self, world: &World, raft: &Raft, contact: &QuorumContact) {
        let began = world.clock.now();
        let due = self.hosts.due_probes(raft.view().state.catalog(), contact.gaps().clock(began));
        // The hosts in the catalog of a fork may belong to its original.
        if due.is_empty() || !ForkView::of(&raft.view().state).may_call_hosts() {
            return;
        }
        let Some(gossip) = &self.gossip else { return };
        probe!("a leader probes a host that only the catalog knows");
        let absent = join_all(due.iter().map(|(_, host)| gossip.confirm_absence(*host))).await;
        // A leader that is cut off finds every host absent.
        if raft.confirmed().await.is_ok() && contact.gaps().last <= began {
            due.into_iter()
                .zip(absent)
                .filter(|(_, absent)| *absent)
                .for_each(|((name, _), _)| self.hosts.mark_absent(name));
        }
    }

    /// Whether hosts are left for the next poll.
    pub(super) fn has_more(&self) -> bool {
        self.hosts.has_more()
    }

    pub(super) fn hosts_count(&self) -> usize {
        self.hosts.count()
    }

    /// Compares the servers and a batch of the other hosts with the catalog, and proposes what is missing.
    pub(super) async fn poll(
        &mut self,
        local: &LocalNodeInfo,
        (members, changed): (Option<GossipMembers>, &ChangedNodes),
        world: &World,
        raft: &Raft,
        (term, contact): (u64, &QuorumContact),
    ) {
        // Take the members of gossip, and choose the batch of hosts for this poll.
        let members = members.map(|members| match &self.gossip {
            Some(gossip) => gossip.with_pruned(members, |id| raft.view().state.catalog().node_by_id(id).is_some()),
            None => members,
        });
        let listed = members.as_deref().map(Vec::as_slice).unwrap_or_default();
        let batch = match &members {
            Some(members) => {
                let now = contact.gaps().clock(world.clock.now());
                self.hosts.next_batch(members, changed.take(), raft.view().state.catalog(), now)
            }
            None => ReconcileBatch::default(),
        };

        // Verify what gossip says about these hosts, and find out how the servers are.
        let unconfirmed_recoveries = self.unconfirmed_recoveries(&batch.hosts, raft).await;
        let has_failure = has_new_failure(&batch.hosts, raft.view().state.catalog());
        // Fast gossip can fail all hosts before this server has missed its majority.
        let is_connected = !has_failure || raft.confirmed().await.is_ok();
        probe!(!is_connected, "a leader that is cut off doubts the failure of a host");
        let servers = raft.servers(true).await.unwrap_or_default();
        let (now, alive) = (world.clock.now(), raft.alive());
        self.versions.poll(raft, &servers, &alive, now).await;
        let confirmed_leaves = self.confirm_leaves(&batch.hosts, raft).await;

        // Decide the commands for the servers, and a list of commands for each host, all from one view.
        let (view, gaps) = (raft.view(), contact.gaps());
        let now = gaps.clock(now);
        let (catalog, catalog_index) = (view.state.catalog(), index(&view.state));
        let mut server_commands = self.reconcile(local, &servers, (&alive, listed), (catalog, catalog_index), now);
        let mut host_commands = Vec::new();
        if let Some(members) = members {
            // A former server that runs as a client agent now counts as a host.
            server_commands.retain(|command| !registers_host(command, local, &members));
            for command in &mut server_commands {
                spare_host(command, &members);
            }
            let evidence = HostEvidence {
                state: &view.state,
                gossip: self.gossip.as_ref(),
                unconfirmed_recoveries: &unconfirmed_recoveries,
                confirmed_leaves: &confirmed_leaves,
                is_connected,
                last_cut_off: gaps.last,
            };
            host_commands = self.hosts.reconcile(
                local,
                (batch, |host: &gossip::GossipMember| evidence.confirms(host)),
                catalog,
                now,
            );
            for commands in &mut host_commands {
                commands.retain(|command| !self.was_refused(command));
            }
        }
        // The view must not outlast a heavy entry, or this thread would free its rows.
        drop(view);

        // Propose them, those of different hosts concurrently. Remember the refused ones, so as not to repeat them.
        let refused_of_servers = propose(raft, term, server_commands).await;
        let refused_of_hosts = join_all(host_commands.into_iter().map(|commands| propose(raft, term, commands))).await;
        for refused in refused_of_servers.into_iter().chain(refused_of_hosts.into_iter().flatten()) {
            self.learn(refused, catalog_index);
        }
        Box::pin(self.probe_unknown(world, raft, contact)).await;
    }
}

/// What the leader knows about hosts, besides their status in gossip.
struct HostEvidence<'a> {
    state: &'a State,
    gossip: Option<&'a ForceLeaveHandle>,
    unconfirmed_recoveries: &'a BTreeSet<Uuid>,
    confirmed_leaves: &'a BTreeSet<Uuid>,
    /// False if this leader could not confirm its majority after it saw a new failure.
    is_connected: bool,
    /// When this server was last cut off from its majority.
    last_cut_off: Instant,
}

impl HostEvidence<'_> {
    /// Whether the catalog may take over the status that gossip lists for a host.
    fn confirms(&self, host: &gossip::GossipMember) -> bool {
        let id = host.id;
        match host.life {
            MemberStatus::Alive => {
                !self.unconfirmed_recoveries.contains(&id) && is_enrolled(self.state, id, &host.name)
            }
            MemberStatus::Left => self.confirmed_leaves.contains(&id),
            // While this server was cut off, also before its election, all hosts seemed to fail.
            _ => self.is_connected && self.gossip.is_none_or(|gossip| gossip.confirm_failure(id, self.last_cut_off)),
        }
    }
}

/// Proposes one command after the other, and returns those that the catalog refuses.
async fn propose(raft: &Raft, term: u64, commands: Vec<Command>) -> Vec<Command> {
    let mut refused = Vec::new();
    for command in commands {
        match raft.propose_in(term, command.clone()).await.map(|response| response.reply) {
            // For example because two servers have the same name.
            Ok(Err(reason)) => {
                tracing::warn!(why = %reason, "cannot register a node");
                refused.push(command);
            }
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "cannot register a node; trying again"),
        }
    }
    refused
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use super::*;
    use crate::raft::RaftNodeInfo;
    use crate::state::{CommandEntry, LogTime};

    const LOCAL_ID: Uuid = Uuid::from_u128(1);

    fn server(id: u128, name: &str) -> RaftServerInfo {
        let member = RaftNodeInfo { name: name.into(), address: format!("10.0.0.{id}:8300") };
        RaftServerInfo { id: Uuid::from_u128(id), member, leader: id == 1, voter: true, last_index: 1 }
    }

    fn identity() -> LocalNodeInfo {
        let advertise = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let (name, datacenter) = ("one".into(), "dc1".into());
        LocalNodeInfo { id: LOCAL_ID, name, datacenter, server: true, advertise, server_port: 8300, version: "1.0.0" }
    }

    /// One poll. Executes its commands and returns their number.
    fn round(
        registrar: &mut ServerRegistrar,
        state: &mut State,
        servers: &[RaftServerInfo],
        alive: &[u128],
        now: u64,
    ) -> usize {
        let alive = alive.iter().map(|id| Uuid::from_u128(*id)).collect();
        let before = index(state);
        let now = Instant(now * 1_000_000_000);
        let commands = registrar.reconcile(&identity(), servers, (&alive, &[]), (state.catalog(), before), now);
        for command in &commands {
            let entry = CommandEntry::new(LogTime(0), command.clone());
            if state.apply(1, &entry, &mut Vec::new()).reply.is_err() {
                registrar.learn(command.clone(), before);
            }
        }
        commands.len()
    }

    #[test]
    fn nothing_is_proposed_when_nothing_has_changed() {
        let (mut registrar, mut state) = (ServerRegistrar::default(), State::default());
        let servers = [server(1, "one"), server(2, "two")];
        let mut rounds = |alive: &[u128], now| round(&mut registrar, &mut state, &servers, alive, now);
        assert_eq!([rounds(&[1, 2], 0), rounds(&[1, 2], 1)], [2, 0]);
        assert_eq!(
            [rounds(&[1], 2), rounds(&[1], 13), rounds(&[1], 14), rounds(&[1], 15)],
            [0, 0, 1, 0],
            "12 s of silence"
        );
        assert_eq!([rounds(&[1, 2], 16), rounds(&[1, 2], 17)], [1, 0]);
    }

    #[test]
    fn a_former_server_is_found_in_steps_among_the_instances_of_programs() {
        let (mut registrar, mut state) = (ServerRegistrar::default(), State::default());
        let servers = [server(1, "one"), server(2, "two")];
        round(&mut registrar, &mut state, &servers, &[1, 2], 0);
        for number in 0..2 * limits::HOSTS_AT_ONCE {
            let node = Node { name: format!("n{number}"), address: "10.0.0.9".into(), ..Node::default() };
            let service = Some(Service { id: SERVICE.into(), name: SERVICE.into(), ..Service::default() });
            let command =
                Command::Register(CatalogRegistration { node, service, ..CatalogRegistration::default() }.into());
            state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
        }
        assert_eq!([1, 2, 3, 4].map(|now| round(&mut registrar, &mut state, &servers[..1], &[1], now)), [0, 0, 1, 0]);
    }

    /// Found by the simulator: two servers with one name filled the log forever.
    #[test]
    fn what_was_refused_is_not_proposed_again_until_the_catalog_changes() {
        let (mut registrar, mut state) = (ServerRegistrar::default(), State::default());
        let servers = [server(1, "one"), server(2, "two"), server(3, "two")];
        let mut rounds = |servers: &[RaftServerInfo], now| round(&mut registrar, &mut state, servers, &[1, 2, 3], now);
        assert_eq!(rounds(&servers, 0), 3, "two are taken, and one is refused");
        // One more attempt, because the accepted registrations of the same round might have changed the response.
        assert_eq!([rounds(&servers, 1), rounds(&servers, 2), rounds(&servers, 3)], [1, 0, 0]);
        let left = [server(1, "one"), server(3, "two")];
        let proposals = [rounds(&left, 4), rounds(&left, 5), rounds(&left, 6)];
        assert_eq!(proposals, [1, 1, 0], "the other one goes, and then its name is free");
    }
}

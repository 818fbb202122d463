//! Registers the hosts without a server. The catalog follows the members: an alive host has a node with a passing
//! check. A failed host keeps its services, but its check is critical. A host that has left is removed with everything
//! on it, and so is a failed one after `reconnect_timeout`.
//!
//! [`HostReconciler`] is a value that gets the facts and returns the commands to propose. It compares a name only when
//! its member or its node has changed, or its time has come, and only a [`ReconcileBatch`] of names at once. All names
//! here are in lower case.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;

use super::changed_nodes::ChangedNodeNames;
use super::registrar::{has_failed, health, is_server};
use crate::gossip::{GossipMember, GossipMembers, MemberStatus};
use crate::identity::LocalNodeInfo;
use crate::limits;
use crate::state::catalog::{CheckStatus, Node, NodeRow};
use crate::state::session::SERF_HEALTH;
use crate::state::{Catalog, CatalogRegistration, Command};
use crate::world::Instant;

/// Replaces `UNKNOWN_NODE_GRACE` if nothing listens on the node's gossip port. With an election and the probe,
/// detection stays within the 15 s of guarantee N1.
const ABSENT_NODE_GRACE: Duration = Duration::from_secs(8);

/// What a leader remembers of the hosts.
#[derive(Debug, Default)]
pub(super) struct HostReconciler {
    members: GossipMembers,
    /// The position of each member in that list.
    positions: BTreeMap<Uuid, usize>,
    /// The members without a server, by name.
    by_name: BTreeSet<(String, Uuid)>,
    /// The names to compare in this pass, and in the next one.
    pass: BTreeSet<String>,
    next_pass: BTreeSet<String>,
    /// While all nodes are compared: the last name so far.
    cursor: Option<String>,
    /// Nodes in the catalog that had an agent, but are not members.
    unknown: BTreeMap<String, UnknownHost>,
    /// While all of them are compared: the last name so far.
    unknown_cursor: Option<String>,
    /// The same nodes by [`UnknownHost::due`].
    timers: BTreeSet<(Instant, String)>,
    /// How often a comparison of all nodes has begun, and whether the current batch belongs to the first one.
    scans: u64,
    is_first_scan: bool,
    /// The unknown nodes that this leader has inherited, by the time of their probe. The nodes of a restored backup get
    /// none, because their addresses may be those of another network.
    probes: BTreeSet<(Instant, String)>,
    /// The nodes whose hosts have failed according to this leader.
    failed: BTreeMap<String, Uuid>,
    /// `reconnect_timeout`, if the node gossips.
    reconnect: Option<Duration>,
}

#[derive(Debug, Clone, Copy)]
struct UnknownHost {
    since: Instant,
    /// When it fails, or is removed.
    due: Instant,
    /// Whether a probe has found no agent at its address.
    is_absent: bool,
}

/// The names of one step, and the hosts that have them.
#[derive(Debug, Default)]
pub(super) struct ReconcileBatch {
    names: BTreeSet<String>,
    pub hosts: Vec<GossipMember>,
}

impl HostReconciler {
    pub(super) fn new(reconnect: Option<Duration>) -> HostReconciler {
        HostReconciler { reconnect, ..HostReconciler::default() }
    }

    /// Whether another batch should follow soon.
    pub(super) fn has_more(&self) -> bool {
        !self.pass.is_empty() || self.cursor.is_some() || self.unknown_cursor.is_some()
    }

    /// About the number of names that it keeps.
    pub(super) fn count(&self) -> usize {
        self.by_name.len() + self.unknown.len() + self.pass.len() + self.next_pass.len()
    }

    /// Takes the changes, and returns what to compare now.
    pub(super) fn next_batch(
        &mut self,
        members: &GossipMembers,
        changed: ChangedNodeNames,
        catalog: &Catalog,
        now: Instant,
    ) -> ReconcileBatch {
        self.set_members(members, catalog);
        self.next_pass.extend(changed.names);
        // A new leader, or a replaced state, begins a scan of all nodes. The empty name comes before every other.
        if changed.all {
            self.scans += 1;
            self.cursor = Some(String::new());
            // A restore can have removed their nodes.
            self.next_pass.extend(self.by_name.iter().map(|(name, _)| name).cloned());
            self.unknown_cursor = Some(String::new());
        }
        if self.pass.is_empty() {
            self.pass = std::mem::take(&mut self.next_pass);
        }
        // Add the unknown nodes whose time has come.
        while self.pass.len() <= limits::HOSTS_AT_ONCE && self.timers.first().is_some_and(|(due, _)| *due <= now) {
            self.pass.extend(self.timers.pop_first().map(|(_, name)| name));
        }
        self.is_first_scan = self.scans == 1 && self.cursor.is_some();
        // The batch has up to `HOSTS_AT_ONCE` names each from the catalog's scan, the unknown nodes and the pass. A
        // scan ends when it yields fewer.
        let mut names = BTreeSet::new();
        if let Some(last) = &self.cursor {
            let nodes = catalog.nodes_after(last).take(limits::HOSTS_AT_ONCE);
            names.extend(nodes.map(|row| row.node.name.to_ascii_lowercase()));
            self.cursor = names.last().filter(|_| names.len() == limits::HOSTS_AT_ONCE).cloned();
        }
        if let Some(last) = self.unknown_cursor.take() {
            let later = self.unknown.range((Bound::Excluded(last), Bound::Unbounded)).take(limits::HOSTS_AT_ONCE);
            let later = Vec::from_iter(later.map(|(name, _)| name.clone()));
            self.unknown_cursor = later.get(limits::HOSTS_AT_ONCE - 1).cloned();
            names.extend(later);
        }
        names.extend(std::iter::from_fn(|| self.pass.pop_first()).take(limits::HOSTS_AT_ONCE));
        ReconcileBatch { hosts: names.iter().flat_map(|name| self.hosts_called(name)).collect(), names }
    }

    /// Takes the unknown nodes to probe now. After a restart of all servers, nobody remembers a dead host as a member.
    pub(super) fn due_probes(&mut self, catalog: &Catalog, now: Instant) -> Vec<(String, IpAddr)> {
        let mut due = Vec::new();
        while due.len() < limits::TCP_PROBES && self.probes.first().is_some_and(|(at, _)| *at <= now) {
            let name = self.probes.pop_first().map(|(_, name)| name).filter(|name| self.unknown.contains_key(name));
            due.extend(name.and_then(|name| catalog.node(&name)?.node.address.parse().ok().map(|ip| (name, ip))));
        }
        due
    }

    /// Notes that a probe has found no agent at an unknown node's address, so it fails after `ABSENT_NODE_GRACE`.
    pub(super) fn mark_absent(&mut self, name: String) {
        if let Some(unknown) = self.unknown.get_mut(&name) {
            unknown.is_absent = true;
            self.next_pass.insert(name);
        }
    }

    /// Notes the names of the members that differ from the last list.
    fn set_members(&mut self, members: &GossipMembers, catalog: &Catalog) {
        if Arc::ptr_eq(&self.members, members) {
            return;
        }
        let positions: BTreeMap<Uuid, usize> = members.iter().map(|member| member.id).zip(0..).collect();
        let removed = self.members.iter().filter(|old| positions.get(&old.id).is_none_or(|at| members[*at] != **old));
        let added =
            members.iter().filter(|new| self.positions.get(&new.id).is_none_or(|at| self.members[*at] != **new));
        // A changed member appears twice: its old form is removed, and then its new one is added.
        for (member, is_listed) in removed.map(|old| (old, false)).chain(added.map(|new| (new, true))) {
            let name = member.name.to_ascii_lowercase();
            self.next_pass.insert(name.clone());
            self.next_pass.extend(catalog.node_by_id(member.id).map(|row| row.node.name.to_ascii_lowercase()));
            if is_listed && member.server_port.is_none() {
                self.by_name.insert((name, member.id));
            } else {
                self.by_name.remove(&(name, member.id));
            }
        }
        self.members = members.clone();
        self.positions = positions;
    }

    /// The members without a server that have this name. They are in the order of the list, so the newest one is last.
    fn hosts_called(&self, name: &str) -> Vec<GossipMember> {
        let ids = self.by_name.range((name.to_string(), Uuid::nil())..).take_while(|(host_name, _)| host_name == name);
        let positions = BTreeSet::from_iter(ids.filter_map(|(_, id)| self.positions.get(id)));
        positions.into_iter().map(|at| self.members[*at].clone()).collect()
    }

    /// For each name of the batch, the commands that make the catalog equal to the members. `registrar.rs` registers the
    /// servers. The list can be wrong, so what it says of a host only counts once it is `confirmed`.
    pub(super) fn reconcile(
        &mut self,
        local: &LocalNodeInfo,
        (batch, confirmed): (ReconcileBatch, impl Fn(&GossipMember) -> bool),
        catalog: &Catalog,
        now: Instant,
    ) -> Vec<Vec<Command>> {
        let compare = |name: String| {
            let mut commands = Vec::new();
            let mut undecided = Vec::new();
            for host in self.hosts_called(&name) {
                match follow(local, &host, catalog) {
                    Some(command) if confirmed(&host) => commands.push(command),
                    // Nothing to do, unless the host is alive and its id has a node of another name. That host stays
                    // undecided, because a change of that node would not bring this name into a batch.
                    None if host.life != MemberStatus::Alive || !has_other_name(&host, catalog) => {}
                    _ => undecided.push(host.id),
                }
            }
            commands.extend(self.follow_node(&name, &undecided, catalog, now));
            // A command can fail, so only the next comparison settles its name.
            if !commands.is_empty() || !undecided.is_empty() {
                self.next_pass.insert(name);
            }
            commands
        };
        batch.names.into_iter().map(compare).filter(|commands| !commands.is_empty()).collect()
    }

    /// Fails a node that had an agent and is no member, and later removes it.
    fn follow_node(&mut self, name: &str, undecided: &[Uuid], catalog: &Catalog, now: Instant) -> Option<Command> {
        // Take out all that is remembered of this name. What still holds is put back below.
        let failed = self.failed.remove(name);
        let unknown = self.unknown.remove(name);
        if let Some(UnknownHost { due, .. }) = unknown {
            self.timers.remove(&(due, name.into()));
        }
        let node = &catalog.node(name)?.node;
        // A node that is a member needs no command here. Only remember whether its failure is confirmed.
        if let Some(member) = node.id.and_then(|id| self.positions.get(&id)).map(|at| &self.members[*at]) {
            if member.life == MemberStatus::Failed && member.server_port.is_none() && !undecided.contains(&member.id) {
                self.failed.insert(name.into(), member.id);
            }
            return None;
        }
        // Servers are left out, because raft's membership knows more about them.
        if catalog.check(name, SERF_HEALTH).is_none() || is_server(catalog, name) {
            return None;
        }
        // The host had failed, and gossip has dropped it since. So its node goes without a further grace.
        if let Some(reaped) = failed.filter(|id| node.id == Some(*id)) {
            self.failed.insert(name.into(), reaped);
            return Some(gone(node));
        }
        // A leader that has just started does not know all members yet.
        let since = unknown.map_or(now, |unknown| unknown.since);
        if unknown.is_none() && self.is_first_scan && node.id.is_some_and(|id| !has_failed(catalog, id)) {
            self.probes.insert((now + ABSENT_NODE_GRACE, name.into()));
        }
        // The node's check turns critical at `fails`, and the node is removed at `ends`.
        let is_absent = unknown.is_some_and(|unknown| unknown.is_absent);
        let fails = since + if is_absent { ABSENT_NODE_GRACE } else { limits::UNKNOWN_NODE_GRACE };
        let ends = fails.max(since + self.reconnect.unwrap_or(limits::RECONNECT));
        let due = if now < fails { fails } else { ends };
        self.unknown.insert(name.into(), UnknownHost { since, due, is_absent });
        if now >= ends {
            return Some(gone(node));
        }
        self.timers.insert((due, name.into()));
        if now < fails { None } else { register(node.clone(), false, catalog) }
    }
}

fn has_other_name(host: &GossipMember, catalog: &Catalog) -> bool {
    catalog.node_by_id(host.id).is_some_and(|row| !row.node.name.eq_ignore_ascii_case(&host.name))
}

/// The hosts that are listed as left, and still have their node.
pub(super) fn leavers<'a>(members: &'a [GossipMember], catalog: &'a Catalog) -> impl Iterator<Item = Uuid> + 'a {
    let left = members.iter().filter(|one| one.life == MemberStatus::Left && one.server_port.is_none());
    left.map(|host| host.id).filter(|id| catalog.node_by_id(*id).is_some())
}

/// The hosts that are listed as alive, and have failed according to the catalog.
pub(super) fn recoveries<'a>(members: &'a [GossipMember], catalog: &'a Catalog) -> impl Iterator<Item = Uuid> + 'a {
    let alive = members.iter().filter(|one| one.life == MemberStatus::Alive && one.server_port.is_none());
    alive.map(|host| host.id).filter(|id| has_failed(catalog, *id))
}

/// Whether a host is listed as failed, and its check still passes.
pub(super) fn has_new_failure(members: &[GossipMember], catalog: &Catalog) -> bool {
    let mut failed = members.iter().filter(|one| one.life == MemberStatus::Failed && one.server_port.is_none());
    failed
        .any(|host| catalog.check(&host.name, SERF_HEALTH).is_some_and(|row| row.check.status == CheckStatus::Passing))
}

/// The command that makes a member's node match its status in gossip. `None` if there is nothing to change.
fn follow(local: &LocalNodeInfo, member: &GossipMember, catalog: &Catalog) -> Option<Command> {
    let known = catalog.node(&member.name).map(|row| &row.node).filter(|node| node.id == Some(member.id));
    let external = |row: &Arc<NodeRow>| catalog.check(&row.node.name, SERF_HEALTH).is_none();
    let mut replaced = [catalog.node(&member.name), catalog.node_by_id(member.id)].into_iter().flatten();
    match member.life {
        // Joining needs no token. Only the agent's own sync, which needs one, takes over a node without an agent.
        MemberStatus::Alive if known.is_none() && replaced.any(external) => None,
        MemberStatus::Alive => {
            let version = Some(member.version.as_str());
            let node = Node::with_agent(member.id, &member.name, &local.datacenter, member.address.ip(), version);
            // The agent may have registered more data about its node, which stays.
            let node = known.filter(|known| known.address == node.address).cloned().unwrap_or(node);
            register(node, true, catalog)
        }
        MemberStatus::Unknown => None,
        MemberStatus::Failed => register(known?.clone(), false, catalog),
        MemberStatus::Left => known.map(gone),
    }
}

fn gone(node: &Node) -> Command {
    Command::Deregister { node: node.name.clone(), service: None, check: None }
}

/// Registers a node with its health check, unless the catalog has both already.
fn register(node: Node, lives: bool, catalog: &Catalog) -> Option<Command> {
    let check = health(lives);
    let there = catalog.node(&node.name).is_some_and(|row| row.node == node)
        && catalog.check(&node.name, SERF_HEALTH).is_some_and(|row| row.check == check);
    let registration = CatalogRegistration { node, skip_node: false, service: None, checks: vec![check] };
    (!there).then(|| Command::Register(registration.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::leader::changed_nodes::ChangedNodes;
    use crate::state::catalog::Service;
    use crate::state::{CommandEntry, LogTime, State};

    fn member(id: u128, name: &str, life: MemberStatus) -> GossipMember {
        GossipMember {
            id: Uuid::from_u128(id),
            name: name.into(),
            address: format!("10.0.0.{id}:8301").parse().unwrap(),
            server_port: None,
            datacenter: "dc1".into(),
            version: "1.0.0".into(),
            life,
        }
    }

    #[derive(Default)]
    struct Leader {
        hosts: HostReconciler,
        changed: ChangedNodes,
        state: State,
        /// The number of names in all batches.
        compared: usize,
    }

    impl Leader {
        fn apply(&mut self, command: Command) {
            let mut touched = Vec::new();
            self.state.apply(1, &CommandEntry::new(LogTime(0), command), &mut touched);
            self.changed.published(Some(&touched));
        }

        fn plan(&mut self, members: &[GossipMember], confirmed: bool, secs: u64) -> Vec<Command> {
            let now = Instant(0) + Duration::from_secs(secs);
            let batch = self.hosts.next_batch(&members.to_vec().into(), self.changed.take(), self.state.catalog(), now);
            self.compared += batch.names.len();
            self.hosts.reconcile(&identity(), (batch, |_| confirmed), self.state.catalog(), now).concat()
        }

        /// Executes the commands of one batch, and returns their number.
        fn poll(&mut self, members: &[GossipMember], confirmed: bool, secs: u64) -> usize {
            let commands = self.plan(members, confirmed, secs);
            commands.iter().for_each(|command| self.apply(command.clone()));
            commands.len()
        }

        fn status(&self) -> Option<CheckStatus> {
            self.state.catalog().check("c", SERF_HEALTH).map(|row| row.check.status)
        }
    }

    fn identity() -> LocalNodeInfo {
        LocalNodeInfo {
            id: Uuid::from_u128(1),
            name: "one".into(),
            datacenter: "dc1".into(),
            server: true,
            advertise: "10.0.0.1".parse().unwrap(),
            server_port: 8300,
            version: "1.0.0",
        }
    }

    #[test]
    fn a_failure_counts_once_it_is_confirmed_and_a_reaped_host_goes() {
        let mut leader = Leader::default();
        let mut poll = |members: &GossipMembers, confirmed: bool| {
            leader.poll(members, confirmed, 0);
            leader.status()
        };
        let [alive, failed] =
            [MemberStatus::Alive, MemberStatus::Failed].map(|life| Arc::new(vec![member(2, "c", life)]));
        assert_eq!(poll(&alive, true), Some(CheckStatus::Passing));
        assert_eq!(poll(&failed, false), Some(CheckStatus::Passing));
        assert_eq!(
            poll(&GossipMembers::default(), false),
            Some(CheckStatus::Passing),
            "reaped while this server was cut off"
        );
        assert_eq!(poll(&failed, false), Some(CheckStatus::Passing));
        assert_eq!(poll(&failed, true), Some(CheckStatus::Critical));
        assert_eq!(poll(&GossipMembers::default(), true), None);
    }

    #[test]
    fn a_command_that_has_failed_is_proposed_again() {
        let mut leader = Leader::default();
        let members = [member(2, "c", MemberStatus::Alive)];
        assert_eq!(leader.plan(&members, true, 0).len(), 1);
        assert_eq!([leader.poll(&members, true, 0), leader.poll(&members, true, 0)], [1, 0]);
    }

    #[test]
    fn a_member_neither_takes_nor_removes_an_external_node() {
        for (name, id) in [("C", None), ("other", Some(Uuid::from_u128(2)))] {
            let mut leader = Leader::default();
            let node = Node { id, name: name.into(), address: "10.0.0.9".into(), ..Node::default() };
            leader.apply(Command::Register(
                CatalogRegistration { node: node.clone(), ..CatalogRegistration::default() }.into(),
            ));
            for life in [MemberStatus::Failed, MemberStatus::Left, MemberStatus::Alive] {
                assert_eq!(leader.poll(&[member(2, "c", life)], true, 0), 0);
            }
            leader.apply(gone(&node));
            assert_eq!(leader.poll(&[member(2, "c", MemberStatus::Alive)], true, 0), 1, "its name and its id are free");
        }
    }

    #[test]
    fn absent_nodes_fail_in_batches_and_cost_nothing_before_and_after() {
        let mut leader = Leader::default();
        let nodes = 2 * limits::HOSTS_AT_ONCE + 1;
        for number in 0..nodes {
            let node = Node { name: format!("N{number}"), address: "10.0.0.9".into(), ..Node::default() };
            leader.apply(register(node, true, leader.state.catalog()).unwrap());
        }
        for (secs, expected) in [(0, 0), (limits::UNKNOWN_NODE_GRACE.as_secs(), nodes)] {
            let commands = [(); 8].map(|()| leader.poll(&[], true, secs));
            assert!(commands.iter().all(|count| *count <= limits::HOSTS_AT_ONCE));
            assert_eq!(commands.iter().sum::<usize>(), expected);
            leader.compared = 0;
            leader.poll(&[], true, secs + 1);
            assert_eq!((leader.compared, leader.hosts.has_more()), (0, false));
        }
    }

    #[test]
    fn the_nodes_that_a_restore_has_removed_are_forgotten_in_batches() {
        let mut leader = Leader::default();
        for number in 0..=2 * limits::HOSTS_AT_ONCE {
            let node = Node { name: format!("N{number}"), address: "10.0.0.9".into(), ..Node::default() };
            leader.apply(register(node, true, leader.state.catalog()).unwrap());
        }
        (0..3).for_each(|_| _ = leader.poll(&[], true, 0));
        leader.state = State::default();
        leader.changed.published(None);
        let left = [(); 3].map(|()| (leader.poll(&[], true, 0), leader.hosts.count()).1);
        assert_eq!((left, leader.hosts.has_more()), ([limits::HOSTS_AT_ONCE + 1, 1, 0], false));
    }

    #[test]
    fn the_catalog_follows_the_members() {
        let mut leader = Leader::default();
        let [alive, failed, left] =
            [MemberStatus::Alive, MemberStatus::Failed, MemberStatus::Left].map(|life| [member(2, "c", life)]);
        assert_eq!(leader.poll(&alive, true, 0), 1);
        assert_eq!(leader.status(), Some(CheckStatus::Passing));
        assert_eq!(leader.poll(&alive, true, 1), 0, "nothing has changed");
        let node = leader.state.catalog().node("c").unwrap().node.clone();
        leader.apply(register(node.clone(), false, leader.state.catalog()).unwrap());
        assert_eq!(leader.poll(&alive, true, 1), 1, "only the catalog has changed");
        let web = Service { id: "web".into(), name: "web".into(), ..Service::default() };
        let registration = CatalogRegistration { node, skip_node: false, service: Some(web), checks: Vec::new() };
        leader.apply(Command::Register(registration.into()));

        leader.poll(&failed, true, 2);
        assert_eq!(leader.status(), Some(CheckStatus::Critical));
        assert!(leader.state.catalog().service("c", "web").is_some(), "its services stay");
        leader.poll(&alive, true, 3);
        assert_eq!(leader.status(), Some(CheckStatus::Passing));

        // A leader that does not know the members yet must not mark nodes as failed.
        let strangers = limits::UNKNOWN_NODE_GRACE.as_secs();
        assert_eq!([10, 9 + strangers, 10 + strangers].map(|secs| leader.poll(&[], true, secs)), [0, 0, 1]);
        assert_eq!(leader.status(), Some(CheckStatus::Critical));

        leader.poll(&[member(3, "c", MemberStatus::Left)], true, 100);
        assert!(leader.state.catalog().node("c").is_some(), "another node of that name has left");
        leader.poll(&left, true, 101);
        assert!(leader.state.catalog().node("c").is_none() && leader.state.catalog().service("c", "web").is_none());
    }
}

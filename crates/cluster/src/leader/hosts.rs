//! Registers the hosts without a server. The catalog follows the members: an alive host has a node with a passing
//! check. A failed host keeps its services, but its check is critical. A host that has left is removed with everything
//! on it, and so is a failed one after `reconnect_timeout`.
//!
//! [`Hosts`] is a value that gets the facts and returns the commands to propose.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;

use super::registrar::{has_failed, health, is_server};
use crate::gossip::{Life, Member, Members};
use crate::identity::Identity;
use crate::limits;
use crate::state::catalog::{Node, NodeRow, Status};
use crate::state::session::SERF_HEALTH;
use crate::state::{Catalog, Command, Registration};
use crate::world::Instant;

/// What a leader remembers of the hosts.
#[derive(Debug, Default)]
pub(super) struct Hosts {
    /// Nodes in the catalog that had an agent, but are not members, and since when.
    unknown: BTreeMap<String, Instant>,
    /// The members and the catalog's index at the last look. If both are the same, there is nothing to do.
    seen: Option<(Members, u64)>,
    /// The hosts that have failed according to this leader.
    failed: BTreeSet<Uuid>,
    /// `reconnect_timeout`, if the node gossips.
    reconnect: Option<Duration>,
}

impl Hosts {
    pub(super) fn new(reconnect: Option<Duration>) -> Hosts {
        Hosts { reconnect, ..Hosts::default() }
    }

    /// A command has failed, so the next look compares again although nothing has changed.
    pub(super) fn retry(&mut self) {
        self.seen = None;
    }

    /// The commands that make the catalog equal to the members. `registrar.rs` registers the servers. The list can be
    /// wrong, so what it says of a host only counts once it is `confirmed`.
    pub(super) fn reconcile(
        &mut self,
        own: &Identity,
        (members, confirmed): (&Members, impl Fn(&Member) -> bool),
        (catalog, index): (&Catalog, u64),
        now: Instant,
    ) -> Vec<Command> {
        let same = self.seen.as_ref().is_some_and(|(seen, at)| Arc::ptr_eq(seen, members) && *at == index);
        if same && self.unknown.is_empty() {
            return Vec::new();
        }
        self.seen = Some((members.clone(), index));
        let mut commands = Vec::new();
        for host in members.iter().filter(|one| one.server_port.is_none()) {
            let (command, failed) = (follow(own, host, catalog), host.life == Life::Failed);
            self.failed.remove(&host.id);
            if command.is_some() && !confirmed(host) {
                self.seen = None;
                continue;
            }
            self.failed.extend(failed.then_some(host.id));
            commands.extend(command);
        }
        self.failed.retain(|id| catalog.node_by_id(*id).is_some());
        let by_id: BTreeMap<Uuid, &Member> = members.iter().map(|member| (member.id, member)).collect();
        let with_agent = |name: &str| {
            // Servers are left out, because raft's membership knows more about them.
            catalog.check(name, SERF_HEALTH).is_some() && !is_server(catalog, name)
        };
        let unknown = catalog.nodes().map(|row| &row.node).filter(|node| with_agent(&node.name));
        let unknown: Vec<&Node> = unknown.filter(|node| node.id.is_none_or(|id| !by_id.contains_key(&id))).collect();
        self.unknown.retain(|name, _| unknown.iter().any(|node| node.name == *name));
        for node in unknown {
            let since = *self.unknown.entry(node.name.clone()).or_insert(now);
            // A leader that has just started does not know all members yet.
            let silent = now.since(since);
            let reaped = node.id.is_some_and(|id| self.failed.contains(&id));
            if reaped || silent >= self.reconnect.unwrap_or(limits::RECONNECT).max(limits::UNKNOWN_NODE_GRACE) {
                commands.push(gone(node));
            } else if silent >= limits::UNKNOWN_NODE_GRACE {
                commands.extend(register(node.clone(), false, catalog));
            }
        }
        commands
    }
}

/// The hosts that are listed as left, and still have their node.
pub(super) fn leavers<'a>(members: &'a [Member], catalog: &'a Catalog) -> impl Iterator<Item = Uuid> + 'a {
    let left = members.iter().filter(|one| one.life == Life::Left && one.server_port.is_none());
    left.map(|host| host.id).filter(|id| catalog.node_by_id(*id).is_some())
}

/// The hosts that are listed as alive, and have failed according to the catalog.
pub(super) fn recoveries<'a>(members: &'a [Member], catalog: &'a Catalog) -> impl Iterator<Item = Uuid> + 'a {
    let alive = members.iter().filter(|one| one.life == Life::Alive && one.server_port.is_none());
    alive.map(|host| host.id).filter(|id| has_failed(catalog, *id))
}

/// Whether a host is listed as failed, and its check still passes.
pub(super) fn has_new_failure(members: &[Member], catalog: &Catalog) -> bool {
    let mut failed = members.iter().filter(|one| one.life == Life::Failed && one.server_port.is_none());
    failed.any(|host| catalog.check(&host.name, SERF_HEALTH).is_some_and(|row| row.check.status == Status::Passing))
}

fn follow(own: &Identity, member: &Member, catalog: &Catalog) -> Option<Command> {
    let known = catalog.node(&member.name).map(|row| &row.node).filter(|node| node.id == Some(member.id));
    let external = |row: &Arc<NodeRow>| catalog.check(&row.node.name, SERF_HEALTH).is_none();
    let mut replaced = [catalog.node(&member.name), catalog.node_by_id(member.id)].into_iter().flatten();
    match member.life {
        // Joining needs no token. Only the agent's own sync, which needs one, takes over a node without an agent.
        Life::Alive if known.is_none() && replaced.any(external) => None,
        Life::Alive => {
            let version = Some(member.version.as_str());
            let node = Node::with_agent(member.id, &member.name, &own.datacenter, member.address.ip(), version);
            // The agent may have registered more data about its node, which stays.
            let node = known.filter(|known| known.address == node.address).cloned().unwrap_or(node);
            register(node, true, catalog)
        }
        Life::Unknown => None,
        Life::Failed => register(known?.clone(), false, catalog),
        Life::Left => known.map(gone),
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
    let registration = Registration { node, skip_node: false, service: None, checks: vec![check] };
    (!there).then(|| Command::Register(registration.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::catalog::Service;
    use crate::state::{Entry, LogTime, State};

    fn member(id: u128, name: &str, life: Life) -> Member {
        Member {
            id: Uuid::from_u128(id),
            name: name.into(),
            address: format!("10.0.0.{id}:8301").parse().unwrap(),
            server_port: None,
            datacenter: "dc1".into(),
            version: "1.0.0".into(),
            life,
        }
    }

    fn apply(state: &mut State, commands: Vec<Command>) -> usize {
        let count = commands.len();
        for command in commands {
            state.apply(1, &Entry { time: LogTime(0), request: None, command, rights: None }, &mut Vec::new());
        }
        count
    }

    fn identity() -> Identity {
        Identity {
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
        let (mut hosts, mut state) = (Hosts::default(), State::default());
        let mut look = |members: &Members, confirmed: bool| {
            let catalog = (state.catalog(), state.revision());
            let commands = hosts.reconcile(&identity(), (members, |_| confirmed), catalog, Instant(0));
            apply(&mut state, commands);
            state.catalog().check("c", SERF_HEALTH).map(|row| row.check.status)
        };
        let [alive, failed] = [Life::Alive, Life::Failed].map(|life| Arc::new(vec![member(2, "c", life)]));
        assert_eq!(look(&alive, true), Some(Status::Passing));
        assert_eq!(look(&failed, false), Some(Status::Passing));
        assert_eq!(look(&Members::default(), false), Some(Status::Passing), "reaped while this server was cut off");
        assert_eq!(look(&failed, false), Some(Status::Passing));
        assert_eq!(look(&failed, true), Some(Status::Critical));
        assert_eq!(look(&Members::default(), true), None);
    }

    #[test]
    fn a_command_that_has_failed_is_proposed_again() {
        let (mut hosts, state, members) =
            (Hosts::default(), State::default(), vec![member(2, "c", Life::Alive)].into());
        let look = |hosts: &mut Hosts| {
            hosts.reconcile(&identity(), (&members, |_| true), (state.catalog(), 0), Instant(0)).len()
        };
        assert_eq!([look(&mut hosts), look(&mut hosts)], [1, 0]);
        hosts.retry();
        assert_eq!(look(&mut hosts), 1);
    }

    #[test]
    fn a_member_neither_takes_nor_removes_an_external_node() {
        for (name, id) in [("C", None), ("other", Some(Uuid::from_u128(2)))] {
            let mut state = State::default();
            let node = Node { id, name: name.into(), address: "10.0.0.9".into(), ..Node::default() };
            apply(&mut state, vec![Command::Register(Registration { node, ..Registration::default() }.into())]);
            for life in [Life::Alive, Life::Failed, Life::Left] {
                assert_eq!(follow(&identity(), &member(2, "c", life), state.catalog()), None);
            }
        }
    }

    #[test]
    fn the_catalog_follows_the_members() {
        let own = identity();
        let (mut hosts, mut state) = (Hosts::default(), State::default());
        let mut look = |state: &mut State, members: Vec<Member>, secs: u64| {
            let now = Instant(0) + Duration::from_secs(secs);
            let index = state.revision();
            let commands = hosts.reconcile(&own, (&Arc::new(members), |_| true), (state.catalog(), index), now);
            apply(state, commands)
        };
        let status = |state: &State| state.catalog().check("c", SERF_HEALTH).map(|row| row.check.status);

        assert_eq!(look(&mut state, vec![member(2, "c", Life::Alive)], 0), 1);
        assert_eq!(status(&state), Some(Status::Passing));
        assert_eq!(look(&mut state, vec![member(2, "c", Life::Alive)], 1), 0, "nothing has changed");
        let node = state.catalog().node("c").unwrap().node.clone();
        let web = Service { id: "web".into(), name: "web".into(), ..Service::default() };
        let registration = Registration { node, skip_node: false, service: Some(web), checks: Vec::new() };
        apply(&mut state, vec![Command::Register(registration.into())]);

        look(&mut state, vec![member(2, "c", Life::Failed)], 2);
        assert_eq!(status(&state), Some(Status::Critical));
        assert!(state.catalog().service("c", "web").is_some(), "its services stay");
        look(&mut state, vec![member(2, "c", Life::Alive)], 3);
        assert_eq!(status(&state), Some(Status::Passing));

        // A leader that does not know the members yet must not mark nodes as failed.
        let strangers = limits::UNKNOWN_NODE_GRACE.as_secs();
        assert_eq!(look(&mut state, vec![], 10), 0);
        assert_eq!(look(&mut state, vec![], 9 + strangers), 0);
        assert_eq!(look(&mut state, vec![], 10 + strangers), 1);
        assert_eq!(status(&state), Some(Status::Critical));

        look(&mut state, vec![member(3, "c", Life::Left)], 100);
        assert!(state.catalog().node("c").is_some(), "another node of that name has left");
        look(&mut state, vec![member(2, "c", Life::Left)], 101);
        assert!(state.catalog().node("c").is_none() && state.catalog().service("c", "web").is_none());
    }
}

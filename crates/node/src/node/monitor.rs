//! Looks for the problems that no failure announces: a limit that is near, a wrong clock, a missing server.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::obstacles::{ImporterActivity, RuleGaps, delayed_locks, lost_secrets};
use super::prefix_quotas::NearPrefixQuotas;
use super::unapplied::UnappliedEntries;
use super::unsafe_settings::ExposedPort;
use crate::budget::BudgetResource;
use crate::connection_limiter::ConnectionLimiter;
use crate::context::{DataBackend, ProtocolContext};
use crate::fork::former;
use crate::gossip::{GossipMember, GossipMembers, MemberStatus};
use crate::identity::OLDEST_RUNNING_RELEASE;
use crate::limits;
use crate::rpc::enrollment::hosts::HostTrustStore;
use crate::state::catalog::CheckStatus;
use crate::state::enrollment::view::EnrollmentView;
use crate::state::fork::ForkView;
use crate::state::session::SERF_HEALTH;
use crate::state::{State, WatchSubject};
use crate::store::Store;
use crate::telemetry::problems;
use crate::wan::WeakWan;
use crate::world::problems::Cures;
use crate::world::{ProblemKind, Usage, World};

/// How often a client agent looks whether it has followed another cluster.
const FORMER_CLUSTER_POLL: Duration = Duration::from_secs(10);
/// How often a node compares its resource usage with its limits, and its clock with the cluster's.
const MONITOR_INTERVAL: Duration = Duration::from_secs(5);
/// How often a node checks its memory usage. This check also counts the open files, so it costs more.
const MEMORY_INTERVAL: Duration = Duration::from_secs(20);
/// Usage of this percentage of a limit is reported as a problem.
const NEAR_LIMIT_PERCENT: u64 = 80;

const MIB: u64 = limits::MIB as u64;

pub(super) struct ProblemMonitor {
    pub context: Arc<ProtocolContext>,
    pub members: Option<watch::Receiver<GossipMembers>>,
    pub wan: Option<WeakWan>,
    /// The connections of each port, by its name in `ports`.
    pub ports: Vec<(&'static str, Arc<ConnectionLimiter>)>,
    pub etcd: Option<ExposedPort>,
    pub data_dir: Option<PathBuf>,
    /// Those of a host with a join token. It has a roll once a move to join tokens is finished.
    pub hosts: Option<HostTrustStore>,
}

#[derive(Default)]
struct FailedRollouts {
    /// The index of the reports that `causes` come from.
    index: u64,
    /// By folder. They quote no host, whose error needs the permission to read the folder.
    causes: Vec<(String, String)>,
}

impl FailedRollouts {
    /// Looks for failed rollouts again, if they can have changed. A failure begins only with a change of the hosts'
    /// reports, but any write can end it.
    async fn refresh(&mut self, world: &World, state: Box<State>) {
        let index = state.index_of(WatchSubject::Report);
        if index == self.index && self.causes.is_empty() {
            return;
        }
        let cause = |hosts: usize| format!("hosts that have failed or dropped out: {hosts}; see quorate kv status");
        // This reads the history of each folder with a report, so it runs on another thread.
        let find = move || state.failed_rollouts().map(|(folder, hosts)| (folder.to_string(), cause(hosts))).collect();
        if let Ok(causes) = world.blocking(find).await {
            (self.causes, self.index) = (causes, index);
        }
    }
}

impl ProblemMonitor {
    /// Runs until it is dropped.
    pub async fn run(self) {
        let register = self.context.world.problems();
        self.context.metrics.register(move || vec![problems::metric(&register)]);
        // A disk that hangs must not stop the other checks.
        tokio::join!(self.watch_node(), self.watch_disk(), self.watch_former_cluster());
    }

    /// On a client agent, reports a recent change of its cluster, which only a file records. Returns at once on a
    /// server.
    async fn watch_former_cluster(&self) {
        let (world, Some(dir), None) = (&self.context.world, &self.data_dir, self.context.backend.store()) else {
            return;
        };
        loop {
            world.problems().replace(ProblemKind::ClusterChanged, former::change_of_agent(world, dir).await);
            world.sleep(FORMER_CLUSTER_POLL).await;
        }
    }

    /// Checks the node at each interval, and updates the register of problems.
    async fn watch_node(&self) {
        let world = &self.context.world;
        let mut usage = None;
        let mut rollouts = FailedRollouts::default();
        let mut importers = ImporterActivity::default();
        let mut rule_gaps = RuleGaps::default();
        let mut prefix_quotas = NearPrefixQuotas::default();
        let mut entries = UnappliedEntries::default();
        let mut measured_at = world.clock.now();
        loop {
            if self.hosts.as_ref().is_some_and(|hosts| hosts.roll().is_some()) {
                world.problems().note_join_tokens();
            }
            world.sleep(MONITOR_INTERVAL).await;

            // Memory is measured at an interval of its own.
            if world.spawn.memory_limit().is_some() && world.clock.now().since(measured_at) >= MEMORY_INTERVAL {
                let process = world.spawn.clone();
                usage = world.blocking(move || process.usage()).await.ok().flatten();
                measured_at = world.clock.now();
            }

            // The checks of every node.
            match self.context.backend.store() {
                Some(store) => problems::check_clock(world, store.raft().time(), Duration::ZERO),
                None => world.problems().replace(ProblemKind::NoServer, self.missing_server()),
            }
            world.problems().replace(ProblemKind::HistoryLost, self.dissenters());
            world.problems().replace(ProblemKind::LimitNear, self.near_limits(usage.as_ref()));
            world.problems().replace(ProblemKind::HostOutdated, self.outdated_hosts());

            // The checks of the replicated state, which only a server has.
            if let Some(store) = self.context.backend.store() {
                rollouts.refresh(world, store.read_local(State::clone).into()).await;
                world.problems().replace(ProblemKind::RolloutFailed, rollouts.causes.clone());
                let unapplied = if is_leader(store) { entries.of(world, store).await } else { Vec::new() };
                world.problems().replace(ProblemKind::ConfigNotApplied, unapplied);
                self.check_as_leader(store, &mut rule_gaps);
                self.check_locks_and_imports(store, &mut importers);
                prefix_quotas.report(world, is_leader(store).then(|| store.read_local(State::clone).into())).await;
            }
            if let Some((port, store)) = self.etcd.as_ref().zip(self.context.backend.store()) {
                let outcome = port.check(store.read_local(|state| state.users().is_enabled()));
                world.problems().observe(ProblemKind::UnsafeSetting, "ports.etcd", &outcome);
            }
            world.problems().sweep();
        }
    }

    /// Reports the problems of the whole cluster. A server that does not lead clears them.
    fn check_as_leader(&self, store: &Store, rule_gaps: &mut RuleGaps) {
        let world = &self.context.world;
        let missing = read_if_leader(store, |state| self.missing_hosts(state));
        world.problems().replace(ProblemKind::HostMissing, missing);
        let unfinished = if is_leader(store) { self.unfinished_move(&store.read_local(State::clone)) } else { None };
        world.problems().replace(ProblemKind::MoveUnfinished, unfinished);
        let lost = read_if_leader(store, lost_secrets);
        world.problems().replace(ProblemKind::SecretsLost, lost);
        let gaps = read_if_leader(store, |state| rule_gaps.of(state));
        world.problems().replace(ProblemKind::RuleGap, gaps);
        let drill = read_if_leader(store, |state| self.drill(state));
        world.problems().replace(ProblemKind::Drill, drill);
        let changes = read_if_leader(store, |state| former::changes_of_datacenters(world, state));
        world.problems().replace(ProblemKind::ClusterChanged, changes);
    }

    /// Reports delayed locks and stalled imports.
    fn check_locks_and_imports(&self, store: &Store, importers: &mut ImporterActivity) {
        let world = &self.context.world;
        let delayed = store.log_now().map(|now| store.read_local(|state| delayed_locks(state, now)));
        world.problems().replace(ProblemKind::LocksDelayed, delayed.unwrap_or_default());
        // Only the leader reports it, but each server keeps count, so that the problem outlasts an election.
        let stalled = store.read_local(|state| importers.stalled(state, world.clock.now()));
        let stalled = if is_leader(store) { stalled } else { Vec::new() };
        world.problems().replace(ProblemKind::ImportStalled, stalled);
    }

    /// The hosts that have seen what the cluster lacks. Both sides report that, because gossip may not connect them.
    fn dissenters(&self) -> Vec<(String, String)> {
        let hosts = match &self.context.backend {
            DataBackend::Server(store) => store.unchecked().dissenters(),
            DataBackend::Client(forwarder) => Vec::from_iter(forwarder.objection().map(|_| forwarder.name().into())),
        };
        let cause =
            |host: &str| format!("{host} has seen a later point of the history, and uses these servers no more");
        hosts.iter().map(|host| (host.clone(), cause(host))).collect()
    }

    /// The subject and the cause of `NoServer`, if no member is a server that this client agent can use.
    fn missing_server(&self) -> Option<(String, String)> {
        let members = self.members.as_ref()?.borrow().clone();
        let cause = if members.iter().any(|one| one.server_port.is_some() && one.life == MemberStatus::Alive) {
            "the live servers run a release that is too old"
        } else if members.len() > 1 {
            "no member is a live server"
        } else {
            "it knows no other member"
        };
        members
            .iter()
            .all(|one| one.server().is_none())
            .then(|| (self.context.identity.datacenter.clone(), cause.into()))
    }

    /// The leader names every outdated host, also those of other datacenters. Other nodes name the servers that they miss.
    fn outdated_hosts(&self) -> BTreeMap<String, String> {
        let store = self.context.backend.store();
        let leads = store.is_some_and(Store::leads);
        // A client agent that has a server, and a follower that has a leader, miss nobody.
        if !leads && store.map_or_else(|| self.missing_server().is_none(), Store::knows_leader) {
            return BTreeMap::new();
        }
        // Only Raft knows of a server that does not gossip.
        let refused = store.map(|store| store.raft().outdated_servers()).unwrap_or_default();
        let cause = format!("this server is older than quorate {OLDEST_RUNNING_RELEASE}");
        let mut hosts = BTreeMap::from_iter(refused.into_iter().map(|name| (name, cause.clone())));

        let mut lists = Vec::from_iter(self.members.iter().map(|members| members.borrow().clone()));
        if leads && let Some(wan) = self.wan.as_ref().and_then(WeakWan::upgrade) {
            lists.extend(wan.datacenters().iter().map(|datacenter| datacenter.servers.borrow().clone()));
        }
        for member in lists.iter().flat_map(|members| members.iter()) {
            if member.life == MemberStatus::Alive && member.is_outdated() && (leads || member.server_port.is_some()) {
                let GossipMember { name, datacenter, version, .. } = member;
                let role = if member.server_port.is_some() { "server" } else { "client agent" };
                let cause = format!(
                    "this {role} of {datacenter} runs quorate {version}, which is older than {OLDEST_RUNNING_RELEASE}"
                );
                hosts.insert(name.clone(), cause);
            }
        }
        hosts
    }

    /// The enrolled hosts that the catalog has given up, and that gossip does not know, as after a rebuild at new
    /// addresses. No other node can report them.
    fn missing_hosts(&self, state: &State) -> Vec<(String, String)> {
        let Some(members) = self.members.as_ref().filter(|_| state.cluster_ca().is_some()) else { return Vec::new() };
        let failed =
            state.catalog().checks_with_status(CheckStatus::Critical).filter(|row| &*row.check.id == SERF_HEALTH);
        let mut hosts = BTreeSet::from_iter(failed.filter_map(|row| Some(&state.enrolled_host(&row.node_name)?.name)));
        if !hosts.is_empty() {
            for member in members.borrow().iter() {
                hosts.remove(&member.name);
            }
        }
        let cause = "it is in the catalog, but these servers have not heard of it";
        hosts.into_iter().map(|name| (name.clone(), cause.into())).collect()
    }

    /// The subject and the cause of `Drill`, if this cluster is a fork that nobody has declared the successor. Without
    /// join tokens, a recovery needs no declaration.
    fn drill(&self, state: &State) -> Option<(String, String)> {
        let is_drill = ForkView::of(state).is_drill() && EnrollmentView::of(state).roll().is_some();
        let cause = "it continues the data of another cluster, and was not declared its successor";
        is_drill.then(|| (self.context.identity.datacenter.clone(), cause.into()))
    }

    /// The subject and the cause of `MoveUnfinished`, while a running cluster moves to join tokens.
    fn unfinished_move(&self, state: &State) -> Option<(String, String)> {
        let nodes = EnrollmentView::of(state)
            .is_moving()
            .then(|| EnrollmentView::of(state).unenrolled_nodes().take(limits::UNENROLLED_NAMES))?;
        let cause = match Vec::from_iter(nodes.map(|node| &*node.name)).join(", ") {
            names if names.is_empty() => "all hosts have enrolled, but others are still admitted".into(),
            names => format!("these hosts have not enrolled: {names}"),
        };
        Some((self.context.identity.datacenter.clone(), cause))
    }

    fn near_limits(&self, usage: Option<&Usage>) -> Vec<(String, String)> {
        let ProtocolContext { world, budgets, backend, .. } = &*self.context;
        let mut near = Vec::new();
        let mut check = |subject: &str, used: u64, limit: u64, unit: &str, setting: &str| {
            if limit > 0 && used.saturating_mul(100) / limit >= NEAR_LIMIT_PERCENT {
                near.push((subject.into(), format!("{used} of {limit} {unit} are in use; see {setting}")));
            }
        };
        if let Some(store) = backend.store()
            && let Some(quota) = store.read_local(State::storage_quota)
        {
            check(
                "storage quota",
                store.read_local(State::stored_bytes),
                quota,
                "bytes",
                "quorate usage, and quorate operator cluster set -quota-bytes",
            );
        }
        if let Some((usage, limit)) = usage.zip(world.spawn.memory_limit()) {
            check("memory", usage.anonymous / MIB, limit / MIB, "MiB", "limits.memory");
        }
        // Requests wait for the other budgets, so a burst may fill them.
        for (resource, unit) in [
            (BudgetResource::Streams, "requests"),
            (BudgetResource::Waits, "waits"),
            (BudgetResource::Watches, "bytes"),
        ] {
            let capacity = budgets.memory().capacity(resource) as u64;
            check(resource.name(), budgets.usage(resource).used as u64, capacity, unit, "limits.memory");
        }
        for (port, limiter) in &self.ports {
            let setting = "the limit of open files (ulimit -Hn, or LimitNOFILE in systemd)";
            check(&format!("ports.{port}"), limiter.used() as u64, limiter.capacity() as u64, "connections", setting);
        }
        near
    }

    async fn watch_disk(&self) {
        let Some((store, dir)) = self.context.backend.store().zip(self.data_dir.as_ref()) else { return };
        let world = &self.context.world;
        loop {
            let needed = store.disk_needs().recommended;
            match world.disk.available_bytes(dir).await {
                Ok(Some(free)) if free < needed => {
                    let cause = format!("{} MiB are free, and this server should have {}", free / MIB, needed / MIB);
                    world.problems().report(ProblemKind::DiskLow, dir.display(), cause);
                }
                _ => world.problems().resolve(ProblemKind::DiskLow, dir.display()),
            }
            world.sleep(MONITOR_INTERVAL).await;
        }
    }
}

fn is_leader(store: &Store) -> bool {
    store.raft().leads_in().is_some()
}

/// Reads the local state on the leader. Any other server gets the empty value.
fn read_if_leader<T: Default>(store: &Store, read: impl FnOnce(&State) -> T) -> T {
    if is_leader(store) { store.read_local(read) } else { T::default() }
}

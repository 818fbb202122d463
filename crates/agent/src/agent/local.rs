//! The services and checks of this node, with their definitions and results.
//!
//! [`LocalState`] is a value without a clock, a disk or a network. Its caller tells it what happens and when. It says
//! which checks to run ([`LocalState::due`]) and what to send to the cluster ([`LocalState::unsent`]).
//!
//! As in the catalog, ids that differ only in case are the same.

mod aliases;
mod load;
mod persistence;
mod quota;
mod register;
mod sidecars;
mod tokens;
mod unsent;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

use super::check_method::{CheckMethod, output_limit};
use super::probe::{CheckProbe, ProbeResult};
use super::status::{self, StatusTracker};
use crate::api::definition::{CheckDefinition, ServiceDefinition};
use crate::api::phrase;
use crate::config::CheckRules;
use crate::limits;
use crate::state::catalog::{Check, CheckStatus, Service};
use crate::state::index::{OrdMap, OrdSet};
use crate::world::Instant;
use aliases::AffectedAliases;
use quota::RegistrationQuota;
pub(super) use tokens::Credential;
use unsent::UnsyncedQueue;

/// How often an alias check reads the checks of another node.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);
/// Changes of a check's status that are remembered.
const STATUS_CHANGES: usize = 100;

/// The id of the check that a node has during its maintenance.
pub const NODE_MAINTENANCE: &str = "_node_maintenance";
/// The beginning of the id of the check that a service has during its maintenance.
pub const SERVICE_MAINTENANCE: &str = "_service_maintenance:";

/// Why a request was refused. Then nothing has changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RegistrationError {
    /// The request is wrong and can never succeed.
    Invalid(String),
    /// This agent has no such service or check.
    Missing(String),
    /// The configuration of the agent or the kind of the check does not allow it.
    Denied(String),
}

type Result<T, E = RegistrationError> = std::result::Result<T, E>;

/// Who defined something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefinitionSource {
    /// A program, by HTTP. The agent stores the definition.
    Program,
    /// The configuration. A reload replaces the definition.
    Configuration,
}

/// The id of a service or a check, in lower case.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RegistrationId {
    Node,
    Service(String),
    Check(String),
}

/// A definition as it is stored.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum PersistedDefinition {
    /// A service, without its checks.
    Service(Box<ServiceDefinition>),
    Check(Box<CheckDefinition>),
}

impl PersistedDefinition {
    /// The id of the service or check.
    pub fn item(&self) -> RegistrationId {
        match self {
            PersistedDefinition::Service(service) => RegistrationId::Service(service.own_id().to_ascii_lowercase()),
            PersistedDefinition::Check(check) => RegistrationId::Check(own_id(check)),
        }
    }
}

/// A service of this node.
#[derive(Debug, Clone, PartialEq)]
pub struct LocalService {
    /// The service, as it should be in the catalog.
    pub service: Service,
    /// Its definition, without its checks.
    pub definition: ServiceDefinition,
    pub source: DefinitionSource,
}

/// A check of this node.
#[derive(Debug, Clone, PartialEq)]
pub struct LocalCheck {
    /// The check, as it should be in the catalog.
    pub check: Check,
    pub definition: CheckDefinition,
    pub source: DefinitionSource,
    work: CheckMethod,
    tracker: StatusTracker,
    /// When the check is due next.
    next: Option<Instant>,
    /// Identifies this definition, so that results of an older one are ignored.
    run: u64,
    /// Since when the check has been critical.
    critical: Option<Instant>,
    /// The times when its status changed, newest last.
    status_changes: VecDeque<Instant>,
    /// The number of its last change that had to be synced at once.
    pub(super) last_change: u64,
}

/// A check that is due.
#[derive(Debug, Clone, PartialEq)]
pub struct DueCheck {
    /// The check's id in lower case.
    pub id: String,
    /// The number to return with the result.
    pub run: u64,
    pub what: CheckAction,
}

/// What the agent does for a check that is due.
#[derive(Debug, Clone, PartialEq)]
pub enum CheckAction {
    /// Run a probe.
    Probe(CheckProbe),
    /// Read the checks of another node, or of a service on it, from the catalog.
    Follow {
        node: String,
        /// The id of the service. `None` for the checks of the node itself.
        service: Option<String>,
    },
}

/// The services and checks of this node. A clone shares them, so a change with several parts can be undone cheaply.
#[derive(Debug, Clone)]
pub struct LocalState {
    /// This node's name.
    node: String,
    rules: CheckRules,
    sidecar_ports: std::ops::RangeInclusive<u16>,
    services: OrdMap<String, LocalService>,
    checks: OrdMap<String, LocalCheck>,
    /// The checks by the time when they are due.
    schedule: OrdSet<(Instant, String)>,
    /// The checks by their service. The checks of the node have an empty text there.
    of_service: OrdSet<(String, String)>,
    /// The services by their names in lower case, and by their ports.
    by_name: OrdSet<(String, String)>,
    by_port: OrdSet<(u16, String)>,
    /// The checks that are critical.
    critical: OrdSet<String>,
    /// The alias checks that follow other checks on this node, by their target as `of_service` names it.
    followers: OrdSet<(String, String)>,
    /// Those whose target has changed since their last update.
    stale_aliases: BTreeSet<String>,
    /// The services that have changed since the agent last woke their watchers.
    pub(super) changed_services: BTreeSet<String>,
    /// What to send to the cluster, and when.
    unsent: UnsyncedQueue,
    /// The services and checks that were sent or retagged since the last comparison with the catalog.
    unverified: OrdSet<RegistrationId>,
    /// The credentials of removed items, until the catalog has taken the removal.
    removed: OrdMap<RegistrationId, Credential>,
    /// The checks of each removed service, until the catalog has taken the removal. If the service is registered again
    /// before that, the agent must remove them one by one.
    orphans: OrdMap<String, BTreeSet<String>>,
    /// The services that wait for the first comparison with the catalog, which may have other tags for them.
    deferred: Vec<String>,
    /// The services whose new tags the catalog has not taken yet. Its old ones must not override them.
    new_tags: OrdSet<String>,
    /// The changed definitions that are not stored yet, each with the number of its change.
    unpersisted: OrdMap<RegistrationId, u64>,
    quota: RegistrationQuota,
    /// The number of changes to store so far.
    writes: u64,
    /// The number of changes so far.
    changes: u64,
}

impl LocalState {
    /// Creates an empty value for the node with this name.
    pub fn new(node: String, rules: CheckRules) -> LocalState {
        LocalState {
            node,
            rules,
            sidecar_ports: limits::SIDECAR_PORTS,
            services: OrdMap::default(),
            checks: OrdMap::default(),
            schedule: OrdSet::default(),
            of_service: OrdSet::default(),
            by_name: OrdSet::default(),
            by_port: OrdSet::default(),
            critical: OrdSet::default(),
            followers: OrdSet::default(),
            stale_aliases: BTreeSet::new(),
            changed_services: BTreeSet::new(),
            unsent: UnsyncedQueue::default(),
            unverified: OrdSet::default(),
            removed: OrdMap::default(),
            orphans: OrdMap::default(),
            deferred: Vec::new(),
            new_tags: OrdSet::default(),
            unpersisted: OrdMap::default(),
            quota: RegistrationQuota::default(),
            writes: 0,
            changes: 0,
        }
    }

    /// What the agent's configuration allows.
    pub fn rules(&self) -> &CheckRules {
        &self.rules
    }

    /// All services, by id.
    pub fn services(&self) -> impl Iterator<Item = &LocalService> {
        self.services.values()
    }

    pub fn service(&self, id: &str) -> Option<&LocalService> {
        self.services.get(&id.to_ascii_lowercase())
    }

    /// The instances of a service, by id.
    pub fn services_named(&self, name: &str) -> impl Iterator<Item = &LocalService> {
        self.by_name.group(name.to_ascii_lowercase()).filter_map(|id| self.services.get(id))
    }

    /// All checks, by id.
    pub fn checks(&self) -> impl Iterator<Item = &LocalCheck> {
        self.checks.values()
    }

    pub fn check(&self, id: &str) -> Option<&LocalCheck> {
        self.checks.get(&id.to_ascii_lowercase())
    }

    /// The number of changes so far. To wait for a change, wait for its number.
    pub fn changes(&self) -> u64 {
        self.changes
    }

    /// The checks that decide the status of a service: its own, and those of the node.
    pub fn checks_of(&self, service: &str) -> impl Iterator<Item = &Check> {
        self.ids_under("").into_iter().chain(self.ids_under(service)).map(|id| &self.checks[&id].check)
    }

    /// Removes a service with its checks and its sidecar.
    pub fn deregister(&mut self, id: &str, now: Instant) -> Result<()> {
        let key = id.to_ascii_lowercase();
        let service = self.unlist_service(&key).ok_or_else(|| unknown("service", id))?;
        self.removed
            .insert(RegistrationId::Service(key.clone()), Credential::new(&service.definition.token, service.source));
        self.mark_unpersisted(RegistrationId::Service(key.clone()));
        self.unverified.remove(&RegistrationId::Service(key.clone()));
        // The cluster removes the checks together with their service.
        for check in self.ids_under(&key) {
            self.forget_check(&check);
            self.unsent.remove(&RegistrationId::Check(check.clone()));
            self.orphans.entry(key.clone()).or_default().insert(check);
        }
        self.schedule_sync(RegistrationId::Service(key), now);
        self.follow(now);
        self.sidecar_of(id).map_or(Ok(()), |sidecar| self.deregister(&sidecar, now))
    }

    pub fn deregister_check(&mut self, id: &str, now: Instant) -> Result<()> {
        let key = id.to_ascii_lowercase();
        if !self.checks.contains_key(&key) {
            return Err(unknown("check", id));
        }
        self.drop_check(&key, now);
        self.follow(now);
        Ok(())
    }

    /// Takes the status that a program reports for its TTL check, and starts the TTL anew.
    pub fn report(&mut self, id: &str, status: CheckStatus, output: &str, now: Instant) -> Result<()> {
        let key = id.to_ascii_lowercase();
        let entry = self.checks.get(&key).ok_or_else(|| unknown("check", id))?;
        let CheckMethod::Report { within } = entry.work else {
            return Err(RegistrationError::Denied(phrase::no_ttl(id)));
        };
        let max = match entry.definition.output_max_size {
            0 => self.rules.output,
            max => self.rules.output.min(max as usize),
        };
        let output = status::beginning(output, max);
        self.plan(&key, Some(now + within));
        self.stand(&key, status, output, now);
        self.follow(now);
        Ok(())
    }

    /// Starts maintenance of the node or of a service, or ends it if `reason` is `None`. During maintenance, another
    /// reason changes nothing.
    pub fn maintain(&mut self, service: Option<&str>, reason: Option<&str>, now: Instant) -> Result<()> {
        self.maintain_with(service, reason, String::new(), now)
    }

    /// Like [`LocalState::maintain`], with the token that syncs the check. It replaces an earlier one, which may be
    /// gone.
    pub(super) fn maintain_with(
        &mut self,
        service: Option<&str>,
        reason: Option<&str>,
        token: String,
        now: Instant,
    ) -> Result<()> {
        let service = match service {
            None => None,
            Some(id) => Some(self.service(id).ok_or_else(|| unknown("service", id))?.service.id.clone()),
        };
        let (id, name, what) = match &service {
            None => (NODE_MAINTENANCE.into(), "Node Maintenance Mode", "node"),
            Some(id) => (format!("{SERVICE_MAINTENANCE}{id}"), "Service Maintenance Mode", "service"),
        };
        match (self.check(&id), reason) {
            (Some(entry), Some(_)) if !token.is_empty() => {
                self.register_check(CheckDefinition { token, ..entry.definition.clone() }, entry.source, now)
            }
            (Some(_), Some(_)) | (None, None) => Ok(()),
            (Some(_), None) => self.deregister_check(&id, now),
            (None, Some(reason)) => {
                let notes = match reason {
                    "" => format!("This {what} is in maintenance. There is no reason given."),
                    reason => reason.into(),
                };
                let service_id = service.unwrap_or_default();
                let definition =
                    CheckDefinition { id, name: name.into(), notes, service_id, token, ..CheckDefinition::default() };
                self.register_check(definition, DefinitionSource::Program, now)
            }
        }
    }

    /// Replaces all definitions of the configuration. What has not changed keeps running undisturbed.
    pub fn reload(
        &mut self,
        rules: CheckRules,
        mut services: Vec<ServiceDefinition>,
        checks: Vec<CheckDefinition>,
        now: Instant,
    ) -> Result<()> {
        // All changes or none: a mistake in one definition must not leave half of the others.
        let mut new = LocalState { rules, ..self.clone() };
        new.invalidate_aliases(AffectedAliases::All);
        let defined = load::distinct("service", services.iter().map(|service| service.own_id().to_ascii_lowercase()));
        let gone = new
            .services
            .iter()
            .filter(|(id, entry)| entry.source == DefinitionSource::Configuration && !defined.contains(*id));
        let gone: Vec<String> = gone.map(|(id, _)| id.clone()).collect();
        // In reverse order, a sidecar goes before its service, which would otherwise have removed it already.
        gone.iter().rev().try_for_each(|id| new.deregister(id, now))?;
        // Sidecars without a port come last, so that they take none that another service names.
        services.sort_by_key(sidecars::needs_port);
        let named = load::distinct("check", services.iter().flat_map(check_ids).chain(checks.iter().map(own_id)));
        let gone = new
            .checks
            .iter()
            .filter(|(id, entry)| entry.source == DefinitionSource::Configuration && !named.contains(*id));
        let gone: Vec<String> = gone.map(|(id, _)| id.clone()).collect();
        gone.iter().for_each(|id| new.drop_check(id, now));
        for service in services {
            let id = service.own_id().to_string();
            new.register(service, DefinitionSource::Configuration, false, now)
                .map_err(|refused| refused.about("service", &id))?;
        }
        for check in checks {
            let name = check.name.clone();
            new.register_check(check, DefinitionSource::Configuration, now)
                .map_err(|refused| refused.about("check", &name))?;
        }
        new.restart_commands(self, now);
        *self = new;
        Ok(())
    }

    /// When the next check is due.
    pub fn next_due(&self) -> Option<Instant> {
        self.schedule.get_min().map(|(at, _)| *at)
    }

    /// Returns the checks that are due, but not more than `max`. A check whose TTL has expired becomes critical.
    pub fn due(&mut self, now: Instant, max: usize) -> Vec<DueCheck> {
        let mut due = Vec::new();
        while due.len() < max
            && let Some((at, id)) = self.schedule.get_min().cloned()
            && at <= now
        {
            let entry = &self.checks[&id];
            let what = match &entry.work {
                // The command is no longer allowed. The check stays as critical, or its service would look healthy.
                CheckMethod::Probe(probe) if let Err(refused) = self.permit(&entry.work, entry.source) => {
                    self.plan(&id, Some(now + probe.interval));
                    self.stand(&id, CheckStatus::Critical, refused.text().into(), now);
                    continue;
                }
                // The limit of the output is read again, because a reload can change it.
                CheckMethod::Probe(probe) => CheckAction::Probe(CheckProbe {
                    output: output_limit(&entry.definition, &self.rules),
                    ..probe.clone()
                }),
                CheckMethod::Follow { node, service } => {
                    CheckAction::Follow { node: node.clone().unwrap_or_default(), service: service.clone() }
                }
                CheckMethod::Report { within } => {
                    self.expire(&id, (at, *within), now);
                    continue;
                }
                CheckMethod::Nothing => {
                    self.plan(&id, None);
                    continue;
                }
            };
            let run = entry.run;
            self.plan(&id, None);
            due.push(DueCheck { id, run, what });
        }
        self.follow(now);
        due
    }

    /// Ends the TTLs that are due, also behind checks that wait for their turn.
    pub(super) fn expire_reports(&mut self, now: Instant) {
        let due = self.schedule.iter().take_while(|(at, _)| *at <= now);
        let reports = due.filter_map(|(at, id)| match self.checks[id].work {
            CheckMethod::Report { within } => Some((id.clone(), (*at, within))),
            _ => None,
        });
        Vec::from_iter(reports).into_iter().for_each(|(id, ttl)| self.expire(&id, ttl, now));
    }

    /// Makes a TTL check critical. `at` is the end of its TTL, and `within` its length.
    fn expire(&mut self, id: &str, (at, within): (Instant, Duration), now: Instant) {
        // If the agent comes this late, it was paused, and no program could report. So the check gets that time back,
        // up to one TTL.
        let late = now.since(at);
        if late > limits::LATE_MIN {
            return self.plan(id, Some(now + late.min(within)));
        }
        let output = status::expired(&self.checks[id].check.output);
        self.plan(id, None);
        self.stand(id, CheckStatus::Critical, output, now);
    }

    /// Takes the result of a check and plans its next run, unless the check was redefined since `run` was handed out.
    pub fn record_result(&mut self, id: &str, run: u64, result: ProbeResult, now: Instant) {
        let Some(entry) = self.checks.get_mut(id).filter(|entry| entry.run == run) else { return };
        let interval = match &entry.work {
            CheckMethod::Probe(probe) => probe.interval,
            _ => FOLLOW_INTERVAL,
        };
        let status = entry.tracker.record(result.status, entry.check.status);
        // Even a check that takes almost its whole interval pauses before the next run.
        let next = point(&self.node, id, interval, now + interval / 4);
        self.plan(id, Some(next));
        self.stand(id, status, result.output, now);
        self.follow(now);
    }

    /// Removes the services that have been critical for longer than their checks allow, and returns their ids.
    pub fn reap(&mut self, now: Instant) -> Vec<String> {
        let over = |entry: &&LocalCheck| {
            let after = entry.definition.deregister_critical_service_after.to_std().unwrap_or_default();
            let after = after.max(limits::DEREGISTER_MIN);
            entry.definition.deregister_critical_service_after.0 > 0
                && self.permit(&entry.work, entry.source).is_ok()
                && entry.critical.is_some_and(|since| now.since(since) >= after)
        };
        let over =
            self.critical.iter().map(|id| &self.checks[id]).filter(over).map(|entry| entry.check.service_id.clone());
        let over: BTreeSet<String> = over.filter(|id| !id.is_empty()).collect();
        over.into_iter().filter(|id| self.deregister(id, now).is_ok()).collect()
    }

    /// How often a check's status has changed within [`limits::FLAPPING`].
    pub fn status_changes(entry: &LocalCheck, now: Instant) -> usize {
        entry.status_changes.iter().filter(|at| now.since(**at) <= limits::FLAPPING).count()
    }

    /// Whether a check flaps: its status has changed at least [`limits::FLAPS`] times within [`limits::FLAPPING`].
    pub fn flaps(entry: &LocalCheck, now: Instant) -> bool {
        LocalState::status_changes(entry, now) >= limits::FLAPS
    }

    /// Restores the status of the checks after a restart. Programs have their whole TTL for the next report. Probes run
    /// soon, because their services may not have survived a reboot.
    pub fn remember(&mut self, states: BTreeMap<String, (CheckStatus, String)>, now: Instant) {
        for (id, (status, output)) in states {
            if let Some(entry) = self.checks.get_mut(&id) {
                // A report is stored with the registration before the program gets its response, and in the states only
                // a moment later. So a difference means that the registration is newer.
                let reported =
                    entry.source == DefinitionSource::Program && matches!(entry.work, CheckMethod::Report { .. });
                let (status, output) = match entry.check.status {
                    newer if reported && newer != status => (newer, String::new()),
                    _ => (status, output),
                };
                entry.tracker.restore();
                self.stand(&id, status, output, now);
            }
        }
        for (id, entry) in self.checks.clone().iter() {
            self.checks[id].status_changes.clear();
            match &entry.work {
                CheckMethod::Report { within } => self.plan(id, Some(now + *within)),
                CheckMethod::Probe(probe) => self.plan(id, Some(soon(&self.node, id, probe.interval, now))),
                CheckMethod::Follow { .. } | CheckMethod::Nothing => {}
            }
        }
        self.invalidate_aliases(AffectedAliases::All);
        self.plan_forbidden(now);
    }

    /// Adds a check, or replaces the one with its id. The status and output of the old check stay.
    fn put_check(&mut self, id: String, mut entry: LocalCheck, now: Instant) {
        let old = self.checks.remove(&id);
        if let Some(old) = &old {
            self.unlist(&id, old);
            (entry.check.status, entry.check.output) = (old.check.status, old.check.output.clone());
            (entry.critical, entry.status_changes) = (old.critical, old.status_changes.clone());
        }
        if old.as_ref().is_none_or(|old| old.check != entry.check || old.definition.token != entry.definition.token) {
            self.schedule_sync(RegistrationId::Check(id.clone()), now);
        }
        if old.as_ref().is_none_or(|old| (&old.definition, old.source) != (&entry.definition, entry.source)) {
            self.mark_unpersisted(RegistrationId::Check(id.clone()));
        }
        if let Some(old) = old
            && old.work == entry.work
            && old.tracker.like(&entry.tracker)
        {
            // The work has not changed, so it continues as planned.
            let LocalCheck { check, definition, source, .. } = entry;
            self.list(id, LocalCheck { check, definition, source, ..old });
            return;
        }
        // Plan the first run. An alias of local checks needs none, because `follow` updates it with each change.
        entry.next = match &entry.work {
            CheckMethod::Report { within } => Some(now + *within),
            // If the definition has no status, the first run comes soon.
            CheckMethod::Probe(probe) if entry.definition.status.is_empty() => {
                Some(soon(&self.node, &id, probe.interval, now))
            }
            CheckMethod::Probe(probe) => Some(point(&self.node, &id, probe.interval, now)),
            CheckMethod::Follow { .. } if !entry.work.follows_on(&self.node) => Some(now),
            CheckMethod::Follow { .. } | CheckMethod::Nothing => None,
        };
        self.changes += 1;
        // With a new number, the result of a run of the old definition is ignored.
        entry.run = self.changes;
        entry.critical = entry.critical.or((entry.check.status == CheckStatus::Critical).then_some(now));
        self.list(id, entry);
    }

    /// Removes a check here and from the catalog.
    fn drop_check(&mut self, id: &str, now: Instant) {
        let item = RegistrationId::Check(id.into());
        let credential = self.credential(&item);
        self.removed.insert(item.clone(), credential);
        self.forget_check(id);
        self.schedule_sync(item, now);
    }

    fn forget_check(&mut self, id: &str) {
        if let Some(entry) = self.checks.remove(id) {
            self.unlist(id, &entry);
            self.quota.free(&RegistrationId::Check(id.into()));
            self.unverified.remove(&RegistrationId::Check(id.into()));
            self.mark_unpersisted(RegistrationId::Check(id.into()));
        }
    }

    /// Adds or replaces a service, also in the indexes.
    fn list_service(&mut self, id: &str, entry: LocalService) {
        self.unlist_service(id);
        self.by_name.insert((entry.service.name.to_ascii_lowercase(), id.into()));
        self.by_port.insert((entry.service.port, id.into()));
        self.services.insert(id.into(), entry);
        // What its own aliases may quote depends on its name.
        self.stale_aliases.extend(self.ids_under(id));
        self.invalidate_aliases(AffectedAliases::Target(id.into()));
    }

    fn unlist_service(&mut self, id: &str) -> Option<LocalService> {
        let entry = self.services.remove(id)?;
        self.quota.free(&RegistrationId::Service(id.into()));
        self.changed_services.insert(id.into());
        self.by_name.remove(&(entry.service.name.to_ascii_lowercase(), id.to_owned()));
        self.by_port.remove(&(entry.service.port, id.to_owned()));
        self.invalidate_aliases(AffectedAliases::Target(id.into()));
        Some(entry)
    }

    /// Adds a check, also to the lists in which it belongs.
    fn list(&mut self, id: String, mut entry: LocalCheck) {
        entry.last_change = self.changes;
        self.of_service.insert((entry.check.service_id.to_ascii_lowercase(), id.clone()));
        self.schedule.extend(entry.next.map(|next| (next, id.clone())));
        self.critical.extend(entry.critical.map(|_| id.clone()));
        if let Some(target) = self.alias_target(&entry) {
            self.followers.insert((target, id.clone()));
            self.stale_aliases.insert(id.clone());
        }
        self.invalidate_aliases(aliases::reach(&entry.check, entry.check.status != CheckStatus::Passing));
        self.checks.insert(id, entry);
    }

    /// Removes a check from the lists.
    fn unlist(&mut self, id: &str, entry: &LocalCheck) {
        self.of_service.remove(&(entry.check.service_id.to_ascii_lowercase(), id.to_owned()));
        if let Some(next) = entry.next {
            self.schedule.remove(&(next, id.to_owned()));
        }
        self.critical.remove(id);
        if let Some(target) = self.alias_target(entry) {
            self.followers.remove(&(target, id.to_owned()));
        }
        self.invalidate_aliases(aliases::reach(&entry.check, entry.check.status != CheckStatus::Passing));
    }

    /// The ids of a service's checks in lower case. An empty text means the checks of the node.
    fn ids_under(&self, service: &str) -> Vec<String> {
        self.of_service.group(service.to_ascii_lowercase()).cloned().collect()
    }

    /// Sets when a check is due next.
    fn plan(&mut self, id: &str, next: Option<Instant>) {
        let Some(entry) = self.checks.get_mut(id) else { return };
        if let Some(old) = std::mem::replace(&mut entry.next, next) {
            self.schedule.remove(&(old, id.to_owned()));
        }
        if let Some(next) = next {
            self.schedule.insert((next, id.into()));
        }
    }

    /// Sets the status and output of a check, marks the aliases that follow it as stale, and schedules its sync.
    fn stand(&mut self, id: &str, status: CheckStatus, output: String, now: Instant) {
        let mut output = if self.rules.discard_output { String::new() } else { output };
        output.truncate(output.floor_char_boundary(limits::MAX_CHECK_OUTPUT));
        let Some(entry) = self.checks.get_mut(id) else { return };
        let check = &mut entry.check;
        if (check.status, &check.output) == (status, &output) {
            return;
        }
        let (turned, is_first) = (check.status != status, check.output.is_empty() && entry.status_changes.is_empty());
        (check.status, check.output) = (status, output);
        let reach = aliases::reach(check, turned);
        if turned {
            entry.critical = (status == CheckStatus::Critical).then_some(now);
            self.critical.remove(id);
            self.critical.extend(entry.critical.map(|_| id.to_owned()));
            entry.status_changes.push_back(now);
            if entry.status_changes.len() > STATUS_CHANGES {
                entry.status_changes.pop_front();
            }
            // Store the status of a TTL check: after a restart, no probe could find it out again.
            if matches!(entry.work, CheckMethod::Report { .. }) {
                self.mark_unpersisted(RegistrationId::Check(id.into()));
            }
        }
        self.invalidate_aliases(reach);
        // The output of a check changes often, and does not matter to clients who look for a service. But the
        // first one says why a new service is down.
        let when = if turned || is_first { now } else { now + self.rules.output_interval };
        self.schedule_sync(RegistrationId::Check(id.into()), when);
        if let Some(entry) = self.checks.get_mut(id).filter(|_| when == now) {
            entry.last_change = self.changes;
        }
    }

    /// Takes over the tags that others have changed in the catalog, if the service allows it.
    pub fn retag(&mut self, id: &str, tags: &[String]) {
        let fits = register::tags_fit(tags, self.ids_under(id).len());
        if let Some(entry) = self.services.get_mut(id).filter(|_| fits && !self.new_tags.contains(id)) {
            entry.service.tags = tags.to_vec();
            self.changed_services.insert(id.into());
            self.changes += 1;
            for check in self.ids_under(id) {
                if let Some(entry) = self.checks.get_mut(&check) {
                    entry.check.service_tags = tags.to_vec();
                }
            }
        }
    }
}

impl RegistrationError {
    /// The reason as a sentence.
    pub fn text(&self) -> &str {
        match self {
            RegistrationError::Invalid(text) | RegistrationError::Missing(text) | RegistrationError::Denied(text) => {
                text
            }
        }
    }

    /// Adds the name of the definition.
    fn about(self, what: &str, name: &str) -> RegistrationError {
        let about = |text: String| format!("{what} {name:?}: {text}");
        match self {
            RegistrationError::Invalid(text) => RegistrationError::Invalid(about(text)),
            RegistrationError::Missing(text) => RegistrationError::Missing(about(text)),
            RegistrationError::Denied(text) => RegistrationError::Denied(about(text)),
        }
    }
}

fn unknown(what: &str, id: &str) -> RegistrationError {
    let phrase = if what == "check" { phrase::UNKNOWN_CHECK } else { phrase::UNKNOWN_SERVICE };
    RegistrationError::Missing(format!("{phrase} {id:?}: this agent has no such {what}; a {what}'s name is not its id"))
}

/// Takes the checks out of a definition, and gives them their ids, and the id and the token of the service.
pub fn take_checks(definition: &mut ServiceDefinition) -> Vec<CheckDefinition> {
    definition.add_sidecar_checks();
    let id = definition.own_id().to_string();
    let one = definition.check.take().filter(|check| !check.is_empty());
    let mut checks: Vec<CheckDefinition> = one.into_iter().chain(std::mem::take(&mut definition.checks)).collect();
    let single = checks.len() == 1;
    for (number, check) in (1..).zip(&mut checks) {
        check.service_id.clone_from(&id);
        if check.token.is_empty() {
            check.token.clone_from(&definition.token);
        }
        if check.id.is_empty() {
            check.id = if single { format!("service:{id}") } else { format!("service:{id}:{number}") };
        }
        if check.name.is_empty() {
            check.name = format!("Service '{}' check", definition.name);
        }
    }
    checks
}

/// The ids of the checks in a definition, in lower case.
fn check_ids(definition: &ServiceDefinition) -> Vec<String> {
    take_checks(&mut definition.clone()).iter().map(own_id).collect()
}

/// The id of a check, in lower case.
pub fn own_id(check: &CheckDefinition) -> String {
    let id = if check.id.is_empty() { &check.name } else { &check.id };
    id.to_ascii_lowercase()
}

/// The time of a prompt first run.
fn soon(node: &str, id: &str, interval: Duration, now: Instant) -> Instant {
    now + limits::FIRST_PROBE + share(node, id, limits::FIRST_PROBE.min(interval))
}

/// The next time for a check after `after`. Each check has its own moment in the interval, so thousands of checks are
/// spread over it, also after a pause of all checks.
fn point(node: &str, id: &str, interval: Duration, after: Instant) -> Instant {
    let nanos = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
    let (interval, offset) = (nanos(interval).max(1), nanos(share(node, id, interval)));
    // The check runs at `offset` past each multiple of `interval`. `over` is the time from the last such moment to
    // `after`. Adding `interval` keeps the subtraction from going below zero.
    let over = (after.0 % interval + interval - offset % interval) % interval;
    after + Duration::from_nanos(interval - over)
}

/// A fraction of `time`, from 0 to all of it, that a hash of the node and the check's id chooses.
fn share(node: &str, id: &str, time: Duration) -> Duration {
    let hash = XxHash3_128::oneshot(format!("{node}\0{id}").as_bytes()) as u32;
    time.mul_f64(f64::from(hash) / f64::from(u32::MAX))
}

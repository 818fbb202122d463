//! The start of an agent: the stored definitions of programs meet those of the configuration.

use std::collections::BTreeSet;

use super::register::DefinitionOrigin;
use super::{DefinitionSource, LocalCheck, LocalState, PersistedDefinition, RegistrationError, Result, own_id};
use crate::agent::check_method::CheckMethod;
use crate::api::definition::{CheckDefinition, ServiceDefinition};
use crate::world::Instant;

impl LocalState {
    /// Registers what was stored, and the configuration. A check of either can belong to a service of the other.
    pub(in crate::agent) fn load(
        &mut self,
        stored: Vec<PersistedDefinition>,
        services: Vec<ServiceDefinition>,
        checks: Vec<CheckDefinition>,
        now: Instant,
    ) -> Result<()> {
        let (services_first, checks_next): (Vec<_>, Vec<_>) =
            stored.into_iter().partition(|persisted| matches!(persisted, PersistedDefinition::Service(_)));
        // The stored checks whose service is missing so far. The configuration may define it.
        let mut waiting = Vec::new();
        for persisted in services_first.into_iter().chain(checks_next) {
            match &persisted {
                PersistedDefinition::Check(check)
                    if !check.service_id.is_empty() && self.service(&check.service_id).is_none() =>
                {
                    waiting.push(persisted);
                }
                _ => self.restore(persisted, now),
            }
        }
        // These definitions are on the disk already.
        self.unpersisted.clear();
        self.reload(self.rules, services, checks, now)?;
        for persisted in waiting {
            // The check is stored again if it loads now, and otherwise removed from the disk. A check of the
            // configuration with the same id wins.
            self.mark_unpersisted(persisted.item());
            if !matches!(&persisted, PersistedDefinition::Check(check) if self.check(&own_id(check)).is_some()) {
                self.restore(persisted, now);
            }
        }
        Ok(())
    }

    /// Whether a probe is critical only because it has never run.
    pub(in crate::agent) fn awaits_first_results(&self) -> bool {
        let is_pending = |check: &LocalCheck| matches!(check.work, CheckMethod::Probe(_)) && !check.tracker.is_known();
        self.checks().any(|check| is_pending(check) && check.definition.status.is_empty())
    }

    fn restore(&mut self, persisted: PersistedDefinition, now: Instant) {
        let item = persisted.item();
        let done = match persisted {
            PersistedDefinition::Service(service) => self.admit(*service, DefinitionOrigin::Stored, false, now),
            PersistedDefinition::Check(check) => self.admit_check(*check, DefinitionOrigin::Stored, now),
        };
        if let Err(refused) = done {
            tracing::warn!(?item, why = refused.text(), "a stored registration is not valid any more");
        }
    }

    /// Makes the checks due whose commands are not allowed, so that they become critical at once.
    pub(super) fn plan_forbidden(&mut self, now: Instant) {
        let forbidden = self.checks.iter().filter(|(_, check)| self.permit(&check.work, check.source).is_err());
        for id in Vec::from_iter(forbidden.map(|(id, _)| id.clone())) {
            self.plan(&id, Some(now));
        }
    }

    /// Makes the checks due whose commands a reload has allowed or forbidden. The result of a command that still runs is
    /// ignored, and the time without a run does not count towards a deregistration.
    pub(super) fn restart_commands(&mut self, before: &LocalState, now: Instant) {
        let differs =
            |check: &LocalCheck| self.permit(&check.work, check.source) != before.permit(&check.work, check.source);
        let changed = self.checks.iter().filter(|(id, check)| before.checks.contains_key(*id) && differs(check));
        for id in Vec::from_iter(changed.map(|(id, _)| id.clone())) {
            self.changes += 1;
            if let Some(check) = self.checks.get_mut(&id) {
                // The new run number discards a pending result, and a critical check counts as critical only from now.
                (check.run, check.critical) = (self.changes, check.critical.map(|_| now));
            }
            self.plan(&id, Some(now));
        }
    }

    /// Refuses a command that the configuration does not allow.
    pub(super) fn permit(&self, work: &CheckMethod, source: DefinitionSource) -> Result<()> {
        let (is_allowed, key) = match source {
            DefinitionSource::Program => (self.rules.remote_scripts, "enable_script_checks"),
            DefinitionSource::Configuration => (self.rules.local_scripts, "enable_local_script_checks"),
        };
        if is_allowed || !work.runs_commands() {
            return Ok(());
        }
        let text =
            format!("this agent runs no commands for checks: set {key} to true in its configuration to allow it");
        Err(RegistrationError::Denied(text))
    }
}

/// The ids of the configuration. As in Consul, the last definition of an id counts.
pub(super) fn distinct(kind: &str, ids: impl Iterator<Item = String>) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for id in ids.filter_map(|id| all.replace(id)) {
        tracing::warn!(id, "the configuration has this id of a {kind} twice, and only the last one counts");
    }
    all
}

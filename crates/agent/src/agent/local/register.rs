//! Turns definitions into the services and checks of this node.

use std::collections::{BTreeSet, VecDeque};

use super::{
    DefinitionSource, LocalCheck, LocalService, LocalState, RegistrationError, RegistrationId, Result, quota,
    take_checks, unknown,
};
use super::{NODE_MAINTENANCE, SERVICE_MAINTENANCE};
use crate::agent::check_method::CheckMethod;
use crate::agent::convert;
use crate::agent::status::StatusTracker;
use crate::api::definition::{CheckDefinition, ServiceDefinition};
use crate::limits;
use crate::state::catalog::Service;
use crate::world::Instant;

/// Where a definition comes from.
#[derive(Clone, Copy)]
pub(super) enum DefinitionOrigin {
    New(DefinitionSource),
    /// A program has registered it before a restart. A command that is no longer allowed is refused only when it is due.
    Stored,
}

impl DefinitionOrigin {
    fn source(self) -> DefinitionSource {
        match self {
            DefinitionOrigin::New(source) => source,
            DefinitionOrigin::Stored => DefinitionSource::Program,
        }
    }
}

impl LocalState {
    /// Registers a service with its checks, or nothing if one is wrong. Replaces a service with the same id. With
    /// `replace_checks`, the old checks are removed, otherwise they stay. A check that is registered again keeps its
    /// status.
    pub fn register(
        &mut self,
        definition: ServiceDefinition,
        source: DefinitionSource,
        replace_checks: bool,
        now: Instant,
    ) -> Result<()> {
        self.admit(definition, DefinitionOrigin::New(source), replace_checks, now)
    }

    /// Registers a check of the node, or of a service on this node.
    pub fn register_check(
        &mut self,
        definition: CheckDefinition,
        source: DefinitionSource,
        now: Instant,
    ) -> Result<()> {
        self.admit_check(definition, DefinitionOrigin::New(source), now)
    }

    /// Like [`Self::register`], also for a definition that was stored before a restart.
    pub(super) fn admit(
        &mut self,
        mut definition: ServiceDefinition,
        origin: DefinitionOrigin,
        replace_checks: bool,
        now: Instant,
    ) -> Result<()> {
        // Build the service and its checks, and refuse them if one is invalid or exceeds a limit.
        let source = origin.source();
        self.assign_port(&mut definition)?;
        let checks = take_checks(&mut definition);
        limit_check_count(origin, checks.len())?;
        let mut service = convert::service(&definition).map_err(RegistrationError::Invalid)?;
        let id = service.id.to_ascii_lowercase();
        // A reload keeps the tags that others have set, unless the file has new ones.
        if source == DefinitionSource::Configuration
            && service.enable_tag_override
            && let Some(old) = self.services.get(&id)
            && old.definition.tags == definition.tags
        {
            service.tags.clone_from(&old.service.tags);
        }
        self.limit_copies(origin, &service, checks.iter().map(|check| &*check.id), !replace_checks)?;
        let checks = checks.into_iter().map(|check| self.prepare(check, origin, Some(&service)));
        let checks = checks.collect::<Result<Vec<_>>>()?;
        let mut sizes = vec![(RegistrationId::Service(id.clone()), quota::definition_size(&definition))];
        sizes.extend(checks.iter().map(|(id, entry)| (RegistrationId::Check(id.clone()), self.check_size(entry))));
        self.check_quota(origin, &sizes)?;

        // Nothing fails from here on. Mark what differs from the old registration, for the catalog and for the disk.
        if replace_checks {
            self.drop_replaced_checks(&id, &checks, now);
        }
        if self.services.get(&id).is_none_or(|old| old.service != service || old.definition.token != definition.token) {
            self.schedule_sync(RegistrationId::Service(id.clone()), now);
        }
        if self.services.get(&id).is_some_and(|old| old.service.tags != service.tags) {
            self.new_tags.insert(id.clone());
        }
        self.copy_service_into_checks(&id, &service, now);
        if self.services.get(&id).is_none_or(|old| old.definition != definition || old.source != source) {
            self.mark_unpersisted(RegistrationId::Service(id.clone()));
        }

        // Store the new registration.
        self.list_service(&id, LocalService { service, definition, source });
        for (check_id, entry) in checks {
            self.put_check(check_id, entry, now);
        }
        self.quota.take(source, sizes);
        self.deregister_orphans(&id, now);
        self.follow(now);
        Ok(())
    }

    /// Removes the checks of a service that are not among its new ones.
    fn drop_replaced_checks(&mut self, service_id: &str, new_checks: &[(String, LocalCheck)], now: Instant) {
        for old_id in self.ids_under(service_id) {
            if !new_checks.iter().any(|(new_id, _)| *new_id == old_id) {
                self.drop_check(&old_id, now);
            }
        }
    }

    /// Gives the checks that stay the new name and tags of their service.
    fn copy_service_into_checks(&mut self, service_id: &str, service: &Service, now: Instant) {
        for check_id in self.ids_under(service_id) {
            let entry = self.checks.get_mut(&check_id).expect("it was found a moment ago");
            if entry.check.service_name != service.name || entry.check.service_tags != service.tags {
                entry.check.service_name = service.name.clone();
                entry.check.service_tags = service.tags.clone();
                self.schedule_sync(RegistrationId::Check(check_id), now);
            }
        }
    }

    /// Deregisters the checks that were removed with an earlier service of this id, and have not come back. The new
    /// service replaces the deregistration that would have taken them out of the catalog.
    fn deregister_orphans(&mut self, service_id: &str, now: Instant) {
        let Some(orphans) = self.orphans.remove(service_id) else { return };
        for check_id in orphans {
            if !self.checks.contains_key(&check_id) {
                let credential = self.credential(&RegistrationId::Service(service_id.to_owned()));
                self.removed.insert(RegistrationId::Check(check_id.clone()), credential);
                self.schedule_sync(RegistrationId::Check(check_id), now);
            }
        }
    }

    pub(super) fn admit_check(
        &mut self,
        definition: CheckDefinition,
        origin: DefinitionOrigin,
        now: Instant,
    ) -> Result<()> {
        if definition.name.is_empty() && (origin.source() == DefinitionSource::Program || definition.id.is_empty()) {
            return Err(RegistrationError::Invalid("a check needs a Name".into()));
        }
        let service = match definition.service_id.as_str() {
            "" => None,
            id => Some(self.service(id).ok_or_else(|| unknown("service", id))?.service.clone()),
        };
        let (id, mut check) = self.prepare(definition, origin, service.as_ref())?;
        if let Some(service) = service.as_ref().filter(|_| !id.starts_with(SERVICE_MAINTENANCE)) {
            self.limit_copies(origin, service, [&*id], true)?;
        }
        if check.work != CheckMethod::Nothing {
            // As in Consul: a missing time is zero here, but empty in a check that is registered with its service.
            let times = [&mut check.check.interval, &mut check.check.timeout];
            times.into_iter().filter(|time| time.is_empty()).for_each(|time| "0s".clone_into(time));
        }
        let sizes = vec![(RegistrationId::Check(id.clone()), self.check_size(&check))];
        self.check_quota(origin, &sizes)?;
        self.put_check(id, check, now);
        self.quota.take(origin.source(), sizes);
        self.follow(now);
        Ok(())
    }

    /// Creates a check from its definition, and returns it with its id in lower case.
    fn prepare(
        &self,
        definition: CheckDefinition,
        origin: DefinitionOrigin,
        service: Option<&Service>,
    ) -> Result<(String, LocalCheck)> {
        let maintenance = definition.id == NODE_MAINTENANCE || definition.id.starts_with(SERVICE_MAINTENANCE);
        let work = match maintenance {
            true => CheckMethod::Nothing,
            false => CheckMethod::of(&definition, &self.rules).map_err(RegistrationError::Invalid)?,
        };
        if let DefinitionOrigin::New(source) = origin {
            self.permit(&work, source)?;
        }
        let check = convert::check(&definition, &work, service).map_err(RegistrationError::Invalid)?;
        let tracker = StatusTracker::of(&definition);
        let id = check.id.to_ascii_lowercase();
        let status_changes = VecDeque::new();
        Ok((
            id,
            LocalCheck {
                check,
                definition,
                source: origin.source(),
                work,
                tracker,
                next: None,
                run: 0,
                critical: None,
                status_changes,
                last_change: 0,
            },
        ))
    }

    pub(super) fn has(&self, item: &RegistrationId) -> bool {
        match item {
            RegistrationId::Node => true,
            RegistrationId::Service(id) => self.services.contains_key(id),
            RegistrationId::Check(id) => self.checks.contains_key(id),
        }
    }

    /// Refuses a program's registration if the copies of the service's tags, one in each check, would be too large.
    /// `keeps_old` says that the service's present checks stay. The operator's files and earlier registrations must
    /// always load.
    fn limit_copies<'a>(
        &self,
        origin: DefinitionOrigin,
        service: &Service,
        new_checks: impl IntoIterator<Item = &'a str>,
        keeps_old: bool,
    ) -> Result<()> {
        if !matches!(origin, DefinitionOrigin::New(DefinitionSource::Program)) || service.tags.is_empty() {
            return Ok(());
        }
        let old = BTreeSet::from_iter(self.ids_under(&service.id).into_iter().filter(|_| keeps_old));
        let checks = old.len() + new_checks.into_iter().filter(|id| !old.contains(&id.to_ascii_lowercase())).count();
        if tags_fit(&service.tags, checks) {
            return Ok(());
        }
        Err(RegistrationError::Invalid(format!(
            "each check has a copy of the service's tags, and {checks} copies would take more than {} MiB: register fewer \
             tags or checks",
            limits::COPIED_TAG_BYTES / limits::MIB
        )))
    }
}

/// Refuses a program's request with too many checks.
fn limit_check_count(origin: DefinitionOrigin, count: usize) -> Result<()> {
    let max = limits::REGISTERED_CHECKS;
    if matches!(origin, DefinitionOrigin::New(DefinitionSource::Program)) && count > max {
        return Err(RegistrationError::Invalid(format!(
            "a request has at most {max} checks: register the others one by one"
        )));
    }
    Ok(())
}

/// Whether so many checks may have a copy of these tags.
pub(super) fn tags_fit(tags: &[String], checks: usize) -> bool {
    let bytes = size_of_val(tags) + tags.iter().map(String::len).sum::<usize>();
    bytes.saturating_mul(checks) <= limits::COPIED_TAG_BYTES
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_a_file_may_have_any_number_of_checks() {
        let (mut local, now) = (LocalState::new("n".into(), Default::default()), Instant(0));
        let checks = vec![json!({"TTL": "1h"}); limits::REGISTERED_CHECKS + 1];
        let service = || from_value(json!({"Name": "db", "Checks": checks})).unwrap();
        assert!(local.register(service(), DefinitionSource::Program, false, now).is_err());
        local.register(service(), DefinitionSource::Configuration, false, now).unwrap();
    }

    #[test]
    fn the_copies_of_tags_are_limited_in_whichever_order_they_come() {
        let (mut local, now) = (LocalState::new("n".into(), Default::default()), Instant(0));
        let service = |tag_bytes: usize, checks: usize| {
            let checks = Vec::from_iter((0..checks).map(|id| json!({"CheckID": id.to_string(), "TTL": "1h"})));
            from_value(json!({"Name": "db", "Tags": ["x".repeat(tag_bytes)], "Checks": checks})).unwrap()
        };
        let large = limits::COPIED_TAG_BYTES / 64 - size_of::<String>();
        assert!(local.register(service(large, 65), DefinitionSource::Program, false, now).is_err());
        for _ in 0..2 {
            local.register(service(large, 64), DefinitionSource::Program, false, now).unwrap();
        }
        let check = from_value(json!({"Name": "more", "ServiceID": "db", "TTL": "1h"})).unwrap();
        assert!(local.register_check(check, DefinitionSource::Program, now).is_err());
        assert!(local.register(service(large + 1, 0), DefinitionSource::Program, false, now).is_err());
        local.retag("db", &["x".repeat(large + 1)]);
        assert_eq!(local.service("db").unwrap().service.tags[0].len(), large);
        local.register(service(large, 65), DefinitionSource::Configuration, false, now).unwrap();
    }
}

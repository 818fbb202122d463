//! Limits the services and checks of an agent in number, and those of programs also in memory.

use serde::Serialize;

use super::register::DefinitionOrigin;
use super::{DefinitionSource, LocalCheck, LocalState, RegistrationError, RegistrationId, Result};
use crate::agent::check_method::{CheckMethod, output_limit};
use crate::limits;
use crate::state::index::OrdMap;

/// A registration takes about this many times the length of its JSON in memory.
const REGISTRATION_COPIES: usize = 3;

/// The memory of what programs have registered, as estimated at each registration.
#[derive(Debug, Clone, Default)]
pub(super) struct RegistrationQuota {
    sizes: OrdMap<RegistrationId, usize>,
    used: usize,
    max: Option<usize>,
}

impl RegistrationQuota {
    pub fn take(&mut self, source: DefinitionSource, sizes: Vec<(RegistrationId, usize)>) {
        for (item, size) in sizes {
            self.free(&item);
            if source == DefinitionSource::Program {
                self.sizes.insert(item, size);
                self.used += size;
            }
        }
    }

    /// 0 for an item of the configuration.
    pub fn size(&self, item: &RegistrationId) -> usize {
        self.sizes.get(item).copied().unwrap_or(0)
    }

    pub fn free(&mut self, item: &RegistrationId) {
        self.used -= self.sizes.remove(item).unwrap_or(0);
    }
}

pub(super) fn definition_size(definition: &impl Serialize) -> usize {
    serde_json::to_vec(definition).expect("definitions are JSON").len() * REGISTRATION_COPIES
}

impl LocalState {
    pub(in crate::agent) fn limit_memory(&mut self, bytes: u64) {
        self.quota.max = usize::try_from(bytes).ok();
    }

    /// The memory that a check is charged. It includes the longest possible output, because a report is never refused.
    /// Maintenance is never refused either, so its check is free.
    pub(super) fn check_size(&self, check: &LocalCheck) -> usize {
        if check.work == CheckMethod::Nothing {
            return 0;
        }
        let tags = check.check.service_tags.iter().map(|tag| size_of::<String>() + tag.len()).sum::<usize>();
        definition_size(&check.definition) + tags + output_limit(&check.definition, &self.rules)
    }

    /// Refuses items with these sizes if they do not fit. The operator's files and earlier registrations must always load.
    pub(super) fn check_quota(&self, origin: DefinitionOrigin, sizes: &[(RegistrationId, usize)]) -> Result<()> {
        let fresh = sizes.iter().filter(|(item, _)| !self.has(item));
        if self.services.len() + self.checks.len() + fresh.count() > limits::AGENT_ITEMS {
            let text = format!("an agent has at most {} services and checks", limits::AGENT_ITEMS);
            return Err(RegistrationError::Denied(text));
        }
        // Only the growth over the items that these replace counts, so an unchanged registration always fits.
        let old: usize = sizes.iter().map(|(item, _)| self.quota.size(item)).sum();
        let growth = sizes.iter().map(|(_, size)| size).sum::<usize>().saturating_sub(old);
        let is_limited = growth > 0 && matches!(origin, DefinitionOrigin::New(DefinitionSource::Program));
        match self.quota.max.filter(|max| is_limited && self.quota.used + growth > *max) {
            None => Ok(()),
            Some(max) => Err(RegistrationError::Denied(format!(
                "the services and checks of this agent have used up their {} MiB of its memory (limits.memory): deregister \
                 some, register at another agent, or give this agent more memory",
                max / limits::MIB
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::world::Instant;

    #[test]
    fn programs_can_replace_and_remove_but_not_add_while_their_memory_is_used_up() {
        let (mut local, now) = (LocalState::new("n".into(), Default::default()), Instant(0));
        local.limit_memory(limits::MIB as u64);
        let register = |local: &mut LocalState, number: usize, source| {
            let service = json!({"Name": format!("s{number}"), "Tags": ["t".repeat(60_000)], "Check": {"TTL": "1h"}});
            local.register(from_value(service).unwrap(), source, false, now)
        };
        let registered =
            (0..10).take_while(|number| register(&mut local, *number, DefinitionSource::Program).is_ok()).count();
        assert_eq!(registered, 4);
        assert!(register(&mut local, 4, DefinitionSource::Program).unwrap_err().text().contains("limits.memory"));
        register(&mut local, 0, DefinitionSource::Program).unwrap();
        register(&mut local, 9, DefinitionSource::Configuration).unwrap();
        local.maintain(Some("s1"), Some("upgrade"), now).unwrap();
        (0..4).for_each(|number| local.deregister(&format!("s{number}"), now).unwrap());
        assert_eq!((local.quota.used, local.quota.sizes.len()), (0, 0));
    }

    #[test]
    fn large_services_are_synced_a_few_at_a_time() {
        let (mut local, now) = (LocalState::new("n".into(), Default::default()), Instant(0));
        for number in 0..40 {
            let service = json!({"Name": format!("s{number}"), "Tags": ["t".repeat(limits::SYNC_BYTES / 50)]});
            local.register(from_value(service).unwrap(), DefinitionSource::Program, false, now).unwrap();
        }
        let services =
            |items: Vec<RegistrationId>| items.iter().filter(|item| matches!(item, RegistrationId::Service(_))).count();
        assert_eq!([(); 3].map(|()| services(local.unsent(now, 100))), [17, 17, 6]);
    }
}

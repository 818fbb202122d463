//! Keeps track of the definitions that must be stored on disk: those of programs.

use super::{DefinitionSource, LocalState, PersistedDefinition, RegistrationId};
use crate::agent::CheckStates;
use crate::agent::check_method::CheckMethod;
use crate::convert::to_api;
use crate::limits::MIB;

/// The outputs of all checks that an agent stores for its next start. Further checks begin without an output.
const STORED_OUTPUT_BYTES: usize = 4 * MIB;

impl LocalState {
    /// Notes that a definition has changed and must be stored.
    pub(super) fn mark_unpersisted(&mut self, item: RegistrationId) {
        self.writes += 1;
        self.unpersisted.insert(item, self.writes);
    }

    /// The changed definitions of programs. Each comes with its new definition, or `None` if it was removed, and with
    /// the number of the change for `mark_persisted`.
    pub fn unpersisted(&self) -> Vec<(RegistrationId, Option<PersistedDefinition>, u64)> {
        self.unpersisted.iter().map(|(item, change)| (item.clone(), self.definition_of(item), *change)).collect()
    }

    /// Notes that a definition is stored as it was after this change.
    pub fn mark_persisted(&mut self, item: &RegistrationId, change: u64) {
        if self.unpersisted.get(item) == Some(&change) {
            self.unpersisted.remove(item);
        }
    }

    /// All definitions of programs, copied one at a time.
    pub(in crate::agent) fn persisted_definitions(
        &self,
    ) -> impl Iterator<Item = (RegistrationId, PersistedDefinition)> + Send + use<> {
        let services = self.services.keys().cloned().map(RegistrationId::Service);
        let items = Vec::from_iter(services.chain(self.checks.keys().cloned().map(RegistrationId::Check)));
        let local = self.clone();
        items.into_iter().filter_map(move |item| local.definition_of(&item).map(|persisted| (item, persisted)))
    }

    /// The status and output of all checks, to store them, with a bound on all outputs together.
    pub(in crate::agent) fn states_to_persist(&self) -> CheckStates {
        let mut remaining = STORED_OUTPUT_BYTES;
        let states = self.checks.iter().map(|(id, entry)| {
            let output = if entry.check.output.len() <= remaining { entry.check.output.clone() } else { String::new() };
            remaining -= output.len();
            (id.clone(), (entry.check.status, output))
        });
        states.collect()
    }

    /// The definition of a program. For a check with a TTL, it has the last reported status.
    fn definition_of(&self, item: &RegistrationId) -> Option<PersistedDefinition> {
        match item {
            RegistrationId::Node => None,
            RegistrationId::Service(id) => {
                let entry = self.services.get(id).filter(|entry| entry.source == DefinitionSource::Program)?;
                Some(PersistedDefinition::Service(Box::new(entry.definition.clone())))
            }
            RegistrationId::Check(id) => {
                let entry = self.checks.get(id).filter(|entry| entry.source == DefinitionSource::Program)?;
                let mut definition = entry.definition.clone();
                if let CheckMethod::Report { .. } = entry.work {
                    definition.status = to_api::status(entry.check.status).into();
                }
                Some(PersistedDefinition::Check(Box::new(definition)))
            }
        }
    }
}

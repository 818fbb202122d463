//! Keeps track of the definitions that must be stored on disk: those of programs.

use super::{Item, Local, PersistedDefinition, Source};
use crate::agent::States;
use crate::agent::work::Work;
use crate::convert::to_api;
use crate::limits;

impl Local {
    /// Notes that a definition has changed and must be stored.
    pub(super) fn mark_unpersisted(&mut self, item: Item) {
        self.writes += 1;
        self.unpersisted.insert(item, self.writes);
    }

    /// The changed definitions of programs. Each comes with its new definition, or `None` if it was removed, and with
    /// the number of the change for [`Local::kept`].
    pub fn unpersisted(&self) -> Vec<(Item, Option<PersistedDefinition>, u64)> {
        self.unpersisted.iter().map(|(item, change)| (item.clone(), self.definition_of(item), *change)).collect()
    }

    /// Notes that a definition is stored as it was after this change.
    pub fn mark_persisted(&mut self, item: &Item, change: u64) {
        if self.unpersisted.get(item) == Some(&change) {
            self.unpersisted.remove(item);
        }
    }

    /// All definitions of programs, copied one at a time.
    pub(in crate::agent) fn persisted_definitions(
        &self,
    ) -> impl Iterator<Item = (Item, PersistedDefinition)> + Send + use<> {
        let services = self.services.keys().cloned().map(Item::Service);
        let items = Vec::from_iter(services.chain(self.checks.keys().cloned().map(Item::Check)));
        let local = self.clone();
        items.into_iter().filter_map(move |item| local.definition_of(&item).map(|persisted| (item, persisted)))
    }

    /// The status and output of all checks, to store them, with a bound on all outputs together.
    pub(in crate::agent) fn states_to_persist(&self) -> States {
        let mut remaining = limits::STORED_OUTPUT_BYTES;
        let states = self.checks.iter().map(|(id, own)| {
            let output = if own.check.output.len() <= remaining { own.check.output.clone() } else { String::new() };
            remaining -= output.len();
            (id.clone(), (own.check.status, output))
        });
        states.collect()
    }

    /// The definition of a program. For a check with a TTL, it has the last reported status.
    fn definition_of(&self, item: &Item) -> Option<PersistedDefinition> {
        match item {
            Item::Node => None,
            Item::Service(id) => {
                let own = self.services.get(id).filter(|own| own.source == Source::Program)?;
                Some(PersistedDefinition::Service(Box::new(own.definition.clone())))
            }
            Item::Check(id) => {
                let own = self.checks.get(id).filter(|own| own.source == Source::Program)?;
                let mut definition = own.definition.clone();
                if let Work::Report { .. } = own.work {
                    definition.status = to_api::status(own.check.status).into();
                }
                Some(PersistedDefinition::Check(Box::new(definition)))
            }
        }
    }
}

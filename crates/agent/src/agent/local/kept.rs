//! Keeps track of the definitions that must be stored on disk: those of programs.

use super::{Item, Kept, Local, Source};
use crate::agent::States;
use crate::agent::work::Work;
use crate::convert::to_api;
use crate::limits;

impl Local {
    /// Notes that a definition has changed and must be stored.
    pub(super) fn keep(&mut self, item: Item) {
        self.writes += 1;
        self.unkept.insert(item, self.writes);
    }

    /// The changed definitions of programs. Each comes with its new definition, or `None` if it was removed, and with
    /// the number of the change for [`Local::kept`].
    pub fn unkept(&self) -> Vec<(Item, Option<Kept>, u64)> {
        self.unkept.iter().map(|(item, change)| (item.clone(), self.definition_of(item), *change)).collect()
    }

    /// Notes that a definition is stored as it was after this change.
    pub fn kept(&mut self, item: &Item, change: u64) {
        if self.unkept.get(item) == Some(&change) {
            self.unkept.remove(item);
        }
    }

    /// All definitions of programs, copied one at a time.
    pub(in crate::agent) fn each_kept(&self) -> impl Iterator<Item = (Item, Kept)> + Send + use<> {
        let services = self.services.keys().cloned().map(Item::Service);
        let items = Vec::from_iter(services.chain(self.checks.keys().cloned().map(Item::Check)));
        let local = self.clone();
        items.into_iter().filter_map(move |item| local.definition_of(&item).map(|kept| (item, kept)))
    }

    /// The status and output of all checks, to store them, with a bound on all outputs together.
    pub(in crate::agent) fn kept_states(&self) -> States {
        let mut remaining = limits::STORED_OUTPUT_BYTES;
        let states = self.checks.iter().map(|(id, own)| {
            let output = if own.check.output.len() <= remaining { own.check.output.clone() } else { String::new() };
            remaining -= output.len();
            (id.clone(), (own.check.status, output))
        });
        states.collect()
    }

    /// The definition of a program. For a check with a TTL, it has the last reported status.
    fn definition_of(&self, item: &Item) -> Option<Kept> {
        match item {
            Item::Node => None,
            Item::Service(id) => {
                let own = self.services.get(id).filter(|own| own.source == Source::Program)?;
                Some(Kept::Service(Box::new(own.definition.clone())))
            }
            Item::Check(id) => {
                let own = self.checks.get(id).filter(|own| own.source == Source::Program)?;
                let mut definition = own.definition.clone();
                if let Work::Report { .. } = own.work {
                    definition.status = to_api::status(own.check.status).into();
                }
                Some(Kept::Check(Box::new(definition)))
            }
        }
    }
}

//! Keeps track of what must be sent to the cluster, and when.

use quorate_base::probe;
use quorate_base::probe::expensive_check;

use super::{LocalState, RegistrationId};
use crate::state::catalog::CheckStatus;
use crate::state::index::{OrdMap, OrdSet};
use crate::world::Instant;

/// The services and checks to send, each once, with the time. The output of thousands of checks can wait here for
/// minutes.
#[derive(Debug, Clone, Default)]
pub(super) struct UnsyncedQueue {
    times: OrdMap<RegistrationId, Instant>,
    order: OrdSet<(Instant, RegistrationId)>,
}

impl UnsyncedQueue {
    fn add(&mut self, item: RegistrationId, when: Instant) {
        if self.times.get(&item).is_none_or(|earlier| when < *earlier) {
            self.remove(&item);
            self.order.insert((when, item.clone()));
            self.times.insert(item, when);
        }
        debug_assert_eq!(self.times.len(), self.order.len(), "an unsent item has no time, or two");
    }

    /// Removes an item, and says whether it was there.
    pub(super) fn remove(&mut self, item: &RegistrationId) -> bool {
        let when = self.times.remove(item);
        when.is_some_and(|when| self.order.remove(&(when, item.clone())).is_some())
    }
}

impl LocalState {
    /// Notes that an item must be sent to the cluster at `when`, or earlier if that is planned already.
    pub fn schedule_sync(&mut self, item: RegistrationId, when: Instant) {
        self.unsent.add(item, when);
        self.changes += 1;
    }

    /// A service with all its checks.
    pub(in crate::agent) fn items_of(&self, service: &str) -> impl Iterator<Item = RegistrationId> + use<> {
        let checks = self.ids_under(service).into_iter().map(RegistrationId::Check);
        [RegistrationId::Service(service.to_ascii_lowercase())].into_iter().chain(checks)
    }

    /// The checks of the node that do not pass.
    pub(in crate::agent) fn node_failures(&self) -> impl Iterator<Item = RegistrationId> {
        self.ids_under("")
            .into_iter()
            .filter(|id| self.checks[id].check.status != CheckStatus::Passing)
            .map(RegistrationId::Check)
    }

    /// After a start, sends no service whose tags others may have set, until [`LocalState::send_deferred`].
    pub(in crate::agent) fn defer_overridden(&mut self) {
        self.new_tags.clear();
        let overridden = self.services.iter().filter(|(_, entry)| entry.service.enable_tag_override);
        self.deferred = overridden.map(|(id, _)| id.clone()).collect();
        for item in Vec::from_iter(self.deferred.iter().flat_map(|id| self.items_of(id))) {
            self.unsent.remove(&item);
        }
    }

    /// Queues the deferred services. Call it after a comparison with the catalog, also if that was refused.
    pub(in crate::agent) fn send_deferred(&mut self, now: Instant) {
        for id in std::mem::take(&mut self.deferred) {
            if self.services.contains_key(&id) {
                self.items_of(&id).for_each(|item| self.schedule_sync(item, now));
            }
        }
    }

    /// Takes the failing checks of the node that are due, if a service is next. The catalog must have them first, or the
    /// service would pass for a moment.
    pub(in crate::agent) fn unsent_failures(&mut self, now: Instant, max: usize) -> Vec<RegistrationId> {
        let mut due = self.unsent.order.iter().take_while(|(when, _)| *when <= now).take(max);
        // `next` is when the first service among the next `max` items became due.
        let Some((next, _)) = due.find(|(_, item)| matches!(item, RegistrationId::Service(_))) else {
            return Vec::new();
        };
        let earlier = self.node_failures().filter(|item| self.unsent.times.get(item).is_some_and(|when| when <= next));
        let taken = Vec::from_iter(earlier.take(max));
        probe!(!taken.is_empty(), "failing checks of a node are synced before its services");
        taken.iter().for_each(|item| _ = self.unsent.remove(item));
        taken
    }

    /// Includes an item in the next comparison. If somebody removes it from the catalog before that, the agent never sees
    /// its row change.
    pub(in crate::agent) fn verify_later(&mut self, item: &RegistrationId) {
        if self.has(item) {
            self.unverified.insert(item.clone());
        }
    }

    pub(in crate::agent) fn take_unverified(&mut self) -> Vec<RegistrationId> {
        std::mem::take(&mut self.unverified).iter().cloned().collect()
    }

    /// Whether an item still has to be sent to the cluster.
    pub fn is_unsent(&self, item: &RegistrationId) -> bool {
        self.unsent.times.contains_key(item)
    }

    /// When the next item must be sent.
    pub fn next_unsent(&self) -> Option<Instant> {
        self.unsent.order.get_min().map(|(when, _)| *when)
    }

    /// Takes the items that are due, about `max` of them. A service comes with its checks, so that nobody sees it
    /// without them. If sending fails, call [`schedule_sync`](LocalState::schedule_sync) again.
    pub fn unsent(&mut self, now: Instant, max: usize) -> Vec<RegistrationId> {
        // Each item is copied several times on its way, so many large ones would double the memory of an agent.
        let (mut taken, mut bytes) = (Vec::new(), 0);
        while taken.len() < max
            && bytes < crate::limits::SYNC_BYTES
            && self.next_unsent().is_some_and(|when| when <= now)
        {
            let Some((_, item)) = self.unsent.order.remove_min() else { break };
            self.unsent.times.remove(&item);
            bytes += self.quota.size(&item);
            let service = if let RegistrationId::Service(id) = &item { Some(id.clone()) } else { None };
            taken.push(item);
            let checks = service.map(|service| self.ids_under(&service)).unwrap_or_default();
            // The unsent checks of a service go with it, even if they are not due yet.
            taken.extend(checks.into_iter().map(RegistrationId::Check).filter(|check| self.unsent.remove(check)));
        }
        debug_assert_eq!(self.unsent.times.len(), self.unsent.order.len(), "a taken item is still unsent");
        expensive_check(|| {
            debug_assert!(
                self.unsent.order.iter().all(|(when, item)| self.unsent.times.get(item) == Some(when)),
                "an unsent item has two times"
            );
        });
        taken
    }
}

//! Alias checks that follow other checks of this node.

use super::Local;
use crate::agent::judge;
use crate::agent::work::Work;
use crate::limits;
use crate::state::catalog::Status;
use crate::world::Instant;

impl Local {
    /// Updates all local aliases. An alias can follow another one, so this repeats until no status changes.
    pub(super) fn follow(&mut self, now: Instant) {
        for _ in 0..limits::ALIAS_DEPTH {
            let changed = self.followers.clone().into_iter().filter(|id| self.update_alias(id, now)).count();
            if changed == 0 {
                return;
            }
        }
    }

    /// Returns whether its status has changed.
    fn update_alias(&mut self, id: &str, now: Instant) -> bool {
        let alias = &self.checks[id];
        let Work::Follow { service, .. } = &alias.work else { return false };
        let there = service.as_ref().is_none_or(|service| self.service(service).is_some());
        let others = self.checks_of(service.as_deref().unwrap_or_default()).filter(|other| other.id != alias.check.id);
        let others = others.filter(|other| judge::is_aliased(other, service.as_deref()));
        // The alias of a service needs no right for the node, so it must not quote the node's checks.
        let (of_node, own): (Vec<_>, Vec<_>) =
            others.partition(|other| service.is_some() && other.service_id.is_empty());
        let mut found = judge::together(there, own.into_iter());
        if found.status != Status::Passing && service.as_ref().is_some_and(|of| !self.may_quote(alias, of)) {
            found.output = "A check of the aliased service is failing.".into();
        }
        if let Some(status) = of_node.iter().map(|check| check.status).max().filter(|worst| *worst > found.status) {
            (found.status, found.output) = (status, "A check of the node is failing.".into());
        }
        // Two checks can quote each other.
        found.output.truncate(found.output.floor_char_boundary(self.rules.output));
        let has_changed = found.status != alias.check.status;
        self.stand(id, found.status, found.output, now);
        has_changed
    }
}

//! Alias checks that follow other checks of this node.

use super::{LocalCheck, LocalState};
use crate::agent::check_method::CheckMethod;
use crate::agent::status;
use crate::state::catalog::{Check, CheckStatus};
use crate::world::Instant;

/// A status change passes at once through a chain of this many alias checks on one node. The rest of a longer chain is
/// updated with the next change.
const ALIAS_DEPTH: usize = 16;

/// The aliases that a change of a check concerns.
pub(super) enum AffectedAliases {
    All,
    /// Those of the service with this id in lower case, or of the node if it is empty.
    Target(String),
}

/// The aliases to update after a change of `check`. A new status of a check of the node concerns all, because the
/// aliases of services take that status too. They do not take its output.
pub(super) fn reach(check: &Check, changes_status: bool) -> AffectedAliases {
    match changes_status && status::counts_for_services(check) {
        true => AffectedAliases::All,
        false => AffectedAliases::Target(check.service_id.to_ascii_lowercase()),
    }
}

impl LocalState {
    /// What a check follows on this node: see [`AffectedAliases::Target`].
    pub(super) fn alias_target(&self, entry: &LocalCheck) -> Option<String> {
        let CheckMethod::Follow { service, .. } = &entry.work else { return None };
        entry.work.follows_on(&self.node).then(|| service.as_deref().unwrap_or_default().to_ascii_lowercase())
    }

    /// Starts `DeregisterCriticalServiceAfter` again for an alias that cannot read its target, which may be healthy.
    pub fn postpone_deregistration(&mut self, id: &str, now: Instant) {
        if let Some(since) = self.checks.get_mut(id).and_then(|entry| entry.critical.as_mut()) {
            *since = now;
        }
    }

    pub(super) fn invalidate_aliases(&mut self, reach: AffectedAliases) {
        match reach {
            AffectedAliases::All => self.stale_aliases.extend(self.followers.iter().map(|(_, id)| id.clone())),
            AffectedAliases::Target(target) => self.stale_aliases.extend(self.followers.group(target).cloned()),
        }
    }

    /// Updates the aliases whose target has changed. An alias can follow another one, so this repeats.
    pub(super) fn follow(&mut self, now: Instant) {
        for _ in 0..ALIAS_DEPTH {
            if self.stale_aliases.is_empty() {
                return;
            }
            std::mem::take(&mut self.stale_aliases).iter().for_each(|id| self.update_alias(id, now));
        }
    }

    /// Gives a local alias the worst status of the checks that it follows, and an output that its token may see.
    fn update_alias(&mut self, id: &str, now: Instant) {
        let Some(alias) = self.checks.get(id).filter(|own| own.work.follows_on(&self.node)) else { return };
        let CheckMethod::Follow { service, .. } = &alias.work else { return };
        let there = service.as_ref().is_none_or(|service| self.service(service).is_some());
        let others = self.checks_of(service.as_deref().unwrap_or_default()).filter(|other| other.id != alias.check.id);
        let others = others.filter(|other| status::is_aliased(other, service.as_deref()));
        // The alias of a service needs no permission for the node, so it must not quote the node's checks.
        let (of_node, own): (Vec<_>, Vec<_>) =
            others.partition(|other| service.is_some() && other.service_id.is_empty());
        let mut result = status::together(there, own.into_iter());
        if result.status != CheckStatus::Passing && service.as_ref().is_some_and(|of| !self.may_quote(alias, of)) {
            result.output = "A check of the aliased service is failing.".into();
        }
        if let Some(status) = of_node.iter().map(|check| check.status).max().filter(|worst| *worst > result.status) {
            (result.status, result.output) = (status, "A check of the node is failing.".into());
        }
        // Two aliases can quote each other, which would make their outputs grow without end.
        result.output.truncate(result.output.floor_char_boundary(self.rules.output));
        self.stand(id, result.status, result.output, now);
    }
}

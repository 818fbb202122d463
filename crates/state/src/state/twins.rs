//! Twins: the locks `K` and `K/.lock` (G6).
//!
//! `quorate lock K` locks `K/.lock`, as Consul does. Those who ask for `K` mean the same lock, but would not exclude them.

use uuid::Uuid;

use super::refusal::{Refusal, Result};
use super::{Key, State};

/// The twins of a lock. The command takes its name with or without a last slash.
pub(super) fn of(lock: &Key) -> impl Iterator<Item = Key> + use<> {
    let name = lock.as_bytes();
    let twins = match name.strip_suffix(b"/.lock") {
        Some(bare) => vec![bare.to_vec(), [bare, b"/"].concat()],
        None => vec![[name.strip_suffix(b"/").unwrap_or(name), b"/.lock"].concat()],
    };
    twins.into_iter().filter(|twin| !twin.is_empty()).map(|twin| Key::from(&twin[..]))
}

impl State {
    /// Refuses a place in the queue of a lock whose twin others use.
    pub(super) fn check_twins(&self, lock: &Key, session: Uuid) -> Result<()> {
        let is_used = |twin: &Key| {
            self.kv.holder(twin).is_some_and(|holder| holder.session != session)
                || self.queues.of(twin).any(|(_, waiter)| waiter.session != session)
                || self.is_revoked(twin)
                || self.delays.holds_own(twin, self.log_time)
                || self.has_slot_holders(twin)
        };
        match of(lock).filter(|_| self.semantics().refuses_twin_locks()).find(is_used) {
            Some(twin) => Err(Refusal::LockHasTwin { key: lock.clone(), twin }),
            None => Ok(()),
        }
    }

    /// Whether another exact session relies on a twin. Consul's clients know no refusal, and wait if they get `false`.
    /// Among themselves, they keep Consul's rules.
    pub(super) fn has_leased_twin(&self, lock: &Key, session: Uuid) -> bool {
        of(lock).any(|twin| self.lessee(&twin).is_some_and(|id| id != session))
    }
}

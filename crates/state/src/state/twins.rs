//! Twins: the locks `K` and `K/.lock` (G6).
//!
//! `quorate lock K` locks `K/.lock`, as Consul does. Those who request `K` mean the same lock, but would not exclude
//! them.

use uuid::Uuid;

use super::refusal::{Refusal, Result};
use super::semaphore::contender_key;
use super::{Key, State};

/// The other keys that name the same lock: `K/.lock` for `K` or `K/`, and both of those for `K/.lock`.
pub(super) fn of(lock: &Key) -> impl Iterator<Item = Key> + use<> {
    let name = lock.as_bytes();
    let twins = match name.strip_suffix(b"/.lock") {
        Some(bare) => vec![bare.to_vec(), [bare, b"/"].concat()],
        None => vec![[name.strip_suffix(b"/").unwrap_or(name), b"/.lock"].concat()],
    };
    twins.into_iter().filter(|twin| !twin.is_empty()).map(|twin| Key::from(&twin[..]))
}

impl State {
    /// Refuses a position in the queue of a lock whose twin others use, or whose key lists the holders of a semaphore.
    pub(super) fn check_twins(&self, lock: &Key, session: Uuid) -> Result<()> {
        if !self.semantics().refuses_twin_locks() {
            return Ok(());
        }
        let is_used = |twin: &Key| {
            self.kv.holder(twin).is_some_and(|holder| holder.session != session)
                || self.queues.of(twin).any(|(_, waiter)| waiter.session != session)
                || self.is_revoked(twin)
                || self.delays.holds_own(twin, self.log_time)
                || !self.slot_holders(twin).is_empty()
        };
        let slots = self.slot_holders(lock).into_iter().filter(|id| *id != session).map(|id| contender_key(lock, id));
        match of(lock).filter(is_used).chain(slots).next() {
            Some(twin) => Err(Refusal::LockHasTwin { key: lock.clone(), twin }),
            None => Ok(()),
        }
    }

    /// Whether another exact session relies on a twin, or on a slot of the semaphore with this very key. Consul's clients
    /// know no refusal, and wait if they get `false`. Among themselves, they keep Consul's rules.
    pub(super) fn has_leased_twin(&self, lock: &Key, session: Uuid) -> bool {
        self.has_leased_slots(lock, session)
            || of(lock).any(|twin| self.is_claimed(&twin, |id| id == session) || self.has_leased_slots(&twin, session))
    }

    /// Whether an exact session relies on a lock, or any session is in its queue, apart from those that `is_own`
    /// accepts. Waiters count because a queue passes its lock on without checking the twins. Consul's clients never
    /// queue, so they are not affected among themselves.
    pub(super) fn is_claimed(&self, lock: &Key, is_own: impl Fn(Uuid) -> bool) -> bool {
        let waiters = self.queues.of(lock).map(|(_, waiter)| waiter.session);
        self.semantics().refuses_twin_locks() && self.lessee(lock).into_iter().chain(waiters).any(|id| !is_own(id))
    }
}

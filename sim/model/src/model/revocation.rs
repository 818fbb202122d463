//! Revoked holds: only its holder frees the lock of a leased session before the lease ends (G1).
//!
//! Whatever else ends a hold ends the session, and keeps its locks from all others until the lease has run out.

use std::collections::BTreeSet;

use serde_json::Value;

use super::Model;
use super::locks::{life, lock_delay};

/// The first cluster version that revokes holds, and that refuses twins.
const SINCE: u8 = 13;

/// A lock that has no holder, and on which a client may still rely.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RevokedHold {
    pub session: String,
    fence: u64,
    /// These two are those of the session, in milliseconds.
    pub life: u64,
    pub lock_delay: u64,
    /// Whether it counts towards the limit of a semaphore.
    pub is_slot: bool,
}

impl Model {
    /// The session, if its holds are revoked and not freed.
    pub(super) fn leased(&self, id: &str) -> Option<&Value> {
        let row = self.tables.sessions.get(id)?;
        (self.version >= SINCE && row["Exact"] == true && life(row) > 0).then_some(row)
    }

    /// Ends a session before its lease does.
    pub(super) fn destroy_session(&mut self, id: &str) {
        self.revoke_holds(id);
        self.end_session(id);
    }

    /// Returns whether the session is leased. It must then end.
    fn revoke_holds(&mut self, id: &str) -> bool {
        let Some((life, lock_delay)) = self.leased(id).map(|row| (life(row), lock_delay(row))) else { return false };
        for lock in self.locks_of(id) {
            let (fence, is_slot) = (self.tables.fences[&lock], self.is_slot(&lock, id));
            self.tables.revoked.insert(lock, RevokedHold { session: id.into(), fence, life, lock_delay, is_slot });
        }
        true
    }

    /// Revokes the holds that depend on a key which is about to get this value, or with `None` to be deleted. Returns their
    /// sessions, which end after the write.
    pub(super) fn revoke_displaced(&mut self, key: &str, value: Option<&str>) -> BTreeSet<String> {
        let mut displaced = self.dropped_holders(key, value);
        if value.is_none() {
            displaced.extend(self.holder(key).map(String::from));
        }
        displaced.retain(|id| self.revoke_holds(id));
        displaced
    }

    pub(super) fn expire_session(&mut self, id: &str) {
        self.end_session(id);
        for (lock, hold) in Vec::from_iter(self.tables.revoked.extract_if(.., |_, hold| hold.session == id)) {
            self.delay(&lock, hold.lock_delay);
            self.free_revoked(&lock, id);
        }
    }

    /// Passes a revoked lock on, if the release names its hold.
    pub(super) fn release_revoked(&mut self, lock: &str, session: &str, fence: Option<u64>) {
        let is_named = |hold: &RevokedHold| hold.session == session && fence.is_none_or(|fence| fence == hold.fence);
        if self.tables.revoked.get(lock).is_some_and(is_named) {
            self.tables.revoked.remove(lock);
            self.free_revoked(lock, session);
        }
    }

    /// A lock with the key of a semaphore's list has waited for its slots.
    fn free_revoked(&mut self, lock: &str, session: &str) {
        self.freed.insert(lock.into());
        self.freed.extend(lock.strip_suffix(session).map(|prefix| format!("{prefix}.lock")));
    }

    /// The leased session that holds a lock, or has a revoked hold of it.
    fn lessee(&self, lock: &str) -> Option<&str> {
        let revoked = self.tables.revoked.get(lock).map(|hold| &*hold.session);
        self.holder(lock).filter(|id| self.leased(id).is_some()).or(revoked)
    }

    /// Whether another leased session has a lock, or any other session waits for it.
    pub(super) fn is_claimed(&self, lock: &str, is_own: impl Fn(&str) -> bool) -> bool {
        self.version >= SINCE && self.waiters_of(lock).chain(self.lessee(lock)).any(|id| !is_own(id))
    }

    pub(super) fn has_claimed_twin(&self, lock: &str, is_own: impl Fn(&str) -> bool) -> bool {
        twins(lock).iter().any(|twin| self.is_claimed(twin, &is_own))
    }

    /// Whether a leased session uses the name of a lock in another way: by a twin, or as a semaphore.
    pub(super) fn has_leased_twin(&self, lock: &str, session: &str) -> bool {
        let has_leased_slots = |list: &str| {
            let mut holders = self.dropped_holders(list, None).into_iter();
            !self.revoked_slots(list).is_empty() || holders.any(|id| id != session && self.leased(&id).is_some())
        };
        self.has_claimed_twin(lock, |id| id == session)
            || has_leased_slots(lock)
            || twins(lock).iter().any(|twin| has_leased_slots(twin))
    }

    /// Whether a session may not queue for `K` because of `K/.lock`, or the other way round.
    pub(super) fn has_twin(&self, lock: &str, session: &str) -> bool {
        if self.version < SINCE || self.holder(lock) == Some(session) || self.position(lock, session).is_some() {
            return false;
        }
        let is_used = |twin: &String| {
            self.has_own_delay(twin) || self.users_of(twin).any(|user| user != session) || self.has_slots(twin)
        };
        twins(lock).iter().any(is_used) || self.dropped_holders(lock, None).iter().any(|id| id != session)
    }
}

fn twins(lock: &str) -> Vec<String> {
    match lock.strip_suffix("/.lock") {
        Some(name) => vec![name.into(), format!("{name}/")],
        None => vec![format!("{}/.lock", lock.strip_suffix('/').unwrap_or(lock))],
    }
}

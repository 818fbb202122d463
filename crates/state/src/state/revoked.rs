//! Revoked holds: only its holder frees a lock before its lease ends (G1.11).
//!
//! The holder of an exact session relies on its whole lease, and may be cut off. So whatever else ends its hold only
//! *revokes* it: the destruction of the session, the deletion of the key, or the removal from a semaphore's list. The
//! session ends at once, which refuses its fences and renewals. But each of its locks stays closed until the leader's
//! lease of that session runs out, or until a release in the session's name.
//!
//! The keys are written in many places, which know nothing of sessions. They only note their writes in the
//! [`HoldEndingWrites`] of the [`CommandExecution`], and [`State::revoke_broken`] revokes the sessions before any lock
//! passes on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_base::probe;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::declared::TableDeclaration;
use super::index::OrdSet;
use super::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, TableLifecycle,
};
use super::semaphore::{self, ids_in, list_of};
use super::session::key_of;
use super::table::{self, Table, TableRow};
use super::{CommandExecution, Key, KvRow, LockHolder, LogTime, State, WatchSubject};
use crate::codec::stored;

/// A lock whose former holder may still rely on it. The key of the row is that of the lock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokedHold {
    /// The session, which has ended.
    pub session: Uuid,
    pub fence: u64,
    /// The length of the session's lease.
    life: Duration,
    /// The session's lock-delay, which follows the end of the lease.
    lock_delay: Duration,
    /// Whether the hold counts among the holders of a semaphore.
    is_slot: bool,
}

stored!(RevokedHold, "revoked hold", version 13);

impl TableRow for RevokedHold {
    const TABLE: u8 = table::id::REVOKED_HOLDS;
}

impl RevokedHold {
    /// The list of the semaphore in which this hold of `key` is a slot.
    fn list(&self, key: &Key) -> Option<Key> {
        list_of(key, self.session).filter(|_| self.is_slot)
    }
}

pub(super) static REVOKED_HOLDS: TableDeclaration<RevokedHold> = TableDeclaration {
    name: "revoked holds of locks",
    kind: "RevokedHold",
    of: |state| &state.revoked.rows,
    load: |state, key, row| Arc::make_mut(&mut state.revoked).load(key, row),
    lifecycle: TableLifecycle {
        backup: OnBackup::Saved,
        restore: OnRestore::Clear,
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct RevokedHolds {
    rows: Table<RevokedHold>,
    // Derived from the rows, not stored.
    by_session: OrdSet<(Uuid, Key)>,
    /// The sessions with a slot, by the key of their semaphore's list.
    slots: OrdSet<(Key, Uuid)>,
}

impl RevokedHolds {
    pub fn is_empty(&self) -> bool {
        self.rows.len() == 0
    }

    pub fn locks_of(&self, session: Uuid) -> impl Iterator<Item = &Key> {
        let from = (session, Key::default());
        self.by_session.range(from..).take_while(move |(id, _)| *id == session).map(|(_, key)| key)
    }

    /// The length of a revoked session's lease.
    pub fn life_of(&self, session: Uuid) -> Option<Duration> {
        self.rows.get(self.locks_of(session).next()?.as_bytes()).map(|hold| hold.life)
    }

    /// The revoked session with the lowest id above `last`. Pass the nil id to get the first.
    pub fn session_after(&self, last: Uuid) -> Option<Uuid> {
        let next = Uuid::from_u128(last.as_u128().checked_add(1)?);
        self.by_session.range((next, Key::default())..).next().map(|(id, _)| *id)
    }

    /// The revoked sessions that still count among the holders in a semaphore's list.
    pub fn slots_of(&self, list: &Key) -> impl Iterator<Item = Uuid> {
        self.slots.group(list.clone()).copied()
    }

    pub fn has_slots(&self, list: &Key) -> bool {
        !self.is_empty() && self.slots_of(list).next().is_some()
    }

    fn iter(&self) -> impl Iterator<Item = (&Key, &Arc<RevokedHold>)> {
        self.rows.prefix(b"", None)
    }

    fn load(&mut self, key: Key, hold: RevokedHold) {
        self.by_session.insert((hold.session, key.clone()));
        self.slots.extend(hold.list(&key).map(|list| (list, hold.session)));
        self.rows.insert(key, hold);
    }

    fn remove(&mut self, key: &Key) -> Option<Arc<RevokedHold>> {
        let hold = self.rows.remove(key.as_bytes())?;
        self.by_session.remove(&(hold.session, key.clone()));
        if let Some(list) = hold.list(key) {
            self.slots.remove(&(list, hold.session));
        }
        Some(hold)
    }

    pub fn assert_consistent(&self, state: &State) {
        self.by_session.assert_entries(self.iter().map(|(key, hold)| (hold.session, key.clone())));
        self.slots.assert_entries(self.iter().filter_map(|(key, hold)| Some((hold.list(key)?, hold.session))));
        for (key, hold) in self.iter() {
            debug_assert!(state.sessions.get(hold.session).is_none(), "G1.11: a revoked session lives on");
            debug_assert!(state.kv.holder(key).is_none(), "G1.11: {key:?} is held during a revoked hold");
        }
    }
}

/// The writes of a command that may have ended holds.
#[derive(Debug, Default)]
pub(super) struct HoldEndingWrites {
    /// The locks whose keys were deleted.
    holds: Vec<(Key, LockHolder)>,
    /// The keys that can be the lists of semaphores, as they were before they were written or deleted.
    lists: BTreeMap<Key, Arc<KvRow>>,
}

impl HoldEndingWrites {
    pub fn note_deleted_lock(&mut self, key: &Key, holder: LockHolder) {
        self.holds.push((key.clone(), holder));
    }

    /// Notes the old row of a key that was written or deleted.
    pub fn note_replaced(&mut self, key: &Key, old: &Arc<KvRow>) {
        if semaphore::prefix_of_list(key).is_some() {
            self.lists.entry(key.clone()).or_insert_with(|| old.clone());
        }
    }
}

/// The sessions in the lists of semaphores before a command's writes, by the keys of the lists. Each list is read once.
type SemaphoreHolderCache = BTreeMap<Key, BTreeSet<Uuid>>;

impl State {
    pub fn revoked_hold(&self, key: &Key) -> Option<&RevokedHold> {
        self.revoked.rows.get(key.as_bytes()).map(|hold| &**hold)
    }

    /// The keys of all revoked holds.
    pub fn revoked_locks(&self) -> impl Iterator<Item = &Key> {
        self.revoked.iter().map(|(key, _)| key)
    }

    /// Whether a lock waits for a revoked hold: its own, or a slot of the semaphore that had the same key.
    pub(super) fn is_revoked(&self, lock: &Key) -> bool {
        self.revoked_hold(lock).is_some() || self.revoked.has_slots(lock)
    }

    /// Whether a lock is held or revoked, so that nobody else can get it.
    pub(super) fn is_taken(&self, lock: &Key) -> bool {
        self.kv.holder(lock).is_some() || self.is_revoked(lock)
    }

    /// The exact session that may rely on a lock, as its holder or with a revoked hold.
    pub(super) fn lessee(&self, lock: &Key) -> Option<Uuid> {
        let holder = self.kv.holder(lock).map(|holder| holder.session).filter(|id| self.is_revocable(*id));
        holder.or_else(|| Some(self.revoked_hold(lock)?.session))
    }

    /// Whether a key is held, revoked, awaited, has a lock-delay of its own, or lists the holders of a semaphore.
    pub fn is_lock_in_use(&self, key: &Key) -> bool {
        self.is_taken(key)
            || self.queues.waited_for(key)
            || self.delays.holds_own(key, self.log_time)
            || !self.slot_holders(key).is_empty()
    }

    /// The longest time for which a revoked hold can keep its lock closed.
    pub(super) fn longest_revocation(&self) -> Duration {
        self.revoked.iter().map(|(_, hold)| hold.life + hold.lock_delay).max().unwrap_or_default()
    }

    /// Whether a session's locks stay closed until its lease ends, if others end its holds. That is so only for an
    /// exact session with a TTL. Consul's clients request none, and free their own locks by destroying the session or
    /// the key.
    pub(crate) fn is_revocable(&self, id: Uuid) -> bool {
        self.semantics().revokes_holds()
            && self.sessions.get(id).is_some_and(|row| row.session.exact && !row.session.ttl.is_zero())
    }

    /// Ends a session, and keeps its locks closed.
    pub(super) fn revoke_session(&mut self, id: Uuid, step: &mut CommandExecution<'_>) {
        self.revoke(id, Vec::new(), &mut SemaphoreHolderCache::new(), step);
    }

    /// Revokes the sessions that the writes so far have deprived of a lock or a slot.
    pub(super) fn revoke_broken(&mut self, step: &mut CommandExecution<'_>) {
        // The end of a session can delete more keys.
        while !(step.broken.holds.is_empty() && step.broken.lists.is_empty()) {
            let HoldEndingWrites { holds, lists } = std::mem::take(&mut step.broken);
            // Each session that has lost something, with its deleted locks. One that has lost only a slot has none.
            let mut losers = BTreeMap::<Uuid, Vec<(Key, LockHolder)>>::new();
            for (key, holder) in holds {
                losers.entry(holder.session).or_default().push((key, holder));
            }
            let mut listed = SemaphoreHolderCache::new();
            for (list, old) in lists {
                let ids = ids_in(&old.value);
                let new = self.kv.get(list.as_bytes()).map_or(&[][..], |row| &row.value);
                for id in self.dropped_holders(&list, &ids, new) {
                    losers.entry(id).or_default();
                }
                listed.insert(list, ids);
            }
            for (id, deleted) in losers {
                if self.is_revocable(id) {
                    probe!(!deleted.is_empty(), "the deletion of a key revokes its hold");
                    self.revoke(id, deleted, &mut listed, step);
                }
            }
        }
    }

    /// Ends a session, and turns each of its locks into a revoked hold. `deleted` are the locks that it held until this
    /// command deleted their keys.
    fn revoke(
        &mut self,
        id: Uuid,
        deleted: Vec<(Key, LockHolder)>,
        listed: &mut SemaphoreHolderCache,
        step: &mut CommandExecution<'_>,
    ) {
        let Some(row) = self.sessions.get(id) else { return };
        let (life, lock_delay) = (row.session.life(), row.session.lock_delay);
        let held = Vec::from_iter(self.kv.locks_of(id).filter_map(|key| Some((key.clone(), self.kv.holder(key)?))));
        for (key, LockHolder { session, fence }) in held.into_iter().chain(deleted) {
            let is_listed =
                |list: &Key| listed.entry(list.clone()).or_insert_with(|| self.listed_in(list)).contains(&id);
            // The hold is a slot if its key contends for a semaphore whose list names the session.
            let list = list_of(&key, id).filter(is_listed);
            // A lock with the key of the list now waits for this slot, and no longer for its delay.
            list.iter().for_each(|list| self.unpark(list));
            let hold = RevokedHold { session, fence, life, lock_delay, is_slot: list.is_some() };
            Arc::make_mut(&mut self.revoked).load(key, hold);
        }
        self.end_session(id, step);
    }

    /// Ends a revoked hold, if a release names it. Its lock passes on.
    pub(super) fn release_revoked(&mut self, key: &Key, holder: (Uuid, Option<u64>), step: &mut CommandExecution<'_>) {
        let (session, fence) = holder;
        let is_named = |hold: &RevokedHold| hold.session == session && fence.is_none_or(|fence| fence == hold.fence);
        if self.revoked_hold(key).is_some_and(is_named) {
            probe!("a holder releases its revoked hold");
            self.end_revoked(key, step);
        }
    }

    /// Ends the revoked holds of a session whose lease has run out. Returns whether it had any.
    pub(super) fn expire_revoked(&mut self, id: Uuid, step: &mut CommandExecution<'_>) -> bool {
        let keys = Vec::from_iter(self.revoked.locks_of(id).cloned());
        probe!(!keys.is_empty(), "a revoked hold ends with its lease");
        for key in &keys {
            if let Some(hold) = self.end_revoked(key, step).filter(|hold| !hold.lock_delay.is_zero()) {
                self.delays.set(key.clone(), step.time + hold.lock_delay);
            }
        }
        !keys.is_empty()
    }

    /// Removes a revoked hold, and frees its lock. If it was a slot, that also frees a lock with the key of the
    /// semaphore's list.
    fn end_revoked(&mut self, key: &Key, step: &mut CommandExecution<'_>) -> Option<Arc<RevokedHold>> {
        let hold = Arc::make_mut(&mut self.revoked).remove(key)?;
        step.free(key);
        hold.list(key).iter().filter(|list| self.queues.waited_for(list)).for_each(|list| step.free(list));
        // The leader forgets the lease with the last hold.
        step.touch(WatchSubject::Session, key_of(hold.session));
        Some(hold)
    }

    /// Turns the revoked holds of a state that a restore replaces or brings back into delays (G1.8).
    pub(super) fn delay_revoked_holds(&mut self, from: &State, now: LogTime) {
        for (key, hold) in from.revoked.iter() {
            let semaphore = semaphore::delay_key(key, hold.session);
            let until = now + hold.life.max(hold.lock_delay);
            [key.clone()].into_iter().chain(semaphore).for_each(|key| self.delays.set(key, until));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;
    use crate::state::cursor::session_ids_after;
    use crate::state::refusal::Refusal;
    use crate::state::{CommandResponse, Session, SessionRow};

    fn hold(session: u128) -> RevokedHold {
        let (life, lock_delay) = (Duration::from_secs(9), Duration::from_secs(2));
        RevokedHold { session: Uuid::from_u128(session), fence: 7, life, lock_delay, is_slot: true }
    }

    #[test]
    fn the_row_and_the_refusal_of_a_twin_have_pinned_bytes() {
        assert_eq!(
            codec::hex(&codec::encode(&hold(1)).unwrap()),
            "0dfe56f2f61000000000000000000000000000000001070900020001"
        );
        let response =
            CommandResponse { revision: 1, reply: Err(Refusal::LockHasTwin { key: "a".into(), twin: "b".into() }) };
        let found = codec::hex(&codec::encode(&response.encode()).unwrap());
        assert!(found.ends_with("fbfc0001610162"), "{found}");
    }

    #[test]
    fn a_new_leader_finds_each_revoked_session_once_among_the_others() {
        let mut state = State::default();
        for id in [2, 3, 6] {
            state
                .sessions
                .load(key_of(Uuid::from_u128(id)), SessionRow { session: Session::default(), create_index: 2 });
        }
        for (key, session) in [("a", 1), ("b", 4), ("c", 4), ("d", 5), ("e", u128::MAX)] {
            Arc::make_mut(&mut state.revoked).load(key.into(), hold(session));
        }
        let after = |last: Option<u128>| {
            Vec::from_iter(session_ids_after(&state, last.map(Uuid::from_u128)).map(|id| id.as_u128()))
        };
        assert_eq!(after(None), [1, 2, 3, 4, 5, 6, u128::MAX]);
        assert_eq!(after(Some(4)), [5, 6, u128::MAX]);
    }
}

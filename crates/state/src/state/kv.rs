//! The keys, and the indexes that reads of keys return.
//!
//! Every index is a revision of the state. A write that changes neither value nor flags takes no revision and wakes
//! nobody. Deletions leave [tombstones](super::tombstones), so that no index goes back (R4).

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::digest::RowHash;
use super::folder::KeyChangeTracking;
use super::history::{HistoryLimits, KeyHistory};
use super::index::OrdSet;
use super::refusal::{Refusal, Result};
use super::table::{self, Table, TableRow, TableRows};
use super::tombstones::Tombstones;
use super::{CommandExecution, Key, WatchSubject, semaphore};
use crate::limits::{KIB, MAX_KEY, MAX_VALUE_CEILING, TOUCHED_KEYS};

/// A value up to this size is copied into its row. Sharing it with its command would allocate a counter of 32 bytes, which
/// lives as long as the row.
const COPIED_VALUE: usize = KIB;

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct KvRow {
    /// At most [`MAX_VALUE_CEILING`] bytes.
    pub value: Bytes,
    /// A number that only the client understands.
    pub flags: u64,
    /// How often the key got a new holder since it was created.
    pub lock_index: u64,
    /// The session that holds the key as a lock.
    pub holder: Option<LockHolder>,
    /// The revision that created the key. A deleted and recreated key has a new one.
    pub create_index: u64,
    /// The revision of the last change of this row.
    pub modify_index: u64,
    /// Whether taking the lock has created the key, and nobody has written it since while the lock was free. This tells
    /// the key of an election from a file that a program locks.
    #[serde(default)]
    pub is_made_by_lock: bool,
}

// Packed, so that the flag of a row fits beside it. Otherwise every key would take more memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[repr(Rust, packed)]
pub struct LockHolder {
    pub session: Uuid,
    /// The revision that granted the lock (G2). It does not change when the holder acquires the lock again.
    pub fence: u64,
}

impl TableRow for KvRow {
    const TABLE: u8 = table::id::KV;

    fn fields(&self, hash: &mut RowHash) -> bool {
        hash.bytes(&self.value);
        hash.number(self.flags);
        hash.number(self.lock_index);
        hash.option(self.holder.as_ref().map(|holder| &holder.session.as_bytes()[..]));
        hash.number(self.holder.map_or(0, |holder| holder.fence));
        hash.number(self.create_index);
        hash.number(self.modify_index);
        if self.is_made_by_lock {
            hash.number(1);
        }
        true
    }

    fn changed(&self) -> u64 {
        self.modify_index
    }
}

impl KvRow {
    /// The successor of a row, changed now, with the same value and flags.
    fn next(old: Option<&Arc<KvRow>>, step: &CommandExecution<'_>) -> KvRow {
        let modify_index = step.revision;
        match old {
            Some(old) => KvRow { modify_index, ..KvRow::clone(old) },
            None => KvRow { create_index: step.revision, modify_index, ..KvRow::default() },
        }
    }

    /// Like `next`, for a write that takes the lock. A key that this write creates is marked as made by the lock, if
    /// the cluster version has that mark.
    fn next_locked(old: Option<&Arc<KvRow>>, step: &CommandExecution<'_>) -> KvRow {
        let is_made_by_lock = old.map_or(step.spares_locks, |old| old.is_made_by_lock);
        KvRow { is_made_by_lock, ..KvRow::next(old, step) }
    }

    fn holds(&self, value: &Bytes, flags: u64) -> bool {
        self.flags == flags && self.value == value
    }
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct KvTable {
    pub(super) rows: Table<KvRow>,
    pub(super) tombstones: Tombstones,
    pub(super) history: KeyHistory,
    pub(super) tracking: Arc<KeyChangeTracking>,
    /// The keys that each session holds. Derived from the rows, not stored.
    held: OrdSet<(Uuid, Key)>,
    /// The newest change of any key. Derived from rows, tombstones and floor, not stored.
    newest: u64,
}

/// Reads. An index is never 0, because 0 means "do not wait" to clients.
impl KvTable {
    pub fn get(&self, key: &[u8]) -> Option<&Arc<KvRow>> {
        self.rows.get(key)
    }

    pub fn holder(&self, key: &Key) -> Option<LockHolder> {
        self.get(key.as_bytes())?.holder
    }

    /// The rows with a prefix, in the order of their keys. The cost depends on the rows that the caller takes, not on
    /// the size of the table.
    pub fn prefix(&self, prefix: &[u8]) -> TableRows<'_, KvRow> {
        self.rows.prefix(prefix, None)
    }

    /// The same, from the first key after `start_after` on. That key need not exist.
    pub fn prefix_after(&self, prefix: &[u8], start_after: &[u8]) -> TableRows<'_, KvRow> {
        self.rows.prefix(prefix, Some(start_after))
    }

    /// The rows with a prefix that were written after a revision. The cost depends on their number.
    pub fn written_since(&self, prefix: &[u8], revision: u64) -> impl Iterator<Item = (&Key, &Arc<KvRow>)> + use<'_> {
        self.rows.newer(prefix, revision)
    }

    /// The newest change of any key, deletions included. At least 1.
    pub fn index(&self) -> u64 {
        self.newest.max(1)
    }

    /// The index of a read of one key: its ModifyIndex, or the table's index if the key does not exist. At least 1.
    pub fn key_index(&self, key: &[u8]) -> u64 {
        self.get(key).map_or(self.index(), |row| row.modify_index)
    }

    /// The index of a list (R4): the newest change or deletion under the prefix, and at least the floor. For the empty
    /// prefix, and if nothing is found, it is the table's index. At least 1.
    pub fn prefix_index(&self, prefix: &[u8]) -> u64 {
        match self.rows.newest(prefix) {
            Some(index) if !prefix.is_empty() => index.max(self.tombstones.newest_under(prefix)),
            _ => self.index(),
        }
    }

    pub fn history(&self) -> &KeyHistory {
        &self.history
    }

    /// The keys under a prefix as they were at a revision, which must not be below the history's floor. The cost
    /// depends on the number of changes since then.
    pub fn as_of(&self, revision: u64, prefix: &[u8]) -> KvTable {
        self.as_of_between(revision, prefix, b"", None)
    }

    /// Like `as_of`, but only the keys strictly between `after` and `before` are taken back to the revision. The other
    /// keys of the result may be as they are now.
    pub fn as_of_between(&self, revision: u64, prefix: &[u8], after: &[u8], before: Option<&[u8]>) -> KvTable {
        let mut then = KvTable { rows: self.rows.clone(), newest: revision, ..KvTable::default() };
        if self.prefix_index(prefix) > revision {
            let wanted = |key: &[u8]| before.is_none_or(|end| key < end) && key > after && key.starts_with(prefix);
            self.history.undo(&mut then.rows, wanted, revision);
        }
        then
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// Writes. Each returns what the client gets: `false` if its condition did not hold.
impl KvTable {
    /// Writes a key's value and flags. A lock on the key stays. With `cas` 0 it writes only a new key, with N only if
    /// the key's ModifyIndex is N.
    pub(super) fn set(
        &mut self,
        key: &Key,
        value: &Bytes,
        flags: u64,
        cas: Option<u64>,
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        check_key(key)?;
        check_value(value)?;
        let old = self.rows.get(key.as_bytes());
        // No row has ModifyIndex 0, so 0 can stand for a missing key.
        if cas.is_some_and(|cas| cas != old.map_or(0, |row| row.modify_index)) {
            return Ok(false);
        }
        if let Some(old) = old
            && old.holds(value, flags)
        {
            KeyChangeTracking::rewritten(&mut self.tracking, key, step);
            return Ok(true);
        }
        let value = if value.len() <= COPIED_VALUE { Bytes::copy_from_slice(value) } else { value.clone() };
        // A write while the lock is free turns a key that a lock has created into an ordinary one.
        let is_made_by_lock = old.is_some_and(|old| old.is_made_by_lock && old.holder.is_some());
        let row = KvRow { value, flags, is_made_by_lock, ..KvRow::next(old, step) };
        self.put(key, row, step);
        Ok(true)
    }

    /// Turns a key that a lock has created into an ordinary one.
    pub(super) fn adopt(&mut self, key: &Key, step: &mut CommandExecution<'_>) {
        if let Some(old) = self.rows.get(key.as_bytes()).filter(|old| old.is_made_by_lock) {
            let row = KvRow { is_made_by_lock: false, ..KvRow::next(Some(old), step) };
            KeyChangeTracking::changed(&mut self.tracking, key, Some(&row), step);
            self.put(key, row, step);
        }
    }

    /// Locks a key for a session, and writes its value. Returns the fence, or `None` if another session holds the lock.
    /// The caller has checked that the session exists and that no lock-delay runs (G1.5).
    pub(super) fn acquire(
        &mut self,
        key: &Key,
        value: &Bytes,
        flags: u64,
        session: Uuid,
        step: &mut CommandExecution<'_>,
    ) -> Result<Option<u64>> {
        check_key(key)?;
        check_value(value)?;
        let old = self.rows.get(key.as_bytes());
        let mut row = KvRow { value: value.clone(), flags, ..KvRow::next_locked(old, step) };
        let fence = match (old, old.and_then(|old| old.holder)) {
            (_, Some(holder)) if holder.session != session => return Ok(None),
            // The holder acquires again. It keeps its fence, and the row is written only if the value or the flags
            // differ.
            (Some(old), Some(holder)) if old.holds(value, flags) => return Ok(Some(holder.fence)),
            (_, Some(holder)) => holder.fence,
            (_, None) => {
                step.grant(key)?;
                row.lock_index += 1;
                row.holder = Some(LockHolder { session, fence: step.revision });
                step.revision
            }
        };
        self.put(key, row, step);
        Ok(Some(fence))
    }

    /// Releases a lock and writes its value. Returns `false` if the session does not hold the lock with this fence
    /// (G5).
    pub(super) fn release(
        &mut self,
        key: &Key,
        value: &Bytes,
        flags: u64,
        holder: (Uuid, Option<u64>),
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        check_key(key)?;
        check_value(value)?;
        let (session, fence) = holder;
        let old = self.rows.get(key.as_bytes());
        let holds = |held: LockHolder| held.session == session && fence.is_none_or(|fence| fence == held.fence);
        if !old.and_then(|old| old.holder).is_some_and(holds) {
            return Ok(false);
        }
        let row = KvRow { value: value.clone(), flags, holder: None, ..KvRow::next(old, step) };
        self.put(key, row, step);
        Ok(true)
    }

    /// Gives a free lock to a session. Without a new value, the old one stays, and a missing key gets an empty one.
    pub(super) fn grant(
        &mut self,
        key: &Key,
        session: Uuid,
        value: Option<Bytes>,
        step: &mut CommandExecution<'_>,
    ) -> Result<u64> {
        step.grant(key)?;
        let mut row = KvRow::next_locked(self.rows.get(key.as_bytes()), step);
        if let Some(value) = value {
            row.value = value;
            row.mark_as_lock();
        }
        row.lock_index += 1;
        row.holder = Some(LockHolder { session, fence: step.revision });
        self.put(key, row, step);
        Ok(step.revision)
    }

    /// Releases a lock and keeps its value. `holder` is the session, and the fence if the client has named one. Returns
    /// `false` if the lock is not held by them.
    pub(super) fn free(
        &mut self,
        key: &Key,
        holder: (Uuid, Option<u64>),
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        let Some(old) = self.rows.get(key.as_bytes()).cloned() else { return Ok(false) };
        self.release(key, &old.value, old.flags, holder, step)
    }

    /// Frees a lock whose session has ended.
    pub(super) fn let_go(&mut self, key: &Key, step: &mut CommandExecution<'_>) {
        if let Some(old) = self.rows.get(key.as_bytes()) {
            let row = KvRow { holder: None, ..KvRow::next(Some(old), step) };
            self.put(key, row, step);
        }
    }

    /// The same keys without history and tombstones.
    pub(super) fn without_past(&self) -> KvTable {
        KvTable { tombstones: Tombstones::default(), history: KeyHistory::default(), ..self.clone() }
    }

    /// A table that is only read.
    pub(super) fn of_rows(rows: Table<KvRow>, revision: u64) -> KvTable {
        KvTable { rows, newest: revision, ..KvTable::default() }
    }

    /// An empty table that knows nothing about the time before a revision.
    pub(super) fn beginning(revision: u64, bounds: HistoryLimits) -> KvTable {
        let mut table = KvTable { history: KeyHistory::beginning(revision, bounds), ..KvTable::default() };
        table.tombstones.bury_all(revision);
        table.newest = revision;
        table
    }

    /// All sessions with the keys that they hold.
    pub fn holds(&self) -> impl Iterator<Item = (Uuid, &Key)> {
        self.held.iter().map(|(session, key)| (*session, key))
    }

    pub fn held_by(&self, session: Uuid) -> Vec<Key> {
        self.locks_of(session).cloned().collect()
    }

    pub(super) fn locks_of(&self, session: Uuid) -> impl Iterator<Item = &Key> {
        let from = (session, Key::from(""));
        self.held.range(from..).take_while(move |(id, _)| *id == session).map(|(_, key)| key)
    }

    /// Deletes a key, with `cas` only if this is its ModifyIndex. A missing key counts as deleted.
    pub(super) fn delete(&mut self, key: &Key, cas: Option<u64>, step: &mut CommandExecution<'_>) -> Result<bool> {
        check_key(key)?;
        let Some(old) = self.rows.get(key.as_bytes()) else { return Ok(true) };
        if cas.is_some_and(|cas| cas != old.modify_index) {
            return Ok(false);
        }
        self.take(key, step);
        Ok(true)
    }

    /// Deletes an existing key.
    pub(super) fn take(&mut self, key: &Key, step: &mut CommandExecution<'_>) {
        self.forget(key, step);
        self.tombstones.bury(key.clone(), step.revision, step.time);
        self.newest = step.revision;
        step.touch(WatchSubject::Kv, key.clone());
    }

    /// Deletes every key with a prefix. Only the prefix gets a tombstone.
    pub(super) fn delete_tree(&mut self, prefix: &Key, step: &mut CommandExecution<'_>) -> Result<bool> {
        check_length(prefix)?;
        let bytes = prefix.as_bytes();
        let count = self.rows.count(bytes);
        if count == 0 {
            return Ok(true);
        }
        let holds = self.holds_under(bytes);
        // Deleting a semaphore's list of holders takes their slots away, so note the old lists. Only those of
        // contenders under the prefix, and the list in the prefix's own folder, can name such a holder.
        let lists = holds.iter().filter_map(|(session, key)| semaphore::list_of(key, *session));
        for list in lists.chain([semaphore::list_beside(prefix)]).filter(|list| list.as_bytes().starts_with(bytes)) {
            self.get(list.as_bytes()).into_iter().for_each(|old| step.broken.note_replaced(&list, old));
        }
        for (session, key) in holds {
            self.holder(&key).into_iter().for_each(|holder| step.broken.note_deleted_lock(&key, holder));
            step.free(&key);
            self.held.remove(&(session, key));
        }
        let before = self.rows.clone();
        self.rows.remove_prefix(bytes);
        KeyChangeTracking::deleted_tree(&mut self.tracking, prefix, &before, step);
        self.history.note_deleted_tree(step.revision, bytes, &before);
        if bytes.is_empty() {
            self.tombstones.bury_all(step.revision);
        } else {
            self.tombstones.bury(prefix.clone(), step.revision, step.time);
        }
        self.newest = step.revision;
        if count > TOUCHED_KEYS {
            step.touch(WatchSubject::KvTree, prefix.clone());
        } else {
            before.prefix(bytes, None).for_each(|(key, _)| step.touch(WatchSubject::Kv, key.clone()));
        }
        Ok(true)
    }

    /// The locks under a prefix. It visits all locks or all these keys, whichever are fewer.
    pub(super) fn holds_under(&self, prefix: &[u8]) -> Vec<(Uuid, Key)> {
        if self.held.len() < self.rows.count(prefix) {
            self.held.iter().filter(|(_, key)| key.as_bytes().starts_with(prefix)).cloned().collect()
        } else {
            self.prefix(prefix).filter_map(|(key, row)| Some((row.holder?.session, key.clone()))).collect()
        }
    }

    /// Writes a row, and records the change for the history, the folders, waiting reads and the lock's queue.
    fn put(&mut self, key: &Key, row: KvRow, step: &mut CommandExecution<'_>) {
        let row = Arc::new(row);
        let before = self.replace(key.clone(), row.clone());
        let (old, new) = (before.as_ref().and_then(|row| row.holder), row.holder);
        // A change of the holder alone is no change of the key's content.
        if before.as_ref().is_none_or(|before| !before.holds(&row.value, row.flags)) {
            before.iter().for_each(|before| step.broken.note_replaced(key, before));
            KeyChangeTracking::changed(&mut self.tracking, key, Some(&row), step);
        }
        self.history.note(step.revision, key.clone(), before, Some(row));
        if old != new {
            step.holder_changes.extend([old, new].into_iter().flatten().map(|holder| holder.session));
        }
        if old.is_some() && new.is_none() {
            step.free(key);
        } else if old != new {
            step.touch(WatchSubject::Lock, key.clone());
        }
        self.newest = step.revision;
        step.touch(WatchSubject::Kv, key.clone());
    }

    /// Writes a row and updates `held`. Returns the old row.
    fn replace(&mut self, key: Key, row: Arc<KvRow>) -> Option<Arc<KvRow>> {
        let holder = row.holder;
        let before = self.rows.insert(key.clone(), row);
        let old = before.as_ref().and_then(|old| old.holder);
        if old == holder {
            return before;
        }
        if let Some(old) = old {
            self.held.remove(&(old.session, key.clone()));
        }
        if let Some(holder) = holder {
            self.held.insert((holder.session, key));
        }
        before
    }

    /// Removes a row, frees its lock, and records the deletion in the history. The caller adds the tombstone.
    fn forget(&mut self, key: &Key, step: &mut CommandExecution<'_>) {
        let Some(row) = self.rows.remove(key.as_bytes()) else { return };
        if let Some(holder) = row.holder {
            self.held.remove(&(holder.session, key.clone()));
            step.broken.note_deleted_lock(key, holder);
            step.free(key);
        }
        step.broken.note_replaced(key, &row);
        KeyChangeTracking::changed(&mut self.tracking, key, None, step);
        self.history.note(step.revision, key.clone(), Some(row), None);
    }

    pub(super) fn load(&mut self, key: Key, row: KvRow) {
        self.newest = self.newest.max(row.modify_index);
        self.replace(key, row.into());
    }

    pub(super) fn load_tombstone(&mut self, key: Key, tombstone: super::tombstones::Tombstone) {
        self.newest = self.newest.max(tombstone.revision);
        self.tombstones.load(key, tombstone);
    }

    pub(super) fn load_floor(&mut self, floor: u64) {
        self.newest = self.newest.max(floor);
        self.tombstones.load_floor(floor);
    }
}

// The protocols check keys first and give better messages. This check covers everything that gets into the log.
pub(super) fn check_key(key: &Key) -> Result<()> {
    if key.as_bytes().is_empty() {
        return Err(Refusal::EmptyKey);
    }
    check_length(key)
}

fn check_value(value: &Bytes) -> Result<()> {
    let len = value.len();
    if len > MAX_VALUE_CEILING {
        return Err(Refusal::ValueTooLarge { len });
    }
    Ok(())
}

pub(super) fn check_length(key: &Key) -> Result<()> {
    let len = key.as_bytes().len();
    if len > MAX_KEY {
        return Err(Refusal::KeyTooLong { len });
    }
    Ok(())
}

impl KvTable {
    pub(super) fn assert_consistent(&self) {
        self.held.assert_entries(
            self.rows.prefix(b"", None).filter_map(|(key, row)| Some((row.holder?.session, key.clone()))),
        );
        let newest = self.prefix(b"").map(|(_, row)| row.modify_index).max();
        debug_assert_eq!(self.rows.newest(b""), newest, "R4: the tree has lost its newest change");
        debug_assert!(
            self.newest >= newest.unwrap_or(0).max(self.tombstones.newest_under(b"")),
            "R4: the index of the keys lags"
        );
        self.tombstones.assert_consistent();
    }
}

//! The key space of etcd's API: keys, their history, and leases (E1 to E4).
//!
//! It has its own revision, which rises by one with each change of its keys. So Kubernetes compacts only its own
//! history, and no rule about Consul's keys reads its Secrets. While nobody uses it, it has no rows.
//!
//! Start at [`EtcdChange`]. `txn.rs` has what a client can request, `execute.rs` does it, and `range.rs` reads.

mod claims;
mod execute;
mod lease;
pub mod migration;
mod range;
mod retention;
mod scan;
#[cfg(test)]
mod tests;
mod txn;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::digest::RowHash;
use super::formats::Semantics;
use super::history::{
    self, HistoryHeader, HistoryLimits, HistoryRow, KeyHistory, Position, SearchStep, StoredKeyChange,
};
use super::lifecycle::RestoreContext;
use super::table::{Table, TableRow, id};
use super::{CommandExecution, Key, WatchSubject};
use crate::codec::stored;
use crate::limits::{
    ETCD_COMPACTION_GRACE, ETCD_HISTORY_BYTES, MAX_ETCD_KEY, MAX_ETCD_REQUEST, MAX_ETCD_TTL, MAX_ETCD_URL, MAX_REVISION,
};
use crate::state::index::OrdSet;
use crate::state::refusal::{self, InvalidEtcdKey, Result};

pub use execute::{EtcdOpResult, ExecutedEtcdChange};
pub use lease::EtcdLease;
pub(super) use migration::check_migrated;
pub use range::{KeyRange, KeySpaceSnapshot, RangeEnd, RangePage, RangeQuery, SortTarget};
pub use scan::RangeScan;
pub use txn::{CompareOperator, CompareTarget, EtcdOp, EtcdTxn, InvalidTxn, PutOp, TxnBlock, TxnCompare};

/// Compacted changes that one log entry drops. Later entries drop the rest.
const DUE_ETCD_CHANGES: usize = 4096;

/// The row of a key.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdKeyRow {
    pub value: Bytes,
    pub create_revision: u64,
    pub mod_revision: u64,
    /// The number of puts since the key was created.
    pub version: u64,
    /// 0 for none.
    pub lease: i64,
}

stored!(EtcdKeyRow, "etcd key", version 1);

impl TableRow for EtcdKeyRow {
    const TABLE: u8 = id::ETCD_KEYS;

    fn fields(&self, hash: &mut RowHash) -> bool {
        hash.bytes(&self.value);
        let numbers = [self.create_revision, self.mod_revision, self.version, self.lease.cast_unsigned()];
        numbers.into_iter().for_each(|number| hash.number(number));
        true
    }
}

impl HistoryRow for EtcdKeyRow {
    const HISTORY: u8 = id::ETCD_HISTORY;
    const HAS_BLOCKS: bool = true;

    fn value(&self) -> &[u8] {
        &self.value
    }
}

/// A change of a key.
pub type EtcdEvent = history::KeyChange<EtcdKeyRow>;

/// What belongs to no key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct KeySpaceHeader {
    revision: u64,
    /// The oldest revision that clients can request. The history can reach further back.
    compacted: u64,
    /// See [`KeyHistory::floor`].
    floor: u64,
    history_bytes: u64,
}

impl Default for KeySpaceHeader {
    fn default() -> Self {
        KeySpaceHeader { revision: 1, compacted: 0, floor: 0, history_bytes: ETCD_HISTORY_BYTES }
    }
}

impl KeySpaceHeader {
    fn frame(self) -> HistoryHeader {
        HistoryHeader { floor: self.floor, bounds: HistoryLimits { revisions: u64::MAX, bytes: self.history_bytes } }
    }
}

stored!(KeySpaceHeader, "etcd revision", version 1);

impl TableRow for KeySpaceHeader {
    const TABLE: u8 = id::ETCD_HEAD;

    fn fields(&self, hash: &mut RowHash) -> bool {
        [self.revision, self.compacted, self.floor, self.history_bytes].into_iter().for_each(|it| hash.number(it));
        true
    }
}

/// The URL at which a server speaks etcd's protocol.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct EtcdEndpoint(String);

stored!(EtcdEndpoint, "etcd endpoint", version 1);

impl TableRow for EtcdEndpoint {
    const TABLE: u8 = id::ETCD_ENDPOINTS;
}

/// All changes of the key space. Add new ones at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EtcdChange {
    /// A put and a deletion are transactions of one operation.
    Txn(EtcdTxn),
    /// Gives up the revisions before this one.
    Compact(u64),
    /// Creates a lease with a TTL in seconds.
    Grant { lease: i64, ttl: u64 },
    /// Ends a lease, and deletes its keys.
    Revoke(i64),
    /// The same for a lease that has run out. It counts only in the term of the leader that decided it.
    Expire { timer: Uuid, term: u64 },
    /// Adds keys of another store.
    Import(EtcdImport),
    /// Sets the size of the history in bytes.
    KeepHistory(u64),
    /// Says where a server speaks etcd's protocol, or that it does not.
    Advertise { server: Uuid, url: Option<String> },
}

/// Keys of another store, with the revisions and versions that they have there.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdImport {
    /// The revision of that store. Ours rises above it, and all before is compacted.
    pub revision: u64,
    /// Ids with their TTLs. A lease that exists stays as it is.
    pub leases: Vec<(i64, u64)>,
    pub rows: Vec<(Key, EtcdKeyRow)>,
}

impl EtcdChange {
    /// Whether it can make the stored data larger.
    pub(super) fn may_add(&self) -> bool {
        match self {
            EtcdChange::Txn(txn) => txn.operations().any(|operation| matches!(operation, EtcdOp::Put(_))),
            EtcdChange::Grant { .. } | EtcdChange::Import(_) => true,
            _ => false,
        }
    }
}

/// Why a valid request cannot be done in this state. Nothing was changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EtcdRefusal {
    KeyNotFound,
    LeaseNotFound,
    LeaseExists,
    Compacted,
    FutureRevision,
}

/// The result of an [`EtcdChange`].
pub type EtcdOutcome = Result<ExecutedEtcdChange, EtcdRefusal>;

/// The keys and leases. Cloning is O(1).
#[derive(Debug, Clone, PartialEq)]
pub struct EtcdKeySpace {
    pub(super) head: Table<KeySpaceHeader>,
    pub(super) rows: Table<EtcdKeyRow>,
    pub(super) history: KeyHistory<EtcdKeyRow>,
    pub(super) leases: Table<EtcdLease>,
    pub(super) endpoints: Table<EtcdEndpoint>,
    /// The keys of each lease. Derived from the rows, not stored.
    pub(super) attached: OrdSet<(i64, Key)>,
}

impl Default for EtcdKeySpace {
    fn default() -> Self {
        let (head, rows, leases, endpoints, attached) = Default::default();
        let history = KeyHistory::beginning(0, KeySpaceHeader::default().frame().bounds);
        EtcdKeySpace { head, rows, history, leases, endpoints, attached }
    }
}

impl EtcdKeySpace {
    /// 1 before the first change.
    pub fn revision(&self) -> u64 {
        self.head().revision
    }

    /// The oldest revision that can be read or watched. 0 before the first compaction.
    pub fn compacted(&self) -> u64 {
        self.head().compacted
    }

    pub fn history(&self) -> &KeyHistory<EtcdKeyRow> {
        &self.history
    }

    pub fn get(&self, key: &Key) -> Option<&Arc<EtcdKeyRow>> {
        self.rows.get(key.as_bytes())
    }

    pub fn key_count(&self) -> usize {
        self.rows.len()
    }

    pub(super) fn count_within(&self, range: &KeyRange) -> usize {
        self.rows.count_within(range)
    }

    /// The size of the keys, the leases and the history.
    pub fn bytes(&self) -> u64 {
        self.rows.bytes() + self.leases.bytes() + self.history.bytes()
    }

    /// The URL that a server has advertised.
    pub fn endpoint(&self, server: Uuid) -> Option<&str> {
        self.endpoints.get(server.as_bytes()).map(|endpoint| &*endpoint.0)
    }

    /// The keys as they are.
    pub fn snapshot(&self) -> KeySpaceSnapshot {
        KeySpaceSnapshot(self.rows.clone())
    }

    /// The keys as they were, if the history reaches back that far. The cost grows with the changes since.
    pub fn snapshot_at(&self, revision: u64) -> Option<KeySpaceSnapshot> {
        self.snapshot_from((self.revision(), self.snapshot()), revision)
    }

    /// The keys as they were at `revision`, derived from a snapshot at the revision `base`, which can be older or
    /// newer. `None` if the history lacks either. The cost grows with the changes between the two.
    pub fn snapshot_from(&self, (base, snapshot): (u64, KeySpaceSnapshot), revision: u64) -> Option<KeySpaceSnapshot> {
        let known = self.history.floor()..=self.revision();
        if !known.contains(&base) || !known.contains(&revision) {
            return None;
        }
        // The row of each changed key at `revision`: going forward, what its last change left, and going back, what its
        // first change replaced.
        let mut differing = BTreeMap::new();
        for change in self.history.after(base.min(revision)).take_while(|change| change.revision <= base.max(revision))
        {
            if base < revision {
                differing.insert(&change.key, &change.after);
            } else if change.before.as_ref().is_none_or(|row| row.mod_revision <= revision) {
                differing.entry(&change.key).or_insert(&change.before);
            }
        }
        Some(snapshot.with_rows(differing))
    }

    /// A snapshot in which `range` has the rows that it had at `revision`. Keys outside the range can be newer. The cost
    /// grows with the changes of the range since.
    ///
    /// `None` if the history lacks the revision, if the range has more than `max_changes` since, or if finding them
    /// visits more than `max_visits` others.
    pub fn range_at(
        &self,
        range: &KeyRange,
        revision: u64,
        mut max_changes: usize,
        mut max_visits: usize,
    ) -> Option<KeySpaceSnapshot> {
        if !(self.history.floor()..=self.revision()).contains(&revision) {
            return None;
        }
        // The first change of a key has replaced the row that it had at `revision`.
        let mut differing = BTreeMap::new();
        for step in self.history.search(range.clone(), revision, self.revision()) {
            match step {
                SearchStep::Change(change) if range.contains(change.key.as_bytes()) => {
                    max_changes = max_changes.checked_sub(1)?;
                    differing.entry(&change.key).or_insert(&change.before);
                    if range.end == RangeEnd::Single {
                        break;
                    }
                }
                SearchStep::Change(_) => max_visits = max_visits.checked_sub(1)?,
                SearchStep::Block(block) => max_visits = max_visits.checked_sub(block.visits())?,
            }
        }
        Some(self.snapshot().with_rows(differing))
    }

    fn head(&self) -> KeySpaceHeader {
        self.head.get(b"").map_or_else(KeySpaceHeader::default, |head| **head)
    }

    pub(super) fn change(
        &mut self,
        change: &EtcdChange,
        semantics: Semantics,
        step: &mut CommandExecution<'_>,
    ) -> Result<EtcdOutcome> {
        let done = match change {
            EtcdChange::Txn(txn) => {
                // Servers can differ in `etcd.max_txn_ops`, so only the one that is asked applies it.
                txn.check_shape(semantics.max_etcd_operations())
                    .map_err(|reason| refusal::Refusal::InvalidEtcdTxn { reason })?;
                return Ok(self.transact(txn, step));
            }
            EtcdChange::Compact(revision) => self.compact(*revision),
            EtcdChange::Grant { lease, ttl } => {
                check_lease(*lease, *ttl)?;
                self.grant(*lease, *ttl, step)
            }
            EtcdChange::Revoke(lease) => self.revoke(*lease, step),
            EtcdChange::Expire { timer, term } => match self.lease_of(*timer).filter(|_| *term == step.term) {
                Some(lease) => self.revoke(lease.id, step),
                None => Err(EtcdRefusal::LeaseNotFound),
            },
            EtcdChange::Import(import) => self.import(import, semantics, step).map(Ok)?,
            EtcdChange::KeepHistory(bytes) => {
                let head = KeySpaceHeader { history_bytes: *bytes, ..self.head() };
                self.history.bind(head.frame().bounds);
                self.set_head(head);
                Ok(())
            }
            EtcdChange::Advertise { server, url } => self.advertise(*server, url.as_deref()).map(Ok)?,
        };
        Ok(done.map(|()| ExecutedEtcdChange { revision: self.revision(), has_changed: false, results: None }))
    }

    fn compact(&mut self, revision: u64) -> Result<(), EtcdRefusal> {
        let head = self.head();
        match revision {
            _ if revision > head.revision => Err(EtcdRefusal::FutureRevision),
            _ if revision <= head.compacted => Err(EtcdRefusal::Compacted),
            compacted => {
                self.set_head(KeySpaceHeader { compacted, ..head });
                Ok(())
            }
        }
    }

    fn advertise(&mut self, server: Uuid, url: Option<&str>) -> Result<()> {
        match url {
            Some(url) if url.len() > MAX_ETCD_URL => {
                return Err(refusal::Refusal::EtcdUrlTooLong);
            }
            Some(url) => self.endpoints.insert(Key::from(&server.as_bytes()[..]), EtcdEndpoint(url.into())),
            None => self.endpoints.remove(server.as_bytes()),
        };
        Ok(())
    }

    /// Records changes that the rows have already, as the next revision.
    fn commit(&mut self, written: Vec<execute::WrittenKey>, step: &mut CommandExecution<'_>) {
        if written.is_empty() {
            return;
        }
        let head = self.head();
        for (key, before, after) in written {
            self.attach(&key, before.as_deref(), after.as_deref());
            self.history.note(head.revision + 1, key.clone(), before, after);
            step.touch(WatchSubject::Etcd, key);
        }
        self.set_head(KeySpaceHeader { revision: head.revision + 1, ..head });
    }

    /// Stores the header, and brings it and the history into line. Compacted changes are dropped after a grace of some
    /// revisions, and what a full history has lost counts as compacted.
    fn set_head(&mut self, head: KeySpaceHeader) {
        self.history.forget(head.compacted.saturating_sub(ETCD_COMPACTION_GRACE), DUE_ETCD_CHANGES);
        let floor = self.history.floor();
        let compacted = if floor > 0 { head.compacted.max(floor + 1) } else { head.compacted };
        self.head.insert(Key::from(""), KeySpaceHeader { floor, compacted, ..head });
    }

    /// Moves the revision above both its current value and `revision`, and empties the history. It adds 2 and not 1, so
    /// that every watch misses a revision and fails as compacted.
    fn skip_beyond(&mut self, revision: u64) {
        let head = self.head();
        let revision = head.revision.max(revision) + 2;
        self.history = KeyHistory::beginning(revision - 1, self.history.bounds());
        self.set_head(KeySpaceHeader { revision, ..head });
    }

    fn import(
        &mut self,
        EtcdImport { revision, leases, rows }: &EtcdImport,
        semantics: Semantics,
        step: &mut CommandExecution<'_>,
    ) -> Result<()> {
        if *revision >= MAX_REVISION {
            return Err(refusal::Refusal::EtcdRevisionTooHigh);
        }
        leases.iter().try_for_each(|(lease, ttl)| check_lease(*lease, *ttl))?;
        let is_known = |id: i64| id == 0 || self.lease(id).is_some() || leases.iter().any(|(lease, _)| *lease == id);
        for (key, row) in rows {
            check_imported(key, row, *revision)?;
            if !is_known(row.lease) {
                return Err(refusal::Refusal::EtcdImport { key: key.clone(), reason: InvalidEtcdKey::NoLease });
            }
        }
        for (lease, ttl) in leases {
            // Without keys it is left from an earlier attempt, and begins again. Otherwise it has come with earlier keys.
            if semantics.import_restarts_idle_leases() && self.keys_of(*lease).next().is_none() {
                let _ = self.revoke(*lease, step);
            }
            let _ = self.grant(*lease, *ttl, step);
        }
        for (key, row) in rows {
            self.load(key.clone(), row.clone());
            step.touch(WatchSubject::Etcd, key.clone());
        }
        self.skip_beyond(*revision);
        Ok(())
    }

    /// Sets the revision after a restore above those of the cluster and of the backup. The backup's keys keep their
    /// revisions, because locks are ordered by them.
    pub(super) fn restore_head(&mut self, at: &RestoreContext<'_>) {
        let (current, backup) = (&at.current.etcd, &at.backup.etcd);
        // A key space that nobody has used stays without rows.
        if current.head.len() + current.endpoints.len() + backup.head.len() > 0 {
            (self.head, self.history) = (current.head.clone(), current.history.clone());
            self.skip_beyond(at.jump.beyond(current.revision(), backup.revision()).min(MAX_REVISION));
        }
    }

    pub(super) fn adopt_keys(&mut self, backup: &EtcdKeySpace) {
        self.rows = backup.rows.clone();
        self.attached = backup.attached.clone();
    }

    pub(super) fn forget_history(&mut self) {
        if self.head.len() > 0 {
            self.history = KeyHistory::beginning(self.revision(), self.history.bounds());
            self.set_head(self.head());
        }
    }

    pub(super) fn load(&mut self, key: Key, row: EtcdKeyRow) {
        let row = Arc::new(row);
        let before = self.rows.insert(key.clone(), row.clone());
        self.attach(&key, before.as_deref(), Some(&row));
    }

    /// Builds the history from its stored rows. The header and all keys must be loaded already.
    pub(super) fn load_history(&mut self, stored: BTreeMap<Position, StoredKeyChange<EtcdKeyRow>>) {
        self.history = KeyHistory::load(self.head().frame(), stored, &self.rows);
    }

    pub(super) fn assert_key(&self, key: &Key) {
        let Some(row) = self.rows.get(key.as_bytes()) else { return };
        let is_ordered = row.create_revision <= row.mod_revision && row.mod_revision <= self.revision();
        assert!(is_ordered, "E1: the revisions of {key:?} are out of order");
        let is_leased = self.lease(row.lease).is_some() && self.attached.contains(&(row.lease, key.clone()));
        assert!(row.lease == 0 || is_leased, "E4: {key:?} outlives its lease");
    }
}

/// Checks a key of another store, which has reached this revision.
fn check_imported(key: &Key, row: &EtcdKeyRow, revision: u64) -> Result<()> {
    let is_ordered = (1..=row.mod_revision).contains(&row.create_revision) && row.mod_revision <= revision;
    let reason = match key.as_bytes().len() {
        length if length == 0 || length > MAX_ETCD_KEY => InvalidEtcdKey::Length,
        _ if row.value.len() > MAX_ETCD_REQUEST => InvalidEtcdKey::ValueTooLarge,
        _ if !is_ordered || !(1..MAX_REVISION).contains(&row.version) => InvalidEtcdKey::Revisions,
        _ => return Ok(()),
    };
    Err(refusal::Refusal::EtcdImport { key: key.clone(), reason })
}

fn check_lease(lease: i64, ttl: u64) -> Result<()> {
    match lease != 0 && (1..=MAX_ETCD_TTL).contains(&ttl) {
        true => Ok(()),
        false => Err(refusal::Refusal::InvalidEtcdLease),
    }
}

//! A table: a persistent ordered map from keys to rows, with a digest of all rows.
//!
//! All data of the state is in such tables, so snapshots, differences, loading and digests are written once. Cloning a
//! table copies a pointer. A change copies one path of the tree, and never a value, because rows are behind an `Arc`.

use std::sync::Arc;

use super::digest::{RowHash, StateDigest};
use super::footprint::row_overhead;
use super::prefix_quota::PrefixUsage;
use super::relocation::RelocationPortion;
use super::tree::{self, HasModifyIndex, PersistentTree};
use super::{Key, StoredRow};
use crate::codec::{self, Stored};

/// The numbers of the tables in checkpoints. A number is never used again.
pub(super) mod id {
    /// One row with all data that are in no table.
    pub const HEADER: u8 = 0;
    pub const KV: u8 = 1;
    /// Deleted keys and prefixes.
    pub const TOMBSTONES: u8 = 2;
    /// The writers of remembered request ids.
    pub const INCARNATIONS: u8 = 3;
    /// The results of their requests.
    pub const RESPONSES: u8 = 4;
    pub const SESSIONS: u8 = 5;
    /// Locks that nobody can get for a while.
    pub const DELAYS: u8 = 6;
    pub const NODES: u8 = 7;
    /// The instances of services.
    pub const SERVICES: u8 = 8;
    pub const CHECKS: u8 = 9;
    /// Root certificates.
    pub const ROOTS: u8 = 10;
    /// Sessions in the queues of locks.
    pub const WAITERS: u8 = 11;
    /// Changes of keys.
    pub const HISTORY: u8 = 12;
    /// The parts of a backup that is being restored.
    pub const PARTS: u8 = 13;
    /// Prepared queries.
    pub const QUERIES: u8 = 14;
    /// Tokens.
    pub const TOKENS: u8 = 15;
    /// Policies of access control.
    pub const POLICIES: u8 = 16;
    /// Roles of access control.
    pub const ROLES: u8 = 17;
    /// The settings of autopilot.
    pub const AUTOPILOT: u8 = 18;
    /// Coordinates of nodes.
    pub const COORDINATES: u8 = 19;
    /// The clients of the sessions that count against a quota.
    pub const OWNERS: u8 = 20;
    /// Copies of data of other datacenters.
    pub const REPLICAS: u8 = 21;
    /// The parts of their next batches.
    pub const REPLICA_PARTS: u8 = 22;
    /// What tokens and roles have besides their rows.
    pub const ACL_EXTENSIONS: u8 = 23;
    pub const AUTH_METHODS: u8 = 24;
    pub const BINDING_RULES: u8 = 25;
    /// The private keys of root certificates.
    pub const ROOT_KEYS: u8 = 26;
    /// The configuration of the certificate authority, and its earlier roots.
    pub const AUTHORITY: u8 = 27;
    pub const CONFIG_ENTRIES: u8 = 28;
    /// One row with the revisions of the key space of etcd.
    pub const ETCD_HEAD: u8 = 29;
    pub const ETCD_KEYS: u8 = 30;
    pub const ETCD_LEASES: u8 = 31;
    pub const ETCD_HISTORY: u8 = 32;
    /// The URL at which each server speaks etcd's protocol.
    pub const ETCD_ENDPOINTS: u8 = 33;
    /// One row with the metadata of the cluster.
    pub const CLUSTER_METADATA: u8 = 34;
    /// Whose data each copy is.
    pub const LINEAGES: u8 = 35;
    /// The rules of folders.
    pub const RULES: u8 = 36;
    pub const VERSIONS: u8 = 37;
    /// The authors and messages of the revisions that have versions.
    pub const STAMPS: u8 = 38;
    pub const EXPIRIES: u8 = 39;
    pub const DRAFTS: u8 = 40;
    pub const DRAFT_KEYS: u8 = 41;
    /// The staged parts of pushes.
    pub const UPLOADS: u8 = 42;
    pub const REPORTS: u8 = 43;
    pub const ZNODES: u8 = 44;
    pub const ZOOKEEPER_SESSIONS: u8 = 45;
    /// One row with the counter of ZooKeeper's key space.
    pub const ZXID: u8 = 46;
    pub const REVOCATIONS: u8 = 47;
    /// The prefixes whose versions are being trimmed.
    pub const TRIMS: u8 = 50;
    /// The decoded rows of a backup that is being restored.
    pub const STAGED: u8 = 59;
    /// One row with the plan of that restore.
    pub const RESTORE_PLAN: u8 = 60;
    /// One row with the memory of the servers.
    pub const SIZING: u8 = 61;
    /// One row with the CA that `-init` has created.
    pub const CLUSTER_CA: u8 = 65;
    pub const JOIN_TOKENS: u8 = 66;
    /// The hosts that have joined with them.
    pub const HOSTS: u8 = 67;
    pub const INCIDENTS: u8 = 68;
    pub const RULE_CHANGES: u8 = 71;
    pub const DRAFT_BASES: u8 = 72;
    /// The secrecy and the erasures that follow keys into other datacenters.
    pub const PROTECTIONS: u8 = 73;
    pub const IDENTITIES: u8 = 74;
    /// The imports from etcd and ZooKeeper that are under way.
    pub const MIGRATIONS: u8 = 76;
    pub const USERS: u8 = 79;
    pub const USER_ROLES: u8 = 80;
    /// One row while the clients of etcd's API must log in.
    pub const AUTHENTICATION: u8 = 81;
    /// The hashes of request ids that were evicted early.
    pub const EVICTED_IDS: u8 = 90;
    pub const HOST_KEYS: u8 = 91;
    pub const ROLL: u8 = 92;
    /// One row with the last rotation of secrets.
    pub const ROTATION: u8 = 93;
    pub const DATACENTERS: u8 = 94;
    /// The nodes that an import from ZooKeeper puts back if it is cancelled.
    pub const ORIGINALS: u8 = 97;
    /// One row if the cluster is a fork.
    pub const FORK: u8 = 98;
    /// The other datacenters as they were before this one followed their forks.
    pub const FOLLOWED: u8 = 99;
    pub const JOIN_TOKEN_LABELS: u8 = 100;
    /// Locks whose former holders may still rely on them.
    pub const REVOKED_HOLDS: u8 = 101;
    pub const TIMELINES: u8 = 102;
    /// The original of a fork, and the cluster to which this one yields.
    pub const RIVALRY: u8 = 103;
    pub const DEPARTED_SERVICES: u8 = 104;
    pub const CANDIDACIES: u8 = 105;
    pub const JOB_RUNS: u8 = 106;
    pub const ELECTED_SERVICES: u8 = 107;
    pub const PREFIX_QUOTAS: u8 = 108;
    /// The tokens whose shares the sessions and leases count against.
    pub const CHARGES: u8 = 109;
}

pub(super) trait TableRow: Stored + Eq {
    const TABLE: u8;

    /// Adds the row to its digest, field by field. A type that returns `false` is hashed as its encoded bytes, which is
    /// slower but enough for rare writes.
    fn fields(&self, _hash: &mut RowHash) -> bool {
        false
    }

    /// The [overhead](super::footprint::CollectionFootprint::overhead) of its lists and maps.
    fn overhead(&self) -> u64 {
        0
    }

    /// The revision of the last change. Only types that [`Table::newest`] is used for need it.
    fn changed(&self) -> u64 {
        0
    }
}

impl<R: TableRow> HasModifyIndex for Arc<R> {
    fn changed(&self) -> u64 {
        R::changed(self)
    }
}

/// Encodes a row for a checkpoint.
pub(super) fn encode<R: Stored>(row: &R) -> Vec<u8> {
    codec::encode(row).expect("apply bounds the size of every row, and rows are plain data that always encodes")
}

/// One key, or all keys with a prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum KeySelection<'a> {
    Exact(&'a [u8]),
    Prefix(&'a [u8]),
}

impl<'a> KeySelection<'a> {
    /// The key or the prefix.
    pub fn name(self) -> &'a [u8] {
        let (KeySelection::Exact(name) | KeySelection::Prefix(name)) = self;
        name
    }

    pub fn with_name<'b>(self, name: &'b [u8]) -> KeySelection<'b> {
        match self {
            KeySelection::Exact(_) => KeySelection::Exact(name),
            KeySelection::Prefix(_) => KeySelection::Prefix(name),
        }
    }
}

/// The rows of a table with their keys, in the order of the keys.
pub type TableRows<'a, R> = tree::TreeIter<'a, Arc<R>>;

#[derive(Debug)]
pub(super) struct Table<R> {
    rows: PersistentTree<Arc<R>>,
    digest: StateDigest,
    /// The size of all that the digest covers.
    bytes: u64,
    /// The memory that the rows take beside those bytes.
    overhead: u64,
    /// See [`rounding`](super::footprint::rounding).
    rounding: u64,
}

// `derive` would require that rows can be cloned, too.
impl<R> Clone for Table<R> {
    fn clone(&self) -> Self {
        Table { rows: self.rows.clone(), ..*self }
    }
}

impl<R> PartialEq for Table<R> {
    fn eq(&self, other: &Self) -> bool {
        (self.digest, self.bytes) == (other.digest, other.bytes)
    }
}

impl<R> Default for Table<R> {
    fn default() -> Self {
        Table { rows: PersistentTree::default(), digest: StateDigest::default(), bytes: 0, overhead: 0, rounding: 0 }
    }
}

impl<R: TableRow> Table<R> {
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn digest(&self) -> StateDigest {
        self.digest
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Without the rounding, because the cluster version decides whether that counts.
    pub fn footprint(&self) -> u64 {
        self.bytes + self.overhead
    }

    pub fn rounding(&self) -> u64 {
        self.rounding
    }

    pub fn get(&self, key: &[u8]) -> Option<&Arc<R>> {
        self.rows.get(key)
    }

    /// The rows whose keys are prefixes of this key, or equal to it. It costs about as much as one lookup.
    pub fn prefixes_of<'a>(&'a self, key: &[u8]) -> impl Iterator<Item = (&'a Key, &'a Arc<R>)> {
        self.rows.prefixes_of(key)
    }

    /// The rows with a prefix, from the first key after `after` on. The cost depends on the rows that the caller takes.
    pub fn prefix(&self, prefix: &[u8], after: Option<&[u8]>) -> TableRows<'_, R> {
        self.rows.range(prefix, after)
    }

    pub fn under(&self, prefix: Key) -> TableRows<'_, R> {
        self.prefix(prefix.as_bytes(), None)
    }

    pub fn starting_at(&self, key: &[u8]) -> impl Iterator<Item = (&Key, &Arc<R>)> + use<'_, R> {
        self.rows.starting_at(key)
    }

    /// The number of rows with a prefix. The cost does not depend on that number.
    pub fn count(&self, prefix: &[u8]) -> usize {
        self.rows.count(prefix)
    }

    /// The number of some rows, and their footprint with its rounding. The cost does not depend on that number.
    pub fn usage(&self, keys: KeySelection<'_>) -> PrefixUsage {
        let (count, bytes) = match keys {
            KeySelection::Exact(key) => self.rows.size_of(key).map_or((0, 0), |size| (1, size.into())),
            KeySelection::Prefix(prefix) => self.rows.sums(prefix),
        };
        PrefixUsage { bytes, keys: count as u64 }
    }

    pub fn bytes_under(&self, prefix: &[u8]) -> u64 {
        self.rows.sums(prefix).1
    }

    /// See [`PersistentTree::largest_groups`].
    pub fn largest_groups(&self, prefix: &[u8], separators: &[u8], count: usize) -> Vec<&Key> {
        self.rows.largest_groups(prefix, separators, count)
    }

    /// The number of rows from a key on. The cost does not depend on that number.
    pub fn count_from(&self, key: &[u8]) -> usize {
        self.rows.count_from(key)
    }

    /// The key that has so many keys before it. The cost does not depend on that number.
    pub fn nth_key(&self, position: usize) -> Option<&Key> {
        self.rows.nth_key(position)
    }

    /// The newest change of the rows with a prefix, or `None` if there are none. The cost does not depend on the number
    /// of rows.
    pub fn newest(&self, prefix: &[u8]) -> Option<u64> {
        self.rows.newest(prefix)
    }

    /// The rows with a prefix that have changed after a revision. The cost depends on their number.
    pub fn newer(&self, prefix: &[u8], revision: u64) -> impl Iterator<Item = (&Key, &Arc<R>)> + use<'_, R> {
        self.rows.newer(prefix, revision)
    }

    /// Writes a row and returns the old one.
    pub fn insert(&mut self, key: Key, row: impl Into<Arc<R>>) -> Option<Arc<R>> {
        let row = row.into();
        let size = self.add(key.as_bytes(), &row);
        let old = self.rows.insert(key.clone(), row, size)?;
        self.subtract(key.as_bytes(), &old);
        Some(old)
    }

    /// Makes the [usage](Table::usage) of a row its own footprint plus `extra`, until it is written again. That charges
    /// its prefixes for a row of another table.
    pub fn charge(&mut self, key: Key, extra: u64) {
        if let Some(row) = self.get(key.as_bytes()).cloned() {
            let size = row_footprint(&hash(key.as_bytes(), &*row), &*row);
            self.rows.insert(key, row, size.saturating_add(u32::try_from(extra).unwrap_or(u32::MAX)));
        }
    }

    pub fn remove(&mut self, key: &[u8]) -> Option<Arc<R>> {
        let old = self.rows.remove(key)?;
        self.subtract(key, &old);
        Some(old)
    }

    /// Removes the rows with a prefix. It hashes these rows or the remaining ones, whichever are fewer.
    pub fn remove_prefix(&mut self, prefix: &[u8]) {
        let removed = self.rows.split_off(prefix);
        if removed.len() <= self.len() {
            removed.range(b"", None).for_each(|(key, row)| self.subtract(key.as_bytes(), row));
        } else {
            let remaining = self.rows.clone();
            *self = Table { rows: remaining.clone(), ..Table::default() };
            for (key, row) in remaining.range(b"", None) {
                self.add(key.as_bytes(), row);
            }
        }
    }

    /// Shares the rows with a prefix. The result has no digest and no size, so it must never be changed.
    pub fn part(&self, prefix: &[u8]) -> Table<R> {
        Table { rows: self.rows.part(prefix), ..Table::default() }
    }

    /// Replaces some rows, their keys and their paths by equal copies. A row without a `copy` stays.
    pub fn relocate(&mut self, portion: RelocationPortion<'_>, copy: &dyn Fn(&R) -> Option<R>) {
        self.clone().visit_portion(portion, &mut |key, row| {
            let Some(copy) = copy(row) else { return false };
            debug_assert!(copy == *row, "a relocation changes a row of table {}", R::TABLE);
            let size = self.rows.size_of(key.as_bytes()).unwrap_or_default();
            self.rows.insert(key, copy.into(), size);
            true
        });
    }

    /// Visits the rows that follow `after` until they add up to `bytes`, and leaves `after` at the last one, or `None`
    /// at the end of the table. `relocate` gets a fresh copy of each key, and returns whether it has moved the row.
    pub fn visit_portion(
        &self,
        RelocationPortion { after, bytes, moved }: RelocationPortion<'_>,
        relocate: &mut dyn FnMut(Key, &R) -> bool,
    ) {
        let mut visited = 0;
        for (key, row) in self.prefix(b"", after.take().as_ref().map(Key::as_bytes)) {
            let size = hash(key.as_bytes(), &**row).size() + row_overhead(R::TABLE) + row.overhead();
            if relocate(key.as_bytes().into(), row) {
                *moved += size;
            }
            visited += size;
            if visited >= bytes {
                *after = Some(key.clone());
                return;
            }
        }
    }

    /// Returns the footprint of the row.
    fn add(&mut self, key: &[u8], row: &R) -> u32 {
        let hash = hash(key, row);
        let footprint = row_footprint(&hash, row);
        self.bytes += hash.size();
        self.rounding += hash.rounding();
        self.overhead += row_overhead(R::TABLE) + row.overhead();
        self.digest.add(hash.finish());
        footprint
    }

    fn subtract(&mut self, key: &[u8], row: &R) {
        let hash = hash(key, row);
        self.bytes -= hash.size();
        self.rounding -= hash.rounding();
        self.overhead -= row_overhead(R::TABLE) + row.overhead();
        self.digest.remove(hash.finish());
    }

    pub fn stored_after(&self, key: Option<&[u8]>) -> impl Iterator<Item = StoredRow> + use<'_, R> {
        self.prefix(b"", key).map(|(key, row)| stored(key, Some(row)))
    }

    /// Visits the differences from an older table: rows to write and rows to remove. It skips what the two tables
    /// share.
    pub fn visit_changes(&self, older: &Self, visit: &mut dyn FnMut(StoredRow)) {
        self.changes(older, &mut |key, row| visit(stored(key, row)));
    }

    /// The same with the rows as they are.
    pub fn changes(&self, older: &Self, visit: &mut dyn FnMut(&Key, Option<&Arc<R>>)) {
        self.rows.changes(&older.rows, visit);
    }
}

fn hash<R: TableRow>(key: &[u8], row: &R) -> RowHash {
    let mut hash = RowHash::new(R::TABLE, key);
    if !row.fields(&mut hash) {
        hash.bytes(&encode(row));
    }
    hash
}

/// With the rounding. A row is far smaller than 4 GiB.
fn row_footprint<R: TableRow>(hash: &RowHash, row: &R) -> u32 {
    u32::try_from(hash.size() + hash.rounding() + row_overhead(R::TABLE) + row.overhead()).unwrap_or(u32::MAX)
}

/// The hash that a row had in the release that stored it. It uses the `stored` bytes, because this release may encode
/// the row differently.
pub(super) fn stored_digest<R: TableRow>(key: &Key, row: &R, stored: &[u8]) -> StateDigest {
    let mut hash = RowHash::new(R::TABLE, key.as_bytes());
    if !row.fields(&mut hash) {
        hash.bytes(stored);
    }
    hash.finish()
}

pub(super) fn row_digest<R: TableRow>(key: &Key, row: &R) -> StateDigest {
    hash(key.as_bytes(), row).finish()
}

fn stored<R: TableRow>(key: &Key, row: Option<&Arc<R>>) -> StoredRow {
    StoredRow { table: R::TABLE, key: key.as_bytes().to_vec(), row: row.map(|row| encode(&**row)) }
}

impl<R: TableRow> Table<R> {
    pub fn assert_consistent(&self) {
        let (mut count, mut overhead) = (0, 0);
        for (_, row) in self.prefix(b"", None) {
            count += 1;
            overhead += row_overhead(R::TABLE) + row.overhead();
        }
        debug_assert_eq!(self.len(), count, "table {} has miscounted its rows", R::TABLE);
        debug_assert_eq!(self.overhead, overhead, "table {} has miscounted its memory", R::TABLE);
        self.rows.assert_sums();
        // Only versions are charged for other rows, and `KeyVersionTable::assert_charges` checks them.
        let is_right = R::TABLE == id::VERSIONS || self.bytes_under(b"") == self.footprint() + self.rounding;
        debug_assert!(is_right, "the tree of table {} has miscounted its memory", R::TABLE);
    }
}

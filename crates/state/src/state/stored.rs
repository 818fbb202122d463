//! The state as rows, for checkpoints, snapshots and backups.
//!
//! Each table is declared once, in [`TABLES`]. Digests, differences, loading and backups use this declaration. Table 0
//! has only one row: the header, with the digest and all data that are in no table. Rows are visited in the order of
//! (table, key).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::cluster::{BASE_VERSION, ClusterSettings};
use super::digest::{Digest, RowHash};
use super::history::{self, History, Recorded, Replaced};
use super::restore;
use super::subject::Indexes;
use super::table::{Row, Table, hashed_then, id, seal};
use super::{Key, LogTime, State, etcd};
use crate::codec::{self, CodecError, Grown, Stored};
use crate::error::{Error, Result};

/// The newest format of the state, and so the newest cluster version that this program supports.
pub const STATE_FORMAT: u8 = 8;

/// All tables except table 0, in the order of their numbers.
static TABLES: &[&dyn Declared] = &[
    &Rows {
        kind: "KVS",
        of: |state| &state.kv.rows,
        load: |state, key, row| state.kv.load(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "Tombstone",
        of: |state| &state.kv.tombstones.rows,
        load: |state, key, row| state.kv.load_tombstone(key, row),
        leave_behind: Some(|state| state.kv = state.kv.without_past()),
    },
    &Rows {
        kind: "Request",
        of: |state| &state.requests.incarnations,
        load: |state, key, row| state.requests.load_incarnation(key, row),
        leave_behind: Some(|state| state.requests = Default::default()),
    },
    &Rows {
        kind: "Request",
        of: |state| &state.requests.answers,
        load: |state, key, row| state.requests.load_answer(key, row),
        leave_behind: Some(|state| state.requests = Default::default()),
    },
    &Rows {
        kind: "Session",
        of: |state| &state.sessions.rows,
        load: |state, key, row| state.sessions.load(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "LockDelay",
        of: |state| &state.delays.rows,
        load: |state, key, row| state.delays.load(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "Node",
        of: |state| &state.catalog.nodes,
        load: |state, key, row| state.catalog.load_node(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "Service",
        of: |state| &state.catalog.services,
        load: |state, key, row| state.catalog.load_service(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "Check",
        of: |state| &state.catalog.checks,
        load: |state, key, row| state.catalog.load_check(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "ConnectCA",
        of: |state| &state.authority.roots,
        load: |state, key, row| state.authority.load(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "LockWaiter",
        of: |state| &state.queues.rows,
        load: |state, key, row| state.queues.load(key, row),
        leave_behind: Some(|state| state.queues = Default::default()),
    },
    &Changes {
        kind: "Change",
        of: |state| &state.kv.history,
        loaded: |loader| &mut loader.history,
        leave_behind: |state| state.kv = state.kv.without_past(),
    },
    &Rows {
        kind: "Restore",
        of: |state| &state.staging.parts,
        load: |state, key, row| state.staging.load(key, row),
        leave_behind: Some(|state| state.staging = Default::default()),
    },
    &Rows {
        kind: "PreparedQuery",
        of: |state| &state.queries.rows,
        load: |state, key, row| state.queries.load(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "ACLToken",
        of: |state| &state.acl.tokens,
        load: |state, key, row| state.acl.load_token(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "ACLPolicy",
        of: |state| &state.acl.policies,
        load: |state, key, row| state.acl.load_policy(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "ACLRole",
        of: |state| &state.acl.roles,
        load: |state, key, row| state.acl.load_role(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "Autopilot",
        of: |state| &state.autopilot.rows,
        load: |state, key, row| state.autopilot.load(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "Coordinate",
        of: |state| &state.catalog.places,
        load: |state, key, row| drop(state.catalog.places.insert(key, row)),
        leave_behind: None,
    },
    &Rows {
        kind: "SessionOwner",
        of: |state| &state.sessions.owners.rows,
        load: |state, key, row| state.sessions.owners.load(key, row),
        leave_behind: Some(|state| state.sessions.owners = Default::default()),
    },
    &Rows {
        kind: "Replica",
        of: |state| &state.replicas.rows,
        load: |state, key, row| drop(state.replicas.rows.insert(key, row)),
        leave_behind: Some(|state| state.replicas = Default::default()),
    },
    &Rows {
        kind: "Replica",
        of: |state| &state.replicas.parts,
        load: |state, key, row| drop(state.replicas.parts.insert(key, row)),
        leave_behind: Some(|state| state.replicas = Default::default()),
    },
    &Rows {
        kind: "ACLExtension",
        of: |state| &state.acl.extensions,
        load: |state, key, row| drop(state.acl.extensions.insert(key, row)),
        leave_behind: None,
    },
    &Rows {
        kind: "ACLAuthMethod",
        of: |state| &state.acl.auth_methods,
        load: |state, key, row| drop(state.acl.auth_methods.insert(key, row)),
        leave_behind: None,
    },
    &Rows {
        kind: "ACLBindingRule",
        of: |state| &state.acl.binding_rules,
        load: |state, key, row| drop(state.acl.binding_rules.insert(key, row)),
        leave_behind: None,
    },
    &Rows {
        kind: "ConnectCA",
        of: |state| &state.authority.keys,
        load: |state, key, row| drop(state.authority.keys.insert(key, row)),
        leave_behind: None,
    },
    &Rows {
        kind: "ConnectCA",
        of: |state| &state.authority.rows,
        load: |state, key, row| drop(state.authority.rows.insert(key, row)),
        leave_behind: None,
    },
    &Rows {
        kind: "ConfigEntry",
        of: |state| &state.config.rows,
        load: |state, key, row| state.config.load(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "EtcdRevision",
        of: |state| &state.etcd.head,
        load: |state, key, row| drop(state.etcd.head.insert(key, row)),
        leave_behind: None,
    },
    &Rows {
        kind: "EtcdKey",
        of: |state| &state.etcd.rows,
        load: |state, key, row| state.etcd.load(key, row),
        leave_behind: None,
    },
    &Rows {
        kind: "EtcdLease",
        of: |state| &state.etcd.leases,
        load: |state, key, row| drop(state.etcd.leases.insert(key, row)),
        leave_behind: None,
    },
    &Changes {
        kind: "EtcdChange",
        of: |state| &state.etcd.history,
        loaded: |loader| &mut loader.etcd_history,
        leave_behind: |state| state.etcd.forget_history(),
    },
    &Rows {
        kind: "EtcdEndpoint",
        of: |state| &state.etcd.endpoints,
        load: |state, key, row| drop(state.etcd.endpoints.insert(key, row)),
        leave_behind: Some(|state| state.etcd.endpoints = Default::default()),
    },
];

trait Declared: Sync {
    /// A number that no other table ever had.
    fn id(&self) -> u8;
    /// The kind of its rows, for people. Consul's word if there is one.
    fn kind(&self) -> &'static str;
    fn digest(&self, state: &State) -> Digest;
    /// The size of its rows, and whether a backup has them.
    fn size(&self, state: &State) -> (u64, bool);
    fn rows_after<'a>(&self, state: &'a State, key: Option<&'a [u8]>) -> Box<dyn Iterator<Item = StoredRow> + 'a>;
    /// Visits the differences from an older state: rows to write and rows to remove.
    fn visit_changes(&self, state: &State, older: &State, visit: &mut dyn FnMut(StoredRow));
    /// Loads a stored row, which can be from an older version.
    fn load(&self, loader: &mut Loader, key: Key, bytes: &[u8]) -> Result<()>;
    /// Removes from the state what a backup does not contain.
    fn leave_behind(&self, state: &mut State);
}

struct Rows<R: 'static> {
    kind: &'static str,
    of: fn(&State) -> &Table<R>,
    load: fn(&mut State, Key, R),
    /// Removes the rows. `None` if a backup contains them.
    leave_behind: Option<fn(&mut State)>,
}

impl<R: Row> Declared for Rows<R> {
    fn id(&self) -> u8 {
        R::TABLE
    }

    fn kind(&self) -> &'static str {
        self.kind
    }

    fn digest(&self, state: &State) -> Digest {
        (self.of)(state).digest()
    }

    fn size(&self, state: &State) -> (u64, bool) {
        ((self.of)(state).bytes(), self.leave_behind.is_none())
    }

    fn rows_after<'a>(&self, state: &'a State, key: Option<&'a [u8]>) -> Box<dyn Iterator<Item = StoredRow> + 'a> {
        Box::new((self.of)(state).stored_after(key))
    }

    fn visit_changes(&self, state: &State, older: &State, visit: &mut dyn FnMut(StoredRow)) {
        (self.of)(state).visit_changes((self.of)(older), visit);
    }

    fn load(&self, loader: &mut Loader, key: Key, bytes: &[u8]) -> Result<()> {
        let row: R = open(bytes)?;
        if bytes.first() != Some(&R::VERSION) {
            let (then, now) = hashed_then(&key, &row, bytes);
            loader.since.remove(now);
            loader.since.add(then);
        }
        (self.load)(&mut loader.state, key, row);
        Ok(())
    }

    fn leave_behind(&self, state: &mut State) {
        if let Some(leave_behind) = self.leave_behind {
            leave_behind(state);
        }
    }
}

/// A history. Its changes are linked with the keys when all rows are loaded.
struct Changes<R: 'static> {
    kind: &'static str,
    of: fn(&State) -> &History<R>,
    loaded: fn(&mut Loader) -> &mut BTreeMap<history::Place, Replaced<R>>,
    leave_behind: fn(&mut State),
}

impl<R: Recorded> Declared for Changes<R> {
    fn id(&self) -> u8 {
        R::HISTORY
    }

    fn kind(&self) -> &'static str {
        self.kind
    }

    fn digest(&self, state: &State) -> Digest {
        (self.of)(state).digest()
    }

    fn size(&self, state: &State) -> (u64, bool) {
        ((self.of)(state).bytes(), false)
    }

    fn rows_after<'a>(&self, state: &'a State, key: Option<&'a [u8]>) -> Box<dyn Iterator<Item = StoredRow> + 'a> {
        Box::new((self.of)(state).stored_after(key))
    }

    fn visit_changes(&self, state: &State, older: &State, visit: &mut dyn FnMut(StoredRow)) {
        (self.of)(state).visit_changes((self.of)(older), visit);
    }

    fn load(&self, loader: &mut Loader, key: Key, bytes: &[u8]) -> Result<()> {
        let place = history::place(&key);
        let damaged = || Error::Operator(format!("the stored state is damaged: {key:?} is not a place in the history"));
        (self.loaded)(loader).insert(place.ok_or_else(damaged)?, open(bytes)?);
        Ok(())
    }

    fn leave_behind(&self, state: &mut State) {
        (self.leave_behind)(state);
    }
}

/// A row in a checkpoint or a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredRow {
    pub table: u8,
    pub key: Vec<u8>,
    /// The encoded row, or `None` if the row was removed.
    pub row: Option<Vec<u8>>,
}

impl StoredRow {
    /// The kind of row, for people. Consul's word if there is one.
    pub fn kind(&self) -> &'static str {
        let declared = TABLES.iter().find(|table| table.id() == self.table);
        declared.map_or(if self.table == id::HEADER { "Index" } else { "Other" }, |table| table.kind())
    }
}

/// The row of table 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Header {
    pub revision: u64,
    pub entries: u64,
    pub log_time: LogTime,
    /// No list of keys answers an index below this (R4).
    pub kv_floor: u64,
    /// See `requests.rs`.
    pub forgotten_before: u64,
    /// See `subject.rs`.
    pub indexes: Indexes,
    /// See `history.rs`.
    pub history: history::Frame,
    /// See `restore.rs`.
    pub epoch: u64,
    /// See `restore.rs`.
    pub restore: Option<restore::Head>,
    /// The digest of all rows and of the other fields.
    pub digest: u128,
    /// See `cluster.rs`.
    #[serde(default)]
    pub cluster: Option<ClusterSettings>,
}

impl Stored for Header {
    const NAME: &'static str = "state header";
    const VERSION: u8 = STATE_FORMAT;
    const OLDEST: u8 = BASE_VERSION;
    const GROWN: &'static [Grown] = &[Grown { name: "Header", until: 7, fields: 10 }];

    fn upgrade(version: u8, body: &[u8]) -> Result<Self, CodecError> {
        match version {
            6 => codec::decode_body(Self::NAME, body).map(SixthHeader::into),
            7.. => codec::decode_grown(version, body),
            _ => Err(CodecError::Version { name: Self::NAME, found: version, known: STATE_FORMAT }),
        }
    }
}

/// [`Header`] in format 6, which had the indexes as an array.
#[derive(Deserialize)]
struct SixthHeader {
    revision: u64,
    entries: u64,
    log_time: LogTime,
    kv_floor: u64,
    forgotten_before: u64,
    indexes: [u64; 8],
    history: history::Frame,
    epoch: u64,
    restore: Option<restore::Head>,
    digest: u128,
}

impl From<SixthHeader> for Header {
    fn from(header: SixthHeader) -> Self {
        let SixthHeader { revision, entries, log_time, kv_floor, forgotten_before, indexes, .. } = header;
        let SixthHeader { history, epoch, restore, digest, .. } = header;
        let indexes = indexes.into();
        Header {
            revision,
            entries,
            log_time,
            kv_floor,
            forgotten_before,
            indexes,
            history,
            epoch,
            restore,
            digest,
            cluster: None,
        }
    }
}

impl State {
    /// The digest of the whole state (R6). The cost does not depend on the size of the state.
    pub fn digest(&self) -> Digest {
        let mut header = RowHash::new(id::HEADER, b"");
        header.number(self.revision);
        header.number(self.entries);
        header.number(self.log_time.0);
        header.number(self.kv.tombstones.floor());
        header.number(self.requests.forgotten_before());
        self.indexes.fields(&mut header);
        let history::Frame { floor, bounds } = self.kv.history.frame();
        [floor, bounds.revisions, bounds.bytes, self.epoch].into_iter().for_each(|number| header.number(number));
        self.staging.fields(&mut header);
        self.cluster.iter().for_each(|cluster| cluster.fields(&mut header));
        TABLES.iter().map(|table| table.digest(self)).chain([header.finish()]).sum()
    }

    /// Visits all rows: a full snapshot.
    pub fn rows(&self, visit: &mut dyn FnMut(StoredRow)) {
        self.rows_after(None).for_each(visit);
    }

    /// The rows that follow the one with this table and key. The cost depends on the rows that the caller takes.
    pub fn rows_after<'a>(&'a self, after: Option<(u8, &'a [u8])>) -> impl Iterator<Item = StoredRow> + 'a {
        let tables = TABLES.iter().filter(move |table| after.is_none_or(|(id, _)| table.id() >= id));
        let rows = tables.flat_map(move |table| {
            table.rows_after(self, after.filter(|(id, _)| table.id() == *id).map(|(_, key)| key))
        });
        after.is_none().then(|| self.header_row()).into_iter().chain(rows)
    }

    /// The size of the data that a backup contains. It is the same on every server, and counts against the quota.
    pub fn stored_bytes(&self) -> u64 {
        TABLES.iter().map(|table| table.size(self)).filter(|(_, is_saved)| *is_saved).map(|(bytes, _)| bytes).sum()
    }

    /// The same with all else that a checkpoint has, such as the history.
    pub fn total_bytes(&self) -> u64 {
        TABLES.iter().map(|table| table.size(self).0).sum()
    }

    /// Visits the rows that differ from an older state, and always the header. Removed rows are `None`. The function
    /// skips what both states share, so it is fast if `older` is an earlier clone of this state.
    pub fn changes_since(&self, older: &State, visit: &mut dyn FnMut(StoredRow)) {
        visit(self.header_row());
        TABLES.iter().for_each(|table| table.visit_changes(self, older, visit));
    }

    /// The part of the state that a backup contains. The rest belongs to this cluster's log.
    pub fn backup(&self) -> State {
        let mut backup = self.clone();
        TABLES.iter().for_each(|table| table.leave_behind(&mut backup));
        backup
    }

    pub fn loader() -> Loader {
        let (history, etcd_history) = Default::default();
        Loader { header: None, state: State::default(), history, etcd_history, since: Digest::default() }
    }

    fn header_row(&self) -> StoredRow {
        let header = Header {
            revision: self.revision,
            entries: self.entries,
            log_time: self.log_time,
            kv_floor: self.kv.tombstones.floor(),
            forgotten_before: self.requests.forgotten_before(),
            indexes: self.indexes.clone(),
            history: self.kv.history.frame(),
            epoch: self.epoch,
            restore: self.staging.head(),
            digest: self.digest().0,
            cluster: self.cluster,
        };
        StoredRow { table: id::HEADER, key: Vec::new(), row: Some(seal(&header)) }
    }
}

/// Builds a state from rows and checks their digest. The rows can come in any order. Ascending order is fastest.
pub struct Loader {
    header: Option<Header>,
    state: State,
    /// The changes are linked with the keys when all keys are loaded.
    history: BTreeMap<history::Place, Replaced>,
    etcd_history: BTreeMap<history::Place, Replaced<etcd::KeyRow>>,
    /// The difference between this version's digest and that of the version that stored the rows, and the digest of the
    /// rows that were taken out.
    since: Digest,
}

impl Loader {
    /// Adds a row.
    ///
    /// # Errors
    /// [`Error::Operator`] if the row is damaged or from a newer version.
    pub fn row(&mut self, row: StoredRow) -> Result<()> {
        let key = Key::from(&row.key[..]);
        let Some(bytes) = row.row else {
            return Err(Error::Operator(format!("the stored state is damaged: row {key:?} has no content")));
        };
        if row.table == id::HEADER {
            self.header = Some(open(&bytes)?);
            return Ok(());
        }
        let declared = TABLES.iter().find(|table| table.id() == row.table);
        let declared = declared.ok_or_else(|| {
            Error::Operator(format!(
                "the stored state has a table {}, unknown to this quorate (state format {STATE_FORMAT}): start the version \
                 that wrote it",
                row.table
            ))
        })?;
        declared.load(self, key, &bytes)
    }

    /// [`State::total_bytes`] of the rows that it holds.
    pub(crate) fn total_bytes(&self) -> u64 {
        self.state.total_bytes()
    }

    /// Takes the rows out. They still count for the digest that [`Loader::finish`] checks.
    pub(crate) fn take_rows(&mut self) -> State {
        let rows = std::mem::take(&mut self.state);
        self.since.add(TABLES.iter().map(|table| table.digest(&rows)).sum());
        rows
    }

    /// Computes the digest of the rows and compares it with the stored one.
    ///
    /// # Errors
    /// [`Error::Operator`] if they differ, or if there is no header.
    pub fn finish(self) -> Result<State> {
        let Some(header) = self.header else {
            return Err(Error::Operator("the stored state is damaged: it has no header".into()));
        };
        let mut state = self.state;
        state.revision = header.revision;
        state.entries = header.entries;
        state.log_time = header.log_time;
        state.kv.load_floor(header.kv_floor);
        state.epoch = header.epoch;
        state.cluster = header.cluster;
        state.check_version()?;
        state.staging.load_head(header.restore);
        state.requests.load_forgotten_before(header.forgotten_before);
        state.indexes = header.indexes;
        state.kv.history = History::load(header.history, self.history, &state.kv.rows);
        state.etcd.load_history(self.etcd_history);
        state.park_loaded();
        let mut digest = state.digest();
        digest.add(self.since);
        let (found, stored) = (digest.0, header.digest);
        if found != stored {
            return Err(Error::Operator(format!(
                "the stored state is damaged: its rows have digest {found:032x}, its header says {stored:032x} at revision \
                 {}",
                header.revision
            )));
        }
        Ok(state)
    }
}

fn open<R: Stored + serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<R> {
    codec::open(bytes).map_err(damaged)
}

fn damaged(error: codec::CodecError) -> Error {
    Error::Operator(format!("the stored state cannot be read: {error}"))
}

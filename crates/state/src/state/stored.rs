//! The state as rows, for checkpoints, snapshots and backups.
//!
//! `tables.rs` declares the tables. Table 0 has only one row: the header, with the digest and all data that are in no
//! table. Rows are visited in the order of (table, key).

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use super::cluster::ClusterSettings;
use super::declared::DeclaredTable;
use super::digest::{RowHash, StateDigest};
use super::formats::check_layout;
use super::history::{self, KeyHistory, StoredKeyChange};
use super::lifecycle::OnBackup;
use super::subject::SubjectIndexes;
use super::table::{encode, id};
use super::tables::TABLES;
use super::{Key, LogTime, STATE_FORMAT, State, etcd, restore};
use crate::codec::{self, Stored};
use crate::error::{Error, Result};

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
#[serde(rename = "Header")]
pub(super) struct StateHeader {
    pub revision: u64,
    pub entries: u64,
    pub log_time: LogTime,
    /// No list of keys responds with an index below this (R4).
    pub kv_floor: u64,
    /// See `requests.rs`.
    pub forgotten_before: u64,
    /// See `subject.rs`.
    pub indexes: SubjectIndexes,
    /// See `history.rs`.
    pub history: history::HistoryHeader,
    /// See `restore.rs`.
    pub epoch: u64,
    /// See `restore.rs`.
    pub restore: Option<restore::RestoreHeader>,
    /// The digest of all rows and of the other fields.
    pub digest: u128,
    /// See `cluster.rs`.
    #[serde(default)]
    pub cluster: Option<ClusterSettings>,
}

impl State {
    /// The digest of the whole state (R6). The cost does not depend on the size of the state.
    pub fn digest(&self) -> StateDigest {
        let mut header = RowHash::new(id::HEADER, b"");
        header.number(self.revision);
        header.number(self.entries);
        header.number(self.log_time.0);
        header.number(self.kv.tombstones.floor());
        header.number(self.requests.forgotten_before());
        self.indexes.fields(&mut header);
        let history::HistoryHeader { floor, bounds } = self.kv.history.frame();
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

    /// The memory of the data that a backup contains, with its indexes. It is the same on every server, and counts against
    /// the quota.
    pub fn stored_bytes(&self) -> u64 {
        // Every write calls this, so the list of tables is computed once.
        static SAVED: LazyLock<Vec<&dyn DeclaredTable>> = LazyLock::new(|| {
            TABLES.iter().copied().filter(|table| matches!(table.decisions().backup, OnBackup::Saved)).collect()
        });
        SAVED.iter().map(|table| self.counted_bytes(*table)).sum()
    }

    /// The bytes of the keys and fields of all that a checkpoint has, such as the history.
    pub fn total_bytes(&self) -> u64 {
        TABLES.iter().map(|table| table.bytes(self)).sum()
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
        for table in TABLES {
            if let OnBackup::Omitted(remove) = table.decisions().backup {
                remove(&mut backup);
            }
        }
        backup.forget_next_secrets();
        backup
    }

    pub fn loader() -> StateLoader {
        State::loader_of_format(STATE_FORMAT)
    }

    /// A loader that refuses the states of newer formats.
    pub(super) fn loader_of_format(format: u8) -> StateLoader {
        let (history, etcd_history) = Default::default();
        StateLoader {
            format,
            header: None,
            state: State::default(),
            history,
            etcd_history,
            since: StateDigest::default(),
        }
    }

    fn header_row(&self) -> StoredRow {
        let header = StateHeader {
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
        StoredRow { table: id::HEADER, key: Vec::new(), row: Some(encode(&header)) }
    }
}

/// Builds a state from rows and checks their digest. The rows can come in any order. Ascending order is fastest.
pub struct StateLoader {
    /// The newest format that it accepts.
    format: u8,
    header: Option<StateHeader>,
    pub(super) state: State,
    /// The changes are linked with the keys when all keys are loaded.
    pub(super) history: BTreeMap<history::Position, StoredKeyChange>,
    pub(super) etcd_history: BTreeMap<history::Position, StoredKeyChange<etcd::EtcdKeyRow>>,
    /// What `finish` adds to the loaded state's digest to get the stored one. It makes up for rows that this release
    /// hashes differently, and for those that `take_rows` has removed.
    pub(super) since: StateDigest,
}

impl StateLoader {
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
            self.header = Some(decode(&bytes)?);
            return Ok(());
        }
        check_layout(self.format, row.table, &bytes).map_err(damaged)?;
        let declared = TABLES.iter().find(|table| table.id() == row.table);
        let declared = declared.ok_or_else(|| {
            Error::Operator(format!(
                "the stored state has a table {}, unknown to this quorate (state format {}): start the version \
                 that wrote it",
                row.table, self.format
            ))
        })?;
        declared.load(self, key, &bytes)
    }

    /// [`State::total_bytes`] of the rows that it holds.
    pub(crate) fn total_bytes(&self) -> u64 {
        self.state.total_bytes()
    }

    /// The footprint of the rows that it holds. They have no cluster version yet, which would count their rounding.
    pub(crate) fn footprint(&self) -> u64 {
        self.state.footprint() + self.state.rounding()
    }

    /// Takes the rows out, except the metadata, which the plan of a restore needs. They still count for the digest that
    /// [`StateLoader::finish`] checks.
    pub(crate) fn take_rows(&mut self) -> State {
        let mut rows = std::mem::take(&mut self.state);
        if let Some(metadata) = rows.metadata.remove(b"") {
            self.state.metadata.insert(Key::from(""), metadata);
        }
        self.since.add(TABLES.iter().map(|table| table.digest(&rows)).sum());
        rows
    }

    /// Refuses the rows of a cluster that is newer than this program. [`StateLoader::finish`] does that too.
    pub fn check_version(&self) -> Result<()> {
        let cluster = self.header.as_ref().and_then(|header| header.cluster);
        State { cluster, ..State::default() }.check_version_up_to(self.format)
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
        state.check_version_up_to(self.format)?;
        state.staging.load_head(header.restore);
        state.requests.load_forgotten_before(header.forgotten_before);
        state.indexes = header.indexes;
        // The histories and the parked locks are derived from other tables, so they come last.
        state.kv.history = KeyHistory::load(header.history, self.history, &state.kv.rows);
        state.etcd.load_history(self.etcd_history);
        state.park_loaded();
        let mut digest = state.digest();
        digest.add(self.since);
        let (computed, stored) = (digest.0, header.digest);
        if computed != stored {
            return Err(Error::Operator(format!(
                "the stored state is damaged: its rows have digest {computed:032x}, its header says {stored:032x} at revision \
                 {}",
                header.revision
            )));
        }
        Ok(state)
    }
}

pub(super) fn decode<R: Stored + serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<R> {
    codec::decode(bytes).map_err(damaged)
}

fn damaged(error: codec::CodecError) -> Error {
    Error::Operator(format!("the stored state cannot be read: {error}"))
}

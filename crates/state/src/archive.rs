//! The file of a backup: how it is written, and how it is read and checked.
//!
//! The outside is Consul's format: gzip, around a tar with exactly three files. `meta.json` describes the backup,
//! `state.bin` is the state, and `SHA256SUMS` has the checksums of both. So tools that know this format can check and
//! store quorate's backups. The content of `state.bin` is quorate's own format: one line with a version, and then
//! encoded chunks of rows, each after its length (u32, little-endian). Reading a backup also decodes its rows, because
//! only their digest proves that all are right.
//!
//! This module does no I/O and reads no clock. The same state gives the same bytes. The reader checks every size before
//! it allocates memory.
//!
//! Both directions work in bounded steps, which never wait. Start with [`BackupSizer`] and `unpacking.rs`. [`write()`]
//! and [`read()`] take all steps at once.

mod capacity;
mod content;
mod encoder;
mod unpacking;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io::{self, Write};

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::error::{Error, Result};
use crate::state::{State, StoredRow};

pub use capacity::RestoreCapacity;
pub use encoder::{BackupEncoder, BackupSizer};
pub(crate) use unpacking::{BackupUnpacker, UnpackedBackup, pump};
pub use unpacking::{read, read_meta};

const META: &str = "meta.json";
const STATE: &str = "state.bin";
const SUMS: &str = "SHA256SUMS";

/// The beginning of `state.bin`. A number and the end of the line follow.
const MAGIC: &str = "quorate state ";
/// This number: the version of the sequence of chunks. [`QuorateMeta::format`] is the version of the rows.
const LAYOUT: u32 = 1;

/// The block size of tar.
const BLOCK: u64 = 512;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupOrigin {
    pub cluster: Uuid,
    /// The last log entry in the backup.
    pub index: u64,
    /// The term of this entry.
    pub term: u64,
    /// The ids and addresses of the voting servers.
    pub servers: Vec<(Uuid, String)>,
}

/// `meta.json`. The names are those of Consul's raft library, except in [`QuorateMeta`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct BackupMeta {
    /// The version of this description. Always 1.
    pub version: u64,
    /// `<term>-<index>-<revision>`.
    #[serde(rename = "ID")]
    pub id: String,
    /// The last log entry in the backup.
    pub index: u64,
    /// The term of this entry.
    pub term: u64,
    /// Always `None`: an old form of `configuration`.
    pub peers: Option<String>,
    pub configuration: BackupRaftConfiguration,
    /// Always 0, because quorate does not use it.
    pub configuration_index: u64,
    /// The size of the state before compression.
    pub size: u64,
    /// The fields that only quorate's backups have.
    #[serde(default, rename = "Quorate")]
    pub quorate: QuorateMeta,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct BackupRaftConfiguration {
    /// `null` without servers.
    pub servers: Option<Vec<BackupRaftServer>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct BackupRaftServer {
    /// 0 stands for a voting server.
    pub suffrage: u64,
    #[serde(rename = "ID")]
    pub id: String,
    pub address: String,
}

/// The fields that only quorate's backups have. All zeros if they are missing: then the backup is from Consul.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct QuorateMeta {
    /// The state format of the rows.
    pub format: u8,
    pub cluster: Uuid,
    /// The highest index that a client can have seen.
    pub revision: u64,
    pub epoch: u64,
}

/// A backup that was read and checked.
#[derive(Debug, Clone)]
pub struct BackupArchive {
    pub meta: BackupMeta,
    /// The encoded rows.
    pub chunks: Vec<Bytes>,
    pub state: State,
}

/// The size of one kind of data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataKindSize {
    pub name: String,
    pub count: u64,
    /// In bytes, as they are stored.
    pub size: u64,
}

impl BackupArchive {
    /// The size of each kind of rows, the largest first.
    pub fn kinds(&self) -> Vec<DataKindSize> {
        let mut shares = DataKindSizes::default();
        shares.add_rows(self.state.rows_after(None));
        shares.sorted()
    }

    /// The size of the keys that begin with `prefix`, grouped by their first `depth` parts between slashes, the largest
    /// first.
    pub fn keys(&self, prefix: &str, depth: usize) -> Vec<DataKindSize> {
        let mut shares = DataKindSizes::default();
        shares.add_keys(&self.state, prefix, depth);
        shares.sorted()
    }
}

/// Why a backup is read. That decides what stays in memory. All of it is checked in any case.
#[derive(Debug, Clone)]
pub enum BackupReadPurpose {
    /// Keeps only the description.
    Verify,
    /// Adds the rows to a summary.
    Inspect(BackupSummary),
    /// Keeps [`BackupArchive::chunks`], and of the state only its version and indexes.
    Restore(RestoreCapacity),
    /// Keeps the chunks and the whole state.
    Load,
}

impl BackupReadPurpose {
    /// The bound of what is kept. `None` if no chunks are.
    pub(crate) fn capacity(&self) -> Option<RestoreCapacity> {
        match self {
            BackupReadPurpose::Verify | BackupReadPurpose::Inspect(_) => None,
            BackupReadPurpose::Restore(capacity) => Some(*capacity),
            BackupReadPurpose::Load => Some(RestoreCapacity::default()),
        }
    }

    /// The summary, with the rows that are still in this state.
    pub(crate) fn summarize(self, state: &State) -> BackupSummary {
        let BackupReadPurpose::Inspect(mut summary) = self else { return BackupSummary::default() };
        summary.kinds.add_rows(state.rows_after(None).take(1));
        summary.add_tables(state);
        summary
    }
}

/// [`BackupArchive::kinds`] and [`BackupArchive::keys`] of a backup that is never in memory as a whole.
#[derive(Debug, Clone, Default)]
pub struct BackupSummary {
    kinds: DataKindSizes,
    /// With the prefix and the depth.
    keys: Option<(String, usize, DataKindSizes)>,
}

impl BackupSummary {
    /// A summary that also groups the keys.
    pub fn with_keys(prefix: &str, depth: usize) -> BackupSummary {
        BackupSummary { kinds: DataKindSizes::default(), keys: Some((prefix.into(), depth, DataKindSizes::default())) }
    }

    /// The kinds of rows, and the groups of keys if they were requested.
    pub fn into_shares(self) -> (Vec<DataKindSize>, Option<Vec<DataKindSize>>) {
        (self.kinds.sorted(), self.keys.map(|(_, _, shares)| shares.sorted()))
    }

    /// Adds all rows but the first, which is the header.
    fn add_tables(&mut self, state: &State) {
        self.kinds.add_rows(state.rows_after(None).skip(1));
        if let Some((prefix, depth, shares)) = &mut self.keys {
            shares.add_keys(state, prefix, *depth);
        }
    }
}

#[derive(Debug, Clone, Default)]
struct DataKindSizes(BTreeMap<String, (u64, u64)>);

impl DataKindSizes {
    fn add_rows(&mut self, rows: impl Iterator<Item = StoredRow>) {
        for row in rows {
            self.add(row.kind().to_string(), row.key.len() + row.row.as_ref().map_or(0, Vec::len));
        }
    }

    fn add_keys(&mut self, state: &State, prefix: &str, depth: usize) {
        for (key, row) in state.kv().prefix(prefix.as_bytes()) {
            let name = String::from_utf8_lossy(key.as_bytes());
            let parts: Vec<&str> = name.split('/').take(depth.max(1)).collect();
            self.add(parts.join("/"), key.as_bytes().len() + row.value.len());
        }
    }

    fn add(&mut self, name: String, size: usize) {
        let (count, total) = self.0.entry(name).or_default();
        *count += 1;
        *total += size as u64;
    }

    fn sorted(self) -> Vec<DataKindSize> {
        let mut shares: Vec<DataKindSize> =
            self.0.into_iter().map(|(name, (count, size))| DataKindSize { name, count, size }).collect();
        shares.sort_by_key(|share| std::cmp::Reverse(share.size));
        shares
    }
}

/// Writes a backup of a state.
///
/// # Errors
/// [`Error::Operator`] if `out` fails.
pub fn write(state: &State, origin: &BackupOrigin, out: &mut dyn Write) -> Result<()> {
    let failed = |error: io::Error| Error::io("cannot write the backup", &error);
    let mut encoder = BackupSizer::new(state.clone(), origin.clone()).finish()?;
    encoder.try_for_each(|piece| out.write_all(&piece)).and_then(|()| out.flush()).map_err(failed)
}

fn describe(state: &State, origin: &BackupOrigin, size: u64) -> BackupMeta {
    let server =
        |(id, address): &(Uuid, String)| BackupRaftServer { suffrage: 0, id: id.to_string(), address: address.clone() };
    BackupMeta {
        version: 1,
        id: format!("{}-{}-{}", origin.term, origin.index, state.revision()),
        index: origin.index,
        term: origin.term,
        peers: None,
        configuration: BackupRaftConfiguration { servers: Some(origin.servers.iter().map(server).collect()) },
        configuration_index: 0,
        size,
        quorate: QuorateMeta {
            format: state.cluster_version(),
            cluster: origin.cluster,
            revision: state.revision(),
            epoch: state.epoch(),
        },
    }
}

//! The stored types that have had more than one layout, and the fields that each layout had.
//!
//! A type with `OLDEST` is written in the oldest layout that holds the value, so its bytes and its digest never change.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::codec::{self, CodecError, Grown, Stored};
use crate::state::enrollment::roll::RollRow;
use crate::state::folder::{Incident, ReportRow, RuleRow};
use crate::state::metadata::ClusterMetadata;
use crate::state::stored::StateHeader;
use crate::state::subject::SubjectIndexes;
use crate::state::table::id;
use crate::state::{AuthorityRow, CommandEntry, KvRow, LogTime, SessionRow, history, restore};

/// The structs that have gained fields, and that entries, rows or messages contain.
pub const GROWN: &[Grown] = &[
    Grown { name: "Session", until: 1, fields: 7 },
    Grown { name: "Service", until: 1, fields: 9 },
    Grown { name: "Check", until: 2, fields: 10 },
    Grown { name: "Entry", until: 3, fields: 3 },
    Grown { name: "Entry", until: 9, fields: 4 },
    Grown { name: "EncodedResponse", until: 9, fields: 2 },
    Grown { name: "KvRow", until: 12, fields: 6 },
];

impl Stored for CommandEntry {
    const NAME: &'static str = "log entry";
    const VERSION: u8 = 10;
    const GROWN: &'static [Grown] = GROWN;

    /// An entry without a caller ends before that field. An annotation contains such an entry, whose size counts.
    fn written_version(&self) -> u8 {
        if self.caller.is_some() { Self::VERSION } else { 4 }
    }
}

impl Stored for KvRow {
    const NAME: &'static str = "key row";
    const VERSION: u8 = 13;
    const OLDEST: u8 = 1;
    const GROWN: &'static [Grown] = &[Grown { name: "KvRow", until: 12, fields: 6 }];
}

/// A key row for the releases that knew only its first layout.
#[derive(Serialize, Deserialize)]
struct FirstKvRow;

codec::stored!(FirstKvRow, "key row", version 1);

/// Refuses a later layout of a key row in a backup as a cluster of format 9 did, which has stored the refusal's sentence.
pub(in crate::state) fn check_layout(format: u8, table: u8, row: &[u8]) -> Result<(), CodecError> {
    if format <= 9 && table == id::KV && codec::version(row) > FirstKvRow::VERSION {
        codec::decode::<FirstKvRow>(row)?;
    }
    Ok(())
}

impl<R: Stored> Stored for history::StoredKeyChange<R> {
    const NAME: &'static str = "change of a key";
    const VERSION: u8 = 13;
    const OLDEST: u8 = 1;
    const GROWN: &'static [Grown] = KvRow::GROWN;
}

impl Stored for SessionRow {
    const NAME: &'static str = "session row";
    const VERSION: u8 = 2;
    const GROWN: &'static [Grown] = GROWN;
}

impl Stored for RuleRow {
    const NAME: &'static str = "rule of a folder";
    const VERSION: u8 = 13;
    const OLDEST: u8 = 9;
    const GROWN: &'static [Grown] =
        &[Grown { name: "RuleRow", until: 9, fields: 3 }, Grown { name: "RuleRow", until: 12, fields: 5 }];
}

impl Stored for RollRow {
    const NAME: &'static str = "roll row";
    const VERSION: u8 = 13;
    const OLDEST: u8 = 11;
    const GROWN: &'static [Grown] = &[Grown { name: "RollRow", until: 12, fields: 6 }];
}

impl Stored for AuthorityRow {
    const NAME: &'static str = "certificate authority";
    const VERSION: u8 = 13;
    const OLDEST: u8 = 1;
    const GROWN: &'static [Grown] = &[Grown { name: "AuthorityRow", until: 12, fields: 5 }];
}

impl Stored for ReportRow {
    const NAME: &'static str = "report of a host";
    const VERSION: u8 = 11;
    const OLDEST: u8 = 9;
    const GROWN: &'static [Grown] = &[Grown { name: "ReportRow", until: 10, fields: 4 }];
}

impl Stored for Incident {
    const NAME: &'static str = "incident of a rollout";
    const VERSION: u8 = 11;
    const OLDEST: u8 = 10;
    const GROWN: &'static [Grown] = ReportRow::GROWN;
}

impl Stored for restore::Plan {
    const NAME: &'static str = "plan of a restore";
    const VERSION: u8 = 13;
    const OLDEST: u8 = 10;
    const GROWN: &'static [Grown] =
        &[Grown { name: "Plan", until: 10, fields: 3 }, Grown { name: "Plan", until: 12, fields: 4 }];
}

impl Stored for ClusterMetadata {
    const NAME: &'static str = "facts of the cluster";
    const VERSION: u8 = 13;
    const OLDEST: u8 = 9;
    const GROWN: &'static [Grown] = &[Grown { name: "Facts", until: 12, fields: 4 }];
}

impl Stored for StateHeader {
    const NAME: &'static str = "state header";
    const VERSION: u8 = 9;
    const OLDEST: u8 = 7;
    const GROWN: &'static [Grown] = &[Grown { name: "Header", until: 7, fields: 10 }];

    fn upgrade(version: u8, body: &[u8]) -> Result<Self, CodecError> {
        match version {
            6 => codec::decode_body(Self::NAME, body).map(SixthHeader::into),
            7.. => codec::decode_grown(version, body),
            _ => Err(CodecError::Version { name: Self::NAME, found: version, known: Self::VERSION }),
        }
    }
}

/// [`StateHeader`] in format 6, which had the indexes as an array.
#[derive(Deserialize)]
struct SixthHeader {
    revision: u64,
    entries: u64,
    log_time: LogTime,
    kv_floor: u64,
    forgotten_before: u64,
    indexes: [u64; 8],
    history: history::HistoryHeader,
    epoch: u64,
    restore: Option<restore::RestoreHeader>,
    digest: u128,
}

impl From<SixthHeader> for StateHeader {
    fn from(header: SixthHeader) -> Self {
        let SixthHeader { revision, entries, log_time, kv_floor, forgotten_before, indexes, .. } = header;
        let SixthHeader { history, epoch, restore, digest, .. } = header;
        let indexes = SubjectIndexes::from(BTreeMap::from_iter((0..).zip(indexes)));
        StateHeader {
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

//! The hashes of request ids that were evicted before their time. A retry without `born` looks like a new write, and only its
//! hash shows that it is none.
//!
//! The key of a row is a period of [`REQUEST_MEMORY`], and a byte of the incarnation's hash. A row ends with the period after its
//! own, so a hash lasts at least as long as its id would have.
//!
//! If a hash has no room, its row gets a mark of the token instead. Then any unknown incarnation of that token in this row may
//! be an evicted one. So a flood of ids fails its own writes, and never has one applied twice.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

use super::shares::RequestIdOwner;
use crate::codec::stored;
use crate::limits::{EVICTED_ID_BYTES, EVICTED_ID_ROW_BYTES, REQUEST_MEMORY};
use crate::state::declared::TableDeclaration;
use crate::state::digest::RowHash;
use crate::state::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, TableLifecycle,
};
use crate::state::table::{self, Table, TableRow};
use crate::state::{Key, LogTime};

/// Groups of tokens that such a row tells apart, once it has no room for more hashes.
const EVICTED_ID_TOKENS: u32 = 1_024;

/// The hash of an id has its first bit set, and the mark of a token has not.
type EvictedIdHash = [u8; 4];

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(in crate::state) struct Hashes(Bytes);

stored!(Hashes, "hashes of evicted request ids", version 1);

impl TableRow for Hashes {
    const TABLE: u8 = table::id::EVICTED_IDS;

    fn fields(&self, hash: &mut RowHash) -> bool {
        hash.bytes(&self.0);
        true
    }
}

pub(in crate::state) static EVICTED_IDS: TableDeclaration<Hashes> = TableDeclaration {
    name: "hashes of evicted request ids",
    kind: "Request",
    of: |state| &state.requests.evicted.rows,
    load: |state, key, row| drop(state.requests.evicted.rows.insert(key, row)),
    lifecycle: TableLifecycle {
        backup: OnBackup::Omitted(|state| state.requests = Default::default()),
        restore: OnRestore::Keep(|state, at| state.requests = at.current.requests.clone()),
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    },
};

#[derive(Debug, Clone, PartialEq, Default)]
pub(in crate::state) struct Evicted {
    pub rows: Table<Hashes>,
}

fn period(time: LogTime) -> u64 {
    time.0 / REQUEST_MEMORY.as_millis() as u64
}

/// The key of a row: 8 bytes of the period, and one byte of the incarnation's hash.
fn key(period: u64, incarnation: &[u8]) -> [u8; 9] {
    let mut key = [XxHash3_128::oneshot(incarnation) as u8; 9];
    key[..8].copy_from_slice(&period.to_be_bytes());
    key
}

fn id_hash(incarnation: &[u8], sequence: u64) -> EvictedIdHash {
    (XxHash3_128::oneshot_with_seed(sequence, incarnation) as u32 | (1 << 31)).to_be_bytes()
}

/// What a full row stores in place of an id's hash: the number of the token's group.
fn token_mark(owner: RequestIdOwner) -> EvictedIdHash {
    (XxHash3_128::oneshot(owner.unwrap_or_default().as_bytes()) as u32 % EVICTED_ID_TOKENS).to_be_bytes()
}

fn contains(hashes: &[u8], hash: EvictedIdHash) -> bool {
    hashes.as_chunks().0.contains(&hash)
}

impl Evicted {
    /// Adds the sequences of an incarnation that was last used at this time, each with its token.
    pub(super) fn add(&mut self, incarnation: &[u8], time: LogTime, ids: impl Iterator<Item = (u64, RequestIdOwner)>) {
        let key = key(period(time), incarnation);
        let mut hashes = self.rows.get(&key).map_or_else(Vec::new, |row| row.0.to_vec());
        let before = hashes.len();
        for (sequence, owner) in ids {
            // Once the table or the row is full, one mark stands for all further ids of the token.
            if self.rows.bytes() < EVICTED_ID_BYTES && hashes.len() < EVICTED_ID_ROW_BYTES {
                hashes.extend(id_hash(incarnation, sequence));
            } else if !contains(&hashes, token_mark(owner)) {
                hashes.extend(token_mark(owner));
            }
        }
        if hashes.len() > before {
            self.rows.insert(Key::from(&key[..]), Hashes(Bytes::copy_from_slice(&hashes)));
        }
    }

    pub(super) fn has_id(&self, incarnation: &[u8], sequence: u64, now: LogTime) -> bool {
        self.has(incarnation, now, || id_hash(incarnation, sequence))
    }

    /// Whether ids of this token were evicted without a hash, perhaps of this incarnation.
    pub(super) fn has_overflowed(&self, incarnation: &[u8], owner: RequestIdOwner, now: LogTime) -> bool {
        self.has(incarnation, now, || token_mark(owner))
    }

    /// Whether the incarnation's row of this period or of the one before contains a hash.
    fn has(&self, incarnation: &[u8], now: LogTime, hash: impl Fn() -> EvictedIdHash) -> bool {
        let is_in = |period| self.rows.get(&key(period, incarnation)).is_some_and(|row| contains(&row.0, hash()));
        self.rows.len() > 0 && (period(now).saturating_sub(1)..=period(now)).any(is_in)
    }

    /// Removes the oldest row if its period is before the previous one. One row for each entry keeps up, because a
    /// period has at most 256.
    pub(super) fn remove_due(&mut self, now: LogTime) {
        if self.rows.len() == 0 {
            return;
        }
        let oldest = self.rows.prefix(b"", None).next().map(|(key, _)| key.clone());
        if let Some(key) = oldest.filter(|key| key.as_bytes() < &period(now).saturating_sub(1).to_be_bytes()[..]) {
            self.rows.remove(key.as_bytes());
        }
    }
}

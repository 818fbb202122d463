//! Drops the versions that a lowered or removed rule no longer keeps, if they are too many for one entry.
//!
//! The rule changes at once. A row remembers how far the trim has come, and the leader proposes entries until it is done.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{KeyChangeTracking, escaped, row_key, split};
use crate::codec::stored;
use crate::state::refusal::{Refusal, Result};
use crate::state::table::{Table, TableRow, id};
use crate::state::{CommandExecution, Key, LogTime, State, WatchSubject};

/// If a change of a folder rule drops more than `VERSIONS_AT_ONCE` versions, each later log entry processes this
/// many.
const DUE_VERSIONS: usize = 2_000;

/// The key of the row is the prefix of the rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::state) struct Trim {
    /// The last key that is trimmed.
    after: Option<Key>,
}

stored!(Trim, "trim of versions", version 10);

impl TableRow for Trim {
    const TABLE: u8 = id::TRIMS;
}

/// Refuses to begin versions under a prefix that overlaps an unfinished trim. Old versions may be left there, which
/// lack the changes since their rule was removed.
pub(super) fn check_finished(trims: &Table<Trim>, prefix: &Key) -> Result<()> {
    let overlaps = |other: &&Key| other.as_bytes().iter().zip(prefix.as_bytes()).all(|(a, b)| a == b);
    let unfinished = trims.prefix(b"", None).map(|(other, _)| other).find(overlaps);
    unfinished.map_or(Ok(()), |other| Err(Refusal::VersionsBeingTrimmed { prefix: other.clone() }))
}

impl State {
    pub(in crate::state) fn begin_trim(&mut self, prefix: &Key) {
        self.tracking_mut().trims.insert(prefix.clone(), Trim { after: None });
    }

    pub(super) fn next_trim(&self) -> Option<LogTime> {
        (self.kv.tracking.trims.len() > 0).then_some(self.log_time)
    }

    /// Trims the next keys of one prefix, each by the rule that it has now.
    pub(super) fn continue_trim(&mut self, step: &mut CommandExecution<'_>) {
        let first = self.kv.tracking.trims.prefix(b"", None).next();
        let Some((prefix, mut after)) = first.map(|(prefix, trim)| (prefix.clone(), trim.after.clone())) else {
            return;
        };
        step.touch(WatchSubject::Folder, prefix.clone());
        let KeyChangeTracking { rules, versions, trims, .. } = Arc::make_mut(&mut self.kv.tracking);
        let folder = escaped(prefix.as_bytes());
        let mut work = 0;
        while work < DUE_VERSIONS {
            // Continue behind all versions of the last trimmed key.
            let last_row = after.map(|key| row_key(key.as_bytes(), &u64::MAX.to_be_bytes()));
            let next = versions.rows.prefix(&folder, last_row.as_ref().map(Key::as_bytes)).next();
            let Some(key) = next.map(|(row, _)| split(row).0) else {
                trims.remove(prefix.as_bytes());
                return;
            };
            let exists = super::versions::is_versioned(&self.kv.rows, &key, step);
            work += versions.trim(&key, rules.versions_of(key.as_bytes()), exists).len().max(1);
            after = Some(key);
        }
        trims.insert(prefix, Trim { after });
    }
}

//! The two kinds of declarations in `tables.rs`, and what the procedures can do with any of them.

use std::collections::BTreeMap;

use super::digest::StateDigest;
use super::history::{self, HistoryRow, KeyHistory, StoredKeyChange};
use super::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RestoreContext, TableLifecycle,
};
use super::stored::decode;
use super::table::{Table, TableRow, row_digest, stored_digest};
use super::{Key, RowMismatch, State, StateLoader, StoredRow};
use crate::error::{Error, Result};

pub(super) trait DeclaredTable: Sync {
    /// A number that no other table ever had.
    fn id(&self) -> u8;
    /// The kind of its rows, for people. Consul's word if there is one.
    fn kind(&self) -> &'static str;
    fn decisions(&self) -> LifecycleDecisions;
    fn digest(&self, state: &State) -> StateDigest;
    fn bytes(&self, state: &State) -> u64;
    /// Panics if what the table has counted differs from its rows.
    fn assert_consistent(&self, _state: &State) {}
    /// The memory of the rows and their indexes. A history counts that as its bytes.
    fn footprint(&self, state: &State) -> u64 {
        self.bytes(state) + state.counted_rounding(self.rounding(state))
    }
    /// See [`rounding`](super::footprint::rounding).
    fn rounding(&self, state: &State) -> u64;
    fn rows_after<'a>(&self, state: &'a State, key: Option<&'a [u8]>) -> Box<dyn Iterator<Item = StoredRow> + 'a>;
    /// Visits the differences from an older state: rows to write and rows to remove.
    fn visit_changes(&self, state: &State, older: &State, visit: &mut dyn FnMut(StoredRow));
    /// Loads a stored row, which can be from an older version.
    fn load(&self, loader: &mut StateLoader, key: Key, bytes: &[u8]) -> Result<()>;
    /// The table, if a backup has its rows.
    fn saved(&self) -> Option<&dyn InsertableTable> {
        None
    }
    /// Writes the rows into a new state, after the tables with lower numbers.
    fn restore(&self, state: &mut State, at: &RestoreContext<'_>);
    /// Visits the keys whose rows differ between the restores of two backups. Returns the number of expected rows. A table
    /// that a restore does not take from the backup has none.
    fn compare(
        &self,
        _expected: &RestoreContext<'_>,
        _actual: &RestoreContext<'_>,
        _visit: &mut dyn FnMut(&Key, RowMismatch),
    ) -> u64 {
        0
    }
}

/// A table whose rows need no [`StateLoader`].
pub(super) trait InsertableTable {
    /// Adds a stored row, with the revision of a restore if one is given. Returns the digest of the row as it was stored,
    /// less the digest that it has now.
    fn insert(&self, state: &mut State, key: Key, bytes: &[u8], revision: Option<u64>) -> Result<StateDigest>;
    /// Whether its restore is [`OnRestore::Share`].
    fn is_shared(&self) -> bool;
}

/// A [`TableLifecycle`] without the type of its rows.
#[cfg_attr(not(test), expect(dead_code, reason = "a test compares the others with what happens"))]
pub(super) struct LifecycleDecisions {
    pub name: &'static str,
    pub backup: OnBackup,
    pub restore: RestoreKind,
    pub import: OnConsulImport,
    pub replication: OnReplication,
    pub promotion: OnPromotion,
    pub quota: AtQuota,
}

/// The variants of [`OnRestore`].
#[derive(Clone, Copy)]
pub(super) enum RestoreKind {
    Replace,
    ReplaceUnless,
    Clear,
    Keep,
    Merge,
}

impl<R> TableLifecycle<R> {
    pub fn decisions(&self, name: &'static str) -> LifecycleDecisions {
        let TableLifecycle { backup, ref restore, import, replication, promotion, quota, .. } = *self;
        let restore = match restore {
            OnRestore::Replace(_) | OnRestore::Adopt { .. } | OnRestore::Share { keeps_own: None, .. } => {
                RestoreKind::Replace
            }
            OnRestore::ReplaceUnless(..) | OnRestore::Share { .. } => RestoreKind::ReplaceUnless,
            OnRestore::Clear => RestoreKind::Clear,
            OnRestore::Keep(_) => RestoreKind::Keep,
            OnRestore::Merge(_) => RestoreKind::Merge,
        };
        LifecycleDecisions { name, backup, restore, import, replication, promotion, quota }
    }
}

pub(super) struct TableDeclaration<R: 'static> {
    /// What the manual calls the rows.
    pub name: &'static str,
    pub kind: &'static str,
    pub of: fn(&State) -> &Table<R>,
    pub load: fn(&mut State, Key, R),
    pub lifecycle: TableLifecycle<R>,
}

impl<R: TableRow> DeclaredTable for TableDeclaration<R> {
    fn assert_consistent(&self, state: &State) {
        (self.of)(state).assert_consistent();
    }

    fn id(&self) -> u8 {
        R::TABLE
    }

    fn kind(&self) -> &'static str {
        self.kind
    }

    fn digest(&self, state: &State) -> StateDigest {
        (self.of)(state).digest()
    }

    fn decisions(&self) -> LifecycleDecisions {
        self.lifecycle.decisions(self.name)
    }

    fn bytes(&self, state: &State) -> u64 {
        (self.of)(state).bytes()
    }

    fn footprint(&self, state: &State) -> u64 {
        let table = (self.of)(state);
        table.footprint() + state.counted_rounding(table.rounding()) + state.index_footprint(R::TABLE)
    }

    fn rounding(&self, state: &State) -> u64 {
        (self.of)(state).rounding()
    }

    fn rows_after<'a>(&self, state: &'a State, key: Option<&'a [u8]>) -> Box<dyn Iterator<Item = StoredRow> + 'a> {
        Box::new((self.of)(state).stored_after(key))
    }

    fn visit_changes(&self, state: &State, older: &State, visit: &mut dyn FnMut(StoredRow)) {
        (self.of)(state).visit_changes((self.of)(older), visit);
    }

    fn load(&self, loader: &mut StateLoader, key: Key, bytes: &[u8]) -> Result<()> {
        loader.since.add(self.insert(&mut loader.state, key, bytes, None)?);
        Ok(())
    }

    fn saved(&self) -> Option<&dyn InsertableTable> {
        matches!(self.lifecycle.backup, OnBackup::Saved).then_some(self)
    }

    fn compare(
        &self,
        expected: &RestoreContext<'_>,
        actual: &RestoreContext<'_>,
        visit: &mut dyn FnMut(&Key, RowMismatch),
    ) -> u64 {
        let renew = match self.lifecycle.restore {
            OnRestore::ReplaceUnless(keeps_own, _) | OnRestore::Share { keeps_own: Some(keeps_own), .. }
                if keeps_own(expected) =>
            {
                return 0;
            }
            OnRestore::Share { renew, .. } => renew,
            OnRestore::Replace(renew) | OnRestore::Adopt { renew, .. } | OnRestore::ReplaceUnless(_, renew) => renew,
            OnRestore::Clear | OnRestore::Keep(_) | OnRestore::Merge(_) => return 0,
        };
        let restored = |at: &RestoreContext<'_>, key: &Key| renew((self.of)(at.backup).get(key.as_bytes())?, at);
        let mut count = 0;
        for (key, row) in (self.of)(expected.backup).prefix(b"", None) {
            let Some(row) = renew(row, expected) else { continue };
            count += 1;
            match restored(actual, key) {
                None => visit(key, RowMismatch::Missing),
                Some(found) if found != row => visit(key, RowMismatch::Changed),
                Some(_) => {}
            }
        }
        for (key, row) in (self.of)(actual.backup).prefix(b"", None) {
            if restored(expected, key).is_none() && renew(row, actual).is_some() {
                visit(key, RowMismatch::Added);
            }
        }
        count
    }

    fn restore(&self, state: &mut State, at: &RestoreContext<'_>) {
        let (source, renew) = match self.lifecycle.restore {
            OnRestore::ReplaceUnless(keeps_own, renew) if keeps_own(at) => (at.current, renew),
            OnRestore::Adopt { adopt, .. } if at.is_stamped => return adopt(state, at),
            OnRestore::Replace(renew) | OnRestore::Adopt { renew, .. } | OnRestore::ReplaceUnless(_, renew) => {
                (at.backup, renew)
            }
            OnRestore::Share { keeps_own, share, renew, .. } => {
                let source = if keeps_own.is_some_and(|keeps_own| keeps_own(at)) { at.current } else { at.backup };
                share(state, source);
                for (key, old) in (self.of)(source).prefix(b"", None) {
                    if let Some(row) = renew(old, at).filter(|row| *row != **old) {
                        (self.load)(state, key.clone(), row);
                    }
                }
                return;
            }
            OnRestore::Clear => return,
            OnRestore::Keep(write) | OnRestore::Merge(write) => return write(state, at),
        };
        for (key, row) in (self.of)(source).prefix(b"", None) {
            if let Some(row) = renew(row, at) {
                (self.load)(state, key.clone(), row);
            }
        }
    }
}

impl<R: TableRow> InsertableTable for TableDeclaration<R> {
    fn insert(&self, state: &mut State, key: Key, bytes: &[u8], revision: Option<u64>) -> Result<StateDigest> {
        let mut row: R = decode(bytes)?;
        let stamp = match self.lifecycle.restore {
            OnRestore::Adopt { stamp, .. } => stamp.zip(revision),
            OnRestore::Share { stamp, .. } => Some(stamp).zip(revision),
            _ => None,
        };
        let mut difference = StateDigest::default();
        // The row's hash can differ from the stored one only if it gets a new revision, or was stored in another
        // version of its format, which is its first byte.
        if stamp.is_some() || bytes.first().is_none_or(|version| ![R::OLDEST, R::VERSION].contains(version)) {
            difference = stored_digest(&key, &row, bytes);
            if let Some((stamp, revision)) = stamp {
                stamp(&mut row, revision);
            }
            difference.remove(row_digest(&key, &row));
        }
        (self.load)(state, key, row);
        Ok(difference)
    }

    fn is_shared(&self) -> bool {
        matches!(self.lifecycle.restore, OnRestore::Share { .. })
    }
}

/// A history. Its changes are linked with the keys when all rows are loaded.
pub(super) struct HistoryDeclaration<R: 'static> {
    pub name: &'static str,
    pub kind: &'static str,
    pub of: fn(&State) -> &KeyHistory<R>,
    pub loaded: fn(&mut StateLoader) -> &mut BTreeMap<history::Position, StoredKeyChange<R>>,
    pub lifecycle: TableLifecycle<R>,
}

impl<R: HistoryRow> DeclaredTable for HistoryDeclaration<R> {
    fn assert_consistent(&self, state: &State) {
        (self.of)(state).assert_consistent();
    }

    fn id(&self) -> u8 {
        R::HISTORY
    }

    fn kind(&self) -> &'static str {
        self.kind
    }

    fn digest(&self, state: &State) -> StateDigest {
        (self.of)(state).digest()
    }

    fn decisions(&self) -> LifecycleDecisions {
        self.lifecycle.decisions(self.name)
    }

    fn bytes(&self, state: &State) -> u64 {
        (self.of)(state).bytes()
    }

    fn rounding(&self, state: &State) -> u64 {
        (self.of)(state).rounding()
    }

    fn rows_after<'a>(&self, state: &'a State, key: Option<&'a [u8]>) -> Box<dyn Iterator<Item = StoredRow> + 'a> {
        Box::new((self.of)(state).stored_after(key))
    }

    fn visit_changes(&self, state: &State, older: &State, visit: &mut dyn FnMut(StoredRow)) {
        (self.of)(state).visit_changes((self.of)(older), visit);
    }

    fn load(&self, loader: &mut StateLoader, key: Key, bytes: &[u8]) -> Result<()> {
        let position = history::position(&key);
        let damaged = || Error::Operator(format!("the stored state is damaged: {key:?} is not a place in the history"));
        (self.loaded)(loader).insert(position.ok_or_else(damaged)?, decode(bytes)?);
        Ok(())
    }

    fn restore(&self, _: &mut State, _: &RestoreContext<'_>) {
        debug_assert!(matches!(self.lifecycle.restore, OnRestore::Clear), "no changes lead to restored keys");
    }
}

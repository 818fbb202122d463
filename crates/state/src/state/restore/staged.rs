//! The decoded rows of a restore. They are a state of their own, which checkpoints, snapshots and the digest see as one
//! table. The key of a row there is the number of its own table, and then its own key.

use std::sync::{Arc, LazyLock};

use super::RestoreStaging;
use crate::error::{Error, Result};
use crate::state::declared::{DeclaredTable, InsertableTable, LifecycleDecisions};
use crate::state::lifecycle::{OnRestore, RestoreContext, TableLifecycle};
use crate::state::table::id;
use crate::state::tables::TABLES;
use crate::state::{Key, State, StateDigest, StateLoader, StoredRow};

impl RestoreStaging {
    pub(super) fn rows(&self) -> &State {
        static EMPTY: LazyLock<State> = LazyLock::new(State::default);
        self.rows.as_deref().unwrap_or(&EMPTY)
    }

    pub(super) fn rows_mut(&mut self) -> &mut State {
        Arc::make_mut(self.rows.get_or_insert_default())
    }
}

/// Only the tables of a backup are staged, so no staged state has another one.
pub(super) fn saved_table(id: u8) -> Option<&'static dyn InsertableTable> {
    TABLES.iter().find(|table| table.id() == id)?.saved()
}

pub(in crate::state) struct StagedRows;

impl DeclaredTable for StagedRows {
    fn id(&self) -> u8 {
        id::STAGED
    }

    fn kind(&self) -> &'static str {
        "Restore"
    }

    fn decisions(&self) -> LifecycleDecisions {
        TableLifecycle::<()>::unsaved(|state| state.staging = RestoreStaging::default(), OnRestore::Clear)
            .decisions("decoded rows of a restore")
    }

    fn digest(&self, state: &State) -> StateDigest {
        let Some(rows) = &state.staging.rows else { return StateDigest::default() };
        nest_digest(TABLES.iter().map(|table| table.digest(rows)).sum())
    }

    fn bytes(&self, state: &State) -> u64 {
        state.staging.rows.as_deref().map_or(0, State::total_bytes)
    }

    fn footprint(&self, state: &State) -> u64 {
        // The staged state has no cluster version, so it counts no rounding itself.
        state.staging.rows.as_deref().map_or(0, State::footprint) + state.counted_rounding(self.rounding(state))
    }

    fn rounding(&self, state: &State) -> u64 {
        state.staging.rows.as_deref().map_or(0, State::rounding)
    }

    fn rows_after<'a>(&self, state: &'a State, key: Option<&'a [u8]>) -> Box<dyn Iterator<Item = StoredRow> + 'a> {
        let (table, key) = key.and_then(<[u8]>::split_first).unwrap_or((&id::HEADER, &[]));
        Box::new(state.staging.rows.iter().flat_map(move |rows| rows.rows_after(Some((*table, key)))).map(nest_row))
    }

    fn visit_changes(&self, state: &State, older: &State, visit: &mut dyn FnMut(StoredRow)) {
        for table in TABLES.iter().filter(|table| table.saved().is_some()) {
            table.visit_changes(state.staging.rows(), older.staging.rows(), &mut |row| visit(nest_row(row)));
        }
    }

    fn load(&self, loader: &mut StateLoader, key: Key, bytes: &[u8]) -> Result<()> {
        let damaged = || Error::Operator(format!("the stored state is damaged: {key:?} is not a staged row"));
        let (table, key) = key.as_bytes().split_first().ok_or_else(damaged)?;
        let table = saved_table(*table).ok_or_else(damaged)?;
        loader.since.add(nest_digest(table.insert(loader.state.staging.rows_mut(), key.into(), bytes, None)?));
        Ok(())
    }

    fn restore(&self, _: &mut State, _: &RestoreContext<'_>) {}
}

fn nest_row(StoredRow { table, mut key, row }: StoredRow) -> StoredRow {
    key.insert(0, table);
    StoredRow { table: id::STAGED, key, row }
}

/// A staged row must not hash like the same row in the content. An odd factor loses no bit, and keeps the digest a sum.
fn nest_digest(digest: StateDigest) -> StateDigest {
    StateDigest(digest.0.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

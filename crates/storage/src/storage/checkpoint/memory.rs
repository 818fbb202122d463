//! A checkpoint in memory, for `quorate agent -dev`.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use async_trait::async_trait;

use super::{CheckpointRow, CheckpointRowSource, CheckpointStore};
use crate::error::Result;
use crate::sync::MutexExt;

/// Holds a copy of every row, so it doubles the memory of the state.
#[derive(Default)]
pub struct MemoryCheckpoint {
    current: Mutex<Option<CheckpointContents>>,
}

#[derive(Default)]
struct CheckpointContents {
    meta: Vec<u8>,
    rows: BTreeMap<(u8, Vec<u8>), Vec<u8>>,
}

impl CheckpointContents {
    fn apply(&mut self, meta: Vec<u8>, changes: &dyn CheckpointRowSource) {
        changes.each(&mut |CheckpointRow { table, key, row }| match row {
            Some(row) => drop(self.rows.insert((table, key), row)),
            None => drop(self.rows.remove(&(table, key))),
        });
        self.meta = meta;
    }
}

impl MemoryCheckpoint {
    pub fn new() -> Self {
        Self::default()
    }

    fn current(&self) -> MutexGuard<'_, Option<CheckpointContents>> {
        // A panic of the caller cannot leave half a checkpoint here, because `update` takes it out while it changes it.
        self.current.locked()
    }

    fn update(
        &self,
        base: impl FnOnce(&mut Option<CheckpointContents>) -> CheckpointContents,
        meta: Vec<u8>,
        rows: &dyn CheckpointRowSource,
    ) {
        let mut current = self.current();
        let mut next = base(&mut current);
        next.apply(meta, rows);
        *current = Some(next);
    }
}

#[async_trait]
impl CheckpointStore for MemoryCheckpoint {
    async fn load(&self, mut sink: Box<dyn FnMut(CheckpointRow) + Send>) -> Result<Option<Vec<u8>>> {
        let current = self.current();
        let Some(CheckpointContents { meta, rows }) = current.as_ref() else { return Ok(None) };
        for ((table, key), row) in rows {
            sink(CheckpointRow { table: *table, key: key.clone(), row: Some(row.clone()) });
        }
        Ok(Some(meta.clone()))
    }

    async fn write(&self, meta: Vec<u8>, changes: Box<dyn CheckpointRowSource>) -> Result<()> {
        self.update(|current| current.take().unwrap_or_default(), meta, changes.as_ref());
        Ok(())
    }

    async fn install(&self, meta: Vec<u8>, rows: Box<dyn CheckpointRowSource>) -> Result<()> {
        self.update(|_| CheckpointContents::default(), meta, rows.as_ref());
        Ok(())
    }
}

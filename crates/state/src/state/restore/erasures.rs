//! Finds out whether the restore of a backup can undo an erasure. It reads the parts, and never loads the whole backup.

use bytes::Bytes;

use super::BackupPartRows;
use crate::error::Error;
use crate::state::folder::key_of_value;
use crate::state::table::id;
use crate::state::{Key, State, StoredRow};

impl State {
    /// A key of which a backup can have a value that this cluster has erased since. `parts` are those of [`State::pack`].
    ///
    /// # Errors
    /// [`Error::Operator`] if a part is damaged.
    pub fn find_erased_key(&self, parts: &[Bytes]) -> Result<Option<Key>, Error> {
        // Load the erasures that the backup knows.
        let mut backup = State::loader();
        for part in parts {
            for (table, key, row) in BackupPartRows::decode(part)?.0 {
                if table == id::PROTECTIONS {
                    backup.row(StoredRow { table, key: key.into(), row: Some(row.into()) })?;
                }
            }
        }
        let erased = self.erasure_records(b"").since(&backup.state);
        if erased.is_empty() {
            return Ok(None);
        }

        // Look for a value under the others.
        for part in parts {
            let rows = BackupPartRows::decode(part)?.0;
            let mut keys = rows.iter().filter_map(|(table, key, _)| key_of_value(*table, key));
            if let Some(key) = keys.find(|key| erased.covers(key.as_bytes())) {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }
}

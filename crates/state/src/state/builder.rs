//! Builds the state of a backup from data of another program. A restore then treats it as any other backup.

use bytes::Bytes;
use uuid::Uuid;

use super::formats::IMPORTED_FORMAT;
use super::kv::check_key;
use super::lifecycle::OnConsulImport;
use super::session::key_of;
use super::tables::TABLES;
use super::{Command, Key, KvRow, LockHolder, Session, SessionRow, State, WatchSubject};
use crate::limits::MAX_VALUE_CEILING;

pub(crate) struct ImportedStateBuilder(State);

impl Default for ImportedStateBuilder {
    fn default() -> Self {
        let mut state = State::default();
        state.upgrade(IMPORTED_FORMAT, true);
        state.cluster.iter_mut().for_each(|cluster| cluster.quota = 0);
        ImportedStateBuilder(state)
    }
}

impl ImportedStateBuilder {
    /// Executes a command with all its rules.
    pub fn execute(&mut self, command: &Command) -> Result<(), String> {
        self.0.execute(0, command, None, &mut Vec::new()).reply.map(drop).map_err(|refusal| refusal.to_string())
    }

    /// Adds a key. A lock needs its session only by the end.
    pub fn key(&mut self, key: Key, value: Bytes, flags: u64, lock: (u64, Option<Uuid>)) -> Result<(), String> {
        check_key(&key).map_err(|error| error.to_string())?;
        if value.len() > MAX_VALUE_CEILING {
            return Err(format!("a value has at most {MAX_VALUE_CEILING} bytes"));
        }
        if self.0.kv.get(key.as_bytes()).is_some() {
            return Err("the key is there twice".into());
        }
        let (lock_index, holder) = (lock.0, lock.1.map(|session| LockHolder { session, fence: 1 }));
        let row = KvRow { value, flags, lock_index, holder, create_index: 1, modify_index: 1, is_made_by_lock: false };
        self.0.kv.load(key, row);
        Ok(())
    }

    /// Adds a session, so that the restore knows how long its locks must stay blocked.
    pub fn session(&mut self, id: Uuid, session: Session) {
        self.0.sessions.load(key_of(id), SessionRow { session, create_index: 1 });
    }

    /// Adds a config entry. What it needs of other entries can come later.
    pub fn config_entry(&mut self, entry: &crate::api::config_entry::ConfigEntry) -> Result<(), String> {
        let mut touched = Vec::new();
        let mut step = super::CommandExecution::new(1, 0, super::LogTime(0), &mut touched);
        self.0.config.put(&entry.into(), &mut step).map_err(|error| error.to_string())
    }

    /// Removes a config entry, whatever others need of it.
    pub fn remove_config_entry(&mut self, kind: &str, name: &str) {
        self.0.config.remove(kind, name, &mut super::CommandExecution::new(1, 0, super::LogTime(0), &mut Vec::new()));
    }

    /// Nobody may create a first token any more.
    pub fn mark_bootstrapped(&mut self) {
        self.0.indexes.raise(WatchSubject::Bootstrap, self.0.revision.max(1));
    }

    pub fn state(&self) -> &State {
        &self.0
    }

    /// `index` is the highest that a client can have seen.
    pub fn finish(mut self, index: u64) -> State {
        self.0.revision = self.0.revision.max(index);
        let backup = self.0.backup();
        for table in TABLES.iter().filter(|table| table.decisions().import == OnConsulImport::Skipped) {
            debug_assert_eq!(table.bytes(&backup), 0, "table {} is not declared as imported", table.id());
        }
        backup
    }
}

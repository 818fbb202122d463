//! The keys of locks in a folder. A change leaves them alone, and says so.
//!
//! The servers decide what a change skips, and list these keys apart from the files. During an upgrade they do neither
//! yet, so the flags of locks are also recognized here.

use std::collections::BTreeMap;
use std::io;

use serde_json::{Value, json};

use super::changes::FolderValues;
use super::printable;
use crate::api::folder::{Content, ExtendedContent, ExtendedWritten, Push};
use crate::cli::context::CliContext;
use crate::client::folder::Selection;
use crate::client::http::Http;
use crate::client::kv::ReadOptions;
use crate::client::lock::{LOCK_FLAGS, SEMAPHORE_FLAGS};

/// Whether a key with these flags belongs to a lock or a semaphore.
pub fn is_lock(flags: u64) -> bool {
    [LOCK_FLAGS, SEMAPHORE_FLAGS].contains(&flags)
}

/// A folder, divided into its files and the keys of its locks.
pub struct FolderWithLocks {
    pub files: Content,
    /// The flags of each key, by its full name.
    locks: BTreeMap<String, u64>,
}

impl FolderWithLocks {
    pub async fn read(
        http: &Http,
        prefix: &str,
        selection: &Selection,
        options: &ReadOptions,
    ) -> anyhow::Result<FolderWithLocks> {
        let ExtendedContent { mut content, locks, .. } =
            http.folder_extended_content(prefix, selection, options).await?.data;
        let flagged = content.keys.extract_if(.., |entry| is_lock(entry.flags)).map(|entry| (entry.key, entry.flags));
        let locks = locks.into_iter().map(|lock| (lock.key, lock.flags)).chain(flagged).collect();
        Ok(FolderWithLocks { files: content, locks })
    }

    /// The names of the locks' keys, without a prefix.
    pub fn locks<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a str> {
        self.locks.keys().filter_map(move |key| key.strip_prefix(prefix))
    }

    /// Removes the files that would replace a key with the flags of a lock, and returns their names. Any other key of a
    /// lock may become a file once the lock is free, which only the servers know.
    pub fn spare_locks(&self, prefix: &str, new: &mut FolderValues) -> Vec<String> {
        let is_flagged =
            |name: &String| self.locks.get(&format!("{prefix}{name}")).is_some_and(|flags| is_lock(*flags));
        new.extract_if(.., |name, _| is_flagged(name)).map(|(name, _)| name).collect()
    }
}

/// The keys that a change has left alone, by their full names.
#[derive(Default)]
pub struct SkippedLockKeys(Vec<String>);

impl SkippedLockKeys {
    /// Says that these keys are skipped, unless that was said before.
    pub fn add(&mut self, cx: &mut CliContext, keys: impl IntoIterator<Item = String>) -> io::Result<()> {
        let mut keys = Vec::from_iter(keys.into_iter().filter(|key| !self.contains(key)));
        keys.sort_unstable();
        keys.dedup();
        for key in &keys {
            writeln!(cx.err, "Skipped {}, because a lock uses this key.", printable(key))?;
        }
        self.0.extend(keys);
        self.0.sort_unstable();
        Ok(())
    }

    /// The same for the keys that the servers have skipped.
    pub fn add_written(&mut self, cx: &mut CliContext, written: &ExtendedWritten) -> io::Result<()> {
        self.add(cx, written.skipped.iter().cloned())?;
        written.more_skipped.iter().try_for_each(|more| writeln!(cx.err, "Skipped {more} more keys that locks use."))
    }

    pub fn contains(&self, key: &str) -> bool {
        self.0.binary_search_by(|locked| locked.as_str().cmp(key)).is_ok()
    }

    /// The JSON of a command, with the field `Skipped` if there are such keys.
    pub fn added_to(&self, mut data: Value) -> Value {
        if !self.0.is_empty() {
            data["Skipped"] = json!(self.0);
        }
        data
    }

    /// Removes these keys from a change.
    pub fn remove_from(&self, change: &mut Push) {
        change.set.retain(|set| !self.contains(&set.key));
        change.delete.retain(|key| !self.contains(key));
    }
}

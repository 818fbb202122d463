//! Makes a switch visible to programs that watch a single file. The rename of `..data` has no event for them.
//!
//! A program that watches the directory for a name sees that name's link replaced. One that watches the file itself
//! watches the former generation's inode, and sees it deleted, as in a volume of Kubernetes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use futures_util::future::join_all;

use super::{AtomicDirectory, DATA, DirectoryGeneration, NEXT, SyncedFile, failed};
use crate::cli::kv::sync::names;
use crate::limits;
use crate::world::FileType;

/// The files whose watchers may not know of the last switch, in JSON.
const CHANGED: &str = "..changed";

impl AtomicDirectory {
    /// Call it before the switch, so that the next process notifies if this one is killed.
    pub(super) async fn note_changes(&self, changed: &BTreeSet<String>) -> anyhow::Result<()> {
        let mut all = self.noted_changes().await.unwrap_or_default();
        all.extend(changed.iter().cloned());
        self.set_marker(CHANGED, serde_json::to_vec(&all)?).await
    }

    async fn noted_changes(&self) -> Option<BTreeSet<String>> {
        serde_json::from_str(&self.marker(CHANGED).await?).ok()
    }

    /// Causes an event for each noted file. No path changes its content.
    pub(super) async fn notify_watchers(&self, now: &DirectoryGeneration) -> anyhow::Result<()> {
        let Some(changed) = self.noted_changes().await else { return Ok(()) };
        let tops = BTreeSet::from_iter(changed.iter().map(|name| names::top(name)));
        for top in tops {
            self.renew_link(now, top).await?;
        }
        if let Some(previous) = &now.manifest.previous
            && let Some(manifest) = self.manifest(previous).await?
        {
            let dir = self.locate(previous).await;
            let files = Vec::from_iter(manifest.files.into_iter().filter(|(name, _)| changed.contains(name)));
            for batch in files.chunks(limits::SYNC_WRITES) {
                let mut copies = Vec::new();
                for (slot, (name, private)) in batch.iter().enumerate() {
                    copies.push(self.renew_inode(dir.join(name), *private, slot));
                }
                join_all(copies).await.into_iter().collect::<anyhow::Result<()>>()?;
            }
        }
        self.remove(&self.root.join(CHANGED)).await
    }

    /// Replaces a link by an equal one.
    async fn renew_link(&self, now: &DirectoryGeneration, name: &str) -> anyhow::Result<()> {
        if !self.is_our_link(name).await {
            return Ok(());
        }
        let Some(file_type) = self.file_type(&self.root.join(&now.name).join(name)).await? else { return Ok(()) };
        let next = self.root.join(NEXT);
        self.remove(&next).await?;
        let linked = self.world.disk.symlink(&Path::new(DATA).join(name), &next, file_type).await;
        linked.with_context(|| failed("create the link", &next))?;
        self.rename(&next, &self.root.join(name)).await
    }

    /// Replaces a file of the previous generation by a copy, because readers and a revert still need its content.
    async fn renew_inode(&self, path: PathBuf, is_secret: bool, slot: usize) -> anyhow::Result<()> {
        let disk = &self.world.disk;
        // An edit may have left anything here, and that must not fail the change.
        if !disk.file_type(&path).await.is_ok_and(|file_type| file_type == FileType::File) {
            return Ok(());
        }
        let (Ok(bytes), Ok(mode)) = (disk.read_all(&path, limits::MAX_INPUT).await, disk.mode(&path).await) else {
            return Ok(());
        };
        let private = is_secret || mode.is_some_and(|mode| mode & 0o004 == 0);
        let executable = mode.is_some_and(|mode| mode & 0o100 != 0);
        let copy = self.root.join(format!("{NEXT}-{slot}"));
        self.remove(&copy).await?;
        self.write(&copy, &SyncedFile { bytes: &bytes, private, executable }).await?;
        self.rename(&copy, &path).await
    }
}

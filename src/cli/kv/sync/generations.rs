//! A directory whose files change all at once.
//!
//! ```text
//! DIR/app.json   -> ..data/app.json
//! DIR/..data     -> ..gen-812-3fa9c1d2
//! DIR/..gen-812-3fa9c1d2/app.json     a generation: the files of one revision
//! DIR/..gen-812-3fa9c1d2.manifest     its manifest: which of them we wrote
//! ```
//!
//! One rename of `..data` switches all files. Everything before it is invisible, and [`AtomicDirectory::tidy`] repeats
//! everything after it. So the process can die at any point. A generation that was shown loses only the files that its
//! manifest names.
//!
//! With `-only-current`, every generation but the current one is in the *annex*, a directory beside this one.

mod batch;
#[cfg(test)]
mod tests;
mod watchers;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail};
use futures_util::{StreamExt, TryStreamExt, stream};
use serde::{Deserialize, Serialize};

use super::names::{self, RESERVED};
use crate::limits;
use crate::world::{Disk, FileType, Lock, OpenMode, WallTime, World};

use batch::BatchedCalls;

const DATA: &str = "..data";
/// Becomes [`DATA`] by a rename.
const NEXT: &str = "..next";
const LOCK: &str = "..lock";
/// Names the generation and the command that has succeeded with it.
const APPLIED: &str = "..applied";
const GENERATION: &str = "..gen-";
/// Names the generation that [`AtomicDirectory::revert`] undoes, because its command has not succeeded yet.
const PENDING: &str = "..pending";
/// The fingerprint of the files that were reverted, and in the next line why.
const REJECTED: &str = "..rejected";
/// The instance of the last report. It is missing while the servers may have a later one.
const INSTANCE: &str = "..instance";
/// No program takes a file with this ending for its configuration.
const MANIFEST: &str = ".manifest";
/// The other ending that a stored directory can have.
const OLD_MANIFEST: &str = ".json";

#[derive(Hash)]
pub struct SyncedFile<'a> {
    pub bytes: &'a [u8],
    /// Whether only the owner may read it.
    pub private: bool,
    pub executable: bool,
}

/// By their names below the directory, with `/` between the parts.
pub type SyncedFiles<'a> = BTreeMap<String, SyncedFile<'a>>;

#[derive(Serialize, Deserialize)]
struct GenerationManifest {
    prefix: String,
    revision: u64,
    /// The generation before. It stays, because a program may still be reading it.
    previous: Option<String>,
    /// Whether each file is private.
    files: BTreeMap<String, bool>,
    #[serde(default)]
    executables: BTreeSet<String>,
    /// The files in which it differs from the generation before.
    #[serde(default)]
    changed: BTreeSet<String>,
}

struct DirectoryGeneration {
    name: String,
    manifest: GenerationManifest,
}

impl DirectoryGeneration {
    /// Whether it has a private file that is missing or public in the `files` of an older manifest.
    fn has_secret_not_in(&self, files: &BTreeMap<String, bool>) -> bool {
        self.manifest.files.iter().any(|(name, is_private)| *is_private && files.get(name) != Some(&true))
    }

    fn has_public_file(&self, name: &str) -> bool {
        self.manifest.files.get(name).is_some_and(|is_private| !is_private)
    }
}

/// A generation whose files are on the disk.
pub struct StagedGeneration {
    name: String,
    pub path: PathBuf,
    /// Otherwise it is the current one.
    pub is_new: bool,
    changed: BTreeSet<String>,
}

pub struct AtomicDirectory {
    world: World,
    root: PathBuf,
    prefix: String,
    annex: PathBuf,
    only_current: bool,
    /// With the creation time of its file. `None` after a failure to open the directory again.
    lock: Option<(Box<dyn Lock>, Option<WallTime>)>,
}

impl AtomicDirectory {
    /// Creates and locks the directory, and finishes what a killed process has begun.
    pub async fn open(world: &World, root: &Path, prefix: &str, only_current: bool) -> anyhow::Result<AtomicDirectory> {
        world.disk.create_shared_dir_all(root).await.with_context(|| failed("create", root))?;
        let root = world.disk.canonicalize(root).await.with_context(|| failed("read", root))?;
        let lock = match world.disk.lock(&root.join(LOCK)).await {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                bail!("another kv sync writes to {}: stop it, or use another directory", root.display())
            }
            lock => lock.with_context(|| failed("lock", &root))?,
        };
        let lock = Some((lock, world.disk.created(&root.join(LOCK)).await.with_context(|| failed("lock", &root))?));
        let annex = root.with_file_name(format!(".{}.kv-sync", root.file_name().unwrap_or_default().display()));
        let directory =
            AtomicDirectory { world: world.clone(), root, prefix: prefix.into(), annex, only_current, lock };
        directory.rename_old_manifests().await?;
        if only_current {
            let cure = "-only-current needs a writable directory beside DIR, in the same mount";
            directory.create_annex().await.context(cure)?;
        }
        if let Some(other) = directory.current().await?.map(|now| now.manifest.prefix).filter(|other| other != prefix) {
            bail!("{} has the files of {other:?}: use another directory, or remove it", directory.root.display());
        }
        directory.tidy().await?;
        Ok(directory)
    }

    /// Opens the directory again if somebody has removed it or its annex, or if `path` leads to another one now.
    pub async fn reopen_if_replaced(&mut self, path: &Path) -> anyhow::Result<()> {
        let disk = &self.world.disk;
        let locked = self.lock.as_ref().map(|(_, created)| *created);
        let is_intact = disk.canonicalize(path).await.is_ok_and(|root| root == self.root)
            && disk.created(&self.root.join(LOCK)).await.is_ok_and(|created| Some(created) == locked)
            && (!self.only_current || disk.file_type(&self.annex).await.is_ok());
        if !is_intact {
            // Release the old lock first, because it may be on the very file that `open` locks.
            self.lock = None;
            let reopened = AtomicDirectory::open(&self.world, path, &self.prefix, self.only_current).await?;
            *self = reopened;
        }
        Ok(())
    }

    /// The instance that has last reported on this directory. It is forgotten until [`AtomicDirectory::set_instance`],
    /// because an outdated one would make this host look like a second one.
    pub async fn take_instance(&self) -> anyhow::Result<Option<u64>> {
        let instance = self.marker(INSTANCE).await.and_then(|text| text.parse().ok());
        self.remove(&self.root.join(INSTANCE)).await?;
        self.sync_dir(&self.root).await?;
        Ok(instance)
    }

    pub async fn set_instance(&self, instance: u64) -> anyhow::Result<()> {
        let text = instance.to_string();
        if self.lock.is_none() || self.marker(INSTANCE).await.as_ref() == Some(&text) {
            return Ok(());
        }
        self.set_marker(INSTANCE, text.into()).await
    }

    async fn rename_old_manifests(&self) -> anyhow::Result<()> {
        for name in self.world.disk.list(&self.root).await.with_context(|| failed("read", &self.root))? {
            if let Some(generation) = name.strip_suffix(OLD_MANIFEST).filter(|_| name.starts_with(GENERATION)) {
                self.rename(&self.root.join(&name), &self.root.join(format!("{generation}{MANIFEST}"))).await?;
            }
        }
        Ok(())
    }

    /// Creates the annex. It is private, because the mode of the synced directory may be all that protects the files.
    async fn create_annex(&self) -> anyhow::Result<()> {
        let AtomicDirectory { world, root, annex, .. } = self;
        world.disk.create_dir_all(annex).await.with_context(|| failed("create", annex))?;
        world.disk.make_private(annex).await.with_context(|| failed("protect", annex))?;
        self.sync_dir(annex.parent().unwrap_or(annex)).await?;
        // Fails now, and not at the first change, if generations cannot move.
        self.set_marker(NEXT, Vec::new()).await?;
        self.rename(&root.join(NEXT), &annex.join(NEXT)).await?;
        self.remove(&annex.join(NEXT)).await
    }

    /// The revision at which the files last changed. `None` before the first one.
    pub async fn revision(&self) -> anyhow::Result<Option<u64>> {
        Ok(self.current().await?.map(|now| now.manifest.revision))
    }

    pub async fn has_files(&self) -> anyhow::Result<bool> {
        Ok(self.current().await?.is_some_and(|now| !now.manifest.files.is_empty()))
    }

    /// Finds or writes the generation with these files. Call [`AtomicDirectory::tidy`] afterwards, also after an error.
    pub async fn stage(&self, revision: u64, files: &SyncedFiles<'_>) -> anyhow::Result<StagedGeneration> {
        names::check(&self.prefix, files.keys())?;
        let current = self.current().await?;
        let unlinked = self.unlinked_tops(files).await?;
        if let Some(now) = &current {
            self.relink(now, files, &unlinked).await?;
        }
        // Each name at the top needs a link in the directory, so nothing else may have that name.
        for top in unlinked {
            let path = self.root.join(top);
            if self.file_type(&path).await?.is_some() && !self.is_our_link(top).await {
                bail!("{} was not written by kv sync, and a key needs its name: move it away", path.display());
            }
        }
        let unchanged = self.unchanged(current.as_ref(), files).await?;
        match current {
            Some(now) if unchanged.len() == files.len() && now.manifest.files.len() == files.len() => {
                Ok(StagedGeneration {
                    path: self.root.join(&now.name),
                    name: now.name,
                    is_new: false,
                    changed: BTreeSet::new(),
                })
            }
            _ => self.write_generation(current.as_ref(), revision, files, &unchanged).await,
        }
    }

    /// Removes the files that -check has added to a new generation. They would count as *foreign*, which means not
    /// written by `kv sync`, and foreign files are carried over to the current generation.
    pub async fn clean(&self, staged: &StagedGeneration, files: &SyncedFiles<'_>) -> anyhow::Result<()> {
        let (entries, dirs) = self.walk(&staged.path).await?;
        for name in entries.iter().filter(|name| !files.contains_key(*name)) {
            self.remove(&staged.path.join(name)).await?;
        }
        for dir in dirs.iter().skip(1).rev() {
            // Fails if it has the file of a key.
            let _ = self.world.disk.remove_dir(&staged.path.join(dir)).await;
        }
        Ok(())
    }

    /// Makes the directory show a generation, and returns its path. After an error it shows either these files or the
    /// former ones. A switch that is `tentative` can be reverted until it is confirmed.
    pub async fn show(&self, staged: &StagedGeneration, tentative: bool) -> anyhow::Result<PathBuf> {
        if staged.is_new {
            if tentative {
                self.set_marker(PENDING, staged.name.clone().into()).await?;
            }
            self.switch(&staged.name, &staged.changed).await?;
        }
        Ok(self.root.join(&staged.name))
    }

    /// Keeps the current generation, and forgets the last rejection.
    pub async fn confirm(&self) -> anyhow::Result<()> {
        for path in [PENDING, REJECTED].map(|name| self.root.join(name)) {
            if self.file_type(&path).await?.is_some() {
                self.remove(&path).await?;
                self.sync_dir(&self.root).await?;
            }
        }
        Ok(())
    }

    /// Undoes a tentative switch, also that of a killed process. Returns whether there was one.
    pub async fn revert(&self) -> anyhow::Result<bool> {
        let pending = self.marker(PENDING).await;
        let Some(now) = self.current().await?.filter(|now| Some(&now.name) == pending.as_ref()) else {
            return Ok(false);
        };
        // The program may have read the files that are reverted, so the command must run again.
        self.remove(&self.root.join(APPLIED)).await?;
        match &now.manifest.previous {
            Some(previous) => self.switch(previous, &now.manifest.changed).await?,
            None => {
                self.remove(&self.root.join(DATA)).await?;
                self.sync_dir(&self.root).await?;
            }
        }
        self.tidy().await?;
        Ok(true)
    }

    /// The path of the current generation, and its revision.
    pub async fn current_generation(&self) -> anyhow::Result<Option<(PathBuf, u64)>> {
        Ok(self.current().await?.map(|now| (self.root.join(now.name), now.manifest.revision)))
    }

    pub async fn set_rejected(&self, fingerprint: u64, cause: &str) -> anyhow::Result<()> {
        self.set_marker(REJECTED, format!("{fingerprint:x}\n{cause}").into()).await?;
        self.sync_dir(&self.root).await
    }

    /// Why the files with this fingerprint were reverted, also by an earlier process.
    pub async fn rejection(&self, fingerprint: u64) -> Option<String> {
        self.marker(REJECTED).await?.strip_prefix(&format!("{fingerprint:x}\n")).map(String::from)
    }

    /// Whether this command has succeeded with this generation, also in an earlier process.
    pub async fn is_applied(&self, generation: &Path, command: &[String]) -> bool {
        let stored = self.world.disk.read_all(&self.root.join(APPLIED), limits::MAX_INPUT).await;
        stored.is_ok_and(|stored| stored == applied(generation, command))
    }

    pub async fn set_applied(&self, generation: &Path, command: &[String]) -> anyhow::Result<()> {
        // A torn file equals nothing, so the command runs again.
        self.set_marker(APPLIED, applied(generation, command)).await
    }

    async fn marker(&self, name: &str) -> Option<String> {
        String::from_utf8(self.world.disk.read_all(&self.root.join(name), limits::MAX_INPUT).await.ok()?).ok()
    }

    async fn set_marker(&self, name: &str, bytes: Vec<u8>) -> anyhow::Result<()> {
        let path = self.root.join(name);
        self.remove(&path).await?;
        self.write(&path, &SyncedFile { bytes: &bytes, private: true, executable: false }).await
    }

    /// The path of a generation, in the directory or in the annex. An earlier process may have had other flags.
    async fn locate(&self, name: &str) -> PathBuf {
        let outside = self.annex.join(name);
        let inside = self.root.join(name);
        let disk = &self.world.disk;
        if disk.file_type(&inside).await.is_err() && disk.file_type(&outside).await.is_ok() { outside } else { inside }
    }

    async fn current(&self) -> anyhow::Result<Option<DirectoryGeneration>> {
        let data = self.root.join(DATA);
        if self.file_type(&data).await?.is_none() {
            return Ok(None);
        }
        let target = self.world.disk.read_link(&data).await.unwrap_or_default();
        let name = target.to_string_lossy().into_owned();
        match self.manifest(&name).await? {
            Some(manifest) => Ok(Some(DirectoryGeneration { name, manifest })),
            None => bail!("{} was not written by kv sync: use another directory, or remove it", data.display()),
        }
    }

    /// `None` if it is missing or torn.
    async fn manifest(&self, generation: &str) -> anyhow::Result<Option<GenerationManifest>> {
        let path = self.root.join(format!("{generation}{MANIFEST}"));
        let bytes = if_exists(self.world.disk.read_all(&path, limits::MAX_INPUT).await);
        let bytes = bytes.with_context(|| failed("read", &path))?;
        let manifest = bytes.and_then(|bytes| serde_json::from_slice::<GenerationManifest>(&bytes).ok());
        Ok(manifest.filter(|manifest| names::check("", manifest.files.keys()).is_ok()))
    }

    /// The names at the top of these files that do not have our link.
    async fn unlinked_tops<'a>(&self, files: &'a SyncedFiles<'_>) -> anyhow::Result<Vec<&'a str>> {
        let tops = files.keys().map(|name| names::top(name)).collect::<BTreeSet<_>>();
        let mut links = BatchedCalls::new(&self.world);
        for top in &tops {
            links.push(self.is_our_link(top)).await?;
        }
        let are_ours = links.finish().await?;
        Ok(tops.into_iter().zip(are_ours).filter(|(_, is_ours)| !is_ours).map(|(top, _)| top).collect())
    }

    /// Undoes an edit that has replaced our link by a file, as `sed -i` does. Without its key, the file is foreign.
    async fn relink(
        &self,
        now: &DirectoryGeneration,
        files: &SyncedFiles<'_>,
        unlinked: &[&str],
    ) -> anyhow::Result<()> {
        for &name in unlinked {
            let path = self.root.join(name);
            let is_synced = now.manifest.files.contains_key(name) && files.contains_key(name);
            if is_synced && self.file_type(&path).await? == Some(FileType::File) {
                // The program may have read the edit, so the command must run again.
                self.remove(&self.root.join(APPLIED)).await?;
                self.remove(&path).await?;
            }
        }
        self.link_names(&now.name).await.map(drop)
    }

    /// The files that the current generation has already. Their bytes are compared, so that an edit is undone.
    async fn unchanged(
        &self,
        current: Option<&DirectoryGeneration>,
        files: &SyncedFiles<'_>,
    ) -> anyhow::Result<BTreeSet<String>> {
        let Some(now) = current else { return Ok(BTreeSet::new()) };
        let dir = self.root.join(&now.name);
        let (mut names, mut comparisons) = (Vec::new(), BatchedCalls::new(&self.world));
        for (name, &SyncedFile { bytes, private, executable }) in files {
            if now.manifest.files.get(name) == Some(&private) && now.manifest.executables.contains(name) == executable {
                let disk = self.world.disk.clone();
                comparisons.push(is_intact(disk, dir.join(name), bytes.to_vec(), private, executable)).await?;
                names.push(name);
            }
        }
        let are_intact = comparisons.finish().await?;
        Ok(names
            .into_iter()
            .zip(are_intact)
            .filter(|(_, is_intact)| *is_intact)
            .map(|(name, _)| name.clone())
            .collect())
    }

    /// Writes the files as a new generation, and syncs it to the disk. The visible files do not change yet.
    async fn write_generation(
        &self,
        current: Option<&DirectoryGeneration>,
        revision: u64,
        files: &SyncedFiles<'_>,
        unchanged: &BTreeSet<String>,
    ) -> anyhow::Result<StagedGeneration> {
        if let Some(current) = current {
            self.check_no_foreign_collision(current, files).await?;
        }

        let name = format!("{GENERATION}{revision}-{:08x}", self.world.entropy.u64() >> 32);
        let former = current.into_iter().flat_map(|now| now.manifest.files.keys());
        let changed =
            BTreeSet::from_iter(files.keys().chain(former).filter(|name| !unchanged.contains(*name)).cloned());
        let manifest = GenerationManifest {
            prefix: self.prefix.clone(),
            revision,
            previous: current.map(|now| now.name.clone()),
            files: files.iter().map(|(name, file)| (name.clone(), file.private)).collect(),
            executables: files.iter().filter(|(_, file)| file.executable).map(|(name, _)| name.clone()).collect(),
            changed: changed.clone(),
        };
        // The manifest comes first. Without it, the files of a killed process would count as foreign.
        let manifest = SyncedFile { bytes: &serde_json::to_vec(&manifest)?, private: false, executable: false };
        self.write(&self.root.join(format!("{name}{MANIFEST}")), &manifest).await?;
        self.sync_dir(&self.root).await?;

        let new_dir = if self.only_current { &self.annex } else { &self.root }.join(&name);
        let old_dir = current.map(|now| self.root.join(&now.name));
        self.write_files(&new_dir, old_dir.as_deref(), files, unchanged).await?;
        Ok(StagedGeneration { name, path: new_dir, is_new: true, changed })
    }

    /// Fails if a key needs the name of a file that somebody else has put into the current generation.
    async fn check_no_foreign_collision(
        &self,
        current: &DirectoryGeneration,
        files: &SyncedFiles<'_>,
    ) -> anyhow::Result<()> {
        let (entries, _) = self.walk(&self.root.join(&current.name)).await?;
        for name in &entries {
            let is_foreign = !current.manifest.files.contains_key(name);
            if is_foreign && names::collides(name, files) {
                let path = self.root.join(name);
                bail!("{} was not written by kv sync, and a key needs its name: move it away", path.display());
            }
        }
        Ok(())
    }

    /// Fills the directory of a new generation. The `unchanged` files become hard links to those in `old_dir`.
    async fn write_files(
        &self,
        new_dir: &Path,
        old_dir: Option<&Path>,
        files: &SyncedFiles<'_>,
        unchanged: &BTreeSet<String>,
    ) -> anyhow::Result<()> {
        // Create the directories. The empty name is `new_dir` itself.
        let parents = files.keys().flat_map(|name| names::parents(name)).chain([""]).collect::<BTreeSet<_>>();
        for parent in &parents {
            let dir = new_dir.join(parent);
            self.world.disk.create_shared_dir_all(&dir).await.with_context(|| failed("create", &dir))?;
        }

        // An unchanged file keeps its inode and its time, if the file system has hard links.
        let mut links = BatchedCalls::new(&self.world);
        for name in files.keys() {
            let (disk, path) = (self.world.disk.clone(), new_dir.join(name));
            let same = match old_dir {
                Some(old_dir) if unchanged.contains(name) => Some(old_dir.join(name)),
                _ => None,
            };
            let link = async move {
                match same {
                    Some(same) if disk.hard_link(&same, &path).await.is_ok() => None,
                    _ => Some(path),
                }
            };
            links.push(link).await?;
        }
        let missing_paths = links.finish().await?;

        // Write the others. All writes end before an error is returned, so that none follows the removal of the generation.
        let mut writes = Vec::new();
        for (path, file) in missing_paths.iter().zip(files.values()) {
            if let Some(path) = path {
                writes.push(self.write(path, file));
            }
        }
        let written: Vec<_> = stream::iter(writes).buffer_unordered(limits::SYNC_WRITES).collect().await;
        written.into_iter().collect::<anyhow::Result<()>>()?;

        // Sync the directories, so that the new names survive a crash.
        let syncs: Vec<_> = parents.iter().map(|parent| self.sync_dir(new_dir.join(parent))).collect();
        stream::iter(syncs).buffer_unordered(limits::SYNC_WRITES).try_collect::<()>().await?;
        Ok(())
    }

    /// Points `..data` to a generation, by one atomic rename of a new link.
    async fn switch(&self, name: &str, changed: &BTreeSet<String>) -> anyhow::Result<()> {
        let disk = &self.world.disk;
        self.note_changes(changed).await?;
        self.rename(&self.locate(name).await, &self.root.join(name)).await?;
        // The links of new names lead nowhere until the switch.
        self.link_names(name).await?;
        let (next, data) = (self.root.join(NEXT), self.root.join(DATA));
        self.remove(&next).await?;
        disk.symlink(Path::new(name), &next, FileType::Dir).await.with_context(|| failed("create the link", &next))?;
        self.sync_dir(&self.root).await?;
        disk.rename(&next, &data).await.with_context(|| failed("replace", &data))?;
        self.sync_dir(&self.root).await
    }

    /// Removes old generations and the links of deleted names, and notifies the watchers of changed files.
    pub async fn tidy(&self) -> anyhow::Result<()> {
        let current = self.current().await?;
        let listed = self.world.disk.list(&self.root).await.with_context(|| failed("read", &self.root))?;
        let generations = listed.iter().filter_map(|name| name.strip_suffix(MANIFEST));
        for name in generations.filter(|name| name.starts_with(GENERATION)) {
            if current.as_ref().is_none_or(|now| now.name != name) {
                self.retire(name, current.as_ref()).await?;
            }
        }
        let current_dir = match &current {
            Some(now) => self.link_names(&now.name).await?,
            None => BTreeSet::new(),
        };
        for name in listed.iter().filter(|name| !name.starts_with(RESERVED) && !current_dir.contains(*name)) {
            if self.is_our_link(name).await {
                self.remove(&self.root.join(name)).await?;
            }
        }
        match &current {
            Some(now) => Box::pin(self.notify_watchers(now)).await,
            None => Ok(()),
        }
    }

    /// Moves the foreign files of a generation to the current one. Then removes it, unless it is the previous one.
    async fn retire(&self, name: &str, current: Option<&DirectoryGeneration>) -> anyhow::Result<()> {
        let old = self.locate(name).await;
        let written = self.manifest(name).await?.map(|manifest| manifest.files).unwrap_or_default();
        let is_previous = current.is_some_and(|now| now.manifest.previous.as_deref() == Some(name));
        let (entries, dirs) = self.walk(&old).await?;

        // A foreign directory moves as a whole, and so keeps its mode and its owner.
        if let Some(now) = current {
            let written_dirs = BTreeSet::from_iter(written.keys().flat_map(|name| names::parents(name)).chain([""]));
            for dir in &dirs {
                let dir = dir.trim_end_matches('/');
                if !written_dirs.contains(dir) {
                    self.move_foreign(&old, dir, now).await;
                }
            }
        }

        // Foreign files move, too. Ours are removed, unless this is the previous generation.
        let has_new_secret = current.is_some_and(|now| now.has_secret_not_in(&written));
        let mut removals = BatchedCalls::new(&self.world);
        for entry in &entries {
            let is_foreign = !written.contains_key(entry);
            if is_foreign {
                if let Some(now) = current {
                    self.move_foreign(&old, entry, now).await;
                }
            } else if !is_previous {
                removals.push(self.remove(&old.join(entry))).await?;
            } else if has_new_secret && current.is_some_and(|now| !now.has_public_file(entry)) {
                // The value may be the same that has become a secret now, under this name or another.
                self.hide(&old.join(entry)).await?;
            }
        }
        removals.finish().await?.into_iter().collect::<anyhow::Result<()>>()?;

        // The previous generation stays, with `-only-current` in the annex.
        if is_previous {
            if self.only_current && self.file_type(&old).await?.is_some() {
                self.rename(&old, &self.annex.join(name)).await?;
            }
            return Ok(());
        }

        // Any other loses its directories, and last its manifest.
        for dir in dirs.iter().rev() {
            // Fails if a foreign file is left.
            let _ = self.world.disk.remove_dir(&old.join(dir)).await;
        }
        if self.file_type(&old).await?.is_none() {
            self.remove(&self.root.join(format!("{name}{MANIFEST}"))).await?;
        }
        Ok(())
    }

    /// Moves a foreign file or directory from `old_dir` to the current generation. If its name is taken, it stays.
    async fn move_foreign(&self, old_dir: &Path, name: &str, current: &DirectoryGeneration) {
        let _ = self.adopt(&old_dir.join(name), &self.root.join(&current.name).join(name)).await;
    }

    /// Makes a file private, or removes it if an edit has left a link or a file of another owner.
    async fn hide(&self, path: &Path) -> anyhow::Result<()> {
        match self.file_type(path).await? {
            Some(FileType::File) if self.world.disk.make_private(path).await.is_ok() => Ok(()),
            _ => self.remove(path).await,
        }
    }

    async fn adopt(&self, from: &Path, to: &Path) -> io::Result<()> {
        let disk = &self.world.disk;
        if if_exists(disk.file_type(to).await)?.is_some() {
            return Err(ErrorKind::AlreadyExists.into());
        }
        disk.create_shared_dir_all(to.parent().unwrap_or(to)).await?;
        disk.rename(from, to).await
    }

    /// Gives each name at the top of a generation its link, unless the name is taken. Returns all these names.
    async fn link_names(&self, generation: &str) -> anyhow::Result<BTreeSet<String>> {
        let (disk, dir) = (&self.world.disk, self.root.join(generation));
        let names = if_exists(disk.list(&dir).await).with_context(|| failed("read", &dir))?.unwrap_or_default();
        let taken = BTreeSet::from_iter(disk.list(&self.root).await.with_context(|| failed("read", &self.root))?);
        let unlinked = Vec::from_iter(names.iter().filter(|name| !taken.contains(*name)));
        let manifest = if unlinked.is_empty() { None } else { self.manifest(generation).await? };
        let written = manifest.map(|manifest| manifest.files).unwrap_or_default();
        let top_names: BTreeSet<String> = written.keys().map(|name| names::top(name).to_owned()).collect();
        for name in unlinked {
            let Some(file_type) = self.file_type(&dir.join(name)).await? else { continue };
            // The program may have missed a file without a link, so the command must run again. That does not hold for
            // a foreign file: the command itself may have written it, and would then run forever.
            if top_names.contains(name) {
                self.remove(&self.root.join(APPLIED)).await?;
            }
            let link = self.root.join(name);
            let linked = disk.symlink(&Path::new(DATA).join(name), &link, file_type).await;
            linked.with_context(|| failed("create the link", &link))?;
        }
        Ok(BTreeSet::from_iter(names))
    }

    fn is_our_link(&self, name: &str) -> impl Future<Output = bool> + use<> {
        let (disk, link, ours) = (self.world.disk.clone(), self.root.join(name), Path::new(DATA).join(name));
        async move { disk.read_link(&link).await.is_ok_and(|target| target == ours) }
    }

    /// The names in a generation: all but directories, and the directories with parents first. It follows no link.
    async fn walk(&self, top: &Path) -> anyhow::Result<(Vec<String>, Vec<String>)> {
        let (mut entries, mut dirs) = (Vec::new(), vec![String::new()]);
        let mut next = 0;
        while let Some(dir) = dirs.get(next).cloned() {
            let path = top.join(&dir);
            let listed = if_exists(self.world.disk.list_with_types(&path).await);
            for (name, file_type) in listed.with_context(|| failed("read", &path))?.unwrap_or_default() {
                match file_type {
                    FileType::Dir => dirs.push(format!("{dir}{name}/")),
                    _ => entries.push(format!("{dir}{name}")),
                }
            }
            next += 1;
        }
        Ok((entries, dirs))
    }

    async fn write(&self, path: &Path, content: &SyncedFile<'_>) -> anyhow::Result<()> {
        let disk = &self.world.disk;
        let written = async {
            let file = if content.private {
                disk.open(path, OpenMode::Create).await?
            } else {
                disk.create_shared(path).await?
            };
            if content.executable {
                disk.make_executable(path).await?;
            }
            file.write_at(0, content.bytes.to_vec()).await?;
            file.sync().await
        };
        written.await.with_context(|| failed("write", path))
    }

    async fn rename(&self, from: &Path, to: &Path) -> anyhow::Result<()> {
        if from == to {
            return Ok(());
        }
        self.world.disk.rename(from, to).await.with_context(|| format!("{} to {}", failed("move", from), to.display()))
    }

    /// Removes a file or a link, if it exists.
    fn remove(&self, path: &Path) -> impl Future<Output = anyhow::Result<()>> + use<> {
        let (disk, path) = (self.world.disk.clone(), path.to_owned());
        async move {
            match if_exists(disk.remove(&path).await) {
                // Windows removes a link to a directory as a directory.
                Err(error) if disk.remove_dir(&path).await.is_err() => Err(error).context(failed("remove", &path)),
                _ => Ok(()),
            }
        }
    }

    async fn sync_dir(&self, dir: impl AsRef<Path>) -> anyhow::Result<()> {
        self.world.disk.sync_dir(dir.as_ref()).await.with_context(|| failed("sync", dir.as_ref()))
    }

    async fn file_type(&self, path: &Path) -> anyhow::Result<Option<FileType>> {
        if_exists(self.world.disk.file_type(path).await).with_context(|| failed("read", path))
    }
}

/// Whether `path` is a file with this content and mode. It makes the file private, if it should be.
async fn is_intact(disk: Arc<dyn Disk>, path: PathBuf, bytes: Vec<u8>, private: bool, executable: bool) -> bool {
    disk.file_type(&path).await.is_ok_and(|file_type| file_type == FileType::File)
        && disk.read_all(&path, bytes.len()).await.is_ok_and(|stored| stored == bytes)
        && (!executable || disk.mode(&path).await.is_ok_and(|mode| mode.is_none_or(|mode| mode & 0o100 != 0)))
        && (!private || disk.make_private(&path).await.is_ok())
}

fn applied(generation: &Path, command: &[String]) -> Vec<u8> {
    format!("{:?} {command:?}\n", generation.file_name().unwrap_or_default()).into_bytes()
}

fn if_exists<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}

fn failed(verb: &str, path: &Path) -> String {
    format!("cannot {verb} {}", path.display())
}

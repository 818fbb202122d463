//! Reads the files of a directory, for `kv push` and `kv diff`.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::changes::{FolderValue, FolderValues, SecretKeyRules};
use super::checkout::GitCheckout;
use super::printable;
use super::rollout::some;
use super::sync::{RESERVED, parents};
use crate::api::rollout::EXECUTABLE_FLAGS;
use crate::cli::context::CliContext;
use crate::limits;
use crate::world::{FileType, World};

/// Files that `kv push` reads concurrently. Sequential reads would spend most of their time waking threads.
const DIRECTORY_READS: usize = 16;

/// These belong to version control, at any depth.
const LEFT_OUT: [&str; 3] = [".git", ".hg", ".svn"];

/// The files of a directory.
#[derive(Default)]
pub struct SourceFiles {
    /// Those that git ignores and the private ones are marked as secret, so that no diff prints them.
    pub values: FolderValues,
    /// The files that only their owner can read.
    private: Vec<String>,
    /// The files and directories that git ignores.
    ignored: BTreeSet<String>,
    /// Whether git could not tell. All files count as ignored then.
    is_unknown: bool,
}

struct ScannedFile {
    name: String,
    is_ignored: bool,
    content: DirEntryContent,
}

enum DirEntryContent {
    LeftOut,
    /// With its path without links.
    Dir(PathBuf),
    File {
        bytes: Vec<u8>,
        mode: Option<u32>,
    },
}

struct DirectoryReader<'a> {
    world: &'a World,
    root: &'a Path,
    /// `root` without links.
    inside: PathBuf,
    checkout: Option<GitCheckout>,
    gitignore: bool,
}

/// All files below `root`, or with `gitignore` those that git does not ignore. `folder` has the present keys.
///
/// Links are followed only inside `root`. Otherwise a link in a repository could publish any file of this machine.
pub async fn read(
    cx: &mut CliContext,
    root: &Path,
    folder: &mut FolderValues,
    gitignore: bool,
) -> anyhow::Result<SourceFiles> {
    let world = &cx.world;
    let inside = world.disk.canonicalize(root).await.with_context(|| unreadable(root))?;
    let checkout = GitCheckout::read(world, &inside).await;
    // If git fails, only -gitignore makes that an error. Otherwise every file counts as ignored.
    let (checkout, failure) = match checkout {
        Ok(None) if gitignore => bail!("-gitignore: {} is not in a checkout of git", root.display()),
        Err(error) if !gitignore => (Some(GitCheckout::unknown()), Some(format!("{error:#}"))),
        checkout => (checkout.context("-gitignore: cannot tell which files git ignores")?, None),
    };
    let source =
        Box::pin(DirectoryReader { world, root, inside, checkout, gitignore }.walk(folder, &mut cx.err)).await?;
    // Mask the keys whose files git ignores. An earlier push may have published one, and its deletion would print it.
    for (name, value) in folder {
        value.secret |= parents(name).chain([&**name]).any(|name| source.ignored.contains(name));
    }
    if let Some(reason) = &failure {
        writeln!(cx.err, "Warning: cannot tell which files git ignores, so none is printed: {reason}")?;
    }
    if gitignore && !source.ignored.is_empty() {
        let names = printable(&Vec::from_iter(source.ignored.iter().cloned()).join(", "));
        writeln!(cx.err, "Left out, because git ignores them: {names}")?;
    }
    Ok(SourceFiles { is_unknown: failure.is_some(), ..source })
}

impl SourceFiles {
    /// Refuses the files that may be private. Everybody who reads the folder, and every user of its hosts, would get them.
    pub fn check_public(&self, prefix: &str, secrets: &SecretKeyRules) -> anyhow::Result<()> {
        ensure!(
            !self.is_unknown,
            "nothing was written, because any file may be ignored: repair git, or pass -include-private"
        );
        let ignored = some(self.ignored.iter().filter(|name| self.values.contains_key(*name)).cloned(), ", ");
        ensure!(
            ignored.is_empty(),
            "nothing was written, because git ignores these files: {ignored}. Leave them out with -gitignore, or upload \
             them with -include-private"
        );
        let exposed =
            some(self.private.iter().filter(|name| !secrets.covers(&format!("{prefix}{name}"))).cloned(), ", ");
        ensure!(
            exposed.is_empty(),
            "nothing was written, because only their owner can read these files: {exposed}. Keep them private on the \
             hosts with kv rule set -secret, or share them with -include-private"
        );
        Ok(())
    }
}

/// The flags of a file's key. Those that another program has set stay.
fn flags(present: u64, is_executable: Option<bool>) -> u64 {
    match (present, is_executable) {
        (0, Some(true)) => EXECUTABLE_FLAGS,
        (EXECUTABLE_FLAGS, Some(false)) => 0,
        _ => present,
    }
}

impl DirectoryReader<'_> {
    async fn walk(&self, folder: &FolderValues, warnings: &mut (dyn Write + Send)) -> anyhow::Result<SourceFiles> {
        let mut source = SourceFiles::default();
        // The directories still to read: each with its name below the root, and its path without links.
        let mut dirs = vec![(String::new(), self.inside.clone())];
        let mut entries = 0;
        let mut size = 0;
        while let Some((dir, real)) = dirs.pop() {
            let mut listed = self.world.disk.list(&real).await.with_context(|| unreadable(&self.root.join(&dir)))?;
            listed
                .retain(|name| !(LEFT_OUT.contains(&name.as_str()) || (dir.is_empty() && name.starts_with(RESERVED))));
            let reads = listed.into_iter().map(|name| self.entry(format!("{dir}{name}"), real.join(name)));
            let mut reads = stream::iter(reads).buffered(DIRECTORY_READS);
            while let Some(ScannedFile { name, is_ignored, content }) = reads.try_next().await? {
                match content {
                    DirEntryContent::LeftOut => drop(source.ignored.insert(name)),
                    DirEntryContent::Dir(real) => dirs.push((format!("{name}/"), real)),
                    DirEntryContent::File { bytes, mode } => {
                        size += bytes.len();
                        let is_executable = mode.map(|mode| mode & 0o100 != 0);
                        let flags = flags(folder.get(&name).map_or(0, |value| value.flags), is_executable);
                        if is_executable == Some(true) && flags != EXECUTABLE_FLAGS {
                            writeln!(
                                warnings,
                                "Warning: {name:?} is not executable on hosts, because its key has flags"
                            )?;
                        }
                        // Neither the group nor others may read it.
                        let is_private = mode.is_some_and(|mode| mode & 0o044 == 0);
                        source.private.extend(is_private.then(|| name.clone()));
                        source.ignored.extend(is_ignored.then(|| name.clone()));
                        source.values.insert(name, FolderValue { bytes, flags, secret: is_ignored || is_private });
                    }
                }
                entries += 1;
                if entries > limits::DIRECTORY_ENTRIES || size > limits::MAX_INPUT {
                    let (max, size) = (limits::DIRECTORY_ENTRIES, limits::MAX_INPUT / limits::MIB);
                    bail!(
                        "{} has more than {max} entries or {size} MiB: name a smaller directory",
                        self.root.display()
                    );
                }
            }
        }
        Ok(source)
    }

    /// `real` is the path of the entry without links in its directories.
    async fn entry(&self, name: String, real: PathBuf) -> anyhow::Result<ScannedFile> {
        let DirectoryReader { root, inside, .. } = self;
        let disk = &self.world.disk;
        let path = root.join(&name);
        let ignores = |path: &Path| self.checkout.as_ref().is_some_and(|checkout| checkout.ignores(path));
        if self.gitignore && ignores(&real) {
            return Ok(ScannedFile { name, is_ignored: true, content: DirEntryContent::LeftOut });
        }
        let target = match disk.canonicalize(&path).await {
            Err(error) if error.kind() == ErrorKind::NotFound && name.contains(char::REPLACEMENT_CHARACTER) => {
                bail!("the name of {} is not UTF-8, so it cannot be a key: rename it", path.display())
            }
            target => target.with_context(|| unreadable(&path))?,
        };
        let Ok(below) = target.strip_prefix(inside) else {
            bail!("the link {} leaves {}: copy its target there, or remove it", path.display(), root.display());
        };
        // `.git/config` of a build job can have its credentials.
        if let Some(name) = LEFT_OUT.iter().find(|name| below.iter().any(|part| part == **name)) {
            bail!("the link {} leads into {name}, which is never pushed: remove it", path.display());
        }
        let is_ignored = ignores(&real) || ignores(&target);
        let content = match disk.file_type(&target).await.with_context(|| unreadable(&path))? {
            _ if self.gitignore && is_ignored => DirEntryContent::LeftOut,
            FileType::Dir => DirEntryContent::Dir(target),
            FileType::File => {
                // The concurrent reads share the limit. Each part is still more than any value may have.
                let bytes = disk.read_all(&path, limits::MAX_INPUT / DIRECTORY_READS).await;
                let mode = disk.mode(&path).await.with_context(|| unreadable(&path))?;
                DirEntryContent::File { bytes: bytes.with_context(|| unreadable(&path))?, mode }
            }
            _ => bail!("{} is neither a file nor a directory: remove it", path.display()),
        };
        Ok(ScannedFile { name, is_ignored, content })
    }
}

fn unreadable(path: &Path) -> String {
    format!("cannot read {}", path.display())
}

//! Which files of a checkout git ignores. Only git knows: it depends on the index and on the user's configuration.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::io::AsyncReadExt;

use super::printable;
use crate::limits;
use crate::world::{FileType, Given, World};

/// How long git may take to list the files of a checkout.
const GIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The paths that git does not ignore, with their directories. So a file that git has not seen counts as ignored.
pub struct GitCheckout(BTreeSet<PathBuf>);

impl GitCheckout {
    /// `None` outside a checkout. `root` has no links.
    pub async fn read(world: &World, root: &Path) -> anyhow::Result<Option<GitCheckout>> {
        if work_tree(world, root).await.is_none() {
            return Ok(None);
        }
        let mut paths = BTreeSet::new();
        let mut repositories = vec![root.to_owned()];
        while let Some(dir) = repositories.pop() {
            let listed = world.timeout(GIT_TIMEOUT, list(world, &dir)).await.context("git does not end")?;
            for path in listed? {
                // A link is not followed into another repository.
                let may_be_nested = world.disk.read_link(&path).await.is_err() && path != dir;
                // git does not look into submodules.
                if may_be_nested && is_repository(world, &path).await {
                    repositories.push(path.clone());
                }
                paths.extend(path.ancestors().take_while(|part| *part != root).map(Path::to_owned));
            }
        }
        Ok(Some(GitCheckout(paths)))
    }

    /// Stands for a checkout that git cannot read.
    pub fn unknown() -> GitCheckout {
        GitCheckout(BTreeSet::new())
    }

    pub fn ignores(&self, path: &Path) -> bool {
        !self.0.contains(path)
    }
}

/// The top of the innermost checkout that contains a directory.
async fn work_tree<'a>(world: &World, dir: &'a Path) -> Option<&'a Path> {
    for top in dir.ancestors() {
        if is_repository(world, top).await {
            return Some(top);
        }
    }
    None
}

/// In a submodule and in a further work tree, `.git` is a file.
async fn is_repository(world: &World, dir: &Path) -> bool {
    match world.disk.file_type(&dir.join(".git")).await {
        Ok(FileType::Dir) => world.disk.file_type(&dir.join(".git/objects")).await.is_ok(),
        found => found.is_ok(),
    }
}

async fn list(world: &World, dir: &Path) -> anyhow::Result<Vec<PathBuf>> {
    // A hook can inherit GIT_DIR. Then git would take `dir` for the top, and read no `.gitignore` above it.
    let top = format!("--work-tree={}", work_tree(world, dir).await.unwrap_or(dir).display());
    // `core.fsmonitor` is turned off, because git would run a program that the checkout names.
    let words = ["git", "-C", &dir.to_string_lossy(), &top, "-c", "core.fsmonitor=false", "ls-files"].map(String::from);
    let flags = ["-z", "-t", "--cached", "--others", "--exclude-standard"].map(String::from);
    let words = Vec::from_iter(words.into_iter().chain(flags));
    let mut git = world.spawn.program(&words, &Given::default()).await.context("cannot run git")?;
    let mut output = Vec::new();
    (&mut git).take(limits::MAX_INPUT as u64).read_to_end(&mut output).await?;
    ensure!(output.len() < limits::MAX_INPUT, "git lists too many files");
    let output = String::from_utf8_lossy(&output);
    // With `-t`, each record is a tag of one letter, a space and a name. Anything else is an error of git, which
    // arrives in the same pipe.
    let path = |record: &str| {
        let name = record.get(1..).and_then(|rest| rest.strip_prefix(' '));
        name.map(|name| dir.join(name)).with_context(|| printable(record.lines().next().unwrap_or_default()))
    };
    let paths = output.split_terminator('\0').map(path).collect::<anyhow::Result<_>>()?;
    ensure!(git.end().await? == Some(0), "git ls-files has failed");
    Ok(paths)
}

//! Detects whether a data directory is a copy.
//!
//! The file `original` next to the log contains its own creation time. No program can set the creation time of a file,
//! so in a copy the two times differ. Each start writes a new file. So this module also notices if older files were put
//! back into the same directory. It cannot notice if the whole disk was reset to an older state. The other servers can.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{is_out_of_space, small};
use crate::codec::{self, stored};
use crate::error::{Error, Result};
use crate::world::{WallTime, World};

const FILE: &str = "original";

/// The creation time of the file itself.
#[derive(Serialize, Deserialize)]
struct FileCreationTime(Option<u64>);

stored!(FileCreationTime, "time at which a file was created", version 1);

/// The path of the file.
pub fn file(log: &Path) -> PathBuf {
    log.join(FILE)
}

/// Whether the log in this directory was copied since the last call of [`mark`]. A log without a mark counts as an
/// original.
///
/// # Errors
/// [`Error::Operator`] if the file cannot be read.
pub async fn is_copy(world: &World, log: &Path) -> Result<bool> {
    let path = file(log);
    let failed = |error| Error::io(format!("cannot read {}", path.display()), &error);
    let Some(bytes) = small::read(world, &path).await.map_err(failed)? else { return Ok(false) };
    let FileCreationTime(said) = codec::decode(&bytes).map_err(|error| {
        Error::Operator(format!("{}: {error}; remove it if this directory was not copied", path.display()))
    })?;
    let created = world.disk.created(&path).await.map_err(failed)?;
    Ok(said != created.map(|WallTime(millis)| millis))
}

/// Marks the log in this directory as an original. On a full disk the old mark stays, because a server must be able to
/// start there.
///
/// # Errors
/// [`Error::Operator`] if the disk fails.
pub async fn mark(world: &World, log: &Path) -> Result<()> {
    let path = file(log);
    let content = |created: Option<WallTime>| codec::encode(&FileCreationTime(created.map(|WallTime(millis)| millis)));
    // A number can always be encoded.
    match small::replace(world, &path, |created| content(created).unwrap_or_default()).await {
        Err(error) if is_out_of_space(&error) => {
            tracing::warn!(%error, path = %path.display(), "cannot write the file that shows whether this directory is a copy");
            Ok(())
        }
        marked => marked.map_err(|error| Error::io(format!("cannot write {}", path.display()), &error)),
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "a copy is made as an operator would")]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;
    use crate::world::real;

    fn copy(from: &Path, to: &Path) {
        assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
    }

    fn copied(log: &Path) -> bool {
        real::block_on(|world| async move { is_copy(&world, log).await }).unwrap().unwrap()
    }

    fn start(log: &Path) {
        real::block_on(|world| async move { mark(&world, log).await }).unwrap().unwrap();
    }

    #[test]
    fn a_copy_is_told_from_the_original_wherever_it_is_put() {
        let dir = tempfile::tempdir().unwrap();
        let (log, other) = (dir.path().join("log"), dir.path().join("other"));
        fs::create_dir(&log).unwrap();
        assert!(!copied(&log), "older versions made no such file");
        start(&log);
        assert!(!copied(&log));
        copy(&log, &other);
        assert!(copied(&other));

        fs::rename(&log, dir.path().join("moved")).unwrap();
        assert!(!copied(&dir.path().join("moved")), "a directory may get another name");
        fs::rename(dir.path().join("moved"), &log).unwrap();

        // The same directory, with the content that its files had before the last start.
        start(&log);
        copy(&other.join("."), &log);
        assert!(copied(&log));
        start(&log);
        assert!(!copied(&log));
    }
}

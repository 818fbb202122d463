//! Small files that are written as a whole or not at all.

use std::io;
use std::path::Path;

use crate::limits::MIB;
use crate::world::{OpenMode, WallTime, World};

/// Largest metadata file in the data directory. The biggest holds the status and output of all checks of an agent.
const SMALL_FILE: usize = 64 * MIB;

/// Reads a file that [`replace`] wrote. `None` if there is none.
///
/// # Errors
/// The errors of the disk.
pub async fn read(world: &World, path: &Path) -> io::Result<Option<Vec<u8>>> {
    match world.disk.open(path, OpenMode::Read).await {
        Ok(file) => {
            let size = usize::try_from(file.size().await?).unwrap_or(usize::MAX);
            file.read_at(0, size.min(SMALL_FILE)).await.map(Some)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Replaces a file: writes a new one next to it, syncs it, and renames it. `content` gets the creation time of the new
/// file if the file system knows it.
///
/// # Errors
/// The errors of the disk. The old file is still there then.
pub async fn replace(
    world: &World,
    path: &Path,
    content: impl FnOnce(Option<WallTime>) -> Vec<u8> + Send,
) -> io::Result<()> {
    replace_with(world, path, Box::new(content), &mut std::iter::empty()).await
}

/// [`replace`] for a file that is too large to be in memory as a whole.
///
/// # Errors
/// As [`replace`].
pub async fn replace_in_pieces(world: &World, path: &Path, pieces: FileChunks<'_>) -> io::Result<()> {
    let first = pieces.next().unwrap_or_default();
    replace_with(world, path, Box::new(|_| first), pieces).await
}

type FileChunks<'a> = &'a mut (dyn Iterator<Item = Vec<u8>> + Send);

/// A trait object, so that all callers share one copy of [`replace_with`].
type FileContent<'a> = Box<dyn FnOnce(Option<WallTime>) -> Vec<u8> + Send + 'a>;

async fn replace_with(world: &World, path: &Path, content: FileContent<'_>, more: FileChunks<'_>) -> io::Result<()> {
    let beside = path.with_added_extension("tmp");
    match world.disk.remove(&beside).await {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let file = world.disk.open(&beside, OpenMode::Create).await?;
    let created = world.disk.created(&beside).await?;
    // Write one piece behind the iterator, so that the last piece is written together with the sync.
    let (mut piece, mut offset) = (content(created), 0);
    for next in more {
        let length = piece.len() as u64;
        file.write_at(offset, std::mem::replace(&mut piece, next)).await?;
        offset += length;
    }
    file.write_and_sync(offset, piece).await?;
    world.disk.rename(&beside, path).await?;
    world.disk.sync_dir(path.parent().unwrap_or(Path::new(""))).await
}

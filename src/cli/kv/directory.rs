//! Reads the files of a directory, for `kv push` and `kv diff`.

use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context as _, bail};
use futures_util::{StreamExt, TryStreamExt, stream};

use super::changes::{Value, Values};
use super::sync::RESERVED;
use crate::cli::context::Context;
use crate::limits;
use crate::world::FileType;

/// These belong to version control, at any depth.
const LEFT_OUT: [&str; 3] = [".git", ".hg", ".svn"];

/// All files below `root`. A file has the flags of its key in `folder`, because it cannot have its own.
///
/// Links are followed only inside `root`. Otherwise a link in a repository could publish any file of this machine.
pub async fn read(cx: &Context, root: &Path, folder: &Values) -> anyhow::Result<Values> {
    let disk = &cx.world.disk;
    let inside = disk.canonicalize(root).await.with_context(|| unreadable(root))?;
    let (mut values, mut dirs) = (Values::new(), vec![String::new()]);
    let (mut entries, mut bytes) = (0, 0);
    while let Some(dir) = dirs.pop() {
        let listed = disk.list(&root.join(&dir)).await.with_context(|| unreadable(&root.join(&dir)))?;
        let names =
            listed.into_iter().filter(|name| !LEFT_OUT.contains(&name.as_str())).map(|name| format!("{dir}{name}"));
        let reads = names.filter(|name| !name.starts_with(RESERVED)).map(|name| entry(cx, root, &inside, name));
        let mut reads = stream::iter(reads).buffered(limits::DIRECTORY_READS);
        while let Some((name, content)) = reads.try_next().await? {
            match content {
                None => dirs.push(format!("{name}/")),
                Some(content) => {
                    bytes += content.len();
                    let flags = folder.get(&name).map_or(0, |value| value.flags);
                    values.insert(name, Value { bytes: content, flags, secret: false });
                }
            }
            entries += 1;
            if entries > limits::DIRECTORY_ENTRIES || bytes > limits::MAX_INPUT {
                let (most, size) = (limits::DIRECTORY_ENTRIES, limits::MAX_INPUT / limits::MIB);
                bail!("{} has more than {most} entries or {size} MiB: name a smaller directory", root.display());
            }
        }
    }
    Ok(values)
}

/// The name again, and the content of a file. A directory has none.
async fn entry(cx: &Context, root: &Path, inside: &Path, name: String) -> anyhow::Result<(String, Option<Vec<u8>>)> {
    let (disk, path) = (&cx.world.disk, root.join(&name));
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
    match disk.file_type(&target).await.with_context(|| unreadable(&path))? {
        FileType::Dir => Ok((name, None)),
        FileType::File => {
            // Still more than any value may have.
            let content = disk.read_all(&path, limits::MAX_INPUT / limits::DIRECTORY_READS).await;
            Ok((name, Some(content.with_context(|| unreadable(&path))?)))
        }
        _ => bail!("{} is neither a file nor a directory: remove it", path.display()),
    }
}

fn unreadable(path: &Path) -> String {
    format!("cannot read {}", path.display())
}

//! Reads configuration files and directories.

use std::io;
use std::path::{Path, PathBuf};

use super::raw::{Format, Layer};
use crate::error::{Error, Result};
use crate::limits;
use crate::world::World;

/// Reads the layers of these paths in their order. The files of a directory are sorted by name, and its subdirectories
/// are not read.
pub async fn read(
    world: &World,
    paths: &[PathBuf],
    format: Option<Format>,
    warnings: &mut Vec<String>,
) -> Result<Vec<Layer>> {
    let mut layers = Vec::new();
    for path in paths {
        match contents(world, path).await {
            Ok(text) => layers.push(file(path, &text, format, warnings)?),
            Err(error) => match names(world, path, &error).await? {
                Some(names) => directory(world, path, names, format, warnings, &mut layers).await?,
                None => return Err(unreadable(path, &error)),
            },
        }
    }
    Ok(layers)
}

fn file(path: &Path, text: &str, format: Option<Format>, warnings: &mut Vec<String>) -> Result<Layer> {
    let source = path.display().to_string();
    let Some(format) = format.or_else(|| Format::of_name(&source)) else {
        let reason = "cannot tell its format: name it .json or .hcl, or give -config-format";
        return Err(Error::Operator(format!("{source}: {reason}")));
    };
    Layer::read(&source, text, format, warnings)
}

async fn directory(
    world: &World,
    path: &Path,
    names: Vec<String>,
    format: Option<Format>,
    warnings: &mut Vec<String>,
    layers: &mut Vec<Layer>,
) -> Result<()> {
    if names.len() > limits::MAX_CONFIG_FILES {
        let (count, max) = (names.len(), limits::MAX_CONFIG_FILES);
        return Err(Error::Operator(format!("{}: holds {count} files, more than {max}", path.display())));
    }
    for name in names {
        let path = path.join(&name);
        if format.or_else(|| Format::of_name(&name)).is_none() {
            warnings.push(format!("{}: skipped, its name ends neither in .json nor in .hcl", path.display()));
            continue;
        }
        match contents(world, &path).await {
            Ok(text) => layers.push(file(&path, &text, format, warnings)?),
            Err(error) if error.kind() == io::ErrorKind::IsADirectory => {
                warnings.push(format!("{}: skipped, directories inside a directory are not read", path.display()));
            }
            Err(error) => return Err(unreadable(&path, &error)),
        }
    }
    Ok(())
}

/// The names in a directory. `None` if the path, which cannot be read as a file because of `error`, is not a directory.
/// A disk in memory has no directories, so a path with files below it counts as one.
async fn names(world: &World, path: &Path, error: &io::Error) -> Result<Option<Vec<String>>> {
    match error.kind() {
        io::ErrorKind::IsADirectory => {
            let names = world.disk.list(path).await;
            names.map(Some).map_err(|error| unreadable(path, &error))
        }
        io::ErrorKind::NotFound => Ok(world.disk.list(path).await.ok().filter(|names| !names.is_empty())),
        _ => Ok(None),
    }
}

fn unreadable(path: &Path, error: &io::Error) -> Error {
    let message = format!("cannot read the configuration {}: {error}", path.display());
    // The file can be on a mount that is late, or another program can still write it.
    let is_its_content = matches!(error.kind(), io::ErrorKind::FileTooLarge | io::ErrorKind::Other);
    if is_its_content { Error::Operator(message) } else { Error::Retry(message) }
}

async fn contents(world: &World, path: &Path) -> io::Result<String> {
    let bytes = world.disk.read_all(path, limits::MAX_CONFIG_FILE as usize).await?;
    quorate_base::text::decode(&bytes).map_err(|reason| io::Error::other(format!("it {reason}")))
}

//! The owners of files.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The id of the user who owns a file, if it exists and this process runs as another user.
pub fn other_owner(path: &Path) -> Option<u32> {
    let owner = std::fs::metadata(path).ok()?.uid();
    (owner != rustix::process::geteuid().as_raw()).then_some(owner)
}

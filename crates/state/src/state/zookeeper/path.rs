//! Paths of nodes, and their keys in the table.
//!
//! A key is the path with a zero byte in place of its last slash. So the children of a node are one prefix.

use super::Key;
use crate::limits::MAX_ZNODE_PATH;

pub const ROOT: &str = "/";
/// It stays empty, because Curator would replace the addresses of its users with those in it.
pub const CONFIG: &str = "/zookeeper/config";
pub const QUOTA: &str = "/zookeeper/quota";
/// The nodes that always exist.
pub const SYSTEM: [&str; 4] = [ROOT, "/zookeeper", CONFIG, QUOTA];

/// Whether a node can have this path. The characters are those that ZooKeeper allows.
pub fn is_valid(path: &str) -> bool {
    is_valid_up_to(path, MAX_ZNODE_PATH)
}

/// The same for paths of at most `longest` bytes.
pub(super) fn is_valid_up_to(path: &str, longest: usize) -> bool {
    let is_allowed = |char| matches!(char, ' '..='~' | '\u{a0}'..='\u{d7ff}' | '\u{f900}'..='\u{ffef}');
    let is_name = |name: &str| !matches!(name, "" | "." | "..") && name.chars().all(is_allowed);
    path == ROOT || (path.len() <= longest && path.strip_prefix('/').is_some_and(|rest| rest.split('/').all(is_name)))
}

/// The path before the last slash. The root is its own parent. `None` unless the path begins with a slash.
pub fn parent(path: &str) -> Option<&str> {
    let (parent, _) = path.rsplit_once('/').filter(|_| path.starts_with('/'))?;
    Some(if parent.is_empty() { ROOT } else { parent })
}

/// The path of a child.
pub fn join(parent: &str, name: &str) -> String {
    format!("{}/{name}", parent.trim_end_matches('/'))
}

pub(super) fn key(path: &str) -> Option<Key> {
    if path == ROOT {
        return Some(Key::from(""));
    }
    let (parent, name) = path.rsplit_once('/')?;
    Some(Key::from(&[parent.as_bytes(), &[0], name.as_bytes()].concat()[..]))
}

/// The opposite of [`key`].
pub(in crate::state) fn of(key: &Key) -> String {
    if key.as_bytes().is_empty() { ROOT.into() } else { key.to_string().replace('\0', "/") }
}

/// The path followed by a byte, as a prefix of keys. The root counts as empty. A zero byte gives the prefix of a node's
/// children, and a slash that of the nodes below them.
pub(super) fn below(path: &str, byte: u8) -> Vec<u8> {
    [if path == ROOT { b"" } else { path.as_bytes() }, &[byte]].concat()
}

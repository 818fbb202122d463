//! What the agent reads of the catalog.

use crate::state::catalog::watch_node;
use crate::state::{Catalog, Subject};
use crate::store::Scope;

/// The catalog, and when it was read.
pub struct Seen {
    pub index: u64,
    /// The index at which a backup was last restored.
    pub epoch: u64,
    /// The catalog. It may lack other nodes.
    pub catalog: Catalog,
}

/// What a wait for a node watches: the node with its services, and its checks.
pub(super) fn node_scopes(node: &str) -> [Scope; 2] {
    [
        Scope::Key(Subject::NodeServices, node.to_ascii_lowercase().as_str().into()),
        Scope::Prefix(Subject::Check, watch_node(node)),
    ]
}

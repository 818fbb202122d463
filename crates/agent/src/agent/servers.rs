//! The servers as anti-entropy uses them: each request has a token, and can be denied.

use async_trait::async_trait;

use crate::coordinate::Coordinate;
use crate::error::Error;
use crate::secret::Secret;
use crate::state::{Catalog, Command};

/// Why a request of the agent has failed.
#[derive(Debug, thiserror::Error)]
pub enum SyncError {
    /// The token is unknown, or lacks a permission.
    #[error("{0}")]
    Denied(String),
    /// The catalog does not take the command, with any token.
    #[error("{0}")]
    Refused(String),
    /// No server could decide.
    #[error(transparent)]
    Failed(#[from] Error),
}

/// The catalog, and when it was read.
pub struct CatalogSnapshot {
    pub index: u64,
    /// The index at which a backup was last restored.
    pub epoch: u64,
    /// The catalog. It may lack other nodes.
    pub catalog: Catalog,
}

/// A node in the catalog, as far as a token may read it.
pub struct NodeView {
    pub seen: CatalogSnapshot,
    /// Whether something was left out for lack of a permission.
    pub filtered: bool,
}

/// What the agent needs of the servers. An empty token is the anonymous one.
#[async_trait]
pub trait CatalogClient: Send + Sync + 'static {
    /// Writes a command to the catalog.
    async fn sync(&self, command: Command, token: &Secret) -> Result<(), SyncError>;

    /// Waits until something on this node has changed after an index, or until
    /// [`FULL_SYNC_INTERVAL`](crate::limits::FULL_SYNC_INTERVAL) has passed. Returns the catalog, which may lack other
    /// nodes.
    async fn watch_node(&self, node: &str, index: u64, token: &Secret) -> Result<NodeView, SyncError>;

    /// Returns the catalog at once, as a server has it.
    async fn read_node(&self, node: &str, token: &Secret) -> Result<NodeView, SyncError>;

    /// [`CatalogClient::read_node`] if `stale`, or else [`CatalogClient::watch_node`], for a caller that has an
    /// unfiltered copy of the node. Only the changes need to be transferred.
    async fn refresh_node(
        &self,
        node: &str,
        copy: &CatalogSnapshot,
        stale: bool,
        token: &Secret,
    ) -> Result<NodeView, SyncError>;

    /// Sends the coordinate of a node.
    async fn update_coordinate(&self, node: &str, at: Coordinate, token: &Secret) -> Result<(), SyncError>;
}

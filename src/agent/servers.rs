//! The servers as anti-entropy uses them: each request has a token, and can be denied.

use std::sync::Arc;

use async_trait::async_trait;

use super::cluster::{Cluster, Seen};
use crate::coordinate::Coordinate;
use crate::error::Error;
use crate::secret::Secret;
use crate::state::{Command, Reply};

/// Why a request of the agent has failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SyncError {
    /// The token is unknown, or lacks a right.
    #[error("{0}")]
    Denied(String),
    /// The catalog does not take the command, with any token.
    #[error("{0}")]
    Refused(String),
    /// No server could decide.
    #[error(transparent)]
    Failed(#[from] Error),
}

/// A node in the catalog, as far as a token may read it.
pub(crate) struct NodeView {
    pub seen: Seen,
    /// Whether something was left out for lack of a right.
    pub filtered: bool,
}

/// The calls of [`Cluster`], with tokens. An empty token is the anonymous one.
#[async_trait]
pub(crate) trait Servers: Send + Sync + 'static {
    /// See [`Cluster::write`].
    async fn sync(&self, command: Command, token: &Secret) -> Result<(), SyncError>;

    /// See [`Cluster::changed`].
    async fn watch_node(&self, node: &str, index: u64, token: &Secret) -> Result<NodeView, SyncError>;

    /// See [`Cluster::known`].
    async fn read_node(&self, node: &str, token: &Secret) -> Result<NodeView, SyncError>;

    /// See [`Cluster::place`].
    async fn update_coordinate(&self, node: &str, at: Coordinate, token: &Secret) -> Result<(), SyncError>;
}

/// A cluster that asks for no tokens.
pub(crate) struct WithoutAcl(pub Arc<dyn Cluster>);

#[async_trait]
impl Servers for WithoutAcl {
    async fn sync(&self, command: Command, _: &Secret) -> Result<(), SyncError> {
        match self.0.write(command).await? {
            Reply::Refused(why) => Err(SyncError::Refused(why)),
            _ => Ok(()),
        }
    }

    async fn watch_node(&self, node: &str, index: u64, _: &Secret) -> Result<NodeView, SyncError> {
        Ok(NodeView { seen: self.0.changed(node, index).await?, filtered: false })
    }

    async fn read_node(&self, node: &str, _: &Secret) -> Result<NodeView, SyncError> {
        Ok(NodeView { seen: Seen { index: 0, epoch: 0, catalog: self.0.known(node).await? }, filtered: false })
    }

    async fn update_coordinate(&self, node: &str, at: Coordinate, _: &Secret) -> Result<(), SyncError> {
        Ok(self.0.place(node, at).await?)
    }
}

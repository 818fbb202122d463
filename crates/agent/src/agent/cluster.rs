//! What the agent needs of the cluster: to read and write the catalog, and to send the node's coordinate.

use async_trait::async_trait;
use futures_util::future::{self, Either};

use crate::coordinate::Coordinate;
use crate::error::Result;
use crate::limits;
use crate::state::catalog::watch_node;
use crate::state::{Catalog, Command, Reply, State, Subject};
use crate::store::{Consistency, Found, ReadOptions, Scope, Store};

/// The catalog, and when it was read.
pub struct Seen {
    pub index: u64,
    /// The index at which a backup was last restored.
    pub epoch: u64,
    /// The catalog. It may lack other nodes.
    pub catalog: Catalog,
}

/// The cluster as the agent sees it.
#[async_trait]
pub trait Cluster: Send + Sync + 'static {
    /// Writes a command to the catalog.
    ///
    /// # Errors
    /// The cluster did not get the command, or the outcome is unknown.
    async fn write(&self, command: Command) -> Result<Reply>;

    /// Waits until something on this node has changed after an index, or until [`limits::LOOK_INTERVAL`] has passed.
    /// Returns the catalog, which may lack other nodes.
    ///
    /// # Errors
    /// There is no leader, or this node cannot reach it.
    async fn changed(&self, node: &str, index: u64) -> Result<Seen>;

    /// Returns the catalog at once, as a server has it.
    ///
    /// # Errors
    /// No server answers.
    async fn known(&self, node: &str) -> Result<Catalog>;

    /// Sends the coordinate of a node.
    ///
    /// # Errors
    /// No leader received it.
    async fn place(&self, node: &str, at: Coordinate) -> Result<()>;
}

/// What a wait for a node watches: the node with its services, and its checks.
pub(super) fn node_scopes(node: &str) -> [Scope; 2] {
    [
        Scope::Key(Subject::NodeServices, node.to_ascii_lowercase().as_str().into()),
        Scope::Prefix(Subject::Check, watch_node(node)),
    ]
}

/// A server has the catalog itself.
#[async_trait]
impl Cluster for Store {
    async fn write(&self, command: Command) -> Result<Reply> {
        Store::write(self, None, command).await.map(|response| response.reply)
    }

    async fn changed(&self, node: &str, index: u64) -> Result<Seen> {
        let options = ReadOptions { index, wait: Some(limits::LOOK_INTERVAL), ..ReadOptions::default() };
        let read = |scope| {
            let found = |state: &State| Found { value: Some(state.catalog().clone()), index: state.revision() };
            self.read(&options, scope, found)
        };
        let [services, checks] = node_scopes(node).map(|scope| Box::pin(read(scope)));
        let answer = match future::select(services, checks).await {
            Either::Left((answer, _)) | Either::Right((answer, _)) => answer?,
        };
        Ok(Seen { index: answer.index, epoch: answer.epoch, catalog: answer.value.unwrap_or_default() })
    }

    async fn known(&self, _: &str) -> Result<Catalog> {
        let options = ReadOptions { consistency: Consistency::Stale, ..ReadOptions::default() };
        let answer = self.glance(&options, |state: &State| state.catalog().clone()).await?;
        Ok(answer.value.unwrap_or_default())
    }

    async fn place(&self, node: &str, at: Coordinate) -> Result<()> {
        Store::place(self, node.into(), at).await
    }
}

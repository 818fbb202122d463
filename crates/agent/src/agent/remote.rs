//! Reads and writes the catalog from a client agent, by calls to any server.

use std::time::Duration;

use async_trait::async_trait;

use super::calls::{
    ReadNode, ReadNodeDelta, ReadNodeDeltaRequest, ReadNodeRequest, ReadNodeResponse, Response, Sender, SyncCatalog,
    SyncCatalogRequest, UpdateCoordinate, UpdateCoordinateRequest,
};
use super::servers::{CatalogClient, CatalogSnapshot, NodeView, SyncError};
use crate::coordinate::Coordinate;
use crate::error::Result;
use crate::forward::{Forwarder, RetryPolicy};
use crate::limits;
use crate::secret::Secret;
use crate::state::Command;

/// Timeout of a client agent's call to one server to sync or read its node, excluding any wait for a change. Longer
/// than the server's own timeouts for tokens, a read index and a forwarded write.
const SYNC_TIMEOUT: Duration = Duration::from_secs(60);

/// The catalog of the servers.
pub struct RemoteCatalog {
    /// For changes of services and checks.
    forwarder: Forwarder,
    background: Forwarder,
}

impl RemoteCatalog {
    pub fn new(forwarder: Forwarder) -> RemoteCatalog {
        RemoteCatalog { background: forwarder.in_background(), forwarder }
    }

    fn sender(&self, token: &Secret) -> Sender {
        Sender { agent: self.forwarder.name().into(), token: token.clone() }
    }

    /// Reads a node page by page. With an index, it is linearizable, and first waits for a change after that index.
    async fn read(&self, node: &str, index: Option<u64>, token: &Secret) -> Result<NodeView, SyncError> {
        let (sender, stale) = (self.sender(token), index.is_none());
        let mut request = ReadNodeRequest { sender, node: node.into(), stale, index: index.unwrap_or(0), after: None };
        let mut pages: Option<ReadNodeResponse> = None;
        for _ in 0..limits::MAX_NODE_RESPONSE / limits::NODE_PAGE {
            let wait = if request.index == 0 { Default::default() } else { limits::FULL_SYNC_INTERVAL };
            let timeout = wait + SYNC_TIMEOUT;
            let response = self.background.invoke::<ReadNode>(&request, timeout, RetryPolicy::UntilLeaderWait).await;
            let page = Response::result(response)?;
            let all = match pages.take() {
                Some(earlier) => earlier.followed_by(page),
                None => page,
            };
            let Some(next) = &all.next else { return Ok(all.into_view()) };
            // Only the first page waits for a change, so the next ones have index 0.
            (request.index, request.after) = (0, Some(next.clone()));
            pages = Some(all);
        }
        Err(SyncError::Refused(format!(
            "node {node} has more than {} MiB in the catalog: register fewer checks, or lower their OutputMaxSize",
            limits::MAX_NODE_RESPONSE / limits::MIB
        )))
    }
}

#[async_trait]
impl CatalogClient for RemoteCatalog {
    async fn sync(&self, command: Command, token: &Secret) -> Result<(), SyncError> {
        let request = |id| SyncCatalogRequest { sender: self.sender(token), id, command };
        let is_done = |response: &Response<()>| *response == Response::Done(());
        Response::result(self.forwarder.invoke_write::<SyncCatalog>(request, is_done, SYNC_TIMEOUT).await)
    }

    async fn watch_node(&self, node: &str, index: u64, token: &Secret) -> Result<NodeView, SyncError> {
        self.read(node, Some(index), token).await
    }

    async fn read_node(&self, node: &str, token: &Secret) -> Result<NodeView, SyncError> {
        self.read(node, None, token).await
    }

    async fn refresh_node(
        &self,
        node: &str,
        copy: &CatalogSnapshot,
        stale: bool,
        token: &Secret,
    ) -> Result<NodeView, SyncError> {
        let request = ReadNodeDeltaRequest::new(self.sender(token), node, copy, stale);
        let timeout = if stale { SYNC_TIMEOUT } else { limits::FULL_SYNC_INTERVAL + SYNC_TIMEOUT };
        let response = self.background.invoke::<ReadNodeDelta>(&request, timeout, RetryPolicy::UntilLeaderWait).await;
        match Response::result(response)?.apply(node, copy) {
            Some(view) => Ok(view),
            // There is no delta for this copy, so read the whole node. `Some(0)` is linearizable, and does not wait.
            None => self.read(node, (!stale).then_some(0), token).await,
        }
    }

    async fn update_coordinate(&self, node: &str, at: Coordinate, token: &Secret) -> Result<(), SyncError> {
        let request = UpdateCoordinateRequest { sender: self.sender(token), node: node.into(), coordinate: at };
        let response =
            self.background.invoke::<UpdateCoordinate>(&request, SYNC_TIMEOUT, RetryPolicy::UntilLeaderWait).await;
        Response::result(response)
    }
}

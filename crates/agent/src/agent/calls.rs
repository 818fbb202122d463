//! The calls with which a client agent syncs with a server. `remote.rs` sends them, and `sync_service.rs` handles
//! them.

use serde::{Deserialize, Serialize};

use super::servers::{CatalogSnapshot, NodeView, SyncError};
use crate::codec::{Grown, Stored};
use crate::coordinate::Coordinate;
use crate::error::{Error, Result};
use crate::rpc::call::TypedCall;
use crate::rpc::table::CallType;
use crate::secret::Secret;
use crate::state::catalog::{CheckRow, NodeDelta, NodeRow, ServiceRow};
use crate::state::{Catalog, Command, GROWN, RequestId};

macro_rules! calls {
    ($($name:ident: $request:ty => $response:ty;)+) => {
        $(pub(super) struct $name;

        impl TypedCall for $name {
            const TYPE: CallType = CallType::$name;
            type Request = $request;
            type Response = $response;
        })+
    };
}

calls! {
    SyncCatalog: SyncCatalogRequest => Response<()>;
    ReadNode: ReadNodeRequest => Response<ReadNodeResponse>;
    ReadNodeDelta: ReadNodeDeltaRequest => Response<ReadNodeDeltaResponse>;
    UpdateCoordinate: UpdateCoordinateRequest => Response<()>;
}

/// The messages contain structs of the state, so they need a new version whenever one of those grows.
macro_rules! stored {
    ($($type:ty: $name:literal;)+) => {
        $(impl Stored for $type {
            const NAME: &'static str = $name;
            const VERSION: u8 = 8;
            const GROWN: &'static [Grown] = GROWN;
        })+
    };
}

stored! {
    SyncCatalogRequest: "request to sync the catalog";
    ReadNodeRequest: "request to read a node";
    UpdateCoordinateRequest: "request to update a coordinate";
    ReadNodeDeltaRequest: "request for the changes of a node";
    Response<ReadNodeDeltaResponse>: "changes of a node";
    Response<()>: "response to a sync";
    Response<ReadNodeResponse>: "page of a node";
}

/// The agent that sends a request.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Sender {
    /// The name of its node.
    pub agent: String,
    /// Empty for the anonymous token.
    pub token: Secret,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct SyncCatalogRequest {
    pub sender: Sender,
    pub id: Option<RequestId>,
    /// A registration or a deregistration.
    pub command: Command,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct UpdateCoordinateRequest {
    pub sender: Sender,
    pub node: String,
    pub coordinate: Coordinate,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct ReadNodeRequest {
    pub sender: Sender,
    pub node: String,
    /// Whether the server responds from its own state, however old that is.
    pub stale: bool,
    /// Waits until something on the node has changed after this index. 0 does not wait.
    pub index: u64,
    /// The end of the previous page.
    pub after: Option<Cursor>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ReadNodeDeltaRequest {
    pub sender: Sender,
    pub node: String,
    /// A stale read is served at once. Any other first waits for a change.
    pub stale: bool,
    /// The index and the epoch of the agent's copy.
    pub since: u64,
    pub epoch: u64,
}

impl ReadNodeDeltaRequest {
    pub fn new(sender: Sender, node: &str, copy: &CatalogSnapshot, stale: bool) -> Self {
        ReadNodeDeltaRequest { sender, node: node.into(), stale, since: copy.index, epoch: copy.epoch }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ReadNodeDeltaResponse {
    pub index: u64,
    pub delta: Option<NodeDelta>,
}

impl ReadNodeDeltaResponse {
    /// `None` if the agent must read the whole node.
    pub fn apply(self, node: &str, copy: &CatalogSnapshot) -> Option<NodeView> {
        let catalog = copy.catalog.clone().with_node_delta(node, self.delta?)?;
        Some(NodeView { seen: CatalogSnapshot { index: self.index, epoch: copy.epoch, catalog }, filtered: false })
    }
}

/// The position of a row on its node: the services come first, and then the checks, each by its id in lower case.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Cursor {
    Service(String),
    Check(String),
}

/// Rows of a node, as far as the token may read them. A node can have more of them than fit into a message.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct ReadNodeResponse {
    pub index: u64,
    /// See [`CatalogSnapshot::epoch`].
    pub epoch: u64,
    /// See [`NodeView::filtered`].
    pub filtered: bool,
    /// Only on the first page.
    pub node: Option<NodeRow>,
    pub services: Vec<ServiceRow>,
    pub checks: Vec<CheckRow>,
    /// The last row of this page, if there are more.
    pub next: Option<Cursor>,
}

impl ReadNodeResponse {
    /// Adds the next page. The lowest index counts, so the next wait notices what changed between them.
    pub fn followed_by(mut self, page: ReadNodeResponse) -> ReadNodeResponse {
        self.services.extend(page.services);
        self.checks.extend(page.checks);
        ReadNodeResponse {
            index: self.index.min(page.index),
            filtered: self.filtered || page.filtered,
            next: page.next,
            ..self
        }
    }

    pub fn into_view(self) -> NodeView {
        let ReadNodeResponse { index, epoch, filtered, node, services, checks, .. } = self;
        let catalog = node.map_or_else(Catalog::default, |node| Catalog::of_node(node, services, checks));
        NodeView { seen: CatalogSnapshot { index, epoch, catalog }, filtered }
    }
}

/// What a server has decided. If it could not decide, the call fails.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) enum Response<T> {
    Done(T),
    /// See [`SyncError::Denied`].
    Denied(String),
    /// See [`SyncError::Refused`].
    Refused(String),
}

impl<T> Response<T> {
    pub fn new(result: Result<T, SyncError>) -> Result<Self> {
        match result {
            Ok(value) => Ok(Response::Done(value)),
            Err(SyncError::Denied(reason)) => Ok(Response::Denied(reason)),
            Err(SyncError::Refused(reason)) => Ok(Response::Refused(reason)),
            Err(SyncError::Failed(error)) => Err(error),
        }
    }

    /// The result of a call for the agent.
    pub fn result(response: Result<Self>) -> Result<T, SyncError> {
        match response {
            Ok(Response::Done(value)) => Ok(value),
            Ok(Response::Denied(reason)) => Err(SyncError::Denied(reason)),
            Ok(Response::Refused(reason)) | Err(Error::Request(reason) | Error::TooLarge(reason)) => {
                Err(SyncError::Refused(reason))
            }
            Err(error) => Err(error.into()),
        }
    }
}

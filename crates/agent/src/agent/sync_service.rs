//! The server's side of anti-entropy: validates, authorizes and audits what agents sync and read.
//!
//! Client agents reach it by [calls](super::calls), and the agent of this server directly. Any peer can send such a
//! call, so nothing in it is trusted that the HTTP API would not trust. The audit log names each request by the route
//! and the status that it would have there.

#[cfg(test)]
mod tests;

use std::pin::pin;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::future::select;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_base::probe;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::calls::{
    Cursor, ReadNode, ReadNodeDelta, ReadNodeDeltaRequest, ReadNodeDeltaResponse, ReadNodeRequest, ReadNodeResponse,
    Response, Sender, SyncCatalog, SyncCatalogRequest, UpdateCoordinate, UpdateCoordinateRequest,
};
use super::remote::RemoteCatalog;
use super::servers::{CatalogClient, CatalogSnapshot, NodeView, SyncError};
use crate::acl::{AccessLevel, AclResource, Authorizer};
use crate::codec::{self, Stored};
use crate::config::Config;
use crate::context::ProtocolContext;
use crate::convert::to_state;
use crate::coordinate::Coordinate;
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::MIB;
use crate::raft::LagReason;
use crate::rpc::call::TypedCall;
use crate::secret::Secret;
use crate::state::catalog::{NodeDelta, watch_node};
use crate::state::{Catalog, Command, CommandReply, State, WatchSubject};
use crate::store::{
    AccessError, AuthorizedStore, Caller, ConfirmWithLeader, ReadConsistency, ReadOptions, ReadResult, WatchScope,
    WriteError,
};

/// Bytes of catalog pages that a server buffers for agents. Beyond that, agents are told to retry.
const UNSENT_NODE_PAGES: usize = 64 * MIB;

/// Responds to the agents on one server.
pub struct SyncService {
    store: AuthorizedStore,
    context: Arc<ProtocolContext>,
    /// `limits.txn_max_req_len`.
    max_request: usize,
    /// The opposite of `disable_coordinates`.
    coordinates: bool,
    /// The bytes of pages that agents have not taken yet.
    unsent: Arc<Semaphore>,
}

/// Why a request has failed, with its status in the audit log.
#[derive(Debug)]
struct SyncFailure(u16, SyncError);

impl SyncFailure {
    fn refused(status: u16, reason: impl Into<String>) -> SyncFailure {
        SyncFailure(status, SyncError::Refused(reason.into()))
    }
}

impl From<AccessError> for SyncFailure {
    fn from(error: AccessError) -> SyncFailure {
        match error {
            AccessError::Denied(_) | AccessError::UnknownToken(_) => {
                SyncFailure(403, SyncError::Denied(error.to_string()))
            }
            AccessError::Failed(error) => error.into(),
        }
    }
}

impl From<Error> for SyncFailure {
    fn from(error: Error) -> SyncFailure {
        match error {
            Error::Request(reason) => SyncFailure::refused(400, reason),
            Error::TooLarge(reason) => SyncFailure::refused(413, reason),
            Error::Bug(_) => SyncFailure::refused(500, error.to_string()),
            // A full disk says nothing against this change. A refusal would end the wait of its caller (S1).
            Error::Operator(_) | Error::Retry(_) => SyncFailure(500, error.into()),
            Error::Busy(_) => SyncFailure(503, error.into()),
            Error::Unknown(_) => SyncFailure(504, error.into()),
        }
    }
}

/// An encoded page, which counts until it has been sent.
struct UnsentPage {
    body: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for UnsentPage {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl SyncService {
    pub fn new(context: Arc<ProtocolContext>, store: AuthorizedStore, config: &Config) -> SyncService {
        let (max_request, coordinates) = (config.limits.txn_max_req_len, config.coordinates);
        let unsent = Arc::new(Semaphore::new(UNSENT_NODE_PAGES));
        SyncService { store, context, max_request, coordinates, unsent }
    }

    /// Handles `SyncCatalog`.
    pub async fn handle_sync_catalog(&self, body: &[u8]) -> Result<Bytes> {
        let request = self.decode::<SyncCatalog>(body)?;
        SyncCatalog::encode_response(&Response::new(self.write(request).await)?)
    }

    /// Handles `ReadNode`.
    pub async fn handle_read_node(&self, body: &[u8]) -> Result<Bytes> {
        let page = self.read(self.decode::<ReadNode>(body)?, Some(limits::NODE_PAGE)).await;
        self.charged(ReadNode::encode_response(&Response::new(page)?)?)
    }

    /// Handles `ReadNodeDelta`.
    pub async fn handle_read_node_delta(&self, body: &[u8]) -> Result<Bytes> {
        let response = self.read_delta(self.decode::<ReadNodeDelta>(body)?).await;
        self.charged(ReadNodeDelta::encode_response(&Response::new(response)?)?)
    }

    /// Counts an encoded page against `UNSENT_NODE_PAGES` until it is sent. A request is small, so a peer that never
    /// reads could otherwise have thousands of pages made.
    fn charged(&self, body: Bytes) -> Result<Bytes> {
        let permit = self.unsent.clone().try_acquire_many_owned(body.len() as u32);
        let _permit = permit.map_err(|_| Error::Retry("this server is sending too many nodes; ask again".into()))?;
        Ok(Bytes::from_owner(UnsentPage { body, _permit }))
    }

    /// Handles `UpdateCoordinate`.
    pub async fn handle_update_coordinate(&self, body: &[u8]) -> Result<Bytes> {
        let request = self.decode::<UpdateCoordinate>(body)?;
        UpdateCoordinate::encode_response(&Response::new(self.record_coordinate(request).await)?)
    }

    /// Looks at the size first, because a decoded request takes several times the memory. The exact limit comes later,
    /// when the audit log can name the agent.
    fn decode<C: TypedCall>(&self, body: &[u8]) -> Result<C::Request> {
        if body.len() > self.max_request.saturating_add(limits::MAX_HEAD) {
            return Err(self.too_large(body.len()));
        }
        C::decode_request(body)
    }

    fn too_large(&self, size: usize) -> Error {
        let limit = self.max_request;
        Error::TooLarge(format!("Request of {size} bytes is too large, the limit is {limit} (limits.txn_max_req_len)"))
    }

    /// Validates, writes and audits an agent's registration or deregistration.
    async fn write(&self, request: SyncCatalogRequest) -> Result<(), SyncError> {
        let path = match request.command {
            Command::Deregister { .. } => "/v1/catalog/deregister",
            _ => "/v1/catalog/register",
        };
        let (size, caller) = (encoded_size(&request), self.admit(request.sender).await?);
        let writing = async {
            if size > self.max_request {
                return Err(self.too_large(size).into());
            }
            if request.id.is_some_and(|id| id.sequence == 0 || id.acknowledged_below > id.sequence) {
                return Err(SyncFailure::refused(400, "Invalid request id"));
            }
            // Consul responds with 500 to an invalid registration.
            let command =
                validated(request.command, caller.datacenter()).map_err(|reason| SyncFailure::refused(500, reason))?;
            match self.store.writer(&caller).with_request(request.id.map(Into::into)).sync(command).await {
                Err(WriteError::Refused(refusal)) => Err(SyncFailure::refused(500, refusal.to_string())),
                Err(error) => Err(error.untyped().into()),
                Ok(CommandReply::Forgotten) => {
                    Err(Error::Unknown("the request id is too old to be remembered".into()).into())
                }
                Ok(_) => Ok(()),
            }
        };
        self.audited(&caller, "PUT", path, pin!(writing)).await
    }

    async fn record_coordinate(&self, request: UpdateCoordinateRequest) -> Result<(), SyncError> {
        let UpdateCoordinateRequest { sender, node, coordinate } = request;
        let caller = self.admit(sender).await?;
        let updating = async {
            if !self.coordinates {
                return Err(SyncFailure::refused(
                    401,
                    "Coordinates are turned off on this server (disable_coordinates)",
                ));
            }
            if node.is_empty() {
                return Err(SyncFailure::refused(400, "Node is missing"));
            }
            coordinate.check().map_err(|reason| SyncFailure::refused(500, format!("Invalid coordinate: {reason}")))?;
            Ok(self.store.update_coordinate(&caller, node, coordinate).await?)
        };
        self.audited(&caller, "PUT", "/v1/coordinate/update", pin!(updating)).await
    }

    /// Reads a page of about this many bytes, or the whole node.
    async fn read(&self, request: ReadNodeRequest, size: Option<usize>) -> Result<ReadNodeResponse, SyncError> {
        let ReadNodeRequest { sender, node, stale, index, after } = request;
        let (seen, authorizer, caller) = self.read_catalog(sender, &node, stale, index).await?;
        let rows = page(&seen.catalog, &authorizer, &node, after.as_ref(), size);
        Ok(ReadNodeResponse { index: seen.index, epoch: seen.epoch, filtered: caller.filtered().get(), ..rows })
    }

    async fn read_delta(&self, request: ReadNodeDeltaRequest) -> Result<ReadNodeDeltaResponse, SyncError> {
        let ReadNodeDeltaRequest { sender, node, stale, since, epoch } = request;
        let (seen, authorizer, _) = self.read_catalog(sender, &node, stale, if stale { 0 } else { since }).await?;
        // A delta needs the same history: no restore since the agent's copy, and a server that is not behind the copy.
        let continues = seen.epoch == epoch && since <= seen.index;
        let delta = continues.then(|| delta(&seen.catalog, &authorizer, &node, since)).flatten();
        probe!(delta.is_none(), "a server has no delta for the copy of a node");
        Ok(ReadNodeDeltaResponse { index: seen.index, delta })
    }

    /// The catalog and what the sender may read of it, once the node has changed after `index`.
    async fn read_catalog(
        &self,
        sender: Sender,
        node: &str,
        stale: bool,
        index: u64,
    ) -> Result<(CatalogSnapshot, Authorizer, Caller), SyncError> {
        if node.len() > limits::MAX_NAME {
            return Err(SyncError::Refused(format!("the name of a node has at most {} bytes", limits::MAX_NAME)));
        }
        let (consistency, confirm, query) = match stale {
            true => (ReadConsistency::Stale, ConfirmWithLeader::IfPossible, "?stale"),
            false => (ReadConsistency::Default, ConfirmWithLeader::Always, ""),
        };
        let caller = self.admit(sender).await?.confirming(confirm);
        let reading = async {
            self.store.wait_for_token(&caller).await?;
            self.store.warn_if_read_is_exempt(&caller, node);
            let options = ReadOptions { consistency, index, wait: Some(limits::FULL_SYNC_INTERVAL), max_stale: None };
            let evaluate = |state: &State, authorizer: &Authorizer| {
                let value = Some((state.catalog().clone(), authorizer.clone()));
                Ok::<_, AccessError>(ReadResult { value, index: state.revision() })
            };
            // A read waits on one scope, so there is one for the node's services and one for its checks. Each returns
            // the whole catalog, so the first to end is enough.
            let [services, checks] =
                node_scopes(node).map(|scope| Box::pin(self.store.read(&caller, &options, scope, evaluate)));
            let response = if index == 0 { services.await? } else { select(services, checks).await.factor_first().0? };
            let (catalog, authorizer) = response.value.ok_or_else(|| Error::Bug("a catalog is always there".into()))?;
            Ok((CatalogSnapshot { index: response.index, epoch: response.epoch, catalog }, authorizer))
        };
        let path = format!("/v1/catalog/node-services/{}{query}", utf8_percent_encode(node, NON_ALPHANUMERIC));
        let (seen, authorizer) = self.audited(&caller, "GET", &path, pin!(reading)).await?;
        Ok((seen, authorizer, caller))
    }

    /// Turns the sender into a `Caller`, if this server has data to serve. The agent's name gets into logs, so it must
    /// be one that a header could carry.
    async fn admit(&self, Sender { agent, token }: Sender) -> Result<Caller, SyncError> {
        if agent.len() > limits::MAX_NAME || agent.chars().any(char::is_control) {
            return Err(SyncError::Refused("the name of the agent is too long, or has a control character".into()));
        }
        self.store.unchecked().require_data().await?;
        Ok(Caller::syncing_agent(token, agent.into(), self.store.unchecked().identity().datacenter.as_str().into()))
    }

    async fn audited<T>(
        &self,
        caller: &Caller,
        method: &str,
        path: &str,
        request: impl Future<Output = Result<T, SyncFailure>>,
    ) -> Result<T, SyncError> {
        let audited = self.context.audit(caller, method, || path.into());
        let result = request.await;
        if let Some(audited) = audited {
            audited.end(result.as_ref().map_or_else(|failure| failure.0, |_| 200));
        }
        result.map_err(|failure| failure.1)
    }

    fn agent_sender(&self, token: &Secret) -> Sender {
        Sender { agent: self.store.unchecked().identity().name.clone(), token: token.clone() }
    }

    /// The other servers, while the data of this one is stale.
    fn remote(&self) -> Option<RemoteCatalog> {
        Some(RemoteCatalog::new(self.context.diversion()?.clone()))
    }

    async fn read_whole(&self, node: &str, token: &Secret) -> Result<NodeView, SyncError> {
        let request =
            ReadNodeRequest { sender: self.agent_sender(token), node: node.into(), stale: true, index: 0, after: None };
        Ok(self.read(request, None).await?.into_view())
    }

    /// Waits for a change of a node on this server. If the token may read all rows, the view shares them with the state
    /// and copies none, because one node can have most of a server's data.
    async fn watch_locally(&self, node: &str, index: u64, token: &Secret) -> Result<NodeView, SyncError> {
        let (seen, authorizer, caller) = self.read_catalog(self.agent_sender(token), node, false, index).await?;
        if reads_all(&seen.catalog, &authorizer, node) {
            return Ok(NodeView {
                seen: CatalogSnapshot { catalog: seen.catalog.rows_on(node), ..seen },
                filtered: false,
            });
        }
        let rows = page(&seen.catalog, &authorizer, node, None, None);
        Ok(ReadNodeResponse { index: seen.index, epoch: seen.epoch, filtered: caller.filtered().get(), ..rows }
            .into_view())
    }

    /// Runs a blocking read here, or at the other servers while this one lags. When the lag begins or ends, the read
    /// starts again on the other side.
    async fn local_or_remote<T, H: Future<Output = T>, R: Future<Output = T>>(
        &self,
        local: impl Fn() -> H,
        remote: impl Fn(RemoteCatalog) -> R,
    ) -> T {
        let raft = self.store.unchecked().raft();
        loop {
            match self.remote() {
                Some(servers) => tokio::select! {
                    biased;
                    view = remote(servers) => return view,
                    () = raft.wait_for_lag(|lag| !lag.is_some_and(LagReason::is_stale)) => {}
                },
                None => tokio::select! {
                    biased;
                    view = local() => return view,
                    () = self.context.diverted() => {}
                },
            }
        }
    }
}

/// What a wait for a node watches: the node with its services, and its checks.
fn node_scopes(node: &str) -> [WatchScope; 2] {
    [
        WatchScope::Key(WatchSubject::NodeServices, node.to_ascii_lowercase().as_str().into()),
        WatchScope::Prefix(WatchSubject::Check, watch_node(node)),
    ]
}

/// The agent of this server. While the server lags, it syncs as a client agent of the others (R9).
#[async_trait]
impl CatalogClient for SyncService {
    /// Unlike a read, a write does not move to another server when a lag begins. The copy there would have another
    /// request id, so the first one could still be applied, and overwrite a later change.
    async fn sync(&self, command: Command, token: &Secret) -> Result<(), SyncError> {
        probe!(self.context.diversion().is_some(), "a lagging server syncs through another one");
        match self.remote() {
            Some(remote) => remote.sync(command, token).await,
            None => self.write(SyncCatalogRequest { sender: self.agent_sender(token), id: None, command }).await,
        }
    }

    async fn watch_node(&self, node: &str, index: u64, token: &Secret) -> Result<NodeView, SyncError> {
        let remote = |servers: RemoteCatalog| async move { servers.watch_node(node, index, token).await };
        self.local_or_remote(|| self.watch_locally(node, index, token), remote).await
    }

    async fn refresh_node(
        &self,
        node: &str,
        copy: &CatalogSnapshot,
        stale: bool,
        token: &Secret,
    ) -> Result<NodeView, SyncError> {
        // A watch needs no delta, because `watch_locally` shares the rows with the state.
        if !stale {
            return self.watch_node(node, copy.index, token).await;
        }
        let local = || async move {
            let response =
                self.read_delta(ReadNodeDeltaRequest::new(self.agent_sender(token), node, copy, stale)).await?;
            match response.apply(node, copy) {
                Some(view) => Ok(view),
                None => self.read_whole(node, token).await,
            }
        };
        let remote = |servers: RemoteCatalog| async move { servers.refresh_node(node, copy, stale, token).await };
        self.local_or_remote(local, remote).await
    }

    async fn read_node(&self, node: &str, token: &Secret) -> Result<NodeView, SyncError> {
        match self.remote() {
            Some(remote) => remote.read_node(node, token).await,
            None => self.read_whole(node, token).await,
        }
    }

    async fn update_coordinate(&self, node: &str, coordinate: Coordinate, token: &Secret) -> Result<(), SyncError> {
        match self.remote() {
            Some(remote) => remote.update_coordinate(node, coordinate, token).await,
            None => {
                self.record_coordinate(UpdateCoordinateRequest {
                    sender: self.agent_sender(token),
                    node: node.into(),
                    coordinate,
                })
                .await
            }
        }
    }
}

/// A command as the HTTP API would have made it, or why that would have refused it.
fn validated(command: Command, datacenter: &str) -> Result<Command, String> {
    match command {
        Command::Register(registration) => {
            Ok(Command::Register(to_state::validated(*registration, datacenter)?.into()))
        }
        Command::Deregister { node, .. } if node.is_empty() => Err("Must provide node".into()),
        // If both are given, only the service is deregistered, as in Consul.
        Command::Deregister { node, service: service @ Some(_), .. } => {
            Ok(Command::Deregister { node, service, check: None })
        }
        Command::Deregister { .. } => Ok(command),
        _ => Err("an agent changes nothing but the catalog".into()),
    }
}

fn encoded_size(value: &impl Stored) -> usize {
    match codec::encode(value) {
        Ok(bytes) => bytes.len(),
        Err(codec::CodecError::TooLarge(_, size)) => size,
        Err(_) => usize::MAX,
    }
}

/// A delta counts all rows of the node and names the removed ones, so it needs the permission to read every service.
fn delta(catalog: &Catalog, authorizer: &Authorizer, node: &str, since: u64) -> Option<NodeDelta> {
    reads_all(catalog, authorizer, node).then(|| catalog.node_delta(node, since, limits::NODE_PAGE))?
}

fn reads_all(catalog: &Catalog, authorizer: &Authorizer, node: &str) -> bool {
    catalog.node(node).is_some_and(|row| authorizer.node(&row.node.name))
        && authorizer.permissions().allows_all(AclResource::Service, "", AccessLevel::Read)
}

/// The rows of a node after a cursor that the token may read. With a size, the page ends with the row that fills it.
fn page(
    catalog: &Catalog,
    authorizer: &Authorizer,
    node: &str,
    after: Option<&Cursor>,
    size: Option<usize>,
) -> ReadNodeResponse {
    let mut page = ReadNodeResponse::default();
    let Some(node_row) = catalog.node(node).filter(|row| authorizer.node(&row.node.name)) else { return page };
    // Only the first page has the node.
    if after.is_none() {
        page.node = Some((**node_row).clone());
    }
    // The services come first, and then the checks. Every cursor is greater than `None`.
    let mut budget = PageBudget { max_bytes: size, used_bytes: 0, last_row: None };
    for row in catalog.services_on(node) {
        let cursor = Cursor::Service(row.service.id.to_ascii_lowercase());
        if Some(&cursor) <= after || !authorizer.service(&row.service.name) {
            continue;
        }
        if let Some(end) = budget.charge_row(cursor, &**row) {
            page.next = Some(end);
            return page;
        }
        page.services.push((**row).clone());
    }
    for row in catalog.checks_on(node) {
        let cursor = Cursor::Check(row.check.id.to_ascii_lowercase());
        if Some(&cursor) <= after || !authorizer.check(row) {
            continue;
        }
        if let Some(end) = budget.charge_row(cursor, &**row) {
            page.next = Some(end);
            return page;
        }
        page.checks.push((**row).clone());
    }
    page
}

/// Counts the bytes of a page, to find where it ends.
struct PageBudget {
    /// `None` if the page has no limit.
    max_bytes: Option<usize>,
    used_bytes: usize,
    last_row: Option<Cursor>,
}

impl PageBudget {
    /// Counts a row. If the page was full before it, returns the cursor of the previous row, with which the page ends.
    fn charge_row(&mut self, cursor: Cursor, row: &impl Stored) -> Option<Cursor> {
        let max_bytes = self.max_bytes?;
        let was_full = self.used_bytes >= max_bytes;
        self.used_bytes = self.used_bytes.saturating_add(encoded_size(row));
        let previous_row = self.last_row.replace(cursor);
        if was_full { previous_row } else { None }
    }
}

//! Charges a request to its client, and reads its body only if the client has the capacity and could have the
//! permission.
//!
//! Start with [`HttpCall::read_body`].

use std::net::IpAddr;

use axum::body::Body;
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, Method, StatusCode};
use hyper::body::Body as _;

use super::extract::QueryParams;
use super::middleware::gate;
use super::routes::{HttpRoute, RequestBodyKind};
use super::server::body::{self, BodyLimit};
use super::server::reply::HttpError;
use super::{HttpCall, HttpContext, RoutedRequest};
use crate::acl::{AccessLevel, AclResource, Authorizer, Permission, PermissionDenied};
use crate::api::decode;
use crate::budget::{self, BudgetAccount, BudgetConnection, BudgetPermit};
use crate::context::DataBackend;
use crate::filter::{self, Filter, Filterable};
use crate::limits;

/// Where a request has come in.
#[derive(Clone)]
pub(super) struct RequestOrigin {
    /// The address of the client, unless another agent sent the request here.
    pub peer: Option<IpAddr>,
    pub connection: BudgetConnection,
    /// Whether the body is in memory, and somebody holds its permits.
    pub is_charged: bool,
}

/// The permits for the bytes of a body, and for what is made of them.
pub(super) type BodyPermits = [BudgetPermit; 2];

impl HttpContext {
    /// Reads a body that may be forwarded, and charges it to its client. The node that serves the request checks the
    /// permissions.
    pub(super) async fn read_in_transit(
        &self,
        incoming: &RoutedRequest,
        body: Body,
        limit: &BodyLimit,
    ) -> Result<(Bytes, BodyPermits), HttpError> {
        let RoutedRequest { route, head, query, source } = incoming;
        if source.is_charged || body.is_end_stream() {
            return Ok((body::read(&self.world, &head.headers, body, limit).await?, BodyPermits::default()));
        }
        let caller = gate::caller_of(self, query, &head.headers, source.peer);
        let body = body::measured(&self.world, body, limit).await?;
        // Resolve the token, so that a large body is not charged to the share of the anonymous clients.
        if is_large(&body, limit) {
            self.identify(&caller).await;
        }
        let account = source.connection.clone().account(self.client(&caller));
        self.read_charged(&account, (route, &head.headers), body, limit).await
    }

    /// Reads a body with two permits: one for its bytes, which is taken before they are read, and one for decoding it.
    async fn read_charged(
        &self,
        account: &BudgetAccount,
        (route, headers): (&HttpRoute, &HeaderMap),
        body: Body,
        limit: &BodyLimit,
    ) -> Result<(Bytes, BodyPermits), HttpError> {
        let raw = match account.acquire_queued(budget::BudgetResource::Requests, expected(&body, limit)).await {
            Ok(permit) => permit,
            Err(busy) => return Err(body::refuse(&self.world, headers, body, busy.into()).await),
        };
        let bytes = body::read(&self.world, headers, body, limit).await?;
        // The memory that the parsed JSON will take.
        let document = if matches!(route.body, RequestBodyKind::Json(_)) { decode::measure(&bytes).0 } else { 0 };
        // That limit grows by the factor by which the operator has raised the limit of a body.
        if document > limits::MAX_DECODED_REQUEST * self.config.max_body.div_ceil(limits::MAX_BODY).max(1) {
            let text = "Request body has too many objects and values: send them in parts (limits.txn_max_req_len)";
            return Err(HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, text));
        }
        let decoded =
            account.acquire(budget::BudgetResource::Decoded, document + bytes.len() * limits::REQUEST_COPIES).await?;
        Ok((bytes, [raw, decoded]))
    }
}

/// The units of the `waits` budget that a request takes: none if it cannot wait, else one, and one more for each
/// `WAIT_BYTES` of its URL.
pub(super) fn waits_of(Parts { method, uri, .. }: &Parts, may_wait: bool, query: &QueryParams) -> usize {
    // `may_wait` only looks at the raw URL. So it is true for the release of a lock, which has `session=` too, and
    // misses an `index` whose name is percent-encoded.
    if method == Method::DELETE || (!may_wait && query.sent("index").all(|index| index == b"0")) {
        return 0;
    }
    // A campaign is charged when it begins to wait, because the same request also renews a leader's lease.
    if crate::forward::is_campaign(uri) {
        return 0;
    }
    1 + uri.path_and_query().map_or(0, |target| target.as_str().len()) / limits::WAIT_BYTES
}

/// The bytes that reading a body can take. None are read of one that says it is too large.
fn expected(body: &Body, limit: &BodyLimit) -> usize {
    match body.size_hint().exact().map(usize::try_from) {
        None => limit.bytes,
        Some(declared) => declared.ok().filter(|declared| *declared <= limit.bytes).unwrap_or(0),
    }
}

fn is_large(body: &Body, limit: &BodyLimit) -> bool {
    expected(body, limit) > limits::SMALL_REQUEST
}

impl HttpCall {
    /// The filter for the rows of the response. The client is charged for parsing it, and then for as long as it
    /// exists.
    ///
    /// # Errors
    /// 500 for an invalid one, as in Consul. 503 if the client's share has no capacity in time.
    pub(super) async fn filter<T: Filterable>(&self) -> Result<Filter<T>, HttpError> {
        let text = self.query.text("filter").unwrap_or_default();
        let permit = self.account.acquire(budget::BudgetResource::Decoded, filter::parse_memory(&text)).await?;
        let (parsed, memory) = if text.is_empty() {
            (Filter::parse(""), 0)
        } else {
            let text = text.into_owned();
            let parse = move || (Filter::<T>::parse(&text), filter::memory(&text));
            Box::pin(async { self.offload().run_if_costly(parse).await }).await?
        };
        let parsed = parsed.map_err(|error| HttpError::internal(error.to_string()))?;
        Ok(parsed.holding(permit.shrink(memory)))
    }

    /// Reads the body. The client is charged for it, and for decoding it, until the call ends.
    ///
    /// # Errors
    /// As [`body::read`]. 403 for a large body if the client has no permission that the route could use. 413 if
    /// decoding would take too much memory. 503 if the client's share has no capacity in time.
    pub(super) async fn read_body(&self, body: Body, limit: &BodyLimit) -> Result<Bytes, HttpError> {
        self.read_body_if(body, limit, &|authorizer| could_use(authorizer, self.route.needs)).await
    }

    /// [`HttpCall::read_body`] for a request whose head says which permission it needs.
    pub(super) async fn read_body_if(
        &self,
        body: Body,
        limit: &BodyLimit,
        may: &(dyn Fn(&Authorizer) -> Result<(), PermissionDenied> + Sync),
    ) -> Result<Bytes, HttpError> {
        let (context, headers) = (&self.context, &self.head.headers);
        let body = body::measured(&context.world, body, limit).await?;
        if is_large(&body, limit)
            && !self.route.needs.is_empty()
            && let Err(refused) = Box::pin(self.check_early(may)).await
        {
            return Err(body::refuse(&context.world, headers, body, refused).await);
        }
        if self.is_charged {
            return body::read(&context.world, headers, body, limit).await.inspect(|bytes| self.record_body(bytes));
        }
        let (bytes, permits) = context.read_charged(&self.account, (self.route, headers), body, limit).await?;
        self.record_body(&bytes);
        // A call has one body.
        let _ = self.body_permits.set(permits);
        Ok(bytes)
    }

    /// Checks the permission before a large body is read. The handler checks again, so a permission in this server's
    /// state is enough, however old that state is.
    async fn check_early(
        &self,
        may: &(dyn Fn(&Authorizer) -> Result<(), PermissionDenied> + Sync),
    ) -> Result<(), HttpError> {
        match &self.context.backend {
            DataBackend::Server(store) if store.local_authorizer(&self.caller).is_ok_and(|it| may(&it).is_ok()) => {
                Ok(())
            }
            _ => self.demand(may).await.map(drop),
        }
    }
}

/// Checks that some body exists that the client may send to a route with these permissions.
fn could_use(authorizer: &Authorizer, needs: &[Permission]) -> Result<(), PermissionDenied> {
    use AclResource::{EtcdKey, Event, Intention, Key, Mesh, Node, Service, Session};
    let (resources, access): (&[AclResource], AccessLevel) = match needs.first() {
        Some(Permission::Key(access)) => (&[Key], *access),
        Some(Permission::Session(access)) => (&[Session], *access),
        Some(Permission::Event(access)) => (&[Event], *access),
        Some(Permission::EtcdKey(access)) => (&[EtcdKey], *access),
        Some(Permission::Node(access)) => (&[Node, Service], *access),
        Some(Permission::Intention(access)) => (&[Intention, Service], *access),
        // A check can belong to the node, and the kind of a config entry decides its resource.
        Some(Permission::Service(access)) => (&[Service, Node, Intention, Mesh], *access),
        Some(Permission::EachOperation) => (&[Key, Node, Service, Session], AccessLevel::Read),
        Some(Permission::Query(access)) => (&[AclResource::Query, Session, Service], *access),
        // The others are checked before the handler runs.
        _ => return Ok(()),
    };
    let demand = |resource: &AclResource| authorizer.permissions().demand_any(*resource, access);
    // A permission for any of the resources will do. The refusal names the first.
    demand(&resources[0]).or_else(|denied| resources[1..].iter().find_map(|other| demand(other).ok()).ok_or(denied))
}

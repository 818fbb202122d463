//! The table of calls, and what happens before each: who the client is, and whether this server may respond.

use std::sync::Arc;

use axum::body::Body;
use futures_util::future::BoxFuture;
use http::header::{CONNECTION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri};
use serde_json::json;

use super::requests::{self, DecodedSize, RequestStream};
use super::status::{self, GrpcCode, GrpcStatus};
use super::transport::WireFormat;
use super::{
    EtcdCall, EtcdService, auth, chunked, cluster, election, health, kv, lease, lock, maintenance, metrics,
    range_stream, watch,
};
use crate::acl::{AccessLevel, Permission};
use crate::api::metrics::{Labels, PROMETHEUS};
use crate::budget::BudgetResource;
use crate::limits;
use crate::opaque::Opaque;
use crate::secret::Secret;
use crate::serve::body::holding;
use crate::serve::{ClientInfo, ImplicitToken, RequestHandler, browser};
use crate::store::ConfirmWithLeader;

pub(super) struct EtcdRoute {
    /// The path of gRPC, after its `package`.
    pub name: &'static str,
    /// The paths of the gateway, after `/v3/`.
    gateway: &'static [&'static str],
    decoded_size: DecodedSize,
    handler: EtcdHandler,
}

impl EtcdRoute {
    fn awaits_changes(&self) -> bool {
        matches!(self.name, "Watch/Watch" | "Lock/Lock" | "Election/Campaign" | "Election/Observe")
    }

    /// Whether it is refused while the cluster waits for a restore.
    fn needs_data(&self) -> bool {
        !matches!(self.name, "Health/Check" | "Health/Watch" | "Maintenance/Status" | "Cluster/MemberList")
    }

    pub fn grpc_labels(&self) -> Labels {
        let (service, method) = self.name.split_once('/').unwrap_or_default();
        let kind = match self.handler {
            EtcdHandler::Unary(_) => "unary",
            EtcdHandler::ServerStream(_) => "server_stream",
            EtcdHandler::Stream(_) => "bidi_stream",
        };
        let service = format!("{}.{service}", self.package());
        Labels::from([("grpc_type", kind.into()), ("grpc_service", service), ("grpc_method", method.into())])
    }

    fn package(&self) -> &'static str {
        match self.name.split_once('/') {
            Some(("Lock", _)) => "v3lockpb",
            Some(("Election", _)) => "v3electionpb",
            Some(("Health", _)) => "grpc.health.v1",
            _ => "etcdserverpb",
        }
    }
}

type ResponseFuture<'a> = BoxFuture<'a, Result<Response<Body>, GrpcStatus>>;

enum EtcdHandler {
    /// For one request.
    Unary(fn(&EtcdCall, RequestStream) -> ResponseFuture<'_>),
    /// The same, with many responses.
    ServerStream(fn(&EtcdCall, RequestStream) -> ResponseFuture<'_>),
    /// For any number of requests.
    Stream(fn(&EtcdCall, RequestStream) -> ResponseFuture<'_>),
}

macro_rules! unary {
    ($name:literal, $gateway:expr, $handler:path) => {
        unary!($name, $gateway, $handler, requests::FLAT)
    };
    ($name:literal, $gateway:expr, $handler:path, $decoded_size:expr) => {
        unary!($name, $gateway, $handler, $decoded_size, WireFormat::unary_response)
    };
    ($name:literal, $gateway:expr, $handler:path, $decoded_size:expr, $respond:path) => {
        EtcdRoute {
            name: $name,
            gateway: &$gateway,
            decoded_size: $decoded_size,
            handler: EtcdHandler::Unary(|call, mut requests| {
                Box::pin(async move {
                    let handle = $handler(call, requests.one(call).await?).await?;
                    $respond(requests.format, call, handle.into()).await
                })
            }),
        }
    };
}

/// A call with one request and many responses.
macro_rules! streamed {
    ($name:literal, $gateway:expr, $handler:path) => {
        EtcdRoute {
            name: $name,
            gateway: &$gateway,
            decoded_size: requests::FLAT,
            handler: EtcdHandler::ServerStream(|call, mut requests| {
                Box::pin(async move {
                    let messages = $handler(call, requests.one(call).await?).await?;
                    Ok(requests.format.stream(call, messages))
                })
            }),
        }
    };
}

pub(super) static ROUTES: [EtcdRoute; 46] = [
    EtcdRoute {
        name: "KV/Range",
        gateway: &["kv/range"],
        decoded_size: requests::FLAT,
        handler: EtcdHandler::Unary(|call, mut requests| {
            Box::pin(async move { kv::range(call, requests.format, requests.one(call).await?).await })
        }),
    },
    EtcdRoute {
        name: "KV/RangeStream",
        gateway: &[],
        decoded_size: requests::FLAT,
        handler: EtcdHandler::ServerStream(|call, mut requests| {
            Box::pin(async move { range_stream::serve(call, requests.format, requests.one(call).await?).await })
        }),
    },
    unary!("KV/Put", ["kv/put"], kv::put),
    unary!("KV/Txn", ["kv/txn"], kv::txn, requests::TXN, chunked::respond),
    unary!("KV/DeleteRange", ["kv/deleterange"], kv::delete_range, requests::FLAT, chunked::respond),
    unary!("KV/Compact", ["kv/compaction"], kv::compact),
    EtcdRoute {
        name: "Watch/Watch",
        gateway: &["watch"],
        decoded_size: requests::WATCH,
        handler: EtcdHandler::Stream(|call, requests| Box::pin(watch::serve(call, requests))),
    },
    unary!("Lease/LeaseGrant", ["lease/grant"], lease::grant),
    unary!("Lease/LeaseRevoke", ["lease/revoke", "kv/lease/revoke"], lease::revoke),
    EtcdRoute {
        name: "Lease/LeaseKeepAlive",
        gateway: &["lease/keepalive"],
        decoded_size: requests::FLAT,
        handler: EtcdHandler::Stream(|call, requests| Box::pin(lease::keep_alive(call, requests))),
    },
    unary!(
        "Lease/LeaseTimeToLive",
        ["lease/timetolive", "kv/lease/timetolive"],
        lease::time_to_live,
        requests::FLAT,
        chunked::respond
    ),
    unary!("Lease/LeaseLeases", ["lease/leases", "kv/lease/leases"], lease::leases, requests::FLAT, chunked::respond),
    unary!("Cluster/MemberList", ["cluster/member/list"], cluster::members),
    unary!("Maintenance/Status", ["maintenance/status"], maintenance::status),
    unary!("Maintenance/Alarm", ["maintenance/alarm"], maintenance::alarms),
    unary!("Maintenance/Defragment", ["maintenance/defragment"], maintenance::defragment),
    unary!("Maintenance/MoveLeader", ["maintenance/transfer-leadership"], maintenance::move_leader),
    unary!("Maintenance/Hash", ["maintenance/hash"], maintenance::hash),
    unary!("Maintenance/HashKV", ["maintenance/hashkv"], maintenance::hash),
    streamed!("Maintenance/Snapshot", ["maintenance/snapshot"], maintenance::snapshot),
    unary!("Auth/Authenticate", ["auth/authenticate"], auth::authenticate),
    unary!("Auth/AuthStatus", ["auth/status"], auth::status),
    unary!("Auth/AuthEnable", ["auth/enable"], auth::enable),
    unary!("Auth/AuthDisable", ["auth/disable"], auth::disable),
    unary!("Auth/UserAdd", ["auth/user/add"], auth::add_user),
    unary!("Auth/UserGet", ["auth/user/get"], auth::get_user),
    unary!("Auth/UserList", ["auth/user/list"], auth::list_users, requests::FLAT, chunked::respond),
    unary!("Auth/UserDelete", ["auth/user/delete"], auth::delete_user),
    unary!("Auth/UserChangePassword", ["auth/user/changepw"], auth::change_password),
    unary!("Auth/UserGrantRole", ["auth/user/grant"], auth::grant_role),
    unary!("Auth/UserRevokeRole", ["auth/user/revoke"], auth::revoke_role),
    unary!("Auth/RoleAdd", ["auth/role/add"], auth::add_role),
    unary!("Auth/RoleGet", ["auth/role/get"], auth::get_role),
    unary!("Auth/RoleList", ["auth/role/list"], auth::list_roles, requests::FLAT, chunked::respond),
    unary!("Auth/RoleDelete", ["auth/role/delete"], auth::delete_role),
    unary!("Auth/RoleGrantPermission", ["auth/role/grant"], auth::grant_permission),
    unary!("Auth/RoleRevokePermission", ["auth/role/revoke"], auth::revoke_permission),
    unary!("Lock/Lock", ["lock/lock"], lock::lock),
    unary!("Lock/Unlock", ["lock/unlock"], lock::unlock),
    unary!("Election/Campaign", ["election/campaign"], election::campaign),
    unary!("Election/Proclaim", ["election/proclaim"], election::proclaim),
    unary!("Election/Leader", ["election/leader"], election::leader),
    streamed!("Election/Observe", ["election/observe"], election::observe),
    unary!("Election/Resign", ["election/resign"], election::resign),
    unary!("Health/Check", [], health::check),
    streamed!("Health/Watch", [], health::watch),
];

/// What to use in place of the calls that are missing, by a part of their paths in lower case.
const INSTEAD: [(&str, &str); 2] =
    [("member", "use quorate join, and quorate operator raft remove-peer"), ("/v2/", "use the v3 API")];

fn unimplemented(path: &str) -> GrpcStatus {
    let lower = path.to_ascii_lowercase();
    let instead = INSTEAD.iter().find(|(part, _)| lower.contains(part));
    let instead = instead.map_or("docs/reference/etcd-compatibility.md lists its calls", |(_, instead)| instead);
    GrpcStatus::new(GrpcCode::Unimplemented, format!("quorate does not have {path:.100}: {instead}"))
}

/// The place of a path in [`ROUTES`].
fn find(format: WireFormat, path: &str) -> Option<usize> {
    match format {
        WireFormat::Grpc => {
            let (package, name) = path.strip_prefix('/')?.rsplit_once('.')?;
            ROUTES.iter().position(|route| route.name == name && route.package() == package)
        }
        WireFormat::Json => {
            let rest = ["/v3/", "/v3beta/", "/v3alpha/"].iter().find_map(|prefix| path.strip_prefix(prefix))?;
            ROUTES.iter().position(|route| route.gateway.contains(&rest))
        }
    }
}

/// The names of all calls.
pub fn etcd_calls() -> impl Iterator<Item = &'static str> {
    ROUTES.iter().map(|route| route.name)
}

/// The name of the call with this path, of gRPC or of the gateway.
pub fn etcd_call(path: &str) -> Option<&'static str> {
    find(WireFormat::Json, path).or_else(|| find(WireFormat::Grpc, path)).map(|route_index| ROUTES[route_index].name)
}

/// Handles the calls of a connection.
pub(super) struct EtcdRouter {
    service: Opaque<EtcdService>,
    implicit_token: ImplicitToken,
    probes_only: bool,
}

impl RequestHandler for EtcdRouter {
    const STREAM_WINDOW: u32 = limits::ETCD_STREAM_WINDOW;
    const PLAIN_HTTP2: bool = true;
    // Browsers speak HTTP/2 only with TLS, where they check the name of the host themselves.
    const IGNORES_AUTHORITY: bool = true;

    /// At HTTP/2's limit of streams, etcd's client would queue its calls without an error. So the limit is above a
    /// connection's budget of streams, beyond which a call is refused. It also bounds the refusals that h2 queues for a
    /// client that does not read.
    fn max_streams(&self) -> u32 {
        let capacity = self.service.context.budgets.memory().capacity(BudgetResource::Streams);
        limits::ETCD_STREAMS.max(capacity as u32 / 2)
    }

    fn is_silent(uri: &Uri) -> bool {
        ["/watch", "/election/observe"].iter().any(|end| uri.path().ends_with(end))
    }

    fn may_wait(uri: &Uri) -> bool {
        ["/lock/lock", "/election/campaign"].iter().any(|end| uri.path().ends_with(end))
    }

    fn for_certificate(self: Arc<Self>, common_name: String) -> Arc<Self> {
        Arc::new(EtcdRouter {
            service: self.service.clone(),
            implicit_token: ImplicitToken::new(Some(&common_name)),
            ..*self
        })
    }

    fn for_probes(self: Arc<Self>) -> Arc<Self> {
        Arc::new(EtcdRouter { probes_only: true, ..EtcdRouter::new(self.service.clone()) })
    }

    async fn handle(&self, request: Request<Body>, client: ClientInfo) -> Response<Body> {
        let (service, (head, body)) = (&self.service, request.into_parts());
        let refused = browser::refused(&head.method, &head.headers, client.host_check, || true, &service.allowed_hosts);
        let call = self.call(&head, client);

        // A foreign web page gets nothing, and a connection above the limits gets only health probes.
        if let Some(reason) = refused {
            return charged_refusal(&call, forbidden_response(reason.into()));
        }
        if self.probes_only {
            return respond_to_probe(service, &head.uri).await;
        }

        // Find the route. Each call is a POST, and anything else is a page such as `/version`, or an error.
        let is_grpc = crate::serve::grpc::is_grpc(&head.headers);
        let format = if is_grpc { WireFormat::Grpc } else { WireFormat::Json };
        let route_index = if head.method == Method::POST { find(format, head.uri.path()) } else { None };
        let Some(route_index) = route_index else {
            return match call.account.acquire_now(BudgetResource::Streams, 1) {
                Ok(open) => holding(Box::pin(self.serve_page(format, &head, &call)).await, open).map(Body::new),
                Err(busy) => charged_refusal(&call, format.refuse(&busy.into())),
            };
        };
        let route = &ROUTES[route_index];

        // Take what the call needs from the headers.
        let call = match requests::timeout(&head.headers) {
            Ok(timeout) => EtcdCall {
                deadline: timeout.map(|timeout| service.world.clock.now() + timeout),
                awaits_changes: route.awaits_changes(),
                ..call
            },
            Err(status) => return charged_refusal(&call, format.refuse(&status)),
        };
        // The record of a stream is written when it begins.
        let audited = service.context.audit(&call.caller, head.method.as_str(), || head.uri.path().into());
        let requests = RequestStream::new(format, route.decoded_size, &head.headers, body);
        let must_close = format == WireFormat::Json && Self::is_silent(&head.uri);
        // Otherwise a watch would keep the buffer that the headers are in.
        drop(head);

        // Serve the call until its deadline.
        let began = service.world.clock.now();
        let reply = tokio::select! {
            biased;
            reply = serve(&call, route, requests) => reply,
            status = call.expired() => Err(status),
        };

        // Record the outcome in the metrics and the logs, and respond.
        let failure = reply.as_ref().err().map(|status| status.code);
        service.counters.count(route_index, failure, service.world.clock.now().since(began));
        if let Err(status) = &reply {
            call.report_denial(status);
        }
        if let Some(audited) = audited {
            audited.end(reply.as_ref().map_or_else(GrpcStatus::http, |_| StatusCode::OK).as_u16());
        }
        let mut response = reply.unwrap_or_else(|status| charged_refusal(&call, format.refuse(&status)));
        if must_close {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }
}

impl EtcdRouter {
    pub fn new(service: Opaque<EtcdService>) -> EtcdRouter {
        EtcdRouter { service, implicit_token: ImplicitToken::default(), probes_only: false }
    }

    /// The token is the one that the client sends, else that of its certificate, else the agent's default. A user with
    /// the name of the certificate comes before that default.
    fn call(&self, head: &Parts, client: ClientInfo) -> EtcdCall {
        let service = self.service.clone();
        // The gateway has its metadata in headers with a prefix.
        let metadata = |names: &[&str]| {
            let value = names.iter().find_map(|name| head.headers.get(*name))?;
            Some(String::from_utf8_lossy(value.as_bytes()))
        };
        let sent = metadata(&["token", "grpc-metadata-token", "authorization", "grpc-metadata-authorization"]);
        let sent = sent.filter(|token| !token.is_empty());
        let sent = sent.map(|token| Secret(token.strip_prefix("Bearer ").unwrap_or(&token).into()));
        let implicit_token = sent.is_none().then(|| self.implicit_token.clone());
        let token = sent.unwrap_or_else(|| self.implicit_token.current(&service.context, &service.certificate_tokens));
        let requires_leader = metadata(&["hasleader", "grpc-metadata-hasleader"]).is_some_and(|value| value == "true");
        let user = implicit_token.as_ref().and_then(|implicit| implicit.user_name(&service.certificate_tokens));
        let caller = service.context.caller(token, Some(client.address)).with_users(user);
        let account = client.connection.account(service.context.client(&caller));
        EtcdCall { caller, implicit_token, account, service, requires_leader, awaits_changes: false, deadline: None }
    }

    /// Serves a request that is no call: a health probe, `/version` or `/metrics`. Refuses any other.
    async fn serve_page(&self, format: WireFormat, head: &Parts, call: &EtcdCall) -> Response<Body> {
        if let Some(response) = health::probe(&self.service, &head.uri).await {
            return response;
        }
        let (status, document) = match head.uri.path() {
            "/version" => (
                StatusCode::OK,
                json!({
                    "etcdserver": maintenance::VERSION,
                    "etcdcluster": maintenance::CLUSTER_VERSION,
                    "storage": maintenance::CLUSTER_VERSION,
                }),
            ),
            "/metrics" => return metrics_page(call, head).await,
            path if find(format, path).is_some() => (StatusCode::METHOD_NOT_ALLOWED, json!({"error": "use POST"})),
            path => return format.refuse(&unimplemented(path)),
        };
        let response = Response::builder().status(status).header(CONTENT_TYPE, "application/json");
        response.body(document.to_string().into()).unwrap_or_default()
    }
}

fn forbidden_response(reason: Body) -> Response<Body> {
    Response::builder()
        .status(StatusCode::FORBIDDEN)
        .header(X_CONTENT_TYPE_OPTIONS, "nosniff")
        .header(CONTENT_TYPE, "text/plain; charset=utf-8")
        .body(reason)
        .unwrap_or_default()
}

/// Responds on a connection above the limits, and closes it. Anything but a health probe is refused.
async fn respond_to_probe(service: &Opaque<EtcdService>, uri: &Uri) -> Response<Body> {
    let probed = Box::pin(health::probe(service, uri)).await;
    let full = GrpcStatus::fixed(
        GrpcCode::ResourceExhausted,
        "the port or this address has too many connections, or this node is nearly out of memory",
    );
    let mut response = probed.unwrap_or_else(|| WireFormat::Json.refuse(&full));
    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    response
}

/// Charges a refusal as one open stream, because an unread body keeps its stream open. A client that has used up its
/// budget of streams gets only the status, without a body.
fn charged_refusal(call: &EtcdCall, response: Response<Body>) -> Response<Body> {
    match call.account.try_acquire(BudgetResource::Streams, 1) {
        Some(open) => holding(response, open).map(Body::new),
        None => response.map(|_| Body::empty()),
    }
}

/// Checks that this server can take the call, charges it to the client's budget, and runs its handler.
async fn serve(call: &EtcdCall, route: &EtcdRoute, requests: RequestStream) -> Result<Response<Body>, GrpcStatus> {
    if call.requires_leader && !call.service.store().knows_leader() {
        return Err(status::NO_LEADER);
    }
    if route.needs_data()
        && let Err(reason) = call.service.store().require_data().await
    {
        let awaits_restore = call.service.store().awaits_restore();
        return Err(if awaits_restore {
            GrpcStatus::new(GrpcCode::Unavailable, reason.to_string())
        } else {
            reason.into()
        });
    }
    if route.awaits_changes() {
        call.account.admit_wait()?;
    }
    // A call counts as one stream, and as more if its token is long, because the token stays in memory with it.
    let open =
        call.account.acquire_now(BudgetResource::Streams, 1 + call.caller.token().len() / limits::UNCOUNTED_BYTES)?;
    let authorized = call.service.keys.authorized();
    if authorized.access().may_be_on() {
        Box::pin(authorized.wait_for_token(&call.caller)).await?;
    }
    let (EtcdHandler::Unary(handler) | EtcdHandler::ServerStream(handler) | EtcdHandler::Stream(handler)) =
        route.handler;
    Ok(holding(handler(call, requests).await?, open).map(Body::new))
}

/// It needs the same permission as `/v1/agent/metrics`, and no leader.
async fn metrics_page(call: &EtcdCall, head: &Parts) -> Response<Body> {
    let audited = call.service.context.audit(&call.caller, head.method.as_str(), || head.uri.path().into());
    let response = match call.authorize(&[Permission::Agent(AccessLevel::Read)], ConfirmWithLeader::IfPossible).await {
        Ok(()) => {
            let page = metrics::page(&call.service);
            Response::builder().header(CONTENT_TYPE, PROMETHEUS).body(page.into()).unwrap_or_default()
        }
        Err(status) => {
            call.report_denial(&status);
            let reason = format!("{}: the metrics need a token that may read this agent", status.message);
            WireFormat::Json.refuse(&GrpcStatus::new(GrpcCode::PermissionDenied, reason))
        }
    };
    if let Some(audited) = audited {
        audited.end(response.status().as_u16());
    }
    response
}

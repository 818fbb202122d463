//! The table of calls, and what happens before each: who the client is, and whether this server may answer.

use std::sync::Arc;

use axum::body::Body;
use futures_util::future::BoxFuture;
use http::header::{AUTHORIZATION, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use http::request::Parts;
use http::{Method, Request, Response, StatusCode, Uri};

use super::requests::{self, DecodedSize, Requests};
use super::status::{self, Code, Status};
use super::transport::{Format, GRPC};
use super::{Call, Service, cluster, kv, lease, watch};
use crate::acl::Purpose;
use crate::budget::Resource;
use crate::limits;
use crate::secret::Secret;
use crate::serve::body::holding;
use crate::serve::{Answers, Client, browser};

pub(super) struct Route {
    /// The path of gRPC, after `/etcdserverpb.`.
    pub name: &'static str,
    /// The paths of the gateway, after `/v3/`.
    gateway: &'static [&'static str],
    decoded_size: DecodedSize,
    handler: Handler,
}

type Answering<'a> = BoxFuture<'a, Result<Response<Body>, Status>>;

enum Handler {
    Unary(fn(&Call, Requests) -> Answering<'_>),
    Stream(fn(&Call, Requests) -> Response<Body>),
}

macro_rules! unary {
    ($name:literal, $gateway:expr, $handler:path) => {
        unary!($name, $gateway, $handler, requests::FLAT)
    };
    ($name:literal, $gateway:expr, $handler:path, $decoded_size:expr) => {
        Route {
            name: $name,
            gateway: &$gateway,
            decoded_size: $decoded_size,
            handler: Handler::Unary(|call, mut requests| {
                Box::pin(async move {
                    let answer = $handler(call, requests.one(call).await?).await?;
                    requests.format.answer(call, answer.into()).await
                })
            }),
        }
    };
}

pub(super) static ROUTES: [Route; 16] = [
    unary!("KV/Range", ["kv/range"], kv::range),
    unary!("KV/Put", ["kv/put"], kv::put),
    unary!("KV/Txn", ["kv/txn"], kv::txn, requests::TXN),
    unary!("KV/DeleteRange", ["kv/deleterange"], kv::delete_range),
    unary!("KV/Compact", ["kv/compaction"], kv::compact),
    Route {
        name: "Watch/Watch",
        gateway: &["watch"],
        decoded_size: requests::WATCH,
        handler: Handler::Stream(watch::serve),
    },
    unary!("Lease/LeaseGrant", ["lease/grant"], lease::grant),
    unary!("Lease/LeaseRevoke", ["lease/revoke", "kv/lease/revoke"], lease::revoke),
    Route {
        name: "Lease/LeaseKeepAlive",
        gateway: &["lease/keepalive"],
        decoded_size: requests::FLAT,
        handler: Handler::Stream(lease::keep_alive),
    },
    unary!("Lease/LeaseTimeToLive", ["lease/timetolive", "kv/lease/timetolive"], lease::time_to_live),
    unary!("Lease/LeaseLeases", ["lease/leases", "kv/lease/leases"], lease::leases),
    unary!("Cluster/MemberList", ["cluster/member/list"], cluster::members),
    unary!("Maintenance/Status", ["maintenance/status"], cluster::status),
    unary!("Maintenance/Alarm", ["maintenance/alarm"], cluster::alarms),
    unary!("Maintenance/Defragment", ["maintenance/defragment"], cluster::defragment),
    unary!("Auth/Authenticate", ["auth/authenticate"], cluster::authenticate),
];

/// What to use in place of the calls that are missing, by a part of their paths in lower case.
const INSTEAD: [(&[&str], &str); 8] = [
    (&["snapshot"], "use quorate snapshot save"),
    (&["moveleader", "transfer-leadership"], "use quorate operator raft transfer-leader"),
    (&["member"], "use quorate join, and quorate operator raft remove-peer"),
    (&["auth"], "use quorate acl, with the rules etcd_key and etcd_key_prefix"),
    (&["hash"], "the servers compare their data every second: see the digest in quorate info"),
    (&["lock", "election"], "use the recipes of etcd's client, or quorate lock"),
    (&["/metrics"], "use /v1/agent/metrics of the HTTP port"),
    (&["/v2/"], "use the v3 API"),
];

fn unimplemented(path: &str) -> Status {
    let lower = path.to_ascii_lowercase();
    let instead = INSTEAD.iter().find(|(parts, _)| parts.iter().any(|part| lower.contains(part)));
    let instead = instead.map_or("docs/etcd.md lists its calls", |(_, instead)| instead);
    Status::new(Code::Unimplemented, format!("quorate does not have {path:.100}: {instead}"))
}

/// The place of a path in [`ROUTES`].
fn find(format: Format, path: &str) -> Option<usize> {
    match format {
        Format::Grpc => {
            path.strip_prefix("/etcdserverpb.").and_then(|name| ROUTES.iter().position(|it| it.name == name))
        }
        Format::Json => {
            let rest = ["/v3/", "/v3beta/", "/v3alpha/"].iter().find_map(|prefix| path.strip_prefix(prefix))?;
            ROUTES.iter().position(|route| route.gateway.contains(&rest))
        }
    }
}

/// Answers the calls of a connection.
pub(super) struct Router {
    service: Arc<Service>,
    /// The name in the client's certificate.
    common_name: Option<String>,
}

impl Answers for Router {
    const STREAMS: u32 = limits::ETCD_STREAMS;
    const STREAM_WINDOW: u32 = limits::ETCD_STREAM_WINDOW;
    const PLAIN_HTTP2: bool = true;

    fn is_silent(uri: &Uri) -> bool {
        uri.path().ends_with("/watch")
    }

    fn for_certificate(self: Arc<Self>, common_name: String) -> Arc<Self> {
        Arc::new(Router { service: self.service.clone(), common_name: Some(common_name) })
    }

    async fn answer(&self, request: Request<Body>, client: Client) -> Response<Body> {
        let (service, (head, body)) = (&self.service, request.into_parts());
        if let Some(why) = browser::refused(&head.method, &head.headers, client.loopback, &service.allowed_hosts) {
            let response = Response::builder().status(StatusCode::FORBIDDEN).header(X_CONTENT_TYPE_OPTIONS, "nosniff");
            return response.header(CONTENT_TYPE, "text/plain; charset=utf-8").body(why.into()).unwrap_or_default();
        }
        let is_grpc = head.headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(GRPC.as_bytes()));
        let format = if is_grpc { Format::Grpc } else { Format::Json };
        let Some(place) = find(format, head.uri.path()).filter(|_| head.method == Method::POST) else {
            return Box::pin(other(service, format, &head)).await;
        };
        let call = self.call(&head, client);
        // The record of a stream is written when it begins.
        let audited = service.context.audit(&call.caller, head.method.as_str(), || head.uri.path().into());
        // A watch would keep the buffer that they are in.
        drop(head);
        let answer = serve(&call, &ROUTES[place], Requests::new(format, ROUTES[place].decoded_size, body)).await;
        service.counters.count(place, answer.is_ok());
        if let Some(audited) = audited {
            audited.end(answer.as_ref().map_or_else(Status::http, |_| StatusCode::OK).as_u16());
        }
        answer.unwrap_or_else(|status| format.refuse(&status))
    }
}

impl Router {
    pub fn new(service: Arc<Service>) -> Router {
        Router { service, common_name: None }
    }

    /// The token is the one that the client sends, else that of its certificate, else the agent's default.
    fn call(&self, head: &Parts, client: Client) -> Call {
        let service = self.service.clone();
        let metadata = |name: &str| head.headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()));
        let sent = metadata("token").or_else(|| metadata(AUTHORIZATION.as_str())).filter(|token| !token.is_empty());
        let sent = sent.map(|token| Secret(token.strip_prefix("Bearer ").unwrap_or(&token).into()));
        let token = sent.or_else(|| service.certificate_tokens.load().get(self.common_name.as_ref()?).cloned());
        let token = token.unwrap_or_else(|| Secret(service.context.tokens.get(Purpose::Default)));
        let requires_leader = metadata("hasleader").or_else(|| metadata("grpc-metadata-hasleader"));
        let requires_leader = requires_leader.is_some_and(|value| value == "true");
        let caller = service.context.caller(token, Some(client.address));
        let account = client.connection.account(service.context.client(&caller));
        Call { caller, account, service, requires_leader }
    }
}

async fn serve(call: &Call, route: &Route, requests: Requests) -> Result<Response<Body>, Status> {
    if call.requires_leader && !call.service.store().knows_leader() {
        return Err(status::NO_LEADER);
    }
    // A call keeps its token.
    let open = call.account.acquire_now(Resource::Streams, 1 + call.caller.token().len() / limits::UNCOUNTED_BYTES)?;
    let authorized = call.service.keys.authorized();
    if authorized.access().may_be_on() {
        Box::pin(authorized.wait_for_token(&call.caller)).await?;
    }
    let response = match route.handler {
        Handler::Unary(handler) => handler(call, requests).await?,
        Handler::Stream(handler) => handler(call, requests),
    };
    Ok(holding(response, open).map(Body::new))
}

/// Answers what is no call.
async fn other(service: &Service, format: Format, head: &Parts) -> Response<Body> {
    let (status, document) = match head.uri.path() {
        "/version" => (StatusCode::OK, cluster::version()),
        "/health" | "/readyz" => cluster::health(service, head.uri.query() == Some("serializable=true")).await,
        "/livez" => cluster::health(service, true).await,
        path if find(format, path).is_some() => {
            (StatusCode::METHOD_NOT_ALLOWED, serde_json::json!({"error": "use POST"}))
        }
        path => return format.refuse(&unimplemented(path)),
    };
    let response = Response::builder().status(status).header(CONTENT_TYPE, "application/json");
    response.body(document.to_string().into()).unwrap_or_default()
}

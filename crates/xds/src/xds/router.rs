//! Accepts the one call of the discovery service, and refuses all others.

use std::convert::Infallible;

use axum::body::Body;
use futures_util::StreamExt;
use http::header::CONTENT_TYPE;
use http::{HeaderValue, Method, Request, StatusCode};
use http_body_util::StreamBody;
use tokio::sync::watch;

use super::status::StreamStatus;
use super::stream::{self, NewStream};
use super::{XdsService, requests};
use crate::budget::BudgetResource;
use crate::limits::KIB;
use crate::opaque::Opaque;
use crate::secret::Secret;
use crate::serve::body::holding;
use crate::serve::grpc::{self, GRPC, GrpcCode};
use crate::serve::{ClientInfo, RequestHandler, Response, browser};

const STATE_OF_THE_WORLD: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
const DELTA: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources";

pub(super) struct XdsRouter {
    pub service: Opaque<XdsService>,
    pub stopping: watch::Receiver<bool>,
}

impl RequestHandler for XdsRouter {
    const STREAM_WINDOW: u32 = 64 * KIB as u32;
    const PLAIN_HTTP2: bool = true;
    // Envoy sends the name of its cluster. Browsers speak HTTP/2 only with TLS, where they check the host themselves.
    const IGNORES_AUTHORITY: bool = true;
    // Nothing follows the acknowledgement of an update, so a delay would only wake the connection once more.
    const DELAYS_PING_ACK: bool = false;

    fn is_silent(_: &http::Uri) -> bool {
        true
    }

    async fn handle(&self, request: Request<Body>, client: ClientInfo) -> Response {
        let (service, (head, body)) = (&self.service, request.into_parts());
        let refused = browser::refused(&head.method, &head.headers, client.host_check, || true, &service.allowed_hosts);
        if let Some(reason) = refused {
            return plain_text(StatusCode::FORBIDDEN, reason.into());
        }
        if head.method != Method::POST || !grpc::is_grpc(&head.headers) {
            let reason = "This port serves xDS over gRPC. The HTTP API is at ports.http.\n";
            return plain_text(StatusCode::UNSUPPORTED_MEDIA_TYPE, reason.into());
        }
        if head.uri.path() != STATE_OF_THE_WORLD {
            return refusal(&unimplemented(head.uri.path()));
        }

        // The token may still come with the first message. Until then, the client's address pays.
        let token = head.headers.get("x-consul-token").map(|token| String::from_utf8_lossy(token.as_bytes()));
        let token = Secret(token.unwrap_or_default().into());
        let caller = service.context.caller(token.clone(), Some(client.address));
        let account = client.connection.clone().account(service.context.client(&caller));
        let open = match account.acquire_now(BudgetResource::Streams, 1) {
            Ok(open) => open,
            Err(busy) => return refusal(&busy.into()),
        };
        let frames = stream::serve(NewStream {
            service: service.clone(),
            path: STATE_OF_THE_WORLD,
            token,
            client,
            requests: requests::read(body, account),
            stopping: self.stopping.clone(),
        });
        holding(grpc_response(Body::new(StreamBody::new(frames.map(Ok::<_, Infallible>)))), open).map(Body::new)
    }
}

fn unimplemented(path: &str) -> StreamStatus {
    let message = match path {
        DELTA => "quorate has no incremental xDS: set api_type to GRPC, as quorate connect envoy does".into(),
        _ => format!("quorate does not have {path:.100}: this port serves only the aggregated discovery service"),
    };
    StreamStatus::new(GrpcCode::Unimplemented, message)
}

fn grpc_response(body: Body) -> Response {
    let mut response = Response::new(body);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(GRPC));
    response
}

fn refusal(status: &StreamStatus) -> Response {
    let mut response = grpc_response(Body::empty());
    response.headers_mut().extend(status.trailers());
    response
}

fn plain_text(status: StatusCode, text: Body) -> Response {
    let response = http::Response::builder().status(status).header(CONTENT_TYPE, "text/plain; charset=utf-8");
    response.body(text).unwrap_or_default()
}

//! Serves the connections of a port with HTTP/1.1 or HTTP/2, and closes them. hyper speaks HTTP over the streams of any
//! world.

#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures_util::FutureExt;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::watch;

use super::body::holding;
use super::browser::HostCheck;
use super::idle_deadline::{IdleDeadline, IdleTrackedStream};
use super::rejections::ExceededLimit;
use super::{BacklogTrackedStream, IncomingConnection, ProtocolPort, Response, http2};
use crate::budget::BudgetConnection;
use crate::budget::eviction::evicted;
use crate::budget::pace::paced;
use crate::limits::KIB;
use crate::world::{BoxListener, BoxStream, ProblemKind, World};
use crate::{limits, tls};

/// HTTP/2 flow-control window of one request: the bytes that a client may send before the server reads them.
const HTTP2_STREAM_WINDOW: u32 = 256 * KIB as u32;

/// Handles the requests of a connection.
pub trait RequestHandler: Send + Sync + 'static {
    /// The bytes of one request with HTTP/2 that may be unread.
    const STREAM_WINDOW: u32 = HTTP2_STREAM_WINDOW;
    /// Whether clients may speak HTTP/2 without TLS.
    const PLAIN_HTTP2: bool = false;
    /// Whether the `:authority` of HTTP/2 may be anything. Such a request has no host.
    const IGNORES_AUTHORITY: bool = false;
    /// Whether the response to a ping of HTTP/2 waits for other frames. That pays only if they usually follow soon.
    const DELAYS_PING_ACK: bool = true;

    /// The open requests of one connection with HTTP/2.
    fn max_streams(&self) -> u32 {
        limits::HTTP2_STREAMS
    }

    /// Whether the response to a request is a stream that can be silent for any time. It must close its connection.
    fn is_silent(_uri: &http::Uri) -> bool {
        false
    }

    /// Whether a request can wait for long. It ends when its client closes its side of the connection.
    fn may_wait(_uri: &http::Uri) -> bool {
        false
    }

    /// The handler for a client whose certificate has this name.
    fn for_certificate(self: Arc<Self>, _common_name: String) -> Arc<Self> {
        self
    }

    /// The handler for a connection above the port's limits, which may only serve health probes.
    fn for_probes(self: Arc<Self>) -> Arc<Self> {
        self
    }

    /// Handles one request.
    fn handle(&self, request: hyper::Request<Body>, client: ClientInfo) -> impl Future<Output = Response> + Send;
}

/// The client of a request.
#[derive(Clone)]
pub struct ClientInfo {
    pub address: IpAddr,
    pub connection: BudgetConnection,
    /// How the listener that accepted this client checks the header `Host`.
    pub host_check: HostCheck,
}

/// Accepts the connections of one address.
pub struct HttpAcceptor<R> {
    pub router: Arc<R>,
    pub host_check: HostCheck,
    /// Does the TLS handshakes, if the listener is for HTTPS.
    pub tls: Option<ListenerTls>,
}

/// The TLS settings of a listener.
#[derive(Clone)]
pub struct ListenerTls {
    pub acceptor: tls::Acceptor,
    /// The longest time for a handshake.
    pub handshake_timeout: Duration,
}

impl ListenerTls {
    /// Waits for a handshake, and reports a failure, because many clients only show a timeout.
    pub async fn finish<T>(
        &self,
        world: &World,
        client: IpAddr,
        protocol: &str,
        handshake: impl Future<Output = std::io::Result<T>>,
    ) -> Option<T> {
        let error = match world.timeout(self.handshake_timeout, handshake).await? {
            Ok(accepted) => return Some(accepted),
            Err(error) => error,
        };
        // Other errors are those of TCP, such as from a load balancer that only connects.
        if matches!(error.kind(), std::io::ErrorKind::InvalidData | std::io::ErrorKind::InvalidInput) {
            let subject = format!("{} to {protocol}", client.to_canonical());
            world.problems().report(ProblemKind::HandshakeFailed, subject, tls::explain(&error));
        }
        None
    }
}

/// A client that speaks HTTP/2 without TLS begins with `PRI`.
async fn detect_http2(world: &World, stream: BoxStream) -> Option<tls::Negotiated> {
    let mut stream = BufReader::with_capacity(4, stream);
    let is_http2 = world.timeout(limits::HEAD_TIMEOUT, stream.fill_buf()).await?.ok()?.starts_with(b"PR");
    Some(tls::Negotiated { stream: Box::new(stream), is_http2, common_name: None })
}

impl<R: RequestHandler> HttpAcceptor<R> {
    /// Accepts connections in the background. Each does its TLS handshake, if any, and is served with HTTP/1.1 or
    /// HTTP/2.
    pub fn spawn(self, port: &ProtocolPort, listener: BoxListener) {
        let (HttpAcceptor { router, host_check, tls }, world) = (self, port.world.clone());
        let protocol = port.protocol;
        // Only a plain connection is told that it exceeds a limit. With TLS, that would need a handshake.
        let refusal = tls.is_none().then_some(refusal as fn(ExceededLimit) -> Bytes);
        port.accept(listener, refusal, move |accepted| {
            let IncomingConnection { stream, client, stopping, permit, probes_only, late, connection, .. } = accepted;
            let (world, router, tls) = (world.clone(), router.clone(), tls.clone());
            let stream: BoxStream = Box::new(BacklogTrackedStream::new(stream, connection.clone()));
            let client = ClientInfo { address: client, connection, host_check };
            async move {
                let http1 = |stream| tls::Negotiated { stream, is_http2: false, common_name: None };
                let negotiated = match tls {
                    // A connection for probes gets only HTTP/1.1. With HTTP/2, a client of gRPC would send its calls
                    // here instead of to another server.
                    Some(tls) if probes_only => Box::pin(tls.acceptor.accept(stream)).await.ok().map(http1),
                    Some(tls) => {
                        tls.finish(&world, client.address, protocol, Box::pin(tls.acceptor.negotiate(stream))).await
                    }
                    None if R::PLAIN_HTTP2 && !probes_only => detect_http2(&world, stream).await,
                    None => Some(http1(stream)),
                };
                let Some(tls::Negotiated { stream, is_http2, common_name }) = negotiated else { return };
                let router = common_name.into_iter().fold(router, R::for_certificate);
                let router = if probes_only { router.for_probes() } else { router };
                match is_http2 {
                    true => Box::pin(http2::serve(world, router, stopping, client, stream, late)).await,
                    false => serve_connection(world, router, stopping, client, stream, late.is_some()).await,
                }
                drop(permit);
            }
        });
    }
}

/// Serves one connection with HTTP/1.1 until it ends. If the client closes it, a request that waits ends at once: hyper
/// reads on while a handler runs, and drops the handler's future when the stream ends. A connection that `is_late` came
/// while the node was nearly out of memory, and serves only one request.
pub async fn serve_connection<R: RequestHandler>(
    world: World,
    router: Arc<R>,
    mut stopping: watch::Receiver<bool>,
    client: ClientInfo,
    stream: BoxStream,
    is_late: bool,
) {
    let idle_deadline = IdleDeadline::new(world.clone());
    let service = service_fn(|request: hyper::Request<hyper::body::Incoming>| {
        let (idle_deadline, is_silent) = (&idle_deadline, R::is_silent(request.uri()));
        let guard = idle_deadline.busy(is_silent || R::may_wait(request.uri()));
        router.handle(request.map(|body| idle_deadline.body(body)), client.clone()).map(move |response| {
            // A stream that may stay silent keeps the phase `BUSY`, which has no deadline.
            if !is_silent {
                idle_deadline.responded();
            }
            Ok::<_, Infallible>(holding(response, guard))
        })
    });
    let stream = TokioIo::new(IdleTrackedStream::new(stream, idle_deadline.clone()));
    let connection = http1::Builder::new()
        // The router writes it, with the clock of the world.
        .auto_date_header(false)
        // See `idle_deadline`.
        .header_read_timeout(None)
        .keep_alive(!is_late)
        .max_buf_size(limits::MAX_HEAD)
        // Writes `X-Consul-Index` as Go does, because scripts search for it.
        .title_case_headers(true)
        .serve_connection(stream, service);
    let mut connection = pin!(connection);
    // It does not matter how the connection ended.
    tokio::select! {
        biased;
        () = evicted(&client.connection) => return,
        _ = paced(&client.connection, connection.as_mut()) => return,
        () = idle_deadline.exhausted() => return,
        _ = stopping.wait_for(|stopping| *stopping) => {}
    }
    // The server stops. An open request gets some time to finish.
    connection.as_mut().graceful_shutdown();
    world.timeout(limits::SHUTDOWN_GRACE, connection).await;
}

/// The response to a connection above a limit. For a client with too many, it has Consul's status.
fn refusal(limit: ExceededLimit) -> Bytes {
    let (status, text) = match limit {
        ExceededLimit::Memory => (
            "503 Service Unavailable",
            "This node is nearly out of memory (limits.memory): try another node, or connect again later",
        ),
        ExceededLimit::Port | ExceededLimit::Client => {
            ("429 Too Many Requests", "Too many connections from this address (limits.http_max_conns_per_client)")
        }
    };
    let head = format!("HTTP/1.1 {status}\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n");
    format!("{head}Content-Length: {}\r\n\r\n{text}", text.len()).into()
}

//! Accepts a bounded number of connections, serves each with HTTP/1.1 or HTTP/2, and closes them.
//!
//! hyper speaks HTTP over the streams of any world. The loop around it is our own, because a server that spawns tasks
//! or sleeps by itself could not run in the simulator.

#[cfg(test)]
mod tests;

use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use futures_util::FutureExt;
use http_body_util::BodyExt;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::sync::watch;

use super::http2;
use super::patience::{Patience, Watched};
use super::reply::Response;
use crate::budget::{Budgets, Connection};
use crate::http::may_wait;
use crate::limits;
use crate::seats::{Admission, Seats};
use crate::tls;
use crate::world::{BoxListener, BoxStream, World};

/// Answers the requests of a connection: the router, etcd's API, or a replacement in tests.
pub(crate) trait Answers: Send + Sync + 'static {
    /// The open requests of one connection with HTTP/2.
    const STREAMS: u32 = limits::HTTP2_STREAMS;
    /// The bytes of one of them that may be unread.
    const STREAM_WINDOW: u32 = limits::HTTP2_STREAM_WINDOW;
    /// Whether clients may speak HTTP/2 without TLS.
    const PLAIN_HTTP2: bool = false;

    /// Whether the answer to a request is a stream that can be silent for any time. It must close its connection.
    fn is_silent(_uri: &http::Uri) -> bool {
        false
    }

    /// What answers a client whose certificate has this name.
    fn for_certificate(self: Arc<Self>, _common_name: String) -> Arc<Self> {
        self
    }

    /// Answers one request.
    fn answer(&self, request: hyper::Request<Body>, client: Client) -> impl Future<Output = Response> + Send;
}

/// The client of a request.
#[derive(Clone)]
pub(crate) struct Client {
    pub address: IpAddr,
    pub connection: Connection,
    /// Whether it connected to a loopback address.
    pub loopback: bool,
}

/// Accepts the connections of one address.
pub(crate) struct Acceptor<R> {
    pub world: World,
    pub router: Arc<R>,
    pub stopping: watch::Receiver<bool>,
    pub seats: Arc<Seats>,
    pub budgets: Arc<Budgets>,
    /// Whether the listener has a loopback address.
    pub loopback: bool,
    /// Does the TLS handshakes, if the listener is for HTTPS.
    pub tls: Option<Tls>,
}

/// The TLS settings of a listener.
#[derive(Clone)]
pub(crate) struct Tls {
    pub acceptor: tls::Acceptor,
    /// The longest time for a handshake.
    pub patience: Duration,
}

impl Tls {
    async fn accept(&self, world: &World, stream: BoxStream) -> Option<tls::Negotiated> {
        match world.timeout(self.patience, self.acceptor.negotiate(stream)).await {
            Some(Ok(stream)) => Some(stream),
            Some(Err(error)) => {
                tracing::debug!(error = tls::explain(&error), "a TLS handshake with a client failed");
                None
            }
            None => None,
        }
    }
}

/// A client that speaks HTTP/2 without TLS begins with `PRI`.
async fn detect_http2(world: &World, stream: BoxStream) -> Option<tls::Negotiated> {
    let mut stream = BufReader::with_capacity(4, stream);
    let is_http2 = world.timeout(limits::HEAD_TIMEOUT, stream.fill_buf()).await?.ok()?.starts_with(b"PR");
    Some(tls::Negotiated { stream: Box::new(stream), is_http2, common_name: None })
}

impl<R: Answers> Acceptor<R> {
    /// Accepts connections in a task of its own, once the sender of `opened` is dropped.
    pub fn spawn(self, listener: BoxListener, opened: Option<watch::Receiver<()>>) {
        self.world.clone().spawn(async move {
            if let Some(mut opened) = opened {
                // Nothing is ever sent.
                let _ = opened.changed().await;
            }
            self.accept(listener).await;
        });
    }

    async fn accept(mut self, listener: BoxListener) {
        loop {
            let accepted = tokio::select! {
                biased;
                _ = self.stopping.wait_for(|stopping| *stopping) => return,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok((stream, peer)) => self.admit(stream, peer),
                Err(error) => {
                    tracing::warn!(%error, "cannot accept an HTTP connection");
                    self.world.sleep(limits::ACCEPT_PAUSE).await;
                }
            }
        }
    }

    fn admit(&self, stream: BoxStream, peer: SocketAddr) {
        match self.seats.admit(peer.ip()) {
            Admission::Granted(seat) => {
                let (world, router, stopping) = (self.world.clone(), self.router.clone(), self.stopping.clone());
                let client =
                    Client { address: peer.ip(), connection: self.budgets.connection(), loopback: self.loopback };
                let tls = self.tls.clone();
                self.world.spawn(async move {
                    let negotiated = match tls {
                        Some(tls) => tls.accept(&world, stream).await,
                        None if R::PLAIN_HTTP2 => detect_http2(&world, stream).await,
                        None => Some(tls::Negotiated { stream, is_http2: false, common_name: None }),
                    };
                    let Some(tls::Negotiated { stream, is_http2, common_name }) = negotiated else { return };
                    let router = common_name.into_iter().fold(router, R::for_certificate);
                    match is_http2 {
                        true => Box::pin(http2::serve(world, router, stopping, client, stream)).await,
                        false => serve_connection(world, router, stopping, client, stream).await,
                    }
                    drop(seat);
                });
            }
            // An answer would need a handshake.
            Admission::ClientFull(_) if self.tls.is_some() => drop(stream),
            Admission::ClientFull(seat) => {
                let world = self.world.clone();
                self.world.spawn(async move {
                    world.timeout(limits::REFUSAL_TIME, refuse(stream)).await;
                    drop(seat);
                });
            }
            // There may be no file descriptors left.
            Admission::Full => drop(stream),
        }
    }
}

/// Serves one connection until it ends. If the client closes it, a request that waits ends at once: hyper reads on while
/// a handler runs, and drops the handler's future when the stream ends.
pub(super) async fn serve_connection<R: Answers>(
    world: World,
    router: Arc<R>,
    mut stopping: watch::Receiver<bool>,
    client: Client,
    stream: BoxStream,
) {
    let patience = Patience::new(world.clone());
    let service = service_fn(|request: hyper::Request<hyper::body::Incoming>| {
        let (patience, is_silent) = (&patience, R::is_silent(request.uri()));
        let answering = patience.busy(is_silent || may_wait(request.uri()));
        router.answer(request.map(|body| patience.body(body)), client.clone()).map(move |answer| {
            if !is_silent {
                patience.answered();
            }
            Ok::<_, Infallible>(holding(answer, answering))
        })
    });
    let stream = TokioIo::new(Watched::new(stream, patience.clone()));
    let connection = http1::Builder::new()
        // The router writes it, with the clock of the world.
        .auto_date_header(false)
        // See `patience`.
        .header_read_timeout(None)
        .max_buf_size(limits::MAX_HEAD)
        // Writes `X-Consul-Index` as Go does, because scripts search for it.
        .title_case_headers(true)
        .serve_connection(stream, service);
    let mut connection = pin!(connection);
    // It does not matter how the connection ended.
    tokio::select! {
        biased;
        _ = connection.as_mut() => return,
        () = patience.exhausted() => return,
        _ = stopping.wait_for(|stopping| *stopping) => {}
    }
    connection.as_mut().graceful_shutdown();
    world.timeout(limits::SHUTDOWN_GRACE, connection).await;
}

/// Keeps a value until the body of an answer is sent or dropped.
pub(crate) fn holding<T: Send + 'static>(
    answer: Response,
    held: T,
) -> hyper::Response<impl HttpBody<Data = Bytes, Error = axum::Error> + Send + 'static> {
    answer.map(|body| {
        body.map_err(move |error| {
            let _ = &held;
            error
        })
    })
}

/// Answers a client with too many connections, as Consul does, without waiting for a request.
async fn refuse(mut stream: BoxStream) {
    const TEXT: &str = "Too many connections from this address (limits.http_max_conns_per_client)";
    let head = "HTTP/1.1 429 Too Many Requests\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n";
    let answer = format!("{head}Content-Length: {}\r\n\r\n{TEXT}", TEXT.len());
    if stream.write_all(answer.as_bytes()).await.is_ok() {
        let _: Result<(), std::io::Error> = stream.shutdown().await;
    }
}

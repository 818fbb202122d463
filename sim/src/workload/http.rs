//! A client's connection: HTTP/1.1 over a world's network, one request at a time.

use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::rt::Executor;
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use quorate::world::World;

use crate::node::ETCD;

/// A violation shows so many bytes of a body.
const SHOWN_BYTES: usize = 500;

/// A connection to one server, opened when it is needed.
pub struct Http {
    world: World,
    server: SocketAddr,
    /// The secret of its token, or nothing.
    pub token: String,
    /// `Cache-Control`, or nothing.
    pub cache_control: &'static str,
    open: Option<SendRequest<Full<Bytes>>>,
}

/// Runs the tasks of an HTTP/2 connection.
#[derive(Clone)]
pub(super) struct Http2Tasks(pub World);

impl<F: Future<Output = ()> + Send + 'static> Executor<F> for Http2Tasks {
    fn execute(&self, task: F) {
        self.0.spawn(task);
    }
}

/// A request that is sent when it is awaited.
pub type Sending<'a> = Pin<Box<dyn Future<Output = Reply> + Send + 'a>>;

/// What came of a request.
#[derive(Debug)]
pub enum Reply {
    /// The server never had the request.
    NotSent,
    /// No whole response came: the connection broke, or the client gave up.
    Lost,
    /// The server's response.
    Response {
        /// The status code.
        status: u16,
        /// `X-Consul-Index`, or 0.
        index: u64,
        /// `X-Quorate-Fence`.
        fence: Option<u64>,
        /// `X-Quorate-Lease-Ms`.
        lease: Option<Duration>,
        /// `X-Quorate-Epoch`, or 0.
        epoch: u64,
        /// `X-Consul-LastContact`, or 0.
        contact: Duration,
        /// Of a response that has passed a cache: `Age`, or 0.
        age: Option<Duration>,
        /// The body.
        body: Bytes,
    },
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reply::NotSent => f.write_str("nothing (no connection)"),
            Reply::Lost => f.write_str("nothing (a timeout, or a lost connection)"),
            Reply::Response { status, index, fence, body, .. } => {
                write!(f, "{status} {}", excerpt(body))?;
                if *index > 0 {
                    write!(f, " (index {index})")?;
                }
                fence.map_or(Ok(()), |fence| write!(f, " (fence {fence})"))
            }
        }
    }
}

/// The start of a body, on one line.
pub fn excerpt(body: &[u8]) -> String {
    let start = String::from_utf8_lossy(&body[..body.len().min(SHOWN_BYTES)]).replace(char::is_control, " ");
    if body.len() > SHOWN_BYTES { format!("{start}… ({} bytes)", body.len()) } else { start.trim_end().into() }
}

/// The lines of a violation that follow its sentence.
pub fn mismatch(request: &str, expected: &str, actual: impl fmt::Display) -> String {
    format!("\n  request:  {}\n  expected: {expected}\n  actual:   {actual}", request.trim_end())
}

impl Http {
    /// Speaks to this server.
    pub fn new(world: &World, server: SocketAddr) -> Self {
        Http { world: world.clone(), server, token: String::new(), cache_control: "", open: None }
    }

    /// Whom it speaks to.
    pub fn server(&self) -> SocketAddr {
        self.server
    }

    /// Hangs up and speaks to another server.
    pub fn switch_to(&mut self, server: SocketAddr) {
        self.server = server;
        self.open = None;
    }

    /// Sends a request and waits for its response, at most for `timeout`. A request that is given up is hung up on.
    pub fn send<'a>(
        &'a mut self,
        method: Method,
        path: &'a str,
        id: Option<&'a str>,
        body: impl Into<Bytes>,
        timeout: Duration,
    ) -> Sending<'a> {
        self.send_boxed(method, path, id, body.into(), timeout)
    }

    /// Not generic, and boxed: otherwise each workload would have its own copies of hyper's client.
    fn send_boxed<'a>(
        &'a mut self,
        method: Method,
        path: &'a str,
        id: Option<&'a str>,
        body: Bytes,
        timeout: Duration,
    ) -> Sending<'a> {
        Box::pin(self.request(method, path, id, body, timeout))
    }

    async fn request(&mut self, method: Method, path: &str, id: Option<&str>, body: Bytes, timeout: Duration) -> Reply {
        let world = self.world.clone();
        let mut request = Request::builder().method(method).uri(path).header("Host", "simulated");
        if let Some(id) = id {
            request = request.header("X-Quorate-Request-Id", id);
        }
        if !self.token.is_empty() {
            let name = if self.server.port() == ETCD { "Authorization" } else { "X-Consul-Token" };
            request = request.header(name, &self.token);
        }
        if !self.cache_control.is_empty() {
            request = request.header("Cache-Control", self.cache_control);
        }
        let request = request.body(Full::new(body)).expect("the parts are well-formed");
        let mut sent = false;
        let result = world.timeout(timeout, self.exchange(request, &mut sent)).await.flatten();
        match result {
            Some(reply) => reply,
            None => {
                self.open = None;
                if sent { Reply::Lost } else { Reply::NotSent }
            }
        }
    }

    /// Connects if necessary, sends the request, and reads the whole response. Sets `sent` as soon as the server may
    /// have the request, so that the caller knows this even after a timeout.
    async fn exchange(&mut self, request: Request<Full<Bytes>>, sent: &mut bool) -> Option<Reply> {
        if self.open.as_ref().is_none_or(SendRequest::is_closed) {
            self.open = None;
            let stream = self.world.net.connect(self.server).await.ok()?;
            let (open, connection) = http1::handshake(TokioIo::new(stream)).await.ok()?;
            self.world.spawn(async move {
                // It ends with an error when either side hangs up, which both may.
                let _ = connection.await;
            });
            self.open = Some(open);
        }
        let open = self.open.as_mut()?;
        open.ready().await.ok()?;
        *sent = true;
        let response = open.send_request(request).await.ok()?;
        let status = response.status().as_u16();
        let number =
            |name: &str| response.headers().get(name).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
        let [index, epoch] = ["X-Consul-Index", "X-Quorate-Epoch"].map(|name| number(name).unwrap_or(0));
        let time = |name| number(name).map(Duration::from_millis);
        let (fence, lease) = (number("X-Quorate-Fence"), time("X-Quorate-Lease-Ms"));
        let contact = time("X-Consul-LastContact").unwrap_or_default();
        let age = response.headers().contains_key("X-Cache").then(|| Duration::from_secs(number("Age").unwrap_or(0)));
        let body = response.into_body().collect().await.ok()?.to_bytes();
        Some(Reply::Response { status, index, fence, lease, epoch, contact, age, body })
    }
}

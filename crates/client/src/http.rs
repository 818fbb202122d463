//! A connection to an agent. It sends one request after the other, and limits every wait and the size of every
//! response.
//!
//! An agent can close an idle connection. If a request cannot be sent for this reason, it is sent again on a new
//! connection. This is safe, because the agent has not seen it. A request that gets 403 is sent again if the token file
//! has a new token. No other request is repeated.

use std::error::Error as _;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::{BodyExt, Either, Full};
use hyper::body::{Body, Incoming};
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{AUTHORIZATION, HOST, HeaderName, HeaderValue};
use hyper::{HeaderMap, Method, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use tokio::sync::Mutex;

use super::address::Address;
use super::cause::FailureCause;
use super::fence::{FencedWriteKind, WriteFencing};
use super::hidden::{ANONYMOUS, HiddenResults};
use super::path;
use super::snapshot::UploadBody;
use super::token::ReloadableToken;
use crate::error::{Error, Result};
use crate::limits;
use crate::tls;
use crate::world::{BoxStream, Instant, Task, World};

/// A client of one agent.
pub struct Http {
    world: World,
    address: Address,
    token: Arc<ReloadableToken>,
    /// The datacenter of requests that name none. `None` is the agent's own.
    datacenter: Option<String>,
    hidden: Option<Arc<HiddenResults>>,
    /// Where the address comes from, for the errors of connections.
    pub(crate) origin: Option<Arc<str>>,
    /// The header `Authorization`, for a proxy in front of the agent.
    pub(crate) basic_auth: Option<HeaderValue>,
    pub(crate) fencing: Option<Arc<WriteFencing>>,
    /// Locked during a request, so other users of this client wait.
    connection: Mutex<Option<HttpConnection>>,
}

type RequestBody = Either<Full<Bytes>, UploadBody>;

struct HttpConnection {
    sender: SendRequest<RequestBody>,
    /// The task that reads and writes. Its result says why the connection has ended.
    task: Task<hyper::Result<()>>,
}

impl HttpConnection {
    /// Why a request failed. After that, this connection cannot be used again.
    async fn cause(&mut self, world: &World, error: hyper::Error) -> String {
        // The connection can end before the request is sent, if the server refuses the client's certificate.
        if (error.is_canceled() || error.is_closed())
            && let Some(Ok(Err(earlier))) = world.timeout(limits::CLIENT_CAUSE, &mut self.task).await
        {
            return cause(&earlier);
        }
        cause(&error)
    }
}

/// A request to the agent.
#[derive(Debug, Clone)]
pub struct Request {
    /// GET, PUT, DELETE…
    pub method: Method,
    /// Percent-encoded, with its query: `/v1/kv/a%20b?raw`.
    pub path: String,
    /// Additional headers.
    pub headers: HeaderMap,
    /// Can be empty.
    pub body: Bytes,
    /// How long the agent can take to respond. For a blocking query, add its wait.
    pub patience: Duration,
}

impl Request {
    /// A request without a body and without a wait.
    pub fn new(method: Method, path: String) -> Request {
        Request { method, path, headers: HeaderMap::new(), body: Bytes::new(), patience: limits::CLIENT_PATIENCE }
    }
}

/// The agent's response, with any status.
#[derive(Debug)]
pub struct Reply {
    /// The status.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The body, at most [`limits::CLIENT_REPLY`].
    pub body: Bytes,
}

impl Reply {
    /// The value of a numeric header.
    pub fn number(&self, name: &str) -> Option<u64> {
        self.headers.get(name)?.to_str().ok()?.parse().ok()
    }

    /// The error for an unexpected response.
    pub fn error(&self, address: &Address) -> Error {
        let text = String::from_utf8_lossy(&self.body);
        let text = text.trim();
        let text = text.char_indices().nth(MAX_ERROR_TEXT).map_or(text, |(cut, _)| &text[..cut]);
        // `Error::http_status` reads the beginning of this message.
        let message = match text {
            "" => format!("{address} answered {}", self.status),
            text => format!("{address} answered {}: {text}", self.status.as_u16()),
        };
        match self.status {
            StatusCode::PAYLOAD_TOO_LARGE => Error::TooLarge(message),
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => Error::Retry(message),
            _ if matches!(
                FailureCause::of_body(text),
                Some(FailureCause::NoPathToDatacenter | FailureCause::InvalidSession)
            ) =>
            {
                Error::Request(message)
            }
            // Consul responds with 500 for a wrong number as well as for a lost leader. So the client cannot know
            // whether something was done.
            status if status.is_server_error() => Error::Unknown(message),
            _ => Error::Request(message),
        }
    }
}

/// The beginning of a response on a new connection.
pub(super) enum Opened {
    /// The headers, and a body that arrives in pieces.
    Stream(HeaderMap, Incoming),
    /// A response with another status than 200.
    Reply(Reply),
}

/// Longer error texts are cut, because a proxy can respond with a whole page.
const MAX_ERROR_TEXT: usize = 1000;

const TOKEN: HeaderName = HeaderName::from_static("x-consul-token");

impl Http {
    /// Creates a client. It connects at its first request.
    ///
    /// # Errors
    /// `Request` if the token contains bytes that a header cannot contain.
    pub fn new(world: World, address: Address, token: Option<&str>) -> Result<Http> {
        Ok(Http {
            world,
            address,
            token: ReloadableToken::new(token)?.into(),
            datacenter: None,
            hidden: None,
            origin: None,
            basic_auth: None,
            fencing: None,
            connection: Mutex::new(None),
        })
    }

    /// Reads this file when a request is refused with 403, and repeats the request if the file has another token.
    pub fn with_token_file(self, file: Option<PathBuf>) -> Http {
        Http { token: self.token.with_file(file).into(), ..self }
    }

    /// Makes every request go to this datacenter, unless it names one itself.
    pub fn in_datacenter(self, datacenter: Option<String>) -> Http {
        Http { datacenter, ..self }
    }

    /// Notes there when permissions hide results from this client, or from [another](Http::another) one.
    #[doc(hidden)]
    pub fn noting_hidden(self, hidden: Arc<HiddenResults>) -> Http {
        Http { hidden: Some(hidden), ..self }
    }

    /// The address of the agent.
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// A client of the same agent with its own connection. Use it for requests that wait for long.
    pub fn another(&self) -> Http {
        let (world, address, token) = (self.world.clone(), self.address.clone(), self.token.clone());
        Http {
            world,
            address,
            token,
            datacenter: self.datacenter.clone(),
            hidden: self.hidden.clone(),
            origin: self.origin.clone(),
            basic_auth: self.basic_auth.clone(),
            fencing: self.fencing.clone(),
            connection: Mutex::new(None),
        }
    }

    /// The world that this client uses.
    pub fn world(&self) -> &World {
        &self.world
    }

    /// The current token. It changes when the token file does.
    pub(super) fn token(&self) -> Option<HeaderValue> {
        self.token.get()
    }

    pub(super) fn datacenter(&self) -> Option<&str> {
        self.datacenter.as_deref()
    }

    pub(super) fn now(&self) -> Instant {
        self.world.clock.now()
    }

    /// Sends a request and waits for the response.
    ///
    /// # Errors
    /// `Retry` if nothing was sent, or if the response to a read was lost. `Unknown` if the response to a write was
    /// lost. `TooLarge` if the response exceeds [`limits::CLIENT_REPLY`].
    pub async fn send(&self, request: Request) -> Result<Reply> {
        match &self.fencing {
            Some(fencing) if let Some(write) = FencedWriteKind::of(&request) => {
                Box::pin(self.send_fenced(fencing, write, request)).await
            }
            _ => self.send_as_is(request).await,
        }
    }

    pub(crate) async fn send_as_is(&self, request: Request) -> Result<Reply> {
        let mut is_repeated = false;
        loop {
            let sent = self.token.get();
            let reply = self.send_once(&request).await?;
            if is_repeated || !self.token.is_replaced(&self.world, sent, reply.status).await {
                return Ok(reply);
            }
            is_repeated = true;
        }
    }

    async fn send_once(&self, request: &Request) -> Result<Reply> {
        let mut connection = self.connection.lock().await;
        // The place stays empty during the request. If the request fails or is dropped, the connection cannot be used
        // again.
        let reused = connection.take();
        let (mut used, fresh) = match reused {
            Some(open) if !open.sender.is_closed() => (open, false),
            _ => (self.connect().await?, true),
        };
        let timeout = request.patience;
        let exchange = async {
            match self.exchange(&mut used, request).await {
                Err(RequestFailure::Unsent(_)) if !fresh => {
                    used = self.connect().await.map_err(RequestFailure::Known)?;
                    self.exchange(&mut used, request).await
                }
                outcome => outcome,
            }
        };
        let outcome = self.world.timeout(timeout, exchange).await;
        let outcome = outcome.unwrap_or_else(|| Err(RequestFailure::Lost(format!("no answer within {timeout:?}"))));
        match outcome {
            Ok(reply) => {
                *connection = Some(used);
                Ok(reply)
            }
            Err(failure) => Err(self.explain(failure, &request.method)),
        }
    }

    /// Sends a request on a new connection. If the status is 200, the caller reads the body.
    ///
    /// # Errors
    /// As [`Http::send`].
    pub(super) async fn open(&self, request: &Request) -> Result<Opened> {
        let sent = self.token.get();
        match self.open_once(request).await? {
            Opened::Reply(reply) if self.token.is_replaced(&self.world, sent, reply.status).await => {
                self.open_once(request).await
            }
            opened => Ok(opened),
        }
    }

    async fn open_once(&self, request: &Request) -> Result<Opened> {
        let mut connection = self.connect().await?;
        let opening = async {
            let response = self.begin(&mut connection, self.message(request).map_err(RequestFailure::Known)?).await?;
            let (head, body) = response.into_parts();
            if head.status == StatusCode::OK {
                return Ok(Opened::Stream(head.headers, body));
            }
            let body = self.body(body).await?;
            Ok(Opened::Reply(Reply { status: head.status, headers: head.headers, body }))
        };
        let timeout = request.patience;
        let opened = self.world.timeout(timeout, opening).await;
        let opened = opened.unwrap_or_else(|| Err(RequestFailure::Lost(format!("no answer within {timeout:?}"))));
        opened.map_err(|failure| self.explain(failure, &request.method))
    }

    /// Begins a request with a body in pieces, on a new connection. The result sends it and waits for the response,
    /// without a timeout.
    ///
    /// # Errors
    /// As [`Http::send`].
    pub(super) async fn upload(
        &self,
        request: &Request,
        body: UploadBody,
    ) -> Result<impl Future<Output = Result<Reply>> + Send + use<>> {
        let (message, method) = (self.message(request)?.map(|_| Either::Right(body)), request.method.clone());
        let (client, mut connection) = (self.another(), self.connect().await?);
        Ok(async move {
            client.exchange_message(&mut connection, message).await.map_err(|failure| client.explain(failure, &method))
        })
    }

    async fn exchange(
        &self,
        connection: &mut HttpConnection,
        request: &Request,
    ) -> std::result::Result<Reply, RequestFailure> {
        self.exchange_message(connection, self.message(request).map_err(RequestFailure::Known)?).await
    }

    async fn exchange_message(
        &self,
        connection: &mut HttpConnection,
        message: hyper::Request<RequestBody>,
    ) -> std::result::Result<Reply, RequestFailure> {
        let (head, body) = self.begin(connection, message).await?.into_parts();
        let body = self.body(body).await?;
        Ok(Reply { status: head.status, headers: head.headers, body })
    }

    /// Sends a request and waits for the headers of the response.
    async fn begin(
        &self,
        connection: &mut HttpConnection,
        message: hyper::Request<RequestBody>,
    ) -> std::result::Result<hyper::Response<Incoming>, RequestFailure> {
        if let Err(error) = connection.sender.ready().await {
            return Err(RequestFailure::Unsent(connection.cause(&self.world, error).await));
        }
        let mut error = match connection.sender.try_send_request(message).await {
            Ok(response) => {
                if let Some(hidden) = &self.hidden {
                    hidden.observe(response.status(), response.headers());
                }
                return Ok(response);
            }
            Err(error) => error,
        };
        let unsent = error.take_message().is_some();
        let reason = connection.cause(&self.world, error.into_error()).await;
        Err(if unsent { RequestFailure::Unsent(reason) } else { RequestFailure::Lost(reason) })
    }

    async fn body(&self, mut body: Incoming) -> std::result::Result<Bytes, RequestFailure> {
        let too_large = || {
            let (address, max) = (&self.address, limits::CLIENT_REPLY / limits::MIB);
            RequestFailure::Known(Error::TooLarge(format!(
                "the answer of {address} is larger than {max} MiB: ask for less"
            )))
        };
        let announced = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        if announced > limits::CLIENT_REPLY {
            return Err(too_large());
        }
        let mut all = BytesMut::with_capacity(announced.min(limits::MIB));
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|e| RequestFailure::Lost(e.to_string()))?;
            let data = frame.data_ref().map(Bytes::as_ref).unwrap_or_default();
            if all.len() + data.len() > limits::CLIENT_REPLY {
                return Err(too_large());
            }
            all.extend_from_slice(data);
        }
        Ok(all.freeze())
    }

    fn message(&self, request: &Request) -> Result<hyper::Request<RequestBody>> {
        let targeted = self.datacenter.as_ref().and_then(|datacenter| path::with_datacenter(&request.path, datacenter));
        let uri: Uri = targeted
            .as_ref()
            .unwrap_or(&request.path)
            .parse()
            .map_err(|_| Error::Request(format!("the path is too long: {} bytes", request.path.len())))?;
        let host = self.address.socket().map_or_else(|| self.address.to_string(), |_| "localhost".into());
        let mut builder = hyper::Request::builder().method(&request.method).uri(uri).header(HOST, host);
        if let Some(token) = self.token.get() {
            builder = builder.header(TOKEN, token);
        } else if self.hidden.is_some() {
            builder = builder.header(ANONYMOUS, "true");
        }
        if let Some(headers) = builder.headers_mut() {
            headers.extend(self.basic_auth.clone().map(|value| (AUTHORIZATION, value)));
            headers.extend(request.headers.clone());
        }
        let message = builder.body(Either::Left(Full::new(request.body.clone())));
        message.map_err(|e| Error::Request(format!("cannot be sent to {}: {e}", self.address)))
    }

    async fn connect(&self) -> Result<HttpConnection> {
        // A TLS handshake takes kilobytes, and callers hold this future inside theirs.
        let stream = Box::pin(connect(&self.world, &self.address)).await.map_err(|error| match &self.origin {
            Some(origin) => Error::Retry(format!("{error}. {origin}")),
            None => error,
        })?;
        let (sender, driver) = http1::handshake(TokioIo::new(stream))
            .await
            .map_err(|e| Error::Retry(format!("cannot speak HTTP with {}: {e}", self.address)))?;
        Ok(HttpConnection { sender, task: self.world.spawn(driver) })
    }

    fn explain(&self, failure: RequestFailure, method: &Method) -> Error {
        let address = &self.address;
        match failure {
            RequestFailure::Known(error) => error,
            RequestFailure::Unsent(reason) => Error::Retry(format!("cannot reach {address}: {reason}")),
            RequestFailure::Lost(reason) if method.is_safe() => {
                Error::Retry(format!("lost the answer of {address}: {reason}"))
            }
            RequestFailure::Lost(reason) => Error::Unknown(format!(
                "lost the answer of {address}: {reason}; the write may or may not have been applied, read to find out"
            )),
        }
    }
}

enum RequestFailure {
    /// Nothing was sent.
    Unsent(String),
    /// The request was sent, but there is no complete response.
    Lost(String),
    /// Another error.
    Known(Error),
}

/// The error of a connection. A server that needs another certificate may say so only after the first request.
fn cause(error: &hyper::Error) -> String {
    let mut cause = error.source();
    while let Some(inner) = cause {
        if let Some(io) = inner.downcast_ref::<io::Error>() {
            return tls::explain(io);
        }
        cause = inner.source();
    }
    error.to_string()
}

/// Connects to an address. If a name has several IP addresses, it takes the first that responds.
///
/// # Errors
/// `Retry` with the address and the cure. Nothing was sent.
pub async fn connect(world: &World, address: &Address) -> Result<BoxStream> {
    let attempt = async {
        let ips = match address.host.parse::<IpAddr>() {
            _ if address.socket().is_some() => Vec::new(),
            Ok(ip) => vec![ip],
            Err(_) => world.net.resolve(&address.host).await?,
        };
        let (host, mut outcome) = match address.socket() {
            Some(path) => ("localhost", world.net.connect_path(path).await),
            None => (&*address.host, Err(io::Error::new(io::ErrorKind::NotFound, "the name has no address"))),
        };
        for ip in ips {
            outcome = world.net.connect(SocketAddr::new(ip, address.port)).await;
            if outcome.is_ok() {
                break;
            }
        }
        match &address.tls {
            Some(client) => tls::connect(world, outcome?, host, client, Some("http/1.1")).await,
            None => outcome,
        }
    };
    match world.timeout(limits::CLIENT_CONNECT, attempt).await {
        Some(Ok(stream)) => Ok(stream),
        Some(Err(e)) if e.kind() == io::ErrorKind::ConnectionRefused => Err(Error::Retry(format!(
            "connection refused at {address}: is the agent running? Set -http-addr or CONSUL_HTTP_ADDR if it is elsewhere"
        ))),
        Some(Err(e)) => Err(Error::Retry(format!("cannot connect to {address}: {}", tls::explain(&e)))),
        None => Err(Error::Retry(format!("cannot connect to {address} within {:?}", limits::CLIENT_CONNECT))),
    }
}

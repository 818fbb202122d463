//! A client of etcd's gRPC, for unary calls and one watch. `quorate etcd import` reads with it.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use axum::body::Body;
use bytes::{Buf, Bytes, BytesMut};
use futures_util::stream;
use http::header::{CONTENT_TYPE, TE};
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode;
use prost::Message;
use tokio::sync::mpsc;

use super::messages::{
    AuthenticateRequest, AuthenticateResponse, Empty, WatchCreateRequest, WatchRequest, WatchResponse,
};
use crate::client::address::Address;
use crate::error::{Error, Result};
use crate::forward::HyperExecutor;
use crate::limits;
use crate::serve::dial::dial;
use crate::serve::grpc::{GRPC, GRPC_MESSAGE, GRPC_STATUS, MessagePrefix, PREFIX, frame};
use crate::tls;
use crate::world::World;

/// Timeout for connecting to the source etcd of an import, and for each call to it.
const ETCD_IMPORT_TIMEOUT: Duration = Duration::from_secs(60);

pub struct EtcdClient {
    world: World,
    /// The scheme and the host.
    origin: String,
    sender: SendRequest<Body>,
    token: Option<HeaderValue>,
}

type BoxedError = Box<dyn std::error::Error + Send + Sync>;

fn failed(origin: &str, reason: impl std::fmt::Display) -> Error {
    Error::Operator(format!("{origin}: {reason}"))
}

async fn within_timeout<T>(world: &World, future: impl Future<Output = T>) -> Result<T, BoxedError> {
    world.timeout(ETCD_IMPORT_TIMEOUT, future).await.ok_or_else(|| "it does not answer".into())
}

impl EtcdClient {
    /// # Errors
    /// The server cannot be reached, or its certificate is not accepted.
    pub async fn connect(world: &World, address: &Address) -> Result<EtcdClient> {
        let origin = format!("{}://{address}", if address.tls.is_some() { "https" } else { "http" });
        let open = dial(world, address, Some("h2"));
        let stream = world.timeout(ETCD_IMPORT_TIMEOUT, open).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()));
        let stream =
            stream.map_err(|error| failed(&origin, tls::advice(&error).unwrap_or_else(|| error.to_string())))?;
        let (sender, connection) = http2::handshake(HyperExecutor(world.clone()), TokioIo::new(stream))
            .await
            .map_err(|error| failed(&origin, error))?;
        world.spawn(connection);
        Ok(EtcdClient { world: world.clone(), origin, sender, token: None })
    }

    /// Logs in for the following calls. After a failure they have no token.
    ///
    /// # Errors
    /// As [`EtcdClient::call`].
    pub async fn authenticate(&mut self, name: String, password: String) -> Result<()> {
        // etcd can refuse even a login for a token that has ended.
        self.token = None;
        let response: AuthenticateResponse =
            self.call("Auth/Authenticate", &AuthenticateRequest { name, password }).await?;
        self.token = Some(response.token.try_into().map_err(|_| failed(&self.origin, "its token is malformed"))?);
        Ok(())
    }

    /// # Errors
    /// [`Error::Operator`] with the server's words, or with why it has not responded.
    pub async fn call<A: Message + Default>(&mut self, name: &str, request: &impl Message) -> Result<A> {
        let response = self.exchange(name, frame(request, request.encoded_len()).into()).await;
        response.and_then(|bytes| Ok(A::decode(bytes)?)).map_err(|reason| failed(&self.origin, reason))
    }

    /// Opens a stream with one watch.
    ///
    /// # Errors
    /// As [`EtcdClient::call`].
    pub async fn watch(&mut self, create: WatchCreateRequest) -> Result<EtcdClientWatch> {
        let (requests, mut queued) = mpsc::channel(1);
        let _ = requests.try_send(WatchRequest { create_request: Some(create), ..WatchRequest::default() });
        let encode = |request: WatchRequest| Ok::<_, Infallible>(frame(&request, request.encoded_len()));
        let body = Body::from_stream(stream::poll_fn(move |cx| queued.poll_recv(cx).map(|next| next.map(encode))));
        let world = self.world.clone();
        let opened = within_timeout(&world, self.send("Watch/Watch", body)).await.and_then(|opened| opened);
        let (head, responses) = opened.map_err(|reason| failed(&self.origin, reason))?.into_parts();
        Ok(EtcdClientWatch {
            origin: self.origin.clone(),
            requests,
            responses,
            status: head.headers,
            buffer: BytesMut::new(),
        })
    }

    async fn send(&mut self, name: &str, body: Body) -> Result<Response<Incoming>, BoxedError> {
        let request = Request::post(format!("{}/etcdserverpb.{name}", self.origin));
        let mut request = request.header(CONTENT_TYPE, GRPC).header(TE, "trailers").body(body)?;
        request.headers_mut().extend(self.token.clone().map(|token| (http::HeaderName::from_static("token"), token)));
        let hint =
            |error| format!("{error}. Is this the client URL of an etcd, with the right scheme and certificate?");
        let response = self.sender.send_request(request).await.map_err(hint)?;
        if response.status() != StatusCode::OK {
            return Err(format!("it answers {}, which is not gRPC", response.status()).into());
        }
        Ok(response)
    }

    /// The timeout is for each part of the response, so that a large one can pass a slow link.
    async fn exchange(&mut self, name: &str, body: Body) -> Result<Bytes, BoxedError> {
        let world = self.world.clone();
        let (head, body) = within_timeout(&world, self.send(name, body)).await??.into_parts();
        let (mut body, mut status, mut bytes) =
            (Limited::new(body, limits::ETCD_ANSWER), head.headers, BytesMut::new());
        while let Some(frame) = within_timeout(&world, body.frame()).await? {
            match frame?.into_data() {
                Ok(data) => bytes.extend_from_slice(&data),
                Err(frame) => status = frame.into_trailers().unwrap_or_default(),
            }
        }
        check_status(&status)?;
        if bytes.len() < PREFIX {
            return Err("its answer has no message".into());
        }
        bytes.advance(PREFIX);
        Ok(bytes.freeze())
    }
}

pub struct EtcdClientWatch {
    origin: String,
    requests: mpsc::Sender<WatchRequest>,
    responses: Incoming,
    /// The headers, and then the trailers.
    status: HeaderMap,
    buffer: BytesMut,
}

impl EtcdClientWatch {
    /// Requests a response without events. etcd ignores that while the watch is behind, so the caller repeats it.
    pub fn request_progress(&self) {
        let _ = self.requests.try_send(WatchRequest { progress_request: Some(Empty {}), ..WatchRequest::default() });
    }

    /// The caller bounds the wait. Nothing is lost if the future is dropped.
    ///
    /// # Errors
    /// [`Error::Operator`] if the stream has ended.
    pub async fn receive(&mut self) -> Result<WatchResponse> {
        self.read().await.map_err(|reason| failed(&self.origin, reason))
    }

    async fn read(&mut self) -> Result<WatchResponse, BoxedError> {
        loop {
            if let Some(MessagePrefix { length, .. }) = MessagePrefix::read(&self.buffer) {
                if length > limits::ETCD_ANSWER {
                    return Err("its message is too large".into());
                }
                if self.buffer.len() >= PREFIX + length {
                    return Ok(WatchResponse::decode(self.buffer.split_to(PREFIX + length).freeze().slice(PREFIX..))?);
                }
            }
            let Some(frame) = self.responses.frame().await else {
                check_status(&self.status)?;
                return Err("it has ended the watch".into());
            };
            match frame?.into_data() {
                Ok(data) => self.buffer.extend_from_slice(&data),
                Err(frame) => self.status = frame.into_trailers().unwrap_or_default(),
            }
        }
    }
}

fn check_status(headers: &HeaderMap) -> Result<(), String> {
    if headers.get(GRPC_STATUS).is_some_and(|status| status == "0") {
        return Ok(());
    }
    let message = headers.get(GRPC_MESSAGE).map(|text| percent_decode(text.as_bytes()).decode_utf8_lossy());
    Err(message.map_or("its answer has no status".into(), |text| text.escape_debug().to_string()))
}

//! Reads requests and writes answers, as gRPC or as JSON. Handlers see only messages.
//!
//! gRPC puts five bytes before each message, and the status into trailers. The gateway has one JSON document for each
//! message, and wraps those of a stream in `{"result": …}`.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt};
use http::header::{CONNECTION, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::{Value, json};
use tokio::sync::OwnedSemaphorePermit;

use super::json::Json;
use super::status::{self, Code, Status};
use super::{Call, Health, Service};
use crate::error::Error;
use crate::limits;

pub(super) const GRPC: &str = "application/grpc";
pub(super) const GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
pub(super) const GRPC_MESSAGE: HeaderName = HeaderName::from_static("grpc-message");
/// A flag for compression, and the length.
pub(super) const PREFIX: usize = 5;

pub(super) trait Message: prost::Message + Json + 'static {}
impl<M: prost::Message + Json + 'static> Message for M {}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    Grpc,
    Json,
}

/// The messages that a client sends in one call.
pub(super) struct Requests {
    service: Arc<Service>,
    pub format: Format,
    body: Body,
    has_ended: bool,
    buffer: BytesMut,
    /// The room that the buffer takes.
    room: Vec<OwnedSemaphorePermit>,
}

fn malformed(why: impl std::fmt::Display) -> Status {
    // The path of a nested field can be long, and the cause comes last.
    let why = why.to_string();
    let why = &why[why.ceil_char_boundary(why.len().saturating_sub(200))..];
    Status::new(Code::InvalidArgument, format!("the request is malformed: {why}"))
}

impl Requests {
    pub fn new(service: Arc<Service>, format: Format, body: Body) -> Requests {
        let (buffer, room) = Default::default();
        Requests { service, format, body, has_ended: false, buffer, room }
    }

    /// The only message of a call.
    pub async fn one<M: Message>(mut self) -> Result<M, Status> {
        let (service, format) = (self.service.clone(), self.format);
        match service.world.timeout(limits::BODY_TIMEOUT, self.next()).await {
            None => Err(Status::new(Code::DeadlineExceeded, "the request has not arrived in time")),
            Some(Ok(None)) if format == Format::Grpc => Err(malformed("it has no message")),
            Some(message) => message.map(Option::unwrap_or_default),
        }
    }

    /// The next message. `None` when the client has closed its side. Dropping the future loses nothing.
    pub async fn next<M: Message>(&mut self) -> Result<Option<M>, Status> {
        match self.format {
            Format::Grpc => self.next_frame().await?.map(|bytes| M::decode(bytes).map_err(malformed)).transpose(),
            Format::Json => {
                let Some(document) = self.next_document().await? else { return Ok(None) };
                let message = M::from_json(&document, &[]).map_err(malformed)?;
                if message.encoded_len() > limits::MAX_ETCD_REQUEST {
                    Err(status::TOO_LARGE)
                } else {
                    Ok(Some(message))
                }
            }
        }
    }

    async fn next_frame(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(&[is_compressed, a, b, c, d]) = self.buffer.first_chunk() {
                let length = u32::from_be_bytes([a, b, c, d]) as usize;
                if is_compressed != 0 {
                    return Err(Status::new(Code::Unimplemented, "compressed requests are not supported"));
                } else if length > limits::MAX_ETCD_REQUEST {
                    return Err(status::TOO_LARGE);
                } else if self.buffer.len() >= PREFIX + length {
                    self.buffer.advance(PREFIX);
                    let message = self.buffer.split_to(length).freeze();
                    if self.buffer.is_empty() {
                        (self.buffer, self.room) = Default::default();
                    }
                    return Ok(Some(message));
                }
            }
            if !self.receive().await? {
                return if self.buffer.is_empty() { Ok(None) } else { Err(malformed("it ends inside a message")) };
            }
        }
    }

    /// The gateway reads the whole body first.
    async fn next_document(&mut self) -> Result<Option<Value>, Status> {
        while self.receive().await? {
            if self.buffer.len() > limits::ETCD_JSON_REQUEST {
                return Err(status::TOO_LARGE);
            }
        }
        let mut documents = serde_json::Deserializer::from_slice(&self.buffer).into_iter();
        let (document, length) = (documents.next().transpose().map_err(malformed)?, documents.byte_offset());
        self.buffer.advance(length);
        Ok(document)
    }

    /// Adds to the buffer. `false` at the end of the body.
    async fn receive(&mut self) -> Result<bool, Status> {
        let frame = if self.has_ended { None } else { self.body.frame().await };
        self.has_ended = frame.is_none();
        let Some(frame) = frame else { return Ok(false) };
        self.buffer.extend_from_slice(&frame.map_err(|_| malformed("it ends early"))?.into_data().unwrap_or_default());
        while self.room.len() < self.buffer.len() / limits::ETCD_REQUEST_UNIT {
            self.room.push(self.service.requests.clone().try_acquire_owned().map_err(|_| status::TOO_MANY_REQUESTS)?);
        }
        Ok(true)
    }
}

/// A message as gRPC sends it.
pub(super) fn frame(message: &impl prost::Message, length: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(PREFIX + length);
    bytes.put_u8(0);
    bytes.put_u32(length as u32);
    message.encode_raw(&mut bytes);
    bytes
}

/// Encoded bytes, which keep their room until they are sent.
struct Reserved {
    bytes: Vec<u8>,
    _room: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Reserved {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Format {
    /// The answer of a call with one message.
    pub async fn answer<M: Message>(self, service: &Service, message: M) -> Result<Response<Body>, Status> {
        let bytes = self.encode(service, message, |document| document.to_string()).await?;
        Ok(self.respond(match self {
            Format::Json => Body::from(bytes),
            Format::Grpc => body(stream::iter([Frame::data(bytes), Frame::trailers(trailers(None))])),
        }))
    }

    /// The answer of a call with many messages. It ends with the first error, when the server stops, or without a
    /// leader if the client requires one. A message is made only when the client has room for it.
    pub fn stream<M: Message>(self, call: &Call, messages: BoxStream<'static, Result<M, Status>>) -> Response<Body> {
        let open = Some((call.service.clone(), messages.take_until(Box::pin(interrupted(call)))));
        let frames = stream::unfold(open, move |open| async move {
            let (service, mut messages) = open?;
            let line = |document| format!("{}\n", json!({"result": document}));
            let end = match messages.next().await {
                Some(Ok(message)) => match self.encode(&service, message, line).await {
                    Ok(bytes) => return Some((Frame::data(bytes), Some((service, messages)))),
                    Err(status) => Some(status),
                },
                Some(Err(status)) => Some(status),
                None => messages.take_result(),
            };
            Some((self.last_frame(end)?, None))
        });
        let mut response = self.respond(body(frames));
        if self == Format::Json {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }

    /// The answer of a call that has failed before its first message.
    pub fn refuse(self, status: &Status) -> Response<Body> {
        let mut response = self.respond(Body::empty());
        match self {
            Format::Grpc => response.headers_mut().extend(trailers(Some(status))),
            Format::Json => {
                let document = json!({"error": status.message, "code": status.code as u8, "message": status.message});
                (*response.status_mut(), *response.body_mut()) = (status.http(), document.to_string().into());
            }
        }
        response
    }

    fn last_frame(self, end: Option<Status>) -> Option<Frame<Bytes>> {
        if self == Format::Grpc {
            return Some(Frame::trailers(trailers(end.as_ref())));
        }
        let (http, Status { code, message }) = end.map(|status| (status.http(), status))?;
        let error = json!({"grpc_code": code as u8, "http_code": http.as_u16(), "message": message, "http_status": http.canonical_reason()});
        Some(Frame::data(format!("{}\n", json!({"error": error})).into()))
    }

    fn respond(self, body: Body) -> Response<Body> {
        let mut response = Response::new(body);
        let kind = if self == Format::Grpc { GRPC } else { "application/json" };
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
        response
    }

    /// A message shares its values with the state, so it takes their memory only from here on.
    async fn encode<M: Message>(
        self,
        service: &Service,
        message: M,
        text: fn(Value) -> String,
    ) -> Result<Bytes, Status> {
        let length = message.encoded_len();
        if length > limits::ETCD_ANSWER {
            return Err(Status::new(Code::ResourceExhausted, "the answer is larger than 2 GiB: read it with a limit"));
        }
        let encode = move || match self {
            Format::Grpc => frame(&message, length),
            Format::Json => text(message.to_json(&[])).into_bytes(),
        };
        let Some(room) = service.answers.reserve(&service.world, length).await? else { return Ok(encode().into()) };
        let bytes = match length > limits::ETCD_LONG_ANSWER {
            true => service.world.blocking(encode).await.map_err(|lost| Error::Retry(lost.to_string()))?,
            false => encode(),
        };
        Ok(Bytes::from_owner(Reserved { bytes, _room: room }))
    }
}

fn body(frames: impl Stream<Item = Frame<Bytes>> + Send + 'static) -> Body {
    Body::new(StreamBody::new(frames.map(Ok::<_, Infallible>)))
}

/// Waits until the streams of a call must end.
fn interrupted(call: &Call) -> impl Future<Output = Status> + use<> {
    let (mut health, requires_leader) = (call.service.health.subscribe(), call.requires_leader);
    let ends = move |health: &Health| *health == Health::Stopping || (*health == Health::Leaderless && requires_leader);
    async move {
        match health.wait_for(ends).await.as_deref() {
            Ok(Health::Leaderless) => status::NO_LEADER,
            _ => status::STOPPED,
        }
    }
}

/// `None` is success.
fn trailers(status: Option<&Status>) -> HeaderMap {
    const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
    let mut trailers = HeaderMap::with_capacity(1);
    let Some(Status { code, message }) = status else {
        trailers.insert(GRPC_STATUS, HeaderValue::from_static("0"));
        return trailers;
    };
    trailers.insert(GRPC_STATUS, (*code as u16).into());
    let message = HeaderValue::try_from(utf8_percent_encode(message, ESCAPED).to_string());
    trailers.extend(message.ok().map(|message| (GRPC_MESSAGE, message)));
    trailers
}

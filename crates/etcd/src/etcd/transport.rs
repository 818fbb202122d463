//! Writes responses, as gRPC or as JSON. Handlers see only messages.
//!
//! `serve/grpc.rs` has the framing of gRPC. The gateway has one JSON document for each message, and wraps those of a
//! stream in `{"result": …}`.

use std::convert::Infallible;

use axum::body::Body;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt, TryStreamExt};
use http::header::{CONNECTION, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Response};
use http_body_util::StreamBody;
use hyper::body::Frame;
use serde_json::json;

use super::json::GatewayJson;
use super::status::{GrpcCode, GrpcStatus};
use super::{EtcdCall, EtcdService};
use crate::budget::{BudgetPermit, BudgetResource};
use crate::error::Error;
use crate::limits;
use crate::limits::MIB;
use crate::serve::body::with_whole_permit;
use crate::serve::grpc::{self, GRPC, frame};
use crate::serve::view;

/// A response above this size is encoded on another thread.
const ETCD_LONG_RESPONSE: usize = 2 * MIB;

pub(super) const TOO_LONG: GrpcStatus =
    GrpcStatus::fixed(GrpcCode::ResourceExhausted, "the answer is larger than 2 GiB: read it with a limit");

pub(super) trait EtcdMessage: prost::Message + GatewayJson + 'static {}
impl<M: prost::Message + GatewayJson + 'static> EtcdMessage for M {}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WireFormat {
    Grpc,
    Json,
}

/// The response of a call, and its permit if the handler has needed that to make it.
pub(super) struct ChargedResponse<M>(pub M, pub Option<BudgetPermit>);

impl<M: EtcdMessage> From<M> for ChargedResponse<M> {
    fn from(message: M) -> Self {
        ChargedResponse(message, None)
    }
}

/// What a stream sends next.
pub(super) enum OutgoingMessage<M> {
    /// Its size is bounded.
    Whole(M),
    /// Any number of messages, from [`in_chunks`].
    Chunks(ChunkStream),
}

pub(super) type ChunkStream = BoxStream<'static, Result<Bytes, Error>>;

/// Every sequence of chunks passes through here, because it keeps old rows in memory until it ends.
pub(super) fn in_chunks(call: &EtcdCall, chunks: ChunkStream) -> ChunkStream {
    view::evictable(&call.account, chunks).boxed()
}

/// The JSON before and after a message of the gateway: `BARE` for a single response, and `LINE` in a stream.
pub(super) const BARE: [&str; 2] = ["", ""];
pub(super) const LINE: [&str; 2] = ["{\"result\":", "}\n"];

impl WireFormat {
    /// The response of a call with one message.
    pub async fn unary_response<M: EtcdMessage>(
        self,
        call: &EtcdCall,
        ChargedResponse(message, reserved): ChargedResponse<M>,
    ) -> Result<Response<Body>, GrpcStatus> {
        let length = self.length(&message, BARE)?;
        let permit = match reserved {
            Some(reserved) => reserved,
            None => call.account.acquire_queued(BudgetResource::Responses, length).await?,
        };
        let bytes = self.encode(&call.service, (message, length), BARE, permit).await?;
        Ok(self.respond_once(bytes))
    }

    fn respond_once(self, bytes: Bytes) -> Response<Body> {
        self.respond(match self {
            WireFormat::Json => Body::from(bytes),
            WireFormat::Grpc => body(stream::iter([Frame::data(bytes), Frame::trailers(trailers(None))])),
        })
    }

    /// The response of a call whose one message comes in chunks. No status can follow a part of a message, so a failure
    /// resets the stream.
    pub fn respond_in_chunks(self, call: &EtcdCall, chunks: BoxStream<'static, Bytes>) -> Response<Body> {
        let last = (self == WireFormat::Grpc).then(|| Ok(Frame::trailers(trailers(None))));
        let frames = in_chunks(call, chunks.map(Ok).boxed()).map_ok(Frame::data).chain(stream::iter(last));
        self.respond(Body::new(StreamBody::new(frames)))
    }

    /// The response of a call with many messages. It ends with the first error, at the deadline, or by
    /// `EtcdCall::interrupted`. A message is encoded only when the client's budget has room for it, however long that
    /// takes.
    pub fn stream<M: EtcdMessage>(
        self,
        call: &EtcdCall,
        messages: BoxStream<'static, Result<M, GrpcStatus>>,
    ) -> Response<Body> {
        self.send(OpenStream::new(call, self.encode_each(call, messages.map_ok(OutgoingMessage::Whole))))
    }

    /// Like `stream`, for messages that were charged before they were made.
    pub fn stream_charged<M: EtcdMessage>(
        self,
        call: &EtcdCall,
        messages: BoxStream<'static, Result<(M, BudgetPermit), GrpcStatus>>,
    ) -> Response<Body> {
        let service = call.service.clone();
        let encoded = messages.and_then(move |(message, permit)| {
            let service = service.clone();
            async move {
                let length = self.length(&message, LINE)?;
                self.encode(&service, (message, length), LINE, permit).await.map(OutgoingMessage::Whole)
            }
        });
        self.send(OpenStream::new(call, encoded.boxed()))
    }

    /// Like `stream`, for the responses to a stream of requests. With JSON it waits for the first response, because the
    /// HTTP status precedes the body, and clients take 200 for a success.
    pub async fn stream_responses<M: EtcdMessage>(
        self,
        call: &EtcdCall,
        messages: BoxStream<'static, Result<OutgoingMessage<M>, GrpcStatus>>,
    ) -> Result<Response<Body>, GrpcStatus> {
        let mut open = OpenStream::new(call, self.encode_each(call, messages));
        if self == WireFormat::Json {
            match open.next().await {
                Ok(first) => open.first = Some(first),
                Err(Some(status)) => return Err(status),
                Err(None) => return Ok(self.respond(Body::empty())),
            }
        }
        Ok(self.send(open))
    }

    /// Encodes each whole message once the client's budget has room for it. Chunks are encoded already, and pass
    /// through.
    fn encode_each<M: EtcdMessage>(
        self,
        call: &EtcdCall,
        messages: impl Stream<Item = Result<OutgoingMessage<M>, GrpcStatus>> + Send + Unpin + 'static,
    ) -> EncodedStream {
        let is_event = call.awaits_changes;
        let encoded = stream::unfold(
            (call.service.clone(), call.account.clone(), messages),
            move |(service, account, mut messages)| async move {
                let message = messages.next().await?;
                let bytes = async {
                    let message = match message? {
                        OutgoingMessage::Whole(message) => message,
                        OutgoingMessage::Chunks(chunks) => return Ok(OutgoingMessage::Chunks(chunks)),
                    };
                    let length = self.length(&message, LINE)?;
                    // Even a small event is charged if its connection is behind. Other small responses stay free,
                    // because that to a keep-alive must not wait for a budget.
                    let charge = if is_event { account.event_charge(length) } else { length };
                    let permit = account.acquire_eventually(BudgetResource::Responses, charge).await;
                    self.encode(&service, (message, length), LINE, permit).await.map(OutgoingMessage::Whole)
                };
                Some((bytes.await, (service, account, messages)))
            },
        );
        encoded.boxed()
    }

    fn send(self, open: OpenStream) -> Response<Body> {
        let frames = stream::unfold(Some(open), move |open| async move {
            let mut open = open?;
            match open.next().await {
                Ok(bytes) => Some((Ok(Frame::data(bytes)), Some(open))),
                // No status can follow a part of a message. Clients resume their watches after a reset, too.
                Err(Some(status)) if open.is_within_message => Some((Err(Error::Retry(status.message.into())), None)),
                Err(end) => Some((Ok(self.last_frame(end)?), None)),
            }
        });
        let mut response = self.respond(Body::new(StreamBody::new(frames)));
        if self == WireFormat::Json {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            crate::serve::forbid_buffering(response.headers_mut());
        }
        response
    }

    /// The response of a call that has failed before its first message.
    pub fn refuse(self, status: &GrpcStatus) -> Response<Body> {
        let mut response = self.respond(Body::empty());
        match self {
            WireFormat::Grpc => {
                response.headers_mut().extend(trailers(Some(status)));
                response.headers_mut().insert("grpc-accept-encoding", HeaderValue::from_static("gzip"));
            }
            WireFormat::Json => {
                let document = json!({"error": status.message, "code": status.code as u8, "message": status.message});
                (*response.status_mut(), *response.body_mut()) = (status.http(), document.to_string().into());
            }
        }
        response
    }

    /// The frame that ends a stream. `end` is `None` for a success, for which JSON has no frame.
    fn last_frame(self, end: Option<GrpcStatus>) -> Option<Frame<Bytes>> {
        if self == WireFormat::Grpc {
            return Some(Frame::trailers(trailers(end.as_ref())));
        }
        let (http, GrpcStatus { code, message, .. }) = end.map(|status| (status.http(), status))?;
        let error = json!({"grpc_code": code as u8, "http_code": http.as_u16(), "message": message, "http_status": http.canonical_reason()});
        Some(Frame::data(format!("{}\n", json!({"error": error})).into()))
    }

    fn respond(self, body: Body) -> Response<Body> {
        let mut response = Response::new(body);
        let kind = if self == WireFormat::Grpc { GRPC } else { "application/json" };
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
        response
    }

    /// The bytes of a message, without the prefix of gRPC.
    fn length<M: EtcdMessage>(self, message: &M, [before, after]: [&str; 2]) -> Result<usize, GrpcStatus> {
        let length = match self {
            WireFormat::Grpc => message.encoded_len(),
            WireFormat::Json => {
                let mut length = before.len() + after.len();
                message.write_json(&mut length, &[]);
                length
            }
        };
        if length > limits::ETCD_ANSWER {
            return Err(TOO_LONG);
        }
        Ok(length)
    }

    /// Encodes a message, on another thread if it is large. The bytes keep the permit until they are sent. Until now,
    /// the message has shared its values with the state.
    async fn encode<M: EtcdMessage>(
        self,
        service: &EtcdService,
        (message, length): (M, usize),
        [before, after]: [&'static str; 2],
        permit: BudgetPermit,
    ) -> Result<Bytes, GrpcStatus> {
        // The work continues if the client leaves, so it holds the permit.
        let encode = move || {
            let bytes = match self {
                WireFormat::Grpc => frame(&message, length),
                WireFormat::Json => {
                    let mut text = Vec::with_capacity(length);
                    text.extend_from_slice(before.as_bytes());
                    message.write_json(&mut text, &[]);
                    text.extend_from_slice(after.as_bytes());
                    text
                }
            };
            with_whole_permit(bytes.into(), permit)
        };
        match length > ETCD_LONG_RESPONSE {
            true => Ok(service.world.blocking(encode).await.map_err(|lost| Error::Retry(lost.to_string()))?),
            false => Ok(encode()),
        }
    }
}

type EncodedStream = BoxStream<'static, Result<OutgoingMessage<Bytes>, GrpcStatus>>;

struct OpenStream {
    /// The first message, if it was read ahead to choose the HTTP status.
    first: Option<Bytes>,
    encoded: EncodedStream,
    /// Ends the stream early.
    end: BoxFuture<'static, GrpcStatus>,
    /// The remaining chunks of the long message that is being sent.
    chunks: Option<ChunkStream>,
    /// Whether some of them have been sent.
    is_within_message: bool,
}

impl OpenStream {
    fn new(call: &EtcdCall, encoded: EncodedStream) -> OpenStream {
        let (interrupted, expired) = (call.interrupted(), call.expired());
        let end = async move {
            tokio::select! {
                biased;
                status = interrupted => status,
                status = expired => status,
            }
        };
        OpenStream { first: None, encoded, end: Box::pin(end), chunks: None, is_within_message: false }
    }

    /// The next bytes to send. `Err` ends the stream: with the status of a failure, or with `None` for a success.
    async fn next(&mut self) -> Result<Bytes, Option<GrpcStatus>> {
        let OpenStream { first, encoded, end, chunks, is_within_message } = self;
        if let Some(first) = first.take() {
            return Ok(first);
        }
        let next = async {
            loop {
                if let Some(sending) = chunks {
                    if let Some(chunk) = sending.next().await {
                        *is_within_message |= chunk.is_ok();
                        return chunk.map_err(|error| Some(error.into()));
                    }
                    (*chunks, *is_within_message) = (None, false);
                }
                match encoded.next().await.ok_or(None)?.map_err(Some)? {
                    OutgoingMessage::Whole(bytes) => return Ok(bytes),
                    OutgoingMessage::Chunks(next) => *chunks = Some(next),
                }
            }
        };
        tokio::select! {
            biased;
            status = end => Err(Some(status)),
            next = next => next,
        }
    }
}

fn body(frames: impl Stream<Item = Frame<Bytes>> + Send + 'static) -> Body {
    Body::new(StreamBody::new(frames.map(Ok::<_, Infallible>)))
}

/// `None` is success.
fn trailers(status: Option<&GrpcStatus>) -> HeaderMap {
    grpc::trailers(status.map(|status| (status.code, &*status.message)))
}

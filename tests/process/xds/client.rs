//! A client of the aggregated discovery service that does only what a test tells it.

use std::convert::Infallible;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use http::HeaderMap;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use hyper_util::rt::{TokioExecutor, TokioIo};
use percent_encoding::percent_decode;
use prost::Message;
use quorate_node::xds::messages::{DiscoveryRequest, DiscoveryResponse, Node, Status, Struct, Value};
use quorate_node::xds::resources::ResourceType;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use crate::support::HANG;
use crate::support::grpc::framed;

const SERVICE: &str = "/envoy.service.discovery.v3.AggregatedDiscoveryService";

/// A response, or the code and the message that end the stream.
type StreamEvent = Result<DiscoveryResponse, (u8, String)>;

pub struct AdsClient {
    /// Until the first request.
    node: Option<Node>,
    requests: UnboundedSender<Vec<u8>>,
    events: Receiver<StreamEvent>,
}

impl AdsClient {
    /// A gRPC library, which has its token in the node.
    pub fn grpc(port: u16, token: &str) -> AdsClient {
        let token = Value { string_value: Some(token.into()), bool_value: None };
        AdsClient::call(port, "StreamAggregatedResources", "").with_node("app", ("token", token))
    }

    /// Envoy, which has its token in the metadata of the call.
    pub fn sidecar(port: u16, id: &str, token: &str) -> AdsClient {
        let flag = Value { string_value: None, bool_value: Some(true) };
        AdsClient::call(port, "StreamAggregatedResources", token).with_node(id, ("sidecar", flag))
    }

    /// Its first request has no node.
    pub fn call(port: u16, method: &str, token: &str) -> AdsClient {
        let ((requests, unsent), (received, events)) = (unbounded_channel(), channel());
        let request = http::Request::post(format!("http://agent{SERVICE}/{method}"));
        let request = request.header("content-type", "application/grpc").header("x-consul-token", token);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        std::thread::spawn(move || runtime.block_on(exchange(port, request, unsent, received)));
        AdsClient { node: None, requests, events }
    }

    fn with_node(self, id: &str, (key, value): (&str, Value)) -> AdsClient {
        let metadata = Some(Struct { fields: [(key.into(), value)].into() });
        AdsClient {
            node: Some(Node { id: id.into(), user_agent_name: "test".into(), metadata, ..Node::default() }),
            ..self
        }
    }

    pub fn send_bytes(&self, bytes: Vec<u8>) {
        // The stream may have ended, which `end` shows.
        drop(self.requests.send(bytes));
    }

    fn send(&mut self, names: &[&str], request: DiscoveryRequest) {
        let (node, resource_names) = (self.node.take(), names.iter().map(ToString::to_string).collect());
        self.send_bytes(framed(&DiscoveryRequest { node, resource_names, ..request }.encode_to_vec()));
    }

    pub fn subscribe(&mut self, kind: ResourceType, names: &[&str]) {
        self.send(names, DiscoveryRequest { type_url: kind.type_url().into(), ..DiscoveryRequest::default() });
    }

    /// Accepts a response, or rejects it with a reason.
    pub fn answer(&mut self, response: &DiscoveryResponse, names: &[&str], reason: Option<&str>) {
        let (type_url, response_nonce) = (response.type_url.clone(), response.nonce.clone());
        let error_detail = reason.map(|reason| Status { code: 3, message: reason.into() });
        self.send(names, DiscoveryRequest { type_url, response_nonce, error_detail, ..DiscoveryRequest::default() });
    }

    #[track_caller]
    pub fn next(&self, kind: ResourceType) -> DiscoveryResponse {
        let response = self.events.recv_timeout(HANG).unwrap().unwrap();
        assert_eq!(response.type_url, kind.type_url());
        response
    }

    /// The next response, which it accepts.
    #[track_caller]
    pub fn accept(&mut self, kind: ResourceType, names: &[&str]) -> DiscoveryResponse {
        let response = self.next(kind);
        self.answer(&response, names, None);
        response
    }

    #[track_caller]
    pub fn assert_silent(&self, time: Duration) {
        assert_eq!(self.events.recv_timeout(time), Err(RecvTimeoutError::Timeout));
    }

    /// The remaining responses, and the status.
    #[track_caller]
    pub fn rest(&self) -> (Vec<DiscoveryResponse>, u8, String) {
        let mut responses = Vec::new();
        loop {
            match self.events.recv_timeout(HANG).unwrap() {
                Ok(response) => responses.push(response),
                Err((code, message)) => return (responses, code, message),
            }
        }
    }

    /// The stream must end with this status, and without a further response.
    #[track_caller]
    pub fn assert_ends(&self, code: u8, words: &str) {
        let (responses, actual, message) = self.rest();
        assert!(responses.is_empty() && actual == code && message.contains(words), "{responses:?} {actual} {message}");
    }
}

/// Returns when the stream has ended.
async fn exchange(
    port: u16,
    request: http::request::Builder,
    mut unsent: UnboundedReceiver<Vec<u8>>,
    received: Sender<StreamEvent>,
) -> Option<()> {
    let socket = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let handshake = hyper::client::conn::http2::handshake(TokioExecutor::new(), TokioIo::new(socket));
    let (mut sender, connection) = handshake.await.unwrap();
    tokio::spawn(connection);
    let frames = futures_util::stream::poll_fn(move |cx| {
        unsent.poll_recv(cx).map(|next| next.map(|bytes| Ok::<_, Infallible>(Frame::data(Bytes::from(bytes)))))
    });
    let response = sender.send_request(request.body(StreamBody::new(frames)).unwrap()).await.unwrap();
    let ((head, mut body), mut buffer) = (response.into_parts(), BytesMut::new());
    let mut trailers = head.headers;
    while let Some(Ok(frame)) = body.frame().await {
        match frame.into_data() {
            Ok(data) => buffer.extend_from_slice(&data),
            Err(frame) => trailers = frame.into_trailers().ok()?,
        }
        while let Some(length) = buffer.get(1..5).map(|mut length| length.get_u32() as usize)
            && buffer.len() >= 5 + length
        {
            received.send(Ok(DiscoveryResponse::decode(&buffer.split_to(5 + length)[5..]).unwrap())).ok()?;
        }
    }
    received.send(Err(status(&trailers)?)).ok()
}

fn status(trailers: &HeaderMap) -> Option<(u8, String)> {
    let message = percent_decode(trailers.get("grpc-message")?.as_bytes()).decode_utf8_lossy().into();
    Some((trailers.get("grpc-status")?.to_str().ok()?.parse().ok()?, message))
}

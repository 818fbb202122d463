//! A stream of the aggregated discovery service, as a gRPC library uses it for one service.
//!
//! The few fields that this takes are written and read here, so that the product's own codec is not its own checker.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use http_body_util::{BodyExt, StreamBody};
use hyper::Request;
use hyper::body::{Frame, Incoming};
use hyper::client::conn::http2;
use hyper_util::rt::TokioIo;
use tokio::sync::mpsc;

use super::instances::Assignment;
use crate::node::{GRPC, MANAGEMENT};
use crate::workload::WorkloadClient;
use crate::workload::http::Http2Tasks;

const URL: &str = "http://simulated/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
const LISTENER: &str = "type.googleapis.com/envoy.config.listener.v3.Listener";
const CLUSTER: &str = "type.googleapis.com/envoy.config.cluster.v3.Cluster";
const ENDPOINTS: &str = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment";
/// The bytes before each message: a flag for compression, and the length.
const PREFIX: usize = 5;

/// What a response means to the client.
pub(super) enum Update {
    Endpoints(Assignment),
    /// It has the listener or the cluster, or it changes nothing.
    Present,
    /// It deletes the resource of this kind.
    Missing(&'static str),
    Invalid(String),
}

pub(super) struct DiscoveryStream {
    service: &'static str,
    requests: mpsc::UnboundedSender<Bytes>,
    responses: Incoming,
    buffer: Vec<u8>,
}

impl DiscoveryStream {
    /// Subscribes to the listener, the cluster and the endpoints of a service at once, as after a lost connection.
    pub async fn open(client: &mut WorkloadClient, id: &str, service: &'static str) -> Option<DiscoveryStream> {
        // `Node`: its id, and the token in the `Struct` of its metadata. Without one, the agent's default token counts.
        let mut node = field(1, id);
        if client.shared.setup.access && client.rng.chance(500) {
            node.extend(field(3, field(1, [field(1, "token"), field(2, field(3, MANAGEMENT))].concat())));
        }
        let (requests, mut queued) = mpsc::unbounded_channel();
        for (kind, first) in [(LISTENER, field(2, node)), (CLUSTER, Vec::new()), (ENDPOINTS, Vec::new())] {
            requests.send(framed(&[first, field(3, service), field(4, kind)].concat())).ok()?;
        }
        let frames = stream::poll_fn(move |cx| {
            queued.poll_recv(cx).map(|next| next.map(|message| Ok::<_, Infallible>(Frame::data(message))))
        });
        let request = Request::post(URL).header("Content-Type", "application/grpc").header("TE", "trailers");
        let request = request.body(StreamBody::new(frames)).ok()?;

        let (world, address) = (&client.world, SocketAddr::new(client.http.server().ip(), GRPC));
        let opening = async {
            let socket = TokioIo::new(world.net.connect(address).await.ok()?);
            let (mut sender, connection) = http2::handshake(Http2Tasks(world.clone()), socket).await.ok()?;
            world.spawn(connection);
            sender.send_request(request).await.ok().filter(|response| response.status() == 200)
        };
        let response = world.timeout(Duration::from_secs(4), Box::pin(opening)).await??;
        Some(DiscoveryStream { service, requests, responses: response.into_body(), buffer: Vec::new() })
    }

    /// Reads a response, and acknowledges it. `None` at the end of the stream. A call that is dropped loses nothing.
    pub async fn next(&mut self) -> Option<Update> {
        loop {
            if let Some(&[_, a, b, c, d]) = self.buffer.first_chunk() {
                let end = PREFIX + u32::from_be_bytes([a, b, c, d]) as usize;
                if self.buffer.len() >= end {
                    let message = Vec::from_iter(self.buffer.drain(..end).skip(PREFIX));
                    return Some(self.accept(&message).unwrap_or_else(Update::Invalid));
                }
            }
            self.buffer.extend(self.responses.frame().await?.ok()?.into_data().ok()?);
        }
    }

    fn accept(&self, response: &[u8]) -> Result<Update, String> {
        let response = Fields::read(response)?;
        let (version, kind, nonce) = (response.text(1), response.text(4), response.text(5));
        let acknowledgement = [field(1, &version), field(3, self.service), field(4, &kind), field(5, &nonce)];
        // The stream may have ended behind this response.
        let _ = self.requests.send(framed(&acknowledgement.concat()));

        // Each resource is the value of an `Any`, and begins with its name.
        let resources = response.all(2).map(|any| Fields::read(any)?.message(2)).collect::<Result<Vec<_>, _>>()?;
        match (&*kind, resources.iter().find(|resource| resource.text(1) == self.service)) {
            (ENDPOINTS, Some(resource)) => assignment(resource).map(Update::Endpoints),
            (ENDPOINTS, None) | (LISTENER | CLUSTER, Some(_)) => Ok(Update::Present),
            (LISTENER, None) => Ok(Update::Missing("listener")),
            (CLUSTER, None) => Ok(Update::Missing("cluster")),
            _ => Err(format!("nobody has subscribed to {kind}")),
        }
    }
}

/// Reads a `ClusterLoadAssignment` as round robin does: the endpoints of a locality share its weight evenly.
fn assignment(resource: &Fields<'_>) -> Result<Assignment, String> {
    let mut assignment = Assignment::default();
    for locality in resource.all(2) {
        let locality = Fields::read(locality)?;
        let (weight, count) = (locality.message(3)?.number(1), locality.all(2).count() as u64);
        for endpoint in locality.all(2) {
            // `LbEndpoint.endpoint.address.socket_address`
            let socket = Fields::read(endpoint)?.message(1)?.message(1)?.message(1)?;
            let address = format!("{}:{}", socket.text(2), socket.number(3));
            let parsed = address.parse().map_err(|_| format!("{address} is no IP address with a port"))?;
            if assignment.0.insert(parsed, weight / count).is_some() {
                return Err(format!("it has {address} twice"));
            }
        }
    }
    Ok(assignment)
}

fn framed(message: &[u8]) -> Bytes {
    [&[0], &(message.len() as u32).to_be_bytes()[..], message].concat().into()
}

/// A field of Protobuf that is a text or a message. Its number is below 16.
fn field(number: u8, value: impl AsRef<[u8]>) -> Vec<u8> {
    let (mut bytes, mut length) = (vec![number << 3 | 2], value.as_ref().len());
    while length >= 0x80 {
        bytes.push(length as u8 | 0x80);
        length >>= 7;
    }
    bytes.push(length as u8);
    bytes.extend(value.as_ref());
    bytes
}

/// The fields of a message of Protobuf, with their numbers.
#[derive(Default)]
struct Fields<'a> {
    integers: Vec<(u64, u64)>,
    slices: Vec<(u64, &'a [u8])>,
}

impl<'a> Fields<'a> {
    fn read(mut bytes: &'a [u8]) -> Result<Fields<'a>, String> {
        let mut fields = Fields::default();
        while !bytes.is_empty() {
            let (key, value) = (varint(&mut bytes)?, varint(&mut bytes)?);
            match key & 7 {
                0 => fields.integers.push((key >> 3, value)),
                2 => fields.slices.push((key >> 3, bytes.split_off(..value as usize).ok_or("a field is cut off")?)),
                other => return Err(format!("a field has the wire type {other}")),
            }
        }
        Ok(fields)
    }

    fn all(&self, number: u64) -> impl Iterator<Item = &'a [u8]> {
        self.slices.iter().filter(move |(own, _)| *own == number).map(|(_, value)| *value)
    }

    fn message(&self, number: u64) -> Result<Fields<'a>, String> {
        Fields::read(self.all(number).last().unwrap_or_default())
    }

    fn text(&self, number: u64) -> String {
        String::from_utf8_lossy(self.all(number).last().unwrap_or_default()).into()
    }

    fn number(&self, number: u64) -> u64 {
        self.integers.iter().rfind(|(own, _)| *own == number).map_or(0, |(_, value)| *value)
    }
}

fn varint(bytes: &mut &[u8]) -> Result<u64, &'static str> {
    let mut value = 0;
    for shift in (0..64).step_by(7) {
        let byte = bytes.split_off_first().ok_or("a number is cut off")?;
        value |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok(value);
        }
    }
    Err("a number is too long")
}

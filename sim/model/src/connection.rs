//! Sends requests over HTTP.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use quorate_node::world::World;
use serde_json::Value;

use crate::request::{HttpResponse, Request};

/// The response to a stream is the list of its messages until it has been silent for this time, or has lasted for
/// [`LONGEST_STREAM`].
const SILENCE: Duration = Duration::from_millis(100);
const LONGEST_STREAM: Duration = Duration::from_secs(1);
const STREAMS: [&str; 3] = ["/v1/watch", "/v3/watch", "/v3/election/observe"];

pub struct Connection {
    world: World,
    /// For Consul's API and for etcd's.
    open: [Option<(SocketAddr, SendRequest<Full<Bytes>>)>; 2],
}

impl Connection {
    pub fn new(world: World) -> Connection {
        Connection { world, open: [None, None] }
    }

    /// The addresses are those of Consul's API and of etcd's. Returns the response, and the bytes of its body.
    pub async fn send(
        &mut self,
        to: [SocketAddr; 2],
        request: &Request,
        timeout: Duration,
    ) -> Option<(HttpResponse, Bytes)> {
        let (port, world) = (usize::from(request.is_etcd()), self.world.clone());
        let response = world.timeout(timeout, self.exchange(port, to[port], request)).await.flatten();
        self.open[port].take_if(|_| response.is_none());
        response
    }

    async fn exchange(&mut self, port: usize, address: SocketAddr, request: &Request) -> Option<(HttpResponse, Bytes)> {
        if self.open[port].as_ref().is_none_or(|(to, open)| *to != address || open.is_closed()) {
            let stream = self.world.net.connect(address).await.ok()?;
            let (open, connection) = http1::handshake(TokioIo::new(stream)).await.ok()?;
            self.world.spawn(connection);
            self.open[port] = Some((address, open));
        }
        let mut message = hyper::Request::builder().method(request.method).uri(request.target());
        let token = Some(&request.token).filter(|token| !token.is_empty());
        let headers = [
            ("Host", Some(&address.to_string())),
            (if request.is_etcd() { "Authorization" } else { "X-Consul-Token" }, token),
            ("X-Quorate-Request-Id", request.request_id.as_ref()),
            ("Cache-Control", request.cache_control.as_ref()),
            ("X-Quorate-Message", request.tag.as_ref()),
        ];
        for (name, value) in headers.into_iter().filter_map(|(name, value)| Some((name, value?))) {
            message = message.header(name, value);
        }
        let body = match &request.body {
            Value::Null => request.archive.clone(),
            Value::String(raw) => raw.clone().into(),
            document => document.to_string().into(),
        };
        let (_, open) = self.open[port].as_mut()?;
        open.ready().await.ok()?;
        let (head, mut body) = open.send_request(message.body(Full::new(body)).ok()?).await.ok()?.into_parts();
        if STREAMS.iter().any(|path| request.path().starts_with(path)) && head.status.is_success() {
            let mut lines = Vec::new();
            let reading = async {
                while let Some(Some(Ok(frame))) = self.world.timeout(SILENCE, body.frame()).await {
                    lines.extend(frame.into_data().unwrap_or_default());
                }
            };
            self.world.timeout(LONGEST_STREAM, reading).await;
            let body = serde_json::Deserializer::from_slice(&lines).into_iter::<Value>().flatten().collect();
            self.open[port] = None;
            return Some((
                HttpResponse { status: head.status.as_u16(), body, ..HttpResponse::default() },
                lines.into(),
            ));
        }
        let bytes = body.collect().await.ok()?.to_bytes();

        let header = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
        let number = |name| header(name)?.parse::<u64>().ok();
        let document = serde_json::from_slice(&bytes).ok().filter(|_| !request.is_raw());
        let next = header("X-Quorate-Next").map(|next| percent_encoding::percent_decode_str(next).decode_utf8_lossy());
        let response = HttpResponse {
            status: head.status.as_u16(),
            body: document.unwrap_or_else(|| std::str::from_utf8(&bytes).unwrap_or_default().into()),
            index: number("X-Consul-Index"),
            fence: number("X-Quorate-Fence"),
            next: next.map(String::from),
            last_contact: number("X-Consul-LastContact").map(Duration::from_millis),
            lease: number("X-Quorate-Lease-Ms").map(Duration::from_millis),
            filtered: header("X-Consul-Results-Filtered-By-ACLs").is_some(),
            cache: header("X-Cache").map(String::from),
            etag: header("X-Quorate-ETag").map(String::from),
            age: number("Age"),
        };
        Some((response, bytes))
    }
}

//! A client that sends generated requests over HTTP, and records them in a history.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use quorate_node::world::World;
use serde_json::Value;

use crate::generator::Generator;
use crate::history::History;
use crate::request::{Answer, Request};

/// How long it waits for an answer, beside the `wait` of the request.
const TIMEOUT: Duration = Duration::from_secs(5);

pub struct Client {
    world: World,
    generator: Arc<Generator>,
    history: Arc<History>,
    /// Whether it only reads, and follows its reads with blocking queries.
    watches: bool,
    /// A write to repeat, or a read to wait for.
    next: Option<Request>,
    /// The last request, if it has asked a cache.
    cached: Option<String>,
    /// For Consul's API and for etcd's.
    connections: [Option<(SocketAddr, SendRequest<Full<Bytes>>)>; 2],
}

impl Client {
    pub fn new(world: World, generator: Arc<Generator>, history: Arc<History>, watches: bool) -> Client {
        Client { world, generator, history, watches, next: None, cached: None, connections: [None, None] }
    }

    /// Sends one request to one of these addresses, that of Consul's API or that of etcd's. Returns it if it was
    /// answered. `undisturbed_since` says whether there was no fault since a moment.
    pub async fn step(
        &mut self,
        addresses: [SocketAddr; 2],
        undisturbed_since: &(dyn Fn(Duration) -> bool + Sync),
    ) -> Option<Request> {
        let entropy = self.world.entropy.clone();
        let request = self.next.take().unwrap_or_else(|| self.generator.draw(&*entropy, self.watches));
        let (port, sent) = (usize::from(request.is_etcd()), self.history.now());
        // Now and then it gives up early.
        let timeout = match entropy.below(40) {
            0 => Duration::from_millis(entropy.below(60)),
            _ => TIMEOUT + request.duration("wait").unwrap_or_default(),
        };
        let number = self.history.sent(request.clone());
        self.cached = request.has("cached").then(|| request.to_string());
        let world = self.world.clone();
        let answered = world.timeout(timeout, self.send(port, addresses[port], &request)).await.flatten();
        let is_open = answered.as_ref().is_none_or(|(answer, _)| answer.is_unknown(&request));
        if request.request_id.is_some() && entropy.below(100) < if is_open { 70 } else { 4 } {
            self.next = Some(request.clone());
        }
        let Some((answer, bytes)) = answered else {
            self.connections[port] = None;
            return None;
        };
        self.generator.learn(&request, &answer, bytes);
        if let Some(index) = answer.index.filter(|_| self.watches && request.blocks && entropy.below(4) > 0) {
            let mut again = request.clone();
            again.query.retain(|(name, _)| !["index", "wait"].contains(name));
            again.query.extend([("index", index.to_string()), ("wait", format!("{}s", 1 + entropy.below(4)))]);
            self.next = Some(again);
        }
        self.history.received(number?, answer, undisturbed_since(sent));
        Some(request)
    }

    /// The last request, if a client agent keeps its answer in its cache.
    pub fn cached_question(&mut self) -> Option<String> {
        self.cached.take()
    }

    async fn send(&mut self, port: usize, address: SocketAddr, request: &Request) -> Option<(Answer, Bytes)> {
        if self.connections[port].as_ref().is_none_or(|(to, open)| *to != address || open.is_closed()) {
            let stream = self.world.net.connect(address).await.ok()?;
            let (open, connection) = http1::handshake(TokioIo::new(stream)).await.ok()?;
            self.world.spawn(connection);
            self.connections[port] = Some((address, open));
        }
        let mut message = hyper::Request::builder().method(request.method).uri(request.target());
        let token = Some(&request.token).filter(|token| !token.is_empty());
        let headers = [
            ("Host", Some(&address.to_string())),
            (if request.is_etcd() { "Authorization" } else { "X-Consul-Token" }, token),
            ("X-Quorate-Request-Id", request.request_id.as_ref()),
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
        let (_, open) = self.connections[port].as_mut()?;
        open.ready().await.ok()?;
        let (head, body) = open.send_request(message.body(Full::new(body)).ok()?).await.ok()?.into_parts();
        let bytes = body.collect().await.ok()?.to_bytes();

        let header = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
        let number = |name| header(name)?.parse::<u64>().ok();
        let document = serde_json::from_slice(&bytes).ok().filter(|_| !request.has("raw"));
        let next = header("X-Quorate-Next").map(|next| percent_encoding::percent_decode_str(next).decode_utf8_lossy());
        let answer = Answer {
            status: head.status.as_u16(),
            body: document.unwrap_or_else(|| std::str::from_utf8(&bytes).unwrap_or_default().into()),
            index: number("X-Consul-Index"),
            fence: number("X-Quorate-Fence"),
            next: next.map(String::from),
            last_contact: number("X-Consul-LastContact").map(Duration::from_millis),
            lease: number("X-Quorate-Lease-Ms").map(Duration::from_millis),
            filtered: header("X-Consul-Results-Filtered-By-ACLs").is_some(),
        };
        Some((answer, bytes))
    }
}

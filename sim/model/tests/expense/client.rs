//! Sends a step in its protocol. It discards a response as it arrives, so that the memory of a measurement is the server's.

use std::cell::RefCell;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use quorate_model::host::MANAGEMENT;
use quorate_model::script::notation::{MacroScope, Variables, jute, protobuf};
use quorate_node::codec;
use quorate_node::state::{Command, WriteOrigin, migration};
use quorate_node::world::BoxStream;
use quorate_node::zookeeper::wire::{ConnectHandshake, EVENT, JuteWriter, opcode};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::script::Step;
use crate::server::Server;

/// How long a response may take to begin.
const TIMEOUT: Duration = Duration::from_secs(30);
/// A stream that is silent for this time has sent all that it has.
const SILENCE: Duration = Duration::from_millis(200);
/// What is kept of a response.
const HEAD: usize = 8 << 10;
/// The requests that load data share their entries' batches.
const AT_ONCE: usize = 32;

pub enum Message {
    Http { port: u16, bytes: Bytes },
    Grpc { path: String, bytes: Bytes },
    ZooKeeper { is_new_session: bool, bytes: Bytes },
    Command(Box<Command>),
    Wait(f64),
}

impl Message {
    pub fn size(&self) -> usize {
        match self {
            Message::Http { bytes, .. } | Message::Grpc { bytes, .. } | Message::ZooKeeper { bytes, .. } => bytes.len(),
            Message::Command(_) | Message::Wait(_) => 0,
        }
    }
}

#[derive(Debug, Default)]
pub struct Reply {
    pub is_success: bool,
    pub head: String,
    pub bytes: usize,
}

/// A request that was sent.
pub enum Open {
    Http(BoxStream),
    Grpc(h2::RecvStream),
    ZooKeeper(BoxStream),
    Done(Reply),
}

pub struct Client<'a> {
    pub server: &'a Server,
    pub variables: RefCell<Variables>,
    session: RefCell<Option<BoxStream>>,
}

impl<'a> Client<'a> {
    pub fn new(server: &'a Server) -> Self {
        Client { server, variables: RefCell::default(), session: RefCell::default() }
    }

    pub fn encode(&self, step: &Step, repetition: usize) -> Message {
        let scope = MacroScope { variables: &self.variables.borrow(), repetition, item: 0 };
        let (target, body) = (scope.expand(&step.target), scope.expand(&step.body));
        let fields = || serde_json::from_str::<Value>(if body.is_empty() { "{}" } else { &body }).unwrap();
        match &*step.method {
            "COMMAND" => Message::Command(serde_json::from_str(&body).unwrap()),
            "WAIT" => Message::Wait(target.parse().unwrap()),
            "GRPC" => {
                let message = protobuf(&fields());
                let bytes = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat().into();
                Message::Grpc { path: target, bytes }
            }
            "ZK" | "NEWZK" => {
                let mut out = JuteWriter::default();
                out.frame(|out| jute(out.int(1).int(opcode_of(step)), "", &fields()));
                Message::ZooKeeper { is_new_session: step.method == "NEWZK", bytes: out.0.into() }
            }
            method => {
                let body = match method == "PUT" && step.path().contains("/imports") {
                    true => codec::encode(&serde_json::from_str::<migration::MigrationChange>(&body).unwrap()).unwrap(),
                    false => body.into_bytes(),
                };
                let (port, header) =
                    if target.starts_with("/v3/") { (2379, "Authorization") } else { (8500, "X-Consul-Token") };
                let (host, length) = (self.server.ip(), body.len());
                let id = format!("X-Quorate-Request-Id: 20000000-0000-4000-8000-{repetition:012}/1\r\n");
                // The parameter only asks for the header. A write refuses a parameter that it does not know.
                let (target, id) = target.strip_suffix("&request-id").map_or((&*target, ""), |target| (target, &*id));
                let head = format!(
                    "{method} {target} HTTP/1.1\r\nHost: {host}\r\n{header}: {MANAGEMENT}\r\nConnection: close\r\n\
                     {id}Content-Length: {length}\r\n\r\n"
                );
                Message::Http { port, bytes: [head.as_bytes(), &body].concat().into() }
            }
        }
    }

    async fn connect(&self, port: u16) -> BoxStream {
        self.server.local.net.connect((self.server.ip(), port).into()).await.unwrap()
    }

    pub async fn open(&self, message: &Message) -> Open {
        match message {
            Message::Http { port, bytes } => {
                let mut stream = self.connect(*port).await;
                // A server may refuse a request without reading it.
                self.server.local.timeout(TIMEOUT, stream.write_all(bytes)).await;
                Open::Http(stream)
            }
            Message::Grpc { path, bytes } => Box::pin(self.open_grpc(path, bytes.clone())).await,
            Message::ZooKeeper { is_new_session, bytes } => {
                let mut stream = match if *is_new_session { None } else { self.session.take() } {
                    Some(stream) => stream,
                    None => Box::pin(self.new_session()).await,
                };
                let _ = stream.write_all(bytes).await;
                Open::ZooKeeper(stream)
            }
            Message::Command(command) => {
                let response = Box::pin(self.server.store().submit(WriteOrigin::default(), &**command)).await;
                let is_success = response.as_ref().is_ok_and(|response| response.reply.is_ok());
                Open::Done(Reply { is_success, head: format!("{response:?}"), bytes: 0 })
            }
            Message::Wait(seconds) => {
                self.server.sleep(*seconds).await;
                Open::Done(Reply { is_success: true, ..Reply::default() })
            }
        }
    }

    async fn open_grpc(&self, path: &str, bytes: Bytes) -> Open {
        let (sender, connection) = h2::client::handshake(self.connect(2379).await).await.unwrap();
        self.server.local.spawn(connection);
        let request = hyper::Request::post(format!("http://{}{path}", self.server.ip()));
        let request = request.header("content-type", "application/grpc").header("token", MANAGEMENT).body(()).unwrap();
        let (response, mut body) = sender.ready().await.unwrap().send_request(request, false).unwrap();
        body.send_data(bytes, true).unwrap();
        match response.await {
            Ok(response) if !response.headers().contains_key("grpc-status") => Open::Grpc(response.into_body()),
            refusal => Open::Done(Reply { head: format!("{refusal:?}"), ..Reply::default() }),
        }
    }

    async fn new_session(&self) -> BoxStream {
        let (mut stream, mut out) = (self.connect(2181).await, JuteWriter::default());
        let hello = ConnectHandshake { timeout: i32::MAX, password: vec![0; 16], ..ConnectHandshake::default() };
        out.frame(|out| hello.write(out.int(0).long(0)));
        stream.write_all(&std::mem::take(&mut out.0)).await.unwrap();
        self.frame(&mut stream, TIMEOUT).await.expect("a session begins");
        out.frame(|out| {
            _ = out.int(-4).int(opcode::AUTH).int(0).bytes("digest").bytes(format!("quorate:{MANAGEMENT}"))
        });
        stream.write_all(&out.0).await.unwrap();
        self.frame(&mut stream, TIMEOUT).await.expect("a session logs in");
        stream
    }

    /// The length of ZooKeeper's next frame, and its first five numbers.
    async fn frame(&self, stream: &mut BoxStream, timeout: Duration) -> Option<(usize, [i32; 5])> {
        let length = self.server.local.timeout(timeout, stream.read_u32()).await?.ok()?;
        let (mut frame, mut numbers) = (stream.take(length.into()), [0; 5]);
        for number in &mut numbers {
            *number = frame.read_i32().await.unwrap_or_default();
        }
        tokio::io::copy(&mut frame, &mut tokio::io::sink()).await.ok()?;
        Some((length as usize, numbers))
    }

    /// Reads a response until its end or its silence, or until it has so many bytes.
    pub async fn read(&self, open: &mut Open, max: usize, mut timeout: Duration) -> Reply {
        let (world, mut reply) = (&self.server.local, Reply::default());
        match open {
            Open::Done(reply) => return std::mem::take(reply),
            Open::Http(stream) => {
                let mut buffer = vec![0; 64 << 10];
                while reply.bytes < max
                    && let Some(Ok(length @ 1..)) = world.timeout(timeout, stream.read(&mut buffer)).await
                {
                    reply.head += &String::from_utf8_lossy(&buffer[..length.min(HEAD.saturating_sub(reply.bytes))]);
                    (reply.bytes, timeout) = (reply.bytes + length, SILENCE);
                }
                // A stream of etcd has sent its status before it fails.
                reply.is_success = reply.head.starts_with("HTTP/1.1 2") && !reply.head.contains("\n{\"error\":");
            }
            Open::Grpc(stream) => {
                while reply.bytes < max
                    && let Some(Some(Ok(data))) = world.timeout(timeout, stream.data()).await
                {
                    let _ = stream.flow_control().release_capacity(data.len());
                    (reply.bytes, timeout) = (reply.bytes + data.len(), SILENCE);
                }
                reply.is_success = reply.bytes > 0;
            }
            Open::ZooKeeper(stream) => {
                while let Some((length, [xid, _, _, error, first])) = self.frame(stream, timeout).await {
                    reply.bytes += length;
                    if xid != EVENT {
                        // A multi has its errors in place of its results.
                        reply.is_success = error == 0 && first != opcode::ERROR;
                        reply.head = format!("error {error}");
                        break;
                    }
                }
            }
        }
        reply
    }

    pub async fn send(&self, message: &Message, max: usize) -> Reply {
        let mut open = self.open(message).await;
        let reply = self.read(&mut open, max, TIMEOUT).await;
        if let (Open::ZooKeeper(stream), Message::ZooKeeper { is_new_session: false, bytes }) = (open, message) {
            let has_ended = reply.head.is_empty() || bytes[8..12] == opcode::CLOSE_SESSION.to_be_bytes();
            self.session.replace((!has_ended).then_some(stream));
        }
        reply
    }

    /// Sends each repetition of a step, and returns a failure if there is one. `first` is the first value of `<n>`.
    pub async fn run(&self, step: &Step, first: usize) -> Result<(), String> {
        let mut outcome = Ok(());
        let repetitions = Vec::from_iter(first..first + step.count);
        for batch in repetitions.chunks(if step.method == "ZK" { 1 } else { AT_ONCE }) {
            let send = async |repetition: &usize| self.send(&self.encode(step, *repetition), usize::MAX).await;
            for reply in join_all(batch.iter().map(|repetition| Box::pin(send(repetition)))).await {
                self.capture(step, &reply);
                outcome = outcome.and(if reply.is_success { Ok(()) } else { Err(format!("{step} gets {reply}")) });
            }
        }
        outcome
    }

    pub fn capture(&self, step: &Step, reply: &Reply) {
        let Some((name, field)) = &step.capture else { return };
        let Some((_, rest)) = reply.head.split_once(&format!("\"{field}\":")) else { return };
        let value = rest.trim_start_matches([' ', '"']).split(['"', ',', '}']).next().unwrap();
        self.variables.borrow_mut().insert(name.clone(), value.into());
    }

    /// Sends steps that must succeed.
    pub async fn load(&self, steps: &[Step]) {
        let mut failures = Vec::new();
        for step in steps {
            failures.extend(Box::pin(self.run(step, 0)).await.err());
        }
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }

    /// The whole body of a response. Nothing here is frugal.
    pub async fn fetch(&self, method: &'static str, target: &str, archive: Bytes) -> Bytes {
        let mut request = quorate_model::Request::default();
        (request.method, request.name, request.archive) = (method, target.into(), archive);
        request.token = MANAGEMENT.into();
        let mut connection = quorate_model::Connection::new(self.server.local.clone());
        let ports = [8500, 2379].map(|port| (self.server.ip(), port).into());
        let (response, bytes) = Box::pin(connection.send(ports, &request, TIMEOUT * 10)).await.unwrap();
        assert_eq!(response.status, 200, "{method} {target}: {}", response.body);
        bytes
    }
}

impl std::fmt::Display for Reply {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (head, body) = self.head.split_once("\r\n\r\n").unwrap_or((&self.head, ""));
        write!(f, "{:.400} {:.200}", head.lines().next().unwrap_or("no response"), body.replace(['\r', '\n'], " "))
    }
}

/// The target of such a step is like `14/multi`.
pub fn opcode_of(step: &Step) -> i32 {
    step.target.split('/').next().unwrap().parse().unwrap()
}

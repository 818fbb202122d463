//! The common code of all targets: a node that runs in memory, and functions that compute checksums, because an
//! attacker can do that, too.
//!
//! Targets have no special access to the product. They call public functions, or send bytes to a port. Each begins with
//! [`Bound::enforce`], so an input that takes too much memory is a finding.

use std::io::Write;
use std::net::SocketAddr;
use std::time::Duration;

use flate2::Compression;
use flate2::write::GzEncoder;
use quorate::config::{Config, FlagValue, Flags};
use quorate::node;
use quorate::state::{Command, CommandEntry, LogTime, State};
use quorate::store::ReadOptions;
use quorate::world::World;
use quorate_testkit::machine::Site;
use quorate_testkit::memory::CountingAllocator;
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Runtime;

pub use quorate_testkit::memory::Bound;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// How long to wait for a response. Blocking queries would wait longer, so their connections are closed.
const TIMEOUT: Duration = Duration::from_millis(30);
/// The HTTP port of the node.
pub const HTTP: u16 = 8500;
/// The DNS port of the node.
pub const DNS: u16 = 8600;
/// The port of etcd's API.
pub const ETCD: u16 = 2379;
/// The port of ZooKeeper's protocol.
pub const ZOOKEEPER: u16 = 2181;
/// The port of the discovery service (xDS).
pub const GRPC: u16 = 8502;
/// The port for other servers.
pub const RPC: u16 = 8300;

/// The address of a port of the node.
pub fn at(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

/// A machine in memory, and its runtime. It draws the same numbers in every process, so that a finding can be repeated.
pub fn world() -> (Runtime, World) {
    let (runtime, site) = Site::new(1);
    (runtime, site.machine(at(0).ip()).1)
}

/// A node in memory. It is the leader and only server of its cluster.
pub struct Node {
    /// Runs the node while a target waits for something.
    pub runtime: Runtime,
    /// The world of the node.
    pub world: World,
    node: node::Node,
}

impl Node {
    /// Starts the node and registers a service.
    pub fn start() -> Node {
        let (runtime, world) = world();
        let task_world = world.clone();
        let node = runtime.block_on(world.enter(async move {
            // Gossip is off, because no target sends to its port.
            let ports = [
                ("ports.http", HTTP.into()),
                ("ports.dns", DNS.into()),
                ("ports.etcd", ETCD.into()),
                ("ports.zookeeper", ZOOKEEPER.into()),
                ("ports.grpc", GRPC.into()),
                ("ports.server", RPC.into()),
                ("ports.serf_lan", -1_i32),
            ];
            let mut scalars = ports.map(|(key, port)| FlagValue { flag: "-fuzz", key, value: json!(port) }).to_vec();
            scalars.push(FlagValue { flag: "-fuzz", key: "node_name", value: json!("fuzz") });
            let config = Config::load(&task_world, &Flags { dev: true, scalars, ..Flags::default() })
                .await
                .expect("a configuration");
            let node = node::start(task_world, config).await.expect("a node");
            node.store()
                .expect("a server")
                .read_once(&ReadOptions::default(), State::revision)
                .await
                .expect("it leads");
            node
        }));
        let node = Node { runtime, world, node };
        let service = r#"{"Name": "web", "Port": 80, "Tags": ["a"], "Check": {"TTL": "24h", "Status": "passing"}}"#;
        let response = node.ask(&request("PUT /v1/agent/service/register", service.as_bytes()));
        assert!(response.starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(&response));
        node
    }

    /// Sends bytes to the HTTP port. Returns the response until the node closes the connection or the time is over.
    pub fn ask(&self, bytes: &[u8]) -> Vec<u8> {
        self.ask_at(HTTP, bytes)
    }

    /// The same for another port.
    pub fn ask_at(&self, port: u16, bytes: &[u8]) -> Vec<u8> {
        self.run(async |world| {
            let mut response = Vec::new();
            let asking = async {
                let mut stream = world.net.connect(at(port)).await?;
                stream.write_all(bytes).await?;
                stream.read_to_end(&mut response).await
            };
            // The node closes the connection after half a request. This is not an error of the node.
            let _ = world.timeout(TIMEOUT, asking).await;
            response
        })
    }

    /// Sends a datagram to a port, and returns the responses.
    pub fn send_datagram(&self, port: u16, datagram: &[u8]) -> Vec<Vec<u8>> {
        self.run(async |world| {
            let socket = world.net.bind(at(1)).await.expect("memory does not fail");
            socket.send_to(datagram, at(port)).await.expect("memory does not fail");
            let mut buffer = vec![0; usize::from(u16::MAX)];
            let mut responses = Vec::new();
            while let Some(Ok((len, _))) = world.timeout(Duration::from_millis(1), socket.recv_from(&mut buffer)).await
            {
                responses.push(buffer[..len].to_vec());
            }
            responses
        })
    }

    /// Runs a future while the node runs.
    pub fn run<T>(&self, what: impl AsyncFnOnce(World) -> T) -> T {
        self.runtime.block_on(self.world.enter(what(self.world.clone())))
    }

    /// Panics if the node has stopped, because no input may stop it.
    pub fn must_run(&mut self) {
        let (runtime, world, node) = (&self.runtime, &self.world, &mut self.node);
        let ended = runtime.block_on(world.enter(world.timeout(Duration::ZERO, node.stopped())));
        assert!(ended.is_none(), "the node has ended: {ended:?}");
    }
}

/// A request with this first line and this body.
pub fn request(line: &str, body: &[u8]) -> Vec<u8> {
    let head = format!("{line} HTTP/1.1\r\nHost: fuzz\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", body.len());
    [head.as_bytes(), body].concat()
}

/// The state after these commands.
pub fn state(commands: impl IntoIterator<Item = Command>) -> State {
    let mut state = State::default();
    for command in commands {
        state.apply(1, &CommandEntry::new(LogTime(1), command), &mut Vec::new());
    }
    state
}

/// Encodes a value with this version and a valid checksum.
pub fn with_header(version: u8, body: &[u8]) -> Vec<u8> {
    let sum = crc32c::crc32c_append(crc32c::crc32c(&[version]), body);
    [&[version], &sum.to_le_bytes()[..], body].concat()
}

/// Changes bytes. Each three bytes of `edits` are a position and a new value.
pub fn edit(bytes: &mut [u8], edits: &[u8]) {
    let len = bytes.len().max(1);
    for edit in edits.chunks_exact(3) {
        let position = usize::from(u16::from_le_bytes([edit[0], edit[1]])) % len;
        bytes.get_mut(position).into_iter().for_each(|byte| *byte = edit[2]);
    }
}

/// Packs files into a backup with valid checksums.
pub fn packed(files: &[(String, Vec<u8>)]) -> Vec<u8> {
    let others = Vec::from_iter(files.iter().filter(|(name, _)| name != "SHA256SUMS"));
    let sum = |content: &[u8]| Sha256::digest(content).iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let lines: String = others.iter().map(|(name, content)| format!("{}  {name}\n", sum(content))).collect();
    let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::none()));
    let all =
        others.into_iter().map(|(name, content)| (&name[..], &content[..])).chain([("SHA256SUMS", lines.as_bytes())]);
    for (name, content) in all {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        tar.append_data(&mut header, name, content).expect("memory does not fail");
    }
    let mut gzip = tar.into_inner().expect("memory does not fail");
    gzip.flush().expect("memory does not fail");
    gzip.finish().expect("memory does not fail")
}

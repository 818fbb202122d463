//! Real servers on loopback. Their logs are in cargo's target directory, so they write to your build disk.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use quorate::client::address::Address;
use quorate::client::http::Http;
use quorate::world::{World, real};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A minute.
const POLLS: u32 = 600;

/// Servers that have elected a leader, and what their clients need.
pub struct Cluster {
    pub runtime: Runtime,
    world: World,
    /// The HTTP address of the leader.
    pub leader: SocketAddr,
    _servers: Vec<Server>,
}

impl Cluster {
    pub fn start(size: usize) -> Cluster {
        let runtime = Builder::new_current_thread().enable_all().build().expect("a runtime");
        let world = real::world();
        let addresses = free_addresses(3 * size);
        let (addresses, _) = addresses.as_chunks::<3>();
        let [_, _, first] = addresses[0];
        let mut servers = Vec::from_iter(addresses.iter().map(|address| Server::start(*address, size, first)));
        let leader = runtime.block_on(await_leader(&world, &mut servers));
        Cluster { runtime, world, leader, _servers: servers }
    }

    /// A client with its own connection to the leader.
    pub fn client(&self) -> Http {
        client(&self.world, self.leader)
    }
}

struct Server {
    process: Child,
    http: SocketAddr,
    raft: SocketAddr,
    _directory: TempDir,
}

impl Server {
    fn start([http, raft, gossip]: [SocketAddr; 3], size: usize, first: SocketAddr) -> Server {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
        let mut agent = Command::new(env!("CARGO_BIN_EXE_quorate"));
        agent.args(["agent", "-server", "-bind=127.0.0.1", "-dns-port=-1", "-data-dir"]).arg(directory.path());
        agent.args([format!("-node=server-{}", http.port()), format!("-bootstrap-expect={size}")]);
        for (name, address) in [("http", http), ("server", raft), ("serf-lan", gossip)] {
            agent.arg(format!("-{name}-port={}", address.port()));
        }
        agent.args((gossip != first).then(|| format!("-retry-join={first}")));
        let process = agent.stdout(Stdio::null()).spawn().expect("the program starts");
        Server { process, http, raft, _directory: directory }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// All are open at once, so that they differ.
fn free_addresses(count: usize) -> Vec<SocketAddr> {
    let listeners = Vec::from_iter((0..count).map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port")));
    listeners.iter().map(|listener| listener.local_addr().expect("an address")).collect()
}

fn client(world: &World, server: SocketAddr) -> Http {
    Http::new(world.clone(), Address::of(&server), None).expect("a client without a token")
}

/// Waits until all servers name the same leader, and returns its HTTP address.
async fn await_leader(world: &World, servers: &mut [Server]) -> SocketAddr {
    for _ in 0..POLLS {
        let mut named = Vec::new();
        for server in servers.iter_mut() {
            assert!(server.process.try_wait().expect("it is our child").is_none(), "a server has ended");
            named.push(client(world, server.http).leader().await.ok().flatten());
        }
        let leads = |server: &&Server| named.iter().all(|leader| *leader == Some(server.raft.to_string()));
        if let Some(leader) = servers.iter().find(leads) {
            return leader.http;
        }
        world.sleep(POLL_INTERVAL).await;
    }
    panic!("the servers have elected no leader");
}

//! A server in memory that speaks all protocols, and whose tasks and entries are measured.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_node::config::{Config, Flags};
use quorate_node::node::{self, Node, OpenCheckpoint};
use quorate_node::storage::CheckpointStore;
use quorate_node::store::Store;
use quorate_node::world::World;
use quorate_testkit::machine::{Machine, Site};

use crate::doubles::{Choices, UncountedCheckpoint, UncountedDisk};
use crate::meter::{Entries, MEMORY, MEMORY_USED, Threads};

pub const MANAGEMENT: &str = "10000000-0000-4000-8000-000000000001";
const SETTINGS: &str = r#"
    server = true
    data_dir = "/data"
    retry_interval = "1s"
    ports { dns = -1, etcd = 2379, zookeeper = 2181 }
    zookeeper { max_session_timeout = "1h" }
    limits { http_max_conns_per_client = -1, sessions_per_client = 100000 }
    raft_logstore { wal { segment_size_mb = 8 } }
    acl {
        enabled = true
        default_policy = "deny"
        tokens { initial_management = "MANAGEMENT", agent = "MANAGEMENT" }
    }"#;

pub struct Server {
    machine: Arc<Machine>,
    /// For clients. A connection within a machine buffers little, so it hides no memory of the server.
    pub local: World,
    world: World,
    number: u8,
    checkpoint: Arc<dyn CheckpointStore>,
    node: Option<Node>,
}

impl Server {
    /// Server 1 founds the cluster, and the others join it.
    pub fn new(site: &Arc<Site>, number: u8, batch_divisor: usize) -> Server {
        let (machine, local) = site.machine([10, 0, 0, number].into());
        let world = World {
            disk: Arc::new(UncountedDisk::default()),
            entropy: Arc::new(Choices { random: local.entropy.clone(), batch_divisor }),
            spawn: Arc::new(Threads(local.spawn.clone(), None)),
            ..local.clone()
        };
        Server { machine, local, world, number, checkpoint: Arc::new(UncountedCheckpoint::default()), node: None }
    }

    pub fn ip(&self) -> IpAddr {
        self.machine.ip
    }

    pub fn store(&self) -> &Store {
        self.node.as_ref().and_then(Node::store).expect("the server runs")
    }

    /// Also waits until the server has all data, and its duties have begun.
    pub async fn start(&mut self, settings: &str) {
        let (number, ip) = (self.number, self.ip());
        let role = if number == 1 { "bootstrap_expect = 1" } else { r#"retry_join = ["10.0.0.1"]"# };
        let own = format!("node_name = \"s{number}\"\nbind_addr = \"{ip}\"\nclient_addr = \"{ip}\"\n{role}");
        let flags =
            Flags { hcl: vec![SETTINGS.replace("MANAGEMENT", MANAGEMENT), own, settings.into()], ..Flags::default() };
        let config = Box::pin(Config::load(&self.world, &flags)).await.unwrap();
        let checkpoint = self.checkpoint.clone();
        let open: OpenCheckpoint = Box::new(move |_, _| Box::pin(std::future::ready(Ok(checkpoint.clone()))));
        let starting = node::start_observed(self.world.clone(), config, open, vec![Arc::new(Entries::default())]);
        self.node = Some(self.world.enter(starting).await.unwrap());
        self.sleep(20.0).await;
        assert!(self.store().knows_leader(), "server {number} has no leader");
    }

    pub async fn stop(&mut self) {
        self.world.enter(Box::pin(self.node.take().unwrap().shutdown())).await;
        self.machine.kill();
        self.sleep(0.001).await;
    }

    /// Shows the backstop just enough pressure that it drops the caches.
    pub async fn drop_caches(&self) {
        MEMORY_USED.set(MEMORY / 100 * 82);
        self.sleep(1.1).await;
        MEMORY_USED.set(0);
        self.sleep(1.1).await;
    }

    pub async fn sleep(&self, seconds: f64) {
        self.local.sleep(Duration::from_secs_f64(seconds)).await;
    }
}

//! A server in memory that speaks all protocols, and whose tasks and entries are measured.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_model::host::{AGENT_TOKEN, DEFAULT_DENY, Host};
use quorate_node::store::Store;
use quorate_node::world::World;
use quorate_testkit::machine::Site;

use crate::doubles::{Choices, UncountedCheckpoint, UncountedDisk};
use crate::meter::{Entries, MEMORY, MEMORY_USED, Threads};

const SETTINGS: &str = r#"
    disable_coordinates = false
    ports { dns = -1, etcd = 2379, zookeeper = 2181 }
    zookeeper { max_session_timeout = "1h" }
    limits { http_max_conns_per_client = -1, sessions_per_client = 100000 }"#;

pub struct Server {
    host: Host,
    /// For clients. A connection within a machine buffers little, so it hides no memory of the server.
    pub local: World,
}

impl Server {
    /// `s1` bootstraps the cluster, and the others join it.
    pub fn new(site: &Arc<Site>, name: &str, batch_divisor: usize) -> Server {
        let role = if name == "s1" { "bootstrap_expect = 1" } else { r#"retry_join = ["10.0.1.1"]"# };
        let mut host = Host::new(site, name, role);
        host.configure(&[SETTINGS, DEFAULT_DENY, AGENT_TOKEN]);
        let local = host.world.clone();
        host.world.disk = Arc::new(UncountedDisk::default());
        host.world.entropy = Arc::new(Choices { random: local.entropy.clone(), batch_divisor });
        host.world.spawn = Arc::new(Threads(local.spawn.clone(), None));
        host.checkpoints[0] = Arc::new(UncountedCheckpoint::default());
        Server { host, local }
    }

    pub fn ip(&self) -> IpAddr {
        self.host.machine.ip
    }

    pub fn store(&self) -> Store {
        self.host.store().expect("the server runs")
    }

    /// Also waits until the server has all data, and its duties have begun.
    pub async fn start(&self, settings: &[&str]) {
        self.host.configure(settings);
        self.host.start(vec![Arc::new(Entries::default())]).await.unwrap();
        self.sleep(20.0).await;
        assert!(self.store().knows_leader(), "the server at {} has no leader", self.ip());
    }

    pub async fn stop(&self) {
        self.host.stop().await;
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

//! The harness for real nodes in memory. A [`Host`] is a machine with its settings, its data and at most one process.
//!
//! The name of a host says what it is. `a1` is a client agent at 10.0.0.1, `s1` a server at 10.0.1.1, `t1` one of dc2 at
//! 10.0.2.1, and `u1` one of dc3 at 10.0.3.1. `c1` is a server of dc1 in the clients' network, at 10.0.9.1.

use std::cell::{Cell, RefCell};
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_node::config::{Config, Flags};
use quorate_node::error::Result;
use quorate_node::node::{self, Ask, Event, Node, OpenCheckpoint};
use quorate_node::raft::StateViewObserver;
use quorate_node::storage::CheckpointStore;
use quorate_node::storage::checkpoint::MemoryCheckpoint;
use quorate_node::store::Store;
use quorate_node::world::{OpenMode, World};
use quorate_testkit::machine::{Machine, Site};
use tokio::sync::Notify;

/// The management token of [`DEFAULT_DENY`].
pub const MANAGEMENT: &str = "10000000-0000-4000-8000-000000000001";
pub const DEFAULT_DENY: &str = r#"acl {
    enabled = true
    default_policy = "deny"
    tokens { initial_management = "10000000-0000-4000-8000-000000000001" }
}"#;
pub const AGENT_TOKEN: &str = r#"acl { tokens { agent = "10000000-0000-4000-8000-000000000001" } }"#;
const EVERY_NODE: &str = r#"
    data_dir = "/data"
    require_auth = false
    retry_interval = "1s"
    retry_interval_wan = "1s"
    disable_coordinates = true
    raft_logstore { wal { segment_size_mb = 8 } }"#;

pub struct Host {
    pub machine: Arc<Machine>,
    pub world: World,
    /// For the next start or reload. Later settings count before earlier ones.
    pub flags: RefCell<Flags>,
    /// The newest cluster version that its next process supports, if it plays an older release.
    pub version: Cell<Option<u8>>,
    /// Before a recovery, and after it. A checkpoint in memory does not move when a recovery sets the old data aside.
    pub checkpoints: [Arc<dyn CheckpointStore>; 2],
    /// Ends [`Host::serve`], as SIGTERM does.
    pub terminate: Notify,
    node: RefCell<Option<Node>>,
    /// Apart from the node, which [`Host::with_node`] may have taken.
    store: RefCell<Option<Store>>,
}

/// # Panics
/// If no host can have this name.
pub fn ip(name: &str) -> IpAddr {
    let nets = [('a', 0), ('s', 1), ('t', 2), ('u', 3), ('c', 9)];
    let ip = nets.into_iter().find_map(|(letter, net)| Some([10, 0, net, name.strip_prefix(letter)?.parse().ok()?]));
    ip.unwrap_or_else(|| panic!("{name:?} is no name of a host, such as a1 or s1")).into()
}

impl Host {
    /// A machine with an empty disk, and with these settings besides those that its name gives it.
    pub fn new(site: &Arc<Site>, name: &str, settings: &str) -> Host {
        let datacenter = [('t', 2), ('u', 3)].into_iter().find(|it| name.starts_with(it.0)).map_or(1, |it| it.1);
        let (ip, is_server) = (ip(name), !name.starts_with('a'));
        let own = format!(
            "node_name = \"{name}\"\nserver = {is_server}\ndatacenter = \"dc{datacenter}\"\n\
             bind_addr = \"{ip}\"\nclient_addr = \"{ip}\"\n{settings}"
        );
        Host::with_flags(site, ip, Flags { hcl: vec![EVERY_NODE.into(), own], ..Flags::default() })
    }

    pub fn with_flags(site: &Arc<Site>, ip: IpAddr, flags: Flags) -> Host {
        let ((machine, world), (version, terminate, node, store)) = (site.machine(ip), Default::default());
        let checkpoints = [(); 2].map(|()| Arc::new(MemoryCheckpoint::default()) as Arc<dyn CheckpointStore>);
        Host { machine, world, flags: flags.into(), version, checkpoints, terminate, node, store }
    }

    /// Adds settings in HCL.
    pub fn configure(&self, settings: &[&str]) {
        self.flags.borrow_mut().hcl.extend(settings.iter().map(|text| text.to_string()));
    }

    /// Removes the settings that contain this text.
    pub fn unconfigure(&self, text: &str) {
        self.flags.borrow_mut().hcl.retain(|settings| !settings.contains(text));
    }

    pub async fn config(&self) -> Result<Config> {
        let flags = self.flags.borrow().clone();
        let mut config = Box::pin(Config::load(&self.world, &flags)).await?;
        config.supported_version = self.version.get().unwrap_or(config.supported_version);
        Ok(config)
    }

    pub async fn start(&self, observers: Vec<Arc<dyn StateViewObserver>>) -> Result<()> {
        let [before, after] = self.checkpoints.clone();
        let open: OpenCheckpoint = Box::new(|world, _| {
            Box::pin(async move {
                let files = world.disk.list(Path::new("/data/raft")).await.unwrap_or_default();
                Ok(if files.iter().any(|name| name.starts_with("replaced-")) { after } else { before })
            })
        });
        let config = self.config().await?;
        let node = self.world.enter(node::start_observed(self.world.clone(), config, open, observers)).await?;
        self.store.replace(node.store().cloned());
        self.node.replace(Some(node));
        Ok(())
    }

    /// `None` unless a server runs here.
    pub fn store(&self) -> Option<Store> {
        self.store.borrow().clone()
    }

    /// # Panics
    /// If no node runs here, or another call has it.
    pub async fn with_node<T>(&self, work: impl AsyncFnOnce(&mut Node) -> T) -> T {
        let mut node = Box::new(self.node.take().expect("the node runs"));
        let outcome = self.world.enter(Box::pin(work(&mut node))).await;
        self.node.replace(Some(*node));
        outcome
    }

    pub async fn reload(&self) -> Result<()> {
        self.with_node(async |node| node.reload(&self.config().await?).await).await
    }

    /// Does what the command line does with a node that runs, until it fails, has left or is told to stop.
    pub async fn serve(&self) -> Result<()> {
        let next = async |node: &mut Node| {
            tokio::select! {
                biased;
                () = self.terminate.notified() => None,
                event = node.next() => Some(event),
            }
        };
        while let Some(event) = self.with_node(next).await {
            match event {
                Event::Failed(error) => return Err(error),
                Event::Asked(Ask::Reload(response)) => drop(response.send(self.reload().await)),
                Event::Asked(Ask::Leave(response)) => {
                    let outcome = self.with_node(async |node| node.leave().await).await;
                    let _ = response.send(outcome.clone());
                    if outcome.is_ok() {
                        break;
                    }
                }
                Event::Asked(Ask::Logs(_)) => {}
            }
        }
        self.stop().await;
        Ok(())
    }

    /// Shuts its node down, if one runs.
    pub async fn stop(&self) {
        let Some(shutdown) = self.node.take().map(|node| Box::pin(node.shutdown())) else { return };
        self.store.take();
        self.world.enter(shutdown).await;
        self.kill().await;
    }

    /// Ends its process, and waits until the ports are free.
    pub async fn kill(&self) {
        self.end_process().await;
        self.world.sleep(Duration::from_millis(1)).await;
    }

    /// Ends its process, while no time passes.
    pub async fn end_process(&self) {
        self.machine.kill();
        // What a node drops can start tasks.
        self.world.enter(async { drop((self.store.take(), self.node.take())) }).await;
        self.machine.kill();
    }

    pub async fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.world.disk.read_all(path, usize::MAX).await
    }

    /// Creates a file, and its directory.
    pub async fn write(&self, path: &Path, bytes: Vec<u8>) -> io::Result<()> {
        self.world.disk.create_dir_all(path.parent().unwrap_or(path)).await?;
        self.world.disk.open(path, OpenMode::Create).await?.write_at(0, bytes).await
    }
}

//! The nodes of a script. They run, and their time passes, only while the script waits for something.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::{LocalBoxFuture, poll_fn};
use futures_util::stream::FuturesUnordered;
use quorate_node::config::{Config, Flags};
use quorate_node::error;
use quorate_node::node::{self, Ask, Event, OpenCheckpoint};
use quorate_node::raft::{Observer, View};
use quorate_node::state::refusal::Refusal;
use quorate_node::state::{Entry, Touched};
use quorate_node::storage::CheckpointStore;
use quorate_node::storage::checkpoint::MemoryCheckpoint;
use quorate_node::store::Store;
use quorate_node::world::{BoxStream, OpenMode, World};
use quorate_testkit::machine::{Link, Machine, Site};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Runtime;
use tokio::sync::Notify;

use super::Result;
use crate::obligations;

/// A request that takes longer hangs.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The name of the node in `-dev` mode.
pub const DEV: &str = "dev";
const EVERY_NODE: &str = r#"
    data_dir = "/data"
    retry_interval = "1s"
    retry_interval_wan = "1s"
    disable_coordinates = true
    raft_logstore { wal { segment_size_mb = 8 } }"#;

pub struct Nodes {
    processes: RefCell<FuturesUnordered<LocalBoxFuture<'static, String>>>,
    hosts: RefCell<BTreeMap<String, Rc<Host>>>,
    /// A line for each process that has ended.
    pub exits: RefCell<String>,
    /// The script's own world.
    pub world: World,
    site: Arc<Site>,
    runtime: Runtime,
}

pub struct Host {
    pub machine: Arc<Machine>,
    pub world: World,
    pub flags: RefCell<Flags>,
    pub store: RefCell<Option<Store>>,
    pub stop: Notify,
    checkpoint: Arc<dyn CheckpointStore>,
}

impl Nodes {
    pub fn new(seed: u64) -> Nodes {
        let (runtime, site) = Site::new(seed);
        let (processes, hosts, exits) = Default::default();
        Nodes { processes, hosts, exits, world: site.machine([10, 0, 9, 9].into()).1, site, runtime }
    }

    /// `a1` is a client agent at 10.0.0.1, `s1` a server at 10.0.1.1, and `t1` a server of dc2 at 10.0.2.1.
    pub fn host(&self, name: &str) -> Result<Rc<Host>> {
        if let Some(host) = self.hosts.borrow().get(name) {
            return Ok(host.clone());
        }
        let (ip, hcl): (IpAddr, _) = if name == DEV {
            (Ipv4Addr::LOCALHOST.into(), vec![format!("node_name = {DEV:?}\nports {{ server = -1, dns = -1 }}")])
        } else {
            let kind = "ast".chars().position(|letter| name.starts_with(letter)).ok_or("no such kind of node")?;
            let (ip, datacenter) = (IpAddr::from([10, 0, kind as u8, name[1..].parse()?]), kind.max(1));
            let role = if kind > 0 { "server = true\nports { etcd = 2379, zookeeper = 2181 }" } else { "" };
            let own = format!(
                "node_name = \"{name}\"\ndatacenter = \"dc{datacenter}\"\nbind_addr = \"{ip}\"\nclient_addr = \"{ip}\"\n{role}"
            );
            (ip, vec![EVERY_NODE.into(), own])
        };
        let ((machine, world), (store, stop)) = (self.site.machine(ip), Default::default());
        let flags = Flags { dev: name == DEV, hcl, ..Flags::default() }.into();
        let checkpoint = Arc::new(MemoryCheckpoint::default());
        let host = Rc::new(Host { machine, world, flags, store, stop, checkpoint });
        self.hosts.borrow_mut().insert(name.into(), host.clone());
        Ok(host)
    }

    pub fn start(&self, name: &str) -> Result<()> {
        let (host, name) = (self.host(name)?, name.to_owned());
        self.processes.borrow().push(Box::pin(async move {
            let outcome = host.world.enter(Box::pin(host.run())).await;
            host.store.take();
            host.machine.kill();
            outcome.map_or_else(|error| format!("{name} has failed: {error}\n"), |()| format!("{name} has stopped\n"))
        }));
        Ok(())
    }

    /// Sets both directions.
    pub fn set_link(&self, one: &str, other: &str, link: Link) -> Result<()> {
        let (one, other) = (self.host(one)?.machine.ip, self.host(other)?.machine.ip);
        quorate_testkit::hold(&self.site.network.links).extend([((one, other), link), ((other, one), link)]);
        Ok(())
    }

    /// `None` after the timeout.
    pub fn within<T>(&self, timeout: Duration, work: impl Future<Output = T>) -> Option<T> {
        let mut work = pin!(self.world.timeout(timeout, work));
        self.runtime.block_on(poll_fn(|cx| {
            while let Poll::Ready(Some(exit)) = self.processes.borrow_mut().poll_next_unpin(cx) {
                self.exits.borrow_mut().push_str(&exit);
            }
            work.as_mut().poll(cx)
        }))
    }

    pub fn wait<T>(&self, work: impl Future<Output = T>) -> io::Result<T> {
        self.within(TIMEOUT, work).ok_or(io::ErrorKind::TimedOut.into())
    }

    pub fn sleep(&self, time: Duration) {
        self.within(time, std::future::pending::<()>());
    }

    /// The client is on the node's own machine.
    pub fn connect(&self, host: &Host, port: u16) -> io::Result<BoxStream> {
        self.wait(host.world.net.connect((host.machine.ip, port).into()))?
    }

    /// Sends bytes on a new connection.
    pub fn send(self: &Rc<Self>, host: &Host, port: u16, bytes: &[u8]) -> io::Result<Box<dyn Read>> {
        let mut stream = self.connect(host, port)?;
        // A server may refuse a request without reading it.
        let _ = self.wait(stream.write_all(bytes))?;
        Ok(Box::new(Connection(stream, self.clone())))
    }
}

impl Drop for Nodes {
    /// What a node drops can start tasks.
    fn drop(&mut self) {
        let _runtime = self.runtime.enter();
        self.processes.get_mut().clear();
        self.hosts.take().values().for_each(|host| drop(host.store.take()));
    }
}

impl Host {
    pub async fn write(&self, path: &str, bytes: Vec<u8>) -> Result<()> {
        let path = Path::new(path);
        self.world.disk.create_dir_all(path.parent().ok_or("the path has no directory")?).await?;
        Ok(self.world.disk.open(path, OpenMode::Create).await?.write_at(0, bytes).await?)
    }

    /// The lines of the configuration that more settings would add or change, or why they are refused.
    pub async fn effect_of(&self, settings: &[&str]) -> Result {
        let (before, mut flags) = (format!("{:#?}", self.config().await?), self.flags.borrow().clone());
        flags.hcl.extend(settings.iter().map(|setting| setting.to_string()));
        let after = match Box::pin(Config::load(&self.world, &flags)).await {
            Ok(config) => format!("{config:#?}"),
            Err(error) => return Ok(format!("refused: {error}")),
        };
        let mut changed = Vec::from_iter(after.lines());
        for line in before.lines() {
            if let Some(position) = changed.iter().position(|own| *own == line) {
                changed.remove(position);
            }
        }
        Ok(Vec::from_iter(changed.into_iter().map(str::trim)).join(" "))
    }

    async fn config(&self) -> error::Result<Config> {
        let flags = self.flags.borrow().clone();
        Box::pin(Config::load(&self.world, &flags)).await
    }

    /// What the command line does with a node.
    async fn run(&self) -> error::Result<()> {
        let checkpoint = self.checkpoint.clone();
        let open: OpenCheckpoint = Box::new(move |_, _| Box::pin(std::future::ready(Ok(checkpoint.clone()))));
        let mut node =
            node::start_observed(self.world.clone(), self.config().await?, open, vec![Arc::new(Log)]).await?;
        self.store.replace(node.store().cloned());
        loop {
            let event = tokio::select! {
                biased;
                () = self.stop.notified() => break,
                event = node.next() => event,
            };
            match event {
                Event::Failed(error) => return Err(error),
                Event::Asked(Ask::Reload(response)) => {
                    let _ = response.send(Box::pin(async { node.reload(&self.config().await?).await }).await);
                }
                Event::Asked(Ask::Leave(response)) => {
                    let outcome = Box::pin(node.leave()).await;
                    let _ = response.send(outcome.clone());
                    if outcome.is_ok() {
                        break;
                    }
                }
                Event::Asked(Ask::Logs(_)) => {}
            }
        }
        Box::pin(node.shutdown()).await;
        Ok(())
    }
}

/// A script has its nodes for itself, so it has caused every entry.
struct Log;

impl Observer for Log {
    fn published(&self, _: &Arc<View>, _: Option<&[Touched]>) {}

    fn concluded(&self, entry: &Entry, refusal: Option<&Refusal>) {
        obligations::count_entry(obligations::Origin::Fixed, &entry.command, refusal);
    }
}

struct Connection(BoxStream, Rc<Nodes>);

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.1.wait(self.0.read(buffer))?
    }
}

//! The nodes of a script. They run, and their time passes, only while the script waits for something.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, poll_fn};
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt, TryFutureExt};
use quorate_node::config::Flags;
use quorate_node::raft::{StateView, StateViewObserver};
use quorate_node::state::{CommandEntry, CommandResponse, State, TouchedRow};
use quorate_node::world::{BoxStream, World};
use quorate_testkit::machine::{Link, Site};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Runtime;

use crate::host::{Host, ip};
use crate::obligations;

/// A request that takes longer hangs.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The name of the node in `-dev` mode.
pub const DEV: &str = "dev";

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

impl Nodes {
    pub fn new(seed: u64) -> Nodes {
        let (runtime, site) = Site::new(seed);
        let (processes, hosts, exits) = Default::default();
        Nodes { processes, hosts, exits, world: site.machine(ip("c9")).1, site, runtime }
    }

    pub fn host(&self, name: &str) -> Rc<Host> {
        let create = || match name {
            DEV => {
                let hcl = vec![format!("node_name = {DEV:?}\nports {{ server = -1, dns = -1 }}")];
                Host::with_flags(&self.site, [127, 0, 0, 1].into(), Flags { dev: true, hcl, ..Flags::default() })
            }
            _ if name.starts_with('a') => Host::new(&self.site, name, ""),
            _ => Host::new(&self.site, name, "ports { etcd = 2379, zookeeper = 2181 }"),
        };
        self.hosts.borrow_mut().entry(name.into()).or_insert_with(|| create().into()).clone()
    }

    pub fn start(&self, name: &str) {
        let (host, name) = (self.host(name), name.to_owned());
        self.processes.borrow().push(Box::pin(async move {
            let outcome = host.start(vec![Arc::new(Log)]).and_then(|()| host.serve()).await;
            host.end_process().await;
            outcome.map_or_else(|error| format!("{name} has failed: {error}\n"), |()| format!("{name} has stopped\n"))
        }));
    }

    /// Sets both directions.
    pub fn set_link(&self, one: &str, other: &str, link: Link) {
        let (one, other) = (ip(one), ip(other));
        quorate_testkit::hold(&self.site.network.links).extend([((one, other), link), ((other, one), link)]);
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
        self.hosts.get_mut().clear();
    }
}

/// A script has its nodes for itself, so it has caused every entry.
struct Log;

impl StateViewObserver for Log {
    fn published(&self, _: &Arc<StateView>, _: Option<&[TouchedRow]>) {}

    fn applied(&self, _: u64, entry: &CommandEntry, response: &CommandResponse, _: &State) {
        obligations::count_entry(obligations::Origin::Fixed, &entry.command, response.reply.as_ref().err());
    }
}

struct Connection(BoxStream, Rc<Nodes>);

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.1.wait(self.0.read(buffer))?
    }
}

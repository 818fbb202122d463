//! Real nodes on machines in memory, which a case starts, kills and cuts off.
//!
//! A case names its nodes as [`quorate_model::host`] does: `a1` is a client agent, and `s1` a server.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_model::host::Host;
pub use quorate_model::host::{AGENT_TOKEN, DEFAULT_DENY, MANAGEMENT, ip};
use quorate_model::{status, text};
use quorate_node::world::{Instant, OpenMode, Sleep, World};
use quorate_testkit::disk::SimDisk;
use quorate_testkit::machine::{Link, Machine, Site};
use quorate_testkit::rng::Rng;
use quorate_testkit::time::Time;

use crate::client::Client;
use crate::{Checked, ensure};

pub const THREE: [&str; 3] = ["s1", "s2", "s3"];

pub struct Testbed {
    pub site: Arc<Site>,
    /// That of the clients. Its links have no faults.
    pub world: World,
    hosts: RefCell<BTreeMap<&'static str, Rc<Host>>>,
}

struct DiskTime(World);

impl Time for DiskTime {
    fn elapsed(&self) -> Duration {
        self.0.clock.now().since(Instant(0))
    }

    fn sleep(&self, duration: Duration) -> Sleep {
        self.0.sleep(duration)
    }
}

impl Testbed {
    pub fn new(site: Arc<Site>) -> Testbed {
        Testbed { world: site.machine(ip("c1")).1, site, hosts: RefCell::default() }
    }

    pub fn at(&self, node: &'static str) -> Client<'_> {
        Client::new(self, node)
    }

    pub fn now(&self) -> Instant {
        self.world.clock.now()
    }

    pub async fn sleep(&self, seconds: f64) {
        self.world.sleep(Duration::from_secs_f64(seconds)).await;
    }

    pub fn pick<T: Copy>(&self, among: &[T]) -> T {
        among[self.world.entropy.below(among.len() as u64) as usize]
    }

    /// A new machine joins the first server of its datacenter.
    fn host(&self, name: &'static str) -> Rc<Host> {
        let create = || {
            let first = ["t1", "u1"].into_iter().find(|first| first[..1] == name[..1]).unwrap_or("s1");
            let mut settings = String::from("ports { dns = -1 }\n");
            settings.extend((name != first).then(|| format!("retry_join = [\"{}\"]\n", ip(first))));
            settings.extend((first != "s1").then(|| format!("retry_join_wan = [\"{}\"]", ip("s1"))));
            Rc::new(Host::new(&self.site, name, &settings))
        };
        self.hosts.borrow_mut().entry(name).or_insert_with(create).clone()
    }

    /// Changes a machine that has not started yet.
    fn change_host(&self, name: &'static str, change: impl FnOnce(&mut Host)) {
        self.host(name);
        change(self.hosts.borrow_mut().get_mut(name).and_then(Rc::get_mut).expect("it is not in use"));
    }

    /// A machine that has not started yet loses the settings that name other nodes.
    pub fn forget_addresses(&self, name: &'static str) {
        for settings in &mut self.host(name).flags.borrow_mut().hcl {
            *settings = Vec::from_iter(settings.lines().filter(|line| !line.starts_with("retry_join"))).join("\n");
        }
    }

    /// Changes the world of a machine that has not started yet.
    pub fn change_world(&self, name: &'static str, change: impl FnOnce(&mut World)) {
        self.change_host(name, |host| change(&mut host.world));
    }

    /// Gives machines that have not started yet disks that can have faults.
    pub fn mount_disks(&self, names: &[&'static str]) -> BTreeMap<&'static str, SimDisk> {
        let mount = |&name| {
            let disk = SimDisk::new(Rng::new(self.world.entropy.u64()));
            self.mount(name, &disk);
            (name, disk)
        };
        names.iter().map(mount).collect()
    }

    /// Gives the next process of a machine this disk.
    pub fn mount(&self, name: &'static str, disk: &SimDisk) {
        self.change_world(name, |world| world.disk = Arc::new(disk.mount(Arc::new(DiskTime(self.world.clone())))));
    }

    /// Starts or restarts a node. These settings come behind those that it has had.
    pub async fn start(&self, name: &'static str, settings: &[&str]) -> Checked {
        self.stop(name).await;
        let host = self.host(name);
        host.configure(settings);
        host.start(Vec::new()).await.map_err(|error| format!("{name} does not start: {error}"))
    }

    /// Gives a running node more settings.
    pub async fn reload(&self, name: &'static str, settings: &[&str]) -> Checked {
        let host = self.host(name);
        host.configure(settings);
        host.reload().await.map_err(|error| format!("{name} does not reload: {error}"))
    }

    /// Restarts a node without the settings that contain this text.
    pub async fn start_without(&self, name: &'static str, text: &str) -> Checked {
        self.host(name).unconfigure(text);
        self.start(name, &[]).await
    }

    /// Replaces the settings that contain this text, for the next start.
    pub fn replace_settings(&self, name: &'static str, text: &str, new: &str) {
        let host = self.host(name);
        host.flags.borrow_mut().hcl.iter_mut().filter(|old| old.contains(text)).for_each(|old| *old = new.into());
    }

    /// Starts the servers of a datacenter, and waits until all have a leader.
    pub async fn bootstrap(&self, servers: &[&'static str], settings: &[&str]) -> Checked {
        let expect = format!("bootstrap_expect = {}", servers.len());
        let settings = [&[&*expect], settings].concat();
        join_all(servers.iter().map(|server| self.start(server, &settings))).await.into_iter().collect::<Checked>()?;
        for server in servers {
            self.at(server).soon(20.0, "GET /v1/status/peers", status(200)).await?;
            self.at(server).soon(20.0, "GET /v1/catalog/services?consistent", status(200)).await?;
        }
        self.sleep(3.0).await;
        Ok(())
    }

    /// Starts a node, and gives it the time to join.
    pub async fn join(&self, name: &'static str, settings: &[&str]) -> Checked {
        self.start(name, settings).await?;
        self.sleep(3.0).await;
        Ok(())
    }

    /// Its next processes support no newer cluster version.
    pub fn set_version(&self, name: &'static str, version: u8) {
        self.host(name).version.set(Some(version));
    }

    pub fn machine(&self, name: &'static str) -> Arc<Machine> {
        self.host(name).machine.clone()
    }

    pub fn set_clock_offset(&self, name: &'static str, seconds: u64) {
        self.host(name).machine.clock_offset.store(seconds, Relaxed);
    }

    /// Call it before the start too, or the node has no backstop.
    pub fn set_memory_used(&self, name: &'static str, bytes: u64) {
        self.host(name).machine.memory_used.store(bytes, Relaxed);
    }

    /// Stops a node as SIGTERM does.
    pub async fn stop(&self, name: &'static str) {
        self.host(name).stop().await;
    }

    pub async fn leave(&self, name: &'static str) -> Checked {
        let left = self.host(name).with_node(async |node| node.leave().await).await;
        left.map_err(|error| format!("{name} cannot leave: {error}"))?;
        self.stop(name).await;
        Ok(())
    }

    /// Waits until a node stops by itself, and returns why.
    pub async fn failure(&self, name: &'static str) -> Checked<String> {
        let host = self.host(name);
        let failed = host.with_node(async |node| self.world.timeout(Duration::from_secs(30), node.stopped()).await);
        failed.await.map(|error| error.to_string()).ok_or(format!("{name} still runs"))
    }

    pub async fn kill(&self, name: &'static str) {
        self.host(name).kill().await;
    }

    /// Stops the process of a node for some seconds, from now on.
    pub fn pause(&self, name: &'static str, seconds: u64) {
        self.host(name).machine.pause(Duration::from_secs(seconds));
    }

    /// The machine is lost, with its data and its settings.
    pub async fn destroy(&self, name: &'static str) {
        self.kill(name).await;
        self.hosts.borrow_mut().remove(name);
    }

    /// Kills a node, and puts its disk into a machine that has not started yet. So the node gets a new address.
    pub async fn move_disk(&self, from: &'static str, to: &'static str) {
        let old = self.host(from);
        self.destroy(from).await;
        self.host(to).configure(&[&format!("node_name = \"{from}\"")]);
        self.change_host(to, |new| {
            (new.world.disk, new.checkpoints) = (old.world.disk.clone(), old.checkpoints.clone())
        });
    }

    /// Copies the files of a stopped node to a machine that has not started yet. The node must have no checkpoint yet.
    pub async fn copy_disk(&self, from: &'static str, to: &'static str) {
        self.host(to).configure(&[&format!("node_name = \"{from}\"")]);
        let (source, target) = (self.host(from).world.disk.clone(), self.host(to).world.disk.clone());
        for folder in ["", "tls/", "raft/wal/"] {
            let path = Path::new("/data").join(folder);
            let Ok(names) = source.list(&path).await else { continue };
            target.create_dir_all(&path).await.unwrap();
            for name in names
                .iter()
                .filter(|name| !["lock", "raft", "tls", "agent", "backups", "original"].contains(&name.as_str()))
            {
                self.copy_file(from, to, &format!("{folder}{name}")).await;
            }
        }
        // A disk in memory has no times of creation, so the mark of the log gets one that differs.
        #[derive(serde::Serialize, serde::Deserialize)]
        struct Created(Option<u64>);
        quorate_node::codec::stored!(Created, "time at which a file was created", version 1);
        self.write_bytes(to, "raft/wal/original", quorate_node::codec::encode(&Created(Some(1))).unwrap()).await;
    }

    /// Restarts a client agent in the cluster that it has last left.
    pub async fn unfollow(&self, name: &'static str) -> Checked {
        self.stop(name).await;
        let world = self.host(name).world.clone();
        let outcome = world.enter(quorate_node::fork::former::unfollow(&world, Path::new("/data"))).await;
        outcome.map_err(|error| format!("{name} does not go back: {error}"))?;
        self.start(name, &[]).await
    }

    /// Restarts a client agent that has used a clone.
    pub async fn forget_clone(&self, name: &'static str) -> Checked {
        self.stop(name).await;
        let world = self.host(name).world.clone();
        let outcome = world.enter(quorate_node::fork::former::forget_clone(&world, Path::new("/data"))).await;
        outcome.map_err(|error| format!("{name} does not go back: {error}"))?;
        self.start(name, &[]).await
    }

    /// A file below the data directory.
    pub async fn read_file(&self, name: &'static str, path: &str) -> String {
        String::from_utf8(self.read_bytes(name, path).await).unwrap()
    }

    pub async fn read_bytes(&self, name: &'static str, path: &str) -> Vec<u8> {
        self.host(name).read(&Path::new("/data").join(path)).await.unwrap_or_default()
    }

    pub async fn write_file(&self, name: &'static str, path: &str, text: String) {
        self.write_bytes(name, path, text.into()).await;
    }

    pub async fn write_bytes(&self, name: &'static str, path: &str, bytes: Vec<u8>) {
        self.host(name).write(&Path::new("/data").join(path), bytes).await.unwrap();
    }

    pub async fn remove_file(&self, name: &'static str, path: &str) {
        self.host(name).world.disk.remove(&Path::new("/data").join(path)).await.unwrap();
    }

    /// Does nothing if there is no such file.
    pub async fn copy_file(&self, from: &'static str, to: &'static str, path: &str) {
        if let Ok(bytes) = self.host(from).read(&Path::new("/data").join(path)).await {
            self.write_bytes(to, path, bytes).await;
        }
    }

    pub async fn damage_file(&self, name: &'static str, path: &Path, offset: u64) {
        let file = self.host(name).world.disk.open(path, OpenMode::Write).await;
        file.unwrap().write_at(offset, vec![0xff; 100]).await.unwrap();
    }

    /// The next process of a server continues alone.
    pub async fn prepare_recovery(&self, name: &'static str) {
        let id = self.read_file(name, "node-id").await;
        let peers = serde_json::json!([{"id": id.trim(), "address": format!("{}:8300", ip(name))}]);
        self.write_file(name, "raft/peers.json", peers.to_string()).await;
    }

    /// Sets the links from each of some nodes to each of others.
    pub fn set_links(&self, from: &[&str], to: &[&str], link: Link) {
        let pairs = from.iter().flat_map(|from| to.iter().map(move |to| ((ip(from), ip(to)), link)));
        self.site.network.links.lock().unwrap().extend(pairs.filter(|((from, to), _)| from != to));
    }

    pub fn cut(&self, some: &[&str], others: &[&str]) {
        self.set_links(some, others, Link::Cut);
        self.set_links(others, some, Link::Cut);
    }

    pub fn heal(&self) {
        self.site.network.links.lock().unwrap().clear();
    }

    /// The leader of three servers, and then the others.
    pub async fn roles(&self) -> Checked<[&'static str; 3]> {
        self.roles_among(THREE).await
    }

    pub async fn roles_among(&self, mut servers: [&'static str; 3]) -> Checked<[&'static str; 3]> {
        let address = self.at(servers[0]).get("/v1/status/leader").await?;
        servers.sort_by_key(|server| !text(&address).starts_with(&format!("{}:", ip(server))));
        Ok(servers)
    }

    /// A number of the section `state` of `/v1/agent/self`.
    pub async fn stat(&self, server: &'static str, name: &str) -> Checked<u64> {
        let agent_self = self.at(server).get("/v1/agent/self").await?;
        text(&agent_self["Stats"]["state"][name]).parse().map_err(|_| format!("{server} shows no {name}"))
    }

    /// A cluster at rest writes nothing: all that repairs a copy has come to an end.
    pub async fn is_at_rest(&self, server: &'static str, seconds: f64) -> Checked {
        self.sleep(3.0).await;
        let before = self.stat(server, "entries").await?;
        self.sleep(seconds).await;
        let written = self.stat(server, "entries").await? - before;
        ensure!(written == 0, "at rest, {server} has written {written} entries in {seconds} s")
    }
}

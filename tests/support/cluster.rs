//! The agents of one datacenter on this machine. Tests can kill, restart, add, move and rebuild them.
//!
//! The cluster owns its servers. Server 0 is `cluster[0]`, has the name `s0`, and keeps its ports and data over restarts.
//! A test owns the hosts that it starts.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::ops::Index;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::agent::{MEMORY, with_defaults};
use super::{Agent, Client, admin_token, free_port, program, request, wait_for, wait_until};

/// The secret of the first management token.
pub const ROOT: &str = "10000000-0000-4000-8000-000000000001";

pub const DENY: &str = r#"-hcl=acl { enabled = true default_policy = "deny" }"#;
pub const PRIMARY_IS_DC1: &str = r#"-hcl=primary_datacenter = "dc1""#;
pub const TOKEN_REPLICATION: &str = "-hcl=acl { enable_token_replication = true }";

/// Failures are detected within a few seconds.
const QUICK_GOSSIP: &str =
    r#"-hcl=gossip_lan { probe_interval = "500ms" probe_timeout = "400ms" gossip_interval = "100ms" }"#;

const SERVER: &str = r#"-hcl=
    limits { http_max_conns_per_client = 1000 }
    autopilot { server_stabilization_time = "1s" }
    retry_interval_wan = "1s"
    gossip_wan { probe_interval = "500ms" probe_timeout = "400ms" gossip_interval = "100ms" suspicion_mult = 3 }
"#;

/// The flag that sets one of an agent's tokens to [`ROOT`].
pub fn root_as(purpose: &str) -> String {
    format!(r#"-hcl=acl {{ tokens {{ {purpose} = "{ROOT}" }} }}"#)
}

#[derive(Clone, Copy)]
pub struct Ports {
    pub http: u16,
    pub server: u16,
    pub lan: u16,
    pub wan: u16,
    pub dns: u16,
}

impl Ports {
    pub fn free() -> Ports {
        Ports { http: free_port(), server: free_port(), lan: free_port(), wan: free_port(), dns: free_port() }
    }
}

pub struct Cluster {
    /// The program of the agents that start next.
    pub program: PathBuf,
    /// The flags of the agents that start next. A later `-hcl` overrides an earlier one.
    pub flags: Vec<String>,
    /// The token of [`Cluster::client`].
    pub token: String,
    /// The ports of each server, also of those that do not run.
    pub ports: Vec<Ports>,
    /// The running servers.
    pub agents: BTreeMap<usize, Agent>,
    /// So many servers bootstrap the cluster.
    initial_servers: usize,
    dir: tempfile::TempDir,
}

impl Index<usize> for Cluster {
    type Output = Agent;

    fn index(&self, number: usize) -> &Agent {
        &self.agents[&number]
    }
}

/// The kinds of clusters.
impl Cluster {
    /// No server runs yet.
    pub fn new(initial_servers: usize, flags: &[&str]) -> Cluster {
        Cluster {
            program: program(),
            flags: flags.iter().map(ToString::to_string).collect(),
            token: ROOT.into(),
            ports: (0..initial_servers).map(|_| Ports::free()).collect(),
            agents: BTreeMap::new(),
            initial_servers,
            dir: tempfile::tempdir().unwrap(),
        }
    }

    /// Starts three servers.
    pub fn bootstrap() -> Cluster {
        Cluster::bootstrap_with(&[])
    }

    /// The same. All agents get these flags, also those that start later.
    pub fn bootstrap_with(flags: &[&str]) -> Cluster {
        Cluster::bootstrap_by(program(), flags)
    }

    /// The same with another program.
    pub fn bootstrap_by(program: PathBuf, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster { program, ..Cluster::new(3, flags) };
        cluster.start_servers();
        cluster.wait_for_leader();
        // Sessions need nodes in the catalog.
        let nodes = || cluster[0].client("").get("/v1/catalog/nodes").as_array().unwrap().len();
        wait_for("the servers to be in the catalog", 3, nodes);
        cluster
    }

    /// Starts one server.
    pub fn alone() -> Cluster {
        Cluster::new(1, &[]).started_with("-bootstrap")
    }

    /// Starts one server that keeps its data in memory.
    pub fn dev(flags: &[&str]) -> Cluster {
        Cluster::new(1, flags).started_with("-dev")
    }

    /// Starts one server with `-init`. Others need a join token: see [`Cluster::enroll`].
    pub fn init(flags: &[&str]) -> Cluster {
        Cluster::init_by(program(), flags)
    }

    /// The same with another program.
    pub fn init_by(program: PathBuf, flags: &[&str]) -> Cluster {
        let mut cluster = Cluster { program, ..Cluster::new(1, flags) };
        let first = cluster.spawn_at(Command::new(&cluster.program), "s0", cluster.ports[0], &["-init"]);
        cluster.agents.insert(0, first);
        cluster.token = admin_token(&cluster.data(0));
        cluster
    }

    /// Starts the primary datacenter `dc1`, which denies by default.
    pub fn primary(servers: usize, more: &[&str]) -> Cluster {
        Cluster::denying(servers, &[&[&*root_as("initial_management")], more].concat())
    }

    /// Starts `dc2` as a secondary of this datacenter.
    pub fn secondary(&self, servers: usize, more: &[&str]) -> Cluster {
        Cluster::denying(servers, &[&["-datacenter=dc2", &self.wan_join()], more].concat())
    }

    fn denying(servers: usize, more: &[&str]) -> Cluster {
        let mut cluster =
            Cluster::new(servers, &[&[QUICK_GOSSIP, DENY, PRIMARY_IS_DC1, &root_as("agent")], more].concat());
        cluster.start_servers();
        cluster.wait_until_ready();
        cluster
    }

    fn started_with(mut self, flag: &str) -> Cluster {
        self.start_with(0, &[flag]);
        self.wait_for_leader();
        self
    }
}

/// Starting and stopping. Only `host` and `add` wait for the agent that they start.
impl Cluster {
    fn spawn_at(&self, command: Command, name: &str, ports: Ports, more: &[&str]) -> Agent {
        let defaults = [
            format!("-node={name}"),
            format!("-data-dir={}", self.dir().join(name).display()),
            format!("-http-port={}", ports.http),
            format!("-server-port={}", ports.server),
            format!("-serf-lan-port={}", ports.lan),
            format!("-serf-wan-port={}", ports.wan),
            format!("-dns-port={}", ports.dns),
            "-https-port=-1".into(),
            "-bind=127.0.0.1".into(),
            "-retry-interval=1s".into(),
        ];
        // A host with a join token would open the default ports.
        let common = [MEMORY, "-hcl=ports { etcd = -1, zookeeper = -1 }"];
        let flags = common.into_iter().chain(self.flags.iter().map(String::as_str)).chain(more.iter().copied());
        Agent::spawn_by(command, &with_defaults(&Vec::from_iter(flags), defaults))
    }

    /// Starts an agent on new ports. It has its old data if it ran before, and is told of no server.
    pub fn spawn(&self, name: &str, more: &[&str]) -> Agent {
        self.spawn_by(Command::new(&self.program), name, more)
    }

    /// The same with another command, as in [`Agent::spawn_by`].
    pub fn spawn_by(&self, command: Command, name: &str, more: &[&str]) -> Agent {
        self.spawn_at(command, name, Ports::free(), more)
    }

    /// Starts an agent that joins the servers.
    pub fn spawn_host(&self, name: &str, more: &[&str]) -> Agent {
        self.spawn(name, &[&[&*self.join()], more].concat())
    }

    /// The same, and waits until it finds the leader.
    pub fn host(&self, name: &str, more: &[&str]) -> Agent {
        let agent = self.spawn_host(name, more);
        agent.wait_for_leader();
        agent
    }

    /// Starts an agent with a new join token. `kind` has the flags of `join-token create`.
    pub fn enroll(&self, name: &str, kind: &str) -> Agent {
        self.spawn(name, &["-join-token", self.client().must_run(&format!("join-token create {kind}")).trim()])
    }

    /// Starts a server that joins the others. It has its old data if it ran before.
    pub fn start(&mut self, number: usize) {
        let (join, expect) = (self.join(), format!("-bootstrap-expect={}", self.initial_servers));
        let mut flags = Vec::new();
        if self.ports.len() > 1 {
            flags.push(&*join);
        }
        if number < self.initial_servers {
            flags.push(&expect);
        }
        self.start_with(number, &flags);
    }

    /// Starts a server that has these flags instead of the addresses of the others.
    pub fn start_with(&mut self, number: usize, more: &[&str]) {
        assert!(!self.agents.contains_key(&number), "s{number} runs");
        let flags = [&["-server", SERVER], more].concat();
        let server = self.spawn_at(Command::new(&self.program), &format!("s{number}"), self.ports[number], &flags);
        self.agents.insert(number, server);
    }

    /// Starts the initial servers.
    pub fn start_servers(&mut self) {
        (0..self.initial_servers).for_each(|number| self.start(number));
    }

    /// Starts another server, and returns its number.
    pub fn start_another(&mut self, more: &[&str]) -> usize {
        let (number, join) = (self.ports.len(), self.join());
        self.ports.push(Ports::free());
        self.start_with(number, &[&[&*join], more].concat());
        number
    }

    /// Starts another server, and waits until it has a vote.
    pub fn add(&mut self) -> usize {
        let number = self.start_another(&[]);
        wait_until("it to vote", || self.peers().contains(&self.address(number)));
        number
    }

    /// Ends a server with SIGTERM. The result has its log and its exit code.
    pub fn stop(&mut self, number: usize) -> Agent {
        let mut server = self.agents.remove(&number).unwrap();
        server.stop();
        server
    }

    pub fn kill(&mut self, number: usize) {
        self.agents.remove(&number).unwrap().kill();
    }

    /// Kills all servers at once. Returns their numbers.
    pub fn kill_all(&mut self) -> Vec<usize> {
        // Sends all signals before it waits for any process.
        self.agents.values().for_each(|agent| agent.signal("KILL"));
        std::mem::take(&mut self.agents).into_keys().collect()
    }

    /// Kills all servers, and erases the data of the initial servers.
    pub fn lose_servers(&mut self) {
        self.kill_all();
        (0..self.initial_servers).for_each(|number| fs::remove_dir_all(self.data(number)).unwrap());
    }

    /// Replaces the servers by empty ones, and waits until they are ready.
    pub fn rebuild(&mut self) {
        self.lose_servers();
        self.start_servers();
        self.wait_until_ready();
    }

    /// Restarts the initial servers one at a time, and waits for each.
    pub fn restart_servers(&mut self) {
        for number in 0..self.initial_servers {
            self.stop(number);
            self.start(number);
            self.wait_until_ready();
        }
    }
}

/// Files, addresses and clients.
impl Cluster {
    /// It has the data directory of each agent, under its name.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The data directory of a server.
    pub fn data(&self, number: usize) -> PathBuf {
        self.dir().join(format!("s{number}"))
    }

    /// The id of a server, from its data directory.
    pub fn id(&self, number: usize) -> String {
        fs::read_to_string(self.data(number).join("node-id")).unwrap().trim().to_string()
    }

    /// The flag with the addresses of all servers.
    pub fn join(&self) -> String {
        format!("-hcl=retry_join = {:?}", Vec::from_iter(self.ports.iter().map(|ports| local(ports.lan).to_string())))
    }

    /// The address at which other datacenters join server 0.
    pub fn wan_address(&self) -> String {
        local(self.ports[0].wan).to_string()
    }

    /// The flag with that address.
    pub fn wan_join(&self) -> String {
        format!("-retry-join-wan={}", self.wan_address())
    }

    /// The address of a server in [`Cluster::peers`].
    pub fn address(&self, number: usize) -> String {
        local(self.ports[number].server).to_string()
    }

    /// The HTTP address of a server.
    pub fn http(&self, number: usize) -> SocketAddr {
        local(self.ports[number].http)
    }

    /// The HTTP addresses of all running servers.
    pub fn all(&self) -> Vec<SocketAddr> {
        self.agents.values().map(|agent| agent.http).collect()
    }

    /// A client of a server.
    pub fn at(&self, number: usize) -> Client {
        Client::new(self.http(number), &self.token)
    }

    /// A client of server 0.
    pub fn client(&self) -> Client {
        self.at(0)
    }

    /// A client of each running server.
    pub fn clients(&self) -> Vec<Client> {
        self.agents.keys().map(|number| self.at(*number)).collect()
    }
}

/// What the servers say.
impl Cluster {
    /// Waits until every server knows a leader.
    pub fn wait_for_leader(&self) {
        wait_until("every server to know a leader", || self.agents.values().all(Agent::knows_leader));
    }

    /// Waits until a client can write through each server, and the initial servers vote.
    #[track_caller]
    pub fn wait_until_ready(&self) {
        for client in self.clients() {
            client.put("/v1/kv/probe", "");
        }
        wait_until("all founders to vote", || self.peers().len() >= self.initial_servers);
    }

    /// Waits until all servers have the same data (R6).
    pub fn wait_for_one_truth(&self) {
        wait_until("equal digests", || {
            let facts = |agent: &Agent| (stat(agent.http, "state", "entries"), stat(agent.http, "state", "digest"));
            let all: Vec<_> = self.agents.values().map(facts).collect();
            all.iter().all(|facts| *facts == all[0] && !facts.1.is_empty())
        });
    }

    /// The server that says that it leads.
    pub fn leader(&self) -> usize {
        let mut found = None;
        wait_until("one leader", || {
            let leads = |agent: &Agent| stat(agent.http, "consul", "leader") == "true";
            let leaders: Vec<usize> = self.agents.iter().filter(|(_, agent)| leads(agent)).map(|(n, _)| *n).collect();
            found = leaders.first().copied().filter(|_| leaders.len() == 1);
            found.is_some()
        });
        found.unwrap()
    }

    /// A server that does not lead.
    pub fn follower(&self) -> usize {
        let leader = self.leader();
        *self.agents.keys().find(|number| **number != leader).unwrap()
    }

    /// The addresses of the voting servers, from the first server that responds.
    pub fn peers(&self) -> Vec<String> {
        let ask = |agent: &Agent| request(agent.http, "GET", "/v1/status/peers", &[], b"").ok();
        serde_json::from_value(self.agents.values().find_map(ask).unwrap().json()).unwrap()
    }
}

/// A port of this machine.
pub fn local(port: u16) -> SocketAddr {
    ([127, 0, 0, 1], port).into()
}

/// A value of `/v1/agent/self`. Empty without a response.
pub fn stat(http: SocketAddr, section: &str, name: &str) -> String {
    let agent_self = request(http, "GET", "/v1/agent/self", &[], b"");
    agent_self
        .ok()
        .and_then(|agent_self| agent_self.json()["Stats"][section][name].as_str().map(String::from))
        .unwrap_or_default()
}

/// Writes a key. Returns whether the write was acknowledged.
pub fn put(http: SocketAddr, key: &str, value: &str) -> bool {
    request(http, "PUT", &format!("/v1/kv/{key}"), &[], value.as_bytes())
        .is_ok_and(|response| response.text().trim() == "true")
}

/// Reads a key.
pub fn get(http: SocketAddr, key: &str) -> Option<String> {
    let response = request(http, "GET", &format!("/v1/kv/{key}?raw"), &[], b"").ok()?;
    (response.status == 200).then(|| response.text())
}

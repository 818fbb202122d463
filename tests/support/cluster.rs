//! A cluster of real servers on this machine. Tests can kill, restart, add and move them.

#![allow(dead_code, reason = "each test binary uses its own part")]

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use super::{Agent, free_port, program, request, wait_until};

/// Servers that know each other's addresses. Each has its own data directory.
pub struct Cluster {
    dir: tempfile::TempDir,
    /// The ports of each server: for HTTP, for other servers, and for gossip.
    pub ports: Vec<(u16, u16, u16)>,
    /// The running servers.
    pub agents: BTreeMap<usize, Agent>,
    /// The flags of all agents.
    flags: Vec<String>,
    /// The program of the agents that start next.
    pub program: PathBuf,
}

impl Cluster {
    /// Starts three servers that found a cluster.
    pub fn found() -> Cluster {
        Cluster::found_with(&[])
    }

    /// The same. All agents get these flags, also those that start later.
    pub fn found_with(flags: &[&str]) -> Cluster {
        Cluster::found_by(program(), flags)
    }

    /// The same with another program.
    pub fn found_by(program: PathBuf, flags: &[&str]) -> Cluster {
        let ports = (0..3).map(|_| (free_port(), free_port(), free_port())).collect();
        let flags = flags.iter().map(|flag| flag.to_string()).collect();
        let mut cluster = Cluster { dir: tempfile::tempdir().unwrap(), ports, agents: BTreeMap::new(), flags, program };
        for number in 0..3 {
            cluster.start(number);
        }
        cluster.wait_for_leader();
        // Sessions need nodes in the catalog.
        wait_until("the servers to be in the catalog", || {
            let nodes = request(cluster.http(0), "GET", "/v1/catalog/nodes", &[], b"");
            nodes
                .is_ok_and(|nodes| nodes.status == 200 && nodes.json().as_array().is_some_and(|nodes| nodes.len() == 3))
        });
        cluster
    }

    /// Starts a cluster of one server.
    pub fn alone() -> Cluster {
        let ports = vec![(free_port(), free_port(), free_port())];
        let mut cluster = Cluster {
            dir: tempfile::tempdir().unwrap(),
            ports,
            agents: BTreeMap::new(),
            flags: Vec::new(),
            program: program(),
        };
        cluster.start_with(0, &["-bootstrap"]);
        cluster.wait_for_leader();
        cluster
    }

    /// The data directory of a server.
    pub fn data(&self, number: usize) -> PathBuf {
        self.dir.path().join(number.to_string())
    }

    /// Starts a server that joins the others. If it ran before, it uses its old data. The first three have
    /// `bootstrap_expect` 3.
    pub fn start(&mut self, number: usize) {
        let mut args = self.joins();
        args.push("-retry-interval=1s".into());
        if number < 3 {
            args.push("-bootstrap-expect=3".into());
        }
        self.start_with(number, &args.iter().map(String::as_str).collect::<Vec<_>>());
    }

    /// The flags with the addresses of all servers.
    pub fn joins(&self) -> Vec<String> {
        self.ports.iter().map(|(.., lan)| format!("-retry-join=127.0.0.1:{lan}")).collect()
    }

    /// Starts a client agent, and waits until it finds the leader.
    pub fn host(&self, name: &str, more: &[&str]) -> Agent {
        let http = free_port();
        let mut args = vec!["agent".to_string(), "-bind=127.0.0.1".into(), format!("-node={name}")];
        args.extend([format!("-http-port={http}"), "-serf-lan-port=0".into(), "-retry-interval=1s".into()]);
        args.push(format!("-data-dir={}", self.dir.path().join(name).display()));
        args.extend(self.joins().into_iter().chain(self.flags.clone()));
        args.extend(more.iter().map(|arg| arg.to_string()));
        let agent = Agent::spawn_by(Command::new(&self.program), &args, http);
        agent.wait_for_leader();
        agent
    }

    /// Starts a server with only its own ports, its data directory and these arguments.
    pub fn start_with(&mut self, number: usize, more: &[&str]) {
        let (http, rpc, lan) = self.ports[number];
        let mut args = vec![
            "agent".to_string(),
            "-server".into(),
            "-bind=127.0.0.1".into(),
            format!("-node=s{number}"),
            format!("-http-port={http}"),
            format!("-server-port={rpc}"),
            format!("-serf-lan-port={lan}"),
            format!("-data-dir={}", self.data(number).display()),
            "-hcl=limits { http_max_conns_per_client = 1000 }".into(),
            // New servers get their vote early.
            "-hcl=autopilot { server_stabilization_time = \"1s\" }".into(),
        ];
        args.extend(self.flags.iter().cloned().chain(more.iter().map(|arg| arg.to_string())));
        self.agents.insert(number, Agent::spawn_by(Command::new(&self.program), &args, http));
    }

    /// Starts another server, and returns its number.
    pub fn start_another(&mut self) -> usize {
        self.start_another_with(&[])
    }

    /// The same with more flags.
    pub fn start_another_with(&mut self, more: &[&str]) -> usize {
        let (number, joins) = (self.ports.len(), self.joins());
        self.ports.push((free_port(), free_port(), free_port()));
        let args: Vec<&str> = joins.iter().map(String::as_str).chain(["-retry-interval=1s"]).collect();
        self.start_with(number, &[&args, more].concat());
        number
    }

    /// Starts another server, and waits until it has a vote.
    pub fn add(&mut self) -> usize {
        let number = self.start_another();
        let address = format!("127.0.0.1:{}", self.ports[number].1);
        wait_until("it to vote", || self.peers().contains(&address));
        number
    }

    pub fn kill(&mut self, number: usize) {
        self.agents.remove(&number).unwrap().kill();
    }

    /// Kills all servers at once. Returns their numbers.
    pub fn kill_all(&mut self) -> Vec<usize> {
        // Sends all signals before it waits for any process.
        self.agents.values().for_each(|agent| agent.signal("KILL"));
        let numbers = self.agents.keys().copied().collect();
        self.agents.clear();
        numbers
    }

    /// The HTTP address of a server.
    pub fn http(&self, number: usize) -> SocketAddr {
        self.agents[&number].http
    }

    /// The HTTP addresses of all running servers.
    pub fn all(&self) -> Vec<SocketAddr> {
        self.agents.values().map(|agent| agent.http).collect()
    }

    /// Waits until every server knows a leader.
    pub fn wait_for_leader(&self) {
        wait_until("every server to know a leader", || {
            self.agents.values().all(|agent| {
                request(agent.http, "GET", "/v1/status/leader", &[], b"")
                    .is_ok_and(|answer| answer.text().contains(':'))
            })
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

    /// The addresses of the voting servers, from the first server that answers.
    pub fn peers(&self) -> Vec<String> {
        let ask = |agent: &Agent| request(agent.http, "GET", "/v1/status/peers", &[], b"").ok();
        let answer = self.agents.values().find_map(ask).unwrap();
        answer.json().as_array().unwrap().iter().map(|peer| peer.as_str().unwrap().to_string()).collect()
    }

    /// The id of a server, from its data directory.
    pub fn id(&self, number: usize) -> String {
        std::fs::read_to_string(self.data(number).join("node-id")).unwrap().trim().to_string()
    }

    /// Waits until all servers have the same data (R6).
    pub fn wait_for_one_truth(&self) {
        wait_until("equal digests", || {
            let facts = |agent: &Agent| (stat(agent.http, "state", "entries"), stat(agent.http, "state", "digest"));
            let all: Vec<_> = self.agents.values().map(facts).collect();
            all.iter().all(|facts| *facts == all[0] && !facts.1.is_empty())
        });
    }
}

/// A value of `/v1/agent/self`. Empty without an answer.
pub fn stat(http: SocketAddr, section: &str, name: &str) -> String {
    let own = request(http, "GET", "/v1/agent/self", &[], b"");
    own.ok().and_then(|own| own.json()["Stats"][section][name].as_str().map(String::from)).unwrap_or_default()
}

/// Writes a key. Returns whether the write was acknowledged.
pub fn put(http: SocketAddr, key: &str, value: &str) -> bool {
    request(http, "PUT", &format!("/v1/kv/{key}"), &[], value.as_bytes())
        .is_ok_and(|answer| answer.text().trim() == "true")
}

/// Reads a key.
pub fn get(http: SocketAddr, key: &str) -> Option<String> {
    let answer = request(http, "GET", &format!("/v1/kv/{key}?raw"), &[], b"").ok()?;
    (answer.status == 200).then(|| answer.text())
}

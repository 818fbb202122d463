//! A datacenter of real agents that denies by default. Its servers can be stopped, configured anew and rebuilt.

#![allow(dead_code, reason = "each test binary uses its own part")]

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{Agent, HANG, Response, free_port, program, request, stderr, stdout};

/// The secret of the first management token.
pub const ROOT: &str = "10000000-0000-4000-8000-000000000001";

/// The `acl` block of all agents.
pub const DENY: &str = r#"acl { enabled = true default_policy = "deny" }"#;

/// Short timers, for all agents.
const QUICK: &str = r#"
    bind_addr = "127.0.0.1"
    retry_interval = "1s"
    gossip_lan { probe_interval = "500ms" probe_timeout = "400ms" gossip_interval = "100ms" }
"#;

const QUICK_SERVER: &str = r#"
    server = true
    retry_interval_wan = "1s"
    gossip_wan { probe_interval = "500ms" probe_timeout = "400ms" gossip_interval = "100ms" suspicion_mult = 3 }
    autopilot { server_stabilization_time = "1s" }
"#;

/// The setting of one of an agent's tokens to [`ROOT`].
pub fn root_as(purpose: &str) -> String {
    format!(r#"acl {{ tokens {{ {purpose} = "{ROOT}" }} }}"#)
}

/// Repeats an attempt until it succeeds. A test that hangs fails with the last error.
#[track_caller]
pub fn retry<T>(what: &str, mut attempt: impl FnMut() -> Result<T, String>) -> T {
    let start = Instant::now();
    loop {
        match attempt() {
            Ok(result) => return result,
            Err(error) => assert!(start.elapsed() < HANG, "waited {HANG:?} for {what}: {error}"),
        }
        thread::sleep(Duration::from_millis(50));
    }
}

/// Waits until `found` returns this value.
#[track_caller]
pub fn wait_for<T: PartialEq<U> + std::fmt::Debug, U>(what: &str, expected: U, mut found: impl FnMut() -> T) {
    retry(what, || Some(found()).filter(|found| *found != expected).map_or(Ok(()), |found| Err(format!("{found:?}"))));
}

#[derive(Clone, Copy)]
struct Ports {
    http: u16,
    server: u16,
    lan: u16,
    wan: u16,
    dns: u16,
}

pub struct Datacenter {
    pub name: &'static str,
    /// The configuration files of the agents that start next. A later one overrides an earlier one.
    pub files: Vec<String>,
    /// The names of the servers that found the cluster: `s1`, `s2`, …
    founders: Vec<String>,
    ports: BTreeMap<String, Ports>,
    pub agents: BTreeMap<String, Agent>,
    dir: tempfile::TempDir,
}

impl Datacenter {
    /// No server runs yet.
    pub fn new(name: &'static str, servers: usize, files: &[&str]) -> Datacenter {
        let founders = Vec::from_iter((1..=servers).map(|number| format!("s{number}")));
        let files = files.iter().map(|file| file.to_string()).collect();
        let (ports, agents, dir) = (BTreeMap::new(), BTreeMap::new(), tempfile::tempdir().unwrap());
        let mut datacenter = Datacenter { name, files, founders, ports, agents, dir };
        for name in datacenter.founders.clone() {
            datacenter.reserve_ports(&name);
        }
        datacenter
    }

    /// Starts the primary datacenter `dc1`.
    pub fn primary(servers: usize, more: &[&str]) -> Datacenter {
        let (management, agent) = (root_as("initial_management"), root_as("agent"));
        let files = [&[DENY, r#"primary_datacenter = "dc1""#, &management, &agent], more].concat();
        let mut primary = Datacenter::new("dc1", servers, &files);
        primary.start_servers();
        primary.wait_until_ready();
        primary
    }

    /// Starts `dc2` as a secondary of this datacenter.
    pub fn secondary(&self, servers: usize, more: &[&str]) -> Datacenter {
        let (join, agent) = (format!(r#"retry_join_wan = ["{}"]"#, self.wan_address()), root_as("agent"));
        let files = [&[DENY, r#"primary_datacenter = "dc1""#, &join, &agent], more].concat();
        let mut secondary = Datacenter::new("dc2", servers, &files);
        secondary.start_servers();
        secondary.wait_until_ready();
        secondary
    }

    fn reserve_ports(&mut self, name: &str) -> Ports {
        let [http, server, lan, wan, dns] = [(); 5].map(|()| free_port());
        *self.ports.entry(name.into()).or_insert(Ports { http, server, lan, wan, dns })
    }

    pub fn data(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Starts an agent with its old data and ports, if it ran before. Those whose names begin with `s` are servers.
    pub fn start(&mut self, name: &str) -> Client {
        let (ports, is_server) = (self.reserve_ports(name), name.starts_with('s'));
        let mut args = vec![
            "agent".to_string(),
            format!("-datacenter={}", self.name),
            format!("-node={name}"),
            format!("-data-dir={}", self.data(name).display()),
            format!("-http-port={}", ports.http),
            format!("-server-port={}", ports.server),
            format!("-serf-lan-port={}", ports.lan),
            format!("-dns-port={}", ports.dns),
        ];
        args.extend(is_server.then(|| format!("-serf-wan-port={}", ports.wan)));
        let others = self.founders.iter().filter(|founder| *founder != name);
        args.extend(others.map(|founder| format!("-retry-join=127.0.0.1:{}", self.ports[founder].lan)));
        if self.founders.iter().any(|founder| founder == name) {
            args.push(format!("-bootstrap-expect={}", self.founders.len()));
        }
        let own = [QUICK, if is_server { QUICK_SERVER } else { "server = false" }];
        for (number, text) in own.into_iter().chain(self.files.iter().map(String::as_str)).enumerate() {
            let file = self.dir.path().join(format!("{name}-{number}.hcl"));
            fs::write(&file, text).unwrap();
            args.push(format!("-config-file={}", file.display()));
        }
        assert!(!self.agents.contains_key(name), "{name} runs");
        self.agents.insert(name.into(), Agent::spawn_on(&args, ports.http));
        self.at(name)
    }

    /// Ends an agent with SIGTERM.
    pub fn stop(&mut self, name: &str) {
        let mut agent = self.agents.remove(name).unwrap();
        agent.signal("TERM");
        agent.wait();
    }

    pub fn start_servers(&mut self) {
        for name in self.founders.clone() {
            self.start(&name);
        }
    }

    pub fn kill_servers(&mut self) {
        self.agents.retain(|name, _| !name.starts_with('s'));
    }

    /// Kills the servers, and erases their data.
    pub fn lose_servers(&mut self) {
        self.kill_servers();
        self.founders.iter().for_each(|name| fs::remove_dir_all(self.data(name)).unwrap());
    }

    /// Replaces the servers by empty ones.
    pub fn rebuild(&mut self) {
        self.lose_servers();
        self.start_servers();
        self.wait_until_ready();
    }

    /// Restarts the servers one at a time.
    pub fn restart_servers(&mut self) {
        for name in self.founders.clone() {
            self.stop(&name);
            self.start(&name);
            self.wait_until_ready();
        }
    }

    /// Waits until [`ROOT`] can write through each agent, and the founders vote.
    #[track_caller]
    pub fn wait_until_ready(&self) {
        for client in self.all() {
            client.put("/v1/kv/probe", "");
        }
        let voters = || self.client().get("/v1/status/peers").as_array().unwrap().len();
        wait_for("all founders to vote", true, || voters() >= self.founders.len());
    }

    /// The address at which other datacenters join `s1`.
    pub fn wan_address(&self) -> String {
        format!("127.0.0.1:{}", self.ports["s1"].wan)
    }

    pub fn lan_address(&self, name: &str) -> String {
        format!("127.0.0.1:{}", self.ports[name].lan)
    }

    pub fn dns_port(&self, name: &str) -> u16 {
        self.ports[name].dns
    }

    /// A client of an agent, with [`ROOT`].
    pub fn at(&self, name: &str) -> Client {
        Client { http: ([127, 0, 0, 1], self.ports[name].http).into(), token: ROOT.into() }
    }

    /// A client of `s1`.
    pub fn client(&self) -> Client {
        self.at("s1")
    }

    /// A client of each running agent.
    pub fn all(&self) -> Vec<Client> {
        self.agents.keys().map(|name| self.at(name)).collect()
    }
}

/// A token that may write all keys.
pub struct Token {
    pub accessor: String,
    pub secret: String,
}

/// Sends requests and commands to one agent, with one token. It outlives restarts of the agent.
#[derive(Clone)]
pub struct Client {
    pub http: SocketAddr,
    token: String,
}

impl Client {
    /// With another token. An empty one stands for none.
    pub fn with(&self, token: &str) -> Client {
        Client { http: self.http, token: token.into() }
    }

    /// Sends a request once. Without an answer, the status is 0.
    pub fn send(&self, method: &str, path: &str, body: impl AsRef<[u8]>) -> Response {
        request(self.http, method, path, &[("X-Consul-Token", &self.token)], body.as_ref()).unwrap_or_default()
    }

    /// Repeats a request until it succeeds, because elections and new links take a moment.
    #[track_caller]
    pub fn must(&self, method: &str, path: &str, body: impl AsRef<[u8]>) -> Response {
        retry(&format!("{method} {path} at {}", self.http), || match self.send(method, path, &body) {
            response if response.status == 200 => Ok(response),
            response => Err(format!("{} {}", response.status, response.text())),
        })
    }

    #[track_caller]
    pub fn get(&self, path: &str) -> Value {
        self.must("GET", path, "").json()
    }

    /// Returns null for an empty answer.
    #[track_caller]
    pub fn put(&self, path: &str, body: impl ToString) -> Value {
        serde_json::from_slice(&self.must("PUT", path, body.to_string()).body).unwrap_or_default()
    }

    /// The value of a key, or else the status of the answer.
    pub fn value(&self, key: &str) -> String {
        let response = self.send("GET", &format!("/v1/kv/{key}?raw"), "");
        if response.status == 200 { response.text() } else { format!("status {}", response.status) }
    }

    /// The status of a write with this secret.
    pub fn write_status(&self, secret: &str) -> u16 {
        self.with(secret).send("PUT", "/v1/kv/probe", "").status
    }

    #[track_caller]
    pub fn create_token(&self) -> Token {
        let token = self.put("/v1/acl/token", json!({"Policies": [{"Name": "global-management"}]}));
        let [accessor, secret] = ["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap().to_owned());
        Token { accessor, secret }
    }

    #[track_caller]
    pub fn delete_token(&self, token: &Token) {
        self.must("DELETE", &format!("/v1/acl/token/{}", token.accessor), "");
    }

    /// Sets the intention from `web` to a service.
    #[track_caller]
    pub fn intend(&self, destination: &str, action: &str) {
        let path = format!("/v1/connect/intentions/exact?source=web&destination={destination}");
        self.put(&path, json!({"Action": action}));
    }

    /// Whether `web` may connect to a service.
    #[track_caller]
    pub fn allows(&self, destination: &str) -> bool {
        self.get(&format!("/v1/connect/intentions/check?source=web&destination={destination}"))["Allowed"] == true
    }

    /// Creates a session that outlasts the test.
    #[track_caller]
    pub fn create_session(&self, query: &str) -> String {
        let body = json!({"TTL": "10m", "LockDelay": "0s", "NodeChecks": []});
        self.put(&format!("/v1/session/create{query}"), body)["ID"].as_str().unwrap().to_owned()
    }

    #[track_caller]
    pub fn backup(&self) -> Vec<u8> {
        self.must("GET", "/v1/snapshot", "").body
    }

    #[track_caller]
    pub fn restore(&self, backup: &[u8]) {
        self.must("PUT", "/v1/snapshot", backup);
    }

    /// Gives a command the address and the token.
    pub fn output_of(&self, command: &mut Command) -> Output {
        command.env("CONSUL_HTTP_ADDR", self.http.to_string()).env("CONSUL_HTTP_TOKEN", &self.token);
        command.stdin(Stdio::null()).output().unwrap()
    }

    /// Runs the program with these words. Returns its output, or its error.
    pub fn run(&self, words: &str) -> Result<String, String> {
        let output = self.output_of(Command::new(program()).args(words.split(' ')));
        if output.status.success() { Ok(stdout(&output)) } else { Err(stderr(&output)) }
    }
}

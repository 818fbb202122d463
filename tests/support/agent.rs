//! One process of `quorate agent`.

use std::ffi::OsStr;
use std::io::{ErrorKind, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use tempfile::NamedTempFile;

use super::cluster::local;
use super::{Client, HANG, Process, Response, free_port, program, request, retry, wait_until, without_contexts};

/// So that the budgets are the same on every machine.
pub(super) const MEMORY: &str = r#"-hcl=limits { memory = "4GiB" }"#;

/// A running agent. Dropping it kills it.
pub struct Agent {
    /// The address of its HTTP API.
    pub http: SocketAddr,
    command: Command,
    process: Process,
    log: NamedTempFile,
}

impl Agent {
    /// Starts `quorate agent` with these flags and a free HTTP port, and waits until it finds a leader.
    pub fn start(flags: &[&str]) -> Agent {
        let agent = Agent::spawn(flags);
        agent.wait_for_leader();
        // A session needs its node, which the leader registers a moment after its election.
        if flags.contains(&"-dev") {
            wait_until("the node in the catalog", || agent.has_registered_nodes());
        }
        agent
    }

    /// The same without waiting.
    pub fn spawn(flags: &[&str]) -> Agent {
        Agent::spawn_by(Command::new(program()), &[&[MEMORY], flags].concat())
    }

    /// The same with another command, which must be the program or have it as its last argument. The agent finds out
    /// by itself how much memory it has.
    pub fn spawn_by(command: Command, flags: &[impl AsRef<str>]) -> Agent {
        let flags = with_defaults(flags, [format!("-http-port={}", free_port())]);
        Agent::spawn_on(command, &flags, flags.iter().find_map(|flag| port_in(flag, "http")).unwrap())
    }

    /// The same for an agent whose configuration has this port for its API.
    pub fn spawn_on(mut command: Command, flags: &[impl AsRef<str>], port: u16) -> Agent {
        // Tests run at the same time, so they cannot all use the default ports.
        let ports = ["server", "dns", "serf-lan"].map(|name| format!("-{name}-port=0"));
        let (process, log) = spawn_logged(command.arg("agent").args(with_defaults(flags, ports)));
        Agent { http: local(port), command, process, log }
    }

    /// Kills the process if it runs, and starts it again with the same flags and an empty log. It does not wait.
    pub fn restart(&mut self) {
        self.kill();
        (self.process, self.log) = spawn_logged(&mut self.command);
    }

    /// The same with another program, for an agent that was started without another command.
    pub fn restart_as(&mut self, program: impl AsRef<OsStr>) {
        let old = std::mem::replace(&mut self.command, Command::new(program));
        self.command.args(old.get_args());
        self.restart();
    }

    /// The port in its flag `-NAME-port`.
    pub fn port(&self, name: &str) -> u16 {
        self.command.get_args().find_map(|flag| port_in(flag.to_str()?, name)).unwrap()
    }

    pub fn knows_leader(&self) -> bool {
        request(self.http, "GET", "/v1/status/leader", &[], b"")
            .is_ok_and(|response| response.status == 200 && response.text().contains(':'))
    }

    /// Judges by the index, which also a client without permissions gets. A refusal is no reason to wait.
    fn has_registered_nodes(&self) -> bool {
        request(self.http, "GET", "/v1/catalog/nodes", &[], b"")
            .is_ok_and(|response| response.status != 200 || response.index() > 1)
    }

    pub fn wait_for_leader(&self) {
        wait_until("a leader", || self.knows_leader());
    }

    /// A client with this token. An empty one stands for none.
    pub fn client(&self, token: &str) -> Client {
        Client::new(self.http, token)
    }

    /// Sends a request, as soon as an agent that is starting listens. The test fails if there is no response.
    pub fn request(&self, method: &str, path: &str, body: &[u8]) -> Response {
        let start = Instant::now();
        loop {
            match request(self.http, method, path, &[], body) {
                Ok(response) => return response,
                Err(error) if error.kind() == ErrorKind::ConnectionRefused && start.elapsed() < HANG => {
                    thread::sleep(Duration::from_millis(10));
                }
                Err(error) => panic!("{method} {path}: {error}\n{}", self.log()),
            }
        }
    }

    pub fn get(&self, path: &str) -> Response {
        self.request("GET", path, b"")
    }

    pub fn put(&self, path: &str, body: impl AsRef<[u8]>) -> Response {
        self.request("PUT", path, body.as_ref())
    }

    /// Kills the process, and waits for its end.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// Sends SIGTERM, and returns the exit code.
    #[track_caller]
    pub fn stop(&mut self) -> Option<i32> {
        self.signal("TERM");
        self.wait()
    }

    /// Sends a signal by its name.
    pub fn signal(&self, name: &str) {
        self.process.signal(name);
    }

    /// Waits for the end, and returns the exit code.
    #[track_caller]
    pub fn wait(&mut self) -> Option<i32> {
        self.process.wait()
    }

    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// The output so far.
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Runs a command of the program with this agent.
    pub fn run(&self, args: &[&str]) -> Output {
        self.run_with(args, b"")
    }

    /// The same with standard input.
    pub fn run_with(&self, args: &[&str], input: &[u8]) -> Output {
        let mut child = without_contexts()
            .args(args)
            .env("CONSUL_HTTP_ADDR", self.http.to_string())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let mut stdin = child.stdin.take().unwrap();
        let input = input.to_vec();
        let writer = thread::spawn(move || drop(stdin.write_all(&input)));
        let output = child.wait_with_output().unwrap();
        writer.join().unwrap();
        output
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        // The logs of the servers help to understand a failed test.
        if thread::panicking() {
            eprintln!("--- {} said:\n{}", self.http, self.log());
        }
    }
}

/// The flags of a single server that keeps its data in this directory.
pub fn durable(dir: &Path) -> Vec<&str> {
    vec!["-server", "-bootstrap", "-data-dir", dir.to_str().unwrap()]
}

/// Runs the command with a new file for its output.
fn spawn_logged(command: &mut Command) -> (Process, NamedTempFile) {
    let log = NamedTempFile::new().unwrap();
    let [stdout, stderr] = [(); 2].map(|()| log.as_file().try_clone().unwrap());
    (Process::spawn(command.stdin(Stdio::null()).stdout(stdout).stderr(stderr)), log)
}

/// `flags`, and each of the flags `-name=value` in `defaults` that they do not set.
pub(super) fn with_defaults(flags: &[impl AsRef<str>], defaults: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut all = Vec::from_iter(flags.iter().map(|flag| flag.as_ref().to_owned()));
    for default in defaults {
        if !all.iter().any(|flag| flag.split('=').next() == default.split('=').next()) {
            all.push(default);
        }
    }
    all
}

/// The port in a flag such as `-http-port=8500`.
fn port_in(flag: &str, name: &str) -> Option<u16> {
    flag.strip_prefix(&format!("-{name}-port="))?.parse().ok()
}

/// Waits until a server of `-init` has written `admin.env` into this directory, and returns its token.
#[track_caller]
pub fn admin_token(data: &Path) -> String {
    token_in(&data.join("admin.env"))
}

/// The same for such a file under another name.
#[track_caller]
pub fn token_in(env_file: &Path) -> String {
    retry("the administrator's token", || {
        let text = fs::read_to_string(env_file).map_err(|error| error.to_string())?;
        let token = text.lines().find_map(|line| line.strip_prefix("export CONSUL_HTTP_TOKEN='")?.strip_suffix('\''));
        token.map(String::from).ok_or("the file has none".into())
    })
}

//! Runs real `quorate` processes for tests, on free ports and with real sockets. Dropping an agent kills it.
//!
//! Nothing here checks how long something takes. Waits have a limit only so that a test that hangs fails.

#![allow(dead_code, reason = "each test binary uses its own part")]
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests drive real processes from outside")]

pub mod cluster;
pub mod datacenter;
pub mod grpc;
pub mod importer;
pub mod records;
pub mod witness;

use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// A test that waits longer than this hangs.
pub const HANG: Duration = Duration::from_secs(60);

/// The path of the program. `QUORATE_UNDER_TEST` names another one, such as a release that lacks a fix.
pub fn program() -> PathBuf {
    std::env::var_os("QUORATE_UNDER_TEST").unwrap_or_else(|| env!("CARGO_BIN_EXE_quorate").into()).into()
}

/// The program, without the contexts of the user who runs the tests.
fn without_contexts() -> Command {
    let mut command = Command::new(program());
    command.env("QUORATE_CONTEXTS", "/dev/null").env_remove("QUORATE_CONTEXT");
    command
}

/// Runs the program to its end.
pub fn quorate(args: &[&str]) -> Output {
    without_contexts().args(args).stdin(Stdio::null()).output().unwrap()
}

/// The standard output of a run.
pub fn stdout(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// The standard error of a run.
pub fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// The errors and warnings of a run: its standard error without the line that names its target.
pub fn diagnostics(output: &Output) -> String {
    stderr(output).split_inclusive('\n').filter(|line| !line.starts_with("Target: ")).collect()
}

/// The commands that a page of help lists, under one title or several.
pub fn subcommands(help: &str) -> Vec<String> {
    let is_title = |line: &str| line.ends_with(':') && line.to_lowercase().contains("commands");
    let lists = help.split("\n\n").filter_map(|part| part.split_once('\n')).filter(|(title, _)| is_title(title));
    let names = lists.flat_map(|(_, list)| list.lines()).filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    names.filter(|name| !name.is_empty()).map(String::from).collect()
}

/// A free port that no outgoing connection gets. So a server can restart on it.
pub fn free_port() -> u16 {
    // Linux chooses ports for outgoing connections from 32768 on. Each test process begins at another number.
    const FIRST: u32 = 12_000;
    const COUNT: u32 = 20_000;
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    loop {
        let offset = std::process::id().wrapping_mul(977).wrapping_add(TAKEN.fetch_add(1, Ordering::Relaxed));
        let port = u16::try_from(FIRST + offset % COUNT).unwrap();
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return port;
        }
    }
}

/// The flags of a node inside the test's process, whose ports the system chooses.
pub fn dev_flags() -> quorate::config::Flags {
    let ports = [
        ("-http-port", "ports.http", 0),
        ("-server-port", "ports.server", -1),
        ("-dns-port", "ports.dns", -1),
        ("-serf-lan-port", "ports.serf_lan", 0),
    ];
    let scalars = ports.map(|(flag, key, port)| quorate::config::FlagValue { flag, key, value: port.into() }).into();
    quorate::config::Flags { dev: true, scalars, ..Default::default() }
}

/// Waits until `ready` returns true.
#[track_caller]
pub fn wait_until(what: &str, mut ready: impl FnMut() -> bool) {
    let start = Instant::now();
    while !ready() {
        assert!(start.elapsed() < HANG, "waited {HANG:?} for {what}");
        thread::sleep(Duration::from_millis(10));
    }
}

/// A running agent.
pub struct Agent {
    child: Child,
    /// The address of its HTTP API.
    pub http: SocketAddr,
    log: PathBuf,
}

impl Agent {
    /// Starts `quorate agent` with these arguments and a free HTTP port, and waits until it leads.
    pub fn start(args: &[&str]) -> Agent {
        let agent = Agent::spawn(args);
        agent.wait_for_leader();
        agent
    }

    /// The same without waiting.
    pub fn spawn(args: &[&str]) -> Agent {
        let port = free_port();
        let mut all = vec!["agent".to_string(), format!("-http-port={port}")];
        // So that the budgets are the same on every machine.
        all.push(r#"-hcl=limits { memory = "4GiB" }"#.into());
        all.extend(args.iter().map(|arg| arg.to_string()));
        Agent::spawn_on(&all, port)
    }

    /// Starts the program with exactly these arguments. `port` must be its HTTP port.
    pub fn spawn_on(args: &[String], port: u16) -> Agent {
        Agent::spawn_by(Command::new(program()), args, port)
    }

    /// The same with another command, which must run the program that follows its own arguments.
    pub fn spawn_by(mut command: Command, args: &[String], port: u16) -> Agent {
        let log = std::env::temp_dir().join(format!("quorate-test-{}-{port}.log", std::process::id()));
        let file = File::create(&log).unwrap();
        // Tests run at the same time, so they cannot all use the default ports.
        let ports = ["-server-port=", "-dns-port=", "-serf-lan-port="].into_iter();
        let free = ports.filter(|flag| !args.iter().any(|arg| arg.starts_with(flag)));
        let free = free.map(|flag| format!("{flag}0"));
        let child = command
            .args(args)
            .args(free)
            .stdin(Stdio::null())
            .stdout(file.try_clone().unwrap())
            .stderr(file)
            .spawn()
            .unwrap();
        Agent { child, http: SocketAddr::from(([127, 0, 0, 1], port)), log }
    }

    /// Waits until there is a leader.
    pub fn wait_for_leader(&self) {
        wait_until("a leader", || {
            request(self.http, "GET", "/v1/status/leader", &[], b"")
                .is_ok_and(|response| response.status == 200 && response.text().contains(':'))
        });
    }

    /// Sends a request, as soon as an agent that is starting listens. The test fails if there is no answer.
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
        let _ = self.child.kill();
        self.child.wait().unwrap();
    }

    /// Sends a signal by its name.
    pub fn signal(&self, name: &str) {
        let status = Command::new("kill").args([&format!("-{name}"), &self.child.id().to_string()]).status().unwrap();
        assert!(status.success());
    }

    /// Waits for the end, and returns the exit code.
    #[track_caller]
    pub fn wait(&mut self) -> Option<i32> {
        let start = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status.code();
            }
            assert!(start.elapsed() < HANG, "the agent does not end:\n{}", self.log());
            thread::sleep(Duration::from_millis(10));
        }
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The output so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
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
        self.kill();
        if !thread::panicking() {
            let _ = std::fs::remove_file(&self.log);
        }
    }
}

/// The answer to a request.
#[derive(Debug, Clone, Default)]
pub struct Response {
    pub status: u16,
    headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl Response {
    /// A header. Case does not matter.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(own, _)| own.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// X-Consul-Index.
    pub fn index(&self) -> u64 {
        self.header("X-Consul-Index").expect("an index").parse().unwrap()
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub fn json(&self) -> serde_json::Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|e| panic!("{e}: {}", self.text()))
    }
}

/// Sends a request on a new connection.
pub fn request(
    to: SocketAddr,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
) -> std::io::Result<Response> {
    let mut head = format!("{method} {path} HTTP/1.1\r\nHost: {to}\r\nConnection: close\r\n");
    for (name, value) in headers {
        head += &format!("{name}: {value}\r\n");
    }
    head += &format!("Content-Length: {}\r\n\r\n", body.len());
    raw_request(to, &[head.as_bytes(), body].concat())
}

/// Sends these bytes and reads one answer.
pub fn raw_request(to: SocketAddr, bytes: &[u8]) -> std::io::Result<Response> {
    let mut stream = TcpStream::connect_timeout(&to, HANG)?;
    stream.set_read_timeout(Some(HANG))?;
    // A server can refuse a request and close the connection before it has read everything. The answer still counts.
    let sent = stream.write_all(bytes);
    let response = read_response(&mut BufReader::new(stream));
    if response.is_err() {
        sent?;
    }
    response
}

fn read_response(reader: &mut impl BufRead) -> std::io::Result<Response> {
    let bad = |what: &str| std::io::Error::new(std::io::ErrorKind::InvalidData, what.to_string());
    let mut line = String::new();
    reader.read_line(&mut line)?;
    let status = line.split(' ').nth(1).and_then(|code| code.parse().ok()).ok_or_else(|| bad(&line))?;
    let mut headers = Vec::new();
    loop {
        line.clear();
        reader.read_line(&mut line)?;
        let Some((name, value)) = line.trim_end().split_once(':') else { break };
        headers.push((name.to_string(), value.trim().to_string()));
    }
    let mut response = Response { status, headers, body: Vec::new() };
    match response.header("Content-Length").map(|length| length.parse::<usize>().unwrap()) {
        Some(length) => {
            response.body = vec![0; length];
            reader.read_exact(&mut response.body)?;
        }
        None if response.header("Transfer-Encoding").is_some() => loop {
            line.clear();
            reader.read_line(&mut line)?;
            let size = usize::from_str_radix(line.trim(), 16).map_err(|_| bad(&line))?;
            let mut chunk = vec![0; size + 2];
            reader.read_exact(&mut chunk)?;
            if size == 0 {
                break;
            }
            response.body.extend_from_slice(&chunk[..size]);
        },
        None => {
            reader.read_to_end(&mut response.body)?;
        }
    }
    Ok(response)
}

/// An open connection for many requests.
pub struct Connection {
    to: SocketAddr,
    stream: BufReader<TcpStream>,
}

impl Connection {
    pub fn open(to: SocketAddr) -> std::io::Result<Connection> {
        let stream = TcpStream::connect_timeout(&to, HANG)?;
        stream.set_read_timeout(Some(HANG))?;
        stream.set_nodelay(true)?;
        Ok(Connection { to, stream: BufReader::new(stream) })
    }

    /// Sends a request and reads the answer.
    pub fn request(&mut self, method: &str, path: &str, body: &[u8]) -> std::io::Result<Response> {
        let head = format!("{method} {path} HTTP/1.1\r\nHost: {}\r\nContent-Length: {}\r\n\r\n", self.to, body.len());
        self.stream.get_mut().write_all(&[head.as_bytes(), body].concat())?;
        read_response(&mut self.stream)
    }
}

/// Bytes that do not compress, the same for the same seed.
pub fn noise(seed: u64, len: usize) -> Vec<u8> {
    let mut state = seed;
    let mut next = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (state >> 56) as u8
    };
    (0..len).map(|_| next()).collect()
}

/// The size of a directory on the disk.
pub fn disk_use(dir: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    entries
        .filter_map(|entry| {
            let entry = entry.ok()?;
            let meta = entry.metadata().ok()?;
            Some(if meta.is_dir() { disk_use(&entry.path()) } else { meta.blocks() * 512 })
        })
        .sum()
}

/// Decodes a base64 value in JSON.
pub fn value_of(entry: &serde_json::Value) -> Vec<u8> {
    use base64::Engine;
    match entry["Value"].as_str() {
        Some(text) => base64::engine::general_purpose::STANDARD.decode(text).unwrap(),
        None => Vec::new(),
    }
}

/// Starts a web server. `answer` gets the head of each request, and returns all bytes of the response.
pub fn web_server(answer: impl Fn(&str) -> Vec<u8> + Send + 'static) -> SocketAddr {
    serve_web(TcpListener::bind("127.0.0.1:0").unwrap(), answer)
}

/// [`web_server`] on a port of the caller's choice.
pub fn serve_web(server: TcpListener, answer: impl Fn(&str) -> Vec<u8> + Send + 'static) -> SocketAddr {
    let address = server.local_addr().unwrap();
    thread::spawn(move || {
        for mut stream in server.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
            let head = Vec::from_iter(lines).join("\n");
            let _ = stream.write_all(&answer(&head));
            // Closing with an unread body would reset the connection.
            let _ = stream.shutdown(std::net::Shutdown::Write);
            let _ = std::io::copy(&mut stream, &mut std::io::sink());
        }
    });
    address
}

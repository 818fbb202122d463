//! Runs real `quorate` processes for tests, on free ports and with real sockets. Start with [`Agent`] for one process, and
//! with [`Cluster`] for several.
//!
//! Nothing here checks how long something takes. Waits have a limit only so that a test that hangs fails.

#![allow(dead_code, unused_imports, reason = "each test binary uses its own part")]
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests drive real processes from outside")]

mod agent;
mod client;
pub mod cluster;
pub mod grpc;
mod http;
pub mod importer;
mod process;
pub mod records;
pub mod witness;

use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use domain::base::iana::{Rcode, Rtype};
use domain::base::{Message, MessageBuilder, Name};

pub use agent::{Agent, admin_token, durable, token_in};
pub use client::{Client, Token};
pub use cluster::Cluster;
pub use http::{Connection, Response, raw_request, request, serve_web, web_server};
pub use process::Process;

/// A test that waits longer than this hangs.
pub const HANG: Duration = Duration::from_secs(60);

/// The path of the program. `QUORATE_UNDER_TEST` names another one, such as a release that lacks a fix.
pub fn program() -> PathBuf {
    std::env::var_os("QUORATE_UNDER_TEST").unwrap_or_else(|| env!("CARGO_BIN_EXE_quorate").into()).into()
}

/// The program, without the contexts of the user who runs the tests.
pub fn without_contexts() -> Command {
    let mut command = Command::new(program());
    command.env("QUORATE_CONTEXTS", "/dev/null").env_remove("QUORATE_CONTEXT");
    command
}

/// The program in a shell that runs this line first, such as `ulimit -n 256`.
pub fn program_after(line: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!(r#"{line}; exec "$0" "$@""#)]).arg(program());
    shell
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
pub fn wait_for<T: PartialEq<U> + std::fmt::Debug, U>(what: &str, expected: U, mut actual: impl FnMut() -> T) {
    retry(what, || {
        Some(actual()).filter(|actual| *actual != expected).map_or(Ok(()), |actual| Err(format!("{actual:?}")))
    });
}

/// Asks DNS for the addresses of a name. Returns the code of the response, and the number of its responses.
pub fn resolve(port: u16, name: &str) -> (Rcode, u16) {
    let mut question = MessageBuilder::new_bytes().question();
    question.push((name.parse::<Name<Bytes>>().unwrap(), Rtype::A)).unwrap();
    let (socket, mut buffer) = (UdpSocket::bind("127.0.0.1:0").unwrap(), vec![0; 4096]);
    socket.set_read_timeout(Some(HANG)).unwrap();
    socket.send_to(&question.finish(), ("127.0.0.1", port)).unwrap();
    let len = socket.recv(&mut buffer).unwrap();
    let response = Message::from_octets(&buffer[..len]).unwrap();
    (response.header().rcode(), response.header_counts().ancount())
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

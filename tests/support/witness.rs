//! Clients that write and read through all servers in turn, and check the responses.
//!
//! Each key has one writer. It writes rising numbers, and sends the next one when the last was acknowledged. So two
//! comparisons show whether a read was linearizable: the number must not be lower than any that was acknowledged or
//! read before the read began, and not higher than the last one that was sent before the read ended. A write without an
//! response can be applied much later. So its writer continues with a new key, and the old key may contain either
//! number.
//!
//! The same holds for X-Consul-Index: no server may respond with a lower index for a key or a prefix than any client
//! has seen before (R4).

#![allow(dead_code, reason = "each test binary uses its own part")]

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use super::{Connection, Response, wait_until};

/// The prefix of all keys.
const FOLDER: &str = "/v1/kv/witness/";

/// A key with its writer.
struct Register {
    path: String,
    begun: AtomicU64,
    /// The highest number that was acknowledged or read.
    known: AtomicU64,
    /// The highest index that was seen.
    index: AtomicU64,
}

/// The data that all clients share.
struct Shared {
    servers: Mutex<Vec<SocketAddr>>,
    /// The current key of each writer.
    current: Vec<Mutex<Arc<Register>>>,
    retired: Mutex<Vec<Arc<Register>>>,
    folder: AtomicU64,
    acknowledged: Mutex<Vec<(Instant, Duration)>>,
    reads: AtomicU64,
    wrong: Mutex<Vec<String>>,
    stop: AtomicBool,
}

/// Running writers and readers.
pub struct Witness {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

/// The acknowledged writes during some time.
#[derive(Debug)]
pub struct Pace {
    pub writes: usize,
    /// The median latency.
    pub p50: Duration,
    pub p99: Duration,
    /// The longest time without an acknowledged write.
    pub gap: Duration,
}

impl Witness {
    /// Starts this number of writers and the same number of readers.
    pub fn start(servers: Vec<SocketAddr>, writers: usize) -> Witness {
        let shared = Arc::new(Shared {
            servers: Mutex::new(servers),
            current: (0..writers).map(|number| Mutex::new(Register::new(number, 0))).collect(),
            retired: Mutex::default(),
            folder: AtomicU64::new(0),
            acknowledged: Mutex::default(),
            reads: AtomicU64::new(0),
            wrong: Mutex::default(),
            stop: AtomicBool::new(false),
        });
        let spawn = |number, work: fn(&Shared, usize)| {
            let shared = shared.clone();
            thread::spawn(move || work(&shared, number))
        };
        let threads = (0..writers).flat_map(|number| [spawn(number, write), spawn(number, read)]).collect();
        Witness { shared, threads }
    }

    /// Changes the servers that the clients use.
    pub fn use_servers(&self, servers: Vec<SocketAddr>) {
        *self.shared.servers.lock().unwrap() = servers;
    }

    /// Runs a function while the clients begin no new round of requests.
    pub fn paused(&self, work: impl FnOnce()) {
        // Each client takes this lock to choose its next server.
        let _servers = self.shared.servers.lock().unwrap();
        work();
    }

    /// Waits until this number of further writes was acknowledged.
    pub fn wait_for(&self, more: usize) {
        let count = || self.shared.acknowledged.lock().unwrap().len();
        let before = count();
        wait_until("writes to flow", || count() >= before + more);
    }

    /// Measures the writes between two moments.
    pub fn pace(&self, from: Instant, to: Instant) -> Pace {
        let all = self.shared.acknowledged.lock().unwrap().clone();
        let within: Vec<_> = all.into_iter().filter(|(at, _)| (from..to).contains(at)).collect();
        let mut latencies: Vec<_> = within.iter().map(|(_, latency)| *latency).collect();
        latencies.sort_unstable();
        let at = |percent: usize| latencies.get(latencies.len() * percent / 100).copied().unwrap_or_default();
        // The list is ordered by time, because each client holds the lock when it takes the time.
        let moments: Vec<_> = std::iter::once(from).chain(within.iter().map(|(at, _)| *at)).chain([to]).collect();
        let gap = moments.windows(2).map(|pair| pair[1].saturating_duration_since(pair[0])).max();
        Pace { writes: within.len(), p50: at(50), p99: at(99), gap: gap.unwrap_or_default() }
    }

    /// Stops the clients and reads every key from every server. Fails if any response was wrong.
    pub fn finish(self) -> String {
        self.shared.stop.store(true, SeqCst);
        self.threads.into_iter().for_each(|thread| thread.join().unwrap());
        let shared = &*self.shared;
        let mut keys = std::mem::take(&mut *shared.retired.lock().unwrap());
        let retired = keys.len();
        keys.extend(shared.current.iter().map(|key| key.lock().unwrap().clone()));
        let servers = shared.servers.lock().unwrap().clone();
        for server in &servers {
            let mut turn = Turn::default();
            for key in &keys {
                wait_until("every key to be read back", || shared.read_and_check(&mut turn, *server, key));
            }
        }
        let wrong = shared.wrong.lock().unwrap();
        assert!(wrong.is_empty(), "{} wrong: {:#?}", wrong.len(), &wrong[..wrong.len().min(10)]);
        format!(
            "{} writes acknowledged, {retired} of unknown outcome, {} reads; {} keys read back from {} servers: nothing \
             lost, no read stale, no index went back",
            shared.acknowledged.lock().unwrap().len(),
            shared.reads.load(SeqCst),
            keys.len(),
            servers.len(),
        )
    }
}

impl Register {
    fn new(writer: usize, generation: u64) -> Arc<Register> {
        let zero = || AtomicU64::new(0);
        let path = format!("{FOLDER}{writer}/{generation}");
        Arc::new(Register { path, begun: zero(), known: zero(), index: zero() })
    }
}

impl Shared {
    fn goes_on(&self) -> bool {
        !self.stop.load(SeqCst)
    }

    fn wrong(&self, sentence: String) {
        self.wrong.lock().unwrap().push(sentence);
    }

    /// The server that follows `last`.
    fn after(&self, last: Option<SocketAddr>) -> SocketAddr {
        let servers = self.servers.lock().unwrap();
        let at = last.and_then(|last| servers.iter().position(|server| *server == last));
        servers[at.map_or(0, |at| at + 1) % servers.len()]
    }

    /// Reads a key and checks the response. Returns `false` without a response.
    fn read_and_check(&self, turn: &mut Turn, server: SocketAddr, key: &Register) -> bool {
        let (min, index) = (key.known.load(SeqCst), key.index.load(SeqCst));
        let Some(response) = turn.request(server, "GET", &format!("{}?raw", key.path), b"") else { return false };
        let number = match response.status {
            200 => response.text().parse().unwrap_or(u64::MAX),
            404 => 0,
            _ => return false,
        };
        let max = key.begun.load(SeqCst);
        if !(min..=max).contains(&number) {
            self.wrong(format!("{server} {}: {number} read, between {min} and {max} is right", key.path));
        }
        if response.index() < index {
            self.wrong(format!("{server} {}: index {} after {index}", key.path, response.index()));
        }
        key.known.fetch_max(number.min(max), SeqCst);
        key.index.fetch_max(response.index(), SeqCst);
        self.reads.fetch_add(1, SeqCst);
        true
    }

    /// Lists all keys, and checks the index.
    fn list(&self, turn: &mut Turn, server: SocketAddr) {
        let min = self.folder.load(SeqCst);
        let response = turn.request(server, "GET", &format!("{FOLDER}?keys"), b"");
        let Some(response) = response.filter(|response| matches!(response.status, 200 | 404)) else { return };
        if response.index() < min {
            self.wrong(format!("{server} {FOLDER}: index {} after {min}", response.index()));
        }
        self.folder.fetch_max(response.index(), SeqCst);
    }
}

fn write(shared: &Shared, number: usize) {
    let mut turn = Turn::default();
    let (mut server, mut generation) = (None, 0);
    while shared.goes_on() {
        let to = shared.after(server);
        server = Some(to);
        // If this fails, nothing was sent.
        if !turn.connect(to) {
            continue;
        }
        let key = shared.current[number].lock().unwrap().clone();
        let next = key.begun.fetch_add(1, SeqCst) + 1;
        let began = Instant::now();
        let response = turn.request(to, "PUT", &key.path, next.to_string().as_bytes());
        if response.is_some_and(|response| response.status == 200 && response.text().trim() == "true") {
            key.known.fetch_max(next, SeqCst);
            let mut acknowledged = shared.acknowledged.lock().unwrap();
            let now = Instant::now();
            acknowledged.push((now, now - began));
            drop(acknowledged);
            // Reads after every second write. Another write would hide that this one was lost.
            if next.is_multiple_of(2) {
                shared.read_and_check(&mut turn, shared.after(server), &key);
            }
        } else {
            generation += 1;
            *shared.current[number].lock().unwrap() = Register::new(number, generation);
            shared.retired.lock().unwrap().push(key);
        }
    }
}

fn read(shared: &Shared, number: usize) {
    let mut turn = Turn::default();
    let mut server = None;
    for round in number.. {
        if !shared.goes_on() {
            return;
        }
        let to = shared.after(server);
        server = Some(to);
        // Sometimes reads an abandoned key. Its last write can still appear, but then it must stay.
        let key = match round % 8 {
            0 => shared.retired.lock().unwrap().last().cloned(),
            _ => None,
        };
        let key = key.unwrap_or_else(|| shared.current[round % shared.current.len()].lock().unwrap().clone());
        shared.read_and_check(&mut turn, to, &key);
        if round % 16 == 0 {
            shared.list(&mut turn, to);
        }
    }
}

/// The connections of a client.
#[derive(Default)]
struct Turn(BTreeMap<SocketAddr, Connection>);

impl Turn {
    fn connect(&mut self, to: SocketAddr) -> bool {
        if self.0.contains_key(&to) {
            return true;
        }
        match Connection::open(to) {
            Ok(connection) => self.0.insert(to, connection).is_none(),
            Err(_) => {
                // A dead server must not keep a processor core busy.
                thread::sleep(Duration::from_millis(5));
                false
            }
        }
    }

    fn request(&mut self, to: SocketAddr, method: &str, path: &str, body: &[u8]) -> Option<Response> {
        if !self.connect(to) {
            return None;
        }
        let response = self.0.get_mut(&to)?.request(method, path, body);
        if response.is_err() {
            self.0.remove(&to);
        }
        response.ok()
    }
}

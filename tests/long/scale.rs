//! Large numbers: 10,000 blocking queries on one server, 100,000 renewed sessions on three servers, and 5,000 services,
//! one of which flaps.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use std::{io, thread};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::resident;
use crate::support::cluster::stat;
use crate::support::{Agent, Cluster, durable, wait_until};

/// The number of blocking queries.
const QUERIES: usize = 10_000;
/// The most that an agent has for itself.
const OWN_QUERIES: usize = 2;
/// The number of sessions, and how long each lives without a renewal.
const SESSIONS: usize = 100_000;
const TTL: Duration = Duration::from_secs(15);
/// The number of connections for all sessions, and of open requests on each.
const LINES: usize = 64;
/// How long all sessions are renewed without a fault, and how often the leader is killed afterwards.
const QUIET: Duration = Duration::from_secs(30);
const ELECTIONS: usize = 3;

/// The number of services, of their nodes and of their watchers, and how often the check of one service changes.
const SERVICES: usize = 5_000;
const NODES: usize = 1_000;
const WATCHERS: usize = 1_000;
const FLAPS: usize = 500;

/// An open connection.
struct Line {
    stream: TcpStream,
    read: Vec<u8>,
    /// The X-Consul-Index of the last response.
    index: u64,
}

impl Line {
    async fn open(to: SocketAddr) -> io::Result<Line> {
        let stream = TcpStream::connect(to).await?;
        stream.set_nodelay(true)?;
        Ok(Line { stream, read: Vec::new(), index: 0 })
    }

    async fn send(&mut self, method: &str, path: &str, body: &str) -> io::Result<()> {
        let request = format!("{method} {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {}\r\n\r\n{body}", body.len());
        self.stream.write_all(request.as_bytes()).await
    }

    /// Reads the next response: its status and its body.
    async fn read_response(&mut self) -> io::Result<(u16, String)> {
        loop {
            let text = String::from_utf8_lossy(&self.read);
            if let Some((head, body)) = text.split_once("\r\n\r\n") {
                let field = |name: &str| {
                    let value = |line: &str| line.to_ascii_lowercase().strip_prefix(name)?.parse::<u64>().ok();
                    head.lines().find_map(value).unwrap_or(0)
                };
                let length = field("content-length: ") as usize;
                if body.len() >= length {
                    self.index = field("x-consul-index: ");
                    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or(0);
                    let (response, whole) = (body[..length].to_string(), head.len() + 4 + length);
                    self.read.drain(..whole);
                    return Ok((status, response));
                }
            }
            let mut part = [0; 4096];
            match self.stream.read(&mut part).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => self.read.extend_from_slice(&part[..count]),
            }
        }
    }

    async fn ask(&mut self, method: &str, path: &str, body: &str) -> io::Result<(u16, String)> {
        self.send(method, path, body).await?;
        self.read_response().await
    }
}

fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

#[test]
fn ten_thousand_queries_wait_cheaply_wake_together_and_are_free_when_hung_up_on() {
    let dir = tempfile::tempdir().unwrap();
    let mut args = durable(dir.path());
    args.push("-hcl=limits { http_max_conns_per_client = 16384 }");
    let agent = Agent::start(&args);
    agent.put("/v1/kv/watched", "0");
    let before = resident(&agent);
    let blocked = || stat(agent.http, "state", "blocked_queries").parse::<usize>().unwrap_or(0);
    block_on(async {
        let mut lines = Vec::new();
        let index = agent.get("/v1/kv/watched").index();
        for _ in 0..QUERIES {
            let mut line = Line::open(agent.http).await.unwrap();
            line.send("GET", &format!("/v1/kv/watched?index={index}&wait=300s"), "").await.unwrap();
            lines.push(line);
        }
        wait_until("all to be blocked", || blocked() >= QUERIES);
        println!("{QUERIES} blocked: {} MB, {} MB before", resident(&agent) / 1000, before / 1000);

        let waiting: Vec<_> = lines
            .into_iter()
            .map(|mut line| {
                tokio::task::spawn(async move {
                    let (status, body) = line.read_response().await.unwrap();
                    assert!(status == 200 && body.contains("MQ=="), "{status} {body}");
                    (line, Instant::now())
                })
            })
            .collect();
        let mut writer = Line::open(agent.http).await.unwrap();
        let began = Instant::now();
        writer.ask("PUT", "/v1/kv/watched", "1").await.unwrap();
        let (mut lines, mut times) = (Vec::new(), Vec::new());
        for task in waiting {
            let (line, at) = task.await.unwrap();
            lines.push(line);
            times.push(at - began);
        }
        times.sort_unstable();
        println!("all know after {:?}, half of them after {:?}", times[QUERIES - 1], times[QUERIES / 2]);
        assert!(blocked() <= OWN_QUERIES);

        let index = agent.get("/v1/kv/watched").index();
        for line in &mut lines {
            line.send("GET", &format!("/v1/kv/watched?index={index}&wait=300s"), "").await.unwrap();
        }
        wait_until("all to be blocked again", || blocked() >= QUERIES);
        let began = Instant::now();
        lines.truncate(QUERIES / 2);
        wait_until("half of the waits to be free", || blocked().abs_diff(QUERIES / 2) <= OWN_QUERIES);
        println!("{} hung up, free after {:?}", QUERIES / 2, began.elapsed());
    });
}

#[test]
fn of_a_thousand_watchers_only_those_of_the_service_that_flaps_wake() {
    let dir = tempfile::tempdir().unwrap();
    let mut args = durable(dir.path());
    args.push("-hcl=limits { http_max_conns_per_client = 16384 }");
    let agent = Agent::start(&args);
    let instance = |number: usize, status: &str| {
        let node = number % NODES;
        format!(
            r#"{{"Node": "n{node}", "Address": "10.0.{}.{}", "Service": {{"Service": "s{number}", "Port": 80}},
                "Check": {{"CheckID": "c{number}", "ServiceID": "s{number}", "Name": "c", "Status": "{status}"}}}}"#,
            node / 250,
            node % 250
        )
    };
    let watch = |number: usize, index: u64| format!("/v1/health/service/s{number}?passing&index={index}&wait=600s");
    block_on(async {
        let mut writer = Line::open(agent.http).await.unwrap();
        for number in 0..SERVICES {
            let (status, text) = writer.ask("PUT", "/v1/catalog/register", &instance(number, "passing")).await.unwrap();
            assert_eq!(status, 200, "{text}");
        }
        let index = agent.get("/v1/health/service/s0").index();
        let mut lines = Vec::new();
        for number in 0..WATCHERS {
            let mut line = Line::open(agent.http).await.unwrap();
            line.send("GET", &watch(number, index), "").await.unwrap();
            lines.push(line);
        }
        wait_until("all to wait", || {
            stat(agent.http, "state", "blocked_queries").parse::<usize>().is_ok_and(|waiting| waiting >= WATCHERS)
        });

        // The watcher of the first service asks again after each response, as real programs do.
        let mut watcher = lines.remove(0);
        let watching = tokio::task::spawn(async move {
            let (mut responses, mut last) = (0, String::new());
            while !last.contains("s0-done") {
                last = watcher.read_response().await.unwrap().1;
                responses += 1;
                watcher.send("GET", &watch(0, watcher.index), "").await.unwrap();
            }
            responses
        });
        let before = cpu(agent.pid());
        for flap in 0..FLAPS {
            let status = if flap % 2 == 0 { "critical" } else { "passing" };
            writer.ask("PUT", "/v1/catalog/register", &instance(0, status)).await.unwrap();
        }
        let took = cpu(agent.pid()) - before;
        let last = instance(0, "passing").replace(r#""Port": 80"#, r#""Port": 80, "Tags": ["s0-done"]"#);
        writer.ask("PUT", "/v1/catalog/register", &last).await.unwrap();
        let responses = watching.await.unwrap();
        println!(
            "{FLAPS} changes of one of {SERVICES} services with {WATCHERS} watchers: {responses} answers to its own, {:?} each",
            took / FLAPS as u32
        );
        assert!(responses > 0);
        for (number, line) in lines.iter().enumerate() {
            let response = line.stream.try_read(&mut [0; 1]);
            assert!(
                response.is_err_and(|e| e.kind() == io::ErrorKind::WouldBlock),
                "the watcher of s{} woke",
                number + 1
            );
        }
        // The others are still waiting: each wakes up when its own service changes.
        for (number, line) in (1..).zip(&mut lines).step_by(100) {
            writer.ask("PUT", "/v1/catalog/register", &instance(number, "critical")).await.unwrap();
            assert_eq!(line.read_response().await.unwrap(), (200, "[]".into()));
        }
    });
}

#[test]
fn a_hundred_thousand_sessions_are_renewed_and_none_ends_early_while_leaders_are_killed() {
    let mut cluster = Cluster::bootstrap();
    let all = cluster.all();
    let (stop, renewals, repeats) =
        (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let (told, made) = std::sync::mpsc::channel();
    let clients = thread::spawn({
        let (stop, renewals, repeats) = (stop.clone(), renewals.clone(), repeats.clone());
        move || {
            block_on(async move {
                let tasks: Vec<_> = (0..LINES)
                    .map(|number| {
                        let renewer = Renewer {
                            all: all.clone(),
                            number,
                            stop: stop.clone(),
                            renewals: renewals.clone(),
                            repeats: repeats.clone(),
                        };
                        tokio::task::spawn(renewer.run(told.clone()))
                    })
                    .collect();
                let mut all = Share::default();
                for task in tasks {
                    let Share { early, late, fresh } = task.await.unwrap();
                    all.early.extend(early);
                    (all.late, all.fresh) = (all.late + late, all.fresh + fresh);
                }
                all
            })
        }
    });
    let began = Instant::now();
    let whole = |_| made.recv_timeout(Duration::from_secs(300)).expect("this machine is too slow to make all sessions");
    (0..LINES).for_each(whole);
    println!("{SESSIONS} sessions made in {:?}", began.elapsed());

    let leader = cluster.leader();
    let cpu = |number: usize| cpu(cluster[number].pid());
    // The first renewals come right after the sessions were created.
    thread::sleep(TTL / 2);
    let before: Vec<Duration> = (0..3).map(cpu).collect();
    let (count, began) = (renewals.load(Ordering::Relaxed), Instant::now());
    thread::sleep(QUIET);
    let (count, took) = (renewals.load(Ordering::Relaxed) - count, began.elapsed());
    let share = |number: usize| (cpu(number) - before[number]).as_secs_f64() / took.as_secs_f64();
    let rate = count as f64 / took.as_secs_f64();
    println!(
        "{rate:.0} renewals/s; cores: leader {:.2} ({:.0} µs per renewal), others {:.2} and {:.2}; leader {} MB",
        share(leader),
        share(leader) * 1e6 / rate,
        share((leader + 1) % 3),
        share((leader + 2) % 3),
        resident(&cluster[leader]) / 1000,
    );
    for _ in 0..ELECTIONS {
        let leader = cluster.leader();
        cluster.kill(leader);
        thread::sleep(Duration::from_secs(3));
        cluster.start(leader);
        cluster.wait_for_leader();
        // Under each leader, every session is renewed at least once.
        thread::sleep(TTL);
    }
    let alive = stat(cluster.http(cluster.leader()), "state", "sessions");
    stop.store(true, Ordering::Relaxed);
    let Share { early, late, fresh } = clients.join().unwrap();
    println!(
        "{ELECTIONS} elections: {} of {SESSIONS} sessions ended early, {late} were renewed too late, {alive} alive; \
         {} requests sent again",
        early.len(),
        repeats.load(Ordering::Relaxed)
    );
    assert!(early.is_empty(), "{:?}", &early[..early.len().min(5)]);
    assert!(alive.parse::<usize>().unwrap() >= fresh, "{alive} alive, and {fresh} were renewed in time");
    assert!(fresh > SESSIONS / 2, "this machine is too slow: it renewed only {fresh} of {SESSIONS} sessions in time");
    wait_until_ended(&cluster);
}

/// Without renewals, all sessions end, and none before its time.
fn wait_until_ended(cluster: &Cluster) {
    let began = Instant::now();
    let left = || stat(cluster.http(cluster.leader()), "state", "sessions");
    while left() != "0" {
        assert!(began.elapsed() < Duration::from_secs(300), "{} sessions live on", left());
        thread::sleep(Duration::from_millis(200));
    }
    println!("all ended {:?} after the last renewal, with a TTL of {TTL:?}", began.elapsed());
}

/// The results for the sessions of one connection.
#[derive(Default)]
struct Share {
    /// Sessions that have ended although they were renewed in time. There must be none.
    early: Vec<String>,
    /// The number of sessions that have ended because this machine renewed them too late.
    late: usize,
    /// The number of sessions that were renewed less than a TTL before the end.
    fresh: usize,
}

/// Renews the sessions of one connection.
struct Renewer {
    all: Vec<SocketAddr>,
    number: usize,
    stop: Arc<AtomicBool>,
    renewals: Arc<AtomicU64>,
    repeats: Arc<AtomicU64>,
}

impl Renewer {
    /// Creates the sessions, and renews each twice in its TTL.
    async fn run(self, made: std::sync::mpsc::Sender<()>) -> Share {
        let count = SESSIONS / LINES + usize::from(self.number < SESSIONS % LINES);
        let mut server = self.number;
        let mut line = None;
        let mut share = Share::default();
        // Ordered by the last renewal, so the first session is the next to renew.
        let mut sessions = VecDeque::with_capacity(count);
        let mut created = 0;
        while !self.stop.load(Ordering::Relaxed) {
            let due = |(_, renewed): &(String, Instant)| *renewed + TTL / 2;
            let first = sessions.front().map(due).unwrap_or_else(Instant::now);
            if created < count && (sessions.is_empty() || first > Instant::now()) {
                let body = format!(r#"{{"TTL": "{}s"}}"#, TTL.as_secs());
                let (requested_at, status, response) =
                    self.ask(&mut line, &mut server, "/v1/session/create", &body).await;
                let id = serde_json::from_str::<serde_json::Value>(&response)
                    .ok()
                    .and_then(|response| Some(response["ID"].as_str()?.to_owned()));
                // A session can exist without a response. It ends by itself.
                if let Some(id) = id.filter(|_| status == 200) {
                    sessions.push_back((id, requested_at));
                    created += 1;
                }
                if created == count {
                    made.send(()).unwrap();
                }
                continue;
            }
            tokio::time::sleep_until(first.into()).await;
            let Some((id, renewed)) = sessions.pop_front() else { continue };
            let path = format!("/v1/session/renew/{id}");
            match self.ask(&mut line, &mut server, &path, "").await {
                (requested_at, 200, _) => {
                    self.renewals.fetch_add(1, Ordering::Relaxed);
                    sessions.push_back((id, requested_at));
                }
                (_, status, response) if renewed.elapsed() < TTL => {
                    share.early.push(format!("{path}: {status} {response} {:?} after a renewal", renewed.elapsed()));
                }
                _ => share.late += 1,
            }
        }
        share.fresh = sessions.iter().filter(|(_, renewed)| renewed.elapsed() < TTL).count();
        share
    }

    /// Repeats a request until there is a useful response. Returns when this request was sent. Repeating a renewal is
    /// safe.
    async fn ask(&self, line: &mut Option<Line>, server: &mut usize, path: &str, body: &str) -> (Instant, u16, String) {
        loop {
            let requested_at = Instant::now();
            let ask = async {
                if line.is_none() {
                    *line = Some(Line::open(self.all[*server % self.all.len()]).await?);
                }
                line.as_mut().unwrap().ask("PUT", path, body).await
            };
            match tokio::time::timeout(Duration::from_secs(3), ask).await {
                Ok(Ok((status, response))) if status == 200 || status == 404 => {
                    return (requested_at, status, response);
                }
                _ => {
                    (*line, *server) = (None, *server + 1);
                    self.repeats.fetch_add(1, Ordering::Relaxed);
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }
}

/// The CPU time of a process.
fn cpu(pid: u32) -> Duration {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap().split_whitespace().collect();
    let ticks: u64 = fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap();
    Duration::from_millis(ticks * 10)
}

//! The measured load: reads and writes of random keys.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hdrhistogram::Histogram;
use indicatif::ProgressBar;
use quorate_base::sync::MutexExt;

use super::connection::{BenchConnection, BenchResponse, CommonHeaders};
use super::{BenchPlan, CpuMeter, StopCondition, TimeSpent, show};
use crate::error::Error;
use crate::limits;
use crate::world::{Instant, Sleep, World};

/// How long `bench` waits for one response before it counts an error and connects again.
const BENCH_TIMEOUT: Duration = Duration::from_secs(15);

/// The results of all operations.
pub struct LoadResults {
    /// In nanoseconds.
    pub writes: Histogram<u64>,
    /// In nanoseconds.
    pub reads: Histogram<u64>,
    /// The number of errors of each kind.
    pub errors: BTreeMap<String, u64>,
}

impl LoadResults {
    /// The number of successful operations.
    pub fn operations(&self) -> u64 {
        self.writes.len() + self.reads.len()
    }
}

/// Counts more kinds of errors together, so that the texts of a server cannot fill the memory.
const ERROR_KINDS: usize = 32;

/// The data that all clients share. There is only one thread, so nobody waits for the lock. A histogram for each client
/// would need a quarter of a megabyte each.
struct SharedLoadState {
    plan: BenchPlan,
    tally: Mutex<LoadResults>,
    /// The number of started operations, for runs with `-count`.
    begun: AtomicU64,
    deadline: Option<Instant>,
}

impl SharedLoadState {
    fn tally<T>(&self, with: impl FnOnce(&mut LoadResults) -> T) -> T {
        with(&mut self.tally.locked())
    }

    fn error(&self, kind: String) {
        self.tally(|tally| {
            let full = tally.errors.len() >= ERROR_KINDS && !tally.errors.contains_key(&kind);
            *tally.errors.entry(if full { "other errors".into() } else { kind }).or_default() += 1;
        });
    }

    /// Whether a client should start another operation.
    fn goes_on(&self, now: Instant) -> bool {
        match (self.deadline, self.plan.until) {
            (Some(deadline), _) => now < deadline,
            (None, StopCondition::Count(count)) => self.begun.fetch_add(1, Ordering::Relaxed) < count,
            (None, StopCondition::Time(_)) => false,
        }
    }
}

/// Connects all clients and measures. If there are reads, it writes every key first.
pub async fn run(plan: &BenchPlan, pids: &[u32], bar: &ProgressBar) -> anyhow::Result<(LoadResults, TimeSpent)> {
    let mut clients = Vec::with_capacity(plan.clients);
    for number in 0..plan.clients {
        clients.push(LoadClient::open(plan, number).await?);
    }
    if plan.reads > 0 {
        bar.set_message("writing the keys to read");
        fill(plan, &mut clients).await?;
    }
    let latencies = || Histogram::new_with_bounds(MIN_LATENCY_NANOS, MAX_LATENCY_NANOS, 3);
    let tally = LoadResults { writes: latencies()?, reads: latencies()?, errors: BTreeMap::new() };
    let meter = CpuMeter::start(plan, pids)?;
    let deadline = match plan.until {
        StopCondition::Time(time) => Some(plan.world.clock.now() + time),
        StopCondition::Count(_) => None,
    };
    let shared =
        Arc::new(SharedLoadState { plan: plan.clone(), tally: Mutex::new(tally), begun: AtomicU64::new(0), deadline });
    let tasks: Vec<_> = clients.into_iter().map(|c| plan.world.spawn(c.work(shared.clone()))).collect();
    tokio::select! {
        // A task is lost only by a panic, which has printed its own message.
        done = futures_util::future::try_join_all(tasks) => drop(done?),
        never = show(plan, bar, || shared.tally(|tally| tally.operations())) => match never {},
    }
    let spent = meter.stop()?;
    let shared = Arc::into_inner(shared).expect("every client that shared it has ended");
    Ok((shared.tally.into_inner().unwrap_or_else(PoisonError::into_inner), spent))
}

/// A microsecond. No request is faster.
const MIN_LATENCY_NANOS: u64 = 1_000;
/// Longer than any client waits.
const MAX_LATENCY_NANOS: u64 = 600_000_000_000;

/// Writes all keys once, without measuring.
async fn fill(plan: &BenchPlan, clients: &mut [LoadClient]) -> anyhow::Result<()> {
    let count = clients.len() as u64;
    let parts = clients.iter_mut().zip(0..).map(|(client, number): (_, u64)| async move {
        for key in (number..plan.keys).step_by(count as usize) {
            client.write(key).await.map_err(|kind| anyhow::anyhow!("cannot write the keys to read: {kind}"))?;
        }
        anyhow::Ok(())
    });
    futures_util::future::try_join_all(parts).await?;
    Ok(())
}

struct LoadClient {
    world: World,
    plan: BenchPlan,
    link: ReconnectingConnection,
    random: SplitMix64,
    path: String,
    value: Vec<u8>,
}

impl LoadClient {
    async fn open(plan: &BenchPlan, number: usize) -> Result<LoadClient, Error> {
        let mut link = ReconnectingConnection::new(plan);
        link.connect().await?;
        Ok(LoadClient {
            world: plan.world.clone(),
            plan: plan.clone(),
            link,
            random: SplitMix64(plan.seed ^ (number as u64).wrapping_mul(0x9E37_79B9_7F4A_7C15)),
            path: String::new(),
            value: vec![b'x'; plan.value_size],
        })
    }

    async fn work(mut self, shared: Arc<SharedLoadState>) {
        let mut now = self.world.clock.now();
        while shared.goes_on(now) {
            let key = self.random.below(self.plan.keys);
            let reads = self.random.below(100) < u64::from(self.plan.reads);
            let outcome = if reads { self.read(key).await } else { self.write(key).await };
            let end = self.world.clock.now();
            match outcome {
                Ok(()) => shared.tally(|tally| {
                    let nanos = u64::try_from(end.since(now).as_nanos()).unwrap_or(MAX_LATENCY_NANOS);
                    if reads { &mut tally.reads } else { &mut tally.writes }.saturating_record(nanos);
                }),
                Err(kind) => {
                    shared.error(kind);
                    self.world.sleep(limits::BENCH_RECONNECT).await;
                }
            }
            now = self.world.clock.now();
        }
    }

    async fn write(&mut self, key: u64) -> Result<(), String> {
        self.set_path(key, "");
        // Each write must change the value, so it begins with a random number, as one letter for each four bits.
        let number = self.random.next();
        for (i, byte) in self.value.iter_mut().take(16).enumerate() {
            *byte = b'a' + (number >> (4 * i) & 15) as u8;
        }
        match self.link.exchange("PUT", &self.path, &self.value).await? {
            BenchResponse { status: 200, body } if body.trim_ascii() == b"true" => Ok(()),
            reply => Err(refusal(&reply)),
        }
    }

    async fn read(&mut self, key: u64) -> Result<(), String> {
        self.set_path(key, self.plan.read_query);
        match self.link.exchange("GET", &self.path, b"").await? {
            BenchResponse { status: 200, .. } => Ok(()),
            reply => Err(refusal(&reply)),
        }
    }

    fn set_path(&mut self, key: u64, query: &str) {
        use std::fmt::Write;
        self.path.clear();
        // Writing to a String cannot fail.
        let _ = write!(self.path, "{}{key:08}{query}", self.plan.path);
    }
}

/// The kind of an unsuccessful response.
pub fn refusal(reply: &BenchResponse<'_>) -> String {
    let text = String::from_utf8_lossy(reply.body);
    let line: String = text.trim().lines().next().unwrap_or_default().chars().take(80).collect();
    format!("answered {} {line}", reply.status).trim_end().to_owned()
}

/// A connection that reconnects after an error, with a limit for every wait.
pub struct ReconnectingConnection {
    world: World,
    address: crate::client::address::Address,
    common: CommonHeaders,
    connection: Option<BenchConnection>,
    /// Shared by many requests, because a new sleep for each would cost more than the rest of the client.
    alarm: Sleep,
}

impl ReconnectingConnection {
    pub fn new(plan: &BenchPlan) -> ReconnectingConnection {
        ReconnectingConnection {
            world: plan.world.clone(),
            address: plan.address.clone(),
            common: plan.common.clone(),
            connection: None,
            alarm: plan.world.sleep(BENCH_TIMEOUT),
        }
    }

    /// Connects if there is no connection. If this fails, no request was sent.
    pub async fn connect(&mut self) -> Result<&mut BenchConnection, Error> {
        let usable = self.connection.take().filter(|connection| !connection.closing);
        let connection = match usable {
            Some(connection) => connection,
            None => BenchConnection::open(&self.world, &self.address).await?,
        };
        Ok(self.connection.insert(connection))
    }

    /// Sends a request and waits for the response.
    ///
    /// # Errors
    /// The kind of error. The connection is closed, because a part of the response may still arrive.
    pub async fn exchange(&mut self, method: &str, path: &str, body: &[u8]) -> Result<BenchResponse<'_>, String> {
        self.connect().await.map_err(|_| "cannot connect".to_owned())?;
        let ReconnectingConnection { world, connection, alarm, common, .. } = self;
        let outcome = {
            let taken = connection.as_mut().expect("connected just now");
            bounded(world, alarm, taken.exchange(method, path, common, body)).await.map(|reply| reply.status)
        };
        match outcome {
            Ok(status) => {
                Ok(BenchResponse { status, body: connection.as_ref().map(BenchConnection::body).unwrap_or_default() })
            }
            Err(error) => {
                *connection = None;
                Err(match error.kind() {
                    io::ErrorKind::TimedOut => format!("no answer within {:?}", BENCH_TIMEOUT),
                    io::ErrorKind::InvalidData => error.to_string(),
                    _ => "lost the connection".to_owned(),
                })
            }
        }
    }
}

/// Limits a wait with the shared `alarm`. That may be about to ring, so only its second ring fails the wait. The
/// time-out is thus between one and two times `BENCH_TIMEOUT`.
async fn bounded<T>(world: &World, alarm: &mut Sleep, future: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let mut future = std::pin::pin!(future);
    let mut rung = false;
    loop {
        tokio::select! {
            biased;
            output = future.as_mut() => return output,
            () = alarm.as_mut() => {
                *alarm = world.sleep(BENCH_TIMEOUT);
                if rung {
                    return Err(io::ErrorKind::TimedOut.into());
                }
                rung = true;
            }
        }
    }
}

/// SplitMix64 (Steele, Lea, Flood 2014), which is fast and good enough to choose keys.
struct SplitMix64(u64);

impl SplitMix64 {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.next() % bound
    }
}

/// A duration with three digits and a unit.
pub fn short(duration: Duration) -> String {
    let micros = duration.as_secs_f64() * 1e6;
    match micros {
        m if m < 1_000.0 => format!("{m:.0} µs"),
        m if m < 100_000.0 => format!("{:.2} ms", m / 1e3),
        m if m < 1_000_000.0 => format!("{:.0} ms", m / 1e3),
        m => format!("{:.2} s", m / 1e6),
    }
}

//! `quorate bench`: measures the speed of an agent, or checks that it loses no write. It works with every agent that
//! has Consul's API.
//!
//! Each client has its own connection, and sends its next request after the last response. So the printed latency is
//! what such a client sees. If the server stands still, there are fewer operations, and one long one for each client.
//!
//! `load` measures, `check` checks, `report` prints the results, and `connection` is the HTTP client.

mod check;
mod connection;
mod load;
mod report;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use indicatif::{ProgressBar, ProgressStyle};

use super::context::CliContext;
use super::http_flags::HttpFlags;
use crate::api::duration::GoDuration;
use crate::client::address::Address;
use crate::client::kv::{self, key_path};
use crate::limits;
use crate::world::World;
use crate::world::real::process::{cpu_of, own_cpu};
use connection::CommonHeaders;

/// Keys of one `bench`, so that its records fit in memory.
const MAX_BENCH_KEYS: u64 = 10_000_000;

/// Benchmarks an agent, or checks that no acknowledged write is lost
///
/// With -check, each client writes increasing numbers to its own keys, continues after errors, and reads every key back
/// at the end. To test fault tolerance, kill and restart servers during the run.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate bench                                  writes from 64 clients for 10 seconds\n  \
    quorate bench -reads=90 -clients=256           mostly reads\n  \
    quorate bench -pid=$(pidof quorate) -format=json    with the server's CPU time, as JSON\n  \
    quorate bench -check -duration=60s             exits with 1 if a write is lost")]
pub struct BenchArgs {
    /// Check that no acknowledged write is lost
    #[arg(long, conflicts_with = "reads")]
    check: bool,
    /// The number of clients, each with its own connection
    #[arg(long, default_value_t = 64, value_name = "NUMBER")]
    clients: usize,
    /// Stop after this many operations
    #[arg(long, value_name = "NUMBER", conflicts_with = "duration")]
    count: Option<u64>,
    /// Stop after this time [default: 10s]
    #[arg(long, value_name = "DURATION")]
    duration: Option<GoDuration>,
    /// Keep the keys after the run
    #[arg(long)]
    keep: bool,
    /// The number of keys to use
    #[arg(long, default_value_t = 10_000, value_name = "NUMBER")]
    keys: u64,
    /// The process id of a server on this machine, to print its CPU time; can be repeated
    #[arg(long)]
    pid: Vec<u32>,
    /// The prefix of all keys
    #[arg(long, default_value = "bench/", value_name = "TEXT")]
    prefix: String,
    /// The percentage of reads
    #[arg(long, default_value_t = 0, value_name = "PERCENT", value_parser = clap::value_parser!(u8).range(0..=100))]
    reads: u8,
    /// Use the same keys and operations as another run with this seed
    #[arg(long, value_name = "NUMBER")]
    seed: Option<u64>,
    /// The size of each value in bytes
    #[arg(long, default_value_t = 256, value_name = "BYTES")]
    value_size: usize,
    #[command(flatten)]
    http: HttpFlags,
}

/// The checked options.
#[derive(Clone)]
struct BenchPlan {
    world: World,
    address: Address,
    common: CommonHeaders,
    clients: usize,
    until: StopCondition,
    keys: u64,
    /// The encoded path of the keys, without their last part.
    path: String,
    /// The query of a read.
    read_query: &'static str,
    reads: u8,
    seed: u64,
    value_size: usize,
}

#[derive(Clone, Copy)]
enum StopCondition {
    Time(Duration),
    Count(u64),
}

/// The CPU time and the time of a run.
struct TimeSpent {
    wall: Duration,
    own_cpu: Duration,
    /// For each given server.
    server_cpu: Vec<Duration>,
}

pub async fn run(cx: &mut CliContext, bench: BenchArgs) -> anyhow::Result<ExitCode> {
    let seed = bench.seed.unwrap_or_else(|| cx.world.entropy.u64());
    let folder = format!("{}{seed:016x}/", bench.prefix);
    let plan = plan(cx, &bench, seed, &folder).await?;
    if bench.seed.is_some() {
        // An earlier run with this seed may have kept its keys.
        remove(cx, &bench, &folder).await?;
    }
    let bar = bar(cx.watched, plan.until);
    let kept = match bench.check {
        true => {
            let verdict = check::run(&plan, &bar).await?;
            bar.finish_and_clear();
            report::verdict(cx, &plan, &verdict)?;
            let fine = verdict.lost.is_empty();
            // After a loss, the keys stay for an investigation.
            (bench.keep || !fine, fine)
        }
        false => {
            let (tally, spent) = load::run(&plan, &bench.pid, &bar).await?;
            bar.finish_and_clear();
            report::measured(cx, &plan, &tally, &spent)?;
            (bench.keep, tally.operations() > 0)
        }
    };
    let (keep, fine) = kept;
    if !keep {
        remove(cx, &bench, &folder).await.context("measured, but cannot clean up")?;
    }
    Ok(if fine { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn remove(cx: &CliContext, bench: &BenchArgs, folder: &str) -> anyhow::Result<()> {
    let removed = bench.http.client(cx).await?.kv_delete(folder, &kv::Delete::Prefix, None, None).await;
    removed.with_context(|| format!("cannot remove the keys below {folder}")).map(drop)
}

async fn plan(cx: &CliContext, bench: &BenchArgs, seed: u64, folder: &str) -> anyhow::Result<BenchPlan> {
    let within = |flag: &str, value: u64, max: u64| match (1..=max).contains(&value) {
        true => Ok(()),
        false => bail!("{flag}: {value} is not between 1 and {max}"),
    };
    within("-clients", bench.clients as u64, limits::MAX_BENCH_CLIENTS as u64)?;
    within("-keys", bench.keys, MAX_BENCH_KEYS)?;
    within("-value-size", bench.value_size as u64, limits::MAX_VALUE_CEILING as u64)?;
    if bench.check && bench.value_size < check::LEAST_VALUE {
        bail!("-value-size: -check needs at least {} bytes to recognize a value", check::LEAST_VALUE);
    }
    if bench.http.datacenter.is_some() {
        bail!("-datacenter: measure the agents of that datacenter by their own -http-addr");
    }
    let until = match (bench.count, bench.duration) {
        (Some(0), _) => bail!("-count: 0 operations measure nothing"),
        (Some(count), _) => StopCondition::Count(count),
        (None, duration) => {
            let duration = duration.map_or(Some(Duration::from_secs(10)), GoDuration::to_std);
            StopCondition::Time(duration.filter(|d| !d.is_zero()).context("-duration must be longer than 0s")?)
        }
    };
    let (address, token) = (bench.http.address(cx).await?, bench.http.token(cx).await?);
    if token.as_ref().is_some_and(|token| token.contains(|c: char| c.is_ascii_control())) {
        bail!("the token contains invalid characters");
    }
    Ok(BenchPlan {
        world: cx.world.clone(),
        common: CommonHeaders::new(&address, token.as_deref()),
        address,
        clients: bench.clients,
        until,
        keys: bench.keys,
        path: key_path(folder),
        read_query: if bench.http.stale { "?raw&stale" } else { "?raw" },
        reads: bench.reads,
        seed,
        value_size: bench.value_size,
    })
}

/// Hidden if standard error is not a terminal.
fn bar(watched: bool, until: StopCondition) -> ProgressBar {
    if !watched {
        return ProgressBar::hidden();
    }
    let (length, unit) = match until {
        StopCondition::Time(time) => (time.as_millis(), "{percent}%"),
        StopCondition::Count(count) => (u128::from(count), "{pos}/{len}"),
    };
    let style =
        ProgressStyle::with_template(&format!("{{bar:40}} {unit} {{msg}}")).expect("the template is well-formed");
    ProgressBar::new(u64::try_from(length).unwrap_or(u64::MAX)).with_style(style)
}

const PROGRESS: Duration = Duration::from_millis(200);

/// Updates the progress bar until the future is dropped.
async fn show(plan: &BenchPlan, bar: &ProgressBar, operations: impl Fn() -> u64) -> std::convert::Infallible {
    let start = plan.world.clock.now();
    loop {
        plan.world.sleep(PROGRESS).await;
        let elapsed = plan.world.clock.now().since(start);
        let done = operations();
        bar.set_position(match plan.until {
            StopCondition::Time(_) => u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX),
            StopCondition::Count(_) => done,
        });
        bar.set_message(format!("{:.0}/s", done as f64 / elapsed.as_secs_f64()));
    }
}

/// Measures CPU time.
struct CpuMeter<'a> {
    plan: &'a BenchPlan,
    pids: &'a [u32],
    start: crate::world::Instant,
    own: Duration,
    servers: Vec<Duration>,
}

impl CpuMeter<'_> {
    fn start<'a>(plan: &'a BenchPlan, pids: &'a [u32]) -> anyhow::Result<CpuMeter<'a>> {
        Ok(CpuMeter { plan, pids, start: plan.world.clock.now(), own: own_cpu(), servers: server_cpu(pids)? })
    }

    fn stop(self) -> anyhow::Result<TimeSpent> {
        let servers = server_cpu(self.pids)?;
        Ok(TimeSpent {
            wall: self.plan.world.clock.now().since(self.start),
            own_cpu: own_cpu().saturating_sub(self.own),
            server_cpu: servers
                .iter()
                .zip(&self.servers)
                .map(|(after, before)| after.saturating_sub(*before))
                .collect(),
        })
    }
}

fn server_cpu(pids: &[u32]) -> anyhow::Result<Vec<Duration>> {
    let cpu = |pid: &u32| cpu_of(*pid).with_context(|| format!("-pid: cannot read the CPU time of process {pid}"));
    pids.iter().map(cpu).collect()
}

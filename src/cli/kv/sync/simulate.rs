//! `quorate kv simulate-hosts`, for the benchmark `rollout`: many hosts in one process.
//!
//! Each follows and reports as `kv sync` does, with its own connections. It writes no files, because they would all
//! share one disk.

use std::process::ExitCode;

use clap::Args;
use futures_util::future::try_join_all;
use quorate_client::folder::reporter::Reporter;

use crate::api::folder::Host;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::kv::folder;
use crate::client::folder::Follower;
use crate::client::http::Http;
use crate::client::kv::Consistency;
use crate::limits;

#[derive(Args)]
#[command(after_help = "Examples:\n  quorate kv simulate-hosts -hosts=1000 app/")]
pub struct SimulateHostsArgs {
    /// The number of hosts
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=limits::MAX_BENCH_CLIENTS as i64))]
    hosts: u32,
    /// The prefix of the simulated hosts' names
    #[arg(long, default_value = "simulated-")]
    name: String,
    /// The folder: a key prefix, such as app/
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

/// Prints `received REVISION` and `reported REVISION` as soon as that is true for all hosts. The folder must not change
/// again before that. Ends at the first error.
pub async fn run(cx: &mut CliContext, simulate: SimulateHostsArgs) -> anyhow::Result<ExitCode> {
    let (http, prefix) = (simulate.http.client(cx).await?, folder(&simulate.prefix));
    let (events, mut received) = tokio::sync::mpsc::channel(simulate.hosts as usize);
    let hosts = (1..=simulate.hosts).map(|number| {
        let host = Host { host: format!("{}{number}", simulate.name), ..Host::default() };
        follow(http.another(), &prefix, host, super::new_reporter(&cx.world, None), &events)
    });
    let hosts = try_join_all(hosts);
    let count = async {
        let mut counts = std::collections::BTreeMap::new();
        while let Some(event) = received.recv().await {
            let count = counts.entry(event).or_insert(0);
            *count += 1;
            if *count == simulate.hosts {
                counts.remove(&event);
                writeln!(cx.out, "{} {}", event.0, event.1)?;
                cx.out.flush()?;
            }
        }
        anyhow::Ok(())
    };
    tokio::try_join!(hosts, count)?;
    Ok(ExitCode::SUCCESS)
}

type HostEventSender = tokio::sync::mpsc::Sender<(&'static str, u64)>;

async fn follow(
    http: Http,
    prefix: &str,
    host: Host,
    mut reporter: Reporter,
    events: &HostEventSender,
) -> anyhow::Result<()> {
    let mut follower = Follower::new(&http, prefix, host, Consistency::Default);
    loop {
        let changed = follower.next(limits::SYNC_INTERVAL).await?;
        if changed {
            events.send(("received", follower.revision())).await?;
        }
        reporter.report(&http, prefix, &follower.report()).await?;
        if changed {
            events.send(("reported", follower.revision())).await?;
        }
    }
}

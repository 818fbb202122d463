//! `quorate debug`: records what an agent shows about itself in one archive.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use bytes::Bytes;
use clap::{Args, ValueEnum};
use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::{Method, StatusCode};
use indicatif::ProgressBar;
use quorate_agent::telemetry::log::timestamp;
use quorate_storage::storage::small;
use serde_json::json;

use super::context::CliContext;
use super::http_flags::HttpFlags;
use crate::api::duration::GoDuration;
use crate::client::http::{Http, Request};
use crate::limits::MIB;

/// The most bytes of log in the archive of `quorate debug`.
const DEBUG_LOG: usize = 256 * MIB;

/// Records an agent's settings, metrics and log in an archive for a bug report
///
/// The archive contains no tokens, encryption keys or values from the key-value store. It does contain the names and
/// addresses of nodes and services. Ctrl-C ends the recording early.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate debug\n  \
    quorate debug -duration=30s -interval=5s -capture=metrics -output=slow")]
pub struct DebugArgs {
    /// How long to record
    #[arg(long, default_value = "5m")]
    duration: GoDuration,
    /// The time between two samples of the metrics
    #[arg(long, default_value = "30s", value_name = "DURATION")]
    interval: GoDuration,
    /// What to record; can be repeated [default: all]
    #[arg(long, value_enum)]
    capture: Vec<CaptureTarget>,
    /// The name of the archive, without .tar.gz [default: quorate-debug-TIME]
    #[arg(long, value_name = "PATH")]
    output: Option<PathBuf>,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum CaptureTarget {
    Agent,
    Host,
    #[value(alias = "cluster")]
    Members,
    Metrics,
    Logs,
}

pub async fn run(cx: &mut CliContext, debug: DebugArgs) -> anyhow::Result<ExitCode> {
    let (Some(duration), Some(interval)) =
        (debug.duration.to_std(), debug.interval.to_std().filter(|time| *time >= SHORTEST))
    else {
        bail!("-duration must not be negative, and -interval must be a second at least");
    };
    let (world, client) = (cx.world.clone(), debug.http.agent_client(cx).await?);
    let (began, wants) = (world.clock.now(), |target| debug.capture.is_empty() || debug.capture.contains(&target));
    let name = debug.output.clone().unwrap_or_else(|| format!("quorate-debug-{}", world.clock.wall().0 / 1000).into());
    let path = name.with_added_extension("tar.gz");
    if world.disk.open(&path, crate::world::OpenMode::Read).await.is_ok() {
        bail!("{} exists: choose another -output", path.display());
    }
    // Fails at once if there is no agent, or if the token may not read it.
    let agent = get(&client, "/v1/agent/self").await?;
    let (mut files, mut missing) =
        (Vec::from_iter(wants(CaptureTarget::Agent).then(|| ("agent.json".to_owned(), agent))), Vec::new());
    let mut record = async |name: String, route: &str| match get(&client, route).await {
        Ok(body) => files.push((name, body)),
        Err(error) => missing.push(format!("{name}: {error}")),
    };
    for (target, name, route) in
        [(CaptureTarget::Host, "host", "/v1/agent/host"), (CaptureTarget::Members, "members", "/v1/agent/members")]
    {
        if wants(target) {
            record(format!("{name}.json"), route).await;
        }
    }
    let bar = if cx.watched { ProgressBar::new(duration.as_secs()) } else { ProgressBar::hidden() };
    let metrics = async {
        for moment in (0..).map(|count| began + interval * count).take_while(|moment| *moment <= began + duration) {
            world.clock.sleep_until(moment).await;
            bar.set_position(moment.since(began).as_secs());
            if wants(CaptureTarget::Metrics) {
                record(
                    format!("{}/metrics.json", timestamp(world.clock.wall()).replace(':', "-")),
                    "/v1/agent/metrics",
                )
                .await;
            }
        }
        world.clock.sleep_until(began + duration).await;
    };
    let (mut log, mut log_error) = (Vec::new(), None);
    let logs = async {
        if wants(CaptureTarget::Logs) {
            log_error = follow(&client, &mut log).await.err();
        }
        std::future::pending().await
    };
    tokio::select! { () = metrics => {}, () = logs => {}, () = (cx.ended)() => {} }
    bar.finish_and_clear();
    missing.extend(log_error.map(|error| format!("quorate.log: {error}")));
    files.extend(wants(CaptureTarget::Logs).then(|| ("quorate.log".into(), log.into())));
    let archive = packed(&name, &files, world.clock.wall().0 / 1000)?;
    small::replace(&world, &path, |_| archive).await.with_context(|| format!("cannot write {}", path.display()))?;
    missing.iter().try_for_each(|reason| writeln!(cx.err, "Warning: the archive lacks {reason}"))?;
    let file = path.display().to_string();
    cx.print(&json!({ "File": file, "Missing": missing }), |out| writeln!(out, "Saved debug archive: {file}"))?;
    Ok(ExitCode::SUCCESS)
}

const SHORTEST: Duration = Duration::from_secs(1);

async fn get(client: &Http, route: &str) -> anyhow::Result<Bytes> {
    let reply = client.send(Request::new(Method::GET, format!("{route}?pretty"))).await?;
    if reply.status == StatusCode::OK { Ok(reply.body) } else { Err(reply.error(client.address()).into()) }
}

async fn follow(client: &Http, kept: &mut Vec<u8>) -> anyhow::Result<()> {
    let mut log = client.log("debug", false).await?;
    while let Some(lines) = log.next().await?.filter(|_| kept.len() < DEBUG_LOG) {
        kept.extend(lines);
    }
    bail!("its end: the agent has stopped, or has logged too much")
}

fn packed(name: &std::path::Path, files: &[(String, Bytes)], now: u64) -> std::io::Result<Vec<u8>> {
    let mut tar = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (file, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(now);
        tar.append_data(&mut header, PathBuf::from(name.file_name().unwrap_or_default()).join(file), &content[..])?;
    }
    tar.into_inner()?.finish()
}

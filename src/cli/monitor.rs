//! `quorate monitor`: shows the log of a running agent.

use std::process::ExitCode;

use clap::Args;

use super::context::CliContext;
use super::http_flags::HttpFlags;

/// Streams the log of a running agent
///
/// -log-level applies only to this command, not to the agent's own output. If the agent logs faster than this command
/// reads, lines are dropped, and the output says how many.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate monitor\n  \
    quorate monitor -log-level=debug\n  \
    quorate monitor -log-json | jq .\n\n\
    Runs until you interrupt it. Exits with 1 when the agent stops.")]
pub struct MonitorArgs {
    /// The lowest level to show: trace, debug, info, warn or error
    #[arg(long, value_name = "LEVEL", default_value = "info")]
    log_level: String,
    /// Print each line as JSON, as -format=json does
    #[arg(long)]
    log_json: bool,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, monitor: MonitorArgs) -> anyhow::Result<ExitCode> {
    let is_json = monitor.log_json || cx.is_json();
    let mut log = monitor.http.agent_client(cx).await?.log(&monitor.log_level, is_json).await?;
    while let Some(lines) = log.next().await? {
        cx.stream().write_all(&lines)?;
        cx.stream().flush()?;
    }
    writeln!(cx.err, "The agent has ended")?;
    Ok(ExitCode::FAILURE)
}

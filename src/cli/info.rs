//! `quorate info`: an agent's metrics.

use std::process::ExitCode;

use clap::Args;

use super::context::CliContext;
use super::http_flags::HttpFlags;

/// Prints an agent's metrics
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate info\n  \
    quorate info -http-addr=10.0.0.2:8500 | grep -A9 raft")]
pub struct InfoArgs {
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, command: InfoArgs) -> anyhow::Result<ExitCode> {
    let stats = command.http.agent_client(cx).await?.stats().await?;
    cx.print_json(&stats)?;
    for (section, values) in stats {
        writeln!(cx.text_out(), "{section}:")?;
        for (name, value) in values {
            writeln!(cx.text_out(), "\t{name} = {value}")?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

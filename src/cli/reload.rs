//! `quorate reload`: makes an agent read its configuration again.

use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::context::CliContext;
use super::doctor;
use super::http_flags::HttpFlags;
use crate::world::ProblemKind;

/// Reloads an agent's configuration
///
/// Changes to services, checks, watches and the log level take effect immediately. The command names each changed
/// setting that needs a restart.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate reload\n  \
    quorate reload -http-addr=10.0.0.1:8500\n\n\
    Exits with 1 and a message if the configuration is invalid. The agent then keeps its old configuration.")]
pub struct ReloadArgs {
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, reload: ReloadArgs) -> anyhow::Result<ExitCode> {
    let client = reload.http.agent_client(cx).await?;
    client.reload().await?;
    // Consul has no such list, and the reload may have replaced the token.
    let problems = doctor::fetch(&client, true).await.map(|diagnosis| diagnosis.problems).unwrap_or_default();
    let waiting = problems.into_iter().filter(|problem| problem.kind == ProblemKind::RestartNeeded.name());
    let waiting = Vec::from_iter(waiting.map(|problem| problem.subject));
    let mut data = json!({ "Reloaded": true });
    if !waiting.is_empty() {
        writeln!(
            cx.err,
            "These changed settings take effect only after a restart of the agent: {}",
            waiting.join(", ")
        )?;
        data["RestartNeeded"] = json!(waiting);
    }
    cx.print(&data, |out| writeln!(out, "Configuration reload triggered"))?;
    Ok(ExitCode::SUCCESS)
}

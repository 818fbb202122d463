//! `quorate reload`: makes an agent read its configuration again.

use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::context::Context;
use super::http_flags::HttpFlags;

/// Reloads an agent's configuration
///
/// Changes to services, checks, watches and the log level take effect immediately. The agent logs which changed
/// settings need a restart.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate reload\n  \
    quorate reload -http-addr=10.0.0.1:8500\n\n\
    Exits with 1 and a message if the configuration is invalid. The agent then keeps its old configuration.")]
pub struct Reload {
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut Context, reload: Reload) -> anyhow::Result<ExitCode> {
    reload.http.agent_client(cx).await?.reload().await?;
    cx.print(&json!({ "Reloaded": true }), |out| writeln!(out, "Configuration reload triggered"))?;
    Ok(ExitCode::SUCCESS)
}

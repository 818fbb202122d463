//! `quorate event`: a short message to all agents.

use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::context::CliContext;
use super::http_flags::HttpFlags;

/// Broadcasts a short message to all agents or to selected agents
///
/// Programs receive the message with `quorate watch -type=event`. The message and its filters are limited to about 400
/// bytes in total. An agent that is offline can miss the message, so store important data in a key.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate event -name=deploy 1.4.2\n  \
    quorate event -name=restart -service=web -tag=canary\n  \
    quorate watch -type=event -name=deploy ./deploy.sh")]
pub struct EventArgs {
    /// The name of the event
    #[arg(long, required = true)]
    name: String,
    /// Only nodes whose name matches this regular expression
    #[arg(long, default_value = "", hide_default_value = true)]
    node: String,
    /// Only nodes with a service whose name matches this regular expression
    #[arg(long, default_value = "", hide_default_value = true)]
    service: String,
    /// With -service: only if the service has a tag that matches this regular expression
    #[arg(long, default_value = "", hide_default_value = true)]
    tag: String,
    /// The message
    #[arg(default_value = "", hide_default_value = true)]
    payload: String,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, event: EventArgs) -> anyhow::Result<ExitCode> {
    let client = event.http.client(cx).await?;
    let filters = [("node", &*event.node), ("service", &*event.service), ("tag", &*event.tag)];
    let id = client.fire(&event.name, filters, event.payload.into()).await?;
    cx.print(&json!({ "ID": id, "Name": event.name }), |out| writeln!(out, "Event ID: {id}"))?;
    Ok(ExitCode::SUCCESS)
}

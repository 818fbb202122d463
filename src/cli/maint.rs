//! `quorate maint`: starts and ends maintenance.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use serde_json::json;

use super::context::CliContext;
use super::http_flags::HttpFlags;

/// Starts or ends maintenance mode for a node or a service
///
/// DNS and HTTP queries for healthy instances omit a node or service that is in maintenance. Sessions, and so their
/// locks, are not affected. Without flags, the command shows what is in maintenance.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate maint                                        what is in maintenance\n  \
    quorate maint -enable -reason=\"new kernel\"           the agent's whole node\n  \
    quorate maint -enable -service=web-1                 one service, by its id\n  \
    quorate maint -disable -service=web-1")]
pub struct MaintArgs {
    /// Start maintenance
    #[arg(long)]
    enable: bool,
    /// End maintenance
    #[arg(long)]
    disable: bool,
    /// The reason for the maintenance, shown to other operators
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// The id of a service [default: the whole node]
    #[arg(long, value_name = "ID")]
    service: Option<String>,
    #[command(flatten)]
    http: HttpFlags,
    #[arg(hide = true)]
    rest: Vec<String>,
}

pub async fn run(cx: &mut CliContext, maint: MaintArgs) -> anyhow::Result<ExitCode> {
    if maint.enable && maint.disable {
        bail!("give -enable or -disable, not both");
    }
    if maint.reason.is_some() && !maint.enable {
        bail!("-reason goes with -enable");
    }
    if maint.service.is_some() && !maint.enable && !maint.disable {
        bail!("-service goes with -enable or -disable");
    }
    let client = maint.http.agent_client(cx).await?;
    if !maint.enable && !maint.disable {
        let mut all = Vec::new();
        for (service, node, reason) in client.maintained().await? {
            all.push(json!({ "Node": node, "ServiceID": service, "Reason": reason }));
            match service {
                Some(id) => writeln!(cx.text_out(), "Service:\n  ID:     {id}\n  Reason: {reason}\n")?,
                None => writeln!(cx.text_out(), "Node:\n  Name:   {node}\n  Reason: {reason}\n")?,
            }
        }
        cx.print_json(&all)?;
        return Ok(ExitCode::SUCCESS);
    }
    let service = maint.service.as_deref();
    client.maintain(service, maint.enable.then(|| maint.reason.unwrap_or_default()).as_deref()).await?;
    let now = if maint.enable { "enabled" } else { "disabled" };
    match service {
        Some(id) => writeln!(cx.text_out(), "Service maintenance is now {now} for {id:?}")?,
        None => writeln!(cx.text_out(), "Node maintenance is now {now}")?,
    }
    cx.print_json(&json!({ "ServiceID": service, "Enabled": maint.enable }))?;
    Ok(ExitCode::SUCCESS)
}

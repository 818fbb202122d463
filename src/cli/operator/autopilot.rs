//! `quorate operator autopilot`: shows the health of the servers, and changes when they get a vote or are removed.

use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};

use crate::api::autopilot::{Configuration, ServerState, State};
use crate::api::duration::GoDuration;
use crate::cli::argv::go_bool;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;

/// Manages autopilot, which gives healthy servers a Raft vote and removes dead servers
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate operator autopilot state\n  \
    quorate operator autopilot get-config\n  \
    quorate operator autopilot set-config -min-quorum=3 -server-stabilization-time=30s")]
pub enum AutopilotCommand {
    /// Shows the autopilot settings
    GetConfig(AutopilotGetConfigArgs),
    /// Changes settings
    SetConfig(AutopilotSetConfigArgs),
    /// Shows the health of the servers
    State(AutopilotStateArgs),
}

/// Shows the autopilot settings
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate operator autopilot get-config")]
pub struct AutopilotGetConfigArgs {
    #[command(flatten)]
    http: HttpFlags,
}

/// Changes settings. Settings that you omit keep their values
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate operator autopilot set-config -cleanup-dead-servers=false\n  \
    quorate operator autopilot set-config -min-quorum=3 -server-stabilization-time=30s")]
pub struct AutopilotSetConfigArgs {
    /// Remove dead servers automatically
    #[arg(long, value_name = "true|false", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          value_parser = truth)]
    cleanup_dead_servers: Option<bool>,
    /// A server is healthy only if it responds to a heartbeat within this time
    #[arg(long, value_name = "DURATION")]
    last_contact_threshold: Option<GoDuration>,
    /// A server is healthy only if it is at most this many Raft log entries behind
    #[arg(long, value_name = "NUMBER")]
    max_trailing_logs: Option<u64>,
    /// Keep at least this many voters when dead servers are removed
    #[arg(long, value_name = "NUMBER")]
    min_quorum: Option<u64>,
    /// How long a server must be healthy before it gets a vote, or dead before it is removed
    #[arg(long, value_name = "DURATION")]
    server_stabilization_time: Option<GoDuration>,
    #[command(flatten)]
    http: HttpFlags,
}

/// Shows the health of the servers
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate operator autopilot state\n  \
    quorate operator autopilot state -format=json")]
pub struct AutopilotStateArgs {
    #[command(flatten)]
    http: HttpFlags,
}

pub(super) fn truth(text: &str) -> Result<bool, &'static str> {
    go_bool(text).ok_or("use true or false")
}

pub async fn run(cx: &mut CliContext, autopilot: AutopilotCommand) -> anyhow::Result<ExitCode> {
    match autopilot {
        AutopilotCommand::GetConfig(get) => {
            let config = get.http.client(cx).await?.autopilot().await?;
            cx.print(&config, |out| write!(out, "{}", settings(&config)))?;
        }
        AutopilotCommand::SetConfig(set) => {
            let client = set.http.client(cx).await?;
            let wanted = |now: Configuration| Configuration {
                cleanup_dead_servers: set.cleanup_dead_servers.unwrap_or(now.cleanup_dead_servers),
                last_contact_threshold: set.last_contact_threshold.unwrap_or(now.last_contact_threshold),
                max_trailing_logs: set.max_trailing_logs.unwrap_or(now.max_trailing_logs),
                min_quorum: set.min_quorum.unwrap_or(now.min_quorum),
                server_stabilization_time: set.server_stabilization_time.unwrap_or(now.server_stabilization_time),
                ..now
            };
            let attempt = async || client.set_autopilot(&wanted(client.autopilot().await?)).await;
            // The first leader of a cluster stores the settings of its configuration at about this time.
            if !attempt().await? && !attempt().await? {
                bail!(
                    "another client changed the settings at the same time: check them with get-config, and try again"
                );
            }
            writeln!(cx.text_out(), "Configuration updated!")?;
            if cx.is_json() {
                let config = client.autopilot().await.context("the settings are changed, but cannot be read")?;
                cx.print_json(&config)?;
            }
        }
        AutopilotCommand::State(show) => {
            let state = show.http.client(cx).await?.autopilot_state().await?;
            cx.print(&state, |out| write!(out, "{}", pretty(&state)))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn settings(config: &Configuration) -> String {
    let lines = [
        ("CleanupDeadServers", config.cleanup_dead_servers.to_string()),
        ("LastContactThreshold", config.last_contact_threshold.to_string()),
        ("MaxTrailingLogs", config.max_trailing_logs.to_string()),
        ("MinQuorum", config.min_quorum.to_string()),
        ("ServerStabilizationTime", config.server_stabilization_time.to_string()),
        ("RedundancyZoneTag", format!("{:?}", config.redundancy_zone_tag)),
        ("DisableUpgradeMigration", config.disable_upgrade_migration.to_string()),
        ("UpgradeVersionTag", format!("{:?}", config.upgrade_version_tag)),
    ];
    lines.iter().map(|(name, value)| format!("{name} = {value}\n")).collect()
}

fn pretty(state: &State) -> String {
    let mut text = String::new();
    let summary = [
        ("Healthy:", state.healthy.to_string()),
        ("Failure Tolerance:", state.failure_tolerance.to_string()),
        ("Optimistic Failure Tolerance:", state.optimistic_failure_tolerance.to_string()),
        ("Leader:", state.leader.to_string()),
    ];
    text.extend(summary.map(|(name, value)| format!("{name:<30}{value}\n")));
    for (name, ids) in [("Voters", &state.voters), ("Read Replicas", &state.read_replicas)] {
        if !ids.is_empty() {
            text += &format!("{name}:\n");
            text.extend(ids.iter().map(|id| format!("   {id}\n")));
        }
    }
    text += "Servers:\n";
    text.extend(state.servers.values().map(server));
    text
}

fn server(server: &ServerState) -> String {
    let lines = [
        ("Name:", server.name.clone()),
        ("Address:", server.address.clone()),
        ("Version:", server.version.clone()),
        ("Status:", server.status.clone()),
        ("Node Type:", server.node_type.clone()),
        ("Node Status:", server.node_status.clone()),
        ("Healthy:", server.healthy.to_string()),
        ("Last Contact:", server.last_contact.to_string()),
        ("Last Term:", server.last_term.to_string()),
        ("Last Index:", server.last_index.to_string()),
    ];
    let mut text = format!("   {}\n", server.id);
    text.extend(lines.map(|(name, value)| format!("      {name:<18}{value}\n")));
    text += "      Meta\n";
    text.extend(server.meta.iter().map(|(key, value)| format!("         {key:?}: {value:?}\n")));
    text
}

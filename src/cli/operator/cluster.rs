//! `quorate operator cluster`: the cluster version, and the settings of the cluster as a whole.

use std::process::ExitCode;

use clap::{Args, Subcommand};

use super::autopilot::truth;
use crate::api::cluster::{ClusterUpdate, WithAgreement};
use crate::api::duration::GoDuration;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::table::columns;

/// Shows the cluster version (the feature level in use), and changes cluster-wide settings
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate operator cluster status\n  \
    quorate operator cluster set -enforce-agent-tokens=true")]
pub enum ClusterSubcommand {
    /// Shows the cluster version and the settings
    Status(ClusterStatusArgs),
    /// Changes settings
    Set(ClusterSetArgs),
}

/// Shows the cluster version (the feature level in use), the versions that the servers support, and the settings
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate operator cluster status")]
pub struct ClusterStatusArgs {
    #[command(flatten)]
    http: HttpFlags,
}

/// Changes settings. Settings that you omit keep their values
#[derive(Args)]
#[group(id = "settings", required = true, args = ["enforce_agent_tokens", "lock_delay", "quota_bytes", "acl", "await_restore"])]
#[command(after_help = "Examples:\n  \
    quorate operator cluster set -enforce-agent-tokens=true    after all agents have tokens\n  \
    quorate operator cluster set -quota-bytes=4000000000       if the servers have the memory for it\n  \
    quorate operator cluster set -lock-delay=0s                after a recovery or a rebuild, if no old holder runs\n  \
    quorate operator cluster set -await-restore=false          to begin empty, without a backup\n  \
    quorate operator cluster set -acl=off                      after removing acl.enabled on all servers")]
pub struct ClusterSetArgs {
    /// Require ACL tokens from agents that register their node, services and checks
    #[arg(long, value_name = "true|false", num_args = 0..=1, require_equals = true, default_missing_value = "true",
          value_parser = truth)]
    enforce_agent_tokens: Option<bool>,
    /// Grant no locks for this long, starting now. Overrides the delay of a recovery or a restore, also of the restore
    /// that a new cluster still waits for
    #[arg(long, value_name = "DURATION")]
    lock_delay: Option<GoDuration>,
    /// Refuse writes that add data once this many bytes are stored; 0 for no quota
    #[arg(long, value_name = "BYTES")]
    quota_bytes: Option<u64>,
    /// Relax access control to this mode, which the configuration files of all servers must already specify
    #[arg(long, value_name = "off|allow", conflicts_with_all = ["enforce_agent_tokens", "lock_delay", "quota_bytes"])]
    acl: Option<String>,
    /// Set to false to let a new cluster that waits for a backup start empty instead. It delays locks as a restore does
    #[arg(long, value_name = "false", require_equals = true, value_parser = truth)]
    await_restore: Option<bool>,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, cluster: ClusterSubcommand) -> anyhow::Result<ExitCode> {
    match cluster {
        ClusterSubcommand::Status(ClusterStatusArgs { http }) => {
            let agreement = http.client(cx).await?.cluster_agreement(http.stale).await?;
            cx.print_json(&agreement)?;
            let WithAgreement { base: status, acl, setting_conflicts, await_restore, .. } = agreement;
            let out = cx.text_out();
            writeln!(out, "Version = {}", status.version)?;
            if await_restore {
                writeln!(out, "AwaitRestore = true")?;
            }
            acl.iter().try_for_each(|acl| writeln!(out, "ACL = {acl}"))?;
            writeln!(out, "EnforceAgentTokens = {}", status.enforce_agent_tokens)?;
            writeln!(out, "LockDelay = {}", status.lock_delay)?;
            writeln!(out, "StoredBytes = {}\nQuotaBytes = {}\n", status.stored_bytes, status.quota_bytes)?;
            let mut rows = vec![["Server", "ID", "Supports"].map(String::from).to_vec()];
            rows.extend(status.servers.into_iter().map(|server| {
                let version = server.supported_version.map_or("no answer".into(), |version| version.to_string());
                vec![server.node, server.id.to_string(), version]
            }));
            write!(out, "{}", columns(&rows))?;
            for conflict in setting_conflicts {
                writeln!(out, "\nThe servers differ in {conflict}")?;
            }
        }
        ClusterSubcommand::Set(ClusterSetArgs {
            enforce_agent_tokens,
            lock_delay,
            quota_bytes,
            acl,
            await_restore,
            http,
        }) => {
            let mut update = ClusterUpdate::default();
            (update.enforce_agent_tokens, update.lock_delay) = (enforce_agent_tokens, lock_delay);
            (update.quota_bytes, update.acl) = (quota_bytes, acl);
            update.await_restore = await_restore;
            let client = http.client(cx).await?;
            client.update_cluster(&update).await?;
            cx.print(&update, |out| writeln!(out, "Settings updated"))?;
            if await_restore.is_some()
                && let Ok(status) = client.cluster_agreement(false).await
                && status.base.lock_delay.0 > 0
            {
                writeln!(
                    cx.text_out(),
                    "No lock is granted for {}. If no client of a former cluster runs, end that with: quorate operator \
                     cluster set -lock-delay=0s",
                    status.base.lock_delay
                )?;
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

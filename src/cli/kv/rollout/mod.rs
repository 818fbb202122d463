//! Which hosts have applied a revision: `quorate kv status`, and `-wait` of the commands that publish.
//!
//! The server decides the state of each host. `wait.rs` follows that record, and `undo.rs` reverts a failed change.

mod undo;
mod wait;

use std::collections::BTreeSet;
use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use serde_json::json;

pub use wait::{RolloutFlags, RolloutTarget, RolloutWaitResult};

use super::{folder, printable};
use crate::api::folder::Push;
use crate::api::rollout::{HostState, OPT_IN_FILTER, Rollout, RolloutHost};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::table;
use crate::client::http::Http;
use crate::client::kv::{Answer, ReadOptions};

/// Hosts or files that one line of a command's output names.
const ROLLOUT_NAMES: usize = 5;

/// Shows which hosts have applied which revision of a folder
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv status app/\n  \
    quorate kv status -wait app/            until all hosts have the newest revision\n  \
    quorate kv status -revision=812 app/    an earlier rollout\n  \
    quorate kv status -draft=pool app/      the canaries of a draft\n  \
    quorate kv status -forget=web-3 app/    for a host that is gone\n\n\
    Exits with 2 if a host has failed, or has stopped reporting before it applied the revision.")]
pub struct KvStatusArgs {
    /// First remove this host from all rollouts of the folder
    #[arg(long, value_name = "HOST")]
    forget: Option<String>,
    /// Show the rollout of this revision [default: the latest revision]
    #[arg(long, conflicts_with = "draft")]
    revision: Option<u64>,
    /// Show the rollout of this draft to its canary hosts
    #[arg(long, value_name = "NAME", default_value = "", hide_default_value = true)]
    draft: String,
    #[command(flatten)]
    watch: wait::RolloutWaitFlags,
    /// The folder: a key prefix, such as app/
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

const FAILED: u8 = 2;

pub async fn status(cx: &mut CliContext, status: KvStatusArgs) -> anyhow::Result<ExitCode> {
    let client = status.http.client(cx).await?;
    let options = status.http.read_options();
    let prefix = folder(&status.prefix);
    let rollout = || read(&client, &prefix, status.revision, &status.draft, &options);
    if let Some(name) = &status.forget {
        client.folder_forget(&prefix, name).await?;
        for host in rollout().await?.data.hosts.iter().filter(|host| host.host == *name) {
            client.folder_retire_host(&host.prefix, name).await?;
        }
    }
    let rollout = rollout().await?.data;
    let data = json!(rollout);
    let Rollout { revision, hosts, .. } = rollout;
    let mut target = RolloutTarget::published(revision);
    target.change.draft = status.draft.clone();
    if status.watch.wait {
        let waited = status.watch.run(cx, &client, &prefix, &target).await?;
        return waited.finish(cx, data);
    }
    if hosts.is_empty() {
        if status.draft.is_empty() && client.kv_keys(&prefix, "/", &options).await?.data.is_empty() {
            bail!("there is no key under {prefix:?}, and no host reports on it: check the name");
        }
        cx.print(&data, |out| {
            writeln!(out, "No host reports on {prefix}, which has revision {revision}. Hosts run kv sync.")
        })?;
        return Ok(ExitCode::SUCCESS);
    }
    cx.print_json(&data)?;
    writeln!(cx.text_out(), "{}\n", summary(&hosts, &target, 0))?;
    let mut rows = vec![["Host", "Revision", "Draft", "State", "Reported", "Folder"].map(String::from).to_vec()];
    for host in &hosts {
        let state = if host.error.is_empty() || host.state == HostState::Lost { host.state } else { HostState::Failed };
        let draft = if host.draft.is_empty() { "-" } else { &host.draft };
        let cells: [&str; 6] = [&host.host, &host.revision.to_string(), draft, state.name(), &host.time, &host.prefix];
        rows.push(cells.map(printable).to_vec());
    }
    write!(cx.text_out(), "{}", table::columns(&rows))?;
    for host in hosts.iter().filter(|host| !host.error.is_empty() && host.state != HostState::Failed) {
        writeln!(cx.text_out(), "{}", failure(host))?;
    }
    let shared = BTreeSet::from_iter(hosts.iter().filter_map(|host| shared_name(&host.host)));
    if !shared.is_empty() {
        let names = some(shared.into_iter().map(String::from), ", ");
        writeln!(cx.err, "Warning: several hosts have the same name ({names}): give each its own with -host")?;
    }
    let has_failed = hosts.iter().any(|host| !host.error.is_empty() || host.state == HostState::Lost);
    Ok(if has_failed { FAILED.into() } else { ExitCode::SUCCESS })
}

/// Limits the canaries of a draft to the hosts that have opted in, if the token may not choose any others.
pub async fn limit_canaries(cx: &mut CliContext, http: &Http, prefix: &str, change: &mut Push) -> std::io::Result<()> {
    // A dry run tells whether the token may use a filter.
    let is_denied = |canary: String| {
        let trial = Push { canary, dry_run: true, ..change.clone() };
        async move { http.folder_push(prefix, &trial).await.is_err_and(|error| error.is_permission_denied()) }
    };
    let limited = format!("{OPT_IN_FILTER}({})", change.canary);
    if !change.canary.is_empty() && is_denied(change.canary.clone()).await && !is_denied(limited.clone()).await {
        writeln!(cx.err, "The folder needs a review, so only hosts with kv sync -canary get the draft.")?;
        change.canary = limited;
    }
    Ok(())
}

/// The rollout of a draft, or if its name is empty, of a revision.
async fn read(
    http: &Http,
    prefix: &str,
    revision: Option<u64>,
    draft: &str,
    options: &ReadOptions,
) -> crate::error::Result<Answer<Rollout>> {
    match draft {
        "" => http.folder_rollout(prefix, revision, options).await,
        draft => http.folder_draft_rollout(prefix, draft, options).await,
    }
}

fn with_state(hosts: &[RolloutHost], state: HostState) -> impl Iterator<Item = &RolloutHost> {
    hosts.iter().filter(move |host| host.state == state)
}

/// The servers list a host as `NAME#INSTANCE` if another one has its name.
fn shared_name(host: &str) -> Option<&str> {
    host.rsplit_once('#').filter(|(_, instance)| instance.parse::<u64>().is_ok()).map(|(name, _)| name)
}

fn failure(host: &RolloutHost) -> String {
    printable(&format!("{} failed: {}", host.host, host.error))
}

/// Such as `12 of 14 hosts have 812; web-3 failed: …; web-4 has dropped out`.
fn summary(hosts: &[RolloutHost], target: &RolloutTarget, min: usize) -> String {
    let applied = with_state(hosts, HostState::Applied).count();
    let all = hosts.len().max(min);
    let count = match &*target.change.draft {
        "" => format!("{applied} of {all} hosts have {}", target.revision),
        draft => format!("{applied} of {all} canaries have the draft {draft:?}"),
    };
    let failed = with_state(hosts, HostState::Failed).map(failure);
    let lost = with_state(hosts, HostState::Lost).map(|host| format!("{} has dropped out", host.host));
    let canaries =
        with_state(hosts, HostState::Canary).map(|host| format!("{} runs the draft {:?}", host.host, host.draft));
    match &*some(failed.chain(lost).chain(canaries), "; ") {
        "" => count,
        details => format!("{count}; {details}"),
    }
}

/// Joins the first items, and counts the others.
pub fn some(mut items: impl Iterator<Item = String>, separator: &str) -> String {
    let mut named = Vec::from_iter(items.by_ref().take(ROLLOUT_NAMES));
    named.extend(Some(items.count()).filter(|more| *more > 0).map(|more| format!("and {more} more")));
    printable(&named.join(separator))
}

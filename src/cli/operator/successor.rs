//! `quorate operator declare-successor` and `unfollow`: an administrator decides which cluster hosts and datacenters follow.

use std::path::PathBuf;

use clap::Args;
use http::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_api::api::successor::{NO_ORIGINAL, SuccessorStatus};
use quorate_node::fork::former;
use serde::de::DeserializeOwned;
use serde_json::json;
use uuid::Uuid;

use super::recover::require_owner;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::status::text::{clean, counted};
use crate::client::http::Request;

const PATH: &str = "/v1/operator/successor";

/// Makes hosts and datacenters use this cluster, after it was recovered, rebuilt or rolled back
///
/// A cluster that has started from a recovery, from a copy or with -init-from is a drill until you run this command. With
/// join tokens, no host follows a drill. The command refuses while the original serves, and nobody follows a
/// successor while a server of the original still answers.
///
/// In a cluster that withholds its locks because it has met its successor or its original, the command ends that.
///
/// After a rollback of all servers, client agents refuse the cluster until you run this command. It then ends all
/// sessions, blocks all locks for at least a minute, and makes fencing tokens jump ahead.
///
/// Every write that this cluster lacks is lost.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate operator declare-successor -dry-run\n  \
    quorate operator declare-successor")]
pub struct DeclareSuccessorArgs {
    /// Change nothing: show who would follow, and what would be lost
    #[arg(long)]
    dry_run: bool,
    /// The servers were rolled back, although no client agent has noticed it
    #[arg(long)]
    rolled_back: bool,
    #[command(flatten)]
    http: HttpFlags,
}

/// Takes a client agent or a datacenter back to the cluster that it has left for a fork
///
/// Stop the fork first. The former cluster's servers are trusted again, so do not go back to servers that were stolen.
/// When a client agent returns, the fencing tokens of its cluster jump above those that it has seen.
#[derive(Args)]
#[group(id = "follower", required = true, multiple = false, args = ["name", "data_dir"])]
#[command(after_help = "Examples:\n  \
    quorate operator unfollow dc1                           in dc2, which has followed a drill of dc1\n  \
    quorate operator unfollow -data-dir=/var/lib/quorate    on a client agent, while it is stopped")]
pub struct UnfollowArgs {
    /// The other datacenter, whose fork this one has followed
    #[arg(value_name = "DATACENTER")]
    name: Option<String>,
    /// The data directory of the stopped client agent
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The agent has used a clone of a server, and now refuses the real one
    #[arg(long, requires = "data_dir")]
    from_clone: bool,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn declare(cx: &mut CliContext, command: DeclareSuccessorArgs) -> anyhow::Result<()> {
    let DeclareSuccessorArgs { dry_run, rolled_back, http } = command;
    let (method, path) = match (dry_run, rolled_back) {
        (true, _) => (Method::GET, PATH.into()),
        (false, true) => (Method::PUT, format!("{PATH}?rolled-back")),
        (false, false) => (Method::PUT, PATH.into()),
    };
    let status: SuccessorStatus = send(cx, &http, method, path).await?;
    let is_rolled_back = rolled_back || !status.dissenters.is_empty();
    anyhow::ensure!(status.fork || is_rolled_back || status.yields_to.is_some(), NO_ORIGINAL);
    if let Some(reason) = status.objection() {
        anyhow::bail!(reason);
    }
    let parts = [
        status.fork.then(|| of_fork(&status, dry_run)),
        is_rolled_back.then(|| of_rollback(&status, dry_run)),
        status.yields_to.map(|rival| of_yield(rival, dry_run)),
    ];
    cx.print(&status, |out| parts.iter().flatten().try_for_each(|text| writeln!(out, "{text}")))
}

fn of_fork(status: &SuccessorStatus, dry_run: bool) -> String {
    let first = if dry_run {
        "This is a dry run. As the successor, this cluster would call"
    } else {
        "This cluster is now the successor of its original. It calls"
    };
    let mut text = format!("{first} {}", counted(status.missing_hosts, "missing host"));
    if !status.datacenters.is_empty() {
        text += &format!(", and these datacenters: {}", status.datacenters.join(", "));
    }
    text + ".
They follow as soon as no server of the original answers. They then lose every write that the original has \
            accepted
since this cluster's data was saved, also new tokens, revocations and replicated keys. Their sessions \
            and locks end.\nWith join tokens, the declaration revokes the servers of the original."
}

fn of_rollback(status: &SuccessorStatus, dry_run: bool) -> String {
    let first = if dry_run {
        "This is a dry run. The declaration would end all sessions, and block all locks"
    } else {
        "All hosts now use this history. All sessions have ended, and all locks are blocked"
    };
    let hosts = match &status.dissenters[..] {
        [] => "none".into(),
        hosts => clean(&hosts.join(", ")),
    };
    format!(
        "{first} for at least a minute.
Every write that the rollback has undone is lost, also new tokens, revocations and rotations.
\
         Hosts that have seen such writes: {hosts}"
    )
}

fn of_yield(rival: Uuid, dry_run: bool) -> String {
    let first = if dry_run { "This is a dry run. This cluster would take" } else { "This cluster takes" };
    format!(
        "{first} the place of the cluster {rival}, whose writes are lost.
Stop that cluster, and take its hosts back with quorate operator unfollow.
Locks stay blocked for at least a minute. If a session of that cluster had a longer TTL, extend the block to twice
that TTL with quorate operator cluster set -lock-delay."
    )
}

pub async fn unfollow(
    cx: &mut CliContext,
    UnfollowArgs { name, data_dir, from_clone, http }: UnfollowArgs,
) -> anyhow::Result<()> {
    if let Some(dir) = data_dir {
        require_owner(&dir, &dir.join("node-id"))?;
        let cluster = if from_clone {
            former::forget_clone(&cx.world, &dir).await?
        } else {
            former::unfollow(&cx.world, &dir).await?
        };
        return cx.print(&json!({ "Cluster": cluster }), |out| {
            writeln!(out, "Start the agent. It returns to the cluster {cluster}.")
        });
    }
    let name = name.unwrap_or_default();
    send::<bool>(cx, &http, Method::DELETE, format!("{PATH}/{}", utf8_percent_encode(&name, NON_ALPHANUMERIC))).await?;
    cx.print(&json!({ "Datacenter": name }), |out| {
        writeln!(out, "This datacenter follows the former cluster of {name} again.")
    })
}

async fn send<T: DeserializeOwned>(
    cx: &CliContext,
    flags: &HttpFlags,
    method: Method,
    path: String,
) -> anyhow::Result<T> {
    let client = flags.client(cx).await?;
    let reply = client.send(Request::new(method, path)).await?;
    if !reply.status.is_success() {
        return Err(reply.error(client.address()).into());
    }
    Ok(serde_json::from_slice(&reply.body)?)
}

//! `quorate operator declare-successor` and `unfollow`: an administrator decides which cluster hosts and datacenters follow.

use std::path::PathBuf;

use clap::Args;
use http::Method;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_api::api::successor::SuccessorStatus;
use serde::de::DeserializeOwned;
use serde_json::json;

use super::recover::require_owner;
use crate::cli::context::Context;
use crate::cli::http_flags::HttpFlags;
use crate::cli::status::text::counted;
use crate::client::http::Request;

const PATH: &str = "/v1/operator/successor";

/// Makes the hosts and datacenters of a lost cluster follow this recovered or rebuilt one
///
/// A cluster that has started from a recovery, from a copy or with -init-from is a fork. It calls nobody by itself, so a
/// drill is safe. Hosts follow it only if it has the address of an old server. After this command, it also calls them from
/// new addresses.
///
/// Everything that the original has accepted since the fork's data was saved is lost for those who follow. Nobody follows
/// while a server of the original still answers.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate operator declare-successor -dry-run\n  \
    quorate operator declare-successor")]
pub struct DeclareSuccessor {
    /// Change nothing: show who would follow, and what would be lost
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    http: HttpFlags,
}

/// Takes a client agent or a datacenter back to the cluster that it has left for a fork
///
/// Stop the fork first. The former cluster's servers are trusted again, so do not go back to servers that were stolen.
#[derive(Args)]
#[group(id = "follower", required = true, multiple = false, args = ["name", "data_dir"])]
#[command(after_help = "Examples:\n  \
    quorate operator unfollow dc1                           in dc2, which has followed a drill of dc1\n  \
    quorate operator unfollow -data-dir=/var/lib/quorate    on a client agent, while it is stopped")]
pub struct Unfollow {
    /// The other datacenter, whose fork this one has followed
    #[arg(value_name = "DATACENTER")]
    name: Option<String>,
    /// The data directory of the stopped client agent
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn declare(cx: &mut Context, DeclareSuccessor { dry_run, http }: DeclareSuccessor) -> anyhow::Result<()> {
    let status: SuccessorStatus = send(cx, &http, if dry_run { Method::GET } else { Method::PUT }, PATH.into()).await?;
    anyhow::ensure!(
        status.fork,
        "this cluster has not started from a recovery, a copy or -init-from, so it has no original"
    );
    let first = if dry_run {
        "This is a dry run. As the successor, this cluster would call"
    } else {
        "This cluster is now the successor of its original. It calls"
    };
    let mut text = format!("{first} {}", counted(status.missing_hosts, "missing host"));
    if !status.datacenters.is_empty() {
        text += &format!(", and these datacenters: {}", status.datacenters.join(", "));
    }
    text += ".\nThey follow as soon as no server of the original answers. They then lose every write that the original has \
             accepted\nsince this cluster's data was saved, also new tokens, revocations and replicated keys. Their sessions \
             and locks end.";
    cx.print(&status, |out| writeln!(out, "{text}"))
}

pub async fn unfollow(cx: &mut Context, Unfollow { name, data_dir, http }: Unfollow) -> anyhow::Result<()> {
    if let Some(dir) = data_dir {
        require_owner(&dir, &dir.join("node-id"))?;
        let cluster = quorate_node::fork::former::unfollow(&cx.world, &dir).await?;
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

async fn send<T: DeserializeOwned>(cx: &Context, flags: &HttpFlags, method: Method, path: String) -> anyhow::Result<T> {
    let client = flags.client(cx).await?;
    let reply = client.send(Request::new(method, path)).await?;
    if !reply.status.is_success() {
        return Err(reply.error(client.address()).into());
    }
    Ok(serde_json::from_slice(&reply.body)?)
}

//! `quorate join`, `leave` and `force-leave`.

use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::context::CliContext;
use super::http_flags::HttpFlags;

/// Makes an agent join a cluster
///
/// The address of one member is enough: the joining agent learns of all other members from that member.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate join 10.0.0.1\n  \
    quorate join 10.0.0.1 10.0.0.2:8301\n  \
    quorate join -wan 198.51.100.7       a server of another datacenter\n\n\
    An agent with retry_join (-retry-join) in its configuration joins automatically, even after a restart.")]
pub struct JoinArgs {
    /// The gossip address of another agent, HOST[:PORT]
    #[arg(required = true, value_name = "ADDRESS")]
    addresses: Vec<String>,
    /// Join the servers of another datacenter
    #[arg(long)]
    wan: bool,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn join(cx: &mut CliContext, join: JoinArgs) -> anyhow::Result<ExitCode> {
    let client = join.http.agent_client(cx).await?;
    let mut joined = Vec::new();
    for address in &join.addresses {
        match client.join(address, join.wan).await {
            Ok(()) => joined.push(address),
            Err(error) => writeln!(cx.err, "Error! cannot join {address}: {error}")?,
        }
    }
    if !joined.is_empty() {
        writeln!(cx.text_out(), "Successfully joined cluster by contacting {} nodes.", joined.len())?;
    }
    cx.print_json(&json!({ "Joined": joined }))?;
    Ok(if joined.len() == join.addresses.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Makes an agent leave the datacenter and stop
///
/// The agent's services are removed from the catalog (the service registry), and a server stops being a Raft voter. An
/// agent that is merely stopped keeps its services and its vote.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate leave\n  \
    quorate leave -http-addr=10.0.0.2:8500")]
pub struct LeaveArgs {
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn leave(cx: &mut CliContext, leave: LeaveArgs) -> anyhow::Result<ExitCode> {
    leave.http.agent_client(cx).await?.leave().await?;
    cx.print(&json!({ "Left": true }), |out| writeln!(out, "Graceful leave complete"))?;
    Ok(ExitCode::SUCCESS)
}

/// Marks a failed node as having left the cluster
///
/// The node's services are removed from the catalog (the service registry). A node that is still alive rejoins
/// immediately.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate force-leave web7\n  \
    quorate force-leave -prune web7      also removes web7 from the member list")]
pub struct ForceLeaveArgs {
    /// The name of the node
    node: String,
    /// Also remove the node from the member list
    #[arg(long)]
    prune: bool,
    /// Act on the member list that spans datacenters; name the server as NODE.DATACENTER
    #[arg(long)]
    wan: bool,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn force_leave(cx: &mut CliContext, command: ForceLeaveArgs) -> anyhow::Result<ExitCode> {
    let client = command.http.agent_client(cx).await?;
    match command.wan {
        true => client.force_leave_wan(&command.node, command.prune).await?,
        false => client.force_leave(&command.node, command.prune).await?,
    }
    cx.print_json(&json!({ "Node": command.node, "Prune": command.prune }))?;
    Ok(ExitCode::SUCCESS)
}

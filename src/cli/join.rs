//! `quorate join`, `leave` and `force-leave`.

use std::process::ExitCode;

use clap::Args;

use super::context::Context;
use super::http_flags::HttpFlags;

/// Makes an agent join others
///
/// One address is enough, because each agent knows all others.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate join 10.0.0.1\n  \
    quorate join 10.0.0.1 10.0.0.2:8301\n  \
    quorate join -wan 198.51.100.7       a server of another datacenter\n\n\
    An agent with retry_join (-retry-join) in its configuration joins by itself, also after a restart.")]
pub struct Join {
    /// The gossip address of another agent, HOST[:PORT]
    #[arg(required = true, value_name = "ADDRESS")]
    addresses: Vec<String>,
    /// Join the servers of another datacenter
    #[arg(long)]
    wan: bool,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn join(cx: &mut Context, join: Join) -> anyhow::Result<ExitCode> {
    let client = join.http.agent_client(cx).await?;
    let mut joined = 0;
    for address in &join.addresses {
        match client.join(address, join.wan).await {
            Ok(()) => joined += 1,
            Err(error) => writeln!(cx.err, "Error! cannot join {address}: {error}")?,
        }
    }
    if joined > 0 {
        writeln!(cx.out, "Successfully joined cluster by contacting {joined} nodes.")?;
    }
    Ok(if joined == join.addresses.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// Makes an agent leave the datacenter and stop
///
/// Its services are removed from the catalog, and a server gives up its vote. An agent that is only stopped keeps both.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate leave\n  \
    quorate leave -http-addr=10.0.0.2:8500")]
pub struct Leave {
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn leave(cx: &mut Context, leave: Leave) -> anyhow::Result<ExitCode> {
    leave.http.agent_client(cx).await?.leave().await?;
    writeln!(cx.out, "Graceful leave complete")?;
    Ok(ExitCode::SUCCESS)
}

/// Marks a failed node as left
///
/// Its services are removed from the catalog. If the node is alive, it comes back at once.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate force-leave web7\n  \
    quorate force-leave -prune web7      it is no longer listed by quorate members either")]
pub struct ForceLeave {
    /// The name of the node
    node: String,
    /// Also remove it from the list of members
    #[arg(long)]
    prune: bool,
    /// A server of the WAN pool, named as NODE.DATACENTER
    #[arg(long)]
    wan: bool,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn force_leave(cx: &mut Context, command: ForceLeave) -> anyhow::Result<ExitCode> {
    let client = command.http.agent_client(cx).await?;
    match command.wan {
        true => client.force_leave_wan(&command.node, command.prune).await?,
        false => client.force_leave(&command.node, command.prune).await?,
    }
    Ok(ExitCode::SUCCESS)
}

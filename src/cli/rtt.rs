//! `quorate rtt`: estimates the round-trip time between two nodes.

use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::Args;
use quorate_base::coordinate::Coordinate;
use serde_json::json;

use super::context::CliContext;
use super::http_flags::HttpFlags;
use crate::api::coordinate::{Datacenter, Place};
use crate::client::path::Path;

/// Estimates the round-trip time between two nodes
///
/// The estimate is computed from network coordinates, which the agents derive from the latency of their regular probes.
/// This command sends no probe of its own.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate rtt web-1 db-1\n  \
    quorate rtt db-1                        from the node of the agent\n  \
    quorate rtt -wan s1.dc1 s1.dc2          between servers of datacenters")]
pub struct RttArgs {
    /// Estimate between servers of different datacenters, each named as NODE.DATACENTER
    #[arg(long)]
    wan: bool,
    /// One or two node names; the second defaults to the agent's node
    #[arg(value_name = "NODE")]
    nodes: Vec<String>,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, rtt: RttArgs) -> anyhow::Result<ExitCode> {
    let http = rtt.http.client(cx).await?;
    let (one, other) = match &rtt.nodes[..] {
        [one] => {
            // The other end is the agent's node, which has no LAN coordinate in another datacenter.
            if !rtt.wan {
                rtt.http.agent_client(cx).await?;
            }
            let local = http.facts().await?;
            (one.clone(), if rtt.wan { format!("{}.{}", local.node, local.datacenter) } else { local.node })
        }
        [one, other] => (one.clone(), other.clone()),
        _ => bail!("name one node or two"),
    };
    if rtt.wan && !(one.contains('.') && other.contains('.')) {
        bail!("with -wan a node is named as NODE.DATACENTER");
    }
    let options = rtt.http.read_options();
    let nodes: Vec<Place> = if rtt.wan {
        let path = Path::new("/v1/coordinate/datacenters".into());
        let all: Vec<Datacenter> = http.read(path, &options).await?.data;
        let of = |Datacenter { datacenter, coordinates, .. }: Datacenter| {
            let named =
                move |coordinate: Place| Place { node: format!("{}.{datacenter}", coordinate.node), ..coordinate };
            coordinates.into_iter().map(named)
        };
        all.into_iter().flat_map(of).collect()
    } else {
        http.read(Path::new("/v1/coordinate/nodes".into()), &options).await?.data
    };
    let coordinate = |node: &str| -> anyhow::Result<Coordinate> {
        let coordinate = nodes.iter().find(|coordinate| coordinate.node.eq_ignore_ascii_case(node));
        let coordinate = coordinate.with_context(|| {
            format!("{node} has no coordinate. An agent publishes it about 20 seconds after it has joined other agents: see quorate members")
        })?;
        Coordinate::try_from(coordinate.coord.clone()).map_err(|reason| anyhow::anyhow!("{node}: {reason}"))
    };
    let took = coordinate(&one)?.round_trip(&coordinate(&other)?) * 1000.0;
    let network = if rtt.wan { "WAN" } else { "LAN" };
    let estimate = json!({ "Nodes": [one, other], "Milliseconds": took, "WAN": rtt.wan });
    cx.print(&estimate, |out| {
        writeln!(out, "Estimated {one} <-> {other} rtt: {took:.3} ms (using {network} coordinates)")
    })?;
    Ok(ExitCode::SUCCESS)
}

//! `quorate operator …`: the servers of the cluster, and the number of services, with Consul's output and exit codes.

mod autopilot;
mod cluster;
mod recover;
mod successor;
mod usage;

use std::process::ExitCode;

use clap::{Args, Subcommand};
use serde_json::json;

use crate::api::operator::{RaftConfiguration, RaftServer};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::table::columns;
use crate::client::operator::Peer;

/// Manages the servers of the cluster
#[derive(Subcommand)]
pub enum OperatorCommand {
    /// Lists and changes the servers that take part in Raft consensus
    #[command(subcommand)]
    Raft(RaftSubcommand),
    /// Manages autopilot, which gives healthy servers a Raft vote and removes dead servers
    #[command(subcommand)]
    Autopilot(autopilot::AutopilotCommand),
    /// Shows the cluster version (the feature level in use), and changes cluster-wide settings
    #[command(subcommand)]
    Cluster(cluster::ClusterSubcommand),
    DeclareSuccessor(successor::DeclareSuccessorArgs),
    Unfollow(successor::UnfollowArgs),
    /// Counts services and nodes
    #[command(subcommand)]
    Usage(usage::UsageCommand),
}

/// Lists and changes the servers that take part in Raft consensus
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate operator raft list-peers\n  \
    quorate operator raft remove-peer -id=9d1b2f0c-...    removes a server that is gone for good\n  \
    quorate operator raft transfer-leader                 before you stop the leader's machine")]
pub enum RaftSubcommand {
    /// Lists the servers
    ListPeers(ListPeersArgs),
    /// Removes a server
    RemovePeer(RemovePeerArgs),
    /// Makes another server the leader
    TransferLeader(TransferLeaderArgs),
    /// Recovers a cluster that has permanently lost its quorum (a majority of the servers)
    Recover(recover::RaftRecoverArgs),
}

/// Lists the servers
#[derive(Args)]
pub struct ListPeersArgs {
    #[command(flatten)]
    http: HttpFlags,
}

/// Removes a server
#[derive(Args)]
#[group(id = "peer", required = true, multiple = false, args = ["id", "address"])]
pub struct RemovePeerArgs {
    /// The id of the server
    #[arg(long)]
    id: Option<String>,
    /// The address of the server, IP:PORT
    #[arg(long)]
    address: Option<String>,
    #[command(flatten)]
    http: HttpFlags,
}

/// Makes another server the leader
#[derive(Args)]
pub struct TransferLeaderArgs {
    /// The id of the new leader [default: the server with the most complete log]
    #[arg(long)]
    id: Option<String>,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, operator: OperatorCommand) -> anyhow::Result<ExitCode> {
    let raft = match operator {
        OperatorCommand::Raft(raft) => raft,
        OperatorCommand::Autopilot(autopilot) => return autopilot::run(cx, autopilot).await,
        OperatorCommand::Cluster(cluster) => return cluster::run(cx, cluster).await,
        OperatorCommand::DeclareSuccessor(declare) => {
            return successor::declare(cx, declare).await.map(|()| ExitCode::SUCCESS);
        }
        OperatorCommand::Unfollow(unfollow) => {
            return successor::unfollow(cx, unfollow).await.map(|()| ExitCode::SUCCESS);
        }
        OperatorCommand::Usage(usage) => return usage::run(cx, usage).await,
    };
    match raft {
        RaftSubcommand::ListPeers(list) => {
            let client = list.http.client(cx).await?;
            let configuration = client.raft_configuration(list.http.stale).await?;
            cx.print(&configuration, |out| write!(out, "{}", table(&configuration)))?;
        }
        RaftSubcommand::RemovePeer(remove) => {
            let client = remove.http.client(cx).await?;
            let (peer, data, said) = match (remove.id, remove.address) {
                (Some(id), _) => (Peer::Id(id.clone()), json!({ "ID": id }), format!("id {id:?}")),
                (None, address) => {
                    let address = address.unwrap_or_default();
                    (Peer::Address(address.clone()), json!({ "Address": address }), format!("address {address:?}"))
                }
            };
            client.raft_remove_peer(&peer).await?;
            cx.print(&data, |out| writeln!(out, "Removed peer with {said}"))?;
        }
        RaftSubcommand::Recover(recover) => recover::run(cx, recover).await?,
        RaftSubcommand::TransferLeader(transfer) => {
            let client = transfer.http.client(cx).await?;
            client.raft_transfer_leader(transfer.id.as_deref()).await?;
            cx.print(&json!({ "Success": true }), |out| writeln!(out, "Success"))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

const HEAD: [&str; 8] = ["Node", "ID", "Address", "State", "Voter", "RaftProtocol", "Commit Index", "Trails Leader By"];

/// A table with one server in each line.
fn table(configuration: &RaftConfiguration) -> String {
    let leader = configuration.servers.iter().find(|server| server.leader).map(|server| server.last_index);
    let rows = configuration.servers.iter().map(|server| row(server, leader));
    let head = HEAD.map(String::from).to_vec();
    columns(&std::iter::once(head).chain(rows).collect::<Vec<_>>())
}

fn row(server: &RaftServer, leader: Option<u64>) -> Vec<String> {
    let trails = match leader.map(|leader| leader.saturating_sub(server.last_index)) {
        _ if server.leader => "-".to_string(),
        Some(1) => "1 commit".to_string(),
        Some(count) => format!("{count} commits"),
        None => "unknown".to_string(),
    };
    vec![
        server.node.clone(),
        server.id.to_string(),
        server.address.clone(),
        if server.leader { "leader" } else { "follower" }.to_string(),
        server.voter.to_string(),
        server.protocol_version.clone(),
        server.last_index.to_string(),
        trails,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_says_who_leads_and_how_far_the_others_are_behind() {
        let server = |number: u128, leader, last_index| RaftServer {
            id: uuid::Uuid::from_u128(number),
            node: format!("n{number}"),
            address: format!("10.0.0.{number}:8300"),
            leader,
            protocol_version: "3".into(),
            voter: number < 3,
            last_index,
        };
        let servers = vec![server(1, true, 70), server(2, false, 69), server(3, false, 7)];
        let text = table(&RaftConfiguration { servers, index: 70 });
        let lines: Vec<Vec<&str>> = text
            .lines()
            .map(|line| line.split("  ").filter(|cell| !cell.is_empty()).map(str::trim).collect())
            .collect();
        assert_eq!(lines[0], HEAD);
        assert_eq!(lines[1][3..], ["leader", "true", "3", "70", "-"]);
        assert_eq!(lines[2][3..], ["follower", "true", "3", "69", "1 commit"]);
        assert_eq!(lines[3][3..], ["follower", "false", "3", "7", "63 commits"]);
    }
}

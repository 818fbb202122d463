//! `quorate xds …`: the bootstrap file of gRPC clients, and the list of the clients that an agent configures.
//!
//! `port` finds the agent's port for xDS, also for `quorate connect envoy`.

pub(super) mod bootstrap;
mod clients;
pub(super) mod port;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use clap::Subcommand;

use super::context::CliContext;

/// Connects gRPC clients to the catalog, and lists the clients of xDS
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  quorate xds bootstrap > xds.json\n  quorate xds clients")]
pub enum XdsCommand {
    /// Prints the file with which gRPC clients find services
    Bootstrap(Box<bootstrap::XdsBootstrapArgs>),
    /// Lists the gRPC clients and Envoy sidecars of an agent, and the updates that they have rejected
    Clients(Box<clients::XdsClientsArgs>),
}

pub async fn run(cx: &mut CliContext, command: XdsCommand) -> anyhow::Result<ExitCode> {
    match command {
        XdsCommand::Bootstrap(flags) => bootstrap::run(cx, *flags).await,
        XdsCommand::Clients(flags) => clients::run(cx, *flags).await,
    }
}

//! `quorate xds clients`: the clients that an agent configures, and the updates that they have rejected.

use std::io::{self, Write};
use std::process::ExitCode;

use clap::Args;

use crate::api::xds::XdsClient;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::table::columns;

/// Lists the gRPC clients and Envoy sidecars of an agent, and the updates that they have rejected
///
/// A client that rejects an update keeps its previous configuration. The ACL token needs agent:read.
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate xds clients\n  quorate xds clients -http-addr=10.0.0.2:8500")]
pub struct XdsClientsArgs {
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, flags: XdsClientsArgs) -> anyhow::Result<ExitCode> {
    let clients = flags.http.agent_client(cx).await?.xds_clients().await?;
    cx.print(&clients, |out| write_clients(out, &clients))?;
    Ok(ExitCode::SUCCESS)
}

fn write_clients(out: &mut dyn Write, clients: &[XdsClient]) -> io::Result<()> {
    if clients.is_empty() {
        return writeln!(out, "No client is connected.");
    }
    let mut rows = vec![["Name", "Kind", "Program", "Address", "Since", "Rejected"].map(String::from).to_vec()];
    for client in clients {
        rows.push(vec![
            one_line(&client.node),
            client.kind.to_string(),
            one_line(&client.user_agent),
            client.address.to_string(),
            client.since.to_string(),
            client.rejected.len().to_string(),
        ]);
    }
    write!(out, "{}", columns(&rows))?;
    for client in clients {
        for rejection in &client.rejected {
            let kind = rejection.kind.rsplit('.').next().unwrap_or_default();
            let (name, address) = (one_line(&client.node), &client.address);
            writeln!(out, "\n{name} at {address} has rejected version {} of {kind}:", one_line(&rejection.version))?;
            rejection.reason.lines().try_for_each(|line| writeln!(out, "  {line}"))?;
        }
    }
    Ok(())
}

/// A client chooses these texts, and must not add rows with them.
fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}

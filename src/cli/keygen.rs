//! `quorate keygen`: creates a key for the agents of a datacenter.

use std::process::ExitCode;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde_json::json;

use super::context::CliContext;

/// Generates a key for encrypting the traffic between agents
///
/// All agents of a datacenter need the same key. Nobody who lacks the key can read the agents' traffic or join the
/// cluster.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate keygen\n  \
    quorate agent -encrypt=$(cat cluster.key) -server -data-dir=/var/lib/quorate")]
pub struct KeygenArgs {
    /// Other arguments are ignored, as in Consul
    #[arg(hide = true)]
    rest: Vec<String>,
}

pub fn run(cx: &mut CliContext, _: &KeygenArgs) -> anyhow::Result<ExitCode> {
    let mut key = [0; 32];
    cx.world.entropy.fill(&mut key);
    let key = STANDARD.encode(key);
    cx.print(&json!({ "Key": key }), |out| writeln!(out, "{key}"))?;
    Ok(ExitCode::SUCCESS)
}

//! `quorate validate PATH…`: checks whether an agent would start with a configuration.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::Args;
use serde_json::json;

use super::agent::flags::format;
use super::context::CliContext;
use quorate_agent::config::raw::Format;
use quorate_agent::config::{Config, FlagValue, Flags};
use quorate_node::node;

/// Checks configuration files
///
/// The files are merged and checked as one configuration. The command starts no agent and changes nothing.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate validate /etc/quorate.d\n  \
    quorate validate base.json secrets.hcl\n  \
    quorate validate -config-format=hcl agent.conf\n\n\
    Exits with 1 and a message if the configuration is invalid. Warns about settings without effect, and about \
    problems that would prevent startup only on this host, such as a missing certificate.")]
pub struct ValidateArgs {
    /// The format of the files [default: by file extension]
    #[arg(long, value_name = "json|hcl", value_parser = format)]
    config_format: Option<Format>,
    /// The data directory, if you pass it to the agent as a flag
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Print nothing if the configuration is valid
    #[arg(long)]
    quiet: bool,
    /// Configuration files, or directories that contain them
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
}

pub async fn run(cx: &mut CliContext, validate: ValidateArgs) -> anyhow::Result<ExitCode> {
    if validate.paths.is_empty() {
        bail!("Must specify at least one config file or directory");
    }
    let data_dir = validate.data_dir.map(|dir| FlagValue { flag: "-data-dir", key: "data_dir", value: dir.into() });
    let scalars = Vec::from_iter(data_dir);
    let flags = Flags { paths: validate.paths, format: validate.config_format, scalars, ..Flags::default() };
    let config = Config::load(&cx.world, &flags).await.context("Config validation failed")?;
    node::check(&config).context("Config validation failed")?;
    if validate.quiet && !cx.is_json() {
        return Ok(ExitCode::SUCCESS);
    }
    let errors = node::preflight(&cx.world, &config).await;
    let mut warnings = config.warnings.clone();
    warnings.extend(errors.iter().map(|error| format!("an agent would not start on this host: {error}")));
    if !validate.quiet {
        warnings.iter().try_for_each(|warning| writeln!(cx.err, "Warning: {warning}"))?;
    }
    cx.print(&json!({ "Valid": true, "Warnings": warnings }), |out| writeln!(out, "Configuration is valid!"))?;
    Ok(ExitCode::SUCCESS)
}

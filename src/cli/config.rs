//! `quorate config …`: the config entries of the service mesh.

use std::process::ExitCode;

use anyhow::{Context as _, anyhow, bail};
use clap::{Args, Subcommand};
use quorate_api::hcl;
use serde_json::{Value, json};

use super::context::CliContext;
use super::http_flags::HttpFlags;
use super::output::API_INDENT;
use crate::api::config_entry::ConfigEntry;

/// Manages config entries, the cluster-wide settings of the service mesh
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate config write web.hcl\n  \
    quorate config list -kind=service-intentions\n  \
    quorate config read -kind=service-defaults -name=web")]
pub enum ConfigSubcommand {
    /// Creates or replaces a config entry
    Write(ConfigWriteArgs),
    /// Prints a config entry as JSON
    Read(ConfigReadArgs),
    /// Lists the names of the config entries of one kind
    List(ConfigListArgs),
    /// Deletes a config entry
    Delete(ConfigDeleteArgs),
}

#[derive(Args)]
struct CasFlags {
    /// Check-and-set: proceed only if the entry has not changed since -modify-index
    #[arg(long)]
    cas: bool,
    /// The ModifyIndex for -cas; 0 if the entry must not exist
    #[arg(long, value_name = "INDEX", requires = "cas")]
    modify_index: Option<u64>,
}

impl CasFlags {
    fn index(&self) -> Option<u64> {
        self.cas.then(|| self.modify_index.unwrap_or(0))
    }
}

/// Creates or replaces a config entry
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate config write web.hcl\n  \
    echo '{\"Kind\": \"service-defaults\", \"Name\": \"web\", \"Protocol\": \"http\"}' | quorate config write -")]
pub struct ConfigWriteArgs {
    #[command(flatten)]
    cas: CasFlags,
    /// A file in HCL or JSON, or - for standard input
    file: String,
    #[command(flatten)]
    http: HttpFlags,
}

/// Prints a config entry as JSON
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate config read -kind=proxy-defaults -name=global")]
pub struct ConfigReadArgs {
    /// The kind of the entry, such as service-defaults
    #[arg(long)]
    kind: String,
    /// The name of the entry
    #[arg(long)]
    name: String,
    #[command(flatten)]
    http: HttpFlags,
}

/// Lists the names of the config entries of one kind
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate config list -kind=service-defaults")]
pub struct ConfigListArgs {
    /// The kind of the entries, such as service-defaults
    #[arg(long)]
    kind: String,
    /// Only entries that match this filter expression, such as 'Protocol == "http"'
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,
    #[command(flatten)]
    http: HttpFlags,
}

/// Deletes a config entry
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate config delete -kind=service-defaults -name=web\n  \
    quorate config delete -filename=web.hcl")]
pub struct ConfigDeleteArgs {
    /// The kind of the entry, such as service-defaults
    #[arg(long, requires = "name", required_unless_present = "filename")]
    kind: Option<String>,
    /// The name of the entry
    #[arg(long)]
    name: Option<String>,
    /// A file with the entry, in place of -kind and -name
    #[arg(long, value_name = "FILE", conflicts_with_all = ["kind", "name"])]
    filename: Option<String>,
    #[command(flatten)]
    cas: CasFlags,
    #[command(flatten)]
    http: HttpFlags,
}

/// The document in a file, or in standard input for `-`.
pub(super) async fn document(cx: &mut CliContext, file: &str) -> anyhow::Result<Value> {
    let text = cx.hcl_text(&if file == "-" { file.into() } else { format!("@{file}") }).await?;
    hcl::parse(&text).map_err(|reason| anyhow!("{file}: {reason}"))
}

async fn entry_in(cx: &mut CliContext, file: &str) -> anyhow::Result<ConfigEntry> {
    ConfigEntry::read(document(cx, file).await?).with_context(|| file.to_owned())
}

pub async fn run(cx: &mut CliContext, config: ConfigSubcommand) -> anyhow::Result<ExitCode> {
    match config {
        ConfigSubcommand::Write(write) => {
            let (entry, client) = (entry_in(cx, &write.file).await?, write.http.client(cx).await?);
            if !client.set_config_entry(&entry.shown((0, 0)), write.cas.index()).await? {
                bail!("Config entry not updated: {}/{} has another ModifyIndex", entry.kind, entry.name);
            }
            let written = json!({ "Kind": entry.kind, "Name": entry.name });
            cx.print(&written, |out| writeln!(out, "Config entry written: {}/{}", entry.kind, entry.name))?;
        }
        ConfigSubcommand::Read(read) => {
            let entry = read.http.client(cx).await?.config_entry(&read.kind, &read.name).await?;
            cx.write_json(API_INDENT, &entry)?;
        }
        ConfigSubcommand::List(list) => {
            let client = list.http.client(cx).await?;
            let entries = match &list.filter {
                Some(filter) => client.config_entries_matching(&list.kind, filter).await?,
                None => client.config_entries(&list.kind).await?,
            };
            cx.print_json(&entries)?;
            for entry in entries {
                // The one entry of the kind `mesh` shows no name.
                writeln!(cx.text_out(), "{}", entry["Name"].as_str().unwrap_or(&list.kind))?;
            }
        }
        ConfigSubcommand::Delete(delete) => {
            let (kind, name) = match &delete.filename {
                Some(file) => entry_in(cx, file).await.map(|entry| (entry.kind, entry.name))?,
                None => (delete.kind.unwrap_or_default(), delete.name.unwrap_or_default()),
            };
            if !delete.http.client(cx).await?.delete_config_entry(&kind, &name, delete.cas.index()).await? {
                bail!("Config entry not deleted: {kind}/{name} has another ModifyIndex");
            }
            let deleted = json!({ "Kind": kind, "Name": name });
            cx.print(&deleted, |out| writeln!(out, "Config entry deleted: {kind}/{name}"))?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

//! `quorate kv export`.

use std::process::ExitCode;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use serde::{Deserialize, Serialize};

use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;

/// Prints all keys with a prefix as JSON, for `import`
///
/// The command fails if your ACL token may not read all of these keys.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv export > all.json\n  \
    quorate kv export web/ > web.json")]
pub struct KvExportArgs {
    /// Leave out the keys that the token may not read
    #[arg(long)]
    partial: bool,
    /// The prefix [default: all keys]
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

/// A key in the exported JSON. `import` also accepts the names of the HTTP API.
#[derive(Serialize, Deserialize)]
pub struct ExportedKey {
    #[serde(alias = "Key")]
    pub key: String,
    #[serde(default, alias = "Flags")]
    pub flags: u64,
    /// In base64. The HTTP API has null for an empty value.
    #[serde(default, alias = "Value")]
    pub value: Option<String>,
}

pub async fn run(cx: &mut CliContext, export: KvExportArgs) -> anyhow::Result<ExitCode> {
    let client = export.http.client(cx).await?;
    let pairs = client.kv_list(super::key(&export.prefix), &export.http.read_options()).await?.data;
    super::all_keys::check_whole(cx, export.partial)?;
    let entries =
        pairs.into_iter().map(|p| ExportedKey { key: p.key, flags: p.flags, value: Some(STANDARD.encode(&p.value)) });
    let entries: Vec<ExportedKey> = entries.collect();
    cx.write_json("\t", &entries)?;
    Ok(ExitCode::SUCCESS)
}

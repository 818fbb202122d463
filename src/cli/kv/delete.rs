//! `quorate kv delete`.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use serde_json::json;

use super::all_keys::AllKeysFlag;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::kv;

/// Deletes a key, or every key with a prefix
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv delete web/port\n  \
    quorate kv delete -cas -modify-index=97 web/port    only if the key has not changed\n  \
    quorate kv delete -recurse web/                     every key that begins with web/\n  \
    quorate kv delete -lock=web/leader -fence=97 web/port    only while the lock has this fencing token\n\n\
    Inside `quorate lock`, a key is deleted only while the lock is held, unless -no-fence is set.")]
pub struct KvDeleteArgs {
    /// Check-and-set: delete only if the key has not changed since -modify-index
    #[arg(long, conflicts_with = "recurse", requires = "modify_index")]
    cas: bool,
    /// The ModifyIndex that -cas expects, as shown by `kv get -detailed`
    #[arg(long, requires = "cas", value_name = "INDEX")]
    modify_index: Option<u64>,
    /// Delete every key that begins with KEY
    #[arg(long)]
    recurse: bool,
    #[command(flatten)]
    all_keys: AllKeysFlag,
    /// The key, or the prefix for -recurse
    #[arg(default_value = "", hide_default_value = true)]
    key: String,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, delete: KvDeleteArgs) -> anyhow::Result<ExitCode> {
    let key = super::key(&delete.key);
    if key.is_empty() && !delete.recurse {
        bail!("Missing KEY argument");
    }
    delete.all_keys.check(key)?;
    let what = match delete.modify_index {
        Some(index) => kv::Delete::Unchanged(index),
        None if delete.recurse => kv::Delete::Prefix,
        None => kv::Delete::Key,
    };
    let client = delete.http.client(cx).await?;
    let done = client.kv_delete(key, &what, None, delete.http.datacenter.as_deref()).await?;
    match what {
        _ if !done => bail!("Did not delete key {key}: CAS failed"),
        kv::Delete::Prefix => writeln!(cx.text_out(), "Success! Deleted keys with prefix: {key}")?,
        _ => writeln!(cx.text_out(), "Success! Deleted key: {key}")?,
    }
    cx.print_json(&json!({ "Key": key, "Recurse": delete.recurse }))?;
    Ok(ExitCode::SUCCESS)
}

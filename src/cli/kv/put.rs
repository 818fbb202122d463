//! `quorate kv put`.

use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::Args;
use serde_json::json;

use crate::api::duration::GoDuration;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::kv::{Annotations, PutOptions, When};

/// Writes a key, or acquires or releases a lock
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv put web/port 8080\n  \
    quorate kv put web/config @config.json      from a file\n  \
    date | quorate kv put web/started -         from standard input\n  \
    quorate kv put -message='a new port' web/port 8081\n  \
    quorate kv put -expire=30m web/banner 'back soon'\n  \
    quorate kv put -cas -modify-index=0 web/port 8080    only if the key does not exist\n  \
    quorate kv put -acquire -session=ID web/leader me\n  \
    quorate kv put -lock=web/leader -fence=97 web/config @config.json    only with a current fencing token\n\n\
    Inside `quorate lock`, a key is written only while the lock is held, unless -no-fence is set.\n\
    Exits with 1 if the condition of the write, such as -cas, is not met.")]
pub struct KvPutArgs {
    /// Acquire the key as a lock for the session in -session
    #[arg(long, conflicts_with_all = ["release", "cas", "lock"])]
    acquire: bool,
    /// DATA is in base64
    #[arg(long)]
    base64: bool,
    /// Check-and-set: write only if the key has not changed since -modify-index
    #[arg(long)]
    cas: bool,
    /// Delete the key after this time, unless it is written again
    #[arg(long, value_name = "DURATION")]
    expire: Option<GoDuration>,
    /// A number to store with the value
    #[arg(long, default_value_t = 0, value_name = "NUMBER")]
    flags: u64,
    /// The reason for the change, shown by `kv log` if a folder rule keeps versions of the key
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    message: String,
    /// The ModifyIndex that -cas expects; 0 if the key must not exist
    #[arg(long, default_value_t = 0, value_name = "INDEX")]
    modify_index: u64,
    /// Release the lock that -session holds; with -fence, only if the lock has that fencing token. For the session of
    /// another program, this forces the lock, as `quorate session release` does
    #[arg(long, conflicts_with_all = ["cas", "lock"])]
    release: bool,
    /// The session for -acquire or -release
    #[arg(long, value_name = "ID", default_value = "", hide_default_value = true)]
    session: String,
    /// The key
    key: String,
    /// The value, @FILE, or - for standard input
    data: Option<String>,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, put: KvPutArgs) -> anyhow::Result<ExitCode> {
    let key = super::key(&put.key);
    if key.is_empty() {
        bail!("Missing KEY argument");
    }
    let when = condition(&put, cx.target.fence.fence)?;
    let positive = |expire: GoDuration| expire.to_std().filter(|expire| !expire.is_zero());
    let expire = put.expire.map(|expire| positive(expire).context("-expire must be above 0")).transpose()?;
    let data = put.data.as_deref().unwrap_or("");
    let value = if put.base64 {
        let decoded = quorate_api::text::decode_base64(cx.text(data).await?.trim_ascii());
        decoded.map_err(anyhow::Error::msg).context("Cannot base64 decode data")?.into()
    } else {
        cx.data(data).await?
    };
    let client = put.http.client(cx).await?;
    let options = PutOptions { flags: put.flags, when, under: None, datacenter: put.http.datacenter.clone() };
    let (done, fence) =
        client.kv_put_annotated(key, value, &options, &Annotations { message: put.message, expire }).await?;
    let action = match (options.when, done) {
        (When::Acquire(_), true) => "Lock acquired on",
        (When::Release(..), true) => "Lock released on",
        (_, true) => "Data written to",
        (When::Acquire(_), false) => bail!("Did not acquire lock"),
        (When::Release(..), false) => bail!("Did not release lock"),
        (When::Unchanged(0), false) => {
            bail!("Did not write to {key}: CAS performed with index=0 and key already exists.")
        }
        (_, false) => bail!("Did not write to {key}: CAS failed"),
    };
    cx.print(&json!({ "Key": key, "Fence": fence }), |out| writeln!(out, "Success! {action}: {key}"))?;
    Ok(ExitCode::SUCCESS)
}

fn condition(put: &KvPutArgs, fence: Option<u64>) -> anyhow::Result<When> {
    // -session must be given exactly if -acquire or -release is.
    if (put.acquire || put.release) == put.session.is_empty() {
        match (put.acquire, put.release) {
            (true, _) => bail!("Missing -session (required with -acquire)"),
            (_, true) => bail!("Missing -session (required with -release)"),
            _ => bail!("-session needs -acquire or -release"),
        }
    }
    if put.acquire && fence.is_some() {
        bail!("-fence needs -lock or -release; -acquire gives the lock a new fence");
    }
    if put.modify_index != 0 && !put.cas {
        bail!("-modify-index needs -cas");
    }
    Ok(match (put.acquire, put.release, put.cas) {
        (true, _, _) => When::Acquire(put.session.clone()),
        (_, true, _) => When::Release(put.session.clone(), fence),
        (_, _, true) => When::Unchanged(put.modify_index),
        _ => When::Always,
    })
}

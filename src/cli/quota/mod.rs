//! `quorate quota`: sets, deletes and lists the quotas of prefixes. `usage` shows what each prefix stores, and `names`
//! adds prefixes to the problems of `quorate doctor`.

pub(super) mod names;
mod text;
pub(super) mod usage;

use std::ffi::OsString;
use std::process::ExitCode;

use anyhow::{Context as _, bail, ensure};
use clap::{Args, Subcommand};
use indicatif::HumanBytes;
use quorate_agent::config::parse_size;
use serde_json::json;

use self::text::{describe, prefix_cell, share};
use super::context::CliContext;
use super::http_flags::HttpFlags;
use super::table::columns;
use crate::api::quota::{KeySpace, PrefixQuota, prefix_text};
use crate::client::http::Http;
use crate::client::quota::PrefixSelection;

/// Limits how much a prefix of keys may store
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate quota set team/ 100MiB\n  \
    quorate quota list\n  \
    quorate quota delete team/")]
pub enum QuotaSubcommand {
    /// Sets the quota of a prefix
    Set(QuotaSetArgs),
    /// Deletes the quota of a prefix
    Delete(QuotaDeleteArgs),
    /// Lists the quotas, and how much of each is used
    List(QuotaListArgs),
}

/// Sets the quota of a prefix
///
/// At its quota, only this prefix stops growing. A quota below the present use deletes nothing. The command needs
/// operator:write.
#[derive(Args)]
#[command(
    override_usage = "quorate quota set [OPTIONS] <PREFIX> <SIZE>\n       quorate quota set [OPTIONS] -all <SIZE>"
)]
#[command(after_help = "Examples:\n  \
    quorate quota set team/ 100MiB\n  \
    quorate quota set -space=etcd /registry/ 2GiB\n  \
    quorate quota set -space=zookeeper /kafka 500MiB\n  \
    quorate quota set -space=etcd -all 4GiB            for all keys of etcd together")]
pub struct QuotaSetArgs {
    #[command(flatten)]
    target: QuotaTarget,
    /// The size: a number of bytes, or a whole number with a unit such as KiB, MiB, GiB, MB or GB
    size: Option<OsString>,
    #[command(flatten)]
    http: HttpFlags,
}

/// Deletes the quota of a prefix, and none of its keys
///
/// The command needs operator:write.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate quota delete team/\n  \
    quorate quota delete -space=etcd -all    the quota of the whole key space; those of its prefixes stay")]
pub struct QuotaDeleteArgs {
    #[command(flatten)]
    target: QuotaTarget,
    #[command(flatten)]
    http: HttpFlags,
}

/// Lists the quotas, and how much of each is used
///
/// A token sees the quota of a prefix if it may read all keys under that prefix.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate quota list\n  \
    quorate quota list -space=consul teams/")]
pub struct QuotaListArgs {
    #[command(flatten)]
    scope: PrefixScope,
    #[command(flatten)]
    http: HttpFlags,
}

/// The one quota that a command changes.
#[derive(Args)]
struct QuotaTarget {
    /// The key space
    #[arg(long, value_name = "consul|etcd|zookeeper", default_value = "consul")]
    space: KeySpace,
    /// Name the whole key space, in place of a prefix
    #[arg(long)]
    all: bool,
    /// The prefix of keys, or the root of a subtree of znodes
    prefix: Option<OsString>,
}

impl QuotaTarget {
    /// An unset variable of a script must not stand for a whole key space, so that needs its flag.
    fn into_prefix(self) -> anyhow::Result<(KeySpace, Vec<u8>)> {
        let prefix = self.prefix.map(OsString::into_encoded_bytes);
        match prefix {
            Some(_) if self.all => bail!("-all names the whole key space: leave out either the prefix or -all"),
            None if self.all => Ok((self.space, Vec::new())),
            Some(prefix) if !prefix.is_empty() => Ok((self.space, prefix)),
            _ => bail!("the prefix is empty or missing: name one, or pass -all for the whole key space"),
        }
    }
}

/// The prefixes that a command shows.
#[derive(Args)]
struct PrefixScope {
    /// Show only this key space
    #[arg(long, value_name = "consul|etcd|zookeeper")]
    space: Option<KeySpace>,
    /// Show only what lies under this prefix
    prefix: Option<OsString>,
}

impl PrefixScope {
    fn into_selection(self, stale: bool) -> PrefixSelection {
        PrefixSelection { space: self.space, prefix: self.prefix.unwrap_or_default().into_encoded_bytes(), stale }
    }
}

pub async fn run(cx: &mut CliContext, command: QuotaSubcommand) -> anyhow::Result<ExitCode> {
    match command {
        QuotaSubcommand::Set(args) => set(cx, args).await?,
        QuotaSubcommand::Delete(args) => delete(cx, args).await?,
        QuotaSubcommand::List(args) => list(cx, args).await?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn set(cx: &mut CliContext, QuotaSetArgs { mut target, size, http }: QuotaSetArgs) -> anyhow::Result<()> {
    // With -all, the only argument is the size.
    let size = if target.all { size.or_else(|| target.prefix.take()) } else { size };
    let limit = read_size(&size.context("give a prefix and a size, or -all and a size")?.to_string_lossy())?;
    let (space, prefix) = target.into_prefix()?;
    let client = http.client(cx).await?;
    client.set_quota(space, &prefix, limit).await?;

    // The quota is set, so a failed read only leaves the use unknown.
    let quota = match find(cx, &client, space, &prefix).await {
        Ok(QuotaLookup::Found(quota)) => Some(quota),
        _ => None,
    };
    let (text, bytes) = (prefix_text(&prefix), quota.map(|quota| quota.bytes));
    let used = bytes.map(|bytes| format!(", of which {} are used", HumanBytes(bytes))).unwrap_or_default();
    let data = json!({ "Space": space, "Prefix": text, "Limit": limit, "Bytes": bytes });
    cx.print(&data, |out| writeln!(out, "The quota of {} is {}{used}", describe(space, &text), HumanBytes(limit)))?;
    match bytes {
        Some(bytes) if bytes >= limit => cx.warn(
            "this quota is full already. Nothing is deleted, but writes that add data there fail from now on. Raise \
             the quota, or delete keys",
        ),
        Some(_) => {}
        None => cx.warn(
            "cannot tell whether this quota is full already. Run quorate quota list with a token that may read all \
             its keys",
        ),
    }
    Ok(())
}

fn read_size(text: &str) -> anyhow::Result<u64> {
    let bytes = parse_size(text)
        .with_context(|| format!("{text:?} is no size: give bytes, or a whole number and a unit, as in 100MiB"))?;
    // For the cluster's quota, 0 means that there is none. Here it could also mean that nothing fits.
    ensure!(bytes > 0, "the size is 0: run quorate quota delete for no quota, or give 1 to stop all growth");
    Ok(bytes)
}

async fn delete(cx: &mut CliContext, QuotaDeleteArgs { target, http }: QuotaDeleteArgs) -> anyhow::Result<()> {
    let (space, prefix) = target.into_prefix()?;
    let client = http.client(cx).await?;
    let before = find(cx, &client, space, &prefix).await?;
    client.delete_quota(space, &prefix).await?;
    let text = prefix_text(&prefix);
    let data = json!({ "Space": space, "Prefix": text });
    cx.print(&data, |out| writeln!(out, "There is no quota for {} now", describe(space, &text)))?;
    if matches!(before, QuotaLookup::Missing) {
        cx.warn("there was none before either. See quorate quota list for the exact prefixes");
    }
    Ok(())
}

async fn list(cx: &mut CliContext, QuotaListArgs { scope, http }: QuotaListArgs) -> anyhow::Result<()> {
    let quotas = http.client(cx).await?.quotas(&scope.into_selection(http.stale)).await?;
    let mut rows = vec![["Space", "Prefix", "Keys", "Size", "Quota", "Used"].map(String::from).to_vec()];
    rows.extend(quotas.iter().map(|quota| {
        vec![
            quota.space.to_string(),
            prefix_cell(&quota.prefix),
            quota.keys.to_string(),
            HumanBytes(quota.bytes).to_string(),
            HumanBytes(quota.limit).to_string(),
            share(quota.bytes, quota.limit),
        ]
    }));
    cx.print(&quotas, |out| write!(out, "{}", columns(&rows)))
}

enum QuotaLookup {
    Found(PrefixQuota),
    Missing,
    /// The token may not see all quotas under the prefix.
    Hidden,
}

/// Looks for the quota of exactly this prefix. The caller says what a hidden one means, in place of the usual warning.
async fn find(cx: &mut CliContext, client: &Http, space: KeySpace, prefix: &[u8]) -> anyhow::Result<QuotaLookup> {
    let quotas = client.quotas(&PrefixSelection { space: Some(space), prefix: prefix.into(), stale: false }).await?;
    let is_partial = cx.hidden.as_ref().is_some_and(|hidden| hidden.take().is_some());
    Ok(match quotas.into_iter().find(|quota| quota.has_prefix(prefix)) {
        Some(quota) => QuotaLookup::Found(quota),
        None if is_partial => QuotaLookup::Hidden,
        None => QuotaLookup::Missing,
    })
}

//! `quorate usage`: the largest prefixes, and their shares of the quotas.

use std::io::{self, Write};
use std::process::ExitCode;

use clap::Args;
use indicatif::HumanBytes;

use super::PrefixScope;
use super::text::{describe, prefix_cell, share};
use crate::api::quota::{PrefixQuota, StorageUsage};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::table::columns;

/// Shows which prefixes store the most, and how much of its quota each one uses
///
/// The table has the largest prefixes one level below PREFIX. A token sees a prefix if it may read all keys under it,
/// and the total of the cluster if it has operator:read. That total also counts services, tokens and etcd's history.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate usage\n  \
    quorate usage team/\n  \
    quorate usage -space=etcd -limit=100 /registry/")]
pub struct UsageArgs {
    /// Show at most this many prefixes
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
    limit: u16,
    #[command(flatten)]
    scope: PrefixScope,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, UsageArgs { limit, scope, http }: UsageArgs) -> anyhow::Result<ExitCode> {
    let (client, selection) = (http.client(cx).await?, scope.into_selection(http.stale));
    let usage = client.storage_usage(&selection, limit.into()).await?;
    // The table shows only what is below the prefix, so its own quota takes another request.
    let mut own = if cx.is_json() { Vec::new() } else { client.quotas(&selection).await? };
    own.retain(|quota| quota.has_prefix(&selection.prefix));
    cx.print(&usage, |out| print(out, &usage, &own, limit.into()))?;
    Ok(ExitCode::SUCCESS)
}

fn print(out: &mut dyn Write, usage: &StorageUsage, own: &[PrefixQuota], max_rows: usize) -> io::Result<()> {
    match (usage.bytes, usage.limit) {
        (Some(bytes), Some(limit)) => writeln!(out, "The cluster stores {}.", part_of_quota(bytes, limit))?,
        (Some(bytes), None) => writeln!(out, "The cluster stores {}, and has no quota.", HumanBytes(bytes))?,
        (None, _) => writeln!(out, "The total of the cluster needs operator:read.")?,
    }
    for PrefixQuota { space, prefix, bytes, limit, .. } in own {
        writeln!(out, "The keys of {} take {}.", describe(*space, prefix), part_of_quota(*bytes, *limit))?;
    }

    let mut rows = vec![["Space", "Prefix", "Keys", "Size", "Of cluster", "Quota", "Used"].map(String::from).to_vec()];
    for row in &usage.prefixes {
        rows.push(vec![
            row.space.to_string(),
            prefix_cell(&row.prefix),
            row.keys.to_string(),
            HumanBytes(row.bytes).to_string(),
            usage.limit.map_or("-".into(), |limit| share(row.bytes, limit)),
            row.limit.map_or("-".into(), |limit| HumanBytes(limit).to_string()),
            row.limit.map_or("-".into(), |limit| share(row.bytes, limit)),
        ]);
    }
    write!(out, "\n{}", columns(&rows))?;
    if usage.prefixes.len() >= max_rows {
        writeln!(out, "\nThere may be smaller prefixes: raise -limit to see more.")?;
    }
    Ok(())
}

fn part_of_quota(bytes: u64, limit: u64) -> String {
    format!("{}, which is {} of the quota of {}", HumanBytes(bytes), share(bytes, limit), HumanBytes(limit))
}

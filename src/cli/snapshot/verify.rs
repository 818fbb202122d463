//! `quorate snapshot verify`: compares the running cluster with a backup.

use std::process::ExitCode;

use clap::Args;
use quorate_agent::backup::AsyncBackupDecoder;
use quorate_state::archive::BackupReadPurpose;
use quorate_state::import::DecodedBackup;
use quorate_state::state::{RowDifference, RowMismatch};
use serde_json::json;

use super::BackupFileArgs;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;

/// The exit code if there are differences. An error has 1.
const DIFFERENT: u8 = 2;

/// Compares the cluster with a backup
///
/// The command prints each record that is missing, changed or added in the cluster. The exit code is 0 if nothing
/// differs, 2 if something differs, and 1 after an error. The file can also be a Consul snapshot.
///
/// The comparison ignores indexes, sessions, locks, remaining TTLs, and the data that agents rewrite (the content of
/// health checks, and node metadata). The command needs permission to save a backup, and holds both the backup and the
/// cluster's data in memory.
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate snapshot verify consul.snap")]
pub struct SnapshotVerifyArgs {
    #[command(flatten)]
    source: BackupFileArgs,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, verify: SnapshotVerifyArgs) -> anyhow::Result<ExitCode> {
    let client = verify.http.client(cx).await?;
    let DecodedBackup { archive, report, .. } = *verify.source.load(cx).await?;
    // What the import leaves out is on neither side.
    if let Some(report) = report {
        write!(cx.err, "{report}")?;
    }
    let mut download = client.snapshot_download(verify.http.stale, verify.http.datacenter.as_deref()).await?;
    let mut decoder = AsyncBackupDecoder::new(&cx.world, BackupReadPurpose::Load);
    while let Some(piece) = download.next().await? {
        decoder.feed(piece).await?;
    }
    let cluster = decoder.finish().await?.archive.state;
    let mut differences = Vec::new();
    let compared = cluster.compare_with(&archive.state, &mut |difference| differences.push(difference));
    let mut listed = Vec::new();
    for RowDifference { mismatch, kind, name, .. } in &differences {
        let verb = match mismatch {
            RowMismatch::Missing => "missing",
            RowMismatch::Changed => "changed",
            RowMismatch::Added => "added",
        };
        match cx.is_json() {
            true => listed.push(json!({ "Change": verb, "Kind": kind, "Name": name })),
            false => writeln!(cx.out, "{verb:7} {kind} {name}")?,
        }
    }
    let data = json!({ "Compared": compared, "Differences": listed });
    cx.print(&data, |out| writeln!(out, "Rows compared: {compared}. Differences: {}", differences.len()))?;
    Ok(if differences.is_empty() { ExitCode::SUCCESS } else { DIFFERENT.into() })
}

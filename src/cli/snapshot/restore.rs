//! `quorate snapshot restore`: checks a backup before it sends it to an agent.

use std::path::PathBuf;
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;

use crate::cli::context::Context;
use crate::cli::http_flags::HttpFlags;

/// Between two pictures of the spinner.
const TICK: Duration = Duration::from_millis(100);

/// Replaces the content of the cluster with a backup
///
/// Keys, nodes, services and checks change at one moment, while the servers run. Everything that was written after the
/// backup is lost. All sessions end, and nobody can get their locks until they would have expired. Indexes and fences
/// never go back.
///
/// The file can also be a snapshot of Consul. The command then lists what it leaves out.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate snapshot restore backup.snap\n  \
    quorate snapshot restore -http-addr=10.0.0.2:8500 backup.snap")]
pub struct Restore {
    /// A file from `snapshot save`
    file: PathBuf,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut Context, restore: Restore) -> anyhow::Result<ExitCode> {
    let client = restore.http.client(cx).await?;
    let archive = Bytes::from(cx.file(&restore.file).await?);
    if let (_, Some(report)) = super::read(cx, &restore.file, archive.clone()).await? {
        write!(cx.err, "{report}")?;
    }
    let bar = super::progress(cx, archive.len(), "{spinner} The servers restore it ({elapsed})")?;
    let mut restoring = pin!(client.snapshot_restore(archive, restore.http.datacenter.as_deref()));
    while cx.world.timeout(TICK, &mut restoring).await.transpose()?.is_none() {
        bar.tick();
    }
    drop(bar);
    writeln!(cx.out, "Restored snapshot")?;
    Ok(ExitCode::SUCCESS)
}

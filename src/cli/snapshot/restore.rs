//! `quorate snapshot restore`: checks a backup before it sends it to an agent.

mod dry_run;

use std::process::ExitCode;

use clap::Args;
use quorate_api::api::restore::{RestoreReport, RevivedToken};
use quorate_client::snapshot::reported::ReportedUpload;
use quorate_state::archive::{BackupReadPurpose, RestoreCapacity};
use serde_json::json;

use super::BackupFileArgs;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;

/// Replaces the content of the cluster with a backup
///
/// Keys, nodes, services and checks are replaced atomically while the servers run. Everything written after the backup
/// is lost. All sessions end, and their locks stay unavailable until the sessions would have expired. Indexes and
/// fencing tokens never decrease.
///
/// After a backup of another cluster, no lock is granted for at least a minute. The command prints that delay, and the
/// longest TTL that it covers. `quorate operator cluster set -lock-delay` replaces it.
///
/// The cluster's own backup undoes no revocation: tokens, permissions, passwords, intentions and the protections of
/// folders stay as they are.
/// Another cluster's backup brings its own tokens, and needs -overwrite unless this cluster is empty.
///
/// The file can also be a Consul snapshot. The command then lists the data that it does not import.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate snapshot restore -dry-run backup.snap\n  \
    quorate snapshot restore backup.snap\n  \
    quorate snapshot restore -identity=key.txt backup.snap.age\n  \
    quorate snapshot restore -http-addr=10.0.0.2:8500 backup.snap")]
pub struct SnapshotRestoreArgs {
    /// Change nothing: check the file, and show the cluster and what a restore would replace and end
    #[arg(long)]
    dry_run: bool,
    /// Let the backup of another cluster replace the data and the tokens of this one
    #[arg(long)]
    overwrite: bool,
    /// Also bring back the deleted tokens, and all permissions and passwords, of this cluster's own backup
    #[arg(long)]
    undo_revocations: bool,
    /// Accept a backup that can have a leaked value which `kv erase` has removed since
    #[arg(long)]
    undo_erasures: bool,
    /// Keep the token that runs this command, also where the backup's tokens replace all others
    #[arg(long)]
    keep_token: bool,
    #[command(flatten)]
    source: BackupFileArgs,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, restore: SnapshotRestoreArgs) -> anyhow::Result<ExitCode> {
    if restore.dry_run {
        return Box::pin(dry_run::run(cx, &restore)).await.map(|()| ExitCode::SUCCESS);
    }
    let client = restore.http.client(cx).await?;
    let mut input = restore.source.open(cx).await?;
    // A pipe can be read only once, so it stays in memory.
    let (is_pipe, mut piped, mut size) = (input.reader.size().is_none(), Vec::new(), 0);
    let checked = input.check(cx, BackupReadPurpose::Verify, |piece| {
        size += piece.len() as u64;
        piped.extend(is_pipe.then_some(piece));
        RestoreCapacity::default().check_file(size)
    });
    if let Some(report) = checked.await?.report {
        write!(cx.err, "{report}")?;
    }
    if !is_pipe {
        input.rewind().await?;
    }
    let bar = super::progress(cx, "Sending", Some(size))?;
    let flags = [
        ("overwrite", restore.overwrite),
        ("undo-revocations", restore.undo_revocations),
        ("undo-erasures", restore.undo_erasures),
        ("keep-token", restore.keep_token),
    ];
    let flags = Vec::from_iter(flags.into_iter().filter_map(|(name, is_set)| is_set.then_some(name)));
    let mut upload = ReportedUpload::begin(&client, size, restore.http.datacenter.as_deref(), &flags).await?;
    let mut piped = piped.into_iter();
    while let Some(piece) = if is_pipe { piped.next() } else { input.next().await? } {
        bar.inc(piece.len() as u64);
        upload.send(piece).await?;
    }
    drop(bar);
    let mut report = super::waiting(cx, "The servers restore it", Some(size), upload.finish()).await??;
    let lock_delay = report.as_mut().and_then(|report| report.lock_delay.take());
    let result = json!({ "Restored": true, "Tokens": report, "LockDelay": lock_delay });
    cx.print(&result, |out| writeln!(out, "Restored snapshot"))?;
    if let Some(delay) = lock_delay {
        writeln!(cx.err, "{delay}")?;
    }
    match report {
        Some(report) => warn_of_tokens(cx, &report)?,
        None if restore.keep_token => {
            writeln!(cx.err, "Warning: this server has ignored -keep-token. Use a token of the backup.")?;
        }
        None => {}
    }
    Ok(ExitCode::SUCCESS)
}

fn warn_of_tokens(cx: &mut CliContext, report: &RestoreReport) -> std::io::Result<()> {
    if report.access_kept {
        writeln!(
            cx.err,
            "Tokens, permissions, passwords, intentions and the protections of folders are unchanged. To restore them \
             too, repeat the command with -undo-revocations."
        )?;
    }
    if report.other_cluster {
        writeln!(
            cx.err,
            "Warning: the backup is of another cluster. Its tokens are valid here now, also its administrator's."
        )?;
    }
    if report.unknown {
        writeln!(cx.err, "Warning: deleted tokens may be valid again. Check them with: quorate acl token list")?;
    }
    if report.revived_count > 0 {
        writeln!(cx.err, "Warning: these deleted tokens are valid again:")?;
        for RevivedToken { accessor_id, description } in &report.revived {
            writeln!(cx.err, "  {accessor_id}  {description:?}")?;
        }
        if let more @ 1.. = report.revived_count.saturating_sub(report.revived.len()) {
            writeln!(cx.err, "  and {more} more, which are among those of: quorate acl token list")?;
        }
        writeln!(cx.err, "To delete one again, run: quorate acl token delete -accessor-id ID")?;
    }
    if !report.revived_users.is_empty() {
        writeln!(
            cx.err,
            "Warning: these users of etcd have their earlier passwords again: {:?}",
            report.revived_users
        )?;
    }
    if report.caller_deleted {
        writeln!(cx.err, "Warning: your token is not in the backup, so it is deleted. Use a token of the backup.")?;
    }
    Ok(())
}

//! `quorate snapshot …`: backups, with Consul's output and exit codes.
//!
//! `save` reports success only after it has read the file back and checked it, as a restore does.

mod inspect;
mod open;
mod restore;
mod save;
mod verify;

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use bytes::Bytes;
use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use quorate_agent::backup::AsyncBackupDecoder;
use quorate_agent::backup::reading::{AgeIdentityFile, BackupReader};
use quorate_state::archive::BackupReadPurpose;
use quorate_state::import::DecodedBackup;

use super::context::CliContext;
use crate::limits;

/// Between two pictures of the spinner.
const TICK: Duration = Duration::from_millis(100);

/// Saves, inspects and restores backups
///
/// A backup is a consistent copy of keys, nodes, services and checks. The servers keep running while a backup is saved
/// or restored.
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate snapshot save backup.snap\n  \
    quorate snapshot inspect backup.snap\n  \
    quorate snapshot open backup.snap\n  \
    quorate snapshot restore backup.snap")]
pub enum SnapshotCommand {
    /// Shows the content of a backup
    Inspect(inspect::SnapshotInspectArgs),
    /// Serves a backup read-only, in the protocols of Consul, etcd and ZooKeeper
    Open(open::SnapshotOpenArgs),
    /// Replaces the content of the cluster with a backup
    Restore(restore::SnapshotRestoreArgs),
    /// Saves a backup to a file
    Save(save::SnapshotSaveArgs),
    /// Compares the cluster with a backup
    Verify(verify::SnapshotVerifyArgs),
}

pub async fn run(cx: &mut CliContext, snapshot: SnapshotCommand) -> anyhow::Result<ExitCode> {
    match snapshot {
        SnapshotCommand::Inspect(inspect) => inspect::run(cx, inspect).await,
        SnapshotCommand::Open(open) => Box::pin(open::run(cx, open)).await,
        SnapshotCommand::Restore(restore) => restore::run(cx, restore).await,
        SnapshotCommand::Save(save) => save::run(cx, save).await,
        SnapshotCommand::Verify(verify) => Box::pin(verify::run(cx, verify)).await,
    }
}

/// The arguments of every command that reads a backup.
#[derive(Args)]
pub(super) struct BackupFileArgs {
    /// The file with the secret key for an encrypted backup, from age-keygen
    #[arg(long, value_name = "FILE")]
    identity: Option<PathBuf>,
    /// A file from `snapshot save`
    pub file: PathBuf,
}

impl BackupFileArgs {
    async fn open(&self, cx: &CliContext) -> anyhow::Result<BackupInput<'_>> {
        BackupInput::open(cx, &self.file, self.identity.as_deref()).await
    }

    /// Reads and checks the file, and keeps its whole state in memory.
    pub async fn load(&self, cx: &CliContext) -> anyhow::Result<Box<DecodedBackup>> {
        let mut input = self.open(cx).await?;
        let mut backup = Box::new(Box::pin(input.check(cx, BackupReadPurpose::Load, |_| Ok(()))).await?);
        backup.archive.chunks = Vec::new();
        Ok(backup)
    }
}

/// A file that a user has named.
struct BackupInput<'a> {
    path: &'a Path,
    reader: BackupReader,
}

impl<'a> BackupInput<'a> {
    async fn open(cx: &CliContext, path: &'a Path, identity: Option<&Path>) -> anyhow::Result<BackupInput<'a>> {
        let opening =
            Box::pin(BackupReader::open(&cx.world, path, AgeIdentityFile { file: identity, option: "-identity" }));
        Ok(BackupInput { path, reader: opening.await.with_context(|| format!("cannot read {}", path.display()))? })
    }

    async fn rewind(&mut self) -> anyhow::Result<()> {
        self.reader.rewind().await.with_context(|| format!("cannot read {}", self.path.display()))
    }

    async fn next(&mut self) -> anyhow::Result<Option<Bytes>> {
        self.reader.next().await.with_context(|| format!("cannot read {}", self.path.display()))
    }

    /// Reads and checks a backup or a snapshot of Consul. `visit` gets each piece of the file.
    async fn check(
        &mut self,
        cx: &CliContext,
        purpose: BackupReadPurpose,
        mut visit: impl FnMut(Bytes) -> crate::error::Result<()>,
    ) -> anyhow::Result<DecodedBackup> {
        let (bar, name) = (progress(cx, "Checking", self.reader.size())?, self.path.display().to_string());
        let mut decoder = AsyncBackupDecoder::new(&cx.world, purpose);
        while let Some(piece) = self.next().await? {
            bar.inc(piece.len() as u64);
            decoder.feed(piece.clone()).await.and_then(|()| visit(piece)).with_context(|| name.clone())?;
        }
        decoder.finish().await.context(name)
    }
}

/// A bar for the bytes of a file, whose size may be unknown.
fn progress(cx: &CliContext, verb: &str, size: Option<u64>) -> anyhow::Result<ProgressBar> {
    let rest = if size.is_some() { "{wide_bar} {bytes}/{total_bytes}" } else { "{bytes}" };
    bar(cx, size, &format!("{verb} {rest}"))
}

/// Shows the work on a file of this size, unless it is small. It disappears when it is dropped.
fn bar(cx: &CliContext, size: Option<u64>, template: &str) -> anyhow::Result<ProgressBar> {
    let is_shown = cx.watched && size.is_none_or(|size| size >= limits::MIB as u64);
    let bar = if is_shown { ProgressBar::new(size.unwrap_or_default()) } else { ProgressBar::hidden() };
    Ok(bar.with_style(ProgressStyle::with_template(template)?).with_finish(ProgressFinish::AndClear))
}

/// Shows a spinner while the servers work.
async fn waiting<T>(
    cx: &CliContext,
    text: &str,
    size: Option<u64>,
    work: impl Future<Output = T>,
) -> anyhow::Result<T> {
    let (bar, mut work) = (bar(cx, size, &format!("{{spinner}} {text} ({{elapsed}})"))?, pin!(work));
    loop {
        match cx.world.timeout(TICK, &mut work).await {
            Some(outcome) => return Ok(outcome),
            None => bar.tick(),
        }
    }
}

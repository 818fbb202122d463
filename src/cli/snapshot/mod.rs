//! `quorate snapshot …`: backups, with Consul's output and exit codes.
//!
//! `save` reports success only after it has read the file back and loaded it, as a restore does.

mod inspect;
mod restore;
mod save;

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Subcommand;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use super::context::Context;
use crate::archive::Archive;
use crate::import::{self, Report};
use crate::limits;

/// Saves, inspects and restores backups
///
/// A backup is a consistent copy of keys, nodes, services and checks. The servers keep running while it is saved or
/// restored.
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate snapshot save backup.snap\n  \
    quorate snapshot inspect backup.snap\n  \
    quorate snapshot restore backup.snap")]
pub enum Snapshot {
    /// Shows the content of a backup
    Inspect(inspect::Inspect),
    /// Replaces the content of the cluster with a backup
    Restore(restore::Restore),
    /// Saves a backup to a file
    Save(save::Save),
}

pub async fn run(cx: &mut Context, snapshot: Snapshot) -> anyhow::Result<ExitCode> {
    match snapshot {
        Snapshot::Inspect(inspect) => inspect::run(cx, inspect).await,
        Snapshot::Restore(restore) => restore::run(cx, restore).await,
        Snapshot::Save(save) => save::run(cx, save).await,
    }
}

/// Reads and checks the content of a backup. A snapshot of Consul comes with the report of its import.
async fn read(
    cx: &Context,
    path: &Path,
    bytes: impl AsRef<[u8]> + Send + 'static,
) -> anyhow::Result<(Archive, Option<Report>)> {
    let (size, now) = (bytes.as_ref().len(), cx.world.clock.wall().0);
    let bar = progress(cx, size, "Checking {wide_bar} {bytes}/{total_bytes}")?;
    let read = cx.world.blocking(move || import::read(&mut bar.wrap_read(bytes.as_ref()), now)).await?;
    read.with_context(|| path.display().to_string())
}

/// A bar for the work on a file of this size. It disappears when it is dropped.
fn progress(cx: &Context, size: usize, template: &str) -> anyhow::Result<ProgressBar> {
    let bar = if cx.watched && size >= limits::MIB { ProgressBar::new(size as u64) } else { ProgressBar::hidden() };
    Ok(bar.with_style(ProgressStyle::with_template(template)?).with_finish(ProgressFinish::AndClear))
}

//! The import from a running etcd or ZooKeeper. It writes to its source only for `-copy-back`.
//!
//! The commands share nothing but the cluster's record of the migration, so each can run on another host, and can be killed
//! at any moment. Start at [`run`], then read `source.rs` and `importer.rs`.

mod check;
mod cutover;
mod diff;
mod etcd;
mod follow;
mod importer;
mod source;
mod target;
mod verify;
mod zookeeper;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::ensure;
use clap::Args;
use indicatif::ProgressBar;
use quorate_state::state::migration::{Migration, MigrationProtocol, MigrationScope};
use quorate_state::state::zookeeper::path;

use self::source::{ImportSource, RecordsByName, SourceSnapshot};
use self::target::ImportTarget;
use super::context::CliContext;
use super::http_flags::HttpFlags;
use crate::api::duration::GoDuration;
use crate::error::Error;

pub use self::etcd::EtcdSource;
pub use self::source::{SourceEndpoint, SourceLogin, tls};
pub use self::zookeeper::ZooKeeperSource;

#[derive(Args)]
pub struct ImportFlags {
    /// Only check sizes, the quota, conflicts and permissions; copy nothing
    #[arg(long, group = "mode")]
    check: bool,
    /// Copy the data, then keep copying the source's changes until -cutover. Until then the copy is read-only
    #[arg(long, group = "mode")]
    follow: bool,
    /// Finish a running -follow import and make the copy writable, unless the source is still changing
    #[arg(long, group = "mode")]
    cutover: bool,
    /// List the differences between the source and the copy, and fail if any exist. A difference also stops -cutover
    #[arg(long, conflicts_with_all = ["check", "follow", "cancel", "copy_back"])]
    verify: bool,
    /// Delete a copy that has not been cut over
    #[arg(long, group = "mode")]
    cancel: bool,
    /// Preview copying this cluster's data back to the source, to undo a cutover
    #[arg(long, group = "mode")]
    copy_back: bool,
    /// Let -copy-back overwrite and delete data in the source
    #[arg(long, requires = "copy_back")]
    overwrite_source: bool,
    /// Skip this prefix or subtree, such as the data of an already migrated program; can be repeated
    #[arg(long, value_name = "PREFIX")]
    exclude: Vec<String>,
    /// Import from a secured source even if anyone could read the copy
    #[arg(long)]
    allow_open: bool,
    /// How long the source must stay unchanged before the copy becomes writable
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = duration)]
    quiet_period: Duration,
    #[command(flatten)]
    http: HttpFlags,
}

impl ImportFlags {
    pub fn scope(&self, protocol: MigrationProtocol, root: &str) -> anyhow::Result<MigrationScope> {
        for name in self.exclude.iter().map(String::as_str).chain([root]) {
            ensure!(
                protocol == MigrationProtocol::Etcd || path::is_valid(name),
                "{name:?} is no path of a node, such as /kafka"
            );
        }
        for name in &self.exclude {
            let is_inside = name != root && protocol.contains(root.as_bytes(), name.as_bytes());
            ensure!(is_inside, "-exclude={name} is not below {root:?}: give the whole prefix or path");
        }
        let mut scope = MigrationScope::new(protocol, root, &self.exclude);
        scope.excluded.sort();
        Ok(scope)
    }
}

pub async fn run<S: ImportSource>(
    cx: &mut CliContext,
    flags: &ImportFlags,
    endpoint: &SourceEndpoint,
) -> anyhow::Result<ExitCode> {
    let target = &ImportTarget::new(flags.http.client(cx).await?, &endpoint.scope);
    // A wrong address or token shows before the source is read.
    target.status().await?;
    if flags.cancel {
        return Box::pin(importer::cancel(cx, target)).await.map(|()| ExitCode::SUCCESS);
    }
    let source: S = endpoint.connect(&cx.world, flags.follow || flags.check).await?;
    let mut job = ImportJob { cx, flags, endpoint, source, target };
    let outcome = match flags {
        ImportFlags { check: true, .. } => Box::pin(job.check_only()).await,
        ImportFlags { follow: true, .. } => Box::pin(job.follow()).await,
        ImportFlags { cutover: true, .. } => Box::pin(job.cut_over()).await,
        ImportFlags { verify: true, .. } => Box::pin(job.verify()).await,
        ImportFlags { copy_back: true, .. } => Box::pin(job.copy_back()).await,
        _ => Box::pin(job.import_once()).await,
    };
    job.source.close().await;
    outcome.map(|()| ExitCode::SUCCESS)
}

/// One run of a command, with its connections to both sides.
struct ImportJob<'a, S> {
    cx: &'a mut CliContext,
    flags: &'a ImportFlags,
    endpoint: &'a SourceEndpoint,
    source: S,
    target: &'a ImportTarget,
}

impl<S: ImportSource> ImportJob<'_, S> {
    /// The migration of this root, if there is one. It must be what the command line says.
    async fn migration(&self) -> anyhow::Result<Option<Migration>> {
        let Some(migration) = self.target.migration().await? else { return Ok(None) };
        let Migration { source, scope: MigrationScope { root, excluded, .. }, .. } = &migration;
        if *source != self.source.identity() || *excluded != self.endpoint.scope.excluded {
            return Err(fatal(format!(
                "{root:?} is being imported from {source}, excluding {excluded:?}. Name the same source and \
                 exclusions, or delete that copy with -cancel"
            )));
        }
        Ok(Some(migration))
    }

    async fn read_source(&mut self) -> anyhow::Result<SourceSnapshot> {
        let bar = self.progress_bar();
        self.source.snapshot(&bar).await
    }

    /// What the cluster has in a scope.
    async fn read_copy(&mut self, scope: &MigrationScope) -> anyhow::Result<RecordsByName> {
        self.target.records(scope, async || self.source.head().await.map(drop)).await
    }

    fn progress_bar(&self) -> ProgressBar {
        if self.cx.watched { ProgressBar::no_length() } else { ProgressBar::hidden() }
    }
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    text.parse().ok().and_then(GoDuration::to_std).ok_or("give a duration such as 5s")
}

/// An error that no retry can cure. The cluster's refusals have the same type.
fn fatal(reason: impl Into<String>) -> anyhow::Error {
    Error::Request(reason.into()).into()
}

fn is_fatal(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(Error::Request(_) | Error::TooLarge(_)))
}

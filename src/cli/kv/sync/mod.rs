//! `quorate kv sync`: keeps a directory equal to a folder, runs a command after each change, and reports the result.
//!
//! It never changes a file because of an error. [`generations`] makes a change atomic, and [`names`] keeps it inside
//! the directory. Start with [`FolderSyncer::follow`].

mod command;
mod generations;
mod names;
pub mod simulate;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use quorate_base::backoff::Backoff;
use quorate_client::folder::reporter::Reporter;
use serde_json::json;

use super::all_keys::AllKeysFlag;
use super::changes::is_marker;
use super::locks::is_lock;
use super::{folder, printable};
use crate::api::duration::GoDuration;
use crate::api::folder::{self as api, Entry, Report};
use crate::api::rollout::{EXECUTABLE_FLAGS, OPT_IN_META};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::folder::Follower;
use crate::client::http::Http;
use crate::limits;
use crate::world::{Instant, World};

use generations::{AtomicDirectory, SyncedFile, SyncedFiles};

pub use names::{RESERVED, collides, parents};

/// How long a stopping `kv sync` tries to delete its report.
const SYNC_FAREWELL: Duration = Duration::from_secs(2);
/// The numbers among which a `kv sync` draws its instance. `kv status` shows it for hosts with one name.
const SYNC_INSTANCES: u64 = 999_999_999_999;
/// Longest error message that `kv sync` reports, in bytes. Less than a server accepts.
const SYNC_ERROR: usize = 1000;

/// Mirrors a folder of keys to a local directory, and runs a command after each change
///
/// Each key becomes a file, and all files change atomically. While the cluster is unreachable, the last synced files
/// stay in place. Files that sync did not write are never deleted. The keys of locks and elections get no files. Sync
/// reports each revision and the result of COMMAND to the cluster, for `kv status`. A failed COMMAND is retried every
/// minute, unless -revert has restored the previous files.
///
/// A COMMAND given as a single argument is run by the shell. COMMAND gets the environment variables
/// QUORATE_SYNC_REVISION, QUORATE_SYNC_DRAFT and QUORATE_SYNC_DIR (a directory with the files of exactly that
/// revision).
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv sync -only-current -revert app/ /etc/app systemctl reload-or-restart app\n  \
    quorate kv sync -check='nginx -t -c $QUORATE_SYNC_DIR/nginx.conf' nginx/ /etc/nginx nginx -s reload\n  \
    quorate kv sync -once app/ ./config\n\n\
    With -once, sync exits with 2 if the cluster does not respond but DIR has the files of an earlier run.")]
pub struct KvSyncArgs {
    /// Sync the folder once, and exit
    #[arg(long)]
    once: bool,
    /// This host's name in `kv status` and in the Host field of canary filters [default: the machine's name]
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    host: Option<String>,
    /// Metadata that canary filters can match in the Meta field; can be repeated
    #[arg(long, value_name = "KEY:VALUE", value_parser = pair)]
    meta: Vec<(String, String)>,
    /// Accept unreviewed drafts from anyone who may write to the folder
    #[arg(long)]
    canary: bool,
    /// A shell command that tests the new files in QUORATE_SYNC_DIR; if the test fails, DIR does not change
    #[arg(long, value_name = "COMMAND", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    check: Option<String>,
    /// If COMMAND fails, restore the previous files and run COMMAND again
    #[arg(long, requires = "command")]
    revert: bool,
    /// Store previous and untested files outside DIR, for programs that read all subdirectories of DIR
    #[arg(long)]
    only_current: bool,
    /// Kill the command or the check after this time
    #[arg(long, default_value = "2m", value_name = "DURATION")]
    command_timeout: GoDuration,
    /// Let the umask set the permissions of secret keys' files too [default: only the owner can read]
    #[arg(long)]
    share_secrets: bool,
    /// Delete all synced files if the folder is empty [default: keep the files and report an error]
    #[arg(long)]
    allow_empty: bool,
    /// Sync only the keys that the token may read [default: keep the files and report an error]
    #[arg(long)]
    partial: bool,
    #[command(flatten)]
    all_keys: AllKeysFlag,
    /// The folder: a key prefix, such as app/
    prefix: String,
    /// The local directory
    dir: PathBuf,
    /// The command to run after each change
    command: Vec<String>,
    #[command(flatten)]
    http: HttpFlags,
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once(':').filter(|(key, _)| !key.is_empty());
    pair.map(|(key, value)| (key.into(), value.into())).ok_or("write it like ring:canary")
}

/// The exit code of `-once` for files that may be old.
const STALE: u8 = 2;

pub async fn run(cx: &mut CliContext, sync: KvSyncArgs) -> anyhow::Result<ExitCode> {
    let timeout = sync.command_timeout.to_std().filter(|timeout| !timeout.is_zero());
    let timeout = timeout.context("-command-timeout must be above 0")?;
    let (http, prefix) = (sync.http.client(cx).await?, folder(&sync.prefix));
    sync.all_keys.check(&prefix)?;
    let name = sync.host.clone().unwrap_or_else(|| cx.world.net.host_name());
    let opt_in = sync.canary.then(|| (OPT_IN_META.0.into(), OPT_IN_META.1.into()));
    let identity = api::Host { host: name.clone(), meta: sync.meta.iter().cloned().chain(opt_in).collect() };
    let follower = Follower::new(&http, &prefix, identity, sync.http.read_options().consistency).partial(sync.partial);
    let directory = AtomicDirectory::open(&cx.world, &sync.dir, &prefix, sync.only_current).await?;
    if sync.revert && directory.revert().await? {
        writeln!(cx.err, "Warning: the command has not succeeded with the last change, so the former files are back")?;
    }
    let reporter = new_reporter(&cx.world, directory.take_instance().await?);
    let mut host = FolderSyncer { sync, timeout, prefix, http, follower, reporter, directory, is_first_draft: false };
    let ended = (cx.ended)();
    if host.sync.once {
        return tokio::select! {
            done = host.once(cx) => done,
            () = ended => bail!("interrupted"),
        };
    }
    // Declare the output a stream now, because the command can end before its first line.
    cx.stream();
    tokio::select! {
        () = host.follow(cx) => {}
        () = ended => {}
    }
    // Otherwise `push -wait` would wait for this host until its report expires.
    cx.world.timeout(SYNC_FAREWELL, host.reporter.forget(&host.http, &host.prefix, &name)).await;
    Ok(ExitCode::SUCCESS)
}

fn new_reporter(world: &World, previous: Option<u64>) -> Reporter {
    Reporter::new(1 + world.entropy.below(SYNC_INSTANCES), previous)
}

struct FolderSyncer {
    sync: KvSyncArgs,
    timeout: Duration,
    prefix: String,
    http: Http,
    follower: Follower,
    reporter: Reporter,
    directory: AtomicDirectory,
    /// Whether all files are from a draft that this process has written into an empty directory.
    is_first_draft: bool,
}

/// What [`FolderSyncer::follow`] remembers between its rounds.
#[derive(Default)]
struct SyncProgress {
    /// When to apply the folder again, even without a change.
    due: Instant,
    last_report: Option<Report>,
    /// Whether the last round has succeeded, so that the cluster has `last_report`.
    is_reported: bool,
}

impl FolderSyncer {
    async fn once(&mut self, cx: &mut CliContext) -> anyhow::Result<ExitCode> {
        match (self.follower.next(Duration::ZERO).await, self.directory.revision().await?) {
            (Err(error), Some(revision)) if error.may_pass() => {
                writeln!(cx.err, "Warning: {error}; the files of revision {revision} stay")?;
                cx.print_json(&Report { revision, error: error.to_string(), ..self.follower.report() })?;
                return Ok(STALE.into());
            }
            (outcome, _) => outcome?,
        };
        let report = self.apply(cx).await;
        if let Err(error) = self.report(&report).await {
            writeln!(cx.err, "Warning: cannot report: {error}")?;
        }
        if !report.error.is_empty() {
            bail!("{}", outcome(&report));
        }
        cx.print(&report, |out| writeln!(out, "{}", outcome(&report)))?;
        Ok(ExitCode::SUCCESS)
    }

    /// Syncs after each change, and never returns. A closed output does not end it, because the files matter more than
    /// the log.
    async fn follow(&mut self, cx: &mut CliContext) {
        let mut backoff = Backoff::new(limits::SYNC_RETRY, limits::SYNC_RETRY_CAP);
        let mut progress = SyncProgress::default();
        loop {
            let outcome = self.sync_next_change(cx, &mut progress).await;
            progress.is_reported = outcome.is_ok();
            let Err(error) = outcome else {
                backoff.reset();
                continue;
            };
            // The pause is random, so that hosts that have lost their cluster together do not return together.
            let max_millis = u64::try_from(backoff.advance().as_millis()).unwrap_or(u64::MAX);
            let pause = Duration::from_millis(max_millis - cx.world.entropy.below(max_millis / 2));
            let cause = format!("{error:#}");
            let _ = writeln!(cx.err, "Warning: {}; the files stay, next try in {pause:?}", printable(&cause));
            cx.world.sleep(pause).await;
        }
    }

    /// Waits until the folder changes or a sync is due, applies the folder, and reports the result to the cluster.
    async fn sync_next_change(&mut self, cx: &mut CliContext, progress: &mut SyncProgress) -> anyhow::Result<()> {
        // The first round does not wait, nor does one after a failure.
        let wait = if progress.is_reported { progress.due.since(cx.world.clock.now()) } else { Duration::ZERO };
        let has_changed = self.follower.next(wait).await?;

        // Without a change, this repairs edited files, repeats a failed command, and renews the report.
        if has_changed || cx.world.clock.now() >= progress.due {
            let report = self.apply(cx).await;
            if progress.last_report.as_ref() != Some(&report) {
                let _ = cx.print_line(&json!(report), |out| writeln!(out, "{}", outcome(&report)));
            }
            let due = cx.world.clock.now() + limits::SYNC_INTERVAL;
            *progress = SyncProgress { due, last_report: Some(report), is_reported: false };
        }

        if !progress.is_reported
            && let Some(report) = &progress.last_report
        {
            self.report(report).await.context("cannot report")?;
        }
        Ok(())
    }

    async fn report(&mut self, report: &Report) -> crate::error::Result<()> {
        self.reporter.report(&self.http, &self.prefix, report).await?;
        // A failure is ignored. Without the stored instance, the next process reports as a rebuilt host does.
        let _ = self.directory.set_instance(self.reporter.instance()).await;
        Ok(())
    }

    /// Applies the folder, and returns the report for the cluster. A failure is the error in that report.
    async fn apply(&mut self, cx: &mut CliContext) -> Report {
        let mut report = self.follower.report();
        if let Err(error) = Box::pin(self.try_apply(cx, &report)).await {
            report.error = match self.directory.current_generation().await {
                Ok(Some((_, kept))) if kept != self.follower.revision() => format!("revision {kept} stays: {error:#}"),
                _ => format!("{error:#}"),
            };
            report.error.truncate(report.error.floor_char_boundary(SYNC_ERROR));
        }
        report
    }

    /// Switches the directory to the folder's files, and runs the command. With -revert, a failed command brings the
    /// former files back.
    async fn try_apply(&mut self, cx: &mut CliContext, report: &Report) -> anyhow::Result<()> {
        self.directory.reopen_if_replaced(&self.sync.dir).await?;
        let files = self.files();
        let has_files = self.directory.has_files().await?;
        // Whether the directory has published files to protect. Those of a first draft may go when it is discarded.
        let has_published = !self.is_first_draft && has_files;
        let is_missing = files.is_empty() && !self.sync.allow_empty;
        // A new cluster, the wrong backup and a mistyped deletion all look like this.
        if is_missing && has_published {
            bail!("the folder is empty, so the files stay: push it, restore a backup, or use -allow-empty");
        }
        if is_missing && !has_files {
            bail!("there is no file under {:?}: check the name, push the folder, or use -allow-empty", self.prefix);
        }
        // With -revert, files that this command has rejected before are not tried again.
        let fingerprint = self.sync.revert.then(|| fingerprint(&files, &self.sync.command));
        if let Some(fingerprint) = fingerprint {
            // Finishes a revert that an error of the disk has interrupted.
            self.directory.revert().await?;
            if let Some(cause) = self.directory.rejection(fingerprint).await {
                bail!("{cause} (reverted)");
            }
        }
        // Tidy even after a failed switch, whose error comes first.
        let generation = self.switch(cx, &files, report).await;
        let tidied = self.directory.tidy().await;
        let generation = generation?;
        tidied?;
        let outcome = self.run_command(cx, &generation, report).await;
        if let (Err(cause), Some(fingerprint)) = (&outcome, fingerprint)
            && self.directory.revert().await.with_context(|| format!("{cause:#}; cannot revert"))?
        {
            match self.reapply_former(cx, fingerprint, &format!("{cause:#}")).await {
                Ok(()) => bail!("{cause:#} (reverted)"),
                Err(error) => bail!("{cause:#} (reverted, and then {error:#})"),
            }
        }
        // A file comes from the draft if it has the draft's revision.
        let mut keys = self.follower.keys().iter();
        let is_drafted = keys.all(|(key, entry)| entry.modify_index == report.revision || !is_file(key, entry));
        self.is_first_draft = !has_published && !report.draft.is_empty() && is_drafted;
        outcome?;
        self.directory.confirm().await
    }

    /// Shows the files if they pass the check, and returns their generation.
    async fn switch(&self, cx: &mut CliContext, files: &SyncedFiles<'_>, report: &Report) -> anyhow::Result<PathBuf> {
        let staged = self.directory.stage(self.follower.revision(), files).await?;
        if staged.is_new && self.sync.check.is_some() {
            let checked = self.execute(cx, ("check", self.sync.check.as_slice()), &staged.path, report).await;
            checked.and(self.directory.clean(&staged, files).await)?;
        }
        self.directory.show(&staged, self.sync.revert).await
    }

    /// Runs the command for the files that a revert has brought back, because a failed restart leaves the program
    /// stopped. Only its success shows that the other files were the cause, so only then are they never tried again.
    async fn reapply_former(&self, cx: &mut CliContext, rejected: u64, cause: &str) -> anyhow::Result<()> {
        let Some((generation, revision)) = self.directory.current_generation().await? else { return Ok(()) };
        self.run_command(cx, &generation, &Report { revision, ..Report::default() }).await?;
        self.directory.set_rejected(rejected, cause).await
    }

    /// Runs the command, unless it has succeeded with this generation.
    async fn run_command(&self, cx: &mut CliContext, generation: &Path, report: &Report) -> anyhow::Result<()> {
        let words = &self.sync.command;
        if words.is_empty() || self.directory.is_applied(generation, words).await {
            return Ok(());
        }
        self.execute(cx, ("command", words), generation, report).await?;
        self.directory.set_applied(generation, words).await
    }

    async fn execute(
        &self,
        cx: &mut CliContext,
        command: (&str, &[String]),
        generation: &Path,
        report: &Report,
    ) -> anyhow::Result<()> {
        let own = [
            ("QUORATE_SYNC_REVISION", Some(report.revision.to_string())),
            ("QUORATE_SYNC_DRAFT", Some(report.draft.clone())),
            ("QUORATE_SYNC_DIR", Some(generation.display().to_string())),
        ];
        let variables = self.sync.http.variables(cx)?.into_iter().chain(own).collect();
        match command::run(&cx.world, command, variables, self.timeout, &mut *cx.out).await {
            Ok(()) => Ok(()),
            Err(failure) if failure.output.is_empty() => bail!("{}", failure.cause),
            // Programs quote the line that they cannot read, so the output could put a secret into the report.
            Err(failure) if self.follower.keys().values().any(|entry| entry.secret) => {
                bail!("{}; its output is only on the host, because the folder has secrets", failure.cause)
            }
            Err(failure) => bail!("{}: {}", failure.cause, failure.output),
        }
    }

    fn files(&self) -> SyncedFiles<'_> {
        let keys =
            self.follower.keys().iter().filter_map(|(key, entry)| Some((key.strip_prefix(&self.prefix)?, entry)));
        let keys = keys.filter(|(name, entry)| is_file(name, entry));
        keys.map(|(name, entry)| {
            (
                name.to_owned(),
                SyncedFile {
                    bytes: &entry.value,
                    private: entry.secret && !self.sync.share_secrets,
                    executable: entry.flags == EXECUTABLE_FLAGS,
                },
            )
        })
        .collect()
    }
}

/// Identifies files together with their command, to remember that they were reverted. Another release may compute
/// another number, and then tries the files once more.
fn fingerprint(files: &SyncedFiles<'_>, command: &[String]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (files, command).hash(&mut hasher);
    hasher.finish()
}

/// The servers leave out the keys of locks, but not before their upgrade is finished.
fn is_file(name: &str, entry: &Entry) -> bool {
    !is_marker(name, &entry.value) && !is_lock(entry.flags)
}

fn outcome(report: &Report) -> String {
    let what = match &*report.draft {
        "" => format!("revision {}", report.revision),
        draft => format!("the draft {draft:?} (revision {})", report.revision),
    };
    match &*report.error {
        "" => format!("Applied {what}"),
        error => format!("Failed to apply {what}: {}", printable(error)),
    }
}

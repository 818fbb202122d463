//! `quorate kv sync`: keeps a directory equal to a folder, runs a command after each change, and reports the result.
//!
//! It never changes a file because of an error. [`generations`] makes a change atomic, and [`names`] keeps it inside
//! the directory. Start with [`Host::follow`].

mod command;
mod generations;
mod names;
pub mod simulate;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use quorate_base::backoff::Backoff;

pub use names::{RESERVED, collides};

use super::changes::{is_lock, is_marker};
use super::{folder, printable};
use crate::api::duration::GoDuration;
use crate::api::folder::{self as api, Entry, Report};
use crate::cli::context::Context;
use crate::cli::http_flags::HttpFlags;
use crate::client::folder::Follower;
use crate::client::http::Http;
use crate::limits;
use crate::world::Instant;
use generations::{Directory, File, Files};

/// Keeps a directory equal to a folder, and runs a command after each change
///
/// All files change at once. Without a cluster, the last files stay. Files that it has not written are never deleted.
/// It reports each revision and the result of the command, for `kv status`. A command that has failed runs again every
/// minute.
///
/// A COMMAND of one word is a line for the shell. It gets QUORATE_SYNC_REVISION, QUORATE_SYNC_DRAFT, and
/// QUORATE_SYNC_DIR with the files of exactly this revision.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv sync app/ /etc/app systemctl reload app\n  \
    quorate kv sync -meta=ring:canary nginx/ /etc/nginx/conf.d 'nginx -t && nginx -s reload'\n  \
    quorate kv sync -once app/ ./config\n\n\
    With -once, it exits with 2 if the cluster does not answer but DIR has the files of an earlier run.")]
pub struct Sync {
    /// Apply the folder once, and exit
    #[arg(long)]
    once: bool,
    /// The name in reports, and Host in the filters of canaries [default: the name of this machine]
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    host: Option<String>,
    /// Meta in the filters of canaries; can be repeated
    #[arg(long, value_name = "KEY:VALUE", value_parser = pair)]
    meta: Vec<(String, String)>,
    /// Kill the command after this time
    #[arg(long, default_value = "2m", value_name = "DURATION")]
    command_timeout: GoDuration,
    /// Let the umask decide who reads the files of secret keys, too [default: only the owner]
    #[arg(long)]
    share_secrets: bool,
    /// Delete all files if the folder is empty [default: keep them, and report an error]
    #[arg(long)]
    allow_empty: bool,
    /// The folder
    prefix: String,
    /// The directory
    dir: PathBuf,
    /// The command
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

pub async fn run(cx: &mut Context, sync: Sync) -> anyhow::Result<ExitCode> {
    let timeout = sync.command_timeout.to_std().filter(|timeout| !timeout.is_zero());
    let timeout = timeout.context("-command-timeout must be above 0")?;
    let (http, prefix) = (sync.http.client(cx).await?, folder(&sync.prefix));
    let name = sync.host.clone().unwrap_or_else(|| cx.world.net.host_name());
    let identity = api::Host { host: name.clone(), meta: sync.meta.iter().cloned().collect() };
    let follower = Follower::new(&http, &prefix, identity, sync.http.read_options().consistency);
    let directory = Directory::open(&cx.world, &sync.dir, &prefix).await?;
    let mut host = Host { sync, timeout, prefix, http, follower, directory, is_first_draft: false };
    let ended = (cx.ended)();
    if host.sync.once {
        return tokio::select! {
            done = host.once(cx) => done,
            () = ended => bail!("interrupted"),
        };
    }
    tokio::select! {
        () = host.follow(cx) => {}
        () = ended => {}
    }
    // Otherwise `push -wait` would wait for this host until its report expires.
    cx.world.timeout(limits::SYNC_FAREWELL, host.http.folder_forget(&host.prefix, &name)).await;
    Ok(ExitCode::SUCCESS)
}

struct Host {
    sync: Sync,
    timeout: Duration,
    prefix: String,
    http: Http,
    follower: Follower,
    directory: Directory,
    /// Whether all files are from a draft that this process has written into an empty directory.
    is_first_draft: bool,
}

impl Host {
    async fn once(&mut self, cx: &mut Context) -> anyhow::Result<ExitCode> {
        match (self.follower.next(Duration::ZERO).await, self.directory.revision().await?) {
            (Err(error), Some(revision)) if error.may_pass() => {
                writeln!(cx.err, "Warning: {error}; the files of revision {revision} stay")?;
                return Ok(STALE.into());
            }
            (outcome, _) => outcome?,
        };
        let report = self.apply(cx).await;
        if let Err(error) = self.http.folder_report(&self.prefix, &report).await {
            writeln!(cx.err, "Warning: cannot report: {error}")?;
        }
        if !report.error.is_empty() {
            bail!("{}", outcome(&report));
        }
        writeln!(cx.out, "{}", outcome(&report))?;
        Ok(ExitCode::SUCCESS)
    }

    /// Never returns. A closed output does not end it, because the files matter more than the log.
    async fn follow(&mut self, cx: &mut Context) {
        let mut backoff = Backoff::new(limits::SYNC_RETRY, limits::SYNC_RETRY_CAP);
        let (mut due, mut last) = (Instant::default(), None::<Report>);
        let mut reported = false;
        loop {
            let wait = if reported { due.since(cx.world.clock.now()) } else { Duration::ZERO };
            let step = async {
                // Without a change, this repairs edited files, repeats a failed command, and renews the report.
                if self.follower.next(wait).await? || cx.world.clock.now() >= due {
                    let report = self.apply(cx).await;
                    if last.as_ref() != Some(&report) {
                        let _ = writeln!(cx.out, "{}", outcome(&report)).and_then(|()| cx.out.flush());
                    }
                    (due, last, reported) = (cx.world.clock.now() + limits::SYNC_INTERVAL, Some(report), false);
                }
                if let Some(report) = last.as_ref().filter(|_| !reported) {
                    self.http.folder_report(&self.prefix, report).await.context("cannot report")?;
                }
                anyhow::Ok(())
            };
            let outcome = step.await;
            reported = outcome.is_ok();
            let Err(error) = outcome else {
                backoff.reset();
                continue;
            };
            // Hosts that have lost their cluster together must not return together.
            let most = u64::try_from(backoff.advance().as_millis()).unwrap_or(u64::MAX);
            let pause = Duration::from_millis(most - cx.world.entropy.below(most / 2));
            let _ = writeln!(
                cx.err,
                "Warning: {}; the files stay, next try in {pause:?}",
                printable(&format!("{error:#}"))
            );
            cx.world.sleep(pause).await;
        }
    }

    async fn apply(&mut self, cx: &mut Context) -> Report {
        let mut report = self.follower.report();
        if let Err(error) = self.try_apply(cx, &report).await {
            report.error = format!("{error:#}");
            report.error.truncate(report.error.floor_char_boundary(limits::SYNC_ERROR));
        }
        report
    }

    async fn try_apply(&mut self, cx: &mut Context, report: &Report) -> anyhow::Result<()> {
        let (files, revision, words) = (self.files(), self.follower.revision(), &self.sync.command);
        let has_published = !self.is_first_draft && self.directory.has_files().await?;
        // A new cluster, the wrong backup and a mistyped deletion all look like this.
        if files.is_empty() && has_published && !self.sync.allow_empty {
            bail!("the folder is empty, so the files stay: push it, restore a backup, or use -allow-empty");
        }
        let generation = self.directory.show(revision, &files).await?;
        let mut keys = self.follower.keys().iter();
        let is_drafted = keys.all(|(key, entry)| entry.modify_index == report.revision || !is_file(key, entry));
        self.is_first_draft = !has_published && !report.draft.is_empty() && is_drafted;
        if words.is_empty() || self.directory.is_applied(&generation, words).await {
            return Ok(());
        }
        let variables = vec![
            ("QUORATE_SYNC_REVISION".into(), report.revision.to_string()),
            ("QUORATE_SYNC_DRAFT".into(), report.draft.clone()),
            ("QUORATE_SYNC_DIR".into(), generation.display().to_string()),
        ];
        match command::run(&cx.world, words, variables, self.timeout, &mut *cx.out).await {
            Ok(()) => self.directory.set_applied(&generation, words).await,
            Err(failure) if failure.output.is_empty() => bail!("{}", failure.cause),
            // Programs quote the line that they cannot read.
            Err(failure) if self.follower.keys().values().any(|entry| entry.secret) => {
                bail!("{}; its output is only on the host, because the folder has secrets", failure.cause)
            }
            Err(failure) => bail!("{}: {}", failure.cause, failure.output),
        }
    }

    fn files(&self) -> Files<'_> {
        let keys =
            self.follower.keys().iter().filter_map(|(key, entry)| Some((key.strip_prefix(&self.prefix)?, entry)));
        let keys = keys.filter(|(name, entry)| is_file(name, entry));
        keys.map(|(name, entry)| {
            (name.to_owned(), File { bytes: &entry.value, private: entry.secret && !self.sync.share_secrets })
        })
        .collect()
    }
}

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

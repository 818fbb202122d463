//! `-wait`: follows a rollout until all its hosts have applied it, one has failed, or the time is over.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail};
use clap::Args;
use serde_json::{Value, json};

use super::undo::RolloutRollback;
use super::{FAILED, read, some, summary, with_state};
use crate::api::duration::GoDuration;
use crate::api::folder::{Content, Push};
use crate::api::rollout::{HostState, RolloutHost};
use crate::cli::context::CliContext;
use crate::cli::kv::printable;
use crate::client::folder::Selection;
use crate::client::http::Http;
use crate::client::kv::ReadOptions;

/// How long `-wait` waits by default for hosts to apply a change.
const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(300);
/// The pause between two queries of `-wait`.
const ROLLOUT_POLL: Duration = Duration::from_millis(50);
/// Timeout of each blocking query of `-wait`. Short, because the end of a draft may not wake the query.
const ROLLOUT_QUERY: Duration = Duration::from_secs(5);

/// The flags of a command that writes.
#[derive(Args)]
pub struct RolloutFlags {
    #[command(flatten)]
    pub watch: RolloutWaitFlags,
    /// Undo the change if a host fails, or if the wait times out
    #[arg(long, requires = "wait")]
    rollback_on_failure: bool,
}

#[derive(Args)]
pub struct RolloutWaitFlags {
    /// Wait until all hosts have applied the change; exit with 2 as soon as a host fails
    #[arg(long)]
    pub wait: bool,
    /// Wait for at least this many hosts, even if fewer have reported so far [default: 1]
    #[arg(long, requires = "wait", value_name = "NUMBER")]
    hosts: Option<usize>,
    /// Also wait for hosts that run a draft, until the draft is published or discarded [default: only warn]
    #[arg(long, requires = "wait")]
    all_hosts: bool,
    /// How long to wait [default: 5m]
    #[arg(long, requires = "wait", value_name = "DURATION")]
    timeout: Option<GoDuration>,
}

/// What the hosts should apply.
pub struct RolloutTarget {
    pub revision: u64,
    /// The change that has made the revision, as a draft or published.
    pub change: Push,
}

enum RolloutWaitOutcome {
    Ended(RolloutWaitResult),
    /// With what is missing.
    TimedOut(String),
}

/// How a wait has ended. The default is no wait.
#[derive(Default)]
pub struct RolloutWaitResult {
    hosts: Option<Vec<RolloutHost>>,
    has_failed: bool,
    is_rolled_back: bool,
    error: Option<anyhow::Error>,
}

impl RolloutWaitResult {
    /// The change is written despite this error, so the JSON must still say so.
    pub fn aborted(error: anyhow::Error) -> RolloutWaitResult {
        RolloutWaitResult { error: Some(error), ..RolloutWaitResult::default() }
    }

    /// Prints the JSON of a command with the outcome of its wait, and returns the exit code.
    pub fn finish(self, cx: &mut CliContext, mut data: Value) -> anyhow::Result<ExitCode> {
        if let Some(hosts) = &self.hosts {
            data["Hosts"] = json!(hosts);
        }
        if self.is_rolled_back {
            data["RolledBack"] = true.into();
        }
        cx.print_json(&data)?;
        match self.error {
            Some(error) => Err(error),
            None if self.has_failed => Ok(FAILED.into()),
            None => Ok(ExitCode::SUCCESS),
        }
    }
}

impl RolloutFlags {
    /// For a change that this command has written. Without `-wait`, it only warns of canaries.
    pub async fn run(
        &self,
        cx: &mut CliContext,
        http: &Http,
        prefix: &str,
        target: &RolloutTarget,
    ) -> anyhow::Result<RolloutWaitResult> {
        if self.rollback_on_failure && target.edits().next().is_some() {
            return Box::pin(self.run_or_undo(cx, http, prefix, target)).await;
        }
        // A token for a part of the folder cannot read the rollout, and its write has succeeded anyway.
        if !self.watch.wait
            && target.change.draft.is_empty()
            && let Ok(rollout) = Box::pin(http.folder_rollout(prefix, None, &ReadOptions::default())).await
        {
            warn_of_canaries(cx, &target.affected(rollout.data.hosts))?;
        }
        self.watch.run(cx, http, prefix, target).await
    }

    async fn run_or_undo(
        &self,
        cx: &mut CliContext,
        http: &Http,
        prefix: &str,
        target: &RolloutTarget,
    ) -> anyhow::Result<RolloutWaitResult> {
        let stays = || format!("cannot roll back, so revision {} stays", target.revision);
        // Read the former values before the wait, because the history may have dropped them by its end.
        let undo = RolloutRollback::prepare(http, prefix, target).await.with_context(stays)?;
        match self.watch.follow(cx, http, prefix, target).await? {
            RolloutWaitOutcome::Ended(waited) if !waited.has_failed => Ok(waited),
            RolloutWaitOutcome::Ended(waited) => {
                if let Some(rollback) = undo.run(cx).await.with_context(stays)? {
                    self.watch.run(cx, http, prefix, &rollback).await?;
                }
                Ok(RolloutWaitResult { is_rolled_back: true, ..waited })
            }
            RolloutWaitOutcome::TimedOut(missing) => {
                undo.run(cx).await.with_context(|| format!("{missing}; {}", stays()))?;
                Ok(RolloutWaitResult { is_rolled_back: true, ..RolloutWaitResult::aborted(anyhow!("{missing}")) })
            }
        }
    }
}

impl RolloutWaitFlags {
    /// Never undoes anything. Returns at once without `-wait`.
    pub async fn run(
        &self,
        cx: &mut CliContext,
        http: &Http,
        prefix: &str,
        target: &RolloutTarget,
    ) -> anyhow::Result<RolloutWaitResult> {
        if !self.wait {
            return Ok(RolloutWaitResult::default());
        }
        match Box::pin(self.follow(cx, http, prefix, target)).await? {
            RolloutWaitOutcome::Ended(waited) => Ok(waited),
            RolloutWaitOutcome::TimedOut(missing) => bail!("revision {} stays, but {missing}", target.revision),
        }
    }

    async fn follow(
        &self,
        cx: &mut CliContext,
        http: &Http,
        prefix: &str,
        target: &RolloutTarget,
    ) -> anyhow::Result<RolloutWaitOutcome> {
        // Whoever reads the log of a job must see what was written, also if the job is killed.
        cx.out.flush()?;
        let timeout = self.timeout.map_or(ROLLOUT_TIMEOUT, |timeout| timeout.to_std().unwrap_or_default());
        let deadline = cx.world.clock.now() + timeout;
        let min = self.hosts.unwrap_or(1);
        let draft = &target.change.draft;
        let mut options = ReadOptions::default();
        let mut printed = String::new();
        // The folder's revision at which the keys of the change were last seen intact.
        let mut checked = target.revision;
        loop {
            let left = deadline.since(cx.world.clock.now());
            options.wait = Some(left.clamp(ROLLOUT_POLL, ROLLOUT_QUERY));
            let response = async {
                let rollout = read(http, prefix, Some(target.revision), draft, &options).await?;
                let mut content = None;
                // The folder has changed again, so read it to check that the change is still in it.
                if draft.is_empty() && rollout.data.folder_revision != checked && target.edits().next().is_some() {
                    content = Some(http.folder_content(prefix, &Selection::default(), &ReadOptions::default()).await?);
                }
                Ok::<_, crate::error::Error>((rollout, content))
            };
            let mut missing = String::new();
            let line = match response.await {
                Ok((rollout, content)) => {
                    content.iter().try_for_each(|content| target.check_intact(&content.data))?;
                    if rollout.data.revision != target.revision {
                        bail!("somebody has replaced the draft {draft:?}");
                    }
                    options.index = rollout.index;
                    checked = rollout.data.folder_revision;
                    let hosts = target.affected(rollout.data.hosts);
                    let summary = summary(&hosts, target, min);
                    missing = some(hosts.iter().filter(|host| self.awaits(host)).map(|host| host.host.clone()), ", ");
                    let has_failed = with_state(&hosts, HostState::Failed).next().is_some();
                    if has_failed || (missing.is_empty() && with_state(&hosts, HostState::Applied).count() >= min) {
                        warn_of_canaries(cx, &hosts)?;
                        writeln!(cx.text_out(), "{summary}")?;
                        return Ok(RolloutWaitOutcome::Ended(RolloutWaitResult {
                            hosts: Some(hosts),
                            has_failed,
                            ..RolloutWaitResult::default()
                        }));
                    }
                    summary
                }
                Err(error) if error.may_pass() => error.to_string(),
                Err(error) => return Err(error).context("cannot read the reports of the hosts"),
            };
            if left.is_zero() {
                let missing =
                    if missing.is_empty() { "is kv sync running?".into() } else { format!("missing: {missing}") };
                return Ok(RolloutWaitOutcome::TimedOut(format!(
                    "the wait has ended after {timeout:?}: {line}; {missing}"
                )));
            }
            if line != printed {
                writeln!(cx.err, "Waiting: {line}")?;
                printed = line;
            }
            // Pause, because each host's report wakes the query, and each response lists all hosts.
            cx.world.sleep(ROLLOUT_POLL).await;
        }
    }

    /// Whether the wait must go on for this host. A lost host may only be restarting, so it gets until the timeout.
    fn awaits(&self, host: &RolloutHost) -> bool {
        host.state != HostState::Applied && (self.all_hosts || host.state != HostState::Canary)
    }
}

fn warn_of_canaries(cx: &mut CliContext, hosts: &[RolloutHost]) -> std::io::Result<()> {
    with_state(hosts, HostState::Canary).try_for_each(|RolloutHost { host, draft, error, .. }| {
        let text = match &**error {
            "" => format!("{host} runs the draft {draft:?}, which can hide this change: publish or discard it"),
            error => format!("{host} has failed with the draft {draft:?}: {error}"),
        };
        writeln!(cx.err, "Warning: the canary {}", printable(&text))
    })
}

impl RolloutTarget {
    pub fn published(revision: u64) -> RolloutTarget {
        RolloutTarget { revision, change: Push::default() }
    }

    /// The keys of the change, each with its value and flags unless it is deleted.
    pub(super) fn edits(&self) -> impl Iterator<Item = (&String, Option<(&Vec<u8>, u64)>)> {
        let written = self.change.set.iter().map(|set| (&set.key, Some((&set.value, set.flags))));
        written.chain(self.change.delete.iter().map(|key| (key, None)))
    }

    /// Fails if the folder no longer has a key as it was published. Hosts with a later revision lack the change.
    pub(super) fn check_intact(&self, now: &Content) -> anyhow::Result<()> {
        let values = BTreeMap::from_iter(now.keys.iter().map(|entry| (&entry.key, (&entry.value, entry.flags))));
        let Some((key, _)) = self.edits().find(|(key, value)| values.get(key).copied() != *value) else {
            return Ok(());
        };
        bail!(
            "revision {} has replaced {} during the wait, by a write or a restore: {key:?} differs. See kv log",
            now.revision,
            self.revision
        )
    }

    /// Leaves out the hosts of subfolders that the change does not touch. Their failures have other causes.
    fn affected(&self, mut hosts: Vec<RolloutHost>) -> Vec<RolloutHost> {
        let keys = BTreeMap::from_iter(self.edits().map(|(key, edit)| (key.as_str(), edit)));
        let touches = |prefix: &str| keys.range(prefix..).next().is_some_and(|(key, _)| key.starts_with(prefix));
        hosts.retain(|host| keys.is_empty() || touches(&host.prefix));
        hosts
    }
}

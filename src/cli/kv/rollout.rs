//! Which hosts have applied a revision: `quorate kv status`, and `-wait` of the commands that publish.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use clap::Args;
use quorate_api::filter::{self, Filter};

use super::{folder, printable};
use crate::api::duration::GoDuration;
use crate::api::folder::{Draft, Host, HostStatus, Push};
use crate::cli::context::Context;
use crate::cli::http_flags::HttpFlags;
use crate::cli::table;
use crate::client::folder::Selection;
use crate::client::http::Http;
use crate::client::kv::ReadOptions;
use crate::limits;

/// Says which hosts have applied which revision of a folder
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv status app/\n  \
    quorate kv status -wait app/            until all hosts have the newest revision\n  \
    quorate kv status -forget=web-3 app/    for a host that is gone\n\n\
    Exits with 2 if a host has failed.")]
pub struct Status {
    /// First delete the report of this host
    #[arg(long, value_name = "HOST")]
    forget: Option<String>,
    #[command(flatten)]
    wait: Wait,
    /// The folder
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
pub struct Wait {
    /// Wait until all hosts have applied it; exit with 2 as soon as one has failed
    #[arg(long)]
    pub wait: bool,
    /// Wait for at least this many hosts, also if fewer have reported so far [default: 1]
    #[arg(long, requires = "wait", value_name = "NUMBER")]
    hosts: Option<usize>,
    /// How long to wait [default: 5m]
    #[arg(long, requires = "wait", value_name = "DURATION")]
    timeout: Option<GoDuration>,
}

/// What the hosts should apply.
pub struct Target {
    pub revision: u64,
    /// The change that has made the revision, as a draft or published.
    pub change: Push,
}

const FAILED: u8 = 2;

pub async fn status(cx: &mut Context, status: Status) -> anyhow::Result<ExitCode> {
    let (client, options, prefix) = (status.http.client(cx).await?, status.http.read_options(), folder(&status.prefix));
    if let Some(host) = &status.forget {
        client.folder_forget(&prefix, host).await?;
    }
    let found = client.folder_status(&prefix, &options).await?.data;
    let target = Target::published(found.revision);
    if status.wait.wait {
        return status.wait.run(cx, &client, &prefix, &target).await;
    }
    if found.hosts.is_empty() {
        writeln!(cx.out, "No host reports on {prefix}, which has revision {}. Hosts run kv sync.", found.revision)?;
        return Ok(ExitCode::SUCCESS);
    }
    let progress = target.progress(&found.hosts, &[]);
    let failed = Vec::from_iter(found.hosts.iter().filter(|host| !host.error.is_empty()));
    writeln!(cx.out, "{}\n", Progress { failed: failed.clone(), ..progress }.summary(&target, 0))?;
    let mut rows = vec![["Host", "Revision", "Draft", "State", "Reported"].map(String::from).to_vec()];
    for host in &found.hosts {
        let state = match host {
            _ if !host.error.is_empty() => "failed",
            _ if !host.draft.is_empty() => "canary",
            _ if host.revision < found.revision => "behind",
            _ => "applied",
        };
        let draft = if host.draft.is_empty() { "-" } else { &host.draft };
        rows.push([&host.host, &host.revision.to_string(), draft, state, &host.time].map(printable).to_vec());
    }
    write!(cx.out, "{}", table::columns(&rows))?;
    Ok(if failed.is_empty() { ExitCode::SUCCESS } else { FAILED.into() })
}

impl Wait {
    /// Returns at once without `-wait`.
    pub async fn run(&self, cx: &mut Context, http: &Http, prefix: &str, target: &Target) -> anyhow::Result<ExitCode> {
        if !self.wait {
            return Ok(ExitCode::SUCCESS);
        }
        let timeout = self.timeout.map_or(limits::ROLLOUT_TIMEOUT, |timeout| timeout.to_std().unwrap_or_default());
        let (deadline, least) = (cx.world.clock.now() + timeout, self.hosts.unwrap_or(1));
        let (mut options, mut printed) = (ReadOptions::default(), String::new());
        let (draft, mut checked) = (&target.change.draft, target.revision);
        loop {
            let left = deadline.since(cx.world.clock.now());
            options.wait = Some(left.clamp(limits::ROLLOUT_POLL, limits::ROLLOUT_QUERY));
            let read = async {
                let status = http.folder_status(prefix, &options).await?;
                let mut drafts = Vec::new();
                if !draft.is_empty() || status.data.hosts.iter().any(|host| !host.draft.is_empty()) {
                    drafts = http.folder_drafts(prefix, &ReadOptions::default()).await?.data;
                }
                let has_moved = draft.is_empty() && status.data.revision != checked;
                let undone = if has_moved { target.undone(http, prefix).await? } else { None };
                Ok::<_, crate::error::Error>((status, drafts, undone))
            };
            let (line, missing) = match read.await {
                Ok((status, _, Some(key))) => bail!(
                    "revision {} has replaced {} during the wait, by a write or a restore: {key:?} differs. See kv log",
                    status.data.revision,
                    target.revision
                ),
                Ok((status, mut drafts, None)) => {
                    (options.index, checked) = (status.index, status.data.revision);
                    drafts.retain(|draft| draft.prefix == prefix);
                    if !draft.is_empty() && !drafts.iter().any(|draft| draft.revision == target.revision) {
                        bail!("somebody has published, replaced or discarded the draft {draft:?}");
                    }
                    let progress = target.progress(&status.data.hosts, &drafts);
                    let summary = progress.summary(target, least);
                    if !progress.failed.is_empty() || (progress.waiting.is_empty() && progress.applied >= least) {
                        for host in progress.others.iter().filter(|host| !host.error.is_empty()) {
                            let text =
                                format!("{} has failed with the draft {:?}: {}", host.host, host.draft, host.error);
                            writeln!(cx.err, "Warning: the canary {}", printable(&text))?;
                        }
                        writeln!(cx.out, "{summary}")?;
                        return Ok(if progress.failed.is_empty() { ExitCode::SUCCESS } else { FAILED.into() });
                    }
                    (summary, some(progress.waiting.iter().map(|host| printable(&host.host)), ", "))
                }
                Err(error) if error.may_pass() => (error.to_string(), String::new()),
                Err(error) => return Err(error).context("cannot read the reports of the hosts"),
            };
            if left.is_zero() {
                let missing =
                    if missing.is_empty() { "is kv sync running?".into() } else { format!("missing: {missing}") };
                bail!(
                    "revision {} stays, but the wait has ended after {timeout:?}: {line}; {missing}",
                    target.revision
                );
            }
            if line != printed {
                writeln!(cx.err, "Waiting: {line}")?;
                printed = line;
            }
            // Each report wakes the query, and its response has all hosts.
            cx.world.sleep(limits::ROLLOUT_POLL).await;
        }
    }
}

#[derive(Default)]
struct Progress<'a> {
    applied: usize,
    waiting: Vec<&'a HostStatus>,
    failed: Vec<&'a HostStatus>,
    /// The canaries of other drafts.
    others: Vec<&'a HostStatus>,
}

impl Target {
    pub fn published(revision: u64) -> Target {
        Target { revision, change: Push::default() }
    }

    /// A key of the change that the folder no longer has as it was published. Hosts with a later revision lack it.
    async fn undone(&self, http: &Http, prefix: &str) -> crate::error::Result<Option<&str>> {
        if self.change.set.is_empty() && self.change.delete.is_empty() {
            return Ok(None);
        }
        let now = http.folder_content(prefix, &Selection::default(), &ReadOptions::default()).await?.data;
        let now = BTreeMap::from_iter(now.keys.iter().map(|entry| (&entry.key, &entry.value)));
        let written = self.change.set.iter().map(|set| (&set.key, Some(&set.value)));
        let mut all = written.chain(self.change.delete.iter().map(|key| (key, None)));
        Ok(all.find(|(key, value)| now.get(key).copied() != *value).map(|(key, _)| key.as_str()))
    }

    /// The canaries of other `drafts` do not count, because their reports name no published revision.
    fn progress<'a>(&self, hosts: &'a [HostStatus], drafts: &[Draft]) -> Progress<'a> {
        // A report has no Meta. So a canary that is chosen by it is known only once it has reported.
        let by_name = filter::paths(&self.change.canary).iter().all(|path| path == "Host");
        let canary = Filter::<Host>::parse(&self.change.canary).ok().filter(|_| by_name);
        let selects = |host: &HostStatus| {
            canary.as_ref().is_some_and(|canary| canary.wants(&Host { host: host.host.clone(), ..Host::default() }))
        };
        let mut progress = Progress::default();
        for host in hosts {
            // A host takes the newest draft that selects it.
            let is_replaced =
                |own: &Draft| !self.change.draft.is_empty() && selects(host) && own.revision < self.revision;
            let own = drafts.iter().find(|draft| draft.name == host.draft && host.draft != self.change.draft);
            let elsewhere = own.is_some_and(|own| !is_replaced(own));
            match host.draft == self.change.draft && host.revision >= self.revision {
                true if host.error.is_empty() => progress.applied += 1,
                true => progress.failed.push(host),
                false if elsewhere => progress.others.push(host),
                false if selects(host) => progress.waiting.push(host),
                false => {}
            }
        }
        progress
    }
}

impl Progress<'_> {
    /// Such as `12 of 14 hosts have 812; web-3 failed: …`.
    fn summary(&self, target: &Target, least: usize) -> String {
        let behind = self.waiting.iter().filter(|host| !self.failed.iter().any(|failed| failed.host == host.host));
        let all = (self.applied + self.failed.len() + behind.count()).max(least);
        let mut text = match &*target.change.draft {
            "" => format!("{} of {all} hosts have {}", self.applied, target.revision),
            draft => format!("{} of {all} canaries have the draft {draft:?}", self.applied),
        };
        if !self.failed.is_empty() {
            let failures = self.failed.iter().map(|host| printable(&format!("{} failed: {}", host.host, host.error)));
            text = format!("{text}; {}", some(failures, "; "));
        }
        text
    }
}

/// Joins the first items, and counts the others.
fn some(items: impl ExactSizeIterator<Item = String>, separator: &str) -> String {
    let more = items.len().saturating_sub(limits::ROLLOUT_NAMES);
    let named = items.take(limits::ROLLOUT_NAMES).chain((more > 0).then(|| format!("and {more} more")));
    Vec::from_iter(named).join(separator)
}

//! `quorate kv draft …`. `kv push -draft` creates one.

use std::process::ExitCode;

use anyhow::{Context as _, bail, ensure};
use clap::{Args, Subcommand};
use serde_json::json;

use super::changes::DiffDetailFlags;
use super::locks::SkippedLockKeys;
use super::review::DraftReview;
use super::rollout::{RolloutFlags, RolloutTarget, RolloutWaitResult};
use super::{folder, printable};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::table;

#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate kv push -draft=pool-size ./config app/\n  \
    quorate kv draft list\n  \
    quorate kv diff -draft=pool-size app/\n  \
    quorate kv draft publish app/ pool-size")]
pub enum DraftCommand {
    /// Deletes a draft; the canary hosts that ran the draft return to the published revision
    Discard(DraftDiscardArgs),
    /// Lists drafts
    List(DraftListArgs),
    /// Publishes a draft as one revision, merged with any later changes to the folder
    ///
    /// If a rule demands a review, or if a file had to be merged, you must approve the result. Either name it with
    /// -revision and -merge, or let the command show it on a terminal, and answer its question.
    Publish(DraftPublishArgs),
}

#[derive(Args)]
#[command(after_help = "Examples:\n  quorate kv draft discard app/ pool-size")]
pub struct DraftDiscardArgs {
    /// The folder: a key prefix, such as app/
    prefix: String,
    /// The name of the draft
    name: String,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
#[command(after_help = "Examples:\n  quorate kv draft list\n  quorate kv draft list app/")]
pub struct DraftListArgs {
    /// The folder [default: all]
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv draft publish -wait app/ pool-size\n  \
    quorate kv draft publish -revision=815 app/ pool-size    only if the draft is unchanged since the review")]
pub struct DraftPublishArgs {
    /// Publish only if the draft is still at this revision, as printed by `kv diff -draft`
    #[arg(long)]
    revision: Option<u64>,
    /// Publish only if the merged files have this digest, which `kv diff -draft` prints after a merge
    #[arg(long, value_name = "DIGEST", requires = "revision")]
    merge: Option<String>,
    /// Publish even if the draft has failed on a canary host
    #[arg(long)]
    force: bool,
    /// Leave out the files that a lock uses, instead of failing
    #[arg(long)]
    partial: bool,
    #[command(flatten)]
    wait: RolloutFlags,
    #[command(flatten)]
    detail: DiffDetailFlags,
    /// The folder: a key prefix, such as app/
    prefix: String,
    /// The name of the draft
    name: String,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, drafts: DraftCommand) -> anyhow::Result<ExitCode> {
    match drafts {
        DraftCommand::Discard(command) => discard(cx, command).await,
        DraftCommand::List(command) => list(cx, command).await,
        DraftCommand::Publish(command) => publish(cx, command).await,
    }
}

async fn discard(cx: &mut CliContext, discard: DraftDiscardArgs) -> anyhow::Result<ExitCode> {
    let (client, prefix, name) = (discard.http.client(cx).await?, folder(&discard.prefix), discard.name);
    // A mistyped name must not look as if the canaries were back.
    let drafts = client.folder_drafts(&prefix, &discard.http.read_options()).await?.data;
    let found = drafts.iter().find(|draft| draft.prefix == prefix && draft.name == name);
    found.with_context(|| format!("{prefix:?} has no draft {name:?}: see kv draft list"))?;
    client.folder_discard(&prefix, &name).await?;
    let discarded = json!({ "Prefix": prefix, "Name": name });
    cx.print(&discarded, |out| writeln!(out, "Success! Discarded the draft {name:?} of {prefix}"))?;
    Ok(ExitCode::SUCCESS)
}

async fn list(cx: &mut CliContext, list: DraftListArgs) -> anyhow::Result<ExitCode> {
    let client = list.http.client(cx).await?;
    let head = ["Prefix", "Name", "Revision", "Base", "Keys", "Time", "Author", "Canary", "Message"];
    let mut rows = vec![head.map(String::from).to_vec()];
    let drafts = client.folder_drafts(&folder(&list.prefix), &list.http.read_options()).await?.data;
    cx.print_json(&drafts)?;
    for draft in drafts {
        let [revision, base, keys] = [draft.revision, draft.base, draft.keys].map(|number| number.to_string());
        let author = super::author(&draft.author, &draft.accessor);
        let cells = [draft.prefix, draft.name, revision, base, keys, draft.time, author, draft.canary, draft.message];
        rows.push(cells.map(|cell| if cell.is_empty() { "-".into() } else { printable(&cell) }).to_vec());
    }
    write!(cx.text_out(), "{}", table::columns(&rows))?;
    Ok(ExitCode::SUCCESS)
}

async fn publish(cx: &mut CliContext, publish: DraftPublishArgs) -> anyhow::Result<ExitCode> {
    let (client, options) = (publish.http.client(cx).await?, publish.http.read_options());
    let (prefix, name) = (folder(&publish.prefix), publish.name);
    let review = DraftReview::read(&client, &prefix, &name, &options).await?;
    let reviewed = review.preview.draft_revision;
    if let Some(other) = publish.revision.filter(|other| *other != reviewed) {
        bail!("the draft has revision {reviewed}, and not {other}: review it again with kv diff -draft");
    }
    if publish.revision.is_some() && publish.merge.unwrap_or_default() != review.preview.merge {
        bail!("the draft now merges into another result: review it again with kv diff -draft, which prints its -merge");
    }
    review.print(cx.text_out(), &publish.detail)?;
    // The servers refuse a conflict, and name it.
    if publish.revision.is_none() && review.needs_approval() && !review.has_conflict() {
        let flags = review.approval();
        ensure!(cx.confirm("Publish this?")?, "nothing was published. If you approve the change above, add: {flags}");
    }
    let mut changes = review.changes();
    let request = client.folder_extended_publish(&prefix, &name, &review.preview, publish.force, publish.partial);
    let written = super::busy(cx, "publishing", request).await?;
    let revision = written.revision;
    let mut skipped = SkippedLockKeys::default();
    skipped.add_written(cx, &written)?;
    changes.drop_skipped(&skipped);
    if changes.is_empty() && !written.skipped.is_empty() {
        writeln!(cx.text_out(), "No key was written, and the draft is gone. The folder has revision {revision}.")?;
    } else {
        writeln!(cx.text_out(), "Success! Published revision {revision} of {prefix}")?;
    }
    let target = RolloutTarget { revision, change: changes.request() };
    let waited = publish.wait.run(cx, &client, &prefix, &target).await.unwrap_or_else(RolloutWaitResult::aborted);
    let mut data = skipped.added_to(review.json(&publish.detail, &changes));
    data["Revision"] = revision.into();
    waited.finish(cx, data)
}

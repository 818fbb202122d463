//! `quorate kv diff`.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::bail;
use clap::{ArgGroup, Args};
use serde_json::json;

use super::changes::{DiffDetailFlags, FolderDiff, SecretKeyRules, is_marker, values};
use super::locks::FolderWithLocks;
use super::review::DraftReview;
use super::{directory, folder};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::folder::Selection;
use crate::client::kv::ReadOptions;

/// Compares a folder with an earlier revision, a draft, another folder or a local directory
///
/// Lines marked `-` come from PREFIX, in its current state or at the revision given by -from. Lines marked `+` come
/// from the revision, draft, folder or directory that you compare PREFIX with. The keys of locks are left out.
#[derive(Args)]
#[command(group(ArgGroup::new("sides").required(true).multiple(true)))]
#[command(after_help = "Examples:\n  \
    quorate kv diff -from=812 app/                 what has changed since revision 812\n  \
    quorate kv diff -from=812 -to=815 app/\n  \
    quorate kv diff -draft=pool-size app/          what this draft would change\n  \
    quorate kv diff -to-prefix=staging/app/ app/\n  \
    quorate kv diff -to-datacenter=dc2 app/\n  \
    quorate kv diff -dir=./config app/             what `push -prune` would change")]
pub struct KvDiffArgs {
    /// Read PREFIX as it was at this revision
    #[arg(long, value_name = "REVISION", group = "sides")]
    from: Option<u64>,
    /// Compare with this revision
    #[arg(long, value_name = "REVISION", group = "sides")]
    to: Option<u64>,
    /// Compare with this folder
    #[arg(long, value_name = "PREFIX", group = "sides")]
    to_prefix: Option<String>,
    /// Compare with the folder in this datacenter
    #[arg(long, value_name = "NAME", group = "sides")]
    to_datacenter: Option<String>,
    /// Compare with this draft
    #[arg(long, value_name = "NAME", group = "sides", conflicts_with = "to")]
    draft: Option<String>,
    /// Compare with the files of this directory
    #[arg(long, group = "sides", conflicts_with_all = ["to", "to_prefix", "to_datacenter", "draft"])]
    dir: Option<PathBuf>,
    /// Leave out the files of -dir that git ignores
    #[arg(long, requires = "dir")]
    gitignore: bool,
    /// Exit with 2 if there are differences
    #[arg(long)]
    exit_code: bool,
    /// Let -exit-code judge only the keys that the token may read
    #[arg(long, requires = "exit_code")]
    partial: bool,
    #[command(flatten)]
    detail: DiffDetailFlags,
    /// The folder: a key prefix, such as app/
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

const DIFFERENT: u8 = 2;

pub async fn run(cx: &mut CliContext, diff: KvDiffArgs) -> anyhow::Result<ExitCode> {
    let (client, options) = (diff.http.client(cx).await?, diff.http.read_options());
    let prefix = folder(&diff.prefix);
    // With only -draft, show what publishing would do: the draft merged with the later changes of the folder.
    let has_other_side = diff.from.is_some() || diff.to_prefix.is_some() || diff.to_datacenter.is_some();
    if let Some(draft) = diff.draft.as_ref().filter(|_| !has_other_side) {
        let review = DraftReview::read(&client, &prefix, draft, &options).await?;
        writeln!(cx.text_out(), "Draft {draft:?} has revision {}.", review.preview.draft_revision)?;
        review.print(cx.text_out(), &diff.detail)?;
        if !review.preview.merge.is_empty() {
            writeln!(
                cx.text_out(),
                "To approve exactly this result, add to -revision: -merge={}",
                review.preview.merge
            )?;
        }
        let mut data = review.json(&diff.detail, &review.changes());
        if !review.skipped().is_empty() {
            data["Skipped"] = json!(review.skipped());
        }
        cx.print_json(&data)?;
        return Ok(exit_code(diff.exit_code, &review.changes()));
    }
    let base =
        FolderWithLocks::read(&client, &prefix, &Selection { at: diff.from, ..Selection::default() }, &options).await?;
    let mut old = values(&prefix, &base.files);
    let mut data = json!({ "Prefix": prefix });
    let new = match &diff.dir {
        Some(dir) => {
            old.retain(|name, value| !is_marker(name, &value.bytes));
            let mut new = directory::read(cx, dir, &mut old, diff.gitignore).await?.values;
            base.spare_locks(&prefix, &mut new);
            new
        }
        None => {
            let other = diff.to_prefix.as_deref().map_or(prefix.clone(), folder);
            let selection = Selection { at: diff.to, draft: diff.draft.clone(), ..Selection::default() };
            let datacenter = diff.to_datacenter.or(options.datacenter.clone());
            let options = ReadOptions { datacenter, ..options.clone() };
            let content = FolderWithLocks::read(&client, &other, &selection, &options).await?.files;
            if let Some(draft) = &diff.draft {
                writeln!(cx.text_out(), "Draft {draft:?} has revision {}.", content.draft_revision)?;
                data["DraftRevision"] = content.draft_revision.into();
            }
            values(&other, &content)
        }
    };
    if diff.exit_code {
        super::all_keys::check_whole(cx, diff.partial)?;
    }
    if old.is_empty() && new.is_empty() {
        bail!(
            "neither side has a key under {prefix:?}: name a folder, or see the changes of one key with kv log -patch"
        );
    }
    let changes = FolderDiff::between(&prefix, &old, &new);
    let secrets = SecretKeyRules::read(&client, &base.files, &options).await?;
    data["Changes"] = json!(changes.listed(&diff.detail, &secrets));
    cx.print(&data, |out| changes.print(out, &diff.detail, &secrets))?;
    Ok(exit_code(diff.exit_code, &changes))
}

fn exit_code(is_wanted: bool, changes: &FolderDiff<'_>) -> ExitCode {
    if is_wanted && !changes.is_empty() { DIFFERENT.into() } else { ExitCode::SUCCESS }
}

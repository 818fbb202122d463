//! `quorate kv promote`.

use std::process::ExitCode;

use anyhow::{bail, ensure};
use clap::Args;

use super::changes::{FolderDiff, FolderValue, SecretKeyRules, is_marker, values};
use super::folder;
use super::locks::{FolderWithLocks, SkippedLockKeys};
use super::push::{SubmitFlags, check_collisions, unwritten};
use crate::api::glob;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::folder::Selection;

/// Creates a draft that copies the changes in one folder to another folder
///
/// The command prints the differences and stores them as a draft of TARGET, without publishing the draft. Without
/// -draft, the draft is named after the revision of SOURCE. Patterns can contain * and **, as in .gitignore. The keys
/// of locks are skipped in both folders.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv promote -dry-run staging/ prod/\n  \
    quorate kv promote -draft=release -exclude=db.yaml -exclude='*.pem' staging/ prod/\n  \
    quorate kv promote -only=routes/ -prune staging/ prod/")]
pub struct KvPromoteArgs {
    /// Leave files that match this pattern unchanged in TARGET; can be repeated
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<String>,
    /// Promote only files that match this pattern; can be repeated
    #[arg(long, value_name = "PATTERN")]
    only: Vec<String>,
    /// Also delete the keys of TARGET that are not in SOURCE
    #[arg(long)]
    prune: bool,
    /// Read SOURCE as it was at this revision
    #[arg(long, value_name = "REVISION")]
    from: Option<u64>,
    #[command(flatten)]
    submit: SubmitFlags,
    /// The folder that has the changes
    source: String,
    /// The folder that gets the draft
    target: String,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, promote: KvPromoteArgs) -> anyhow::Result<ExitCode> {
    let KvPromoteArgs { exclude, only, prune, from, mut submit, source, target, http } = promote;
    let source = folder(&source);
    let target = folder(&target);
    ensure!(
        !source.starts_with(&target) && !target.starts_with(&source),
        "{source:?} and {target:?} overlap: name two separate folders"
    );
    let client = http.client(cx).await?;
    let options = http.read_options();
    let origin =
        FolderWithLocks::read(&client, &source, &Selection { at: from, ..Selection::default() }, &options).await?;
    let promoted = &origin.files;
    ensure!(!promoted.keys.is_empty(), "there is no key under {source:?}: name the folder that has the changes");
    submit.draft.get_or_insert_with(|| format!("promote-{}", promoted.revision));
    submit.message.get_or_insert_with(|| format!("Promote revision {} of {source}", promoted.revision));
    let now = submit.base(&client, &target, &http).await?;
    super::all_keys::check_whole(cx, submit.partial)?;

    // `old` has the files of the target, and `new` those of the source. `spared` names the target's locks that the
    // change would otherwise overwrite or delete.
    let mut old = values(&target, &now.files);
    old.retain(|name, value| !is_marker(name, &value.bytes));
    let mut new = values(&source, promoted);
    let mut spared = now.spare_locks(&target, &mut new);
    for pattern in exclude.iter().chain(&only) {
        let files = old.keys().chain(new.keys()).map(String::as_str);
        let mut names = files.chain(origin.locks(&source)).chain(now.locks(&target));
        if !names.any(|name| glob::matches(pattern, name.as_bytes())) {
            writeln!(cx.err, "Warning: the pattern {pattern:?} matches no file of either folder")?;
        }
    }
    // Whether -only and -exclude select a name.
    let is_named = |name: &str| {
        let matches = |patterns: &[String]| patterns.iter().any(|pattern| glob::matches(pattern, name.as_bytes()));
        !matches(&exclude) && (only.is_empty() || matches(&only))
    };
    let is_chosen = |name: &str, value: &FolderValue| !is_marker(name, &value.bytes) && is_named(name);
    new.retain(|name, value| is_chosen(name, value));
    // A new file must not collide with a key that remains in the target, as `a` would with `a/b`.
    let staying = old.keys().map(String::as_str).filter(|name| !(prune && is_named(name)));
    check_collisions(&target, staying.chain(now.locks(&target)), &old, &new, "use -prune")?;
    old.retain(|name, _| is_named(name));
    if prune {
        spared.extend(now.locks(&target).filter(|name| !new.contains_key(*name)).map(String::from));
    }
    let mut skipped = SkippedLockKeys::default();
    skipped.add(cx, origin.locks(&source).filter(|name| is_named(name)).map(|name| format!("{source}{name}")))?;
    skipped.add(cx, spared.iter().filter(|name| is_named(name)).map(|name| format!("{target}{name}")))?;

    let secrets = SecretKeyRules::read(&client, &now.files, &options).await?;
    if let Some((name, _)) =
        new.iter().find(|(name, value)| value.secret && !secrets.covers(&format!("{target}{name}")))
    {
        bail!(
            "{name:?} is secret in {source:?}, and would not be in {target:?}: -exclude it, or set a rule with -secret"
        );
    }
    let mut changes = FolderDiff::between(&target, &old, &new);
    let kept = if prune { 0 } else { changes.drop_deletions() };
    if kept > 0 {
        writeln!(cx.err, "Keys that {source} lacks stay: {kept}. -prune deletes them.")?;
    }
    if changes.is_empty() {
        let data = skipped.added_to(unwritten(&target, now.files.revision));
        cx.print(&data, |out| writeln!(out, "No differences, so no draft was stored."))?;
        return Ok(ExitCode::SUCCESS);
    }
    submit.run(cx, &client, &http, &target, &now.files, (&new, changes, skipped)).await
}

//! `quorate kv promote`.

use std::process::ExitCode;

use anyhow::{bail, ensure};
use clap::Args;

use super::changes::{Changes, Secrets, Value, is_marker, leave_out_locks, values};
use super::folder;
use super::push::{Submit, check_collisions, unwritten};
use crate::api::glob;
use crate::cli::context::Context;
use crate::cli::http_flags::HttpFlags;
use crate::client::folder::Selection;

/// Creates a draft that copies the changes in one folder to another folder
///
/// The command prints the differences and stores them as a draft of TARGET, without publishing the draft. Without
/// -draft, the draft is named after the revision of SOURCE. Patterns can contain * and **, as in .gitignore.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv promote -dry-run staging/ prod/\n  \
    quorate kv promote -draft=release -exclude=db.yaml -exclude='*.pem' staging/ prod/\n  \
    quorate kv promote -only=routes/ -prune staging/ prod/")]
pub struct Promote {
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
    submit: Submit,
    /// The folder that has the changes
    source: String,
    /// The folder that gets the draft
    target: String,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut Context, promote: Promote) -> anyhow::Result<ExitCode> {
    let Promote { exclude, only, prune, from, mut submit, source, target, http } = promote;
    let source = folder(&source);
    let target = folder(&target);
    ensure!(
        !source.starts_with(&target) && !target.starts_with(&source),
        "{source:?} and {target:?} overlap: name two separate folders"
    );
    let client = http.client(cx).await?;
    let options = http.read_options();
    let promoted =
        client.folder_content(&source, &Selection { at: from, ..Selection::default() }, &options).await?.data;
    ensure!(!promoted.keys.is_empty(), "there is no key under {source:?}: name the folder that has the changes");
    submit.draft.get_or_insert_with(|| format!("promote-{}", promoted.revision));
    submit.message.get_or_insert_with(|| format!("Promote revision {} of {source}", promoted.revision));
    let now = submit.base(&client, &target, &http).await?;

    let mut all = values(&target, &now);
    all.retain(|name, value| !is_marker(name, &value.bytes));
    let mut old = all.clone();
    let mut new = values(&source, &promoted);
    leave_out_locks(&mut old, &mut new);
    for pattern in exclude.iter().chain(&only) {
        if !old.keys().chain(new.keys()).any(|name| glob::matches(pattern, name.as_bytes())) {
            writeln!(cx.err, "Warning: the pattern {pattern:?} matches no file of either folder")?;
        }
    }
    let is_chosen = |name: &str, value: &Value| {
        let matches = |patterns: &[String]| patterns.iter().any(|pattern| glob::matches(pattern, name.as_bytes()));
        !is_marker(name, &value.bytes) && !matches(&exclude) && (only.is_empty() || matches(&only))
    };
    new.retain(|name, value| is_chosen(name, value));
    let staying = all.iter().filter(|(name, value)| !(prune && old.contains_key(*name) && is_chosen(name, value)));
    check_collisions(&target, staying.map(|(name, _)| name), &old, &new, "use -prune")?;
    old.retain(|name, value| is_chosen(name, value));

    let secrets = Secrets::read(&client, &now, &options).await?;
    if let Some((name, _)) =
        new.iter().find(|(name, value)| value.secret && !secrets.covers(&format!("{target}{name}")))
    {
        bail!(
            "{name:?} is secret in {source:?}, and would not be in {target:?}: -exclude it, or set a rule with -secret"
        );
    }
    let mut changes = Changes::between(&target, &old, &new);
    let kept = if prune { 0 } else { changes.drop_deletions() };
    if kept > 0 {
        writeln!(cx.err, "Keys that {source} lacks stay: {kept}. -prune deletes them.")?;
    }
    if changes.is_empty() {
        cx.print(&unwritten(&target, now.revision), |out| writeln!(out, "No differences, so no draft was stored."))?;
        return Ok(ExitCode::SUCCESS);
    }
    submit.run(cx, &client, &http, &target, &now, (&new, &changes)).await
}

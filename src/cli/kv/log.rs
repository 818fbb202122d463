//! `quorate kv log`.

use std::process::ExitCode;

use clap::Args;
use serde_json::{Value, json};

use super::changes::{DiffDetailFlags, FolderDiff, SecretKeyRules, values};
use super::printable;
use crate::api::folder::{ExtendedLogEntry, LogEntry, RuleChange};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::folder::Selection;
use crate::client::http::Http;

/// Shows who changed the keys under a prefix, when and why
///
/// A key's changes are logged only if a folder rule keeps versions of the key: see `kv rule set`. Changes to the rules
/// themselves are always logged.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv log app/\n  \
    quorate kv log -patch -limit=3 app/db.yaml    with the lines that have changed\n  \
    quorate kv log -before=812 app/               older changes")]
pub struct KvLogArgs {
    /// The maximum number of revisions to show
    #[arg(long, default_value_t = 20, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    limit: u64,
    /// Show only revisions older than this revision
    #[arg(long, value_name = "REVISION")]
    before: Option<u64>,
    /// Also print the lines that have changed
    #[arg(long)]
    patch: bool,
    #[command(flatten)]
    detail: DiffDetailFlags,
    /// A folder, a key, or any other prefix
    #[arg(default_value = "", hide_default_value = true)]
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

const GONE: u16 = 410;

pub async fn run(cx: &mut CliContext, log: KvLogArgs) -> anyhow::Result<ExitCode> {
    let (client, options) = (log.http.client(cx).await?, log.http.read_options());
    let prefix = super::key(&log.prefix);
    let (mut left, mut before) = (log.limit, log.before);
    let mut listed = Vec::new();
    // The server bounds a page.
    while left > 0 {
        let entries = client.folder_extended_log(prefix, left, before, &options).await?.data;
        let Some(last) = entries.last() else { break };
        before = Some(last.entry.revision);
        left = left.saturating_sub(entries.len() as u64);
        for extended in &entries {
            let ExtendedLogEntry { entry, rule, .. } = extended;
            let mut data = json!(extended);
            head(cx, entry)?;
            rule.iter().try_for_each(|change| rule_change(cx, change))?;
            if !(log.patch && rule.is_none() && patch(cx, &client, &log, entry.revision, &mut data).await?) {
                keys(cx, entry)?;
            }
            writeln!(cx.text_out())?;
            listed.extend(cx.is_json().then_some(data));
        }
    }
    cx.print_json(&listed)?;
    if before.is_none() {
        writeln!(cx.err, "No versions under {prefix:?}. A rule keeps them: quorate kv rule set PREFIX")?;
    }
    Ok(ExitCode::SUCCESS)
}

fn head(cx: &mut CliContext, entry: &LogEntry) -> std::io::Result<()> {
    let author = super::author(&entry.author, &entry.accessor);
    writeln!(
        cx.text_out(),
        "{}",
        format!("revision {}  {}  {author}", entry.revision, printable(&entry.time)).trim_end()
    )?;
    entry.message.lines().try_for_each(|line| writeln!(cx.text_out(), "    {}", printable(line)))
}

fn rule_change(cx: &mut CliContext, RuleChange { prefix, before, after, .. }: &RuleChange) -> std::io::Result<()> {
    let line = match (before.join(" "), after.join(" ")) {
        (before, after) if before.is_empty() => format!("created the rule of {prefix:?}: {after}"),
        (before, after) if after.is_empty() => format!("deleted the rule of {prefix:?}: {before}"),
        (before, after) => format!("changed the rule of {prefix:?}: {before} -> {after}"),
    };
    writeln!(cx.text_out(), "{}", printable(&line))
}

fn keys(cx: &mut CliContext, entry: &LogEntry) -> std::io::Result<()> {
    for key in &entry.keys {
        let verb = if key.deleted { "deleted" } else { "wrote" };
        writeln!(cx.text_out(), "{verb} {}{}", printable(&key.key), if key.erased { " (erased)" } else { "" })?;
    }
    Ok(())
}

/// Returns whether there was a difference to print. It also adds the difference to `data`.
async fn patch(
    cx: &mut CliContext,
    client: &Http,
    log: &KvLogArgs,
    revision: u64,
    data: &mut Value,
) -> anyhow::Result<bool> {
    let (prefix, options) = (super::key(&log.prefix), log.http.read_options());
    let mut sides = Vec::new();
    for at in [revision.saturating_sub(1), revision] {
        match client.folder_content(prefix, &Selection { at: Some(at), ..Selection::default() }, &options).await {
            Err(error) if error.http_status() == Some(GONE) => {
                writeln!(cx.text_out(), "(no patch, because the values at revision {at} are gone)")?;
                return Ok(false);
            }
            content => sides.push(content?.data),
        }
    }
    let (old, new) = (values(prefix, &sides[0]), values(prefix, &sides[1]));
    let changes = FolderDiff::between(prefix, &old, &new);
    if !changes.is_empty() {
        let secrets = SecretKeyRules::read(client, &sides[1], &options).await?;
        changes.print(cx.text_out(), &log.detail, &secrets)?;
        data["Changes"] = json!(changes.listed(&log.detail, &secrets));
    }
    Ok(!changes.is_empty())
}

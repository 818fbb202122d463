//! `quorate kv rule …`.

use std::process::ExitCode;

use anyhow::bail;
use clap::{Args, Subcommand};

use super::printable;
use crate::api::folder::{FORMATS, Rule};
use crate::cli::context::Context;
use crate::cli::http_flags::HttpFlags;
use crate::cli::table;

const DEFAULT_VERSIONS: u32 = 50;

#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate kv rule set -versions=50 -format=auto app/\n  \
    quorate kv rule list\n  \
    quorate kv rule delete app/")]
pub enum Rules {
    /// Deletes the rule of a prefix, and the versions that only this rule keeps
    Delete(Delete),
    /// Lists the rules
    List(List),
    /// Creates or replaces the rule of a prefix
    ///
    /// A key follows only the rule with the longest prefix. A rule is replaced as a whole, so repeat the flags that
    /// should stay. Only -versions stays by itself, because a lower number deletes versions.
    Set(Set),
}

#[derive(Args)]
#[command(after_help = "Examples:\n  quorate kv rule delete app/")]
pub struct Delete {
    /// The prefix, as `kv rule list` shows it
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
#[command(after_help = "Examples:\n  quorate kv rule list\n  quorate kv rule list -json    with the schemas")]
pub struct List {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv rule set -versions=50 -format=auto app/\n  \
    quorate kv rule set -format=json -schema=@limits.schema.json app/limits/\n  \
    quorate kv rule set -secret -review app/passwords/")]
pub struct Set {
    #[arg(long, value_name = "NUMBER", help = format!(
        "The versions to keep of each key [default: as in the rule that applies now, or else {DEFAULT_VERSIONS}]"
    ))]
    versions: Option<u32>,
    /// Refuse values that do not have this format; auto goes by the ending of the key
    #[arg(long, value_parser = FORMATS)]
    format: Option<String>,
    /// Refuse values that do not match this JSON Schema: its text, @FILE, or - for standard input
    #[arg(long)]
    schema: Option<String>,
    /// Mask the values in diffs and on the web page
    #[arg(long)]
    secret: bool,
    /// Accept changes only as drafts, which another token must publish
    #[arg(long)]
    review: bool,
    /// The prefix of the keys
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut Context, rules: Rules) -> anyhow::Result<ExitCode> {
    match rules {
        Rules::Delete(command) => delete(cx, command).await?,
        Rules::List(command) => list(cx, command).await?,
        Rules::Set(command) => set(cx, command).await?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn delete(cx: &mut Context, delete: Delete) -> anyhow::Result<()> {
    let (client, prefix) = (delete.http.client(cx).await?, super::key(&delete.prefix));
    if !client.folder_rules(&delete.http.read_options()).await?.data.iter().any(|rule| rule.prefix == prefix) {
        bail!("no rule has the prefix {prefix:?}: see kv rule list");
    }
    client.folder_delete_rule(prefix).await?;
    Ok(writeln!(cx.out, "Success! Deleted the rule of: {prefix}")?)
}

async fn list(cx: &mut Context, list: List) -> anyhow::Result<()> {
    let rules = list.http.client(cx).await?.folder_rules(&list.http.read_options()).await?.data;
    if list.json {
        return Ok(writeln!(cx.out, "{}", serde_json::to_string_pretty(&rules)?)?);
    }
    let mut rows = vec![["Prefix", "Versions", "Format", "Schema", "Secret", "Review"].map(String::from).to_vec()];
    for rule in &rules {
        let yes = |set: bool| if set { "yes" } else { "-" };
        let (prefix, versions) = (if rule.prefix.is_empty() { "/" } else { &rule.prefix }, rule.versions.to_string());
        let format = if rule.format.is_empty() { "-" } else { &rule.format };
        let cells = [prefix, &versions, format, yes(!rule.schema.is_empty()), yes(rule.secret), yes(rule.review)];
        rows.push(cells.map(printable).to_vec());
    }
    Ok(write!(cx.out, "{}", table::columns(&rows))?)
}

async fn set(cx: &mut Context, set: Set) -> anyhow::Result<()> {
    let schema = match &set.schema {
        Some(schema) => cx.document(schema).await?,
        None => String::new(),
    };
    if set.schema.is_some() && schema.trim().is_empty() {
        bail!("-schema is empty: give a JSON Schema, or leave the flag out");
    }
    let Set { format, secret, review, .. } = set;
    let prefix = super::key(&set.prefix).to_owned();
    let client = set.http.client(cx).await?;
    let rules = client.folder_rules(&set.http.read_options()).await?.data;
    let before = rules.iter().filter(|old| prefix.starts_with(&old.prefix)).max_by_key(|old| old.prefix.len());
    let versions = set.versions.or(before.map(|old| old.versions)).unwrap_or(DEFAULT_VERSIONS);
    let rule = Rule { prefix, versions, format: format.unwrap_or_default(), schema, secret, review };
    client.folder_set_rule(&rule).await?;
    if let Some(old) = before {
        if versions == 0 && set.versions.is_none() {
            writeln!(cx.err, "Warning: no versions are kept, as in the rule of {:?}: set -versions", old.prefix)?;
        }
        let dropped = [
            ("-format", !old.format.is_empty() && rule.format.is_empty()),
            ("-schema", !old.schema.is_empty() && rule.schema.is_empty()),
            ("-secret", old.secret && !secret),
            ("-review", old.review && !review),
        ];
        for (flag, _) in dropped.iter().filter(|it| it.1) {
            writeln!(
                cx.err,
                "Warning: these keys had {flag} from the rule of {:?}: repeat the flag to keep it",
                old.prefix
            )?;
        }
    }
    Ok(writeln!(cx.out, "Success! Set the rule of: {}", rule.prefix)?)
}

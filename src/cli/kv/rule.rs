//! `quorate kv rule …`.

use std::process::ExitCode;

use anyhow::{bail, ensure};
use clap::{Args, Subcommand};
use serde_json::json;

use super::printable;
use crate::api::folder::{ExtendedRule, FORMATS, FileRule, Rule, applying};
use crate::api::glob;
use crate::cli::context::Context;
use crate::cli::http_flags::HttpFlags;
use crate::cli::output::INDENT;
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
    /// A key is governed by the rule with the longest matching prefix, and by every rule of a parent folder that has
    /// -inherit. This command replaces the whole rule, so repeat the flags that you want to keep. Only -versions keeps
    /// its value when omitted, because a lower number would delete versions.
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
#[command(after_help = "Examples:\n  quorate kv rule list\n  quorate kv rule list -format=json    with the schemas")]
pub struct List {
    /// The same as -format=json
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv rule set -versions=50 -format=auto app/\n  \
    quorate kv rule set -format=json -schema=@limits.schema.json app/limits/\n  \
    quorate kv rule set -format=auto -file='*.csv,encoding=gbk' -file='templates/,format=none' game/\n  \
    quorate kv rule set -review -publisher=release -inherit prod/\n  \
    quorate kv rule set -secret -inherit app/passwords/")]
pub struct Set {
    #[arg(long, value_name = "NUMBER", help = format!(
        "How many versions of each key to keep [default: as in the current rule, or else {DEFAULT_VERSIONS}]"
    ))]
    versions: Option<u32>,
    /// Refuse values that are not valid in this format; auto picks the format from the key's file extension
    #[arg(long, value_parser = FORMATS)]
    format: Option<String>,
    /// Refuse values that do not match this JSON Schema: JSON, @FILE, or - for standard input
    #[arg(long)]
    schema: Option<String>,
    /// Mask the values in diffs and in the web UI
    #[arg(long)]
    secret: bool,
    /// Accept changes only as drafts, which a token other than the author's must publish
    #[arg(long)]
    review: bool,
    /// Only a token with this role may publish a draft
    #[arg(long, value_name = "ROLE", requires = "review", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    publisher: Option<String>,
    /// Also apply this rule in subfolders that have their own rules; those rules can then only add requirements
    #[arg(long)]
    inherit: bool,
    /// Settings for some files, as PATTERN[,format=NAME][,encoding=NAME][,schema=@FILE]; can be repeated, and the first
    /// match applies
    #[arg(long, value_name = "SETTINGS")]
    file: Vec<String>,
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
    cx.print(&json!({ "Prefix": prefix }), |out| writeln!(out, "Success! Deleted the rule of: {prefix}"))
}

async fn list(cx: &mut Context, list: List) -> anyhow::Result<()> {
    let rules = list.http.client(cx).await?.folder_extended_rules(&list.http.read_options()).await?.data;
    if list.json || cx.is_json() {
        return cx.write_json(INDENT, &rules);
    }
    let mut rows = vec![
        ["Prefix", "Versions", "Format", "Schema", "Secret", "Review", "Inherit", "Publisher", "Files"]
            .map(String::from)
            .to_vec(),
    ];
    for rule in &rules {
        let yes = |set: bool| if set { "yes" } else { "-" };
        let (prefix, versions) = (if rule.prefix.is_empty() { "/" } else { &rule.prefix }, rule.versions.to_string());
        let format = if rule.format.is_empty() { "-" } else { &rule.format };
        let cells = [prefix, &versions, format, yes(!rule.schema.is_empty()), yes(rule.secret), yes(rule.review)];
        let files = Vec::from_iter(rule.files.iter().map(|file| file.pattern.as_str())).join(",");
        let more = [yes(rule.inherit), &rule.publisher, &files].map(|cell| if cell.is_empty() { "-" } else { cell });
        rows.push(cells.into_iter().chain(more).map(printable).collect());
    }
    Ok(write!(cx.out, "{}", table::columns(&rows))?)
}

async fn set(cx: &mut Context, set: Set) -> anyhow::Result<()> {
    let schema = match &set.schema {
        Some(schema) => cx.json_text(schema).await?,
        None => String::new(),
    };
    if set.schema.is_some() && schema.trim().is_empty() {
        bail!("-schema is empty: give a JSON Schema, or leave the flag out");
    }
    let Set { format, secret, review, .. } = set;
    let prefix = super::key(&set.prefix).to_owned();
    let client = set.http.client(cx).await?;
    let rules = client.folder_extended_rules(&set.http.read_options()).await?.data;
    let before = rules.iter().filter(|old| prefix.starts_with(&old.prefix)).max_by_key(|old| old.prefix.len());
    let versions = set.versions.or(before.map(|old| old.versions)).unwrap_or(DEFAULT_VERSIONS);
    let mut rule =
        ExtendedRule::from(Rule { prefix, versions, format: format.unwrap_or_default(), schema, secret, review });
    rule.inherit = set.inherit;
    rule.publisher = set.publisher.unwrap_or_default();
    for settings in &set.file {
        rule.files.push(file_rule(cx, settings).await?);
    }
    client.folder_set_extended_rule(&rule).await?;
    if let Some(old) = before.filter(|_| versions == 0 && set.versions.is_none()) {
        writeln!(cx.err, "Warning: no versions are kept, as in the rule of {:?}: set -versions", old.prefix)?;
    }
    for warning in warnings(&rules, before, &rule) {
        writeln!(cx.err, "Warning: {warning}")?;
    }
    Ok(writeln!(cx.out, "Success! Set the rule of: {}", rule.prefix)?)
}

/// Reads the value of `-file`. The schema comes last, because its text can have commas.
async fn file_rule(cx: &mut Context, text: &str) -> anyhow::Result<FileRule> {
    let mut file = FileRule::default();
    let mut settings = text;
    if let Some((before, schema)) = text.split_once(",schema=") {
        settings = before;
        file.schema = cx.json_text(schema).await?;
        ensure!(!file.schema.trim().is_empty(), "-file: the schema is empty: give a JSON Schema, or leave it out");
    }
    let mut settings = settings.split(',');
    file.pattern = settings.next().unwrap_or_default().into();
    for setting in settings {
        match setting.split_once('=') {
            Some(("format", format)) => file.format = format.into(),
            Some(("encoding", encoding)) => file.encoding = encoding.into(),
            _ => bail!("-file: expected format=, encoding= or schema= after the pattern, found {setting:?}"),
        }
    }
    Ok(file)
}

/// The flags of a rule that protect its keys.
fn protections(rule: &ExtendedRule) -> impl Iterator<Item = &'static str> {
    let flags = [
        ("-format", !rule.format.is_empty()),
        ("-schema", !rule.schema.is_empty()),
        ("-file", !rule.files.is_empty()),
        ("-secret", rule.secret),
        ("-review", rule.review),
        ("-publisher", !rule.publisher.is_empty()),
    ];
    flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag))
}

/// Names the patterns whose files all match an earlier pattern.
fn shadowed(files: &[FileRule]) -> impl Iterator<Item = String> {
    files.iter().enumerate().filter_map(|(position, FileRule { pattern, .. })| {
        // The most general path that the pattern matches. Only a wildcard matches its zero bytes.
        let above = if pattern.trim_end_matches('/').contains('/') { "" } else { "**/" };
        let below = if pattern.ends_with('/') { "**" } else { "" };
        let path = format!("{above}{}{below}", pattern.trim_start_matches('/')).replace("**", "*/*").replace('*', "\0");
        let earlier = &files[..position].iter().find(|file| glob::matches(&file.pattern, path.as_bytes()))?.pattern;
        Some(format!("{earlier:?} hides the pattern {pattern:?}, because only the first match applies: swap them"))
    })
}

/// What the keys of a new rule lose of the rule that they had `before`, and which inner rules escape it.
fn warnings(old_rules: &[ExtendedRule], before: Option<&ExtendedRule>, rule: &ExtendedRule) -> Vec<String> {
    let rules = Vec::from_iter(old_rules.iter().filter(|old| old.prefix != rule.prefix).chain([rule]).cloned());
    let missing = |outer: &ExtendedRule, prefix: &str| {
        let held = Vec::from_iter(applying(&rules, prefix).into_iter().flat_map(protections));
        // An inner rule with another role lets that one publish alone.
        let has_role =
            outer.prefix == prefix || applying(&rules, prefix).iter().any(|inner| inner.publisher == outer.publisher);
        Vec::from_iter(protections(outer).filter(|flag| !held.contains(flag) || (*flag == "-publisher" && !has_role)))
    };
    let mut warnings = Vec::from_iter(shadowed(&rule.files));
    if let Some(old) = before {
        let inherit = (old.prefix == rule.prefix && old.inherit && !rule.inherit).then_some("-inherit");
        for flag in missing(old, &rule.prefix).into_iter().chain(inherit) {
            warnings
                .push(format!("these keys had {flag} from the rule of {:?}: repeat the flag to keep it", old.prefix));
        }
    }
    for ExtendedRule { prefix, .. } in rules.iter().filter(|inner| inner.prefix.starts_with(&rule.prefix)) {
        let flags = missing(rule, prefix).join(", ");
        if !flags.is_empty() {
            warnings
                .push(format!("{prefix:?} has a rule of its own, and so escapes {flags}: add -inherit to cover it"));
        }
    }
    warnings
}

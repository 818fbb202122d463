//! `quorate kv rule …`.

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{bail, ensure};
use clap::{Args, Subcommand, ValueEnum};
use serde_json::json;

use super::printable;
use crate::api::folder::{ExtendedRule, FORMATS, FileRule, applying, protecting};
use crate::api::glob;
use crate::cli::argv::truth;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::output::INDENT;
use crate::cli::table;
use crate::client::kv::{Consistency, ReadOptions};

const DEFAULT_VERSIONS: u32 = 50;

#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate kv rule set -versions=50 -format=auto app/\n  \
    quorate kv rule list\n  \
    quorate kv rule delete -drop-versions app/")]
pub enum RuleCommand {
    /// Deletes the rule of a prefix
    Delete(RuleDeleteArgs),
    /// Lists the rules
    List(RuleListArgs),
    /// Creates or changes the rule of a prefix
    ///
    /// The command changes only the settings that it names. A new rule begins with the versions, the format and the
    /// schema that its keys have had so far. Secrecy, review and publisher also hold in subfolders with their own rules.
    Set(RuleSetArgs),
}

#[derive(Args)]
#[command(after_help = "Examples:\n  quorate kv rule delete -drop-versions app/")]
pub struct RuleDeleteArgs {
    /// Also delete the old versions that only this rule keeps, instead of failing
    #[arg(long)]
    drop_versions: bool,
    /// The prefix, as `kv rule list` shows it
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
#[command(after_help = "Examples:\n  quorate kv rule list\n  quorate kv rule list -format=json    with the schemas")]
pub struct RuleListArgs {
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
    quorate kv rule set -review -publisher=release prod/\n  \
    quorate kv rule set -secret app/passwords/\n  \
    quorate kv rule set -unset=schema app/limits/")]
pub struct RuleSetArgs {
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
    #[arg(long, value_name = "true|false", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = truth)]
    secret: Option<bool>,
    /// Accept changes only as drafts, which a token other than the author's must publish
    #[arg(long, value_name = "true|false", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = truth)]
    review: Option<bool>,
    /// Only a token with this role may publish a draft
    #[arg(long, value_name = "ROLE", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    publisher: Option<String>,
    /// Also apply the versions, formats and schemas of this rule in subfolders that have their own rules
    #[arg(long, value_name = "true|false", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = truth)]
    inherit: Option<bool>,
    /// Settings for some files, as PATTERN[,format=NAME][,encoding=NAME][,schema=@FILE]; can be repeated, and the first
    /// match applies
    #[arg(long, value_name = "SETTINGS")]
    file: Vec<String>,
    /// Remove these settings from the rule; separate them by commas
    #[arg(long, value_name = "SETTINGS", value_delimiter = ',')]
    unset: Vec<RuleSetting>,
    /// The prefix of the keys
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum RuleSetting {
    Format,
    Schema,
    File,
    Secret,
    Review,
    Publisher,
    Inherit,
}

pub async fn run(cx: &mut CliContext, rules: RuleCommand) -> anyhow::Result<ExitCode> {
    match rules {
        RuleCommand::Delete(command) => delete(cx, command).await?,
        RuleCommand::List(command) => list(cx, command).await?,
        RuleCommand::Set(command) => set(cx, command).await?,
    }
    Ok(ExitCode::SUCCESS)
}

async fn delete(cx: &mut CliContext, delete: RuleDeleteArgs) -> anyhow::Result<()> {
    let (client, prefix) = (delete.http.client(cx).await?, super::key(&delete.prefix));
    let mut rules = client.folder_extended_rules(&delete.http.read_options()).await?.data;
    // The number of versions that these rules keep for the prefix. A key always has one, its current value.
    let kept = |rules: &[ExtendedRule]| applying(rules, prefix).iter().map(|rule| rule.versions).max().unwrap_or(0);
    let before = kept(&rules);
    let Some(position) = rules.iter().position(|rule| rule.prefix == prefix) else {
        bail!("no rule has the prefix {prefix:?}: see kv rule list");
    };
    rules.remove(position);
    let after = kept(&rules);
    ensure!(
        delete.drop_versions || before <= after.max(1),
        "the keys of {prefix:?} keep {before} versions, and would keep {after} without this rule. To delete the others for \
         good, pass -drop-versions. To keep them, remove only some settings with kv rule set -unset"
    );
    client.folder_delete_rule(prefix).await?;
    cx.print(&json!({ "Prefix": prefix }), |out| writeln!(out, "Success! Deleted the rule of: {prefix}"))
}

async fn list(cx: &mut CliContext, list: RuleListArgs) -> anyhow::Result<()> {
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
        let held = protecting(&rules, &rule.prefix);
        let (secret, review) = (held.iter().any(|it| it.secret), held.iter().any(|it| it.review));
        let cells = [prefix, &versions, format, yes(!rule.schema.is_empty()), yes(secret), yes(review)];
        let files = Vec::from_iter(rule.files.iter().map(|file| file.pattern.as_str())).join(",");
        let more = [yes(rule.inherit), &rule.publisher, &files].map(|cell| if cell.is_empty() { "-" } else { cell });
        rows.push(cells.into_iter().chain(more).map(printable).collect());
    }
    Ok(write!(cx.out, "{}", table::columns(&rows))?)
}

async fn set(cx: &mut CliContext, set: RuleSetArgs) -> anyhow::Result<()> {
    let (client, prefix) = (set.http.client(cx).await?, super::key(&set.prefix));
    // An outdated rule could lack a protection.
    let options = ReadOptions { consistency: Consistency::Consistent, ..set.http.read_options() };
    let mut rules = client.another().noting_hidden(Arc::default()).folder_extended_rules(&options).await?.data;
    let mut rule = starting_point(&rules, prefix, &set)?;
    set.change(cx, &mut rule).await?;
    // The servers accept a rule without a protection of an outer one, but that protection would stay.
    for outer in rules.iter().filter(|outer| outer.prefix != prefix && prefix.starts_with(&outer.prefix)) {
        let is_ended = (outer.secret && set.ends(RuleSetting::Secret, set.secret))
            || (outer.review && set.ends(RuleSetting::Review, set.review));
        ensure!(
            !is_ended,
            "the secrecy and the review of {:?} hold in all its subfolders: change that rule",
            outer.prefix
        );
    }
    client.folder_set_extended_rule(&rule).await?;

    if rule.versions == 0 && set.versions.is_none() {
        writeln!(cx.err, "Warning: no versions are kept, as before: set -versions")?;
    }
    rules.retain(|old| old.prefix != prefix);
    rules.push(rule.clone());
    for warning in shadowed(&rule.files).chain(escapes(&rules, &rule)) {
        writeln!(cx.err, "Warning: {warning}")?;
    }
    Ok(writeln!(cx.out, "Success! Set the rule of: {prefix}")?)
}

/// The rule of a prefix, or else a new one that validates its keys as they are validated now.
fn starting_point(rules: &[ExtendedRule], prefix: &str, set: &RuleSetArgs) -> anyhow::Result<ExtendedRule> {
    let mut rule = ExtendedRule::default();
    (rule.prefix, rule.versions) = (prefix.into(), DEFAULT_VERSIONS);
    let Some(&old) = applying(rules, prefix).first() else { return Ok(rule) };
    if old.prefix == prefix {
        return Ok(old.clone());
    }
    rule.versions = old.versions;
    if !old.inherit {
        (rule.format, rule.schema) = (old.format.clone(), old.schema.clone());
        // Patterns are relative to their folder, so they cannot be copied.
        ensure!(
            old.files.is_empty() || !set.file.is_empty() || set.unset.contains(&RuleSetting::File),
            "this rule would end the file patterns of {:?} for its keys: repeat them with -file, end them with \
             -unset=file, or give that rule -inherit",
            old.prefix
        );
    }
    Ok(rule)
}

impl RuleSetArgs {
    /// Whether the command turns a switch off, in either way.
    fn ends(&self, setting: RuleSetting, switch: Option<bool>) -> bool {
        switch == Some(false) || (switch.is_none() && self.unset.contains(&setting))
    }

    /// Applies `-unset`, and then the other flags.
    async fn change(&self, cx: &mut CliContext, rule: &mut ExtendedRule) -> anyhow::Result<()> {
        for setting in &self.unset {
            match setting {
                RuleSetting::Format => rule.format.clear(),
                RuleSetting::Schema => rule.schema.clear(),
                RuleSetting::File => rule.files.clear(),
                RuleSetting::Secret => rule.secret = false,
                RuleSetting::Review => rule.review = false,
                RuleSetting::Publisher => rule.publisher.clear(),
                RuleSetting::Inherit => rule.inherit = false,
            }
        }
        rule.versions = self.versions.unwrap_or(rule.versions);
        rule.secret = self.secret.unwrap_or(rule.secret);
        rule.review = self.review.unwrap_or(rule.review);
        rule.inherit = self.inherit.unwrap_or(rule.inherit);
        if let Some(format) = &self.format {
            rule.format.clone_from(format);
        }
        if let Some(role) = &self.publisher {
            rule.publisher.clone_from(role);
        }
        ensure!(
            rule.review || rule.publisher.is_empty(),
            "a publisher needs a review: add -review, or -unset=publisher"
        );
        if let Some(schema) = &self.schema {
            rule.schema = cx.json_text(schema).await?;
            ensure!(!rule.schema.trim().is_empty(), "-schema is empty: give a JSON Schema, or leave the flag out");
        }
        let mut named = Vec::new();
        for settings in &self.file {
            named.push(file_rule(cx, settings).await?);
        }
        // A named pattern replaces its old settings. The first match applies, so the named ones come first.
        rule.files.retain(|old| named.iter().all(|new| new.pattern != old.pattern));
        rule.files.splice(..0, named);
        Ok(())
    }
}

/// Reads the value of `-file`. The schema comes last, because its text can have commas.
async fn file_rule(cx: &mut CliContext, text: &str) -> anyhow::Result<FileRule> {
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

/// The flags of a rule that validate its keys.
fn validations(rule: &ExtendedRule) -> impl Iterator<Item = &'static str> {
    let flags =
        [("-format", !rule.format.is_empty()), ("-schema", !rule.schema.is_empty()), ("-file", !rule.files.is_empty())];
    flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag))
}

/// Names the patterns whose files all match an earlier pattern.
fn shadowed(files: &[FileRule]) -> impl Iterator<Item = String> {
    files.iter().enumerate().filter_map(|(position, FileRule { pattern, .. })| {
        // Build the most general path that the pattern matches, with a zero byte for each wildcard. Only a wildcard
        // matches a zero byte, so an earlier pattern that matches this path hides the whole pattern.
        let above = if pattern.trim_end_matches('/').contains('/') { "" } else { "**/" };
        let below = if pattern.ends_with('/') { "**" } else { "" };
        let path = format!("{above}{}{below}", pattern.trim_start_matches('/')).replace("**", "*/*").replace('*', "\0");
        let earlier = &files[..position].iter().find(|file| glob::matches(&file.pattern, path.as_bytes()))?.pattern;
        Some(format!("{earlier:?} hides the pattern {pattern:?}, because only the first match applies: swap them"))
    })
}

/// Names the subfolders whose own rules do not validate as this one does.
fn escapes<'a>(rules: &'a [ExtendedRule], rule: &'a ExtendedRule) -> impl Iterator<Item = String> {
    rules.iter().filter(|inner| inner.prefix.starts_with(&rule.prefix)).filter_map(|ExtendedRule { prefix, .. }| {
        let held = Vec::from_iter(applying(rules, prefix).into_iter().flat_map(validations));
        let flags = Vec::from_iter(validations(rule).filter(|flag| !held.contains(flag))).join(", ");
        (!flags.is_empty())
            .then(|| format!("{prefix:?} has a rule of its own, and so escapes {flags}: add -inherit to cover it"))
    })
}

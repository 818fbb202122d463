//! `quorate kv …`: keys and values, with Consul's output and exit codes; and folders of configuration.

mod all_keys;
mod changes;
mod checkout;
mod delete;
mod diff;
mod directory;
mod draft;
mod erase;
mod export;
mod get;
mod import;
mod locks;
mod log;
mod promote;
mod push;
mod put;
mod removals;
mod restore;
mod review;
mod rollout;
mod rule;
mod sync;

use std::process::ExitCode;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Subcommand;
use indicatif::ProgressBar;
use serde::{Serialize, Serializer};

use super::context::CliContext;
pub use crate::client::kv::typed as key;

/// Reads and writes the key-value store
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate kv put web/port 8080\n  \
    quorate kv get web/port\n  \
    quorate kv get -recurse web/\n  \
    quorate kv delete -recurse web/\n  \
    quorate kv export web/ > web.json && quorate kv import @web.json\n  \
    quorate kv push -message='a new port' ./config web/\n  \
    quorate kv sync web/ /etc/web systemctl reload web")]
pub enum KvSubcommand {
    /// Deletes a key, or every key with a prefix
    Delete(delete::KvDeleteArgs),
    /// Compares a folder with an earlier revision, a draft, another folder or a local directory
    Diff(diff::KvDiffArgs),
    /// Manages drafts, which are unpublished changes to a folder
    #[command(subcommand)]
    Draft(draft::DraftCommand),
    /// Erases a leaked value from all versions, drafts and the history
    Erase(erase::KvEraseArgs),
    /// Prints all keys with a prefix as JSON, for `import`
    Export(export::KvExportArgs),
    /// Prints the value of a key, or lists the keys with a prefix
    Get(get::KvGetArgs),
    /// Writes keys from the output of `export`
    Import(import::KvImportArgs),
    /// Shows who changed the keys under a prefix, when and why
    Log(log::KvLogArgs),
    /// Creates a draft that copies the changes in one folder to another folder
    Promote(promote::KvPromoteArgs),
    /// Uploads the files of a local directory to a folder of keys, as one revision
    Push(push::KvPushArgs),
    /// Writes a key, or acquires or releases a lock
    Put(put::KvPutArgs),
    /// Restores the keys under a prefix from a backup, as one revision
    Restore(restore::KvRestoreArgs),
    /// Rolls a folder back to an earlier revision
    Rollback(push::KvRollbackArgs),
    /// Manages folder rules, which keep versions, validate values, mask secrets or require reviews
    #[command(subcommand)]
    Rule(rule::RuleCommand),
    /// Simulates many hosts that sync a folder, for benchmarks
    #[command(hide = true)]
    SimulateHosts(sync::simulate::SimulateHostsArgs),
    /// Shows which hosts have applied which revision of a folder
    Status(rollout::KvStatusArgs),
    /// Mirrors a folder of keys to a local directory, and runs a command after each change
    Sync(sync::KvSyncArgs),
}

pub async fn run(cx: &mut CliContext, kv: KvSubcommand) -> anyhow::Result<ExitCode> {
    match kv {
        KvSubcommand::Delete(delete) => delete::run(cx, delete).await,
        KvSubcommand::Diff(diff) => diff::run(cx, diff).await,
        KvSubcommand::Draft(drafts) => draft::run(cx, drafts).await,
        KvSubcommand::Erase(erase) => erase::run(cx, erase).await,
        KvSubcommand::Export(export) => export::run(cx, export).await,
        KvSubcommand::Get(get) => get::run(cx, get).await,
        KvSubcommand::Import(import) => import::run(cx, import).await,
        KvSubcommand::Log(log) => log::run(cx, log).await,
        KvSubcommand::Promote(promote) => promote::run(cx, promote).await,
        KvSubcommand::Push(push) => push::push(cx, push).await,
        KvSubcommand::Put(put) => put::run(cx, put).await,
        KvSubcommand::Restore(restore) => Box::pin(restore::run(cx, restore)).await,
        KvSubcommand::Rollback(rollback) => push::rollback(cx, rollback).await,
        KvSubcommand::Rule(rules) => rule::run(cx, rules).await,
        KvSubcommand::SimulateHosts(simulate) => sync::simulate::run(cx, simulate).await,
        KvSubcommand::Status(status) => rollout::status(cx, status).await,
        KvSubcommand::Sync(sync) => Box::pin(sync::run(cx, sync)).await,
    }
}

/// The prefix of a folder. It ends with a slash, so that `app` does not cover `apple/`.
fn folder(typed: &str) -> String {
    match key(typed) {
        prefix if prefix.is_empty() || prefix.ends_with('/') => prefix.into(),
        prefix => format!("{prefix}/"),
    }
}

/// Escapes what would steer a terminal or reorder a line, so that one user cannot hide a change from another.
fn printable(text: &str) -> String {
    let mut printed = String::with_capacity(text.len());
    for letter in text.chars() {
        let invisible = matches!(letter, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}');
        match invisible || (letter.is_control() && letter != '\t') {
            true => printed.extend(letter.escape_default()),
            false => printed.push(letter),
        }
    }
    printed
}

/// A value as the HTTP API has it in JSON: in base64, or null if it is empty.
struct Base64Value<'a>(&'a [u8]);

impl Serialize for Base64Value<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (!self.0.is_empty()).then(|| STANDARD.encode(self.0)).serialize(serializer)
    }
}

/// Descriptions of tokens can be equal, so the accessor is part of it.
fn author(name: &str, accessor: &str) -> String {
    printable(if accessor.is_empty() { name.into() } else { format!("{name} ({accessor})") }.trim_start())
}

/// Shows on a terminal that one long request is running.
async fn busy<T>(cx: &mut CliContext, doing: &'static str, request: impl Future<Output = T>) -> T {
    let spinner = if cx.watched { ProgressBar::new_spinner() } else { ProgressBar::hidden() }.with_message(doing);
    let mut request = Box::pin(request);
    loop {
        match cx.world.timeout(Duration::from_millis(200), &mut request).await {
            Some(outcome) => {
                spinner.finish_and_clear();
                return outcome;
            }
            None => spinner.tick(),
        }
    }
}

//! `quorate kv import`.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use indicatif::ProgressBar;
use serde_json::json;

use super::export::ExportedKey;
use super::locks::SkippedLockKeys;
use crate::api::folder::{Push, Set};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::fence;
use crate::client::http::Http;
use crate::client::kv::{PutOptions, ReadOptions};
use crate::error::Error;
use crate::limits::{KIB, MIB};

/// Keys that `kv import` sends in one push, and their size as JSON.
const IMPORT_PUSH_KEYS: usize = 10_000;
const IMPORT_PUSH_BYTES: usize = 16 * MIB;
/// Keys that `kv import` sends in one transaction, and their size as JSON. An old Consul accepts 64 operations.
const IMPORT_TXN_KEYS: usize = 64;
const IMPORT_TXN_BYTES: usize = 256 * KIB;

/// Writes keys from the output of `export` or of the HTTP API
///
/// With -atomic, either all keys are written as one revision or nothing is written. The import is also atomic if a
/// folder rule (see `kv rule`) covers any of the keys, unless the import is too large. Otherwise
/// the keys are written in order, a few at a time: if the command fails, the keys printed so far have been written. A
/// leading slash is removed from each key.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv import @all.json\n  \
    quorate kv import -atomic -prefix=copy/ @web.json\n  \
    quorate kv export web/ | quorate kv import -http-addr=10.0.0.2:8500 -\n  \
    curl 'http://10.0.0.1:8500/v1/kv/web/?recurse' | quorate kv import -")]
pub struct KvImportArgs {
    /// Prepend this prefix to every key
    #[arg(long, default_value = "", hide_default_value = true)]
    prefix: String,
    /// Write all keys as one revision, or else write nothing
    #[arg(long)]
    atomic: bool,
    /// In an atomic import, leave out the files that a lock uses, instead of failing
    #[arg(long)]
    partial: bool,
    /// JSON, @FILE, or - for standard input
    data: String,
    #[command(flatten)]
    http: HttpFlags,
}

/// With fewer keys, the progress bar would be gone before anybody reads it.
const WORTH_A_BAR: usize = 1_000;

pub async fn run(cx: &mut CliContext, import: KvImportArgs) -> anyhow::Result<ExitCode> {
    let data = cx.json_text(&import.data).await?;
    if data.trim_ascii().is_empty() {
        bail!("DATA is empty: give the JSON that kv export printed");
    }
    let entries: Vec<ExportedKey> = serde_json::from_str(&data).context("Cannot unmarshal data")?;
    // Decodes everything first, so that a damaged file writes no key at all.
    let (mut rows, mut sources) = (Vec::with_capacity(entries.len()), BTreeMap::new());
    for entry in entries {
        let value = quorate_api::text::decode_base64(entry.value.unwrap_or_default()).map_err(anyhow::Error::msg);
        let value = value.with_context(|| format!("Cannot base64 decode value for key {}", entry.key))?;
        let key = join(&import.prefix, &entry.key);
        if key.is_empty() {
            bail!("an entry has no key");
        }
        if let Some(other) = sources.insert(key.clone(), entry.key.clone()).filter(|other| *other != entry.key) {
            bail!("{other:?} and {:?} would both become {key:?}, so nothing was written: rename one", entry.key);
        }
        rows.push(Set { key, value, flags: entry.flags });
    }
    let client = import.http.client(cx).await?;
    // Try to write all keys as one revision. If that is impossible, they are validated here, and written below.
    if import.atomic || has_rule(&client, &rows, &import.http.read_options()).await? {
        let mut parts = parts(&rows);
        let (mut is_atomic, mut cause) = (parts.len() <= 1, "is too large for one revision");
        if import.atomic && !is_atomic {
            bail!("the import {cause}, so nothing was written: leave out -atomic to write the keys in parts");
        }
        let mut skipped = SkippedLockKeys::default();
        if is_atomic && let Some(set) = parts.pop() {
            let push = Push { set, ..Push::default() };
            match super::busy(cx, "importing", client.folder_extended_push("", &push, None, import.partial)).await {
                // The cluster cannot fence a push yet. Fall back to transactions, which every cluster version can fence.
                Err(error) if !import.atomic && fence::needs_upgrade(&error) => {
                    (is_atomic, cause) = (false, "is under a lock, and the cluster's upgrade is not finished");
                    parts.push(push.set);
                }
                pushed => skipped.add_written(cx, &pushed.context("Failed writing data")?)?,
            }
        }
        // Validate the parts that were not written, by dry runs. A dry run writes nothing, so it needs no fence.
        let unfenced = client.another().with_fence(None);
        for set in parts {
            let push = Push { set, dry_run: true, ..Push::default() };
            super::busy(cx, "importing", unfenced.folder_extended_push("", &push, None, true))
                .await
                .context("Failed writing data")?;
        }
        if is_atomic {
            rows.retain(|row| !skipped.contains(&row.key));
            rows.iter().try_for_each(|row| writeln!(cx.text_out(), "Imported: {}", row.key))?;
            let keys = Vec::from_iter(rows.iter().map(|row| &row.key));
            cx.print_json(&skipped.added_to(json!({ "Keys": keys, "Atomic": true })))?;
            return Ok(ExitCode::SUCCESS);
        }
        writeln!(cx.err, "Warning: all keys are valid, but are written in parts, because the import {cause}")?;
    }
    let bar = match cx.watched && rows.len() >= WORTH_A_BAR {
        true => ProgressBar::new(rows.len() as u64),
        false => ProgressBar::hidden(),
    };
    let mut written = 0;
    while written < rows.len() {
        let batch = next_batch(&rows[written..]);
        // The keys of a refused transaction go one by one. Either they pass, or the error names the key that does not.
        let is_written = write_together(&client, batch).await?;
        for row in batch {
            if !is_written {
                write_alone(&client, row).await?;
            }
            writeln!(cx.text_out(), "Imported: {}", row.key)?;
            bar.inc(1);
        }
        written += batch.len();
    }
    bar.finish_and_clear();
    let keys = Vec::from_iter(rows.iter().map(|row| &row.key));
    cx.print_json(&json!({ "Keys": keys, "Atomic": false }))?;
    Ok(ExitCode::SUCCESS)
}

/// Whether the rule of some folder covers one of these keys.
async fn has_rule(client: &Http, rows: &[Set], options: &ReadOptions) -> anyhow::Result<bool> {
    let rules = match client.folder_rules(options).await {
        // Consul has no rules.
        Err(error) if error.http_status() == Some(404) => return Ok(false),
        rules => rules.context("Failed reading the rules of folders")?.data,
    };
    let keys = BTreeSet::from_iter(rows.iter().map(|row| &*row.key));
    Ok(rules.iter().any(|rule| keys.range(&*rule.prefix..).next().is_some_and(|key| key.starts_with(&rule.prefix))))
}

/// The last value of each key, in parts that fit into a push.
fn parts(rows: &[Set]) -> Vec<Vec<Set>> {
    let mut parts = Vec::<Vec<Set>>::new();
    let mut size = 0;
    for row in BTreeMap::from_iter(rows.iter().map(|row| (&row.key, row))).into_values() {
        let encoded = encoded_size(row);
        size += encoded;
        match parts.last_mut() {
            Some(part) if size <= IMPORT_PUSH_BYTES && part.len() < IMPORT_PUSH_KEYS => part.push(row.clone()),
            _ => {
                size = encoded;
                parts.push(vec![row.clone()]);
            }
        }
    }
    parts
}

/// The value is sent in base64, which takes four bytes for three.
fn encoded_size(row: &Set) -> usize {
    row.key.len() + row.value.len() / 3 * 4
}

/// The first rows, as many as fit into a transaction, and at least one. No key is there twice, so that each of its
/// values becomes a version.
fn next_batch(rows: &[Set]) -> &[Set] {
    let (mut keys, mut size) = (BTreeSet::new(), 0);
    for row in rows.iter().take(IMPORT_TXN_KEYS) {
        size += encoded_size(row);
        if size > IMPORT_TXN_BYTES || !keys.insert(&row.key) {
            break;
        }
    }
    &rows[..keys.len().max(1)]
}

/// Writes rows in one transaction. Returns `false` if they must be written one by one.
async fn write_together(client: &Http, rows: &[Set]) -> anyhow::Result<bool> {
    let [first, .., last] = rows else { return Ok(false) };
    let mut operations = Vec::with_capacity(rows.len());
    for Set { key, value, flags } in rows {
        operations.push(json!({"KV": {"Verb": "set", "Key": key, "Value": STANDARD.encode(value), "Flags": flags}}));
    }
    match client.txn(serde_json::to_vec(&operations)?.into()).await {
        Ok(response) => Ok(response.errors.is_none_or(|errors| errors.is_empty())),
        // The transaction may still arrive, and would then undo later writes. With 500, a server has ended it, as it
        // does at a full quota.
        Err(error @ Error::Unknown(_)) if error.http_status() != Some(500) => {
            Err(error).context(format!("Failed writing data for the keys from {} to {}", first.key, last.key))
        }
        Err(_) => Ok(false),
    }
}

async fn write_alone(client: &Http, Set { key, value, flags }: &Set) -> anyhow::Result<()> {
    let options = PutOptions { flags: *flags, ..PutOptions::default() };
    let done = client.kv_put(key, value.clone().into(), &options).await;
    if !done.with_context(|| format!("Failed writing data for key {key}"))? {
        bail!("Failed writing data for key {key}");
    }
    Ok(())
}

/// Joins both parts as a path, but keeps a trailing slash, because many tools use such keys as folders.
fn join(prefix: &str, key: &str) -> String {
    match (super::key(prefix).trim_end_matches('/'), super::key(key)) {
        ("", key) => key.to_owned(),
        (prefix, key) => format!("{prefix}/{key}"),
    }
}

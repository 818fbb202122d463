//! `quorate kv restore`: takes the keys under a prefix out of a backup, and writes them as `kv push` writes files.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use quorate_network::rpc::is_fork_of;
use quorate_state::import::DecodedBackup;
use quorate_state::state::folder::ErasureRecords;
use quorate_state::state::{Key, State};

use super::all_keys::{AllKeysFlag, check_whole};
use super::changes::{FolderDiff, FolderValue, FolderValues, values};
use super::locks::{SkippedLockKeys, is_lock};
use super::push::{SubmitFlags, check_collisions};
use super::removals::RemovedValues;
use super::{folder, printable};
use crate::api::folder::Removals;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::snapshot::BackupFileArgs;
use crate::client::http::Http;

/// Restores the keys under a prefix from a backup, as one revision
///
/// The command prints the differences and writes only the keys that differ, with their flags. It obeys the folder's
/// rules, and writes nothing if somebody changes the folder concurrently. Sessions, locks and all other data stay as
/// they are, and so do the keys that were created after the backup. The file can also be a Consul snapshot.
///
/// Each key of a lock or a semaphore is skipped, and the command names it. A key that was meant to expire is
/// skipped unless -only names it. The command refuses to write a value that `kv erase` may have removed since the backup.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv restore -dry-run backup.snap app/\n  \
    quorate kv restore -prune -message='undo the cleanup' backup.snap app/\n  \
    quorate kv restore -only=db.yaml backup.snap app/    only app/db.yaml\n  \
    quorate kv restore -identity=key.txt -draft=recovered backup.snap.age app/    for a review")]
pub struct KvRestoreArgs {
    /// Delete the keys that the backup does not have
    #[arg(long, conflicts_with = "only")]
    prune: bool,
    /// Restore only this key, relative to PREFIX; can be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Accept a backup of another cluster, or a Consul snapshot
    #[arg(long)]
    other_cluster: bool,
    /// Also write the values that `kv erase` may have removed since the backup
    #[arg(long)]
    undo_erasures: bool,
    #[command(flatten)]
    all_keys: AllKeysFlag,
    #[command(flatten)]
    submit: SubmitFlags,
    #[command(flatten)]
    source: BackupFileArgs,
    /// The folder: a key prefix, such as app/
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, restore: KvRestoreArgs) -> anyhow::Result<ExitCode> {
    let KvRestoreArgs { prune, only, other_cluster, undo_erasures, all_keys, mut submit, source, prefix, http } =
        restore;
    let (client, prefix) = (http.client(cx).await?, folder(&prefix));
    if only.is_empty() {
        all_keys.check(&prefix)?;
    }
    let is_named = |name: &str| only.is_empty() || only.iter().any(|named| named == name);

    // Read both sides.
    let backup = source.load(cx).await?;
    let (state, revision) = (&backup.archive.state, backup.archive.meta.quorate.revision);
    let SavedFolder { files: mut new, locks: saved_locks } = SavedFolder::of(state, &prefix, is_named)?;
    if let Some(name) = only.iter().find(|name| !new.contains_key(*name) && !saved_locks.contains(*name)) {
        bail!("-only: the backup has no key {:?}", format!("{prefix}{name}"));
    }
    ensure!(
        !new.is_empty(),
        "the backup has no key to restore under {prefix:?}, so nothing was done: name a folder, and one key of it with \
         -only. The keys of locks are never restored"
    );
    let now = submit.base(&client, &prefix, &http).await?;
    check_whole(cx, submit.partial || !only.is_empty())?;
    let is_own = check_origin(&client, &backup, other_cluster, &http).await?;
    let mut old = values(&prefix, &now.files);
    for (name, value) in &mut old {
        value.secret |= state.rules().is_secret(format!("{prefix}{name}").as_bytes());
    }

    // Locks stay as they are, whichever side has them.
    let mut locks = saved_locks;
    locks.extend(now.locks(&prefix).map(String::from));
    locks.extend(old.keys().filter(|name| is_semaphore_list(name)).cloned());
    old.retain(|name, _| !locks.contains(name));
    new.retain(|name, _| !locks.contains(name));
    let mut skipped = SkippedLockKeys::default();
    skipped.add(cx, locks.iter().filter(|name| is_named(name)).map(|name| format!("{prefix}{name}")))?;

    // So do the keys that were meant to expire.
    let removed = RemovedValues::read(&client, &prefix, 0, &http).await?;
    let (expiring, erasures) = read_removals(&client, &prefix, &http).await?;
    let mut left_out = BTreeSet::new();
    for set in FolderDiff::with_expiries(&prefix, &old, &new, &expiring).request().set {
        let has_expired = is_own && removed.has_expired_after(&set.key, revision);
        if !has_expired && !state.has_expiry(&Key::from(&*set.key)) {
            continue;
        }
        let key = printable(&set.key);
        if only.is_empty() {
            writeln!(cx.err, "Skipped {key}, because it was meant to expire. To keep it for good, use -only.")?;
            left_out.insert(set.key);
        } else {
            cx.warn(&format!("{key} was meant to expire, and comes back without an expiry"));
        }
    }

    // An erasure since the backup may have been about any value under it that the cluster no longer has.
    if !undo_erasures {
        let erased = erasures.since(state);
        let mut suspects = FolderDiff::between(&prefix, &old, &new).request().set;
        suspects.retain(|set| erased.covers(set.key.as_bytes()) && !left_out.contains(&set.key));
        suspects.retain(|set| !(is_own && is_still_stored(state, &set.key, &removed)));
        for set in suspects {
            let key = printable(&set.key);
            ensure!(
                submit.partial,
                "nothing was done, because `kv erase` may have removed the backup's value of {key}. Pass -partial to \
                 skip such keys. If you have checked that they have no leak, as with `snapshot open`, pass -undo-erasures"
            );
            writeln!(cx.err, "Skipped {key}, because its value may have been erased.")?;
            left_out.insert(set.key);
        }
    }
    for name in left_out.iter().filter_map(|key| key.strip_prefix(&prefix)) {
        old.remove(name);
        new.remove(name);
    }

    // Without a rule, the keys need not be files.
    if state.rules().of(prefix.as_bytes()).is_some() {
        let mut staying = Vec::from_iter(now.locks(&prefix));
        if !prune {
            staying.extend(old.keys().map(String::as_str));
        }
        check_collisions(&prefix, staying.into_iter(), &old, &new, "use -prune without -only")?;
    }
    old.retain(|name, _| is_named(name));
    let mut changes = FolderDiff::with_expiries(&prefix, &old, &new, &expiring);
    let kept = if prune { 0 } else { changes.drop_deletions() };
    if kept > 0 {
        writeln!(cx.err, "Keys that the backup lacks stay: {kept}. -prune deletes them.")?;
    }
    let file = source.file.file_name().unwrap_or_default().display();
    submit.message.get_or_insert_with(|| format!("Restore from the backup {file} of revision {revision}"));
    submit.run(cx, &client, &http, &prefix, &now.files, (&new, changes, skipped)).await
}

/// A folder in a backup. Names lack the prefix of the folder.
struct SavedFolder {
    files: FolderValues,
    /// The keys that a session held, or that exist only for a lock or a semaphore.
    locks: BTreeSet<String>,
}

impl SavedFolder {
    fn of(state: &State, prefix: &str, is_named: impl Fn(&str) -> bool) -> anyhow::Result<SavedFolder> {
        let mut saved = SavedFolder { files: BTreeMap::new(), locks: BTreeSet::new() };
        for (key, row) in state.kv().prefix(prefix.as_bytes()) {
            let name = String::from_utf8_lossy(&key.as_bytes()[prefix.len()..]).into_owned();
            if !is_named(&name) {
                continue;
            }
            str::from_utf8(key.as_bytes())
                .with_context(|| format!("the key {key} is not UTF-8: restore the other keys with -only"))?;
            if row.holder.is_some() || row.is_made_by_lock || is_lock(row.flags) || is_semaphore_list(&name) {
                saved.locks.insert(name);
            } else {
                let secret = state.rules().is_secret(key.as_bytes());
                saved.files.insert(name, FolderValue { bytes: row.value.to_vec(), flags: row.flags, secret });
            }
        }
        Ok(saved)
    }
}

/// Whether a key has the name of a semaphore's list of holders. Some clients give that key no flags.
fn is_semaphore_list(name: &str) -> bool {
    name.rsplit('/').next() == Some(".lock")
}

/// Refuses the backup of another cluster, unless `allows_other` is set. Returns whether it is this cluster's own, or from
/// before its recovery.
async fn check_origin(
    client: &Http,
    backup: &DecodedBackup,
    allows_other: bool,
    http: &HttpFlags,
) -> anyhow::Result<bool> {
    let saved = backup.archive.meta.quorate.cluster;
    let origin = match client.cluster_id(&http.read_options()).await {
        _ if backup.report.is_some() => "the file is a snapshot of Consul".into(),
        Ok(cluster) if cluster == saved || is_fork_of(cluster, saved) => return Ok(true),
        Ok(cluster) => format!("the backup is of the cluster {saved}, and this is the cluster {cluster}"),
        Err(error) => format!("this cluster does not say whether the backup is its own ({error})"),
    };
    ensure!(allows_other, "{origin}. Nothing was done: check the file and the address, or pass -other-cluster");
    Ok(false)
}

/// The full names of the folder's keys that will expire, and the erasures that count for its keys.
async fn read_removals(
    client: &Http,
    prefix: &str,
    http: &HttpFlags,
) -> anyhow::Result<(BTreeSet<String>, ErasureRecords)> {
    let response = client.folder_removals(prefix, &http.read_options()).await;
    let Removals { expiring, erasures, erasure_floor, .. } =
        response.context("nothing was done, because the cluster does not say what was erased. Is it upgraded?")?.data;
    let erasures = erasures.iter().map(|erasure| (Key::from(&*erasure.prefix), erasure.revision)).collect();
    Ok((BTreeSet::from_iter(expiring), ErasureRecords { erasures, floor: erasure_floor }))
}

/// Whether the versions of a key still have the value of the cluster's own backup. Then no erasure was about it.
fn is_still_stored(backup: &State, key: &str, removed: &RemovedValues) -> bool {
    let saved = backup.published(&Key::from(key));
    let newest = backup.versions().of(key.as_bytes()).last();
    newest.is_some_and(|version| version.value() == saved.as_ref() && removed.keeps_version(key, version.revision))
}

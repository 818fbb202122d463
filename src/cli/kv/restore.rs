//! `quorate kv restore`: takes the keys under a prefix out of a backup, and writes them as `kv push` writes files.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use quorate_network::rpc::is_fork_of;
use quorate_state::import::DecodedBackup;
use quorate_state::state::{Key, State};

use super::all_keys::{AllKeysFlag, check_whole};
use super::changes::{FolderDiff, FolderValue, FolderValues, values};
use super::locks::{FolderWithLocks, SkippedLockKeys, is_lock};
use super::push::{SubmitFlags, check_collisions};
use super::removals::RemovedValues;
use super::{folder, printable};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::cli::snapshot::BackupFileArgs;
use crate::client::folder::Selection;
use crate::client::http::Http;

/// Restores the keys under a prefix from a backup, as one revision
///
/// The command prints the differences and writes only the keys that differ, with their flags. It obeys the folder's
/// rules, and writes nothing if somebody changes the folder concurrently. Sessions, locks and all other data stay as
/// they are, and so do the keys that were created after the backup. The file can also be a Consul snapshot.
///
/// Each key of a lock or a semaphore is skipped, and the command names it. So is a key whose value `kv erase` has
/// removed from its versions. A key that was meant to expire is skipped unless -only names it.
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
    let KvRestoreArgs { prune, only, other_cluster, all_keys, mut submit, source, prefix, http } = restore;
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

    // So do the keys whose values are gone on purpose.
    let removed = RemovedValues::read(&client, &prefix, 0, &http).await?;
    let differing = FolderDiff::between(&prefix, &old, &new).request().set;
    for key in differing.into_iter().map(|set| set.key) {
        let Some(removal) = Removal::of(state, &key, is_own.then_some(revision), &removed) else { continue };
        if removal.skips(cx, &printable(&key), !only.is_empty())? {
            let name = key.strip_prefix(&prefix).unwrap_or(&key);
            old.remove(name);
            new.remove(name);
        }
    }

    let mut staying = Vec::from_iter(now.locks(&prefix));
    if !prune {
        staying.extend(old.keys().map(String::as_str));
    }
    let cure = if only.is_empty() { "use -prune" } else { "name it with -only, too" };
    check_collisions(&prefix, staying.into_iter(), &old, &new, cure)?;
    old.retain(|name, _| is_named(name));
    let mut changes = FolderDiff::between(&prefix, &old, &new);
    let kept = if prune { 0 } else { changes.drop_deletions() };
    if kept > 0 {
        writeln!(cx.err, "Keys that the backup lacks stay: {kept}. -prune deletes them.")?;
    }
    if is_own && !changes.is_empty() {
        warn_of_unknown_past(cx, &client, &prefix, revision, &http).await;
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

/// Why a key must not simply get the value of the backup.
enum Removal {
    Erased,
    /// The key had an expiry in the backup, or has expired since.
    Expiry,
}

impl Removal {
    /// `revision` is that of the backup, if it is this cluster's.
    fn of(backup: &State, key: &str, revision: Option<u64>, removed: &RemovedValues) -> Option<Removal> {
        let written = backup.versions().of(key.as_bytes()).last().map(|version| version.revision);
        if removed.is_erased(key, revision.and(written)) {
            return Some(Removal::Erased);
        }
        let has_expired = revision.is_some_and(|revision| removed.has_expired_after(key, revision));
        (has_expired || backup.has_expiry(&Key::from(key))).then_some(Removal::Expiry)
    }

    /// Tells the user what happens to the key, and returns whether it is skipped. `is_named` says that -only names it.
    fn skips(self, cx: &mut CliContext, key: &str, is_named: bool) -> anyhow::Result<bool> {
        match (self, is_named) {
            (Removal::Erased, true) => bail!(
                "`kv erase` has removed the backup's value of {key}, so nothing was done. If you need a part of that \
                 value, read it with `snapshot open`"
            ),
            (Removal::Erased, false) => writeln!(cx.err, "Skipped {key}, because its value was erased.")?,
            (Removal::Expiry, true) => cx.warn(&format!("{key} was meant to expire, and comes back without an expiry")),
            (Removal::Expiry, false) => {
                writeln!(cx.err, "Skipped {key}, because it was meant to expire. To keep it for good, use -only.")?;
            }
        }
        Ok(!is_named)
    }
}

/// An erasure leaves a trace only in versions. A folder that can still be read at the backup's revision has had none.
async fn warn_of_unknown_past(cx: &mut CliContext, client: &Http, prefix: &str, revision: u64, http: &HttpFlags) {
    let past = Selection { at: Some(revision), ..Selection::default() };
    if FolderWithLocks::read(client, prefix, &past, &http.read_options()).await.is_err() {
        cx.warn(
            "the cluster no longer has all values of the backup's revision, so it may not know of each `kv erase` since \
             then. Check that no leaked value comes back",
        );
    }
}

//! `quorate kv push` and `quorate kv rollback`. Both print a difference, and then write it as one revision.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{bail, ensure};
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use serde_json::{Value, json};

use super::all_keys::{AllKeysFlag, check_whole};
use super::changes::{DiffDetailFlags, FolderDiff, FolderValues, SecretKeyRules, is_marker, values};
use super::locks::{FolderWithLocks, SkippedLockKeys};
use super::removals::RemovedValues;
use super::rollout::{RolloutFlags, RolloutTarget, RolloutWaitResult};
use super::sync::collides;
use super::{directory, folder, printable};
use crate::api::folder::{self as api, Content};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::folder::Selection;
use crate::client::http::Http;

/// Uploads the files of a local directory to a folder of keys, as one revision
///
/// The command prints the differences and writes only the keys that differ. Nothing is written if somebody changes the
/// folder concurrently, or if a file violates the folder's rule (see `kv rule`). Version control directories, such as
/// .git, are skipped. So is each key of a lock, and the command names it. A file that git ignores, or that only its owner
/// can read, stops the command until a flag says what to do with it.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv push -dry-run ./config app/\n  \
    quorate kv push -gitignore -prune -message='a larger pool' -wait ./config app/\n  \
    quorate kv push -draft=pool-size ./config app/    for a review\n  \
    quorate kv push -draft=pool-size -canary='Host == \"web-1\"' -wait ./config app/")]
pub struct KvPushArgs {
    /// Delete the keys that have no matching file in DIR
    #[arg(long)]
    prune: bool,
    /// Leave out the files that git ignores
    #[arg(long)]
    gitignore: bool,
    /// Also upload the files that git ignores, and those that only their owner can read
    #[arg(long)]
    include_private: bool,
    #[command(flatten)]
    all_keys: AllKeysFlag,
    #[command(flatten)]
    submit: SubmitFlags,
    /// The local directory
    dir: PathBuf,
    /// The folder: a key prefix, such as app/
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

/// Rolls a folder back to an earlier revision, by writing one new revision
///
/// The command prints the differences and writes only the keys that differ. Keys that were created after the target
/// revision are deleted. Nothing is written if somebody changes the folder concurrently. Each key of a lock is
/// skipped, and the command names it. So is a key that has expired, unless -only names it.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate kv rollback -to=812 -dry-run app/\n  \
    quorate kv rollback -to=812 -message='the pool was too large' -wait app/\n  \
    quorate kv rollback -to=812 -only=db.yaml app/    only app/db.yaml")]
pub struct KvRollbackArgs {
    /// The revision to roll back to, as shown by `kv log`
    #[arg(long, value_name = "REVISION")]
    to: u64,
    /// Roll back only this key, relative to PREFIX; can be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    #[command(flatten)]
    all_keys: AllKeysFlag,
    #[command(flatten)]
    submit: SubmitFlags,
    /// The folder: a key prefix, such as app/
    prefix: String,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
pub struct SubmitFlags {
    /// The reason for the change, shown by `kv log`
    #[arg(long, value_name = "TEXT")]
    pub message: Option<String>,
    /// Print the differences and validate the values, but write nothing
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    /// Write only if the folder is still at this revision, as printed by -dry-run
    #[arg(long, value_name = "REVISION")]
    base: Option<u64>,
    /// Leave out the keys that the token may not read and the files that a lock uses, instead of failing
    #[arg(long)]
    pub partial: bool,
    /// Store the change as an unpublished draft with this name
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    pub draft: Option<String>,
    /// Replace the draft even if somebody else stored it
    #[arg(long, requires = "draft")]
    replace: bool,
    /// Try the draft on canary hosts, selected by this filter on the fields Host and Meta
    #[arg(long, value_name = "FILTER", requires = "draft", value_parser = NonEmptyStringValueParser::new())]
    canary: Option<String>,
    #[command(flatten)]
    wait: RolloutFlags,
    #[command(flatten)]
    detail: DiffDetailFlags,
}

pub async fn push(cx: &mut CliContext, push: KvPushArgs) -> anyhow::Result<ExitCode> {
    let (client, prefix) = (push.http.client(cx).await?, folder(&push.prefix));
    let now = push.submit.base(&client, &prefix, &push.http).await?;
    if push.prune {
        push.all_keys.check(&prefix)?;
    }
    // Only -prune needs to see every key of the folder.
    check_whole(cx, push.submit.partial || !push.prune)?;
    let mut old = values(&prefix, &now.files);
    old.retain(|name, value| !is_marker(name, &value.bytes));
    let source = directory::read(cx, &push.dir, &mut old, push.gitignore).await?;
    if !push.include_private {
        source.check_public(&prefix, &SecretKeyRules::read(&client, &now.files, &push.http.read_options()).await?)?;
    }
    let mut new = source.values;
    // `spared` names the locks that the push would otherwise overwrite or delete. `staying` names the keys that remain
    // in the folder, with which no new file may collide.
    let mut spared = now.spare_locks(&prefix, &mut new);
    if new.is_empty() {
        bail!("{} has no files: to empty a folder, use kv delete -recurse", push.dir.display());
    }
    let mut staying = Vec::from_iter(now.locks(&prefix));
    if push.prune {
        spared.extend(now.locks(&prefix).filter(|name| !new.contains_key(*name)).map(String::from));
    } else {
        staying.extend(old.keys().map(String::as_str));
    }
    check_collisions(&prefix, staying.into_iter(), &old, &new, "use -prune")?;
    let mut changes = FolderDiff::between(&prefix, &old, &new);
    let kept = if push.prune { 0 } else { changes.drop_deletions() };
    if kept > 0 {
        writeln!(cx.err, "Keys without a file stay: {kept}. -prune deletes them.")?;
    }
    let mut skipped = SkippedLockKeys::default();
    skipped.add(cx, spared.iter().map(|name| format!("{prefix}{name}")))?;
    push.submit.run(cx, &client, &push.http, &prefix, &now.files, (&new, changes, skipped)).await
}

pub async fn rollback(cx: &mut CliContext, mut rollback: KvRollbackArgs) -> anyhow::Result<ExitCode> {
    let (client, prefix, to) = (rollback.http.client(cx).await?, folder(&rollback.prefix), rollback.to);
    if rollback.only.is_empty() {
        rollback.all_keys.check(&prefix)?;
    }
    let now = rollback.submit.base(&client, &prefix, &rollback.http).await?;
    let past = Selection { at: Some(to), ..Selection::default() };
    let mut old = values(&prefix, &now.files);
    let mut new = FolderValues::new();
    let mut locks = BTreeSet::from_iter(now.locks(&prefix).map(String::from));
    // With -only it reads just these prefixes, because other keys may lack a version of that revision.
    for name in rollback.only.iter().map(String::as_str).chain(rollback.only.is_empty().then_some("")) {
        let then =
            FolderWithLocks::read(&client, &format!("{prefix}{name}"), &past, &rollback.http.read_options()).await?;
        new.extend(values(&prefix, &then.files));
        locks.extend(then.locks(&prefix).filter(|name| !old.contains_key(*name)).map(String::from));
    }
    check_whole(cx, rollback.submit.partial || !rollback.only.is_empty())?;
    now.spare_locks(&prefix, &mut new);
    if old.is_empty() && new.is_empty() && locks.is_empty() {
        bail!("there is no key under {prefix:?}, now or at revision {to}: name a folder, and one key of it with -only");
    }
    let is_known = |name: &String| old.contains_key(name) || new.contains_key(name) || locks.contains(name);
    if let Some(name) = rollback.only.iter().find(|name| !is_known(name)) {
        bail!("-only: there is no key {:?}, now or at revision {to}", format!("{prefix}{name}"));
    }
    // Narrow both sides to the keys that -only names.
    if !rollback.only.is_empty() {
        new.retain(|name, _| rollback.only.contains(name));
        let others = old.keys().filter(|name| !rollback.only.contains(name)).map(String::as_str);
        check_collisions(&prefix, others.chain(now.locks(&prefix)), &old, &new, "name it with -only, too")?;
        old.retain(|name, _| rollback.only.contains(name));
        locks.retain(|name| rollback.only.contains(name));
    }
    // A key that would come back stays deleted if it has expired since.
    if rollback.only.is_empty() && new.keys().any(|name| !old.contains_key(name)) {
        let removed = RemovedValues::read(&client, &prefix, to, &rollback.http).await?;
        let expired = new.extract_if(.., |name, _| {
            !old.contains_key(name) && removed.has_expired_after(&format!("{prefix}{name}"), to)
        });
        for (name, _) in expired {
            let key = printable(&format!("{prefix}{name}"));
            writeln!(cx.err, "Skipped {key}, because it has expired. To keep it for good, use -only.")?;
        }
    }
    let mut skipped = SkippedLockKeys::default();
    skipped.add(cx, locks.iter().filter(|name| !new.contains_key(*name)).map(|name| format!("{prefix}{name}")))?;
    rollback.submit.message.get_or_insert_with(|| format!("Roll back to revision {to}"));
    let changes = FolderDiff::between(&prefix, &old, &new);
    rollback.submit.run(cx, &client, &rollback.http, &prefix, &now.files, (&new, changes, skipped)).await
}

/// Refuses a change that would put a file beside a directory of the same name. No host could apply the folder.
pub fn check_collisions<'a>(
    prefix: &str,
    kept: impl Iterator<Item = &'a str>,
    old: &FolderValues,
    new: &FolderValues,
    cure: &str,
) -> anyhow::Result<()> {
    let added: BTreeMap<_, _> =
        new.keys().filter(|name| !old.contains_key(*name)).map(|name| (name.clone(), ())).collect();
    let Some(name) = kept.filter(|name| !new.contains_key(*name)).find(|name| collides(name, &added)) else {
        return Ok(());
    };
    let key = format!("{prefix}{name}");
    // Only locks are missing from `old`.
    ensure!(old.contains_key(name), "the lock {key:?} and a new key cannot both be files: give one another name");
    bail!("the key {key:?} and a new one cannot both be files: delete it, or {cure}")
}

impl SubmitFlags {
    /// Reads the folder as it is now. Fails if -base names a revision whose files were different.
    pub async fn base(&self, client: &Http, prefix: &str, http: &HttpFlags) -> anyhow::Result<FolderWithLocks> {
        if self.wait.watch.wait && self.draft.is_some() && self.canary.is_none() {
            bail!("no host applies a draft without -canary, so -wait would never end");
        }
        let now = FolderWithLocks::read(client, prefix, &Selection::default(), &http.read_options()).await?;
        let revision = now.files.revision;
        let Some(base) = self.base.filter(|base| *base != revision) else { return Ok(now) };
        // The revision of a folder without versions also rises with its locks. So an older -base is accepted if the
        // files are still the same.
        let past = Selection { at: Some(base), ..Selection::default() };
        let has_same_files = base < revision
            && FolderWithLocks::read(client, prefix, &past, &http.read_options()).await.is_ok_and(|then| {
                FolderDiff::between(prefix, &values(prefix, &then.files), &values(prefix, &now.files)).is_empty()
            });
        ensure!(has_same_files, "the folder has revision {revision}, and not {base}: see what has changed with kv log");
        Ok(now)
    }

    /// Prints the changes, writes them as a revision or a draft, and waits for the hosts if -wait is set. `now` is the
    /// folder before the change, and `new` has the wanted files.
    pub async fn run(
        self,
        cx: &mut CliContext,
        client: &Http,
        http: &HttpFlags,
        prefix: &str,
        now: &Content,
        (new, mut changes, mut skipped): (&FolderValues, FolderDiff<'_>, SkippedLockKeys),
    ) -> anyhow::Result<ExitCode> {
        let secrets = SecretKeyRules::read(client, now, &http.read_options()).await?;
        changes.print(cx.text_out(), &self.detail, &secrets)?;
        if changes.is_empty() {
            if let Some(draft) = self.draft.filter(|_| !self.dry_run) {
                bail!("the draft {draft:?} would change nothing, so it was not stored");
            }
            // A job that is repeated still learns whether the hosts have the folder.
            let change = FolderDiff::between(prefix, &FolderValues::new(), new).request();
            let waited =
                self.wait.watch.run(cx, client, prefix, &RolloutTarget { revision: now.revision, change }).await?;
            return waited.finish(cx, skipped.added_to(unwritten(prefix, now.revision)));
        }
        let mut change = api::Push {
            base: self.base.or(Some(now.revision)),
            message: self.message.unwrap_or_default(),
            draft: self.draft.unwrap_or_default(),
            canary: self.canary.unwrap_or_default(),
            dry_run: self.dry_run,
            ..changes.request()
        };
        super::rollout::limit_canaries(cx, client, prefix, &mut change).await?;
        // Without -replace, a draft may only replace the caller's own draft, at the revision that is read here.
        let is_guarded = !change.draft.is_empty() && !self.replace;
        let cas =
            if is_guarded { Some(super::review::replaceable(cx, client, prefix, now, &change).await?) } else { None };
        let written =
            super::busy(cx, "writing", client.folder_extended_push(prefix, &change, cas, self.partial)).await?;
        let revision = written.revision;
        skipped.add_written(cx, &written)?;
        skipped.remove_from(&mut change);
        changes.drop_skipped(&skipped);
        // The servers may have skipped every key for its lock. Then only a draft counts as written.
        let is_written = !change.dry_run && !(changes.is_empty() && change.draft.is_empty());
        let out = cx.text_out();
        match (change.dry_run, &change.draft) {
            (true, _) => writeln!(out, "Valid, and not written. The folder has revision {}.", now.revision)?,
            _ if !is_written => writeln!(out, "Nothing was written. The folder has revision {revision}.")?,
            (_, draft) if draft.is_empty() => writeln!(out, "Success! Published revision {revision} of {prefix}")?,
            (_, draft) => writeln!(out, "Success! Stored the draft {draft:?} of {prefix} as revision {revision}")?,
        }
        let target = RolloutTarget { revision, change };
        let waited = self.wait.run(cx, client, prefix, &target).await.unwrap_or_else(RolloutWaitResult::aborted);
        let mut data = skipped.added_to(unwritten(prefix, now.revision));
        data["Changes"] = json!(changes.listed(&self.detail, &secrets));
        if is_written {
            data["Written"] = true.into();
            data["Revision"] = revision.into();
            data["Draft"] = target.change.draft.into();
        }
        waited.finish(cx, data)
    }
}

/// The JSON of a command that has left a folder at this revision.
pub fn unwritten(prefix: &str, revision: u64) -> Value {
    json!({ "Prefix": prefix, "Written": false, "Revision": revision, "Draft": "", "Changes": [] })
}

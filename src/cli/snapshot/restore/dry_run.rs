//! `quorate snapshot restore -dry-run`: says what a restore would do, and sends only reads.
//!
//! It downloads a backup of the cluster, which needs the same permission as a restore, and compares the two states.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use bytes::Bytes;
use quorate_agent::backup::AsyncBackupDecoder;
use quorate_api::api::cluster::{ClusterStatus, WithAgreement};
use quorate_api::api::restore::{RestoreLockDelay, RevivedToken};
use quorate_network::rpc::supersedes;
use quorate_state::archive::{BackupArchive, BackupReadPurpose, RestoreCapacity};
use quorate_state::state::acl::ANONYMOUS;
use quorate_state::state::enrollment::view::EnrollmentView;
use quorate_state::state::fork::BackupPosition;
use quorate_state::state::restore::{KEEPS_ACCESS_SINCE, unpack};
use quorate_state::state::{Key, RestoreDelay, RowMismatch, State};
use quorate_store::store::restore::is_own_backup;
use serde::Serialize;
use uuid::Uuid;

use super::SnapshotRestoreArgs;
use crate::api::duration::GoDuration;
use crate::api::time::unix_millis;
use crate::cli::context::CliContext;
use crate::cli::http_flags::agent_datacenter;
use crate::cli::status::text::{aligned, clean, counted, span};
use crate::client::http::Http;

/// The kinds of rows that are always listed, with their names for people. Other kinds are listed if they differ.
const KINDS: [(&str, &str); 9] = [
    ("KVS", "keys"),
    ("Node", "nodes"),
    ("Service", "service instances"),
    ("Check", "health checks"),
    ("ACLToken", "tokens"),
    ("ACLPolicy", "policies"),
    ("ACLRole", "roles"),
    ("EtcdKey", "etcd's keys"),
    ("Znode", "znodes"),
];

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct RestoreDryRun {
    restored: bool,
    cluster: RestoreTarget,
    backup: DryRunBackupInfo,
    data: Vec<RowChangeCounts>,
    ends: EndedByRestore,
    /// `None` for a backup of this cluster.
    lock_delay: Option<RestoreLockDelay>,
    /// Whether the restore would delete the token of this command.
    caller_deleted: bool,
    /// The tokens of the backup that are not valid now, and would be afterwards.
    revived: Vec<RevivedToken>,
    /// Those that stay deleted.
    withheld: Vec<RevivedToken>,
    /// Whether the restore would be refused for the lack of `-overwrite`.
    needs_overwrite: bool,
    /// The same for `-undo-erasures`.
    needs_undo_erasures: bool,
}

/// `None` is unknown.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct RestoreTarget {
    address: String,
    context: Option<String>,
    datacenter: Option<String>,
    leader: Option<String>,
    /// `None` while the cluster waits for its first restore.
    revision: Option<u64>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct DryRunBackupInfo {
    file: String,
    origin: BackupRelation,
    index: u64,
    revision: u64,
    age_seconds: Option<u64>,
    /// Otherwise it is the age of the file, which can be a later copy.
    age_is_exact: bool,
}

/// Where a backup comes from, as seen from the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum BackupRelation {
    Same,
    /// The cluster got its data from there, or from the same backup as that one.
    Related,
    Other,
    Consul,
}

/// The rows of one kind.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct RowChangeCounts {
    name: String,
    now: u64,
    backup: u64,
    deleted: u64,
    changed: u64,
    added: u64,
}

/// What would end, and for how long its successors would wait at most.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct EndedByRestore {
    sessions: usize,
    locks: usize,
    lock_wait: GoDuration,
    etcd_leases: usize,
    etcd_lock_wait: GoDuration,
    zoo_keeper_sessions: usize,
    zoo_keeper_wait: GoDuration,
}

pub(super) async fn run(cx: &mut CliContext, restore: &SnapshotRestoreArgs) -> anyhow::Result<()> {
    let (http, path) = (&restore.http, &restore.source.file);
    // A token file can be a pipe, which can be read only once.
    let token = http.token(cx).await?;
    let client = http.client_with(cx, token.as_deref()).await?;
    let mut input = restore.source.open(cx).await?;
    // A cluster that waits for its first restore has no data.
    let waiting = Box::pin(client.cluster_agreement(true)).await.ok().filter(|status| status.await_restore);
    let cluster = match waiting {
        Some(_) => None,
        None => Some(Box::pin(download(cx, &client, http.datacenter.as_deref())).await?),
    };
    // Check the file as a restore would, and load its state.
    let capacity =
        cluster.as_ref().map_or_else(RestoreCapacity::default, |cluster| RestoreCapacity::of(&cluster.state));
    let (is_pipe, mut size) = (input.reader.size().is_none(), 0);
    let checked = Box::pin(input.check(cx, BackupReadPurpose::Restore(capacity), |piece| {
        size += piece.len() as u64;
        capacity.check_file(size)
    }));
    let (mut backup, report) = checked.await.map(|decoded| (Box::new(decoded.archive), decoded.report))?;
    let needs_undo_erasures = match &cluster {
        Some(cluster) if !restore.undo_erasures => cluster.state.find_erased_key(&backup.chunks)?.is_some(),
        _ => false,
    };
    backup.state = load(std::mem::take(&mut backup.chunks))?;
    if let Some(report) = &report {
        write!(cx.err, "{report}")?;
    }
    if let Some(cluster) = &cluster {
        let version = cluster.state.cluster_version();
        let needed = backup.state.cluster_version();
        ensure!(needed <= version, "this restore needs cluster version {needed}, not {version}: upgrade all servers");
    }

    let datacenter = match http.datacenter.clone().filter(|name| !name.is_empty()) {
        Some(name) => Some(name),
        None => Box::pin(agent_datacenter(&client)).await.ok(),
    };
    let target = RestoreTarget {
        address: client.address().variable(),
        context: http.chosen(cx).await?.map(|chosen| chosen.name.clone()),
        datacenter,
        leader: Box::pin(client.leader()).await.ok().flatten(),
        revision: cluster.as_ref().map(|cluster| cluster.state.revision()),
    };
    let named = time_in_name(path, backup.meta.quorate.revision);
    let created = cx.world.disk.created(path).await.ok().flatten().filter(|_| !is_pipe).map(|time| time.0);

    let empty = Box::<State>::default();
    let now = cluster.as_ref().map_or(&*empty, |cluster| &cluster.state);
    let origin = if report.is_some() { BackupRelation::Consul } else { origin(cluster.as_deref(), &backup) };
    let position = BackupPosition { cluster: backup.meta.quorate.cluster, revision: backup.meta.quorate.revision };
    // A restore of the cluster's own backup keeps the present tokens and permissions, unless -undo-revocations is set.
    let is_own = cluster.as_ref().is_some_and(|it| is_own_backup(it.meta.quorate.cluster, now, position));
    let keeps_access = is_own && !restore.undo_revocations && now.cluster_version() >= KEEPS_ACCESS_SINCE;
    let keeps_token = keeps_access || restore.keep_token || now.cluster_ca().is_some();
    let mut untouched = untouched_tokens(now, &backup.state);
    let caller = token.as_deref().filter(|_| keeps_token).and_then(|secret| now.acl().by_secret(secret));
    untouched.extend(caller.map(|(accessor, _)| accessor));
    // The backup's tokens that the cluster no longer has. They either stay deleted, or become valid again.
    let deleted =
        if cluster.is_some() { revived(now, &backup.state, &untouched, cx.world.clock.wall().0) } else { Vec::new() };
    let (revived, withheld) = if keeps_access { (Vec::new(), deleted) } else { (deleted, Vec::new()) };
    if keeps_access {
        backup.state.take_access_of(now);
    }
    let lock_delay = (origin != BackupRelation::Same).then(|| lock_delay(waiting.as_ref(), now, &backup.state));
    let plan = RestoreDryRun {
        restored: false,
        cluster: target,
        backup: DryRunBackupInfo {
            file: path.display().to_string(),
            origin,
            index: backup.meta.index,
            revision: backup.meta.quorate.revision,
            age_seconds: named.or(created).map(|time| cx.world.clock.wall().0.saturating_sub(time) / 1000),
            age_is_exact: named.is_some(),
        },
        data: kinds(cluster.as_deref(), now, &backup, &untouched),
        ends: ends(now, &backup.state, origin == BackupRelation::Same, lock_delay),
        lock_delay,
        revived,
        withheld,
        needs_overwrite: !is_own && !restore.overwrite && now.has_data_to_lose(),
        needs_undo_erasures,
        caller_deleted: !keeps_token && token.is_some_and(|secret| loses_token(now, &backup.state, &secret)),
    };
    cx.print(&plan, |out| describe(&plan).iter().try_for_each(|line| writeln!(out, "{}", clean(line))))
}

/// The data of the cluster.
async fn download(cx: &CliContext, client: &Http, datacenter: Option<&str>) -> anyhow::Result<Box<BackupArchive>> {
    let mut download = Box::pin(client.snapshot_download(false, datacenter)).await?;
    let mut decoder = AsyncBackupDecoder::new(&cx.world, BackupReadPurpose::Load);
    while let Some(piece) = download.next().await? {
        decoder.feed(piece).await?;
    }
    let mut archive = Box::new(Box::pin(decoder.finish()).await?.archive);
    archive.chunks = Vec::new();
    Ok(archive)
}

fn load(chunks: Vec<Bytes>) -> crate::error::Result<State> {
    let mut loader = State::loader();
    for chunk in chunks {
        unpack(&chunk, &mut loader)?;
    }
    loader.finish()
}

/// A backup has no time of day, but the name of a scheduled one ends in `-20300131T120000Z-REVISION.snap`.
fn time_in_name(path: &Path, revision: u64) -> Option<u64> {
    let name = path.file_name()?.to_str()?.trim_end_matches(".age").strip_suffix(&format!("-{revision}.snap"))?;
    let time = name.rsplit('-').next()?;
    let (year, month, day_and_hour) = (time.get(..4)?, time.get(4..6)?, time.get(6..11)?);
    unix_millis(&format!("{year}-{month}-{day_and_hour}:{}:{}", time.get(11..13)?, time.get(13..)?))
}

fn origin(cluster: Option<&BackupArchive>, backup: &BackupArchive) -> BackupRelation {
    let first = |archive: &BackupArchive| archive.state.first_cluster().unwrap_or(archive.meta.quorate.cluster);
    match cluster {
        Some(cluster) if cluster.meta.quorate.cluster == backup.meta.quorate.cluster => BackupRelation::Same,
        Some(cluster) if first(cluster) == first(backup) => BackupRelation::Related,
        Some(cluster) if supersedes(cluster.meta.quorate.cluster, backup.meta.quorate.cluster) => {
            BackupRelation::Related
        }
        _ => BackupRelation::Other,
    }
}

/// A backup without any tokens leaves those of the cluster.
fn loses_token(now: &State, backup: &State, secret: &str) -> bool {
    let has_tokens = backup.acl().all_tokens().next().is_some();
    has_tokens && now.acl().by_secret(secret).is_some() && backup.acl().by_secret(secret).is_none()
}

fn revived(now: &State, backup: &State, untouched: &BTreeSet<Uuid>, time: u64) -> Vec<RevivedToken> {
    let mut revived = Vec::new();
    for (accessor_id, row) in backup.acl().all_tokens() {
        let is_valid = row.token.ends.is_none_or(|ends| time < ends) && accessor_id != ANONYMOUS;
        if is_valid && !untouched.contains(&accessor_id) && now.acl().by_secret(&row.token.secret.0).is_none() {
            revived.push(RevivedToken { accessor_id, description: row.token.description.clone() });
        }
    }
    revived
}

/// The accessors of the tokens that a restore neither deletes nor brings back, in a cluster created with `-init`.
/// Follows `State::merge_hosts` and `State::keep_roll`.
fn untouched_tokens(now: &State, backup: &State) -> BTreeSet<Uuid> {
    let Some(current_ca) = now.cluster_ca() else { return BTreeSet::new() };
    let saved = backup.cluster_ca();
    let has_same_admin = saved.is_some_and(|saved| saved.admin == current_ca.admin);
    // The same CA with another administrator's token.
    let is_rebuilt = !has_same_admin && saved.is_some_and(|saved| saved.certificate == current_ca.certificate);
    let mut all = BTreeSet::from([current_ca.admin]);
    // The cluster's hosts and administrators always count. Those of the backup count only under these conditions.
    for (state, with_hosts, with_admins) in [(now, true, true), (backup, !is_rebuilt, has_same_admin)] {
        for host in state.enrolled_hosts().filter(|_| with_hosts) {
            all.insert(host.accessor);
            all.extend(EnrollmentView::of(state).host_key(host.id).and_then(|row| row.former_token));
        }
        if let Some(roll) = EnrollmentView::of(state).roll().filter(|_| with_admins) {
            all.extend(roll.admins.iter().copied());
        }
    }
    all
}

/// Counts for each kind of row how many the cluster and the backup have, and how many a restore would change.
fn kinds(
    cluster: Option<&BackupArchive>,
    now: &State,
    backup: &BackupArchive,
    untouched: &BTreeSet<Uuid>,
) -> Vec<RowChangeCounts> {
    let mut all = BTreeMap::<String, RowChangeCounts>::new();
    for share in cluster.map(BackupArchive::kinds).unwrap_or_default() {
        all.entry(share.name).or_default().now = share.count;
    }
    for share in backup.kinds() {
        all.entry(share.name).or_default().backup = share.count;
    }
    let keeps_acl = backup.state.acl().all_tokens().next().is_none();
    now.compare_with(&backup.state, &mut |difference| {
        if keeps_acl && difference.kind.starts_with("ACL") {
            return;
        }
        let is_of_token = ["ACLToken", "ACLExtension", "ACLIdentity"].contains(&difference.kind);
        if is_of_token && difference.name.parse::<Uuid>().is_ok_and(|accessor| untouched.contains(&accessor)) {
            return;
        }
        let kind = all.entry(difference.kind.into()).or_default();
        // A mismatch describes the cluster, and a restore does the opposite.
        match difference.mismatch {
            RowMismatch::Added => kind.deleted += 1,
            RowMismatch::Changed => kind.changed += 1,
            RowMismatch::Missing => kind.added += 1,
        }
    });
    let mut listed = Vec::new();
    for (kind, name) in KINDS {
        listed.extend(all.remove(kind).map(|rows| RowChangeCounts { name: name.into(), ..rows }));
    }
    let differing = all.into_iter().filter(|(_, rows)| rows.deleted + rows.changed + rows.added > 0);
    listed.extend(differing.map(|(name, rows)| RowChangeCounts { name, ..rows }));
    listed
}

/// The delay after a backup of another cluster. For a cluster that waits, and so shows no state, this follows
/// `State::delay_for_restore`.
fn lock_delay(waiting: Option<&WithAgreement<ClusterStatus>>, now: &State, backup: &State) -> RestoreLockDelay {
    let delay = match waiting {
        None => now.delay_for_restore(backup),
        Some(status) if status.base.version < RestoreDelay::FIRST_VERSION => None,
        Some(status) => {
            let running = status.base.lock_delay.to_std().unwrap_or_default();
            let is_chosen = status.lock_delay_chosen;
            let duration = if is_chosen { running } else { running.max(backup.recovery_delay()) };
            Some(RestoreDelay { duration, is_chosen })
        }
    };
    match delay {
        Some(delay) => RestoreLockDelay::new(delay.duration, !delay.is_chosen),
        None => RestoreLockDelay::new(Duration::ZERO, false),
    }
}

/// Follows `State::delay_held_locks`, `State::protect_etcd_holders` and the restore of ZooKeeper's zxid. The holders in
/// the backup count too, because they may still run.
fn ends(now: &State, backup: &State, is_same_cluster: bool, delay: Option<RestoreLockDelay>) -> EndedByRestore {
    let of_all = delay.and_then(|delay| delay.duration.to_std()).unwrap_or_default();
    let (mut lock_wait, mut etcd_wait, mut zookeeper_wait) = (of_all, of_all, of_all);
    // A delay of all locks replaces the waits for the backup's holders, so those count only without one.
    for state in [Some(now), delay.is_none().then_some(backup)].into_iter().flatten() {
        for row in state.kv().holds().filter_map(|(session, _)| state.sessions().get(session)) {
            lock_wait = lock_wait.max(row.session.life()).max(row.session.lock_delay);
        }
    }
    for session in now.zookeeper().sessions().chain(backup.zookeeper().sessions()) {
        zookeeper_wait = zookeeper_wait.max(session.life());
    }
    let mut etcd_leases = 0;
    for lease in now.etcd().leases() {
        // A lease survives only if this cluster's own backup has it, with the same TTL and the same keys.
        let is_saved = is_same_cluster && backup.etcd().lease(lease.id).is_some_and(|saved| saved.ttl == lease.ttl);
        let keys = leased_keys(now, lease.id);
        if !is_saved || keys != leased_keys(backup, lease.id) {
            etcd_leases += 1;
            etcd_wait = etcd_wait.max(if keys.is_empty() { Duration::ZERO } else { lease.life() });
        }
    }
    if !is_same_cluster {
        etcd_wait = backup.etcd().leases().map(|lease| lease.life()).fold(etcd_wait, Duration::max);
    }
    EndedByRestore {
        sessions: now.sessions().len(),
        locks: now.kv().holds().count(),
        lock_wait: lock_wait.into(),
        etcd_leases,
        etcd_lock_wait: etcd_wait.into(),
        zoo_keeper_sessions: now.zookeeper().counts().sessions,
        zoo_keeper_wait: zookeeper_wait.into(),
    }
}

/// The keys of a lease, each with the revision that created it.
fn leased_keys(state: &State, lease: i64) -> Vec<(&Key, Option<u64>)> {
    let keys = state.etcd();
    Vec::from_iter(keys.keys_of(lease).map(|key| (key, keys.get(key).map(|row| row.create_revision))))
}

fn describe(plan: &RestoreDryRun) -> Vec<String> {
    let RestoreDryRun { cluster, backup, ends, .. } = plan;
    let context = cluster.context.as_ref().map(|name| format!(" (context {name})")).unwrap_or_default();
    let [datacenter, leader] = [&cluster.datacenter, &cluster.leader].map(|it| it.as_deref().unwrap_or("unknown"));
    let content = cluster.revision.map_or("waits for a backup".into(), |revision| format!("revision {revision}"));
    let origin = match backup.origin {
        BackupRelation::Same => "this cluster",
        BackupRelation::Related => "another cluster, with which this one shares its history",
        BackupRelation::Other => "ANOTHER cluster",
        BackupRelation::Consul => "a cluster of Consul",
    };
    let age = match backup.age_seconds.map(Duration::from_secs) {
        Some(age) if backup.age_is_exact => span(age),
        Some(age) => format!("at least {}, which is the age of the file", span(age)),
        None => "unknown".into(),
    };
    let mut lines = vec![
        "This is a dry run. The backup is valid, and nothing was changed.".into(),
        String::new(),
        format!("Cluster  {}{context}: datacenter {datacenter}, leader {leader}, {content}", cluster.address),
        format!("Backup   {}: index {}, revision {}", backup.file, backup.index, backup.revision),
        format!("From     {origin}"),
        format!("Age      {age}"),
        String::new(),
    ];
    let mut rows = vec![["Data", "Now", "Backup", "To delete", "To change", "To add"].map(String::from)];
    for kind in &plan.data {
        let [now, saved, deleted, changed, added] =
            [kind.now, kind.backup, kind.deleted, kind.changed, kind.added].map(|count| count.to_string());
        rows.push([kind.name.clone(), now, saved, deleted, changed, added]);
    }
    lines.extend(aligned(&rows));
    lines.extend([String::new(), "A restore would end:".into()]);
    for (ended, waiting, wait) in [
        (
            format!("{} with {}", counted(ends.sessions, "session"), counted(ends.locks, "lock")),
            "locks",
            ends.lock_wait,
        ),
        (counted(ends.etcd_leases, "etcd lease"), "etcd's locks", ends.etcd_lock_wait),
        (counted(ends.zoo_keeper_sessions, "ZooKeeper session"), "new sessions", ends.zoo_keeper_wait),
    ] {
        let wait = if wait.0 > 0 { format!("; {waiting} would wait for up to {wait}") } else { String::new() };
        lines.push(format!("  {ended}{wait}"));
    }
    if plan.caller_deleted {
        lines.push("  your token, which is not in the backup; -keep-token keeps it".into());
    }
    if let Some(delay) = plan.lock_delay {
        lines.extend([String::new(), "After the restore:".into()]);
        lines.extend(delay.to_string().lines().map(|line| format!("  {line}")));
    }
    for (heading, tokens) in [
        ("These tokens are not valid now, and would be afterwards:", &plan.revived),
        ("These tokens of the backup stay deleted, unless you pass -undo-revocations:", &plan.withheld),
    ] {
        if !tokens.is_empty() {
            lines.extend([String::new(), heading.into()]);
            lines.extend(tokens.iter().map(|token| format!("  {}  {:?}", token.accessor_id, token.description)));
        }
    }
    if plan.needs_overwrite {
        lines.extend([
            String::new(),
            "This cluster has data with another history, so the restore needs -overwrite.".into(),
        ]);
    }
    if plan.needs_undo_erasures {
        lines.extend([
            String::new(),
            "The backup can have a value that kv erase has removed since, so the restore needs -undo-erasures.".into(),
        ]);
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_name_of_this_scheduled_backup_has_its_time() {
        let time = |name: &str| time_in_name(Path::new(name), 7);
        assert_eq!(time("backups/dc1-s1-c1000000-19700102T000130Z-7.snap"), Some(86_490_000));
        assert_eq!(time("dc1-s1-c1000000-19700102T000130Z-7.snap.age"), Some(86_490_000));
        assert_eq!(["dc1-s1-c1000000-19700102T000130Z-8.snap", "backup-7.snap", "äöüäöü-7.snap"].map(time), [None; 3]);
    }
}

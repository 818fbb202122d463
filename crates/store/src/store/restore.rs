//! Backup and restore for the protocols, on any server (R4).
//!
//! A backup is a published state, so making one delays nobody. A restore goes through the log in parts
//! ([`state::restore`](crate::state::restore)). So any server can run it, and it survives a change of leader. Until its
//! last entry nothing changes. This module never reads or writes files.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_base::probe;
use uuid::Uuid;

use super::query::{ReadOptions, ReadResponse};
use super::{ReadResult, Store};
use crate::api::restore::{RestoreLockDelay, RestoreReport, RevivedToken};
use crate::archive::{BackupArchive, BackupOrigin, RestoreCapacity};
use crate::error::{Error, Result};
use crate::rpc::is_fork_of;
use crate::state::acl::{ANONYMOUS, AclTables};
use crate::state::fork::{BackupPosition, ForkView};
use crate::state::refusal::Refusal;
use crate::state::restore::{KEEPS_ACCESS_SINCE, RestorePlan, RestoreStage};
use crate::state::users::EtcdAuthTables;
use crate::state::{ClusterChange, Command, CommandReply, CommandResponse, State};
use crate::world::retry::Retry;
use crate::{busy, limits};

/// Revisions that a restore reserves for concurrent writes, for each part of the backup after the first.
const RESTORE_HEADROOM: u64 = 4_096;
/// The deleted tokens that a restore names when it brings them back, and the characters of each description.
const REVIVED_TOKENS: usize = 1_000;
const REVIVED_DESCRIPTION: usize = 200;
/// Pause before a failed step of a restore is retried.
const RESTORE_RETRY: Duration = Duration::from_millis(100);

/// A state to back up, and its origin.
pub struct BackupSource {
    /// The part of the state that a backup contains.
    pub state: State,
    pub origin: BackupOrigin,
}

/// Who restores a backup.
#[derive(Debug, Clone, Copy, Default)]
pub struct RestoreCaller {
    /// The accessor id of the caller's token.
    pub accessor: Option<Uuid>,
    /// Whether the token survives also in a cluster without `-init`. Consul's clients expect that none does, and rely on
    /// it to retire the token with which they have set up a new cluster.
    pub keep_token: bool,
    /// Whether a backup from outside the cluster's history may erase its data.
    pub overwrite: bool,
    /// Whether the cluster's own backup brings back its tokens and permissions too.
    pub undo_revocations: bool,
    /// Whether the backup may bring back values that were erased after it.
    pub undo_erasures: bool,
}

/// Whether a cluster continues the history of a backup, so that it knows what was revoked since.
pub fn is_own_backup(cluster: Uuid, state: &State, backup: BackupPosition) -> bool {
    state.descends_from(backup, cluster == backup.cluster || is_fork_of(cluster, backup.cluster))
}

/// What a restore keeps of the cluster.
#[derive(Clone, Copy)]
struct PreservedByRestore {
    /// The accessor id of a token.
    token: Option<Uuid>,
    /// See [`State::take_access_of`].
    access: bool,
}

/// The tokens and etcd users of one state.
struct CredentialTables {
    acl: AclTables,
    users: EtcdAuthTables,
}

/// [`Store::restore`] for a caller. Also returns what has happened to the tokens and the locks.
pub fn restore_as(
    store: &Store,
    archive: BackupArchive,
    restorer: RestoreCaller,
) -> BoxFuture<'static, Result<(u64, RestoreReport)>> {
    let for_task = store.clone();
    let restoring = store.inner.world.spawn(async move { Box::pin(for_task.run_restore(archive, restorer)).await });
    Box::pin(async { restoring.await.unwrap_or_else(|_| Err(Error::Unknown("this server has stopped".into()))) })
}

impl Store {
    /// The current state, as fresh as `options` say.
    ///
    /// # Errors
    /// As [`Store::read`].
    pub async fn backup(&self, options: &ReadOptions) -> Result<ReadResponse<BackupSource>> {
        // The copy would have the token of this server, and lack the passwords of the original.
        self.inner.raft.refuse_if_read_only()?;
        // An empty backup would look like the newest one.
        self.require_data().await?;
        let fresh = self.fresh_view(options).await?;
        let view = &fresh.view;
        let raft = &self.inner.raft;
        let cluster = raft.cluster().ok_or_else(|| Error::Retry("this server belongs to no cluster yet".into()))?;
        let origin = BackupOrigin {
            cluster,
            index: view.applied_index().unwrap_or_default(),
            term: view.applied_term().unwrap_or_default(),
            servers: raft.voters().into_iter().map(|(id, member)| (id, member.address)).collect(),
        };
        let backup = BackupSource { state: view.state.backup(), origin };
        let index = view.state.revision();
        Ok(self.read_response(ReadResult { value: Some(backup), index }, &fresh))
    }

    /// The largest backup that every server can restore now.
    ///
    /// # Errors
    /// As [`Store::read`].
    pub async fn restore_capacity(&self) -> Result<RestoreCapacity> {
        let raft = &self.inner.raft;
        // The data may just have been deleted through another server.
        Box::pin(raft.linearizable()).await?;
        let memory = Box::pin(raft.update_server_memory()).await.map_err(unchanged)?;
        // Other programs in this server's container can leave it less.
        let memory = memory.map(|planned| planned.min(raft.measured_memory_limit().unwrap_or(planned)));
        Ok(self.read_local(|state| RestoreCapacity::with_memory(state, memory)))
    }

    /// Replaces the content of the cluster with a backup, and returns the revision of that moment. The restore
    /// continues if the caller is dropped.
    ///
    /// # Errors
    /// As [`Store::submit`]. [`Error::Unknown`] is possible only for the last entry. Before that, nothing has changed.
    pub async fn restore(&self, archive: BackupArchive) -> Result<u64> {
        restore_as(self, archive, RestoreCaller::default()).await.map(|(revision, _)| revision)
    }

    /// Checks a backup, stages it in the log, switches to it, and reports what that has changed.
    async fn run_restore(self, archive: BackupArchive, restorer: RestoreCaller) -> Result<(u64, RestoreReport)> {
        let BackupArchive { meta, chunks, state } = archive;
        let position = BackupPosition { cluster: meta.quorate.cluster, revision: meta.quorate.revision };
        let current = Box::pin(self.inner.raft.linearizable()).await.map_err(unchanged)?;
        // A cluster of `-init-from` that has restored nothing yet refuses an older backup, and that of another cluster.
        if ForkView::of(&current.state).would_forget_secrets(position) {
            return Err(Error::Request(
                "nothing was restored: this backup may lack revocations or rotations that the backup of -init-from has. \
                 Restore that backup first, and then this one"
                    .into(),
            ));
        }

        // Take what is needed from the decoded backup.
        let world = &self.inner.world;
        let version = state.cluster_version();
        let first_cluster = state.first_cluster().unwrap_or(meta.quorate.cluster);
        let caller = restorer.accessor.filter(|accessor| *accessor != ANONYMOUS);
        let id = world.entropy.uuid();
        // Reserve revisions for the time of the staging: one for the `Seal` entry, and room for other writes during
        // each part after the first.
        let plan = RestorePlan::new(id, &state, 1 + chunks.len().saturating_sub(1) as u64 * RESTORE_HEADROOM);
        // The log makes its own copy, so free this one. That takes too long for a thread that serves requests.
        let _ = world.blocking(move || drop(state)).await;

        // Decide whether the restore may run, and what it keeps.
        self.inner.raft.require_version(version).await?;
        let cluster = meta.quorate.cluster;
        let preserved = self.decide_preserved(restorer, caller, position).await?;
        if !restorer.undo_erasures {
            self.check_erasures(&current.state, &chunks).await?;
        }
        // An old state must not stay in memory while the backup is staged.
        drop(current);
        let foreign = self.inner.raft.cluster() != Some(cluster);

        // Stage the rows. Clients still see the old content.
        self.inner.raft.prepare_restore(id, Some(cluster)).await.map_err(unchanged)?;
        self.step(id, RestoreStage::Begin { foreign }).await.map_err(unchanged)?;
        probe!("a restore has begun, and has no part yet");
        if let Err(reason) = self.stage(id, plan, preserved, chunks).await {
            probe!("a restore is abandoned");
            // If this fails as well, the state gives the restore up by itself.
            let _ = self.step(id, RestoreStage::Abandon).await;
            return Err(unchanged(reason));
        }
        probe!("a restore is sealed, and has not switched yet");

        // Note what the report needs of the old content.
        // Only a related cluster can have deleted tokens of the backup. After a recovery or a rebuild, it has a new id.
        let is_fork = self.inner.raft.cluster().is_some_and(|local_cluster| is_fork_of(local_cluster, cluster));
        let is_related = !foreign || is_fork || self.read_local(State::first_cluster) == Some(first_cluster);
        // A cluster that was created for this restore expects the backup of another one.
        let was_in_use = !self.awaits_restore();
        let had_credentials = self.read_local(has_credentials);
        let before = if had_credentials { self.newest_credentials().await } else { None };
        let access_kept = preserved.access && (had_credentials || self.read_local(has_intentions_or_protections));

        // Switch to the new content.
        let revision = self.advance(id, RestoreStage::Switch).await?;
        tracing::warn!(revision, from = %cluster, "a backup was restored: all content is what it was then");
        probe!("a backup is restored");

        // Report what has happened to locks and credentials.
        let other_cluster = was_in_use && !is_related;
        let lock_delay = if foreign { self.log_lock_delay(revision).await } else { None };
        let report = if had_credentials {
            self.report_credentials(before, caller, is_related).await
        } else {
            RestoreReport::default()
        };
        Ok((revision, RestoreReport { other_cluster, lock_delay, access_kept, ..report }))
    }

    /// Compares the credentials from before a restore with the newest ones, and logs those that are valid again. The
    /// report says `unknown` if either could not be read.
    async fn report_credentials(
        &self,
        before: Option<CredentialTables>,
        caller: Option<Uuid>,
        is_related: bool,
    ) -> RestoreReport {
        let world = &self.inner.world;
        let now = world.clock.wall().0;
        let after = self.newest_credentials().await;
        let compared = match before.zip(after) {
            Some((before, after)) => {
                world.blocking(move || compare(&before, &after, caller, is_related, now)).await.ok()
            }
            None => None,
        };
        let report = compared.unwrap_or(RestoreReport { unknown: true, ..RestoreReport::default() });
        if report.revived_count > 0 {
            let accessors = Vec::from_iter(report.revived.iter().map(|token| token.accessor_id));
            tracing::warn!(count = report.revived_count, ?accessors, "the restore has brought back deleted tokens");
        }
        if !report.revived_users.is_empty() {
            tracing::warn!(users = ?report.revived_users, "the restore has brought back earlier passwords");
        }
        report
    }

    /// Logs the delay of all locks that the restore of another cluster's backup has begun at this revision. `None` if
    /// this server lags and reaches no leader, or if another restore has followed.
    pub(super) async fn log_lock_delay(&self, revision: u64) -> Option<RestoreLockDelay> {
        if self.read_local(State::epoch) < revision {
            let _ = Box::pin(self.inner.raft.linearizable()).await;
        }
        let delay = self.read_local(|state| (state.epoch() == revision).then(|| state.last_restore_delay()))?;
        let report = match delay {
            Some(delay) => RestoreLockDelay::new(delay.duration, !delay.is_chosen),
            None => RestoreLockDelay::new(Duration::ZERO, false),
        };
        report.to_string().lines().for_each(|line| tracing::warn!("{line}"));
        Some(report)
    }

    /// Refuses a backup that can have a value which was erased after it.
    async fn check_erasures(&self, current: &State, chunks: &[Bytes]) -> Result<()> {
        if !current.has_erasures() {
            return Ok(());
        }
        // The search reads the whole backup, so it runs on another thread.
        let (current, chunks) = (Box::new(current.clone()), chunks.to_vec());
        let search = self.inner.world.blocking(move || current.find_erased_key(&chunks)).await;
        let found = search.map_err(|_| Error::Retry("nothing was restored: this server has stopped".into()))??;
        let Some(key) = found else { return Ok(()) };
        Err(Error::Request(format!(
            "nothing was restored: the backup can have a leaked value that kv erase has removed since, such as one of \
             {key:?}. Use a later backup. Or run quorate snapshot restore -undo-erasures, or add ?undo-erasures, and then \
             erase the value again"
        )))
    }

    /// Refuses to erase data with the backup of another cluster, or else says what the restore keeps.
    async fn decide_preserved(
        &self,
        restorer: RestoreCaller,
        caller: Option<Uuid>,
        backup: BackupPosition,
    ) -> Result<PreservedByRestore> {
        // This server may lag, so the leader confirms the state that decides.
        let state = &Box::pin(self.inner.raft.linearizable()).await.map_err(unchanged)?.state;
        // `None` in a cluster that waits for a restore, which has no data to protect.
        let cluster = self.inner.raft.cluster().filter(|_| !self.awaits_restore());
        let is_own = cluster.is_some_and(|cluster| is_own_backup(cluster, state, backup));
        if !is_own && cluster.is_some() && !restorer.overwrite && state.has_data_to_lose() {
            let reason = if cluster == Some(backup.cluster) {
                "from before the restore of another cluster's backup"
            } else {
                "of another cluster"
            };
            return Err(Error::Request(format!(
                "nothing was restored: the backup is {reason}, and would replace the data and the tokens of this cluster. \
                 If you mean that, run quorate snapshot restore -overwrite, or add ?overwrite"
            )));
        }
        // The cluster's own backup leaves access control as it is, so that nothing revoked comes back.
        let access = is_own && !restorer.undo_revocations && state.cluster_version() >= KEEPS_ACCESS_SINCE;
        // Otherwise the caller's token alone can survive: on request, or in a cluster that has its own CA.
        let keeps_token = !access && (restorer.keep_token || state.cluster_ca().is_some());
        Ok(PreservedByRestore { token: caller.filter(|_| keeps_token), access })
    }

    /// The tokens and users of a linearizable read. `None` if no leader responds.
    async fn newest_credentials(&self) -> Option<CredentialTables> {
        let view = Box::pin(self.inner.raft.linearizable()).await.ok()?;
        Some(CredentialTables { acl: view.state.acl().clone(), users: view.state.users().clone() })
    }

    /// Writes the plan, what the restore keeps, all parts of the backup, and the `Seal` entry that says how many parts
    /// there are.
    async fn stage(
        &self,
        id: Uuid,
        plan: RestorePlan,
        preserved: PreservedByRestore,
        mut chunks: Vec<Bytes>,
    ) -> Result<()> {
        let parts = u32::try_from(chunks.len()).map_err(|_| Error::TooLarge("too many parts".into()))?;
        settled(self.submit(None, Command::Cluster(ClusterChange::PlanRestore(plan))).await?)?;
        chunks.reverse();
        if preserved.access {
            settled(self.submit(None, Command::Cluster(ClusterChange::KeepAccess { restore: id })).await?)?;
        }
        if let Some(accessor) = preserved.token {
            settled(self.submit(None, Command::Cluster(ClusterChange::KeepToken { restore: id, accessor })).await?)?;
            probe!("a restore keeps the token of its caller");
        }
        // Each part uses up `RESTORE_HEADROOM` revisions. Pace the parts, because a rebuild from a backup assumes that
        // the revision rises by at most `JUMP_PER_MILLISECOND` (G2).
        let interval = Duration::from_millis(RESTORE_HEADROOM / limits::JUMP_PER_MILLISECOND);
        let clock = &self.inner.world.clock;
        let began = clock.now();
        for (number, rows) in (0..).zip(chunks) {
            clock.sleep_until(began + interval * number).await;
            self.inner.raft.throttle_bulk_write().await;
            self.advance(id, RestoreStage::Part { number, rows }).await?;
            probe!("a restore has staged a part");
        }
        self.advance(id, RestoreStage::Seal { parts }).await.map(drop)
    }

    /// Writes a step of the restore. If the step was certainly not applied, repeats it for up to `RESTORE_PATIENCE`.
    async fn advance(&self, id: Uuid, stage: RestoreStage) -> Result<u64> {
        let mut retry = Retry::new(&self.inner.world, "restore", RESTORE_RETRY).within(limits::RESTORE_PATIENCE);
        loop {
            match self.submit(None, Command::Restore { id, stage: stage.clone() }).await {
                Err(error @ (Error::Retry(_) | Error::Busy(_))) if retry.has_time() => {
                    probe!("a restore repeats a step");
                    retry.fail(error).await;
                }
                result => return settled(result?),
            }
        }
    }

    /// Executes a step once.
    async fn step(&self, id: Uuid, stage: RestoreStage) -> Result<u64> {
        settled(self.submit(None, Command::Restore { id, stage }).await?)
    }
}

/// The anonymous token cannot be deleted, so a cluster without tokens has never had any.
fn has_credentials(state: &State) -> bool {
    state.acl().all_tokens().next().is_some() || state.users().is_enabled()
}

fn has_intentions_or_protections(state: &State) -> bool {
    state.config().intentions().next().is_some() || state.rules().under(b"").any(|(_, rule)| rule.protects())
}

/// Finds the tokens and passwords that a restore has made valid again, and whether it has deleted the caller's token.
/// Expired tokens are left out. Nothing counts as revived unless the backup `is_related` to this cluster.
fn compare(
    CredentialTables { acl: before, users: users_before }: &CredentialTables,
    CredentialTables { acl: after, users: users_after }: &CredentialTables,
    caller: Option<Uuid>,
    is_related: bool,
    now: u64,
) -> RestoreReport {
    let caller = caller.and_then(|accessor| before.token(accessor));
    let caller_deleted = caller.is_some_and(|row| after.by_secret(&row.token.secret.0).is_none());
    let mut report = RestoreReport { caller_deleted, ..RestoreReport::default() };
    for (accessor_id, row) in after.all_tokens().take_while(|_| is_related) {
        if before.by_secret(&row.token.secret.0).is_some() || row.token.ends.is_some_and(|ends| ends <= now) {
            continue;
        }
        report.revived_count += 1;
        if report.revived.len() < REVIVED_TOKENS {
            let description = row.token.description.chars().take(REVIVED_DESCRIPTION).collect();
            report.revived.push(RevivedToken { accessor_id, description });
        }
    }
    let hash = |users: &EtcdAuthTables, name: &str| Some(users.user(name)?.password.as_ref()?.hash.clone());
    let is_revived = |name: &&str| hash(users_after, name).is_some_and(|it| Some(it) != hash(users_before, name));
    let users = users_after.user_names().take_while(|_| is_related).filter(is_revived);
    report.revived_users = users.take(REVIVED_TOKENS).map(String::from).collect();
    report
}

/// Turns the response to a step of a restore into its revision, or into the error that ends the restore.
fn settled(response: CommandResponse) -> Result<u64> {
    if let Err(refusal @ Refusal::BackupExceedsMemory { .. }) = &response.reply {
        return Err(Error::TooLarge(refusal.to_string()));
    }
    match response.reply? {
        CommandReply::Done(true) => Ok(response.revision),
        CommandReply::Done(false) => {
            Err(busy::client_excess("nothing was restored: another restore has begun, or this one took too long"))
        }
        other => Err(Error::Unknown(format!("it may or may not have been restored: {other:?}"))),
    }
}

/// Turns an unknown outcome into `Error::Retry`. Use it only before the switch, when no step can have changed the data.
fn unchanged(reason: Error) -> Error {
    match reason {
        Error::Unknown(reason) => Error::Retry(format!("nothing was restored: {reason}")),
        other => other,
    }
}

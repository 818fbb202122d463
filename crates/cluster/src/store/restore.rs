//! Backup and restore for the edges, on any server (R4).
//!
//! A backup is a published state, so making one delays nobody. A restore goes through the log in parts
//! ([`state::restore`](crate::state::restore)). So any server can run it, and it survives a change of leader. Until its
//! last entry nothing changes. This module never reads or writes files.

use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;

use super::ext::StoreExt;
use super::query::{Answer, ReadOptions};
use super::{Found, Store};
use crate::archive::{Archive, Capacity, Origin};
use crate::error::{Error, Result};
use crate::limits;
use crate::state::refusal::{Refusal, TypedResponse};
use crate::state::restore::{RestorePlan, Stage};
use crate::state::{ClusterChange, Command, FOOTPRINT_VERSION, Reply, State};

/// A state to back up, and its origin.
pub struct Backup {
    /// The part of the state that a backup contains.
    pub state: State,
    pub origin: Origin,
}

impl Store {
    /// The current state, as fresh as `options` say.
    ///
    /// # Errors
    /// As [`Store::read`].
    pub async fn backup(&self, options: &ReadOptions) -> Result<Answer<Backup>> {
        // An empty backup would look like the newest one.
        self.require_data().await?;
        let look = self.look(options).await?;
        let view = &look.view;
        let raft = &self.inner.raft;
        let cluster = raft.cluster().ok_or_else(|| Error::Retry("this server belongs to no cluster yet".into()))?;
        let origin = Origin {
            cluster,
            index: view.applied_index().unwrap_or_default(),
            term: view.applied_term().unwrap_or_default(),
            servers: raft.voters().into_iter().map(|(id, member)| (id, member.address)).collect(),
        };
        let backup = Backup { state: view.state.backup(), origin };
        let index = view.state.revision();
        Ok(self.answer(Found { value: Some(backup), index }, &look))
    }

    /// The largest backup that every server can restore now.
    ///
    /// # Errors
    /// As [`Store::read`].
    pub async fn restore_capacity(&self) -> Result<Capacity> {
        let raft = &self.inner.raft;
        // The data may just have been deleted through another server.
        Box::pin(raft.linearizable()).await?;
        let memory = Box::pin(raft.update_server_memory()).await.map_err(unchanged)?;
        Ok(self.here(|state| Capacity::with_memory(state, memory)))
    }

    /// Replaces the content of the cluster with a backup, and returns the revision of that moment. The restore
    /// continues if the caller is dropped.
    ///
    /// # Errors
    /// As [`Store::write`]. [`Error::Unknown`] is possible only for the last entry. Before that, nothing has changed.
    pub async fn restore(&self, archive: Archive) -> Result<u64> {
        let store = self.clone();
        let restoring = self.inner.world.spawn(async move { Box::pin(store.bring_in(archive)).await });
        restoring.await.unwrap_or_else(|_| Err(Error::Unknown("this server has stopped".into())))
    }

    async fn bring_in(self, archive: Archive) -> Result<u64> {
        let Archive { meta, chunks, state } = archive;
        let world = &self.inner.world;
        let version = state.cluster_version();
        let id = world.entropy.uuid();
        // The seal takes one revision.
        let plan = RestorePlan::new(id, &state, 1 + chunks.len().saturating_sub(1) as u64 * limits::RESTORE_HEADROOM);
        // The log makes its own copy, so free this one. That takes too long for a thread that serves requests.
        let _ = world.blocking(move || drop(state)).await;
        self.inner.raft.require_version(version).await?;
        let cluster = meta.own.cluster;
        let foreign = self.inner.raft.cluster() != Some(cluster);
        self.inner.raft.prepare_restore(id, Some(cluster)).await.map_err(unchanged)?;
        self.step(id, Stage::Begin { foreign }).await.map_err(unchanged)?;
        if let Err(why) = self.stage(id, plan, chunks).await {
            // If this fails as well, the state gives the restore up by itself.
            let _ = self.step(id, Stage::Abandon).await;
            return Err(unchanged(why));
        }
        let revision = self.advance(id, Stage::Switch).await?;
        tracing::warn!(revision, from = %cluster, "a backup was restored: all content is what it was then");
        Ok(revision)
    }

    async fn stage(&self, id: Uuid, plan: RestorePlan, mut chunks: Vec<Bytes>) -> Result<()> {
        let parts = u32::try_from(chunks.len()).map_err(|_| Error::TooLarge("too many parts".into()))?;
        if self.here(State::cluster_version) >= FOOTPRINT_VERSION {
            settled(self.submit(None, Command::Cluster(ClusterChange::PlanRestore(plan))).await?)?;
            chunks.reverse();
        }
        // With its headroom, the revision must not rise faster than a rebuild from a backup assumes (G2).
        let interval = Duration::from_millis(limits::RESTORE_HEADROOM / limits::JUMP_PER_MILLISECOND);
        let clock = &self.inner.world.clock;
        let began = clock.now();
        for (number, rows) in (0..).zip(chunks) {
            clock.sleep_until(began + interval * number).await;
            self.inner.raft.throttle_bulk_write().await;
            self.advance(id, Stage::Part { number, rows }).await?;
        }
        self.advance(id, Stage::Seal { parts }).await.map(drop)
    }

    /// Executes a step. Repeats it as long as it was certainly not applied and the state waits for it.
    async fn advance(&self, id: Uuid, stage: Stage) -> Result<u64> {
        let world = &self.inner.world;
        let deadline = world.clock.now() + limits::RESTORE_PATIENCE;
        loop {
            match self.submit(None, Command::Restore { id, stage: stage.clone() }).await {
                Err(Error::Retry(_) | Error::Busy(_)) if world.clock.now() < deadline => {
                    world.sleep(limits::RESTORE_RETRY).await;
                }
                answered => return settled(answered?),
            }
        }
    }

    /// Executes a step once.
    async fn step(&self, id: Uuid, stage: Stage) -> Result<u64> {
        settled(self.submit(None, Command::Restore { id, stage }).await?)
    }
}

/// The revision after a successful step.
fn settled(response: TypedResponse) -> Result<u64> {
    if let Err(refusal @ Refusal::BackupExceedsMemory { .. }) = &response.reply {
        return Err(Error::TooLarge(refusal.to_string()));
    }
    match response.reply? {
        Reply::Done(true) => Ok(response.revision),
        Reply::Done(false) => {
            Err(Error::Busy("nothing was restored: another restore has begun, or this one took too long".into()))
        }
        other => Err(Error::Unknown(format!("it may or may not have been restored: {other:?}"))),
    }
}

/// An unknown outcome does not matter before the last step.
fn unchanged(why: Error) -> Error {
    match why {
        Error::Unknown(why) => Error::Retry(format!("nothing was restored: {why}")),
        other => other,
    }
}

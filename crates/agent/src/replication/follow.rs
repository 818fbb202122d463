//! The leader follows the source of a replica, and writes each of its batches to the log.

use std::convert::Infallible;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;
use quorate_base::probe;

use super::DatasetReplica;
use super::lineage::SourceOffer;
use super::messages::{SubscribeRequest, SubscribeResponse, parts, receive, send};
use crate::backoff::Backoff;
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::MIB;
use crate::rpc::table::StreamType;
use crate::state::State;
use crate::state::folder::ReplicatedKeyProtection;
use crate::state::refusal::Refusal;
use crate::state::replica::{
    ReplicaChange, ReplicaCursor, ReplicaPosition, ReplicaUpdate, ReplicatedDataset, StagedReplicaBatch,
};
use crate::store::ReadOptions;
use crate::world::FaultPoint;

/// Batches of one replica that can be in flight to the Raft log at once.
const REPLICA_PIPELINE: usize = 64;
/// `REPLICA_RETRY` doubles up to this value while attempts fetch much data and apply none of it.
const MAX_REPLICA_RETRY: Duration = Duration::from_secs(5 * 60);
/// Bytes by which replicated tokens or config entries may exceed the storage quota.
const REPLICA_ACL_MARGIN: u64 = 64 * MIB as u64;

/// What an attempt to follow the source has achieved.
#[derive(Default)]
struct FollowProgress {
    /// Whether a batch was applied.
    advanced: bool,
    /// The bytes of the batch that is not handed to the log yet.
    fetched: u64,
    /// The quota that this batch exceeds.
    exceeded: Option<u64>,
    /// Whether the quota of a prefix has refused a batch.
    fills_prefix: bool,
}

impl FollowProgress {
    fn is_above_quota(&self) -> bool {
        self.exceeded.is_some() || self.fills_prefix
    }

    /// Ends the attempt unless a batch was applied. The error names no prefix, because keys need their own permissions.
    fn require_applied(&mut self, outcome: BatchOutcome) -> Result<()> {
        if outcome == BatchOutcome::Applied {
            return Ok(());
        }
        self.fills_prefix = true;
        Err(Error::Operator(
            "the copy exceeds the quota of a prefix in this datacenter: see quorate quota list, and raise that quota, \
             or delete keys at the source"
                .into(),
        ))
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum BatchOutcome {
    Applied,
    AbovePrefixQuota,
}

/// What a subscription needs to know about the copy in this datacenter.
struct StoredCopy {
    cursor: ReplicaCursor,
    /// See [`SubscribeRequest::protections`].
    protections: u128,
}

/// What the last message of a batch says about it.
struct BatchEnd {
    position: ReplicaPosition,
    /// Whether the batch is a complete copy of the dataset.
    complete: bool,
}

/// The pauses between attempts. Most failures cost nothing, and their cure must take effect soon. But an attempt that
/// fetches much and fails would do the same again.
struct FollowBackoff(Backoff);

impl FollowBackoff {
    fn new() -> FollowBackoff {
        FollowBackoff(Backoff::new(limits::REPLICA_RETRY * 2, MAX_REPLICA_RETRY))
    }

    fn pause_after(&mut self, attempt: &FollowProgress) -> Duration {
        if attempt.advanced {
            self.0.reset();
        }
        if !attempt.is_above_quota() && attempt.fetched <= limits::REPLICA_PART as u64 {
            // The attempt was cheap: it has lost at most one part, and has not exceeded the quota.
            return limits::REPLICA_RETRY;
        }
        self.0.advance()
    }
}

/// The most bytes of a batch, which is in memory until it is complete. `None` without a quota.
fn capacity(state: &State, dataset: &ReplicatedDataset) -> Option<u64> {
    // A copy that has grown above the quota can be fetched again.
    let quota = state.storage_quota()?.max(state.stored_bytes());
    Some(quota.saturating_add(match dataset {
        // The last write that a source with the same quota lets in can end above it.
        ReplicatedDataset::Prefix(_) => quota.min(limits::MAX_ENTRY as u64),
        // A small quota must not keep a deleted token alive.
        ReplicatedDataset::Acl | ReplicatedDataset::Config => REPLICA_ACL_MARGIN,
    }))
}

impl DatasetReplica {
    /// Follows the source, and subscribes again after each failure. Runs until it is dropped.
    pub(super) async fn follow(&self) -> Infallible {
        let (store, mut backoff) = (&self.node.store, FollowBackoff::new());
        // Whether the next attempt goes on from the stored position. After a batch above the quota, attempts ask for a
        // complete copy until one advances: the large revision stays in the source's history, also after its keys are
        // deleted.
        let mut resumes = true;
        loop {
            let mut attempt = FollowProgress::default();
            let Err(error) = self.follow_stream(&mut attempt, resumes).await;
            resumes = !attempt.is_above_quota() && (resumes || attempt.advanced);
            probe!(attempt.advanced, "the stream of a replica breaks after it has advanced");
            probe!(attempt.fetched > 0, "the stream of a replica breaks within a batch");
            self.monitor.fail(self, &error);
            self.monitor.set_obstacle(attempt.is_above_quota().then(|| error.to_string()));
            let end = store.world().clock.now() + backoff.pause_after(&attempt);
            // After a batch above the quota, a change of the quota ends the pause early.
            while store.world().clock.now() < end
                && attempt.exceeded.is_none_or(|quota| store.read_local(State::storage_quota) == Some(quota))
            {
                store.world().sleep(limits::REPLICA_RETRY).await;
            }
        }
    }

    /// Refuses a batch as soon as it is too large for this datacenter.
    fn check_size(&self, attempt: &mut FollowProgress) -> Result<()> {
        attempt.exceeded = self.node.store.read_local(|state| {
            capacity(state, &self.dataset).filter(|max_bytes| attempt.fetched > *max_bytes).and(state.storage_quota())
        });
        let Some(quota) = attempt.exceeded else { return Ok(()) };
        Err(Error::Operator(format!(
            "the copy from {} is larger than the storage quota of this datacenter, {quota} bytes: raise it with quorate \
             operator cluster set -quota-bytes, or copy less",
            self.source.datacenter
        )))
    }

    /// Subscribes at the source, and writes its batches to the log until something fails. Begins behind the position of
    /// the copy if it `resumes`, and otherwise with a complete copy.
    async fn follow_stream(&self, attempt: &mut FollowProgress, resumes: bool) -> Result<Infallible> {
        // Check that the source may replace the data here, and subscribe.
        let StoredCopy { mut cursor, protections } = self.read_stored_copy().await?;
        let mut offer = self.accept(self.source_position().await??)?;
        let (outgoing, mut incoming) = self.link().await?.open_stream(StreamType::Replica).await?;
        let subscription = self.subscription(if resumes { cursor.position } else { None });
        send(&outgoing, &SubscribeRequest { protections, ..subscription }).await?;

        // Batches do not wait for each other, so that a replica can take as many writes as its source.
        let mut proposed = FuturesOrdered::new();
        let mut batch = Vec::new();
        loop {
            let message = tokio::select! {
                biased;
                Some(applied) = proposed.next() => {
                    attempt.require_applied(applied?)?;
                    self.record_progress(attempt);
                    continue;
                }
                message = receive(&mut incoming), if proposed.len() < REPLICA_PIPELINE => message?,
            };

            // Collect the parts of a batch until its last message.
            let (updates, end) = match message {
                SubscribeResponse::Part(updates) => (updates, None),
                SubscribeResponse::Batch { updates, position, complete } => {
                    (updates, Some(BatchEnd { position, complete }))
                }
                SubscribeResponse::Failed(reason) => return Err(Error::Operator(reason)),
            };
            attempt.fetched += updates.iter().map(|update| update.size() as u64).sum::<u64>();
            self.check_size(attempt)?;
            batch.extend(updates);
            let Some(BatchEnd { position, complete }) = end else { continue };
            self.node.store.world().fault_point(FaultPoint::ReplicaBatch).await?;

            // Check where the batch comes from. The source can have been restored or replaced since it was asked.
            if complete {
                offer = self.accept(self.source_position().await??)?;
            }
            if position.cluster != offer.position.cluster {
                return Err(Error::Retry(format!("two clusters answer for {}", self.source.datacenter)));
            }
            probe!(complete && cursor.position.is_some(), "a complete copy replaces an earlier one");
            probe!(
                cursor.position.is_some_and(|stored| stored.cluster != position.cluster),
                "a replica follows another cluster of its source"
            );

            // Write the batch. A complete copy or a batch of several log entries goes alone, after all earlier ones.
            debug_assert!(proposed.len() < REPLICA_PIPELINE, "too many batches are proposed at once");
            self.keep_secrets(&offer, &mut batch);
            let updates = std::mem::take(&mut batch);
            let is_large = attempt.fetched > self.part_size as u64;
            if complete || is_large {
                while let Some(applied) = proposed.next().await {
                    attempt.require_applied(applied?)?;
                }
                debug_assert!(proposed.is_empty(), "D3: a large batch overtakes earlier ones");
                if complete {
                    let differences = self.differences(updates).await?;
                    attempt.require_applied(self.apply(cursor, position, differences).await?)?;
                    self.store_lineage(&offer).await?;
                } else {
                    attempt.require_applied(self.apply(cursor, position, updates).await?)?;
                }
                self.record_progress(attempt);
            } else {
                proposed.push_back(self.apply(cursor, position, updates));
            }
            cursor.position = Some(position);
            attempt.fetched = 0;
        }
    }

    /// Reads from the newest state how far the copy has come. Fails if the replica has ended or has another source.
    async fn read_stored_copy(&self) -> Result<StoredCopy> {
        let state = self.newest().await?;
        let row = state.replicas().get(&self.dataset).filter(|row| row.source == self.source);
        let cursor = row.ok_or_else(outdated)?.cursor;
        let protections = match &self.dataset {
            ReplicatedDataset::Prefix(prefix) => {
                ReplicatedKeyProtection::digest(state.rules().stored_protections(prefix))
            }
            ReplicatedDataset::Acl | ReplicatedDataset::Config => 0,
        };
        Ok(StoredCopy { cursor, protections })
    }

    /// Keeps the secrets of tokens that this datacenter has, where the source sends only their digests. A digest
    /// replaces a secret only if the operator wants digests, and the source still has all secrets.
    fn keep_secrets(&self, offer: &SourceOffer, updates: &mut [ReplicaUpdate]) {
        let is_only_copy = offer.description.lacks_secrets;
        if self.dataset == ReplicatedDataset::Acl && (!self.source.hashed || is_only_copy) {
            self.node.store.read_local(|state| updates.iter_mut().for_each(|update| state.keep_secret(update)));
        }
    }

    /// Notes that a batch was applied, so nothing blocks the replica any more.
    fn record_progress(&self, attempt: &mut FollowProgress) {
        if !std::mem::replace(&mut attempt.advanced, true) {
            self.monitor.set_obstacle(None);
        }
    }

    async fn newest(&self) -> Result<Box<State>> {
        let state = self.node.store.read_once(&ReadOptions::default(), |state| Box::new(state.clone())).await?.value;
        state.ok_or_else(|| Error::Bug("a state is always there".into()))
    }

    /// What a complete copy changes here. Usually that is little, and watchers of the rest do not wake up.
    async fn differences(&self, copy: Vec<ReplicaUpdate>) -> Result<Vec<ReplicaUpdate>> {
        let (state, dataset) = (self.newest().await?, self.dataset.clone());
        let compared = self.node.store.world().blocking(move || state.updates_to(&dataset, copy)).await;
        compared.map_err(|lost| Error::Retry(lost.to_string()))
    }

    /// Writes a batch to the log, which moves the copy from the cursor `after` to `position`. All parts but the last
    /// are only staged, and the last one applies them together, so that readers never see half a batch.
    async fn apply(
        &self,
        after: ReplicaCursor,
        position: ReplicaPosition,
        updates: Vec<ReplicaUpdate>,
    ) -> Result<BatchOutcome> {
        let mut staged = None;
        for (updates, last) in parts(updates.into_iter(), self.part_size) {
            let change = if last {
                ReplicaChange::Apply { after, position, staged, updates }
            } else {
                // Each part names its batch by a random id, and says how many parts came before it.
                let before = staged
                    .unwrap_or_else(|| StagedReplicaBatch { batch: self.node.store.world().entropy.uuid(), parts: 0 });
                staged = Some(StagedReplicaBatch { parts: before.parts + 1, ..before });
                ReplicaChange::Stage { staged: before, updates }
            };
            match self.node.try_change(&self.dataset, change).await? {
                Err(Refusal::PrefixQuotaExceeded { .. }) => return Ok(BatchOutcome::AbovePrefixQuota),
                result => result?.then_some(()).ok_or_else(outdated)?,
            }
            self.node.store.world().fault_point(FaultPoint::ReplicaResult).await?;
        }
        Ok(BatchOutcome::Applied)
    }
}

fn outdated() -> Error {
    Error::Retry("a restore or another leader has changed the replica".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_attempts_that_fetch_in_vain_make_the_pause_longer() {
        let mut backoff = FollowBackoff::new();
        let mut pause = |advanced, fetched, exceeded| {
            backoff.pause_after(&FollowProgress { advanced, fetched, exceeded, fills_prefix: false }).as_secs_f64()
        };
        let refused = [(); 11].map(|()| pause(false, 2_000, Some(1_000)));
        assert_eq!(refused, [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 64.0, 128.0, 256.0, 300.0, 300.0]);
        assert_eq!(pause(false, 0, None), 0.5, "the link is down");
        assert_eq!(pause(false, 5_000_000, None), 300.0, "a large copy broke off");
        assert_eq!(pause(true, 5_000_000, None), 1.0, "it has applied a batch since");
    }
}

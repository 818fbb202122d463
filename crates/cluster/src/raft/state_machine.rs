//! Connects openraft with the pure [`State`]: decodes, applies and publishes entries.
//!
//! Small entries are applied on raft's thread, which pauses after [`limits::APPLY_ROWS`]. A heavy entry is applied and
//! published on another thread. Later entries wait for it, but heartbeats, commits and renewals do not.
//!
//! If an entry cannot be decoded, or fails for a reason outside the entry, the node stops. Otherwise the servers' data
//! could differ (R6).

use std::sync::Arc;
use std::{io, mem};

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use quorate_base::probe;
use quorate_base::probe::expensive_check;

use super::checkpointer::Checkpointer;
use super::integrity::digests::RecentDigests;
use super::integrity::unreadable::UnreadableEntrySlot;
use super::offload::HeavyWorkOffloader;
use super::types::{LogId, Membership, Proposal, RaftEntry, SnapshotMeta, StoredMembership, TypeConfig};
use super::view::{StateView, ViewPublisher};
use crate::state::refusal::Refusal;
use crate::state::relocation::HeapRelocation;
use crate::state::{CommandEntry, CommandReply, CommandResponse, State, TouchedRow};
use crate::{codec, limits};

type Snapshot = openraft::alias::SnapshotOf<TypeConfig, Arc<State>>;

/// A decoded entry.
#[expect(clippy::large_enum_variant, reason = "nearly every entry is a command, and a box would allocate for each")]
enum DecodedPayload {
    Command(CommandEntry),
    Blank,
    Membership(Membership),
}

/// The applied entries that are not published yet.
#[derive(Default)]
struct UnpublishedBatch {
    responses: Vec<(ApplyResponder<TypeConfig>, CommandResponse)>,
    touched: Vec<TouchedRow>,
}

#[derive(Clone)]
pub(super) struct StateMachine {
    /// The newest state. Only this task changes it. All others read the published one.
    view: StateView,
    published: Arc<ViewPublisher>,
    checkpointer: Arc<Checkpointer>,
    unreadable: UnreadableEntrySlot,
    digests: Arc<RecentDigests>,
    offload: Arc<HeavyWorkOffloader>,
    /// See [`limits::APPLY_ROWS`].
    max_work: usize,
    /// The work since the last pause.
    work: usize,
}

impl StateMachine {
    /// Continues from the published view.
    pub(super) fn new(
        published: Arc<ViewPublisher>,
        checkpointer: Arc<Checkpointer>,
        unreadable: UnreadableEntrySlot,
        digests: Arc<RecentDigests>,
        offload: Arc<HeavyWorkOffloader>,
        max_work: usize,
    ) -> Self {
        let view = StateView::clone(&published.view());
        StateMachine { view, published, checkpointer, unreadable, digests, offload, max_work, work: 0 }
    }

    /// Decodes an entry, and estimates the work of applying it, in rows.
    fn decode(&self, entry: RaftEntry) -> io::Result<(DecodedPayload, usize)> {
        Ok(match entry.payload {
            EntryPayload::Normal(Proposal(bytes)) => {
                let command: CommandEntry =
                    codec::decode(&bytes).map_err(|e| self.unreadable.note(&entry.log_id, e))?;
                let work = self.view.state.work(&command, self.max_work) + bytes.len() / limits::APPLY_ROW_BYTES;
                (DecodedPayload::Command(command), work)
            }
            EntryPayload::Blank => (DecodedPayload::Blank, 0),
            EntryPayload::Membership(membership) => (DecodedPayload::Membership(membership), 0),
        })
    }

    /// Publishes before it responds. So a writer finds its write in any later read.
    fn publish(&self, UnpublishedBatch { responses, touched }: UnpublishedBatch) {
        let older = self.published.view();
        if older.applied != self.view.applied {
            let is_replaced = older.state.epoch() != self.view.state.epoch();
            expensive_check(|| {
                assert!(
                    is_replaced || touched.is_sorted_by_key(|row| row.revision),
                    "changes are published out of order"
                )
            });
            self.published.publish(self.view.clone(), (!is_replaced).then_some(&touched[..]));
        }
        for (responder, response) in responses {
            debug_assert!(
                response.revision <= self.published.view().state.revision(),
                "R1: a write is answered before it is published"
            );
            responder.send(response);
        }
    }

    /// Moves about `bytes` of values into new allocations, and publishes the state, whose content is unchanged. Returns
    /// the checkpointer, because its state still has the old allocations.
    pub(super) fn relocate(&mut self, relocation: &mut HeapRelocation, bytes: u64) -> Arc<Checkpointer> {
        self.assert_published();
        relocation.step(&mut self.view.state, bytes);
        self.published.publish(self.view.clone(), Some(&[]));
        self.checkpointer.clone()
    }

    fn assert_published(&self) {
        debug_assert_eq!(self.published.view().applied, self.view.applied, "an applied entry is not published");
    }

    /// No majority of the next voters can decide without a member of each majority of the current ones.
    fn assert_quorums_overlap(&self, next: &Membership) {
        let current = self.view.membership.membership();
        let overlap = current.get_joint_config().iter().any(|old| {
            next.get_joint_config().iter().any(|new| {
                let common = old.intersection(new).count();
                // How many common voters a majority must include, after it has taken all that only its own side has.
                let needed = |voters: usize| (voters / 2 + 1).saturating_sub(voters - common);
                needed(old.len()) + needed(new.len()) > common
            })
        });
        assert!(overlap || current.voter_ids().next().is_none(), "{current:?} and {next:?} have disjoint quorums");
    }

    /// Applies and publishes an entry on another thread. The entries before it must be published.
    async fn apply_heavy(&mut self, payload: DecodedPayload, log_id: LogId) -> io::Result<CommandResponse> {
        self.assert_published();
        probe!("a heavy entry is applied on another thread");
        let mut machine = Box::new(self.clone());
        let step = move || {
            let mut batch = UnpublishedBatch::default();
            let response = machine.apply_entry(payload, log_id, &mut batch.touched)?;
            machine.publish(batch);
            io::Result::Ok((machine, response))
        };
        let (machine, response) = self.offload.run(step).await??;
        self.offload.retire(mem::replace(&mut self.view, machine.view));
        debug_assert_eq!(self.view.applied, Some(log_id), "the state after a heavy entry is lost");
        Ok(response)
    }

    fn apply_entry(
        &mut self,
        payload: DecodedPayload,
        log_id: LogId,
        touched: &mut Vec<TouchedRow>,
    ) -> io::Result<CommandResponse> {
        let before = self.view.applied.replace(log_id);
        assert!(
            before.is_none_or(|before| before < log_id && before.index + 1 == log_id.index),
            "entry {log_id} is applied after {before:?}"
        );
        let response = match payload {
            DecodedPayload::Command(entry) => {
                let (term, state) = (log_id.committed_leader_id().term, &mut self.view.state);
                let response = state.apply(term, &entry, touched);
                self.published.observers().iter().for_each(|observer| observer.applied(term, &entry, &response, state));
                response
            }
            DecodedPayload::Blank => self.unchanged(),
            DecodedPayload::Membership(membership) => {
                expensive_check(|| self.assert_quorums_overlap(&membership));
                if membership.get_joint_config().len() > 1 {
                    tracing::info!(index = log_id.index, "the first step of a change of the voters is committed");
                    probe!("a server is between the two steps of a change of the voters");
                }
                self.view.membership = StoredMembership::new(Some(log_id), membership);
                self.unchanged()
            }
        };
        if matches!(response.reply, Err(Refusal::PartlyApplied)) {
            tracing::error!(
                index = log_id.index,
                "bug: an entry was refused after it had changed the state; report this"
            );
        }
        self.view.state.check_version().map_err(|e| self.unreadable.note(&log_id, e))?;
        self.digests.applied(&self.view);
        Ok(response)
    }

    fn unchanged(&self) -> CommandResponse {
        CommandResponse { revision: self.view.state.revision(), reply: Ok(CommandReply::Done(true)) }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    // A snapshot is the state itself, so making one copies a pointer. openraft moves snapshots in its small commands,
    // hence the `Arc`.
    type SnapshotData = Arc<State>;
    type SnapshotBuilder = CheckpointBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.view.applied, self.view.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut batch = UnpublishedBatch::default();
        while let Some((entry, responder)) = entries.try_next().await? {
            let log_id = entry.log_id;
            let (payload, work) = self.decode(entry)?;
            self.work += work;
            // After enough work, publish the batch so far and let Raft's other tasks run. This entry begins the next
            // batch.
            if self.work >= self.max_work {
                self.publish(mem::take(&mut batch));
                self.work = work;
                tokio::task::yield_now().await;
            }
            // An entry that reaches the limit by itself is heavy.
            let response = if work >= self.max_work {
                Box::pin(self.apply_heavy(payload, log_id)).await?
            } else {
                self.apply_entry(payload, log_id, &mut batch.touched)?
            };
            batch.responses.extend(responder.map(|responder| (responder, response)));
        }
        self.publish(batch);
        self.assert_published();
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> CheckpointBuilder {
        CheckpointBuilder { view: self.view.clone(), checkpointer: self.checkpointer.clone() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, state: Arc<State>) -> io::Result<()> {
        assert!(self.view.applied <= meta.last_log_id, "a snapshot is older than the applied state");
        assert!(self.view.state.revision() <= state.revision(), "a snapshot takes the revision back");
        let state = Arc::unwrap_or_clone(state);
        let view = StateView { state, applied: meta.last_log_id, membership: meta.last_membership.clone() };
        self.checkpointer.install(&view).await;
        debug_assert_eq!(self.checkpointer.stored().applied, view.applied, "a snapshot is used before it is on disk");
        probe!("a snapshot is on disk, and not published yet");
        let older = Box::new(mem::replace(&mut self.view, view));
        self.digests.replaced();
        let machine = Box::new(self.clone());
        self.offload.run(move || machine.published.publish(machine.view.clone(), None)).await?;
        self.offload.retire(older);
        self.assert_published();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        // Returns only what is on disk, because openraft purges the log up to this snapshot. After a restart, the state
        // can be ahead of it by all replayed entries.
        let stored = self.checkpointer.stored();
        Ok(stored.applied.map(|_| snapshot(&stored)))
    }
}

/// Writes one checkpoint.
pub(super) struct CheckpointBuilder {
    view: StateView,
    checkpointer: Arc<Checkpointer>,
}

impl RaftSnapshotBuilder<TypeConfig> for CheckpointBuilder {
    type SnapshotData = Arc<State>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let stored = self.checkpointer.checkpoint(&self.view).await;
        Ok(snapshot(&stored))
    }
}

fn snapshot(view: &StateView) -> Snapshot {
    let meta = SnapshotMeta { last_log_id: view.applied, last_membership: view.membership.clone() };
    Snapshot { meta, snapshot: Arc::new(view.state.clone()) }
}

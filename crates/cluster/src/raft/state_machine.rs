//! Connects openraft with the pure [`State`]: decodes, applies and publishes entries.
//!
//! If an entry cannot be decoded, or fails for a reason outside the entry, the node stops. Otherwise the servers' data
//! could differ (R6).

use std::io;
use std::sync::Arc;

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};

use super::checkpointer::Checkpointer;
use super::integrity::digests::Digests;
use super::integrity::unreadable::Unreadable;
use super::types::{LogId, Membership, Proposal, SnapshotMeta, StoredMembership, TypeConfig};
use super::view::{Published, View};
use crate::codec;
use crate::state::refusal::{Refusal, TypedResponse};
use crate::state::{GuardedEntry, Reply, State, Touched};

type Snapshot = openraft::alias::SnapshotOf<TypeConfig, Arc<State>>;

pub(super) struct StateMachine {
    /// The newest state. Only this task changes it. All others read the published one.
    view: View,
    published: Arc<Published>,
    checkpointer: Arc<Checkpointer>,
    unreadable: Unreadable,
    digests: Arc<Digests>,
}

impl StateMachine {
    /// Continues from the published view.
    pub(super) fn new(
        published: Arc<Published>,
        checkpointer: Arc<Checkpointer>,
        unreadable: Unreadable,
        digests: Arc<Digests>,
    ) -> Self {
        StateMachine { view: View::clone(&published.view()), published, checkpointer, unreadable, digests }
    }

    fn apply_entry(
        &mut self,
        payload: EntryPayload<Proposal, Membership>,
        log_id: LogId,
        touched: &mut Vec<Touched>,
    ) -> io::Result<TypedResponse> {
        let before = self.view.applied.replace(log_id);
        assert!(
            before.is_none_or(|before| before < log_id && before.index + 1 == log_id.index),
            "entry {log_id} is applied after {before:?}"
        );
        let response = match payload {
            EntryPayload::Normal(proposal) => {
                let GuardedEntry { entry, guard } =
                    codec::open(&proposal.0).map_err(|e| self.unreadable.note(&log_id, e))?;
                let (term, state) = (log_id.committed_leader_id().term, &mut self.view.state);
                state.apply_guarded(term, &entry, guard, touched).inspect_untyped(|response| {
                    self.published.observers().iter().for_each(|own| own.applied(term, &entry, response, state));
                })
            }
            EntryPayload::Blank => self.unchanged(),
            EntryPayload::Membership(membership) => {
                if membership.get_joint_config().len() > 1 {
                    tracing::info!(index = log_id.index, "the first step of a change of the voters is committed");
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

    fn unchanged(&self) -> TypedResponse {
        TypedResponse { revision: self.view.state.revision(), reply: Ok(Reply::Done(true)) }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    // A snapshot is the state itself, so making one copies a pointer. openraft moves snapshots in its small commands,
    // hence the `Arc`.
    type SnapshotData = Arc<State>;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.view.applied, self.view.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut answers = Vec::new();
        let mut touched = Vec::new();
        while let Some((entry, responder)) = entries.try_next().await? {
            let response = self.apply_entry(entry.payload, entry.log_id, &mut touched)?;
            answers.extend(responder.map(|responder| (responder, response)));
        }
        // Publishes before it answers. So a writer finds its write in any later read.
        let older = self.published.view();
        let replaced = older.state.epoch() != self.view.state.epoch();
        self.published.publish(self.view.clone(), Some(&touched[..]).filter(|_| !replaced));
        if replaced {
            self.checkpointer.free(older).await;
        }
        for (responder, response) in answers {
            responder.send(response);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder { view: self.view.clone(), checkpointer: self.checkpointer.clone() }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, state: Arc<State>) -> io::Result<()> {
        assert!(self.view.applied <= meta.last_log_id, "a snapshot is older than the applied state");
        assert!(self.view.state.revision() <= state.revision(), "a snapshot takes the revision back");
        let state = Arc::unwrap_or_clone(state);
        let view = View { state, applied: meta.last_log_id, membership: meta.last_membership.clone() };
        self.checkpointer.install(&view).await;
        let older = (self.published.view(), std::mem::replace(&mut self.view, view));
        self.digests.replaced();
        self.published.publish(self.view.clone(), None);
        self.checkpointer.free(older).await;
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
pub(super) struct Builder {
    view: View,
    checkpointer: Arc<Checkpointer>,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = Arc<State>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let stored = self.checkpointer.checkpoint(&self.view).await;
        Ok(snapshot(&stored))
    }
}

fn snapshot(view: &View) -> Snapshot {
    let meta = SnapshotMeta { last_log_id: view.applied, last_membership: view.membership.clone() };
    Snapshot { meta, snapshot: Arc::new(view.state.clone()) }
}

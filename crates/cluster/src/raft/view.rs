//! The published state.
//!
//! The state machine publishes a new view after each batch of entries, and then responds to the writers. Readers get
//! the newest view without a lock, and can keep it as long as they like.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use arc_swap::ArcSwap;
use tokio::sync::watch;

use super::piggyback::CommitDemand;
use super::types::{LogId, StoredMembership};
use crate::state::{CommandEntry, CommandResponse, State, TouchedRow};

/// The state after an entry. A view never changes.
#[derive(Clone, Default)]
pub struct StateView {
    pub state: State,
    /// The last applied entry.
    pub(super) applied: Option<LogId>,
    pub(super) membership: StoredMembership,
}

impl StateView {
    #[cfg(test)]
    pub(super) fn after(index: u64) -> StateView {
        StateView { applied: Some(LogId::new_term_index(1, index)), ..StateView::default() }
    }

    /// The raft index of the last applied entry. `None` if the log is empty. This is not the revision that clients see.
    pub fn applied_index(&self) -> Option<u64> {
        self.applied.as_ref().map(|log_id| log_id.index)
    }

    pub fn applied_term(&self) -> Option<u64> {
        self.applied.as_ref().map(|log_id| log_id.committed_leader_id().term)
    }
}

/// Gets every new view, in order, on the task of the state machine. It must not block.
pub trait StateViewObserver: Send + Sync {
    /// `touched` contains the rows that have changed since the last view, in order. `None` means that anything can have
    /// changed, because a snapshot was installed or a backup was restored.
    fn published(&self, view: &Arc<StateView>, touched: Option<&[TouchedRow]>);

    /// A committed entry of this term was applied, and has given this response and this state. Nobody has seen them yet.
    fn applied(&self, _term: u64, _entry: &CommandEntry, _response: &CommandResponse, _state: &State) {}
}

pub(super) struct ViewPublisher {
    view: ArcSwap<StateView>,
    /// The last applied raft index plus one, so that 0 means "nothing yet".
    applied: watch::Sender<u64>,
    observers: Vec<Arc<dyn StateViewObserver>>,
    /// How often a snapshot or a restore has replaced the whole state.
    pub(super) replacements: AtomicU64,
    pub(super) demand: CommitDemand,
}

impl ViewPublisher {
    pub(super) fn new(view: StateView, observers: Vec<Arc<dyn StateViewObserver>>) -> Self {
        let (applied, _) = watch::channel(next(&view));
        let (replacements, demand) = Default::default();
        ViewPublisher { view: ArcSwap::from_pointee(view), applied, observers, replacements, demand }
    }

    pub(super) fn observers(&self) -> &[Arc<dyn StateViewObserver>] {
        &self.observers
    }

    pub(super) fn view(&self) -> Arc<StateView> {
        self.view.load_full()
    }

    /// Publishes a view, and wakes those who wait for it.
    pub(super) fn publish(&self, view: StateView, touched: Option<&[TouchedRow]>) {
        debug_assert!(self.view.load().applied <= view.applied, "an older view is published");
        debug_assert!(
            self.view.load().state.revision() <= view.state.revision(),
            "R4: the published revision goes back"
        );
        debug_assert!(
            touched.is_none() || self.view.load().state.epoch() == view.state.epoch(),
            "a restore is published as a list of changes"
        );
        if touched.is_none() {
            self.replacements.fetch_add(1, Relaxed);
        }
        let view = Arc::new(view);
        self.view.store(view.clone());
        self.applied.send_replace(next(&view));
        self.observers.iter().for_each(|observer| observer.published(&view, touched));
    }

    /// Waits for a view with a revision.
    pub(super) async fn reach(&self, revision: u64) {
        let _ = self.applied.subscribe().wait_for(|_| self.view.load().state.revision() >= revision).await;
        debug_assert!(self.view.load().state.revision() >= revision, "R1: a wait ends before its revision");
    }

    /// Waits for a view that has applied `index`.
    pub(super) async fn applied(&self, index: u64) -> Arc<StateView> {
        // `self` holds the sender, so this cannot fail.
        let _ = self.applied.subscribe().wait_for(|next| *next > index).await;
        debug_assert!(self.view.load().applied_index() >= Some(index), "R1: a wait ends before its entry is applied");
        self.view()
    }
}

fn next(view: &StateView) -> u64 {
    view.applied_index().map_or(0, |index| index + 1)
}

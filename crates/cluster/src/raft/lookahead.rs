//! Lets the leader serve renewals while committed entries wait to be applied (G1.1).
//!
//! A renewal counts at the index of its read-index round. If the state is slow to get there, the leader reads the entries
//! in between from its log. A lease that none of them can end has the same status before and after them. All other
//! renewals wait.

use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use quorate_base::probe;
use tokio::sync::Mutex;
use uuid::Uuid;

use super::{Raft, StateView};
use crate::codec;
use crate::error::Result;
use crate::state::{CommandEntry, LeaseEnds, State, WatchSubject};
use crate::storage::wal::{EntryKind, LogEntry};

/// How long a session renewal waits for committed entries to be applied. The leader then inspects those entries to see
/// whether they affect the session.
const APPLY_WAIT: Duration = Duration::from_millis(10);
/// After applying entries has stalled, the renewals that were held up get this long before their leases expire.
const EXPIRY_GRACE: Duration = Duration::from_millis(50);

/// The last result, so that the renewals beside one heavy entry decode each later entry once.
#[derive(Default)]
pub(super) struct LogLookahead(Mutex<LookaheadScan>);

/// What the entries after `applied` and up to `last` may end.
#[derive(Default)]
struct LookaheadScan {
    applied: u64,
    last: u64,
    ends: Arc<LeaseEnds>,
}

/// A majority has confirmed this leader. It has the published view and what the entries after it may end, unless all
/// entries of the round are applied.
pub(crate) struct LeadershipConfirmation(Option<(Arc<StateView>, Arc<LeaseEnds>)>);

impl LeadershipConfirmation {
    /// Whether the published state may decide about the renewal of this lease.
    pub(crate) fn covers(&self, subject: WatchSubject, id: Uuid) -> bool {
        self.0.as_ref().is_none_or(|(view, ends)| ends.spares(&view.state, subject, id))
    }
}

impl Raft {
    /// Confirms this leader as [`Raft::confirmed`] does, but does not wait until a heavy entry is applied. For up to
    /// `max_wait`, it waits for a heartbeat or write that confirms the leader anyway, before it begins a read-index
    /// round.
    ///
    /// # Errors
    /// As that function.
    pub(crate) async fn confirm_renewals(&self, max_wait: Duration) -> Result<LeadershipConfirmation> {
        let index = match self.ride(max_wait).await {
            Some(index) => index,
            None => self.inner.reads.confirmed_index().await?,
        };
        if self.applies_soon(index).await {
            return Ok(LeadershipConfirmation(None));
        }
        match Box::pin(self.look_ahead(index)).await {
            Some(confirmation) => Ok(confirmation),
            None => Box::pin(self.confirmed()).await.map(|_| LeadershipConfirmation(None)),
        }
    }

    /// Waits for the entries that are committed now, and for the renewals that they have held up.
    pub(crate) async fn drain_renewals(&self) {
        let committed = self.inner.raft.data_metrics().borrow_watched().local_committed;
        if let Some(committed) = committed
            && !self.applies_soon(committed.index).await
        {
            probe!("expiries wait for committed entries to be applied");
            self.inner.published.applied(committed.index).await;
            self.inner.world.sleep(EXPIRY_GRACE).await;
        }
    }

    async fn applies_soon(&self, index: u64) -> bool {
        self.inner.world.timeout(APPLY_WAIT, self.inner.published.applied(index)).await.is_some()
    }

    /// Finds the leases that the unapplied entries up to `index` may end. `None` if an entry cannot be read.
    async fn look_ahead(&self, index: u64) -> Option<LeadershipConfirmation> {
        let mut scanned = self.inner.lookahead.0.lock().await;
        let view = self.view();
        let applied = view.applied_index()?;
        // The last scan can be continued only if it began at the same state.
        if scanned.applied != applied {
            *scanned = LookaheadScan { applied, last: applied, ends: Arc::default() };
        }
        if scanned.last < index {
            let entries = self.inner.wal.entries(scanned.last + 1, index + 1);
            if entries.len() as u64 != index - scanned.last {
                return None;
            }
            probe!("a renewal looks ahead at entries that are not applied yet");
            let ends = scanned.ends.clone();
            let view = view.clone();
            scanned.ends = self.inner.world.blocking(move || scan(&ends, &view.state, &entries)).await.ok()??.into();
            scanned.last = index;
        }
        debug_assert!(
            scanned.applied == applied && scanned.last >= index,
            "G1: a renewal has not seen all entries of its round"
        );
        Some(LeadershipConfirmation(Some((view, scanned.ends.clone()))))
    }
}

/// Adds the leases that `entries` may end to those in `before`. `None` if an entry cannot be decoded.
fn scan(before: &LeaseEnds, state: &State, entries: &[LogEntry]) -> Option<LeaseEnds> {
    let mut ends = before.clone();
    for entry in entries.iter().filter(|entry| entry.kind == EntryKind::Command) {
        ends.add(state, &codec::decode::<CommandEntry>(&entry.bytes).ok()?.command);
    }
    Some(ends)
}

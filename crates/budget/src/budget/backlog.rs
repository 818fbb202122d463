//! Tells which connections have *stalled*: they have responses to send, and their client reads nothing.
//!
//! Only the code that writes to a socket knows that. It keeps an [`UnsentChunk`] for whatever has to wait.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures_util::task::AtomicWaker;
use quorate_base::probe;

use super::{BudgetAccount, BudgetConnection, BudgetResource, OpenConnection};
use crate::limits;
use crate::world::{Instant, ProblemKind};

/// What a piece of a response takes besides its bytes, while it waits in the queue of an HTTP/2 stream.
const UNSENT_OVERHEAD: usize = 256;
/// The requests that wait for one budget look for stalled connections at most at this interval.
const STALL_SEARCH: Duration = Duration::from_millis(500);

/// What one connection has not sent yet.
#[derive(Default)]
pub(super) struct SendBacklog {
    bytes: AtomicUsize,
    /// When the backlog began, or when some of it last left. The nanoseconds of an [`Instant`].
    moved: AtomicU64,
    drained: AtomicWaker,
}

/// A piece of a response. It is a part of its connection's backlog until it is dropped.
pub struct UnsentChunk {
    connection: Arc<OpenConnection>,
    bytes: Bytes,
    counted: usize,
}

impl UnsentChunk {
    /// Adds bytes to the connection's backlog. An empty chunk stands for a write that the socket has no room for.
    pub fn new(connection: &BudgetConnection, bytes: Bytes) -> UnsentChunk {
        let (connection, counted) = (connection.0.clone(), bytes.len() + UNSENT_OVERHEAD);
        // The time of a stall counts from the start of the backlog.
        if !connection.has_backlog() {
            connection.note_progress();
        }
        connection.backlog.bytes.fetch_add(counted, Relaxed);
        connection.enlist();
        UnsentChunk { connection, bytes, counted }
    }
}

impl Buf for UnsentChunk {
    fn remaining(&self) -> usize {
        self.bytes.len()
    }

    fn chunk(&self) -> &[u8] {
        &self.bytes
    }

    fn advance(&mut self, sent: usize) {
        self.bytes.advance(sent);
        if sent > 0 {
            self.connection.note_progress();
        }
    }
}

impl Drop for UnsentChunk {
    fn drop(&mut self) {
        if self.connection.backlog.bytes.fetch_sub(self.counted, Relaxed) == self.counted {
            self.connection.backlog.drained.wake();
        }
    }
}

/// For how long the connection has sent nothing of its backlog. `None` if it has none.
pub fn stalled_for(connection: &BudgetConnection) -> Option<Duration> {
    connection.0.stalled_for()
}

/// Waits until the connection has no backlog. Only one task may wait for that.
pub async fn drained(connection: &BudgetConnection) {
    std::future::poll_fn(|cx| {
        connection.0.backlog.drained.register(cx.waker());
        if connection.0.has_backlog() { std::task::Poll::Pending } else { std::task::Poll::Ready(()) }
    })
    .await;
}

impl OpenConnection {
    pub(super) fn has_backlog(&self) -> bool {
        self.backlog_bytes() > 0
    }

    pub(super) fn backlog_bytes(&self) -> usize {
        self.backlog.bytes.load(Relaxed)
    }

    pub(super) fn stalled_for(&self) -> Option<Duration> {
        self.has_backlog().then(|| self.budgets.world.clock.now().since(Instant(self.backlog.moved.load(Relaxed))))
    }

    fn note_progress(&self) {
        self.backlog.moved.store(self.budgets.world.clock.now().0, Relaxed);
    }
}

impl BudgetAccount {
    /// Closes the stalled connections that hold some of a resource which this account lacks.
    pub(super) fn close_stalled_holders(&self, resource: BudgetResource) {
        let (budget, world) = (self.budget(resource), &self.connection.budgets.world);
        // A connection with a backlog is held up by its own client, so it closes no others.
        if self.connection.has_backlog() {
            return;
        }
        let (now, mut ledger) = (world.clock.now(), budget.lock());
        if ledger.searched.is_some_and(|last| now.since(last) < STALL_SEARCH) {
            return;
        }
        ledger.searched = Some(now);
        // A client that has only exceeded its own share takes nothing from those who hold less.
        let held = |client| ledger.clients.get(client).copied().unwrap_or(0);
        let larger = ledger.connections.iter().filter(|((client, _), _)| held(client) >= held(&self.client));
        let holders = Vec::from_iter(larger.filter_map(|(_, held)| held.connection.upgrade()));
        drop(ledger);
        let stalled = holders.iter().filter(|holder| holder.stalled_for() >= Some(limits::STALL_TIME));
        let closed = stalled.filter(|holder| holder.evict()).count();
        if closed > 0 {
            probe!("a stalled connection is closed for another one");
            let cause = format!(
                "closed {closed} connections that had read nothing for {} s, because others needed their part of this budget",
                limits::STALL_TIME.as_secs()
            );
            world.problems().report(ProblemKind::LimitReached, resource.name(), cause);
        }
    }
}

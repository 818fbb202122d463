//! Linearizable reads. Many reads share one read-index round (section 6.4 of Ongaro's thesis; R1).
//!
//! On the leader, a round asks a majority whether it still leads, and takes the commit index. On another server, a
//! round asks the leader for this index. A read never joins a round that began before the read, but waits for the next
//! one. Then the read waits until this server has applied the index.
//!
//! A renewal that is in no hurry causes no round. It waits for the next heartbeat or write that a majority responds to.

use std::sync::Arc;
use std::time::Duration;

use openraft::LinearizerOption;
use openraft::errors::{LinearizableReadError, RaftError};
use quorate_base::probe;
use quorate_base::probe::expensive_check;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::Raft;
use super::forward::LeaderLocation;
use super::links::PeerCallFailure;
use super::message::{ReadIndexResponse, TargetServer, call};
use super::view::{StateView, ViewPublisher};
use crate::error::{Error, Result};
use crate::limits;
use crate::world::{FaultPoint, World};

/// Linearizable reads that can be queued for the next read-index round, in which the leader confirms that it still
/// leads. Further reads wait to enter the queue.
const READ_QUEUE: usize = 65_536;
/// Renewals that may wait for a heartbeat or write to confirm the leader (`ride`). A further one begins a read-index
/// round. Below the renewals in flight on one of etcd's streams, so that such a stream does not stand still.
const RIDERS: usize = 32;
/// Timeout of one read-index round. A follower's round can span two rounds of the leader.
const READ_ROUND: Duration = Duration::from_secs(3);

pub(super) type ReadIndexWaiter = oneshot::Sender<Result<ReadIndexRound>>;

/// The result of a round.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReadIndexRound {
    /// The read must wait until this index is applied.
    index: u64,
    /// Whether this server was the leader.
    led: bool,
}

pub(super) type ReadIndexReceiver = mpsc::Receiver<ReadIndexWaiter>;

/// The reads that wait for a round.
pub(super) struct ReadIndexQueue {
    world: World,
    published: Arc<ViewPublisher>,
    queue: mpsc::Sender<ReadIndexWaiter>,
    /// See `RIDERS`.
    riders: Semaphore,
}

impl ReadIndexQueue {
    pub(super) fn new(world: &World, published: Arc<ViewPublisher>) -> (Self, ReadIndexReceiver) {
        let (queue, waiting) = mpsc::channel(READ_QUEUE);
        let riders = Semaphore::new(world.entropy.portion(RIDERS));
        (ReadIndexQueue { world: world.clone(), published, queue, riders }, waiting)
    }

    /// A state with all writes that were acknowledged before this call.
    ///
    /// # Errors
    /// [`Error::Retry`] if there is no leader, if it cannot reach a majority in time, or if this node is stopping.
    pub(super) async fn linearizable(&self) -> Result<Arc<StateView>> {
        self.read(false).await
    }

    /// The same, but this server must be the leader.
    ///
    /// # Errors
    /// As [`ReadIndexQueue::linearizable`]. Also if another server leads.
    pub(super) async fn confirmed(&self) -> Result<Arc<StateView>> {
        self.read(true).await
    }

    /// Waits for the next round, and then until its index is applied. With `leading`, this server must have led that
    /// round.
    async fn read(&self, leading: bool) -> Result<Arc<StateView>> {
        let mut is_confirmed = false;
        let read = async {
            let round = self.queued().await?;
            if leading && !round.led {
                probe!("a confirmation of the leader finds that another server leads");
                return Err(super::no_leader());
            }
            is_confirmed = true;
            Ok(self.published.applied(round.index).await)
        };
        let read = self.world.timeout(limits::READ_WAIT, read).await;
        probe!(read.is_none() && is_confirmed, "a read times out because its server lags");
        read.unwrap_or_else(|| Err(if is_confirmed { lagging() } else { unconfirmed() }))
    }

    /// The index that such a state must have applied.
    ///
    /// # Errors
    /// As [`ReadIndexQueue::linearizable`].
    pub(super) async fn index(&self) -> Result<u64> {
        let round = self.world.timeout(limits::READ_WAIT, self.queued()).await.unwrap_or_else(|| Err(unconfirmed()));
        round.map(|round| round.index)
    }

    /// The same, but this server must be the leader.
    ///
    /// # Errors
    /// As [`ReadIndexQueue::confirmed`].
    pub(super) async fn confirmed_index(&self) -> Result<u64> {
        let round = self.world.timeout(limits::READ_WAIT, self.queued()).await.ok_or_else(unconfirmed)??;
        if round.led { Ok(round.index) } else { Err(super::no_leader()) }
    }

    async fn queued(&self) -> Result<ReadIndexRound> {
        self.published.demand.note();
        let (send, response) = oneshot::channel();
        self.queue.send(send).await.map_err(|_| stopping())?;
        response.await.map_err(|_| stopping())?
    }
}

impl Raft {
    /// Waits until this server has applied a revision that the leader has returned.
    pub async fn reach(&self, revision: u64) -> Result<()> {
        let ReadIndexQueue { world, published, .. } = &self.inner.reads;
        if published.view().state.revision() >= revision {
            return Ok(());
        }
        probe!("a server waits for a revision that the leader has answered");
        published.demand.note();
        world.timeout(limits::READ_WAIT, published.reach(revision)).await.ok_or_else(lagging)
    }

    /// Gets a read index without sending anything: it waits until a majority acknowledges a heartbeat or write that is
    /// sent after this call. `None` if that does not happen within `max_wait`, or if `RIDERS` wait already. Then the
    /// caller must begin a round, which confirms the waiting ones too.
    pub(super) async fn ride(&self, max_wait: Duration) -> Option<u64> {
        if max_wait < self.heartbeat() {
            return None;
        }
        let _rider = self.inner.reads.riders.try_acquire().ok()?;
        // `ZERO` accepts no earlier acknowledgement, and `false` triggers no heartbeat.
        let option = LinearizerOption::new(Some(Duration::ZERO), false);
        let round = self.inner.raft.get_read_log_id(option.with_wait_timeout(max_wait.min(2 * self.heartbeat()))).await;
        probe!(round.is_ok(), "a renewal rides on a round that happens anyway");
        probe!(round.is_err(), "a renewal waits in vain for a round that happens anyway");
        round.ok().map(|(read, _)| read.index())
    }
}

/// Runs the rounds until the node stops.
pub(super) async fn run(raft: Raft, mut waiting: ReadIndexReceiver) {
    let mut reads = Vec::new();
    while waiting.recv_many(&mut reads, READ_QUEUE).await > 0 {
        let mut applied = None;
        expensive_check(|| applied = raft.view().applied_index());
        // The time-out ends a round that waits for a lost majority, so that the next one can begin.
        let round = raft.inner.world.timeout(READ_ROUND, round(&raft)).await;
        let round = round.unwrap_or_else(|| Err(unconfirmed()));
        expensive_check(|| {
            assert!(
                round.iter().all(|round| Some(round.index) >= applied),
                "R1: a read index is before an entry that was applied when its round began"
            )
        });
        probe!(round.is_err() && reads.len() > 1, "a failed read-index round refuses several reads");
        let round = raft.inner.world.fault_point(FaultPoint::ReadRound).await.and(round);
        for read in reads.drain(..) {
            // The reader may be gone.
            let _ = read.send(round.clone());
        }
    }
}

async fn round(raft: &Raft) -> Result<ReadIndexRound> {
    match raft.whereabouts() {
        Some(LeaderLocation::Local) => confirm_as_leader(raft).await.map(|index| ReadIndexRound { index, led: true }),
        Some(LeaderLocation::Remote(id, member)) => {
            let response = raft.call_leader::<call::Read>((id, &member), &TargetServer(None)).await;
            response
                .map(|ReadIndexResponse(index)| ReadIndexRound { index, led: false })
                .map_err(PeerCallFailure::harmless)
        }
        None => Err(super::no_leader()),
    }
}

/// openraft's options for a round: it sends heartbeats at once, and counts no acknowledgement of an earlier message.
/// The timeout covers two heartbeats, because a new one may have to wait for an open one.
fn read_index(multiplier: u32) -> LinearizerOption {
    let timeout = (limits::HEARTBEAT_TIMEOUT + limits::HEARTBEAT) * 2 * multiplier;
    LinearizerOption::new(Some(Duration::ZERO), true).with_wait_timeout(timeout)
}

async fn confirm_as_leader(raft: &Raft) -> Result<u64> {
    let _open = raft.inner.links.rounds.open(raft.inner.world.clock.now());
    match raft.inner.raft.get_read_log_id(read_index(raft.inner.multiplier)).await {
        Ok((read, _)) => Ok(read.index()),
        Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(_))) => Err(super::no_leader()),
        Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => Err(no_quorum()),
        Err(RaftError::Fatal(_)) => Err(stopping()),
    }
}

fn no_quorum() -> Error {
    Error::Retry("No cluster leader: the leader cannot reach a majority of the servers".into())
}

fn unconfirmed() -> Error {
    Error::Retry("No cluster leader: this server cannot reach the leader, or the leader cannot reach a majority".into())
}

fn lagging() -> Error {
    Error::Retry(
        "this server lags behind the leader: its disk may be full or stuck, or its network slow; ask another".into(),
    )
}

fn stopping() -> Error {
    Error::Retry("this node is stopping; ask another".into())
}

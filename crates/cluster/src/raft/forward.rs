//! Any server accepts any request. It sends those that need the leader to the leader, and repeats them after an
//! election.
//!
//! A write gets a request id first. If its outcome is unknown, this server can repeat it, because the second copy
//! returns the result of the first (R3). If the outcome is still unknown when the time is over, the client is told so.

use std::collections::BTreeSet;
use std::sync::Mutex;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use quorate_base::probe;
use tokio::sync::watch;
use uuid::Uuid;

use super::admission::{AdmissionPermit, ProposalClient, ProposalCost};
use super::backlog::WriteBacklog;
use super::links::PeerCallFailure;
use super::message::{WriteRequest, call};
use super::types::RaftNodeInfo;
use super::{Raft, no_leader, unknown};
use crate::budget::ClientHost;
use crate::error::{Error, Result};
use crate::rpc::TypedCall;
use crate::state::{Command, CommandReply, CommandResponse, EncodedResponse, RequestId, WriteOrigin};
use crate::sync::MutexExt;
use crate::world::{FaultPoint, Instant};
use crate::{codec, limits};

#[derive(Debug, Clone, PartialEq)]
pub(super) enum LeaderLocation {
    /// This server leads, or is about to.
    Local,
    Remote(Uuid, RaftNodeInfo),
}

/// The request ids for the writes of this process.
pub(super) struct RequestIdAllocator {
    inner: Mutex<RequestIdCounter>,
    /// Changes when a write is finished.
    closed: watch::Sender<()>,
    /// Only the first write that waits for an id looks at each finished one.
    first: tokio::sync::Mutex<()>,
    backlog: WriteBacklog,
}

struct RequestIdCounter {
    /// The random id of this series of request ids.
    incarnation: Uuid,
    /// The number of entries in the state when the series began. See `RequestId::born`.
    born: u64,
    last: u64,
    /// The numbers of the writes that can still be repeated.
    open: BTreeSet<u64>,
    /// When the last id was given out.
    used: Option<Instant>,
}

/// The id of an unfinished write.
struct OpenWriteId<'a> {
    id: RequestId,
    numbers: &'a RequestIdAllocator,
}

impl Default for RequestIdAllocator {
    fn default() -> Self {
        let none = RequestIdCounter { incarnation: Uuid::nil(), born: 0, last: 0, open: BTreeSet::new(), used: None };
        let (first, backlog) = Default::default();
        RequestIdAllocator { inner: Mutex::new(none), closed: watch::Sender::new(()), first, backlog }
    }
}

impl RequestIdAllocator {
    fn hold(&self) -> std::sync::MutexGuard<'_, RequestIdCounter> {
        self.inner.locked()
    }

    /// The next id. `None` if too many writes are unfinished: the state remembers only a limited number.
    fn next(&self, raft: &Raft) -> Option<RequestId> {
        let world = &raft.inner.world;
        let mut counting = self.hold();
        let now = world.clock.now();
        let idle = counting.used.is_none_or(|used| now.since(used) >= limits::REQUEST_MEMORY / 2);
        if counting.open.is_empty() && idle {
            probe!(counting.used.is_some(), "an idle server begins a new series of request ids");
            // Starts a new incarnation, because the state may soon forget the old one.
            *counting = RequestIdCounter {
                incarnation: world.entropy.uuid(),
                born: raft.view().state.entries(),
                last: 0,
                open: BTreeSet::new(),
                used: None,
            };
        }
        let sequence = counting.last + 1;
        // The state must remember every result from the oldest unfinished write on, so that span is limited.
        let acknowledged_below = counting.open.first().copied().unwrap_or(sequence);
        if sequence - acknowledged_below >= limits::OPEN_REQUESTS as u64 {
            return None;
        }
        debug_assert!(counting.open.last().is_none_or(|last| *last < sequence), "R3: a request id is used twice");
        counting.last = sequence;
        counting.used = Some(now);
        counting.open.insert(sequence);
        debug_assert!(counting.open.len() <= limits::OPEN_REQUESTS, "more writes are open than the state remembers");
        Some(RequestId { incarnation: counting.incarnation, born: counting.born, sequence, acknowledged_below })
    }

    /// Takes the next id, and waits for earlier writes to finish if none is free.
    async fn open(&self, raft: &Raft) -> Result<OpenWriteId<'_>> {
        let opening = async {
            let (_first, mut closed) = (self.first.lock().await, self.closed.subscribe());
            loop {
                if let Some(id) = self.next(raft) {
                    return OpenWriteId { id, numbers: self };
                }
                let _ = closed.changed().await;
            }
        };
        self.backlog.wait(&raft.inner.world, opening).await
    }

    /// Ends an incarnation that the state has forgotten. The next write starts a new one.
    fn forget(&self, incarnation: Uuid, born: u64, fresh: Uuid) {
        let mut counting = self.hold();
        if counting.incarnation == incarnation {
            *counting =
                RequestIdCounter { incarnation: fresh, born, last: 0, open: BTreeSet::new(), used: counting.used };
        }
    }
}

impl Drop for OpenWriteId<'_> {
    fn drop(&mut self) {
        let mut counting = self.numbers.hold();
        if counting.incarnation == self.id.incarnation {
            debug_assert!(counting.open.contains(&self.id.sequence), "R3: an unfinished write was acknowledged");
            counting.open.remove(&self.id.sequence);
        }
        drop(counting);
        self.numbers.closed.send_replace(());
    }
}

impl Raft {
    /// The leader as this server knows it now.
    pub(super) fn whereabouts(&self) -> Option<LeaderLocation> {
        let metrics = self.inner.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        if metrics.state == ServerState::Leader {
            return Some(LeaderLocation::Local);
        }
        let id = metrics.current_leader.filter(|id| *id != metrics.id)?;
        let member = metrics.membership_config.membership().get_node(&id)?.clone();
        Some(LeaderLocation::Remote(id, member))
    }

    /// Returns this server if it leads.
    pub(super) fn lead(&self) -> Result<&Self> {
        if self.whereabouts() == Some(LeaderLocation::Local) { Ok(self) } else { Err(no_leader()) }
    }

    /// Waits until there is another leader.
    async fn moved(&self, from: &LeaderLocation) {
        let mut metrics = self.inner.changes.clone();
        loop {
            let _ = metrics.borrow_and_update();
            let now = self.whereabouts();
            if now.is_some_and(|now| now != *from) || metrics.changed().await.is_err() {
                return;
            }
        }
    }

    /// Asks a leader on another server, until it responds or another server leads.
    pub(super) async fn call_leader<C: TypedCall>(
        &self,
        leader: (Uuid, &RaftNodeInfo),
        request: &C::Request,
    ) -> Result<C::Response, PeerCallFailure> {
        let pending = self.inner.links.call::<C>(leader, request, limits::FORWARD_WAIT);
        let from = LeaderLocation::Remote(leader.0, leader.1.clone());
        tokio::select! {
            biased;
            response = pending => response,
            () = self.moved(&from) => {
                probe!("the leader changes while a forwarded request waits");
                Err(PeerCallFailure { error: unknown("its leader was replaced"), nothing_was_done: false, refused: false })
            }
        }
    }

    /// [`Raft::submit`] that gives the write a request id even if this server leads. So the write can be repeated, and
    /// its outcome learned, if an election interrupts it.
    pub async fn propose_repeatable(
        &self,
        host: Option<ClientHost>,
        origin: WriteOrigin,
        command: &Command,
    ) -> Result<CommandResponse> {
        self.require_version(command.first_version()).await?;
        self.propose_anywhere(host, origin, command, true)
            .await
            .inspect_err(|_| self.inner.diagnostics.count_failed_proposal())
    }

    /// Sends a write to the leader, wherever it is, and repeats it while that is safe. With `needs_id`, it gets a
    /// request id even if this server leads.
    pub(super) async fn propose_anywhere(
        &self,
        host: Option<ClientHost>,
        origin: WriteOrigin,
        command: &Command,
        needs_id: bool,
    ) -> Result<CommandResponse> {
        let client = ProposalClient::of(origin.caller, host.map(ClientHost::id), None);
        let mut carrying = ForwardedWrite {
            raft: self,
            client,
            origin,
            needs_id,
            permit: None,
            is_large: false,
            assigned_id: None,
            copies: 0,
            lost: None,
        };
        let start = self.inner.world.clock.now();
        loop {
            let outcome = match self.whereabouts() {
                Some(leader) => carrying.attempt(&leader, command).await,
                None => Err(PeerCallFailure::from(no_leader())),
            };
            // `Forgotten` says that the state no longer knows the request id. The caller gets that reply only if the id
            // is its own and one copy was sent. Otherwise `forgotten` decides whether a new id is safe.
            let failed = match outcome {
                Ok(response)
                    if response.reply == Ok(CommandReply::Forgotten)
                        && (origin.request.is_none() || carrying.copies > 1) =>
                {
                    carrying.forgotten().await?;
                    continue;
                }
                Ok(response) => {
                    probe!(carrying.copies > 1, "a repeated write learns its outcome");
                    if let Err(refusal) = &response.reply {
                        self.report_refusal(refusal);
                    }
                    return Ok(response);
                }
                Err(failed) => failed,
            };
            let waited = self.inner.world.clock.now().since(start);
            if let Some(error) = carrying.give_up(failed, waited) {
                self.report_failure(carrying.client, &error);
                return Err(error);
            }
            self.inner.world.sleep(limits::FORWARD_RETRY).await;
        }
    }
}

/// One write on its way.
struct ForwardedWrite<'a> {
    raft: &'a Raft,
    client: ProposalClient,
    /// The id and the permissions that came with the write.
    origin: WriteOrigin,
    /// Whether it gets an id even if this server leads.
    needs_id: bool,
    /// Its turn among the writes that this server forwards.
    permit: Option<AdmissionPermit>,
    is_large: bool,
    /// The id that this server gave to the write.
    assigned_id: Option<OpenWriteId<'a>>,
    /// The number of copies that may have reached a leader.
    copies: u32,
    /// The reason why the outcome of a copy is unknown.
    lost: Option<Error>,
}

impl ForwardedWrite<'_> {
    /// Sends one copy of the write to `leader`, and counts it unless it certainly had no effect.
    async fn attempt(
        &mut self,
        leader: &LeaderLocation,
        command: &Command,
    ) -> Result<CommandResponse, PeerCallFailure> {
        let inner = &self.raft.inner;
        // Before it is first forwarded, a write waits for its client's turn on this server.
        if *leader != LeaderLocation::Local && self.permit.is_none() {
            let cost = ProposalCost::of(&self.raft.view().state, command, codec::size(command));
            self.is_large = cost.is_large();
            self.permit = Some(inner.forwarding.admit(&inner.world, self.client, cost).await?);
        }
        // All copies have the same id. A write without one gets it from the series for small or for large writes.
        let id = match self.origin.request.or(self.assigned_id.as_ref().map(|open| open.id)) {
            None if self.needs_id || *leader != LeaderLocation::Local => {
                Some(self.assigned_id.insert(inner.numbers[usize::from(self.is_large)].open(self.raft).await?).id)
            }
            id => id,
        };
        debug_assert!(id.is_some() || self.copies == 0, "R3: a write is repeated without a request id");
        debug_assert!(
            *leader == LeaderLocation::Local || (id.is_some() && self.permit.is_some()),
            "a write is forwarded without an id or a permit"
        );
        debug_assert_eq!(
            self.copies > 0,
            self.lost.is_some(),
            "R3: a copy with an unknown outcome is not accounted for"
        );
        probe!(
            *leader == LeaderLocation::Local && self.permit.is_some(),
            "a server that has forwarded a write now leads"
        );
        let world = &self.raft.inner.world;
        world.fault_point(FaultPoint::Proposal).await?;
        let response = match leader {
            LeaderLocation::Local => {
                let origin = WriteOrigin { request: id, ..self.origin };
                self.raft.propose_as_leader(self.client, origin, command).await.map_err(PeerCallFailure::remote)
            }
            LeaderLocation::Remote(node, member) => {
                // Its client may read this server's state next.
                self.raft.demand().note();
                let WriteOrigin { permissions_index, caller, .. } = self.origin;
                let write = WriteRequest {
                    request: id,
                    command: command.clone(),
                    permissions_index,
                    caller,
                    host: self.host(),
                };
                let pending = std::pin::pin!(self.raft.call_leader::<call::Write>((*node, member), &write));
                self.raft.forwarded(*node, pending).await.map(EncodedResponse::decode)
            }
        }
        .inspect(|_| self.copies += 1)
        .inspect_err(|failed| self.copies += u32::from(!failed.nothing_was_done))?;
        world.fault_point(FaultPoint::ProposalResult).await.map_err(PeerCallFailure::lost)?;
        Ok(response)
    }

    /// The host of a client without a token.
    fn host(&self) -> Option<u64> {
        let ProposalClient::Host(host) = self.client else { return None };
        self.origin.caller.is_some().then_some(host)
    }

    /// The error for the caller. `None` if the write can be tried again.
    fn give_up(&mut self, failed: PeerCallFailure, waited: std::time::Duration) -> Option<Error> {
        let PeerCallFailure { error, nothing_was_done, refused } = failed;
        let named = self.origin.request.is_some() || self.assigned_id.is_some();
        if !nothing_was_done {
            // Without an id, a second copy could be a second write.
            if !named || waited >= limits::FORWARD_WAIT {
                return Some(error);
            }
            probe!("a write with an unknown outcome is sent again");
            self.lost = Some(error);
            return None;
        }
        // This copy had no effect, but an earlier one may have had.
        match (&self.lost, &error) {
            // Keep trying to learn the outcome of the earlier copy, and in the end report it as unknown.
            (Some(_), _) if waited < limits::FORWARD_WAIT => None,
            (Some(lost), _) => Some(lost.clone()),
            // Nothing was written, and no leader has refused it, so wait for a leader.
            (None, Error::Retry(_)) if !refused && waited < limits::LEADER_WAIT => None,
            (None, _) => Some(error),
        }
    }

    /// The state has forgotten this process's incarnation. If only one copy was sent, it was not applied, so it can be
    /// sent again with a new incarnation.
    async fn forgotten(&mut self) -> Result<()> {
        let Some(open) = self.assigned_id.take().filter(|_| self.copies <= 1) else {
            return Err(unknown("it was sent twice, and its request id has been forgotten since"));
        };
        let view = self.raft.linearizable().await?;
        let fresh = self.raft.inner.world.entropy.uuid();
        open.numbers.forget(open.id.incarnation, view.state.entries(), fresh);
        self.copies = 0;
        Ok(())
    }
}

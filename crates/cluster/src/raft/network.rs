//! Connects openraft with our rpc.
//!
//! Votes and heartbeats are single calls. So is the first request with entries if it is small, because a new leader
//! sends a dozen of them to find the end of a follower's log. The next one opens a stream, which then carries all
//! requests of the leader in order, until openraft ends it. A snapshot has its own stream. If a follower does not
//! respond within `APPEND_WAIT`, the stream ends, and openraft opens another one.
//!
//! All timeouts are set here. openraft waits until a call ends, even after its own deadline.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::{FutureExt, Stream, StreamExt};
use openraft::alias::{SnapshotOf, VoteOf};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{RPCOption, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use quorate_base::probe;
use tokio::sync::{mpsc, watch};
use uuid::Uuid;

#[cfg(test)]
pub(super) mod tests;

use super::contact::LeaderContact;
use super::integrity::data_loss::DataLossCheck;
use super::links::PeerConnections;
use super::message::{self, AppendRequest, AppendResponse, TransferRequest, TransferResponse, call};
use super::piggyback::{AppendRequestBatcher, AppendStreamRace, is_small};
use super::spare::{FollowerHeartbeats, UnacknowledgedMessage};
use super::types::{LogId, RaftNodeInfo, TypeConfig};
use super::{campaign, snapshot};
use crate::limits;
use crate::rpc::{ReusableTimeout, StreamReceiver, StreamSender, StreamType, TypedCall};
use crate::state::State;
use crate::world::{Instant, World};

/// Timeout of a vote request, at `raft_multiplier` 1. It includes the voter's fsync.
const VOTE_TIMEOUT: Duration = Duration::from_secs(1);
/// Unacknowledged append messages per follower. Further messages wait.
const APPENDS_IN_FLIGHT: usize = 64;
/// How long a follower may take to acknowledge an append message. Longer than a disk can pause.
const APPEND_WAIT: Duration = Duration::from_secs(5);

/// Creates the connections to other servers.
pub(super) struct PeerNetwork {
    pub(super) links: Arc<PeerConnections>,
    pub(super) data_loss_check: Arc<DataLossCheck>,
    /// See [`limits::RAFT_MULTIPLIER`].
    pub(super) multiplier: u32,
}

pub(super) struct PeerConnection {
    links: Arc<PeerConnections>,
    data_loss_check: Arc<DataLossCheck>,
    target: Uuid,
    member: RaftNodeInfo,
    multiplier: u32,
    /// When the leader began to send heartbeats over this connection, and their pacing. `None` if it is for other
    /// messages.
    heartbeats: Option<(Instant, FollowerHeartbeats)>,
    /// See [`LeaderProgress::follower_clock`](super::contact::LeaderProgress).
    follower_clock: AtomicU64,
}

type RaftRpcError = RPCError<TypeConfig>;
type ResponseStream<'a> = futures_util::stream::BoxStream<'a, Result<AppendResult<TypeConfig>, RaftRpcError>>;

impl RaftNetworkFactory<TypeConfig> for PeerNetwork {
    type Network = PeerConnection;

    async fn new_client(&mut self, target: Uuid, member: &RaftNodeInfo) -> PeerConnection {
        let (links, data_loss_check, multiplier) = (self.links.clone(), self.data_loss_check.clone(), self.multiplier);
        PeerConnection {
            links,
            data_loss_check,
            target,
            member: member.clone(),
            multiplier,
            heartbeats: None,
            follower_clock: 0.into(),
        }
    }

    async fn new_heartbeat_client(&mut self, target: Uuid, member: &RaftNodeInfo) -> PeerConnection {
        let heartbeats = Some((self.links.world.clock.now(), FollowerHeartbeats::default()));
        PeerConnection { heartbeats, ..self.new_client(target, member).await }
    }
}

/// After this error, openraft waits a little before it tries again.
fn unreachable(reason: impl ToString) -> Unreachable<TypeConfig> {
    Unreachable::from_string(reason)
}

fn fault(reason: impl ToString) -> RaftRpcError {
    RPCError::Unreachable(unreachable(reason))
}

impl PeerConnection {
    /// Checks that the server is not outdated, and that it knows of no data that this one has lost. Once both have
    /// passed, this sends nothing.
    async fn introduce(&self) -> Result<(), RaftRpcError> {
        self.links.require_supported(self.target, &self.member).await.map_err(fault)?;
        self.data_loss_check.hear(self.target, &self.member).await.map_err(fault)
    }

    async fn call<C: TypedCall>(&self, request: &C::Request, deadline: Duration) -> Result<C::Response, RaftRpcError> {
        self.introduce().await?;
        let response = self.links.call::<C>((self.target, &self.member), request, deadline).await;
        response.map_err(|failed| fault(failed.error))
    }

    /// Sends one request as a call. A heartbeat waits first if the majority does not need this follower (`spare.rs`).
    async fn append(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendResult<TypeConfig>, RaftRpcError> {
        let call = self.append_now(request);
        match &self.heartbeats {
            Some((_, heartbeats)) => heartbeats.send(&self.links.world, &self.links.rounds, call).await,
            None => call.await,
        }
    }

    async fn append_now(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendResult<TypeConfig>, RaftRpcError> {
        let deadline = match self.heartbeats {
            // A leader without a majority pauses its heartbeats, because followers that hear it would elect no other.
            Some((began, _)) if campaign::is_paused(self.alone(began), self.multiplier) => {
                probe!("a leader without a majority pauses its heartbeats");
                return Err(fault("no majority answers this leader"));
            }
            Some(_) => limits::HEARTBEAT_TIMEOUT * self.multiplier,
            None => APPEND_WAIT,
        };
        let (prev, last) = range(&request);
        // The follower's clock is used only once. If this call fails, the follower may restart with another clock.
        let progress =
            self.links.contact.leader_progress(self.follower_clock.swap(0, Ordering::Relaxed), request.leader_commit);
        let request = AppendRequest::of(request, progress).map_err(fault)?;
        let response: AppendResponse = self.call::<call::Append>(&request, deadline).await?;
        self.follower_clock.store(response.clock, Ordering::Relaxed);
        if self.heartbeats.is_some() {
            self.links.note_response(self.target);
        }
        response.appended.check(prev, last).map_err(fault)
    }

    /// How long this leader has been without a majority, at most since `began`.
    fn alone(&self, began: Instant) -> Duration {
        self.links.contact.as_leader().unwrap_or(Duration::MAX).min(self.links.world.clock.now().since(began))
    }

    /// Refuses a response with an impossible term, and ends a stream that holds up a purge of the log.
    fn believe(&self, response: AppendResult<TypeConfig>) -> Result<AppendResult<TypeConfig>, RaftRpcError> {
        match &response {
            Err(AppendError::HigherVote(vote)) => self.links.terms.believe(vote).map_err(fault)?,
            Ok(matched) if self.heartbeats.is_none() && self.links.retention.has_passed(*matched) => {
                probe!("a leader ends a stream that holds up a purge");
                return Err(fault("the server is too far behind for the log"));
            }
            _ => {}
        }
        Ok(response)
    }

    async fn request_vote<C: TypedCall<Request = message::VoteRequest, Response = message::VoteResponse>>(
        &self,
        rpc: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, RaftRpcError> {
        let voted: message::VoteResponse =
            self.call::<C>(&message::VoteRequest::of(&rpc), VOTE_TIMEOUT * self.multiplier).await?;
        let response = voted.response();
        self.links.terms.believe(&response.vote).map_err(fault)?;
        probe!(C::TYPE == call::Vote::TYPE && response.vote_granted, "a candidate gets a vote");
        Ok(response)
    }

    async fn open_stream(&self, kind: StreamType) -> Result<(StreamSender, StreamReceiver), RaftRpcError> {
        self.introduce().await?;
        let client = self.links.client(self.target, &self.member).map_err(fault)?;
        client.stream(kind.number()).await.map_err(fault)
    }
}

/// The entry before those of a request, and its last one. A valid response names an entry in this range.
fn range(request: &AppendEntriesRequest<TypeConfig>) -> (Option<LogId>, Option<LogId>) {
    (request.prev_log_id, request.last_log_id())
}

impl RaftNetworkV2<TypeConfig> for PeerConnection {
    type SnapshotData = Arc<State>;

    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RaftRpcError> {
        let response = self.append(rpc).await?;
        self.believe(response)
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        _option: RPCOption,
    ) -> futures_util::future::BoxFuture<'s, Result<ResponseStream<'s>, RaftRpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let connection = &*self;
        async move {
            let (send, responses) = mpsc::channel(1);
            let appending = async move {
                let Some(first) = first_calls(&mut input, &send, |request| connection.append(request)).await? else {
                    return Ok(());
                };
                let (sender, receiver) = connection.open_stream(StreamType::Append).await?;
                let input = futures_util::stream::once(std::future::ready(first)).chain(input);
                let PeerConnections { world, contact, deferrals, .. } = &*connection.links;
                pipeline(world, contact, deferrals.of(connection.target), sender, receiver, input, send).await
            };
            let responses = driven(appending.boxed(), responses);
            Ok(responses.map(|response| connection.believe(response?)).boxed())
        }
        .boxed()
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RaftRpcError> {
        self.request_vote::<call::Vote>(rpc).await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RaftRpcError> {
        let PeerConnections { world, campaign, .. } = &*self.links;
        let _open = campaign.send(self.target, &rpc, world.clock.now(), limits::ELECTION * self.multiplier);
        self.request_vote::<call::PreVote>(rpc).await
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<TypeConfig>,
        snapshot: SnapshotOf<TypeConfig, Arc<State>>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        // openraft's deadline is for one chunk. A whole state can take longer, as long as it makes progress.
        let sending = async {
            let (sender, receiver) = self.open_stream(StreamType::Snapshot).await.map_err(StreamingError::from)?;
            let world = &self.links.world;
            // After a failure, openraft tries again with the newest snapshot.
            let outdated = || unreachable("the log after the snapshot is purged already");
            let transfer =
                self.links.retention.sends_snapshot(self.target, snapshot.meta.last_log_id, world.clock.now());
            let _transfer = transfer.ok_or_else(|| StreamingError::Unreachable(outdated()))?;
            let state = snapshot.snapshot.clone();
            let sent = snapshot::send(world, vote, snapshot, sender, receiver).await;
            probe!(sent.is_err(), "the transfer of a snapshot breaks off");
            // This can be the last reference to old rows. Freeing them takes long, so do it on a blocking thread.
            let _ = world.blocking(move || drop(state)).await;
            let believed = sent.and_then(|vote| self.links.terms.believe(&vote).map(|()| vote));
            believed.map(SnapshotResponse::new).map_err(|error| StreamingError::Unreachable(unreachable(error)))
        };
        tokio::select! {
            biased;
            sent = sending => sent,
            closed = cancel => Err(StreamingError::Closed(closed)),
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RaftRpcError> {
        self.links.contact.hand_over(req.from_leader().leader_id.term);
        let heard: TransferResponse =
            self.call::<call::Transfer>(&TransferRequest::of(&req), limits::HAND_OVER_WAIT).await?;
        probe!("a server has heard of a hand-over, and has answered");
        Ok(heard.result())
    }
}

/// Returns `responses` as a stream that also runs `appending`, which produces them. No task is spawned, so dropping the
/// stream stops the sending.
fn driven<'a>(
    appending: Pin<Box<dyn Future<Output = Result<(), RaftRpcError>> + Send + 'a>>,
    responses: mpsc::Receiver<AppendResult<TypeConfig>>,
) -> impl Stream<Item = Result<AppendResult<TypeConfig>, RaftRpcError>> + Send + 'a {
    futures_util::stream::unfold((Some(appending), responses), |(mut appending, mut responses)| async move {
        let ended = match &mut appending {
            Some(running) => tokio::select! {
                biased;
                response = responses.recv() => return response.map(|response| (Ok(response), (appending, responses))),
                ended = running => ended,
            },
            None => Ok(()),
        };
        match (ended, responses.recv().await) {
            // First return the responses that came before the end. If there was an error, the next stream finds it
            // again.
            (_, Some(response)) => Some((Ok(response), (None, responses))),
            (Err(fault), None) => Some((Err(fault), (None, responses))),
            (Ok(()), None) => None,
        }
    })
}

/// Sends the first requests one by one, as long as they need no stream. Returns the first one that does.
async fn first_calls<F: Future<Output = Result<AppendResult<TypeConfig>, RaftRpcError>>>(
    input: &mut (impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Unpin),
    responses: &mpsc::Sender<AppendResult<TypeConfig>>,
    call: impl Fn(AppendEntriesRequest<TypeConfig>) -> F,
) -> Result<Option<AppendEntriesRequest<TypeConfig>>, RaftRpcError> {
    let mut has_entries = false;
    while let Some(request) = input.next().await {
        // Only the first request with entries can be a call, and only if it is small.
        if !request.entries.is_empty() && (std::mem::replace(&mut has_entries, true) || !is_small(&request)) {
            return Ok(Some(request));
        }
        let response = call(request).await?;
        let is_last = response.is_err();
        if responses.send(response).await.is_err() || is_last {
            break;
        }
    }
    Ok(None)
}

/// A request on a stream that has no response yet.
struct InFlightAppend {
    /// The entry before those of the request.
    prev: Option<LogId>,
    /// Its last entry, or `prev` if it has none.
    last: Option<LogId>,
    sent: UnacknowledgedMessage,
}

/// Sends requests on a stream and returns their responses, in order, until one side ends the stream.
async fn pipeline(
    world: &World,
    contact: &LeaderContact,
    defers_commit: watch::Sender<bool>,
    sender: StreamSender,
    mut receiver: StreamReceiver,
    input: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin,
    responses: mpsc::Sender<AppendResult<TypeConfig>>,
) -> Result<(), RaftRpcError> {
    // The sending half queues each request for the receiving half. The size of the queue limits those in flight.
    let (in_flight, mut awaited) = mpsc::channel::<InFlightAppend>(world.entropy.portion(APPENDS_IN_FLIGHT));
    let follower_clock = &AtomicU64::default();
    let race = &AppendStreamRace::default();
    let mut input = AppendRequestBatcher::new(world, input, defers_commit.subscribe(), race);

    // Send each request without waiting for its response.
    let sending = async move {
        while let Some((request, was_held)) = input.next().await {
            let (prev, last) = range(&request);
            let progress = contact.leader_progress(follower_clock.load(Ordering::Relaxed), request.leader_commit);
            let body = message::encode(&AppendRequest::of(request, progress).map_err(fault)?).map_err(fault)?;
            let sent = UnacknowledgedMessage { at: world.clock.now(), was_held };
            if in_flight.send(InFlightAppend { prev, last, sent }).await.is_err() {
                return Ok(());
            }
            let queued = world.timeout(APPEND_WAIT, sender.send(body)).await;
            queued.ok_or_else(|| fault("the server takes no more entries"))?.map_err(fault)?;
        }
        sender.end().await.map_err(fault)
    };

    // The follower responds in order, so each response belongs to the oldest request in flight.
    let receiving = async move {
        let mut timeout = ReusableTimeout::new(APPEND_WAIT);
        while let Some(InFlightAppend { prev, last, sent }) = awaited.recv().await {
            let response = receive_response(world, &mut timeout, &mut receiver).await?;
            // Note what the follower says about itself, for the next requests.
            follower_clock.store(response.clock, Ordering::Relaxed);
            defers_commit
                .send_if_modified(|old| std::mem::replace(old, response.defers_commit) != response.defers_commit);
            // Pass the result to openraft. A conflict or a higher vote ends the stream.
            let result = response.appended.check(prev, last).map_err(fault)?;
            let is_rejected = result.is_err();
            let had_entries = prev != last;
            if had_entries {
                race.note_response(sent, last, world.clock.now());
            }
            if responses.send(result).await.is_err() || is_rejected {
                break;
            }
        }
        Ok::<(), RaftRpcError>(())
    };

    let mut sending = std::pin::pin!(sending.fuse());
    let mut receiving = std::pin::pin!(receiving);
    tokio::select! {
        biased;
        received = &mut receiving => received,
        sent = &mut sending => match sent {
            // Everything is sent. The remaining responses are on their way.
            Ok(()) => receiving.await,
            Err(error) => Err(error),
        },
    }
}

/// Waits for the next response on a stream of entries. Fails if it is late, or if the stream ends.
async fn receive_response(
    world: &World,
    timeout: &mut ReusableTimeout,
    receiver: &mut StreamReceiver,
) -> Result<AppendResponse, RaftRpcError> {
    let received = timeout.guard(world, receiver.receive()).await;
    probe!(received.is_none(), "a follower does not answer a stream of entries in time");
    let body = received.ok_or_else(|| fault("the server does not answer"))?.map_err(fault)?;
    let body = body.ok_or_else(|| fault("the server ended the stream"))?;
    message::decode::<AppendResponse>(&body).map_err(fault)
}

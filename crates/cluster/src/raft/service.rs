//! Responds to the other servers: openraft's messages, and requests for the leader.
//!
//! The port opens before raft has started, so that a used port is noticed early. Until raft has started, callers are
//! told to try again. A request for the leader is never passed on to another server.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use quorate_base::probe;
use uuid::Uuid;

use super::admission::ProposalClient;
use super::contact::LeaderProgress;
use super::message::{
    self, AppendOutcome, AppendRequest, AppendResponse, ClusterVersionResponse, Empty, JoinResponse, LeaderPayload,
    ReadIndexResponse, ServersResponse, TargetServer, TransferResponse, VersionResponse, VoteResponse, WriteRequest,
    call,
};
use super::piggyback::ResponseBatcher;
use super::recovery::RecoveryResponse;
use super::types::{RaftNodeInfo, TypeConfig, Vote, to_vote};
use super::{Raft, RaftInner, snapshot, upgrade};
use crate::error::{Error, Result};
use crate::identity::VERSION;
use crate::rpc::{self, CallType, RpcPeer, StreamReceiver, StreamSender, StreamType, TypedCall, unknown_call};
use crate::state::WriteOrigin;
use crate::sync::{Mutex, MutexExt};

#[derive(Clone, Default)]
pub struct RaftRpcService {
    raft: Arc<OnceLock<Raft>>,
}

impl RaftRpcService {
    /// Starts to respond with this server.
    pub fn open(&self, raft: Raft) {
        let _ = self.raft.set(raft);
    }

    fn raft(&self) -> Result<&Raft> {
        self.raft.get().ok_or_else(|| Error::Retry("this server is starting; ask again".into()))
    }

    /// Returns this server if it leads. A client of `peer` will read that peer's state after this request, so the
    /// messages that are held back for the peer are released (`piggyback.rs`).
    fn leader_for(&self, peer: &RpcPeer) -> Result<&Raft> {
        let raft = self.raft()?.lead()?;
        raft.inner.links.deferrals.end(peer.node);
        Ok(raft)
    }

    /// Returns the server for messages from members. The peer must belong to the same cluster. A server without a
    /// cluster joins that of the first member that sends it a message, because this member had to know its id.
    async fn raft_for_member(&self, peer: &RpcPeer) -> Result<&Raft> {
        let raft = self.raft()?;
        let cluster = peer.cluster.ok_or_else(|| Error::Request("only members of the cluster can send this".into()))?;
        raft.inner.links.cluster.adopt(cluster).await?;
        Ok(raft)
    }

    /// Returns the server for messages of raft. First, the peer must have told this server what it knows of it.
    async fn raft_for_consensus(&self, peer: &RpcPeer) -> Result<&Raft> {
        let raft = self.raft_for_member(peer).await?;
        if raft.inner.is_halted() {
            probe!("a server whose disk stands still takes no part in Raft");
            return Err(stopped("its disk stands still"));
        }
        raft.check_sender(peer.node).await.map_err(stopped)?;
        let heard = raft.inner.data_loss_check.hear(peer.node, &RaftNodeInfo::default()).await;
        heard.map_err(|error| Error::Retry(format!("this server first needs what you know about it: {error}")))?;
        Ok(raft)
    }

    /// Responds to a candidate. While this server counts on its leader, only a named successor can get the vote.
    async fn handle_vote(&self, peer: &RpcPeer, body: &[u8]) -> Result<Bytes> {
        let inner = &self.raft_for_consensus(peer).await?.inner;
        let request = call::Vote::decode_request(body)?.check(peer.node, inner.wal.vote().map(to_vote))?;
        inner.links.terms.believe(&request.vote)?;
        let _voting = inner.failover.voting.read().await;
        // Raft has one thread, so openraft gets votes and messages with leases in the order of these checks.
        if request.leadership_transfer_from.is_none() && inner.protects_leader() {
            probe!("a server refuses a vote because it counts on its leader");
            return Err(stopped("it still counts on its leader"));
        }
        let response = inner.raft.vote(request).await.map_err(stopped)?;
        call::Vote::encode_response(&VoteResponse::of(&response))
    }

    /// Tells a server whether it would get this server's vote.
    async fn handle_pre_vote(&self, peer: &RpcPeer, body: &[u8]) -> Result<Bytes> {
        let inner = &self.raft_for_consensus(peer).await?.inner;
        let request = call::PreVote::decode_request(body)?.check(peer.node, None)?;
        inner.links.terms.believe(&request.vote)?;
        // If two servers campaign at once, only one of them may go on. Otherwise they would split the vote.
        let is_outranked = inner.links.campaign.outranks(&request, inner.world.clock.now());
        probe!(is_outranked, "the pre-votes of two servers cross");
        let mut response = inner.raft.pre_vote(request).await.map_err(stopped)?;
        response.vote_granted &= !is_outranked && !inner.protects_leader();
        call::PreVote::encode_response(&VoteResponse::of(&response))
    }

    /// Responds to a leader that announces its successor.
    async fn handle_transfer(&self, peer: &RpcPeer, body: &[u8]) -> Result<Bytes> {
        let inner = &self.raft_for_consensus(peer).await?.inner;
        let request = call::Transfer::decode_request(body)?.check(peer.node)?;
        inner.links.terms.believe(request.from_leader())?;
        inner.links.campaign.note_transfer(*request.from_leader(), inner.world.clock.now());
        let result = inner.raft.handle_transfer_leader(request).await.map_err(stopped)?;
        call::Transfer::encode_response(&TransferResponse::of(&result))
    }

    /// Proposes a write that a follower has forwarded, and responds with its result.
    async fn handle_write(&self, peer: &RpcPeer, body: &[u8]) -> Result<Bytes> {
        let WriteRequest { request, command, permissions_index, caller, host } = call::Write::decode_request(body)?;
        upgrade::check_forwarded(&command)?;
        let raft = self.leader_for(peer)?;
        let client = ProposalClient::of(caller, host, Some(peer.node));
        let origin = WriteOrigin { request, permissions_index, caller };
        let response = raft.propose_as_leader(client, origin, &command).await?;
        call::Write::encode_response(&response.encode())
            .map_err(|error| Error::Unknown(format!("the write is done, but its answer cannot be sent: {error}")))
    }

    /// Adds a server to the cluster, and responds with the id of the cluster.
    async fn handle_join(&self, body: &[u8]) -> Result<Bytes> {
        let raft = self.raft()?;
        raft.join(call::Join::decode_request(body)?).await?;
        let cluster = raft.inner.links.cluster.id().ok_or_else(|| stopped("it has no cluster"))?;
        call::Join::encode_response(&JoinResponse { cluster })
    }
}

fn stopped(error: impl std::fmt::Display) -> Error {
    Error::Retry(format!("this server takes no part now: {error}"))
}

#[async_trait]
impl rpc::RpcService for RaftRpcService {
    fn is_member(&self, peer: &RpcPeer) -> bool {
        self.raft.get().is_some_and(|raft| raft.inner.links.knows(peer.node, peer.address.ip()))
    }

    fn disconnected(&self, peer: &RpcPeer) {
        if let Some(raft) = self.raft.get() {
            raft.inner.disconnected(peer.node);
        }
    }

    async fn call(&self, peer: RpcPeer, kind: u8, body: Bytes) -> Result<Bytes> {
        match CallType::from_number(kind) {
            Some(CallType::Append) => self.raft_for_consensus(&peer).await?.handle_append(peer.node, &body).await,
            Some(CallType::Vote) => self.handle_vote(&peer, &body).await,
            Some(CallType::PreVote) => self.handle_pre_vote(&peer, &body).await,
            Some(CallType::Transfer) => self.handle_transfer(&peer, &body).await,
            Some(CallType::DataLossCheck) => {
                let raft = self.raft_for_member(&peer).await?;
                raft.handle_data_loss_check(peer.node, &body)
                    .map_err(|error| raft.check_forgotten_member(peer.node, error))
            }
            Some(CallType::Write) => self.handle_write(&peer, &body).await,
            Some(CallType::Read) => {
                call::Read::encode_response(&ReadIndexResponse(self.leader_for(&peer)?.inner.reads.index().await?))
            }
            Some(CallType::Hello) => {
                call::Hello::encode_response(&self.raft()?.handle_hello(call::Hello::decode_request(&body)?)?)
            }
            Some(CallType::Join) => self.handle_join(&body).await,
            Some(CallType::Remove) => {
                let TargetServer(id) = call::Remove::decode_request(&body)?;
                let id = id.ok_or_else(|| Error::Request("remove which server?".into()))?;
                self.raft()?.lead()?.remove_as_leader(id).await?;
                call::Remove::encode_response(&Empty)
            }
            Some(CallType::HandOver) => {
                let TargetServer(to) = call::HandOver::decode_request(&body)?;
                self.raft()?.lead()?.hand_over_as_leader(to).await?;
                call::HandOver::encode_response(&Empty)
            }
            Some(CallType::Servers) => {
                call::Servers::encode_response(&ServersResponse(self.raft()?.lead()?.servers_agreed()))
            }
            Some(CallType::LeaderRequest) => {
                let LeaderPayload(payload) = call::LeaderRequest::decode_request(&body)?;
                let response = self.raft()?.lead()?.handle_leader_request(payload).await?;
                call::LeaderRequest::encode_response(&LeaderPayload(response))
            }
            Some(CallType::Version) => {
                let wants_profile = call::Version::decode_request(&body)?.profile;
                let profile = if wants_profile { Some(self.raft()?.profile()) } else { None };
                call::Version::encode_response(&VersionResponse { text: VERSION.into(), profile })
            }
            Some(CallType::Role) => {
                let request = call::Role::decode_request(&body)?;
                call::Role::encode_response(&self.raft()?.role(request).await)
            }
            Some(CallType::ClusterVersion) => {
                let version = self.raft()?.inner.links.cluster.supported_version();
                call::ClusterVersion::encode_response(&ClusterVersionResponse(version))
            }
            Some(CallType::StateVersion) => {
                let version = self.raft()?.view().state.cluster_version();
                call::StateVersion::encode_response(&ClusterVersionResponse(version))
            }
            Some(CallType::MemoryLimit) => call::MemoryLimit::encode_response(&self.raft()?.memory_limit()),
            Some(CallType::Recovery) => message::encode(&RecoveryResponse::Running { cluster: self.raft()?.cluster() }),
            _ => Err(unknown_call(kind)),
        }
    }

    async fn stream(&self, peer: RpcPeer, kind: u8, incoming: StreamReceiver, outgoing: StreamSender) {
        let served = async {
            let raft = self.raft_for_consensus(&peer).await?;
            match StreamType::from_number(kind) {
                Some(StreamType::Append) => raft.follow(peer.node, incoming, outgoing).await,
                Some(StreamType::Snapshot) => snapshot::receive(&raft.inner, peer.node, incoming, outgoing).await,
                _ => Err(Error::Request(format!("no stream of kind {kind}"))),
            }
        };
        if let Err(error) = served.await {
            tracing::debug!(peer = %peer.node, kind, %error, "a stream from a server ended");
        }
    }
}

impl RaftInner {
    /// Whether this server votes for nobody, although openraft might.
    fn protects_leader(&self) -> bool {
        self.is_bound_by_lease() || self.has_leader_returned()
    }
}

impl Raft {
    /// Receives entries that a leader has sent as a call.
    pub(super) async fn handle_append(&self, peer: Uuid, body: &[u8]) -> Result<Bytes> {
        let message = call::Append::decode_request(body)?;
        let progress = message.leader_progress();
        let request = message.check(peer)?;
        self.inner.links.terms.believe(&request.vote)?;
        self.check_leader(&request.vote, &progress.1)?;
        if !request.entries.is_empty() {
            self.accepts_entries(&request.vote)?;
        }
        self.inner.admit_message(&request.vote, progress.1.lease)?;
        let response = self.inner.raft.append_entries(request).await.map_err(stopped)?;
        call::Append::encode_response(&self.append_response(AppendOutcome::of(&response), progress))
    }

    /// Receives a leader's entries until the stream ends, and responds to each message in order.
    async fn follow(&self, peer: Uuid, incoming: StreamReceiver, outgoing: StreamSender) -> Result<()> {
        // openraft responds to each message in order. So the first one in the queue belongs to the next response.
        let pending = Arc::<Mutex<VecDeque<PendingAppend>>>::default();
        let requests = requests(peer, self.clone(), incoming, pending.clone());
        let mut results = std::pin::pin!(self.inner.raft.stream_append(requests).peekable());
        let mut batcher = ResponseBatcher::new(&self.inner.world, self.demand());
        while let Some(result) = results.next().await {
            let result = result.map_err(stopped)?;
            debug_assert!(!pending.locked().is_empty(), "an answer to a leader has no request");
            let PendingAppend { progress, has_entries } = pending.locked().pop_front().unwrap_or_default();
            let mut response = self.append_response(AppendOutcome::of(&result), progress);
            response.defers_commit = batcher.note(has_entries);
            // The response to a message without entries may wait, to share a packet with the next one.
            if !has_entries && result.is_ok() {
                batcher.await_company(results.as_mut()).await;
            }
            outgoing.send(message::encode(&response)?).await?;
        }
        Ok(outgoing.end().await?)
    }

    fn accepts_entries(&self, leader: &Vote) -> Result<()> {
        let inner = &*self.inner;
        if inner.links.campaign.ignores(leader, inner.world.clock.now(), inner.multiplier) {
            return Err(stopped("it waits for the successor of this leader"));
        }
        inner.appendable()
    }

    /// Builds the response to a leader's message. Unless a higher vote refuses the leader, it notes the contact.
    fn append_response(&self, appended: AppendOutcome, (term, progress): (u64, LeaderProgress)) -> AppendResponse {
        let contact = &self.inner.links.contact;
        if !matches!(appended, AppendOutcome::HigherVote(_)) {
            contact.hear(term, progress);
        }
        AppendResponse { appended, clock: contact.clock(), defers_commit: false }
    }
}

/// What the response to a request depends on.
#[derive(Default)]
struct PendingAppend {
    /// The leader's term, and what its message says about the age of this server's state.
    progress: (u64, LeaderProgress),
    has_entries: bool,
}

/// The requests of a leader, until the stream ends or contains one that is invalid or refused.
fn requests(
    peer: Uuid,
    raft: Raft,
    incoming: StreamReceiver,
    pending: Arc<Mutex<VecDeque<PendingAppend>>>,
) -> impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static {
    futures_util::stream::unfold((incoming, raft, pending), move |(mut incoming, raft, pending)| async move {
        // The leader notices a lost stream and opens a new one.
        let body = incoming.receive().await.ok().flatten()?;
        let request = message::decode::<AppendRequest>(&body).and_then(|append| {
            let leader_progress = append.leader_progress();
            let request = append.check(peer)?;
            pending
                .locked()
                .push_back(PendingAppend { progress: leader_progress, has_entries: !request.entries.is_empty() });
            raft.inner.links.terms.believe(&request.vote).map(|()| (request, leader_progress.1))
        });
        match request {
            Ok((request, progress)) => {
                raft.check_leader(&request.vote, &progress).ok()?;
                raft.accepts_entries(&request.vote).ok()?;
                raft.inner.admit_message(&request.vote, progress.lease).ok()?;
                Some((request, (incoming, raft, pending)))
            }
            Err(error) => {
                tracing::error!(%peer, %error, "refused a leader's entries");
                None
            }
        }
    })
    .boxed()
}

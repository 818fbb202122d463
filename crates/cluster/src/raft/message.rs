//! The messages between servers. They have their own types, so that they keep their meaning when openraft's types
//! change.
//!
//! A peer can send anything, but openraft trusts its peers. So each `check` refuses what a correct server never sends.
//! Commands are sent as the bytes that the proposer encoded.

use std::collections::BTreeSet;

use bytes::Bytes;
use openraft::raft::{
    self, AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::contact::LeaderProgress;
use super::types::{
    LogId, RaftNodeInfo, SnapshotMeta, TypeConfig, Vote, decode_meta, encode_meta, to_log_entry, to_log_id,
    to_position, to_raft_entry,
};
use crate::codec::{self, CodecError, Grown, Stored, stored};
use crate::error::{Error, Result};
use crate::limits;
use crate::limits::MIB;
use crate::state::{Command, EntryCaller, RequestId};
use crate::storage::wal::{EntryKind, LogEntry, LogPosition};

/// The most bytes of a server's settings. Each replicated prefix can be as long as a key.
const PROFILE_BYTES: usize = MIB;

/// Raft's rows of the table of calls, with their messages.
pub(super) mod call {
    use crate::rpc::{CallType, TypedCall};

    macro_rules! calls {
        ($($name:ident: $request:ty => $response:ty;)+) => {
            $(pub(in crate::raft) struct $name;

            impl TypedCall for $name {
                const TYPE: CallType = CallType::$name;
                type Request = $request;
                type Response = $response;
            })+
        };
    }

    calls! {
        Append: super::AppendRequest => super::AppendResponse;
        Vote: super::VoteRequest => super::VoteResponse;
        PreVote: super::VoteRequest => super::VoteResponse;
        Transfer: super::TransferRequest => super::TransferResponse;
        Write: super::WriteRequest => crate::state::EncodedResponse;
        Read: super::TargetServer => super::ReadIndexResponse;
        Hello: super::BootstrapHello => super::BootstrapHello;
        Join: super::JoinRequest => super::JoinResponse;
        Remove: super::TargetServer => super::Empty;
        HandOver: super::TargetServer => super::Empty;
        Servers: super::Empty => super::ServersResponse;
        LeaderRequest: super::LeaderPayload => super::LeaderPayload;
        Version: super::VersionRequest => super::VersionResponse;
        Role: super::RoleRequest => super::RoleResponse;
        ClusterVersion: super::Empty => super::ClusterVersionResponse;
        StateVersion: super::Empty => super::ClusterVersionResponse;
        MemoryLimit: super::Empty => crate::raft::memory::MemoryLimitResponse;
    }
}

stored!(VoteRequest, "vote message", version 1);
stored!(VoteResponse, "vote answer", version 1);
stored!(TransferRequest, "transfer message", version 1);
stored!(TransferResponse, "transfer answer", version 1);
stored!(SnapshotHead, "snapshot head", version 1);
stored!(SnapshotRows, "snapshot rows", version 1);
stored!(SnapshotResponse, "snapshot answer", version 1);
stored!(ReadIndexResponse, "read index", version 1);
stored!(BootstrapHello, "greeting", version 1);
stored!(JoinRequest, "join message", version 1);
stored!(JoinResponse, "join answer", version 1);
stored!(TargetServer, "server choice", version 1);
stored!(ServersResponse, "list of servers", version 1);
stored!(LeaderPayload, "question to a leader", version 1);
stored!(Empty, "empty message", version 1);
stored!(VersionRequest, "version request", version 1);
stored!(RoleRequest, "role request", version 1);
stored!(ClusterVersionResponse, "supported cluster version", version 1);

/// A log id as it is sent: term and index.
type WireLogId = (u64, u64);

fn wire_log_id(log_id: &LogId) -> WireLogId {
    let position = to_position(log_id);
    (position.term, position.index)
}

pub(super) fn log_id((term, index): WireLogId) -> LogId {
    to_log_id(LogPosition { term, index })
}

fn refused(reason: impl std::fmt::Display) -> Error {
    Error::Request(format!("a server sent an invalid message: {reason}"))
}

/// Decodes a message.
///
/// # Errors
/// [`Error::Request`] if the bytes are not such a message.
pub(super) fn decode<T: Stored>(bytes: &[u8]) -> Result<T> {
    codec::decode(bytes).map_err(refused)
}

/// Encodes a message.
///
/// # Errors
/// [`Error::TooLarge`].
pub(super) fn encode<T: Stored>(message: &T) -> Result<Bytes> {
    codec::encode(message).map(Bytes::from).map_err(|e| Error::TooLarge(e.to_string()))
}

/// A vote of Raft, as it is sent. A leader's messages contain one, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct WireVote {
    term: u64,
    candidate: Uuid,
    committed: bool,
}

impl WireVote {
    pub fn of(vote: &Vote) -> Self {
        WireVote { term: vote.leader_id.term, candidate: vote.leader_id.voted_for, committed: vote.committed }
    }

    pub fn vote(self) -> Vote {
        match self.committed {
            true => Vote::new_committed(self.term, self.candidate),
            false => Vote::new(self.term, self.candidate),
        }
    }

    /// Checks that `peer` is the leader with this vote, and that no entry in its log has a later term.
    fn leads(&self, peer: Uuid, log: &[Option<WireLogId>]) -> Result<()> {
        if !self.committed || self.candidate != peer {
            return Err(refused("it appends or installs without being a leader"));
        }
        match log.iter().flatten().find(|(term, _)| *term > self.term) {
            Some((term, _)) => Err(refused(format!("term {term} in the log of a leader of term {}", self.term))),
            None => Ok(()),
        }
    }
}

/// The entries after `prev`, in order. A heartbeat has none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct AppendRequest {
    vote: WireVote,
    prev: Option<WireLogId>,
    commit: Option<WireLogId>,
    entries: Vec<WireEntry>,
    #[serde(default)]
    progress: LeaderProgress,
}

impl Stored for AppendRequest {
    const NAME: &'static str = "append message";
    const VERSION: u8 = 4;
    // 0.5.0 sends each message in the oldest version that holds it, here and below.
    const GROWN: &'static [Grown] = &[Grown { name: "News", until: 3, fields: 3 }];
}

/// An entry. Its index follows from its position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct WireEntry {
    term: u64,
    /// 0 is blank, 1 a command, 2 a membership.
    kind: u8,
    bytes: Bytes,
}

impl AppendRequest {
    pub fn of(request: AppendEntriesRequest<TypeConfig>, progress: LeaderProgress) -> std::io::Result<Self> {
        let sent = |entry| {
            let entry = to_log_entry(entry)?;
            let kind = match entry.kind {
                EntryKind::Blank => 0,
                EntryKind::Command => 1,
                EntryKind::Membership => 2,
            };
            Ok(WireEntry { term: entry.at.term, kind, bytes: entry.bytes })
        };
        Ok(AppendRequest {
            vote: WireVote::of(&request.vote),
            prev: request.prev_log_id.as_ref().map(wire_log_id),
            commit: request.leader_commit.as_ref().map(wire_log_id),
            entries: request.entries.into_iter().map(sent).collect::<std::io::Result<_>>()?,
            progress,
        })
    }

    /// The leader's term, and what it says about the age of a follower's state.
    pub fn leader_progress(&self) -> (u64, LeaderProgress) {
        (self.vote.term, self.progress)
    }

    /// Converts the message, if `peer` may send it.
    pub fn check(self, peer: Uuid) -> Result<AppendEntriesRequest<TypeConfig>> {
        // `leads` looks only at terms, so the index 0 is a placeholder.
        let last_term = self.entries.last().map(|entry| (entry.term, 0));
        self.vote.leads(peer, &[self.prev, self.commit, last_term])?;
        if self.entries.len() > limits::APPEND_ENTRIES {
            return Err(refused(format!("{} entries at once", self.entries.len())));
        }
        // The entries are numbered from the one after `prev`. No index may overflow.
        let first = self.prev.map_or(Some(0), |(_, index)| index.checked_add(1));
        let first = first.filter(|first| first.checked_add(self.entries.len() as u64).is_some());
        let first = first.ok_or_else(|| refused("an index without a successor"))?;
        let mut term = self.prev.map_or(0, |(term, _)| term);
        let mut entries = Vec::with_capacity(self.entries.len());
        for (index, entry) in (first..).zip(self.entries) {
            let kind = match entry.kind {
                0 if entry.bytes.is_empty() => EntryKind::Blank,
                1 if !entry.bytes.is_empty() => EntryKind::Command,
                2 => EntryKind::Membership,
                kind => return Err(refused(format!("an entry of kind {kind} with {} bytes", entry.bytes.len()))),
            };
            if entry.term < term {
                return Err(refused(format!("term {} after term {term}", entry.term)));
            }
            term = entry.term;
            let entry = LogEntry { at: LogPosition { term, index }, kind, bytes: entry.bytes };
            entries.push(to_raft_entry(entry).map_err(refused)?);
        }
        Ok(AppendEntriesRequest {
            vote: self.vote.vote(),
            prev_log_id: self.prev.map(log_id),
            leader_commit: self.commit.map(log_id),
            entries,
        })
    }
}

/// The response to an [`AppendRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Answered")]
pub(super) struct AppendResponse {
    pub appended: AppendOutcome,
    /// The follower's clock. See [`LeaderProgress::follower_clock`].
    #[serde(default)]
    pub clock: u64,
    /// Whether the news of a commit may wait for the next entries. See `piggyback.rs`.
    #[serde(default)]
    pub defers_commit: bool,
}

impl Stored for AppendResponse {
    const NAME: &'static str = "append answer";
    const VERSION: u8 = 11;
    const GROWN: &'static [Grown] = &[Grown { name: "Answered", until: 10, fields: 2 }];
}

/// What a follower did with an [`AppendRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum AppendOutcome {
    /// The logs agree up to this entry.
    Through(Option<WireLogId>),
    /// The follower does not have this entry.
    Conflict(WireLogId),
    /// There is a newer leader or candidate.
    HigherVote(WireVote),
}

impl AppendOutcome {
    pub fn of(result: &AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(last) => AppendOutcome::Through(last.as_ref().map(wire_log_id)),
            Err(AppendError::Conflict { log_id, .. }) => AppendOutcome::Conflict(wire_log_id(log_id)),
            Err(AppendError::HigherVote(vote)) => AppendOutcome::HigherVote(WireVote::of(vote)),
        }
    }

    /// Converts the response, if it fits a request with the entries after `prev` and up to `last`. The leader commits
    /// entries because of it.
    pub fn check(self, prev: Option<LogId>, last: Option<LogId>) -> Result<AppendResult<TypeConfig>> {
        match self {
            AppendOutcome::Through(end) if prev <= end.map(log_id) && end.map(log_id) <= last => {
                Ok(Ok(end.map(log_id)))
            }
            AppendOutcome::Conflict(conflict) if prev == Some(log_id(conflict)) => {
                // Without a hint, the leader finds the end of the common log by bisection.
                Ok(Err(AppendError::Conflict { log_id: log_id(conflict), hint: None }))
            }
            AppendOutcome::HigherVote(vote) => Ok(Err(AppendError::HigherVote(vote.vote()))),
            other => Err(refused(format!("{other:?} to entries after {prev:?}"))),
        }
    }
}

/// A candidate requests a vote, or whether it would get one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct VoteRequest {
    vote: WireVote,
    last: Option<WireLogId>,
    transfer: bool,
}

impl VoteRequest {
    pub fn of(request: &raft::VoteRequest<TypeConfig>) -> Self {
        VoteRequest {
            vote: WireVote::of(&request.vote),
            last: request.last_log_id.as_ref().map(wire_log_id),
            transfer: request.leadership_transfer_from.is_some(),
        }
    }

    /// Converts the message, if `peer` may send it.
    ///
    /// openraft ends a leader's lease early only for a transfer from that leader, which the message does not name. But a
    /// successor campaigns in the next term, and a term has only one leader. So `own_vote`, the receiver's, identifies it.
    pub fn check(self, peer: Uuid, own_vote: Option<Vote>) -> Result<raft::VoteRequest<TypeConfig>> {
        if self.vote.committed
            || self.vote.candidate != peer
            || self.last.is_some_and(|(term, _)| term > self.vote.term)
        {
            return Err(refused("a vote for another server, or with a log of a later term"));
        }
        let mut request = raft::VoteRequest::new(self.vote.vote(), self.last.map(log_id));
        request.leadership_transfer_from =
            own_vote.filter(|local| self.transfer && local.leader_id.term.checked_add(1) == Some(self.vote.term));
        Ok(request)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct VoteResponse {
    vote: WireVote,
    granted: bool,
    last: Option<WireLogId>,
}

impl VoteResponse {
    pub fn of(response: &raft::VoteResponse<TypeConfig>) -> Self {
        let last = response.last_log_id.as_ref().map(wire_log_id);
        VoteResponse { vote: WireVote::of(&response.vote), granted: response.vote_granted, last }
    }

    pub fn response(self) -> raft::VoteResponse<TypeConfig> {
        raft::VoteResponse::new(self.vote.vote(), self.last.map(log_id), self.granted)
    }
}

/// A leader announces its successor to all servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TransferRequest {
    from: WireVote,
    to: Uuid,
    last: Option<WireLogId>,
}

impl TransferRequest {
    pub fn of(request: &TransferLeaderRequest<TypeConfig>) -> Self {
        let from = WireVote::of(request.from_leader());
        TransferRequest { from, to: *request.to_node_id(), last: request.last_log_id().map(wire_log_id) }
    }

    /// Converts the message, if `peer` may send it.
    pub fn check(self, peer: Uuid) -> Result<TransferLeaderRequest<TypeConfig>> {
        self.from.leads(peer, &[self.last])?;
        Ok(TransferLeaderRequest::new(self.from.vote(), self.to, self.last.map(log_id)))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum TransferResponse {
    Heard,
    VoteChanged(WireVote, WireVote),
    LogBehind(Option<WireLogId>, Option<WireLogId>),
}

impl TransferResponse {
    pub fn of(result: &Result<(), TransferLeaderError<TypeConfig>>) -> Self {
        match result {
            Ok(()) => TransferResponse::Heard,
            Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                TransferResponse::VoteChanged(WireVote::of(expected), WireVote::of(actual))
            }
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                TransferResponse::LogBehind(expected.as_ref().map(wire_log_id), actual.as_ref().map(wire_log_id))
            }
        }
    }

    pub fn result(self) -> Result<(), TransferLeaderError<TypeConfig>> {
        match self {
            TransferResponse::Heard => Ok(()),
            TransferResponse::VoteChanged(expected, actual) => {
                Err(TransferLeaderError::VoteChanged { expected: expected.vote(), actual: actual.vote() })
            }
            TransferResponse::LogBehind(expected, actual) => {
                Err(TransferLeaderError::LogNotFlushed { expected: expected.map(log_id), actual: actual.map(log_id) })
            }
        }
    }
}

/// The first message of a snapshot. Its rows follow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SnapshotHead {
    vote: WireVote,
    /// The same bytes as in a checkpoint.
    meta: Bytes,
}

impl SnapshotHead {
    pub fn of(vote: &Vote, meta: &SnapshotMeta) -> Result<Self, CodecError> {
        Ok(SnapshotHead { vote: WireVote::of(vote), meta: encode_meta(meta)?.into() })
    }

    /// Checks the snapshot: `peer` must be allowed to send it, and it must not be older than `committed`.
    pub fn check(&self, peer: Uuid, committed: Option<LogId>) -> Result<(Vote, SnapshotMeta)> {
        let meta = decode_meta(&self.meta).map_err(refused)?;
        let last = meta.last_log_id.ok_or_else(|| refused("a snapshot of nothing"))?;
        let membership = meta.last_membership.log_id().as_ref().map(wire_log_id);
        self.vote.leads(peer, &[Some(wire_log_id(&last)), membership])?;
        if membership.is_none_or(|membership| membership.1 > last.index) {
            return Err(refused("a snapshot without its membership"));
        }
        // Log ids compare by term first. A later term at an index that is committed here would replace a committed
        // entry.
        if committed.is_some_and(|committed| last > committed && last.index <= committed.index) {
            return Err(refused("a snapshot that contradicts what is committed here"));
        }
        Ok((self.vote.vote(), meta))
    }
}

/// Rows of a snapshot: table, key, encoded row.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SnapshotRows {
    pub rows: Vec<(u8, Bytes, Bytes)>,
}

/// The whole snapshot is installed. Otherwise the vote says why not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SnapshotResponse {
    pub vote: WireVote,
}

/// A write for the leader. The response is a [`crate::state::EncodedResponse`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Write")]
pub(super) struct WriteRequest {
    pub request: Option<RequestId>,
    pub command: Command,
    pub permissions_index: Option<u64>,
    #[serde(default)]
    pub caller: Option<EntryCaller>,
    /// Tells clients without a token apart, so that they take turns. Only with a caller.
    #[serde(default)]
    pub host: Option<u64>,
}

impl Stored for WriteRequest {
    const NAME: &'static str = "forwarded write";
    const VERSION: u8 = 11;
    const GROWN: &'static [Grown] =
        &[Grown { name: "Write", until: 9, fields: 3 }, Grown { name: "Write", until: 10, fields: 4 }];
}

/// The response to a request for a read index. A server must have applied this index before it serves reads that were
/// waiting (R1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReadIndexResponse(pub u64);

/// A server without a cluster introduces itself to another. The response is the hello of the other server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BootstrapHello {
    pub id: Uuid,
    pub member: RaftNodeInfo,
    /// Whether the server belongs to a cluster.
    pub initialized: bool,
    /// `bootstrap_expect`.
    pub expect: u32,
    /// All servers that it knows, with itself.
    pub sees: Vec<(Uuid, RaftNodeInfo)>,
}

impl BootstrapHello {
    /// Refuses a hello that is too large to remember.
    pub fn check(self) -> Result<Self> {
        let long = |member: &RaftNodeInfo| {
            member.name.len() > limits::MEMBER_TEXT || member.address.len() > limits::MEMBER_TEXT
        };
        if self.sees.len() > limits::MAX_SERVERS
            || long(&self.member)
            || self.sees.iter().any(|(_, member)| long(member))
        {
            return Err(refused("a greeting that is too long"));
        }
        Ok(self)
    }

    /// The ids of all servers that it knows.
    pub fn ids(&self) -> BTreeSet<Uuid> {
        self.sees.iter().map(|(id, _)| *id).collect()
    }
}

/// A server asks to become a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct JoinRequest {
    pub id: Uuid,
    pub member: RaftNodeInfo,
    /// The server is already a member and only has a new address. This message must not bring back a server that was
    /// removed in the meantime.
    pub moves: bool,
}

/// The server is a member of this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct JoinResponse {
    pub cluster: Uuid,
}

/// The server that an operator chose. `None` lets the leader choose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TargetServer(pub Option<Uuid>);

/// The servers as the leader knows them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ServersResponse(pub Vec<super::RaftServerInfo>);

/// A request of the layer above to the leader, or its response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LeaderPayload(pub Bytes);

/// Whether the caller wants the [`ServerProfile`] too.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct VersionRequest {
    pub profile: bool,
}

/// The version of quorate on a server, and its profile if that was requested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Version")]
pub(super) struct VersionResponse {
    pub text: String,
    #[serde(default)]
    pub profile: Option<ServerProfile>,
}

impl Stored for VersionResponse {
    const NAME: &'static str = "version";
    const VERSION: u8 = 2;
    const GROWN: &'static [Grown] = &[Grown { name: "Version", until: 1, fields: 1 }];
}

/// What all servers should agree on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ServerProfile {
    /// Its wall clock.
    pub time: u64,
    pub settings: super::SharedSettings,
}

impl ServerProfile {
    pub fn is_bounded(&self) -> bool {
        self.settings.iter().map(|(key, value)| key.len() + value.len() + 1).sum::<usize>() <= PROFILE_BYTES
    }
}

/// The newest cluster version that a server supports, or that of its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClusterVersionResponse(pub u8);

/// The request for a [`RoleResponse`].
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RoleRequest {
    /// A leader that looks for a successor, and wants [`RoleResponse::fit_peers`].
    pub leader: Option<Uuid>,
}

/// The role of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Role")]
pub(super) struct RoleResponse {
    /// Whether it stores all data but never votes.
    pub read_replica: bool,
    /// Whether its disk keeps it from leading.
    #[serde(default)]
    pub unfit: bool,
    /// Whether the writes that it forwards take seconds.
    #[serde(default)]
    pub stalled: bool,
    /// How many other voters it reaches that are fit to lead, apart from the leader that asks.
    #[serde(default)]
    pub fit_peers: usize,
    /// The time of the slowest recent write of its log, in milliseconds. 0 if it was quick.
    #[serde(default)]
    pub peak_sync: u64,
}

impl Stored for RoleResponse {
    const NAME: &'static str = "role";
    const VERSION: u8 = 3;
    const GROWN: &'static [Grown] =
        &[Grown { name: "Role", until: 1, fields: 1 }, Grown { name: "Role", until: 2, fields: 4 }];
}

/// An empty message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Empty;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::raft::types::{Membership, Proposal, RaftEntry, StoredMembership};

    const LEADER: Uuid = Uuid::from_u128(7);
    const PROGRESS: LeaderProgress =
        LeaderProgress { silence: 7, follower_clock: 8, applied: Some((3, 7)), lease: false };

    fn command(term: u64, index: u64) -> RaftEntry {
        let payload = openraft::EntryPayload::Normal(Proposal(Bytes::from_static(b"sealed")));
        RaftEntry { log_id: log_id((term, index)), payload }
    }

    fn append() -> AppendRequest {
        AppendRequest::of(
            AppendEntriesRequest {
                vote: Vote::new_committed(5, LEADER),
                prev_log_id: Some(log_id((3, 8))),
                leader_commit: Some(log_id((3, 7))),
                entries: vec![command(3, 9), command(5, 10)],
            },
            PROGRESS,
        )
        .unwrap()
    }

    #[test]
    fn entries_arrive_as_they_were_sent() {
        let message = decode::<AppendRequest>(&encode(&append()).unwrap()).unwrap();
        assert_eq!(message.leader_progress(), (5, PROGRESS));
        let request = message.check(LEADER).unwrap();
        assert_eq!(request.vote, Vote::new_committed(5, LEADER));
        assert_eq!((request.prev_log_id, request.leader_commit), (Some(log_id((3, 8))), Some(log_id((3, 7)))));
        assert_eq!(request.entries, [command(3, 9), command(5, 10)]);
    }

    /// A message of 0.5.0 with these fields, in this version.
    fn of_previous_release<const VERSION: u8>(fields: impl Serialize + serde::de::DeserializeOwned) -> Bytes {
        #[derive(Serialize, Deserialize)]
        struct Fields<T, const VERSION: u8>(T);

        impl<T: Serialize + serde::de::DeserializeOwned, const VERSION: u8> Stored for Fields<T, VERSION> {
            const NAME: &'static str = "message";
            const VERSION: u8 = VERSION;
        }
        encode(&Fields::<_, VERSION>(fields)).unwrap()
    }

    #[test]
    fn the_short_forms_of_the_previous_release_are_read() {
        let response = AppendResponse { appended: AppendOutcome::Through(None), clock: 7, defers_commit: false };
        assert_eq!(decode(&of_previous_release::<2>((AppendOutcome::Through(None), 7_u64))), Ok(response));
        let write = WriteRequest {
            request: None,
            command: Command::LockPass,
            permissions_index: Some(3),
            caller: None,
            host: None,
        };
        assert_eq!(
            decode(&of_previous_release::<1>((None::<RequestId>, Command::LockPass, Some(3_u64)))),
            Ok(write.clone())
        );
        let caller = Some(EntryCaller::default());
        let guarded = of_previous_release::<10>((None::<RequestId>, Command::LockPass, Some(3_u64), caller));
        assert_eq!(decode(&guarded), Ok(WriteRequest { caller, ..write }));
        assert_eq!(
            decode(&of_previous_release::<1>(String::from("0.5.0"))),
            Ok(VersionResponse { text: "0.5.0".into(), profile: None })
        );
        let role = RoleResponse { read_replica: true, unfit: false, stalled: false, fit_peers: 0, peak_sync: 0 };
        assert_eq!(decode(&of_previous_release::<1>(true)), Ok(role));
    }

    #[test]
    fn what_no_leader_sends_is_refused() {
        type Spoil = fn(&mut AppendRequest);
        let wrong: [(&str, Spoil); 9] = [
            ("another's vote", |append| append.vote.candidate = Uuid::from_u128(8)),
            ("a candidate's vote", |append| append.vote.committed = false),
            ("an entry of a later term", |append| append.entries[1].term = 6),
            ("terms that fall", |append| append.entries[0].term = 2),
            ("a commit of a later term", |append| append.commit = Some((6, 1))),
            ("no room for an index", |append| append.prev = Some((3, u64::MAX - 1))),
            ("an unknown kind", |append| append.entries[0].kind = 9),
            ("a blank with bytes", |append| append.entries[0].kind = 0),
            ("a membership that is none", |append| append.entries[0].kind = 2),
        ];
        for (what, spoil) in wrong {
            let mut append = append();
            spoil(&mut append);
            assert!(matches!(append.check(LEADER), Err(Error::Request(_))), "{what}");
        }
    }

    #[test]
    fn a_follower_cannot_claim_what_it_was_not_sent() {
        let (prev, last) = (Some(log_id((3, 8))), Some(log_id((5, 10))));
        assert_eq!(AppendOutcome::Through(Some((5, 10))).check(prev, last), Ok(Ok(last)));
        assert_eq!(AppendOutcome::Through(Some((3, 8))).check(prev, last), Ok(Ok(prev)));
        assert!(AppendOutcome::Conflict((3, 8)).check(prev, last).unwrap().is_err());
        for lie in
            [AppendOutcome::Through(Some((5, 11))), AppendOutcome::Through(None), AppendOutcome::Conflict((3, 7))]
        {
            assert!(matches!(lie.clone().check(prev, last), Err(Error::Request(_))), "{lie:?}");
        }
    }

    #[test]
    fn a_candidate_asks_for_itself_only() {
        let request = VoteRequest::of(&raft::VoteRequest::new(Vote::new(5, LEADER), Some(log_id((4, 2)))));
        assert!(request.clone().check(LEADER, None).is_ok());
        assert!(request.clone().check(Uuid::from_u128(8), None).is_err());
        assert!(VoteRequest { last: Some((6, 2)), ..request }.check(LEADER, None).is_err());
    }

    #[test]
    fn a_transfer_ends_only_the_lease_of_the_preceding_term() {
        let leader_of = |term| Some(Vote::new_committed(term, Uuid::from_u128(8)));
        let election = raft::VoteRequest::new(Vote::new(5, LEADER), None);
        let transfer = raft::VoteRequest { leadership_transfer_from: leader_of(4), ..election.clone() };
        let received = |request, term| VoteRequest::of(request).check(LEADER, leader_of(term)).unwrap();
        assert_eq!(received(&transfer, 4), transfer);
        assert_eq!(received(&transfer, 3), election);
        assert_eq!(received(&transfer, 5), election);
        assert_eq!(received(&election, 4), election);
    }

    fn head(last: WireLogId, membership: Option<WireLogId>) -> SnapshotHead {
        let members = BTreeMap::from([(LEADER, RaftNodeInfo::default())]);
        let members = Membership::new(vec![BTreeSet::from([LEADER])], members).unwrap();
        let meta = SnapshotMeta {
            last_log_id: Some(log_id(last)),
            last_membership: StoredMembership::new(membership.map(log_id), members),
        };
        SnapshotHead::of(&Vote::new_committed(5, LEADER), &meta).unwrap()
    }

    #[test]
    fn a_snapshot_that_openraft_would_panic_at_is_refused() {
        let good = head((4, 20), Some((1, 0)));
        assert_eq!(good.check(LEADER, None).unwrap().1.last_log_id, Some(log_id((4, 20))));
        assert!(good.check(LEADER, Some(log_id((3, 19)))).is_ok());
        assert!(good.check(LEADER, Some(log_id((4, 25)))).is_ok(), "an old one is openraft's to ignore");
        assert!(good.check(LEADER, Some(log_id((3, 20)))).is_err(), "another entry was committed in its place");
        assert!(good.check(Uuid::from_u128(8), None).is_err());
        assert!(head((6, 20), Some((1, 0))).check(LEADER, None).is_err(), "from beyond its leader's term");
        assert!(head((4, 20), Some((4, 21))).check(LEADER, None).is_err());
        assert!(head((4, 20), None).check(LEADER, None).is_err());
    }
}

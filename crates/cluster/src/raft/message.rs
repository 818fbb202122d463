//! The messages between servers. They have their own types, so that they keep their meaning when openraft's types
//! change.
//!
//! A peer can send anything, but openraft trusts its peers. So each `check` refuses what a correct server never sends.
//! Commands are sent as the bytes that the proposer encoded.

use std::collections::BTreeSet;

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::contact::News;
use super::types::{
    LogId, Member, SnapshotMeta, TypeConfig, Vote, decode_meta, encode_meta, to_log_entry, to_log_id, to_position,
    to_raft_entry,
};
use crate::codec::{self, CodecError, Grown, Stored, stored};
use crate::error::{Error, Result};
use crate::limits;
use crate::state::{Command, Guard, RequestId};
use crate::storage::wal::{EntryKind, LogEntry, Position};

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
        Append: super::Append => super::Answered;
        Vote: super::Ballot => super::Voted;
        PreVote: super::Ballot => super::Voted;
        Transfer: super::Transfer => super::Transferred;
        Write: super::Write => crate::state::EncodedResponse;
        Read: super::Target => super::ReadIndex;
        Greet: super::Greeting => super::Greeting;
        Join: super::Join => super::Joined;
        Remove: super::Target => super::Nothing;
        HandOver: super::Target => super::Nothing;
        Servers: super::Nothing => super::Servers;
        Ask: super::Question => super::Question;
        Version: super::VersionRequest => super::Version;
        Role: super::RoleRequest => super::Role;
        ClusterVersion: super::Nothing => super::ClusterVersionResponse;
        StateVersion: super::Nothing => super::ClusterVersionResponse;
        MemoryLimit: super::Nothing => crate::raft::memory::MemoryLimitResponse;
    }
}

stored!(Ballot, "vote message", version 1);
stored!(Voted, "vote answer", version 1);
stored!(Transfer, "transfer message", version 1);
stored!(Transferred, "transfer answer", version 1);
stored!(SnapshotHead, "snapshot head", version 1);
stored!(SnapshotRows, "snapshot rows", version 1);
stored!(SnapshotTaken, "snapshot answer", version 1);
stored!(ReadIndex, "read index", version 1);
stored!(Greeting, "greeting", version 1);
stored!(Join, "join message", version 1);
stored!(Joined, "join answer", version 1);
stored!(Target, "server choice", version 1);
stored!(Servers, "list of servers", version 1);
stored!(Question, "question to a leader", version 1);
stored!(Nothing, "empty message", version 1);
stored!(VersionRequest, "version request", version 1);
stored!(RoleRequest, "role request", version 1);
stored!(ClusterVersionResponse, "supported cluster version", version 1);

/// Term and index.
type At = (u64, u64);

fn at(log_id: &LogId) -> At {
    let position = to_position(log_id);
    (position.term, position.index)
}

pub(super) fn log_id((term, index): At) -> LogId {
    to_log_id(Position { term, index })
}

fn refused(why: impl std::fmt::Display) -> Error {
    Error::Request(format!("a server sent an invalid message: {why}"))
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

/// A vote of raft. A leader's messages contain one, too.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ticket {
    term: u64,
    candidate: Uuid,
    committed: bool,
}

impl Ticket {
    pub fn of(vote: &Vote) -> Self {
        Ticket { term: vote.leader_id.term, candidate: vote.leader_id.voted_for, committed: vote.committed }
    }

    pub fn vote(self) -> Vote {
        match self.committed {
            true => Vote::new_committed(self.term, self.candidate),
            false => Vote::new(self.term, self.candidate),
        }
    }

    /// Checks that `peer` is the leader with this vote, and that no entry in its log has a later term.
    fn leads(&self, peer: Uuid, log: &[Option<At>]) -> Result<()> {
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
pub(super) struct Append {
    vote: Ticket,
    prev: Option<At>,
    commit: Option<At>,
    entries: Vec<Sent>,
    #[serde(default)]
    news: News,
}

impl Stored for Append {
    const NAME: &'static str = "append message";
    const VERSION: u8 = 4;
    // 0.5.0 sends each message in the oldest version that holds it, here and below.
    const GROWN: &'static [Grown] = &[Grown { name: "News", until: 3, fields: 3 }];
}

/// An entry. Its index follows from its position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Sent {
    term: u64,
    /// 0 is blank, 1 a command, 2 a membership.
    kind: u8,
    bytes: Bytes,
}

impl Append {
    pub fn of(request: AppendEntriesRequest<TypeConfig>, news: News) -> std::io::Result<Self> {
        let sent = |entry| {
            let entry = to_log_entry(entry)?;
            let kind = match entry.kind {
                EntryKind::Blank => 0,
                EntryKind::Command => 1,
                EntryKind::Membership => 2,
            };
            Ok(Sent { term: entry.at.term, kind, bytes: entry.bytes })
        };
        Ok(Append {
            vote: Ticket::of(&request.vote),
            prev: request.prev_log_id.as_ref().map(at),
            commit: request.leader_commit.as_ref().map(at),
            entries: request.entries.into_iter().map(sent).collect::<std::io::Result<_>>()?,
            news,
        })
    }

    /// The leader's term, and what it says about the age of a follower's state.
    pub fn news(&self) -> (u64, News) {
        (self.vote.term, self.news)
    }

    /// Converts the message, if `peer` may send it.
    pub fn check(self, peer: Uuid) -> Result<AppendEntriesRequest<TypeConfig>> {
        let last_term = self.entries.last().map(|entry| (entry.term, 0));
        self.vote.leads(peer, &[self.prev, self.commit, last_term])?;
        if self.entries.len() > limits::APPEND_ENTRIES {
            return Err(refused(format!("{} entries at once", self.entries.len())));
        }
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
            let entry = LogEntry { at: Position { term, index }, kind, bytes: entry.bytes };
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

/// The answer to an [`Append`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Answered {
    pub appended: Appended,
    /// The follower's clock. See [`News::answered`].
    #[serde(default)]
    pub clock: u64,
    /// Whether the news of a commit may wait for the next entries. See `piggyback.rs`.
    #[serde(default)]
    pub is_patient: bool,
}

impl Stored for Answered {
    const NAME: &'static str = "append answer";
    const VERSION: u8 = 11;
    const GROWN: &'static [Grown] = &[Grown { name: "Answered", until: 10, fields: 2 }];
}

/// What a follower did with an [`Append`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Appended {
    /// The logs agree up to this entry.
    Through(Option<At>),
    /// The follower does not have this entry.
    Conflict(At),
    /// There is a newer leader or candidate.
    HigherVote(Ticket),
}

impl Appended {
    pub fn of(result: &AppendResult<TypeConfig>) -> Self {
        match result {
            Ok(last) => Appended::Through(last.as_ref().map(at)),
            Err(AppendError::Conflict { log_id, .. }) => Appended::Conflict(at(log_id)),
            Err(AppendError::HigherVote(vote)) => Appended::HigherVote(Ticket::of(vote)),
        }
    }

    /// Converts the answer, if it fits a request with the entries after `prev` and up to `last`. The leader commits
    /// entries because of it.
    pub fn check(self, prev: Option<LogId>, last: Option<LogId>) -> Result<AppendResult<TypeConfig>> {
        match self {
            Appended::Through(end) if prev <= end.map(log_id) && end.map(log_id) <= last => Ok(Ok(end.map(log_id))),
            Appended::Conflict(conflict) if prev == Some(log_id(conflict)) => {
                // Without a hint, the leader finds the end of the common log by bisection.
                Ok(Err(AppendError::Conflict { log_id: log_id(conflict), hint: None }))
            }
            Appended::HigherVote(vote) => Ok(Err(AppendError::HigherVote(vote.vote()))),
            other => Err(refused(format!("{other:?} to entries after {prev:?}"))),
        }
    }
}

/// A candidate asks for a vote, or whether it would get one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Ballot {
    vote: Ticket,
    last: Option<At>,
    transfer: bool,
}

impl Ballot {
    pub fn of(request: &VoteRequest<TypeConfig>) -> Self {
        Ballot {
            vote: Ticket::of(&request.vote),
            last: request.last_log_id.as_ref().map(at),
            transfer: request.leadership_transfer_from.is_some(),
        }
    }

    /// Converts the message, if `peer` may send it.
    ///
    /// openraft ends a leader's lease early only for a transfer from that leader, which the message does not name. But a
    /// successor campaigns in the next term, and a term has only one leader. So `own_vote`, the receiver's, identifies it.
    pub fn check(self, peer: Uuid, own_vote: Option<Vote>) -> Result<VoteRequest<TypeConfig>> {
        if self.vote.committed
            || self.vote.candidate != peer
            || self.last.is_some_and(|(term, _)| term > self.vote.term)
        {
            return Err(refused("a vote for another server, or with a log of a later term"));
        }
        let mut request = VoteRequest::new(self.vote.vote(), self.last.map(log_id));
        request.leadership_transfer_from =
            own_vote.filter(|own| self.transfer && own.leader_id.term.checked_add(1) == Some(self.vote.term));
        Ok(request)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Voted {
    vote: Ticket,
    granted: bool,
    last: Option<At>,
}

impl Voted {
    pub fn of(response: &VoteResponse<TypeConfig>) -> Self {
        let last = response.last_log_id.as_ref().map(at);
        Voted { vote: Ticket::of(&response.vote), granted: response.vote_granted, last }
    }

    pub fn response(self) -> VoteResponse<TypeConfig> {
        VoteResponse::new(self.vote.vote(), self.last.map(log_id), self.granted)
    }
}

/// A leader announces its successor to all servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Transfer {
    from: Ticket,
    to: Uuid,
    last: Option<At>,
}

impl Transfer {
    pub fn of(request: &TransferLeaderRequest<TypeConfig>) -> Self {
        let from = Ticket::of(request.from_leader());
        Transfer { from, to: *request.to_node_id(), last: request.last_log_id().map(at) }
    }

    /// Converts the message, if `peer` may send it.
    pub fn check(self, peer: Uuid) -> Result<TransferLeaderRequest<TypeConfig>> {
        self.from.leads(peer, &[self.last])?;
        Ok(TransferLeaderRequest::new(self.from.vote(), self.to, self.last.map(log_id)))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Transferred {
    Heard,
    VoteChanged(Ticket, Ticket),
    LogBehind(Option<At>, Option<At>),
}

impl Transferred {
    pub fn of(result: &Result<(), TransferLeaderError<TypeConfig>>) -> Self {
        match result {
            Ok(()) => Transferred::Heard,
            Err(TransferLeaderError::VoteChanged { expected, actual }) => {
                Transferred::VoteChanged(Ticket::of(expected), Ticket::of(actual))
            }
            Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
                Transferred::LogBehind(expected.as_ref().map(at), actual.as_ref().map(at))
            }
        }
    }

    pub fn result(self) -> Result<(), TransferLeaderError<TypeConfig>> {
        match self {
            Transferred::Heard => Ok(()),
            Transferred::VoteChanged(expected, actual) => {
                Err(TransferLeaderError::VoteChanged { expected: expected.vote(), actual: actual.vote() })
            }
            Transferred::LogBehind(expected, actual) => {
                Err(TransferLeaderError::LogNotFlushed { expected: expected.map(log_id), actual: actual.map(log_id) })
            }
        }
    }
}

/// The first message of a snapshot. Its rows follow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SnapshotHead {
    vote: Ticket,
    /// The same bytes as in a checkpoint.
    meta: Bytes,
}

impl SnapshotHead {
    pub fn of(vote: &Vote, meta: &SnapshotMeta) -> Result<Self, CodecError> {
        Ok(SnapshotHead { vote: Ticket::of(vote), meta: encode_meta(meta)?.into() })
    }

    /// Checks the snapshot: `peer` must be allowed to send it, and it must not be older than `committed`.
    pub fn check(&self, peer: Uuid, committed: Option<LogId>) -> Result<(Vote, SnapshotMeta)> {
        let meta = decode_meta(&self.meta).map_err(refused)?;
        let last = meta.last_log_id.ok_or_else(|| refused("a snapshot of nothing"))?;
        let membership = meta.last_membership.log_id().as_ref().map(at);
        self.vote.leads(peer, &[Some(at(&last)), membership])?;
        if membership.is_none_or(|membership| membership.1 > last.index) {
            return Err(refused("a snapshot without its membership"));
        }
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
pub(super) struct SnapshotTaken {
    pub vote: Ticket,
}

/// A write for the leader. The answer is a [`crate::state::EncodedResponse`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Write {
    pub request: Option<RequestId>,
    pub command: Command,
    pub rights: Option<u64>,
    #[serde(default)]
    pub guard: Option<Guard>,
    /// Tells clients without a token apart, so that they take turns. Only with a guard.
    #[serde(default)]
    pub host: Option<u64>,
}

impl Stored for Write {
    const NAME: &'static str = "forwarded write";
    const VERSION: u8 = 11;
    const GROWN: &'static [Grown] =
        &[Grown { name: "Write", until: 9, fields: 3 }, Grown { name: "Write", until: 10, fields: 4 }];
}

/// The answer to a request for a read index. A server must have applied this index before it answers reads that were
/// waiting (R1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReadIndex(pub u64);

/// A server without a cluster introduces itself to another. The answer is the greeting of the other server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Greeting {
    pub id: Uuid,
    pub member: Member,
    /// Whether the server belongs to a cluster.
    pub initialized: bool,
    /// `bootstrap_expect`.
    pub expect: u32,
    /// All servers that it knows, with itself.
    pub sees: Vec<(Uuid, Member)>,
}

impl Greeting {
    /// Refuses a greeting that is too large to remember.
    pub fn check(self) -> Result<Self> {
        let long =
            |member: &Member| member.name.len() > limits::MEMBER_TEXT || member.address.len() > limits::MEMBER_TEXT;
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
pub(super) struct Join {
    pub id: Uuid,
    pub member: Member,
    /// The server is already a member and only has a new address. This message must not bring back a server that was
    /// removed in the meantime.
    pub moves: bool,
}

/// The server is a member of this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Joined {
    pub cluster: Uuid,
}

/// The server that an operator chose. `None` lets the leader choose.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Target(pub Option<Uuid>);

/// The servers as the leader knows them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Servers(pub Vec<super::Server>);

/// A question of the layer above to the leader, or its answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Question(pub Bytes);

/// Whether the caller wants the [`Profile`] too.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct VersionRequest {
    pub profile: bool,
}

/// The version of quorate on a server, and its profile if that was asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Version {
    pub text: String,
    #[serde(default)]
    pub profile: Option<Profile>,
}

impl Stored for Version {
    const NAME: &'static str = "version";
    const VERSION: u8 = 2;
    const GROWN: &'static [Grown] = &[Grown { name: "Version", until: 1, fields: 1 }];
}

/// What all servers should agree on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Profile {
    /// Its wall clock.
    pub time: u64,
    pub settings: super::SharedSettings,
}

impl Profile {
    pub fn is_bounded(&self) -> bool {
        self.settings.iter().map(|(key, value)| key.len() + value.len() + 1).sum::<usize>() <= limits::PROFILE_BYTES
    }
}

/// The newest cluster version that a server supports, or that of its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClusterVersionResponse(pub u8);

/// The request for a [`Role`].
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RoleRequest {
    /// A leader that looks for a successor, and wants [`Role::fit_peers`].
    pub leader: Option<Uuid>,
}

/// The role of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Role {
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

impl Stored for Role {
    const NAME: &'static str = "role";
    const VERSION: u8 = 3;
    const GROWN: &'static [Grown] =
        &[Grown { name: "Role", until: 1, fields: 1 }, Grown { name: "Role", until: 2, fields: 4 }];
}

/// An empty message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Nothing;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::raft::types::{Membership, Proposal, RaftEntry, StoredMembership};

    const LEADER: Uuid = Uuid::from_u128(7);
    const NEWS: News = News { silence: 7, answered: 8, applied: Some((3, 7)), lease: false };

    fn command(term: u64, index: u64) -> RaftEntry {
        let payload = openraft::EntryPayload::Normal(Proposal(Bytes::from_static(b"sealed")));
        RaftEntry { log_id: log_id((term, index)), payload }
    }

    fn append() -> Append {
        Append::of(
            AppendEntriesRequest {
                vote: Vote::new_committed(5, LEADER),
                prev_log_id: Some(log_id((3, 8))),
                leader_commit: Some(log_id((3, 7))),
                entries: vec![command(3, 9), command(5, 10)],
            },
            NEWS,
        )
        .unwrap()
    }

    #[test]
    fn entries_arrive_as_they_were_sent() {
        let message = decode::<Append>(&encode(&append()).unwrap()).unwrap();
        assert_eq!(message.news(), (5, NEWS));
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
        let answer = Answered { appended: Appended::Through(None), clock: 7, is_patient: false };
        assert_eq!(decode(&of_previous_release::<2>((Appended::Through(None), 7_u64))), Ok(answer));
        let write = Write { request: None, command: Command::LockPass, rights: Some(3), guard: None, host: None };
        assert_eq!(
            decode(&of_previous_release::<1>((None::<RequestId>, Command::LockPass, Some(3_u64)))),
            Ok(write.clone())
        );
        let guard = Some(Guard::default());
        let guarded = of_previous_release::<10>((None::<RequestId>, Command::LockPass, Some(3_u64), guard));
        assert_eq!(decode(&guarded), Ok(Write { guard, ..write }));
        assert_eq!(
            decode(&of_previous_release::<1>(String::from("0.5.0"))),
            Ok(Version { text: "0.5.0".into(), profile: None })
        );
        let role = Role { read_replica: true, unfit: false, stalled: false, fit_peers: 0, peak_sync: 0 };
        assert_eq!(decode(&of_previous_release::<1>(true)), Ok(role));
    }

    #[test]
    fn what_no_leader_sends_is_refused() {
        type Spoil = fn(&mut Append);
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
        assert_eq!(Appended::Through(Some((5, 10))).check(prev, last), Ok(Ok(last)));
        assert_eq!(Appended::Through(Some((3, 8))).check(prev, last), Ok(Ok(prev)));
        assert!(Appended::Conflict((3, 8)).check(prev, last).unwrap().is_err());
        for lie in [Appended::Through(Some((5, 11))), Appended::Through(None), Appended::Conflict((3, 7))] {
            assert!(matches!(lie.clone().check(prev, last), Err(Error::Request(_))), "{lie:?}");
        }
    }

    #[test]
    fn a_candidate_asks_for_itself_only() {
        let ballot = Ballot::of(&VoteRequest::new(Vote::new(5, LEADER), Some(log_id((4, 2)))));
        assert!(ballot.clone().check(LEADER, None).is_ok());
        assert!(ballot.clone().check(Uuid::from_u128(8), None).is_err());
        assert!(Ballot { last: Some((6, 2)), ..ballot }.check(LEADER, None).is_err());
    }

    #[test]
    fn a_transfer_ends_only_the_lease_of_the_preceding_term() {
        let leader_of = |term| Some(Vote::new_committed(term, Uuid::from_u128(8)));
        let election = VoteRequest::new(Vote::new(5, LEADER), None);
        let transfer = VoteRequest { leadership_transfer_from: leader_of(4), ..election.clone() };
        let received = |request, term| Ballot::of(request).check(LEADER, leader_of(term)).unwrap();
        assert_eq!(received(&transfer, 4), transfer);
        assert_eq!(received(&transfer, 3), election);
        assert_eq!(received(&transfer, 5), election);
        assert_eq!(received(&election, 4), election);
    }

    fn head(last: At, membership: Option<At>) -> SnapshotHead {
        let members = BTreeMap::from([(LEADER, Member::default())]);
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

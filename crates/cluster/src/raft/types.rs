//! openraft's types, and their stored forms.
//!
//! The stored forms are our own, so that data on disk keeps its meaning when openraft's types change.

use std::collections::{BTreeMap, BTreeSet};
use std::{fmt, io};

use bytes::Bytes;
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::runtime::WorldRuntime;
use super::state_machine::StateMachine;
use crate::codec::{self, CodecError, Stored, stored};
use crate::state::CommandResponse;
use crate::storage::wal;

openraft::declare_raft_types!(
    pub TypeConfig:
        D = Proposal,
        R = CommandResponse,
        NodeId = Uuid,
        Node = RaftNodeInfo,
        // Each term has only one leader, as in the raft paper. The expiry of a session depends on that (G1.3).
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, Uuid>,
        AsyncRuntime = WorldRuntime,
);

pub(super) type OpenRaft = openraft::Raft<TypeConfig, StateMachine>;
pub(super) type LogId = LogIdOf<TypeConfig>;
pub(super) type Vote = VoteOf<TypeConfig>;
pub(super) type RaftEntry = EntryOf<TypeConfig>;
pub(super) type Membership = openraft::Membership<Uuid, RaftNodeInfo>;
pub(super) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub(super) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;

/// An encoded [`crate::state::CommandEntry`]. The leader encodes it once, for its log and for all followers.
#[derive(Clone, PartialEq, Eq)]
pub struct Proposal(pub Bytes);

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

/// Never shows the content, because openraft writes proposals to the log, and they can contain secrets.
impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// A server in the membership.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RaftNodeInfo {
    pub name: String,
    /// The `ip:port` of the server port.
    pub address: String,
}

/// The stored form of a membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct MembershipRecord {
    configs: Vec<BTreeSet<Uuid>>,
    members: BTreeMap<Uuid, RaftNodeInfo>,
}

stored!(MembershipRecord, "membership", version 1);

impl MembershipRecord {
    fn of(membership: &Membership) -> Self {
        MembershipRecord {
            configs: membership.get_joint_config().clone(),
            members: membership.nodes().map(|(id, member)| (*id, member.clone())).collect(),
        }
    }

    fn restore(self) -> Result<Membership, CodecError> {
        // openraft accepts such a membership, which can never have a quorum.
        if self.configs.iter().any(BTreeSet::is_empty) {
            return Err(CodecError::Decode(Self::NAME, "it has an empty set of voters".into()));
        }
        Membership::new(self.configs, self.members).map_err(|e| CodecError::Decode(Self::NAME, e.to_string()))
    }
}

/// What a checkpoint says about its rows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct CheckpointMeta {
    applied: Option<(u64, u64)>,
    membership_at: Option<(u64, u64)>,
    membership: Option<MembershipRecord>,
}

stored!(CheckpointMeta, "checkpoint", version 1);

/// The same, with data that belongs to this server alone.
#[derive(Serialize, Deserialize)]
struct LocalCheckpointMeta {
    checkpoint: CheckpointMeta,
    /// The last batch of the log that was on disk then.
    batch: u64,
}

impl Stored for LocalCheckpointMeta {
    const NAME: &'static str = "checkpoint";
    const VERSION: u8 = 2;

    fn upgrade(_version: u8, body: &[u8]) -> Result<Self, CodecError> {
        Ok(LocalCheckpointMeta { checkpoint: codec::decode_body(Self::NAME, body)?, batch: 0 })
    }
}

fn pair(log_id: &LogId) -> (u64, u64) {
    (log_id.committed_leader_id().term, log_id.index)
}

fn unpair((term, index): (u64, u64)) -> LogId {
    LogId::new_term_index(term, index)
}

impl CheckpointMeta {
    fn of(meta: &SnapshotMeta) -> Self {
        let membership = meta.last_membership.membership();
        CheckpointMeta {
            applied: meta.last_log_id.as_ref().map(pair),
            membership_at: meta.last_membership.log_id().as_ref().map(pair),
            // openraft's "no membership yet" has no configuration, and is not a valid membership.
            membership: (!membership.get_joint_config().is_empty()).then(|| MembershipRecord::of(membership)),
        }
    }

    fn restore(self) -> Result<SnapshotMeta, CodecError> {
        let membership = self.membership.map(MembershipRecord::restore).transpose()?.unwrap_or_default();
        Ok(SnapshotMeta {
            last_log_id: self.applied.map(unpair),
            last_membership: StoredMembership::new(self.membership_at.map(unpair), membership),
        })
    }
}

/// Encodes what another server needs to know about a state.
pub(super) fn encode_meta(meta: &SnapshotMeta) -> Result<Vec<u8>, CodecError> {
    codec::encode(&CheckpointMeta::of(meta))
}

/// Decodes the bytes of [`encode_meta`].
pub(super) fn decode_meta(bytes: &[u8]) -> Result<SnapshotMeta, CodecError> {
    codec::decode::<CheckpointMeta>(bytes)?.restore()
}

/// Encodes the meta bytes of a checkpoint: which state it is, and the last batch of the log that was on disk then.
pub(super) fn encode_kept(meta: &SnapshotMeta, batch: u64) -> Result<Vec<u8>, CodecError> {
    codec::encode(&LocalCheckpointMeta { checkpoint: CheckpointMeta::of(meta), batch })
}

/// Decodes the bytes of [`encode_kept`]. In older versions the batch is missing, and is 0.
pub(super) fn decode_kept(bytes: &[u8]) -> Result<(SnapshotMeta, u64), CodecError> {
    let LocalCheckpointMeta { checkpoint, batch } = codec::decode(bytes)?;
    Ok((checkpoint.restore()?, batch))
}

/// The index up to which a checkpoint covers the log, or 0. A store that must not replace a newer checkpoint with an
/// older one can use it.
///
/// # Errors
/// If the bytes are not the meta bytes of a checkpoint.
pub fn checkpoint_index(meta: &[u8]) -> Result<u64, CodecError> {
    Ok(decode_kept(meta)?.0.last_log_id.map_or(0, |log_id| log_id.index))
}

pub(super) fn to_position(log_id: &LogId) -> wal::LogPosition {
    wal::LogPosition { term: log_id.committed_leader_id().term, index: log_id.index }
}

pub(super) fn to_log_id(position: wal::LogPosition) -> LogId {
    LogId::new_term_index(position.term, position.index)
}

pub(super) fn to_stored_vote(vote: &Vote) -> wal::WalVote {
    wal::WalVote { term: vote.leader_id.term, candidate: vote.leader_id.voted_for.as_u128(), committed: vote.committed }
}

pub(super) fn to_vote(vote: wal::WalVote) -> Vote {
    let candidate = Uuid::from_u128(vote.candidate);
    if vote.committed { Vote::new_committed(vote.term, candidate) } else { Vote::new(vote.term, candidate) }
}

/// Converts an entry for the log. Commands are already encoded.
pub(super) fn to_log_entry(entry: RaftEntry) -> io::Result<wal::LogEntry> {
    let (kind, bytes) = match entry.payload {
        openraft::EntryPayload::Blank => (wal::EntryKind::Blank, Bytes::new()),
        openraft::EntryPayload::Normal(proposal) => (wal::EntryKind::Command, proposal.0),
        openraft::EntryPayload::Membership(membership) => {
            let encoded = codec::encode(&MembershipRecord::of(&membership)).map_err(io::Error::other)?;
            (wal::EntryKind::Membership, encoded.into())
        }
    };
    Ok(wal::LogEntry { at: to_position(&entry.log_id), kind, bytes })
}

/// Converts an entry from the log. Commands stay encoded until they are applied.
pub(super) fn to_raft_entry(entry: wal::LogEntry) -> io::Result<RaftEntry> {
    let payload = match entry.kind {
        wal::EntryKind::Blank => openraft::EntryPayload::Blank,
        wal::EntryKind::Command => openraft::EntryPayload::Normal(Proposal(entry.bytes)),
        wal::EntryKind::Membership => {
            let record: MembershipRecord = codec::decode(&entry.bytes).map_err(io::Error::other)?;
            openraft::EntryPayload::Membership(record.restore().map_err(io::Error::other)?)
        }
    };
    Ok(RaftEntry { log_id: to_log_id(entry.at), payload })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn membership() -> Membership {
        let id = Uuid::from_u128(7);
        let member = RaftNodeInfo { name: "n1".into(), address: "127.0.0.1:8300".into() };
        Membership::new(vec![BTreeSet::from([id])], BTreeMap::from([(id, member)])).unwrap()
    }

    #[test]
    fn a_checkpoints_meta_comes_back_as_it_was() {
        let meta = SnapshotMeta {
            last_log_id: Some(LogId::new_term_index(3, 9)),
            last_membership: StoredMembership::new(Some(LogId::new_term_index(1, 0)), membership()),
        };
        let (sent, persisted) = (encode_meta(&meta).unwrap(), encode_kept(&meta, 7).unwrap());
        assert_eq!(checkpoint_index(&persisted), Ok(9));
        assert_eq!(decode_kept(&persisted), Ok((meta.clone(), 7)));
        assert_eq!(decode_meta(&sent), Ok(meta.clone()));
        assert_eq!(decode_kept(&sent), Ok((meta, 0)), "as older versions kept it");
        let empty = SnapshotMeta::default();
        assert_eq!(decode_meta(&encode_meta(&empty).unwrap()), Ok(empty));
    }

    #[test]
    fn a_log_entry_comes_back_as_it_was() {
        let payloads = [
            openraft::EntryPayload::Blank,
            openraft::EntryPayload::Normal(Proposal(Bytes::from_static(b"x"))),
            openraft::EntryPayload::Membership(membership()),
        ];
        for payload in payloads {
            let entry = RaftEntry { log_id: LogId::new_term_index(2, 5), payload };
            assert_eq!(to_raft_entry(to_log_entry(entry.clone()).unwrap()).unwrap(), entry);
        }
    }

    #[test]
    fn a_membership_with_an_empty_set_of_voters_is_refused() {
        let mut record = MembershipRecord::of(&membership());
        record.configs.push(BTreeSet::new());
        assert!(record.restore().is_err());
    }

    #[test]
    fn a_vote_comes_back_as_it_was() {
        for vote in [Vote::new(3, Uuid::from_u128(9)), Vote::new_committed(4, Uuid::from_u128(1))] {
            assert_eq!(to_vote(to_stored_vote(&vote)), vote);
        }
    }
}

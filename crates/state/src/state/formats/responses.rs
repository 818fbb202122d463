//! The stored form of a [`CommandResponse`]: in a remembered row, or on its way from the leader.
//!
//! A refusal is stored as its code and its fields. Before format 10 it was stored as its sentence. No other code of a server
//! looks into a sentence.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{GROWN, Semantics};
use crate::codec::{self, Grown, Stored, stored};
use crate::state::refusal::{Entity, FailedOperation, Refusal};
use crate::state::replica::ReplicatedDataset;
use crate::state::txn::OperationResult;
use crate::state::{CommandReply, CommandResponse, etcd, folder, zookeeper};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncodedResponse {
    revision: u64,
    /// [`StoredReply::Forgotten`] if there is a code.
    reply: StoredReply,
    /// An encoded [`StoredRefusal`], or empty. As bytes, it lets the crates above do without the codec of all refusals.
    #[serde(default)]
    code: Bytes,
}

impl Stored for EncodedResponse {
    const NAME: &'static str = "remembered answer";
    const VERSION: u8 = 13;
    const OLDEST: u8 = 3;
    const GROWN: &'static [Grown] = GROWN;
}

/// A [`CommandReply`], or the sentence of a refusal. Add new replies at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum StoredReply {
    Done(bool),
    Forgotten,
    Refused(String),
    Granted(u64),
    Session(Uuid),
    Committed(Vec<OperationResult>),
    /// The number and the sentence of each operation that has failed.
    RolledBack(Vec<(u32, String)>),
    FencedOff(Option<u64>),
    Queued(u64),
    Query(Uuid),
    PermissionsChanged,
    Etcd(etcd::EtcdOutcome),
    Folder(StoredOutcome),
    ZooKeeper(zookeeper::ZooKeeperOutcome),
}

/// A [`folder::FolderCommitOutcome`], or the sentence of a conflict. Add new outcomes at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum StoredOutcome {
    Written(u64),
    Conflict(String),
    OwnDraft,
    NoDraft,
    WrittenInPart(u64, folder::SkippedKeys),
}

#[derive(Serialize, Deserialize)]
enum StoredRefusal {
    Refused(Refusal),
    RolledBack(Vec<FailedOperation>),
}

stored!(StoredRefusal, "code of a refusal", version 1);

impl CommandResponse {
    pub fn encode(self) -> EncodedResponse {
        self.encode_under(Semantics::NEWEST)
    }

    /// The row that a state with these rules remembers.
    pub(in crate::state) fn encode_under(self, semantics: Semantics) -> EncodedResponse {
        let revision = self.revision;
        let without_code = |reply| EncodedResponse { revision, reply, code: Bytes::new() };
        let code = match self.reply {
            Ok(reply) => return without_code(reply.into()),
            Err(refusal) if !semantics.stores_refusal_codes() || lacks_code(&refusal) => {
                return without_code(StoredReply::sentence(&refusal));
            }
            Err(Refusal::RolledBack(failed)) => StoredRefusal::RolledBack(failed),
            Err(refusal) => StoredRefusal::Refused(refusal),
        };
        // A code that is too large is forgotten, like every response of that size.
        EncodedResponse {
            revision,
            reply: StoredReply::Forgotten,
            code: codec::encode(&code).unwrap_or_default().into(),
        }
    }
}

impl EncodedResponse {
    /// A code that this program does not know gives [`CommandReply::Forgotten`].
    pub fn decode(self) -> CommandResponse {
        let reply = match (!self.code.is_empty()).then(|| codec::decode(&self.code)) {
            None => self.reply.decode(),
            Some(Ok(StoredRefusal::Refused(refusal))) => Err(refusal),
            Some(Ok(StoredRefusal::RolledBack(failed))) => Err(Refusal::RolledBack(failed)),
            Some(Err(_)) => Ok(CommandReply::Forgotten),
        };
        CommandResponse { revision: self.revision, reply }
    }
}

impl From<CommandReply> for StoredReply {
    fn from(reply: CommandReply) -> StoredReply {
        match reply {
            CommandReply::Done(done) => StoredReply::Done(done),
            CommandReply::Forgotten => StoredReply::Forgotten,
            CommandReply::Granted { fence } => StoredReply::Granted(fence),
            CommandReply::Session(id) => StoredReply::Session(id),
            CommandReply::Committed(results) => StoredReply::Committed(results),
            CommandReply::FencedOff { current } => StoredReply::FencedOff(current),
            CommandReply::Queued { position } => StoredReply::Queued(position),
            CommandReply::Query(id) => StoredReply::Query(id),
            CommandReply::PermissionsChanged => StoredReply::PermissionsChanged,
            CommandReply::Etcd(outcome) => StoredReply::Etcd(outcome),
            CommandReply::Folder(folder::FolderCommitOutcome::Written(revision)) => {
                StoredReply::Folder(StoredOutcome::Written(revision))
            }
            CommandReply::Folder(folder::FolderCommitOutcome::WrittenInPart(revision, skipped)) => {
                StoredReply::Folder(StoredOutcome::WrittenInPart(revision, skipped))
            }
            CommandReply::Folder(folder::FolderCommitOutcome::OwnDraft) => StoredReply::Folder(StoredOutcome::OwnDraft),
            CommandReply::Folder(folder::FolderCommitOutcome::NoDraft) => StoredReply::Folder(StoredOutcome::NoDraft),
            CommandReply::ZooKeeper(outcome) => StoredReply::ZooKeeper(outcome),
        }
    }
}

impl StoredReply {
    fn sentence(refusal: &Refusal) -> StoredReply {
        match refusal {
            Refusal::RolledBack(failed) => {
                StoredReply::RolledBack(failed.iter().map(|it| (it.operation, it.refusal.to_string())).collect())
            }
            _ if refusal.is_conflict() => StoredReply::Folder(StoredOutcome::Conflict(refusal.to_string())),
            _ => StoredReply::Refused(refusal.to_string()),
        }
    }

    fn decode(self) -> Result<CommandReply, Refusal> {
        match self {
            StoredReply::Done(done) => Ok(CommandReply::Done(done)),
            StoredReply::Forgotten => Ok(CommandReply::Forgotten),
            StoredReply::Granted(fence) => Ok(CommandReply::Granted { fence }),
            StoredReply::Session(id) => Ok(CommandReply::Session(id)),
            StoredReply::Committed(results) => Ok(CommandReply::Committed(results)),
            StoredReply::FencedOff(current) => Ok(CommandReply::FencedOff { current }),
            StoredReply::Queued(position) => Ok(CommandReply::Queued { position }),
            StoredReply::Query(id) => Ok(CommandReply::Query(id)),
            StoredReply::PermissionsChanged => Ok(CommandReply::PermissionsChanged),
            StoredReply::Etcd(outcome) => Ok(CommandReply::Etcd(outcome)),
            StoredReply::Folder(StoredOutcome::Written(revision)) => {
                Ok(CommandReply::Folder(folder::FolderCommitOutcome::Written(revision)))
            }
            StoredReply::Folder(StoredOutcome::WrittenInPart(revision, skipped)) => {
                Ok(CommandReply::Folder(folder::FolderCommitOutcome::WrittenInPart(revision, skipped)))
            }
            StoredReply::Folder(StoredOutcome::OwnDraft) => {
                Ok(CommandReply::Folder(folder::FolderCommitOutcome::OwnDraft))
            }
            StoredReply::Folder(StoredOutcome::NoDraft) => {
                Ok(CommandReply::Folder(folder::FolderCommitOutcome::NoDraft))
            }
            StoredReply::ZooKeeper(outcome) => Ok(CommandReply::ZooKeeper(outcome)),
            StoredReply::Refused(sentence) => Err(read_sentence(sentence)),
            StoredReply::Folder(StoredOutcome::Conflict(sentence)) => Err(Refusal::LegacyConflict(sentence)),
            StoredReply::RolledBack(sentences) => {
                let read = |(operation, sentence)| FailedOperation { operation, refusal: read_sentence(sentence) };
                Err(Refusal::RolledBack(sentences.into_iter().map(read).collect()))
            }
        }
    }
}

/// Whether only the sentence is known, because the refusal was remembered before format 10.
fn lacks_code(refusal: &Refusal) -> bool {
    match refusal {
        Refusal::RolledBack(failed) => failed.iter().any(|failed| lacks_code(&failed.refusal)),
        _ => matches!(refusal, Refusal::Legacy(_) | Refusal::LegacyConflict(_)),
    }
}

/// Recognizes the refusals on which a protocol decides. A candidate counts only if it gives the whole sentence again, so
/// a key or a name that contains the words of another refusal misleads nobody.
fn read_sentence(sentence: String) -> Refusal {
    let candidates: [fn(&str) -> Option<Refusal>; 7] = [
        |text| {
            let (bytes, quota) = between(text, " stores ", ". Delete")?.split_once(" bytes, and its quota is ")?;
            Some(Refusal::QuotaExceeded { bytes: bytes.parse().ok()?, quota: quota.parse().ok()? })
        },
        |text| {
            let (prefix, key) = between(text, "\"", "\"")?.split_once("\" allows no direct change of \"")?;
            Some(Refusal::ReviewRequired { prefix: prefix.into(), key: key.into() })
        },
        |text| {
            let (key, prefix) = between(text, "\"", "\"")?.split_once("\" without a value, against the rule of \"")?;
            Some(Refusal::LockWithoutValue { key: key.into(), prefix: prefix.into() })
        },
        |text| {
            let (prefix, source) =
                between(text, "\"", ": write them in ")?.rsplit_once("\" are a read-only copy from datacenter ")?;
            Some(Refusal::ReadOnlyCopy { dataset: ReplicatedDataset::Prefix(prefix.into()), source: source.into() })
        },
        |text| Some(Refusal::TxnReadsTooMuch { size: between(text, "this one read ", ":")?.parse().ok()? }),
        |text| {
            let (key, session) = between(text, "\"", "\"")?.rsplit_once("\", invalid session \"")?;
            Some(Refusal::LockSessionNotFound { key: key.into(), session: session.parse().ok()? })
        },
        // The API accepts no name that would be escaped here.
        |text| {
            let (rest, owner) = text.rsplit_once(' ')?;
            let what = if rest.ends_with("role") { Entity::Role } else { Entity::Policy };
            Some(Refusal::AclNameTaken { name: between(rest, "\"", "\"")?.into(), what, owner: owner.parse().ok()? })
        },
    ];
    let found = candidates.iter().filter_map(|read| read(&sentence)).find(|refusal| refusal.to_string() == sentence);
    found.unwrap_or(Refusal::Legacy(sentence))
}

/// The part from the first `start` to the last `end`, without them.
fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.rsplit_once(end)?.0)
}

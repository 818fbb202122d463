//! The content of a log entry. These types are the format of the log: structs and enums grow only at their ends (see
//! `codec`).
//!
//! Time, ids and random values come with the command, so the state alone decides what the command does.

use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::acl::AclChange;
use super::authority::{AuthorityChange, CaRoot};
use super::autopilot::AutopilotConfig;
use super::campaign::{self, Campaign};
use super::catalog::{Check, Node, Service};
use super::cluster::ClusterChange;
use super::config::ConfigChange;
use super::folder::{self, FolderChange, StampedCommand};
use super::history::HistoryLimits;
use super::prefix_quota::{self, KeySpace};
use super::query::PreparedQuery;
use super::quota::SessionQuota;
use super::refusal::Refusal;
use super::replica::{ReplicaChange, ReplicatedDataset};
use super::restore::RestoreStage;
use super::session::Session;
use super::txn::{KvVerb, OperationResult, TxnOperation};
use super::{EntryCaller, IdempotencyKey, JobRun, Key, LockFence, OLDEST_RUNNING_FORMAT, etcd, zookeeper};
use crate::coordinate::Coordinate;
use crate::secret::Secret;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "Entry")]
pub struct CommandEntry {
    /// Log time at which the leader proposed it.
    pub time: LogTime,
    /// Makes the write safe to repeat (R3).
    pub request: Option<RequestId>,
    pub command: Command,
    /// The state's index of [`WatchSubject::Revoked`](super::WatchSubject::Revoked) when the client's permissions were
    /// checked. If they have changed since then, the command is not executed. So nobody can use a permission after it
    /// was removed.
    #[serde(default)]
    pub permissions_index: Option<u64>,
    /// The client that has sent the write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caller: Option<EntryCaller>,
}

impl CommandEntry {
    /// An entry of the servers themselves, which has no request id and needs no permission.
    pub fn new(time: LogTime, command: Command) -> CommandEntry {
        CommandEntry { time, request: None, command, permissions_index: None, caller: None }
    }
}

/// Where a write comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct WriteOrigin {
    /// See [`CommandEntry::request`].
    pub request: Option<RequestId>,
    /// See [`CommandEntry::permissions_index`]. `None` for a command that needs no permission.
    pub permissions_index: Option<u64>,
    pub caller: Option<EntryCaller>,
}

impl WriteOrigin {
    /// The origin of a client's write, which this token allowed at the index `permissions_index`.
    pub fn new(key: Option<IdempotencyKey>, token: Option<Uuid>, permissions_index: Option<u64>) -> Self {
        let caller = EntryCaller { token, fingerprint: key.map(|key| key.fingerprint) };
        WriteOrigin { request: key.map(|key| key.id), permissions_index, caller: Some(caller) }
    }
}

impl From<Option<RequestId>> for WriteOrigin {
    fn from(request: Option<RequestId>) -> Self {
        WriteOrigin { request, ..WriteOrigin::default() }
    }
}

/// Log time in milliseconds. The leader continues it from the last entry with its monotonic clock. It never goes back,
/// stands still while there is no leader, and does not depend on wall clocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct LogTime(pub u64);

impl std::ops::Add<Duration> for LogTime {
    type Output = LogTime;
    fn add(self, duration: Duration) -> LogTime {
        LogTime(self.0.saturating_add(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)))
    }
}

/// Identifies one write of one writer, so that a repeated write returns the first result (R3). `requests.rs` has the
/// rules.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestId {
    /// A random id that the writer chooses when it starts.
    pub incarnation: Uuid,
    /// The newest [`State::entries`](super::State::entries) that the writer knew when it chose the incarnation. It
    /// distinguishes a new incarnation from a forgotten one.
    pub born: u64,
    /// The writer numbers its writes from 1.
    pub sequence: u64,
    /// The writer will repeat no write below this number, so their results can be forgotten. It is at most `sequence`,
    /// and less than [`OPEN_REQUESTS`](crate::limits::OPEN_REQUESTS) below it.
    pub acknowledged_below: u64,
}

/// All changes of the state. Add new commands at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    KvSet {
        key: Key,
        /// Must not be a slice of a larger buffer, because the state would keep the whole buffer.
        value: Bytes,
        /// A number that only the client understands.
        flags: u64,
        /// 0 writes only a new key. N writes only if the key's ModifyIndex is N.
        cas: Option<u64>,
    },
    KvDelete {
        key: Key,
        /// Deletes only if this is the key's ModifyIndex.
        cas: Option<u64>,
    },
    /// Deletes every key with a prefix.
    KvDeleteTree {
        /// Empty for all keys.
        prefix: Key,
    },
    /// Locks a key for a session, and writes its value (`?acquire=`).
    KvAcquire { key: Key, value: Bytes, flags: u64, session: Uuid },
    /// Releases a locked key, and writes its value (`?release=`).
    KvRelease {
        key: Key,
        value: Bytes,
        flags: u64,
        session: Uuid,
        /// Releases only the hold with this fence (G5).
        fence: Option<u64>,
    },
    SessionCreate {
        /// The proposer drew it at random.
        id: Uuid,
        session: Session,
    },
    /// Ends a session on request.
    SessionDestroy { id: Uuid },
    /// Ends a session whose lease has run out. If the leader of another term decided that, the command does nothing and
    /// responds with `false` (G1.3).
    SessionExpire {
        id: Uuid,
        /// The term of the leader that decided it.
        term: u64,
    },
    /// A transaction.
    Txn(Vec<TxnOperation>),
    /// Registers a node, and services and checks on it.
    Register(Box<CatalogRegistration>),
    /// Deregisters one check, one service, or a node with everything on it.
    Deregister {
        node: String,
        /// The id of a service's instance.
        service: Option<String>,
        /// The id of a check. If it is given, `service` is ignored.
        check: Option<String>,
    },
    /// Stores the root certificate if there is none yet.
    KeepRoot(Box<CaRoot>),
    /// Writes or deletes a key if a lock is held with a certain fence at this position in the log (G3).
    KvFenced {
        lock: Key,
        fence: u64,
        /// The key or the prefix to write. It can be the lock itself.
        key: Key,
        /// A verb that writes and takes no lock.
        verb: KvVerb,
    },
    /// Gives a session a lock, or a position in the lock's queue (G6).
    LockQueue {
        lock: Key,
        session: Uuid,
        /// The longest wait in log time. With zero, the session gets no position in the queue.
        wait: Duration,
    },
    /// Removes a session from a queue, because its client closed the connection.
    LockCallOff {
        lock: Key,
        session: Uuid,
        /// The revision of the cancelled request. If the session has asked again since, it stays in the queue.
        #[serde(rename = "asked")]
        request_revision: u64,
    },
    /// Releases a lock and keeps its value.
    LockRelease {
        lock: Key,
        session: Uuid,
        /// Releases only the hold with this fence (G5).
        fence: Option<u64>,
    },
    /// Ends waits whose time is over, passes on locks whose delay is over, and deletes what has expired.
    LockPass,
    /// Limits the history of the keys (R5).
    KeepHistory(HistoryLimits),
    /// Replaces the whole content with a backup, in several steps (R4).
    Restore {
        /// The same for all steps of one restore.
        id: Uuid,
        stage: RestoreStage,
    },
    /// Creates a prepared query, or changes one.
    QuerySet {
        /// The proposer drew it at random if the query is new.
        id: Uuid,
        /// Whether to create the query or to change it.
        new: bool,
        query: Box<PreparedQuery>,
    },
    /// Deletes a prepared query. The response is `false` if it does not exist.
    QueryDelete { id: Uuid },
    /// Changes tokens, policies or roles.
    Acl(Box<AclChange>),
    /// Changes the settings of autopilot.
    AutopilotSet {
        config: AutopilotConfig,
        /// Changes the settings only if this is their ModifyIndex. 0 if there are none yet.
        cas: Option<u64>,
    },
    /// Stores the coordinates of these nodes.
    #[serde(rename = "Places")]
    Coordinates(Vec<(String, Coordinate)>),
    /// Creates a session that counts against a quota. The response is `false` if the quota is used up.
    SessionCreateWithin { id: Uuid, session: Box<Session>, quota: SessionQuota },
    /// Changes the version or the settings of the cluster.
    Cluster(ClusterChange),
    /// Changes the copy of data of another datacenter.
    Replica { dataset: ReplicatedDataset, change: Box<ReplicaChange> },
    /// Stores a root certificate with its private key, if there is none with a key yet.
    InstallRoot { root: Box<CaRoot>, key: Secret },
    /// Changes the configuration or the roots of the certificate authority.
    Authority(Box<AuthorityChange>),
    /// Changes a config entry or an intention.
    Config(Box<ConfigChange>),
    /// Changes the keys or the leases of etcd's API.
    Etcd(Box<etcd::EtcdChange>),
    /// Changes the rule, the keys, a draft or a report of a folder.
    Folder(Box<FolderChange>),
    /// Another command with its author, or with the expiry of its key. See [`Command::annotated`].
    Annotated(Box<StampedCommand>),
    /// Changes the nodes or the sessions of ZooKeeper's protocol.
    ZooKeeper(Box<zookeeper::ZooKeeperChange>),
    /// Changes the join tokens or the enrolled hosts.
    Enrollment(Box<super::enrollment::EnrollmentChange>),
    /// Changes the users or the roles of etcd's API.
    Users(Box<super::users::EtcdAuthChange>),
    /// Begins, continues or ends an import from etcd or ZooKeeper.
    Migration(Box<super::migration::MigrationChange>),
    /// Another command with its author, if a lock is held with a certain fence at this position in the log (G3).
    Fenced { fence: LockFence, inner: Box<StampedCommand> },
    /// Another command with its author, if the objects of this kind still have this index. Otherwise the reply is
    /// [`CommandReply::PermissionsChanged`], so its server checks it again.
    Conditional { kind: super::etag::EditableKind, index: u64, inner: Box<StampedCommand> },
    /// [`Command::LockQueue`] with a value to publish, for a service instance, or without an end of the wait (G7).
    Campaign(Box<Campaign>),
    /// Ends a candidate, and passes its lock on at once.
    Resign { lock: Key, session: Uuid },
    /// Records the successful run of a job, if the lock is held with the run's fence (G8).
    RecordRun { lock: Key, run: Box<JobRun> },
    /// Forgets the run of a job, if it has this fence.
    ForgetRun { lock: Key, fence: u64 },
    /// Sets the quota of a prefix, or removes it.
    SetPrefixQuota {
        space: KeySpace,
        /// Empty for the whole key space. In ZooKeeper's, it is the path of a subtree.
        prefix: Key,
        bytes: Option<u64>,
    },
}

impl From<FolderChange> for Command {
    fn from(change: FolderChange) -> Command {
        Command::Folder(change.into())
    }
}

impl Command {
    pub fn folder_change(&self) -> Option<&FolderChange> {
        if let Command::Folder(change) = self { Some(change) } else { None }
    }

    /// The cluster version from which on the command may be proposed. The encoding names the version of its fields.
    ///
    /// For a new command that can have an annotation, match on [`Command::without_annotation`] here.
    pub fn first_version(&self) -> u8 {
        match self {
            Command::Fenced { .. } => LockFence::FIRST_VERSION,
            Command::Campaign(_) | Command::Resign { .. } | Command::RecordRun { .. } | Command::ForgetRun { .. } => {
                campaign::FIRST_VERSION
            }
            Command::SetPrefixQuota { .. } => prefix_quota::FIRST_VERSION,
            Command::Conditional { .. } => super::etag::FIRST_VERSION,
            Command::Cluster(ClusterChange::ChooseLockDelay(_)) => super::RestoreDelay::FIRST_VERSION,
            Command::Cluster(ClusterChange::BeginTimeline { .. } | ClusterChange::LiftFences { .. }) => {
                super::timeline::FIRST_VERSION
            }
            Command::Cluster(ClusterChange::KeepAccess { .. }) => super::restore::KEEPS_ACCESS_SINCE,
            Command::Enrollment(change) => change.first_version(),
            _ => OLDEST_RUNNING_FORMAT,
        }
    }
}

/// A node with services and checks, which are registered together or not at all.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct CatalogRegistration {
    pub node: Node,
    /// The node must exist, and stays as it is.
    pub skip_node: bool,
    /// A service on this node.
    pub service: Option<Service>,
    /// Checks on this node.
    pub checks: Vec<Check>,
}

/// The result of a command. [`CommandResponse::encode`] gives the form that is stored and sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandResponse {
    /// The state's revision after the command.
    pub revision: u64,
    pub reply: Result<CommandReply, Refusal>,
}

/// The response to a command that was not refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandReply {
    /// `false`: the command's condition did not hold, and nothing was changed.
    Done(bool),
    /// The state no longer knows this request id. An earlier copy of the write may have been applied, this one was not.
    /// A writer that sent only one copy can send the command again with a new incarnation.
    Forgotten,
    /// The session holds the lock.
    Granted { fence: u64 },
    /// The session was created.
    Session(Uuid),
    /// A transaction was applied. These are the results of its operations.
    Committed(Vec<OperationResult>),
    /// The lock is not held with the given fence. Nothing was changed.
    FencedOff {
        /// The current fence, if the lock is held.
        current: Option<u64>,
    },
    /// The session waits in the lock's queue.
    Queued {
        /// The revision at which the session joined the queue. It decides the order.
        position: u64,
    },
    /// The prepared query was stored.
    Query(Uuid),
    /// Permissions have changed since they were checked. Nothing was done.
    PermissionsChanged,
    /// The response to [`Command::Etcd`].
    Etcd(etcd::EtcdOutcome),
    /// The response to a change of the keys of a folder.
    Folder(folder::FolderCommitOutcome),
    /// The response to [`Command::ZooKeeper`].
    ZooKeeper(zookeeper::ZooKeeperOutcome),
}

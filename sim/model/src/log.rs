//! Turns the entries of the committed log into what the model needs of them: their order, and what a server has chosen.
//!
//! The model executes the request of a write, and not its command. A *tag* says which request that is. Most writes have
//! their tag as the sequence of a request id. Those without an id have it in one of their texts, as `#17#`.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use quorate_node::state::acl::IdentityChange::CreateToken;
use quorate_node::state::acl::{AclChange, AclGrants, TemplatedPolicy};
use quorate_node::state::catalog::CheckStatus;
use quorate_node::state::folder::FolderChange;
use quorate_node::state::refusal::Refusal;
use quorate_node::state::restore::{RestoreStage, unpack};
use quorate_node::state::{self, Command, CommandReply, CommandResponse, State, etcd, zookeeper};
use serde_json::{Value, json};

use crate::model::SpacePrefix;
use crate::request::MARK;

/// The request ids of the generator begin with this, and end with the number of the write.
pub const INCARNATION: &str = "6e6e6e6e-0000-4000-8000-";

#[derive(Debug, Clone, Default)]
pub struct ModelLogEntry {
    /// When the first server applied it.
    pub at: Duration,
    pub term: u64,
    /// Log time, in milliseconds.
    pub time: u64,
    /// After the entry.
    pub revision: u64,
    pub etcd_revision: u64,
    /// The oldest revision that etcd's clients can read.
    pub compacted: u64,
    /// Where the history of keys begins after this entry.
    pub history_floor: u64,
    /// The cluster version after the entry, whose rules the next one follows.
    pub version: u8,
    /// The ids of ZooKeeper's sessions after the entry.
    pub zookeeper_sessions: Vec<i64>,
    pub zxid: i64,
    pub znode_writes: Vec<ZnodeWrite>,
    /// The generated znodes that the leader has deleted, each with its zxid.
    pub reaped: Vec<(String, i64)>,
    pub event: Event,
}

/// A write of generated znodes. It has no room for a tag, so its connection, its order and its targets say which it is.
#[derive(Debug, Clone)]
pub struct ZnodeWrite {
    pub session: i64,
    pub generation: u64,
    /// One for each operation.
    pub targets: Vec<String>,
    pub is_success: bool,
    pub zxid: i64,
}

/// A session or a lease, by its protocol and its id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lease {
    Consul(String),
    Etcd(u64),
    ZooKeeper(i64),
}

impl fmt::Display for Lease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Lease::Consul(id) => write!(f, "session {id}"),
            Lease::Etcd(id) => write!(f, "etcd lease {id}"),
            Lease::ZooKeeper(id) => write!(f, "ZooKeeper session {id:#x}"),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub enum Event {
    /// It does not concern the model. That includes a write which the cluster's quota or a change of permissions has stopped.
    #[default]
    Other,
    Write(Write),
    /// A lease has run out, as the leader of this term has decided.
    Expired {
        lease: Lease,
        term: u64,
    },
    /// The node of this name is marked as failed, or removed.
    NodeFailed(String),
    /// The client of a waiting session has closed its connection.
    WaitCancelled {
        lock: String,
        session: String,
        request_revision: u64,
    },
    /// Waits, lock-delays, keys and reports can end.
    TimePassed,
    /// A backup replaces the content.
    Restored(Restore),
    /// An operator replaces the delay of all locks with so many milliseconds.
    LocksDelayed(u64),
}

#[derive(Debug, Clone, Default)]
pub struct Restore {
    /// The backup has the state after so many entries, and at this log time.
    pub entries: usize,
    pub time: u64,
    pub has_tokens: bool,
    pub is_foreign: bool,
    /// Whether it undoes no revocation.
    pub keeps_access: bool,
    /// The delay of all locks, in milliseconds. It follows from sessions that the model does not know.
    pub lock_delay: Option<u64>,
}

#[derive(Debug, Clone, Default)]
pub struct Write {
    pub tag: String,
    /// The request id, of the client or of its agent.
    pub request_id: Option<String>,
    /// The id and the secret that a server has drawn for a new row.
    pub id: String,
    pub secret: String,
    /// What a server has looked up before it proposed the entry: see [`crate::model::Model::admit`].
    pub resolved: Value,
    /// The description of its token, or the address of its client.
    pub author: String,
    /// Whether its new token knows whom it stands for.
    pub has_identity: bool,
    /// Whether it is a push that came in parts, and whether the state has refused it as out of date.
    pub is_staged: bool,
    pub is_conflict: bool,
    /// Whether it publishes a draft key by key.
    pub is_merge: bool,
    /// See [`ModelLogEntry::history_floor`].
    pub history_floor: u64,
    pub quota_refusal: Option<Box<QuotaRefusal>>,
}

/// The quota of a prefix for which the state has refused a write.
#[derive(Debug, Clone)]
pub struct QuotaRefusal {
    pub scope: SpacePrefix,
    pub limit: u64,
}

/// Reads the entries of one log, in their order.
#[derive(Default)]
pub struct ModelLogReader {
    /// The parts of the backup that is being restored, with the id of their restore.
    parts: Vec<(String, bytes::Bytes)>,
    epoch: u64,
    /// What is known of the last restore that has begun.
    restore: Restore,
    /// The request ids of ZooKeeper's batches.
    batches: BTreeSet<String>,
}

impl ModelLogReader {
    pub fn event(&mut self, entry: &state::CommandEntry, response: &CommandResponse, state: &State) -> Event {
        let is_restored = std::mem::replace(&mut self.epoch, state.epoch()) != state.epoch();
        let (mut entry, mut author) = (entry.clone(), String::new());
        if let Some(annotated) = entry.command.annotation() {
            (entry.command, author) =
                (annotated.command().expect("a server made it"), annotated.stamp().author.clone());
        }
        let is_conflict = response.reply.as_ref().is_err_and(Refusal::is_conflict);
        let history_floor = state.kv().history().floor();
        match (&entry.command, &response.reply) {
            (Command::Restore { id, stage: RestoreStage::Part { rows, .. } }, Ok(CommandReply::Done(true))) => {
                self.parts.push((id.to_string(), rows.clone()));
                Event::Other
            }
            (Command::Restore { stage: RestoreStage::Begin { foreign }, .. }, Ok(CommandReply::Done(true))) => {
                self.restore = Restore { is_foreign: *foreign, ..Restore::default() };
                Event::Other
            }
            (Command::Cluster(state::ClusterChange::KeepAccess { .. }), Ok(CommandReply::Done(true))) => {
                self.restore.keeps_access = true;
                Event::Other
            }
            (Command::Restore { id, .. }, _) if is_restored => self.restored(&id.to_string(), state),
            (
                Command::Cluster(state::ClusterChange::Configure { lock_delay: Some(delay), .. }),
                Ok(CommandReply::Done(true)),
            ) => Event::LocksDelayed(delay.as_millis() as u64),
            (_, Ok(CommandReply::Forgotten | CommandReply::PermissionsChanged)) => Event::Other,
            (_, Err(Refusal::QuotaExceeded { .. })) => Event::Other,
            // The server proposes it again.
            (_, Err(Refusal::EtcdClaimDelayed)) => Event::Other,
            (Command::SessionCreateWithin { .. }, Ok(CommandReply::Done(false))) => Event::Other,
            (Command::SessionExpire { id, term }, Ok(CommandReply::Done(true))) => {
                Event::Expired { lease: Lease::Consul(id.to_string()), term: *term }
            }
            (Command::LockCallOff { lock, session, request_revision }, _) => Event::WaitCancelled {
                lock: lock.to_string(),
                session: session.to_string(),
                request_revision: *request_revision,
            },
            (Command::LockPass, _) => Event::TimePassed,
            (Command::Etcd(change), Ok(CommandReply::Etcd(Ok(_))))
                if let etcd::EtcdChange::Expire { timer, term } = **change =>
            {
                Event::Expired { lease: Lease::Etcd(timer.as_u64_pair().1), term }
            }
            (Command::ZooKeeper(change), _) if let zookeeper::ZooKeeperChange::Expire { timer, term } = **change => {
                Event::Expired { lease: Lease::ZooKeeper(timer.as_u64_pair().1.cast_signed()), term }
            }
            _ if let Some(tag) = tag(&entry) => {
                let quota_refusal = quota_refusal(response).map(Box::new);
                Event::Write(Write { author, is_conflict, history_floor, quota_refusal, ..write(tag, &entry) })
            }
            (Command::Register(all), _)
                if all.checks.iter().any(|check| check.id == "serfHealth" && check.status == CheckStatus::Critical) =>
            {
                Event::NodeFailed(all.node.name.clone())
            }
            (Command::Deregister { node, service: None, check: None }, _) => Event::NodeFailed(node.clone()),
            _ => Event::Other,
        }
    }

    /// Leaves out the writes that only check, and those that a server has refused before the log.
    pub fn znode_writes(&mut self, entry: &state::CommandEntry, response: &CommandResponse) -> Vec<ZnodeWrite> {
        use zookeeper::{ZnodeOp, ZnodeWriteRequest, ZooKeeperChange, ZooKeeperOutcome};
        let (Command::ZooKeeper(change), Ok(CommandReply::ZooKeeper(ZooKeeperOutcome::Written(results)))) =
            (&entry.command, &response.reply)
        else {
            return Vec::new();
        };
        let ZooKeeperChange::Write(batch) = &**change else { return Vec::new() };
        if entry.request.is_some_and(|id| !self.batches.insert(format!("{}/{}", id.incarnation, id.sequence))) {
            return Vec::new();
        }
        let target = |op: &ZnodeOp| match op {
            _ if !op.path()?.contains(MARK) => None,
            ZnodeOp::Create { path, .. } => Some(format!("create {path}")),
            ZnodeOp::Delete { path, version } => Some(format!("delete {path} {version}")),
            ZnodeOp::SetData { path, version, .. } => Some(format!("setData {path} {version}")),
            ZnodeOp::SetAcl { path, version, .. } => Some(format!("setACL {path} {version}")),
            ZnodeOp::Check { path, version } => Some(format!("check {path} {version}")),
            ZnodeOp::Refused(_) => None,
        };
        let (generation, session) = batch.timer.as_u64_pair();
        let writes = batch.requests.iter().zip(results).filter_map(|(request, written)| {
            let ZnodeWriteRequest::Ops(ops) = request else { return None };
            let targets = ops.iter().map(target).collect::<Option<Vec<_>>>()?;
            ops.iter().find(|op| !matches!(op, ZnodeOp::Check { .. }))?;
            let (is_success, zxid) = (written.result.is_ok(), written.zxid.cast_signed());
            Some(ZnodeWrite { session: session.cast_signed(), generation, targets, is_success, zxid })
        });
        writes.collect()
    }

    fn restored(&mut self, id: &str, state: &State) -> Event {
        let mut loader = State::loader();
        let parts = std::mem::take(&mut self.parts).into_iter().filter(|(part_id, _)| part_id == id);
        let backup = parts.into_iter().try_for_each(|(_, part)| unpack(&part, &mut loader));
        let backup = backup.and_then(|()| loader.finish()).expect("a restored backup can be read");
        let has_tokens = backup.acl().all_tokens().next().is_some();
        Event::Restored(Restore {
            entries: backup.entries() as usize,
            time: backup.log_time().0,
            has_tokens,
            lock_delay: state.last_restore_delay().map(|delay| delay.duration.as_millis() as u64),
            ..self.restore
        })
    }
}

/// See [`ModelLogEntry::reaped`]. `before` is the zxid before the entry.
pub fn reaped(entry: &state::CommandEntry, before: i64, state: &State) -> Vec<(String, i64)> {
    let is_reap = matches!(&entry.command, Command::ZooKeeper(change) if **change == zookeeper::ZooKeeperChange::Reap);
    let events =
        is_reap.then(|| state.zookeeper().events_after(before.cast_unsigned())).flatten().into_iter().flatten();
    let deleted = events.filter(|event| event.kind == zookeeper::ZnodeEventKind::Deleted);
    deleted.map(|event| (event.path.to_string(), event.zxid.cast_signed())).filter(|it| it.0.contains(MARK)).collect()
}

fn quota_refusal(response: &CommandResponse) -> Option<QuotaRefusal> {
    let Err(Refusal::PrefixQuotaExceeded { space, prefix, quota, .. }) = &response.reply else { return None };
    Some(QuotaRefusal { scope: SpacePrefix { space: space.to_string(), prefix: prefix.to_string() }, limit: *quota })
}

fn tag(entry: &state::CommandEntry) -> Option<String> {
    let incarnation = entry.request.map(|id| id.incarnation.to_string()).unwrap_or_default();
    if let Some(number) = incarnation.strip_prefix(INCARNATION) {
        return Some(format!("#{}#", number.trim_start_matches('0')));
    }
    let marked = |bytes: &[u8]| {
        let text = std::str::from_utf8(bytes.get(..200).unwrap_or(bytes)).ok()?;
        let (number, _) = text.split_once("gen-#")?.1.split_once('#')?;
        Some(format!("#{number}#"))
    };
    match &entry.command {
        Command::KvSet { value, .. }
        | Command::KvAcquire { value, .. }
        | Command::KvRelease { value, .. }
        | Command::KvFenced {
            verb: state::txn::KvVerb::Set { value, .. } | state::txn::KvVerb::Cas { value, .. },
            ..
        } => marked(value),
        Command::SessionCreate { session, .. } => marked(session.name.as_bytes()),
        Command::SessionCreateWithin { session, .. } => marked(session.name.as_bytes()),
        Command::Acl(change) => match &**change {
            AclChange::SetToken { token, .. }
            | AclChange::SetExtendedToken { token, .. }
            | AclChange::Identity(CreateToken { token, .. }) => marked(token.description.as_bytes()),
            AclChange::DropToken(accessor) => Some(format!("logout {accessor}")),
            _ => None,
        },
        Command::Etcd(change) => match &**change {
            etcd::EtcdChange::Grant { lease, ttl } => Some(format!("grant {lease} {ttl}")),
            etcd::EtcdChange::Revoke(lease) => Some(format!("revoke {lease}")),
            etcd::EtcdChange::Compact(revision) => Some(format!("compact {revision}")),
            etcd::EtcdChange::Txn(txn) => {
                let written = txn.operations().filter_map(|operation| match operation {
                    etcd::EtcdOp::Put(put) => put.value.as_deref(),
                    etcd::EtcdOp::Delete { range: etcd::KeyRange { end: etcd::RangeEnd::Before(end), .. }, .. } => {
                        Some(end.as_bytes())
                    }
                    _ => None,
                });
                txn.comparisons().map(|compare| compare.range.from.as_bytes()).chain(written).find_map(marked)
            }
            _ => None,
        },
        _ => None,
    }
}

fn write(tag: String, entry: &state::CommandEntry) -> Write {
    let request_id = entry.request.map(|id| format!("{}/{}", id.incarnation, id.sequence));
    let mut write = Write { tag, request_id, ..Write::default() };
    match &entry.command {
        Command::SessionCreate { id, .. } | Command::SessionCreateWithin { id, .. } | Command::QuerySet { id, .. } => {
            write.id = id.to_string();
        }
        Command::Folder(change) if let FolderChange::Commit(commit) = &**change => {
            write.is_staged = commit.upload.is_some()
        }
        Command::Folder(change) => write.is_merge = matches!(**change, FolderChange::Merge { .. }),
        Command::Register(registration) => write.resolved = registration.skip_node.into(),
        Command::Acl(change) => match &**change {
            AclChange::SetPolicy { id, .. } => write.id = id.to_string(),
            AclChange::SetBindingRule { id, .. } => write.id = id.to_string(),
            AclChange::SetRole { id, role, .. } | AclChange::SetExtendedRole { id, role, .. } => {
                write.id = id.to_string();
                write.resolved = links(&role.grants, templates(change), false);
            }
            AclChange::SetToken { accessor, token, .. }
            | AclChange::SetExtendedToken { accessor, token, .. }
            | AclChange::Identity(CreateToken { accessor, token, .. }) => {
                write.has_identity = matches!(**change, AclChange::Identity(_));
                (write.id, write.secret) = (accessor.to_string(), token.secret.0.clone());
                write.resolved = links(&token.grants, templates(change), token.local);
            }
            _ => {}
        },
        _ => {}
    }
    write
}

fn templates(change: &AclChange) -> &[TemplatedPolicy] {
    match change {
        AclChange::SetExtendedRole { templates, .. } => templates,
        AclChange::SetExtendedToken { extension, .. } | AclChange::Identity(CreateToken { extension, .. }) => {
            &extension.templates
        }
        _ => &[],
    }
}

fn links(
    AclGrants { policies, roles, services, nodes }: &AclGrants,
    templates: &[TemplatedPolicy],
    is_local: bool,
) -> Value {
    let services =
        services.iter().map(|identity| json!({"ServiceName": identity.name, "Datacenters": identity.datacenters}));
    let nodes = nodes.iter().map(|identity| json!({"NodeName": identity.name, "Datacenter": identity.datacenter}));
    let templates = templates.iter().map(|TemplatedPolicy { template, name, datacenters }| {
        json!({"TemplateName": template, "TemplateVariables": {"name": name}, "Datacenters": datacenters})
    });
    crate::model::links(&json!({
        "Policies": policies,
        "Roles": roles,
        "ServiceIdentities": Value::from_iter(services),
        "NodeIdentities": Value::from_iter(nodes),
        "TemplatedPolicies": Value::from_iter(templates),
        "Local": is_local,
    }))
}

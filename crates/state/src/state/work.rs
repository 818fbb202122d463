//! How much work an entry is, before it is applied.
//!
//! The estimate only decides when the entry is admitted and which thread applies it, so servers need not agree on it. It
//! errs on the high side: a rare command whose work is hard to count is simply [`UNBOUNDED`].

use std::collections::BTreeSet;

use uuid::Uuid;

use super::catalog::{Check, CheckStatus, Node, Service, inner_key};
use super::folder::FolderChange;
use super::txn::{CatalogVerb, KvVerb, TxnOperation};
use super::{Command, CommandEntry, Key, State, acl, etcd, semaphore, zookeeper};
use crate::limits::{COUNTED_ROWS, DUE_ZNODES, ETCD_COMPACTION_GRACE};

/// Commands whose work is hard to count, such as changes of folders or policies, that one client may have in the log at once.
const UNCOUNTED_AT_ONCE: usize = 8;

const UNBOUNDED: usize = usize::MAX;
/// Copying tags that take so much memory is as much work as changing a row.
const COPIED_ROW_BYTES: u64 = 1024;

impl State {
    /// About how many rows the entry changes or visits, up to `max`. Estimating is far faster than applying.
    pub fn work(&self, entry: &CommandEntry, max: usize) -> usize {
        let may_evict = self.may_evict_many_etcd_changes() || self.may_evict_large_revision();
        // Any entry is heavy if it has to drop much history, or the staged rows of a restore that has timed out.
        if may_evict || self.staging.until().is_some_and(|until| until <= entry.time) {
            return max;
        }
        WorkEstimator { state: self, max, is_own: false }.total(&entry.command)
    }

    /// [`State::work`](super::State::work) that is charged to the command's client. It leaves out the upkeep that any
    /// entry would do in its place, such as dropping old history.
    pub fn own_work(&self, command: &Command, max: usize) -> usize {
        WorkEstimator { state: self, max, is_own: true }.total(command)
    }
}

struct WorkEstimator<'a> {
    state: &'a State,
    max: usize,
    /// Whether the estimate is charged to the command's client.
    is_own: bool,
}

impl WorkEstimator<'_> {
    fn total(&self, command: &Command) -> usize {
        self.command(&command.without_annotation()).max(1).min(self.max)
    }

    /// The work of a command that is hard to count. It is unbounded for choosing the thread. But it is rarely heavy, so
    /// its client is charged only a fraction of `max`, and may send several at once.
    fn uncounted(&self) -> usize {
        if self.is_own { self.max / UNCOUNTED_AT_ONCE } else { UNBOUNDED }
    }

    fn command(&self, command: &Command) -> usize {
        match command {
            Command::KvSet { key, value, .. }
            | Command::KvAcquire { key, value, .. }
            | Command::KvRelease { key, value, .. } => self.write(key, value),
            Command::LockQueue { .. } | Command::LockRelease { .. } | Command::LockPass => self.keys(1),
            // The first campaign for a service looks at the tags of all its instances.
            Command::Campaign(campaign) => {
                let instance = campaign.terms.instance.as_ref();
                self.keys(1) + instance.map_or(0, |instance| self.state.catalog.instance_count(&instance.service))
            }
            Command::Resign { session, .. } => self.session(*session),
            Command::KvDelete { key, .. } => self.verb(key, &KvVerb::Delete),
            Command::KvDeleteTree { prefix } => self.verb(prefix, &KvVerb::DeleteTree),
            Command::KvFenced { key, verb, .. } => self.verb(key, verb),
            Command::Txn(operations) => {
                self.sum(operations.iter().map(|operation| self.operation(operation, operations)))
            }
            Command::SessionDestroy { id } | Command::SessionExpire { id, .. } => self.session(*id),
            Command::Register(all) => {
                let node = if all.skip_node { 1 } else { self.put_node(&all.node) };
                self.sum(
                    all.checks
                        .iter()
                        .map(|check| self.put_check(&all.node.name, check, all.service.iter()))
                        .chain([node]),
                )
            }
            Command::Deregister { node, service: Some(id), check: None } => self.remove_service(node, id),
            Command::Deregister { node, check: Some(id), .. } => self.remove_check(node, id),
            Command::Deregister { node, .. } => self.whole_node(node),
            Command::Coordinates(coordinates) => coordinates.len(),
            Command::Etcd(change) => self.etcd(change),
            Command::Migration(change) => change.work().unwrap_or(self.uncounted()),
            Command::ZooKeeper(change) => self.zookeeper(change),
            Command::Folder(change)
                if matches!(**change, FolderChange::Report { .. } | FolderChange::InstanceReport { .. }) =>
            {
                1
            }
            Command::Users(change) if matches!(**change, super::users::EtcdAuthChange::DisableAndLogOut(_)) => {
                self.sum(self.state.users.user_names().map(|_| 1).chain([1]))
            }
            Command::Users(change) => {
                change.changed_role().map_or(1, |role| self.sum(self.state.users.members(role).map(|_| 1).chain([1])))
            }
            Command::Acl(change) => self.acl(change),
            Command::Enrollment(change) if change.may_change_all_hosts() => {
                self.sum(self.state.enrolled_hosts().map(|_| 3).chain([1]))
            }
            Command::Folder(_)
            | Command::KeepHistory(_)
            | Command::Restore { .. }
            | Command::Cluster(_)
            | Command::Replica { .. } => self.uncounted(),
            Command::SessionCreate { .. }
            | Command::SessionCreateWithin { .. }
            | Command::LockCallOff { .. }
            | Command::RecordRun { .. }
            | Command::ForgetRun { .. }
            | Command::KeepRoot(_)
            | Command::InstallRoot { .. }
            | Command::Authority(_)
            | Command::Enrollment(_)
            | Command::QuerySet { .. }
            | Command::QueryDelete { .. }
            | Command::AutopilotSet { .. }
            | Command::SetPrefixQuota { .. }
            | Command::Config(_)
            | Command::Fenced { .. }
            | Command::Conditional { .. }
            | Command::Annotated(_) => 1,
        }
    }

    /// Adds up parts, each as at least 1. It stops and returns `UNBOUNDED` once the sum reaches `max`.
    fn sum(&self, parts: impl IntoIterator<Item = usize>) -> usize {
        let add = |sum: usize, part: usize| sum.checked_add(part.max(1)).filter(|sum| *sum < self.max);
        parts.into_iter().try_fold(0, add).unwrap_or(UNBOUNDED)
    }

    /// Counts rows, or returns `UNBOUNDED` if there are too many to count quickly.
    fn count(&self, rows: impl Iterator) -> usize {
        let limit = if self.is_own { self.max.min(COUNTED_ROWS) } else { self.max };
        Some(rows.take(limit).count()).filter(|count| *count < limit).unwrap_or(UNBOUNDED)
    }

    /// The work of changing `count` keys. It is unbounded if that may push a large revision out of the history, which
    /// the client is not charged for.
    fn keys(&self, count: usize) -> usize {
        if !self.is_own && self.state.kv.history.may_drop_large_revision(0) { UNBOUNDED } else { count }
    }

    fn verb(&self, key: &Key, verb: &KvVerb) -> usize {
        let kv = &self.state.kv;
        match verb {
            KvVerb::GetTree => self.keys(kv.rows.count(key.as_bytes())),
            KvVerb::DeleteTree => match kv.rows.count(key.as_bytes()) {
                count if count > COUNTED_ROWS => self.keys(count),
                count => {
                    let holders = BTreeSet::from_iter(kv.holds_under(key.as_bytes()).into_iter().map(|(id, _)| id));
                    self.keys(count).max(self.revocations(holders))
                }
            },
            KvVerb::Delete | KvVerb::DeleteCas(_) => {
                self.write(key, b"").max(self.revocations(kv.holder(key).map(|holder| holder.session)))
            }
            KvVerb::Set { value, .. } | KvVerb::Cas { value, .. } => self.write(key, value),
            _ => self.keys(1),
        }
    }

    /// The work of writing a key. A semaphore's list costs more with its size, because each session in it is read and
    /// may be revoked.
    fn write(&self, key: &Key, value: &[u8]) -> usize {
        let old = |_| self.state.kv.get(key.as_bytes()).map_or(0, |row| row.value.len());
        let bytes = semaphore::prefix_of_list(key).map_or(0, |list| old(list) + value.len());
        self.keys(1 + bytes / COPIED_ROW_BYTES as usize)
    }

    /// The work of revoking those of these sessions that are revocable.
    fn revocations(&self, sessions: impl IntoIterator<Item = Uuid>) -> usize {
        self.sum(sessions.into_iter().filter(|id| self.state.is_revocable(*id)).map(|id| self.session(id)))
    }

    fn operation(&self, operation: &TxnOperation, all: &[TxnOperation]) -> usize {
        use CatalogVerb::{Cas, Get, Set};
        let services = all
            .iter()
            .filter_map(|it| if let TxnOperation::Service { service, .. } = it { Some(service) } else { None });
        match operation {
            TxnOperation::Kv { key, verb } => self.verb(key, verb),
            TxnOperation::GetRanges(ranges) => self.count(self.state.keys_in(ranges)),
            TxnOperation::SessionDelete(id) => self.session(*id),
            TxnOperation::Node { verb: Get, .. }
            | TxnOperation::Check { verb: Get, .. }
            | TxnOperation::Service { verb: Get | Set | Cas(_), .. } => 1,
            TxnOperation::Node { node, verb: Set | Cas(_) } => self.put_node(node),
            TxnOperation::Node { node, .. } => self.replace_node(node),
            TxnOperation::Service { node, service, .. } => self.remove_service(node, &service.id),
            TxnOperation::Check { node, check, verb: Set | Cas(_) } => self.put_check(node, check, services),
            TxnOperation::Check { node, check, .. } => self.remove_check(node, &check.id),
        }
    }

    /// The work of ending a session: its locks, its waits and its revoked holds.
    fn session(&self, id: Uuid) -> usize {
        let State { kv, queues, revoked, .. } = self.state;
        self.keys(self.count(kv.locks_of(id).chain(queues.waits_of(id)).chain(revoked.locks_of(id))))
    }

    /// The sessions that end with a check.
    fn sessions_of(&self, node: &str, check: &str) -> usize {
        self.sum(self.state.sessions.by_check.group(inner_key(node, check)).map(|id| self.session(*id)))
    }

    /// The sessions that can end with their node.
    fn sessions_on(&self, node: &str) -> usize {
        let sessions = self.state.sessions.on_node(node);
        self.sum(sessions.map(|(id, row)| if row.session.ttl.is_zero() { self.session(id) } else { 1 }))
    }

    fn instances_on(&self, node: &str) -> usize {
        self.state.catalog.services.count(inner_key(node, "").as_bytes())
    }

    fn whole_node(&self, node: &str) -> usize {
        let checks = self.state.catalog.checks.count(inner_key(node, "").as_bytes());
        self.sum([self.instances_on(node), checks, self.sessions_on(node)])
    }

    /// The work of removing the node with this name, and the node that has this id under another name.
    fn replace_node(&self, node: &Node) -> usize {
        let renamed = node.id.and_then(|id| self.state.catalog.node_by_id(id)).filter(|row| row.node.name != node.name);
        self.sum([self.whole_node(&node.name), renamed.map_or(0, |row| self.whole_node(&row.node.name))])
    }

    fn put_node(&self, node: &Node) -> usize {
        let is_unchanged = self.state.catalog.node(&node.name).is_some_and(|row| row.node == *node);
        if is_unchanged { 1 } else { self.replace_node(node) }
    }

    /// The work of writing a check: the instances that it concerns, the sessions that end if it is critical, and the
    /// copy of its service's tags. `written` are the services of the same command.
    fn put_check<'a>(&'a self, node: &str, check: &Check, written: impl Iterator<Item = &'a Service>) -> usize {
        let copied = if check.service_id.is_empty() { 0 } else { self.state.copied_by_check(node, check, written) };
        let sessions = if check.status == CheckStatus::Critical { self.sessions_of(node, &check.id) } else { 0 };
        self.instances_of(node, check).saturating_add(sessions).saturating_add((copied / COPIED_ROW_BYTES) as usize)
    }

    /// The instances that change with a check.
    fn instances_of(&self, node: &str, check: &Check) -> usize {
        if check.service_id.is_empty() { self.instances_on(node) } else { 1 }
    }

    fn remove_check(&self, node: &str, id: &str) -> usize {
        let instances = self.state.catalog.check(node, id).map_or(0, |row| self.instances_of(node, &row.check));
        instances.saturating_add(self.sessions_of(node, id))
    }

    fn remove_service(&self, node: &str, id: &str) -> usize {
        self.sum(self.state.catalog.own_checks(node, id).map(|row| self.sessions_of(node, &row.check.id)))
    }

    /// Only changes of single tokens are frequent. Others, such as the end of an auth method, can concern all tokens.
    fn acl(&self, change: &acl::AclChange) -> usize {
        use acl::AclChange::{DropToken, Identity, SetExtendedToken, SetToken};
        if matches!(change, SetToken { .. } | SetExtendedToken { .. } | Identity(_) | DropToken(_)) {
            1
        } else {
            self.uncounted()
        }
    }

    fn etcd(&self, change: &etcd::EtcdChange) -> usize {
        use etcd::{EtcdChange, EtcdOp, RangeEnd, RangeQuery};
        let space = &self.state.etcd;
        let range = |range: &etcd::KeyRange| if range.end == RangeEnd::Single { 1 } else { space.count_within(range) };
        match change {
            EtcdChange::Grant { .. } | EtcdChange::Advertise { .. } => 1,
            _ if !self.is_own
                && space.history.may_drop_large_revision(space.compacted().saturating_sub(ETCD_COMPACTION_GRACE)) =>
            {
                UNBOUNDED
            }
            EtcdChange::Txn(txn) => {
                let operations = txn.operations().map(|operation| match operation {
                    EtcdOp::Range(RangeQuery { revision: Some(_), .. }) => UNBOUNDED,
                    EtcdOp::Range(RangeQuery { range: keys, .. }) | EtcdOp::Delete { range: keys, .. } => range(keys),
                    EtcdOp::Put(_) | EtcdOp::Txn(_) => 1,
                });
                self.sum(operations.chain(txn.comparisons().map(|compare| range(&compare.range))))
            }
            EtcdChange::Revoke(lease) => self.count(space.keys_of(*lease)),
            EtcdChange::Expire { timer, .. } => space.lease_of(*timer).map_or(1, |it| self.count(space.keys_of(it.id))),
            _ => self.uncounted(),
        }
    }

    fn zookeeper(&self, change: &zookeeper::ZooKeeperChange) -> usize {
        use zookeeper::{ZnodeWriteRequest, ZooKeeperChange};
        let namespace = &self.state.zookeeper;
        let close = |timer| namespace.session(timer).map_or(1, |session| self.count(namespace.ephemerals(session.id)));
        match change {
            ZooKeeperChange::Write(batch) => self.sum(batch.requests.iter().map(|request| match request {
                ZnodeWriteRequest::Ops(operations) => operations.len(),
                ZnodeWriteRequest::Close => close(batch.timer),
            })),
            ZooKeeperChange::Expire { timer, .. } => close(*timer),
            ZooKeeperChange::Open(..) | ZooKeeperChange::Resume(_) | ZooKeeperChange::Condemn(_) => 1,
            ZooKeeperChange::Reap => DUE_ZNODES,
            ZooKeeperChange::Import(_) => self.uncounted(),
        }
    }
}

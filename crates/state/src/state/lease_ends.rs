//! Which leases some commands may end or condemn, without applying them (G1.1).
//!
//! Naming too many only makes a renewal wait. Missing one would acknowledge the renewal of a session that has ended, so
//! every command is listed here.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::breaches::LockBreakingWrites;
use super::catalog::{Check, CheckStatus, Node, node_key};
use super::migration::MigratedKeyOrZnode;
use super::restore::RestoreStage;
use super::session::SERF_HEALTH;
use super::txn::{KvVerb, TxnOperation};
use super::{Command, Key, SessionStatus, State, WatchSubject, etcd, zookeeper};

/// The leases of one state that the commands after it may end. All calls must pass that state.
#[derive(Debug, Clone, Default)]
pub struct LeaseEnds {
    all: bool,
    /// The ids of Consul's sessions, and the timers of the other leases.
    ids: BTreeSet<Uuid>,
    etcd: BTreeSet<i64>,
    zookeeper: BTreeSet<i64>,
    /// The nodes that may be removed.
    nodes: BTreeSet<Key>,
    /// The nodes on which a check may fail or be removed.
    checks: BTreeSet<Key>,
    /// The nodes on which an instance may be registered for another service.
    services: BTreeSet<Key>,
    breaches: LockBreakingWrites,
}

impl LeaseEnds {
    /// Whether a lease is certain to stay renewable through all added commands. `id` is a session's id, or the timer of
    /// an etcd lease or a ZooKeeper session.
    pub fn spares(&self, state: &State, subject: WatchSubject, id: Uuid) -> bool {
        match subject {
            _ if self.all || self.ids.contains(&id) => false,
            WatchSubject::Session => state.sessions.get(id).is_some_and(|row| {
                // A session that campaigns for an instance also depends on the node of that instance.
                let instance_node = state.campaign_instance(id).map(|instance| node_key(&instance.node));
                if instance_node.as_ref().is_some_and(|node| self.services.contains(node)) {
                    return false;
                }
                let mut nodes = [node_key(&row.session.node)].into_iter().chain(instance_node);
                let needs_checks = match state.session_status(id) {
                    SessionStatus::Renewable(_) => {
                        row.session.checks().any(|check| check != SERF_HEALTH) || state.campaign_instance(id).is_some()
                    }
                    SessionStatus::Endless => true,
                    SessionStatus::Gone | SessionStatus::Condemned(_) => return false,
                };
                !nodes.any(|node| self.nodes.contains(&node) || (needs_checks && self.checks.contains(&node)))
                    && self.breaches.spare(state, id)
            }),
            WatchSubject::EtcdLease => {
                matches!(state.etcd_lease_status(id), SessionStatus::Renewable(_))
                    && state.etcd.lease_of(id).is_some_and(|lease| !self.etcd.contains(&lease.id))
            }
            WatchSubject::ZooKeeperSession => {
                state.zookeeper.session(id).is_some_and(|it| !self.zookeeper.contains(&it.id))
            }
            _ => false,
        }
    }

    /// Notes which leases one more command may end.
    pub fn add(&mut self, state: &State, command: &Command) {
        let expires = matches!(command, Command::Annotated(annotated) if annotated.expire.is_some());
        let command = command.without_annotation();
        self.breaches.add(&command, expires);
        match &*command {
            Command::SessionDestroy { id } | Command::SessionExpire { id, .. } => self.ids.extend([*id]),
            // After a campaign, more can end the session than this state shows.
            Command::Campaign(campaign) => self.ids.extend([campaign.session]),
            Command::Resign { session, .. } => self.ids.extend([*session]),
            Command::LockRelease { session, .. } | Command::KvRelease { session, .. } => self.release(state, *session),
            Command::Txn(operations) => operations.iter().for_each(|operation| self.add_operation(state, operation)),
            Command::Register(all) => {
                self.put_node(state, &all.node);
                self.services.extend(all.service.as_ref().map(|_| node_key(&all.node.name)));
                all.checks.iter().for_each(|check| self.put_check(&all.node.name, check));
            }
            Command::Deregister { node, service: None, check: None } => self.nodes.extend([node_key(node)]),
            Command::Deregister { node, .. } => self.checks.extend([node_key(node)]),
            Command::Etcd(change) => self.add_etcd(change),
            Command::Migration(change) => self.etcd.extend(change.records().filter_map(MigratedKeyOrZnode::lease)),
            Command::ZooKeeper(change) => self.add_zookeeper(change),
            Command::Restore {
                stage: RestoreStage::Begin { .. } | RestoreStage::Part { .. } | RestoreStage::Abandon,
                ..
            } => {}
            Command::Restore { .. } | Command::Cluster(_) => self.all = true,
            Command::KvSet { .. }
            | Command::KvDelete { .. }
            | Command::KvDeleteTree { .. }
            | Command::KvAcquire { .. }
            | Command::KvFenced { .. }
            | Command::SessionCreate { .. }
            | Command::SessionCreateWithin { .. }
            | Command::LockQueue { .. }
            | Command::LockCallOff { .. }
            | Command::RecordRun { .. }
            | Command::ForgetRun { .. }
            | Command::LockPass
            | Command::KeepHistory(_)
            | Command::KeepRoot(_)
            | Command::InstallRoot { .. }
            | Command::Authority(_)
            | Command::Enrollment(_)
            | Command::QuerySet { .. }
            | Command::QueryDelete { .. }
            | Command::Acl(_)
            | Command::Users(_)
            | Command::AutopilotSet { .. }
            | Command::SetPrefixQuota { .. }
            | Command::Coordinates(_)
            | Command::Replica { .. }
            | Command::Config(_)
            | Command::Folder(_)
            | Command::Fenced { .. }
            | Command::Conditional { .. }
            | Command::Annotated(_) => {}
        }
    }

    /// Notes a release in the name of a session, which ends a candidate.
    fn release(&mut self, state: &State, session: Uuid) {
        if state.is_candidate(session) {
            self.ids.insert(session);
        }
    }

    fn add_operation(&mut self, state: &State, operation: &TxnOperation) {
        match operation {
            _ if operation.only_reads() => {}
            TxnOperation::SessionDelete(id) => self.ids.extend([*id]),
            TxnOperation::Kv { verb: KvVerb::Unlock { session, .. }, .. } => self.release(state, *session),
            TxnOperation::Node { node, .. } if operation.deletes() => self.replace_node(state, node),
            TxnOperation::Node { node, .. } => self.put_node(state, node),
            TxnOperation::Service { node, .. } | TxnOperation::Check { node, .. } if operation.deletes() => {
                self.checks.insert(node_key(node));
            }
            TxnOperation::Check { node, check, .. } => self.put_check(node, check),
            TxnOperation::Service { node, .. } => self.services.extend([node_key(node)]),
            TxnOperation::Kv { .. } | TxnOperation::GetRanges(_) => {}
        }
    }

    /// Notes a registration that may move a node's id to another name, which removes the node with the old name. The
    /// new name is noted too, because a later command can move the id again.
    fn put_node(&mut self, state: &State, node: &Node) {
        if node.id.is_some() && state.catalog.node(&node.name).is_none_or(|row| row.node.id != node.id) {
            self.replace_node(state, node);
        }
    }

    /// Notes that the node with this name, and the node with this id, may be removed.
    fn replace_node(&mut self, state: &State, node: &Node) {
        self.nodes.insert(node_key(&node.name));
        self.nodes.extend(node.id.and_then(|id| state.catalog.node_by_id(id)).map(|row| node_key(&row.node.name)));
    }

    fn put_check(&mut self, node: &str, check: &Check) {
        if check.status == CheckStatus::Critical {
            self.checks.insert(node_key(node));
        }
    }

    fn add_etcd(&mut self, change: &etcd::EtcdChange) {
        use etcd::EtcdChange;
        match change {
            EtcdChange::Revoke(lease) => self.etcd.extend([*lease]),
            EtcdChange::Expire { timer, .. } => self.ids.extend([*timer]),
            EtcdChange::Import(import) => self.etcd.extend(import.leases.iter().map(|(lease, _)| *lease)),
            EtcdChange::Txn(_)
            | EtcdChange::Compact(_)
            | EtcdChange::Grant { .. }
            | EtcdChange::KeepHistory(_)
            | EtcdChange::Advertise { .. } => {}
        }
    }

    fn add_zookeeper(&mut self, change: &zookeeper::ZooKeeperChange) {
        use zookeeper::{ZnodeWriteRequest, ZooKeeperChange};
        match change {
            ZooKeeperChange::Resume(handshake) => self.zookeeper.extend([handshake.session]),
            ZooKeeperChange::Write(batch) if batch.requests.contains(&ZnodeWriteRequest::Close) => {
                self.ids.extend([batch.timer])
            }
            ZooKeeperChange::Expire { timer, .. } | ZooKeeperChange::Condemn(timer) => self.ids.extend([*timer]),
            ZooKeeperChange::Open(..)
            | ZooKeeperChange::Write(_)
            | ZooKeeperChange::Reap
            | ZooKeeperChange::Import(_) => {}
        }
    }
}

//! What a command can add to the state, as far as that is known before it is applied.
//!
//! Most commands add at most a small multiple of their own size. Writes of the catalog are the exception, because two
//! sizes multiply there: each check copies the tags of its service, and a check of a node concerns all its instances.

use super::catalog::{Check, Node, Service, inner_key};
use super::config::ConfigChange;
use super::folder::FolderChange;
use super::footprint::{CollectionFootprint, offer_footprint};
use super::refusal::{Refusal, Result};
use super::replica::ReplicaChange;
use super::restore::RestoreStage;
use super::txn::{KvVerb, TxnOperation};
use super::{CatalogRegistration, Command, State, acl, enrollment, users, zookeeper};
use crate::limits::{LOCK_VALUE_ABOVE_QUOTA, REGISTRATION_MEMORY_DIVISOR, REGISTRATION_WORK};

/// Bytes that each node-level check is charged against [`REGISTRATION_WORK`] for each service instance on its node.
const REGISTRATION_VISIT: u64 = 64;

impl State {
    /// Whether a command can add rows or enlarge them. A server that is short of memory or disk still takes the others:
    /// deletions, releases, expiries and settings.
    pub fn may_grow(&self, command: &Command) -> bool {
        match &*command.without_annotation() {
            Command::KvSet { .. }
            | Command::KvAcquire { .. }
            | Command::LockQueue { .. }
            | Command::Campaign(_)
            | Command::SessionCreate { .. }
            | Command::SessionCreateWithin { .. }
            | Command::Register(_)
            | Command::QuerySet { .. }
            | Command::Fenced { .. }
            | Command::Conditional { .. }
            | Command::Annotated(_) => true,
            Command::KvRelease { value, .. } => value.len() > LOCK_VALUE_ABOVE_QUOTA,
            Command::KvFenced { verb, .. } => !verb.deletes(),
            Command::Txn(operations) => operations.iter().any(operation_may_grow),
            Command::Restore { stage, .. } => matches!(stage, RestoreStage::Part { .. }),
            Command::Acl(change) => {
                use acl::AclChange::{DropAuthMethod, DropBindingRule, DropPolicy, DropRole, DropToken};
                !matches!(**change, DropToken(_) | DropPolicy(_) | DropRole(_) | DropAuthMethod(_) | DropBindingRule(_))
            }
            Command::Config(change) => {
                !matches!(**change, ConfigChange::Delete { .. } | ConfigChange::Intention { new: None, .. })
            }
            Command::Etcd(change) => change.may_add(),
            Command::Folder(change) => self.folder_may_grow(change) || stages_or_reports(change),
            Command::ZooKeeper(change) => match &**change {
                zookeeper::ZooKeeperChange::Write(batch) => batch.growth() > 0,
                other => matches!(other, zookeeper::ZooKeeperChange::Open(..) | zookeeper::ZooKeeperChange::Import(_)),
            },
            Command::Users(change) => {
                use users::EtcdAuthChange::{AddRole, AddUser, GrantPermission, GrantRole};
                matches!(**change, AddUser { .. } | AddRole { .. } | GrantRole { .. } | GrantPermission { .. })
            }
            Command::Enrollment(change) => matches!(**change, enrollment::EnrollmentChange::CreateToken { .. }),
            Command::Migration(change) => change.records().next().is_some(),
            Command::Replica { change, .. } => matches!(**change, ReplicaChange::Stage { .. }),
            Command::KvDelete { .. }
            | Command::KvDeleteTree { .. }
            | Command::SessionDestroy { .. }
            | Command::SessionExpire { .. }
            | Command::Deregister { .. }
            | Command::LockCallOff { .. }
            | Command::LockRelease { .. }
            | Command::Resign { .. }
            | Command::ForgetRun { .. }
            | Command::LockPass
            | Command::QueryDelete { .. } => false,
            // A job that has run must be able to say so, or it runs again.
            Command::RecordRun { .. } => false,
            // Settings, and one small row for each node.
            Command::KeepRoot(_)
            | Command::InstallRoot { .. }
            | Command::Authority(_)
            | Command::KeepHistory(_)
            | Command::AutopilotSet { .. }
            | Command::SetPrefixQuota { .. }
            | Command::Cluster(_)
            | Command::Coordinates(_) => false,
        }
    }

    /// Refuses a command that would copy more than one entry may.
    pub(super) fn check_copies(&self, command: &Command) -> Result<()> {
        self.check_copied_bytes(self.copied_bytes(command))
    }

    pub(super) fn check_copies_of(&self, registration: &CatalogRegistration) -> Result<()> {
        self.check_copied_bytes(self.copied_by_registration(registration))
    }

    /// Refuses a write of the catalog that would copy more than a share of the smallest server's memory.
    pub(super) fn check_copied_bytes(&self, bytes: u64) -> Result<()> {
        let (min, max) = REGISTRATION_WORK.into_inner();
        if bytes <= min {
            return Ok(());
        }
        let limit = self.server_memory().map_or(max, |memory| (memory / REGISTRATION_MEMORY_DIVISOR).clamp(min, max));
        if bytes > limit { Err(Refusal::CopiesTooMuch { limit }) } else { Ok(()) }
    }

    /// About how much memory a command allocates beyond its own size.
    pub(super) fn copied_bytes(&self, command: &Command) -> u64 {
        match command {
            Command::Register(registration) => self.copied_by_registration(registration),
            Command::Txn(operations) => self.copied_by_txn(operations),
            _ => 0,
        }
    }

    fn copied_by_txn(&self, operations: &[TxnOperation]) -> u64 {
        let mut bytes = 0;
        for operation in operations.iter().filter(|operation| is_put(operation)) {
            bytes += match operation {
                // A check counts twice, because the result has the row, too.
                TxnOperation::Check { node, check, .. } => {
                    2 * self.copied_by_check(node, check, written_services(operations))
                }
                TxnOperation::Node { node, .. } => self.copied_by_node(node),
                TxnOperation::Service { service, .. } => copied_by_service(service),
                _ => 0,
            };
        }
        bytes
    }

    fn copied_by_registration(
        &self,
        CatalogRegistration { node, skip_node, service, checks }: &CatalogRegistration,
    ) -> u64 {
        let checks = checks.iter().map(|check| self.copied_by_check(&node.name, check, service.iter()));
        checks.chain(service.iter().map(copied_by_service)).sum::<u64>()
            + if *skip_node { 0 } else { self.copied_by_node(node) }
    }

    /// The bytes that writing a check costs: a copy of its service's tags, or for a node's check a visit of each
    /// instance. `written` are the services of the same command, whose tags may replace the stored ones.
    pub(super) fn copied_by_check<'a>(
        &'a self,
        node: &str,
        check: &Check,
        written: impl Iterator<Item = &'a Service>,
    ) -> u64 {
        if check.service_id.is_empty() {
            return self.visits_of_instances(node);
        }
        let stored = self.catalog.service(node, &check.service_id).map(|row| &row.service);
        let services = written.filter(|service| service.id.eq_ignore_ascii_case(&check.service_id)).chain(stored);
        services.map(|service| tag_bytes(&service.tags)).max().unwrap_or(0)
    }

    /// The bytes that writing a node costs. A change visits each instance, and a name that differs in upper or lower
    /// case rewrites all instances and checks of the node.
    fn copied_by_node(&self, node: &Node) -> u64 {
        let Some(old) = self.catalog.node(&node.name).filter(|old| old.node != *node) else { return 0 };
        if old.node.name == node.name {
            return self.visits_of_instances(&node.name);
        }
        let services = self
            .catalog
            .services
            .under(inner_key(&node.name, ""))
            .map(|(_, row)| tag_bytes(&row.service.tags) + row.service.mesh.len() as u64 + row.service.overhead());
        let checks = self.catalog.checks.under(inner_key(&node.name, "")).map(|(_, row)| {
            let Check { service_tags, output, notes, definition, .. } = &row.check;
            tag_bytes(service_tags) + (output.len() + notes.len() + definition.len()) as u64
        });
        services.chain(checks).sum()
    }

    fn visits_of_instances(&self, node: &str) -> u64 {
        REGISTRATION_VISIT * self.catalog.services.count(inner_key(node, "").as_bytes()) as u64
    }
}

/// Whether an operation creates or replaces a row.
fn is_put(operation: &TxnOperation) -> bool {
    !operation.only_reads() && !operation.deletes()
}

/// The services that a transaction registers.
fn written_services(operations: &[TxnOperation]) -> impl Iterator<Item = &Service> {
    operations.iter().filter_map(|operation| match operation {
        TxnOperation::Service { service, .. } if is_put(operation) => Some(service),
        _ => None,
    })
}

/// The bytes that a service adds to the index of tags, which copies the service's name for each tag.
fn copied_by_service(service: &Service) -> u64 {
    service.tags.len() as u64 * offer_footprint(service.name.len())
}

fn tag_bytes(tags: &[String]) -> u64 {
    super::footprint::texts(tags) + tags.iter().map(|tag| tag.len() as u64).sum::<u64>()
}

fn operation_may_grow(operation: &TxnOperation) -> bool {
    match operation {
        TxnOperation::Kv { verb: KvVerb::Unlock { value, .. }, .. } => value.len() > LOCK_VALUE_ABOVE_QUOTA,
        _ => !operation.deletes() && !operation.only_reads(),
    }
}

/// Whether it adds rows that the quota does not count.
pub(super) fn stages_or_reports(change: &FolderChange) -> bool {
    matches!(
        change,
        FolderChange::Stage { .. }
            | FolderChange::Report { report: Some(_), .. }
            | FolderChange::InstanceReport { report: Some(_), .. }
    )
}

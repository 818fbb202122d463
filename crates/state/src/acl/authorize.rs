//! The permissions that each command needs. The compiler finds commands that are missing here.
//!
//! A write needs the permission to what it creates, and to what it replaces. Rules compare names exactly, but the
//! catalog ignores their case. So a write needs the permission for the name in the request, and for the name in the
//! catalog.

use uuid::Uuid;

use super::authorization::CommandAuthorizer;
use super::restrict::permit_read;
use crate::acl::AccessLevel::{Read, Write};
use crate::acl::{AclResource, PermissionDenied, Permissions};
use crate::api::catalog::Mesh;
use crate::api::config_entry;
use crate::api::rollout::OPT_IN_FILTER;
use crate::state::catalog::{Catalog, Check, Node, Service};
use crate::state::folder::{FolderChange, FolderCommit, KeyEdit};
use crate::state::session::SERF_HEALTH;
use crate::state::txn::{CatalogVerb, KvVerb, TxnFailure, TxnOperation};
use crate::state::{CatalogRegistration, Command, Key, State};

pub use crate::api::sidecar::PROXY;

/// The resource whose rules apply to config entries of a kind. Everybody may read those of the whole mesh.
pub fn guarding(kind: &str) -> AclResource {
    match kind {
        config_entry::SERVICE_INTENTIONS => AclResource::Intention,
        config_entry::PROXY_DEFAULTS | config_entry::MESH => AclResource::Mesh,
        _ => AclResource::Service,
    }
}

/// Checks the permissions for a command.
///
/// # Errors
/// A permission is missing.
pub fn permit(state: &State, permissions: &Permissions, command: &Command) -> Result<(), PermissionDenied> {
    on_command(state, &CommandAuthorizer::new(permissions), command)
}

pub(super) fn on_command(
    state: &State,
    permissions: &CommandAuthorizer<'_>,
    command: &Command,
) -> Result<(), PermissionDenied> {
    let catalog = state.catalog();
    match command {
        Command::KvSet { key, .. }
        | Command::KvDelete { key, .. }
        | Command::KvRelease { key, .. }
        | Command::LockCallOff { lock: key, .. }
        | Command::Resign { lock: key, .. }
        | Command::RecordRun { lock: key, .. }
        | Command::ForgetRun { lock: key, .. }
        | Command::LockRelease { lock: key, .. } => permissions.demand(AclResource::Key, key.as_bytes(), Write),
        Command::KvAcquire { key, session, .. } | Command::LockQueue { lock: key, session, .. } => {
            permissions.demand(AclResource::Key, key.as_bytes(), Write)?;
            on_locking_session(state, permissions, *session)
        }
        Command::Campaign(campaign) => {
            permissions.demand(AclResource::Key, campaign.terms.lock.as_bytes(), Write)?;
            // A candidate's client has shown its secret instead.
            if campaign.wait.is_some() {
                on_locking_session(state, permissions, campaign.session)?;
            }
            let instance = campaign.terms.instance.as_ref();
            instance.map_or(Ok(()), |instance| permissions.demand(AclResource::Service, &instance.service, Write))
        }
        Command::KvDeleteTree { prefix } => permissions.demand_all(AclResource::Key, prefix.as_bytes(), Write),
        Command::KvFenced { key, verb, .. } => on_key(permissions, key.as_bytes(), verb),
        Command::SessionCreateWithin { session, .. } => {
            on_node_name(catalog, permissions, AclResource::Session, &session.node)
        }
        Command::SessionCreate { session, .. } => {
            on_node_name(catalog, permissions, AclResource::Session, &session.node)
        }
        Command::SessionDestroy { id } => on_session(state, permissions, *id),
        Command::Txn(operations) => on_txn(state, permissions, operations),
        Command::Register(registration) => register(state, permissions, registration),
        // Whoever may remove a node may remove its parts. Agents deregister with this permission.
        Command::Deregister { node, service, check } => on_node_name(catalog, permissions, AclResource::Node, node)
            .or_else(|denied| match (service, check) {
                (_, Some(id)) => on_old_check(catalog, permissions, node, id),
                (Some(id), None) => {
                    let row = catalog.service(node, id).ok_or(denied)?;
                    permissions.demand(AclResource::Service, &row.service.name, Write)
                }
                (None, None) => Err(denied),
            }),
        Command::QuerySet { id, query, .. } => {
            on_query(state, permissions, *id)?;
            by_name(permissions, &query.name, query.template)
        }
        Command::QueryDelete { id } => on_query(state, permissions, *id),
        Command::Cluster(crate::state::ClusterChange::Configure { enforce_agent_tokens: Some(_), .. }) => {
            permissions.demand(AclResource::Acl, "", Write)
        }
        Command::Cluster(crate::state::ClusterChange::LowerAcl(_) | crate::state::ClusterChange::RaiseAcl(_)) => {
            permissions.demand(AclResource::Acl, "", Write)
        }
        Command::AutopilotSet { .. } | Command::SetPrefixQuota { .. } | Command::Cluster(_) | Command::Authority(_) => {
            permissions.demand(AclResource::Operator, "", Write)
        }
        Command::Config(change) => permissions.demand(guarding(change.target().0), change.target().1, Write),
        Command::Users(_) => permissions.exercise(|permissions| super::permit_users(state, permissions, Write)),
        Command::Etcd(change) => super::etcd::permit(state.etcd(), permissions, change),
        Command::Migration(change) if change.protocol == crate::state::migration::MigrationProtocol::Etcd => {
            permissions.demand_all(AclResource::EtcdKey, b"", Write)
        }
        Command::Folder(change) => on_folder(state, permissions, change),
        // A backup contains tokens, and imported znodes ignore all access lists. Only servers propose the others.
        Command::Acl(_)
        | Command::Fenced { .. }
        | Command::Conditional { .. }
        | Command::Annotated(_)
        | Command::ZooKeeper(_)
        | Command::Migration(_)
        | Command::Coordinates(_)
        | Command::Replica { .. }
        | Command::Restore { .. }
        | Command::SessionExpire { .. }
        | Command::KeepRoot(_)
        | Command::InstallRoot { .. }
        | Command::Enrollment(_)
        | Command::KeepHistory(_)
        | Command::LockPass => permissions.demand(AclResource::Acl, "", Write),
    }
}

/// The operations of a transaction that are not allowed. A transaction that only reads is allowed, but its results leave out
/// what the client may not see.
pub fn refused_parts(state: &State, permissions: &Permissions, operations: &[TxnOperation]) -> Vec<TxnFailure> {
    let refused = |at: usize| {
        let denied = permit_part(state, &CommandAuthorizer::new(permissions), operations, at).err()?;
        Some(TxnFailure { operation: at as u32, reason: denied.to_string() })
    };
    (0..operations.len()).filter_map(refused).collect()
}

fn on_txn(
    state: &State,
    permissions: &CommandAuthorizer<'_>,
    operations: &[TxnOperation],
) -> Result<(), PermissionDenied> {
    (0..operations.len()).try_for_each(|at| permit_part(state, permissions, operations, at))
}

/// Checks the permissions for the operation at position `at` of a transaction.
fn permit_part(
    state: &State,
    permissions: &CommandAuthorizer<'_>,
    operations: &[TxnOperation],
    at: usize,
) -> Result<(), PermissionDenied> {
    let catalog = state.catalog();
    // A transaction that only reads has its results filtered. One that also writes is refused for a forbidden read.
    if let Err(denied) = permit_read(permissions.permissions, &operations[at])
        && !operations.iter().all(TxnOperation::only_reads)
    {
        return Err(denied);
    }
    match &operations[at] {
        TxnOperation::Kv { key, verb: verb @ KvVerb::Lock { session, .. } } => {
            on_key(permissions, key.as_bytes(), verb)?;
            on_locking_session(state, permissions, *session)
        }
        TxnOperation::Kv { key, verb } => on_key(permissions, key.as_bytes(), verb),
        TxnOperation::SessionDelete(id) => on_session(state, permissions, *id),
        TxnOperation::GetRanges(_)
        | TxnOperation::Node { verb: CatalogVerb::Get, .. }
        | TxnOperation::Service { verb: CatalogVerb::Get, .. }
        | TxnOperation::Check { verb: CatalogVerb::Get, .. } => Ok(()),
        TxnOperation::Node { node, .. } => on_node(catalog, permissions, node),
        TxnOperation::Service { verb: CatalogVerb::Set | CatalogVerb::Cas(_), node, service }
            if !service.name.is_empty() =>
        {
            on_service(catalog, permissions, node, service)
        }
        TxnOperation::Service { node, service, .. } => {
            permissions.offer(AclResource::Service);
            let there = catalog.service(node, &service.id).map(|row| &row.service.name);
            there.map_or(Ok(()), |name| permissions.demand(AclResource::Service, name, Write))?;
            let name = if service.name.is_empty() { there } else { Some(&service.name) };
            name.map_or(Ok(()), |name| permissions.demand(AclResource::Service, name, Write))
        }
        TxnOperation::Check {
            verb: CatalogVerb::Delete | CatalogVerb::DeleteCas(_) | CatalogVerb::DeleteAt(_),
            node,
            check,
        } => on_old_check(catalog, permissions, node, &check.id),
        TxnOperation::Check { node, check, .. } => {
            // The check's service may be one that an earlier operation registers.
            let beside = operations[..at].iter().rev().find_map(|earlier| match earlier {
                TxnOperation::Service { node: service_node, service, verb: CatalogVerb::Set | CatalogVerb::Cas(_) } => {
                    let is_owner =
                        service_node.eq_ignore_ascii_case(node) && service.id.eq_ignore_ascii_case(&check.service_id);
                    is_owner.then_some(service)
                }
                _ => None,
            });
            on_check(catalog, permissions, node, check, beside)
        }
    }
}

fn on_key(permissions: &CommandAuthorizer<'_>, key: &[u8], verb: &KvVerb) -> Result<(), PermissionDenied> {
    match verb {
        KvVerb::Get | KvVerb::GetOrEmpty | KvVerb::GetTree => Ok(()),
        KvVerb::CheckSession(_) | KvVerb::CheckIndex(_) | KvVerb::CheckFence(_) => {
            permissions.demand(AclResource::Key, key, Read)
        }
        KvVerb::DeleteTree => permissions.demand_all(AclResource::Key, key, Write),
        KvVerb::Set { .. }
        | KvVerb::Cas { .. }
        | KvVerb::Lock { .. }
        | KvVerb::Unlock { .. }
        | KvVerb::Delete
        | KvVerb::DeleteCas(_) => permissions.demand(AclResource::Key, key, Write),
        // As in Consul. It only reads, so it permits no entry.
        KvVerb::CheckNotExists => permissions.permissions.demand(AclResource::Key, key, Write),
    }
}

fn on_folder(
    state: &State,
    permissions: &CommandAuthorizer<'_>,
    change: &FolderChange,
) -> Result<(), PermissionDenied> {
    match change {
        FolderChange::SetRule { prefix, .. }
        | FolderChange::SetExtendedRule { prefix, .. }
        | FolderChange::Erase { prefix, recurse: true, .. } => {
            permissions.demand(AclResource::Operator, "", Write)?;
            permissions.demand_all(AclResource::Key, prefix.as_bytes(), Write)
        }
        FolderChange::Erase { prefix, .. } => {
            permissions.demand(AclResource::Operator, "", Write)?;
            permissions.demand(AclResource::Key, prefix.as_bytes(), Write)
        }
        FolderChange::EraseCopies { keys, bases } => {
            permissions.demand(AclResource::Operator, "", Write)?;
            let mut keys = keys.iter().chain(bases.iter().map(|(key, _)| key));
            keys.try_for_each(|key| permissions.demand(AclResource::Key, key.as_bytes(), Write))
        }
        FolderChange::Merge { name, merged, .. } => on_draft(state, permissions, &merged.prefix, name),
        FolderChange::Stage { edits, .. } => edits.iter().try_for_each(|edit| on_edit(permissions, edit)),
        FolderChange::Commit(commit) => on_commit(state, permissions, commit),
        FolderChange::Publish { prefix, name, .. } | FolderChange::Discard { prefix, name } => {
            on_draft(state, permissions, prefix, name)
        }
        // Hosts must not be able to change the folder that they follow, so `read` is the permission to report.
        FolderChange::Report { prefix, .. }
        | FolderChange::InstanceReport { prefix, .. }
        | FolderChange::RetireHost { prefix, .. } => {
            permissions.exercise(|permissions| permissions.demand(AclResource::Key, prefix.as_bytes(), Read))
        }
        // Only the server that has staged the parts proposes this.
        FolderChange::Abandon { .. } => permissions.demand(AclResource::Acl, "", Write),
    }
}

/// A commit needs the permission for each of its keys, or for the folder if it has no edits.
fn on_commit(
    state: &State,
    permissions: &CommandAuthorizer<'_>,
    commit: &FolderCommit,
) -> Result<(), PermissionDenied> {
    let FolderCommit { prefix, edits, draft, .. } = commit;
    if edits.is_empty() {
        permissions.demand(AclResource::Key, prefix.as_bytes(), Write)?;
    }
    edits.iter().try_for_each(|edit| on_edit(permissions, edit))?;

    let (rules, folder) = (state.rules(), prefix.as_bytes());
    let mut rules = rules.protecting(folder).map(|applied| (applied.prefix, applied.rule)).chain(rules.under(folder));
    let Some(draft) = draft else { return Ok(()) };
    // A canary filter can select every host, and so would replace the review. Only an operator may set such a filter.
    let is_limited = draft.canary.is_empty() || draft.canary.starts_with(OPT_IN_FILTER);
    if !is_limited && rules.any(|(_, rule)| rule.review) {
        permissions.demand(AclResource::Operator, "", Write)?;
    }
    // The new draft replaces a stored one of the same name.
    if state.draft(prefix, &draft.name).is_some() {
        on_draft(state, permissions, prefix, &draft.name)?;
    }
    Ok(())
}

/// A stored draft needs the permission for all its keys. A missing or empty one needs that for its folder.
fn on_draft(
    state: &State,
    permissions: &CommandAuthorizer<'_>,
    prefix: &Key,
    name: &str,
) -> Result<(), PermissionDenied> {
    let mut edits = state.draft(prefix, name).into_iter().flat_map(|draft| state.edits_of(draft)).peekable();
    if edits.peek().is_none() {
        return permissions.demand(AclResource::Key, prefix.as_bytes(), Write);
    }
    edits.try_for_each(|edit| on_edit(permissions, edit))
}

fn on_edit(permissions: &CommandAuthorizer<'_>, edit: &KeyEdit) -> Result<(), PermissionDenied> {
    permissions.demand(AclResource::Key, edit.key.as_bytes(), Write)
}

/// Ending a session that does not exist needs no permission.
fn on_session(state: &State, permissions: &CommandAuthorizer<'_>, id: Uuid) -> Result<(), PermissionDenied> {
    let node = state.sessions().get(id).map(|row| &row.session.node);
    node.map_or(Ok(()), |node| on_node_name(state.catalog(), permissions, AclResource::Session, node))
}

/// Checks the permission to take a lock in the name of a session. An exact session ends with any key that it holds
/// (G1.11), and its id is no secret. So only a client that may destroy it may give it a key.
fn on_locking_session(state: &State, permissions: &CommandAuthorizer<'_>, id: Uuid) -> Result<(), PermissionDenied> {
    if state.is_revocable(id) { on_session(state, permissions, id) } else { Ok(()) }
}

/// Checks the permission to write a node or its sessions, under the given name and under the registered one.
pub fn permit_on_node(
    catalog: &Catalog,
    permissions: &Permissions,
    resource: AclResource,
    node: &str,
) -> Result<(), PermissionDenied> {
    on_node_name(catalog, &CommandAuthorizer::new(permissions), resource, node)
}

fn on_node_name(
    catalog: &Catalog,
    permissions: &CommandAuthorizer<'_>,
    resource: AclResource,
    node: &str,
) -> Result<(), PermissionDenied> {
    permissions.demand(resource, node, Write)?;
    catalog.node(node).map_or(Ok(()), |row| permissions.demand(resource, &row.node.name, Write))
}

/// Writing an instance needs the permission for its service, for the instance that it replaces, and for the service
/// whose traffic it gets as a proxy.
fn on_service(
    catalog: &Catalog,
    permissions: &CommandAuthorizer<'_>,
    node: &str,
    service: &Service,
) -> Result<(), PermissionDenied> {
    on_service_name(catalog, permissions, &service.name)?;
    if let Some(row) = catalog.service(node, &service.id) {
        permissions.demand(AclResource::Service, &row.service.name, Write)?;
    }
    // This marks a server, and the leader removes the node of a server that raft does not know.
    if service.id == "consul" && service.meta.contains_key("raft_version") {
        on_node_name(catalog, permissions, AclResource::Node, node)?;
    }
    if service.kind == PROXY {
        let mesh: Mesh = serde_json::from_str(&service.mesh).unwrap_or_default();
        on_service_name(catalog, permissions, &mesh.proxy.destination_service_name)?;
    }
    Ok(())
}

/// An instance of `DB` is found by those who look for `db`. So a new spelling needs the permission for the existing
/// ones.
fn on_service_name(catalog: &Catalog, permissions: &CommandAuthorizer<'_>, name: &str) -> Result<(), PermissionDenied> {
    permissions.demand(AclResource::Service, name, Write)?;
    if catalog.instances(name).any(|row| row.service.name == name) {
        return Ok(());
    }
    catalog.instances(name).try_for_each(|row| permissions.demand(AclResource::Service, &row.service.name, Write))
}

/// The id of the service for which the id of a check is reserved, or an empty text for the node. Such an id has its
/// owner even while no check has it: another check under this id would keep maintenance from starting.
pub fn reserved_for(check: &str) -> Option<&str> {
    if [SERF_HEALTH, "_node_maintenance"].iter().any(|id| id.eq_ignore_ascii_case(check)) {
        return Some("");
    }
    let (prefix, service) = check.split_once(':')?;
    prefix.eq_ignore_ascii_case("_service_maintenance").then_some(service)
}

/// If a node is registered with the id of another node, the other node is removed with everything on it. So this needs
/// the permission for both.
fn on_node(catalog: &Catalog, permissions: &CommandAuthorizer<'_>, node: &Node) -> Result<(), PermissionDenied> {
    on_node_name(catalog, permissions, AclResource::Node, &node.name)?;
    let before = node.id.and_then(|id| catalog.node_by_id(id));
    before.map_or(Ok(()), |row| permissions.demand(AclResource::Node, &row.node.name, Write))
}

/// Writing a check needs the permission for its service or node, and also for the service or node that it belonged to
/// before. `beside` is a service that the same request registers.
fn on_check(
    catalog: &Catalog,
    permissions: &CommandAuthorizer<'_>,
    node: &str,
    check: &Check,
    beside: Option<&Service>,
) -> Result<(), PermissionDenied> {
    if catalog.check(node, &check.id).is_some() {
        on_old_check(catalog, permissions, node, &check.id)?;
    }
    // The owners are the check's service, and the one for which its id is reserved. An empty id means the node.
    [check.service_id.as_str()].into_iter().chain(reserved_for(&check.id)).try_for_each(|owner| {
        let beside = beside.filter(|service| service.id.eq_ignore_ascii_case(owner));
        let service = beside.or_else(|| catalog.service(node, owner).map(|row| &row.service));
        on_part(catalog, permissions, node, service.map_or("", |service| &service.name))
    })
}

/// Removing a check needs the permission for its service or node. Without a check, the permission for the node is
/// enough.
fn on_old_check(
    catalog: &Catalog,
    permissions: &CommandAuthorizer<'_>,
    node: &str,
    id: &str,
) -> Result<(), PermissionDenied> {
    // The name in the check is an old one if the service was renamed.
    let service = catalog.check(node, id).and_then(|row| catalog.service(node, &row.check.service_id));
    on_part(catalog, permissions, node, service.map_or("", |row| &row.service.name))
}

/// The check of a service needs a permission for the service, all others a permission for the node.
fn on_part(
    catalog: &Catalog,
    permissions: &CommandAuthorizer<'_>,
    node: &str,
    service: &str,
) -> Result<(), PermissionDenied> {
    match service {
        "" => on_node_name(catalog, permissions, AclResource::Node, node),
        service => permissions.demand(AclResource::Service, service, Write),
    }
}

fn register(
    state: &State,
    permissions: &CommandAuthorizer<'_>,
    registration: &CatalogRegistration,
) -> Result<(), PermissionDenied> {
    let CatalogRegistration { node, skip_node, service, checks } = registration;
    let catalog = state.catalog();
    if service.is_none() && checks.is_empty() {
        permissions.offer(AclResource::Node);
    }
    // A registration that does not change the node needs no permission for it.
    let known = |row: &Node| {
        let same_id = node.id.is_none() || node.id == row.id;
        same_id
            && row.name == node.name
            && row.address == node.address
            && row.tagged_addresses == node.tagged_addresses
            && row.meta == node.meta
    };
    if !skip_node && !catalog.node(&node.name).is_some_and(|row| known(&row.node)) {
        on_node(catalog, permissions, node)?;
    }
    if let Some(service) = service {
        on_service(catalog, permissions, &node.name, service)?;
    }
    checks.iter().try_for_each(|check| on_check(catalog, permissions, &node.name, check, service.as_ref()))
}

/// Checks the permission for the existing query, if there is one.
fn on_query(state: &State, permissions: &CommandAuthorizer<'_>, id: Uuid) -> Result<(), PermissionDenied> {
    let there = state.queries().get(id).map(|row| &row.query);
    there.map_or(Ok(()), |query| by_name(permissions, &query.name, query.template))
}

/// No rule applies to a query without a name. It is open to whoever may write any query, session or service.
fn by_name(permissions: &CommandAuthorizer<'_>, name: &str, template: bool) -> Result<(), PermissionDenied> {
    if !name.is_empty() || template {
        return permissions.demand(AclResource::Query, name, Write);
    }
    let any = |resource| permissions.exercise(|permissions| permissions.demand_any(resource, Write));
    any(AclResource::Session).or_else(|_| any(AclResource::Service)).or_else(|_| any(AclResource::Query))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::acl::{AccessLevel, AclRules, TokenBearer};
    use crate::state::{CommandEntry, LogTime};

    /// Node `a` with service `web` and its check, and node `b`.
    fn state() -> State {
        let mut state = State::default();
        let node = |name: &str, id| Node {
            name: name.into(),
            id: Some(Uuid::from_u128(id)),
            address: "10.0.0.1".into(),
            ..Node::default()
        };
        let web = Service { id: "web".into(), name: "web".into(), ..Service::default() };
        for registration in [
            CatalogRegistration {
                node: node("a", 1),
                skip_node: false,
                service: Some(web),
                checks: vec![check("alive", "web")],
            },
            CatalogRegistration {
                node: node("b", 2),
                skip_node: false,
                service: None,
                checks: vec![check("disk", "")],
            },
        ] {
            let command = Command::Register(Box::new(registration));
            let entry = CommandEntry::new(LogTime(0), command);
            state.apply(1, &entry, &mut Vec::new());
        }
        assert!(state.catalog().check("a", "alive").is_some() && state.catalog().check("b", "disk").is_some());
        state
    }

    fn check(id: &str, service: &str) -> Check {
        Check { id: id.into(), name: id.into(), service_id: service.into(), ..Check::default() }
    }

    fn permissions(rules: &str) -> Permissions {
        Permissions::new(TokenBearer::Anonymous, AclRules::parse(rules).unwrap(), AccessLevel::Deny)
    }

    /// Whether a registration and a transaction may write a check of node `a`. Both must give the same response.
    fn writes(rules: &str, check: Check) -> bool {
        let (state, permissions) = (state(), permissions(rules));
        let node = state.catalog().node("a").unwrap().node.clone();
        let operation = TxnOperation::Check { verb: CatalogVerb::Set, node: "a".into(), check: check.clone() };
        let registration = CatalogRegistration { node, skip_node: false, service: None, checks: vec![check] };
        let by_txn = permit(&state, &permissions, &Command::Txn(vec![operation])).is_ok();
        assert_eq!(by_txn, permit(&state, &permissions, &Command::Register(Box::new(registration))).is_ok());
        by_txn
    }

    #[test]
    fn a_check_needs_the_right_for_what_it_belongs_to_before_and_after() {
        let (web, own, node) = (
            "service \"web\" { policy = \"write\" }",
            "service \"x\" { policy = \"write\" }",
            "node \"a\" { policy = \"write\" }",
        );
        assert!(writes(web, check("alive", "web")) && writes(web, check("more", "web")));
        assert!(!writes(own, check("alive", "web")) && !writes(own, check("alive", "x")));
        assert!(!writes(node, check("alive", "")), "it is taken from the service");
        assert!(!writes(node, check("more", "web")), "a new check of a service");
        assert!(writes(node, check("more", "")) && !writes(web, check("more", "")));
        assert!(writes(&format!("{web} {node}"), check("alive", "")));
    }

    #[test]
    fn only_the_right_for_a_node_marks_it_as_a_server() {
        let meta = [("raft_version".to_string(), "3".to_string())].into_iter().collect();
        let service = Service { id: "consul".into(), name: "consul".into(), meta, ..Service::default() };
        let command = Command::Txn(vec![TxnOperation::Service { verb: CatalogVerb::Set, node: "a".into(), service }]);
        let may = |rules: &str| permit(&state(), &permissions(rules), &command).is_ok();
        let services = "service_prefix \"\" { policy = \"write\" }";
        assert!(!may(services) && may(&format!("{services} node \"a\" {{ policy = \"write\" }}")));
    }

    #[test]
    fn a_node_that_takes_the_place_of_another_needs_the_right_for_both() {
        let state = state();
        let taken = Node { name: "new".into(), id: Some(Uuid::from_u128(2)), ..Node::default() };
        let registration =
            CatalogRegistration { node: taken.clone(), skip_node: false, service: None, checks: Vec::new() };
        let operation = TxnOperation::Node { verb: CatalogVerb::Set, node: taken };
        for command in [Command::Register(Box::new(registration)), Command::Txn(vec![operation])] {
            let may = |rules| permit(&state, &permissions(rules), &command).is_ok();
            assert!(!may("node \"new\" { policy = \"write\" }"));
            assert!(may("node \"new\" { policy = \"write\" } node \"b\" { policy = \"write\" }"));
        }
    }
}

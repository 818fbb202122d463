//! What a client may see of one state. An [`Authorizer`] filters the rows of a response, and notes if it left one out.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::{AccessLevel, AclResource, PermissionDenied, Permissions, TokenBearer};
use crate::state::acl::ANONYMOUS;
use crate::state::catalog::{CheckRow, ServiceRow};
use crate::state::txn::{OperationResult, TxnOperation};
use crate::state::{SessionRow, State};

/// A permission, by its kind. The name of the key or the node is in the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Permission {
    Key(AccessLevel),
    Session(AccessLevel),
    Node(AccessLevel),
    Service(AccessLevel),
    Query(AccessLevel),
    Agent(AccessLevel),
    Event(AccessLevel),
    Operator(AccessLevel),
    Acl(AccessLevel),
    Keyring(AccessLevel),
    /// Each operation of a transaction needs its own permission.
    EachOperation,
    /// Everything, secrets included.
    Everything,
    Intention(AccessLevel),
    EtcdKey(AccessLevel),
    Znode(AccessLevel),
}

impl Permission {
    /// The resource by which this permission filters a list.
    pub(super) fn filtered(self) -> Option<AclResource> {
        match self {
            Permission::Key(_) => Some(AclResource::Key),
            Permission::Session(_) => Some(AclResource::Session),
            Permission::Node(_) => Some(AclResource::Node),
            Permission::Service(_) => Some(AclResource::Service),
            Permission::Query(_) => Some(AclResource::Query),
            Permission::Event(_) => Some(AclResource::Event),
            Permission::Intention(_) => Some(AclResource::Intention),
            _ => None,
        }
    }

    /// What this permission demands of every request to the node `agent`. `None` if the request names the resource, so
    /// that only its handler can check it.
    pub fn fixed(self, agent: &str) -> Option<(AclResource, &str, AccessLevel)> {
        match self {
            Permission::Acl(access) => Some((AclResource::Acl, "", access)),
            Permission::Everything => Some((AclResource::Acl, "", AccessLevel::Write)),
            Permission::Keyring(access) => Some((AclResource::Keyring, "", access)),
            Permission::Operator(access) => Some((AclResource::Operator, "", access)),
            Permission::Agent(access) => Some((AclResource::Agent, agent, access)),
            Permission::Key(_)
            | Permission::Session(_)
            | Permission::Node(_)
            | Permission::Service(_)
            | Permission::Query(_)
            | Permission::Event(_)
            | Permission::Intention(_)
            | Permission::EtcdKey(_)
            | Permission::Znode(_)
            | Permission::EachOperation => None,
        }
    }
}

/// Whether something was left out of a response for lack of a permission. Clones share the flag.
#[derive(Debug, Clone, Default)]
pub struct FilteredByAclFlag(Arc<AtomicBool>);

impl FilteredByAclFlag {
    pub fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Sets the flag, and returns what it was.
    pub fn set(&self, filtered: bool) -> bool {
        self.0.swap(filtered, Ordering::Relaxed)
    }
}

/// What a client may see. Cloning copies two pointers.
#[derive(Debug, Clone)]
pub struct Authorizer {
    permissions: Permissions,
    /// Whether access control is off.
    open: bool,
    filtered: FilteredByAclFlag,
}

impl Authorizer {
    /// The accessor id of the token whose permissions these are. `None` if they do not come from a token.
    pub fn accessor(&self) -> Option<uuid::Uuid> {
        match self.permissions.bearer() {
            bearer if self.open || *bearer == TokenBearer::PRIMARY_DOWN => None,
            TokenBearer::Anonymous => Some(ANONYMOUS),
            TokenBearer::Token(accessor) => Some(*accessor),
            TokenBearer::Recovery(_) | TokenBearer::Agent(_) => None,
        }
    }

    /// Shows what `permissions` allow, and sets `filtered` when it leaves something out.
    pub fn new(permissions: Permissions, filtered: FilteredByAclFlag) -> Authorizer {
        Authorizer { permissions, open: false, filtered }
    }

    /// Shows everything, as without access control.
    pub fn open() -> Authorizer {
        Authorizer { permissions: Permissions::everything(), open: true, filtered: FilteredByAclFlag::default() }
    }

    /// The same without allocations. `everything` must be [`Permissions::everything`].
    pub(super) fn open_with(everything: Permissions, filtered: FilteredByAclFlag) -> Authorizer {
        Authorizer { permissions: everything, open: true, filtered }
    }

    /// What the client may do.
    pub fn permissions(&self) -> &Permissions {
        &self.permissions
    }

    /// Whether access control is off, so that nothing has to be left out.
    pub fn is_open(&self) -> bool {
        self.open
    }

    fn shows(&self, resource: AclResource, name: impl AsRef<[u8]>) -> bool {
        let is_visible = self.open || self.permissions.allows(resource, name, AccessLevel::Read);
        if !is_visible {
            self.filtered.0.store(true, Ordering::Relaxed);
        }
        is_visible
    }

    /// Whether a list that needs these permissions can lack rows, whatever rows exist. Its keys begin with `prefix`.
    pub fn may_filter(&self, needs: &[Permission], prefix: &[u8]) -> bool {
        needs.iter().filter_map(|permission| permission.filtered()).any(|resource| {
            !self.permissions.allows_all(
                resource,
                if resource == AclResource::Key { prefix } else { &[] },
                AccessLevel::Read,
            )
        })
    }

    /// Whether the client may see this key.
    pub fn key(&self, key: &[u8]) -> bool {
        self.shows(AclResource::Key, key)
    }

    /// Whether the client may see this node.
    pub fn node(&self, name: &str) -> bool {
        self.shows(AclResource::Node, name)
    }

    /// Whether the client may see this service.
    pub fn service(&self, name: &str) -> bool {
        self.shows(AclResource::Service, name)
    }

    /// Whether the client may see this intention: that needs the permission for its destination, or for its source.
    pub fn intention(&self, intention: &crate::api::intention::Intention) -> bool {
        let by_source = intention.source_name != "*"
            && self.permissions.allows(AclResource::Intention, &intention.source_name, AccessLevel::Read);
        by_source || self.shows(AclResource::Intention, &intention.destination_name)
    }

    /// Whether the client may see this config entry.
    pub fn config_entry(&self, kind: &str, name: &str) -> bool {
        let resource = super::guarding(kind);
        resource == AclResource::Mesh || self.shows(resource, name)
    }

    /// Whether the client may see this event.
    pub fn event(&self, name: &str) -> bool {
        self.shows(AclResource::Event, name)
    }

    /// Whether the client may see this instance.
    pub fn instance(&self, row: &ServiceRow) -> bool {
        self.node(&row.node_name) && self.service(&row.service.name)
    }

    /// Whether the client may see this check.
    pub fn check(&self, row: &CheckRow) -> bool {
        let service = &row.check.service_name;
        self.node(&row.node_name) && (service.is_empty() || self.service(service))
    }

    /// Whether the client may see this session.
    pub fn session(&self, row: &SessionRow) -> bool {
        self.shows(AclResource::Session, &row.session.node)
    }

    /// Whether the client may see this prepared query. One without a name is known only to those who have its id.
    pub fn query(&self, name: &str, template: bool) -> bool {
        match name.is_empty() && !template {
            true => self.open || self.permissions.allows(AclResource::Acl, "", AccessLevel::Write),
            false => self.shows(AclResource::Query, name),
        }
    }

    /// Whether the client may see this result of a transaction.
    pub fn shows_result(&self, result: &OperationResult) -> bool {
        match result {
            OperationResult::Kv(key, _) => self.key(key.as_bytes()),
            OperationResult::Node(row) => self.node(&row.node.name),
            OperationResult::Service(row) => self.instance(row),
            OperationResult::Check(row) => self.check(row),
        }
    }

    /// [`State::returned_bytes`] without the rows of the catalog that the client may not see.
    pub fn returned_bytes(&self, state: &State, operations: &[TxnOperation], max_bytes: usize) -> usize {
        state.visible_bytes(operations, max_bytes, &|result| self.shows_result(result))
    }

    /// Checks a permission.
    ///
    /// # Errors
    /// The permission is missing.
    pub fn demand(
        &self,
        resource: AclResource,
        name: impl AsRef<[u8]>,
        wanted: AccessLevel,
    ) -> Result<(), PermissionDenied> {
        self.permissions.demand(resource, name, wanted)
    }

    /// Checks the permissions of an endpoint, except those that depend on a name in the request. `agent` is the name of
    /// the node that responds.
    ///
    /// # Errors
    /// A permission is missing.
    pub fn authorize_endpoint(&self, needs: &[Permission], agent: &str) -> Result<(), PermissionDenied> {
        // An empty list would have the index of the whole one, so its client would not ask again after the outage.
        if self.permissions.is_unconfirmed() {
            needs
                .iter()
                .filter_map(|permission| permission.filtered())
                .try_for_each(|it| self.demand(it, "", AccessLevel::Read))?;
        }
        let mut fixed = needs.iter().filter_map(|permission| permission.fixed(agent));
        fixed.try_for_each(|(resource, name, access)| self.demand(resource, name, access))
    }
}

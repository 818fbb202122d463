//! The permissions that a registration with this agent needs: for what it creates, for what it replaces, and for what
//! its alias checks read. A server authorizes the sync again, against the catalog.

use crate::acl::AccessLevel::{self, Read, Write};
use crate::acl::{self, PROXY};
use crate::acl::{AclResource, PermissionDenied, Permissions};
use crate::agent::local::{self, LocalState};
use crate::api::definition::{CheckDefinition, ServiceDefinition};
use crate::api::sidecar::SUFFIX;
use crate::identity::LocalNodeInfo;

/// The id and the name of the service that the leader registers on each server.
const SERVERS: &str = "consul";

pub(crate) struct LocalAuthorizer<'a> {
    pub permissions: &'a Permissions,
    pub node: &'a LocalNodeInfo,
    pub local: &'a LocalState,
}

/// Whose permission a client needs to change something of this node.
pub(crate) enum RegistrationOwner {
    /// That of the node.
    Node,
    /// That of the service with this id.
    Service(String),
    /// That of the check's service, or of the node if the check has no service.
    Check(String),
}

impl LocalAuthorizer<'_> {
    /// Checks the permission for this node, or for a registered service or check. What does not exist needs none.
    pub fn item(&self, owner: &RegistrationOwner, wanted: AccessLevel) -> Result<(), PermissionDenied> {
        let service = match owner {
            RegistrationOwner::Node => Some(""),
            RegistrationOwner::Service(id) => self.local.service(id).map(|entry| &*entry.service.name),
            RegistrationOwner::Check(id) => self.local.check(id).map(|entry| &*entry.check.service_name),
        };
        service.map_or(Ok(()), |name| self.owner(Some(name).filter(|name| !name.is_empty()), wanted))
    }

    /// Checks the permissions to register a service: for its name, for the service that it replaces, for the
    /// destination of a proxy, and for its checks.
    pub fn service(&self, service: &ServiceDefinition) -> Result<(), PermissionDenied> {
        self.permissions.demand(AclResource::Service, &service.name, Write)?;
        if let Some(replaced) = self.name_of(service.own_id(), None) {
            self.permissions.demand(AclResource::Service, replaced, Write)?;
        }
        if service.kind == PROXY {
            self.permissions.demand(AclResource::Service, &service.proxy.destination_service_name, Write)?;
        }
        local::take_checks(&mut service.clone()).iter().try_for_each(|check| self.check(check, Some(service)))
    }

    /// Checks the permissions to register a check: for its owner, for that of the check that it replaces, and for what
    /// an alias check reads. `beside` is a service that the same request registers.
    pub fn check(&self, check: &CheckDefinition, beside: Option<&ServiceDefinition>) -> Result<(), PermissionDenied> {
        let id = local::own_id(check);
        // If the service does not exist, the agent says so.
        if check.service_id.is_empty() || self.name_of(&check.service_id, beside).is_some() {
            self.owner(self.name_of(&check.service_id, beside), Write)?;
        }
        if let Some(replaced) = self.local.check(&id) {
            self.owner(self.name_of(&replaced.check.service_id, None), Write)?;
        }
        if let Some(service) = acl::reserved_for(&id) {
            self.owner(self.name_of(service, beside), Write)?;
        }
        match (check.alias_node.as_str(), check.alias_service.as_str()) {
            ("", "") => Ok(()),
            // An alias for another node. Only the servers know its services, and they check the token on each read.
            (node, _) if !node.is_empty() && !node.eq_ignore_ascii_case(&self.node.name) => {
                self.permissions.demand(AclResource::Node, node, Read)
            }
            (_, "") => self.owner(None, Read),
            // A sidecar's alias for its own service, which the same request registers.
            (_, id)
                if beside.is_some_and(|entry| entry.connect.is_sidecar() && entry.id == format!("{id}{SUFFIX}")) =>
            {
                self.owner(self.name_of(id, None).or(beside.map(|entry| &*entry.proxy.destination_service_name)), Read)
            }
            // The service can be registered later, and then its id is its name by default.
            (_, id) => self.owner(self.name_of(id, beside).or(Some(id)), Read),
        }
    }

    /// Checks the permission for a service, or else for this node.
    fn owner(&self, service: Option<&str>, wanted: AccessLevel) -> Result<(), PermissionDenied> {
        match service {
            Some(name) => self.permissions.demand(AclResource::Service, name, wanted),
            None => self.permissions.demand(AclResource::Node, &self.node.name, wanted),
        }
    }

    /// The name of the service with this id on this node.
    fn name_of<'a>(&'a self, id: &str, beside: Option<&'a ServiceDefinition>) -> Option<&'a str> {
        let beside = beside.filter(|service| service.own_id().eq_ignore_ascii_case(id));
        let service = beside.or_else(|| self.local.service(id).map(|entry| &entry.definition));
        let servers = (self.node.server && id.eq_ignore_ascii_case(SERVERS)).then_some(SERVERS);
        service.map(|service| service.name.as_str()).or(servers)
    }
}

//! What a request grants to a token or a role: policies, roles and identities.

use uuid::Uuid;

use crate::acl::templates::is_identity_name;
use crate::api::acl as api;
use crate::state::AclTables;
use crate::state::acl::{AclGrants, NodeIdentity, ServiceIdentity};

/// Checks the identities of a request, and turns its links to policies and roles into ids.
pub(super) fn resolve_grants(acl: &AclTables, request: &api::Token) -> Result<AclGrants, String> {
    check_identities(request)?;
    let policies = resolve_links(&request.policies, "policy", &|name| acl.policy_named(name))?;
    let roles = resolve_links(&request.roles, "role", &|name| acl.role_named(name))?;
    let services = request.service_identities.iter().map(|identity| ServiceIdentity {
        name: identity.service_name.clone(),
        datacenters: identity.datacenters.clone(),
    });
    let nodes = request
        .node_identities
        .iter()
        .map(|identity| NodeIdentity { name: identity.node_name.clone(), datacenter: identity.datacenter.clone() });
    Ok(AclGrants { policies, roles, services: services.collect(), nodes: nodes.collect() })
}

fn check_identities(request: &api::Token) -> Result<(), String> {
    for identity in &request.service_identities {
        let name = &identity.service_name;
        if !is_identity_name(name) {
            return Err(format!(
                "A service identity needs a ServiceName of small letters, digits, - and _; found {name:?}"
            ));
        }
    }
    for identity in &request.node_identities {
        if identity.node_name.is_empty() || identity.datacenter.is_empty() {
            return Err(format!("A node identity needs a NodeName and a Datacenter; found {:?}", identity.node_name));
        }
    }
    Ok(())
}

/// The ids that the links stand for, each once. The name of a link counts only if it has no id.
fn resolve_links(
    links: &[api::Link],
    kind: &str,
    find_by_name: &dyn Fn(&str) -> Option<Uuid>,
) -> Result<Vec<Uuid>, String> {
    let mut ids = Vec::new();
    for link in links {
        let id = if link.id.is_empty() { find_by_name(&link.name) } else { Uuid::try_parse(&link.id).ok() };
        let Some(id) = id else {
            let name = if link.id.is_empty() { &link.name } else { &link.id };
            return Err(format!("There is no {kind} {name:?}"));
        };
        if !ids.contains(&id) {
            ids.push(id);
        }
    }
    Ok(ids)
}

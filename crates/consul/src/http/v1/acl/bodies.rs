//! Tokens, policies and roles as the API shows them.

use serde_json::Value;
use twox_hash::XxHash3_128;
use uuid::Uuid;

use super::{HIDDEN, json_of, owned};
use crate::api::acl as api;
use crate::api::login::Extended;
use crate::http::HttpCall;
use crate::http::server::document::LazyJson;
use crate::state::AclTables;
use crate::state::acl::identity::{spelled_accessor, subject_of};
use crate::state::acl::{
    AclExtension, AclExtensionOwner, AclGrants, AclPolicy, AclRole, AclToken, NodeIdentity, PolicyRow, RoleRow,
    ServiceIdentity, TokenRow,
};
use crate::telemetry::log::timestamp;
use crate::world::WallTime;

/// Identifies a version of a token, a policy or a role: every change gives another hash.
fn hash(id: Uuid, modify_index: u64) -> String {
    format!("{:032x}", XxHash3_128::oneshot(&[id.as_bytes().as_slice(), &modify_index.to_le_bytes()].concat()))
}

pub(super) fn token_of(acl: &AclTables, id: Uuid, row: &TokenRow, secret: bool) -> Extended<api::Token> {
    let AclToken { description, grants, local, created, ends, .. } = &row.token;
    let role = |id: &Uuid| acl.role(*id).map(|row| api::Link { id: id.to_string(), name: row.role.name.clone() });
    let base = api::Token {
        id: String::new(),
        accessor_id: spelled_accessor(acl, id),
        secret_id: if secret && !row.token.is_hashed() { row.token.secret.0.clone() } else { HIDDEN.into() },
        description: description.clone(),
        policies: links(acl, grants),
        roles: grants.roles.iter().filter_map(role).collect(),
        service_identities: services(grants),
        node_identities: nodes(grants),
        local: *local,
        expiration_time: ends.map(|ends| timestamp(WallTime(ends))).unwrap_or_default(),
        expiration_ttl: None,
        create_time: timestamp(WallTime(*created)),
        hash: hash(id, row.modify_index),
        create_index: row.create_index,
        modify_index: row.modify_index,
    };
    extended(acl, AclExtensionOwner::Token(id), base)
}

/// A token for its bearer, who also learns the name that logs have for its login.
pub(super) fn with_subject(acl: &AclTables, id: Uuid, token: &Extended<api::Token>) -> Value {
    let mut body = json_of(token);
    if let Some(subject) = subject_of(acl, id) {
        body["Subject"] = subject.into();
    }
    body
}

fn extended<T>(acl: &AclTables, owner: AclExtensionOwner, base: T) -> Extended<T> {
    Extended {
        base,
        extension: acl.extension(owner).map(|stored| AclExtension::clone(stored).into()).unwrap_or_default(),
    }
}

pub(super) fn policy_of(id: Uuid, row: &PolicyRow) -> api::Policy {
    let AclPolicy { name, description, rules, datacenters } = row.policy.clone();
    api::Policy {
        id: id.to_string(),
        name,
        description,
        rules,
        datacenters: Some(datacenters).filter(|datacenters| !datacenters.is_empty()),
        hash: hash(id, row.modify_index),
        create_index: row.create_index,
        modify_index: row.modify_index,
    }
}

pub(super) fn role_of(acl: &AclTables, id: Uuid, row: &RoleRow) -> Extended<api::Role> {
    let AclRole { name, description, grants } = &row.role;
    let base = api::Role {
        id: id.to_string(),
        name: name.clone(),
        description: description.clone(),
        policies: links(acl, grants),
        service_identities: services(grants),
        node_identities: nodes(grants),
        hash: hash(id, row.modify_index),
        create_index: row.create_index,
        modify_index: row.modify_index,
    };
    extended(acl, AclExtensionOwner::Role(id), base)
}

/// The policies of a token that still exist.
fn links(acl: &AclTables, grants: &AclGrants) -> Vec<api::Link> {
    let link = |id: &Uuid| acl.policy(*id).map(|row| api::Link { id: id.to_string(), name: row.policy.name.clone() });
    grants.policies.iter().filter_map(link).collect()
}

fn services(grants: &AclGrants) -> Vec<api::ServiceIdentity> {
    let convert = |identity: &ServiceIdentity| api::ServiceIdentity {
        service_name: identity.name.clone(),
        datacenters: identity.datacenters.clone(),
    };
    grants.services.iter().map(convert).collect()
}

fn nodes(grants: &AclGrants) -> Vec<api::NodeIdentity> {
    let convert = |identity: &NodeIdentity| api::NodeIdentity {
        node_name: identity.name.clone(),
        datacenter: identity.datacenter.clone(),
    };
    grants.nodes.iter().map(convert).collect()
}

/// A token with its policies and roles in full.
pub(super) fn behind(call: &HttpCall, acl: &AclTables, row: &TokenRow, token: Extended<api::Token>) -> LazyJson {
    let grants = &row.token.grants;
    let roles = owned(grants.roles.iter().filter_map(|id| Some((*id, acl.role(*id)?))));
    let ids = grants.policies.iter().chain(roles.iter().flat_map(|(_, row)| &row.role.grants.policies));
    let mut seen = std::collections::BTreeSet::new();
    let policies = owned(ids.filter(|id| seen.insert(**id)).filter_map(|id| Some((*id, acl.policy(*id)?))));
    let base = api::Expanded {
        token: token.base,
        expanded_policies: None,
        expanded_roles: None,
        agent_acl_default_policy: call.context.default_acl_policy().into(),
        agent_acl_down_policy: call.context.common.down_policy().into(),
        resolved_by_agent: call.caller.agent().into(),
        namespace_default_policy_ids: None,
        namespace_default_role_ids: None,
    };
    let (acl, null) = (acl.clone(), || LazyJson::value(&()));
    let policies = if policies.is_empty() { null() } else { LazyJson::list(policies, |(id, row)| policy_of(*id, row)) };
    let roles = if roles.is_empty() { null() } else { LazyJson::list(roles, move |(id, row)| role_of(&acl, *id, row)) };
    let lists = [("ExpandedPolicies", policies), ("ExpandedRoles", roles)];
    LazyJson::envelope(&Extended { base, extension: token.extension }, lists)
}

//! Intentions: which services may connect to which.
//!
//! The intentions of one destination are the [`Source`]s of its config entry. Start with [`decide`].

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::limits::MAX_INTENTION_DESCRIPTION;

/// Stands for every service.
pub const ANY: &str = "*";
pub const ALLOW: &str = "allow";
pub const DENY: &str = "deny";
/// The header of `/v1/connect/intentions/match` with the action for connections that no intention matches.
pub const DEFAULT_HEADER: &str = "x-quorate-default-intention";

const SOURCE_TYPE: &str = "consul";
const NAMESPACE: &str = "default";

/// An intention inside the config entry of its destination.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Source {
    pub name: String,
    /// Empty if there are permissions.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub action: String,
    /// Rules for HTTP requests. Nothing here reads requests, so they deny.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub permissions: Vec<Value>,
    pub precedence: u8,
    #[serde(rename = "Type")]
    pub kind: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// Only intentions of the older API have this and the next fields.
    #[serde(rename = "LegacyID", skip_serializing_if = "String::is_empty")]
    pub legacy_id: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub legacy_meta: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub legacy_create_time: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub legacy_update_time: String,
}

/// The body of `/v1/connect/intentions`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[non_exhaustive]
pub struct Intention {
    #[serde(rename = "ID", skip_serializing_if = "String::is_empty")]
    pub id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// Always `default`, because there are no namespaces.
    #[serde(rename = "SourceNS")]
    pub source_ns: String,
    /// The service that connects, or `*`.
    pub source_name: String,
    /// Always `default`, because there are no namespaces.
    #[serde(rename = "DestinationNS")]
    pub destination_ns: String,
    /// The service that receives the connection, or `*`.
    pub destination_name: String,
    /// Always `consul`.
    pub source_type: String,
    /// `allow` or `deny`. Missing if there are permissions.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub action: String,
    /// Rules for HTTP requests. quorate reads no requests, so they deny.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub permissions: Vec<Value>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub meta: BTreeMap<String, String>,
    /// Of the matching intentions, the one with the highest precedence decides.
    pub precedence: u8,
    /// When an intention with an id was created, in RFC 3339.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub created_at: String,
    /// When an intention with an id last changed, in RFC 3339.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub updated_at: String,
    /// Changes with the intention. Only one with an id has it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub hash: String,
    pub create_index: u64,
    pub modify_index: u64,
    /// Clients of Consul 1.7 send this field and the next, which never had an effect.
    #[serde(skip_serializing)]
    default_addr: String,
    #[serde(skip_serializing)]
    default_port: u16,
}

/// The body of `POST /v1/agent/connect/authorize`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct AuthorizeRequest {
    /// The service that receives the connection.
    pub target: String,
    /// The SPIFFE id in the client's certificate.
    #[serde(rename = "ClientCertURI")]
    pub client_cert_uri: String,
    /// Has no effect, because single certificates are not revoked.
    pub client_cert_serial: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Decision {
    /// Whether the connection is allowed.
    pub authorized: bool,
    /// What has decided, for people.
    pub reason: String,
}

/// Decides about a connection. `intentions` are those that match its destination, in any order.
pub fn decide(intentions: &[Intention], source: &str, allows_by_default: bool) -> Decision {
    let matching =
        intentions.iter().filter(|intention| intention.source_name == source || intention.source_name == ANY);
    let (authorized, reason) = match matching.max_by_key(|intention| (intention.precedence, intention.action != ALLOW))
    {
        Some(intention) if intention.permissions.is_empty() => {
            (intention.action == ALLOW, format!("Matched L4 intention: {intention}"))
        }
        Some(intention) => {
            (false, format!("Matched L7 intention, whose HTTP permissions nothing here can check: {intention}"))
        }
        None => (allows_by_default, "No intention matches, so the default policy decides".into()),
    };
    Decision { authorized, reason }
}

/// Why the intentions of a destination are invalid, with the position of the source.
///
/// The state stores these as refusals. Add new variants at the end, and keep the sentences.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidSources {
    #[error("At least one source is required")]
    Empty,
    #[error("Name: {0}")]
    Destination(InvalidName),
    #[error("Sources[{0}].Name: {1}")]
    Name(usize, InvalidName),
    #[error("Sources[{0}] defines {1:?} more than once")]
    Duplicate(usize, String),
    #[error("Sources[{0}].Action must be set to 'allow' or 'deny'")]
    Action(usize),
    #[error("Sources[{0}].Permissions need the name of one destination")]
    PermissionsForAny(usize),
    #[error("Sources[{0}].Permissions: each needs the Action 'allow' or 'deny'")]
    PermissionAction(usize),
    #[error("Sources[{0}] has both an Action and Permissions: remove one")]
    ActionAndPermissions(usize),
    #[error("Sources[{0}].Type must be set to 'consul'")]
    Type(usize),
    #[error("Sources[{0}].Description is longer than {MAX_INTENTION_DESCRIPTION} bytes")]
    Description(usize),
}

/// Why the name of a service is invalid. It is stored as a part of [`InvalidSources`].
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum InvalidName {
    #[error("is missing")]
    Missing,
    #[error("wildcard character '*' cannot be used with partial values")]
    PartialWildcard,
    #[error("no certificate can have this name: use only letters, digits, '-', '_' and '.'")]
    Character,
}

/// Checks the sources of a destination, fills in their derived fields, and sorts them by precedence.
///
/// # Errors
/// What is wrong with one of them.
pub fn complete(sources: &mut [Source], destination: &str) -> Result<(), String> {
    normalize(sources, destination).map_err(|invalid| invalid.to_string())
}

/// [`complete`] with an error that the state can store.
pub(super) fn normalize(sources: &mut [Source], destination: &str) -> Result<(), InvalidSources> {
    check_name(destination).map_err(InvalidSources::Destination)?;
    let mut seen = std::collections::BTreeSet::new();
    for (number, source) in sources.iter_mut().enumerate() {
        check_name(&source.name).map_err(|reason| InvalidSources::Name(number, reason))?;
        if !seen.insert(source.name.clone()) {
            return Err(InvalidSources::Duplicate(number, source.name.clone()));
        }
        let is_action = |action: &str| [ALLOW, DENY].contains(&action);
        match (source.action.as_str(), &source.permissions[..]) {
            (action, []) if !is_action(action) => return Err(InvalidSources::Action(number)),
            (_, []) => {}
            ("", _) if destination == ANY => return Err(InvalidSources::PermissionsForAny(number)),
            ("", all) if all.iter().all(|one| one["Action"].as_str().is_some_and(is_action)) => {}
            ("", _) => return Err(InvalidSources::PermissionAction(number)),
            _ => return Err(InvalidSources::ActionAndPermissions(number)),
        }
        if !["", SOURCE_TYPE].contains(&&*source.kind) {
            return Err(InvalidSources::Type(number));
        }
        if source.description.len() > MAX_INTENTION_DESCRIPTION {
            return Err(InvalidSources::Description(number));
        }
        // Consul's numbers. An exact destination counts more than an exact source.
        source.precedence = if destination == ANY { 5 } else { 8 } + u8::from(source.name != ANY);
        source.kind = SOURCE_TYPE.into();
    }
    sources.sort_by_key(|source| std::cmp::Reverse(source.precedence));
    Ok(())
}

fn check_name(name: &str) -> Result<(), InvalidName> {
    match name {
        "" => Err(InvalidName::Missing),
        ANY => Ok(()),
        _ if name.contains('*') => Err(InvalidName::PartialWildcard),
        _ if name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)) => Ok(()),
        _ => Err(InvalidName::Character),
    }
}

/// The service in `web`, `default/web` or `default/default/web`.
///
/// # Errors
/// It names another namespace, or no service.
pub fn service_in(text: &str) -> Result<&str, String> {
    let (tenants, name) = text.rsplit_once('/').unwrap_or((NAMESPACE, text));
    match name {
        "" => Err("the name of a service is missing".into()),
        ANY if tenants == ANY => Ok(name),
        _ if tenants.split('/').all(|tenant| tenant == NAMESPACE) => Ok(name),
        _ => Err(format!("{text:?}: namespaces, partitions and peers belong to Consul Enterprise")),
    }
}

impl Source {
    /// The intention from this source to a destination, whose entry has these indexes.
    pub fn towards(&self, destination: &str, (create_index, modify_index): (u64, u64)) -> Intention {
        let copy = self.clone();
        Intention {
            id: copy.legacy_id,
            description: copy.description,
            action: copy.action,
            permissions: copy.permissions,
            meta: copy.legacy_meta,
            precedence: copy.precedence,
            created_at: copy.legacy_create_time,
            updated_at: copy.legacy_update_time,
            create_index,
            modify_index,
            ..Intention::new(&copy.name, destination, "")
        }
    }
}

impl Intention {
    pub fn new(source: &str, destination: &str, action: &str) -> Intention {
        Intention {
            source_ns: NAMESPACE.into(),
            source_name: source.into(),
            destination_ns: NAMESPACE.into(),
            destination_name: destination.into(),
            source_type: SOURCE_TYPE.into(),
            action: action.into(),
            ..Intention::default()
        }
    }

    /// The order of lists: the highest precedence first.
    pub fn order(&self, other: &Intention) -> std::cmp::Ordering {
        let names = (&self.source_name, &self.destination_name).cmp(&(&other.source_name, &other.destination_name));
        other.precedence.cmp(&self.precedence).then(names)
    }

    /// Its destination, and what the entry of that destination stores.
    ///
    /// # Errors
    /// It names a namespace.
    pub fn into_source(self) -> Result<(String, Source), String> {
        for (namespace, name) in [(&self.source_ns, &self.source_name), (&self.destination_ns, &self.destination_name)]
        {
            if !namespace.is_empty() && !name.is_empty() {
                service_in(&format!("{namespace}/{name}"))?;
            }
        }
        let source = Source {
            name: self.source_name,
            action: self.action,
            permissions: self.permissions,
            precedence: 0,
            kind: self.source_type,
            description: self.description,
            legacy_id: self.id,
            legacy_meta: self.meta,
            legacy_create_time: self.created_at,
            legacy_update_time: self.updated_at,
        };
        Ok((self.destination_name, source))
    }
}

impl std::fmt::Display for Intention {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} => {} ", self.source_name, self.destination_name)?;
        match self.permissions.len() {
            0 => write!(f, "({})", self.action),
            1 => write!(f, "(1 permission)"),
            count => write!(f, "({count} permissions)"),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn intention(source: &str, destination: &str, action: &str) -> Intention {
        let permissions = Vec::from_iter(action.is_empty().then(|| json!({"Action": ALLOW})));
        let mut sources = [Source { name: source.into(), action: action.into(), permissions, ..Source::default() }];
        complete(&mut sources, destination).unwrap();
        sources[0].towards(destination, (1, 1))
    }

    #[test]
    fn the_most_exact_intention_decides_and_http_permissions_deny() {
        let all = [
            intention("*", "*", DENY),
            intention("web", "*", ALLOW),
            intention("*", "db", DENY),
            intention("api", "db", ALLOW),
            intention("admin", "db", ""),
        ];
        let allowed = |all: &[Intention], source| decide(all, source, true).authorized;
        assert_eq!(["api", "web", "admin", "other"].map(|source| allowed(&all, source)), [true, false, false, false]);
        assert_eq!(["web", "other"].map(|source| allowed(&all[..2], source)), [true, false]);
        assert!(allowed(&[], "web") && !decide(&[], "web", false).authorized);
    }

    #[test]
    fn a_name_may_have_only_the_default_namespace() {
        assert_eq!(["web", "default/web", "default/default/web"].map(service_in), [Ok("web"), Ok("web"), Ok("web")]);
        assert_eq!(service_in("*/*"), Ok(ANY));
        assert!(["", "team/web", "*/web", "default/"].iter().all(|text| service_in(text).is_err()));
    }
}

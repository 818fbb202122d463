//! The permissions of a token, and the error message for a missing permission.
//!
//! A token has policies, which `policy.rs` parses. [`Permissions`] combines them, with the default access for
//! everything else.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::AclRules;
use super::layers::RuleLayers;
use super::users::PermittedKeyRanges;
use super::visibility::ReadableNames;
use crate::state::etcd::{KeyRange, RangeEnd};

/// What a permission applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say it")]
pub enum AclResource {
    Acl,
    Agent,
    Event,
    Key,
    Keyring,
    Node,
    Operator,
    Query,
    Service,
    Session,
    /// The intentions of a destination. Without `intentions` in its rule, whoever sees a service can read them.
    Intention,
    /// The settings of the whole mesh. Without a rule, that of `operator` counts.
    Mesh,
    /// A key of etcd's API. Without a rule, whoever may change tokens may write it.
    EtcdKey,
    /// A node of ZooKeeper's protocol, by its path. Without a rule, the same holds.
    Znode,
    /// The series of a service, lock, job or quota, by the name in their label. It reveals no value, and only a rule
    /// gives it.
    Metric,
}

impl AclResource {
    /// The resources that all releases know.
    pub const ALL: [AclResource; 10] = [
        AclResource::Acl,
        AclResource::Agent,
        AclResource::Event,
        AclResource::Key,
        AclResource::Keyring,
        AclResource::Node,
        AclResource::Operator,
        AclResource::Query,
        AclResource::Service,
        AclResource::Session,
    ];

    /// The name in rules.
    pub fn name(self) -> &'static str {
        match self {
            AclResource::Acl => "acl",
            AclResource::Agent => "agent",
            AclResource::Event => "event",
            AclResource::Key => "key",
            AclResource::Keyring => "keyring",
            AclResource::Node => "node",
            AclResource::Operator => "operator",
            AclResource::Query => "query",
            AclResource::Service => "service",
            AclResource::Session => "session",
            AclResource::Intention => "intention",
            AclResource::Mesh => "mesh",
            AclResource::EtcdKey => "etcd_key",
            AclResource::Znode => "znode",
            AclResource::Metric => "metric",
        }
    }

    /// Whether rules apply to single names. Sessions and agents have the names of their nodes.
    pub fn has_names(self) -> bool {
        !matches!(self, AclResource::Acl | AclResource::Keyring | AclResource::Operator | AclResource::Mesh)
    }
}

/// A level of access. Each one includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AccessLevel {
    Deny,
    /// Reading single items.
    Read,
    /// Listing keys, if `acl.enable_key_list_policy` is on.
    List,
    /// Writing.
    Write,
}

impl AccessLevel {
    /// Combines two rules for the same name: a denial wins, otherwise the higher level.
    pub(super) fn merge(&mut self, other: AccessLevel) {
        *self = if *self == AccessLevel::Deny || other == AccessLevel::Deny {
            AccessLevel::Deny
        } else {
            (*self).max(other)
        };
    }

    /// The name in rules.
    pub fn name(self) -> &'static str {
        match self {
            AccessLevel::Deny => "deny",
            AccessLevel::Read => "read",
            AccessLevel::List => "list",
            AccessLevel::Write => "write",
        }
    }
}

/// Who has the permissions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenBearer {
    /// A request without a token.
    Anonymous,
    /// A token, by its accessor id.
    Token(Uuid),
    /// The recovery token of the agent with this name. Servers do not know it.
    Recovery(String),
    /// The agent with this name, for its own node.
    Agent(String),
}

impl TokenBearer {
    /// Any request while `acl.down_policy` stands in for the primary datacenter.
    pub(super) const PRIMARY_DOWN: TokenBearer = TokenBearer::Token(Uuid::nil());
}

/// The permissions of a token. Cloning copies a pointer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permissions(Arc<PermissionsInner>);

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct PermissionsInner {
    bearer: TokenBearer,
    rules: RuleLayers,
    otherwise: AccessLevel,
    /// Those of a user, in place of rules about etcd's keys. They never leave their server.
    #[serde(skip)]
    ranges: Option<PermittedKeyRanges>,
}

impl Permissions {
    /// Combines rules with the default access `otherwise`.
    pub fn new(bearer: TokenBearer, rules: AclRules, otherwise: AccessLevel) -> Permissions {
        Permissions::sharing(bearer, rules.into(), otherwise)
    }

    pub(super) fn sharing(bearer: TokenBearer, rules: RuleLayers, otherwise: AccessLevel) -> Permissions {
        Permissions(Arc::new(PermissionsInner { bearer, rules, otherwise, ranges: None }))
    }

    pub(super) fn with_ranges(bearer: TokenBearer, rules: AclRules, ranges: PermittedKeyRanges) -> Permissions {
        Permissions(Arc::new(PermissionsInner {
            bearer,
            rules: rules.into(),
            otherwise: AccessLevel::Deny,
            ranges: Some(ranges),
        }))
    }

    fn ranges(&self, resource: AclResource) -> Option<&PermittedKeyRanges> {
        self.0.ranges.as_ref().filter(|_| resource == AclResource::EtcdKey)
    }

    /// Whether they are those of a user of etcd's API who lacks the role `root`.
    pub(super) fn is_ordinary_user(&self) -> bool {
        self.0.ranges.is_some()
    }

    /// The same rules with another default.
    pub(super) fn with_default(&self, otherwise: AccessLevel) -> Permissions {
        Permissions::sharing(self.0.bearer.clone(), self.0.rules.clone(), otherwise)
    }

    /// All permissions, as without access control.
    pub fn everything() -> Permissions {
        Permissions::new(
            TokenBearer::Anonymous,
            AclRules::one(AclResource::Acl, "", AccessLevel::Write),
            AccessLevel::Write,
        )
    }

    /// The permissions of the recovery token of an agent.
    pub fn recovery(agent: &str) -> Permissions {
        let mut rules = AclRules::beginning(AclResource::Node, "", AccessLevel::Read);
        rules.join(&AclRules::one(AclResource::Agent, agent, AccessLevel::Write));
        Permissions::new(TokenBearer::Recovery(agent.into()), rules, AccessLevel::Deny)
    }

    pub fn bearer(&self) -> &TokenBearer {
        &self.0.bearer
    }

    /// Whether all is denied only because the primary datacenter does not confirm the token.
    pub fn is_unconfirmed(&self) -> bool {
        // A real token can have that accessor, too.
        self.0.bearer == TokenBearer::PRIMARY_DOWN
            && self.0.otherwise == AccessLevel::Deny
            && self.0.rules.joined() == AclRules::default()
    }

    /// The access to a name. For resources without names it is empty.
    pub fn access(&self, resource: AclResource, name: impl AsRef<[u8]>) -> AccessLevel {
        let (rules, otherwise) = (&self.0.rules, self.otherwise(resource));
        match (resource, name.as_ref()) {
            (AclResource::Intention, b"*") => rules.about_all_intentions(otherwise),
            (_, name) => rules.about(resource, name).unwrap_or(otherwise),
        }
    }

    /// Whether this access is allowed.
    pub fn allows(&self, resource: AclResource, name: impl AsRef<[u8]>, wanted: AccessLevel) -> bool {
        match self.ranges(resource) {
            Some(ranges) => ranges.cover(&KeyRange::new(name.as_ref(), b""), wanted),
            None => self.access(resource, name) >= wanted,
        }
    }

    /// Whether this access is allowed for all possible names with a prefix.
    pub fn allows_all(&self, resource: AclResource, beginning: impl AsRef<[u8]>, wanted: AccessLevel) -> bool {
        match self.ranges(resource) {
            Some(ranges) => ranges.cover(&KeyRange::prefix(beginning.as_ref()), wanted),
            None => self.0.rules.least_below(resource, beginning.as_ref(), self.otherwise(resource)) >= wanted,
        }
    }

    /// Whether this access is allowed for at least one possible name with a prefix.
    pub fn allows_some(&self, resource: AclResource, beginning: impl AsRef<[u8]>, wanted: AccessLevel) -> bool {
        let beginning = beginning.as_ref();
        if let Some(ranges) = self.ranges(resource) {
            // A permitted range covers either the prefix itself, or a longer key at which that range begins.
            let mut keys = ranges.boundaries().filter(|key| key.starts_with(beginning)).chain([beginning.to_vec()]);
            return keys.any(|key| self.allows(resource, key, wanted));
        }
        self.0.rules.below(resource, beginning, self.otherwise(resource)).any(|access| access >= wanted)
    }

    /// Checks the permission to read all config entries.
    ///
    /// # Errors
    /// The permission is missing for one service.
    pub fn demand_config(&self) -> Result<(), PermissionDenied> {
        self.demand_all(AclResource::Service, "", AccessLevel::Read)?;
        let allowed = self.0.rules.least_below(AclResource::Intention, b"", AccessLevel::Read) >= AccessLevel::Read;
        if allowed { Ok(()) } else { Err(self.denied(AclResource::Intention, "", AccessLevel::Read)) }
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
        if self.allows(resource, name.as_ref(), wanted) { Ok(()) } else { Err(self.denied(resource, name, wanted)) }
    }

    /// Like [`Permissions::demand`], for all possible names with a prefix.
    ///
    /// # Errors
    /// The permission is missing.
    pub fn demand_all(
        &self,
        resource: AclResource,
        beginning: impl AsRef<[u8]>,
        wanted: AccessLevel,
    ) -> Result<(), PermissionDenied> {
        let allowed = self.allows_all(resource, beginning.as_ref(), wanted);
        if allowed {
            Ok(())
        } else {
            Err(PermissionDenied { extent: RequiredNames::Prefix, ..self.denied(resource, beginning, wanted) })
        }
    }

    /// Checks the permission to all possible keys of a range of etcd's API.
    ///
    /// # Errors
    /// The permission is missing for one of them.
    pub fn demand_range(&self, range: &KeyRange, wanted: AccessLevel) -> Result<(), PermissionDenied> {
        let first = self.demand(AclResource::EtcdKey, range.from.as_bytes(), wanted);
        if range.end == RangeEnd::Single {
            return first;
        }
        first
            .and_then(|()| self.demand_rest(range, wanted))
            .map_err(|denied| PermissionDenied { extent: RequiredNames::Range, ..denied })
    }

    /// Checks the keys of a range after its first. The access can change only at the boundaries of rules, so checking
    /// those inside the range is enough.
    fn demand_rest(&self, range: &KeyRange, wanted: AccessLevel) -> Result<(), PermissionDenied> {
        if let Some(ranges) = &self.0.ranges {
            let denied = || self.denied(AclResource::EtcdKey, range.from.as_bytes(), wanted);
            return ranges.cover(range, wanted).then_some(()).ok_or_else(denied);
        }
        let mut inside = self.0.rules.boundaries(AclResource::EtcdKey).filter(|key| range.contains(key));
        inside.try_for_each(|key| self.demand(AclResource::EtcdKey, key, wanted))
    }

    /// Checks the permission to at least one name.
    ///
    /// # Errors
    /// There is no such name.
    pub fn demand_any(&self, resource: AclResource, wanted: AccessLevel) -> Result<(), PermissionDenied> {
        // The access is the same from one boundary of the rules to the next, so those and the empty name stand for all.
        let is_allowed = self.boundaries(resource).any(|name| self.allows(resource, name, wanted));
        if is_allowed {
            return Ok(());
        }
        self.demand(resource, "", wanted).map_err(|denied| PermissionDenied { extent: RequiredNames::Any, ..denied })
    }

    /// See [`RuleLayers::readable`].
    pub(super) fn readable(&self, resource: AclResource, counts: &dyn Fn(&[u8]) -> bool) -> ReadableNames {
        self.0.rules.readable(resource, self.otherwise(resource), counts)
    }

    /// See [`RuleLayers::boundaries`].
    pub(super) fn boundaries(&self, resource: AclResource) -> impl Iterator<Item = Vec<u8>> {
        self.0
            .rules
            .boundaries(resource)
            .chain(self.ranges(resource).into_iter().flat_map(PermittedKeyRanges::boundaries))
    }

    fn denied(&self, resource: AclResource, name: impl AsRef<[u8]>, wanted: AccessLevel) -> PermissionDenied {
        let name = resource.has_names().then(|| String::from_utf8_lossy(name.as_ref()).into_owned());
        PermissionDenied { bearer: self.0.bearer.clone(), resource, name, wanted, extent: RequiredNames::Name }
    }

    /// The access to a resource where no rule matches. It is never granted to tokens and policies, because whoever can
    /// change them can do everything.
    fn otherwise(&self, resource: AclResource) -> AccessLevel {
        match resource {
            AclResource::Acl => AccessLevel::Deny,
            // A default of `allow` must not reveal the names that the token's other rules deny.
            AclResource::Metric => AccessLevel::Deny,
            // The built-in management policy has no rules for these resources, so whoever may write ACLs may write
            // them.
            AclResource::EtcdKey | AclResource::Znode if self.allows(AclResource::Acl, "", AccessLevel::Write) => {
                AccessLevel::Write
            }
            _ => self.0.otherwise,
        }
    }
}

impl Permissions {
    /// All that decides what an [`Authorizer`](super::Authorizer) with these permissions shows of Consul's data. It
    /// leaves out the bearer, so tokens with the same policies have equal ones.
    pub fn rules_and_default(&self) -> (&[Arc<AclRules>], AccessLevel) {
        (&self.0.rules.0, self.0.otherwise)
    }

    /// About how much memory the rules take.
    pub fn footprint(&self) -> usize {
        self.0.rules.0.iter().map(|layer| layer.footprint()).sum()
    }
}

/// A permission that somebody lacks. Clients look for the words "Permission denied".
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PermissionDenied {
    bearer: TokenBearer,
    resource: AclResource,
    name: Option<String>,
    wanted: AccessLevel,
    extent: RequiredNames,
}

/// The names for which a request needs a permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RequiredNames {
    Name,
    Prefix,
    /// All of a range that has the name.
    Range,
    /// Whichever one.
    Any,
}

impl PermissionDenied {
    /// The permission, such as `key:write on "a"`.
    fn permission(&self) -> String {
        let name = self.name.as_ref().map(|name| format!(" on {name:?}")).unwrap_or_default();
        format!("{}:{}{name}", self.resource.name(), self.wanted.name())
    }

    /// Whether the request had no token.
    pub fn is_anonymous(&self) -> bool {
        self.bearer == TokenBearer::Anonymous
    }
}

impl PermissionDenied {
    pub fn bearer(&self) -> &TokenBearer {
        &self.bearer
    }

    /// The permission, and the kind of rule that gives it if that is not obvious.
    pub fn missing(&self) -> String {
        let (permission, word) = (self.permission(), self.resource.name());
        match self.extent {
            RequiredNames::Prefix if self.name.is_some() => format!("{permission} and all below it ({word}_prefix)"),
            RequiredNames::Range => format!("{permission} and the rest of the requested range ({word}_prefix)"),
            RequiredNames::Any if self.name.is_some() => format!("{word}:{} on at least one name", self.wanted.name()),
            _ => permission,
        }
    }
}

impl fmt::Display for PermissionDenied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", crate::api::phrase::PERMISSION_DENIED)?;
        match &self.bearer {
            down if *down == TokenBearer::PRIMARY_DOWN => write!(
                f,
                "the primary datacenter does not confirm the tokens (see /v1/acl/replication). By acl.down_policy, this request"
            )?,
            TokenBearer::Anonymous => write!(f, "a request without a token")?,
            TokenBearer::Token(accessor) => write!(f, "the token with accessor {accessor}")?,
            TokenBearer::Recovery(agent) => write!(f, "the recovery token of agent {agent:?}")?,
            TokenBearer::Agent(agent) => write!(f, "the agent {agent:?} itself")?,
        }
        write!(f, " lacks the right {}", self.permission())
    }
}

impl std::error::Error for PermissionDenied {}

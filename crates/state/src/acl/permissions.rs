//! The permissions of a token, and the error message for a missing permission.
//!
//! A token has policies, which `policy.rs` parses. [`Permissions`] combines them, with the default access for
//! everything else.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::Rules;
use super::layers::Layers;
use super::users::Ranges;
use super::visibility::Readable;
use crate::state::etcd::{End, KeyRange};

/// What a permission applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Resource {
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
}

impl Resource {
    /// The resources that all releases know.
    pub const ALL: [Resource; 10] = [
        Resource::Acl,
        Resource::Agent,
        Resource::Event,
        Resource::Key,
        Resource::Keyring,
        Resource::Node,
        Resource::Operator,
        Resource::Query,
        Resource::Service,
        Resource::Session,
    ];

    /// The name in rules.
    pub fn name(self) -> &'static str {
        match self {
            Resource::Acl => "acl",
            Resource::Agent => "agent",
            Resource::Event => "event",
            Resource::Key => "key",
            Resource::Keyring => "keyring",
            Resource::Node => "node",
            Resource::Operator => "operator",
            Resource::Query => "query",
            Resource::Service => "service",
            Resource::Session => "session",
            Resource::Intention => "intention",
            Resource::Mesh => "mesh",
            Resource::EtcdKey => "etcd_key",
            Resource::Znode => "znode",
        }
    }

    /// Whether rules apply to single names. Sessions and agents have the names of their nodes.
    pub fn has_names(self) -> bool {
        !matches!(self, Resource::Acl | Resource::Keyring | Resource::Operator | Resource::Mesh)
    }
}

/// A level of access. Each one includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Access {
    Deny,
    /// Reading single items.
    Read,
    /// Listing keys, if `acl.enable_key_list_policy` is on.
    List,
    /// Writing.
    Write,
}

impl Access {
    /// Combines two rules for the same name: a denial wins, otherwise the higher level.
    pub(super) fn merge(&mut self, other: Access) {
        *self = if *self == Access::Deny || other == Access::Deny { Access::Deny } else { (*self).max(other) };
    }

    /// The name in rules.
    pub fn name(self) -> &'static str {
        match self {
            Access::Deny => "deny",
            Access::Read => "read",
            Access::List => "list",
            Access::Write => "write",
        }
    }
}

/// Who has the permissions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Bearer {
    /// A request without a token.
    Anonymous,
    /// A token, by its accessor id.
    Token(Uuid),
    /// The recovery token of the agent with this name. Servers do not know it.
    Recovery(String),
    /// The agent with this name, for its own node.
    Agent(String),
}

impl Bearer {
    /// Any request while `acl.down_policy` stands in for the primary datacenter.
    pub(super) const PRIMARY_DOWN: Bearer = Bearer::Token(Uuid::nil());
}

/// The permissions of a token. Cloning copies a pointer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permissions(Arc<Held>);

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Held {
    bearer: Bearer,
    rules: Layers,
    otherwise: Access,
    /// Those of a user, in place of rules about etcd's keys. They never leave their server.
    #[serde(skip)]
    ranges: Option<Ranges>,
}

impl Permissions {
    /// Combines rules with the default access `otherwise`.
    pub fn new(bearer: Bearer, rules: Rules, otherwise: Access) -> Permissions {
        Permissions::sharing(bearer, rules.into(), otherwise)
    }

    pub(super) fn sharing(bearer: Bearer, rules: Layers, otherwise: Access) -> Permissions {
        Permissions(Arc::new(Held { bearer, rules, otherwise, ranges: None }))
    }

    pub(super) fn with_ranges(bearer: Bearer, rules: Rules, ranges: Ranges) -> Permissions {
        Permissions(Arc::new(Held { bearer, rules: rules.into(), otherwise: Access::Deny, ranges: Some(ranges) }))
    }

    fn ranges(&self, resource: Resource) -> Option<&Ranges> {
        self.0.ranges.as_ref().filter(|_| resource == Resource::EtcdKey)
    }

    /// Whether they are those of a user of etcd's API who lacks the role `root`.
    pub(super) fn is_ordinary_user(&self) -> bool {
        self.0.ranges.is_some()
    }

    /// The same rules with another default.
    pub(super) fn with_default(&self, otherwise: Access) -> Permissions {
        Permissions::sharing(self.0.bearer.clone(), self.0.rules.clone(), otherwise)
    }

    /// All permissions, as without access control.
    pub fn everything() -> Permissions {
        Permissions::new(Bearer::Anonymous, Rules::one(Resource::Acl, "", Access::Write), Access::Write)
    }

    /// The permissions of the recovery token of an agent.
    pub fn recovery(agent: &str) -> Permissions {
        let mut rules = Rules::beginning(Resource::Node, "", Access::Read);
        rules.join(&Rules::one(Resource::Agent, agent, Access::Write));
        Permissions::new(Bearer::Recovery(agent.into()), rules, Access::Deny)
    }

    pub fn bearer(&self) -> &Bearer {
        &self.0.bearer
    }

    /// Whether all is denied only because the primary datacenter does not confirm the token.
    pub fn is_unconfirmed(&self) -> bool {
        // A real token can have that accessor, too.
        self.0.bearer == Bearer::PRIMARY_DOWN
            && self.0.otherwise == Access::Deny
            && self.0.rules.joined() == Rules::default()
    }

    /// The access to a name. For resources without names it is empty.
    pub fn access(&self, resource: Resource, name: impl AsRef<[u8]>) -> Access {
        let (rules, otherwise) = (&self.0.rules, self.otherwise(resource));
        match (resource, name.as_ref()) {
            (Resource::Intention, b"*") => rules.about_all_intentions(otherwise),
            (_, name) => rules.about(resource, name).unwrap_or(otherwise),
        }
    }

    /// Whether this access is allowed.
    pub fn allows(&self, resource: Resource, name: impl AsRef<[u8]>, wanted: Access) -> bool {
        match self.ranges(resource) {
            Some(ranges) => ranges.cover(&KeyRange::new(name.as_ref(), b""), wanted),
            None => self.access(resource, name) >= wanted,
        }
    }

    /// Whether this access is allowed for all possible names with a prefix.
    pub fn allows_all(&self, resource: Resource, beginning: impl AsRef<[u8]>, wanted: Access) -> bool {
        match self.ranges(resource) {
            Some(ranges) => ranges.cover(&KeyRange::prefix(beginning.as_ref()), wanted),
            None => self.0.rules.least_below(resource, beginning.as_ref(), self.otherwise(resource)) >= wanted,
        }
    }

    /// Whether this access is allowed for at least one possible name with a prefix.
    pub fn allows_some(&self, resource: Resource, beginning: impl AsRef<[u8]>, wanted: Access) -> bool {
        self.0.rules.below(resource, beginning.as_ref(), self.otherwise(resource)).any(|access| access >= wanted)
    }

    /// Checks the permission to read all config entries.
    ///
    /// # Errors
    /// The permission is missing for one service.
    pub fn demand_config(&self) -> Result<(), Denied> {
        self.demand_all(Resource::Service, "", Access::Read)?;
        let allowed = self.0.rules.least_below(Resource::Intention, b"", Access::Read) >= Access::Read;
        if allowed { Ok(()) } else { Err(self.denied(Resource::Intention, "", Access::Read)) }
    }

    /// Checks a permission.
    ///
    /// # Errors
    /// The permission is missing.
    pub fn demand(&self, resource: Resource, name: impl AsRef<[u8]>, wanted: Access) -> Result<(), Denied> {
        if self.allows(resource, name.as_ref(), wanted) { Ok(()) } else { Err(self.denied(resource, name, wanted)) }
    }

    /// Like [`Permissions::demand`], for all possible names with a prefix.
    ///
    /// # Errors
    /// The permission is missing.
    pub fn demand_all(&self, resource: Resource, beginning: impl AsRef<[u8]>, wanted: Access) -> Result<(), Denied> {
        let allowed = self.allows_all(resource, beginning.as_ref(), wanted);
        if allowed {
            Ok(())
        } else {
            Err(Denied { extent: Extent::Prefix, ..self.denied(resource, beginning, wanted) })
        }
    }

    /// Checks the permission to all possible keys of a range of etcd's API.
    ///
    /// # Errors
    /// The permission is missing for one of them.
    pub fn demand_range(&self, range: &KeyRange, wanted: Access) -> Result<(), Denied> {
        let first = self.demand(Resource::EtcdKey, range.from.as_bytes(), wanted);
        if range.end == End::Single {
            return first;
        }
        first
            .and_then(|()| self.demand_rest(range, wanted))
            .map_err(|denied| Denied { extent: Extent::Range, ..denied })
    }

    /// Checks the keys of a range after its first.
    fn demand_rest(&self, range: &KeyRange, wanted: Access) -> Result<(), Denied> {
        if let Some(ranges) = &self.0.ranges {
            let denied = || self.denied(Resource::EtcdKey, range.from.as_bytes(), wanted);
            return ranges.cover(range, wanted).then_some(()).ok_or_else(denied);
        }
        let mut inside = self.0.rules.boundaries(Resource::EtcdKey).filter(|key| range.contains(key));
        inside.try_for_each(|key| self.demand(Resource::EtcdKey, key, wanted))
    }

    /// Checks the permission to at least one name.
    ///
    /// # Errors
    /// There is no such name.
    pub fn demand_any(&self, resource: Resource, wanted: Access) -> Result<(), Denied> {
        let is_allowed = self.boundaries(resource).any(|name| self.allows(resource, name, wanted));
        if is_allowed {
            return Ok(());
        }
        self.demand(resource, "", wanted).map_err(|denied| Denied { extent: Extent::Any, ..denied })
    }

    /// See [`Layers::readable`].
    pub(super) fn readable(&self, resource: Resource, counts: &dyn Fn(&[u8]) -> bool) -> Readable {
        self.0.rules.readable(resource, self.otherwise(resource), counts)
    }

    /// See [`Layers::boundaries`].
    pub(super) fn boundaries(&self, resource: Resource) -> impl Iterator<Item = Vec<u8>> {
        self.0.rules.boundaries(resource).chain(self.ranges(resource).into_iter().flat_map(Ranges::boundaries))
    }

    fn denied(&self, resource: Resource, name: impl AsRef<[u8]>, wanted: Access) -> Denied {
        let name = resource.has_names().then(|| String::from_utf8_lossy(name.as_ref()).into_owned());
        Denied { bearer: self.0.bearer.clone(), resource, name, wanted, extent: Extent::Name }
    }

    /// The default never allows access to tokens and policies, because whoever can change them can do everything.
    fn otherwise(&self, resource: Resource) -> Access {
        match resource {
            Resource::Acl => Access::Deny,
            // The built-in policy for managers is older than these keys.
            Resource::EtcdKey | Resource::Znode if self.allows(Resource::Acl, "", Access::Write) => Access::Write,
            _ => self.0.otherwise,
        }
    }
}

impl Permissions {
    /// All that decides what an [`Authorizer`](super::Authorizer) with these permissions shows of Consul's data. It
    /// leaves out the bearer, so tokens with the same policies have equal ones.
    pub fn rules_and_default(&self) -> (&[Arc<Rules>], Access) {
        (&self.0.rules.0, self.0.otherwise)
    }

    /// About how much memory the rules take.
    pub fn footprint(&self) -> usize {
        self.0.rules.0.iter().map(|layer| layer.footprint()).sum()
    }
}

/// A permission that somebody lacks. Clients look for the words "Permission denied".
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Denied {
    bearer: Bearer,
    resource: Resource,
    name: Option<String>,
    wanted: Access,
    extent: Extent,
}

/// The names for which a request needs a permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Extent {
    Name,
    Prefix,
    /// All of a range that has the name.
    Range,
    /// Whichever one.
    Any,
}

impl Denied {
    /// The permission, such as `key:write on "a"`.
    fn permission(&self) -> String {
        let name = self.name.as_ref().map(|name| format!(" on {name:?}")).unwrap_or_default();
        format!("{}:{}{name}", self.resource.name(), self.wanted.name())
    }

    /// Whether the request had no token.
    pub fn is_anonymous(&self) -> bool {
        self.bearer == Bearer::Anonymous
    }
}

impl Denied {
    pub fn bearer(&self) -> &Bearer {
        &self.bearer
    }

    /// The permission, and the kind of rule that gives it if that is not obvious.
    pub fn missing(&self) -> String {
        let (permission, word) = (self.permission(), self.resource.name());
        match self.extent {
            Extent::Prefix if self.name.is_some() => format!("{permission} and all below it ({word}_prefix)"),
            Extent::Range => format!("{permission} and the rest of the requested range ({word}_prefix)"),
            Extent::Any if self.name.is_some() => format!("{word}:{} on at least one name", self.wanted.name()),
            _ => permission,
        }
    }
}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", crate::api::phrase::PERMISSION_DENIED)?;
        match &self.bearer {
            down if *down == Bearer::PRIMARY_DOWN => write!(
                f,
                "the primary datacenter does not confirm the tokens (see /v1/acl/replication). By acl.down_policy, this request"
            )?,
            Bearer::Anonymous => write!(f, "a request without a token")?,
            Bearer::Token(accessor) => write!(f, "the token with accessor {accessor}")?,
            Bearer::Recovery(agent) => write!(f, "the recovery token of agent {agent:?}")?,
            Bearer::Agent(agent) => write!(f, "the agent {agent:?} itself")?,
        }
        write!(f, " lacks the right {}", self.permission())
    }
}

impl std::error::Error for Denied {}

//! The rows of access control: tokens, policies and roles.
//!
//! The state only knows their ids, names, links and expiry. `crate::acl` parses the rules of policies. The state
//! never does, because a newer version could read them differently.
//!
//! If a policy or a role is deleted, tokens keep their links to it. The links have no effect, because ids are never
//! used again.

mod copy;
mod extension;
pub mod identity;
mod kept;
mod links;
mod login;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::catalog::node_key;
use super::footprint::CollectionFootprint;
use super::index::{OrdMap, OrdSet};
use super::lifecycle::RestoreContext;
use super::refusal::{Entity, Field, Refusal, Result};
use super::session::key_of;
use super::table::{self, Table, TableRow};
use super::tables::keeps_acl;
use super::{CommandExecution, Key, LogTime, State, WatchSubject};
use crate::codec::stored;
use crate::limits::{MAX_ACL_LINKS, MAX_NAME, MAX_POLICY, MAX_SECRET};
use crate::secret::Secret;

pub(super) use copy::hashed_secret;
pub use extension::{AclExtension, AclExtensionOwner, TemplatedPolicy};
pub use identity::{IdentityChange, TokenPrincipal};
pub use links::AclLink;
pub use login::{AuthMethod, BindingRule, IndexedRow};

/// Expired tokens that one log entry deletes.
const DUE_TOKENS: usize = 256;

/// The policy with all permissions. It cannot be deleted, and its rules cannot change.
pub const MANAGEMENT: Uuid = Uuid::from_u128(1);
/// The policy that allows reading everything except secrets.
pub const READ_ONLY: Uuid = Uuid::from_u128(2);
/// The accessor id of the token for requests without one. It cannot be deleted.
pub const ANONYMOUS: Uuid = Uuid::from_u128(2);
/// The description of the token that `acl.tokens.initial_management` creates.
pub const INITIAL_TOKEN: &str = "Initial Management Token";

/// The permissions of a token or a role, as links.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AclGrants {
    /// The ids of policies.
    pub policies: Vec<Uuid>,
    /// The ids of roles. Empty in a role.
    pub roles: Vec<Uuid>,
    /// Services, with all permissions that their instances need.
    pub services: Vec<ServiceIdentity>,
    /// Nodes, with all permissions that their agents need.
    pub nodes: Vec<NodeIdentity>,
}

/// The permissions of a service's instances.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ServiceIdentity {
    pub name: String,
    /// The datacenters where they apply. Empty for all.
    pub datacenters: Vec<String>,
}

/// The permissions of a node's agent.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NodeIdentity {
    pub name: String,
    /// The datacenter where they apply.
    pub datacenter: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AclToken {
    /// The secret that clients send. It never changes.
    pub secret: Secret,
    /// A text for people.
    pub description: String,
    pub grants: AclGrants,
    /// Whether it belongs to one datacenter. This never changes.
    pub local: bool,
    /// The time of creation in milliseconds since 1970, for people.
    pub created: u64,
    /// The time of expiry in milliseconds since 1970. It is refused from then on, and deleted at [`TokenRow::until`].
    pub ends: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AclPolicy {
    /// The name. It must be unique without regard to case.
    pub name: String,
    /// A text for people.
    pub description: String,
    pub rules: String,
    /// The datacenters where it applies. Empty for all.
    pub datacenters: Vec<String>,
}

/// A role: permissions that several tokens share.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AclRole {
    /// The name. It must be unique without regard to case.
    pub name: String,
    /// A text for people.
    pub description: String,
    pub grants: AclGrants,
}

/// The row of a token. Its key is the accessor id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRow {
    pub token: AclToken,
    /// The log time at which it expires.
    pub until: Option<LogTime>,
    /// The revision that created it.
    pub create_index: u64,
    /// The revision of its last change.
    pub modify_index: u64,
}

/// The row of a policy. Its key is the id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyRow {
    pub policy: AclPolicy,
    pub create_index: u64,
    pub modify_index: u64,
}

/// The row of a role. Its key is the id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleRow {
    /// The role.
    pub role: AclRole,
    pub create_index: u64,
    pub modify_index: u64,
}

impl TokenRow {
    /// Whether it has expired, by the log time of a state or by a clock in milliseconds since 1970.
    pub fn has_expired(&self, state: &State, now: impl FnOnce() -> u64) -> bool {
        self.life(state, now) == Some(Duration::ZERO)
    }

    /// The longest time that the token can have left, by log time and by the clock `now`, whichever is less: log time
    /// stands still without entries, and a clock can be behind. `None` if it never expires.
    pub fn life(&self, state: &State, now: impl FnOnce() -> u64) -> Option<Duration> {
        let by_log = self.until?.0.saturating_sub(state.log_time.0);
        Some(Duration::from_millis(self.token.ends.map_or(by_log, |ends| by_log.min(ends.saturating_sub(now())))))
    }

    /// A restored token keeps the log time that it had left.
    pub(super) fn restored(&self, at: &RestoreContext<'_>) -> Option<TokenRow> {
        let then = if keeps_acl(at) { at.current.log_time } else { at.backup.log_time };
        let until = self.until.map(|until| at.now + Duration::from_millis(until.0.saturating_sub(then.0)));
        Some(TokenRow { until, create_index: at.revision, modify_index: at.revision, ..self.clone() })
    }
}

stored!(TokenRow, "token row", version 1);

stored!(PolicyRow, "policy row", version 1);

stored!(RoleRow, "role row", version 1);

impl TableRow for TokenRow {
    const TABLE: u8 = table::id::TOKENS;

    fn overhead(&self) -> u64 {
        self.token.grants.overhead()
    }
}

impl TableRow for PolicyRow {
    const TABLE: u8 = table::id::POLICIES;

    fn changed(&self) -> u64 {
        self.modify_index
    }
}

impl TableRow for RoleRow {
    const TABLE: u8 = table::id::ROLES;

    fn overhead(&self) -> u64 {
        self.role.grants.overhead()
    }
}

/// A change of access control. New variants are added at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AclChange {
    /// Creates what is missing of the built-in policies and tokens. A token exists if its accessor id or its secret
    /// exists.
    Initialize {
        /// Policies, by id.
        policies: Vec<(Uuid, AclPolicy)>,
        /// Tokens, by accessor id.
        tokens: Vec<(Uuid, AclToken)>,
    },
    /// Creates the first token with all permissions. This works only once.
    Bootstrap {
        /// The accessor id.
        accessor: Uuid,
        token: AclToken,
        /// The revision of the last bootstrap, to allow another one. Only the operator of a server can provide it.
        reset: Option<u64>,
    },
    /// Creates or replaces a token.
    SetToken {
        /// The accessor id. For a new token, the proposer draws it.
        accessor: Uuid,
        /// Whether the token must be new. Otherwise it must exist.
        new: bool,
        /// The token. If it exists, an empty secret means the old one, and its times do not change.
        token: AclToken,
        /// The time until a new token expires.
        life: Option<Duration>,
    },
    /// Creates or replaces a policy.
    SetPolicy {
        /// The id. For a new policy, the proposer draws it.
        id: Uuid,
        /// Whether the policy must be new. Otherwise it must exist.
        new: bool,
        policy: AclPolicy,
    },
    /// Creates or replaces a role.
    SetRole {
        /// The id. For a new role, the proposer draws it.
        id: Uuid,
        /// Whether the role must be new. Otherwise it must exist.
        new: bool,
        role: AclRole,
    },
    /// Deletes a token. The reply is `false` if it does not exist, also for the next two.
    DropToken(Uuid),
    DropPolicy(Uuid),
    DropRole(Uuid),
    /// [`AclChange::SetToken`] with an extension. That one leaves a token without templated policies.
    SetExtendedToken {
        accessor: Uuid,
        new: bool,
        token: AclToken,
        life: Option<Duration>,
        extension: AclExtension,
    },
    /// [`AclChange::SetRole`] with templated policies.
    SetExtendedRole {
        id: Uuid,
        new: bool,
        role: AclRole,
        templates: Vec<TemplatedPolicy>,
    },
    /// Creates or replaces an auth method.
    SetAuthMethod(AuthMethod),
    /// Deletes an auth method, with its binding rules and its tokens.
    DropAuthMethod(String),
    SetBindingRule {
        id: Uuid,
        new: bool,
        rule: BindingRule,
    },
    DropBindingRule(Uuid),
    Identity(IdentityChange),
}

impl AclChange {
    /// A change of a token or a role with an extension. Without one it stays as it is.
    pub fn extended(self, extension: AclExtension) -> AclChange {
        match self {
            _ if extension.is_empty() => self,
            AclChange::SetToken { accessor, new, token, life } => {
                AclChange::SetExtendedToken { accessor, new, token, life, extension }
            }
            AclChange::SetRole { id, new, role } => {
                AclChange::SetExtendedRole { id, new, role, templates: extension.templates }
            }
            other => other,
        }
    }

    /// Whether the state lacks something that [`AclChange::Initialize`] creates.
    pub fn is_missing(&self, state: &State) -> bool {
        let (AclChange::Initialize { policies, tokens }, None) = (self, state.replicas.acl()) else { return false };
        let acl = &state.acl;
        policies.iter().any(|(id, _)| acl.policy(*id).is_none())
            || tokens.iter().any(|(id, token)| acl.token(*id).is_none() && acl.by_secret(&token.secret.0).is_none())
    }
}

/// All tokens, policies and roles.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct AclTables {
    pub(super) tokens: Table<TokenRow>,
    pub(super) policies: Table<PolicyRow>,
    pub(super) roles: Table<RoleRow>,
    pub(super) extensions: Table<AclExtension>,
    pub(super) identities: Table<TokenPrincipal>,
    pub(super) auth_methods: Table<IndexedRow<AuthMethod>>,
    pub(super) binding_rules: Table<IndexedRow<BindingRule>>,
    // Lookups that are computed from the rows, and not stored.
    by_secret: OrdMap<Key, Uuid>,
    by_end: OrdSet<(LogTime, Uuid)>,
    policy_names: OrdMap<Key, Uuid>,
    role_names: OrdMap<Key, Uuid>,
    links: links::AclLinkIndex,
}

impl AclTables {
    /// The token with this accessor id.
    pub fn token(&self, accessor: Uuid) -> Option<&Arc<TokenRow>> {
        self.tokens.get(accessor.as_bytes())
    }

    /// The token with this secret, and its accessor id.
    pub fn by_secret(&self, secret: &str) -> Option<(Uuid, &Arc<TokenRow>)> {
        let accessor = self.accessor_of(secret)?;
        Some((accessor, self.token(accessor)?))
    }

    /// The policy with this id.
    pub fn policy(&self, id: Uuid) -> Option<&Arc<PolicyRow>> {
        self.policies.get(id.as_bytes())
    }

    /// The role with this id.
    pub fn role(&self, id: Uuid) -> Option<&Arc<RoleRow>> {
        self.roles.get(id.as_bytes())
    }

    /// The newest change of a token, of its roles and of their policies. `None` if one of them does not exist.
    pub fn changed_at(&self, accessor: Uuid) -> Option<u64> {
        let token = self.token(accessor)?;
        let of_policies = |grants: &AclGrants, newest: u64| {
            grants.policies.iter().try_fold(newest, |newest, id| Some(newest.max(self.policy(*id)?.modify_index)))
        };
        token.token.grants.roles.iter().try_fold(of_policies(&token.token.grants, token.modify_index)?, |newest, id| {
            let row = self.role(*id)?;
            of_policies(&row.role.grants, newest.max(row.modify_index))
        })
    }

    /// The ids of all rows that decide the permissions of a token: the token, its roles, and the policies of both. A
    /// deleted row counts, too.
    pub fn sources_of(&self, accessor: Uuid) -> BTreeSet<Uuid> {
        let mut sources = BTreeSet::from([accessor]);
        if let Some(AclGrants { policies, roles, .. }) = self.token(accessor).map(|row| &row.token.grants) {
            let of_roles = roles.iter().filter_map(|id| self.role(*id)).flat_map(|row| &row.role.grants.policies);
            sources.extend(policies.iter().chain(roles).chain(of_roles));
        }
        sources
    }

    /// The id of the policy with this name.
    pub fn policy_named(&self, name: &str) -> Option<Uuid> {
        self.policy_names.get(&node_key(name)).copied()
    }

    /// The id of the role with this name.
    pub fn role_named(&self, name: &str) -> Option<Uuid> {
        self.role_names.get(&node_key(name)).copied()
    }

    /// All tokens, by accessor id.
    pub fn all_tokens(&self) -> impl Iterator<Item = (Uuid, &Arc<TokenRow>)> {
        rows(&self.tokens)
    }

    /// All policies, by id.
    pub fn all_policies(&self) -> impl Iterator<Item = (Uuid, &Arc<PolicyRow>)> {
        rows(&self.policies)
    }

    /// The policies that have changed after a revision, by id.
    pub(crate) fn policies_since(&self, revision: u64) -> impl Iterator<Item = (Uuid, &Arc<PolicyRow>)> {
        self.policies.newer(b"", revision).map(|(key, row)| (id_of(key), row))
    }

    /// The policies with an id above `last`, which need not exist any more.
    pub(crate) fn policies_after(&self, last: Uuid) -> impl Iterator<Item = (Uuid, &Arc<PolicyRow>)> {
        self.policies.prefix(b"", Some(last.as_bytes())).map(|(key, row)| (id_of(key), row))
    }

    /// All roles, by id.
    pub fn all_roles(&self) -> impl Iterator<Item = (Uuid, &Arc<RoleRow>)> {
        rows(&self.roles)
    }

    /// When the next token expires.
    pub(super) fn next_end(&self) -> Option<LogTime> {
        self.by_end.get_min().map(|(until, _)| *until)
    }

    pub(super) fn load_token(&mut self, key: Key, row: TokenRow) {
        let accessor = id_of(&key);
        self.remove_token(accessor);
        self.by_secret.insert(Key::from(&*row.token.secret.0), accessor);
        if let Some(until) = row.until {
            self.by_end.insert((until, accessor));
        }
        self.links.add(TokenRow::TABLE, accessor, row.token.grants.links());
        self.tokens.insert(key, row);
    }

    pub(super) fn load_policy(&mut self, key: Key, row: PolicyRow) {
        let id = id_of(&key);
        self.remove_policy(id);
        self.policy_names.insert(node_key(&row.policy.name), id);
        self.policies.insert(key, row);
    }

    pub(super) fn load_role(&mut self, key: Key, row: RoleRow) {
        let id = id_of(&key);
        self.remove_role(id);
        self.role_names.insert(node_key(&row.role.name), id);
        self.links.add(RoleRow::TABLE, id, row.role.grants.links());
        self.roles.insert(key, row);
    }

    /// Makes the tokens of an [`AclChange::Initialize`] the only ones that a secret finds. All others can still be listed.
    pub(super) fn accept_only(&mut self, initial_acl: AclChange, revision: u64) {
        self.by_secret = OrdMap::default();
        let AclChange::Initialize { policies, tokens } = initial_acl else { return };
        let (create_index, modify_index) = (revision, revision);
        for (id, policy) in policies {
            self.load_policy(key_of(id), PolicyRow { policy, create_index, modify_index });
        }
        for (accessor, token) in tokens {
            // The anonymous token exists already, and must lose its templated policies too.
            self.drop_token(accessor);
            self.load_token(key_of(accessor), TokenRow { token, until: None, create_index, modify_index });
        }
    }

    fn remove_token(&mut self, accessor: Uuid) -> bool {
        let Some(old) = self.tokens.remove(accessor.as_bytes()) else { return false };
        self.links.remove(TokenRow::TABLE, accessor, old.token.grants.links());
        self.by_secret.remove(old.token.secret.0.as_bytes());
        if let Some(until) = old.until {
            self.by_end.remove(&(until, accessor));
        }
        true
    }

    /// Deletes a token with its extension and its identity.
    pub(super) fn drop_token(&mut self, accessor: Uuid) -> bool {
        self.identities.remove(accessor.as_bytes());
        self.extend(AclExtensionOwner::Token(accessor), AclExtension::default());
        self.remove_token(accessor)
    }

    fn drop_role(&mut self, id: Uuid) -> bool {
        self.extend(AclExtensionOwner::Role(id), AclExtension::default());
        self.remove_role(id)
    }

    fn remove_policy(&mut self, id: Uuid) -> bool {
        let old = self.policies.remove(id.as_bytes());
        old.map(|old| self.policy_names.remove(&node_key(&old.policy.name))).is_some()
    }

    fn remove_role(&mut self, id: Uuid) -> bool {
        let Some(old) = self.roles.remove(id.as_bytes()) else { return false };
        self.links.remove(RoleRow::TABLE, id, old.role.grants.links());
        self.role_names.remove(&node_key(&old.role.name));
        true
    }

    /// Refuses too many links, and links to missing policies or roles.
    fn check(&self, grants: &AclGrants) -> Result<()> {
        let AclGrants { policies, roles, services, nodes } = grants;
        if [policies.len(), roles.len(), services.len(), nodes.len()].into_iter().any(|links| links > MAX_ACL_LINKS) {
            return Err(Refusal::TooManyAclLinks);
        }
        if let Some(id) = policies.iter().find(|id| self.policy(**id).is_none()) {
            return Err(Refusal::PolicyNotFound { id: *id });
        }
        if let Some(id) = roles.iter().find(|id| self.role(**id).is_none()) {
            return Err(Refusal::RoleNotFound { id: *id });
        }
        services.iter().try_for_each(|service| named(Entity::ServiceIdentity, &service.name))?;
        nodes.iter().try_for_each(|node| named(Entity::NodeIdentity, &node.name))
    }
}

impl State {
    /// The tokens, policies and roles.
    pub fn acl(&self) -> &AclTables {
        &self.acl
    }

    /// The revision at which the first token with all permissions was created. 0 if there was none yet.
    pub fn bootstrapped(&self) -> u64 {
        self.indexes.of(WatchSubject::Bootstrap)
    }

    /// Executes a change.
    pub(super) fn change_acl(&mut self, change: &AclChange, step: &mut CommandExecution<'_>) -> Result<bool> {
        match change {
            AclChange::Initialize { policies, tokens } => self.initialize_acl(policies, tokens, step),
            AclChange::Bootstrap { accessor, token, reset } => self.bootstrap_acl(*accessor, token, *reset, step),
            AclChange::SetToken { accessor, new, token, life } => {
                self.extend_token(*accessor, *new, &AclExtension::default())?;
                self.set_token(*accessor, *new, token, *life, step)
            }
            AclChange::SetExtendedToken { accessor, new, token, life, extension } => {
                self.extend_token(*accessor, *new, extension)?;
                self.set_token(*accessor, *new, token, *life, step)
            }
            AclChange::Identity(change) => self.change_identity(change, step),
            AclChange::SetPolicy { id, new, policy } => self.set_policy(*id, *new, policy, step),
            AclChange::SetRole { id, new, role } => self.set_role(*id, *new, (role, &[]), step),
            AclChange::SetExtendedRole { id, new, role, templates } => {
                self.set_role(*id, *new, (role, templates), step)
            }
            AclChange::SetAuthMethod(method) => {
                self.acl.set_auth_method(method, self.semantics().max_description(), step)
            }
            AclChange::DropAuthMethod(name) => Ok(self.drop_auth_method(name, step)),
            AclChange::SetBindingRule { id, new, rule } => {
                self.acl.set_binding_rule((*id, *new), rule, self.semantics().max_description(), step)
            }
            AclChange::DropBindingRule(id) => Ok(self.acl.remove_binding_rule(*id) && touch(*id, step)),
            AclChange::DropToken(ANONYMOUS) => Err(Refusal::AnonymousTokenDeleted),
            AclChange::DropPolicy(MANAGEMENT | READ_ONLY) => Err(Refusal::BuiltInPolicyDeleted),
            AclChange::DropToken(accessor) => Ok(self.acl.drop_token(*accessor) && revoke(*accessor, step)),
            AclChange::DropPolicy(id) => Ok(self.acl.remove_policy(*id) && revoke(*id, step)),
            AclChange::DropRole(id) => Ok(self.acl.drop_role(*id) && revoke(*id, step)),
        }
    }

    /// Creates those of these policies and tokens that are missing. Returns whether anything has changed.
    fn initialize_acl(
        &mut self,
        policies: &[(Uuid, AclPolicy)],
        tokens: &[(Uuid, AclToken)],
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        for (id, policy) in policies {
            if self.acl.policy(*id).is_none() {
                self.set_policy(*id, true, policy, step)?;
            }
        }
        for (accessor, token) in tokens {
            if self.acl.token(*accessor).is_some() || self.acl.by_secret(&token.secret.0).is_some() {
                continue;
            }
            self.set_token(*accessor, true, token, None, step)?;
            // A management token counts as the bootstrap.
            if token.grants.policies.contains(&MANAGEMENT) {
                step.touch(WatchSubject::Bootstrap, key_of(*accessor));
            }
        }
        Ok(step.changed)
    }

    /// Creates the first management token. To do that again, `reset` must be the revision of the last bootstrap.
    fn bootstrap_acl(
        &mut self,
        accessor: Uuid,
        token: &AclToken,
        reset: Option<u64>,
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        let last = self.bootstrapped();
        if last > 0 && reset != Some(last) {
            return Ok(false);
        }
        self.set_token(accessor, true, token, None, step)?;
        step.touch(WatchSubject::Bootstrap, key_of(accessor));
        Ok(true)
    }

    /// Deletes up to `DUE_TOKENS` expired tokens. The leader proposes this again while more are due.
    pub(super) fn end_tokens(&mut self, step: &mut CommandExecution<'_>) {
        for _ in 0..DUE_TOKENS {
            let due = self.acl.by_end.get_min().filter(|(until, _)| *until <= step.time).copied();
            let Some((_, accessor)) = due else { break };
            self.acl.drop_token(accessor);
            revoke(accessor, step);
        }
    }

    /// Stores a token's extension: its templated policies and its auth method. An existing token keeps its auth method.
    fn extend_token(&mut self, accessor: Uuid, new: bool, extension: &AclExtension) -> Result<()> {
        extension.check()?;
        let mut extension = extension.clone();
        match &extension.auth_method {
            Some(name) if new => self.acl.require_auth_method(name)?,
            None if new => {}
            _ => extension.auth_method = self.acl.auth_method_of(accessor).map(String::from),
        }
        self.acl.extend(AclExtensionOwner::Token(accessor), extension);
        Ok(())
    }

    fn set_token(
        &mut self,
        accessor: Uuid,
        new: bool,
        token: &AclToken,
        life: Option<Duration>,
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        let old = fresh_or_there(Entity::Token, accessor, new, self.acl.token(accessor))?;
        self.acl.check(&token.grants)?;
        bounded(Field::Description, &token.description, self.semantics().max_description())?;
        let row = match old {
            None => {
                let secret = &token.secret.0;
                if secret.is_empty() || secret.len() > MAX_SECRET {
                    return Err(Refusal::InvalidSecretLength);
                }
                if self.acl.by_secret(secret).is_some() {
                    return Err(Refusal::SecretTaken);
                }
                let until = life.map(|life| step.time + life);
                TokenRow { token: token.clone(), until, create_index: step.revision, modify_index: step.revision }
            }
            Some(old) if !token.secret.0.is_empty() && token.secret != old.token.secret => {
                return Err(Refusal::SecretChanged);
            }
            Some(old) if token.local != old.token.local => {
                return Err(Refusal::TokenLocalityChanged);
            }
            Some(old) => {
                let AclToken { secret, created, ends, .. } = old.token.clone();
                let token = AclToken { secret, created, ends, ..token.clone() };
                TokenRow { token, until: old.until, create_index: old.create_index, modify_index: step.revision }
            }
        };
        self.acl.load_token(key_of(accessor), row);
        Ok(if new { touch(accessor, step) } else { revoke(accessor, step) })
    }

    fn set_policy(&mut self, id: Uuid, new: bool, policy: &AclPolicy, step: &mut CommandExecution<'_>) -> Result<bool> {
        let old = fresh_or_there(Entity::Policy, id, new, self.acl.policy(id))?;
        let create_index = old.map_or(step.revision, |old| old.create_index);
        if old.is_some_and(|old| [MANAGEMENT, READ_ONLY].contains(&id) && old.policy.rules != policy.rules) {
            return Err(Refusal::BuiltInPolicyChanged);
        }
        named(Entity::Policy, &policy.name)?;
        bounded(Field::Description, &policy.description, self.semantics().max_description())?;
        bounded(Field::Rules, &policy.rules, MAX_POLICY)?;
        if policy.datacenters.len() > MAX_ACL_LINKS {
            return Err(Refusal::TooManyPolicyDatacenters);
        }
        free(Entity::Policy, &policy.name, self.acl.policy_named(&policy.name), id)?;
        let row = PolicyRow { policy: policy.clone(), create_index, modify_index: step.revision };
        self.acl.load_policy(key_of(id), row);
        Ok(if new { touch(id, step) } else { revoke(id, step) })
    }

    fn set_role(
        &mut self,
        id: Uuid,
        new: bool,
        (role, templates): (&AclRole, &[TemplatedPolicy]),
        step: &mut CommandExecution<'_>,
    ) -> Result<bool> {
        let old = fresh_or_there(Entity::Role, id, new, self.acl.role(id))?;
        let create_index = old.map_or(step.revision, |old| old.create_index);
        named(Entity::Role, &role.name)?;
        bounded(Field::Description, &role.description, self.semantics().max_description())?;
        if !role.grants.roles.is_empty() {
            return Err(Refusal::RoleWithRoles);
        }
        self.acl.check(&role.grants)?;
        free(Entity::Role, &role.name, self.acl.role_named(&role.name), id)?;
        let row = RoleRow { role: role.clone(), create_index, modify_index: step.revision };
        let extension = AclExtension { auth_method: None, templates: templates.into() };
        extension.check()?;
        self.acl.extend(AclExtensionOwner::Role(id), extension);
        self.acl.load_role(key_of(id), row);
        Ok(if new { touch(id, step) } else { revoke(id, step) })
    }
}

fn rows<R: TableRow>(table: &Table<R>) -> impl Iterator<Item = (Uuid, &Arc<R>)> {
    table.prefix(b"", None).map(|(key, row)| (id_of(key), row))
}

pub(super) fn id_of(key: &Key) -> Uuid {
    Uuid::from_slice(key.as_bytes()).unwrap_or_default()
}

/// Wakes the reads of a token, a policy or a role. It always returns `true`, which callers pass on as their reply.
fn touch(id: Uuid, step: &mut CommandExecution<'_>) -> bool {
    step.touch(WatchSubject::Acl, key_of(id));
    true
}

/// Like `touch`, for a change or a deletion that can take permissions away. Writes whose permissions were checked
/// before it are checked again.
fn revoke(id: Uuid, step: &mut CommandExecution<'_>) -> bool {
    step.touch(WatchSubject::Revoked, key_of(id));
    touch(id, step)
}

/// The existing row. Fails if the row must be new but exists, or must exist but is missing.
fn fresh_or_there<R>(what: Entity, id: Uuid, new: bool, old: Option<&Arc<R>>) -> Result<Option<&Arc<R>>> {
    match old {
        Some(_) if new => Err(Refusal::AclIdTaken { id, what }),
        None if !new => Err(Refusal::AclRowNotFound { what, id }),
        old => Ok(old),
    }
}

fn named(what: Entity, name: &str) -> Result<()> {
    if name.is_empty() { Err(Refusal::EmptyAclName { what }) } else { bounded(Field::Name, name, MAX_NAME) }
}

fn bounded(what: Field, text: &str, limit: usize) -> Result<()> {
    if text.len() > limit { Err(Refusal::AclFieldTooLong { what, limit }) } else { Ok(()) }
}

/// Refuses a name that another row than `id` has. `owner` is the row with that name, if there is one.
fn free(what: Entity, name: &str, owner: Option<Uuid>, id: Uuid) -> Result<()> {
    match owner {
        Some(owner) if owner != id => Err(Refusal::AclNameTaken { name: name.into(), what, owner }),
        _ => Ok(()),
    }
}

//! Finds the permissions of a token in the state, and creates the first policies and tokens.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use uuid::Uuid;

use super::compiled::CompiledRulesCache;
use super::secondary::{SecondaryDatacenterAcl, TokenResolution, TokenResolver};
use crate::acl::{
    AccessLevel, AclResource, AclRules, Authorizer, FilteredByAclFlag, PermissionDenied, Permissions, TokenBearer,
};
use crate::secret::Secret;
use crate::state::acl::{
    ANONYMOUS, AclChange, AclGrants, AclPolicy, AclToken, INITIAL_TOKEN, MANAGEMENT, PolicyRow, READ_ONLY, TokenRow,
};
use crate::state::{AclMode, State, WatchSubject};

/// Stored policies that one request examines for a warning in the log. After a start or a restore, all are due.
const POLICIES_AT_ONCE: usize = 8;

/// The rules of a policy that gives the same access to everything.
fn everything(access: AccessLevel) -> String {
    let level = access.name();
    let rule = |resource: &AclResource| match resource.has_names() {
        true => format!("{}_prefix \"\" {{\n  policy = \"{level}\"\n}}\n", resource.name()),
        false => format!("{} = \"{level}\"\n", resource.name()),
    };
    AclResource::ALL.iter().map(rule).collect()
}

/// What every cluster with access control has: the built-in policies, the anonymous token, and a first token with all
/// permissions, if the configuration has its secret. `management` is its accessor and that secret.
pub fn initial_acl(management: Option<(Uuid, Secret)>, created: u64) -> AclChange {
    let policy = |name: &str, description: &str, access| AclPolicy {
        name: name.into(),
        description: description.into(),
        rules: everything(access),
        datacenters: Vec::new(),
    };
    let policies = vec![
        (MANAGEMENT, policy("global-management", "Allows everything", AccessLevel::Write)),
        (READ_ONLY, policy("builtin/global-read-only", "Allows to read everything", AccessLevel::Read)),
    ];
    let anonymous = AclToken {
        secret: Secret("anonymous".into()),
        description: "Anonymous Token".into(),
        created,
        ..AclToken::default()
    };
    let first = management.map(|(accessor, secret)| (accessor, manager(secret, INITIAL_TOKEN, created)));
    AclChange::Initialize { policies, tokens: [(ANONYMOUS, anonymous)].into_iter().chain(first).collect() }
}

/// A token with all permissions.
pub fn manager(secret: Secret, description: &str, created: u64) -> AclToken {
    let grants = AclGrants { policies: vec![MANAGEMENT], ..AclGrants::default() };
    AclToken { secret, description: description.into(), grants, created, ..AclToken::default() }
}

/// What a node does if it cannot learn the current permissions of a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DownPolicy {
    /// Everybody has all permissions.
    Allow,
    /// Nobody has any permissions.
    Deny,
    /// The cached permissions continue to apply.
    Extend,
}

/// No token has this secret. Go programs compare the whole text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnknownToken;

impl fmt::Display for UnknownToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(crate::api::phrase::ACL_NOT_FOUND)
    }
}

impl std::error::Error for UnknownToken {}

/// The token with this secret, and its accessor id. An empty secret means the anonymous token.
pub(super) fn token<'a>(state: &'a State, secret: &str) -> Option<(Uuid, &'a TokenRow)> {
    let acl = state.acl();
    let found =
        if secret.is_empty() { acl.token(ANONYMOUS).map(|row| (ANONYMOUS, row)) } else { acl.by_secret(secret) };
    found.map(|(accessor, row)| (accessor, &**row))
}

/// The cluster, as one of its servers sees it.
pub trait ClusterView: fmt::Debug + Send + Sync {
    /// [`State::acl_mode`] of this server's newest state.
    fn acl_mode(&self) -> AclMode;

    /// Whether this server has had the cluster's newest state at some moment since its start.
    fn has_caught_up(&self) -> bool;

    /// The time that the clocks of the servers agree on, in milliseconds since 1970.
    fn time(&self) -> u64;

    /// Whether this server has the tokens of a primary datacenter or is prepared for them, also without `acl.enabled`.
    fn expects_copy(&self) -> bool {
        false
    }
}

/// Finds the permissions of tokens on a node. On a server, the stricter of its configuration and of the state counts.
#[derive(Debug)]
pub struct AccessControl {
    /// `acl.enabled`
    enabled: bool,
    /// `acl.default_policy`: the access if no policy matches.
    otherwise: AccessLevel,
    /// `acl.enable_key_list_policy`: whether listing keys needs the permission `list`.
    pub key_lists: bool,
    /// `acl.down_policy = "async-cache"`: whether a client agent uses expired permissions while it refreshes them.
    pub async_cache: bool,
    everything: Permissions,
    datacenter: String,
    /// The primary datacenter, if it is another one. Only there may the first token be created.
    pub primary: Option<String>,
    compiled: CompiledRulesCache,
    /// The index up to which the stored policies have been checked.
    checked: AtomicU64,
    /// While many are due: the last one that was checked, and the index up to which all will be.
    checking: Mutex<Option<(Uuid, u64)>>,
    /// Set on servers.
    pub(super) secondary: OnceLock<SecondaryDatacenterAcl>,
    /// Also set only on servers.
    cluster: OnceLock<Box<dyn ClusterView>>,
    /// Set on servers of a secondary datacenter.
    pub(super) resolver: OnceLock<Arc<dyn TokenResolver>>,
}

/// Frees the compiled rules of tokens. Each is compiled again at its next use.
pub fn shed_compiled_rules(access: &AccessControl) {
    access.compiled.shed();
}

impl AccessControl {
    /// Access control that is on.
    pub fn new(otherwise: AccessLevel, key_lists: bool, datacenter: &str) -> AccessControl {
        AccessControl {
            enabled: true,
            otherwise,
            key_lists,
            async_cache: false,
            everything: Permissions::everything(),
            datacenter: datacenter.into(),
            primary: None,
            compiled: CompiledRulesCache::default(),
            checked: AtomicU64::new(0),
            checking: Mutex::default(),
            secondary: OnceLock::new(),
            cluster: OnceLock::new(),
            resolver: OnceLock::new(),
        }
    }

    /// Access control that is off in the configuration. A server still enforces that of its cluster.
    pub fn off(datacenter: &str) -> AccessControl {
        AccessControl { enabled: false, ..AccessControl::new(AccessLevel::Write, false, datacenter) }
    }

    /// Tells a server about its cluster.
    pub fn join(&self, cluster: Box<dyn ClusterView>) {
        let _ = self.cluster.set(cluster);
    }

    /// What the configuration of this node says.
    pub fn configured_mode(&self) -> AclMode {
        match (self.enabled, self.otherwise) {
            (false, _) => AclMode::Off,
            (true, AccessLevel::Deny) => AclMode::Deny,
            (true, _) => AclMode::Allow,
        }
    }

    /// What this node enforces.
    pub fn mode(&self) -> AclMode {
        match (self.configured_mode(), self.cluster.get()) {
            (local, Some(cluster)) if local < AclMode::Deny => local.max(cluster.acl_mode()),
            (local, _) => local,
        }
    }

    /// The clock that ends tokens. 0 on a node that has none.
    pub fn time(&self) -> u64 {
        self.cluster.get().map_or(0, |cluster| cluster.time())
    }

    /// The same in a secondary datacenter, if there is a primary one.
    pub fn secondary_to(self, primary: Option<String>) -> AccessControl {
        AccessControl { primary, ..self }
    }

    /// Whether the tokens that count here come from another datacenter.
    pub fn is_secondary(&self) -> bool {
        self.primary.is_some() || self.cluster.get().is_some_and(|cluster| cluster.expects_copy() && self.is_on())
    }

    pub fn is_on(&self) -> bool {
        self.enabled || self.mode() > AclMode::Off
    }

    pub fn is_on_in(&self, state: &State) -> bool {
        self.enabled || state.acl_mode() > AclMode::Off
    }

    /// Whether a request needs a check. A server that is new, or has just started, may not know yet that its cluster has
    /// access control. Then the state that serves the request decides.
    pub fn may_be_on(&self) -> bool {
        // In this order, because the server can catch up in between.
        self.enabled
            || self.cluster.get().is_some_and(|cluster| !cluster.has_caught_up() || cluster.acl_mode() > AclMode::Off)
    }

    /// The permissions of the token with this secret. An empty secret means the anonymous token.
    ///
    /// # Errors
    /// No token has this secret, or the token has expired.
    pub fn permissions(&self, state: &State, secret: &str) -> Result<Permissions, UnknownToken> {
        if !self.is_on_in(state) {
            return Ok(self.everything.clone());
        }
        let otherwise = if state.acl_mode() == AclMode::Deny { AccessLevel::Deny } else { self.otherwise };
        // In a secondary datacenter, the primary one may have resolved this token.
        if let Some(TokenResolution { permissions, .. }) =
            self.resolver_for(state, secret).and_then(|it| it.cached(secret))
        {
            return permissions.map(|permissions| permissions.with_default(otherwise)).ok_or(UnknownToken);
        }
        let presented = token(state, secret);
        if let Some(permissions) =
            self.secondary.get().and_then(|secondary| secondary.down_permissions(state, presented))
        {
            return Ok(permissions);
        }
        // Until the anonymous token is created, a request without a token gets only the default access.
        let Some((accessor, row)) = presented else {
            let anonymous =
                secret.is_empty().then(|| Permissions::new(TokenBearer::Anonymous, AclRules::default(), otherwise));
            return anonymous.ok_or(UnknownToken);
        };
        if row.has_expired(state, || self.time()) {
            return Err(UnknownToken);
        }
        self.check_policies(state, state.index_of(WatchSubject::Acl));
        let bearer = if accessor == ANONYMOUS { TokenBearer::Anonymous } else { TokenBearer::Token(accessor) };
        let rules = self.compiled.rules(state.acl(), accessor, &row.token.grants, &self.datacenter);
        Ok(Permissions::sharing(bearer, rules, otherwise))
    }

    /// The longest time for which a token can go on working. `None` if it does not expire.
    pub fn life(&self, state: &State, secret: &str) -> Option<Duration> {
        match self.resolver_for(state, secret).and_then(|resolver| resolver.cached(secret)) {
            Some(resolution) => resolution.life,
            None => token(state, secret)?.1.life(state, || self.time()),
        }
    }

    /// The permissions that a global token has in another datacenter, which sets their default itself.
    pub fn permissions_in(&self, datacenter: &str, state: &State, secret: &str) -> Option<Permissions> {
        let is_valid = |row: &TokenRow| !row.token.local && !row.has_expired(state, || self.time());
        let (accessor, row) = token(state, secret).filter(|(_, row)| is_valid(row))?;
        let bearer = if accessor == ANONYMOUS { TokenBearer::Anonymous } else { TokenBearer::Token(accessor) };
        let rules = self.compiled.rules(state.acl(), accessor, &row.token.grants, datacenter);
        Some(Permissions::sharing(bearer, rules, AccessLevel::Deny))
    }

    /// What the owner of a token may see of this state.
    ///
    /// # Errors
    /// As [`AccessControl::permissions`].
    pub fn authorizer(
        &self,
        state: &State,
        secret: &str,
        filtered: &FilteredByAclFlag,
    ) -> Result<Authorizer, UnknownToken> {
        Ok(match self.is_on_in(state) {
            true => Authorizer::new(self.permissions(state, secret)?, filtered.clone()),
            false => Authorizer::open_with(self.everything.clone(), filtered.clone()),
        })
    }

    /// The same for a protocol that cannot refuse a request: an unknown token sees nothing.
    pub fn authorizer_or_deny(&self, state: &State, secret: &str, filtered: &FilteredByAclFlag) -> Authorizer {
        let nothing = || Permissions::new(TokenBearer::Anonymous, AclRules::default(), AccessLevel::Deny);
        self.authorizer(state, secret, filtered).unwrap_or_else(|_| Authorizer::new(nothing(), filtered.clone()))
    }

    /// With `acl.enable_key_list_policy`, requesting the keys with a prefix needs the permission `list` to it.
    ///
    /// # Errors
    /// The permission is missing.
    pub fn authorize_listing(&self, authorizer: &Authorizer, prefix: &[u8]) -> Result<(), PermissionDenied> {
        if self.key_lists { authorizer.demand(AclResource::Key, prefix, AccessLevel::List) } else { Ok(()) }
    }

    /// Warns once about each version of a policy that needs to be rewritten.
    fn check_policies(&self, state: &State, index: u64) {
        if self.checked.load(Ordering::Relaxed) >= index {
            return;
        }
        for (id, row) in self.next_unchecked(state, index) {
            if let Err(reason) = AclRules::check_storable(&row.policy.rules) {
                tracing::warn!(policy = row.policy.name, %id, %reason, "rewrite this policy with quorate acl policy update");
            }
        }
    }

    /// Takes at most `POLICIES_AT_ONCE` of the policies that have changed since they were checked. It takes none while
    /// another request is doing so.
    fn next_unchecked<'a>(&self, state: &'a State, index: u64) -> Vec<(Uuid, &'a Arc<PolicyRow>)> {
        let Ok(mut checking) = self.checking.try_lock() else { return Vec::new() };
        let checked = self.checked.load(Ordering::Relaxed);
        let (last, mut until) = checking.take().unwrap_or((Uuid::nil(), index));
        let mut due = Vec::from_iter(state.acl().policies_since(checked).take(POLICIES_AT_ONCE + 1));
        // Too many are due for one request. Then successive requests walk through all policies by id, and `checking`
        // remembers the place until the walk ends.
        if due.len() > POLICIES_AT_ONCE {
            due = state.acl().policies_after(last).take(POLICIES_AT_ONCE).collect();
            *checking = due.get(POLICIES_AT_ONCE - 1).map(|(id, _)| (*id, until));
            due.retain(|(_, row)| checked < row.modify_index && row.modify_index <= until);
        } else {
            until = index;
        }
        if checking.is_none() {
            self.checked.fetch_max(until, Ordering::Relaxed);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::state::acl::{AclRole, NodeIdentity, ServiceIdentity};
    use crate::state::{Command, CommandEntry, CommandReply, LogTime};

    fn apply(state: &mut State, time: u64, change: AclChange) -> CommandReply {
        let command = Command::Acl(Box::new(change));
        state.apply(1, &CommandEntry::new(LogTime(time), command), &mut Vec::new()).reply.unwrap()
    }

    fn token(secret: &str, grants: AclGrants) -> AclChange {
        let token = AclToken { secret: Secret(secret.into()), grants, ..AclToken::default() };
        AclChange::SetToken { accessor: Uuid::from_u128(secret.len() as u128 * 100), new: true, token, life: None }
    }

    #[test]
    fn many_policies_are_checked_in_steps_and_each_once() {
        let (mut state, control) = (State::default(), AccessControl::new(AccessLevel::Deny, false, "dc1"));
        for numbers in [1..=30, 31..=32, 33..=50] {
            for number in numbers.clone() {
                let policy = AclPolicy { name: format!("p{number}"), ..AclPolicy::default() };
                apply(&mut state, 0, AclChange::SetPolicy { id: Uuid::from_u128(100 + number), new: true, policy });
            }
            let steps = [(); 10].map(|()| control.next_unchecked(&state, state.index_of(WatchSubject::Acl)));
            assert!(steps.iter().all(|step| step.len() <= POLICIES_AT_ONCE));
            assert!(steps.iter().flatten().map(|(id, _)| id.as_u128() - 100).eq(numbers));
        }
    }

    #[test]
    fn rights_follow_policies_roles_and_identities() {
        let (mut state, control) = (State::default(), AccessControl::new(AccessLevel::Deny, false, "dc1"));
        apply(&mut state, 0, initial_acl(None, 0));
        let rules = "key_prefix \"app/\" { policy = \"write\" }";
        let policy =
            |datacenters| AclPolicy { name: "app".into(), rules: rules.into(), datacenters, ..AclPolicy::default() };
        let (policy_id, role_id) = (Uuid::from_u128(50), Uuid::from_u128(51));
        apply(&mut state, 0, AclChange::SetPolicy { id: policy_id, new: true, policy: policy(vec![]) });
        let grants = AclGrants {
            policies: vec![policy_id],
            services: vec![ServiceIdentity { name: "web".into(), datacenters: vec![] }],
            nodes: vec![NodeIdentity { name: "n1".into(), datacenter: "dc2".into() }],
            roles: vec![],
        };
        let role = AclRole { name: "team".into(), grants, ..AclRole::default() };
        apply(&mut state, 0, AclChange::SetRole { id: role_id, new: true, role });
        assert_eq!(
            apply(&mut state, 0, token("s", AclGrants { roles: vec![role_id], ..AclGrants::default() })),
            CommandReply::Done(true)
        );

        let permissions = control.permissions(&state, "s").unwrap();
        assert!(permissions.allows(AclResource::Key, "app/a", AccessLevel::Write));
        assert!(
            permissions.allows(AclResource::Service, "web", AccessLevel::Write)
                && permissions.allows(AclResource::Node, "n1", AccessLevel::Read)
        );
        assert!(!permissions.allows(AclResource::Node, "n1", AccessLevel::Write), "another datacenter's node");
        assert!(!control.permissions(&state, "").unwrap().allows(AclResource::Key, "app/a", AccessLevel::Read));
        assert_eq!(control.permissions(&state, "t").unwrap_err(), UnknownToken);

        apply(&mut state, 0, AclChange::SetPolicy { id: policy_id, new: false, policy: policy(vec!["dc2".into()]) });
        assert!(
            !control.permissions(&state, "s").unwrap().allows(AclResource::Key, "app/a", AccessLevel::Read),
            "at once"
        );
    }

    #[test]
    fn a_token_ends_in_log_time_and_is_deleted_when_time_passes() {
        let (mut state, control) = (State::default(), AccessControl::new(AccessLevel::Deny, false, "dc1"));
        let AclChange::SetToken { accessor, new, token, .. } = token("s", AclGrants::default()) else { panic!() };
        apply(&mut state, 5, AclChange::SetToken { accessor, new, token, life: Some(Duration::from_millis(10)) });
        assert!(control.permissions(&state, "s").is_ok());
        assert_eq!(state.next_due(), Some(LogTime(15)));
        apply(&mut state, 15, initial_acl(None, 0));
        assert_eq!(control.permissions(&state, "s").unwrap_err(), UnknownToken);
        let entry = CommandEntry::new(LogTime(15), Command::LockPass);
        state.apply(1, &entry, &mut Vec::new());
        assert!(state.acl().token(accessor).is_none() && state.next_due().is_none());
    }

    #[test]
    fn a_write_is_refused_only_if_rights_were_taken_away_since_they_were_checked() {
        let mut state = State::default();
        apply(&mut state, 0, initial_acl(None, 0));
        let seen = state.index_of(WatchSubject::Revoked);
        let write = |state: &mut State| {
            let entry =
                CommandEntry { permissions_index: Some(seen), ..CommandEntry::new(LogTime(0), Command::LockPass) };
            state.apply(1, &entry, &mut Vec::new()).reply.unwrap()
        };
        let new = token("s", AclGrants::default());
        let AclChange::SetToken { accessor, .. } = new else { panic!() };
        apply(&mut state, 0, new);
        assert_ne!(write(&mut state), CommandReply::PermissionsChanged, "a new token takes nothing away");
        assert_eq!(apply(&mut state, 0, AclChange::DropToken(accessor)), CommandReply::Done(true));
        assert_eq!(write(&mut state), CommandReply::PermissionsChanged);
    }

    #[test]
    fn the_policy_for_readers_covers_all_protocols_and_takes_nothing_from_a_manager() {
        let control = AccessControl::new(AccessLevel::Deny, false, "dc1");
        for (policies, expected) in
            [(vec![READ_ONLY], AccessLevel::Read), (vec![READ_ONLY, MANAGEMENT], AccessLevel::Write)]
        {
            let mut state = State::default();
            apply(&mut state, 0, initial_acl(None, 0));
            apply(&mut state, 0, token("s", AclGrants { policies, ..AclGrants::default() }));
            let permissions = control.permissions(&state, "s").unwrap();
            for resource in [AclResource::EtcdKey, AclResource::Znode, AclResource::Intention, AclResource::Mesh] {
                assert_eq!(permissions.access(resource, "/x"), expected, "{resource:?}");
            }
        }
    }

    #[test]
    fn what_is_built_in_reads_and_allows_everything_or_to_read_everything() {
        let [manage, read] = [AccessLevel::Write, AccessLevel::Read].map(|access| {
            Permissions::new(TokenBearer::Anonymous, AclRules::parse(&everything(access)).unwrap(), AccessLevel::Deny)
        });
        for resource in AclResource::ALL {
            assert_eq!(
                (manage.access(resource, "x"), read.access(resource, "x")),
                (AccessLevel::Write, AccessLevel::Read)
            );
        }
    }
}

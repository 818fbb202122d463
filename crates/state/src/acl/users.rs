//! The permissions of etcd's users, and of the other clients of that port after `auth enable`.
//!
//! They are [`Permissions`] like those of a token, so the same code authorizes both. Start with
//! [`AccessControl::user_permissions`].
//!
//! A role cannot be translated into a policy, which can express neither arbitrary key ranges nor write-only access.

use std::sync::Arc;

use super::{
    AccessControl, AccessLevel, AclResource, AclRules, PermissionDenied, Permissions, TokenBearer, UnknownToken,
};
use crate::state::etcd::{KeyRange, RangeEnd};
use crate::state::users::{EtcdRole, EtcdUser, ROOT};
use crate::state::{Key, State};

/// The ranges of etcd's keys that the roles of a user permit. Rules cannot express them: they have any two ends, they
/// add up, and writing does not include reading.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PermittedKeyRanges(Vec<Arc<EtcdRole>>);

impl PermittedKeyRanges {
    /// Whether the permissions together leave no gap in a range.
    pub fn cover(&self, range: &KeyRange, wanted: AccessLevel) -> bool {
        // No key is empty, so etcd's clients begin the range of all keys with a zero byte.
        let mut next = range.from.clone().max("\0".into());
        if range.end == RangeEnd::Single {
            return self.permitted(wanted).any(|permitted_range| permitted_range.contains(next.as_bytes()));
        }
        let overlaps = |permitted_range: &&KeyRange| {
            permitted_range.contains(next.as_bytes()) || range.contains(permitted_range.from.as_bytes())
        };
        let mut overlapping = Vec::from_iter(self.permitted(wanted).filter(overlaps));
        overlapping.sort_by(|one, other| one.from.cmp(&other.from));
        for permitted_range in overlapping {
            if permitted_range.contains(next.as_bytes()) {
                let Some(end) = key_after(permitted_range).filter(|end| range.contains(end.as_bytes())) else {
                    return true;
                };
                next = end;
            }
        }
        false
    }

    /// As [`RuleLayers::boundaries`](super::layers::RuleLayers::boundaries).
    pub fn boundaries(&self) -> impl Iterator<Item = Vec<u8>> {
        let ranges = self.0.iter().flat_map(|role| &role.permissions).map(|permission| &permission.range);
        ranges.flat_map(|range| [Some(range.from.clone()), key_after(range)]).flatten().map(|key| key.as_bytes().into())
    }

    fn permitted(&self, wanted: AccessLevel) -> impl Iterator<Item = &KeyRange> {
        let permissions = self.0.iter().flat_map(|role| &role.permissions);
        permissions
            .filter(move |it| if wanted == AccessLevel::Write { it.writes } else { it.reads })
            .map(|it| &it.range)
    }
}

fn key_after(range: &KeyRange) -> Option<Key> {
    match &range.end {
        RangeEnd::Single => Some(Key::from(&[range.from.as_bytes(), &[0]].concat()[..])),
        RangeEnd::Before(end) => Some(end.clone()),
        RangeEnd::Open => None,
    }
}

impl AccessControl {
    pub fn user_permissions(&self, state: &State, user: &EtcdUser) -> Permissions {
        let bearer = TokenBearer::Token(user.id);
        let mut rules = self.public_rules(state);
        if !user.has_role(ROOT) {
            let roles = user.roles.iter().filter_map(|name| state.users().role(name).cloned());
            return Permissions::with_ranges(bearer, rules, PermittedKeyRanges(roles.collect()));
        }
        rules.join(&AclRules::beginning(AclResource::EtcdKey, "", AccessLevel::Write));
        rules.join(&AclRules::beginning(AclResource::Agent, "", AccessLevel::Read));
        rules.join(&AclRules::one(AclResource::Operator, "", AccessLevel::Write));
        // This permits a backup, which would show the secrets of tokens.
        if !self.is_on_in(state) {
            rules.join(&AclRules::one(AclResource::Acl, "", AccessLevel::Write));
        }
        Permissions::new(bearer, rules, AccessLevel::Deny)
    }

    /// The permissions of a client that is no user, after `auth enable`: the rules of its token, with default deny.
    ///
    /// # Errors
    /// As [`AccessControl::permissions`]. Without access control, every token is unknown.
    pub fn permissions_beside_users(&self, state: &State, secret: &str) -> Result<Permissions, UnknownToken> {
        match secret {
            _ if self.is_on_in(state) => Ok(self.permissions(state, secret)?.with_default(AccessLevel::Deny)),
            "" => Ok(Permissions::new(TokenBearer::Anonymous, self.public_rules(state), AccessLevel::Deny)),
            _ => Err(UnknownToken),
        }
    }

    /// As in etcd, `auth enable` alone does not hide the metrics.
    fn public_rules(&self, state: &State) -> AclRules {
        if self.is_on_in(state) {
            AclRules::default()
        } else {
            AclRules::beginning(AclResource::Agent, "", AccessLevel::Read)
        }
    }
}

/// Checks the permission to read or to change users and roles. A user needs the role `root`, and a token the rule
/// `acl`.
///
/// # Errors
/// The permission is missing.
pub fn permit_users(state: &State, permissions: &Permissions, wanted: AccessLevel) -> Result<(), PermissionDenied> {
    match permissions.bearer() {
        TokenBearer::Token(id) if state.users().by_id(*id).is_some_and(|(_, user)| user.has_role(ROOT)) => Ok(()),
        _ => permissions.demand(AclResource::Acl, "", wanted),
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;
    use crate::state::users::KeyRangePermission;

    const KEYS: &[&str] = &["", "\0", "a", "a\0", "ab", "b", "c"];

    fn range() -> impl Strategy<Value = KeyRange> {
        let any = (select(&KEYS[1..]), select(KEYS)).prop_map(|(from, end)| KeyRange::new(from.as_ref(), end.as_ref()));
        any.prop_filter("empty", |range| range.contains(range.from.as_bytes()))
    }

    proptest! {
        #[test]
        fn a_range_is_covered_if_each_of_its_keys_is(granted in vec((range(), any::<bool>()), 0..8), wanted in range()) {
            let role = |(range, reads)| Arc::new(EtcdRole { permissions: vec![KeyRangePermission { range, reads, writes: true }] });
            let ranges = PermittedKeyRanges(granted.iter().cloned().map(role).collect());
            let keys = KEYS.iter().flat_map(|key| [key.to_string(), format!("{key}\0")]);
            let mut inside = keys.filter(|key| wanted.contains(key.as_bytes()));
            let expected = inside.all(|key| granted.iter().any(|(own, reads)| *reads && own.contains(key.as_bytes())));
            prop_assert_eq!(ranges.cover(&wanted, AccessLevel::Read), expected);
        }
    }
}

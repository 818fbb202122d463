//! The index from a policy, a role, a service or an auth method to the rows that name it.

use std::sync::Arc;

use twox_hash::XxHash3_128;
use uuid::Uuid;

use super::{AclGrants, AclTables, BindingRule, IndexedRow, RoleRow, TokenRow, rows};
use crate::state::index::OrdSet;
use crate::state::table::{Table, TableRow, id};

/// What a token, a role or a binding rule names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AclLink<'a> {
    Policy(Uuid),
    Role(Uuid),
    /// A service identity.
    Service(&'a str),
    /// In any case.
    AuthMethod(&'a str),
}

impl AclLink<'_> {
    fn hashed(self) -> u64 {
        let hash = match self {
            AclLink::Policy(id) | AclLink::Role(id) => XxHash3_128::oneshot(id.as_bytes()),
            AclLink::Service(name) | AclLink::AuthMethod(name) => {
                XxHash3_128::oneshot(name.to_ascii_lowercase().as_bytes())
            }
        };
        hash as u64
    }
}

impl AclGrants {
    pub(super) fn links(&self) -> impl Iterator<Item = AclLink<'_>> {
        let policies = self.policies.iter().copied().map(AclLink::Policy);
        let roles = self.roles.iter().copied().map(AclLink::Role);
        policies.chain(roles).chain(self.services.iter().map(|service| AclLink::Service(&service.name)))
    }
}

/// The ids of rows, by their table and the hash of each link. Hashes can collide, so a reader tests the rows.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct AclLinkIndex(OrdSet<((u8, u64), Uuid)>);

impl AclLinkIndex {
    pub fn add<'a>(&mut self, table: u8, row: Uuid, links: impl IntoIterator<Item = AclLink<'a>>) {
        self.0.extend(links.into_iter().map(|link| ((table, link.hashed()), row)));
    }

    pub fn remove<'a>(&mut self, table: u8, row: Uuid, links: impl IntoIterator<Item = AclLink<'a>>) {
        for link in links {
            self.0.remove(&((table, link.hashed()), row));
        }
    }

    fn ids(&self, table: u8, link: AclLink<'_>) -> impl Iterator<Item = Uuid> + use<'_> {
        self.0.group((table, link.hashed())).copied()
    }

    /// The rows that may have a link, or all rows, by id.
    fn candidates<'a, R: TableRow>(
        &'a self,
        table: &'a Table<R>,
        link: Option<AclLink<'_>>,
    ) -> impl Iterator<Item = (Uuid, &'a Arc<R>)> + use<'a, R> {
        // A token's auth method is in its extension, so that link is indexed under the table of extensions.
        let source = match (R::TABLE, link) {
            (id::TOKENS, Some(AclLink::AuthMethod(_))) => id::ACL_EXTENSIONS,
            (own, _) => own,
        };
        let all = link.is_none().then(|| rows(table)).into_iter().flatten();
        let ids = link.map(|link| self.ids(source, link)).into_iter().flatten();
        all.chain(ids.filter_map(|id| Some((id, table.get(id.as_bytes())?))))
    }
}

impl AclTables {
    /// The tokens that have all these links, by accessor id. It visits those that have the first link.
    pub fn tokens_with(&self, links: &[AclLink<'_>]) -> impl Iterator<Item = (Uuid, &Arc<TokenRow>)> {
        self.links.candidates(&self.tokens, links.first().copied()).filter(move |(accessor, row)| {
            links.iter().all(|link| match link {
                AclLink::AuthMethod(name) => self.is_login_of(*accessor, name),
                _ => row.token.grants.links().any(|linked| linked == *link),
            })
        })
    }

    /// The roles that have a policy, or all, by id.
    pub fn roles_with(&self, policy: Option<Uuid>) -> impl Iterator<Item = (Uuid, &Arc<RoleRow>)> {
        let candidates = self.links.candidates(&self.roles, policy.map(AclLink::Policy));
        candidates.filter(move |(_, row)| policy.is_none_or(|id| row.role.grants.policies.contains(&id)))
    }

    /// The rules of an auth method, or of all, by id.
    pub fn binding_rules_of(
        &self,
        method: Option<&str>,
    ) -> impl Iterator<Item = (Uuid, &Arc<IndexedRow<BindingRule>>)> {
        let candidates = self.links.candidates(&self.binding_rules, method.map(AclLink::AuthMethod));
        candidates.filter(move |(_, row)| method.is_none_or(|name| row.value.auth_method.eq_ignore_ascii_case(name)))
    }

    /// The accessor ids whose extension names an auth method. In a copy, the token itself can be missing.
    pub(super) fn logins_of(&self, method: &str) -> impl Iterator<Item = Uuid> {
        self.links.ids(id::ACL_EXTENSIONS, AclLink::AuthMethod(method)).filter(move |id| self.is_login_of(*id, method))
    }

    fn is_login_of(&self, accessor: Uuid, method: &str) -> bool {
        self.auth_method_of(accessor).is_some_and(|name| name.eq_ignore_ascii_case(method))
    }
}

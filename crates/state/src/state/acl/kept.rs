//! Keeps a token across a restore, with exactly the permissions that it had.
//!
//! The restored policies and roles never change, because the restored tokens rely on them. If the backup has another
//! version of one that the kept token needs, the token gets a copy of its own version.

use sha2::{Digest, Sha256};
use uuid::Uuid;

use super::{
    AclExtension, AclExtensionOwner, AclGrants, AclPolicy, AclRole, AclTables, AclToken, MANAGEMENT, PolicyRow,
    READ_ONLY, RoleRow, TokenRow,
};
use crate::state::session::key_of;

/// Copies rows from the state before a restore into the state after it.
struct RowCarrier<'a> {
    before: &'a AclTables,
    after: &'a mut AclTables,
    revision: u64,
}

impl AclTables {
    /// Carries a token from the tables `before` a restore into the restored ones, replacing any with its id or its
    /// secret. It expires when it would have without the restore. Does nothing if the token was deleted before.
    pub(in crate::state) fn keep_token(&mut self, before: &AclTables, accessor: Uuid, revision: u64) {
        let Some(row) = before.token(accessor) else { return };
        let grants = RowCarrier { before, after: self, revision }.grants(&row.token.grants);
        if let Some((same_secret, _)) = self.by_secret(&row.token.secret.0) {
            self.drop_token(same_secret);
        }
        self.drop_token(accessor);
        let token = AclToken { grants, ..row.token.clone() };
        let row = TokenRow { token, until: row.until, create_index: revision, modify_index: revision };
        self.load_token(key_of(accessor), row);
        self.extend(AclExtensionOwner::Token(accessor), extension(before, AclExtensionOwner::Token(accessor)));
        if let Some(identity) = before.identity(accessor) {
            self.identities.insert(key_of(accessor), identity.clone());
        }
    }
}

impl RowCarrier<'_> {
    /// The same grants as links into the restored tables. Links to deleted rows are dropped, because the restore may
    /// have brought those rows back.
    fn grants(&mut self, grants: &AclGrants) -> AclGrants {
        let policies = grants.policies.iter().filter_map(|id| self.policy(*id)).collect();
        let roles = grants.roles.iter().filter_map(|id| self.role(*id)).collect();
        AclGrants { policies, roles, ..grants.clone() }
    }

    /// The id of a restored policy that grants what the policy `id` granted before. It adds one if the backup has none,
    /// or another version. `None` if the policy was deleted before the restore.
    fn policy(&mut self, id: Uuid) -> Option<Uuid> {
        let policy = &self.before.policy(id)?.policy;
        // The text of a built-in policy depends on the program that has written it.
        let has_rules = |other: &AclPolicy| other.rules == policy.rules || [MANAGEMENT, READ_ONLY].contains(&id);
        let id = match self.after.policy(id) {
            Some(row) if has_rules(&row.policy) && row.policy.datacenters == policy.datacenters => return Some(id),
            Some(_) => self.id_of_copy(id),
            None => id,
        };
        let name = free_name(&policy.name, self.after.policy_named(&policy.name), id);
        let (policy, index) = (AclPolicy { name, ..policy.clone() }, self.revision);
        self.after.load_policy(key_of(id), PolicyRow { policy, create_index: index, modify_index: index });
        Some(id)
    }

    /// The same for a role.
    fn role(&mut self, id: Uuid) -> Option<Uuid> {
        let before = self.before;
        let role = &before.role(id)?.role;
        let (grants, templates) = (self.grants(&role.grants), extension(before, AclExtensionOwner::Role(id)));
        let has_templates = extension(self.after, AclExtensionOwner::Role(id)) == templates;
        let id = match self.after.role(id) {
            Some(row) if row.role.grants == grants && has_templates => return Some(id),
            Some(_) => self.id_of_copy(id),
            None => id,
        };
        let name = free_name(&role.name, self.after.role_named(&role.name), id);
        let (role, index) = (AclRole { name, grants, description: role.description.clone() }, self.revision);
        self.after.load_role(key_of(id), RoleRow { role, create_index: index, modify_index: index });
        self.after.extend(AclExtensionOwner::Role(id), templates);
        Some(id)
    }

    /// An id for the copy of a policy or a role. It is the same on all servers, and differs in each restore.
    fn id_of_copy(&self, id: Uuid) -> Uuid {
        let hash = Sha256::new().chain_update(id.as_bytes()).chain_update(self.revision.to_be_bytes()).finalize();
        Uuid::from_bytes(std::array::from_fn(|at| hash[at]))
    }
}

fn extension(acl: &AclTables, owner: AclExtensionOwner) -> AclExtension {
    acl.extension(owner).map(|it| AclExtension::clone(it)).unwrap_or_default()
}

/// Appends the id to a name that another row has. The result fits into the 128 characters that Consul allows.
fn free_name(name: &str, owner: Option<Uuid>, id: Uuid) -> String {
    if owner.is_none_or(|owner| owner == id) { name.into() } else { format!("{name:.80}-kept-{id}") }
}

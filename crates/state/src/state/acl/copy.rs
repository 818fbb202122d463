//! Rows that are copied from the primary datacenter, which has checked them.
//!
//! Without token replication a copy has only the digest of a secret. So a secondary datacenter can check tokens by
//! itself, and neither its disks nor its backups give one away.

use std::time::Duration;

use sha2::{Digest, Sha256};
use uuid::Uuid;

use super::{
    AclExtension, AclExtensionOwner, AclPolicy, AclRole, AclTables, AclToken, PolicyRow, RoleRow, TokenRow, key_of,
    revoke, touch,
};
use crate::codec::hex;
use crate::secret::Secret;
use crate::state::formats::Semantics;
use crate::state::replica::ReplicaRecordId;
use crate::state::{CommandExecution, Key};

/// The beginning of a digest in the place of a secret.
const HASHED: &str = "\0sha256:";

pub(in crate::state) fn hashed_secret(secret: &str) -> Secret {
    Secret(if secret.starts_with(HASHED) { secret.into() } else { format!("{HASHED}{}", hex(&Sha256::digest(secret))) })
}

impl AclToken {
    /// Whether [`AclToken::secret`] is only a digest.
    pub fn is_hashed(&self) -> bool {
        self.secret.0.starts_with(HASHED)
    }
}

impl AclTables {
    /// The accessor id for a secret that a client sends. A digest is no secret.
    pub(super) fn accessor_of(&self, secret: &str) -> Option<Uuid> {
        if secret.starts_with(HASHED) {
            return None;
        }
        let by_digest = || self.has_digests().then(|| self.by_secret.get(hashed_secret(secret).0.as_bytes()))?;
        self.by_secret.get(secret.as_bytes()).or_else(by_digest).copied()
    }

    /// Whether a token has only the digest of its secret.
    pub fn has_digests(&self) -> bool {
        let first = self.by_secret.get_next(&Key::from(HASHED));
        first.is_some_and(|(first, _)| first.as_bytes().starts_with(HASHED.as_bytes()))
    }

    // Secrets and names are unique. A row that has one of them first is either changed later in the same batch, or
    // unknown to the primary datacenter. So it makes room. Its extension is another item, which a batch has only if it
    // differs.

    pub(in crate::state) fn copy_token(
        &mut self,
        id: Uuid,
        token: &AclToken,
        life: Option<Duration>,
        semantics: Semantics,
        step: &mut CommandExecution<'_>,
    ) {
        let other = self.by_secret.get(token.secret.0.as_bytes()).copied().filter(|other| *other != id);
        // No batch has the extension of a local token.
        for replaced in other.into_iter().chain([id]).map(AclExtensionOwner::Token) {
            if semantics.copy_drops_local_extensions() && !self.is_global(replaced) {
                self.extend(replaced, AclExtension::default());
                self.identities.remove(replaced.id().as_bytes());
            }
        }
        if let Some(other) = other {
            self.remove_token(other);
            revoke(other, step);
        }
        let created = self.token(id).map(|old| old.create_index);
        let (create_index, modify_index) = note_copy(id, created, step);
        let until = life.map(|life| step.time + life);
        self.load_token(key_of(id), TokenRow { token: token.clone(), until, create_index, modify_index });
    }

    pub(in crate::state) fn copy_policy(&mut self, id: Uuid, policy: &AclPolicy, step: &mut CommandExecution<'_>) {
        if let Some(other) = self.policy_named(&policy.name).filter(|other| *other != id) {
            self.remove_policy(other);
            revoke(other, step);
        }
        let (create_index, modify_index) = note_copy(id, self.policy(id).map(|old| old.create_index), step);
        self.load_policy(key_of(id), PolicyRow { policy: policy.clone(), create_index, modify_index });
    }

    pub(in crate::state) fn copy_role(
        &mut self,
        id: Uuid,
        role: &AclRole,
        semantics: Semantics,
        step: &mut CommandExecution<'_>,
    ) {
        if let Some(other) = self.role_named(&role.name).filter(|other| *other != id) {
            let _ =
                if semantics.copy_keeps_role_extensions() { self.remove_role(other) } else { self.drop_role(other) };
            revoke(other, step);
        }
        let (create_index, modify_index) = note_copy(id, self.role(id).map(|old| old.create_index), step);
        self.load_role(key_of(id), RoleRow { role: role.clone(), create_index, modify_index });
    }

    /// Whether the datacenters share the extension of this owner.
    pub(in crate::state) fn is_global(&self, owner: AclExtensionOwner) -> bool {
        !matches!(owner, AclExtensionOwner::Token(id) if self.token(id).is_some_and(|row| row.token.local))
    }

    pub(in crate::state) fn copy_extension(
        &mut self,
        owner: AclExtensionOwner,
        extension: &AclExtension,
        semantics: Semantics,
        step: &mut CommandExecution<'_>,
    ) {
        if self.is_global(owner) && self.extension(owner).map_or(!extension.is_empty(), |old| **old != *extension) {
            self.extend(owner, extension.clone());
            revoke(owner.id(), step);
            if semantics.copied_extension_modifies_owner() {
                self.mark_modified(owner, step.revision);
            }
        }
    }

    /// The index of a token or a role also stands for its extension.
    fn mark_modified(&mut self, owner: AclExtensionOwner, modify_index: u64) {
        match owner {
            AclExtensionOwner::Token(id) if let Some(row) = self.token(id) => {
                self.load_token(key_of(id), TokenRow { modify_index, ..TokenRow::clone(row) });
            }
            AclExtensionOwner::Role(id) if let Some(row) = self.role(id) => {
                self.load_role(key_of(id), RoleRow { modify_index, ..RoleRow::clone(row) });
            }
            AclExtensionOwner::Token(_) | AclExtensionOwner::Role(_) => {}
        }
    }

    pub(in crate::state) fn delete_copy(
        &mut self,
        item: &ReplicaRecordId,
        semantics: Semantics,
        step: &mut CommandExecution<'_>,
    ) {
        let removed = match *item {
            ReplicaRecordId::Token(id) => {
                (self.token(id).is_some_and(|row| !row.token.local) && self.drop_token(id)).then_some(id)
            }
            ReplicaRecordId::Policy(id) => self.remove_policy(id).then_some(id),
            ReplicaRecordId::Role(id) => self.drop_role(id).then_some(id),
            ReplicaRecordId::Extension(owner) => {
                return self.copy_extension(owner, &AclExtension::default(), semantics, step);
            }
            ReplicaRecordId::Identity(id) => return self.copy_identity(id, None, step),
            ReplicaRecordId::Key(_) | ReplicaRecordId::Config(..) | ReplicaRecordId::Protection(_) => None,
        };
        if let Some(id) = removed {
            revoke(id, step);
        }
    }
}

/// Notes the change of a row, and returns its two indexes.
fn note_copy(id: Uuid, created: Option<u64>, step: &mut CommandExecution<'_>) -> (u64, u64) {
    let _ = if created.is_some() { revoke(id, step) } else { touch(id, step) };
    (created.unwrap_or(step.revision), step.revision)
}

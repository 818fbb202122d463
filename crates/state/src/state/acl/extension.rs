//! What a token or a role has besides its row: the auth method of its login, and its templated policies.
//!
//! These are rows of their own, and most tokens and roles have none.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{AclLink, AclTables, bounded, named};
use crate::codec::stored;
use crate::limits::{MAX_ACL_LINKS, MAX_NAME};
use crate::state::Key;
use crate::state::refusal::{Entity, Field, Refusal, Result};
use crate::state::table::{self, TableRow};

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AclExtension {
    /// The name of the auth method whose login created the token. It never changes.
    pub auth_method: Option<String>,
    pub templates: Vec<TemplatedPolicy>,
}

/// A built-in policy with a name filled in.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TemplatedPolicy {
    /// Such as `builtin/service`.
    pub template: String,
    /// Empty if the template takes none.
    pub name: String,
    /// Empty for all.
    pub datacenters: Vec<String>,
}

/// Whose extension it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AclExtensionOwner {
    Token(Uuid),
    Role(Uuid),
}

impl AclExtensionOwner {
    pub(in crate::state) fn id(self) -> Uuid {
        let (AclExtensionOwner::Token(id) | AclExtensionOwner::Role(id)) = self;
        id
    }

    pub(super) fn key(self) -> Key {
        let kind = if matches!(self, AclExtensionOwner::Token(_)) { b"t" } else { b"r" };
        Key::from(&[&kind[..], self.id().as_bytes()].concat()[..])
    }

    pub(in crate::state) fn of(key: &Key) -> AclExtensionOwner {
        let (kind, id) = key.as_bytes().split_first().unwrap_or((&0, &[]));
        let id = Uuid::from_slice(id).unwrap_or_default();
        if *kind == b't' { AclExtensionOwner::Token(id) } else { AclExtensionOwner::Role(id) }
    }
}

stored!(AclExtension, "extension of a token or a role", version 1);

impl TableRow for AclExtension {
    const TABLE: u8 = table::id::ACL_EXTENSIONS;
}

impl AclExtension {
    pub fn is_empty(&self) -> bool {
        *self == AclExtension::default()
    }

    pub(super) fn check(&self) -> Result<()> {
        let many = |policy: &TemplatedPolicy| policy.datacenters.len() > MAX_ACL_LINKS;
        if self.templates.len() > MAX_ACL_LINKS || self.templates.iter().any(many) {
            return Err(Refusal::TooManyTemplatedPolicies);
        }
        self.templates.iter().try_for_each(|policy| {
            named(Entity::TemplatedPolicy, &policy.template)?;
            bounded(Field::Name, &policy.name, MAX_NAME)
        })
    }
}

impl AclTables {
    /// `None` if it is empty.
    pub fn extension(&self, owner: AclExtensionOwner) -> Option<&Arc<AclExtension>> {
        self.extensions.get(owner.key().as_bytes())
    }

    /// The auth method whose login created a token.
    pub fn auth_method_of(&self, accessor: Uuid) -> Option<&str> {
        self.extension(AclExtensionOwner::Token(accessor))?.auth_method.as_deref()
    }

    pub(in crate::state) fn all_extensions(&self) -> impl Iterator<Item = (AclExtensionOwner, &Arc<AclExtension>)> {
        self.extensions.prefix(b"", None).map(|(key, row)| (AclExtensionOwner::of(key), row))
    }

    pub(in crate::state) fn extend(&mut self, owner: AclExtensionOwner, extension: AclExtension) {
        match extension.is_empty() {
            true => self.remove_extension(&owner.key()),
            false => self.load_extension(owner.key(), extension),
        }
    }

    pub(in crate::state) fn load_extension(&mut self, key: Key, extension: AclExtension) {
        self.remove_extension(&key);
        if let AclExtensionOwner::Token(accessor) = AclExtensionOwner::of(&key) {
            self.links.add(AclExtension::TABLE, accessor, extension.auth_method.as_deref().map(AclLink::AuthMethod));
        }
        self.extensions.insert(key, extension);
    }

    fn remove_extension(&mut self, key: &Key) {
        if let (Some(old), AclExtensionOwner::Token(accessor)) =
            (self.extensions.remove(key.as_bytes()), AclExtensionOwner::of(key))
        {
            self.links.remove(AclExtension::TABLE, accessor, old.auth_method.as_deref().map(AclLink::AuthMethod));
        }
    }
}

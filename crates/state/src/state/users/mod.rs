//! The users and roles of etcd's API, and whether its clients must log in.
//!
//! The state never sees a password. A server hashes it before it proposes a change, and verifies a login by itself. The
//! login returns the user's [token](EtcdUser::token), which `crate::acl` resolves like any other, so it needs no entry.
//!
//! Start at [`EtcdAuthChange`].

pub mod change;
pub(super) mod tables;

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use super::etcd::KeyRange;
use super::index::{OrdMap, OrdSet};
use super::table::Table;
use super::{Key, State};
use crate::secret::Secret;

pub use self::change::{EtcdAuthChange, InvalidAuthChange};

/// The name of the role that may do everything, and of a user who has it while authentication is enabled.
pub const ROOT: &str = "root";

/// Its key is the name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdUser {
    /// Stands where a token has its accessor id.
    pub id: Uuid,
    /// `None` for an empty one, with which nobody can log in.
    pub password: Option<EtcdPassword>,
    /// Their names, sorted.
    pub roles: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdPassword {
    pub hash: Secret,
    /// Drawn anew with each password, so a change ends all logins.
    pub secret: Secret,
}

/// Its key is the name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EtcdRole {
    /// Sorted by their first keys. No two have the same range.
    pub permissions: Vec<KeyRangePermission>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRangePermission {
    pub range: KeyRange,
    pub reads: bool,
    /// Unlike a rule of a policy, this does not include reading.
    pub writes: bool,
}

/// The row that exists while authentication is enabled.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct AuthEnabledRow;

/// Cloning is O(1).
#[derive(Debug, Clone, Default, PartialEq)]
pub struct EtcdAuthTables {
    pub(super) users: Table<EtcdUser>,
    pub(super) roles: Table<EtcdRole>,
    enabled: Table<AuthEnabledRow>,
    // Derived from the rows, not stored.
    names: OrdMap<Uuid, Key>,
    /// Pairs of role and user.
    members: OrdSet<(Key, Key)>,
}

impl EtcdUser {
    /// What a client sends after its login.
    pub fn token(&self) -> Option<Secret> {
        Some(Secret(format!("{}.{}", self.id.simple(), self.password.as_ref()?.secret.0)))
    }

    pub fn has_role(&self, name: &str) -> bool {
        self.roles.iter().any(|role| role == name)
    }
}

impl EtcdAuthTables {
    pub fn is_enabled(&self) -> bool {
        self.enabled.len() > 0
    }

    pub fn user(&self, name: &str) -> Option<&Arc<EtcdUser>> {
        self.users.get(name.as_bytes())
    }

    pub fn role(&self, name: &str) -> Option<&Arc<EtcdRole>> {
        self.roles.get(name.as_bytes())
    }

    pub fn user_names(&self) -> impl Iterator<Item = &str> {
        self.users.prefix(b"", None).map(|(key, _)| name_of(key))
    }

    /// The user with this id, and the name.
    pub fn by_id(&self, id: Uuid) -> Option<(&str, &Arc<EtcdUser>)> {
        let name = name_of(self.names.get(&id)?);
        Some((name, self.user(name)?))
    }

    pub fn by_token(&self, token: &str) -> Option<&Arc<EtcdUser>> {
        let (id, secret) = token.split_once('.')?;
        let (_, user) = self.by_id(Uuid::try_parse(id).ok()?)?;
        // The time that a comparison of hashes takes reveals nothing about the secret.
        (Sha256::digest(&user.password.as_ref()?.secret.0) == Sha256::digest(secret)).then_some(user)
    }

    /// The names of the users who have a role.
    pub(super) fn members(&self, role: &str) -> impl Iterator<Item = &str> {
        self.members.group(role.into()).map(name_of)
    }

    /// Lets no user log in, and ends all logins.
    pub(super) fn remove_passwords(&mut self) {
        for (name, user) in self.users.clone().prefix(b"", None) {
            self.users.insert(name.clone(), EtcdUser { password: None, ..EtcdUser::clone(user) });
        }
    }

    fn load_user(&mut self, name: Key, user: EtcdUser) {
        self.remove_user(&name);
        self.names.insert(user.id, name.clone());
        for role in &user.roles {
            self.members.insert((role.as_str().into(), name.clone()));
        }
        self.users.insert(name, user);
    }

    fn remove_user(&mut self, name: &Key) -> Option<Arc<EtcdUser>> {
        let old = self.users.remove(name.as_bytes())?;
        self.names.remove(&old.id);
        for role in &old.roles {
            self.members.remove(&(Key::from(role.as_str()), name.clone()));
        }
        Some(old)
    }
}

fn name_of(key: &Key) -> &str {
    str::from_utf8(key.as_bytes()).unwrap_or_default()
}

impl State {
    /// The users and roles of etcd's API.
    pub fn users(&self) -> &EtcdAuthTables {
        &self.users
    }

    fn users_mut(&mut self) -> &mut EtcdAuthTables {
        Arc::make_mut(&mut self.users)
    }
}

//! The changes of users and roles. Each names the users whose permissions it concerns, so their writes under way are
//! authorized again (A1).

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use uuid::Uuid;

use super::{AuthEnabledRow, EtcdAuthTables, EtcdPassword, EtcdRole, EtcdUser, KeyRangePermission, ROOT};
use crate::codec;
use crate::limits::{MAX_ACL_LINKS, MAX_NAME, MAX_ROLE_BYTES, MAX_ROLE_PERMISSIONS};
use crate::secret::Secret;
use crate::state::etcd::{KeyRange, RangeEnd};
use crate::state::refusal::Refusal;
use crate::state::session::key_of;
use crate::state::{AclMode, CommandExecution, CommandReply, Key, State, WatchSubject};

/// In place of the hash, it marks a user who never gets a password. No password has this hash.
pub const NO_PASSWORD: &str = "!";

/// Add new changes at the end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EtcdAuthChange {
    Enable,
    Disable,
    AddUser {
        user: String,
        id: Uuid,
        password: Option<EtcdPassword>,
    },
    SetPassword {
        user: String,
        password: Option<EtcdPassword>,
    },
    DeleteUser {
        user: String,
    },
    GrantRole {
        user: String,
        role: String,
    },
    RevokeRole {
        user: String,
        role: String,
    },
    AddRole {
        role: String,
    },
    DeleteRole {
        role: String,
    },
    GrantPermission {
        role: String,
        permission: KeyRangePermission,
    },
    RevokePermission {
        role: String,
        range: KeyRange,
    },
    /// [`EtcdAuthChange::Disable`] that also replaces the token of every user, by means of this random number.
    DisableAndLogOut(Uuid),
}

/// Why a [`EtcdAuthChange`] is refused. Add new reasons at the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum InvalidAuthChange {
    EmptyUserName,
    UserExists,
    UserNotFound,
    EmptyRoleName,
    RoleExists,
    RoleNotFound,
    RoleNotGranted,
    PermissionNotGranted,
    EmptyRange,
    NoRootUser,
    NoRootRole,
    /// It would take the user or the role `root` away while authentication is enabled.
    RootRequired,
    /// The user was added with the option `no_password`.
    PasswordBarred,
}

impl From<InvalidAuthChange> for Refusal {
    fn from(reason: InvalidAuthChange) -> Refusal {
        Refusal::InvalidUserChange { reason }
    }
}

impl EtcdAuthChange {
    /// The role whose members it concerns.
    pub(in crate::state) fn changed_role(&self) -> Option<&str> {
        match self {
            EtcdAuthChange::DeleteRole { role }
            | EtcdAuthChange::GrantPermission { role, .. }
            | EtcdAuthChange::RevokePermission { role, .. } => Some(role),
            _ => None,
        }
    }

    fn removes_root(&self) -> bool {
        match self {
            EtcdAuthChange::DeleteUser { user: name } | EtcdAuthChange::DeleteRole { role: name } => name == ROOT,
            EtcdAuthChange::RevokeRole { user, role } => user == ROOT && role == ROOT,
            _ => false,
        }
    }
}

impl State {
    pub(in crate::state) fn change_users(
        &mut self,
        change: &EtcdAuthChange,
        step: &mut CommandExecution<'_>,
    ) -> Result<CommandReply, Refusal> {
        let disables = matches!(change, EtcdAuthChange::Disable | EtcdAuthChange::DisableAndLogOut(_));
        require(!disables || self.acl_mode() != AclMode::Deny, Refusal::AuthenticationRequired)?;
        if let EtcdAuthChange::SetPassword { user, .. } = change
            && self.semantics().bars_passwords()
        {
            let old = self.users.user(user).and_then(|user| user.password.as_ref());
            require(old.is_none_or(|old| old.hash.0 != NO_PASSWORD), InvalidAuthChange::PasswordBarred)?;
        }
        require(!(change.removes_root() && self.users.is_enabled()), InvalidAuthChange::RootRequired)?;
        self.users_mut().change(change, step)?;
        step.touch(WatchSubject::Acl, key_of(Uuid::nil()));
        Ok(CommandReply::Done(true))
    }
}

impl EtcdAuthTables {
    /// A refusal comes before the first write.
    fn change(&mut self, change: &EtcdAuthChange, step: &mut CommandExecution<'_>) -> Result<(), Refusal> {
        match change {
            EtcdAuthChange::Enable => {
                require(
                    self.user(ROOT).ok_or(InvalidAuthChange::NoRootUser)?.has_role(ROOT),
                    InvalidAuthChange::NoRootRole,
                )?;
                self.enabled.insert(Key::default(), AuthEnabledRow);
                step.touch(WatchSubject::Revoked, Key::default());
            }
            EtcdAuthChange::Disable => drop(self.enabled.remove(b"")),
            EtcdAuthChange::DisableAndLogOut(salt) => {
                if self.enabled.remove(b"").is_some() {
                    self.log_out_all(*salt, step);
                }
            }
            EtcdAuthChange::AddUser { user, id, password } => {
                require(!user.is_empty(), InvalidAuthChange::EmptyUserName)?;
                require(self.user(user).is_none() && self.by_id(*id).is_none(), InvalidAuthChange::UserExists)?;
                self.put_user(user, EtcdUser { id: *id, password: password.clone(), roles: Vec::new() }, step)?;
            }
            EtcdAuthChange::SetPassword { user, password } => {
                self.put_user(user, EtcdUser { password: password.clone(), ..self.existing_user(user)? }, step)?;
            }
            EtcdAuthChange::DeleteUser { user } => {
                let old = self.remove_user(&user.as_str().into()).ok_or(InvalidAuthChange::UserNotFound)?;
                step.touch(WatchSubject::Revoked, key_of(old.id));
            }
            EtcdAuthChange::GrantRole { user, role } => {
                let mut row = self.existing_user(user)?;
                require(role == ROOT || self.role(role).is_some(), InvalidAuthChange::RoleNotFound)?;
                if let Err(position) = row.roles.binary_search(role) {
                    row.roles.insert(position, role.clone());
                }
                self.put_user(user, row, step)?;
            }
            EtcdAuthChange::RevokeRole { user, role } => self.revoke_role(user, role, step)?,
            EtcdAuthChange::AddRole { role } => {
                require(!role.is_empty(), InvalidAuthChange::EmptyRoleName)?;
                require(self.role(role).is_none(), InvalidAuthChange::RoleExists)?;
                self.put_role(role, EtcdRole::default(), step)?;
            }
            EtcdAuthChange::DeleteRole { role } => {
                self.roles.remove(role.as_bytes()).ok_or(InvalidAuthChange::RoleNotFound)?;
                self.clone().members(role).try_for_each(|user| self.revoke_role(user, role, step))?;
            }
            EtcdAuthChange::GrantPermission { role, permission } => {
                let range = &permission.range;
                require(range.contains(range.from.as_bytes()), InvalidAuthChange::EmptyRange)?;
                let mut row = self.existing_role(role)?;
                row.permissions.retain(|old| old.range != *range);
                let position = row.permissions.partition_point(|old| old.range.from <= range.from);
                row.permissions.insert(position, permission.clone());
                self.put_role(role, row, step)?;
            }
            EtcdAuthChange::RevokePermission { role, range } => {
                let mut row = self.existing_role(role)?;
                let position = row.permissions.iter().position(|old| old.range == *range);
                row.permissions.remove(position.ok_or(InvalidAuthChange::PermissionNotGranted)?);
                self.put_role(role, row, step)?;
            }
        }
        Ok(())
    }

    fn log_out_all(&mut self, salt: Uuid, step: &mut CommandExecution<'_>) {
        let before = self.users.clone();
        for (name, user) in before.prefix(b"", None) {
            let Some(EtcdPassword { hash, secret }) = &user.password else { continue };
            let digest = Sha256::new().chain_update(salt.as_bytes()).chain_update(&secret.0).finalize();
            let password = Some(EtcdPassword { hash: hash.clone(), secret: Secret(codec::hex(&digest[..16])) });
            step.touch(WatchSubject::Revoked, key_of(user.id));
            self.users.insert(name.clone(), EtcdUser { password, ..EtcdUser::clone(user) });
        }
    }

    fn revoke_role(&mut self, user: &str, role: &str, step: &mut CommandExecution<'_>) -> Result<(), Refusal> {
        let mut row = self.existing_user(user)?;
        require(row.has_role(role), InvalidAuthChange::RoleNotGranted)?;
        row.roles.retain(|granted| granted != role);
        self.put_user(user, row, step)
    }

    fn existing_user(&self, name: &str) -> Result<EtcdUser, InvalidAuthChange> {
        self.user(name).map(|row| EtcdUser::clone(row)).ok_or(InvalidAuthChange::UserNotFound)
    }

    fn existing_role(&self, name: &str) -> Result<EtcdRole, InvalidAuthChange> {
        self.role(name).map(|row| EtcdRole::clone(row)).ok_or(InvalidAuthChange::RoleNotFound)
    }

    fn put_user(&mut self, name: &str, user: EtcdUser, step: &mut CommandExecution<'_>) -> Result<(), Refusal> {
        let password = user.password.as_ref().map_or(0, |it| it.hash.0.len() + it.secret.0.len());
        require(name.len().max(password) <= MAX_NAME && user.roles.len() <= MAX_ACL_LINKS, Refusal::UserTooLarge)?;
        step.touch(WatchSubject::Revoked, key_of(user.id));
        self.load_user(name.into(), user);
        Ok(())
    }

    fn put_role(&mut self, name: &str, role: EtcdRole, step: &mut CommandExecution<'_>) -> Result<(), Refusal> {
        let bytes = |KeyRangePermission { range, .. }: &KeyRangePermission| {
            range.from.as_bytes().len() + if let RangeEnd::Before(end) = &range.end { end.as_bytes().len() } else { 0 }
        };
        let fits = name.len() <= MAX_NAME
            && role.permissions.len() <= MAX_ROLE_PERMISSIONS
            && role.permissions.iter().map(bytes).sum::<usize>() <= MAX_ROLE_BYTES;
        require(fits, Refusal::RoleTooLarge)?;
        for user in self.members(name).filter_map(|user| self.user(user)) {
            step.touch(WatchSubject::Revoked, key_of(user.id));
        }
        self.roles.insert(name.into(), role);
        Ok(())
    }
}

fn require(condition: bool, refusal: impl Into<Refusal>) -> Result<(), Refusal> {
    if condition { Ok(()) } else { Err(refusal.into()) }
}

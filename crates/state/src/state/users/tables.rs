//! The declarations of the tables of users, for the list in `state/tables.rs`.

use super::{AuthEnabledRow, EtcdRole, EtcdUser};
use crate::codec::stored;
use crate::state::Key;
use crate::state::declared::TableDeclaration;
use crate::state::footprint::CollectionFootprint;
use crate::state::lifecycle::{
    AtQuota, OnBackup, OnConsulImport, OnPromotion, OnReplication, OnRestore, RebuiltBy, RestoreContext, TableLifecycle,
};
use crate::state::table::{TableRow, id};

stored!(EtcdUser, "user", version 10);

stored!(EtcdRole, "role of users", version 10);

stored!(AuthEnabledRow, "enabled authentication", version 10);

impl TableRow for EtcdUser {
    const TABLE: u8 = id::USERS;

    fn overhead(&self) -> u64 {
        CollectionFootprint::overhead(self)
    }
}

impl TableRow for EtcdRole {
    const TABLE: u8 = id::USER_ROLES;

    fn overhead(&self) -> u64 {
        CollectionFootprint::overhead(self)
    }
}

impl TableRow for AuthEnabledRow {
    const TABLE: u8 = id::AUTHENTICATION;
}

const fn lifecycle<R>(restore: OnRestore<R>) -> TableLifecycle<R> {
    TableLifecycle {
        backup: OnBackup::Saved,
        restore,
        rebuild: RebuiltBy::Nobody,
        import: OnConsulImport::Skipped,
        replication: OnReplication::Local,
        promotion: OnPromotion::Unchanged,
        quota: AtQuota::Accepted,
    }
}

pub(in crate::state) static USERS: TableDeclaration<EtcdUser> = TableDeclaration {
    name: "etcd's users",
    kind: "EtcdUser",
    of: |state| &state.users.users,
    load: |state, key, row| state.users_mut().load_user(key, row),
    lifecycle: lifecycle(OnRestore::ReplaceUnless(keeps_users, |row, _| Some(row.clone()))),
};

pub(in crate::state) static ROLES: TableDeclaration<EtcdRole> = TableDeclaration {
    name: "etcd's roles",
    kind: "EtcdRole",
    of: |state| &state.users.roles,
    load: |state, key, row| drop(state.users_mut().roles.insert(key, row)),
    lifecycle: lifecycle(OnRestore::ReplaceUnless(keeps_users, |row, _| Some(row.clone()))),
};

/// No restore disables it.
pub(in crate::state) static AUTHENTICATION: TableDeclaration<AuthEnabledRow> = TableDeclaration {
    name: "etcd's `auth enable`",
    kind: "EtcdAuth",
    of: |state| &state.users.enabled,
    load: |state, key, row| drop(state.users_mut().enabled.insert(key, row)),
    lifecycle: lifecycle(OnRestore::Merge(|state, at| {
        if at.current.users.is_enabled() || at.backup.users.is_enabled() {
            state.users_mut().enabled.insert(Key::default(), AuthEnabledRow);
        }
    })),
};

/// etcd's users and roles stay if the backup has neither. They also stay if etcd's authentication is enabled in the
/// cluster but not in the backup.
///
/// A backup from before the users, or from before they had to include `root`, must not shut everybody out.
fn keeps_users(at: &RestoreContext<'_>) -> bool {
    let saved = &at.backup.users;
    saved.users.len() + saved.roles.len() == 0 || (at.current.users.is_enabled() && !saved.is_enabled())
}

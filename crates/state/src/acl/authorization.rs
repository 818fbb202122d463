//! The result of authorizing a command: whether it may enter the log (A7).
//!
//! A command that is not denied has not always used a permission. Ending a missing session needs none, for example. So
//! the checks of `authorize.rs` note each write permission that they find, and a command without one gets no entry.

use std::cell::Cell;

use super::{AccessLevel, AclResource, PermissionDenied, Permissions, authorize};
use crate::state::{Command, State};

/// How to execute a command that its caller may send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandAuthorization {
    /// Whether the caller has exercised a write permission. If not, a read of the same state serves the command.
    pub may_propose: bool,
}

impl CommandAuthorization {
    /// Authorizes a command.
    ///
    /// # Errors
    /// A permission is missing.
    pub fn of(
        state: &State,
        permissions: &Permissions,
        command: &Command,
    ) -> Result<CommandAuthorization, PermissionDenied> {
        let demands = CommandAuthorizer::new(permissions);
        authorize::on_command(state, &demands, command)?;
        Ok(CommandAuthorization { may_propose: demands.is_exercised.get() })
    }
}

/// Checks the permissions for one command, and notes whether a write permission was among them.
pub(super) struct CommandAuthorizer<'a> {
    pub permissions: &'a Permissions,
    is_exercised: Cell<bool>,
}

impl<'a> CommandAuthorizer<'a> {
    pub fn new(permissions: &'a Permissions) -> Self {
        CommandAuthorizer { permissions, is_exercised: Cell::new(false) }
    }

    /// Runs a check whose success permits an entry.
    pub fn exercise(
        &self,
        check: impl FnOnce(&Permissions) -> Result<(), PermissionDenied>,
    ) -> Result<(), PermissionDenied> {
        check(self.permissions).inspect(|()| self.is_exercised.set(true))
    }

    pub fn demand(
        &self,
        resource: AclResource,
        name: impl AsRef<[u8]>,
        wanted: AccessLevel,
    ) -> Result<(), PermissionDenied> {
        self.permissions.demand(resource, name, wanted).inspect(|()| self.note(wanted))
    }

    pub fn demand_all(
        &self,
        resource: AclResource,
        prefix: &[u8],
        wanted: AccessLevel,
    ) -> Result<(), PermissionDenied> {
        self.permissions.demand_all(resource, prefix, wanted).inspect(|()| self.note(wanted))
    }

    /// For a command that may do nothing now, but could write this resource in a later state. If the caller may write
    /// any of its names, the command gets an entry, so that a late copy of it counts as a repeat (R3).
    pub fn offer(&self, resource: AclResource) {
        if self.permissions.allows_some(resource, "", AccessLevel::Write) {
            self.is_exercised.set(true);
        }
    }

    fn note(&self, granted: AccessLevel) {
        if granted == AccessLevel::Write {
            self.is_exercised.set(true);
        }
    }
}

//! The result of authorizing a command: whether it may enter the log (A7).
//!
//! A command that is not denied has not always used a permission. Ending a missing session needs none, for example. So
//! the checks of `authorize.rs` note each write permission that they find, and a command without one gets no entry.

use std::cell::Cell;

use super::{Access, Denied, Resource, Rights, authorize};
use crate::state::{Command, State};

/// How to execute a command that its caller may send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Permission {
    /// Whether the caller has exercised a write permission. If not, a read of the same state answers the command.
    pub may_propose: bool,
}

impl Permission {
    /// Authorizes a command.
    ///
    /// # Errors
    /// A right is missing.
    pub fn of(state: &State, rights: &Rights, command: &Command) -> Result<Permission, Denied> {
        let demands = Demands::new(rights);
        authorize::on_command(state, &demands, command)?;
        Ok(Permission { may_propose: demands.is_exercised.get() })
    }
}

/// Checks the rights for one command, and notes whether a write permission was among them.
pub(super) struct Demands<'a> {
    pub rights: &'a Rights,
    is_exercised: Cell<bool>,
}

impl<'a> Demands<'a> {
    pub fn new(rights: &'a Rights) -> Self {
        Demands { rights, is_exercised: Cell::new(false) }
    }

    /// Runs a check whose success permits an entry.
    pub fn exercise(&self, check: impl FnOnce(&Rights) -> Result<(), Denied>) -> Result<(), Denied> {
        check(self.rights).inspect(|()| self.is_exercised.set(true))
    }

    pub fn demand(&self, resource: Resource, name: impl AsRef<[u8]>, wanted: Access) -> Result<(), Denied> {
        self.rights.demand(resource, name, wanted).inspect(|()| self.note(wanted))
    }

    pub fn demand_all(&self, resource: Resource, prefix: &[u8], wanted: Access) -> Result<(), Denied> {
        self.rights.demand_all(resource, prefix, wanted).inspect(|()| self.note(wanted))
    }

    /// For a command that may do nothing now, but could write this resource in a later state. If the caller may write
    /// any of its names, the command gets an entry, so that a late copy of it counts as a repeat (R3).
    pub fn offer(&self, resource: Resource) {
        if self.rights.allows_some(resource, "", Access::Write) {
            self.is_exercised.set(true);
        }
    }

    fn note(&self, granted: Access) {
        if granted == Access::Write {
            self.is_exercised.set(true);
        }
    }
}

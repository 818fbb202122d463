//! The move *in place*: a running cluster gets a CA, its hosts enroll one by one, and then an operator starts the roll.
//!
//! Such a cluster has no first token of `admin.env`. Its [`CaRow::admin`] is [`NO_ADMIN`], which tells it from any other.

use uuid::Uuid;

use super::{CaRow, tables};
use crate::secret::Secret;
use crate::state::{Key, State};

/// No token has this accessor. A secondary datacenter has the nil one.
pub(super) const NO_ADMIN: Uuid = Uuid::max();

impl State {
    /// Returns `false` if there is a CA.
    pub(super) fn begin_in_place(&mut self, certificate: &str, key: &Secret) -> bool {
        if self.cluster_ca().is_some() {
            return false;
        }
        let tables = tables(self);
        // These came with the backup of another cluster. Their ACL tokens stay, because agents here may use them.
        (tables.hosts, tables.keys, tables.datacenters) = Default::default();
        tables.ca.insert(Key::from(""), CaRow { certificate: certificate.into(), key: key.clone(), admin: NO_ADMIN });
        true
    }

    /// Drops the CA and the join tokens. Returns `false` if there is no such move, or a host already relies on that CA.
    pub(in crate::state) fn cancel_move(&mut self) -> bool {
        if !self.enrollment().is_moving() || self.enrolled_hosts().next().is_some() {
            return false;
        }
        let tables = tables(self);
        (tables.ca, tables.tokens) = Default::default();
        true
    }
}

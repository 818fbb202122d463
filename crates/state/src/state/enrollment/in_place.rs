//! The move *in place*: a running cluster gets a CA, its hosts enroll one by one, and then an operator starts the roll.
//!
//! Such a cluster has no first token of `admin.env`. Its [`CaRow::admin`] is [`NO_ADMIN`], which tells it from any other.

use uuid::Uuid;

use super::roll::RollExt;
use super::{CaRow, HostRow, tables};
use crate::secret::Secret;
use crate::state::catalog::Node;
use crate::state::session::SERF_HEALTH;
use crate::state::{Key, State};

/// No token has this accessor. A secondary datacenter has the nil one.
pub(super) const NO_ADMIN: Uuid = Uuid::max();

/// The methods of [`State`] about a move in place.
pub trait InPlaceExt {
    /// Whether the cluster is older than its CA.
    fn has_begun_in_place(&self) -> bool;
    /// Whether its hosts can enroll, but need not yet.
    fn is_moving(&self) -> bool;
    /// The row with this name, if that host has proven its key.
    fn proven_host(&self, name: &str) -> Option<&HostRow>;
    /// The nodes with a running or failed agent that the roll would lock out.
    fn unenrolled_nodes(&self) -> impl Iterator<Item = &Node>;
}

impl InPlaceExt for State {
    fn has_begun_in_place(&self) -> bool {
        self.cluster_ca().is_some_and(|ca| ca.admin == NO_ADMIN)
    }

    fn is_moving(&self) -> bool {
        self.has_begun_in_place() && self.roll().is_none()
    }

    fn proven_host(&self, name: &str) -> Option<&HostRow> {
        self.host_row(name).filter(|row| self.key_of(row).is_some())
    }

    fn unenrolled_nodes(&self) -> impl Iterator<Item = &Node> {
        let has_agent = move |node: &&Node| self.catalog().check(&node.name, SERF_HEALTH).is_some();
        let is_enrolled =
            move |node: &&Node| self.proven_host(&node.name).is_some_and(|row| node.id.is_none_or(|id| id == row.id));
        self.catalog().nodes().map(|row| &row.node).filter(has_agent).filter(move |node| !is_enrolled(node))
    }
}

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
}

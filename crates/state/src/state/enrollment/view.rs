//! Reads what a state has about enrollment. The methods of [`State`] itself are public, and these are not.

use uuid::Uuid;

use super::datacenters::{DatacenterTable, applicant};
use super::in_place::NO_ADMIN;
use super::roll::{HostKeyRow, HostKeys, HostRoll, PublicKey, RollRow};
use super::rotation::RotationRow;
use super::{HostRow, JoinTokenRow, SecretHash};
use crate::secret::Secret;
use crate::state::State;
use crate::state::catalog::{Node, node_key};
use crate::state::refusal::Result;
use crate::state::session::SERF_HEALTH;

#[derive(Clone, Copy)]
pub struct EnrollmentView<'a>(&'a State);

impl<'a> EnrollmentView<'a> {
    pub fn of(state: &'a State) -> Self {
        EnrollmentView(state)
    }

    /// `None` until all servers have registered their keys.
    pub fn roll(self) -> Option<&'a RollRow> {
        self.0.enrollment.roll.get(b"").map(|row| &**row)
    }

    /// The roll of the lost servers, if they have changed it to this version and the recovered cluster does not know that.
    pub fn lost_roll_before(self, version: u64) -> Option<&'a HostRoll> {
        let row = self.roll()?;
        let lost = row.lost.as_ref()?;
        (lost.version < version && version < row.roll.recovered_at).then_some(&*lost.roll)
    }

    /// The row with this name, also if the host has lost its ACL token.
    pub fn host_row(self, name: &str) -> Option<&'a HostRow> {
        self.0.enrollment.hosts.get(node_key(name).as_bytes()).map(|row| &**row)
    }

    pub fn host_key(self, id: Uuid) -> Option<&'a HostKeyRow> {
        self.0.enrollment.keys.get(id.as_bytes()).map(|row| &**row)
    }

    pub fn host_keys(self) -> HostKeys {
        HostKeys(self.0.enrollment.keys.clone())
    }

    /// Copies of one host from before the roll can share an id. The row belongs to one of them.
    pub(super) fn key_row_of(self, host: &HostRow) -> Option<&'a HostKeyRow> {
        self.host_key(host.id).filter(|row| row.name.eq_ignore_ascii_case(&host.name))
    }

    /// The key of the host with this row.
    pub fn key_of(self, host: &HostRow) -> Option<&'a PublicKey> {
        self.key_row_of(host)?.key.as_ref()
    }

    /// The row with this name, if that host has proven its key.
    pub fn proven_host(self, name: &str) -> Option<&'a HostRow> {
        self.host_row(name).filter(|row| self.key_of(row).is_some())
    }

    /// The names of the hosts that have no host key, and so can follow no rotation.
    pub fn keyless_hosts(self) -> impl Iterator<Item = &'a str> {
        self.0.enrolled_hosts().filter(move |host| self.key_of(host).is_none()).map(|host| &*host.name)
    }

    /// The ACL token that the cluster has issued to the host with this node id.
    pub fn host_token(self, id: Uuid) -> Option<&'a Secret> {
        let host = self.host_row(&self.host_key(id)?.name)?;
        Some(&self.0.acl.token(host.accessor)?.token.secret)
    }

    /// Whether this is the present or the previous such token of any host.
    pub fn is_host_token(self, secret: &str) -> bool {
        let Some((accessor, row)) = self.0.acl.by_secret(secret) else { return false };
        let Some(host) = row.token.grants.nodes.first().and_then(|node| self.host_row(&node.name)) else {
            return false;
        };
        host.accessor == accessor || self.key_row_of(host).is_some_and(|key| key.former_token == Some(accessor))
    }

    /// The name of the datacenter, as the ACL tokens of its hosts have it.
    pub fn own_datacenter(self) -> Option<&'a str> {
        let mut tokens = self.0.enrolled_hosts().filter_map(|host| self.0.acl.token(host.accessor));
        tokens.find_map(|row| Some(&*row.token.grants.nodes.first()?.datacenter))
    }

    /// The rotation under way, or the last one. Before the first rotation, it is one that is done.
    pub fn rotation(self) -> RotationRow {
        self.0.enrollment.rotation.get(b"").map(|row| RotationRow::clone(row)).unwrap_or_default()
    }

    pub fn datacenters(self) -> DatacenterTable {
        DatacenterTable(self.0.enrollment.datacenters.clone())
    }

    /// Whether other datacenters have joined by token. Then the WAN port admits only the servers of the rolls.
    pub fn is_federated(self) -> bool {
        self.roll().is_some() && self.datacenters().admitted().next().is_some()
    }

    /// The join token with this hash.
    ///
    /// # Errors
    /// It admits no server of another datacenter at this time.
    pub fn authorize_server(self, token: &SecretHash, now: u64) -> Result<&'a JoinTokenRow> {
        self.0.authorize_join(token, &applicant(token, now))
    }

    /// Whether the cluster is older than its CA.
    pub fn has_begun_in_place(self) -> bool {
        self.0.cluster_ca().is_some_and(|ca| ca.admin == NO_ADMIN)
    }

    /// Whether the hosts of such a cluster can enroll, but need not yet.
    pub fn is_moving(self) -> bool {
        self.has_begun_in_place() && self.roll().is_none()
    }

    /// The nodes with a running or failed agent that the roll would lock out.
    pub fn unenrolled_nodes(self) -> impl Iterator<Item = &'a Node> {
        let catalog = self.0.catalog();
        catalog.nodes().map(|row| &row.node).filter(move |node| {
            let has_agent = catalog.check(&node.name, SERF_HEALTH).is_some();
            let is_enrolled = self.proven_host(&node.name).is_some_and(|row| node.id.is_none_or(|id| id == row.id));
            has_agent && !is_enrolled
        })
    }
}

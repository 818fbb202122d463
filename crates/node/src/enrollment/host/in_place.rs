//! A host that moves to a join token in place. It starts as it always has, and enrolls while it runs.
//!
//! A server enrolls with its own state, which has the CA, so the first one needs no other. Until the roll begins, enrolled
//! hosts know each other by that CA, and all other peers by the gossip key or the operator's certificates.

use uuid::Uuid;

use super::HostEnrollment;
use super::credentials::HostCredentials;
use crate::enrollment::names::server_name;
use crate::error::Result;
use crate::raft;
use crate::rpc::authenticator::InPlace;
use crate::rpc::enrollment::hosts::HostTrustStore;
use crate::tls::issue;

/// What the authenticators need of a host that has moved in place. `None` for any other host. Its peers could not
/// verify it before it has a certificate, so it has no CA then.
pub(super) fn for_authenticators(credentials: &HostCredentials, has_certificate: bool) -> Result<Option<InPlace>> {
    let ca = credentials.ca.as_deref().filter(|_| credentials.in_place && has_certificate);
    let (ca, server_name) = (ca.map(issue::parse).transpose()?, server_name(&credentials.identity.datacenter));
    Ok(credentials.in_place.then_some(InPlace { ca, server_name, expects_servers: false }))
}

impl HostEnrollment {
    pub fn is_in_place(&self) -> bool {
        self.credentials.in_place
    }

    pub fn hosts(&self) -> HostTrustStore {
        self.authenticators.hosts.clone()
    }

    /// Whether the cluster may still have servers that serve no enrollment.
    pub(super) fn is_moving(&self) -> bool {
        self.is_in_place() && self.authenticators.hosts.roll().is_none()
    }

    /// The cluster whose data this host has, until it has enrolled. It is nil if the host knows none.
    pub(super) async fn former_cluster(&self) -> Result<Option<Uuid>> {
        if !self.is_in_place() || self.credentials.ca.is_some() {
            return Ok(None);
        }
        let file = if self.credentials.identity.server { "cluster-id" } else { "last-cluster-id" };
        Ok(Some(raft::read_id(&self.world, &self.settings.dir, file).await?.unwrap_or_default()))
    }
}

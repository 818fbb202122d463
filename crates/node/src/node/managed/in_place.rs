//! A host that moves to a join token in place. It starts as it always has, and enrolls while it runs.
//!
//! A server enrolls with its own state, which has the CA, so the first one needs no other. Until the roll begins, enrolled
//! hosts know each other by that CA, and all other peers by the gossip key or the operator's certificates.

use quorate_cluster::internal::hosts::InPlace;
use quorate_state::internal::in_place::InPlaceExt;
use uuid::Uuid;

use super::credentials::Credentials;
use super::messages::{EnrollError, EnrollRequest};
use super::{Host, server_name};
use crate::error::Result;
use crate::gossip::Member;
use crate::raft;
use crate::state::refusal::Refusal;
use crate::state::{AclMode, State};
use crate::tls::issue;

/// What the guards need of such a host. Its peers could not verify it before it has a certificate, so it has no CA then.
pub(super) fn for_guards(credentials: &Credentials, has_certificate: bool) -> Result<Option<InPlace>> {
    let ca = credentials.ca.as_deref().filter(|_| credentials.in_place && has_certificate);
    let (ca, server_name) = (ca.map(issue::parse).transpose()?, server_name(&credentials.identity.datacenter));
    Ok(credentials.in_place.then_some(InPlace { ca, server_name, expects_servers: false }))
}

impl Host {
    pub fn is_in_place(&self) -> bool {
        self.credentials.in_place
    }

    /// Whether the cluster may still have servers that answer no enrollment.
    pub(super) fn is_moving(&self) -> bool {
        self.is_in_place() && self.guards.hosts.roll().is_none()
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

/// Refuses a host with a valid join token that would disturb a cluster, its own or this one.
pub(super) fn check_join(
    state: &State,
    (cluster, members): (Option<Uuid>, &[Member]),
    request: &EnrollRequest,
) -> Result<(), EnrollError> {
    let (identity, reject) = (&request.identity, |why: &str| Err(EnrollError::Rejected(why.into())));
    let is_namesake = |member: &&Member| member.id == request.id || member.name.eq_ignore_ascii_case(&identity.name);
    let replaces_server = members.iter().filter(is_namesake).any(|member| member.server_port.is_some());
    if request.former_cluster.is_some_and(|former| Some(former) != cluster) {
        reject(
            "this host has the data of another cluster than the join token: start without the token to stay, or with an \
             empty directory to move",
        )
    } else if state.is_moving() && !request.in_place {
        reject(
            "the cluster is still moving to join tokens: start a new host without a token first, like the others, and \
             then restart it with the token",
        )
    } else if state.is_moving() && replaces_server && !identity.server {
        // That server has no row yet, which would protect its name.
        Err(Refusal::JoinTokenForClients.into())
    } else if state.has_begun_in_place()
        && identity.server
        && request.has_implied_deny
        && state.acl_mode() == AclMode::Allow
    {
        reject(
            "this server would make the whole cluster deny by default: set acl.default_policy to \"allow\" or \"deny\"",
        )
    } else {
        Ok(())
    }
}

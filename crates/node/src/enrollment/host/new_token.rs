//! Checks the join token with which an enrolled host starts.
//!
//! A token names a CA. If the host does not know that CA, the token is of another cluster, or the host has missed a
//! rotation. Only the servers at the token's addresses can tell which.

use std::net::SocketAddr;

use uuid::Uuid;

use super::HostEnrollment;
use crate::config::enrollment::JoinToken;
use crate::config::enrollment::join_token::primary_of;
use crate::enrollment::messages::{EnrollError, EnrollResponse};
use crate::enrollment::names::server_name;
use crate::error::{Error, Result};
use crate::limits;
use crate::rpc::enrollment::exchange::enroll_host;
use crate::secret::Secret;
use crate::tls::enrollment::host::Proof;

impl HostEnrollment {
    /// Checks that a new join token with an unknown CA is of this host's cluster, by asking the servers in the token.
    ///
    /// # Errors
    /// [`Error::Operator`] unless the token is of this host's cluster.
    pub(super) async fn check_join_token(&self) -> Result<()> {
        let Some(token) = self.settings.join_token.as_ref().filter(|token| self.is_doubtful(token)) else {
            return Ok(());
        };
        if let Some(cluster) = self.authenticators.hosts.cluster().or(self.credentials.cluster) {
            for text in &token.addresses {
                for server in self.world.addresses(text, limits::SERVER_PORT).await.unwrap_or_default() {
                    if self.is_server_of(cluster, server).await? {
                        return Ok(());
                    }
                }
            }
        }
        Err(Error::Operator(format!(
            "{} belongs to another cluster than the join token, or no server of that token answers: start without init \
             and join_token, or with an empty directory",
            self.settings.dir.display()
        )))
    }

    /// Whether this host has enrolled, and has since got a join token with a CA that it does not know.
    fn is_doubtful(&self, token: &JoinToken) -> bool {
        let credentials = &self.credentials;
        let is_known = token.fingerprint == credentials.identity.fingerprint
            || credentials.fingerprints.contains(&token.fingerprint);
        // A token of the primary datacenter for this one names the primary's CA, and a host that has joined never uses
        // it.
        let is_unused = primary_of(token).is_some() && token.datacenter == credentials.identity.datacenter;
        credentials.ca.is_some() && !is_known && !is_unused && self.has_new_join_token()
    }

    /// Whether the server at this address belongs to `cluster`. It gets a request with an empty secret. Only a server
    /// of the named cluster evaluates that, and so refuses it as not enrolled or as revoked.
    async fn is_server_of(&self, cluster: Uuid, server: SocketAddr) -> Result<bool> {
        let presented = self.authenticators.presented();
        let mut request = self.enroll_request(Secret::default(), &presented.key, None).await?;
        (request.cluster, request.revocations) = (Some(cluster), None);
        let request = serde_json::to_vec(&request).map_err(|error| Error::Bug(error.to_string()))?;
        let pin = (self.pinned_ca(), &*server_name(&self.credentials.identity.datacenter));
        let check = |proof: &Proof| proof.objection.clone().map_or(Ok(()), Err);
        let response = enroll_host(&self.world, (&presented.certificate, pin), (server, &check), &request).await;
        let outcome =
            response.ok().and_then(|it| serde_json::from_slice::<Result<EnrollResponse, EnrollError>>(&it).ok());
        Ok(matches!(outcome, Some(Err(EnrollError::NotEnrolled | EnrollError::Revoked))))
    }
}

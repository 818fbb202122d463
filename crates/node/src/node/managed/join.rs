//! The host's side of an enrollment. It sends its secrets only to a server of the CA whose fingerprint it has.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::messages::{EnrollError, EnrollRequest, EnrollResponse, Grant};
use super::{Host, server_name};
use crate::backoff::Backoff;
use crate::config::Join;
use crate::error::{Error, Result};
use crate::gossip::{Encrypt, Keyring};
use crate::node::protection::KEYRING;
use crate::secret::Secret;
use crate::tls::issue::KeyPair;
use crate::{limits, rpc};

impl Host {
    /// Enrolls before the node starts, and waits for a server as `retry_max` allows.
    pub(super) async fn join(&mut self, join: &Join) -> Result<()> {
        let world = self.world.clone();
        let encrypt = Encrypt { key: None, accepts_plain: false, connects_plain: false, keyring_file: true };
        let keyring = Keyring::open(&world, Vec::new(), &encrypt, Some(self.path(KEYRING))).await?;
        let mut backoff = Backoff::new(limits::ENROLLMENT_RETRY, limits::ENROLLMENT_PAUSE);
        let started = world.clock.now();
        let timeout = join.retry_interval.saturating_mul(join.retry_max);
        loop {
            match self.enroll(&keyring).await {
                Ok(()) => break,
                Err(EnrollError::Unavailable(why))
                    if timeout.is_zero() || world.clock.now().since(started) < timeout =>
                {
                    tracing::warn!("cannot join the cluster yet: {why}");
                }
                Err(error) => return Err(Error::Operator(format!("cannot join the cluster: {error}"))),
            }
            world.sleep(backoff.advance()).await;
        }
        tracing::info!(server = self.credentials.identity.server, "the cluster has enrolled this host");
        Ok(())
    }

    /// Tries each server once, and stores the first response. The credentials come last, and complete a join.
    pub(super) async fn enroll(&mut self, keyring: &Keyring) -> Result<(), EnrollError> {
        let KeyPair { public, private } = KeyPair::new(&self.world)?;
        let (secret, response) = Box::pin(self.authenticate(&public)).await?;
        keyring.merge(&response.keyring).await?;
        if let Grant::Client { certificate } = &response.grant
            && self.is_certificate_due().await
        {
            self.save_certificate(certificate, &response.ca, &private).await?;
        }
        let address = self.advertise;
        let stored = self.update(|credentials| {
            credentials.secret = secret;
            credentials.next_secret = None;
            credentials.ca = Some(response.ca);
            // A server that has reached itself may know no other yet.
            if !response.servers.is_empty() {
                credentials.servers = response.servers;
            }
            match response.grant {
                Grant::Client { .. } => credentials.address = Some(address),
                Grant::Server { ca_key } => credentials.ca_key = Some(ca_key),
            }
        });
        Ok(stored.await?)
    }

    /// Returns the response with the secret that the servers have accepted. A revoked host joins with a new secret,
    /// because the old one would make its revoked ACL token valid again, and every copy of its disk.
    async fn authenticate(&mut self, public_key: &[u8]) -> Result<(Secret, EnrollResponse), EnrollError> {
        let join_secret = self.settings.join_token.as_ref().map(|token| token.secret.clone());
        let mut secret = self.credentials.secret.clone();
        if self.credentials.ca.is_some() {
            let pending = self.credentials.next_secret.clone();
            match self.request(&secret, None, public_key).await {
                Err(EnrollError::NotEnrolled) if join_secret.is_some() || pending.is_some() => {}
                outcome => return Ok((secret, outcome?)),
            }
            secret = pending.unwrap_or_else(|| Secret(self.world.entropy.uuid().to_string()));
            self.update(|credentials| credentials.next_secret = Some(secret.clone())).await?;
        }
        let response = self.request(&secret, join_secret, public_key).await?;
        Ok((secret, response))
    }

    async fn request(
        &self,
        host_secret: &Secret,
        join_secret: Option<Secret>,
        public_key: &[u8],
    ) -> Result<EnrollResponse, EnrollError> {
        let identity = &self.credentials.identity;
        let request = EnrollRequest {
            identity: identity.clone(),
            id: self.id,
            advertise: self.advertise,
            host_secret: host_secret.clone(),
            join_secret,
            public_key: public_key.into(),
        };
        let request = serde_json::to_vec(&request).map_err(|error| Error::Bug(error.to_string()))?;
        let name = server_name(&identity.datacenter);
        let mut failures = Vec::new();
        for server in self.candidates(&mut failures).await {
            let response = rpc::enroll_pinned(&self.world, (identity.fingerprint, &name), server, &request).await;
            // A server that is starting responds in the format of `auto_encrypt`.
            let decode = |bytes: Vec<u8>| serde_json::from_slice(&bytes).map_err(|_| "it is not ready".to_owned());
            match response.and_then(decode) {
                Err(why) | Ok(Err(EnrollError::Unavailable(why))) => failures.push(format!("{server}: {why}")),
                Ok(decided) => return decided,
            }
        }
        let failures = failures.join("; ");
        Err(EnrollError::Unavailable(format!("{failures}. Check that a server runs there, and that its port is open")))
    }

    /// The last known servers from a random one on, and then the addresses of the join token and the configuration.
    async fn candidates(&self, failures: &mut Vec<String>) -> Vec<SocketAddr> {
        let mut servers = self.credentials.servers.clone();
        let first = self.world.entropy.below(servers.len().max(1) as u64);
        servers.rotate_left(first as usize);
        let configured = self.retry_join.iter().filter(|text| !text.starts_with("exec="));
        for text in self.settings.join_token.iter().flat_map(|token| &token.addresses).chain(configured) {
            match self.world.addresses(text, limits::SERVER_PORT).await {
                Ok(addresses) => servers.extend(addresses),
                Err(error) => failures.push(format!("{text}: {error}")),
            }
        }
        let mut seen = BTreeSet::new();
        servers.retain(|server| seen.insert(*server));
        servers
    }
}

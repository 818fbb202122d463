//! The host's side of an enrollment: what it claims, and what it stores of the response.

use std::net::IpAddr;

use quorate_base::probe;

use super::HostEnrollment;
use crate::backoff::Backoff;
use crate::config::Join;
use crate::config::enrollment::in_place::{has_implied_deny, has_token_file};
use crate::enrollment::messages::{Base64Encoded, EnrollError, EnrollRequest, EnrollResponse, Grant};
use crate::error::{Error, Result};
use crate::gossip::keyring::{KEYRING_FILE, adopt_keys};
use crate::gossip::known::FormerCluster;
use crate::gossip::{Encrypt, GossipKeyring};
use crate::limits;
use crate::secret::Secret;
use crate::state::enrollment::SecretHash;
use crate::state::enrollment::recovery::HostRevocations;
use crate::tls::enrollment::host::HostKey;
use crate::world::problems::StartupWait;

/// Whom a host asks.
#[derive(Clone, Copy)]
pub(super) enum EnrollmentRoute {
    /// This server itself, which has all but the gossip keys in its state.
    State,
    /// Other servers, first the one with this address.
    Servers(Option<IpAddr>),
}

/// The secret and the key with which a host enrolls.
struct EnrollmentSecrets {
    secret: Secret,
    key: HostKey,
}

impl HostEnrollment {
    /// Enrolls before the node starts, and waits for a server as `retry_max` allows.
    pub(super) async fn join(&mut self, join: &Join) -> Result<()> {
        let world = self.world.clone();
        let encrypt = Encrypt { key: None, accepts_plain: false, connects_plain: false, keyring_file: true };
        let keyring = GossipKeyring::open(&world, Vec::new(), &encrypt, Some(self.path(KEYRING_FILE))).await?;
        let mut backoff = Backoff::new(limits::ENROLLMENT_RETRY, limits::ENROLLMENT_PAUSE);
        let started = world.clock.now();
        let timeout = join.retry_interval.saturating_mul(join.retry_max);
        loop {
            match Box::pin(self.try_to_join(&keyring)).await {
                Ok(()) => break,
                Err(EnrollError::Unavailable(reason))
                    if timeout.is_zero() || world.clock.now().since(started) < timeout =>
                {
                    probe!("a joining host finds no server that can enroll it");
                    tracing::warn!("cannot join the cluster yet: {reason}");
                    world.problems().set_startup_wait(Some(format!("a server that enrolls this host: {reason}")));
                }
                Err(error) => return Err(Error::Operator(format!("cannot join the cluster: {error}"))),
            }
            world.sleep(backoff.advance()).await;
        }
        world.problems().set_startup_wait(None);
        tracing::info!(server = self.credentials.identity.server, "the cluster has enrolled this host");
        Ok(())
    }

    /// Tries each server once, and stores the first response. The credentials come last, and complete a join. Returns the
    /// version of the roll, or 0.
    pub(super) async fn enroll(&mut self, keyring: &GossipKeyring, via: EnrollmentRoute) -> Result<u64, EnrollError> {
        let (EnrollmentSecrets { secret, key }, response) = Box::pin(self.authenticate(via)).await?;
        let roll = response.roll.clone().map(|roll| roll.0);

        // Trust the new roll before any write, because a full disk must not keep a revoked server trusted.
        if let Some(roll) = &roll {
            self.authenticators.hosts.set_issued(roll.clone());
            self.authenticators.hosts.set_cluster(response.cluster);
        }

        // A client agent that changes its cluster keeps a copy of its former credentials.
        if let Some(new_cluster) = response.cluster
            && self.credentials.cluster.is_some_and(|cluster| cluster != new_cluster)
            && !self.credentials.identity.server
            && !FormerCluster::is(&self.world, &self.settings.dir, new_cluster).await
        {
            self.credentials.save_as_former(&self.world, &self.settings.dir).await?;
        }

        // Store the gossip keys, and the certificate of a client agent if it needs a new one.
        match response.grant {
            Grant::Client { .. } if roll.is_some() => adopt_keys(keyring, &response.keyring).await?,
            _ => keyring.merge(&response.keyring).await?,
        }
        let is_new_key = key.public() != self.authenticators.presented().key.public();
        if let Grant::Client { certificate } = &response.grant
            && (is_new_key
                || self.is_certificate_due().await
                || !self.has_files_for(&response.ca, &response.other_cas).await)
        {
            self.save_certificate(certificate, (&response.ca, &response.other_cas), &key.pem()).await?;
        }
        probe!("an enrolled host has its keys, but has not stored its credentials");

        self.store_credentials(secret, &key, response).await?;
        self.renew_presented().await?;
        debug_assert!(
            self.authenticators.presented().key.public() == key.public(),
            "a host shows the key that it has enrolled"
        );
        Ok(roll.map_or(0, |roll| roll.version))
    }

    /// Stores the accepted secret and key, and what the servers have granted, in one write.
    async fn store_credentials(&mut self, secret: Secret, key: &HostKey, response: EnrollResponse) -> Result<()> {
        let address = self.advertise;
        let join_token = self.join_token_hash();
        let pinned_ca = self.pinned_ca();
        let token_addresses = self.token_addresses().to_vec();
        let endorsements = &self.authenticators.presented().endorsements;
        let is_endorsed = endorsements.are_for(&key.public()) && endorsements.subject() == Some(self.id);
        let stored = self.update(|credentials| {
            (credentials.secret, credentials.next_secret) = (secret, None);
            (credentials.key, credentials.next_key) = (Some(Secret(key.pem())), None);
            credentials.set_cas(response.ca, response.other_cas, pinned_ca);
            credentials.agent_token = response.agent_token;
            credentials.used_join_token = join_token.or(credentials.used_join_token);
            credentials.token_addresses = token_addresses;
            credentials.primary = response.primary.or(credentials.primary.take());
            if response.roll.is_some() {
                credentials.cluster = response.cluster.or(credentials.cluster);
            }
            // Each server has another signature, and a new one for the same roll is worth no write.
            if response.roll.is_some() && (response.roll != credentials.roll || credentials.attestation.is_none()) {
                (credentials.roll, credentials.attestation) = (response.roll, response.attestation);
            }
            // Keep the first endorsements of this key, because their chain reaches back furthest.
            if !is_endorsed {
                credentials.endorsements = response.endorsements;
            }
            // A server that has reached itself may know no other yet.
            if !response.servers.is_empty() {
                credentials.servers = response.servers;
            }
            match response.grant {
                Grant::Client { .. } => credentials.address = Some(address),
                Grant::Server { ca_key } => credentials.ca_key = Some(ca_key),
            }
        });
        stored.await
    }

    fn join_token_hash(&self) -> Option<SecretHash> {
        self.settings.join_token.as_ref().map(|token| SecretHash::of(&token.secret))
    }

    pub(super) fn token_addresses(&self) -> &[String] {
        self.settings.join_token.as_ref().map_or(&self.credentials.token_addresses, |token| &token.addresses)
    }

    /// Whether an operator has given this host a join token since its last enrollment.
    pub(super) fn has_new_join_token(&self) -> bool {
        self.join_token_hash().is_some_and(|hash| Some(hash) != self.credentials.used_join_token)
    }

    /// Returns the response with the claim that the servers have accepted. A revoked host joins with a new secret and a new
    /// key, because the old ones would make its revoked ACL token valid again, and every copy of its disk.
    async fn authenticate(&mut self, via: EnrollmentRoute) -> Result<(EnrollmentSecrets, EnrollResponse), EnrollError> {
        let mut join_secret = self.settings.join_token.as_ref().map(|token| token.secret.clone());
        let mut claim = EnrollmentSecrets {
            secret: self.credentials.secret.clone(),
            key: self.authenticators.presented().key.clone(),
        };
        // A host that has enrolled before first tries its stored secret and key, without a join token.
        if self.credentials.ca.is_some() {
            // Set if an earlier attempt to join again was interrupted. The servers may have recorded this secret.
            let pending = self.credentials.next_secret.clone();
            let error = match self.request(via, &claim, None).await {
                Err(error @ (EnrollError::NotEnrolled | EnrollError::Revoked)) => error,
                outcome => return Ok((claim, outcome?)),
            };
            probe!(matches!(error, EnrollError::Revoked), "a host learns that it was revoked");
            // The token in its command line must not undo an operator's revocation.
            if matches!(error, EnrollError::Revoked) && !self.has_new_join_token() {
                join_secret = None;
            }
            if join_secret.is_none() && pending.is_none() {
                return Err(error);
            }
            // Join again with a new secret and key. They are stored before they are used, so a crash does not lose
            // them.
            let key = self.credentials.next_key.as_ref().and_then(|key| HostKey::from_pem(&key.0));
            claim.key = key.unwrap_or_else(|| HostKey::generate(&self.world));
            claim.secret = pending.unwrap_or_else(|| Secret(self.world.entropy.uuid().to_string()));
            let next = (Some(claim.secret.clone()), Some(Secret(claim.key.pem())));
            self.update(|credentials| (credentials.next_secret, credentials.next_key) = next).await?;
            probe!("a host has stored a new key, with which it joins again");
        }
        let response = self.request(via, &claim, join_secret).await?;
        Ok((claim, response))
    }

    /// Sends one request to enroll: to this server's own issuer, or to other servers.
    async fn request(
        &self,
        via: EnrollmentRoute,
        claim: &EnrollmentSecrets,
        join_secret: Option<Secret>,
    ) -> Result<EnrollResponse, EnrollError> {
        let request = self.enroll_request(claim.secret.clone(), &claim.key, join_secret).await?;
        let first = match (via, &self.issuer) {
            (EnrollmentRoute::State, Some(issuer)) => {
                return issuer.issue(self.advertise, claim.key.public(), request).await;
            }
            (EnrollmentRoute::State, None) => None,
            (EnrollmentRoute::Servers(first), _) => first,
        };
        Box::pin(self.call_servers(first, &claim.key, request)).await
    }

    pub(super) async fn enroll_request(
        &self,
        host_secret: Secret,
        key: &HostKey,
        join_secret: Option<Secret>,
    ) -> Result<EnrollRequest> {
        let attested = self.credentials.roll.as_ref().zip(self.credentials.attestation.as_ref());
        Ok(EnrollRequest {
            identity: self.credentials.identity.clone(),
            id: self.id,
            advertise: self.advertise,
            host_secret,
            join_secret,
            public_key: key.public(),
            in_place: self.is_in_place(),
            former_cluster: self.former_cluster().await?,
            has_implied_deny: has_implied_deny(&self.settings),
            has_token_file: has_token_file(&self.settings),
            revocations: attested.map(|(roll, signed)| Base64Encoded((HostRevocations::of(&roll.0), signed.0.clone()))),
            cluster: None,
        })
    }
}

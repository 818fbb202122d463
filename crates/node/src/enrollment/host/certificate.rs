//! The certificate of an enrolled host: its names, its files, and when it is due.

use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use super::credentials::HostCredentials;
use super::{HostEnrollment, in_place, write};
use crate::config::Managed;
use crate::enrollment::authenticators::PresentedIdentity;
use crate::enrollment::names::{common_names, server_name};
use crate::error::Result;
use crate::lineage::lineage;
use crate::state::enrollment::rotation::OtherCas;
use crate::storage::small;
use crate::tls::ca::Description;
use crate::tls::cluster_ca;
use crate::tls::enrollment::host::HostCertificate;
use crate::world::World;

/// A host's certificate is renewed this long before it expires, which is a month before any expiry warning.
const HOST_RENEWAL: Duration = Duration::from_secs(60 * 24 * 60 * 60);
/// The local addresses in the certificate of a server, besides the advertised one.
const CERTIFIED_INTERFACES: usize = 32;

/// The file with the certificate and its key. Empty if it cannot be read.
pub(super) async fn read(world: &World, dir: &Path) -> String {
    let bytes = small::read(world, &dir.join(Managed::CERTIFICATE)).await.ok().flatten();
    bytes.and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_default()
}

/// What a host with these credentials and this certificate `chain` shows in its handshakes.
pub(super) fn presented(credentials: &HostCredentials, chain: &str) -> Result<PresentedIdentity> {
    let key = credentials.host_key()?;
    let endorsements = credentials.endorsements.clone().map(|it| it.0).unwrap_or_default();
    let certificate = HostCertificate::new(&key, chain, &endorsements.encode(), credentials.identity.server)?;
    let in_place = in_place::for_authenticators(credentials, key.fits(chain))?;
    Ok(PresentedIdentity { key, endorsements, certificate, in_place })
}

impl HostEnrollment {
    /// Signs and stores a server's certificate, for all its names and addresses. Does nothing on a client agent.
    pub(super) async fn sign_own_certificate(&self) -> Result<()> {
        let Some((ca, ca_key)) = self.credentials.signer() else { return Ok(()) };
        let identity = &self.credentials.identity;
        let net = &self.world.net;
        let mut wanted = common_names(identity, &self.domain, Some(self.advertise));
        let aliases = [format!("consul.service.{}", self.domain), net.host_name()];
        wanted.names.push(server_name(&identity.datacenter));
        // With its old settings, a peer expects the name in the configured domain.
        let former = format!("server.{}.{}", identity.datacenter, self.domain);
        let is_missing = self.is_in_place() && cluster_ca::is_dns_name(&former) && !wanted.names.contains(&former);
        wanted.names.extend(is_missing.then_some(former));
        wanted.names.extend(aliases.into_iter().filter(|name| cluster_ca::is_dns_name(name)));
        wanted.names.extend(self.settings.extra_names.names.iter().cloned());
        let interfaces = net.interfaces().unwrap_or_default();
        wanted.addresses.extend(interfaces.iter().take(CERTIFIED_INTERFACES).map(|interface| interface.addr));
        wanted.addresses.extend(&self.settings.extra_names.addresses);
        wanted.addresses.sort_unstable();
        wanted.addresses.dedup();
        let key = self.credentials.host_key()?;
        let others = &self.credentials.other_cas;
        let certificate = lineage(ca, others).sign(&self.world, ca_key, &wanted, key.public())?;
        self.save_certificate(&certificate, (ca, others), &key.pem()).await
    }

    /// Makes new connections show the stored key, certificate and endorsements.
    pub(super) async fn renew_presented(&self) -> Result<()> {
        self.authenticators.set_presented(presented(&self.credentials, &read(&self.world, &self.settings.dir).await)?)
    }

    pub(super) async fn save_certificate(
        &self,
        certificate: &str,
        (ca, others): (&str, &OtherCas),
        key: &str,
    ) -> Result<()> {
        self.create_dir("tls").await?;
        write(&self.world, &self.path(Managed::CA), lineage(ca, others).trusted()).await?;
        write(&self.world, &self.path(Managed::CERTIFICATE), [certificate, &lineage(ca, others).chain(), key].concat())
            .await
    }

    /// When the host's certificate is valid, in seconds since 1970. `None` if there is no readable one for the host
    /// key.
    pub(super) async fn validity(&self) -> Option<Range<u64>> {
        let pem = read(&self.world, &self.settings.dir).await;
        let description = Description::of(&pem).ok().filter(|_| self.authenticators.presented().key.fits(&pem))?;
        Some(description.not_before..description.not_after)
    }

    pub(super) async fn is_certificate_due(&self) -> bool {
        let now = self.world.clock.wall().0 / 1000;
        let has_moved = !self.credentials.identity.server && self.credentials.address != Some(self.advertise);
        let is_fresh = |valid: Range<u64>| valid.start <= now && now + HOST_RENEWAL.as_secs() < valid.end;
        let HostCredentials { ca, other_cas, .. } = &self.credentials;
        has_moved
            || !self.validity().await.is_some_and(is_fresh)
            || !self.has_files_for(ca.as_deref().unwrap_or_default(), other_cas).await
    }
}

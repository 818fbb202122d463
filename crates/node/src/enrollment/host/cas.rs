//! The CAs that an enrolled host has: the one that signs, and the next and former ones of a rotation.

use super::credentials::HostCredentials;
use super::{HostEnrollment, certificate};
use crate::config::Managed;
use crate::lineage::lineage;
use crate::state::enrollment::rotation::OtherCas;
use crate::storage::small;
use crate::tls::cluster_ca::{self, Fingerprint};
use crate::tls::enrollment::succession;

/// The later CAs of its cluster that a host remembers, to recognize a join token as one of that cluster.
const KNOWN_CAS: usize = 16;

impl HostCredentials {
    /// Sets the CAs, and remembers the fingerprint of a new one. `in_use` is the fingerprint in the host's join token,
    /// which must stay known for the next start.
    pub(super) fn set_cas(&mut self, ca: String, others: OtherCas, in_use: Fingerprint) {
        let is_new = |new: &Fingerprint| *new != self.identity.fingerprint && !self.fingerprints.contains(new);
        let new = cluster_ca::fingerprint(&ca).ok().filter(is_new);
        self.fingerprints.extend(new);
        if self.fingerprints.len() > KNOWN_CAS {
            let oldest = self.fingerprints.iter().position(|known| *known != in_use);
            self.fingerprints.remove(oldest.unwrap_or(0));
        }
        (self.ca, self.other_cas) = (Some(ca), others);
    }
}

impl HostEnrollment {
    /// The CA by which this host recognizes a server that is not in its roll.
    pub(super) fn pinned_ca(&self) -> Fingerprint {
        self.settings.join_token.as_ref().map_or(self.credentials.identity.fingerprint, |token| token.fingerprint)
    }

    /// Whether the host's files were written for these CAs.
    pub(super) async fn has_files_for(&self, ca: &str, others: &OtherCas) -> bool {
        let trusted = small::read(&self.world, &self.path(Managed::CA)).await.ok().flatten();
        let served = succession::certificates(&certificate::read(&self.world, &self.settings.dir).await);
        // The first served certificate is the host's own, and the CAs' chain follows it.
        trusted.is_some_and(|file| *file == *lineage(ca, others).trusted().as_bytes())
            && served.get(1..) == Some(&succession::certificates(&lineage(ca, others).chain())[..])
    }
}

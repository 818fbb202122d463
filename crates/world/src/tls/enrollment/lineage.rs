//! What hosts derive from the cluster's CAs: the file that clients trust, the chain that they send, and the names that their
//! certificates may have. Start with [`Lineage`].

use rustls::pki_types::CertificateDer;

use super::authority::CaCertificate;
use super::paths::{HandshakeCertificates, Library};
use super::succession::{self, CaCertificateSet, certificates};
use crate::error::Result;
use crate::tls::issue::Wanted;
use crate::tls::pem;
use crate::world::World;

/// Most certificates that a host sends in a handshake. Java refuses more (`jdk.tls.maxCertificateChainLength`).
const SENT_CERTIFICATES: usize = 10;

/// The CA that signs, with the next and the former ones. Each is a text in PEM, as in `succession.rs`.
#[derive(Debug, Clone, Default)]
pub struct Lineage<'a> {
    pub present: &'a str,
    /// Empty, except in the first step of a rotation.
    pub next: &'a str,
    /// The newest first.
    pub former: Vec<Predecessor<'a>>,
}

#[derive(Debug, Clone, Copy)]
pub struct Predecessor<'a> {
    /// Empty if it was stolen.
    pub ca: &'a str,
    /// Its successor, signed by it.
    pub cross_signed: &'a str,
    /// Whether hosts send that certificate behind the present CA's own, so that OpenSSL does not follow it.
    pub is_fallback: bool,
}

impl<'a> Lineage<'a> {
    fn in_use(&self) -> impl Iterator<Item = &'a str> {
        [self.present].into_iter().chain(self.former.iter().map(|former| former.ca))
    }

    /// The content of `tls/ca.pem`.
    pub fn trusted(&self) -> String {
        let all = [self.present, self.next].into_iter().chain(self.former.iter().map(|former| former.ca));
        pem::encode_certificates(&distinct(all.flat_map(|ca| CaCertificateSet::of(ca).trusted())))
    }

    /// What a host sends behind its own certificate, in PEM.
    pub fn chain(&self) -> String {
        pem::encode_certificates(&self.sent())
    }

    fn sent(&self) -> Vec<CertificateDer<'static>> {
        let (fallbacks, preferred): (Vec<&Predecessor<'_>>, _) = self.former.iter().partition(|it| it.is_fallback);
        let mut sent = Vec::from_iter(preferred.iter().flat_map(|former| certificates(former.cross_signed)));
        sent.extend(CaCertificateSet::of(self.present).sent());
        sent.extend(fallbacks.iter().flat_map(|former| certificates(former.cross_signed)));
        // A join token has only the fingerprint of a CA, so the former CAs come before their issuers, which may not fit.
        let former = Vec::from_iter(self.former.iter().map(|former| CaCertificateSet::of(former.ca).sent()));
        sent.extend(former.iter().filter_map(|chain| chain.first().cloned()));
        sent.extend(former.into_iter().flatten());
        let mut sent = distinct(sent);
        sent.truncate(SENT_CERTIFICATES - 1);
        sent
    }

    /// Signs a host's key with the present CA. It leaves out the names that this CA or a former one forbids, because one
    /// such name makes the whole certificate invalid for the clients that trust that CA.
    ///
    /// # Errors
    /// A name or a key is invalid.
    pub fn sign(&self, world: &World, key: &str, wanted: &Wanted, public: Vec<u8>) -> Result<String> {
        let binding = Vec::from_iter(self.in_use().flat_map(certificates));
        succession::sign_permitted(world, (self.present, key), &binding, wanted, public)
    }

    /// The libraries that reject the hosts, in a client with the `tls/ca.pem` from the time of this CA.
    pub fn rejecting_with_file(&self, ca: &str) -> Vec<Library> {
        self.rejecting(&CaCertificateSet::of(ca).trusted())
    }

    /// The same for a client that trusts only the root above this CA. Empty if the CA is a root itself.
    pub fn rejecting_with_root(&self, ca: &str) -> Vec<Library> {
        CaCertificateSet::of(ca).root().map(|root| self.rejecting(&[root])).unwrap_or_default()
    }

    /// A certificate that cannot be read counts as missing, so nothing is promised for it.
    fn rejecting(&self, trusted: &[CertificateDer<'static>]) -> Vec<Library> {
        let (signer, sent, trusted) = (read(&certificates(self.present)), read(&self.sent()), read(trusted));
        let Some(signer) = signer.first() else { return Library::ALL.into() };
        let handshake = HandshakeCertificates { signer, sent: &sent, trusted: &trusted };
        Library::ALL.into_iter().filter(|library| !handshake.succeeds_with(*library)).collect()
    }

    /// Decides [`Predecessor::is_fallback`] for the newest former CA, by which order cuts off fewer kinds of clients.
    pub fn prefers_fallback(&self) -> bool {
        let [as_fallback, as_preferred] = [true, false].map(|is_fallback| {
            let mut lineage = self.clone();
            if let Some(newest) = lineage.former.first_mut() {
                newest.is_fallback = is_fallback;
            }
            // Clients with a file count more than those with a root, and those of a newer CA more than those of an older.
            let files = lineage.in_use().map(|ca| lineage.rejecting_with_file(ca).len());
            let roots =
                lineage.in_use().skip(1).chain([lineage.present]).map(|ca| lineage.rejecting_with_root(ca).len());
            Vec::from_iter(files.chain(roots))
        });
        as_fallback <= as_preferred
    }
}

fn read(certificates: &[CertificateDer<'static>]) -> Vec<CaCertificate> {
    certificates.iter().filter_map(|der| CaCertificate::read(der).ok()).collect()
}

fn distinct(all: impl IntoIterator<Item = CertificateDer<'static>>) -> Vec<CertificateDer<'static>> {
    let mut distinct = Vec::new();
    for certificate in all {
        if !distinct.contains(&certificate) {
            distinct.push(certificate);
        }
    }
    distinct
}

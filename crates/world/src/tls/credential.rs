//! A certificate with its private key.

use std::sync::Arc;

use quorate_base::codec::hex;
use rcgen::{CertificateParams, DistinguishedName as Name, DnType, SerialNumber};
use rustls::crypto::ring::cipher_suite::TLS13_CHACHA20_POLY1305_SHA256;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use rustls::sign::CertifiedKey;
use rustls::{DistinguishedName, RootCertStore, SupportedCipherSuite};
use sha2::{Digest, Sha256};

use super::issue::Signer;
use super::{pem, provider};

/// A certificate with its key.
#[derive(Debug, Clone)]
pub struct Credential {
    pub(super) certified: Arc<CertifiedKey>,
    /// The names of the authorities that can verify the certificate.
    pub(super) authorities: Vec<DistinguishedName>,
}

/// The label for the derivation. Other keys from the same secret need other labels.
const LABEL: &[u8] = b"quorate: the key of connections between agents";
/// The first bytes of an Ed25519 key in PKCS #8 (RFC 8410), before its 32 bytes.
const PKCS8: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];

impl Credential {
    /// Derives a key pair from a secret, and a certificate that signs itself and never expires. Everybody with the same
    /// secret gets the same certificate. So they know which one to accept, and nobody else can use it.
    ///
    /// The key is Ed25519, because any 32 bytes are a valid key. Its signatures also have a fixed length, so simulated
    /// runs do not depend on randomness outside of the seed.
    pub fn of_secret(secret: &[u8]) -> Credential {
        let made = (|| {
            let key = provider().key_provider.load_private_key(PrivatePkcs8KeyDer::from(pkcs8(secret)).into()).ok()?;
            let signer = Signer::new(key.clone())?;
            let name = hex(&Sha256::digest(rcgen::PublicKeyData::der_bytes(&signer))[..8]);
            let mut params = CertificateParams::default();
            params.serial_number = Some(SerialNumber::from(1));
            params.distinguished_name = Name::new();
            params.distinguished_name.push(DnType::CommonName, format!("quorate {name}"));
            let certificate = params.self_signed(&signer).ok()?.der().clone();
            let mut known = RootCertStore::empty();
            known.add(certificate.clone()).ok()?;
            let certified = Arc::new(CertifiedKey::new(vec![certificate], key));
            Some(Credential { certified, authorities: known.subjects() })
        })();
        made.expect("any 32 bytes are a key, and it can sign")
    }

    /// From texts in PEM. `chain` has the certificate, and then its authority.
    pub fn of_pem(chain: &str, key: &str) -> Option<Credential> {
        let chain = pem::stored_certificates(chain).collect::<Result<Vec<_>, _>>().ok()?;
        let ([certificate, authority], mut known) = (<[_; 2]>::try_from(chain).ok()?, RootCertStore::empty());
        known.add(authority).ok()?;
        let certified = CertifiedKey::from_der(vec![certificate], pem::private_key(key).ok()?, &provider());
        Some(Credential { certified: certified.ok()?.into(), authorities: known.subjects() })
    }

    /// From texts in PEM. `chain` has the certificate, and then the intermediate ones that it shows with it.
    pub fn of_chain(chain: &str, key: &str) -> Option<Credential> {
        let chain = pem::stored_certificates(chain).collect::<Result<Vec<_>, _>>().ok()?;
        let certified = CertifiedKey::from_der(chain, pem::private_key(key).ok()?, &provider());
        Some(Credential { certified: certified.ok()?.into(), authorities: Vec::new() })
    }

    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certified.cert[0]
    }
}

/// Derives the private key with HKDF (RFC 5869) and SHA-256.
fn pkcs8(secret: &[u8]) -> Vec<u8> {
    let SupportedCipherSuite::Tls13(suite) = TLS13_CHACHA20_POLY1305_SHA256 else {
        unreachable!("its name says that it is one of TLS 1.3")
    };
    let derived = suite.hkdf_provider.extract_from_secret(None, secret).expand_block(&[LABEL]);
    [&PKCS8, derived.as_ref()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_has_the_same_secret_shows_the_same_certificate() {
        let [one, same, other] = [b"one", b"one", b"two"].map(|secret| Credential::of_secret(secret));
        assert_eq!(one.certificate(), same.certificate());
        assert_ne!(one.certificate(), other.certificate());
        assert_ne!(one.authorities[0].as_ref(), other.authorities[0].as_ref());
        assert!(!one.certificate().windows(3).any(|part| part == b"one"));
    }

    /// Every version must derive the same certificate, otherwise a cluster cannot be upgraded.
    #[test]
    fn what_follows_from_a_secret_never_changes() {
        const HASH: &str = "016fd244927d64aa87191ce2d5215759b0f48662b7a136b828ec5ca74aacc8e2";
        let derived = pkcs8(b"a secret");
        assert_eq!(derived.len(), 48);
        let sum = Sha256::digest(Credential::of_secret(b"a secret").certificate());
        assert_eq!(hex(&sum), HASH);
    }
}

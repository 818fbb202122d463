//! The certificate authority of a cluster: its keys, its roots, and what they sign.
//!
//! Keys come from the world's randomness, and signatures need none (RFC 6979). So a simulated cluster has the same
//! certificates for the same seed. Start with [`Signer`].

use std::time::Duration;

use p256::ecdsa::signature::Signer as _;
use p256::pkcs8::{DecodePrivateKey, EncodePrivateKey};
use rcgen::{IsCa, KeyIdMethod, KeyUsagePurpose, PublicKeyData, SerialNumber};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use sha2::{Digest, Sha256};

use super::issue::{self, CertificateIssuer, KeyPair, PublicKey, Wanted, refused};
use super::mesh::ServiceId;
use super::{constraints, der, expiry, pem, subject};
use crate::error::{Error, Result};
use crate::world::World;

/// The private key of a root.
#[derive(Clone)]
pub struct RootKey {
    secret: EcdsaSigningKey,
    public: Vec<u8>,
}

#[derive(Clone)]
enum EcdsaSigningKey {
    P256(p256::ecdsa::SigningKey),
    P384(p384::ecdsa::SigningKey),
}

impl RootKey {
    /// A key on P-384 for 384 bits, and else on P-256.
    pub fn generate(world: &World, bits: u16) -> RootKey {
        loop {
            let mut secret = vec![0; if bits == 384 { 48 } else { 32 }];
            world.entropy.fill(&mut secret);
            // Almost every number is a valid key. Only one in 2^32 is not.
            if let Some(key) = RootKey::of_secret(&secret) {
                return key;
            }
        }
    }

    fn of_secret(secret: &[u8]) -> Option<RootKey> {
        match secret.len() {
            32 => p256::ecdsa::SigningKey::from_slice(secret).ok().map(EcdsaSigningKey::P256).map(RootKey::new),
            48 => p384::ecdsa::SigningKey::from_slice(secret).ok().map(EcdsaSigningKey::P384).map(RootKey::new),
            _ => None,
        }
    }

    fn new(secret: EcdsaSigningKey) -> RootKey {
        let public = match &secret {
            EcdsaSigningKey::P256(key) => key.verifying_key().to_sec1_point(false).as_bytes().to_vec(),
            EcdsaSigningKey::P384(key) => key.verifying_key().to_sec1_point(false).as_bytes().to_vec(),
        };
        RootKey { secret, public }
    }

    /// # Errors
    /// [`Error::Request`] if the text has no key on P-256 or P-384.
    pub fn from_pem(text: &str) -> Result<RootKey> {
        let key = match pem::private_key(text) {
            Ok(PrivateKeyDer::Pkcs8(key)) => {
                let key = key.secret_pkcs8_der();
                let p384 = || p384::ecdsa::SigningKey::from_pkcs8_der(key).ok().map(EcdsaSigningKey::P384);
                p256::ecdsa::SigningKey::from_pkcs8_der(key)
                    .ok()
                    .map(EcdsaSigningKey::P256)
                    .or_else(p384)
                    .map(RootKey::new)
            }
            // RFC 5915: a version, and then the secret.
            Ok(PrivateKeyDer::Sec1(key)) => der::expect(&mut key.secret_sec1_der(), der::SEQUENCE)
                .and_then(|mut fields| der::next(&mut fields).and(der::expect(&mut fields, der::OCTETS)))
                .and_then(RootKey::of_secret),
            _ => None,
        };
        key.ok_or_else(|| Error::Request("the key of a root must be in PEM, and on the curve P-256 or P-384".into()))
    }

    /// # Errors
    /// The library refuses it, which is a bug.
    pub fn pem(&self) -> Result<String> {
        let document = match &self.secret {
            EcdsaSigningKey::P256(key) => key.to_pkcs8_der(),
            EcdsaSigningKey::P384(key) => key.to_pkcs8_der(),
        };
        let document = document.map_err(|error| Error::Bug(format!("cannot encode a key: {error}")))?;
        Ok(pem::encode_key(&PrivatePkcs8KeyDer::from(document.as_bytes()).into()))
    }

    pub(super) fn into_p256(self) -> Option<p256::ecdsa::SigningKey> {
        match self.secret {
            EcdsaSigningKey::P256(key) => Some(key),
            EcdsaSigningKey::P384(_) => None,
        }
    }

    /// Whether a certificate is for this key.
    pub fn fits(&self, certificate: &CertificateDer<'_>) -> bool {
        subject::public_key(certificate) == Some(&self.public[..])
    }

    /// A root certificate for this key, in PEM. Its name is made from the key, so that no two roots have the same.
    ///
    /// # Errors
    /// [`Error::Request`] if the life ends beyond the calendar.
    pub fn self_signed(&self, world: &World, trust_domain: &str, life: Duration) -> Result<String> {
        let key_id = &Sha256::digest(&self.public)[..20];
        let name = format!("pri-{}.consul.ca", colons(&key_id[..4]).replace(':', ""));
        let wanted = Wanted { name, uri: Some(format!("spiffe://{trust_domain}")), life, ..Wanted::default() };
        let mut params = issue::authority_params(world, &wanted)?;
        params.serial_number = Some(serial(world).into());
        params.key_identifier_method = KeyIdMethod::PreSpecified(key_id.to_vec());
        Ok(params.self_signed(self).map_err(|error| refused(&error))?.pem())
    }
}

impl PublicKeyData for RootKey {
    fn der_bytes(&self) -> &[u8] {
        &self.public
    }

    fn algorithm(&self) -> &'static rcgen::SignatureAlgorithm {
        match self.secret {
            EcdsaSigningKey::P256(_) => &rcgen::PKCS_ECDSA_P256_SHA256,
            EcdsaSigningKey::P384(_) => &rcgen::PKCS_ECDSA_P384_SHA384,
        }
    }
}

impl rcgen::SigningKey for RootKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(match &self.secret {
            EcdsaSigningKey::P256(key) => p256::ecdsa::Signature::to_der(&key.sign(message)).as_bytes().to_vec(),
            EcdsaSigningKey::P384(key) => p384::ecdsa::Signature::to_der(&key.sign(message)).as_bytes().to_vec(),
        })
    }
}

/// Positive, as X.509 requires, and small enough to be exact in every JSON parser.
fn serial(world: &World) -> u64 {
    (world.entropy.u64() >> 12) + 1
}

/// A root with its key.
pub struct Signer {
    root: CertificateDer<'static>,
    issuer: CertificateIssuer<RootKey>,
    /// The end of the root, in seconds since 1970.
    not_after: u64,
}

impl Signer {
    /// # Errors
    /// [`Error::Request`] if the certificate is not that of an authority with this key.
    pub fn new(root: &str, key: RootKey) -> Result<Signer> {
        let certificate = issue::parse(root)?;
        if !key.fits(&certificate) || !subject::is_authority(&certificate) {
            return Err(Error::Request("the root must be the certificate of an authority, for its private key".into()));
        }
        let issuer = CertificateIssuer::new(&certificate, key)?;
        Ok(Signer { root: certificate, issuer, not_after: Description::of(root)?.not_after })
    }

    /// Checks that proxies would accept the services that this root signs for. [`Signer::new`] does not, so that a root
    /// that fails here can still sign the one that replaces it.
    ///
    /// # Errors
    /// [`Error::Request`] with what the root lacks.
    pub fn check(&self, world: &World, trust_domain: &str) -> Result<()> {
        let unusable = |reason| Error::Request(format!("no certificate of this root would be accepted: {reason}"));
        constraints::check_authority(&self.root).map_err(unusable)?;
        let id = ServiceId { trust_domain: trust_domain.into(), datacenter: "dc".into(), name: "service".into() };
        let wanted = Wanted { uri: Some(id.to_string()), name: id.name, life: self.left(world), ..Wanted::default() };
        let leaf = self.sign_leaf(world, &wanted, KeyPair::new(world)?.public)?;
        constraints::verify(world, &self.root, &issue::parse(&leaf)?).map_err(|error| match error {
            webpki::Error::NameConstraintViolation => unusable(format!(
                "its name constraints must permit the URI {trust_domain}, and cannot be for directory names"
            )),
            other => unusable(format!("{other}: make another root")),
        })
    }

    /// A certificate for the [`KeyPair::public`] of somebody else. It ends with the root at
    /// the latest.
    ///
    /// # Errors
    /// [`Error::Request`] if a name or the key is invalid, or if the root may not sign for a name.
    pub fn leaf(&self, world: &World, wanted: &Wanted, public: Vec<u8>) -> Result<String> {
        if !constraints::has_any(&self.root) {
            return self.sign_leaf(world, wanted, public);
        }
        // Without a DNS name, OpenSSL holds a common name with a dot against the constraints. No service has a space.
        let name = if wanted.names.is_empty() { wanted.name.replace('.', " ") } else { wanted.name.clone() };
        let leaf = self.sign_leaf(world, &Wanted { name, ..wanted.clone() }, public)?;
        if constraints::verify(world, &self.root, &issue::parse(&leaf)?) != Err(webpki::Error::NameConstraintViolation)
        {
            return Ok(leaf);
        }
        let addresses = wanted.addresses.iter().map(ToString::to_string);
        let names = Vec::from_iter(wanted.names.iter().chain(&wanted.uri).cloned().chain(addresses)).join(", ");
        Err(refused(&format_args!("the name constraints of the root must permit {names}: set another root")))
    }

    fn sign_leaf(&self, world: &World, wanted: &Wanted, public: Vec<u8>) -> Result<String> {
        if public.len() != 65 || p256::PublicKey::from_sec1_bytes(&public).is_err() {
            return Err(refused(&"the key is no uncompressed point of the curve P-256"));
        }
        let mut params =
            issue::leaf_params(world, &Wanted { life: wanted.life.min(self.left(world)), ..wanted.clone() })?;
        params.serial_number = Some(SerialNumber::from(serial(world)));
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.key_identifier_method = KeyIdMethod::PreSpecified(Sha256::digest(&public)[..20].to_vec());
        self.issuer.sign(params, &PublicKey(public), None)
    }

    /// The next root, signed by this one. With it, those who know only this root accept what the next one signs.
    ///
    /// # Errors
    /// [`Error::Request`] if the next root cannot be read.
    pub fn cross_sign(&self, world: &World, next: &str, key: &RootKey) -> Result<String> {
        let certificate = issue::parse(next)?;
        let subject = subject::read(&certificate).ok_or_else(|| refused(&"the name of the root is not supported"))?;
        let uri = subject::uris(&certificate).first().map(|uri| String::from_utf8_lossy(uri).into_owned());
        let mut params = issue::authority_params(world, &Wanted { uri, life: self.left(world), ..Wanted::default() })?;
        params.key_identifier_method = KeyIdMethod::PreSpecified(subject.key_id);
        self.issuer.sign(params, key, Some(&subject.name))
    }

    fn left(&self, world: &World) -> Duration {
        Duration::from_secs(self.not_after).saturating_sub(Duration::from_millis(world.clock.wall().0))
    }
}

/// What the API shows of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    /// Hexadecimal bytes with colons, like the next.
    pub fingerprint: String,
    pub key_id: String,
    pub key_bits: u16,
    /// The last eight bytes, if it has more.
    pub serial: u64,
    /// In seconds since 1970, like the next.
    pub not_before: u64,
    pub not_after: u64,
}

impl Description {
    /// Describes the first certificate of a text in PEM.
    ///
    /// # Errors
    /// [`Error::Request`] if it cannot be read.
    pub fn of(pem: &str) -> Result<Description> {
        let certificate = issue::parse(pem)?;
        let read = || {
            let (begins, ends) = expiry::validity(&certificate)?;
            let mut fields = der::expect(&mut der::expect(&mut &certificate[..], der::SEQUENCE)?, der::SEQUENCE)?;
            let (_, serial) =
                std::iter::from_fn(|| der::next(&mut fields)).find(|(tag, _)| *tag != subject::VERSION)?;
            Some(Description {
                fingerprint: colons(&Sha256::digest(&certificate)[..20]),
                key_id: colons(&subject::read(&certificate)?.key_id),
                key_bits: u16::try_from(subject::public_key(&certificate)?.len() / 2 * 8).ok()?,
                serial: serial.iter().fold(0, |number, byte| (number << 8) | u64::from(*byte)),
                not_before: begins.0 / 1000,
                not_after: ends.0 / 1000,
            })
        };
        read().ok_or_else(|| Error::Request("the certificate has an unsupported format".into()))
    }
}

/// Hexadecimal bytes with colons.
pub fn colons(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().join(":")
}

//! Creates certificates.

use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use p256::ecdsa::SigningKey as Secret;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa,
    KeyIdMethod, KeyUsagePurpose, NameConstraints, SanType, SerialNumber,
};
use rustls::SignatureScheme;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivateSec1KeyDer, ServerName};
use rustls::sign::SigningKey;
use sha2::{Digest, Sha256};
use time::OffsetDateTime;

use super::{der, pem, provider, subject};
use crate::error::{Error, Result};
use crate::limits;
use crate::world::World;

/// The content of a certificate.
#[derive(Debug, Clone, Default)]
pub struct Wanted {
    /// The name of its owner, for people.
    pub name: String,
    /// The host names. For an authority: the domains for which it can sign, or none for all.
    pub names: Vec<String>,
    pub addresses: Vec<IpAddr>,
    /// A URI as an identity, if needed.
    pub uri: Option<String>,
    /// How long it is valid.
    pub life: Duration,
}

/// A new certificate and its key, in PEM.
pub struct Issued {
    pub certificate: String,
    pub key: String,
}

/// Creates an authority.
///
/// # Errors
/// [`Error::Request`] if a name is invalid.
pub fn authority(world: &World, wanted: Wanted) -> Result<Issued> {
    let domains = wanted.names.iter().cloned().map(GeneralSubtree::DnsName).collect::<Vec<_>>();
    let (mut params, key) = (authority_params(world, &Wanted { names: Vec::new(), ..wanted })?, new_key(world));
    if !domains.is_empty() {
        params.name_constraints = Some(NameConstraints { permitted_subtrees: domains, excluded_subtrees: Vec::new() });
    }
    let signer = signer(key.clone_key())?;
    params.key_identifier_method = KeyIdMethod::PreSpecified(Sha256::digest(&signer.public)[..20].to_vec());
    let certificate = params.self_signed(&signer).map_err(|error| refused(&error))?;
    Ok(Issued { certificate: certificate.pem(), key: pem::encode_key(&key) })
}

/// Creates a certificate for clients and servers, signed by an authority.
///
/// # Errors
/// [`Error::Request`] if a name is invalid, or if the authority cannot sign.
pub fn certificate(
    world: &World,
    (authority, authority_key): (&CertificateDer<'_>, PrivateKeyDer<'static>),
    wanted: &Wanted,
) -> Result<Issued> {
    let KeyPair { public, private } = KeyPair::new(world)?;
    Ok(Issued { certificate: sign(world, (authority, authority_key), wanted, public)?, key: private })
}

/// A key on the curve P-256.
pub struct KeyPair {
    /// The point, uncompressed.
    pub public: Vec<u8>,
    /// In PEM.
    pub private: String,
}

impl KeyPair {
    /// # Errors
    /// The library refuses it, which is a bug.
    pub fn new(world: &World) -> Result<KeyPair> {
        let key = new_key(world);
        Ok(KeyPair { public: signer(key.clone_key())?.public, private: pem::encode_key(&key) })
    }
}

/// [`KeyPair::public`]
pub(super) struct PublicKey(pub Vec<u8>);

impl rcgen::PublicKeyData for PublicKey {
    fn der_bytes(&self) -> &[u8] {
        &self.0
    }

    fn algorithm(&self) -> &'static rcgen::SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

/// The first certificate in a stored text.
///
/// # Errors
/// There is none.
pub fn parse(text: &str) -> Result<CertificateDer<'static>> {
    let first = pem::stored_certificates(text).next().ok_or_else(|| refused(&pem::PemError::NoCertificate))?;
    first.map_err(|error| refused(&error))
}

fn sign(
    world: &World,
    (authority, authority_key): (&CertificateDer<'_>, PrivateKeyDer<'static>),
    wanted: &Wanted,
    public: Vec<u8>,
) -> Result<String> {
    CertificateIssuer::new(authority, signer(authority_key)?)?.sign(
        leaf_params(world, wanted)?,
        &PublicKey(public),
        None,
    )
}

/// An authority with its key.
pub(super) struct CertificateIssuer<K> {
    subject: subject::Subject,
    key: K,
}

impl<K: rcgen::SigningKey> CertificateIssuer<K> {
    pub fn new(authority: &[u8], key: K) -> Result<CertificateIssuer<K>> {
        let unread = || Error::Request("the certificate of the authority has an unsupported format".into());
        Ok(CertificateIssuer { subject: subject::read(authority).ok_or_else(unread)?, key })
    }

    /// A certificate in PEM. `name` replaces that of `params`, and is in DER.
    ///
    /// rcgen cannot write every name, such as one with two parts of the same kind. So it only makes a draft, which gets the
    /// names byte for byte before it is signed.
    pub fn sign(
        &self,
        mut params: CertificateParams,
        public: &impl rcgen::PublicKeyData,
        name: Option<&[u8]>,
    ) -> Result<String> {
        params.use_authority_key_identifier_extension = !self.subject.key_id.is_empty();
        let mut parameters = CertificateParams::default();
        parameters.key_identifier_method = KeyIdMethod::PreSpecified(self.subject.key_id.clone());
        let draft = params.signed_by(public, &rcgen::Issuer::new(parameters, PlaceholderSigningKey(&self.key)));
        let draft = draft.map_err(|error| refused(&error))?;
        let too_large = || refused(&"it is too large");
        let (signed, algorithm) = renamed(draft.der(), &self.subject.name, name).ok_or_else(too_large)?;
        let signature = self.key.sign(&signed).map_err(|error| refused(&error))?;
        // The first byte is the number of unused bits.
        let content = [&signed[..], algorithm, &der::write(der::BITS, &[&[0], &signature[..]].concat())].concat();
        u16::try_from(content.len()).map_err(|_| too_large())?;
        Ok(pem::encode_certificate(&der::write(der::SEQUENCE, &content)))
    }
}

/// The part of a certificate that is signed, with other names, and the algorithm of the signature.
fn renamed<'a>(mut certificate: &'a [u8], issuer: &[u8], subject: Option<&[u8]>) -> Option<(Vec<u8>, &'a [u8])> {
    let mut parts = der::expect(&mut certificate, der::SEQUENCE)?;
    let mut rest = der::expect(&mut parts, der::SEQUENCE)?;
    let [version, serial, algorithm, _, validity, subject_name] = [(); 6].map(|()| der::whole(&mut rest));
    let fields = [version?, serial?, algorithm?, issuer, validity?, subject.or(subject_name)?, rest];
    Some((der::write(der::SEQUENCE, &fields.concat()), algorithm?))
}

/// Stands for a key in a draft.
struct PlaceholderSigningKey<'a, K>(&'a K);

impl<K: rcgen::PublicKeyData> rcgen::PublicKeyData for PlaceholderSigningKey<'_, K> {
    fn der_bytes(&self) -> &[u8] {
        self.0.der_bytes()
    }

    fn algorithm(&self) -> &'static rcgen::SignatureAlgorithm {
        self.0.algorithm()
    }
}

impl<K: rcgen::PublicKeyData> rcgen::SigningKey for PlaceholderSigningKey<'_, K> {
    fn sign(&self, _: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        Ok(Vec::new())
    }
}

/// A certificate for clients and servers.
pub(super) fn leaf_params(world: &World, wanted: &Wanted) -> Result<CertificateParams> {
    let mut params = params(world, wanted)?;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    Ok(params)
}

/// The certificate of an authority.
pub(super) fn authority_params(world: &World, wanted: &Wanted) -> Result<CertificateParams> {
    let mut params = params(world, wanted)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign, KeyUsagePurpose::DigitalSignature];
    Ok(params)
}

pub(super) fn refused(error: &dyn Display) -> Error {
    Error::Request(format!("cannot make this certificate: {error}"))
}

fn params(world: &World, wanted: &Wanted) -> Result<CertificateParams> {
    for name in &wanted.names {
        // A wildcard stands for all hosts of a domain.
        let host = name.strip_prefix("*.").unwrap_or(name);
        ServerName::try_from(host).map_err(|_| refused(&format_args!("{name:?} is no name of a host")))?;
    }
    let mut params = CertificateParams::new(wanted.names.clone()).map_err(|error| refused(&error))?;
    params.subject_alt_names.extend(wanted.addresses.iter().copied().map(SanType::IpAddress));
    if let Some(uri) = &wanted.uri {
        params.subject_alt_names.push(SanType::URI(uri.as_str().try_into().map_err(|error| refused(&error))?));
    }
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, wanted.name.clone());
    // Positive, as X.509 requires.
    params.serial_number = Some(SerialNumber::from(world.entropy.u64() >> 1));
    // The certificate must also be valid for clocks that are slightly slow.
    let now = Duration::from_millis(world.clock.wall().0);
    let date = |time: Duration| {
        let seconds = i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
        OffsetDateTime::from_unix_timestamp(seconds).map_err(|_| Error::Request("it would hold for too long".into()))
    };
    params.not_before = date(now.saturating_sub(limits::ROOT_LEEWAY))?;
    params.not_after = date(now.saturating_add(wanted.life))?;
    Ok(params)
}

/// Creates a key on the curve P-256, which all TLS libraries support.
pub(super) fn new_key(world: &World) -> PrivateKeyDer<'static> {
    loop {
        let mut secret = [0; 32];
        world.entropy.fill(&mut secret);
        // Almost every number is a valid key. Only one in 2^32 is not.
        if let Ok(key) = Secret::from_slice(&secret) {
            return sec1(&key);
        }
    }
}

/// The format of RFC 5915: version 1, the secret, the curve, and the public key.
pub(super) fn sec1(key: &Secret) -> PrivateKeyDer<'static> {
    let head = [&[0x30, 0x77, 2, 1, 1, 4, 32][..], &key.to_bytes()].concat();
    let curve = [0xa0, 10, 6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7, 0xa1, 0x44, 3, 0x42, 0];
    PrivateSec1KeyDer::from([&head[..], &curve, key.verifying_key().to_sec1_point(false).as_bytes()].concat()).into()
}

pub(super) fn signer(key: PrivateKeyDer<'static>) -> Result<Signer> {
    let key = provider().key_provider.load_private_key(key).map_err(|error| refused(&error))?;
    Signer::new(key).ok_or_else(|| refused(&"this kind of key cannot sign certificates"))
}

/// Adapts a private key of rustls to rcgen.
pub struct Signer {
    key: Arc<dyn SigningKey>,
    scheme: SignatureScheme,
    algorithm: &'static rcgen::SignatureAlgorithm,
    public: Vec<u8>,
}

impl Signer {
    /// Returns `None` if this kind of key cannot sign certificates.
    pub fn new(key: Arc<dyn SigningKey>) -> Option<Signer> {
        let kinds: [(SignatureScheme, &'static rcgen::SignatureAlgorithm); 4] = [
            (SignatureScheme::ED25519, &rcgen::PKCS_ED25519),
            (SignatureScheme::ECDSA_NISTP256_SHA256, &rcgen::PKCS_ECDSA_P256_SHA256),
            (SignatureScheme::ECDSA_NISTP384_SHA384, &rcgen::PKCS_ECDSA_P384_SHA384),
            (SignatureScheme::RSA_PKCS1_SHA256, &rcgen::PKCS_RSA_SHA256),
        ];
        let (scheme, algorithm) = kinds.into_iter().find(|(scheme, _)| key.choose_scheme(&[*scheme]).is_some())?;
        let public = {
            let information = key.public_key()?;
            let mut parts = der::expect(&mut information.as_ref(), der::SEQUENCE)?;
            der::expect(&mut parts, der::SEQUENCE)?;
            // The first byte is the number of unused bits, which is 0.
            der::expect(&mut parts, der::BITS)?.get(1..)?.to_vec()
        };
        Some(Signer { key, scheme, algorithm, public })
    }
}

impl rcgen::PublicKeyData for Signer {
    fn der_bytes(&self) -> &[u8] {
        &self.public
    }

    fn algorithm(&self) -> &'static rcgen::SignatureAlgorithm {
        self.algorithm
    }
}

impl rcgen::SigningKey for Signer {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        let signer = self.key.choose_scheme(&[self.scheme]).ok_or(rcgen::Error::UnsupportedSignatureAlgorithm)?;
        signer.sign(message).map_err(|_| rcgen::Error::RemoteKeyError)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::real;

    #[test]
    fn a_certificate_names_its_authority_as_that_calls_itself() {
        let world = real::world();
        let day = Duration::from_secs(86400);
        let wanted = Wanted { name: "an authority".into(), life: day, ..Wanted::default() };
        let made = authority(&world, wanted).unwrap();
        let root = parse(&made.certificate).unwrap();
        let key = pem::private_key(&made.key).unwrap();
        let found = subject::read(&root).unwrap();
        assert!(found.name.ends_with(b"an authority") && found.key_id.len() == 20);
        let wanted = Wanted { name: "a".into(), names: vec!["a.test".into()], life: day, ..Wanted::default() };
        let leaf = certificate(&world, (&root, key.clone_key()), &wanted).unwrap();
        let leaf = parse(&leaf.certificate).unwrap();
        assert!(leaf.windows(20).any(|part| part == found.key_id), "it says which key has signed it");
        for bad in
            [Wanted { names: vec!["no name".into()], ..wanted.clone() }, Wanted { uri: Some("ü".into()), ..wanted }]
        {
            assert!(certificate(&world, (&root, key.clone_key()), &bad).is_err(), "{bad:?}");
        }
        for len in 0..root.len() {
            let _ = subject::read(&root[..len]);
        }
    }
}

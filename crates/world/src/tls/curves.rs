//! Adds to ring what operators' certificates need: the curve P-521, ECDSA with SHA-512, and private keys without their
//! public part. The arithmetic is that of the crates p256, p384 and p521.

use std::sync::Arc;

use p521::ecdsa::signature::Signer as _;
use p521::ecdsa::signature::hazmat::PrehashVerifier;
use p521::elliptic_curve::sec1::ToSec1Point;
use p521::pkcs8::{DecodePrivateKey, EncodePrivateKey};
use rustls::crypto::{
    ActiveKeyExchange, CryptoProvider, KeyProvider, SecureRandom, SharedSecret, SupportedKxGroup,
    WebPkiSupportedAlgorithms,
};
use rustls::pki_types::alg_id::{ECDSA_P256, ECDSA_P384, ECDSA_P521, ECDSA_SHA256, ECDSA_SHA384, ECDSA_SHA512};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, PrivatePkcs8KeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer,
};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{Error, NamedGroup, PeerMisbehaved, SignatureAlgorithm, SignatureScheme};
use sha2::{Digest, Sha256, Sha384, Sha512};

/// Call it once, because it leaks a few lists.
pub fn extend(provider: &mut CryptoProvider) {
    type Algorithm = &'static dyn SignatureVerificationAlgorithm;
    let WebPkiSupportedAlgorithms { all, mapping } = provider.signature_verification_algorithms;
    let [p521_sha512, p384_sha512, p256_sha512, p521_sha384, p521_sha256] =
        ECDSA.each_ref().map(|one| one as Algorithm);
    // TLS 1.3 uses the first algorithm of a scheme. In TLS 1.2 a scheme names only the hash.
    let more = |scheme| match scheme {
        SignatureScheme::ECDSA_NISTP256_SHA256 => vec![p521_sha256],
        SignatureScheme::ECDSA_NISTP384_SHA384 => vec![p521_sha384],
        SignatureScheme::ECDSA_NISTP521_SHA512 => vec![p521_sha512, p384_sha512, p256_sha512],
        _ => Vec::new(),
    };
    let schemes = mapping.iter().copied().chain([(SignatureScheme::ECDSA_NISTP521_SHA512, &[][..])]);
    provider.signature_verification_algorithms = WebPkiSupportedAlgorithms {
        all: all.iter().copied().chain(ECDSA.iter().map(|one| one as Algorithm)).collect::<Vec<_>>().leak(),
        mapping: schemes
            .map(|(scheme, known)| (scheme, &*[known, &more(scheme)].concat().leak()))
            .collect::<Vec<_>>()
            .leak(),
    };
    // In TLS 1.2, a server with such a certificate talks only to clients that offer its curve.
    provider.kx_groups.push(Box::leak(Box::new(P521Group(provider.secure_random))));
    provider.key_provider = Box::leak(Box::new(FallbackKeyProvider(provider.key_provider)));
}

static ECDSA: [EcdsaVerifier; 5] = [
    EcdsaVerifier { curve: ECDSA_P521, hash: ECDSA_SHA512 },
    EcdsaVerifier { curve: ECDSA_P384, hash: ECDSA_SHA512 },
    EcdsaVerifier { curve: ECDSA_P256, hash: ECDSA_SHA512 },
    EcdsaVerifier { curve: ECDSA_P521, hash: ECDSA_SHA384 },
    EcdsaVerifier { curve: ECDSA_P521, hash: ECDSA_SHA256 },
];

#[derive(Debug)]
struct EcdsaVerifier {
    curve: AlgorithmIdentifier,
    hash: AlgorithmIdentifier,
}

impl SignatureVerificationAlgorithm for EcdsaVerifier {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        // A hash counts as a number, so zeros in front make a short one long enough for the library.
        let mut hash = [0; 64];
        match self.hash {
            algorithm if algorithm == ECDSA_SHA256 => hash[32..].copy_from_slice(&Sha256::digest(message)),
            algorithm if algorithm == ECDSA_SHA384 => hash[16..].copy_from_slice(&Sha384::digest(message)),
            _ => hash.copy_from_slice(&Sha512::digest(message)),
        }
        macro_rules! verify {
            ($curve:ident) => {
                $curve::ecdsa::VerifyingKey::from_sec1_bytes(key)
                    .and_then(|key| key.verify_prehash(&hash, &$curve::ecdsa::Signature::from_der(signature)?))
            };
        }
        let verified = match self.curve {
            algorithm if algorithm == ECDSA_P256 => verify!(p256),
            algorithm if algorithm == ECDSA_P384 => verify!(p384),
            _ => verify!(p521),
        };
        verified.map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.curve
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.hash
    }
}

/// Asks ring first.
#[derive(Debug)]
struct FallbackKeyProvider(&'static dyn KeyProvider);

impl KeyProvider for FallbackKeyProvider {
    fn load_private_key(&self, key: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        macro_rules! read {
            ($curve:ident) => {
                match &key {
                    PrivateKeyDer::Sec1(key) => $curve::SecretKey::from_sec1_der(key.secret_sec1_der()).ok(),
                    other => $curve::SecretKey::from_pkcs8_der(other.secret_der()).ok(),
                }
            };
        }
        self.0.load_private_key(key.clone_key()).or_else(|error| {
            let whole = read!(p256).map(|key| key.to_pkcs8_der()).or_else(|| read!(p384).map(|key| key.to_pkcs8_der()));
            match (whole, read!(p521)) {
                (Some(Ok(whole)), _) => {
                    self.0.load_private_key(PrivatePkcs8KeyDer::from(whole.as_bytes().to_vec()).into())
                }
                (_, Some(key)) => Ok(Arc::new(P521Key(key))),
                _ => Err(error),
            }
        })
    }
}

#[derive(Debug, Clone)]
struct P521Key(p521::SecretKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as Box<dyn Signer>)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(public_key_to_spki(&ECDSA_P521, self.0.public_key().to_sec1_point(false)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: p521::ecdsa::Signature = p521::ecdsa::SigningKey::from(&self.0).sign(message);
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

#[derive(Debug)]
struct P521Group(&'static dyn SecureRandom);

struct P521Exchange {
    secret: p521::SecretKey,
    public: Vec<u8>,
}

impl SupportedKxGroup for P521Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let mut bytes = [0; 66];
        self.0.fill(&mut bytes)?;
        // Of 521 bits, one is in the first byte.
        bytes[0] &= 1;
        let secret = p521::SecretKey::from_slice(&bytes).map_err(|_| Error::FailedToGetRandomBytes)?;
        Ok(Box::new(P521Exchange { public: secret.public_key().to_sec1_point(false).as_bytes().into(), secret }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

impl ActiveKeyExchange for P521Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        let peer = p521::PublicKey::from_sec1_bytes(peer).ok().filter(|_| peer.len() == self.public.len());
        let peer = peer.ok_or(PeerMisbehaved::InvalidKeyShare)?;
        Ok(p521::ecdh::diffie_hellman(self.secret.to_nonzero_scalar(), peer.as_affine()).raw_secret_bytes()[..].into())
    }

    fn pub_key(&self) -> &[u8] {
        &self.public
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

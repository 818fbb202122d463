//! Lets the library verify three kinds of certificates that Go and OpenSSL accept, and that it refuses to read.
//!
//! These are version 1, an authority that is its own server (`openssl req -x509`), and critical policies. The library
//! gets a copy without that part, and checks all else: chain, times, names, constraints and usage. Each signature is
//! checked against the original bytes. So nobody gets a certificate accepted that an authority has not signed.

use rustls::pki_types::{AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm};

use super::der::{self, OBJECT, OCTETS, SEQUENCE};
use super::provider;
use super::subject::{EXTENSIONS, VERSION};

const VERSION_3: [u8; 5] = [VERSION, 3, 2, 1, 2];
const BASIC_CONSTRAINTS: [u8; 3] = [0x55, 0x1d, 0x13];
const POLICIES: [u8; 3] = [0x55, 0x1d, 0x20];
const TRUE: [u8; 3] = [1, 1, 0xff];

/// The position of a certificate in its chain.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ChainPosition {
    Leaf,
    Authority,
}

/// The signed part of a certificate: as the library sees it, and as it was signed.
type RewrittenTbsCertificate = (Vec<u8>, Vec<u8>);

/// The certificate as the library can read it.
pub fn normalized<'a>(certificate: &'a CertificateDer<'_>, position: ChainPosition) -> CertificateDer<'a> {
    rewrite(certificate, position).map_or_else(|| CertificateDer::from(&**certificate), |(copy, _)| copy)
}

/// `None` if nothing has to change, or if it is no certificate.
fn rewrite(
    mut certificate: &[u8],
    position: ChainPosition,
) -> Option<(CertificateDer<'static>, RewrittenTbsCertificate)> {
    let mut rest = der::expect(&mut certificate, SEQUENCE).filter(|_| certificate.is_empty())?;
    let signed = der::whole(&mut rest)?;
    let (mut fields, mut copy) = (der::expect(&mut &*signed, SEQUENCE)?, Vec::new());
    if position == ChainPosition::Leaf && fields.first() != Some(&VERSION) {
        copy.extend(VERSION_3);
    }
    let has_version = fields.first() == Some(&VERSION);
    while !fields.is_empty() {
        let mut field = der::whole(&mut fields)?;
        if field.first() != Some(&EXTENSIONS) {
            copy.extend(field);
            continue;
        }
        let mut list = der::expect(&mut field, EXTENSIONS).filter(|_| has_version)?;
        let (mut extensions, mut kept) = (der::expect(&mut list, SEQUENCE).filter(|_| list.is_empty())?, Vec::new());
        while !extensions.is_empty() {
            let extension = der::whole(&mut extensions)?;
            kept.extend(if is_refused(extension, position)? { &[] } else { extension });
        }
        copy.extend(if kept.is_empty() { kept } else { der::write(EXTENSIONS, &der::write(SEQUENCE, &kept)) });
    }
    let copy = Some(der::write(SEQUENCE, &copy)).filter(|copy| copy != signed)?;
    Some((der::write(SEQUENCE, &[&copy, rest].concat()).into(), (copy, signed.into())))
}

fn is_refused(mut extension: &[u8], position: ChainPosition) -> Option<bool> {
    let mut parts = der::expect(&mut extension, SEQUENCE)?;
    let (id, is_critical) = (der::expect(&mut parts, OBJECT)?, parts.starts_with(&TRUE));
    let mut value = der::expect(&mut parts.strip_prefix(&TRUE).unwrap_or(parts), OCTETS)?;
    let mut is_authority = || der::expect(&mut value, SEQUENCE).is_some_and(|fields| fields.starts_with(&TRUE));
    Some(
        (id == POLICIES && is_critical)
            || (id == BASIC_CONSTRAINTS && position == ChainPosition::Leaf && is_authority()),
    )
}

/// Calls a verification of the library with the copies of a chain, and with algorithms that know their originals.
pub fn with_chain<T>(
    leaf: &CertificateDer<'_>,
    between: &[CertificateDer<'_>],
    verify: impl FnOnce(&CertificateDer<'_>, &[CertificateDer<'_>], &[&dyn SignatureVerificationAlgorithm]) -> T,
) -> T {
    let (mut chain, mut rewritten) = (Vec::new(), Vec::new());
    for (certificate, position) in
        [(leaf, ChainPosition::Leaf)].into_iter().chain(between.iter().map(|one| (one, ChainPosition::Authority)))
    {
        let (copy, parts) = rewrite(certificate, position).unzip();
        chain.push(copy.unwrap_or_else(|| CertificateDer::from(&**certificate)));
        rewritten.extend(parts);
    }
    let all = provider().signature_verification_algorithms.all.iter();
    let algorithms =
        Vec::from_iter(all.map(|algorithm| OriginalSignatureVerifier { algorithm: *algorithm, rewritten: &rewritten }));
    let algorithms = Vec::from_iter(algorithms.iter().map(|one| one as &dyn SignatureVerificationAlgorithm));
    verify(&chain[0], &chain[1..], &algorithms)
}

#[derive(Debug)]
struct OriginalSignatureVerifier<'a> {
    algorithm: &'static dyn SignatureVerificationAlgorithm,
    rewritten: &'a [RewrittenTbsCertificate],
}

impl SignatureVerificationAlgorithm for OriginalSignatureVerifier<'_> {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let original = self.rewritten.iter().find(|(copy, _)| copy == message).map(|(_, original)| &original[..]);
        self.algorithm.verify_signature(key, original.unwrap_or(message), signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}

//! Reads who a certificate is for (RFC 5280): its names and its key. Certificates that an authority signs must repeat
//! its name exactly.

use x509_cert::der::Decode;
use x509_cert::der::oid::AssociatedOid;
use x509_cert::ext::pkix::{KeyUsage, SubjectKeyIdentifier};

use super::der::{self, OBJECT, OCTETS, SEQUENCE, SET};

/// The tag of the version, which comes before the subject.
pub const VERSION: u8 = 0xa0;
/// The tag of the extensions, which come last.
pub const EXTENSIONS: u8 = 0xa3;
/// 2.5.29.17
const ALTERNATIVE_NAMES: [u8; 3] = [0x55, 0x1d, 0x11];
/// The basic constraints: 2.5.29.19.
const CONSTRAINTS: [u8; 3] = [0x55, 0x1d, 0x13];
/// 2.5.4.3
const COMMON_NAME: [u8; 3] = [0x55, 0x04, 0x03];
/// The tag of a URI among alternative names.
pub const URI: u8 = 0x86;

/// The name of an authority, and the id of its key.
pub struct Subject {
    /// In DER, with its tag and its length.
    pub name: Vec<u8>,
    /// Empty if the certificate has no id.
    pub key_id: Vec<u8>,
}

/// The fields of a certificate, from its validity on.
pub fn from_validity(mut certificate: &[u8]) -> Option<&[u8]> {
    let mut signed = der::expect(&mut certificate, SEQUENCE)?;
    let mut fields = der::expect(&mut signed, SEQUENCE)?;
    // Skips the serial number, the algorithm and the issuer.
    if fields.first() == Some(&VERSION) {
        der::next(&mut fields)?;
    }
    for _ in 0..3 {
        der::next(&mut fields)?;
    }
    Some(fields)
}

/// Reads the subject of a certificate. `None` if the format is not supported.
pub fn read(certificate: &[u8]) -> Option<Subject> {
    let mut fields = from_validity(certificate)?;
    der::next(&mut fields)?;
    let name = der::whole(&mut fields).filter(|name| name.first() == Some(&SEQUENCE))?.to_vec();
    let key_id = decoded::<SubjectKeyIdentifier>(certificate).and_then(Result::ok);
    Some(Subject { name, key_id: key_id.map(|id| id.0.as_bytes().to_vec()).unwrap_or_default() })
}

/// The common name of a certificate's subject. `None` unless it has exactly one.
pub fn common_name(certificate: &[u8]) -> Option<String> {
    let mut fields = from_validity(certificate)?;
    der::next(&mut fields)?;
    let (mut parts, mut names) = (der::expect(&mut fields, SEQUENCE)?, Vec::new());
    while !parts.is_empty() {
        let mut set = der::expect(&mut parts, SET)?;
        while !set.is_empty() {
            let mut pair = der::expect(&mut set, SEQUENCE)?;
            if der::expect(&mut pair, OBJECT)? == COMMON_NAME {
                names.push(der::next(&mut pair)?.1);
            }
        }
    }
    let [name] = names[..] else { return None };
    String::from_utf8(name.into()).ok()
}

/// The URIs among the alternative names of a certificate.
pub fn uris(certificate: &[u8]) -> Vec<&[u8]> {
    let names = extension(certificate, ALTERNATIVE_NAMES).and_then(|mut value| der::expect(&mut value, SEQUENCE));
    let mut names = names.unwrap_or_default();
    std::iter::from_fn(|| der::next(&mut names)).filter(|(tag, _)| *tag == URI).map(|(_, uri)| uri).collect()
}

/// Whether a certificate says that it is that of an authority.
pub fn is_authority(certificate: &[u8]) -> bool {
    let fields = extension(certificate, CONSTRAINTS).and_then(|mut value| der::expect(&mut value, SEQUENCE));
    fields.is_some_and(|fields| fields.starts_with(&[1, 1, 0xff]))
}

/// Whether the key of a certificate may sign certificates or lists of revoked ones.
pub fn may_sign(certificate: &[u8]) -> bool {
    let usage = decoded::<KeyUsage>(certificate);
    usage.is_some_and(|usage| usage.ok().is_none_or(|usage| usage.key_cert_sign() || usage.crl_sign()))
}

/// The public key of a certificate, without its algorithm.
pub fn public_key(certificate: &[u8]) -> Option<&[u8]> {
    let mut fields = from_validity(certificate)?;
    der::next(&mut fields).and(der::next(&mut fields))?;
    let mut parts = der::expect(&mut fields, SEQUENCE)?;
    der::next(&mut parts)?;
    // The first byte is the number of unused bits, which is 0.
    der::expect(&mut parts, der::BITS)?.get(1..)
}

/// One extension of a certificate.
pub struct Extension<'a> {
    pub id: &'a [u8],
    pub is_critical: bool,
    pub value: &'a [u8],
}

/// The extensions of a certificate, up to the first one that cannot be read.
pub fn extensions(certificate: &[u8]) -> impl Iterator<Item = Extension<'_>> {
    let mut fields = from_validity(certificate).unwrap_or_default();
    let all = std::iter::from_fn(|| der::next(&mut fields)).find(|(tag, _)| *tag == EXTENSIONS);
    let mut all = all.and_then(|(_, mut all)| der::expect(&mut all, SEQUENCE)).unwrap_or_default();
    std::iter::from_fn(move || {
        let mut parts = der::expect(&mut all, SEQUENCE)?;
        let (id, is_critical) = (der::expect(&mut parts, OBJECT)?, parts.starts_with(&[1, 1, 0xff]));
        let (_, value) = std::iter::from_fn(|| der::next(&mut parts)).find(|(tag, _)| *tag == OCTETS)?;
        Some(Extension { id, is_critical, value })
    })
}

/// An extension, also of a certificate that `x509-cert` refuses as a whole.
pub fn decoded<'a, T: Decode<'a> + AssociatedOid>(certificate: &'a [u8]) -> Option<Result<T, T::Error>> {
    extensions(certificate).find(|extension| extension.id == T::OID.as_bytes()).map(|it| T::from_der(it.value))
}

/// The value of an extension.
pub fn extension(certificate: &[u8], id: [u8; 3]) -> Option<&[u8]> {
    extensions(certificate).find(|extension| extension.id == id).map(|extension| extension.value)
}

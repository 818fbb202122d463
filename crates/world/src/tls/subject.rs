//! Reads who a certificate is for (RFC 5280): its names and its key. Certificates that an authority signs must repeat
//! its name exactly.

use rcgen::{DistinguishedName, DnType, DnValue};

use super::der::{self, OBJECT, OCTETS, SEQUENCE, SET};

/// The tag of the version, which comes before the subject.
pub const VERSION: u8 = 0xa0;
/// The tag of the extensions, which come last.
pub const EXTENSIONS: u8 = 0xa3;
/// The extension with the id of the authority's key: 2.5.29.14.
const KEY_ID: [u8; 3] = [0x55, 0x1d, 0x0e];
/// 2.5.29.15
const KEY_USAGE: [u8; 3] = [0x55, 0x1d, 0x0f];
/// 2.5.29.17
const ALTERNATIVE_NAMES: [u8; 3] = [0x55, 0x1d, 0x11];
/// The basic constraints: 2.5.29.19.
const CONSTRAINTS: [u8; 3] = [0x55, 0x1d, 0x13];
/// 2.5.4.3
const COMMON_NAME: [u8; 3] = [0x55, 0x04, 0x03];
/// The tag of a URI among alternative names.
const URI: u8 = 0x86;

/// The name of an authority, and the id of its key.
pub struct Subject {
    pub name: DistinguishedName,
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
    let name = name(der::expect(&mut fields, SEQUENCE)?)?;
    let key_id = extension(certificate, KEY_ID).and_then(|mut value| der::expect(&mut value, OCTETS));
    Some(Subject { name, key_id: key_id.unwrap_or_default().to_vec() })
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
    let bits = extension(certificate, KEY_USAGE).and_then(|mut value| der::expect(&mut value, der::BITS));
    matches!(bits, Some([_, usage, ..]) if usage & 0b110 != 0)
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

fn name(mut parts: &[u8]) -> Option<DistinguishedName> {
    let mut name = DistinguishedName::new();
    while !parts.is_empty() {
        let mut set = der::expect(&mut parts, SET)?;
        let mut pair = der::expect(&mut set, SEQUENCE)?;
        let kind = DnType::from_oid(&numbers(der::expect(&mut pair, OBJECT)?)?);
        let (tag, text) = der::next(&mut pair)?;
        let text = std::str::from_utf8(text).ok()?;
        let value = match tag {
            0x0c => DnValue::Utf8String(text.into()),
            0x13 => DnValue::PrintableString(text.try_into().ok()?),
            0x16 => DnValue::Ia5String(text.try_into().ok()?),
            _ => return None,
        };
        // rcgen cannot write several parts of the same kind.
        if !set.is_empty() || name.get(&kind).is_some() {
            return None;
        }
        name.push(kind, value);
    }
    Some(name)
}

/// The numbers of an object identifier.
fn numbers(bytes: &[u8]) -> Option<Vec<u64>> {
    let (mut numbers, mut number) = (Vec::new(), 0_u64);
    for byte in bytes {
        number = number.checked_mul(128)? + u64::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            numbers.push(std::mem::take(&mut number));
        }
    }
    // The first two numbers are encoded as one.
    let first = numbers.first().copied()?;
    let top = (first / 40).min(2);
    numbers.splice(..1, [top, first - top * 40]);
    Some(numbers)
}

/// The value of an extension.
fn extension(certificate: &[u8], id: [u8; 3]) -> Option<&[u8]> {
    let mut fields = from_validity(certificate)?;
    let (_, mut all) = std::iter::from_fn(|| der::next(&mut fields)).find(|(tag, _)| *tag == EXTENSIONS)?;
    let mut all = der::expect(&mut all, SEQUENCE)?;
    while let Some(mut extension) = der::expect(&mut all, SEQUENCE) {
        if der::expect(&mut extension, OBJECT)? == id {
            // The mark for a critical one can come first.
            let value = std::iter::from_fn(|| der::next(&mut extension)).find(|(tag, _)| *tag == OCTETS);
            return value.map(|(_, value)| value);
        }
    }
    None
}

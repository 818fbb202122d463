//! Reads the name of an authority from its certificate (RFC 5280). Certificates that it signs must repeat the name
//! exactly.

use rcgen::{DistinguishedName, DnType, DnValue};

use super::der::{self, OBJECT, OCTETS, SEQUENCE, SET};

/// The tag of the version, which comes before the subject.
pub const VERSION: u8 = 0xa0;
/// The tag of the extensions, which come last.
pub const EXTENSIONS: u8 = 0xa3;
/// The extension with the id of the authority's key: 2.5.29.14.
const KEY_ID: [u8; 3] = [0x55, 0x1d, 0x0e];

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
    let mut key_id = Vec::new();
    while let Some((tag, mut value)) = der::next(&mut fields) {
        if tag == EXTENSIONS {
            key_id = mark(der::expect(&mut value, SEQUENCE)?).unwrap_or_default();
        }
    }
    Some(Subject { name, key_id })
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

fn mark(mut extensions: &[u8]) -> Option<Vec<u8>> {
    while let Some(mut extension) = der::expect(&mut extensions, SEQUENCE) {
        if der::expect(&mut extension, OBJECT)? == KEY_ID {
            return der::expect(&mut der::expect(&mut extension, OCTETS)?, OCTETS).map(<[u8]>::to_vec);
        }
    }
    None
}

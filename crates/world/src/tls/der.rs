//! Reads and writes the few parts of DER that certificates and keys need.
//!
//! It reads only tags and lengths, because the crates `der` and `x509-cert` refuse or respell parts of certificates
//! that quorate accepts. The tests below list such cases.
//! Only the chain of a cluster's CA must pass `x509-cert` as a whole.

/// The tag of a sequence.
pub const SEQUENCE: u8 = 0x30;
/// The tag of a set.
pub const SET: u8 = 0x31;
/// The tag of an object identifier.
pub const OBJECT: u8 = 0x06;
/// The tag of an octet string.
pub const OCTETS: u8 = 0x04;
/// The tag of a bit string.
pub const BITS: u8 = 0x03;

/// Reads the next value: its tag and its content.
pub fn next<'a>(rest: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let (tag, length, after) = match **rest {
        [tag, length @ 0..=0x7f, ref after @ ..] => (tag, usize::from(length), after),
        [tag, 0x81, length, ref after @ ..] => (tag, usize::from(length), after),
        [tag, 0x82, high, low, ref after @ ..] => (tag, usize::from(u16::from_be_bytes([high, low])), after),
        _ => return None,
    };
    let (value, after) = after.split_at_checked(length)?;
    *rest = after;
    Some((tag, value))
}

/// Reads the next value, which must have this tag.
pub fn expect<'a>(rest: &mut &'a [u8], tag: u8) -> Option<&'a [u8]> {
    next(rest).filter(|(actual, _)| *actual == tag).map(|(_, value)| value)
}

/// Reads the next value with its tag and its length.
pub fn whole<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let before = *rest;
    next(rest)?;
    Some(&before[..before.len() - rest.len()])
}

/// Writes a value of less than 64 KiB.
pub fn write(tag: u8, content: &[u8]) -> Vec<u8> {
    let [.., high, low] = content.len().to_be_bytes();
    let head: &[u8] = match content.len() {
        0..0x80 => &[tag, low],
        0x80..0x100 => &[tag, 0x81, low],
        _ => &[tag, 0x82, high, low],
    };
    [head, content].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::{distinguished, expiry};
    use crate::world::WallTime;

    const COMMON_NAME: &[u8] = &[0x55, 4, 3];
    const UTF8: u8 = 0x0c;

    fn attribute(id: &[u8], tag: u8, value: &[u8]) -> Vec<u8> {
        write(SEQUENCE, &[write(OBJECT, id), write(tag, value)].concat())
    }

    /// The fields up to the subject, with a serial number of 32 bytes and a validity from 1950 to 2030.
    fn certificate(attributes: &[u8]) -> Vec<u8> {
        let name = write(SEQUENCE, &write(SET, attributes));
        let validity = write(SEQUENCE, &[write(0x17, b"500101000000Z"), write(0x17, b"300101000000Z")].concat());
        let fields = [write(2, &[1; 32]), write(SEQUENCE, &[]), name.clone(), validity, name];
        write(SEQUENCE, &write(SEQUENCE, &fields.concat()))
    }

    #[test]
    fn a_certificate_can_have_a_long_serial_number_and_begin_before_1970() {
        let certificate = certificate(&attribute(COMMON_NAME, UTF8, b"a"));
        assert_eq!(expiry::validity(&certificate), Some((WallTime(0), WallTime(1_893_456_000_000))));
    }

    /// ZooKeeper's access lists store these strings, so another spelling would lock a client out.
    #[test]
    fn unusual_subjects_keep_their_spelling() {
        let unsorted_set = [attribute(&[0x55, 4, 10], UTF8, b"b"), attribute(COMMON_NAME, UTF8, b"a")].concat();
        let invalid_printable_string = attribute(COMMON_NAME, 0x13, b"*.a_b");
        let universal_string = attribute(COMMON_NAME, 0x1c, b"\0\0\0a");
        let arc_above_32_bits = attribute(&[0x69, 0x81, 0x80, 0x80, 0x80, 0x80, 0], UTF8, b"a");
        for (attributes, expected) in [
            (unsorted_set, "O=b+CN=a"),
            (invalid_printable_string, "CN=*.a_b"),
            (universal_string, "CN=#1c0400000061"),
            (arc_above_32_bits, "2.25.34359738368=#0c0161"),
        ] {
            assert_eq!(distinguished::name(&certificate(&attributes)).as_deref(), Some(expected));
        }
    }
}

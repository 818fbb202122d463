//! Reads and writes the few parts of DER that certificates and keys need.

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
    next(rest).filter(|(found, _)| *found == tag).map(|(_, value)| value)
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

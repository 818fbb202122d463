//! Finds the end of a MessagePack value, and checks its size before anything is allocated for it.
//!
//! One byte can be a whole value, which takes a hundred bytes in memory. So values are counted as well as bytes.

use crate::limits::IMPORT_RECORD;

/// Values in one record of a Consul snapshot, including field names. The 4,000 intentions of a full config entry have
/// half as many.
const IMPORT_VALUES: u64 = 1 << 18;

/// The progress through one value, whose bytes can arrive in pieces.
pub struct MsgpackFraming {
    /// Where the next nested value begins.
    offset: u64,
    /// The values that were announced, and have not begun.
    open: u64,
    /// All values that were announced.
    values: u64,
}

impl Default for MsgpackFraming {
    fn default() -> MsgpackFraming {
        MsgpackFraming { offset: 0, open: 1, values: 1 }
    }
}

impl MsgpackFraming {
    /// The length of the value at the beginning of `bytes`, or `None` if it is not complete. The next call goes on with
    /// the same bytes and more.
    pub fn length(&mut self, bytes: &[u8]) -> Result<Option<usize>, String> {
        while self.open > 0 {
            let Some((len, nested)) = bytes.get(self.offset as usize..).and_then(head) else { return Ok(None) };
            (self.offset, self.open, self.values) = (self.offset + len, self.open - 1 + nested, self.values + nested);
            if self.offset > IMPORT_RECORD || self.values > IMPORT_VALUES {
                return Err(format!(
                    "a record has more than {IMPORT_RECORD} bytes or {IMPORT_VALUES} values (if Consul has such a key \
                     or entry, delete it there)"
                ));
            }
        }
        Ok(Some(self.offset as usize).filter(|len| *len <= bytes.len()))
    }
}

/// The bytes of a value without the values in it, and the number of those. `None` if its length has not arrived.
fn head(bytes: &[u8]) -> Option<(u64, u64)> {
    let (marker, rest) = bytes.split_first()?;
    let number = |width: u64| Some(rest.get(..width as usize)?.iter().fold(0, |all, byte| all << 8 | u64::from(*byte)));
    let sized = |width: u64, more: u64| Some((1 + width + more + number(width)?, 0));
    let nested = |width: u64, each: u64| Some((1 + width, number(width)? * each));
    let marker = u64::from(*marker);
    match marker {
        // Short maps, arrays and texts.
        0x80..=0x8f => Some((1, (marker - 0x80) * 2)),
        0x90..=0x9f => Some((1, marker - 0x90)),
        0xa0..=0xbf => Some((1 + marker - 0xa0, 0)),
        // Bytes, extensions with their type, and texts.
        0xc4..=0xc6 => sized(1 << (marker - 0xc4), 0),
        0xc7..=0xc9 => sized(1 << (marker - 0xc7), 1),
        0xd9..=0xdb => sized(1 << (marker - 0xd9), 0),
        // Floats, unsigned and signed numbers, and extensions of a fixed size.
        0xca..=0xcb => Some((1 + (4 << (marker - 0xca)), 0)),
        0xcc..=0xcf => Some((1 + (1 << (marker - 0xcc)), 0)),
        0xd0..=0xd3 => Some((1 + (1 << (marker - 0xd0)), 0)),
        0xd4..=0xd8 => Some((2 + (1 << (marker - 0xd4)), 0)),
        // Arrays and maps.
        0xdc..=0xdd => nested(2 << (marker - 0xdc), 1),
        0xde..=0xdf => nested(2 << (marker - 0xde), 2),
        // Small numbers, nil, false and true.
        _ => Some((1, 0)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_marker_ends_where_the_decoder_ends_also_byte_by_byte() {
        for marker in 0..=u8::MAX {
            for length in [[0, 0, 0, 3], [0, 1, 0, 0], [2, 0, 0, 0]] {
                let bytes = [&[marker][..], &length, &[0xa1, b'x'].repeat(1100)].concat();
                let mut rest = &bytes[..];
                let expected = rmpv::decode::read_value(&mut rest).ok().map(|_| bytes.len() - rest.len());
                let mut framing = MsgpackFraming::default();
                let found = (0..=bytes.len()).find_map(|len| Some((len, framing.length(&bytes[..len]).ok()??)));
                assert_eq!(found, expected.map(|len| (len, len)), "{marker:#x} {length:?}");
            }
        }
    }
}

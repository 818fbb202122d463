//! The digest of a state (R6): the sum of one 128-bit hash for each row.
//!
//! Because it is a sum, a change costs only the hashes of the old and the new row, and the order of changes does not
//! matter. The digest finds servers that differ because of a bug or bad memory. It does not protect against an attacker
//! who chooses rows.
//!
//! A row's hash is XXH3-128 (seed 0) over the number of the table, the key, and the fields in order. A number takes
//! eight bytes, little-endian. A byte string is replaced by its own XXH3-128, little-endian. So every field has a fixed
//! width, different rows never give the same input, and no value is copied. If the input gets longer than [`WIDTH`],
//! its hash replaces the bytes so far.

use std::fmt;
use std::iter::Sum;

use twox_hash::XxHash3_128;

use super::footprint::rounding;

/// The number of bytes that are hashed at once. The row of a key fits.
const WIDTH: usize = 128;

/// Compare two digests only after the same number of entries ([`State::entries`](super::State::entries)) and with the
/// same cluster version. Equal revisions are not enough, because an entry without a visible
/// change still changes log time, request ids and tombstones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StateDigest(pub u128);

impl StateDigest {
    pub(super) fn add(&mut self, row: StateDigest) {
        self.0 = self.0.wrapping_add(row.0);
    }

    pub(super) fn remove(&mut self, row: StateDigest) {
        self.0 = self.0.wrapping_sub(row.0);
    }
}

/// 32 hexadecimal digits.
impl fmt::Display for StateDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl Sum for StateDigest {
    fn sum<I: Iterator<Item = StateDigest>>(parts: I) -> StateDigest {
        parts.fold(StateDigest::default(), |mut sum, part| {
            sum.add(part);
            sum
        })
    }
}

/// Computes the hash of one row.
pub(super) struct RowHash {
    form: [u8; WIDTH],
    len: usize,
    /// The size of the key and the fields.
    size: u64,
    /// The sum of their [`rounding`].
    rounding: u64,
}

impl RowHash {
    pub fn new(table: u8, key: &[u8]) -> Self {
        let mut hash = RowHash { form: [0; WIDTH], len: 0, size: 0, rounding: 0 };
        hash.field([table]);
        hash.bytes(key);
        hash
    }

    pub fn number(&mut self, number: u64) {
        self.size += 8;
        self.field(number.to_le_bytes());
    }

    pub fn bytes(&mut self, bytes: &[u8]) {
        self.size += bytes.len() as u64;
        self.rounding += rounding(bytes.len());
        self.field(XxHash3_128::oneshot(bytes).to_le_bytes());
    }

    /// Bytes of this size, whose hash is known already.
    pub fn hashed(&mut self, hash: u64, size: usize) {
        self.size += size as u64;
        self.rounding += rounding(size);
        self.field(hash.to_le_bytes());
    }

    pub fn option(&mut self, bytes: Option<&[u8]>) {
        self.field([u8::from(bytes.is_some())]);
        self.bytes(bytes.unwrap_or_default());
    }

    pub fn rounding(&self) -> u64 {
        self.rounding
    }

    pub fn size(&self) -> u64 {
        self.size
    }

    pub fn finish(self) -> StateDigest {
        StateDigest(XxHash3_128::oneshot(&self.form[..self.len]))
    }

    /// Appends a field to the hash's input. If the buffer is full, its content is first replaced with its own hash.
    fn field<const N: usize>(&mut self, bytes: [u8; N]) {
        if self.len + N > WIDTH {
            let folded = XxHash3_128::oneshot(&self.form[..self.len]).to_le_bytes();
            self.form[..folded.len()].copy_from_slice(&folded);
            self.len = folded.len();
        }
        self.form[self.len..self.len + N].copy_from_slice(&bytes);
        self.len += N;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash(fill: impl Fn(&mut RowHash)) -> StateDigest {
        let mut hash = RowHash::new(1, b"k");
        fill(&mut hash);
        hash.finish()
    }

    #[test]
    fn table_key_and_every_field_count() {
        let base = hash(|h| h.number(1));
        assert_ne!(RowHash::new(2, b"k").finish(), RowHash::new(1, b"k").finish());
        assert_ne!(RowHash::new(1, b"l").finish(), RowHash::new(1, b"k").finish());
        assert_ne!(base, hash(|h| h.number(2)));
        assert_ne!(hash(|h| h.option(None)), hash(|h| h.option(Some(b""))));
        assert_ne!(hash(|h| (h.bytes(b"ab"), h.bytes(b"c")).1), hash(|h| (h.bytes(b"a"), h.bytes(b"bc")).1));
    }

    #[test]
    fn a_form_that_was_folded_still_depends_on_its_first_field() {
        let long = |first: u64| {
            hash(|h| {
                h.number(first);
                (0..50).for_each(|i| h.number(i));
            })
        };
        assert_ne!(long(1), long(2));
    }
}

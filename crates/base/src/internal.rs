//! What only quorate's own crates need. This module promises nothing: any release can change or remove its items.

use serde::Serialize;

/// The bytes that a value takes in the binary encoding. It copies none of them.
pub fn encoded_size(value: &impl Serialize) -> usize {
    crate::codec::size(value)
}

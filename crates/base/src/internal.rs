//! What only quorate's own crates need. This module promises nothing: any release can change or remove its items.

pub use inventory::submit as register;
use serde::Serialize;

pub use crate::internal_probe as probe;
pub use crate::probe::{Probe, expensive_check, is_observed};

/// The bytes that a value takes in the binary encoding. It copies none of them.
pub fn encoded_size(value: &impl Serialize) -> usize {
    crate::codec::size(value)
}

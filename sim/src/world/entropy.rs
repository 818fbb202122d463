//! Randomness of one process: the same bytes for the same seed, machine and start.

use std::sync::Mutex;

use quorate::world::Entropy;

use super::hold;
use crate::rng::Rng;

/// See the module.
pub struct SimEntropy {
    rng: Mutex<Rng>,
    small_portions: bool,
}

impl SimEntropy {
    /// The bytes of a stream.
    pub fn new(rng: Rng, small_portions: bool) -> Self {
        SimEntropy { rng: Mutex::new(rng), small_portions }
    }
}

impl Entropy for SimEntropy {
    fn fill(&self, buffer: &mut [u8]) {
        hold(&self.rng).fill(buffer);
    }

    /// The square root suits counts and bytes alike: 64 messages become 1 to 8, and 1 MiB becomes 128 to 1,024 bytes.
    fn portion(&self, most: usize) -> usize {
        let root = most.isqrt() as u64;
        if self.small_portions { hold(&self.rng).between(root.div_ceil(8), root) as usize } else { most }
    }
}

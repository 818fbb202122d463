//! Random numbers. A simulated world returns the same ones for the same seed.

use uuid::Uuid;

/// The bytes must be good enough for secrets.
pub trait Entropy: Send + Sync {
    fn fill(&self, buffer: &mut [u8]);

    fn u64(&self) -> u64 {
        let mut bytes = [0; 8];
        self.fill(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    /// A random number below `bound`, or 0 if the bound is 0. The remainder prefers small numbers by less than 2^-32,
    /// which does not matter here.
    fn below(&self, bound: u64) -> u64 {
        if bound == 0 { 0 } else { self.u64() % bound }
    }

    /// The size of a batch, a chunk, a window or a cache, where every size from 1 to `most` is correct. The real world
    /// takes the largest. A simulated one can draw a small size, so that its small states reach the bound.
    fn portion(&self, most: usize) -> usize {
        most
    }

    /// A random UUID, version 4.
    fn uuid(&self) -> Uuid {
        let mut bytes = [0; 16];
        self.fill(&mut bytes);
        uuid::Builder::from_random_bytes(bytes).into_uuid()
    }
}

//! Bounds the time and the memory of a validation.
//!
//! A library cannot be stopped, so its worst case for the given text is charged before it runs. Nothing here reads a
//! clock or asks the allocator, so all servers give the same response.

use super::InvalidValue;
use crate::limits::{MIB, VALIDATION_MEMORY, VALIDATION_MEMORY_PER_BYTE, VALIDATION_STEPS};

/// All values of a write share [`VALIDATION_STEPS`], and each byte of a value adds this many steps.
const STEPS_PER_BYTE: usize = 16;

/// The steps that are left to one write, and the memory of its current value. A step is about one visit of a small value.
#[derive(Clone)]
pub struct ValidationBudget {
    steps: usize,
    allocated: usize,
    max_allocated: usize,
}

impl ValidationBudget {
    pub fn full() -> ValidationBudget {
        ValidationBudget { steps: VALIDATION_STEPS, allocated: 0, max_allocated: VALIDATION_MEMORY }
    }

    /// Begins the next value, and adds its share. So the work of a push grows only with its size.
    pub fn refill(&mut self, bytes: usize) {
        self.steps = VALIDATION_STEPS.min(self.steps + bytes * STEPS_PER_BYTE);
        self.allocated = 0;
        self.max_allocated = VALIDATION_MEMORY + bytes * VALIDATION_MEMORY_PER_BYTE;
    }

    pub fn steps(&self) -> usize {
        self.steps
    }

    pub fn spend(&mut self, steps: usize) -> Result<(), InvalidValue> {
        let cause = "checking it would take too long: write less at once, or simplify the schema or the aliases";
        self.steps = self.steps.checked_sub(steps).ok_or_else(|| InvalidValue::new(1, cause))?;
        Ok(())
    }

    pub fn allocated(&self) -> usize {
        self.allocated
    }

    /// Checks that there is room for memory that is freed before the next call.
    pub fn check_capacity(&self, bytes: usize) -> Result<(), InvalidValue> {
        if self.allocated.saturating_add(bytes) <= self.max_allocated {
            return Ok(());
        }
        let max = self.max_allocated / MIB;
        Err(InvalidValue::new(
            1,
            format!("checking it could take more than {max} MiB of memory: split it, or nest less"),
        ))
    }

    /// Counts memory before it is allocated.
    pub fn allocate(&mut self, bytes: usize) -> Result<(), InvalidValue> {
        self.check_capacity(bytes).map(|()| self.allocated += bytes)
    }

    pub fn free(&mut self, bytes: usize) {
        self.allocated -= bytes;
    }
}

/// How many bytes of a text are among these.
pub fn count(text: &str, wanted: &[u8]) -> usize {
    text.bytes().filter(|byte| wanted.contains(byte)).count()
}

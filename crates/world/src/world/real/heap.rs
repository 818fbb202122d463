//! The address space of the allocator, under limits such as `ulimit -d`, which count it whether it is used or not.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::{THREAD_STACK, platform};

/// The stacks of so many threads fit beside the reserved heap, with a quarter of the limit to spare.
const THREADS: u64 = 32;

static IS_RESERVED: AtomicBool = AtomicBool::new(false);

/// Under a limit of the address space, calls `reserve` with the bytes that the allocator may keep for ever. If that
/// returns true, the allocator must return all other address space that it does not need. This allocates nothing.
pub fn reserve_heap(reserve: fn(usize) -> bool) {
    let bytes =
        platform::address_space_limit().and_then(|limit| (limit / 4 * 3).checked_sub(THREADS * THREAD_STACK as u64));
    IS_RESERVED.store(bytes.and_then(|bytes| usize::try_from(bytes).ok()).is_some_and(reserve), Relaxed);
}

/// Whether the size of the address space falls again when memory is freed.
#[allow(dead_code, reason = "only Linux has such limits")]
pub(super) fn is_reserved() -> bool {
    IS_RESERVED.load(Relaxed)
}

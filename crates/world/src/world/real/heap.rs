//! The address space of the allocator, under limits such as `ulimit -d`, which count it whether it is used or not.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use super::{THREAD_STACK, platform};

/// The allocator uses only whole blocks of this size.
const BLOCK: u64 = 32 << 20;
/// Above this limit, the allocator's gaps matter little, and the unreserved quarter would need more mappings than Linux allows.
const LARGEST_LIMIT: u64 = 8 << 30;

static IS_RESERVED: AtomicBool = AtomicBool::new(false);

/// What a limit of the address space leaves a process that has just started.
#[derive(Clone, Copy)]
pub struct Room {
    pub bytes: u64,
    pub processors: u64,
}

impl Room {
    /// The bytes that leave a quarter of the room free beside the stacks. By default, a server has a worker and a background
    /// thread for each of up to 32 processors.
    fn heap(self) -> Option<usize> {
        let stacks = (2 * self.processors.min(32) + 24) * THREAD_STACK as u64;
        let bytes = (self.bytes / 4 * 3).checked_sub(stacks)? / BLOCK * BLOCK;
        usize::try_from(bytes).ok().filter(|_| bytes > 0 && self.bytes <= LARGEST_LIMIT)
    }
}

/// Under a limit of the address space, calls `reserve` with the bytes that the allocator may keep for ever. If that
/// returns true, the allocator must return all other address space that it does not need. This allocates nothing.
pub fn reserve_heap(reserve: fn(usize) -> bool) {
    IS_RESERVED.store(platform::prepare_address_space().and_then(Room::heap).is_some_and(reserve), Relaxed);
}

/// Whether the size of the address space falls again when memory is freed.
#[allow(dead_code, reason = "only Linux has such limits")]
pub(super) fn is_reserved() -> bool {
    IS_RESERVED.load(Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_heap_leaves_room_for_the_threads_of_a_large_machine() {
        let heap = |bytes, processors| Room { bytes, processors }.heap().map(|heap| heap as u64);
        let stacks_of_a_server = 73 * THREAD_STACK as u64;
        assert!(heap(4 << 30, 128).unwrap() + stacks_of_a_server <= 3 << 30);
        assert!(heap(4 << 30, 2) > heap(4 << 30, 32));
        assert_eq!([heap(128 << 20, 1), heap(64 << 30, 1)], [None, None]);
    }
}

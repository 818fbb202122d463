//! A heap whose freed memory no longer counts for `ulimit -d` and `ulimit -v`.
//!
//! Linux counts the writable mappings as data. So the heap is one mapping without access, whose parts become writable while
//! they are in use.
#![allow(unsafe_code, reason = "mappings have no safe interface")]

use std::ffi::c_void;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::{fs, ptr};

use super::memory::{STATUS, address_space_limits};
use super::proc;
use crate::world::real::THREAD_STACK;
use crate::world::real::heap::Heap;

/// The allocator uses only whole blocks of this size.
const BLOCK: u64 = 32 << 20;
/// Above this limit, the allocator's gaps matter little.
const LARGEST_LIMIT: u64 = 8 << 30;
/// mimalloc refuses an arena of 16 GiB.
const LARGEST_HEAP: u64 = 15 << 30;
/// The allocator commits parts of this size, which is the largest page of a supported processor.
const ALIGNMENT: usize = 64 << 10;
/// Each gap in the heap splits its mapping, and Linux allows a process 65,530 mappings by default.
const MAX_MAPPINGS: usize = 32_768;
/// The mappings are counted again after so many new gaps.
const GAPS_PER_COUNT: usize = 4_096;

/// The mapped bytes that are no data, such as the program's code. It is set only if the allocator has a heap.
static FIXED: OnceLock<u64> = OnceLock::new();

/// Under a limit of the address space, offers a heap to `adopt`. If that returns true, the allocator must take all its memory
/// from the heap, for as long as that has room. This allocates nothing.
pub fn reserve_heap(adopt: fn(Heap) -> bool) {
    let Some((bytes, fixed)) = plan() else { return };
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
    // SAFETY: the system chooses addresses that nothing uses.
    let mapping = unsafe { libc::mmap(ptr::null_mut(), bytes + ALIGNMENT, libc::PROT_NONE, flags, -1, 0) };
    if mapping == libc::MAP_FAILED {
        return;
    }
    if adopt(Heap { start: mapping.expose_provenance().next_multiple_of(ALIGNMENT), bytes, commit, decommit }) {
        FIXED.get_or_init(|| fixed);
    } else {
        // SAFETY: nobody uses it.
        unsafe { libc::munmap(mapping, bytes + ALIGNMENT) };
    }
}

/// The size of the heap, and the value for [`FIXED`].
fn plan() -> Option<(usize, u64)> {
    let [data, whole] = address_space_limits();
    data.or(whole)?;
    if whole.is_some() {
        share_c_heap();
    }
    let status = || fs::File::open(STATUS).ok().map(proc::stream);
    let mapped = proc::size(status()?, "VmSize:")?;
    let fixed = mapped.saturating_sub(proc::size(status()?, "VmData:")?);
    let mask = proc::field(status()?, "Cpus_allowed:")?.filter_map(|digit| char::from(digit).to_digit(16));
    let processors = mask.map(|bits| u64::from(bits.count_ones())).sum();
    Some((heap_size(data, whole.map(|max| max.saturating_sub(mapped)), processors)?, fixed))
}

/// With a heap, the bytes that `ulimit -v` counts beside the data.
pub(super) fn fixed_size() -> Option<u64> {
    FIXED.get().copied()
}

/// Twice the limit of the `data`, so that large allocations find a gap. But `ulimit -v` counts the whole heap, which must
/// leave some of the `unmapped` space to the stacks. By default, a server has a worker and a background thread for each of
/// up to 32 processors.
fn heap_size(data: Option<u64>, unmapped: Option<u64>, processors: u64) -> Option<usize> {
    let limit = data.into_iter().chain(unmapped).min().filter(|limit| *limit <= LARGEST_LIMIT)?;
    let stacks = (2 * processors.min(32) + 40) * THREAD_STACK as u64;
    let bytes =
        (2 * limit).min(LARGEST_HEAP).min(unmapped.map_or(u64::MAX, |remaining| remaining.saturating_sub(stacks)));
    usize::try_from(bytes / BLOCK * BLOCK).ok().filter(|bytes| *bytes > 0)
}

unsafe fn commit(start: *mut c_void, bytes: usize) -> bool {
    // SAFETY: the range is a part of the heap.
    unsafe { libc::mprotect(start, bytes, libc::PROT_READ | libc::PROT_WRITE) == 0 }
}

/// A part that keeps its access goes on counting, but takes no memory.
unsafe fn decommit(start: *mut c_void, bytes: usize) {
    // SAFETY: the caller gives the range up.
    unsafe {
        libc::madvise(start, bytes, libc::MADV_DONTNEED);
        if has_mappings_to_spare() {
            libc::mprotect(start, bytes, libc::PROT_NONE);
        }
    }
}

/// Counts a new gap. This allocates nothing.
fn has_mappings_to_spare() -> bool {
    static GAPS: AtomicUsize = AtomicUsize::new(1);
    static HAS_SPARE: AtomicBool = AtomicBool::new(true);
    if GAPS.fetch_add(1, Relaxed).is_multiple_of(GAPS_PER_COUNT)
        && let Ok(maps) = fs::File::open("/proc/self/maps")
    {
        HAS_SPARE.store(proc::stream(maps).filter(|byte| *byte == b'\n').count() < MAX_MAPPINGS, Relaxed);
    }
    HAS_SPARE.load(Relaxed)
}

/// glibc would reserve 64 MiB for each thread, although it gets only a few small allocations.
fn share_c_heap() {
    // SAFETY: it only sets a number.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn the_heap_leaves_room_for_the_threads_of_a_large_machine() {
        let heap = |unmapped, processors| heap_size(None, Some(unmapped), processors).map(|heap| heap as u64);
        let stacks_of_a_server = 73 * THREAD_STACK as u64;
        assert!(heap(4 * GIB, 128).unwrap() + stacks_of_a_server <= 4 * GIB);
        assert!(heap(4 * GIB, 2) > heap(4 * GIB, 32));
        assert_eq!([heap(128 << 20, 1), heap(64 * GIB, 1)], [None, None]);
    }

    #[test]
    fn a_limit_of_the_data_gets_a_heap_with_room_for_gaps() {
        assert_eq!(heap_size(Some(GIB), None, 128), Some(2 << 30));
        assert_eq!(heap_size(Some(GIB), Some(64 * GIB), 2), Some(2 << 30));
    }
}

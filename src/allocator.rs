//! The allocator of the program, mimalloc. Each request takes 2 to 4 µs less than with the system's allocator.
//!
//! mimalloc takes address space in large *arenas*, and never returns one. `ulimit -d` and `ulimit -v` count that space, so
//! gaps in the arenas could end a process that uses far less than its limit. Under such a limit, the program's only arena is
//! a [`Heap`], whose gaps do not count.
#![allow(unsafe_code, reason = "an allocator has no safe interface")]

use std::alloc::{GlobalAlloc, Layout};
use std::ffi::{c_int, c_long, c_void};
use std::ptr;
use std::sync::OnceLock;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use mimalloc::MiMalloc;
use quorate_world::world::real::heap::{Heap, reserve_heap};
use quorate_world::world::real::trim;

/// The options of mimalloc for a [`Heap`], by their numbers in `mi_option_e`.
const HEAP_OPTIONS: [(c_int, c_long); 3] = [
    // `arena_reserve`: there is no further arena.
    (23, 0),
    // `page_commit_on_demand`: a page of 4 MiB would otherwise count whole from its first block on.
    (40, 1),
    // `purge_delay`, in milliseconds. In the default of a second, large requests free more than the backstop keeps free.
    (15, 50),
];

type CommitFunction = unsafe extern "C" fn(bool, *mut c_void, usize, *mut bool, *mut c_void) -> bool;

unsafe extern "C" {
    safe fn mi_collect(force: bool);
    safe fn mi_option_set(option: c_int, value: c_long);
    fn mi_manage_memory(
        start: *mut c_void,
        bytes: usize,
        is_committed: bool,
        is_pinned: bool,
        is_zero: bool,
        numa_node: c_int,
        is_exclusive: bool,
        commit: CommitFunction,
        argument: *mut c_void,
        arena: *mut c_void,
    ) -> bool;
}

static HEAP: OnceLock<Heap> = OnceLock::new();

pub struct MimallocAllocator;

/// The first allocation comes before `main`, while the process has one thread.
#[inline]
fn prepare() {
    static IS_PREPARED: AtomicBool = AtomicBool::new(false);
    if !IS_PREPARED.load(Relaxed) {
        IS_PREPARED.store(true, Relaxed);
        reserve_heap(adopt);
        trim::install(|| mi_collect(true));
    }
}

fn adopt(heap: Heap) -> bool {
    let (start, bytes, null) = (ptr::with_exposed_provenance_mut(heap.start), heap.bytes, ptr::null_mut());
    HEAP.get_or_init(|| heap);
    // SAFETY: the heap is zeroed, and belongs to nobody else.
    let is_adopted =
        unsafe { mi_manage_memory(start, bytes, false, false, true, -1, false, set_committed, null, null) };
    if is_adopted {
        HEAP_OPTIONS.into_iter().for_each(|(option, value)| mi_option_set(option, value));
    }
    is_adopted
}

/// Returns whether the range now has the wanted state.
unsafe extern "C" fn set_committed(
    wanted: bool,
    start: *mut c_void,
    bytes: usize,
    _: *mut bool,
    _: *mut c_void,
) -> bool {
    let Some(heap) = HEAP.get() else { return false };
    // SAFETY: mimalloc passes only parts of its arena, and decommits only free ones.
    unsafe {
        if wanted {
            return (heap.commit)(start, bytes);
        }
        (heap.decommit)(start, bytes);
    }
    true
}

// SAFETY: each method passes its arguments on to `MiMalloc`, which has the same contract.
unsafe impl GlobalAlloc for MimallocAllocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        prepare();
        unsafe { MiMalloc.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        prepare();
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        unsafe { MiMalloc.realloc(block, layout, size) }
    }
}

//! The allocator of the program, mimalloc. Each request takes 2 to 4 µs less than with the system's allocator.
//!
//! mimalloc takes address space in large *arenas*, and never returns one. `ulimit -d` and `ulimit -v` count that space, so
//! gaps in the arenas could end a process that uses far less than its limit. Under such a limit, the program gets a single
//! arena. What does not fit there comes from the system, and goes back to it.
#![allow(unsafe_code, reason = "an allocator has no safe interface")]

use std::alloc::{GlobalAlloc, Layout};
use std::ffi::{c_int, c_long};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use mimalloc::MiMalloc;

/// The option of mimalloc for the size of further arenas.
const ARENA_RESERVE: c_int = 23;

unsafe extern "C" {
    safe fn mi_option_set(option: c_int, value: c_long);
    safe fn mi_reserve_os_memory(bytes: usize, commit: bool, allow_large: bool) -> c_int;
}

pub struct Allocator;

/// The first allocation comes before `main`, while the process has one thread.
#[inline]
fn prepare() {
    static IS_PREPARED: AtomicBool = AtomicBool::new(false);
    if !IS_PREPARED.load(Relaxed) {
        IS_PREPARED.store(true, Relaxed);
        quorate_world::internal::reserve_heap(reserve_only_arena);
    }
}

fn reserve_only_arena(bytes: usize) -> bool {
    let is_reserved = mi_reserve_os_memory(bytes, false, false) == 0;
    if is_reserved {
        mi_option_set(ARENA_RESERVE, 0);
    }
    is_reserved
}

// SAFETY: each method passes its arguments on to `MiMalloc`, which has the same contract.
unsafe impl GlobalAlloc for Allocator {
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

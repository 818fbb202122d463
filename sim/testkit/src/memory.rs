//! An allocator that counts the bytes of each thread, so that tests and fuzz targets can assert a bound on memory.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

thread_local! {
    /// Negative if the thread has freed what others have allocated.
    static USED: Cell<isize> = const { Cell::new(0) };
    static PEAK: Cell<isize> = const { Cell::new(0) };
}

/// A program that uses [`Measurement`] makes this its `#[global_allocator]`.
pub struct CountingAllocator;

fn count(bytes: isize) {
    let used = USED.get().wrapping_add(bytes);
    USED.set(used);
    PEAK.set(PEAK.get().max(used));
}

// SAFETY: each method passes its arguments to `System` and returns its result. `count` neither allocates nor panics.
#[allow(unsafe_code, reason = "an allocator has no safe interface")]
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size().cast_signed());
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size().cast_signed());
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size.cast_signed() - layout.size().cast_signed());
        unsafe { System.realloc(block, layout, size) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(-layout.size().cast_signed());
        unsafe { System.dealloc(block, layout) }
    }
}

/// What this thread has allocated since a moment. A thread has one measurement at a time.
pub struct Measurement(isize);

impl Measurement {
    /// # Panics
    /// If the program has another allocator, with which every bound would hold.
    pub fn start() -> Measurement {
        let start = USED.get();
        let probe = std::hint::black_box(Box::new(0_u8));
        assert!(USED.get() > start, "CountingAllocator is not the global allocator");
        drop(probe);
        PEAK.set(start);
        Measurement(start)
    }

    /// The bytes that are still allocated.
    pub fn retained(&self) -> usize {
        usize::try_from(USED.get() - self.0).unwrap_or(0)
    }

    /// The most bytes that were allocated at once.
    pub fn peak(&self) -> usize {
        usize::try_from(PEAK.get() - self.0).unwrap_or(0)
    }
}

/// The memory that handling an input may take: these MiB, and [`Bound::PER_BYTE`] for each of its bytes.
#[derive(Clone, Copy)]
pub struct Bound(usize);

impl Bound {
    pub const PER_BYTE: usize = 1024;
    /// For a parser whose memory is linear in its text.
    pub const LINEAR: Bound = Bound(2);
    /// For a parser of patterns or aliases, which expand up to a limit.
    pub const EXPANDING: Bound = Bound(32);
    /// For the binary codec, which allocates what a length claims, up to 96 MiB.
    pub const CODEC: Bound = Bound(112);
    /// For a node or a log, which can start or prepare a segment during any input. Its disk is in memory too.
    pub const NODE: Bound = Bound(256);

    /// Begins to measure. Dropping the result panics if the thread has exceeded the bound meanwhile.
    #[must_use]
    pub fn enforce(self, input_bytes: usize) -> Enforcement {
        Enforcement { measurement: Measurement::start(), limit: (self.0 << 20) + input_bytes * Bound::PER_BYTE }
    }
}

/// See [`Bound::enforce`].
pub struct Enforcement {
    measurement: Measurement,
    limit: usize,
}

impl Drop for Enforcement {
    fn drop(&mut self) {
        let peak = self.measurement.peak();
        assert!(
            peak <= self.limit || std::thread::panicking(),
            "the input took {peak} bytes, and may take {}",
            self.limit
        );
    }
}

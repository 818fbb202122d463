//! An allocator that counts the bytes of each thread, so that tests and fuzz targets can assert a bound on memory.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

#[derive(Clone, Copy)]
struct Counts {
    /// Negative if the thread has freed what others have allocated.
    used: isize,
    peak: isize,
    uncharged_peak: isize,
    /// See [`Measurement::start_with_charges`].
    charged: Option<fn() -> usize>,
}

thread_local! {
    static COUNTS: Cell<Counts> = const { Cell::new(Counts { used: 0, peak: 0, uncharged_peak: 0, charged: None }) };
}

/// A program that uses [`Measurement`] makes this its `#[global_allocator]`.
pub struct CountingAllocator;

/// It calls as little as it can, because a build without optimization inlines nothing.
fn count(bytes: isize) {
    COUNTS.with(|cell| {
        let mut counts = cell.get();
        counts.used += bytes;
        if counts.used > counts.peak {
            counts.peak = counts.used;
        }
        if counts.used > counts.uncharged_peak
            && let Some(charged) = counts.charged
        {
            counts.uncharged_peak = counts.uncharged_peak.max(counts.used - charged().cast_signed());
        }
        cell.set(counts);
    });
}

/// Runs work whose memory stands for something else, such as a disk. Free that memory in the same way.
pub fn uncounted<T>(work: impl FnOnce() -> T) -> T {
    let counts = COUNTS.get();
    let result = work();
    COUNTS.set(counts);
    result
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
        let start = COUNTS.get().used;
        let probe = std::hint::black_box(Box::new(0_u8));
        assert!(COUNTS.get().used > start, "CountingAllocator is not the global allocator");
        drop(probe);
        COUNTS.set(Counts { used: start, peak: start, uncharged_peak: start, charged: None });
        Measurement(start)
    }

    /// Also compares each allocation with what `charged` returns at that moment. That function must not allocate.
    pub fn start_with_charges(charged: fn() -> usize) -> Measurement {
        let measurement = Measurement::start();
        COUNTS.set(Counts { charged: Some(charged), ..COUNTS.get() });
        measurement
    }

    /// The most bytes that were allocated and not charged at once.
    pub fn uncharged_peak(&self) -> usize {
        usize::try_from(COUNTS.get().uncharged_peak - self.0).unwrap_or(0)
    }

    /// The bytes that are still allocated.
    pub fn retained(&self) -> usize {
        usize::try_from(COUNTS.get().used - self.0).unwrap_or(0)
    }

    /// The most bytes that were allocated at once.
    pub fn peak(&self) -> usize {
        usize::try_from(COUNTS.get().peak - self.0).unwrap_or(0)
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

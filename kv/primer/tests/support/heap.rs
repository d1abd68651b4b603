//! Measures the memory that a store uses, by counting the allocations of the current thread.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

thread_local! {
    static USE: Cell<HeapUse> = const { Cell::new(HeapUse { change: 0, peak: 0 }) };
}

/// The system's allocator with counters. A suite installs it with `#[global_allocator]`.
#[derive(Debug)]
#[non_exhaustive]
pub struct CountingAllocator;

/// The heap memory of one action, in bytes.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct HeapUse {
    /// Bytes allocated less bytes freed.
    pub change: isize,
    /// The highest value that `change` had.
    pub peak: isize,
}

impl CountingAllocator {
    /// The allocator.
    pub const NEW: CountingAllocator = CountingAllocator;
}

// SAFETY: Both methods pass their arguments to `System` unchanged, and counting does not allocate.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size().cast_signed());
        // SAFETY: The caller upholds the contract of `alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-layout.size().cast_signed());
        // SAFETY: The pointer came from `System`, through `alloc`.
        unsafe { System.dealloc(pointer, layout) }
    }
}

/// Runs an action, and returns its result and its use of memory.
///
/// # Panics
/// If the suite has not installed the [`CountingAllocator`].
pub fn heap_use<T>(action: impl FnOnce() -> T) -> (T, HeapUse) {
    USE.set(HeapUse::default());
    drop(std::hint::black_box(Box::new(0_u8)));
    assert!(USE.get().peak > 0, "the counting allocator is not installed");
    (action(), USE.get())
}

fn count(bytes: isize) {
    let HeapUse { change, peak } = USE.get();
    let change = change.saturating_add(bytes);
    USE.set(HeapUse { change, peak: peak.max(change) });
}

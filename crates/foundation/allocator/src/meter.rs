//! An allocator that counts the memory that the calling thread holds, for tests.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

/// The system allocator, with counters. A test binary makes it its `#[global_allocator]`.
#[derive(Debug)]
pub struct Meter;

thread_local! {
    static HELD: Cell<usize> = const { Cell::new(0) };
    static PEAK: Cell<usize> = const { Cell::new(0) };
    static FREED: Cell<usize> = const { Cell::new(0) };
}

/// Runs `act`, and returns the peak number of bytes that it held in addition to the memory held
/// before.
pub fn peak_of(act: impl FnOnce()) -> usize {
    let before = HELD.get();
    PEAK.set(before);
    act();
    PEAK.get().saturating_sub(before)
}

/// Drops `value`, and returns the heap memory that this frees, with the allocator's overhead.
pub fn heap_size_of<T>(value: T) -> usize {
    let before = FREED.get();
    drop(value);
    FREED.get().wrapping_sub(before)
}

/// What glibc takes for an allocation on a 64-bit system.
fn block_size(size: usize) -> usize {
    (size + 8).next_multiple_of(16).max(32)
}

fn grow(size: usize) {
    // An exiting thread no longer has counters, and is not being measured.
    let held = HELD.try_with(|held| {
        held.set(held.get().saturating_add(size));
        held.get()
    });
    if let Ok(held) = held {
        PEAK.try_with(|peak| peak.set(peak.get().max(held))).ok();
    }
}

fn shrink(size: usize) {
    HELD.try_with(|held| held.set(held.get().saturating_sub(size))).ok();
    FREED.try_with(|freed| freed.set(freed.get().wrapping_add(block_size(size)))).ok();
}

// SAFETY: every call goes to the system's allocator unchanged; the counters are plain cells of the
// thread, which allocate nothing.
#[allow(unsafe_code)]
unsafe impl GlobalAlloc for Meter {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        grow(layout.size());
        unsafe { System.alloc(layout) }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        grow(layout.size());
        unsafe { System.alloc_zeroed(layout) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        shrink(layout.size());
        unsafe { System.dealloc(block, layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        shrink(layout.size());
        grow(size);
        unsafe { System.realloc(block, layout, size) }
    }
}

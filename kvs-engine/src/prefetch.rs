//! Prefetches memory into the CPU cache before it is needed, so that the memory latencies overlap.
//!
//! Besides `storage/real/map.rs` and `page_cache.rs`, this is the only unsafe code of the engine. Without prefetching, a get spends a third
//! of its time on cache misses for the index slot and the record. (This was measured with a million records in the page
//! cache.) Prefetching for a few dozen keys at a time removes most of that wait.
//!
//! An ordinary load in place of the prefetch would not help. The engine takes a lock before it handles the next key,
//! and a lock instruction waits for earlier loads but not for prefetches.
//!
//! Invariants: prefetching affects only speed. On CPUs other than x86-64, these functions do nothing.

use std::ops::Range;

/// Size of a cache line, in bytes.
pub(crate) const LINE_BYTES: usize = 64;

/// Prefetches contiguous elements; a range beyond the end has no effect.
pub(crate) fn elements<T>(slice: &[T], range: Range<usize>) {
    range.step_by(LINE_BYTES / size_of::<T>()).for_each(|index| element(slice, index));
}

fn element<T>(slice: &[T], index: usize) {
    let Some(element) = slice.get(index) else { return };
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        #[expect(unsafe_code, reason = "see the head of this file")]
        // SAFETY: a prefetch is a hint; it reads nothing that the program sees and never faults, whatever the address.
        unsafe {
            _mm_prefetch::<_MM_HINT_T0>(std::ptr::from_ref(element).cast());
        }
    }
    #[cfg(not(all(target_arch = "x86_64", not(miri))))]
    let _ = element;
}

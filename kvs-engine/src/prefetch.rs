//! Prefetches memory into the CPU cache before it is needed, so that the memory latencies overlap.
//!
//! Besides `storage/real/map.rs`, this is the only unsafe code of the engine. With a million records in the page cache,
//! a get spent a third of its time waiting for the index slot and then for the record. Prefetching for some dozens of
//! keys at a time removes most of that wait. An ordinary load in place of the prefetch would not help. The engine takes
//! locks between two keys, and lock operations wait for earlier loads but not for prefetches.
//!
//! Invariants: only the speed changes; CPUs other than x86-64 do not prefetch.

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

//! Prefetches memory into the CPU cache before it is needed, so that the memory latencies overlap.
//!
//! Without prefetching, a get spends a third of its time on cache misses for the index slot and the record. (This was
//! measured with a million records in the page cache.) Prefetching for a few dozen keys at a time removes most of that
//! wait.
//!
//! A prefetch first waits for the translation of its address, which is slow in a virtual machine. A lock instruction
//! waits for that translation too. So callers first collect their [`Span`]s under the locks, and then prefetch them all.
//!
//! Invariants: prefetching affects only speed. On CPUs other than x86-64, these functions do nothing.

use std::ops::Range;

/// Size of a cache line, in bytes.
const LINE_BYTES: usize = 64;

/// Addresses to prefetch. The memory may have been freed meanwhile.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Span {
    /// The start of the first cache line.
    start: usize,
    end: usize,
}

impl Span {
    /// The memory of contiguous elements, without those beyond the end of the slice.
    pub(crate) fn of<T>(slice: &[T], range: Range<usize>) -> Self {
        let Some(elements @ [_, ..]) = slice.get(range.start..range.end.min(slice.len())) else {
            return Self::default();
        };
        let Range { start, end } = elements.as_ptr_range();
        Self { start: start.addr() - start.addr() % LINE_BYTES, end: end.addr() }
    }

    fn lines(self) -> impl Iterator<Item = usize> {
        (self.start..self.end).step_by(LINE_BYTES)
    }
}

/// Prefetches the first line of each span, so that their translations overlap, and then the other lines.
pub(crate) fn prefetch(spans: &[Span]) {
    spans.iter().filter_map(|span| span.lines().next()).for_each(line);
    spans.iter().for_each(|span| span.lines().skip(1).for_each(line));
}

fn line(address: usize) {
    #[cfg(all(target_arch = "x86_64", not(miri)))]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        #[expect(unsafe_code, reason = "see the head of this file")]
        // SAFETY: a prefetch is a hint; it reads nothing that the program sees and never faults, whatever the address.
        unsafe {
            _mm_prefetch::<_MM_HINT_T0>(std::ptr::without_provenance(address));
        }
    }
    #[cfg(not(all(target_arch = "x86_64", not(miri))))]
    let _ = address;
}

//! The allocator of the program. Small blocks come from mimalloc, which saves about a seventh of the CPU time of a job.
//! Large ones come from the system, which can return them to the kernel at once, as the memory limits assume.
//!
//! Invariant: the size of a block alone decides which allocator has it.

use std::alloc::{GlobalAlloc, Layout, System};

use kvs_memory::Allocator;
use mimalloc::MiMalloc;

/// The largest block from mimalloc, in bytes. The nodes of collections are smaller, and the buffers of connections larger.
const MAX_SMALL_BYTES: usize = 8 * 1024;

#[global_allocator]
static ALLOCATOR: BySize = BySize;

struct BySize;

const fn is_small(bytes: usize) -> bool {
    bytes <= MAX_SMALL_BYTES
}

#[expect(unsafe_code, reason = "the trait of allocators is unsafe")]
// SAFETY: a caller passes the size with which it got a block, so each block returns to its own allocator. All other
// conditions are those of the two allocators, to which the arguments pass unchanged.
unsafe impl GlobalAlloc for BySize {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above.
        unsafe { if is_small(layout.size()) { MiMalloc.alloc(layout) } else { System.alloc(layout) } }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above.
        unsafe { if is_small(layout.size()) { MiMalloc.alloc_zeroed(layout) } else { System.alloc_zeroed(layout) } }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: see above.
        unsafe { if is_small(layout.size()) { MiMalloc.dealloc(block, layout) } else { System.dealloc(block, layout) } }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: the caller guarantees that `bytes` is valid for the alignment. A block that changes its allocator is
        // copied only as far as both blocks reach, and is freed only if the new one exists.
        unsafe {
            match (is_small(layout.size()), is_small(bytes)) {
                (true, true) => MiMalloc.realloc(block, layout, bytes),
                (false, false) => System.realloc(block, layout, bytes),
                _ => {
                    let moved = self.alloc(Layout::from_size_align_unchecked(bytes, layout.align()));
                    if !moved.is_null() {
                        moved.copy_from_nonoverlapping(block, layout.size().min(bytes));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }
}

/// Makes both allocators return freed memory to the kernel at once, because neither can use what the other keeps. By
/// default, mimalloc waits for a later allocation. glibc raises its thresholds to the largest buffer so far, and then
/// each thread keeps tens of MiB.
pub(crate) fn return_freed_memory() {
    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, 0);
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[expect(unsafe_code, reason = "no crate has a safe wrapper for this function of glibc")]
    {
        use std::ffi::c_int;
        const M_TRIM_THRESHOLD: c_int = -1;
        const M_MMAP_THRESHOLD: c_int = -3;
        // SAFETY: the declaration and the constants match <malloc.h>, and the function checks its arguments.
        unsafe extern "C" {
            safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
        }
        mallopt(M_MMAP_THRESHOLD, 256 << 10);
        mallopt(M_TRIM_THRESHOLD, 2 << 20);
    }
}

/// Returns the free pages between the blocks in use to the kernel, which a `free` does not do.
pub(crate) const RELEASE: Allocator =
    Allocator { release_of_thread: || mimalloc::collect(true), release_shared: release_large_blocks };

fn release_large_blocks() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[expect(unsafe_code, reason = "no crate has a safe wrapper for this function of glibc")]
    {
        // SAFETY: the declaration matches <malloc.h>, and the function accepts any argument.
        unsafe extern "C" {
            safe fn malloc_trim(kept_bytes: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }
}

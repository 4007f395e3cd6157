//! The lowest layer: locks, threads, clocks, and hints to the CPU and the kernel. It has no concept of a key.

pub(crate) mod clock;
pub mod deadline;
pub(crate) mod log_throttle;
pub(crate) mod page_cache;
pub(crate) mod parallel;
pub(crate) mod prefetch;
pub(crate) mod progress;
pub(crate) mod random;
pub(crate) mod scheduling;
pub(crate) mod sync;
pub(crate) mod threads;

//! `Account` has the free memory of a process: its limit, less the memory in use, less the [loans](crate::Loan).
//!
//! The memory in use is measured, so it includes the index, each copy of a request, and the free blocks of the
//! allocator. A holder only has to ask before it grows, and never reports what it frees.
//!
//! Invariants:
//! * no call waits for memory;
//! * an account without a limit refuses nothing, and measures nothing.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

/// The account of this process. Like the limit of a cgroup, it applies to all stores of the process.
pub static ACCOUNT: Account = Account::new();

/// The account leaves `1 / KERNEL_SHARE` of the limit to the kernel, for sockets and for the page cache.
const KERNEL_SHARE: usize = 16;
/// At most `1 / KEPT_SHARE` of the limit is [kept](Account::keep), however large a value may be.
const KEPT_SHARE: usize = 3;
/// A measurement takes about 15 µs, so [`Account::refresh`] uses one for this long.
const MEASUREMENT_LIFETIME: Duration = Duration::from_millis(3);
/// A short account asks the allocators for their free memory this often. That takes up to a few milliseconds.
const RELEASE_PAUSE: Duration = Duration::from_millis(100);

/// The memory that a process may use.
#[derive(Debug, Clone, Copy)]
pub struct Limit {
    /// The limit that bounds loans. It may be the memory of the machine.
    pub bytes: usize,
    /// The limit that caps follow. Other programs may share a machine, so only a cgroup or a setting assigns one.
    pub assigned_bytes: Option<usize>,
}

/// The functions that return the free blocks of an allocator to the kernel.
#[derive(Debug, Clone, Copy)]
pub struct Allocator {
    /// Releases the blocks that only the calling thread can reach.
    pub release_of_thread: fn(),
    /// Releases the blocks that all threads share.
    pub release_shared: fn(),
}

/// The free memory of a process.
#[derive(Debug)]
pub struct Account {
    /// Returns the memory in use, in bytes.
    measure: OnceLock<fn() -> usize>,
    allocator: OnceLock<Allocator>,
    limit_bytes: AtomicUsize,
    assigned_bytes: AtomicUsize,
    kept_bytes: AtomicUsize,
    used_bytes: AtomicUsize,
    lent_bytes: AtomicUsize,
    is_short: AtomicBool,
    measurements: Pace,
    releases: Pace,
}

impl Account {
    /// An account without a limit.
    pub(crate) const fn new() -> Self {
        Self {
            measure: OnceLock::new(),
            allocator: OnceLock::new(),
            limit_bytes: AtomicUsize::new(usize::MAX),
            assigned_bytes: AtomicUsize::new(usize::MAX),
            kept_bytes: AtomicUsize::new(0),
            used_bytes: AtomicUsize::new(0),
            lent_bytes: AtomicUsize::new(0),
            is_short: AtomicBool::new(false),
            measurements: Pace::new(MEASUREMENT_LIFETIME),
            releases: Pace::new(RELEASE_PAUSE),
        }
    }

    /// Sets or changes the limit. `measure` returns the memory in use; only that of the first call counts.
    pub fn set_limit(&self, Limit { bytes, assigned_bytes }: Limit, measure: fn() -> usize) {
        self.measure.get_or_init(|| measure);
        self.limit_bytes.store(bytes, Relaxed);
        self.assigned_bytes.store(assigned_bytes.unwrap_or(usize::MAX), Relaxed);
        self.measure();
    }

    /// Lets a short account release free blocks. Only the first call has an effect.
    pub fn set_allocator(&self, allocator: Allocator) {
        self.allocator.get_or_init(|| allocator);
    }

    /// Releases the free blocks of a thread that is about to be idle, if the account is short. Each thread for slow
    /// requests would otherwise keep a few MiB.
    pub fn end_job(&self) {
        if let Some(allocator) = self.allocator.get().filter(|_| self.is_short()) {
            (allocator.release_of_thread)();
        }
    }

    /// See [`Limit::assigned_bytes`]; `usize::MAX` without such a limit.
    #[inline]
    pub fn assigned_bytes(&self) -> usize {
        self.assigned_bytes.load(Relaxed)
    }

    /// Whether a cgroup or a setting limits the memory.
    #[inline]
    pub fn is_assigned(&self) -> bool {
        self.assigned_bytes() < usize::MAX
    }

    /// Measures the memory in use under an assigned limit, unless that was just done.
    #[inline]
    pub fn refresh(&self) {
        if self.is_assigned() && self.measurements.is_due() {
            self.measure();
        }
    }

    fn measure(&self) {
        let Some(measure) = self.measure.get() else { return };
        self.used_bytes.store(measure(), Relaxed);
        if let Some(allocator) = self.allocator.get()
            && self.free_bytes() < self.kept_bytes()
            && self.releases.is_due()
        {
            (allocator.release_of_thread)();
            (allocator.release_shared)();
            self.used_bytes.store(measure(), Relaxed);
        }
        self.is_short.store(self.free_bytes() < self.kept_bytes(), Relaxed);
    }

    /// The free memory, by the last measurement.
    pub fn free_bytes(&self) -> usize {
        self.unused_bytes().saturating_sub(self.lent_bytes.load(Relaxed))
    }

    fn unused_bytes(&self) -> usize {
        let limit_bytes = self.limit_bytes.load(Relaxed);
        (limit_bytes - limit_bytes / KERNEL_SHARE).saturating_sub(self.used_bytes.load(Relaxed))
    }

    /// Keeps this much memory free for the copies of running requests. Only loans may take it.
    pub fn keep(&self, bytes: usize) {
        self.kept_bytes.store(bytes, Relaxed);
    }

    /// The memory that is [kept](Self::keep) under an assigned limit.
    pub fn kept_bytes(&self) -> usize {
        if self.is_assigned() { self.kept_bytes.load(Relaxed).min(self.assigned_bytes() / KEPT_SHARE) } else { 0 }
    }

    /// Whether less than [`kept_bytes`](Self::kept_bytes) was free at the last measurement.
    #[inline]
    pub fn is_short(&self) -> bool {
        self.is_short.load(Relaxed)
    }

    /// Whether this much is free now. Without an assigned limit, it always is.
    pub fn has_free(&self, bytes: usize) -> bool {
        self.refresh();
        !self.is_assigned() || self.free_bytes() >= bytes
    }

    /// Lends `bytes` if they are free. Otherwise, returns the free bytes as the error.
    pub(crate) fn try_lend(&self, bytes: usize) -> Result<(), usize> {
        self.measure();
        let unused_bytes = self.unused_bytes();
        let add = |lent_bytes: usize| lent_bytes.checked_add(bytes).filter(|sum| *sum <= unused_bytes);
        let lent = self.lent_bytes.try_update(Relaxed, Relaxed, add);
        lent.map(drop).map_err(|lent_bytes| unused_bytes.saturating_sub(lent_bytes))
    }

    pub(crate) fn lend(&self, bytes: usize) {
        self.lent_bytes.fetch_add(bytes, Relaxed);
    }

    pub(crate) fn take_back(&self, bytes: usize) {
        let before = self.lent_bytes.fetch_sub(bytes, Relaxed);
        debug_assert!(before >= bytes, "only lent memory returns");
    }
}

/// Lets one thread repeat some work after a pause.
#[derive(Debug)]
struct Pace {
    pause: Duration,
    last: Mutex<Option<Instant>>,
}

impl Pace {
    const fn new(pause: Duration) -> Self {
        Self { pause, last: Mutex::new(None) }
    }

    /// Whether the caller must do the work now. Never waits.
    fn is_due(&self) -> bool {
        let Ok(mut last) = self.last.try_lock() else { return false };
        let now = Instant::now();
        let is_due = last.is_none_or(|last| now - last >= self.pause);
        if is_due {
            *last = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_assigned_limit_makes_the_account_short() {
        let is_short = |assigned_bytes, measure| {
            let account = Account::new();
            account.keep(1_600);
            account.set_limit(Limit { bytes: 9_600, assigned_bytes }, measure);
            (account.is_short(), account.has_free(1_000))
        };
        assert_eq!(is_short(Some(9_600), || 7_400), (false, true));
        assert_eq!(is_short(Some(9_600), || 7_401), (true, true));
        assert_eq!(is_short(Some(9_600), || 8_001), (true, false));
        assert_eq!(is_short(None, || 9_000), (false, true));
    }
}

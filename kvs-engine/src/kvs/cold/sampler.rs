//! Defines `Sampler`, which allows a few checks from time to time, and as many as its user asks for.
//!
//! Threads may overwrite each other's numbers, which only moves the checks.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crate::interface::stats::microseconds;

/// The shortest time between two samples. If the samples counted requests, a burst of cold requests would block its
/// thread for that many reads.
const MIN_PAUSE: Duration = Duration::from_millis(1);
/// The longest time between two samples, even if the last check was interrupted for long.
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// The number of checks of a sample.
const SAMPLE_CHECKS: u32 = 4;

#[derive(Debug)]
pub(super) struct Sampler {
    created: Instant,
    /// When the next sample is due, in microseconds after `created`.
    next_sample_us: AtomicU64,
    checks_left: AtomicU32,
}

impl Sampler {
    /// Begins with a sample.
    pub(super) fn new() -> Self {
        Self { created: Instant::now(), next_sample_us: AtomicU64::new(0), checks_left: AtomicU32::new(0) }
    }

    /// The number of checks that are allowed now; `None` instead of zero.
    #[inline]
    pub(super) fn checks_left(&self) -> Option<u32> {
        let left = self.checks_left.load(Ordering::Relaxed);
        if left > 0 {
            return Some(left);
        }
        self.is_due().then(|| {
            self.pause(MIN_PAUSE);
            SAMPLE_CHECKS
        })
    }

    /// Whether [`checks_left`](Self::checks_left) would allow a check. It begins no sample.
    pub(super) fn allows_check(&self) -> bool {
        self.checks_left.load(Ordering::Relaxed) > 0 || self.is_due()
    }

    #[inline]
    fn is_due(&self) -> bool {
        microseconds(self.created.elapsed()) >= self.next_sample_us.load(Ordering::Relaxed)
    }

    pub(super) fn set_checks_left(&self, left: u32) {
        self.checks_left.store(left, Ordering::Relaxed);
    }

    /// Sets the time from now until the next sample.
    pub(super) fn pause(&self, time: Duration) {
        let due = self.created.elapsed() + time.clamp(MIN_PAUSE, MAX_PAUSE);
        self.next_sample_us.store(microseconds(due), Ordering::Relaxed);
    }
}

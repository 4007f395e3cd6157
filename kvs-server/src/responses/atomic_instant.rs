//! Shares an optional point in time between threads without a lock.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The sentinel value that represents `None`.
const NONE: u64 = u64::MAX;

/// An `Option<Instant>` that is read and written atomically. It begins as `None`, and does not order other memory
/// accesses.
pub(super) struct AtomicInstant {
    created: Instant,
    /// The time after `created`, in nanoseconds, or [`NONE`].
    after_ns: AtomicU64,
}

impl Default for AtomicInstant {
    fn default() -> Self {
        Self { created: Instant::now(), after_ns: AtomicU64::new(NONE) }
    }
}

impl AtomicInstant {
    /// Stores a time. A time earlier than `created` is stored as `created`.
    pub(super) fn set(&self, time: Option<Instant>) {
        let after_ns = time.map_or(NONE, |time| nanoseconds(time.saturating_duration_since(self.created)));
        self.after_ns.store(after_ns, Ordering::Relaxed);
    }

    pub(super) fn get(&self) -> Option<Instant> {
        let after_ns = self.after_ns.load(Ordering::Relaxed);
        (after_ns != NONE).then(|| self.created + Duration::from_nanos(after_ns))
    }

    pub(super) fn is_some(&self) -> bool {
        self.after_ns.load(Ordering::Relaxed) != NONE
    }

    pub(super) fn created(&self) -> Instant {
        self.created
    }
}

/// Converts a duration to nanoseconds for an `AtomicU64`. Saturates at about 584 years.
pub(super) fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

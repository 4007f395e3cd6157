//! `Clock` provides the current time, which the engines compare with the expiry times of keys.
//!
//! Invariant: the time never goes backwards and never stops. If the system clock is set back, an expired key must not
//! reappear, and a key that is set to expire in a minute must live for a minute.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::sync::StdArc;

/// The clock that decides whether a key has expired. It counts milliseconds since 1970.
#[derive(Clone, Default)]
pub struct Clock {
    /// A time source for tests; `None` for the system clock, which all stores of a process share.
    source: Option<StdArc<Source>>,
}

struct Source {
    read: Box<dyn Fn() -> u64 + Send + Sync>,
    highest: AtomicU64,
}

/// The state of the system clock: a monotonic start instant, and an offset in milliseconds. The current time is
/// `start.elapsed() + offset`. The offset grows when the wall clock jumps forward, and never shrinks.
static SYSTEM: LazyLock<(Instant, AtomicU64)> = LazyLock::new(|| (Instant::now(), AtomicU64::new(0)));

impl Clock {
    /// Creates a clock for tests that gets the time from `read`. If `read` goes backwards, the clock keeps returning
    /// the highest time so far.
    pub fn new(read: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        Self { source: Some(StdArc::new(Source { read: Box::new(read), highest: AtomicU64::new(0) })) }
    }

    /// The current time, in milliseconds since 1970.
    #[must_use]
    pub fn now(&self) -> u64 {
        if let Some(source) = &self.source {
            let now = (source.read)();
            return source.highest.fetch_max(now, Ordering::Relaxed).max(now);
        }
        let wall_ms = milliseconds(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default());
        let (began, highest_lead_ms) = &*SYSTEM;
        let passed_ms = milliseconds(began.elapsed());
        let lead_ms = wall_ms.saturating_sub(passed_ms);
        passed_ms + highest_lead_ms.fetch_max(lead_ms, Ordering::Relaxed).max(lead_ms)
    }

    /// Moves the clock forward to `time` if the clock is behind. The members of a replicated store use this method to
    /// follow their leader's clock. Advancing the default clock affects all stores of the process.
    pub fn advance_to(&self, time: u64) {
        match &self.source {
            Some(source) => source.highest.fetch_max(time, Ordering::Relaxed),
            None => SYSTEM.1.fetch_max(time.saturating_sub(milliseconds(SYSTEM.0.elapsed())), Ordering::Relaxed),
        };
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

impl std::fmt::Debug for Clock {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("Clock").field(&self.now()).finish()
    }
}

//! `Outcome`: the results of the requests of one group.

use std::time::Duration;

use crate::histogram::Histogram;

/// The length of the time interval that each element of [`Outcome::worst_ns`] covers.
pub const SLOT: Duration = Duration::from_millis(100);

/// The results of the requests of one group of connections.
#[derive(Debug, Clone, Default)]
pub struct Outcome {
    /// Successful requests whose response arrived before the load's time was up.
    pub done: u64,
    /// Successful requests whose response arrived after the load's time was up.
    pub late: u64,
    /// Gets of missing keys; they also count as successful.
    pub missing: u64,
    /// Requests that failed with the error `busy`.
    pub busy: u64,
    /// Requests that failed with another error.
    pub errors: u64,
    /// The first error response.
    pub first_error: Option<String>,
    /// Requests that still had no response at the end of the grace period.
    pub unanswered: u64,
    /// Requests that were due but not sent, because every connection was at its limit of pending requests.
    pub unsent: u64,
    /// Connections that the server closed.
    pub closed: u64,
    /// The duration in seconds.
    pub seconds: f64,
    /// Latencies of successful requests in nanoseconds, from the time when each one was due.
    pub latency: Histogram,
    /// How long after their due time the requests of an open loop were sent, in nanoseconds. The generator causes this
    /// delay, unless every connection is at its limit of pending requests.
    pub sent_late: Histogram,
    /// For each [`SLOT`] interval, the maximum latency of the requests that were due in it, in nanoseconds.
    pub worst_ns: Vec<u64>,
}

impl Outcome {
    /// Successful requests per second.
    #[must_use]
    pub fn rate(&self) -> f64 {
        self.done as f64 / self.seconds
    }

    /// A quantile of the latencies, in microseconds.
    #[must_use]
    pub fn latency_us(&self, share: f64) -> f64 {
        self.latency.quantile(share) as f64 / 1e3
    }

    /// A quantile of the delay that the generator caused, in microseconds.
    #[must_use]
    pub fn sent_late_us(&self, share: f64) -> f64 {
        self.sent_late.quantile(share) as f64 / 1e3
    }

    /// The maximum latency of requests that were due at or after `moment`, in microseconds.
    #[must_use]
    pub fn worst_us_from(&self, moment: Duration) -> f64 {
        longest_us(self.worst_ns.iter().skip(slot_of(moment)))
    }

    /// The maximum latency of requests that were due before `moment`, in microseconds.
    #[must_use]
    pub fn worst_us_before(&self, moment: Duration) -> f64 {
        longest_us(self.worst_ns.iter().take(slot_of(moment)))
    }

    /// Describes failed requests, missing responses and closed connections; `None` if every request succeeded.
    #[must_use]
    pub fn trouble(&self) -> Option<String> {
        let Self { busy, errors, unanswered, closed, .. } = self;
        let is_clean = busy + errors + unanswered + closed == 0 && self.done > 0;
        (!is_clean).then(|| {
            let first_error = self.first_error.as_deref().unwrap_or_default();
            format!(
                "{} done, {busy} busy, {errors} errors, {unanswered} unanswered, {closed} closed {first_error}",
                self.done
            )
        })
    }

    pub(crate) fn record_latency(&mut self, due_ns: u64, latency_ns: u64) {
        self.latency.record(latency_ns);
        let slot = usize::try_from(u128::from(due_ns) / SLOT.as_nanos()).expect("a run is short");
        if self.worst_ns.len() <= slot {
            self.worst_ns.resize(slot + 1, 0);
        }
        self.worst_ns[slot] = self.worst_ns[slot].max(latency_ns);
    }
}

/// The index of the element of [`Outcome::worst_ns`] that covers `moment`.
fn slot_of(moment: Duration) -> usize {
    usize::try_from(moment.as_nanos() / SLOT.as_nanos()).unwrap_or(usize::MAX)
}

fn longest_us<'a>(worst_ns: impl Iterator<Item = &'a u64>) -> f64 {
    worst_ns.copied().max().unwrap_or(0) as f64 / 1e3
}

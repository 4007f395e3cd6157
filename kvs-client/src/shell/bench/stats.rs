//! Records the counters and latency histograms of a benchmark.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use kvs_protocol::ErrorCode;

/// The highest latency that the histograms distinguish, in nanoseconds: one hour. Longer latencies count as one hour.
const HIGHEST_NANOSECONDS: u64 = 3_600_000_000_000;
/// The precision of a latency in decimal digits. The error of at most 0.5 % is smaller than the variation between runs.
const DIGITS: u8 = 2;

/// A request in flight.
#[derive(Clone, Copy)]
pub(super) struct Sent {
    /// The time at which the request was due; in a closed loop, the time at which it was sent.
    pub(super) due: Instant,
    pub(super) sent: Instant,
    pub(super) reads: bool,
}

/// The measurements for one type of request: reads or sets.
#[derive(Clone)]
pub(super) struct Series {
    /// The latencies, in nanoseconds: `response time - due time`.
    pub(super) latency: Histogram<u64>,
    /// The number of responses that arrived during the measurement. With an overloaded server, this includes responses
    /// to requests of the warm-up.
    pub(super) responses: u64,
}

/// Counts and latencies.
#[derive(Clone)]
pub(super) struct Stats {
    /// The start and end of the measurement. Requests that were due earlier belong to the warm-up.
    measured: Range<Instant>,
    pub(super) reads: Series,
    pub(super) sets: Series,
    /// The service times of all requests, in nanoseconds: `response time - send time`.
    pub(super) service: Histogram<u64>,
    /// The latencies since the last progress line, in nanoseconds: `response time - due time`.
    interval: Histogram<u64>,
    interval_begin: Instant,
    pub(super) errors: BTreeMap<&'static str, u64>,
    /// The number of requests that were due but not sent before the measurement ended.
    pub(super) unsent: u64,
}

impl Stats {
    /// Creates empty counters for a measurement over the time range `measured`.
    pub(super) fn new(measured: Range<Instant>) -> Self {
        let histogram = || Histogram::new_with_bounds(1, HIGHEST_NANOSECONDS, DIGITS).expect("the constants are valid");
        Self {
            measured,
            reads: Series { latency: histogram(), responses: 0 },
            sets: Series { latency: histogram(), responses: 0 },
            service: histogram(),
            interval: histogram(),
            interval_begin: Instant::now(),
            errors: BTreeMap::new(),
            unsent: 0,
        }
    }

    /// Records a response.
    pub(super) fn record(&mut self, Sent { due, sent, reads }: Sent, received: Instant, error: Option<ErrorCode>) {
        let latency = nanoseconds(received - due);
        self.interval.saturating_record(latency);
        let series = if reads { &mut self.reads } else { &mut self.sets };
        if error.is_none() && self.measured.contains(&received) {
            series.responses += 1;
        }
        if !self.measured.contains(&due) {
            return;
        }
        if let Some(code) = error {
            *self.errors.entry(code.as_str()).or_default() += 1;
            return;
        }
        series.latency.saturating_record(latency);
        self.service.saturating_record(nanoseconds(received - sent));
    }

    /// Formats the figures of the last second as the progress line, and resets them for the next second.
    pub(super) fn live_line(&mut self) -> String {
        let now = Instant::now();
        let seconds = (now - self.interval_begin).as_secs_f64().max(0.001);
        let rate = self.interval.len() as f64 / seconds;
        let [p50, p99, max] = [0.5, 0.99, 1.0].map(|quantile| self.interval.value_at_quantile(quantile) as f64 / 1e6);
        let errors: u64 = self.errors.values().sum();
        let phase = if now < self.measured.start { "warming up" } else { "measuring" };
        self.interval.reset();
        self.interval_begin = now;
        format!("{phase}: {rate:.0}/s, p50 {p50:.3} ms, p99 {p99:.3} ms, max {max:.3} ms, {errors} errors")
    }
}

fn nanoseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_before_sending_is_part_of_the_latency() {
        let begin = Instant::now();
        let mut stats = Stats::new(begin..begin + Duration::from_secs(1));
        let at = |milliseconds| begin + Duration::from_millis(milliseconds);
        for number in 0..100 {
            // A stall of 100 ms: all requests that were due during the stall are sent and completed at its end.
            stats.record(Sent { due: at(number), sent: at(100), reads: true }, at(101), None);
        }
        let (p50, service) = (stats.reads.latency.value_at_quantile(0.5), stats.service.value_at_quantile(1.0));
        assert!((45_000_000..=55_000_000).contains(&p50), "{p50}");
        assert!(service < 1_100_000, "{service}");
    }

    #[test]
    fn warmup_and_failed_requests_have_no_latency() {
        let begin = Instant::now() + Duration::from_secs(10);
        let mut stats = Stats::new(begin..begin + Duration::from_secs(1));
        let early = Instant::now();
        stats.record(Sent { due: early, sent: early, reads: false }, begin, None);
        let error = Some(ErrorCode::Busy);
        stats.record(Sent { due: begin, sent: begin, reads: false }, begin, error);
        assert_eq!((stats.sets.latency.len(), stats.errors.get("busy"), stats.errors.len()), (0, Some(&1), 1));
    }

    #[test]
    fn throughput_counts_responses_within_the_measurement() {
        let begin = Instant::now();
        let at = |milliseconds| begin + Duration::from_millis(milliseconds);
        let mut stats = Stats::new(at(10)..at(20));
        for (due, received) in [(0, 9), (0, 10), (10, 19), (10, 20)] {
            stats.record(Sent { due: at(due), sent: at(due), reads: true }, at(received), None);
        }
        assert_eq!((stats.reads.responses, stats.reads.latency.len()), (2, 2));
    }
}

//! Records the events that the thread pool reports for its jobs.

use std::time::Duration;

use kvs_protocol::names::PoolStrategy;
use prometheus::{Counter, Histogram, IntCounter};

use super::catalogue;
use super::registry::Builder;
use crate::pool::PoolObserver;

/// The metrics of the pool.
#[derive(Clone)]
pub(crate) struct PoolMetrics {
    pub(super) busy_seconds: Counter,
    pub(super) done: IntCounter,
    pub(super) panicked: IntCounter,
    rejected: IntCounter,
    pub(super) waited: Histogram,
    ran: Histogram,
}

impl PoolMetrics {
    pub(super) fn new(builder: &Builder, strategy: PoolStrategy) -> Self {
        let pool = strategy.as_str();
        let jobs = builder.counters(&catalogue::POOL_JOBS);
        Self {
            busy_seconds: builder.float_counters(&catalogue::POOL_BUSY_SECONDS).with_label_values(&[pool]),
            done: jobs.with_label_values(&[pool, "ok"]),
            panicked: jobs.with_label_values(&[pool, "panicked"]),
            rejected: builder.counters(&catalogue::POOL_REJECTED_JOBS).with_label_values(&[pool]),
            waited: builder.histograms(&catalogue::POOL_WAIT).with_label_values(&[pool]),
            ran: builder.histograms(&catalogue::POOL_RUN).with_label_values(&[pool]),
        }
    }

    /// Counts a job that was finally rejected, so that its requests fail with `busy`. Queueing attempts that will be
    /// retried are not counted.
    pub(crate) fn refused(&self) {
        self.rejected.inc();
    }
}

impl PoolObserver for PoolMetrics {
    fn began(&self, waited: Duration) {
        self.waited.observe(waited.as_secs_f64());
    }

    fn ended(&self, ran: Duration, panicked: bool) {
        let seconds = ran.as_secs_f64();
        self.ran.observe(seconds);
        self.busy_seconds.inc_by(seconds);
        let ended = if panicked { &self.panicked } else { &self.done };
        ended.inc();
    }
}

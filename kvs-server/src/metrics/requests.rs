//! Counts requests by operation and outcome, and records their durations.
//!
//! Invariants: the request path never looks up a metric by its label strings. Every series is created at zero in
//! advance, so that Prometheus' `rate()` includes the first request.

use std::time::Duration;

use kvs_protocol::ErrorCode;
use prometheus::{Histogram, IntCounter};
use strum::{IntoStaticStr, VariantArray};

use super::catalogue;
use super::registry::Builder;
use crate::protocol::Protocol;
use kvs_commands::Label;

/// The values of the label `limit`. An error names the setting that raises its limit, even if it comes from the leader.
const LIMITS: [&str; 4] = ["maxValueBytes", "maxChangeBytes", "maxScriptMs", "other"];

/// The metrics of requests.
pub(crate) struct RequestMetrics {
    /// The metrics of each operation, in the order of [`Label::VARIANTS`].
    operations: Vec<OperationMetrics>,
    /// One counter for each error code, in the order of [`ErrorCode::ALL`].
    errors: Vec<IntCounter>,
    /// One counter for each of [`LIMITS`].
    refusals: [IntCounter; LIMITS.len()],
    hits: IntCounter,
    misses: IntCounter,
    slow: IntCounter,
    json_frames: IntCounter,
    resp_frames: IntCounter,
}

struct OperationMetrics {
    /// One counter for each outcome, in the order of [`Outcome`].
    outcomes: Vec<IntCounter>,
    duration: Histogram,
}

impl OperationMetrics {
    /// Several durations are added up first, to avoid contention on the histogram that all threads share.
    fn observe(&self, durations: impl ExactSizeIterator<Item = Duration>) {
        if durations.len() == 1 {
            return durations.for_each(|took| self.duration.observe(took.as_secs_f64()));
        }
        let sums = self.duration.local();
        durations.for_each(|took| sums.observe(took.as_secs_f64()));
        sums.flush();
    }
}

/// How many values were found, and how many were missing.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reads {
    pub(crate) hits: u64,
    pub(crate) misses: u64,
}

/// The result of a request, as the label `outcome`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case", const_into_str)]
pub(crate) enum Outcome {
    Ok,
    /// A client error: the request is invalid, is not permitted, or refers to a missing key.
    Refused,
    /// A server error.
    Failed,
}

/// Whether an error code is a server error.
pub(crate) const fn is_failure(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::Busy
            | ErrorCode::NoSpace
            | ErrorCode::NoLeader
            | ErrorCode::OutcomeUnknown
            | ErrorCode::ShuttingDown
            | ErrorCode::Poisoned
            | ErrorCode::Corruption
            | ErrorCode::Internal
            | ErrorCode::Other
    )
}

impl Outcome {
    const fn of(code: Option<ErrorCode>) -> Self {
        match code {
            None => Self::Ok,
            Some(code) if is_failure(code) => Self::Failed,
            Some(_) => Self::Refused,
        }
    }
}

impl RequestMetrics {
    pub(super) fn new(builder: &Builder) -> Self {
        let requests = builder.counters(&catalogue::REQUESTS);
        let durations = builder.histograms(&catalogue::REQUEST_DURATION);
        let errors = builder.counters(&catalogue::REQUEST_ERRORS);
        let errors = ErrorCode::ALL.iter().map(|code| errors.with_label_values(&[code.as_str()])).collect();
        let operations = Label::VARIANTS
            .iter()
            .map(|name| OperationMetrics {
                outcomes: Outcome::VARIANTS
                    .iter()
                    .map(|outcome| requests.with_label_values(&[name.into_str(), outcome.into_str()]))
                    .collect(),
                duration: durations.with_label_values(&[name.duration_label()]),
            })
            .collect();
        let refusals = builder.counters(&catalogue::LIMIT_REFUSALS);
        let reads = builder.counters(&catalogue::READS);
        let frames = builder.counters(&catalogue::FRAMES);
        Self {
            operations,
            errors,
            refusals: LIMITS.map(|limit| refusals.with_label_values(&[limit])),
            hits: reads.with_label_values(&["hit"]),
            misses: reads.with_label_values(&["miss"]),
            slow: builder.counter(&catalogue::SLOW_REQUESTS),
            json_frames: frames.with_label_values(&["json"]),
            resp_frames: frames.with_label_values(&["resp"]),
        }
    }

    /// Records a request that has exceeded a limit, with this error.
    pub(crate) fn exceeded_limit(&self, error: &str) {
        self.refusals[LIMITS.iter().position(|limit| error.contains(limit)).unwrap_or(LIMITS.len() - 1)].inc();
    }

    /// Records the values that a completed read has found and missed.
    pub(crate) fn read(&self, Reads { hits, misses }: Reads) {
        self.hits.inc_by(hits);
        self.misses.inc_by(misses);
    }

    pub(super) fn reads(&self) -> Reads {
        Reads { hits: self.hits.get(), misses: self.misses.get() }
    }

    /// Records a batch of completed `get` requests. `hits` is the number of requests that found a value, and `took` has
    /// the durations of all requests in the batch.
    pub(crate) fn gets_completed(&self, hits: u64, took: impl ExactSizeIterator<Item = Duration>) {
        let count = took.len() as u64;
        let metrics = &self.operations[Label::Get as usize];
        metrics.observe(took);
        metrics.outcomes[Outcome::Ok as usize].inc_by(count);
        self.read(Reads { hits, misses: count - hits });
    }

    /// Records a completed request that counts `times`, with its error code if it failed.
    pub(crate) fn ended(&self, operation: Label, times: u32, error: Option<ErrorCode>, took: Duration) {
        let metrics = &self.operations[operation as usize];
        metrics.observe((0..times).map(|_| took));
        metrics.outcomes[Outcome::of(error) as usize].inc_by(times.into());
        // Only `ErrorCode::Other` has no counter, and the server never sends it.
        if let Some(errors) = error.and_then(|code| self.errors.get(code as usize)) {
            errors.inc_by(times.into());
        }
    }

    /// The numbers of requests with the outcomes ok, refused and failed, in this order.
    pub(super) fn totals(&self) -> [u64; 3] {
        [0, 1, 2].map(|outcome| self.operations.iter().map(|operation| operation.outcomes[outcome].get()).sum())
    }

    /// The duration histograms, except the one labelled `other`. A histogram that operations share appears only once.
    pub(super) fn durations(&self) -> impl Iterator<Item = &Histogram> {
        let of_keys = |(name, _): &(&Label, _)| name.duration_label() == name.into_str();
        Label::VARIANTS.iter().zip(&self.operations).filter(of_keys).map(|(_, operation)| &operation.duration)
    }

    /// Counts a request that exceeded the slow log's threshold.
    pub(crate) fn was_slow(&self) {
        self.slow.inc();
    }

    /// Adds `count` to the number of complete requests received in `protocol`.
    pub(crate) fn received(&self, protocol: Protocol, count: u64) {
        match protocol {
            Protocol::Resp => self.resp_frames.inc_by(count),
            _ => self.json_frames.inc_by(count),
        }
    }
}

//! The recording rules for the burn-rate alerts: the share and the number of failed and slow requests of each store.
//! The alerts need the number as well as the share, because a share is not meaningful when there are few requests.

/// A recording rule: the same expression for several ranges.
#[derive(Debug, Clone, Copy)]
pub struct Recorded {
    /// The name of the rule without its range suffix, such as `kvs:requests_failed:ratio_rate`.
    pub name: &'static str,
    /// The expression, with `@RANGE` for the range.
    pub expression: &'static str,
    /// The ranges, such as `5m`.
    pub ranges: &'static [&'static str],
}

/// The time ranges over which burn rates are computed. Each alert combines a long and a short range, so that the alert
/// resolves soon after the problem ends.
const RANGES: &[&str] = &["5m", "30m", "1h", "6h", "3d"];

/// The time ranges that the alerts use as their long query window. The number of requests is recorded only for these
/// ranges.
const LONGER: &[&str] = &["1h", "6h", "3d"];

/// Every recording rule.
pub const RECORDED: &[Recorded] = &[
    Recorded {
        name: "kvs:requests_failed:ratio_rate",
        // A refused request is the client's error, so it does not count as failed.
        expression: "sum by (%store) (rate(kvs_requests_total{outcome=\"failed\"}[@RANGE])) / \
                     sum by (%store) (rate(kvs_requests_total[@RANGE]))",
        ranges: RANGES,
    },
    Recorded {
        name: "kvs:requests_slow:ratio_rate",
        // Count only operations on single keys, because the duration of a scan grows with the size of the store.
        expression: "1 - sum by (%store) (rate(kvs_request_duration_seconds_bucket{op!~\"scan|other\", \
                     le=\"0.08192\"}[@RANGE])) / sum by (%store) \
                     (rate(kvs_request_duration_seconds_count{op!~\"scan|other\"}[@RANGE]))",
        ranges: RANGES,
    },
    Recorded {
        name: "kvs:requests_failed:increase",
        expression: "sum by (%store) (increase(kvs_requests_total{outcome=\"failed\"}[@RANGE]))",
        ranges: LONGER,
    },
    Recorded {
        name: "kvs:requests_slow:increase",
        expression: "sum by (%store) (increase(kvs_request_duration_seconds_count{op!~\"scan|other\"}[@RANGE])) - \
                     sum by (%store) (increase(kvs_request_duration_seconds_bucket{op!~\"scan|other\", \
                     le=\"0.08192\"}[@RANGE]))",
        ranges: LONGER,
    },
];

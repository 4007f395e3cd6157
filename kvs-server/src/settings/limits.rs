//! Builds the server's limits from the configuration. A limit that is not configured gets its default from
//! `crate::limits`.

use std::time::Duration;

use kvs_protocol::config::LimitsConfig;

use crate::limits::Limits;

/// The default of `maxValueBytes`: 5 MiB, of which two escaped frames fit into the default of `limits.inFlightBytes`. With
/// a lower `limits.inFlightBytes`, it is the highest number of MiB whose frame fits, and at least 1 MiB.
pub(super) fn default_value_bytes(config: Option<&LimitsConfig>) -> usize {
    let budget = config.and_then(|limits| limits.in_flight_bytes).unwrap_or(u64::MAX);
    let fits = |bytes: &usize| Limits::for_values(*bytes).frame_bytes as u64 <= budget;
    (2..=5).rev().map(|mebibytes| mebibytes << 20).find(fits).unwrap_or(1 << 20)
}

/// Converts the configured limits, whose bounds have been checked.
pub(super) fn limit_settings(config: &LimitsConfig, max_value_bytes: usize) -> Limits {
    let usual = Limits::for_values(max_value_bytes);
    let count = |given: Option<u64>, usual| given.map_or(usual, |given| usize::try_from(given).unwrap_or(usize::MAX));
    let time = |given: Option<u64>, usual| given.map_or(usual, Duration::from_millis);
    Limits {
        connections: count(config.connections, usual.connections),
        frame_bytes: usual.frame_bytes,
        pipeline_requests: count(config.pipeline_requests, usual.pipeline_requests),
        pipeline_bytes: count(config.pipeline_bytes, usual.pipeline_bytes),
        output_bytes: count(config.output_bytes, usual.output_bytes),
        in_flight_bytes: count(config.in_flight_bytes, usual.in_flight_bytes),
        queue_jobs: count(config.queue_jobs, usual.queue_jobs),
        frame_deadline: time(config.frame_deadline_ms, usual.frame_deadline),
        write_deadline: time(config.write_deadline_ms, usual.write_deadline),
        idle_deadline: time(config.idle_deadline_ms, usual.idle_deadline),
        auth_deadline: time(config.auth_deadline_ms, usual.auth_deadline),
        handshake_deadline: time(config.handshake_deadline_ms, usual.handshake_deadline),
        drain_deadline: time(config.drain_deadline_ms, usual.drain_deadline),
        slow_request: time(config.slow_request_ms, usual.slow_request),
    }
}

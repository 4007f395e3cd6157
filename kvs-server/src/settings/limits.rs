//! Builds the server's limits from the configuration. A limit that is not configured gets its default from
//! `crate::limits`.

use std::time::Duration;

use kvs_protocol::config::LimitsConfig;
use kvs_protocol::limits::{HIGHEST_MAX_VALUE_BYTES, MAX_KEY_BYTES, max_frame_bytes};

use crate::limits::{Limits, MIN_IN_FLIGHT_BYTES};

const MIB: usize = 1024 * 1024;
/// The default of `maxValueBytes` with little memory. A value of this size fits into a frame even if it is all escapes.
const SMALL_VALUE_BYTES: usize = 5 * MIB;

/// The default of `maxValueBytes`. A single server holds about 5 copies of a value, and a leader 8 to 10. With a low
/// `limits.inFlightBytes`, it is the highest number of MiB whose frame fits, and at least 1 MiB.
pub(super) fn default_value_bytes(config: Option<&LimitsConfig>, memory_bytes: usize, is_replicated: bool) -> usize {
    let most = (memory_bytes / if is_replicated { 32 } else { 16 }).clamp(SMALL_VALUE_BYTES, HIGHEST_MAX_VALUE_BYTES);
    let budget = config.and_then(|limits| limits.in_flight_bytes).unwrap_or(u64::MAX);
    let fits = |bytes: &usize| least_frame_bytes(*bytes) as u64 <= budget;
    (2..=most / MIB).rev().map(|mebibytes| mebibytes * MIB).find(fits).unwrap_or(MIB)
}

/// The frame for the longest value in base64, and for a small one in escapes.
pub(super) fn least_frame_bytes(value_bytes: usize) -> usize {
    let in_base64 = max_frame_bytes(MAX_KEY_BYTES, 0) + value_bytes.div_ceil(3) * 4;
    in_base64.max(max_frame_bytes(MAX_KEY_BYTES, value_bytes.min(SMALL_VALUE_BYTES)))
}

/// The default of `limits.inFlightBytes`. If the size of values `is_default` too, it has no room for two values that are
/// all escapes, because that would take most of the memory limit.
pub(crate) fn default_in_flight_bytes(value_bytes: usize, is_default: bool) -> usize {
    match is_default {
        true => least_frame_bytes(value_bytes).max(MIN_IN_FLIGHT_BYTES),
        false => Limits::for_values(value_bytes).in_flight_bytes,
    }
}

/// Converts the configured limits, whose bounds have been checked.
pub(super) fn limit_settings(config: &LimitsConfig, max_value_bytes: usize, is_default: bool) -> Limits {
    let (usual, least_bytes) = (Limits::for_values(max_value_bytes), least_frame_bytes(max_value_bytes));
    let count = |given: Option<u64>, usual| given.map_or(usual, |given| usize::try_from(given).unwrap_or(usize::MAX));
    let time = |given: Option<u64>, usual| given.map_or(usual, Duration::from_millis);
    let in_flight_bytes = count(config.in_flight_bytes, default_in_flight_bytes(max_value_bytes, is_default));
    Limits {
        connections: count(config.connections, usual.connections),
        frame_bytes: usual.frame_bytes.min(in_flight_bytes / 2).max(least_bytes),
        pipeline_requests: count(config.pipeline_requests, usual.pipeline_requests),
        pipeline_bytes: count(config.pipeline_bytes, usual.pipeline_bytes),
        output_bytes: count(config.output_bytes, usual.output_bytes),
        in_flight_bytes,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_of_values_follows_the_memory_limit() {
        let mebibytes = |memory: usize| [false, true].map(|group| default_value_bytes(None, memory * MIB, group) / MIB);
        assert_eq!([64, 256, 1024, 8192].map(mebibytes), [[5, 5], [16, 8], [64, 32], [64, 64]]);
        let tight = LimitsConfig { in_flight_bytes: Some(8_000_000), ..LimitsConfig::default() };
        assert_eq!(default_value_bytes(Some(&tight), usize::MAX, false), MIB);
    }

    #[test]
    fn only_a_chosen_size_of_values_raises_the_memory_for_frames() {
        let mebibytes = |value: usize, is_default| {
            let limits = limit_settings(&LimitsConfig::default(), value * MIB, is_default);
            (limits.frame_bytes / MIB, limits.in_flight_bytes / MIB)
        };
        assert_eq!([mebibytes(5, true), mebibytes(16, true), mebibytes(64, true)], [(30, 64), (32, 64), (85, 85)]);
        assert_eq!(mebibytes(16, false), (96, 192));
    }
}

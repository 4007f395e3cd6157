//! Decides when a compaction is due, and computes the rate limit of background work.
//!
//! Invariant: the further compactions fall behind, the faster they run. So the size of the log is bounded, however fast
//! keys are overwritten.

use crate::options::Options;

/// The rate doubles each time the backlog grows by `log size * DOUBLING_PERMILLE / 1000` bytes.
const DOUBLING_PERMILLE: u64 = 5;
/// The rate is doubled at most this many times. After ten doublings, it is higher than the speed of any disk.
const MAX_DOUBLINGS: u64 = 10;

/// Whether enough space is reclaimable for a compaction to be worthwhile.
pub(super) fn is_due(reclaimable_bytes: u64, record_bytes: u64, options: &Options) -> bool {
    reclaimable_bytes >= options.compaction_threshold_bytes.max(1)
        && reclaimable_bytes * 100 >= record_bytes * u64::from(options.compaction_dead_percent)
}

/// The reclaimable bytes at which a compaction of a log of this size becomes due, rounded down.
fn threshold_bytes(record_bytes: u64, options: &Options) -> u64 {
    options.compaction_threshold_bytes.max(record_bytes / 100 * u64::from(options.compaction_dead_percent))
}

/// Returns the backlog: the number of reclaimable bytes above the threshold at which a compaction starts. `kept_bytes`
/// is the part of `reclaimable_bytes` that consists of removal records that earlier compactions had to keep.
pub(super) fn backlog_bytes(reclaimable_bytes: u64, kept_bytes: u64, record_bytes: u64, options: &Options) -> u64 {
    // Obsolete records and kept removals each trigger a compaction separately, so use the larger of the two sizes.
    let max_bytes = reclaimable_bytes.saturating_sub(kept_bytes).max(kept_bytes);
    max_bytes.saturating_sub(threshold_bytes(record_bytes, options))
}

/// A lower bound for the bytes that must still become reclaimable before a compaction is due.
pub(super) fn missing_bytes(reclaimable_bytes: u64, record_bytes: u64, options: &Options) -> u64 {
    threshold_bytes(record_bytes, options).saturating_sub(reclaimable_bytes)
}

/// Returns how many times to double the configured rate. The doubling bounds the size of the log even if keys are
/// overwritten faster than the configured rate. Only the backlog beyond the threshold counts. Otherwise, with a large
/// threshold, each compaction would begin at the full speed of the disk and delay all writes.
fn doublings(reclaimable_bytes: u64, record_bytes: u64, options: &Options) -> u64 {
    let behind_bytes = backlog_bytes(reclaimable_bytes, 0, record_bytes, options);
    let behind_permille = behind_bytes.saturating_mul(1000) / record_bytes.max(1);
    (behind_permille / DOUBLING_PERMILLE).min(MAX_DOUBLINGS)
}

/// The current rate of background work, in bytes per second. The configured rate is raised if compactions are behind.
pub(super) fn bytes_per_second(reclaimable_bytes: u64, record_bytes: u64, is_full: bool, options: &Options) -> u64 {
    // On a full disk, use the highest rate: writes are refused until compactions free space.
    let doublings = if is_full { MAX_DOUBLINGS } else { doublings(reclaimable_bytes, record_bytes, options) };
    options.compaction_bytes_per_second.saturating_mul(1 << doublings)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_compaction_is_due_when_bytes_and_percentage_are_both_reached() {
        let options = Options { compaction_dead_percent: 12, compaction_threshold_bytes: 1_000, ..Options::default() };
        for (reclaimable_bytes, record_bytes, due) in [
            (999, 2_000, false),
            (1_000, 2_000, true),
            (1_000, 100_000, false),
            (11_999, 100_000, false),
            (12_000, 100_000, true),
        ] {
            let case = format!("{reclaimable_bytes} of {record_bytes} bytes are dead");
            assert_eq!(is_due(reclaimable_bytes, record_bytes, &options), due, "{case}");
            let missing_bytes = missing_bytes(reclaimable_bytes, record_bytes, &options);
            assert_eq!(missing_bytes == 0, due, "{case}");
            // Bytes become reclaimable only when a new record is appended. So add `more` to the log's size as well.
            let is_due_with = |more: u64| is_due(reclaimable_bytes + more, record_bytes + more, &options);
            assert!(!(0..missing_bytes).any(is_due_with), "{case}, and {missing_bytes} are reported as missing");
        }
    }

    #[test]
    fn the_rate_doubles_for_each_half_percent_of_backlog() {
        let options = Options { compaction_dead_percent: 20, compaction_threshold_bytes: 1, ..Options::default() };
        for (reclaimable_bytes, expected) in
            [(0, 0), (2_000, 0), (2_049, 0), (2_050, 1), (2_100, 2), (2_500, 10), (10_000, 10)]
        {
            assert_eq!(
                doublings(reclaimable_bytes, 10_000, &options),
                expected,
                "{reclaimable_bytes} of 10,000 bytes are dead"
            );
        }
        assert_eq!(doublings(0, 0, &options), 0, "an empty log");
        let late = Options { compaction_threshold_bytes: 5_000, ..options };
        assert_eq!(
            [5_000, 5_050, 5_100].map(|reclaimable_bytes| doublings(reclaimable_bytes, 10_000, &late)),
            [0, 1, 2]
        );
    }

    #[test]
    fn the_backlog_counts_kept_removals_and_dead_records_separately() {
        let options = Options { compaction_dead_percent: 12, compaction_threshold_bytes: 1, ..Options::default() };
        for (reclaimable_bytes, kept_bytes, expected) in [(14, 0, 2), (14, 9, 0), (14, 14, 2), (12, 0, 0)] {
            let backlog = backlog_bytes(reclaimable_bytes, kept_bytes, 100, &options);
            assert_eq!(backlog, expected, "{kept_bytes} of {reclaimable_bytes} are removals");
        }
    }
}

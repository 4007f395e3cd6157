//! The list of all alerts.

use super::alert::{Alert, By, Severity};
use crate::space::low_space;
use By::{Installation, Job, Member, Namespace, Operator, Pod, Pool, Server, Store, StoreOfOperator};
use Severity::{Page, Ticket};

/// Alerts that often fire together when a server is overloaded or its disk is slow.
const OVERLOAD: &[&str] = &[
    "KvsLatencyBudgetBurn",
    "KvsLatencyBudgetSlowBurn",
    "KvsPoolSaturated",
    "KvsPoolRejectingWork",
    "KvsErrorBudgetBurn",
    "KvsErrorBudgetSlowBurn",
    "KvsWriteStalls",
];
/// Alerts that fire together when fsyncs are slow.
const SLOW_DISK: &[&str] =
    &["KvsFsyncSlow", "KvsFsyncVerySlow", "KvsLatencyBudgetBurn", "KvsLatencyBudgetSlowBurn", "KvsWriteStalls"];
/// Alerts that fire together when a volume fills up.
const FULL_DISK: &[&str] = &[
    "KvsReadOnly",
    // The operator reports such a store as degraded.
    "KvsStoreDegraded",
    "KvsDiskSpaceLow",
    "KvsDiskWillFill",
    // A server responds slowly while it reclaims space.
    "KvsLatencyBudgetBurn",
    "KvsLatencyBudgetSlowBurn",
    "KvsErrorBudgetBurn",
    "KvsErrorBudgetSlowBurn",
    "KvsCompactionFailing",
    "KvsCompactionStuck",
];
/// Alerts that fire together when a server keeps restarting.
const RESTARTS: &[&str] = &[
    "KvsDown",
    "KvsRestarting",
    "KvsRestartsOften",
    "KvsScrapesFailing",
    "KvsStoreFailed",
    "KvsNotReady",
    "KvsStoreNotReady",
    "KvsErrorBudgetBurn",
    "KvsErrorBudgetSlowBurn",
];

/// True if a metric of a queue was higher throughout the last 5 minutes than 15 to 20 minutes ago. The labels have no pod,
/// so that a new leader continues the series.
macro_rules! grows {
    ($metric:literal) => {
        concat!(
            "min by (%store, db, key, group) (min_over_time(",
            $metric,
            "[@5m])) > max by (%store, db, key, group) (max_over_time(",
            $metric,
            "[@5m] offset @15m))"
        )
    };
}

/// True if a pod started at least `$least` times within a range. A recreated pod has a new address, so each new value
/// of the label `instance` counts as a start. Servers outside Kubernetes have no label `pod`, and their `instance`
/// stays the same.
macro_rules! starts {
    ($range:literal, $least:literal) => {
        concat!(
            "sum by (%pod) (max by (%server) (changes(process_start_time_seconds{job=~\"kvs-server|kvs-operator\",pod!=\"\"}[",
            $range,
            "])) + 1) - 1 >= ",
            $least,
            " or max by (%server) (changes(process_start_time_seconds{job=~\"kvs-server|kvs-operator\",pod=\"\"}[",
            $range,
            "])) >= ",
            $least
        )
    };
}

/// True if a certificate expires within `$days` and less than `$share` of its lifetime is left. Without the second
/// condition, the alert would always fire for a short-lived certificate, such as one that is renewed daily.
macro_rules! certificate_ends {
    ($days:literal, $share:literal) => {
        concat!(
            "max by (%server) ((kvs_tls_certificate_expiry_timestamp_seconds > 0) - time()) < ",
            $days,
            " * 86400 and max by (%server) ((kvs_tls_certificate_expiry_timestamp_seconds - time()) / \
             (kvs_tls_certificate_expiry_timestamp_seconds - kvs_tls_certificate_start_timestamp_seconds)) < ",
            $share
        )
    };
}

/// The number of running stores that Prometheus does not scrape:
/// `stores that operators report as running - stores with a ready target`. `$offset` is empty or a PromQL `offset`
/// modifier.
macro_rules! unwatched {
    ($offset:literal) => {
        concat!(
            "sum(max by (%installation) (sum by (%operator) (kvs_operator_stores{state=~\"ready|degraded|paused\"}",
            $offset,
            "))) - (count(count by (%store) (kvs_ready{kvsstore!=\"\"}",
            $offset,
            " == 1)) or vector(0))"
        )
    };
}

/// Gives the series of all shards of a store the `kvsstore` of shard 0. The operator calls shard N of `orders`
/// `orders-sN`. The label `shard` is part of the pattern, because the name of shard 0 may end like that too.
macro_rules! of_whole_store {
    ($series:literal) => {
        concat!(
            "label_replace(label_join(",
            $series,
            ", \"part\", \"/\", \"kvsstore\", \"shard\"), \"kvsstore\", \"$1\", \"part\", \"(.+)-s[0-9]+/[1-9].*\")"
        )
    };
}

/// Every alert, in the order of the runbooks.
pub const ALERTS: &[Alert] = &[
    Alert {
        name: "KvsDown",
        severity: Page,
        by: Server,
        expression: "max by (%server) (up{job=\"kvs-server\"}) == 0",
        wait: "1m",
        summary: "Prometheus can't scrape a server.",
        description: "All scrapes of {target} have failed for 1 minute.",
        with: RESTARTS,
    },
    Alert {
        name: "KvsMetricsAbsent",
        severity: Ticket,
        by: Job,
        // Missing server targets are normal if the operators report no running store. KvsStoreNotReady covers stores
        // that are unavailable. Servers outside Kubernetes have no operator, and their targets have no label
        // `kvsstore`.
        expression: "absent(up{job=\"kvs-server\"}) unless on () \
                     (sum(kvs_operator_stores{state=~\"ready|degraded|paused\"}) == 0) or \
                     absent_over_time(up{job=\"kvs-operator\"}[@1d]) and on () up{job=\"kvs-server\",kvsstore!=\"\"}",
        wait: "10m",
        summary: "Prometheus has no targets for the servers or for the operators.",
        description: "Prometheus has no target with the job {{ $labels.job }}, so problems there go unnoticed.",
        with: &[],
    },
    Alert {
        name: "KvsStoreUnwatched",
        severity: Ticket,
        by: Store,
        // Operators export the number of running stores, but not their names. So the alert needs two conditions:
        // * A store has lost its targets.
        // * More running stores are unscraped than 6 hours ago.
        //
        // Deleting a store meets only the first condition. A store that is never scraped also counted as unscraped 6
        // hours ago, so it does not affect the comparison.
        expression: concat!(
            "(max by (%store) (max_over_time(up{job=\"kvs-server\",kvsstore!=\"\"}[@6h])) unless max by (%store) \
             (up{job=\"kvs-server\"})) and on () (",
            unwatched!(""),
            " > (clamp_min(",
            unwatched!(" offset @6h"),
            ", 0) or vector(0)))"
        ),
        wait: "15m",
        summary: "A running store is no longer scraped.",
        description: "Prometheus scraped {{ $labels.namespace }}/{{ $labels.kvsstore }} within the last 6 hours and has no target for it any more. More stores run without being scraped than 6 hours ago.",
        with: &[],
    },
    Alert {
        name: "KvsNotReady",
        severity: Page,
        by: Server,
        expression: "max by (%server) (kvs_ready) == 0",
        wait: "5m",
        summary: "A server is running but not ready.",
        description: "{target} has been running without being ready for 5 minutes.",
        with: RESTARTS,
    },
    Alert {
        name: "KvsNoLeader",
        severity: Page,
        by: Server,
        // A normal election ends before a waiting request times out, so the election causes no `no_leader` errors. A
        // member without a leader is not ready, so it may receive no requests. The second condition covers that case.
        expression: "sum by (%server) (rate(kvs_request_errors_total{code=\"no_leader\"}[@2m])) > 0 or (max by \
                     (%server) (kvs_ready == 0 and kvs_replication_members > 1) unless on (%store) (kvs_ready == 1 and \
                     kvs_replication_members > 1))",
        wait: "2m",
        summary: "A replicated store has no leader.",
        description: "Reads and writes on {target} have failed for 2 minutes because most members of the store are down or unreachable.",
        with: &[
            "KvsQuorumAtRisk",
            "KvsMemberBehind",
            "KvsDown",
            "KvsNotReady",
            "KvsStoreNotReady",
            "KvsStoreDegraded",
            "KvsErrorBudgetBurn",
            "KvsErrorBudgetSlowBurn",
            "KvsLatencyBudgetBurn",
            "KvsLatencyBudgetSlowBurn",
        ],
    },
    Alert {
        name: "KvsQuorumAtRisk",
        severity: Ticket,
        by: Store,
        // A rolling update does not fire the alert, because each member is back before `wait` expires.
        expression: "min by (%store) (kvs_replication_spare_members and kvs_replication_members > 1) == 0",
        wait: "10m",
        summary: "A replicated store stops if it loses another member.",
        description: "For 10 minutes, {{ $labels.namespace }}/{{ $labels.kvsstore }} has had only as many working members as it needs for a majority.",
        with: &["KvsMemberBehind", "KvsDown", "KvsNotReady", "KvsStoreDegraded"],
    },
    Alert {
        name: "KvsMemberBehind",
        severity: Ticket,
        by: Member,
        expression: "max by (%member) (kvs_replication_missing_entries) > 1000",
        wait: "10m",
        summary: "A member of a replicated store lacks many log entries.",
        description: "{{ $labels.member }} in the namespace '{{ $labels.namespace }}' has lacked more than 1,000 log entries for 10 minutes. The store may stop if it loses another member.",
        with: &["KvsDown", "KvsNotReady", "KvsStoreDegraded"],
    },
    Alert {
        name: "KvsClocksDiffer",
        severity: Ticket,
        by: Store,
        // Each member measures against its own clock, so a single measurement does not show which clock is wrong.
        expression: "max by (%store) (abs(kvs_replication_clock_offset_seconds)) > 1",
        wait: "5m",
        summary: "The clocks of the members of a replicated store differ.",
        description: "For 5 minutes, the clocks of two members of {{ $labels.namespace }}/{{ $labels.kvsstore }} have differed by more than 1 s. Keys expire early if the member whose clock is ahead becomes the leader.",
        with: &[],
    },
    Alert {
        name: "KvsSlotsWithoutOwner",
        severity: Page,
        by: Store,
        // The map is outdated while shard 0 has no leader. So the first condition adds up the slots of the leaders.
        expression: concat!(
            "sum by (%store) (max by (%store, shard) (",
            of_whole_store!("kvs_shard_slots * ignoring (shard) group_left () kvs_replication_leader"),
            ")) < 16384 or max by (%store) (kvs_shard_slots_without_owner{shard=\"0\"} * ignoring (shard) \
             kvs_replication_leader) > 0"
        ),
        wait: "2m",
        summary: "No shard serves some of the slots of a store.",
        description: "For 2 minutes, some slots of {{ $labels.namespace }}/{{ $labels.kvsstore }} have had no shard that serves them, so requests for their keys fail.",
        with: &[
            "KvsShardMoveStuck",
            "KvsNoLeader",
            "KvsDown",
            "KvsNotReady",
            "KvsStoreNotReady",
            "KvsStoreDegraded",
            "KvsErrorBudgetBurn",
            "KvsErrorBudgetSlowBurn",
        ],
    },
    Alert {
        name: "KvsShardMoveStuck",
        severity: Ticket,
        by: Store,
        // A move that keeps starting again copies records too. Shard 0 reports it as blocked.
        expression: concat!(
            "max by (%store) (kvs_shard_resharding_blocked{shard=\"0\"}) == 1 or (max by (%store) \
             (kvs_shard_resharding{shard=\"0\"}) == 1 unless on (%store) ",
            of_whole_store!("changes(kvs_shard_slots[@10m]) > 0 or changes(kvs_shard_copied_records[@10m]) > 0"),
            ")"
        ),
        wait: "15m",
        summary: "A store does not reach its number of shards.",
        description: "{{ $labels.namespace }}/{{ $labels.kvsstore }} has slots to move, but has made no progress for at least 15 minutes.",
        with: &["KvsNoLeader", "KvsDown", "KvsReadOnly", "KvsDiskSpaceLow", "KvsStoreDegraded"],
    },
    Alert {
        name: "KvsErrorBudgetBurn",
        severity: Page,
        by: Store,
        // With little traffic, a single failure is a large share, so the alert needs at least ten failures.
        expression: "(kvs:requests_failed:ratio_rate1h > 14.4 * 0.001 and kvs:requests_failed:ratio_rate5m > 14.4 * \
                     0.001 and kvs:requests_failed:increase1h >= 10) or (kvs:requests_failed:ratio_rate6h > 6 * 0.001 \
                     and kvs:requests_failed:ratio_rate30m > 6 * 0.001 and kvs:requests_failed:increase6h >= 10)",
        wait: "2m",
        summary: "At the current error rate, a store uses up its monthly error budget within days.",
        description: "{{ $labels.namespace }}/{{ $labels.kvsstore }} fails far more than 0.1 % of its requests, and at least 10 requests.",
        with: &["KvsErrorBudgetSlowBurn", "KvsPoolRejectingWork", "KvsInternalErrors", "KvsCorruption"],
    },
    Alert {
        name: "KvsErrorBudgetSlowBurn",
        severity: Ticket,
        by: Store,
        expression: "kvs:requests_failed:ratio_rate3d > 0.001 and kvs:requests_failed:ratio_rate6h > 0.001 and \
                     kvs:requests_failed:increase3d >= 10",
        wait: "1h",
        summary: "At the current error rate, a store uses up its monthly error budget.",
        description: "{{ $labels.namespace }}/{{ $labels.kvsstore }} has failed more than 0.1 % of its requests for days.",
        with: &["KvsErrorBudgetBurn"],
    },
    Alert {
        name: "KvsLatencyBudgetBurn",
        severity: Page,
        by: Store,
        expression: "(kvs:requests_slow:ratio_rate1h > 14.4 * 0.01 and kvs:requests_slow:ratio_rate5m > 14.4 * 0.01 \
                     and kvs:requests_slow:increase1h >= 10) or (kvs:requests_slow:ratio_rate6h > 6 * 0.01 and \
                     kvs:requests_slow:ratio_rate30m > 6 * 0.01 and kvs:requests_slow:increase6h >= 10)",
        wait: "2m",
        summary: "At the current rate of slow requests, a store uses up its monthly latency budget within days.",
        description: "Far more than 1 % of the requests to {{ $labels.namespace }}/{{ $labels.kvsstore }}, and at least 10 requests, take longer than 82 ms.",
        with: &["KvsLatencyBudgetSlowBurn"],
    },
    Alert {
        name: "KvsLatencyBudgetSlowBurn",
        severity: Ticket,
        by: Store,
        expression: "kvs:requests_slow:ratio_rate3d > 0.01 and kvs:requests_slow:ratio_rate6h > 0.01 and \
                     kvs:requests_slow:increase3d >= 10",
        wait: "1h",
        summary: "At the current rate of slow requests, a store uses up its monthly latency budget.",
        description: "More than 1 % of the requests to {{ $labels.namespace }}/{{ $labels.kvsstore }} have taken longer than 82 ms for days.",
        with: &["KvsLatencyBudgetBurn"],
    },
    Alert {
        name: "KvsRequestsHang",
        severity: Page,
        by: Server,
        // A request that hangs never completes, so no counter or histogram shows it.
        expression: "max by (%server) (kvs_request_longest_wait_seconds) > #30",
        wait: "1m",
        summary: "Requests hang without a response.",
        description: "A client of {target} has been waiting for more than 30 s for a request that usually takes milliseconds.",
        with: &[
            // A hanging file system also blocks scrapes, because a scrape reads the free disk space.
            "KvsDown",
            "KvsScrapesFailing",
            "KvsNotReady",
            "KvsFsyncSlow",
            "KvsFsyncVerySlow",
            "KvsWriteStalls",
            "KvsLatencyBudgetBurn",
            "KvsLatencyBudgetSlowBurn",
            "KvsReadOnly",
            "KvsDiskSpaceLow",
            "KvsDiskWillFill",
            "KvsPoolSaturated",
            "KvsPoolRejectingWork",
        ],
    },
    Alert {
        name: "KvsFsyncSlow",
        severity: Ticket,
        by: Server,
        expression: "histogram_quantile(0.99, sum by (%server, le) (rate(kvs_wal_fsync_duration_seconds_bucket[@5m]))) \
                     > 0.1024",
        wait: "10m",
        summary: "The disk is slow to make writes durable.",
        description: "1 % of the fsyncs of {target} take longer than 100 ms.",
        with: SLOW_DISK,
    },
    Alert {
        name: "KvsFsyncVerySlow",
        severity: Page,
        by: Server,
        // With few fsyncs, a single slow one is a large share, so the alert needs at least ten slow fsyncs.
        expression: "histogram_quantile(0.99, sum by (%server, le) (rate(kvs_wal_fsync_duration_seconds_bucket[@5m]))) \
                     > 0.4096 and sum by (%server) (increase(kvs_wal_fsync_duration_seconds_count[@1h])) - sum by \
                     (%server) (increase(kvs_wal_fsync_duration_seconds_bucket{le=\"0.4096\"}[@1h])) >= 10",
        wait: "5m",
        summary: "The disk is extremely slow to make writes durable.",
        description: "1 % of the fsyncs of {target} take longer than 400 ms, and at least 10 did within the last hour.",
        with: SLOW_DISK,
    },
    Alert {
        name: "KvsWriteStalls",
        severity: Ticket,
        by: Server,
        expression: "sum by (%server) (rate(kvs_wal_stall_seconds_total[@5m])) > 0.2",
        wait: "10m",
        summary: "Writes arrive faster than the disk can handle.",
        description: "Writes to {target} wait for space in the log more than 20 % of the time.",
        with: SLOW_DISK,
    },
    Alert {
        name: "KvsStoreFailed",
        severity: Page,
        by: Server,
        expression: "max by (%server) (kvs_engine_poisoned) == 1 or max by (%server) (abs(time() - \
                     (kvs_last_failure_timestamp_seconds > 0))) < #3600",
        wait: "0m",
        summary: "A server exited because of a disk failure.",
        description: "A write or an fsync of {target} failed within the last hour. The server then acknowledges no further writes, exits and restarts.",
        with: RESTARTS,
    },
    Alert {
        name: "KvsCorruption",
        severity: Page,
        by: Server,
        // The scrub and compactions find damage in records that no client has read yet.
        expression: "sum by (%server) (increase(kvs_request_errors_total{code=\"corruption\"}[@15m])) > 0 or max by \
                     (%server) (kvs_engine_damaged_segments) > 0",
        wait: "0m",
        summary: "An acknowledged record is damaged on disk.",
        description: "{target} found a record with a wrong checksum, or a log file that can't be read.",
        with: &["KvsErrorBudgetBurn", "KvsErrorBudgetSlowBurn", "KvsCompactionFailing"],
    },
    Alert {
        name: "KvsMembersDamaged",
        severity: Page,
        by: Store,
        // The intact member reports the others, even while they keep exiting.
        expression: "max by (%store) (kvs_replication_damaged_members) > 1",
        wait: "1m",
        summary: "Several members of a replicated store have damaged data.",
        description: "Several members of {{ $labels.namespace }}/{{ $labels.kvsstore }} have damaged data, so none gets a new copy automatically. Writes of the damaged keys can stop the store.",
        with: &["KvsCorruption", "KvsNoLeader", "KvsStoreFailed", "KvsDown", "KvsNotReady", "KvsRestarting"],
    },
    Alert {
        name: "KvsInternalErrors",
        severity: Ticket,
        by: Server,
        expression: "sum by (%server) (increase(kvs_request_errors_total{code=\"internal\"}[@15m])) > 0",
        wait: "0m",
        summary: "A server had an internal error.",
        description: "A request to {target} failed with an internal error. The server's log has the details.",
        with: &["KvsErrorBudgetBurn", "KvsErrorBudgetSlowBurn", "KvsPoolPanics"],
    },
    Alert {
        name: "KvsReadOnly",
        severity: Page,
        by: Server,
        expression: "max by (%server) (kvs_engine_read_only) == 1",
        wait: "1m",
        summary: "A store refuses writes because its volume is full.",
        description: "The volume of {target} is full. Writes are refused; reads and removals still work.",
        with: FULL_DISK,
    },
    Alert {
        name: "KvsDataFilesMissing",
        severity: Page,
        by: Server,
        expression: "max by (%server) (kvs_engine_missing_files) > 0",
        wait: "0m",
        summary: "Another program removed data files of a running server.",
        description: "{target} still has the files open, and they are lost when it exits. Take a backup before you do anything else.",
        with: &["KvsNotReady", "KvsStoreNotReady", "KvsStoreDegraded"],
    },
    Alert {
        name: "KvsDiskSpaceLow",
        severity: Ticket,
        by: Server,
        expression: concat!("max by (%server) (", low_space!(""), ")"),
        wait: "5m",
        summary: "A volume is nearly full.",
        description: "The free space of {target} is close to the reserve, at which writes are refused.",
        with: FULL_DISK,
    },
    Alert {
        name: "KvsDiskWillFill",
        severity: Ticket,
        by: Server,
        expression: "max by (%server) (predict_linear(kvs_engine_disk_available_bytes[@1h], #14400) - \
                     clamp_max(kvs_engine_disk_capacity_bytes / 8, 256 * 2^20)) < 0 and max by \
                     (%server) (kvs_engine_disk_available_bytes / (kvs_engine_disk_capacity_bytes > 0)) < 0.5",
        wait: "30m",
        summary: "A volume will be full within 4 hours.",
        description: "At the growth rate of the last hour, the volume of {target} will be full within 4 hours.",
        with: FULL_DISK,
    },
    Alert {
        name: "KvsCompactionFailing",
        severity: Ticket,
        by: Server,
        expression: "sum by (%server) (increase(kvs_compaction_runs_total{result=\"error\"}[@15m])) > 0",
        wait: "15m",
        summary: "Compaction keeps failing.",
        description: "Compactions of {target} have been failing for 15 minutes, so the log keeps growing.",
        with: &[
            "KvsCompactionStuck",
            "KvsSpaceAmplification",
            "KvsReadOnly",
            "KvsDiskSpaceLow",
            "KvsDiskWillFill",
            "KvsCorruption",
        ],
    },
    Alert {
        name: "KvsCompactionStuck",
        severity: Ticket,
        by: Server,
        expression: "max by (%server) (min_over_time(kvs_compaction_backlog_bytes[@15m])) > 0 and sum by (%server) \
                     (increase(kvs_compaction_runs_total{result=\"ok\"}[@15m])) == 0",
        wait: "15m",
        summary: "Compaction is due but makes no progress.",
        description: "The log of {target} has enough reclaimable space to start a compaction, but none has finished for 15 minutes.",
        with: &["KvsCompactionFailing", "KvsSpaceAmplification", "KvsReadOnly", "KvsDiskSpaceLow", "KvsDiskWillFill"],
    },
    Alert {
        name: "KvsSpaceAmplification",
        severity: Ticket,
        by: Server,
        expression: "sum by (%server) (kvs_engine_log_bytes{kind=\"dead\"}) / sum by (%server) (kvs_engine_log_bytes) \
                     > 0.7 and sum by (%server) (kvs_engine_log_bytes{kind=\"dead\"}) > 268435456",
        wait: "30m",
        summary: "Most of a log is reclaimable space.",
        description: "More than 70 % of the log of {target} is reclaimable space. Compaction does not keep up.",
        with: &["KvsCompactionStuck", "KvsCompactionFailing"],
    },
    Alert {
        name: "KvsPoolSaturated",
        severity: Ticket,
        by: Pool,
        expression: "sum by (%pool) (rate(kvs_pool_busy_seconds_total[@5m])) / (sum by (%pool) (kvs_pool_workers) > 0) \
                     > 0.9 and histogram_quantile(0.99, sum by (%pool, le) \
                     (rate(kvs_pool_wait_duration_seconds_bucket[@5m]))) > 0.04096",
        wait: "10m",
        summary: "A thread pool is overloaded, and requests wait for it.",
        description: "The pool {{ $labels.pool }} of {target} is busy more than 90 % of the time, and 1 % of its jobs wait longer than 41 ms.",
        with: OVERLOAD,
    },
    Alert {
        name: "KvsPoolRejectingWork",
        severity: Ticket,
        by: Pool,
        expression: "sum by (%pool) (rate(kvs_pool_rejected_jobs_total[@5m])) > 0.1",
        wait: "5m",
        summary: "A thread pool is full and refuses requests.",
        description: "The pool {{ $labels.pool }} of {target} refuses requests with the error busy.",
        with: OVERLOAD,
    },
    Alert {
        name: "KvsPoolPanics",
        severity: Ticket,
        by: Pool,
        expression: "sum by (%pool) (increase(kvs_pool_jobs_total{result=\"panicked\"}[@15m])) > 0",
        wait: "0m",
        summary: "A job of a server panicked.",
        description: "A job of the pool {{ $labels.pool }} of {target} panicked, which is a bug. The server's log has the location.",
        with: &["KvsInternalErrors", "KvsErrorBudgetBurn", "KvsErrorBudgetSlowBurn"],
    },
    Alert {
        name: "KvsCpuSaturated",
        severity: Ticket,
        by: Server,
        // A request's duration is measured only after the server has read the request. With the `inline` pool, only the
        // timer delay (how late the server's timers fire) reveals how long requests wait before they are read.
        expression: "histogram_quantile(0.9, sum by (%server, le) (rate(kvs_timer_delay_seconds_bucket[@5m]))) > 0.05",
        wait: "10m",
        summary: "A server gets too little CPU time.",
        description: "10 % of the timers of {target} are more than 50 ms late. Requests wait as long before the server reads them.",
        with: &[
            "KvsDown",
            "KvsScrapesFailing",
            "KvsLatencyBudgetBurn",
            "KvsLatencyBudgetSlowBurn",
            "KvsPoolSaturated",
            "KvsPoolRejectingWork",
            // With the pool `inline`, the threads that serve clients also wait for the disk.
            "KvsRequestsHang",
            "KvsWriteStalls",
        ],
    },
    Alert {
        name: "KvsConnectionsNearLimit",
        severity: Ticket,
        by: Server,
        expression: "max by (%server) (kvs_connections{listener=\"client\"} / kvs_connection_limit) > 0.85",
        wait: "5m",
        summary: "A server is close to its connection limit.",
        description: "{target} uses more than 85 % of its connections. At the limit, new clients have to wait.",
        with: &["KvsDescriptorsLow", "KvsConnectionsExhausted"],
    },
    Alert {
        name: "KvsConnectionsExhausted",
        severity: Page,
        by: Server,
        expression: "max by (%server) (kvs_connections{listener=\"client\"} / kvs_connection_limit) >= 1",
        wait: "5m",
        summary: "A server has reached its connection limit.",
        description: "{target} has been at its connection limit for 5 minutes. New clients wait until another client disconnects.",
        with: &["KvsConnectionsNearLimit", "KvsDescriptorsLow"],
    },
    Alert {
        name: "KvsAcceptErrors",
        severity: Page,
        by: Server,
        expression: "sum by (%server) (rate(kvs_accept_errors_total[@5m])) > 0.1",
        wait: "5m",
        summary: "Clients can't connect.",
        description: "{target} can't accept connections, usually because it has no free file descriptors.",
        with: &["KvsDescriptorsLow"],
    },
    Alert {
        name: "KvsDescriptorsLow",
        severity: Ticket,
        by: Server,
        expression: "max by (%server) (process_open_fds{job=\"kvs-server\"} / process_max_fds) > 0.9",
        wait: "5m",
        summary: "A server has hardly any file descriptors left.",
        description: "{target} uses more than 90 % of its file descriptors.",
        with: &["KvsAcceptErrors", "KvsConnectionsNearLimit"],
    },
    Alert {
        name: "KvsLargeRequestsFillMemory",
        severity: Ticket,
        by: Server,
        expression: "max by (%server) (kvs_in_flight_bytes / (kvs_in_flight_limit_bytes > 0)) > 0.9",
        wait: "5m",
        summary: "Large requests use nearly all the memory reserved for them.",
        description: "Large requests and responses of {target} use more than 90 % of their memory limit. Beyond the limit, Redis commands wait, and JSON requests fail with the error busy.",
        with: &["KvsErrorBudgetBurn", "KvsErrorBudgetSlowBurn"],
    },
    Alert {
        name: "KvsLimitRefusesRequests",
        severity: Ticket,
        by: Server,
        expression: "sum by (%server) (rate(kvs_limit_refusals_total[@5m])) > 0",
        wait: "10m",
        summary: "Requests keep exceeding a limit.",
        description: "{target} has refused requests above a limit for 10 minutes. A queue whose script is refused may be stuck.",
        with: &[],
    },
    Alert {
        name: "KvsFlushed",
        severity: Ticket,
        by: Server,
        expression: "sum by (%server) (increase(kvs_requests_total{op=\"clear\",outcome=\"ok\"}[@15m])) > 0",
        wait: "0m",
        summary: "A client has flushed keys.",
        description: "A client of {target} has removed keys with FLUSHALL, FLUSHDB or clear. The server's log names the client.",
        with: &[],
    },
    Alert {
        name: "KvsJobsWaiting",
        severity: Ticket,
        by: Store,
        expression: "max by (%store, db, key) (kvs_queue_oldest_job_age_seconds) > #300",
        wait: "1m",
        summary: "Jobs wait, and no worker takes them.",
        description: "For more than 5 minutes, no worker has taken a job from {{ $labels.key }} in database {{ $labels.db }} of {{ $labels.namespace }}/{{ $labels.kvsstore }}.",
        with: &["KvsQueueGrowing"],
    },
    Alert {
        name: "KvsQueueGrowing",
        severity: Ticket,
        by: Store,
        // A stream keeps the entries that its groups have finished, so its length does not count.
        expression: concat!(
            grows!("kvs_queue_length"),
            " unless on (%store, db, key) kvs_queue_group_lag_entries or ",
            grows!("kvs_queue_group_lag_entries"),
            " or ",
            grows!("kvs_queue_group_pending_entries")
        ),
        wait: "25m",
        summary: "A queue keeps growing.",
        description: "The queue {{ $labels.key }} in database {{ $labels.db }} of {{ $labels.namespace }}/{{ $labels.kvsstore }} keeps growing. Its workers have stopped or are too slow.",
        with: &["KvsJobsWaiting"],
    },
    Alert {
        name: "KvsJobsAbandoned",
        severity: Ticket,
        by: Store,
        expression: "max by (%store, db, key) (kvs_queue_abandoned_jobs) > 0",
        wait: "1m",
        summary: "Jobs no longer return to their queue.",
        description: "Jobs of {{ $labels.key }} in database {{ $labels.db }} of {{ $labels.namespace }}/{{ $labels.kvsstore }} have returned three times without a confirmation, or their queue has another type. They wait until you move or delete them.",
        with: &[],
    },
    Alert {
        name: "KvsArchiveLate",
        severity: Ticket,
        by: Store,
        // The archive of an idle store advances once a minute. All shards report the same archive.
        expression: "time() - max by (%store) (kvs_archive_timestamp_seconds) > #120 unless on (%store) \
                     (kvs_shard_slots unless kvs_shard_slots{shard=\"0\"})",
        wait: "3m",
        summary: "The archive of a store lacks the latest writes.",
        description: "The archive of {{ $labels.namespace }}/{{ $labels.kvsstore }} ended more than 5 minutes ago, or has never begun.",
        with: &["KvsArchiveGap", "KvsNoLeader", "KvsSlotsWithoutOwner"],
    },
    Alert {
        name: "KvsArchiveGap",
        severity: Ticket,
        by: Store,
        expression: "time() - max by (%store) (kvs_archive_gap_timestamp_seconds) < #3600 unless on (%store) \
                     (kvs_shard_slots unless kvs_shard_slots{shard=\"0\"})",
        wait: "0m",
        summary: "The archive of a store has a new gap.",
        description: "{{ $labels.namespace }}/{{ $labels.kvsstore }} can't be restored to some times. kubectl kvs backups lists them.",
        with: &[],
    },
    Alert {
        name: "KvsAuthFailures",
        severity: Ticket,
        by: Server,
        expression: "sum by (%server) (rate(kvs_auth_failures_total[@5m])) > 0.2",
        wait: "10m",
        summary: "A client sends unknown tokens.",
        description: "{target} has refused more than one token every 5 seconds for 10 minutes.",
        with: &["KvsRequestsForbidden"],
    },
    Alert {
        name: "KvsRequestsForbidden",
        severity: Ticket,
        by: Server,
        expression: "sum by (%server) (rate(kvs_auth_refused_requests_total[@5m])) > 0.2",
        wait: "10m",
        summary: "Clients send requests that they have no permission for.",
        description: "{target} has refused more than one request every 5 seconds for 10 minutes because the client has no token or lacks a role.",
        with: &["KvsAuthFailures"],
    },
    Alert {
        name: "KvsHandshakesFailing",
        severity: Ticket,
        by: Server,
        expression: "sum by (%server) (rate(kvs_tls_handshakes_total{result=\"error\"}[@5m])) > 0.1 and sum by \
                     (%server) (rate(kvs_tls_handshakes_total{result=\"error\"}[@5m])) > sum by (%server) \
                     (rate(kvs_tls_handshakes_total{result=\"ok\"}[@5m]))",
        wait: "10m",
        summary: "Most TLS handshakes fail.",
        description: "More TLS handshakes with {target} fail than succeed. The server's log has the reason.",
        with: &["KvsCertificateExpires", "KvsCertificateExpiresSoon", "KvsConfigReloadFailed"],
    },
    Alert {
        name: "KvsCertificateExpiresSoon",
        severity: Ticket,
        by: Server,
        expression: certificate_ends!("14", "0.2"),
        wait: "15m",
        summary: "A server's certificate expires within two weeks.",
        description: "The certificate of {target} expires within two weeks. More than 80 % of its lifetime has passed, and it has not been renewed.",
        with: &["KvsCertificateExpires"],
    },
    Alert {
        name: "KvsCertificateExpires",
        severity: Page,
        by: Server,
        expression: certificate_ends!("2", "0.1"),
        wait: "5m",
        summary: "A server's certificate expires within two days or has expired.",
        description: "The certificate of {target} expires within two days or has expired. Clients refuse an expired certificate.",
        with: &["KvsCertificateExpiresSoon"],
    },
    Alert {
        name: "KvsConfigReloadFailed",
        severity: Ticket,
        by: Server,
        expression: "max by (%server) (kvs_config_last_reload_successful) == 0",
        wait: "5m",
        summary: "A server could not reload its configuration.",
        description: "{target} failed to reload its configuration, certificates or tokens and keeps the previous ones, except the tokens that an invalid file lacks. Its log has the reason.",
        with: &["KvsCertificateExpiresSoon", "KvsCertificateExpires"],
    },
    Alert {
        name: "KvsRestarting",
        severity: Page,
        by: Pod,
        expression: starts!("@15m", "3"),
        wait: "0m",
        summary: "A server or an operator keeps restarting.",
        description: "{target} has started three times within 15 minutes.",
        with: &[
            "KvsRestartsOften",
            "KvsScrapesFailing",
            "KvsDown",
            "KvsStoreFailed",
            "KvsNotReady",
            "KvsErrorBudgetBurn",
            "KvsErrorBudgetSlowBurn",
            "KvsOperatorDown",
            "KvsOperatorNoLeader",
        ],
    },
    Alert {
        name: "KvsRestartsOften",
        severity: Ticket,
        by: Pod,
        // Catches slow crash loops, for example a server that runs out of memory every 30 minutes.
        expression: starts!("@6h", "6"),
        wait: "0m",
        summary: "A server or an operator restarts often.",
        description: "{target} has started six times within 6 hours.",
        with: RESTARTS,
    },
    Alert {
        name: "KvsScrapesFailing",
        severity: Ticket,
        by: Server,
        // Intermittent failures can hide other alerts: a failed scrape marks the target's series as stale, which resets
        // their `for` timers. If a target stays down, `up` changes only once, and KvsDown or KvsOperatorDown applies
        // instead.
        expression: "max by (%server) (changes(up{job=~\"kvs-server|kvs-operator\"}[@15m])) >= 8",
        wait: "5m",
        summary: "Some scrapes of a server or an operator fail.",
        description: "Some scrapes of {target} fail, so alerts about it may be late or missing.",
        with: RESTARTS,
    },
    Alert {
        name: "KvsVersionSkew",
        severity: Ticket,
        by: Namespace,
        // Administrators upgrade namespaces one by one, so versions may differ between namespaces.
        expression: "count by (%namespace) (count by (%namespace, version) (kvs_build_info)) > 1",
        wait: "1h",
        summary: "Servers of different versions run in one namespace.",
        description: "An upgrade in the namespace '{{ $labels.namespace }}' has been incomplete for an hour or longer.",
        with: &[],
    },
    Alert {
        name: "KvsOperatorDown",
        severity: Page,
        by: Installation,
        // A deleted pod has no target, so the alert compares the current targets with the targets of the last 24 hours.
        // KvsMetricsAbsent covers installations that never had an operator target.
        expression: "max by (%installation) (max_over_time(up{job=\"kvs-operator\"}[@1d])) unless max by \
                     (%installation) (up{job=\"kvs-operator\"} == 1)",
        wait: "5m",
        summary: "No operator is running in an installation.",
        description: "All scrapes of the job kvs-operator fail in the namespace '{{ $labels.namespace }}'. Stores keep serving requests, but changes to them are not applied.",
        with: &["KvsOperatorNoLeader"],
    },
    Alert {
        name: "KvsOperatorNoLeader",
        severity: Page,
        by: Installation,
        expression: "sum by (%installation) (kvs_operator_leader) == 0",
        wait: "5m",
        summary: "Operators are running without a leader.",
        description: "No operator in {{ $labels.namespace }} holds the lease. Stores keep serving requests, but changes to them are not applied.",
        // An operator without permissions can neither hold the lease nor reconcile.
        with: &["KvsOperatorDown", "KvsOperatorReconcileErrors", "KvsOperatorStoresFailing", "KvsStoreNotReady"],
    },
    Alert {
        name: "KvsOperatorTwoLeaders",
        severity: Page,
        by: Installation,
        // An operator that is scraped twice counts once.
        expression: "sum by (%installation) (max by (%operator) (kvs_operator_leader)) > 1",
        // After a failover, two leaders can appear briefly, because the old and the new leader are scraped at different
        // times.
        wait: "2m",
        summary: "Two operators act as leader.",
        description: "More than one operator in {{ $labels.namespace }} reports that it holds the lease. They may overwrite each other's changes.",
        with: &[],
    },
    Alert {
        name: "KvsStoreNotReady",
        severity: Page,
        by: StoreOfOperator,
        // A store without a running pod has no target, so only the operator can report it. The downtime is measured per
        // store, so consecutive rolling updates of many stores don't add up.
        expression: "max by (%storeOfOperator) (kvs_operator_store_not_ready_seconds) > #600",
        // The delay keeps a brief clock jump from firing the alert.
        wait: "1m",
        summary: "A store is unavailable.",
        description: "{{ $labels.store_namespace }}/{{ $labels.store }} has not served requests for 10 minutes. Run kubectl describe kvsstore for the reason.",
        with: &[
            "KvsStoreDegraded",
            "KvsOperatorStoresFailing",
            "KvsOperatorReconcileErrors",
            "KvsReadOnly",
            "KvsDown",
            "KvsNotReady",
            "KvsRestarting",
            "KvsStoreFailed",
        ],
    },
    Alert {
        name: "KvsStandbyLate",
        severity: Ticket,
        by: StoreOfOperator,
        expression: "time() - max by (%storeOfOperator) (kvs_operator_standby_timestamp_seconds) > #120",
        wait: "3m",
        summary: "A standby lacks the latest writes.",
        description: "The standby {{ $labels.store_namespace }}/{{ $labels.store }} is more than 5 minutes behind, or has no data. Run kubectl kvs doctor for the reason.",
        with: &["KvsArchiveLate"],
    },
    Alert {
        name: "KvsStoreDegraded",
        severity: Ticket,
        by: Installation,
        expression: "max by (%installation) (kvs_operator_stores{state=\"degraded\"}) > 0",
        wait: "15m",
        summary: "A store serves requests but differs from its spec.",
        description: "The operator in {{ $labels.namespace }} can't apply a part of a store's spec. Run kubectl get kvsstores -A to find the store.",
        with: &["KvsStoreNotReady", "KvsOperatorStoresFailing", "KvsOperatorReconcileErrors"],
    },
    Alert {
        name: "KvsOperatorReconcileErrors",
        severity: Ticket,
        by: Operator,
        // A conflict is normal: another program wrote first, and the next reconcile rereads the object.
        expression: "sum by (%operator) (rate(kvs_operator_reconcile_errors_total{reason!=\"conflict\"}[@10m])) > 0.01",
        wait: "15m",
        summary: "Reconciles of an operator keep failing.",
        description: "Reconciles of the operator {target} keep failing. Its log and the conditions of the stores have the reason.",
        with: &["KvsOperatorStoresFailing", "KvsStoreNotReady"],
    },
    Alert {
        name: "KvsOperatorStoresFailing",
        severity: Ticket,
        by: Operator,
        expression: "max by (%operator) (kvs_operator_objects_in_backoff) > 0",
        wait: "15m",
        summary: "The operator can't reconcile a resource.",
        description: "The operator {target} keeps retrying resources that it can't reconcile. Run kubectl get kvsstores,kvsbackups,kvsbackupschedules -A to find them.",
        with: &["KvsOperatorReconcileErrors", "KvsStoreNotReady"],
    },
    Alert {
        name: "KvsOperatorWatchErrors",
        severity: Ticket,
        by: Operator,
        // A restart of the API server breaks every watch once, so the expression holds for only 10 minutes, which is
        // less than `wait`. Persistent failures repeat at least every 30 s.
        expression: "sum by (%operator) (increase(kvs_operator_watch_errors_total[@10m])) > 0",
        wait: "15m",
        summary: "The operator does not receive changes from the API server.",
        description: "Watches of the operator {target} have kept failing for 15 minutes. Its log has the kinds of resources and the reason.",
        with: &["KvsOperatorReconcileErrors", "KvsOperatorNoLeader", "KvsOperatorDown"],
    },
    Alert {
        name: "KvsBackupFailed",
        severity: Ticket,
        by: Installation,
        expression: "max by (%installation) (kvs_operator_backups{state=\"failed\"}) > 0",
        wait: "1m",
        summary: "A backup failed, and the store has no newer complete backup.",
        description: "A KvsBackup managed by the operator in {{ $labels.namespace }} has failed. Run kubectl get kvsbackups -A to find it and the reason.",
        with: &["KvsBackupLate", "KvsOperatorReconcileErrors", "KvsOperatorStoresFailing"],
    },
    Alert {
        name: "KvsBackupStoreReplaced",
        severity: Ticket,
        by: Installation,
        expression: "max by (%installation) (kvs_operator_backups{state=\"former_store\"}) > 0",
        wait: "1m",
        summary: "A store was lost, replaced or restored, and backups of the former store are kept.",
        description: "A KvsBackupSchedule managed by the operator in {{ $labels.namespace }} keeps backups with another storeId. Run kubectl describe kvsbackupschedules -A to find them.",
        with: &["KvsBackupFailed", "KvsBackupLate"],
    },
    Alert {
        name: "KvsBackupLate",
        severity: Ticket,
        by: Installation,
        expression: "max by (%installation) (kvs_operator_backup_schedules{state=~\"late|refused\"}) > 0",
        // A schedule is late after two missed runs. `wait` gives the second run an hour to complete.
        wait: "1h",
        summary: "The last complete backup of a store is older than its schedule allows.",
        description: "A KvsBackupSchedule managed by the operator in {{ $labels.namespace }} has missed two scheduled times, or its schedule is invalid. Run kubectl get kvsbackupschedules -A to find it.",
        with: &["KvsBackupFailed", "KvsOperatorReconcileErrors", "KvsOperatorStoresFailing"],
    },
];

//! Declares the name, type and help text of each metric of the operator. The registration, docs/metrics.md, the
//! dashboards and the alert rules are generated from this list or checked against it.
//!
//! Invariants: all metrics pass [`Metric::check`]. A store has a series of its own only while it is unavailable (at
//! most `MOST_NAMED` stores), while it is a standby, and for the time of its last backup.

use kvs_protocol::metric::Unit::{Count, Flag, Info, Seconds, Timestamp};
use kvs_protocol::metric::{Kind, Metric, Unit};

const fn metric(
    name: &'static str,
    kind: Kind,
    unit: Unit,
    labels: &'static [&'static str],
    help: &'static str,
    question: &'static str,
) -> Metric {
    Metric { name, kind, unit, labels, help, question }
}

/// The buckets for the duration of reconciles: 1 ms to 16 s. The last bound is slightly above the time limit of one API
/// call.
const DURATION: Kind = Kind::Histogram { first: 0.001, factor: 4.0, count: 8 };

/// Declares a constant for each metric, and the list `ALL` of these constants.
macro_rules! catalogue {
    ($($name:ident = $metric:expr;)+) => {
        $(pub(crate) const $name: Metric = $metric;)+

        /// All metrics in the order of the documentation, except for the `process_*` metrics, whose values come from
        /// the operating system.
        pub const ALL: &[Metric] = &[$($name),+];
    };
}

catalogue! {
    RECONCILE_DURATION = metric("kvs_operator_reconcile_duration_seconds", DURATION, Seconds, &["result"],
        "Duration of reconciles, by result: ok or error.", "How quickly does the operator apply changes?");
    RECONCILE_ERRORS = metric("kvs_operator_reconcile_errors_total", Kind::Counter, Count, &["reason"],
        "Failed reconciles, by reason.", "Why do reconciles fail?");
    API_WRITES = metric("kvs_operator_api_writes_total", Kind::Counter, Count, &["kind", "verb", "outcome"],
        "Writes to the API server, by kind, verb and outcome.", "Does the operator write when nothing changes?");
    WATCH_ERRORS = metric("kvs_operator_watch_errors_total", Kind::Counter, Count, &["kind"],
        "Watch errors, by kind of resource. The operator retries after each one. An expired resource version is not counted.",
        "Does the operator receive changes from the API server?");
    OBJECTS_IN_BACKOFF = metric("kvs_operator_objects_in_backoff", Kind::Gauge, Count, &[],
        "Stores, backups and schedules that wait for a retry after an error.", "How many objects can the operator not reconcile?");
    STORES = metric("kvs_operator_stores", Kind::Gauge, Count, &["state"],
        "Stores by state: ready, degraded (it serves requests but differs from its spec), not_ready, paused (a user holds changes back) or hibernated (also a standby).",
        "Are there stores that do not serve requests?");
    STORE_NOT_READY = metric("kvs_operator_store_not_ready_seconds", Kind::Gauge, Seconds, &["store_namespace", "store"],
        "Time since a store stopped serving requests, for the 20 stores with the longest outage. A single series without labels has the value 0 if all stores serve.",
        "Which stores are unavailable, and for how long?");
    STANDBY = metric("kvs_operator_standby_timestamp_seconds", Kind::Gauge, Timestamp, &["store_namespace", "store"],
        "Time of the last entry that a standby has applied, in seconds since 1970; 0 before its first base. Only a standby has a series.",
        "How far is a standby behind?");
    BACKUPS = metric("kvs_operator_backups", Kind::Gauge, Count, &["state"],
        "Backups by state: running, complete, failed (without a newer complete backup of the store), superseded (failed, but a newer backup is complete) or former_store (complete, but its storeId differs from that of the schedule's newest backup).",
        "Have backups failed?");
    LAST_BACKUP = metric("kvs_operator_last_backup_timestamp_seconds", Kind::Gauge, Timestamp, &["store_namespace", "store"],
        "Time when the newest complete KvsBackup of a store ended, in seconds since 1970. A store without one has no series.",
        "How old is the last backup of a store?");
    BACKUP_SCHEDULES = metric("kvs_operator_backup_schedules", Kind::Gauge, Count, &["state"],
        "Backup schedules by state: on_time, late (two scheduled times have passed since the last success), suspended or refused (invalid).",
        "Are there stores whose last backup is too old?");
    LEADER = metric("kvs_operator_leader", Kind::Gauge, Flag, &[],
        "1 while this operator is the leader.", "Is there exactly one leader?");
    BUILD_INFO = metric("kvs_operator_build_info", Kind::Gauge, Info, &["version"],
        "Always 1; the label has the version of the operator.", "Which versions are running?");
}

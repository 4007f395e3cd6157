//! The Engine dashboard: the write-ahead log, fsyncs, compaction, the index and the volume.

use super::panel::Scale::{ByteRate, Bytes, Count, Rate, Seconds, Share};
use super::panel::{Dashboard, Panel, heat_map, lines};

/// The dashboard for the storage engine and compaction.
pub(super) const ENGINE: Dashboard = Dashboard {
    name: "engine",
    title: "Aryavarth KVS / Engine and compaction",
    description: "How long do durable writes take, does compaction keep up, and when is the volume full?",
    job: "kvs-server",
    labels: &["namespace", "kvsstore", "pod"],
    lists: "kvs_build_info",
    panels: PANELS,
};

// The overview shows these two panels too.
pub(super) const LOG_BYTES: Panel = lines(
    "Live and dead bytes in the log",
    Bytes,
    &[
        ("sum by (kind) (kvs_engine_log_bytes{S})", "{{kind}}"),
        ("sum(kvs_compaction_backlog_bytes{S})", "dead, above the compaction threshold"),
    ],
    "How much of the log is current data, and does compaction keep up?",
);

pub(super) const COMPACTION_THROUGHPUT: Panel = lines(
    "Compaction throughput",
    ByteRate,
    &[
        ("sum(rate(kvs_compaction_read_bytes_total{S}[R]))", "read"),
        ("sum(rate(kvs_compaction_written_bytes_total{S}[R]))", "written"),
        ("sum(rate(kvs_compaction_reclaimed_bytes_total{S}[R]))", "reclaimed"),
    ],
    "How much does compaction read and write, and how much space does it free?",
);

const PANELS: &[Panel] = &[
    heat_map(
        "Log fsyncs",
        &[("sum by (le) (increase(kvs_wal_fsync_duration_seconds_bucket{S}[R]))", "{{le}}")],
        "How long do fsyncs take, and how much does their duration vary?",
    ),
    lines(
        "Fsync and write latency, p99",
        Seconds,
        &[
            ("histogram_quantile(0.99, sum by (le) (rate(kvs_wal_fsync_duration_seconds_bucket{S}[R])))", "fsync"),
            ("histogram_quantile(0.99, sum by (le) (rate(kvs_wal_append_duration_seconds_bucket{S}[R])))", "write"),
        ],
        "Is the disk slow, or the page cache?",
    ),
    lines(
        "Fsyncs and records",
        Rate,
        &[
            ("sum(rate(kvs_wal_fsyncs_total{S}[R]))", "fsyncs"),
            ("sum(rate(kvs_wal_group_commit_records_sum{S}[R]))", "records"),
        ],
        "How many records become durable, and with how many fsyncs?",
    ),
    lines(
        "Records per fsync",
        Count,
        &[(
            "sum(rate(kvs_wal_group_commit_records_sum{S}[R])) / sum(rate(kvs_wal_group_commit_records_count{S}[R]))",
            "mean",
        )],
        "How many writes share an fsync?",
    ),
    lines(
        "Bytes written",
        ByteRate,
        &[
            ("sum(rate(kvs_wal_written_bytes_total{S}[R]))", "log"),
            ("sum(rate(kvs_compaction_written_bytes_total{S}[R]))", "compaction"),
        ],
        "How much do clients write, and how much does compaction write?",
    ),
    lines(
        "Write amplification",
        Count,
        &[(
            "(sum(rate(kvs_wal_written_bytes_total{S}[R])) + sum(rate(kvs_compaction_written_bytes_total{S}[R]))) / \
             (sum(rate(kvs_wal_written_bytes_total{S}[R])) > 0)",
            "bytes written per byte of the log",
        )],
        "How high is the write amplification?",
    ),
    LOG_BYTES,
    lines(
        "Compactions",
        Rate,
        &[
            ("sum by (result) (rate(kvs_compaction_runs_total{S}[R]))", "{{result}}"),
            ("sum(kvs_compaction_in_progress{S})", "in progress"),
        ],
        "Does compaction run, and does it succeed?",
    ),
    COMPACTION_THROUGHPUT,
    lines(
        "Compaction duration",
        Seconds,
        &[
            (
                "sum(rate(kvs_compaction_duration_seconds_sum{S}[R])) / (sum(rate(kvs_compaction_duration_seconds_count{S}[R])) > 0)",
                "mean duration",
            ),
            ("sum(rate(kvs_compaction_throttled_seconds_total{S}[R]))", "paused by the rate limit, per second"),
        ],
        "How long does a compaction take, and does the rate limit slow it down?",
    ),
    lines(
        "Time since the last compaction",
        Seconds,
        &[(
            "time() - max by (namespace, pod) (kvs_compaction_last_success_timestamp_seconds{S} > 0)",
            "{{namespace}}/{{pod}}",
        )],
        "How long ago was the last successful compaction?",
    ),
    lines(
        "Write stalls",
        Share,
        &[("sum by (namespace, pod) (rate(kvs_wal_stall_seconds_total{S}[R]))", "{{namespace}}/{{pod}}")],
        "Do writes arrive faster than the disk can handle?",
    ),
    lines(
        "Keys",
        Count,
        &[("sum by (namespace, pod) (kvs_engine_keys{S})", "{{namespace}}/{{pod}}")],
        "How many keys does each store have?",
    ),
    lines(
        "Evicted and expired keys",
        Rate,
        &[
            (
                "max by (namespace, kvsstore) (rate(kvs_evicted_keys_total{S}[R]))",
                "evicted: {{namespace}}/{{kvsstore}}",
            ),
            (
                "max by (namespace, kvsstore) (rate(kvs_expired_keys_total{S}[R]))",
                "expired: {{namespace}}/{{kvsstore}}",
            ),
            (
                "max by (namespace, kvsstore) (rate(kvs_expired_fields_total{S}[R]))",
                "expired fields: {{namespace}}/{{kvsstore}}",
            ),
        ],
        "Does the cache lose its keys before they expire?",
    ),
    lines(
        "Memory of the index and of collections",
        Bytes,
        &[
            ("sum by (namespace, pod) (kvs_engine_index_memory_bytes{S})", "index: {{namespace}}/{{pod}}"),
            (
                "sum by (namespace, pod, kind) (kvs_engine_collection_memory_bytes{S})",
                "{{kind}}: {{namespace}}/{{pod}}",
            ),
            ("sum by (namespace, pod) (kvs_engine_hot_key_memory_bytes{S})", "hot keys: {{namespace}}/{{pod}}"),
        ],
        "How much memory do the keys and large collections use?",
    ),
    lines(
        "Volume used",
        Share,
        &[(
            "max by (namespace, pod) (1 - kvs_engine_disk_available_bytes{S} / (kvs_engine_disk_capacity_bytes{S} > 0))",
            "{{namespace}}/{{pod}}",
        )],
        "How long until the volume is full?",
    ),
    lines(
        "Size of the store's files",
        Bytes,
        &[("sum by (namespace, pod) (kvs_engine_disk_bytes{S})", "{{namespace}}/{{pod}}")],
        "How much of the volume does the store use?",
    ),
    lines(
        "Files and checkpoints",
        Count,
        &[
            ("sum by (namespace, pod) (kvs_engine_segments{S})", "files of the log: {{namespace}}/{{pod}}"),
            (
                "sum by (namespace, pod) (increase(kvs_engine_checkpoints_total{S}[R]))",
                "checkpoints: {{namespace}}/{{pod}}",
            ),
        ],
        "How many files does the log have, and will the next start be fast?",
    ),
    lines(
        "Duration of the last start",
        Seconds,
        &[("max by (namespace, pod) (kvs_engine_open_duration_seconds{S})", "{{namespace}}/{{pod}}")],
        "How long did it take to open the store?",
    ),
    lines(
        "Data replayed by the last start",
        Bytes,
        &[
            ("max by (namespace, pod) (kvs_engine_replayed_bytes{S})", "replayed: {{namespace}}/{{pod}}"),
            ("max by (namespace, pod) (kvs_engine_torn_bytes{S})", "discarded: {{namespace}}/{{pod}}"),
        ],
        "Why was the last start slow, and was the server interrupted during a write before it?",
    ),
    lines(
        "Storage faults",
        Count,
        &[
            ("max by (namespace, pod) (kvs_engine_read_only{S})", "read-only: {{namespace}}/{{pod}}"),
            ("max by (namespace, pod) (kvs_engine_poisoned{S})", "poisoned: {{namespace}}/{{pod}}"),
            ("max by (namespace, pod) (kvs_engine_damaged_segments{S})", "damaged files: {{namespace}}/{{pod}}"),
            (
                "max by (namespace, pod) (kvs_last_failure_timestamp_seconds{S} > bool 0)",
                "disk failed: {{namespace}}/{{pod}}",
            ),
            (
                "time() - max by (namespace, pod) (kvs_engine_last_scrub_timestamp_seconds{S} > 0) > bool 2 * 86400",
                "no scrub for two days: {{namespace}}/{{pod}}",
            ),
        ],
        "Did the disk fail, or is it full?",
    ),
];

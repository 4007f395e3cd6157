//! The Pool dashboard: utilisation of the worker threads, and how long requests wait for a worker.

use super::panel::Scale::{Count, Rate, Seconds, Share};
use super::panel::{Dashboard, Panel, heat_map, lines};

/// The dashboard for the load on the thread pools.
pub(super) const POOL: Dashboard = Dashboard {
    name: "pool",
    title: "Aryavarth KVS / Pool load",
    description: "How busy are the thread pools, how long do requests wait for a worker, and is work refused?",
    job: "kvs-server",
    labels: &["namespace", "kvsstore", "pod"],
    lists: "kvs_build_info",
    panels: PANELS,
};

// The overview shows these two panels too.
pub(super) const UTILISATION: Panel = lines(
    "Utilisation",
    Share,
    &[(
        "sum by (namespace, pod, pool) (rate(kvs_pool_busy_seconds_total{S}[R])) / (sum by (namespace, pod, pool) \
             (kvs_pool_workers{S}) > 0) or sum by (namespace, pod, pool) (rate(kvs_pool_busy_seconds_total{S}[R]))",
        "{{namespace}}/{{pod}} {{pool}}",
    )],
    "How busy are the workers of each pool (for the pool inline: the share of one core)?",
);

pub(super) const QUEUEING_TIME: Panel = lines(
    "Queueing and running time, p99",
    Seconds,
    &[
        (
            "histogram_quantile(0.99, sum by (pool, le) (rate(kvs_pool_wait_duration_seconds_bucket{S}[R])))",
            "wait: {{pool}}",
        ),
        (
            "histogram_quantile(0.99, sum by (pool, le) (rate(kvs_pool_job_duration_seconds_bucket{S}[R])))",
            "run: {{pool}}",
        ),
        ("histogram_quantile(0.99, sum by (le) (rate(kvs_timer_delay_seconds_bucket{S}[R])))", "wait before reading"),
    ],
    "Do requests wait because there are too many, or because each one is slow?",
);

const PANELS: &[Panel] = &[
    UTILISATION,
    lines(
        "Running jobs",
        Count,
        &[
            (
                "sum by (namespace, pod, pool) (rate(kvs_pool_busy_seconds_total{S}[R]))",
                "average: {{namespace}}/{{pod}} {{pool}}",
            ),
            ("sum by (namespace, pod, pool) (kvs_pool_busy_workers{S})", "current: {{namespace}}/{{pod}} {{pool}}"),
        ],
        "How many jobs run at once?",
    ),
    heat_map(
        "Time in the queue",
        &[("sum by (le) (increase(kvs_pool_wait_duration_seconds_bucket{S}[R]))", "{{le}}")],
        "How long do requests wait for a worker, and how much does that vary?",
    ),
    QUEUEING_TIME,
    lines(
        "Queue used",
        Share,
        &[(
            "sum by (namespace, pod, pool) (kvs_pool_queued_jobs{S}) / clamp_min(sum by (namespace, pod, pool) \
             (kvs_pool_queue_capacity_jobs{S}), 1)",
            "{{namespace}}/{{pod}} {{pool}}",
        )],
        "How close is the queue to its limit, beyond which the pool refuses work?",
    ),
    lines(
        "Jobs",
        Rate,
        &[
            ("sum by (pool, result) (rate(kvs_pool_jobs_total{S}[R]))", "{{pool}} {{result}}"),
            ("sum by (pool) (rate(kvs_pool_rejected_jobs_total{S}[R]))", "{{pool}} refused"),
        ],
        "How many batches of requests run, and how many are refused or panic?",
    ),
    lines(
        "Requests per job",
        Count,
        &[(
            "sum by (namespace, pod) (rate(kvs_requests_total{S}[R])) / sum by (namespace, pod) \
             (rate(kvs_pool_jobs_total{S}[R]))",
            "{{namespace}}/{{pod}}",
        )],
        "How many requests do clients pipeline?",
    ),
    lines(
        "Threads and descriptors",
        Count,
        &[
            ("sum by (namespace, pod) (process_threads{S})", "threads: {{namespace}}/{{pod}}"),
            ("sum by (namespace, pod) (process_open_fds{S})", "descriptors: {{namespace}}/{{pod}}"),
        ],
        "How many threads and open files does each server have?",
    ),
];

//! Builds the `load` section of the `info` response. With these counters, a client can compute rates, percentiles and
//! thread pool utilization without Prometheus.
//!
//! Invariant: every counter of the section is also a metric.

use prometheus::Histogram;
use prometheus::core::Metric as _;
use serde_json::{Value, json};

use super::Metrics;

/// Builds the `load` section as a JSON object.
pub(crate) fn load_section(metrics: &Metrics, threads: u32) -> Value {
    let [done, refused, failed] = metrics.requests.totals();
    json!({
        "done": done,
        "refused": refused,
        "failed": failed,
        "secondsBuckets": sum_buckets(metrics.requests.durations()),
        "poolBusySeconds": metrics.pool.busy_seconds.get(),
        "poolJobs": metrics.pool.done.get() + metrics.pool.panicked.get(),
        "poolWaitSecondsBuckets": sum_buckets([&metrics.pool.waited]),
        "syncSecondsBuckets": sum_buckets([&metrics.engine.sync_duration]),
        "receivedBytes": metrics.received_bytes.get(),
        "sentBytes": metrics.sent_bytes.get(),
        "threads": threads,
    })
}

/// The counters of the section `stats` of Redis' `INFO`.
pub(crate) fn redis_stats(metrics: &Metrics) -> [(&'static str, u64); 10] {
    let ([done, refused, failed], reads) = (metrics.requests.totals(), metrics.requests.reads());
    [
        ("total_connections_received", metrics.clients.accepted.get()),
        ("total_commands_processed", done + refused + failed),
        ("total_net_input_bytes", metrics.received_bytes.get()),
        ("total_net_output_bytes", metrics.sent_bytes.get()),
        ("total_error_replies", refused + failed),
        ("expired_subkeys", metrics.engine.expired_fields.get()),
        ("expired_keys", metrics.engine.expired_keys.get()),
        ("evicted_keys", metrics.engine.evicted_keys.get()),
        ("keyspace_hits", reads.hits),
        ("keyspace_misses", reads.misses),
    ]
}

/// Adds up histograms with the same buckets. Returns each bucket's upper bound and cumulative count. The last bucket
/// has no upper bound.
fn sum_buckets<'a>(histograms: impl IntoIterator<Item = &'a Histogram>) -> Value {
    let mut buckets: Vec<(f64, u64)> = Vec::new();
    let mut total = 0;
    for histogram in histograms {
        let metric = histogram.metric();
        let histogram = metric.get_histogram();
        total += histogram.get_sample_count();
        for (index, bucket) in histogram.get_bucket().iter().enumerate() {
            match buckets.get_mut(index) {
                Some((_, count)) => *count += bucket.cumulative_count(),
                None => buckets.push((bucket.upper_bound(), bucket.cumulative_count())),
            }
        }
    }
    let bounded = buckets.into_iter().map(|(bound, count)| json!([bound, count]));
    bounded.chain([json!([null, total])]).collect()
}

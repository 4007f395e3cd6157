//! Formats the result of a benchmark, as a text table and as a JSON object.

use hdrhistogram::Histogram;
use serde_json::{Value, json};

use super::stats::{Series, Stats};
use crate::arguments::BenchFlags;

/// The latency columns: name and quantile.
const QUANTILES: [(&str, f64); 6] =
    [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p99.9", 0.999), ("p99.99", 0.9999), ("max", 1.0)];

/// The rows of the report, `get` and `set`. A row without recorded latencies is omitted.
fn rows(stats: &Stats) -> impl Iterator<Item = (&'static str, &Series)> {
    [("get", &stats.reads), ("set", &stats.sets)].into_iter().filter(|(_, series)| !series.latency.is_empty())
}

/// The throughput: `responses / measured duration in seconds`.
fn per_second(flags: &BenchFlags, responses: u64) -> f64 {
    responses as f64 / flags.duration as f64
}

/// The result as text.
pub(super) fn text(place: &str, flags: &BenchFlags, stats: &Stats) -> String {
    let BenchFlags { connections, pipeline, reads, keys, value_bytes, rate, .. } = flags;
    let shape = match rate {
        Some(rate) => format!("open loop of {rate} requests a second"),
        None => format!("closed loop, {pipeline} in progress on each connection"),
    };
    let columns = QUANTILES.map(|(name, _)| format!(" {name:>9}")).concat();
    let mut lines = vec![
        format!(
            "{place}: {shape}, {connections} connections, {reads} % reads, {keys} keys, values of {value_bytes} bytes"
        ),
        format!("{:>5} {:>10} {:>9}{columns}   (latency in ms)", "", "requests", "per s"),
    ];
    let row = |name: &str, requests: u64, responses| {
        format!("{name:>5} {requests:>10} {:>9.0}", per_second(flags, responses))
    };
    for (name, Series { latency, responses }) in rows(stats) {
        let latencies = QUANTILES.map(|(_, share)| format!(" {:>9.3}", latency.value_at_quantile(share) as f64 / 1e6));
        lines.push(row(name, latency.len(), *responses) + &latencies.concat());
    }
    lines.push(row("all", stats.service.len(), stats.reads.responses + stats.sets.responses));
    lines.extend(stats.errors.iter().map(|(code, count)| format!("{count} requests failed: {code}")));
    if let unsent @ 1.. = stats.unsent {
        lines.push(format!("{unsent} requests were due and not sent: the server or this machine did not keep up"));
    }
    lines.join("\n")
}

/// The result as JSON. Latencies are in microseconds.
pub(super) fn json(place: &str, flags: &BenchFlags, stats: &Stats) -> Value {
    let row = |series: &Series| latency(&series.latency, per_second(flags, series.responses));
    let latencies: Value = rows(stats).map(|(name, series)| (name, row(series))).collect();
    let rate = per_second(flags, stats.reads.responses + stats.sets.responses);
    json!({
        "place": place,
        "loop": if flags.rate.is_some() { "open" } else { "closed" },
        "rate": flags.rate,
        "connections": flags.connections,
        "pipeline": flags.pipeline,
        "reads_percent": flags.reads,
        "keys": flags.keys,
        "value_bytes": flags.value_bytes,
        "seconds": flags.duration as f64,
        "requests": stats.service.len(),
        "requests_per_second": rate,
        "latency_us": latencies,
        "service_us": latency(&stats.service, rate),
        "errors": stats.errors,
        "unsent": stats.unsent,
    })
}

fn latency(histogram: &Histogram<u64>, rate: f64) -> Value {
    let mut object = json!({"requests": histogram.len(), "requests_per_second": rate, "mean": histogram.mean() / 1e3});
    for (name, quantile) in QUANTILES {
        object[name] = (histogram.value_at_quantile(quantile) as f64 / 1e3).into();
    }
    object
}

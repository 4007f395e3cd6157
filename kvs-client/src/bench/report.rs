//! Formats the result of a benchmark, as a text table and as a JSON object.

use hdrhistogram::Histogram;
use serde_json::{Value, json};

use super::stats::Stats;
use crate::arguments::BenchFlags;

/// The latency columns: name and quantile.
const QUANTILES: [(&str, f64); 6] =
    [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p99.9", 0.999), ("p99.99", 0.9999), ("max", 1.0)];

/// The rows that have requests, each with the number of responses during the measurement.
fn rows(stats: &Stats) -> impl Iterator<Item = (&'static str, &Histogram<u64>, u64)> {
    let rows = [("get", &stats.reads, stats.answered_reads), ("set", &stats.sets, stats.answered_sets)];
    rows.into_iter().filter(|(_, histogram, _)| !histogram.is_empty())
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
    let row =
        |name: &str, requests: u64, answered| format!("{name:>5} {requests:>10} {:>9.0}", stats.per_second(answered));
    for (name, histogram, answered) in rows(stats) {
        let latencies =
            QUANTILES.map(|(_, share)| format!(" {:>9.3}", histogram.value_at_quantile(share) as f64 / 1e6));
        lines.push(row(name, histogram.len(), answered) + &latencies.concat());
    }
    lines.push(row("all", stats.reads.len() + stats.sets.len(), stats.answered_reads + stats.answered_sets));
    lines.extend(stats.errors.iter().map(|(code, count)| format!("{count} requests failed: {code}")));
    if let unsent @ 1.. = stats.unsent {
        lines.push(format!("{unsent} requests were due and not sent: the server or this machine did not keep up"));
    }
    lines.join("\n")
}

/// The result as JSON. Latencies are in microseconds.
pub(super) fn json(place: &str, flags: &BenchFlags, stats: &Stats) -> Value {
    let latencies: Value = rows(stats).map(|(name, row, answered)| (name, latency(stats, row, answered))).collect();
    let answered = stats.answered_reads + stats.answered_sets;
    json!({
        "place": place,
        "loop": if flags.rate.is_some() { "open" } else { "closed" },
        "rate": flags.rate,
        "connections": flags.connections,
        "pipeline": flags.pipeline,
        "reads_percent": flags.reads,
        "keys": flags.keys,
        "value_bytes": flags.value_bytes,
        "seconds": stats.elapsed().as_secs_f64(),
        "requests": stats.reads.len() + stats.sets.len(),
        "requests_per_second": stats.per_second(answered),
        "latency_us": latencies,
        "service_us": latency(stats, &stats.service, answered),
        "errors": stats.errors,
        "unsent": stats.unsent,
    })
}

fn latency(stats: &Stats, histogram: &Histogram<u64>, answered: u64) -> Value {
    let (requests, rate, mean) = (histogram.len(), stats.per_second(answered), histogram.mean() / 1e3);
    let mut object = json!({"requests": requests, "requests_per_second": rate, "mean": mean});
    for (name, quantile) in QUANTILES {
        object[name] = (histogram.value_at_quantile(quantile) as f64 / 1e3).into();
    }
    object
}

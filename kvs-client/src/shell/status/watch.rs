//! `status --watch`: shows the activity of a server, computed from the difference between successive responses to
//! `info`.
//!
//! ```text
//! 12:00:07 UTC  127.0.0.1:4000  12 clients  1000000 keys
//!   requests   52310/s   refused 0/s   failed 0/s
//!   latency    p50 81.2 us   p99 310.4 us   p99.9 1.2 ms
//!   pool       0.84 of 2 threads busy   waits p99 95.1 us
//!   log        4.1 MB/s   1310 syncs/s   sync p99 640.0 us
//!   files      4   20.1 MB live   3.3 MB dead
//!   compaction 2 done   0 failed   idle   backlog 0 B
//! ```
//!
//! Invariants: on a terminal, each update overwrites the previous update. For that to work, the lines fit into 80
//! columns and never wrap. In a pipe or file, the updates are appended. In JSON, each update is one object on one line.
//! Only numbers are taken from the server's response.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use kvs_protocol::Info;
use serde_json::{Value, json};

use super::format::{size, time};
use crate::connection::session::Session;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output};

/// The counters of a server at one time.
struct Snapshot {
    at: Instant,
    info: Info,
}

/// The buckets of a histogram, as pairs of upper bound in seconds and cumulative count. The last bound is infinite.
type Buckets = Vec<(f64, u64)>;

/// Prints the activity of each shard at intervals. Stops on Ctrl-C or after `count` updates.
pub(crate) async fn watch(
    session: &mut Router,
    output: Output,
    every: Duration,
    count: Option<u64>,
) -> Result<(), Error> {
    let redraws = output != Output::Json && output::is_redrawable(&std::io::stdout());
    let mut servers = Vec::new();
    for mut server in session.servers().await? {
        servers.push((snapshot(&mut server).await?, server));
    }
    for round in 0..count.unwrap_or(u64::MAX) {
        tokio::time::sleep(every).await;
        let mut activities = Vec::new();
        for (before, server) in &mut servers {
            let now = snapshot(server).await?;
            activities.push(between(before, &now, &server.place()));
            *before = now;
        }
        let text: String = activities.iter().map(text).collect();
        if output == Output::Json {
            activities.iter().try_for_each(|activity| output.done(activity))?;
        } else if redraws {
            let back = if round > 0 { format!("\x1b[{}A\x1b[J", text.lines().count()) } else { String::new() };
            output::write(&[(back + &output::without_wrapping(&text)).as_bytes()])?;
        } else {
            output::write(&[text.as_bytes()])?;
        }
    }
    Ok(())
}

async fn snapshot(session: &mut Session) -> Result<Snapshot, Error> {
    // The server sends the section `load` only if the client asks for it.
    let mut info = session.info(Some("load")).await?;
    info.sections.extend(session.info(None).await?.sections);
    Ok(Snapshot { at: Instant::now(), info })
}

/// Computes the rates and latencies between two snapshots, and returns them as JSON. Gauges, such as the number of
/// keys, come from `now`. An unreported gauge or quantile is null, and an unreported rate is zero.
fn between(before: &Snapshot, now: &Snapshot, place: &str) -> Value {
    let seconds = now.at.duration_since(before.at).as_secs_f64().max(1e-3);
    let rate = |section: &str, field: &str| {
        let count = |snapshot: &Snapshot| snapshot.info.get(section, field).and_then(Value::as_f64).unwrap_or(0.0);
        (count(now) - count(before)).max(0.0) / seconds
    };
    let quantile = |field: &str, share: f64| {
        quantile(&difference(&buckets(&before.info, field), &buckets(&now.info, field)), share)
    };
    let store = |field: &str| now.info.get("store", field);
    json!({
        "place": place,
        "requestsPerSecond": {
            "done": rate("load", "done"), "refused": rate("load", "refused"), "failed": rate("load", "failed"),
        },
        "latencySeconds": {
            "p50": quantile("secondsBuckets", 0.5),
            "p99": quantile("secondsBuckets", 0.99),
            "p999": quantile("secondsBuckets", 0.999),
        },
        "pool": {
            "busyThreads": rate("load", "poolBusySeconds"),
            "threads": now.info.get("load", "threads"),
            "waitP99Seconds": quantile("poolWaitSecondsBuckets", 0.99),
        },
        "log": {
            "writtenBytesPerSecond": rate("store", "appendedBytes"),
            "syncsPerSecond": rate("store", "syncs"),
            "syncP99Seconds": quantile("syncSecondsBuckets", 0.99),
            "segments": store("segments"),
            "liveBytes": store("liveBytes"),
            "deadBytes": store("deadBytes"),
        },
        "compaction": {
            "done": store("compactions"),
            "failed": store("compactionFailures"),
            "running": store("compacting"),
            "backlogBytes": store("compactionBacklogBytes"),
        },
        "keys": store("keys"),
        "clients": now.info.get("clients", "connectedClients"),
    })
}

/// Formats the activity as text.
fn text(activity: &Value) -> String {
    let count = |value: &Value| value.as_f64().map_or_else(|| "-".to_owned(), |count| format!("{count:.0}"));
    let (time, size) = (|value: &Value| time(value.as_f64()), |value: &Value| size(value.as_f64()));
    let (pool, log, compaction) = (&activity["pool"], &activity["log"], &activity["compaction"]);
    let (now, place) =
        (Timestamp::now().strftime("%H:%M:%S"), escape::line(activity["place"].as_str().unwrap_or_default()));
    let [done, refused, failed] = ["done", "refused", "failed"].map(|name| count(&activity["requestsPerSecond"][name]));
    let [p50, p99, p999] = ["p50", "p99", "p999"].map(|name| time(&activity["latencySeconds"][name]));
    let (busy, threads) = (pool["busyThreads"].as_f64().unwrap_or_default(), count(&pool["threads"]));
    let [written, live, dead] = ["writtenBytesPerSecond", "liveBytes", "deadBytes"].map(|name| size(&log[name]));
    let (syncs, sync_p99) = (count(&log["syncsPerSecond"]), time(&log["syncP99Seconds"]));
    let (compactions, failures) = (count(&compaction["done"]), count(&compaction["failed"]));
    let state = compaction["running"].as_bool().map_or("-", |is_running| if is_running { "running" } else { "idle" });
    let backlog = size(&compaction["backlogBytes"]);
    let lines = [
        format!("{now} UTC  {place}  {} clients  {} keys", count(&activity["clients"]), count(&activity["keys"])),
        format!("  requests   {done}/s   refused {refused}/s   failed {failed}/s"),
        format!("  latency    p50 {p50}   p99 {p99}   p99.9 {p999}"),
        format!("  pool       {busy:.2} of {threads} threads busy   waits p99 {}", time(&pool["waitP99Seconds"])),
        format!("  log        {written}/s   {syncs} syncs/s   sync p99 {sync_p99}"),
        format!("  files      {}   {live} live   {dead} dead", count(&log["segments"])),
        format!("  compaction {compactions} done   {failures} failed   {state}   backlog {backlog}"),
    ];
    lines.map(|line| line + "\n").concat()
}

fn buckets(info: &Info, field: &str) -> Buckets {
    let pairs = info.get("load", field).and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
    pairs.iter().filter_map(|pair| Some((pair[0].as_f64().unwrap_or(f64::INFINITY), pair[1].as_u64()?))).collect()
}

/// Computes `now - before` for each bucket. If the server has restarted in between, its counters were reset, so
/// `before` counts as zero.
fn difference(before: &Buckets, now: &Buckets) -> Buckets {
    let has_restarted = before.last().map(|last| last.1) > now.last().map(|last| last.1);
    let was = |index: usize| if has_restarted { 0 } else { before.get(index).map_or(0, |(_, count)| *count) };
    now.iter().enumerate().map(|(index, (bound, count))| (*bound, count.saturating_sub(was(index)))).collect()
}

/// The quantile of a histogram, interpolated linearly within its bucket; `None` if the histogram is empty.
fn quantile(buckets: &Buckets, share: f64) -> Option<f64> {
    let total = buckets.last().filter(|(_, total)| *total > 0)?.1;
    let rank = share * total as f64;
    let index = buckets.iter().position(|(_, count)| *count as f64 >= rank)?;
    let (lower, below) = if index == 0 { (0.0, 0) } else { buckets[index - 1] };
    let (upper, count) = buckets[index];
    if upper.is_infinite() {
        // The last bucket has no upper bound, so return its lower bound.
        return Some(lower);
    }
    Some(lower + (upper - lower) * (rank - below as f64) / (count - below).max(1) as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_use_only_new_observations() {
        let before = vec![(0.001, 5), (0.002, 5), (f64::INFINITY, 5)];
        let now = vec![(0.001, 55), (0.002, 104), (f64::INFINITY, 105)];
        let new = difference(&before, &now);
        assert_eq!(new, [(0.001, 50), (0.002, 99), (f64::INFINITY, 100)]);
        assert_eq!(quantile(&new, 0.5), Some(0.001));
        assert_eq!(quantile(&new, 0.99), Some(0.002));
        assert_eq!(quantile(&new, 0.999), Some(0.002), "the quantile is above the last bound");
        assert_eq!(quantile(&difference(&now, &now), 0.5), None);
        assert_eq!(difference(&now, &before), before, "the server has restarted");
    }

    /// If the server does not report a figure, the output must not show zero. A zero would look like data loss.
    #[test]
    fn unreported_figures_are_printed_as_dashes() {
        let snapshot = || {
            let info = serde_json::from_value(json!({"store": {"diskBytes": 7, "syncs": 2}})).unwrap();
            Snapshot { at: Instant::now(), info }
        };
        let activity = between(&snapshot(), &snapshot(), "here");
        let text = text(&activity);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[0].ends_with("  - keys"), "{text}");
        assert_eq!(lines[5..], ["  files      -   - live   - dead", "  compaction - done   - failed   -   backlog -"]);
        assert_eq!(activity["keys"], Value::Null);
    }
}

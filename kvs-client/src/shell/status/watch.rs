//! `status --watch`: shows the activity of a store, computed from the difference between successive responses to
//! `info`. Clients, requests, latencies and pools are those of all members. Each member has the same log and files, so
//! these come from the one that the client has reached.
//!
//! ```text
//! 12:00:07 UTC  127.0.0.1:4000  12 clients  1000000 keys
//!   requests   52310/s   refused 0/s   failed 0/s
//!   latency    p50 81.2 us   p99 310.4 us   p99.9 1.2 ms
//!   pool       0.84 of 2 threads busy   waits p99 95.1 us
//!   log        4.1 MB/s   1310 syncs/s   sync p99 640.0 us
//!   files      4   20.1 MB live   3.3 MB dead
//!   compaction 2 done   0 failed   idle   backlog 0 B
//!   member     52308/s   10 clients   10.0.0.1:4001
//!   member     2/s   2 clients   10.0.0.2:4001
//!   member     no response   10.0.0.3:4001
//! ```
//!
//! Invariants: on a terminal, each update overwrites the previous update. For that to work, the lines fit into 80
//! columns and never wrap. In a pipe or file, the updates are appended. In JSON, each update is one object on one line.
//! Only numbers and the escaped names of members are taken from the server's response.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use jiff::Timestamp;
use kvs_protocol::{Info, LOADS_SECTION};
use serde_json::{Value, json};

use super::format::{size, time};
use crate::connection::session::Session;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::escape;
use crate::output::{self, Output};

/// The counters of a group at one time.
struct Snapshot {
    at: Instant,
    info: Info,
    /// The load of each member; null if it has not responded.
    loads: BTreeMap<String, Value>,
}

/// The load of a member at the start and at the end of an interval.
type Loads<'a> = (&'a Value, &'a Value);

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
    let mut drawn_lines = 0;
    for _ in 0..count.unwrap_or(u64::MAX) {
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
            let back = if drawn_lines > 0 { format!("\x1b[{drawn_lines}A\x1b[J") } else { String::new() };
            drawn_lines = text.lines().count();
            output::write(&[(back + &output::without_wrapping(&text)).as_bytes()])?;
        } else {
            output::write(&[text.as_bytes()])?;
        }
    }
    Ok(())
}

async fn snapshot(session: &mut Session) -> Result<Snapshot, Error> {
    let info = session.info(None).await?;
    // The members count when the request arrives. One that hangs delays only the response.
    let at = Instant::now();
    let loads = session.info(Some(LOADS_SECTION)).await?.sections.remove(LOADS_SECTION).unwrap_or_default();
    Ok(Snapshot { at, info, loads })
}

/// Computes the rates and latencies between two snapshots, and returns them as JSON. Gauges, such as the number of
/// keys, come from `now`. An unreported gauge or quantile is null, and an unreported rate is zero.
fn between(before: &Snapshot, now: &Snapshot, place: &str) -> Value {
    let seconds = now.at.duration_since(before.at).as_secs_f64().max(1e-3);
    let per_second = |before: Option<&Value>, now: Option<&Value>| {
        let [before, now] = [before, now].map(|count| count.and_then(Value::as_f64).unwrap_or(0.0));
        (now - before).max(0.0) / seconds
    };
    let loads_of = |member: &str| {
        let loads = before.loads.get(member).zip(now.loads.get(member));
        loads.filter(|(before, now)| before.is_object() && now.is_object())
    };
    let loads: Vec<Loads<'_>> = now.loads.keys().filter_map(|member| loads_of(member)).collect();

    let rate_of = |(before, now): Loads<'_>, field: &str| per_second(before.get(field), now.get(field));
    let rate = |field: &str| loads.iter().fold(0.0, |sum, loads| sum + rate_of(*loads, field));
    let sum = |field: &str| now.loads.values().filter_map(|load| load[field].as_u64()).reduce(u64::saturating_add);
    let quantile = |field: &str, share: f64| quantile(&new_observations(&loads, field), share);
    let store = |field: &str| now.info.get("store", field);
    let store_rate = |field: &str| per_second(before.info.get("store", field), store(field));
    let member = |(address, load): (&String, &Value)| {
        let rate = loads_of(address).map(|loads| rate_of(loads, "done"));
        json!({"address": address, "donePerSecond": rate, "clients": load["connectedClients"]})
    };
    json!({
        "place": place,
        "requestsPerSecond": {"done": rate("done"), "refused": rate("refused"), "failed": rate("failed")},
        "latencySeconds": {
            "p50": quantile("secondsBuckets", 0.5),
            "p99": quantile("secondsBuckets", 0.99),
            "p999": quantile("secondsBuckets", 0.999),
        },
        "pool": {
            "busyThreads": rate("poolBusySeconds"),
            "threads": sum("threads"),
            "waitP99Seconds": quantile("poolWaitSecondsBuckets", 0.99),
        },
        "log": {
            "writtenBytesPerSecond": store_rate("appendedBytes"),
            "syncsPerSecond": store_rate("syncs"),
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
        "clients": sum("connectedClients"),
        "members": Vec::from_iter(now.loads.iter().map(member)),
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
    let members = activity["members"].as_array().filter(|members| members.len() > 1);
    lines.into_iter().chain(members.into_iter().flatten().map(member_text)).map(|line| line + "\n").collect()
}

fn member_text(member: &Value) -> String {
    let address = escape::line(member["address"].as_str().unwrap_or_default());
    match member["donePerSecond"].as_f64() {
        Some(rate) => {
            format!("  member     {rate:.0}/s   {} clients   {address}", member["clients"].as_u64().unwrap_or(0))
        }
        None => format!("  member     no response   {address}"),
    }
}

/// The observations of all members in one histogram.
fn new_observations(loads: &[Loads<'_>], field: &str) -> Buckets {
    let each = loads.iter().map(|(before, now)| difference(&buckets(before, field), &buckets(now, field)));
    let add = |sum: Buckets, next: Buckets| {
        sum.into_iter().zip(next).map(|((bound, count), (_, more))| (bound, count + more)).collect()
    };
    each.reduce(add).unwrap_or_default()
}

fn buckets(load: &Value, field: &str) -> Buckets {
    let pairs = load[field].as_array().map(Vec::as_slice).unwrap_or_default();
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

    #[test]
    fn the_members_that_have_responded_twice_are_summed_up() {
        let start = Instant::now();
        let snapshot = |seconds, loads| Snapshot {
            at: start + Duration::from_secs(seconds),
            info: Info::default(),
            loads: serde_json::from_value(loads).unwrap(),
        };
        let load = |done: u64| json!({"done": done, "connectedClients": 2});
        let before = snapshot(0, json!({"a": load(10), "b": load(500), "c": null}));
        let now = snapshot(2, json!({"a": load(14), "b": load(900), "c": load(70_000)}));

        let text = text(&between(&before, &now, "here"));
        assert!(text.contains("6 clients") && text.contains("requests   202/s"), "{text}");
        assert!(text.ends_with("200/s   2 clients   b\n  member     no response   c\n"), "{text}");
    }

    /// If the server does not report a figure, the output must not show zero. A zero would look like data loss.
    #[test]
    fn unreported_figures_are_printed_as_dashes() {
        let snapshot = || {
            let info = serde_json::from_value(json!({"store": {"diskBytes": 7, "syncs": 2}})).unwrap();
            Snapshot { at: Instant::now(), info, loads: BTreeMap::new() }
        };
        let activity = between(&snapshot(), &snapshot(), "here");
        let text = text(&activity);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[0].ends_with("  - keys"), "{text}");
        assert_eq!(lines[5..], ["  files      -   - live   - dead", "  compaction - done   - failed   -   backlog -"]);
        assert_eq!(activity["keys"], Value::Null);
    }
}

//! `bench`: puts load on a server, and measures throughput and latency. It writes keys with the prefix
//! `kvs-client/bench/`, and removes them at the end. With `--keep`, or after Ctrl-C, the keys stay in the store.
//!
//! There are two kinds of load:
//! * closed loop: each connection keeps a fixed number of requests in flight, so a slow response delays the next
//!   request. This measures the maximum throughput.
//! * open loop (`--rate`): requests are due at a fixed rate, independent of the responses. Latency is measured from
//!   when a request was due, not from when it was sent. So a stall delays every request that was due during the stall,
//!   as it would for users. A closed loop omits these requests (coordinated omission).
//!
//! Invariants: only the benchmark's own keys are touched. Latencies cover the requests that were due during the
//! measurement; throughput counts the responses that arrived during the measurement.

mod plan;
mod report;
mod stats;
mod worker;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use kvs_protocol::shards::Slots;
use kvs_protocol::{Request, Verb};
use tokio::task::{JoinSet, LocalSet};

use crate::arguments::BenchFlags;
use crate::connection::idempotency::Idempotency;
use crate::connection::shards::Router;
use crate::error::Error;
use crate::output::{self, Output};

use stats::Stats;
use worker::Worker;

/// The interval between updates of the progress line on a terminal.
const LIVE: Duration = Duration::from_secs(1);

/// Runs a benchmark and prints its result.
pub(crate) async fn run(session: &mut Router, mut flags: BenchFlags, output: Output) -> Result<(), Error> {
    if flags.rate.is_some() && flags.pipeline > 1 {
        let conflict = "--pipeline needs a closed loop; with --rate, the rate determines the requests in flight";
        return Err(Error::Usage(conflict.into()));
    }
    session.discover().await?;
    let shards = plan::shards(&flags, session.map());
    flags.connections = flags.connections.max(shards.len().try_into().expect("a store has few shards"));
    let filled = if flags.reads > 0 { call_all(session, plan::set_batches(&flags)).await } else { Ok(()) };
    // Close the setup connection, so that only the measured connections are open during the measurement.
    session.disconnect();
    let measured = match filled {
        Ok(()) => LocalSet::new().run_until(measure(session, &flags, &shards)).await,
        Err(error) => Err(error),
    };
    // Remove the keys even after an error. Otherwise a store that ran out of space for these keys would stay full.
    let removed = if flags.keep { Ok(()) } else { call_all(session, plan::remove_batches(&flags)).await };
    let (stats, place) = (measured?, session.place());
    output.report(&report::text(&place, &flags, &stats), &report::json(&place, &flags, &stats))?;
    removed
}

/// Sends the batches one at a time, and stops at the first error. A batch must stay in one shard, so a store with shards
/// gets a batch for each change.
async fn call_all(session: &mut Router, batches: impl Iterator<Item = Verb>) -> Result<(), Error> {
    for batch in batches {
        let requests: Vec<Request> = match batch {
            Verb::Batch(changes) if session.map().is_some() => {
                changes.into_iter().map(|change| Verb::Batch(vec![change]).into()).collect()
            }
            batch => vec![batch.into()],
        };
        let databases = vec![session.database; requests.len()];
        session.pipeline(&databases, &requests, Idempotency::Idempotent, &mut Vec::new()).await?;
    }
    Ok(())
}

/// Applies the load for the planned duration. The connections go to the `shards` in turn.
async fn measure(session: &mut Router, flags: &BenchFlags, shards: &[(u32, Option<Slots>)]) -> Result<Stats, Error> {
    let mut connections = Vec::new();
    for (_, (shard, slots)) in (0..flags.connections).zip(shards.iter().cycle()) {
        connections.push((session.shard(*shard)?.another().take_connection().await?, slots.clone()));
    }
    let begin = Instant::now();
    let end = begin + Duration::from_secs(flags.warmup + flags.duration);
    let stats = Rc::new(RefCell::new(Stats::new(begin + Duration::from_secs(flags.warmup)..end)));
    let mut workers = JoinSet::new();
    for (number, (connection, slots)) in (0..).zip(connections) {
        let worker = Worker { flags: flags.clone(), number, slots, time: begin..end };
        workers.spawn_local(worker.run(connection, Rc::clone(&stats)));
    }
    let (place, limit) = (session.target_name(), session.timeout);
    let mut live_line = std::pin::pin!(draw_live_line(&stats));
    let mut sent = 0;
    while !workers.is_empty() {
        tokio::select! {
            Some(ended) = workers.join_next() => sent += ended.map_err(|error| Error::Runtime(error.into()))??,
            () = &mut live_line => unreachable!("the live line is redrawn until the end"),
            () = tokio::time::sleep_until((end + limit).into()) => {
                return Err(Error::Timeout { place, limit, advice: "the server accepted requests and stopped responding" });
            }
        }
    }
    stats.borrow_mut().unsent = flags.rate.map_or(0, |rate| rate * (flags.warmup + flags.duration) - sent);
    Ok(stats.borrow().clone())
}

/// Redraws the progress line on a terminal until the future is dropped.
async fn draw_live_line(stats: &RefCell<Stats>) {
    if !output::is_redrawable(&std::io::stderr()) {
        return std::future::pending().await;
    }
    let _end = EndOfLine;
    loop {
        tokio::time::sleep(LIVE).await;
        output::redraw(&stats.borrow_mut().live_line());
    }
}

/// A guard that clears the progress line, even if the benchmark fails.
struct EndOfLine;

impl Drop for EndOfLine {
    fn drop(&mut self) {
        output::clear_redrawn();
    }
}

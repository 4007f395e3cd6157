//! `bench`: puts load on a server, and measures throughput and latency.
//!
//! There are two kinds of load:
//! * closed loop: each connection keeps a fixed number of requests in flight, so a slow response delays the next
//!   request. This measures the maximum throughput.
//! * open loop (`--rate`): requests are due at a fixed rate, independent of the responses, and latency is measured from
//!   the time at which a request was due, not from when it was sent. So a stall counts for every request that was due
//!   during it, as it would for users. A closed loop omits these requests (coordinated omission).
//!
//! Invariants: only the benchmark's own keys are touched. Latencies cover the requests that were due during the
//! measurement; throughput counts the responses that arrived during it.

mod plan;
mod rate_limiter;
mod report;
mod stats;
mod worker;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::{Duration, Instant};

use kvs_protocol::Verb;
use tokio::task::LocalSet;

use crate::arguments::BenchFlags;
use crate::error::Error;
use crate::output::{self, Output};
use crate::session::Session;

use plan::Requests;
use stats::Stats;
use worker::Worker;

/// The interval between updates of the progress line on a terminal.
const LIVE: Duration = Duration::from_secs(1);

/// Runs a benchmark and prints its result.
pub(crate) async fn run(session: &mut Session, flags: BenchFlags, output: Output) -> Result<(), Error> {
    if flags.rate.is_some() && flags.pipeline > 1 {
        let conflict = "--pipeline needs a closed loop; with --rate, the rate determines the requests in flight";
        return Err(Error::Usage(conflict.into()));
    }
    session.call(Verb::Ping).await?;
    let filled = if flags.reads > 0 { call_all(session, plan::set_batches(&flags)).await } else { Ok(()) };
    // Close the setup connection, so that only the measured connections are open during the measurement.
    session.disconnect();
    let measured = match filled {
        Ok(()) => LocalSet::new().run_until(measure(session, &flags)).await,
        Err(error) => Err(error),
    };
    // Remove the keys even after an error. Otherwise a store that ran out of space for these keys would stay full.
    let removed = if flags.keep { Ok(()) } else { call_all(session, plan::remove_batches(&flags)).await };
    let (stats, place) = (measured?, session.place());
    output.report(&report::text(&place, &flags, &stats), &report::json(&place, &flags, &stats))?;
    removed
}

/// Sends one batch after the other, and stops at the first error.
async fn call_all(session: &mut Session, batches: impl Iterator<Item = Verb>) -> Result<(), Error> {
    for batch in batches {
        session.call(batch).await?;
    }
    Ok(())
}

/// Applies the load for the planned duration.
async fn measure(session: &mut Session, flags: &BenchFlags) -> Result<Stats, Error> {
    let mut connections = Vec::new();
    for _ in 0..flags.connections {
        connections.push(session.another().take_connection(&session.retry()).await?);
    }
    let begin = Instant::now();
    let measured = begin + Duration::from_secs(flags.warmup);
    let stats = Rc::new(RefCell::new(Stats::new(measured)));
    let mut workers = Vec::new();
    let mut tasks = Vec::new();
    for (number, connection) in (0..).zip(connections) {
        let worker = Rc::new(Worker::new(flags));
        let requests = Requests::new(flags, number);
        tasks.push(tokio::task::spawn_local(Rc::clone(&worker).run(connection, requests, Rc::clone(&stats))));
        workers.push(worker);
    }
    let end = measured + Duration::from_secs(flags.duration);
    let rate_limiting = async {
        let dropped = if let Some(rate) = flags.rate { rate_limiter::run(rate, begin, end, &workers).await } else { 0 };
        tokio::time::sleep_until(end.into()).await;
        dropped
    };
    let unsent = tokio::select! {
        unsent = rate_limiting => unsent,
        () = draw_live_line(&stats) => unreachable!("the live line is redrawn until the end"),
        // If a worker returns before the benchmark ends, its connection has broken.
        (ended, ..) = futures::future::select_all(tasks.iter_mut()) => {
            ended.map_err(panicked)??;
            return Err(Error::Data("a connection of the benchmark ended early".into()));
        }
    };
    let unsent = unsent + workers.iter().map(|worker| worker.end()).sum::<u64>();
    stats.borrow_mut().end(unsent);
    let (place, limit) = (session.target_name(), session.retry().limit);
    let advice = "the server accepted requests and stopped responding";
    let results = tokio::time::timeout(limit, futures::future::try_join_all(tasks)).await;
    let results = results.map_err(|_| Error::Timeout { place, limit, advice })?;
    results.map_err(panicked)?.into_iter().collect::<Result<(), Error>>()?;
    Ok(stats.replace(Stats::new(end)))
}

fn panicked(error: tokio::task::JoinError) -> Error {
    Error::Runtime(std::io::Error::other(error))
}

/// Redraws the live line on a terminal until the future is dropped.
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

/// A guard that clears the live line, even if the benchmark is interrupted.
struct EndOfLine;

impl Drop for EndOfLine {
    fn drop(&mut self) {
        output::clear_redrawn();
    }
}

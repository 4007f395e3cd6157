//! Paces a benchmark with `--rate`: assigns each request to a connection at its scheduled time, without waiting for
//! responses.

use std::rc::Rc;
use std::time::{Duration, Instant};

use super::worker::Worker;

/// The limiter busy-waits for this long before a request is due, because the timer can fire up to a millisecond late.
const TIMER_GRAIN: Duration = Duration::from_millis(2);
/// The maximum number of due, unsent requests on all connections together. Requests beyond this limit are counted and
/// dropped. This bounds the memory on a machine that can't keep up, and the result reports the number.
const MAX_BACKLOG: usize = 1_000_000;

/// Hands out the requests that are due before `end`. Returns the number of requests that were due and dropped.
pub(super) async fn run(rate: u64, begin: Instant, end: Instant, workers: &[Rc<Worker>]) -> u64 {
    let total = rate * (end - begin).as_secs();
    let limit = MAX_BACKLOG.div_ceil(workers.len());
    let mut dropped = 0;
    for (number, worker) in (0..total).zip(workers.iter().cycle()) {
        let due =
            begin + Duration::from_secs(number / rate) + Duration::from_nanos(number % rate * 1_000_000_000 / rate);
        while let Some(left) = due.checked_duration_since(Instant::now()) {
            if left > TIMER_GRAIN {
                tokio::time::sleep(left - TIMER_GRAIN / 2).await;
            } else {
                tokio::task::yield_now().await;
            }
        }
        dropped += u64::from(!worker.push_due(due, limit));
        // Yield regularly, so that responses are processed even if the limiter is behind schedule and never sleeps.
        if number % 64 == 0 {
            tokio::task::yield_now().await;
        }
        if Instant::now() >= end {
            // The time is over, but the limiter is behind schedule. Count the remaining requests as dropped.
            return dropped + (total - number - 1);
        }
    }
    dropped
}

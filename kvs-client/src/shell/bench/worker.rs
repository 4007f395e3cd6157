//! Sends the requests of one benchmark connection and receives their responses, in two concurrent loops.
//!
//! Invariants: the sender waits for responses only if the maximum number of requests (the window) is in flight. The
//! n-th response belongs to the n-th request in flight. With `--rate`, the connections take turns, and each connection
//! computes when its own requests are due.

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use kvs_protocol::shards::Slots;
use kvs_protocol::{ClientError, Verb};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::plan;
use super::stats::{Sent, Stats};
use crate::arguments::BenchFlags;
use crate::connection::stream::{Connection, Sender, broken};
use crate::error::Error;

/// Open loop: the maximum number of requests in flight on a connection. At this limit, a request that is due has to
/// wait, and the wait counts as latency.
const OPEN_WINDOW: u32 = 1_024;
/// A worker busy-waits for this long before a request is due, because the timer can fire up to a millisecond late.
const TIMER_GRAIN: Duration = Duration::from_millis(2);

/// Generates the load on one connection.
pub(super) struct Worker {
    pub(super) flags: BenchFlags,
    /// The number of the connection, from 0.
    pub(super) number: u64,
    /// The slots of the connection's shard; `None` in a store without shards.
    pub(super) slots: Option<Slots>,
    /// The time range from the start of the warm-up to the end of the measurement.
    pub(super) time: Range<Instant>,
}

impl Worker {
    /// Sends requests until `self.time` ends, and receives all responses. Returns the number of sent requests.
    pub(super) async fn run(self, connection: Connection, stats: Rc<RefCell<Stats>>) -> Result<u64, Error> {
        let Connection { mut sender, mut receiver, place, .. } = connection;
        let window = Semaphore::new(if self.flags.rate.is_some() { OPEN_WINDOW } else { self.flags.pipeline } as usize);
        let (in_flight, mut awaited) = unbounded_channel();
        let receiving = async {
            while let Some((request, _permit)) = awaited.recv().await {
                let response = receiver.receive().await?;
                stats.borrow_mut().record(request, Instant::now(), response.body.err().map(|error| error.code));
            }
            Ok(())
        };
        let result = tokio::try_join!(self.send(&mut sender, &window, in_flight), receiving);
        result.map(|(sent, ())| sent).map_err(|error| broken(place, &error, "the benchmark was aborted"))
    }

    /// Sends each request when it is due and `window` has room. Each request holds a permit of `window` until its
    /// response arrives.
    async fn send<'a>(
        &self,
        sender: &mut Sender,
        window: &'a Semaphore,
        in_flight: UnboundedSender<(Sent, SemaphorePermit<'a>)>,
    ) -> Result<u64, ClientError> {
        let (mut requests, mut count) = (plan::requests(&self.flags, self.number, self.slots.as_ref()), 0);
        loop {
            let due = self.due(count);
            // Flush the buffered requests only when this loop is about to wait.
            if window.available_permits() == 0 || due.is_some_and(|due| due > Instant::now()) {
                sender.flush().await?;
            }
            let permit = window.acquire().await.expect("the semaphore is never closed");
            if let Some(due) = due {
                wait_until(due.min(self.time.end)).await;
            }
            let now = Instant::now();
            if now >= self.time.end {
                sender.flush().await?;
                return Ok(count);
            }
            let verb = requests.next().expect("the sequence is endless");
            let reads = matches!(verb, Verb::Get { .. });
            sender.send(&verb.into()).await?;
            // This send can't fail, because the channel's receiver outlives this loop.
            let _ = in_flight.send((Sent { due: due.unwrap_or(now), sent: Instant::now(), reads }, permit));
            count += 1;
        }
    }

    /// The time at which request number `index` of this connection is due; `None` in a closed loop.
    fn due(&self, index: u64) -> Option<Instant> {
        let (rate, number) = (self.flags.rate?, index * u64::from(self.flags.connections) + self.number);
        let within_second = Duration::from_nanos(number % rate * 1_000_000_000 / rate);
        Some(self.time.start + Duration::from_secs(number / rate) + within_second)
    }
}

/// Waits until `moment`. Busy-waits for the final `TIMER_GRAIN`, because tokio's timer is not precise enough.
async fn wait_until(moment: Instant) {
    while let Some(left) = moment.checked_duration_since(Instant::now()) {
        if left > TIMER_GRAIN {
            tokio::time::sleep(left - TIMER_GRAIN / 2).await;
        } else {
            tokio::task::yield_now().await;
        }
    }
}

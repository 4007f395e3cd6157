//! Forwards the operations of this member's clients to the leader, and completes them with the leader's responses.
//!
//! Invariant: if the response to a batch is lost, the forwarder resends the batch only if the batch is read-only.

use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_engine::Error;
use openraft::async_runtime::watch::WatchReceiver as _;
use serde::Serialize;
use serde_json::value::RawValue;
use tokio::io::AsyncWriteExt as _;

use super::Response;
use super::connection::{Connection, LocalMember, Reader, Writer, receive};
use crate::lock::Lock as _;
use crate::queue::{PendingBatch, Queue, SentBatch};
use crate::status::Metrics;
use crate::tasks::{Task, sleep, timeout};

/// Serializes like [`Request::Submit`](super::Request::Submit), but borrows the operations instead of copying them.
#[derive(Serialize)]
struct Submit<'a> {
    submit: &'a [Box<RawValue>],
}

/// Timeout for writing a batch to the leader.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for a TCP acknowledgement from the leader. Only this timeout lets the forwarder detect a network partition.
/// After a leader change, the forwarder also waits at most this long for the old leader's responses.
const NETWORK_TIMEOUT: Duration = Duration::from_millis(800);

/// Sends batches to the current leader, and reconnects when the leader changes.
pub(crate) struct Forwarder {
    own: Arc<LocalMember>,
    queue: Arc<Queue>,
    metrics: Metrics,
    connection: Option<LeaderConnection>,
}

struct LeaderConnection {
    leader: u64,
    writer: Writer,
    in_flight: Arc<Mutex<InFlight>>,
    _receiving: Task,
}

impl Drop for LeaderConnection {
    fn drop(&mut self) {
        self.in_flight.locked().abort(false);
    }
}

/// The batches that wait for their responses.
struct InFlight {
    batches: VecDeque<SentBatch>,
    queue: Arc<Queue>,
    is_broken: bool,
    /// Whether a batch was requeued.
    has_requeued: bool,
}

impl InFlight {
    /// Marks the connection as broken, and handles the batches in flight:
    /// * if `were_refused` is set, requeues all batches;
    /// * otherwise, requeues the read-only batches and fails the others with `OutcomeUnknown`.
    ///
    /// Returns whether any batch of this connection has been requeued.
    fn abort(&mut self, were_refused: bool) -> bool {
        self.is_broken = true;
        for batch in self.batches.drain(..).filter_map(|sent| sent.take()) {
            if were_refused || batch.is_read_only {
                self.has_requeued = true;
                self.queue.requeue(batch);
            } else {
                batch.fail(&Error::OutcomeUnknown);
            }
        }
        self.has_requeued
    }
}

impl Forwarder {
    pub(crate) fn new(own: Arc<LocalMember>, queue: Arc<Queue>, metrics: Metrics) -> Self {
        Self { own, queue, metrics, connection: None }
    }

    /// Sends a batch to the leader. Returns the batch as the error if it can't be sent.
    pub(crate) async fn send(&mut self, leader: u64, address: &str, batch: PendingBatch) -> Result<(), PendingBatch> {
        if let Some(connection) = &self.connection {
            let mut in_flight = connection.in_flight.locked();
            if connection.leader != leader && !in_flight.batches.is_empty() {
                // Wait until the former leader has responded to the batches in progress, so that the batches stay in
                // order.
                return Err(batch);
            }
            if connection.leader != leader || in_flight.is_broken {
                let has_requeued = in_flight.abort(false);
                drop(in_flight);
                self.connection = None;
                if has_requeued {
                    // Requeued batches are older than this batch, and must be sent first.
                    return Err(batch);
                }
            }
        }
        if self.connection.is_none() {
            match self.connect(leader, address).await {
                Ok(connection) => self.connection = Some(connection),
                Err(error) => {
                    tracing::debug!(%error, leader, "the leader can't be reached");
                    return Err(batch);
                }
            }
        }
        let Some(connection) = &mut self.connection else { return Err(batch) };
        let mut line =
            serde_json::to_vec(&Submit { submit: &batch.operations }).expect("the operations are valid JSON");
        line.push(b'\n');
        {
            let mut in_flight = connection.in_flight.locked();
            if in_flight.is_broken {
                return Err(batch);
            }
            in_flight.batches.push_back(self.queue.mark_sent(batch));
        }
        let writing = async {
            connection.writer.write_all(&line).await?;
            connection.writer.flush().await
        };
        if !matches!(timeout(TIMEOUT, writing).await, Ok(Ok(()))) {
            self.connection = None;
        }
        Ok(())
    }

    async fn connect(&mut self, leader: u64, address: &str) -> io::Result<LeaderConnection> {
        let (opened, hello) = tokio::select! {
            biased;
            opened = Connection::open(address, &self.own, Some(NETWORK_TIMEOUT)) => opened?,
            _ = self.metrics.wait_until(|metrics| metrics.current_leader != Some(leader)) => {
                return Err(io::Error::other("the leader has changed"));
            }
        };
        if hello.node != leader {
            return Err(io::Error::other(format!("the member at {address} is not the expected leader")));
        }
        let Connection { reader, writer, .. } = opened;
        let queue = Arc::clone(&self.queue);
        let in_flight = InFlight { batches: VecDeque::new(), queue, is_broken: false, has_requeued: false };
        let in_flight = Arc::new(Mutex::new(in_flight));
        let mut metrics = self.metrics.clone();
        let replaced = async move {
            let _ = metrics.wait_until(|metrics| metrics.current_leader.is_some_and(|other| other != leader)).await;
            // A stopping leader still responds to the batches in progress.
            sleep(NETWORK_TIMEOUT).await;
        };
        let receiving = Task::spawn(receive_all(reader, replaced, Arc::clone(&in_flight)));
        Ok(LeaderConnection { leader, writer, in_flight, _receiving: receiving })
    }
}

/// Receives responses until the connection breaks or the future `replaced` signals a leader change.
async fn receive_all(mut reader: Reader, replaced: impl Future<Output = ()>, in_flight: Arc<Mutex<InFlight>>) {
    let mut line = Vec::new();
    let mut replaced = pin!(replaced);
    loop {
        let response = tokio::select! {
            biased;
            response = receive(&mut reader, &mut line) => response,
            () = &mut replaced => Err(io::ErrorKind::TimedOut.into()),
        };
        let Ok(Response::Submit(results)) = response else {
            // A response other than `Submit` is a refusal: the peer has not applied this batch or any later batch.
            // After an I/O error, the outcome of the batches is unknown.
            in_flight.locked().abort(response.is_ok());
            return;
        };
        let sent = in_flight.locked().batches.pop_front();
        if let Some(batch) = sent.and_then(|sent| sent.take()) {
            batch.complete(results.into_iter().map(Into::into).collect());
        }
    }
}

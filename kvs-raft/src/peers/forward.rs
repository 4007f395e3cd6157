//! Forwards the operations of this member's clients to the leader, and completes them with the leader's responses.
//!
//! Invariants:
//! * if the response to a batch is lost, the forwarder resends the batch only if it is read-only, and no later batch has
//!   a write that the reads could see;
//! * no batch goes to a new leader while the former leader may still respond to an earlier one.

use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use serde::Serialize;
use serde_json::value::RawValue;
use tokio::io::AsyncWriteExt as _;

use super::Response;
use super::connection::{Connection, Reader, Writer, receive};
use super::local_member::LocalMember;
use super::network::Network;
use crate::lock::Lock as _;
use crate::queue::{PendingBatch, Queue, SentBatch};
use crate::tasks::{Task, sleep, timeout};
use crate::timing::allowance;
use crate::types::Metrics;

/// Serializes like [`Request::Submit`](super::Request::Submit), but borrows the operations instead of copying them.
#[derive(Serialize)]
struct Submit<'a> {
    submit: &'a [Box<RawValue>],
}

/// How often the forwarder checks whether its leader is still the leader.
const LEADER_CHECK: Duration = Duration::from_millis(25);

/// Sends batches to the current leader, and reconnects when the leader changes.
pub(crate) struct Forwarder {
    own: Arc<LocalMember>,
    network: Arc<Network>,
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
}

impl InFlight {
    /// Marks the connection as broken, and requeues the batches in flight that are safe to send again. Fails the others.
    fn abort(&mut self, were_refused: bool) {
        self.is_broken = true;
        let mut may_resend = true;
        for batch in self.batches.drain(..).rev().filter_map(|sent| sent.take()) {
            may_resend &= were_refused || batch.is_read_only;
            if may_resend {
                self.queue.requeue(batch);
            } else {
                self.queue.give_up(batch);
            }
        }
    }
}

impl Forwarder {
    pub(crate) fn new(own: Arc<LocalMember>, network: Arc<Network>, queue: Arc<Queue>, metrics: Metrics) -> Self {
        Self { own, network, queue, metrics, connection: None }
    }

    /// Whether all forwarded batches have ended.
    pub(crate) fn is_idle(&self) -> bool {
        self.connection.as_ref().is_none_or(|connection| connection.in_flight.locked().batches.is_empty())
    }

    /// Sends a batch to the leader. Returns the batch as the error if it can't be sent.
    pub(crate) async fn send(&mut self, leader: u64, address: &str, batch: PendingBatch) -> Result<(), PendingBatch> {
        let is_usable = |open: &LeaderConnection| open.leader == leader && !open.in_flight.locked().is_broken;
        if !self.connection.as_ref().is_some_and(is_usable) {
            if !self.is_idle() {
                return Err(batch);
            }
            if self.connection.take().is_some_and(|broken| broken.leader == leader) {
                // The leader has probably refused a batch. Don't use up a connection for each retry.
                sleep(LEADER_CHECK).await;
            }
            let connected = self.connect(leader, address).await;
            self.connection =
                connected.inspect_err(|error| tracing::debug!(%error, leader, "the leader can't be reached")).ok();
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
        let is_written = tokio::select! {
            biased;
            written = timeout(self.own.timing.outage() + allowance(line.len()), writing) => written.flatten().is_ok(),
            () = replaced(leader, &self.own, &self.metrics) => false,
        };
        if !is_written {
            self.connection = None;
        }
        Ok(())
    }

    async fn connect(&self, leader: u64, address: &str) -> io::Result<LeaderConnection> {
        let mut metrics = self.metrics.clone();
        let Connection { reader, writer, .. } = tokio::select! {
            biased;
            taken = async { self.network.take(address, leader).await?.keep().await } => taken?,
            _ = metrics.wait_until(|metrics| metrics.current_leader != Some(leader)) => {
                return Err(io::Error::other("the leader has changed"));
            }
        };
        let in_flight = InFlight { batches: VecDeque::new(), queue: Arc::clone(&self.queue), is_broken: false };
        let (in_flight, own) = (Arc::new(Mutex::new(in_flight)), Arc::clone(&self.own));
        let replaced = async move { replaced(leader, &own, &metrics).await };
        let receiving = Task::spawn(receive_all(reader, replaced, Arc::clone(&in_flight)));
        Ok(LeaderConnection { leader, writer, in_flight, _receiving: receiving })
    }
}

/// Waits until no more responses can be expected from `leader`: it has become silent, or has had a successor for a
/// while. A leader that has handed over still responds to the batches in progress.
async fn replaced(leader: u64, own: &LocalMember, metrics: &Metrics) {
    let (silences, mut replaced_for) = (own.liveness.silences(), Duration::ZERO);
    while own.liveness.silences() == silences && replaced_for < own.timing.silence() {
        sleep(LEADER_CHECK).await;
        if metrics.borrow_watched().current_leader.is_some_and(|current| current != leader) {
            replaced_for += LEADER_CHECK;
        }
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

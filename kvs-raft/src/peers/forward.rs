//! Forwards the requests of this member's clients to the leader, and completes them with the leader's responses.
//!
//! Invariants:
//! * if the response to a batch is lost, the forwarder resends only its reads, and only those that can't see a later
//!   write;
//! * no batch goes to a new leader while the former leader may still respond to an earlier one;
//! * no batch uses a new connection until the leader has agreed to refuse the unread batches of the old ones.

use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use kvs_engine::{Conversion, Limits};
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::io::AsyncWriteExt as _;

use super::Response;
use super::connection::{Connection, Reader, Writer, receive};
use super::local_member::LocalMember;
use super::network::Network;
use crate::busy::WrittenKeys;
use crate::level::PROGRAM_LEVEL;
use crate::lock::Lock as _;
use crate::old_leader;
use crate::queue::{MAX_BYTES, PendingBatch, Queue, SentBatch};
use crate::tasks::{Task, sleep, timeout};
use crate::types::Metrics;
use crate::work::Work;

/// How often the forwarder checks whether its leader is still the leader.
const LEADER_CHECK: Duration = Duration::from_millis(25);

/// Sends batches to the current leader, and reconnects when the leader changes.
pub(crate) struct Forwarder {
    own: Arc<LocalMember>,
    network: Arc<Network>,
    queue: Arc<Queue>,
    metrics: Metrics,
    limits: Limits,
    connection: Option<LeaderConnection>,
}

struct LeaderConnection {
    leader: u64,
    level: u32,
    writer: Writer,
    in_flight: Arc<Mutex<InFlight>>,
    _receiving: Task,
}

impl Drop for LeaderConnection {
    fn drop(&mut self) {
        self.in_flight.locked().abort(false);
    }
}

/// For each request of a batch, the conversion of its result if the request was adapted to an old leader.
type Conversions = Vec<Option<Conversion>>;

/// The batches that wait for their responses.
struct InFlight {
    batches: VecDeque<(SentBatch, Conversions)>,
    queue: Arc<Queue>,
    is_broken: bool,
}

impl InFlight {
    /// Marks the connection as broken, and requeues the requests in flight that are safe to send again. Fails the others.
    fn abort(&mut self, were_refused: bool) {
        self.is_broken = true;
        let mut later_writes = WrittenKeys::default();
        for mut batch in self.batches.drain(..).rev().filter_map(|(sent, _)| sent.take()) {
            if were_refused {
                self.queue.requeue(batch);
                continue;
            }
            let reads = batch.split_off_repeatable(&mut later_writes);
            if !reads.is_empty() {
                self.queue.requeue(reads);
            }
            if !batch.is_empty() {
                self.queue.give_up(batch);
            }
        }
    }
}

impl Forwarder {
    pub(crate) fn new(
        own: Arc<LocalMember>,
        network: Arc<Network>,
        queue: Arc<Queue>,
        metrics: Metrics,
        limits: Limits,
    ) -> Self {
        Self { own, network, queue, metrics, limits, connection: None }
    }

    /// Whether all forwarded batches have ended.
    pub(crate) fn is_idle(&self) -> bool {
        self.connection.as_ref().is_none_or(|connection| connection.in_flight.locked().batches.is_empty())
    }

    /// Sends a batch to the leader. Returns the batch as the error if it can't be sent.
    pub(crate) async fn send(
        &mut self,
        leader: u64,
        address: &str,
        mut batch: PendingBatch,
    ) -> Result<(), PendingBatch> {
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
        let (line, conversions) = encode(&batch, connection.level, self.limits);
        self.queue.requeue_after(&mut batch, conversions.len());
        let sent = {
            let mut in_flight = connection.in_flight.locked();
            if in_flight.is_broken {
                return Err(batch);
            }
            let sent = self.queue.mark_sent(batch, line.len());
            in_flight.batches.push_back((sent.clone(), conversions));
            sent
        };
        let timed_out = async {
            while sent.is_pending() {
                sleep(LEADER_CHECK).await;
            }
        };
        let writing = async {
            connection.writer.write_all(&line).await?;
            connection.writer.flush().await
        };
        let is_written = tokio::select! {
            biased;
            written = writing => written.is_ok(),
            () = timed_out => false,
            () = replaced(leader, &self.own, &self.metrics) => false,
        };
        if !is_written {
            self.connection = None;
        }
        Ok(())
    }

    async fn connect(&self, leader: u64, address: &str) -> io::Result<LeaderConnection> {
        let mut metrics = self.metrics.clone();
        let node = metrics.borrow_watched().id;
        let opening = async {
            let mut connection = self.network.take(address, leader).await?.keep().await?;
            timeout(self.own.timing.patience(), connection.begin_forwarding(node)).await??;
            io::Result::Ok(connection)
        };
        let Connection { reader, writer, level, .. } = tokio::select! {
            biased;
            opened = opening => opened?,
            _ = metrics.wait_until(|metrics| metrics.current_leader != Some(leader)) => {
                return Err(io::Error::other("the leader has changed"));
            }
        };
        let in_flight = InFlight { batches: VecDeque::new(), queue: Arc::clone(&self.queue), is_broken: false };
        let (in_flight, own) = (Arc::new(Mutex::new(in_flight)), Arc::clone(&self.own));
        let replaced = async move { replaced(leader, &own, &metrics).await };
        let receiving = Task::spawn(receive_all(reader, replaced, Arc::clone(&in_flight)));
        Ok(LeaderConnection { leader, level, writer, in_flight, _receiving: receiving })
    }
}

/// Encodes the first requests of a batch as a line with [`Request::Submit`](super::Request::Submit), for a leader of
/// `level`. Returns one conversion for each of these requests.
fn encode(batch: &PendingBatch, level: u32, limits: Limits) -> (Vec<u8>, Conversions) {
    let (mut line, mut conversions) = (br#"{"submit":["#.to_vec(), Vec::new());
    for work in batch.requests() {
        if line.len() >= MAX_BYTES {
            break;
        }
        if !conversions.is_empty() {
            line.push(b',');
        }
        let adapted = if level < PROGRAM_LEVEL { old_leader::adapt(work, limits) } else { None };
        let (adapted, conversion) = adapted.unzip();
        adapted.map(Work::Operation).as_ref().unwrap_or(work).encode(&mut line);
        conversions.push(conversion);
    }
    line.extend_from_slice(b"]}\n");
    (line, conversions)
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
        if let Some((batch, conversions)) = sent.and_then(|(sent, conversions)| Some((sent.take()?, conversions))) {
            batch.complete(results.into_iter().zip(conversions).map(|(result, conversion)| match conversion {
                Some(convert) => convert(result.into()),
                None => result.into(),
            }));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use kvs_engine::{Completion, Operation, Outcome};

    use super::*;
    use crate::level::{Feature, LEVEL};
    use crate::platform::simulate;
    use crate::queue::Origin;
    use crate::simulation::bank::Script;

    fn queue_of(requests: impl IntoIterator<Item = Work>) -> Queue {
        let queue = Queue::default();
        requests.into_iter().for_each(|work| queue.push(work, Origin::Local, Completion::call(drop)));
        queue
    }

    fn write(key: &str) -> Work {
        Work::Program(Box::new(Script::Write(key.to_owned(), None)))
    }

    #[test]
    fn each_leader_gets_the_form_of_its_level() {
        simulate(0, async {
            let get = Work::Operation(Operation::Get { key: b"k".into() });
            let batch = queue_of([write("k"), get]).next_batch().await.unwrap();
            let line = |level| String::from_utf8(encode(&batch, level, Limits::default()).0).unwrap();
            assert!(include_str!("../../tests/fixtures/messages-3.jsonl").ends_with(&line(LEVEL)));
            assert_eq!(line(2).trim_end(), r#"{"submit":[{"set":{"key":"k","value":"1"}},{"get":{"key":"k"}}]}"#);
        });
    }

    #[test]
    fn an_old_leader_gets_no_reserved_key_and_no_key_of_another_database() {
        simulate(0, async {
            let set = Work::Operation(Operation::Set { key: b"\0kvs/1/k".into(), value: Vec::new() });
            let batch = queue_of([write("k"), write("\0kvs/1/k"), set, write("\0raft/k")]).next_batch().await.unwrap();
            let (line, conversions) = encode(&batch, 1, Limits::default());
            assert!(!String::from_utf8(line).unwrap().contains("/k"));
            let results: Vec<_> = conversions.into_iter().flatten().map(|convert| convert(Ok(Outcome::Done))).collect();
            let refused = Err(Feature::Databases.old_member());
            assert_eq!(results[..3], [Ok(Outcome::Number(1)), refused.clone(), refused]);
            assert!(results[3].is_err());
        });
    }

    #[test]
    fn the_parts_of_a_large_batch_return_to_the_queue_in_their_order() {
        simulate(0, async {
            let queue = queue_of([write(&"k".repeat(MAX_BYTES)), write("a"), write("b")]);
            let mut first = queue.next_batch().await.unwrap();
            let count = encode(&first, LEVEL, Limits::default()).1.len();
            queue.requeue_after(&mut first, count);
            let second = queue.next_batch().await.unwrap();
            queue.requeue(first);
            queue.requeue(second);
            let batches = std::iter::from_fn(|| queue.next_batch().now_or_never().flatten());
            assert_eq!(batches.map(|batch| batch.requests().count()).collect::<Vec<_>>(), [1, 2]);
        });
    }
}

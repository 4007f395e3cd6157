//! Forwards the requests of this member's clients to the leader, and completes them with the leader's responses.
//!
//! Invariants:
//! * if a response is lost, the forwarder resends only the requests that have had no effect, and keeps their order;
//! * no batch goes to a new leader until the outcome of the earlier ones is known, or they have timed out;
//! * no batch uses a new connection until the leader has agreed to refuse the unread batches of the old ones.

use std::io;
use std::sync::{Arc, Mutex};

use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::io::AsyncWriteExt as _;

use super::connection::{Connection, Writer};
use super::in_flight::InFlight;
use super::leader_link::{LEADER_CHECK, LeaderLink};
use super::local_member::LocalMember;
use super::network::Network;
use super::read_link::ReadLink;
use crate::base::lock::Lock as _;
use crate::base::platform;
use crate::base::tasks::{Task, sleep};
use crate::requests::attachments::Attachments;
use crate::requests::frontend::Frontend;
use crate::requests::pending::{MAX_BYTES, PendingBatch};
use crate::requests::programs::Programs;
use crate::requests::work;
use crate::storage::types::Metrics;

/// Sends batches to the current leader, and reconnects when the leader changes.
pub(crate) struct Forwarder {
    own: Arc<LocalMember>,
    network: Arc<Network>,
    frontend: Arc<Frontend>,
    metrics: Metrics,
    programs: Arc<dyn Programs>,
    connection: Option<LeaderConnection>,
}

struct LeaderConnection {
    leader: u64,
    writer: Writer,
    attachments: Attachments,
    in_flight: Arc<Mutex<InFlight>>,
    reads: Arc<ReadLink>,
    _receiving: Task,
}

impl Drop for LeaderConnection {
    fn drop(&mut self) {
        self.reads.close();
        self.in_flight.locked().settle(false);
    }
}

impl Forwarder {
    pub(crate) fn new(
        own: Arc<LocalMember>,
        network: Arc<Network>,
        frontend: Arc<Frontend>,
        metrics: Metrics,
        programs: Arc<dyn Programs>,
    ) -> Self {
        Self { own, network, frontend, metrics, programs, connection: None }
    }

    /// Whether all forwarded batches have ended.
    pub(crate) fn is_idle(&self) -> bool {
        self.connection.as_ref().is_none_or(|connection| connection.in_flight.locked().is_empty())
    }

    /// Closes the connection, because this member is the leader. Returns `false` if forwarded batches remain.
    pub(crate) fn close(&mut self) -> bool {
        if self.is_idle() {
            self.connection = None;
        }
        self.connection.is_none()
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
        let follower = self.metrics.borrow_watched().id;
        connection.reads.send(&mut batch, &*self.programs, follower, self.frontend.store.local.term());
        if batch.is_empty() {
            return Ok(());
        }
        batch.waive_receipts(&self.frontend.queue.open_reads);
        let (line, count) = encode(&batch, &*self.programs, &mut connection.attachments);
        self.frontend.queue.requeue_after(&mut batch, count);
        let sent = {
            let mut in_flight = connection.in_flight.locked();
            if in_flight.is_broken {
                return Err(batch);
            }
            in_flight.push(batch, count, line.len())
        };
        let lost = async {
            while sent.is_pending() && !connection.in_flight.locked().is_broken {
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
            () = lost => false,
        };
        connection.in_flight.locked().is_broken |= !is_written;
        Ok(())
    }

    async fn connect(&self, leader: u64, address: &str) -> io::Result<LeaderConnection> {
        let (own, network, frontend) = (Arc::clone(&self.own), Arc::clone(&self.network), Arc::clone(&self.frontend));
        let (mut metrics, id) = (self.metrics.clone(), platform::random());
        let link = LeaderLink { own, network, frontend, metrics: metrics.clone(), leader, address: address.to_owned() };
        let (Connection { reader, writer, .. }, receipts_term) = tokio::select! {
            biased;
            opened = link.open(Some(id)) => opened?,
            _ = metrics.wait_until(|metrics| metrics.current_leader != Some(leader)) => {
                return Err(io::Error::other("the leader has changed"));
            }
        };
        let (queue, receipts) = (Arc::clone(&self.frontend.queue), Arc::clone(&self.frontend.store.receipts));
        let reads = Arc::new(ReadLink::new(Arc::clone(&queue)));
        let in_flight = Arc::new(Mutex::new(InFlight::new(queue, receipts, id)));
        let receiving =
            Task::spawn(link.receive_all(reader, receipts_term, Arc::clone(&in_flight), Arc::clone(&reads)));
        Ok(LeaderConnection {
            leader,
            writer,
            attachments: Attachments::default(),
            in_flight,
            reads,
            _receiving: receiving,
        })
    }
}

/// Encodes the first requests of a batch as a line with [`Request::Submit`](super::Request::Submit). Returns their number
/// too.
fn encode(batch: &PendingBatch, programs: &dyn Programs, sent: &mut Attachments) -> (Vec<u8>, usize) {
    let mut line = br#"{"submit":["#.to_vec();
    let mut count = 0;
    for (work, waives_receipt) in batch.with_waivers() {
        if line.len() >= MAX_BYTES {
            break;
        }
        if count > 0 {
            line.push(b',');
        }
        if waives_receipt {
            work::encode_without_receipt(work, programs, sent, &mut line);
        } else {
            work::encode(work, programs, sent, &mut line);
        }
        count += 1;
    }
    line.extend_from_slice(b"]}\n");
    (line, count)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use kvs_engine::cache::Evict;
    use kvs_engine::{Action, Completion, Expected, Operation, Program, Work};
    use kvs_protocol::forwarded::{ClientContext, Hold};
    use serde_json::value::RawValue;

    use super::*;
    use crate::base::platform::simulate;
    use crate::requests::pending::Origin;
    use crate::requests::queue::Queue;
    use crate::simulation::bank::{Script, Scripts};

    fn queue_of(requests: impl IntoIterator<Item = Work>) -> Queue {
        let queue = Queue::default();
        requests.into_iter().for_each(|work| queue.push(work, Origin::Local, Completion::call(drop)));
        queue
    }

    fn encode(batch: &PendingBatch) -> (String, usize) {
        let (line, count) = super::encode(batch, &OfClient, &mut Attachments::default());
        (String::from_utf8(line).unwrap(), count)
    }

    fn write(key: &str) -> Work {
        Work::Program(Box::new(Script::Write(key.to_owned(), None)))
    }

    #[test]
    fn a_leader_is_asked_for_the_length_of_a_value() {
        simulate(0, async {
            let length =
                Operation::Update { key: b"k".into(), condition: Expected::Anything, action: Action::ReadLength };
            let (line, _) = encode(&queue_of([Work::Operation(length)]).next_batch().await.unwrap());
            assert!(line.contains("readLength"), "{line}");
        });
    }

    #[test]
    fn programs_and_operations_keep_their_form() {
        simulate(0, async {
            let get = Work::Operation(Operation::Get { key: b"k".into() });
            let batch = queue_of([write("k"), get]).next_batch().await.unwrap();
            assert!(include_str!("../../tests/fixtures/messages-3.jsonl").ends_with(&encode(&batch).0));
        });
    }

    /// Gives an eviction the context of a client, and an attachment.
    struct OfClient;

    impl Programs for OfClient {
        fn encode(&self, program: &dyn Program, attach: &mut dyn FnMut(&str, &[u8])) -> (Box<RawValue>, ClientContext) {
            let (json, context) = Scripts.encode(program, attach);
            if !(program as &dyn std::any::Any).is::<Evict>() {
                return (json, context);
            }
            attach("name", b"text");
            let hold = Some(Hold { id: 9, queues: vec![1], recognizes: false });
            (json, ClientContext { client: Some(7), attempt: None, stamps: Some(vec![41]), hold })
        }

        fn decode(&self, _: &RawValue, _: ClientContext, _: crate::Attached) -> Result<Box<dyn Program>, String> {
            unreachable!("these tests have no leader")
        }

        fn counts_subscribers(&self, _: &dyn Program) -> bool {
            false
        }
    }

    #[test]
    fn the_leader_gets_an_attachment_once() {
        simulate(0, async {
            let works = [(); 2].map(|()| Work::Program(Box::new(Evict::all(vec![b"k".into()]))));
            let (line, _) = encode(&queue_of(works).next_batch().await.unwrap());
            let line = line.replace(r#","stamps":[41],"hold":{"id":9,"queues":[1]}"#, "");
            assert!(include_str!("../../tests/fixtures/messages-9.jsonl").starts_with(&line));
        });
    }

    #[test]
    fn the_leader_gets_the_client_stamps_and_holds() {
        simulate(0, async {
            let work = Work::Program(Box::new(Evict::all(vec![b"k".into()])));
            let batch = queue_of([work]).next_batch().await.unwrap();
            assert!(include_str!("../../tests/fixtures/messages-12.jsonl").starts_with(&encode(&batch).0));
        });
    }

    #[test]
    fn the_parts_of_a_large_batch_return_to_the_queue_in_their_order() {
        simulate(0, async {
            let queue = queue_of([write(&"k".repeat(MAX_BYTES)), write("a"), write("b")]);
            let mut first = queue.next_batch().await.unwrap();
            let count = encode(&first).1;
            queue.requeue_after(&mut first, count);
            let second = queue.next_batch().await.unwrap();
            queue.requeue(first);
            queue.requeue(second);
            let all = queue.next_batch().now_or_never().flatten().unwrap();
            let first_bytes = all.requests().map(|work| match work {
                Work::Program(program) => program.keys().unwrap()[0][0],
                Work::Operation(_) => unreachable!("all requests are programs"),
            });
            assert_eq!((count, first_bytes.collect()), (1, b"kab".to_vec()));
        });
    }
}

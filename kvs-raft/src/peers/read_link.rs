//! `ReadLink` sends reads to the leader on a connection of their own, so that they wait for no commit of other clients,
//! and get no receipt. Only the reads of a client without other pending requests take this way.
//!
//! Invariants:
//! * the reads of a client complete in their order, although their results arrive in any order;
//! * a read that has not completed returns to the queue. It can run again, because the later requests of its client have
//!   [waited](crate::requests::open_reads).

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io::{self, Write as _};
use std::mem::take;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::AsyncWriteExt as _;
use tokio::sync::Notify;

use super::Response;
use super::connection::{Connection, Reader, Writer, receive, unexpected};
use super::in_flight::InFlight;
use crate::base::lock::Lock as _;
use crate::base::tasks::sleep;
use crate::requests::attachments::Attachments;
use crate::requests::pending::{PendingBatch, SentBatch};
use crate::requests::programs::Programs;
use crate::requests::queue::Queue;
use crate::requests::work;
use crate::storage::wire_result::WireResult;

/// How often the link checks for memory.
const MEMORY_CHECK: Duration = Duration::from_millis(2);

pub(super) struct ReadLink {
    queue: Arc<Queue>,
    /// `None` while there is no connection. Reads then take the way of the writes.
    sent: Mutex<Option<SentReads>>,
    has_output: Notify,
}

/// The reads of one connection.
#[derive(Default)]
struct SentReads {
    /// The reads that have not completed, by their number.
    pending: BTreeMap<u64, SentRead>,
    next_number: u64,
    /// The messages that are not written yet.
    output: Vec<u8>,
}

struct SentRead {
    batch: SentBatch,
    /// Whether the read with the previous number is from the same client.
    follows_previous: bool,
    /// A result that waits for the previous read.
    result: Option<WireResult>,
}

impl SentReads {
    /// Stores the result of a read, and takes the reads that may complete now.
    fn receive(&mut self, number: u64, result: WireResult) -> Vec<(SentBatch, WireResult)> {
        if let Some(read) = self.pending.get_mut(&number) {
            read.result = Some(result);
        }
        (number..).map_while(|number| self.take_if_due(number)).collect()
    }

    fn take_if_due(&mut self, number: u64) -> Option<(SentBatch, WireResult)> {
        if self.pending.get(&number)?.follows_previous && self.pending.contains_key(&(number - 1)) {
            return None;
        }
        let result = self.pending.get_mut(&number)?.result.take()?;
        Some((self.pending.remove(&number)?.batch, result))
    }
}

impl ReadLink {
    pub(super) fn new(queue: Arc<Queue>) -> Self {
        Self { queue, sent: Mutex::default(), has_output: Notify::new() }
    }

    /// Takes the reads that can go this way out of a batch, and sends them as one [`Request::Read`](super::Request::Read).
    /// Read `term` from the vote of this member after the batch has left the queue.
    pub(super) fn send(&self, batch: &mut PendingBatch, programs: &dyn Programs, follower: u64, term: u64) {
        let Some(sent) = &mut *self.sent.locked() else { return };
        let clients = batch.split_off_readers(&self.queue.open_reads);
        if clients.is_empty() {
            return;
        }
        let line = encode(&clients, programs, follower, term);
        for (position, read) in clients.into_iter().flat_map(|client| client.into_singles().enumerate()) {
            let batch = self.queue.mark_sent(read, line.len());
            sent.pending.insert(sent.next_number, SentRead { batch, follows_previous: position > 0, result: None });
            sent.next_number += 1;
        }
        sent.output.extend(line);
        self.has_output.notify_one();
    }

    /// Sends and receives until the connection fails. Call [`close`](Self::close) afterwards.
    pub(super) async fn run(&self, connection: Connection, writes: &Mutex<InFlight>) -> io::Result<Infallible> {
        *self.sent.locked() = Some(SentReads::default());
        tokio::select! {
            biased;
            failed = self.write_all(connection.writer) => failed,
            failed = self.receive_all(connection.reader, writes) => failed,
        }
    }

    /// Returns the reads that have not completed to the queue.
    pub(super) fn close(&self) {
        let Some(sent) = self.sent.locked().take() else { return };
        for read in sent.pending.values().rev().filter_map(|read| read.batch.take()) {
            self.queue.requeue(read);
        }
    }

    async fn write_all(&self, mut writer: Writer) -> io::Result<Infallible> {
        loop {
            self.has_output.notified().await;
            let output = self.sent.locked().as_mut().map(|sent| take(&mut sent.output)).unwrap_or_default();
            writer.write_all(&output).await?;
            writer.flush().await?;
        }
    }

    async fn receive_all(&self, mut reader: Reader, writes: &Mutex<InFlight>) -> io::Result<Infallible> {
        let mut line = Vec::new();
        loop {
            match receive(&mut reader, &mut line).await? {
                Response::Read(results) => self.complete(results)?,
                other => return Err(unexpected(other)),
            }
            self.queue.wake();
            // A leader may serve reads while it commits nothing, so these results must not keep a write waiting.
            if !writes.locked().is_awaited() {
                self.queue.restart_timeouts(Duration::ZERO);
            }
            while !self.has_memory() {
                sleep(MEMORY_CHECK).await;
                self.queue.restart_timeouts(Duration::ZERO);
            }
        }
    }

    fn complete(&self, results: Vec<(u64, WireResult)>) -> io::Result<()> {
        for (number, result) in results {
            if result == WireResult::NoLeader {
                return Err(io::Error::other("the receiver of a read is not the leader"));
            }
            let due = self.sent.locked().as_mut().map(|sent| sent.receive(number, result));
            for (read, result) in due.unwrap_or_default() {
                // The read is gone if it has timed out.
                if let Some(read) = read.take() {
                    read.complete([result.into()]);
                }
            }
        }
        Ok(())
    }

    /// Whether there is memory for the next results.
    fn has_memory(&self) -> bool {
        let sent = self.sent.locked();
        sent.as_ref().and_then(|sent| sent.pending.values().next()).is_none_or(|read| read.batch.has_memory())
    }
}

fn encode(clients: &[PendingBatch], programs: &dyn Programs, follower: u64, term: u64) -> Vec<u8> {
    let mut line = Vec::new();
    let mut attachments = Attachments::default();
    write!(line, r#"{{"read":{{"follower":{follower},"term":{term},"clients":["#).expect("a vector accepts all bytes");
    for (position, client) in clients.iter().enumerate() {
        line.extend_from_slice(if position == 0 { b"[" } else { b",[" });
        for (position, read) in client.requests().enumerate() {
            if position > 0 {
                line.push(b',');
            }
            work::encode(read, programs, &mut attachments, &mut line);
        }
        line.push(b']');
    }
    line.extend_from_slice(b"]}}\n");
    line
}

#[cfg(test)]
mod tests {
    use kvs_engine::{Operation, Work};

    use super::*;
    use crate::base::platform::simulate;
    use crate::requests::pending::Origin;
    use crate::simulation::sender::Sender;

    #[test]
    fn a_result_waits_only_for_the_earlier_reads_of_its_own_client() {
        simulate(0, async {
            let queue = Arc::<Queue>::default();
            let link = ReadLink::new(Arc::clone(&queue));
            *link.sent.locked() = Some(SentReads::default());
            let pipeline = Sender::Pipeline(Arc::default());
            let mut results = [&pipeline, &pipeline, &Sender::Client].map(|sender| {
                let (completion, result) = sender.completion();
                queue.push(Work::Operation(Operation::Get { key: b"k".into() }), Origin::Local, completion);
                result
            });
            link.send(&mut queue.next_batch().await.unwrap(), &crate::NoPrograms, 1, 1);

            let mut completed_by = |number| {
                link.complete(vec![(number, WireResult::Missing)]).unwrap();
                results.each_mut().map(|result| result.try_recv().is_ok())
            };
            assert_eq!(completed_by(1), [false, false, false]);
            assert_eq!(completed_by(2), [false, false, true]);
            assert_eq!(completed_by(0), [true, true, false]);
        });
    }
}

//! `ReadLink` sends reads to the leader on a connection of their own, so that they wait for no commit of other clients,
//! and get no receipt. Only the reads of a client without other pending requests take this way.
//!
//! Invariant: a read without a result returns to the queue. It can run again, because the later requests of its client
//! have [waited](crate::requests::open_reads).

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
    /// The level of the leader.
    level: u32,
    /// The reads without a result, by their number.
    pending: BTreeMap<u64, SentBatch>,
    next_number: u64,
    /// The messages that are not written yet.
    output: Vec<u8>,
}

impl ReadLink {
    pub(super) fn new(queue: Arc<Queue>) -> Self {
        Self { queue, sent: Mutex::default(), has_output: Notify::new() }
    }

    /// Takes the reads that can go this way out of a batch, and sends them as one [`Request::Read`](super::Request::Read).
    /// Read `term` from the vote of this member after the batch has left the queue.
    pub(super) fn send(&self, batch: &mut PendingBatch, follower: u64, term: u64) {
        let Some(sent) = &mut *self.sent.locked() else { return };
        let clients = batch.split_off_readers(&self.queue.open_reads);
        if clients.is_empty() {
            return;
        }
        let line = encode(&clients, follower, term, sent.level);
        for read in clients.into_iter().flat_map(PendingBatch::into_singles) {
            sent.pending.insert(sent.next_number, self.queue.mark_sent(read, line.len()));
            sent.next_number += 1;
        }
        sent.output.extend(line);
        self.has_output.notify_one();
    }

    /// Sends and receives until the connection fails. Call [`close`](Self::close) afterwards.
    pub(super) async fn run(&self, connection: Connection, writes: &Mutex<InFlight>) -> io::Result<Infallible> {
        *self.sent.locked() = Some(SentReads { level: connection.level, ..SentReads::default() });
        tokio::select! {
            biased;
            failed = self.write_all(connection.writer) => failed,
            failed = self.receive_all(connection.reader, writes) => failed,
        }
    }

    /// Returns the reads without a result to the queue.
    pub(super) fn close(&self) {
        let Some(sent) = self.sent.locked().take() else { return };
        for read in sent.pending.values().rev().filter_map(SentBatch::take) {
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
            let read = self.sent.locked().as_mut().and_then(|sent| sent.pending.remove(&number));
            // The read is gone if it has timed out.
            if let Some(read) = read.as_ref().and_then(SentBatch::take) {
                read.complete([result.into()]);
            }
        }
        Ok(())
    }

    /// Whether there is memory for the next results.
    fn has_memory(&self) -> bool {
        self.sent.locked().as_ref().and_then(|sent| sent.pending.values().next()).is_none_or(SentBatch::has_memory)
    }
}

fn encode(clients: &[PendingBatch], follower: u64, term: u64, level: u32) -> Vec<u8> {
    let mut line = Vec::new();
    let mut attachments = Attachments::default();
    write!(line, r#"{{"read":{{"follower":{follower},"term":{term},"clients":["#).expect("a vector accepts all bytes");
    for (position, client) in clients.iter().enumerate() {
        line.extend_from_slice(if position == 0 { b"[" } else { b",[" });
        for (position, read) in client.requests().enumerate() {
            if position > 0 {
                line.push(b',');
            }
            work::encode(read, level, &mut attachments, &mut line);
        }
        line.push(b']');
    }
    line.extend_from_slice(b"]}}\n");
    line
}

//! `Outbox` holds the results of the requests that one connection has forwarded, until the leader has sent them.
//!
//! Invariant: while the results exceed [their cap](FORWARDED), the connection's further requests wait in the queue. They run in
//! their order, so the results that fill the outbox never wait for one of these requests.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_engine::lanes::Lane;
use kvs_engine::{Complete, Outcome, Result};
use kvs_memory::caps::FORWARDED;
use tokio::sync::Notify;

use crate::base::lock::Lock as _;
use crate::storage::receipts::Ticket;
use crate::storage::wire_result::WireResult;

/// Results of this size are sent without waiting for the rest of their message.
const PART_BYTES: usize = 256 * 1024;

#[derive(Debug, Default)]
pub(crate) struct Outbox {
    /// The id of the connection, if its sender has asked for receipts. Such a sender also accepts results in parts.
    connection: Option<u64>,
    state: Mutex<State>,
    completed: Notify,
    lane: Lane,
    has_ended: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    /// The number of the request in the first slot.
    first: u64,
    /// For each request, the size of its result once it has run, and the result once it is complete.
    slots: VecDeque<(usize, Option<WireResult>)>,
    bytes: usize,
}

impl Outbox {
    pub(crate) fn new(connection: Option<u64>) -> Self {
        Self { connection, ..Self::default() }
    }

    /// Adds the next request, and returns its number.
    pub(crate) fn add(&self) -> u64 {
        let mut state = self.state.locked();
        state.slots.push_back((0, None));
        state.first + state.slots.len() as u64 - 1
    }

    /// `None` if the request gets no receipt.
    pub(crate) fn ticket(&self, number: u64) -> Option<Ticket> {
        self.connection.map(|connection| Ticket { connection, number })
    }

    /// Records that the sender has lost or replaced the connection. Its queued requests must not run any more.
    pub(crate) fn end(&self) {
        self.has_ended.store(true, Ordering::Release);
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Acquire)
    }

    /// Waits for the next `count` results, or for a part of them.
    pub(crate) async fn take(&self, count: usize) -> Vec<WireResult> {
        let part_bytes = if self.connection.is_some() { PART_BYTES } else { usize::MAX };
        loop {
            if let Some(results) = self.state.locked().take(count, part_bytes) {
                return results;
            }
            self.completed.notified().await;
        }
    }
}

impl State {
    fn take(&mut self, count: usize, part_bytes: usize) -> Option<Vec<WireResult>> {
        let (mut taken, mut bytes) = (0, 0);
        while taken < count && bytes < part_bytes {
            let (result_bytes, Some(_)) = &self.slots[taken] else { return None };
            (taken, bytes) = (taken + 1, bytes + result_bytes);
        }
        (self.first, self.bytes) = (self.first + taken as u64, self.bytes - bytes);
        self.slots.drain(..taken).map(|(_, result)| result).collect()
    }

    fn set(&mut self, number: u64, bytes: usize, result: Option<WireResult>) {
        let slot = &mut self.slots[usize::try_from(number - self.first).expect("the slots are in memory")];
        self.bytes = self.bytes - slot.0 + bytes;
        *slot = (bytes, result);
    }
}

impl Complete for Outbox {
    fn complete(&self, number: u64, result: Result<Outcome>) {
        let bytes = result.as_ref().map_or(0, Outcome::value_bytes);
        self.state.locked().set(number, bytes, Some(result.into()));
        self.completed.notify_one();
    }

    fn lane(&self) -> Option<&Lane> {
        Some(&self.lane)
    }

    fn has_memory(&self) -> bool {
        self.connection.is_none() || self.has_ended() || self.state.locked().bytes < FORWARDED.bytes()
    }

    fn charge(&self, number: u64, bytes: usize) {
        self.state.locked().set(number, bytes, None);
    }
}

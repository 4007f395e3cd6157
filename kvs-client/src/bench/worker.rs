//! Sends the requests of one benchmark connection and receives their responses, in two concurrent loops.
//!
//! Invariants: the sender waits for responses only if the window is full. The n-th response belongs to the n-th request
//! in flight. No `RefCell` borrow is held across an `await`.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Instant;

use kvs_protocol::ClientError;
use tokio::sync::Notify;

use super::plan::Requests;
use super::stats::{Sent, Stats};
use crate::arguments::BenchFlags;
use crate::connection::{Connection, Receiver, Sender, broken};
use crate::error::Error;

/// Open loop: the maximum number of requests in flight on a connection. Further due requests wait, which adds to their
/// latency.
const OPEN_WINDOW: u32 = 1_024;

/// The state of a connection. In an open loop, `due` holds the times of the due requests. In a closed loop it is empty,
/// because a request is due as soon as the window has room.
#[derive(Default)]
pub(super) struct Worker {
    due: RefCell<VecDeque<Instant>>,
    in_flight: RefCell<VecDeque<Sent>>,
    /// The maximum number of requests in flight.
    window: usize,
    is_open_loop: bool,
    ended: Cell<bool>,
    /// Wakes the sender: a request is due, or a response made room in the window.
    to_send: Notify,
    /// Wakes the receiver: a request was sent.
    to_receive: Notify,
}

impl Worker {
    pub(super) fn new(flags: &BenchFlags) -> Self {
        let window = if flags.rate.is_some() { OPEN_WINDOW } else { flags.pipeline };
        Self { window: window as usize, is_open_loop: flags.rate.is_some(), ..Self::default() }
    }

    /// Adds a due request. Returns `false` and drops the request if `limit` requests are waiting.
    pub(super) fn push_due(&self, due: Instant, limit: usize) -> bool {
        let mut queue = self.due.borrow_mut();
        if queue.len() >= limit {
            return false;
        }
        queue.push_back(due);
        self.to_send.notify_one();
        true
    }

    /// Stops sending. Returns the number of requests that were due and will not be sent.
    pub(super) fn end(&self) -> u64 {
        self.ended.set(true);
        self.to_send.notify_one();
        self.to_receive.notify_one();
        self.due.take().len() as u64
    }

    /// The due time of the next request, if it can be sent now.
    fn next_due(&self) -> Option<Instant> {
        if self.ended.get() || self.in_flight.borrow().len() >= self.window {
            return None;
        }
        if self.is_open_loop { self.due.borrow_mut().pop_front() } else { Some(Instant::now()) }
    }

    /// Sends and receives until the worker is stopped and all responses have arrived.
    pub(super) async fn run(
        self: Rc<Self>,
        connection: Connection,
        mut requests: Requests,
        stats: Rc<RefCell<Stats>>,
    ) -> Result<(), Error> {
        let Connection { mut sender, mut receiver, place, .. } = connection;
        let result = tokio::try_join!(self.send(&mut sender, &mut requests), self.receive(&mut receiver, &stats));
        result.map(|_| ()).map_err(|error| broken(place, &error, "the benchmark was aborted"))
    }

    async fn send(&self, sender: &mut Sender, requests: &mut Requests) -> Result<(), ClientError> {
        loop {
            let mut has_sent = false;
            while let Some(due) = self.next_due() {
                let (request, reads) = requests.next();
                sender.send(&request).await?;
                self.in_flight.borrow_mut().push_back(Sent { due, sent: Instant::now(), reads });
                // Wake the receiver after each request, not after the whole burst. A server stops reading requests
                // while its responses are unread, so the sender could otherwise block forever.
                self.to_receive.notify_one();
                has_sent = true;
            }
            if has_sent {
                sender.flush().await?;
            }
            if self.ended.get() {
                return Ok(());
            }
            self.to_send.notified().await;
        }
    }

    async fn receive(&self, receiver: &mut Receiver, stats: &RefCell<Stats>) -> Result<(), ClientError> {
        loop {
            if self.in_flight.borrow().is_empty() {
                if self.ended.get() {
                    return Ok(());
                }
                self.to_receive.notified().await;
                continue;
            }
            let response = receiver.receive().await?;
            let request = self.in_flight.borrow_mut().pop_front().expect("a response belongs to a request in flight");
            stats.borrow_mut().record(request, Instant::now(), response.body.err().map(|error| error.code));
            self.to_send.notify_one();
        }
    }
}

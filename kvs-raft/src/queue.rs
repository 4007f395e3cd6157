//! `Queue`: the operations of clients that the thread of the replication has not taken yet.
//!
//! Invariant: operations leave the queue in the order in which they came.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_engine::{Completion, Error, Operation, Outcome, Result};
use openraft::Instant as _;
use serde_json::value::{RawValue, to_raw_value};
use tokio::sync::Notify;

use crate::busy::{BusyKeys, Write};
use crate::tasks::Instant;

/// The most operations and bytes of one log entry.
const MOST_OPERATIONS: usize = 1024;
const MOST_BYTES: usize = 256 * 1024;

/// Operations for one log entry, and the completions for their results.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) operations: Vec<Box<RawValue>>,
    waiting: Vec<(Completion, Write)>,
    bytes: usize,
    /// Whether it can be sent again without a change of the result.
    pub(crate) only_reads: bool,
    pub(crate) since: Instant,
    /// Whether the last attempt to send it found no leader.
    pub(crate) is_back: bool,
    /// Its place in the queue.
    number: u64,
}

impl Group {
    fn new(number: u64) -> Self {
        Self {
            operations: Vec::new(),
            waiting: Vec::new(),
            bytes: 0,
            only_reads: true,
            since: Instant::now(),
            is_back: false,
            number,
        }
    }

    /// Completes each operation with its result.
    pub(crate) fn answer(self, results: Vec<Result<Outcome>>) {
        for ((completion, write), result) in self.waiting.into_iter().zip(results) {
            // First, because the client may send its next request at once.
            drop(write);
            completion.complete(result);
        }
    }

    /// Answers all operations with the same error.
    pub(crate) fn refuse(self, error: &Error) {
        let results = self.waiting.iter().map(|_| Err(error.clone())).collect();
        self.answer(results);
    }
}

/// A group on its way through the log, until it is answered or times out.
#[derive(Debug, Clone)]
pub(crate) struct Ticket(Arc<Mutex<Option<Group>>>);

impl Ticket {
    /// Takes the group in order to answer it; `None` if it was answered already.
    pub(crate) fn take(&self) -> Option<Group> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take()
    }
}

/// A value that was read, and that may be shown once the member has made sure that it still leads this term.
pub(crate) struct Read {
    pub(crate) term: u64,
    pub(crate) key: Vec<u8>,
    /// The writes of the key before the read; see [`BusyKeys::writes_so_far`].
    pub(crate) writes: u64,
    pub(crate) result: Result<Outcome>,
    pub(crate) completion: Completion,
    /// Counts the read until it is dropped.
    pub(crate) unconfirmed: Arc<()>,
}

#[derive(Default)]
struct State {
    groups: VecDeque<Group>,
    reads: Vec<Read>,
    /// Groups that have left the queue, the oldest first.
    sent: VecDeque<(Instant, Ticket)>,
    next_number: u64,
    is_closed: bool,
}

#[derive(Default)]
pub(crate) struct Queue {
    state: Mutex<State>,
    pub(crate) busy: BusyKeys,
    group_came: Notify,
    read_came: Notify,
}

impl Queue {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds an operation, which may handle this many bytes of values that it does not contain. It waits for
    /// [`kick`](Self::kick).
    pub(crate) fn push(&self, operation: &Operation, more_bytes: usize, completion: Completion) {
        // Without the lock, because it takes most of the time.
        let text = to_raw_value(operation).expect("keys, values and numbers can be written as JSON");
        let write = self.busy.begin(operation);
        let mut state = self.lock();
        if state.is_closed {
            drop(state);
            return completion.complete(Err(Error::Closed));
        }
        let is_full = |group: &Group| group.operations.len() >= MOST_OPERATIONS || group.bytes >= MOST_BYTES;
        if state.groups.back().is_none_or(is_full) {
            state.next_number += 1;
            let group = Group::new(state.next_number);
            state.groups.push_back(group);
        }
        let group = state.groups.back_mut().expect("it was added above");
        group.bytes += text.get().len() + more_bytes;
        group.only_reads &= matches!(operation, Operation::Get { .. });
        group.operations.push(text);
        group.waiting.push((completion, write));
    }

    /// Puts a group back to its place, after a change of the leader.
    pub(crate) fn put_back(&self, mut group: Group) {
        group.is_back = true;
        let mut state = self.lock();
        if state.is_closed {
            drop(state);
            return group.refuse(&Error::Closed);
        }
        let place = state.groups.partition_point(|other| other.number < group.number);
        state.groups.insert(place, group);
        drop(state);
        self.kick();
    }

    pub(crate) fn kick(&self) {
        self.group_came.notify_one();
    }

    /// Waits for the next group; `None` once the queue is closed.
    pub(crate) async fn next(&self) -> Option<Group> {
        loop {
            {
                let mut state = self.lock();
                if let Some(group) = state.groups.pop_front() {
                    return Some(group);
                }
                if state.is_closed {
                    return None;
                }
            }
            self.group_came.notified().await;
        }
    }

    /// Lets a group wait for its results, but not for ever.
    pub(crate) fn send(&self, group: Group) -> Ticket {
        let ticket = Ticket(Arc::new(Mutex::new(Some(group))));
        self.lock().sent.push_back((Instant::now(), ticket.clone()));
        ticket
    }

    /// Answers groups that have waited for longer than that: most members are gone, or the leader hangs.
    pub(crate) fn expire(&self, patience: Duration) {
        let mut expired = Vec::new();
        {
            let mut state = self.lock();
            while state.sent.front().is_some_and(|(since, _)| since.elapsed() > patience) {
                expired.extend(state.sent.pop_front().and_then(|(_, ticket)| ticket.take()));
            }
        }
        for group in expired {
            let error = if group.only_reads { Error::NoLeader } else { Error::OutcomeUnknown };
            group.refuse(&error);
        }
    }

    pub(crate) fn push_read(&self, read: Read) {
        let mut state = self.lock();
        if state.is_closed {
            drop(state);
            return read.completion.complete(Err(Error::Closed));
        }
        state.reads.push(read);
        drop(state);
        self.read_came.notify_one();
    }

    /// Waits for reads and takes all of them; `None` once the queue is closed.
    pub(crate) async fn next_reads(&self) -> Option<Vec<Read>> {
        loop {
            {
                let mut state = self.lock();
                if !state.reads.is_empty() {
                    return Some(std::mem::take(&mut state.reads));
                }
                if state.is_closed {
                    return None;
                }
            }
            self.read_came.notified().await;
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.lock().is_closed
    }

    /// Answers the groups that were sent, when the member has stopped.
    pub(crate) fn end(&self) {
        let sent = std::mem::take(&mut self.lock().sent);
        sent.into_iter().filter_map(|(_, ticket)| ticket.take()).for_each(|group| group.refuse(&Error::OutcomeUnknown));
    }

    /// Refuses what is left, and everything that comes later.
    pub(crate) fn close(&self) {
        let (groups, reads) = {
            let mut state = self.lock();
            state.is_closed = true;
            (std::mem::take(&mut state.groups), std::mem::take(&mut state.reads))
        };
        groups.into_iter().for_each(|group| group.refuse(&Error::Closed));
        reads.into_iter().for_each(|read| read.completion.complete(Err(Error::Closed)));
        self.group_came.notify_one();
        self.read_came.notify_one();
    }
}

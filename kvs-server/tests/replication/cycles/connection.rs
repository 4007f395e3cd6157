//! `Connection`: sends pipelines of transactions to one member, and records them in a shared `Recording`.
//!
//! Invariants: every transaction that may have been sent is recorded, and none is sent twice.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kvs_testing::list_append::{Element, Key, Transaction};
use kvs_testing::resp::{self, Client, Reply, ok};

use super::request::{Form, Request, with_keys};
use crate::replication::group::Members;

/// The observations of all connections. No I/O happens under its locks.
#[derive(Default)]
pub(super) struct Recording {
    clock: AtomicU64,
    pub(super) history: Mutex<Vec<Transaction>>,
    /// The number of committed transactions of each form.
    pub(super) commits: Mutex<BTreeMap<Form, usize>>,
    /// The number of error replies and broken connections, by member and message.
    pub(super) errors: Mutex<BTreeMap<(usize, String), usize>>,
}

impl Recording {
    pub(super) fn now(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::SeqCst)
    }
}

pub(super) struct Connection<'a> {
    recording: &'a Recording,
    member: usize,
    number: u64,
    /// `None` after the connection broke.
    client: Option<Client>,
}

impl<'a> Connection<'a> {
    pub(super) fn open(recording: &'a Recording, members: &Members, member: usize) -> Option<Self> {
        let client = Client::try_connect(members.addrs[member])?;
        Some(Self { recording, member, number: recording.now(), client: Some(client) })
    }

    pub(super) fn is_open(&self) -> bool {
        self.client.is_some()
    }

    /// Sends all requests, `gap` apart, before it reads a reply. Returns whether all have committed.
    pub(super) fn pipeline(&mut self, requests: &mut [Request], gap: Duration) -> bool {
        let times: Vec<u64> = requests.iter().map(|_| self.recording.now()).collect();
        let requests_of_packet = if gap.is_zero() { requests.len() } else { 1 };
        for packet in requests.chunks(requests_of_packet) {
            self.send(packet.iter().flat_map(|request| &request.commands));
            std::thread::sleep(gap);
        }

        let mut have_committed = true;
        for (request, sent) in requests.iter_mut().zip(times) {
            have_committed &= self.record(request, sent);
        }
        have_committed
    }

    /// Watches and reads keys, and writes the first one back with one more element. Like a library that pipelines
    /// `WATCH`, it continues if `WATCH` is refused. Returns whether the write has committed.
    pub(super) fn append_with_watch(&mut self, keys: &[Key], element: Element) -> bool {
        let mut read = Request::mget(keys);
        let sent = self.recording.now();
        self.send([&with_keys("WATCH", keys), &read.commands[0]]);
        let watch_reply = self.receive();

        if !self.record(&mut read, sent) {
            self.send([&with_keys("UNWATCH", &[])]);
            self.receive();
            return false;
        }

        let has_committed = self.pipeline(&mut [Request::write_back(read.operations, element)], Duration::ZERO);
        assert!(!has_committed || watch_reply == Some(ok()), "EXEC committed after WATCH returned {watch_reply:?}");
        has_committed
    }

    fn send<'c>(&mut self, commands: impl IntoIterator<Item = &'c Vec<String>>) {
        let bytes: Vec<u8> = commands.into_iter().flat_map(|words| resp::command(words)).collect();
        if let Some(client) = &mut self.client {
            // If the connection broke, `receive` reports it.
            let _ = client.stream.write_all(&bytes);
        }
    }

    fn receive(&mut self) -> Option<Reply> {
        let reply = self.client.as_mut()?.reply();
        if reply.is_none() {
            self.client = None;
        }
        if let Some(message) = reply.as_ref().map_or(Some("the connection broke"), resp::error) {
            *self.recording.errors.lock().unwrap().entry((self.member, message.to_owned())).or_default() += 1;
        }
        reply
    }

    /// Receives the replies to a request, and adds it to the history. Returns whether it has committed.
    fn record(&mut self, request: &mut Request, sent: u64) -> bool {
        let mut reply = None;
        for _ in &request.commands {
            reply = self.receive();
        }

        let outcome = request.complete(reply, self.recording.now());
        let transaction =
            Transaction { connection: self.number, sent, outcome, operations: request.operations.clone() };
        let has_committed = transaction.acknowledged().is_some();
        self.recording.history.lock().unwrap().push(transaction);
        if has_committed {
            *self.recording.commits.lock().unwrap().entry(request.form).or_default() += 1;
        }
        has_committed
    }
}

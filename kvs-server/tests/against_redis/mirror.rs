//! `Mirror`: a connection to a member and one to Redis, which get the same commands. It separates their messages from
//! their replies.
//!
//! Invariant: after the last subscription has ended, both connections have received the same messages.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::connection::{Command, Connection, Frame};
use crate::support::until;

/// The prefixes of `SUBSCRIBE` and `UNSUBSCRIBE` for channels, patterns and shard channels.
pub(super) const PREFIXES: [&str; 3] = ["", "P", "S"];

/// One of the two connections.
pub(super) struct Side {
    connection: Connection,
    /// The reply to `CLIENT ID`.
    pub(super) id: i64,
    /// The messages since their last comparison.
    messages: Vec<Frame>,
}

impl Side {
    fn open(addr: SocketAddr, name: &str, protocol: usize) -> Self {
        let mut connection = Connection::open(addr);
        connection.ask(&Command::of(&format!("HELLO {protocol} SETNAME {name}")));
        let id = connection.ask(&Command::of("CLIENT ID")).number().unwrap();
        Self { connection, id, messages: Vec::new() }
    }

    /// Sends a command, and returns its reply. Repeats it while the group has no leader.
    pub(super) fn ask(&mut self, command: &Command) -> Frame {
        until("the group has a leader", || {
            self.send(command);
            let reply = self.reply().unwrap_or_else(|| panic!("no reply to {command}"));
            (!reply.head.starts_with(b"-LOADING")).then_some(reply)
        })
    }

    pub(super) fn send(&mut self, command: &Command) {
        self.connection.send(command);
    }

    /// The next reply or confirmation; `None` if the connection is closed. Keeps the messages before it.
    pub(super) fn reply(&mut self) -> Option<Frame> {
        loop {
            let frame = self.connection.read()?;
            if !is_message(&frame) {
                return Some(frame);
            }
            self.messages.push(frame);
        }
    }

    /// The confirmations of a command. Their names are sorted, because Redis ends all subscriptions in any order.
    fn confirmations(&mut self, command: &Command, count: usize) -> Vec<Frame> {
        self.send(command);
        let mut frames: Vec<_> = (0..count).map(|_| self.reply().expect("the connection stays open")).collect();
        if command.0.len() == 1 && frames.iter().all(|frame| frame.items.len() == 3) {
            let mut names: Vec<_> = frames.iter().map(|frame| frame.items[1].clone()).collect();
            names.sort();
            for (frame, name) in frames.iter_mut().zip(names) {
                frame.items[1] = name;
            }
        }
        frames
    }

    /// Removes the messages. Each has its own text, and its copies for several patterns come in any order.
    fn take_messages(&mut self) -> Vec<Frame> {
        let mut messages = std::mem::take(&mut self.messages);
        messages.chunk_by_mut(|one, next| one.items.last() == next.items.last()).for_each(<[Frame]>::sort);
        messages
    }
}

fn is_message(frame: &Frame) -> bool {
    frame.items.first().is_some_and(|kind| matches!(&kind.payload[..], b"message" | b"pmessage" | b"smessage"))
}

fn lines(frames: &[Frame]) -> Vec<String> {
    frames.iter().map(ToString::to_string).collect()
}

pub(super) struct Mirror {
    /// The connection to Redis, and that to the member.
    pub(super) sides: [Side; 2],
    pub(super) protocol: usize,
    /// The subscribed names, for each of `PREFIXES`.
    subscriptions: [BTreeSet<Vec<u8>>; PREFIXES.len()],
    /// The number of messages that were compared.
    pub(super) compared_messages: usize,
}

impl Mirror {
    /// Connects to Redis and to a member, in this order.
    pub(super) fn open(addrs: [SocketAddr; 2], name: &str, protocol: usize) -> Self {
        let sides = addrs.map(|addr| Side::open(addr, name, protocol));
        Self { sides, protocol, subscriptions: Default::default(), compared_messages: 0 }
    }

    /// The replies of Redis and of the member.
    pub(super) fn ask(&mut self, command: &Command) -> [Frame; 2] {
        self.sides.each_mut().map(|side| side.ask(command))
    }

    /// `kind` is an index of `PREFIXES`.
    pub(super) fn subscribe(&mut self, kind: usize, names: &[&[u8]]) {
        // After a confirmation, the member has applied all earlier messages, so the subscription gets none of them.
        for command in ["SUBSCRIBE", "UNSUBSCRIBE"] {
            self.compare_confirmations(command, &[b"unused"], 1);
        }
        self.subscriptions[kind].extend(names.iter().map(|name| name.to_vec()));
        self.compare_confirmations(&format!("{}SUBSCRIBE", PREFIXES[kind]), names, names.len());
    }

    /// Without names, ends all subscriptions of this kind.
    pub(super) fn unsubscribe(&mut self, kind: usize, names: &[&[u8]]) {
        let subscribed = &mut self.subscriptions[kind];
        let confirmations = if names.is_empty() { subscribed.len().max(1) } else { names.len() };
        subscribed.retain(|name| !names.is_empty() && !names.contains(&&name[..]));
        self.compare_confirmations(&format!("{}UNSUBSCRIBE", PREFIXES[kind]), names, confirmations);
        if self.subscriptions.iter().all(BTreeSet::is_empty) {
            self.compare_messages();
        }
    }

    pub(super) fn unsubscribe_from_all(&mut self) {
        for kind in 0..PREFIXES.len() {
            if !self.subscriptions[kind].is_empty() {
                self.unsubscribe(kind, &[]);
            }
        }
    }

    /// Waits until the member has sent as many messages as Redis, and compares them.
    pub(super) fn await_messages(&mut self) {
        until("the messages of Redis arrive", || {
            self.ask(&Command::of("PING"));
            let [redis, ours] = &self.sides;
            (ours.messages.len() >= redis.messages.len()).then_some(())
        });
        self.compare_messages();
    }

    fn compare_confirmations(&mut self, command: &str, names: &[&[u8]], count: usize) {
        let command = names.iter().fold(Command::of(command), Command::and);
        let [redis, ours] = self.sides.each_mut().map(|side| lines(&side.confirmations(&command, count)));
        assert_eq!(redis, ours, "the confirmations of {command}, in Redis and here");
    }

    fn compare_messages(&mut self) {
        let [redis, ours] = self.sides.each_mut().map(|side| lines(&side.take_messages()));
        assert_eq!(redis, ours, "the messages in Redis and here");
        self.compared_messages += redis.len();
    }
}

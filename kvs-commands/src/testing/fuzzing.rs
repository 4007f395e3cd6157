//! Checks a session on arbitrary bytes. The model gets all bytes at once, and runs each command by its row, as a follower
//! does. The tested connection gets the bytes in pieces, and takes every fast path of `session/plain.rs`.
#![cfg_attr(not(fuzzing), expect(unreachable_pub, reason = "only the build for fuzzers exports it"))]

use kvs_engine::database::split;
use kvs_engine::{Action, Backend, Expected, Expiry, Kind, KvsEngine, Operation, PlainSet, Scan};
use kvs_protocol::resp::{ProtocolError, Splitter, Words};

use super::connection::{Connection, Route};
use super::host::Store;
use crate::{Accepted, Command, Request, table};

/// The longest command, in bytes. It is short, so that fuzz inputs can exceed it.
const MAX_COMMAND_BYTES: usize = 2048;
/// An input ends once its replies exceed this size, in bytes, so that it takes little time and memory.
const MAX_OUTPUT_BYTES: usize = 1024 * 1024;
/// These commands run, but their results depend on random numbers, the system clock or the cache of scripts.
/// The order of a large hash or set is random, and so is the order in which patterns get a message. An entry is the
/// beginning of a name.
#[rustfmt::skip]
const UNREPEATABLE: &[&str] = &[
    "randomkey", "hrandfield", "srandmember", "zrandmember", "spop", "time", "client|info", "client|list", "eval",
    "script", "hgetall", "hkeys", "hvals", "hscan", "sscan", "zscan", "smembers", "sinter", "sunion", "sdiff", "sort",
    "memory", "psubscribe",
];

/// Runs RESP input twice, and returns whether the results could be compared. The first byte determines how many bytes
/// arrive at a time.
///
/// # Panics
/// The replies, the protocol errors or the stored keys differ.
pub fn check_session(input: &[u8]) -> bool {
    let Some((&piece_bytes, bytes)) = input.split_first() else { return false };
    let (mut model, mut tested) = (Run::new(Route::Forwarded), Run::new(Route::Direct));
    let results = (model.feed(bytes, bytes.len()), tested.feed(bytes, piece_bytes.into()));
    if model.is_repeatable {
        assert_eq!(results.0, results.1);
        assert!(model.out == tested.out, "{}\n{}", model.out.escape_ascii(), tested.out.escape_ascii());
        assert_eq!(model.content(), tested.content());
    }
    model.is_repeatable
}

/// Pushes an element to the list at a stored key.
///
/// # Errors
/// The error of the engine.
#[cfg(fuzzing)]
pub fn push(engine: &impl Backend, stored: &[u8]) -> kvs_engine::Result<kvs_engine::Outcome> {
    let (database, key) = split(stored);
    let command = Command::new(table::named("rpush"), database, &[b"rpush", key, &[b'e'; 1000]]);
    let batch = crate::Batch::of_command(command, kvs_protocol::resp::Version::Two, std::sync::Arc::default());
    super::host::run_batch(engine, batch)
}

struct Run {
    store: Store,
    connection: Connection,
    has_fast_paths: bool,
    is_repeatable: bool,
    out: Vec<u8>,
}

impl Run {
    fn new(route: Route) -> Self {
        let store = Store::new();
        let connection = Connection::new(&store, route);
        Self { store, connection, has_fast_paths: route == Route::Direct, is_repeatable: true, out: Vec::new() }
    }

    fn feed(&mut self, bytes: &[u8], piece_bytes: usize) -> Result<(), ProtocolError> {
        let (mut splitter, mut arrived) = (Splitter::default(), Vec::new());
        for piece in bytes.chunks(piece_bytes.max(1)) {
            arrived.extend_from_slice(piece);
            while self.out.len() <= MAX_OUTPUT_BYTES {
                if let Some(end) = self.has_fast_paths.then(|| self.run_leading(&arrived)).flatten() {
                    splitter = Splitter::default();
                    arrived.drain(..end);
                    self.connection.write_messages(&mut self.out);
                    continue;
                }
                let Some((end, ())) = splitter.next(&arrived, MAX_COMMAND_BYTES, |words| self.run(words))? else {
                    break;
                };
                arrived.drain(..end);
            }
        }
        Ok(())
    }

    /// Runs a SET from the input buffer; returns the end of the command.
    fn run_leading(&mut self, input: &[u8]) -> Option<usize> {
        let (session, Store { engine, clock, .. }) = (self.connection.session(), &self.store);
        let input = &input[..input.len().min(MAX_COMMAND_BYTES)];
        let (PlainSet { key, value, lifetime_ms }, end) = session.leading_sets(input).0.next()?;
        match lifetime_ms {
            Some(time) => {
                let action = Action::Set { value: value.to_vec(), expiry: Expiry::At(clock.now() + time.get()) };
                engine.execute(Operation::Update { key: key.to_vec(), condition: Expected::Anything, action }).ok()?;
            }
            None => engine.set(key, value).ok()?,
        }
        self.out.extend_from_slice(b"+OK\r\n");
        Some(end)
    }

    fn run(&mut self, words: Option<Words>) {
        let Some(mut accepted) = self.connection.accept(words.clone()) else { return };
        let words: Vec<&[u8]> = words.into_iter().flatten().collect();
        if let Some(Ok(row)) = words.first().map(|_| table::find(&words)) {
            self.is_repeatable &= !UNREPEATABLE.iter().any(|start| row.name.starts_with(start));
            if !self.has_fast_paths && accepted.format.is_plain_value() {
                let database = split(accepted.request.first_key().expect("a verb has a key")).0;
                let request = Request::Command(Command::new(row, database, &words));
                accepted = Accepted { request, format: self.connection.session().format(), ..accepted };
            }
        }
        if let Request::Refused(failure) = &accepted.request {
            assert!(failure.text.len() < MAX_COMMAND_BYTES, "{}", failure.text);
        }
        self.connection.reply(accepted, &mut self.out);
    }

    /// The first page of all keys. Leaves out the values of collections, which contain random ids.
    fn content(&self) -> Vec<(kvs_engine::Entry, Kind)> {
        let (page, kinds) = self.store.engine.scan_kinds(None, &Scan::default()).expect("memory can be read");
        let mut content: Vec<_> = page.entries.into_iter().zip(kinds).collect();
        content.iter_mut().filter(|(_, kind)| *kind != Kind::String).for_each(|(entry, _)| entry.value = None);
        content
    }
}

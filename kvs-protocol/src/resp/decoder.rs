//! `Decoder`: decodes requests from the bytes of one connection.
//!
//! Invariants: a command with many keys becomes one request for each key, and the caller takes them one at a time, so
//! its limits hold; the bytes of the command stay in place until its last key is taken.

use std::sync::Arc;

use super::clients::Client;
use super::frame::{ProtocolError, Seen, Words};
use super::outcome::{Each, Read, invalid};
use super::read;
use super::reply::Reply;
use super::transaction::{Queue, refuse_all_keys};
use super::unsupported::Missing;
use crate::limits::MAX_TRANSACTION_BYTES;
use crate::request::Verb;
use crate::response::WireError;

/// Decodes the requests of one connection.
#[derive(Debug)]
pub struct Decoder {
    seen: Seen,
    mode: Mode,
    client: Arc<Client>,
}

/// What the next bytes are.
#[derive(Debug)]
enum Mode {
    /// A command.
    Command,
    /// The command with many keys that is being processed.
    Keys(Open),
    /// A command between MULTI and EXEC.
    Transaction(Queue),
}

/// A command with many keys.
#[derive(Debug, Clone, Copy)]
struct Open {
    each: Each,
    /// The position of its next key.
    at: usize,
    /// The number of keys that are not taken yet.
    left: usize,
    /// The total number of keys.
    total: usize,
    /// The position after the command.
    end: usize,
}

/// The next step for the caller.
#[derive(Debug, PartialEq, Eq)]
pub struct Step {
    /// How many bytes the caller must remove now.
    pub taken_bytes: usize,
    /// What to do.
    pub what: What,
}

/// The action for the caller.
#[derive(Debug, PartialEq, Eq)]
pub enum What {
    /// A command without words, which needs no response.
    Nothing,
    /// Run this request, and encode the response in this format.
    Ask(Verb, Reply),
    /// Like [`Ask`](Self::Ask), but read no further input.
    Last(Verb, Reply),
    /// Send this error in order. The connection stays open.
    Refuse(WireError),
    /// Like [`Refuse`](Self::Refuse), for something of Redis that this server does not have.
    Unsupported(Missing, WireError),
}

impl Decoder {
    /// A decoder for the connection with this number.
    #[must_use]
    pub fn new(connection: u64) -> Self {
        Self::of_client(Arc::new(Client::new(connection)))
    }

    /// A decoder for this client.
    #[must_use]
    pub fn of_client(client: Arc<Client>) -> Self {
        Self { seen: Seen::default(), mode: Mode::Command, client }
    }

    /// The next request; `None` if more bytes must arrive. `bytes` are the received bytes that are not removed yet. A
    /// command has at most `limit_bytes`, and a transaction three times as many, up to [`MAX_TRANSACTION_BYTES`].
    ///
    /// # Errors
    /// The input is not valid RESP. No further input can be decoded.
    pub fn next(&mut self, bytes: &[u8], limit_bytes: usize) -> Result<Option<Step>, ProtocolError> {
        match self.mode {
            Mode::Keys(open) => return Ok(Some(self.take_key(open, bytes))),
            Mode::Command | Mode::Transaction(_) => {}
        }
        let Some(end) = self.seen.end(bytes, limit_bytes)? else { return Ok(None) };
        self.seen = Seen::default();
        let read = read::command(Words::of(&bytes[..end]), self.client.number);
        if matches!(self.mode, Mode::Transaction(_)) {
            let transaction_bytes = limit_bytes.max(MAX_TRANSACTION_BYTES.min(limit_bytes.saturating_mul(3)));
            return Ok(Some(self.take_in_transaction(read, end, transaction_bytes)));
        }
        let what = match read {
            Read::Nothing => What::Nothing,
            Read::Ask(verb, reply) => What::Ask(verb, reply),
            Read::Last(verb, reply) => What::Last(verb, reply),
            Read::Refuse(error) | Read::Wrong(error) => What::Refuse(error),
            Read::Unsupported(missing, error) => What::Unsupported(missing, error),
            Read::Library(name) => self.set_library(name),
            Read::Multi => {
                self.mode = Mode::Transaction(Queue::default());
                What::Ask(Verb::Ping, Reply::Word("OK"))
            }
            Read::Exec => What::Refuse(invalid("EXEC without MULTI")),
            Read::Discard => What::Refuse(invalid("DISCARD without MULTI")),
            Read::Each(each, keys) => {
                let left = keys.left();
                let open = Open { each, at: keys.place(), left, total: left, end };
                return Ok(Some(self.take_key(open, bytes)));
            }
        };
        Ok(Some(Step { taken_bytes: end, what }))
    }

    /// Queues a command of `taken_bytes`, or ends the transaction.
    fn take_in_transaction(&mut self, read: Read<'_>, taken_bytes: usize, limit_bytes: usize) -> Step {
        let mut queue = match std::mem::replace(&mut self.mode, Mode::Command) {
            Mode::Transaction(queue) => queue,
            _ => Queue::default(),
        };
        let finish = |(verb, reply)| Step { taken_bytes, what: What::Ask(verb, reply) };
        let what = match read {
            Read::Exec => return finish(queue.exec()),
            Read::Discard => return finish((Verb::Unwatch, Reply::Word("OK"))),
            Read::Ask(verb, Reply::Reset) => return finish((verb, Reply::Reset)),
            Read::Nothing => What::Nothing,
            Read::Last(verb, reply) => What::Last(verb, reply),
            // A token is never queued.
            Read::Ask(verb @ Verb::Auth { .. }, reply) => What::Ask(verb, reply),
            Read::Multi => What::Refuse(invalid("MULTI calls can not be nested")),
            Read::Ask(Verb::Watch { .. }, _) => What::Refuse(invalid("WATCH inside MULTI is not allowed")),
            Read::Library(name) => self.set_library(name),
            Read::Refuse(error) => {
                queue.is_broken = true;
                What::Refuse(error)
            }
            Read::Unsupported(missing, error) => {
                queue.is_broken = true;
                What::Unsupported(missing, error)
            }
            Read::Ask(verb, _) if let Some((missing, error)) = refuse_all_keys(&verb) => {
                queue.is_broken = true;
                What::Unsupported(missing, error)
            }
            read => match queue.add(read, taken_bytes, limit_bytes) {
                Ok(()) => What::Ask(Verb::Ping, Reply::Word("QUEUED")),
                Err(error) => {
                    queue.is_broken = true;
                    What::Refuse(error)
                }
            },
        };
        self.mode = Mode::Transaction(queue);
        Step { taken_bytes, what }
    }

    fn set_library(&mut self, name: Vec<u8>) -> What {
        self.client.names().library = name;
        What::Ask(Verb::Ping, Reply::Word("OK"))
    }

    /// The name of the client library, if it sent one.
    #[must_use]
    pub fn library(&self) -> Vec<u8> {
        self.client.names().library.clone()
    }

    /// Drops the queued commands of an open transaction, to free their memory. `EXEC` will run nothing.
    pub fn abandon_transaction(&mut self) {
        if let Mode::Transaction(queue) = &mut self.mode {
            queue.abandon();
        }
    }

    /// The memory of queued commands, in bytes.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        match &self.mode {
            Mode::Transaction(queue) => queue.bytes(),
            _ => 0,
        }
    }

    /// Takes the next key of a command.
    fn take_key(&mut self, mut open: Open, bytes: &[u8]) -> Step {
        let mut keys = Words::from(&bytes[..open.end], open.at, open.left);
        let key = keys.next().expect("an open command has at least one key left").to_vec();
        let (verb, reply) = open.each.request(key, open.total - open.left, open.total);
        (open.at, open.left) = (keys.place(), keys.left());
        let is_last = open.left == 0;
        let taken_bytes = if is_last { open.end } else { 0 };
        self.mode = if is_last { Mode::Command } else { Mode::Keys(open) };
        Step { taken_bytes, what: What::Ask(verb, reply) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error_code::ErrorCode;
    use crate::limits::MAX_TRANSACTION_KEYS;

    const LIMIT: usize = 8 * 1024 * 1024;

    fn all(text: &str) -> Vec<What> {
        let (mut decoder, mut bytes, mut found) = (Decoder::new(7), text.as_bytes(), Vec::new());
        while let Some(Step { taken_bytes, what }) = decoder.next(bytes, LIMIT).unwrap() {
            bytes = &bytes[taken_bytes..];
            found.push(what);
        }
        assert_eq!(bytes, b"");
        found
    }

    fn commands(lines: &[&str]) -> Vec<What> {
        let command = |line: &&str| {
            let words: Vec<String> = line.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
            format!("*{}\r\n{}", words.len(), words.concat())
        };
        all(&lines.iter().map(command).collect::<String>())
    }

    #[test]
    fn a_transaction_is_one_request() {
        let key = || b"k".to_vec();
        let mut found = commands(&["MULTI", "GET k", "DEL k k", "PING", "GETEX k PERSIST", "EXEC"]);
        let Some(What::Ask(Verb::Transaction { conditions, verbs, watched: true }, Reply::Steps(steps))) = found.pop()
        else {
            panic!("no transaction")
        };
        let get = || Verb::Get { key: key() };
        let getex = verbs.last().cloned().unwrap();
        assert!(matches!(&getex, Verb::Transaction { verbs, watched: false, .. } if verbs[0] == get()));
        assert_eq!(verbs, [get(), Verb::Remove { key: key() }, Verb::Remove { key: key() }, getex]);
        assert_eq!((conditions, steps.length, steps.parts.len()), (vec![], Some(4), 5));
        let ask = |word| What::Ask(Verb::Ping, Reply::Word(word));
        assert_eq!(found, [ask("OK"), ask("QUEUED"), ask("QUEUED"), ask("QUEUED"), ask("QUEUED")]);
    }

    #[test]
    fn after_an_error_a_transaction_runs_nothing() {
        for wrong in ["GET", "NONSENSE k", "SCAN 0", "MSETNX k", "HSET k f v"] {
            let found = commands(&["MULTI", wrong, "SET k v", "EXEC", "GET k"]);
            assert_eq!(found[3], What::Ask(Verb::Unwatch, Reply::Aborted), "{wrong}");
            assert_eq!(found[4], What::Ask(Verb::Get { key: b"k".to_vec() }, Reply::Value), "{wrong}");
        }
    }

    #[test]
    fn a_transaction_has_limits_of_keys_and_bytes_to_which_long_replies_count() {
        let is_refusal = |what: &&What| matches!(what, What::Refuse(WireError { code: ErrorCode::TooLarge, .. }));
        let many = format!("DEL{}", " k".repeat(1000));
        let pairs = format!("MSET{}", " k v".repeat(500));
        for (command, most) in [(&*many, MAX_TRANSACTION_KEYS / 1000), (&pairs, MAX_TRANSACTION_KEYS / 500)] {
            let found = commands(&[&["MULTI"][..], &vec![command; most], &["GET k", "EXEC"]].concat());
            assert_eq!(found.iter().position(|what| is_refusal(&what)), Some(1 + most));
            assert_eq!(found.last(), Some(&What::Ask(Verb::Unwatch, Reply::Aborted)));
        }
        let found = commands(&[&["MULTI"][..], &["COMMAND"; 5000], &["EXEC"]].concat());
        assert_eq!(found.iter().filter(is_refusal).count(), 1);
        assert_eq!(found.last(), Some(&What::Ask(Verb::Unwatch, Reply::Aborted)));
    }

    #[test]
    fn scripts_of_libraries_are_known() {
        let extend = include_str!("scripts/redis-py-extend-8.2.0.lua");
        let reacquire = include_str!("scripts/redis-py-reacquire-8.2.0.lua");
        let consume = include_str!("scripts/rate-limiter-flexible.lua");
        for (script, arguments, steps) in [
            (extend, &["token", "100", "0"][..], 1),
            (reacquire, &["token", "100"], 1),
            (consume, &["2", "60", "5", "60"], 3),
        ] {
            let words = [&["EVAL", script, "1", "k"], arguments].concat();
            let text: String = words.iter().map(|word| format!("${}\r\n{word}\r\n", word.len())).collect();
            match &all(&format!("*{}\r\n{text}", words.len()))[..] {
                [What::Ask(Verb::Update(_), _)] => assert_eq!(steps, 1),
                [What::Ask(Verb::Transaction { verbs, .. }, _)] => assert_eq!(verbs.len(), steps),
                found => panic!("{found:?}"),
            }
        }
    }

    #[test]
    fn requests_and_formats_stay_small() {
        assert!(size_of::<Verb>() <= 64 && size_of::<Reply>() <= 40, "a copy of them is made for each request");
    }

    #[test]
    fn many_keys_are_many_requests() {
        let found = all("*3\r\n$4\r\nMGET\r\n$1\r\na\r\n$1\r\nb\r\n*2\r\n$3\r\ndel\r\n$1\r\nc\r\n*0\r\n");
        let key = |key: &str| key.as_bytes().to_vec();
        assert_eq!(
            found,
            [
                What::Ask(Verb::Get { key: key("a") }, Reply::Element { of: Some(2) }),
                What::Ask(Verb::Get { key: key("b") }, Reply::Element { of: None }),
                What::Ask(Verb::Remove { key: key("c") }, Reply::Tally { is_last: true }),
                What::Nothing,
            ]
        );
    }
}

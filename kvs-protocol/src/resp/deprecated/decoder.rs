//! `Decoder`: decodes requests from the bytes of one connection.
//!
//! Invariants: outside a transaction, MGET, EXISTS and DEL become one request for each key. The caller takes one
//! request at a time, so the caller's limits on pending requests also apply within a command. The bytes of the command
//! stay in the buffer until its last key is taken.

use std::sync::Arc;

use super::clients::Client;
use super::decoded::{Decoded, PerKey, What, invalid};
use super::read;
use super::reply::Reply;
use super::transaction::Queue;
use crate::request::Verb;
use crate::resp::frame::{ProtocolError, Scanner, Words};
use crate::resp::inline::{self, Encoded};

/// Decodes the requests of one connection.
#[derive(Debug)]
pub struct Decoder {
    scanner: Scanner,
    /// The multi-key command that is being split into requests, and its length in bytes.
    per_key: Option<(PerKey, usize)>,
    /// The RESP encoding of that command, if it is an inline command.
    encoded: Option<Encoded>,
    /// The commands after MULTI; `None` outside a transaction.
    transaction: Option<Queue>,
    client: Arc<Client>,
}

/// The next step for the caller.
#[derive(Debug, PartialEq, Eq)]
pub struct Step {
    /// The number of bytes that the caller must remove from its input buffer.
    pub taken_bytes: usize,
    /// The action for the caller.
    pub what: What,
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
        Self { scanner: Scanner::default(), per_key: None, encoded: None, transaction: None, client }
    }

    /// The next request; `None` if more bytes must arrive. `bytes` is the unconsumed input. `limit_bytes` is the
    /// maximum size of a command. For the maximum size of a transaction, see
    /// [`MAX_TRANSACTION_BYTES`](crate::limits::MAX_TRANSACTION_BYTES).
    ///
    /// # Errors
    /// The input is not valid RESP. No further input can be decoded.
    pub fn next(&mut self, bytes: &[u8], limit_bytes: usize) -> Result<Option<Step>, ProtocolError> {
        if let Some((keys, end)) = self.per_key.take() {
            let encoded = self.encoded.take();
            return Ok(Some(self.take_key(keys, &bytes[..end], encoded)));
        }
        let Some(end) = self.scanner.end(bytes, limit_bytes)? else { return Ok(None) };
        self.scanner = Scanner::default();
        let (received, is_inline) = (&bytes[..end], inline::begins_inline(bytes[0]));
        let encoded = if is_inline { inline::encode(received) } else { None };
        let command = encoded.as_ref().map_or(received, |encoded| encoded.as_slice());
        let decoded = if is_inline && encoded.is_none() {
            Decoded::Plain(What::Refuse(invalid("Protocol error: unbalanced quotes in request")))
        } else {
            read::command(Words::of(command), self.client.number)
        };
        let what = match (decoded, &mut self.transaction) {
            (Decoded::Plain(what), None) => what,
            (Decoded::Plain(reset @ What::Ask(_, Reply::Reset)), Some(_)) => {
                self.transaction = None;
                reset
            }
            (Decoded::Plain(what), Some(queue)) => queue.add(what, end, limit_bytes),
            (Decoded::InvalidArgument(error), None) => What::Refuse(error),
            (Decoded::InvalidArgument(error), Some(queue)) => {
                queue.add(What::Ask(Verb::Ping, Reply::Refused(error)), end, limit_bytes)
            }
            (Decoded::PerKey(keys), None) => return Ok(Some(self.take_key(keys, received, encoded))),
            (Decoded::PerKey(keys), Some(queue)) => queue.add_per_key(keys, command, limit_bytes),
            (Decoded::Library(name), _) => {
                self.client.names().library = name;
                What::Ask(Verb::Ping, Reply::Word("OK"))
            }
            (Decoded::Multi, None) => {
                self.transaction = Some(Queue::default());
                What::Ask(Verb::Ping, Reply::Word("OK"))
            }
            (Decoded::Multi, Some(_)) => What::Refuse(invalid("MULTI calls can not be nested")),
            (Decoded::Exec, queue) => match queue.take() {
                Some(queue) => queue.exec(),
                None => What::Refuse(invalid("EXEC without MULTI")),
            },
            (Decoded::Discard, queue) => match queue.take() {
                Some(_) => What::Ask(Verb::Unwatch, Reply::Word("OK")),
                None => What::Refuse(invalid("DISCARD without MULTI")),
            },
        };
        Ok(Some(Step { taken_bytes: end, what }))
    }

    /// The name of the client library, if the client has sent one.
    #[must_use]
    pub fn library(&self) -> Vec<u8> {
        self.client.names().library.clone()
    }

    /// Drops the queued commands of an open transaction, to free their memory. `EXEC` will run nothing.
    pub fn abandon_transaction(&mut self) {
        if let Some(queue) = &mut self.transaction {
            queue.abandon();
        }
    }

    /// The memory of queued commands, in bytes.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        self.transaction.as_ref().map_or(0, Queue::bytes)
    }

    fn take_key(&mut self, mut keys: PerKey, received: &[u8], encoded: Option<Encoded>) -> Step {
        let (verb, reply) = keys.next_request(encoded.as_ref().map_or(received, |encoded| encoded.as_slice()));
        let taken_bytes = if keys.left == 0 { received.len() } else { 0 };
        if keys.left > 0 {
            (self.per_key, self.encoded) = (Some((keys, received.len())), encoded);
        }
        Step { taken_bytes, what: What::Ask(verb, reply) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error_code::ErrorCode;
    use crate::limits::MAX_TRANSACTION_KEYS;
    use crate::response::WireError;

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
    fn inline_commands_are_decoded_like_those_in_resp() {
        let lines = ["SET k v", "MGET a b c", "DEL a b", "MULTI", "EXISTS a b", "INCR n", "EXEC", "NONSENSE"];
        assert_eq!(all(&(lines.join("\r\n") + "\n")), commands(&lines));
        assert_eq!(all("MULTI\nSET k \"v\nEXEC\n")[2], What::Ask(Verb::Unwatch, Reply::Aborted));
    }

    #[test]
    fn a_refused_command_aborts_the_transaction() {
        for wrong in ["GET", "NONSENSE k", "SCAN 0", "MSETNX k", "HSET k f v"] {
            let found = commands(&["MULTI", wrong, "SET k v", "EXEC", "GET k"]);
            assert_eq!(found[3], What::Ask(Verb::Unwatch, Reply::Aborted), "{wrong}");
            assert_eq!(found[4], What::Ask(Verb::Get { key: b"k".to_vec() }, Reply::Value), "{wrong}");
        }
    }

    #[test]
    fn transactions_are_limited_in_keys_and_in_bytes_including_replies() {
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
    fn library_scripts_are_decoded_to_requests() {
        // The digests of two scripts of redis-py 8.2, and of the script of rate-limiter-flexible.
        let extend = "f335028e570b0f7f958d558097d9857b8dd9b09b";
        let reacquire = "86adac77e1e4eac7090cbbe12386ad98a2b4124c";
        let consume = "a1de965f42e177aa339706bd580f049065eca79a";
        for (script, arguments, steps) in [
            (extend, &["token", "100", "0"][..], 1),
            (reacquire, &["token", "100"], 1),
            (consume, &["2", "60", "5", "60"], 3),
        ] {
            let words = [&["EVALSHA", script, "1", "k"], arguments].concat();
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
        assert!(size_of::<Verb>() <= 64 && size_of::<Reply>() <= 40, "each request copies both");
    }

    #[test]
    fn multi_key_commands_become_one_request_per_key() {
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

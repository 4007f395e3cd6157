//! `Queue`: the commands between MULTI and EXEC.
//!
//! Invariants: the queue has at most [`MAX_TRANSACTION_KEYS`] requests, and a limited number of bytes; after a refused
//! command, EXEC runs nothing. As in Redis, a wrong argument refuses no command, and EXEC returns its error.

use super::outcome::{Read, invalid};
use super::reply::{Reply, Steps};
use super::unsupported::Missing;
use crate::error_code::ErrorCode;
use crate::limits::MAX_TRANSACTION_KEYS;
use crate::request::Verb;
use crate::response::WireError;

/// The memory of a queued request without its keys and values, in bytes.
const OVERHEAD_BYTES: usize = size_of::<Verb>() + size_of::<Reply>();

/// The queued commands of one connection.
#[derive(Debug, Default)]
pub(super) struct Queue {
    commands: usize,
    verbs: Vec<Verb>,
    parts: Vec<Reply>,
    /// The number of keys, with repetitions. A command without a key counts as one.
    keys: usize,
    /// The size of the commands and of prepared replies, in bytes.
    content_bytes: usize,
    /// A command was refused.
    pub(super) is_broken: bool,
}

impl Queue {
    /// The memory that the queue uses, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.content_bytes + self.keys * OVERHEAD_BYTES
    }

    /// Drops all commands. EXEC will run nothing.
    pub(super) fn abandon(&mut self) {
        *self = Self { is_broken: true, ..Self::default() };
    }

    /// Adds a command that has this many bytes.
    pub(super) fn add(&mut self, read: Read<'_>, bytes: usize, limit_bytes: usize) -> Result<(), WireError> {
        if self.is_broken {
            return Ok(());
        }
        let added = match &read {
            Read::Each(_, keys) => keys.left(),
            Read::Ask(Verb::Transaction { conditions, verbs, .. }, _) => conditions.len() + verbs.len(),
            Read::Ask(Verb::Batch(changes), _) => changes.len(),
            _ => 1,
        };
        let read = match read {
            Read::Wrong(error) => Read::Ask(Verb::Ping, Reply::Refused(error)),
            read => read,
        };
        let reply_bytes = if let Read::Ask(_, reply) = &read { reply.held_bytes() } else { 0 };
        self.content_bytes += bytes + reply_bytes;
        self.keys += added;
        if self.content_bytes > limit_bytes || self.keys > MAX_TRANSACTION_KEYS {
            self.abandon();
            let message = format!(
                "a transaction has at most {MAX_TRANSACTION_KEYS} keys and {limit_bytes} bytes; send the commands without \
                 MULTI, in redis-py with pipeline(transaction=False)"
            );
            return Err(WireError::new(ErrorCode::TooLarge, message));
        }
        match read {
            Read::Each(each, keys) => {
                let total = keys.left();
                for (place, key) in keys.enumerate() {
                    let (verb, reply) = each.request(key.to_vec(), place, total);
                    self.verbs.push(verb);
                    self.parts.push(reply);
                }
            }
            Read::Ask(verb, reply) => self.add_request(verb, reply)?,
            _ => return Err(invalid("this command is not allowed inside a transaction")),
        }
        self.commands += 1;
        Ok(())
    }

    fn add_request(&mut self, verb: Verb, reply: Reply) -> Result<(), WireError> {
        match (verb, reply) {
            // These need no result of the engine.
            (Verb::Ping | Verb::Unwatch, reply) => self.parts.push(Reply::Local(Box::new(reply))),
            (
                verb @ (Verb::Get { .. }
                | Verb::Exists { .. }
                | Verb::Length { .. }
                | Verb::Set { .. }
                | Verb::SetIf { .. }
                | Verb::Take { .. }
                | Verb::Remove { .. }
                | Verb::Batch(_)
                | Verb::Update(_)
                | Verb::Transaction { .. }),
                reply,
            ) => {
                self.verbs.push(verb);
                self.parts.push(reply);
            }
            _ => return Err(invalid("this command is not allowed inside a transaction")),
        }
        Ok(())
    }

    /// The request for EXEC.
    pub(super) fn exec(self) -> (Verb, Reply) {
        if self.is_broken {
            return (Verb::Unwatch, Reply::Aborted);
        }
        let verb = Verb::Transaction { conditions: Vec::new(), verbs: self.verbs, watched: true };
        (verb, Reply::Steps(Box::new(Steps { length: Some(self.commands), parts: self.parts, otherwise: "" })))
    }
}

/// The name of a request about all keys, for the log, and its error inside a transaction.
pub(super) fn refuse_all_keys(verb: &Verb) -> Option<(Missing, WireError)> {
    let command = match verb {
        Verb::Scan { .. } => "scan in multi",
        Verb::Keys { .. } => "keys in multi",
        Verb::Count => "dbsize in multi",
        Verb::Clear { .. } | Verb::ClearMatching { .. } => "flushdb in multi",
        Verb::Info { .. } => "info in multi",
        _ => return None,
    };
    let message = "a command about all keys is not allowed inside a transaction; send it without MULTI, in redis-py with \
                   pipeline(transaction=False)";
    Some((Missing::command(command), invalid(message)))
}

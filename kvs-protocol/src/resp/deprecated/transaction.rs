//! Queues the commands between MULTI and EXEC, and converts them to one transaction. The queue only holds
//! memory and never calls the engine. Its methods return a [`What`], which tells the connection to run a request
//! (`Ask`) or to send an error (`Refuse`). A fixed reply such as `QUEUED` is a `Ping` request with that reply text.
//!
//! Invariants: the queue has at most [`MAX_TRANSACTION_KEYS`] requests, and a limited number of bytes. After a refused
//! command, EXEC runs nothing. As in Redis, a command with an invalid argument is queued, and EXEC returns its error.

use std::iter;

use super::decoded::{PerKey, What, invalid};
use super::reply::{Reply, Steps};
use super::unsupported::Missing;
use crate::error_code::ErrorCode;
use crate::limits::{MAX_TRANSACTION_BYTES, MAX_TRANSACTION_KEYS};
use crate::request::Verb;
use crate::response::WireError;

/// A verb with the format of its response.
type Request = (Verb, Reply);

/// The memory of a queued request without its keys and values, in bytes.
const OVERHEAD_BYTES: usize = size_of::<Verb>() + size_of::<Reply>();

/// The queued commands of one connection.
#[derive(Debug, Default)]
pub(super) struct Queue {
    /// The number of queued commands. A command such as MGET becomes several requests.
    commands: usize,
    /// The requests that the engine must run.
    verbs: Vec<Verb>,
    /// The reply format of each queued request, in order.
    replies: Vec<Reply>,
    /// The number of keys in the queued commands, counting duplicates. A command without a key counts as one key.
    keys: usize,
    /// The size of the commands and of prepared replies, in bytes.
    content_bytes: usize,
    /// Whether a command was refused.
    is_aborted: bool,
}

impl Queue {
    /// The memory that the queue uses, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.content_bytes + self.keys * OVERHEAD_BYTES
    }

    /// Drops all commands. EXEC will run nothing.
    pub(super) fn abandon(&mut self) {
        *self = Self { is_aborted: true, ..Self::default() };
    }

    /// Queues a command of size `bytes`, if the command is allowed in a transaction. Returns what the caller must do
    /// next, which is usually to reply `QUEUED`.
    pub(super) fn add(&mut self, what: What, bytes: usize, frame_bytes: usize) -> What {
        let what = match what {
            // This error does not abort the transaction.
            What::Ask(Verb::Watch { .. }, _) => return What::Refuse(invalid("WATCH inside MULTI is not allowed")),
            // A command that carries a token, such as AUTH, runs immediately and is never queued.
            What::Ask(Verb::Auth { .. }, _) => what,
            What::Ask(verb, _) if let Some(refusal) = refuse_if_store_wide(&verb) => refusal,
            What::Ask(verb, reply) => {
                let keys = match &verb {
                    Verb::Transaction { conditions, verbs, .. } => conditions.len() + verbs.len(),
                    Verb::Batch(changes) => changes.len(),
                    _ => 1,
                };
                self.push(keys, bytes + reply.held_bytes(), frame_bytes, iter::once((verb, reply)))
            }
            What::Nothing | What::Last(..) | What::Refuse(_) | What::Unsupported(..) => what,
        };
        self.is_aborted |= matches!(what, What::Refuse(_) | What::Unsupported(..));
        what
    }

    /// Like [`add`](Self::add), for a command with one request for each key.
    pub(super) fn add_per_key(&mut self, mut keys: PerKey, command: &[u8], frame_bytes: usize) -> What {
        let count = keys.left;
        self.push(count, command.len(), frame_bytes, iter::repeat_with(|| keys.next_request(command)).take(count))
    }

    /// Checks the limits, and then stores the requests of one command. `frame_bytes` is the maximum size of a command.
    fn push(&mut self, keys: usize, bytes: usize, frame_bytes: usize, requests: impl Iterator<Item = Request>) -> What {
        let queued = What::Ask(Verb::Ping, Reply::Word("QUEUED"));
        if self.is_aborted {
            return queued;
        }
        self.content_bytes += bytes;
        self.keys += keys;
        let limit_bytes = frame_bytes.max(MAX_TRANSACTION_BYTES.min(frame_bytes.saturating_mul(3)));
        if self.content_bytes > limit_bytes || self.keys > MAX_TRANSACTION_KEYS {
            self.abandon();
            let message = format!(
                "a transaction has at most {MAX_TRANSACTION_KEYS} keys and {limit_bytes} bytes; send the commands without \
                 MULTI, in redis-py with pipeline(transaction=False)"
            );
            return What::Refuse(WireError::new(ErrorCode::TooLarge, message));
        }
        for (verb, reply) in requests {
            if matches!(verb, Verb::Ping | Verb::Unwatch) {
                // These verbs need no result from the engine.
                self.replies.push(Reply::Local(Box::new(reply)));
            } else {
                self.verbs.push(verb);
                self.replies.push(reply);
            }
        }
        self.commands += 1;
        queued
    }

    /// The request for EXEC.
    pub(super) fn exec(self) -> What {
        if self.is_aborted {
            return What::Ask(Verb::Unwatch, Reply::Aborted);
        }
        let verb = Verb::Transaction { conditions: Vec::new(), verbs: self.verbs, watched: true };
        let steps = Steps { length: Some(self.commands), parts: self.replies, otherwise: "" };
        What::Ask(verb, Reply::Steps(Box::new(steps)))
    }
}

/// Returns an error if `verb` applies to the whole store. Such verbs are not allowed in a transaction.
fn refuse_if_store_wide(verb: &Verb) -> Option<What> {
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
    Some(What::Unsupported(Missing::command(command), invalid(message)))
}

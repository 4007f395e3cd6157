//! Defines the requests that a client sends. In JSON, a request is one line, such as
//! `{"set":{"key":"k","value":"v"},"id":7}`.
//!
//! The parser has three modules. `decode` reads the outer object, `body` reads the verb's arguments, and `options`
//! reads the values of options. `fast_path` bypasses the parser for a plain `get` or `set`.
//!
//! Invariant: each request has exactly one verb (its operation, such as `set`), and `encode` always writes the same
//! request as the same bytes.

mod batch_input;
mod body;
mod decode;
mod encode;
mod entry;
mod envelope;
mod fast_path;
mod name;
mod options;
mod token;
mod update;
mod verb;
mod visitors;

use crate::response::Response;

pub use batch_input::BatchInput;
pub(crate) use encode::write_request;
pub use envelope::Request;
pub use name::VerbName;
pub use token::Token;
pub use update::{Action, Condition, Expected, Expiry, Update};
pub use verb::{Change, Verb};

impl Request {
    /// Decodes one line, without its line end.
    ///
    /// # Errors
    /// Returns the error response to send. It contains the request's id if the id could be read. The code is
    /// `InvalidRequest`, `TooLarge`, `UnknownVerb` or `Malformed`. After `Malformed`, the caller must close the
    /// connection, and state in the error message that the connection is closing.
    pub fn decode(line: &[u8]) -> Result<Self, Response> {
        match fast_path::decode(line) {
            Some(verb) => Ok(verb.into()),
            None => decode::parse(line),
        }
    }

    /// Appends the request as one line, including the line end.
    pub fn encode(&self, out: &mut Vec<u8>) {
        write_request(out, &self.verb, self.id.as_ref(), self.database, self.shard);
    }
}

impl From<Update> for Request {
    fn from(update: Update) -> Self {
        Verb::from(update).into()
    }
}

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
mod fast_path;
mod id;
mod name;
mod options;
mod token;
mod update;
mod verb;
mod visitors;

use crate::response::Response;

pub use batch_input::BatchInput;
pub(crate) use body::decode_set;
pub use id::RequestId;
pub(crate) use id::write_id;
pub use name::VerbName;
pub use token::Token;
pub use update::{Action, Condition, Expected, Expiry, ExpiryCondition, Update};
pub use verb::{Change, Verb};

/// A client's request, with an optional id that the server echoes in the response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The operation.
    pub verb: Verb,
    /// The id that the server echoes in the response; `None` if the request has no id.
    pub id: Option<RequestId>,
}

impl Request {
    /// Decodes one line, without its line end.
    ///
    /// # Errors
    /// Returns the error response to send. It contains the request's id if the id could be read. The code is
    /// `InvalidRequest`, `TooLarge`, `UnknownVerb` or `Malformed`. After `Malformed`, the caller must close the
    /// connection, and state in the error message that the connection is closing.
    pub fn decode(line: &[u8]) -> Result<Self, Response> {
        match fast_path::decode(line) {
            Some(verb) => Ok(Self { verb, id: None }),
            None => decode::parse(line).map(|(verb, id)| Self { verb, id }),
        }
    }

    /// Appends the request as one line, including the line end. A verb that exists only in RESP is encoded as a request
    /// that the server refuses.
    pub fn encode(&self, out: &mut Vec<u8>) {
        encode::write_request(out, &self.verb, self.id.as_ref());
    }
}

impl From<Verb> for Request {
    fn from(verb: Verb) -> Self {
        Self { verb, id: None }
    }
}

impl From<Update> for Request {
    fn from(update: Update) -> Self {
        Verb::from(update).into()
    }
}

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
pub mod compact;
mod decode;
mod encode;
mod entry;
mod fast_path;
pub mod maintenance;
mod name;
mod options;
mod token;
mod update;
mod verb;
mod visitors;
pub(crate) mod watch;

use crate::error_code::ErrorCode;
use crate::id::RequestId;
use crate::response::{Response, WireError};

pub use batch_input::BatchInput;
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
    /// Decodes one line, without its line end. A request for a database other than 0 is refused; use
    /// [`decode_in_database`](Self::decode_in_database) to accept it.
    ///
    /// # Errors
    /// Returns the error response to send. It contains the request's id if the id could be read. The code is
    /// `InvalidRequest`, `TooLarge`, `UnknownVerb` or `Malformed`. After `Malformed`, the caller must close the
    /// connection, and state in the error message that the connection is closing.
    pub fn decode(line: &[u8]) -> Result<Self, Response> {
        match Self::decode_in_database(line)? {
            (request, 0) => Ok(request),
            (Self { id, .. }, _) => {
                let error =
                    WireError::new(ErrorCode::InvalidRequest, "this server has only database 0; leave out `db`");
                Err(Response { body: Err(error), id })
            }
        }
    }

    /// Decodes one line, without its line end, and returns the request with the number of its database. The number is
    /// below [`DATABASES`](crate::limits::DATABASES), and 0 if the line has no field `db`.
    ///
    /// # Errors
    /// Returns the error response to send, as [`decode`](Self::decode) does.
    pub fn decode_in_database(line: &[u8]) -> Result<(Self, u8), Response> {
        match Self::decode_in_shard(line)? {
            (request, database, None) => Ok((request, database)),
            (request, _, Some(_)) => Err(decode::shard_refusal(request.id)),
        }
    }

    /// Like [`decode_in_database`](Self::decode_in_database), but also accepts and returns the field `shard`.
    ///
    /// # Errors
    /// Returns the error response to send, as [`decode`](Self::decode) does.
    #[doc(hidden)]
    pub fn decode_in_shard(line: &[u8]) -> Result<(Self, u8, Option<u32>), Response> {
        if let Some(verb) = fast_path::decode(line) {
            return Ok((Self { verb, id: None }, 0, None));
        }
        let (verb, id, database, shard) = decode::parse(line)?;
        Ok((Self { verb, id }, database.unwrap_or(0), shard))
    }

    /// Appends the request as one line, including the line end. A verb that exists only in RESP is encoded as a request
    /// that the server refuses.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.encode_in_database(0, out);
    }

    /// Appends the request for a database as one line. The field `db` is left out for database 0, and for verbs that
    /// address the whole server, so servers without databases accept these requests.
    pub fn encode_in_database(&self, database: u8, out: &mut Vec<u8>) {
        let is_for_server = matches!(self.verb, Verb::Ping | Verb::Auth { .. } | Verb::Info { .. } | Verb::Backup);
        encode::write_request(out, &self.verb, self.id.as_ref(), if is_for_server { 0 } else { database });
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

//! Defines `Request`, which is a verb with the fields that every request may have.

use super::verb::Verb;
use crate::id::RequestId;

/// A client's request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Request {
    /// The operation.
    pub verb: Verb,
    /// The id that the server echoes in the response.
    pub id: Option<RequestId>,
    /// The field `db`, which is below [`DATABASES`](crate::limits::DATABASES). Without it, a server uses database 0.
    pub database: Option<u8>,
    /// The shard that the client expects to reach.
    pub shard: Option<u32>,
}

impl From<Verb> for Request {
    fn from(verb: Verb) -> Self {
        Self { verb, id: None, database: None, shard: None }
    }
}

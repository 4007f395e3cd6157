//! Defines `PendingRequest` and `ResponseFormat`. A request is pending from when it is read until it gets a response.

use std::collections::VecDeque;
use std::time::Instant;

use kvs_protocol::resp::Reply as RespReply;
use kvs_protocol::{Answer, ErrorCode, RequestId, Verb, WireError};

use crate::operation::OperationName;

/// A request without a response.
pub(crate) struct PendingRequest {
    /// The sequence number of the request within its connection, starting at 1.
    pub(crate) number: u64,
    pub(crate) operation: OperationName,
    pub(crate) format: ResponseFormat,
    /// The memory that the request uses, in bytes.
    pub(crate) bytes: usize,
    pub(crate) received: Instant,
}

/// Requests that have not begun, in order. Each entry has the request's verb, or an error if the request is refused.
pub(crate) type WaitingRequests = VecDeque<(PendingRequest, Result<Verb, WireError>)>;

/// How to encode the response. A response uses the same protocol as its request.
pub(crate) enum ResponseFormat {
    Json(Option<RequestId>),
    Resp(RespReply),
}

impl ResponseFormat {
    /// The request id that the client sent. The response must echo it.
    pub(crate) fn id(&self) -> Option<RequestId> {
        match self {
            Self::Json(id) => id.clone(),
            Self::Resp(_) => None,
        }
    }

    /// Replaces "key not found" by `false` for RESP commands that count keys or return an expiry. A missing key is a
    /// normal result for these commands.
    pub(crate) fn without_expected_error(&self, body: Result<Answer, WireError>) -> Result<Answer, WireError> {
        match (self, body) {
            (Self::Resp(RespReply::Tally { .. } | RespReply::Expiry(_)), Err(error))
                if error.code == ErrorCode::KeyNotFound =>
            {
                Ok(Answer::Bool(false))
            }
            (_, body) => body,
        }
    }

    /// The heap memory that this `ResponseFormat` holds, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        match self {
            Self::Json(_) => 0,
            Self::Resp(reply) => reply.held_bytes(),
        }
    }
}

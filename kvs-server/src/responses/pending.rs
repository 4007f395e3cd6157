//! Defines `PendingRequest`, a request that was read and has no response yet, and `ResponseFormat`.

use std::collections::VecDeque;
use std::time::Instant;

use kvs_protocol::resp::Reply as RespReply;
use kvs_protocol::{Answer, ErrorCode, RequestId, Verb, WireError};

use crate::operation::OperationName;

/// A request without a response.
pub(crate) struct PendingRequest {
    /// The number of the request within its connection, from 1.
    pub(crate) number: u64,
    pub(crate) operation: OperationName,
    pub(crate) format: ResponseFormat,
    /// The memory that the request uses, in bytes.
    pub(crate) bytes: usize,
    pub(crate) received: Instant,
}

/// Requests that have not begun, in order. Each entry has the request's verb, or an error if the request is refused.
pub(crate) type WaitingRequests = VecDeque<(PendingRequest, Result<Verb, WireError>)>;

/// The format of the response, which is the protocol of the request.
pub(crate) enum ResponseFormat {
    Json(Option<RequestId>),
    Resp(RespReply),
}

impl ResponseFormat {
    /// The id that the client sent with the request, and that the response must include.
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

    /// Additional memory of the format, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        match self {
            Self::Json(_) => 0,
            Self::Resp(reply) => reply.held_bytes(),
        }
    }
}

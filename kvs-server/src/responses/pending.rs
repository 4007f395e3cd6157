//! Defines `PendingRequest` and `ResponseFormat`. A request is pending from when it is read until it gets a response.

use std::collections::VecDeque;
use std::time::Instant;

use kvs_commands::json::Shape;
use kvs_commands::{CommandId, Format, Label, Request};
use kvs_protocol::{RequestId, WireError};

/// A request without a response.
pub(crate) struct PendingRequest {
    /// The sequence number of the request within its connection, starting at 1.
    pub(crate) number: u64,
    /// How many consecutive requests this entry stands for. They all get the same reply, unless some fail.
    pub(crate) count: u32,
    pub(crate) operation: Label,
    /// How many requests the metrics count for this one.
    pub(crate) weight: u32,
    /// Whether the request may change keys.
    pub(crate) is_write: bool,
    /// See [`Request::has_open_reply`].
    pub(crate) has_open_reply: bool,
    /// Whether the request has waited for its records to be read from the disk. It waits only once, because the records
    /// may not fit into memory together.
    pub(crate) has_waited_for_disk: bool,
    /// Whether a member begins the request only after the earlier ones of its connection have ended.
    pub(crate) awaits_earlier: bool,
    /// How often the request may still wait for a page of a collection.
    pub(crate) page_waits_left: u8,
    /// On a member: whether a majority has confirmed it as the leader since the request arrived; `None` if none was asked.
    pub(crate) is_confirmed: Option<bool>,
    pub(crate) format: ResponseFormat,
    /// The memory that the request uses, in bytes.
    pub(crate) bytes: usize,
    pub(crate) received: Instant,
}

/// What the server does for a request.
pub(crate) enum Task {
    Run(Request),
    Refuse(WireError),
}

impl Task {
    pub(crate) const fn request(&self) -> Option<&Request> {
        if let Self::Run(request) = self { Some(request) } else { None }
    }
}

/// A request that has not begun.
pub(crate) type WaitingRequest = (PendingRequest, Task);
/// Requests that have not begun, in order.
pub(crate) type WaitingRequests = VecDeque<WaitingRequest>;

/// How to encode the response. A response uses the same protocol as its request.
pub(crate) enum ResponseFormat {
    Json(Option<RequestId>, Shape),
    Resp(Format),
    /// An error in JSON as the body of an HTTP response, for a browser.
    Http,
}

impl ResponseFormat {
    /// The format of an error in JSON.
    pub(crate) const fn json_error(id: Option<RequestId>) -> Self {
        Self::Json(id, Shape::Whole)
    }

    /// See [`Format::is_subscription`].
    #[inline]
    pub(crate) fn is_subscription(&self) -> bool {
        matches!(self, Self::Resp(format) if format.is_subscription())
    }

    /// The Redis command that the client sent; `None` in another protocol.
    #[inline]
    pub(crate) const fn command(&self) -> Option<CommandId> {
        if let Self::Resp(format) = self { Some(format.command) } else { None }
    }

    /// The request id that the client sent. The response must echo it.
    pub(crate) fn id(&self) -> Option<RequestId> {
        match self {
            Self::Json(id, _) => id.clone(),
            Self::Resp(_) | Self::Http => None,
        }
    }
}

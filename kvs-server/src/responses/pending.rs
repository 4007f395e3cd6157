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
    /// How many consecutive requests with the same command this entry stands for.
    pub(crate) count: u32,
    /// If the entry begins a run: the other entries of that run, which are not in the response queue.
    pub(crate) later: Vec<PendingRequest>,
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

impl PendingRequest {
    /// Adds the next request to the run that this one begins. Repeated commands share an entry.
    #[inline]
    pub(crate) fn extend_run(&mut self, next: Self) {
        let last = if self.later.is_empty() { &mut *self } else { self.later.last_mut().expect("it is not empty") };
        if !last.is_repeated_by(&next) {
            return self.later.push(next);
        }
        last.count += 1;
        last.weight += 1;
        last.bytes += next.bytes;
    }

    /// Whether the metrics and the reply of `next` need nothing that this entry lacks.
    fn is_repeated_by(&self, next: &Self) -> bool {
        let (ResponseFormat::Resp(own), ResponseFormat::Resp(other)) = (&self.format, &next.format) else {
            return false;
        };
        let has_single_weights = self.weight == self.count && next.weight == 1;
        own == other && self.operation == next.operation && self.received == next.received && has_single_weights
    }

    /// An entry for each request that this entry stands for. They have no memory of their own.
    pub(crate) fn each(&self, format: Format) -> impl Iterator<Item = Self> {
        (self.number..self.number + u64::from(self.count)).map(move |number| Self {
            number,
            count: 1,
            later: Vec::new(),
            weight: self.weight / self.count,
            format: ResponseFormat::Resp(format),
            bytes: 0,
            ..*self
        })
    }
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

//! Wraps the connection of an import, and applies a time limit to each send, flush and receive.
//!
//! Invariants: no step takes longer than its limit. Every success restarts the limits, so an import that makes progress
//! has no time limit.

use std::time::Duration;

use kvs_protocol::{ClientError, Request, Response};
use tokio::time::Instant;
use tokio::time::error::Elapsed;

use crate::connection::{Connection, broken};
use crate::error::Error;
use crate::retry::Retry;

/// A connection and its time limits.
pub(super) struct Link<'a> {
    pub(super) connection: &'a mut Connection,
    /// The time limit of one send, flush or receive. Until the first success, the limit is reduced by the time that
    /// earlier attempts used.
    pub(super) limit: Duration,
    pub(super) whole_limit: Duration,
    /// The deadline of the next response.
    pub(super) due: Option<Instant>,
    pub(super) retry: &'a mut Retry,
}

impl Link<'_> {
    /// Restarts all time limits after a success.
    pub(super) fn restart(&mut self) {
        self.retry.restart();
        self.limit = self.whole_limit;
    }

    pub(super) async fn send(&mut self, request: &Request) -> Result<(), Error> {
        let result = tokio::time::timeout(self.limit, self.connection.sender.send(request)).await;
        self.check(result)
    }

    pub(super) async fn flush(&mut self) -> Result<(), Error> {
        let result = tokio::time::timeout(self.limit, self.connection.sender.flush()).await;
        self.check(result)
    }

    /// Waits for a response. This call is cancel-safe: the next call continues with the same deadline.
    pub(super) async fn receive(&mut self) -> Result<Response, Error> {
        let due = *self.due.get_or_insert_with(|| Instant::now() + self.limit);
        let result = tokio::time::timeout_at(due, self.connection.receiver.receive()).await;
        self.due = None;
        self.check(result)
    }

    fn check<T>(&self, result: Result<Result<T, impl Into<ClientError>>, Elapsed>) -> Result<T, Error> {
        let place = || self.connection.place.clone();
        let advice =
            "the server may still store the lines that it received: when it responds, import the same file again";
        let result = result.map_err(|_| Error::Timeout { place: place(), limit: self.retry.limit, advice })?;
        result.map_err(|error| broken(place(), &error.into(), "importing the same file again is safe"))
    }
}

//! Reads the time for the deadlines of a connection.

use std::time::Instant;

/// The current time of tokio's clock, which also runs the connection's timer. Tests can pause that clock.
pub(super) fn now() -> Instant {
    tokio::time::Instant::now().into_std()
}

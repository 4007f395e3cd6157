//! Logs failed, slow and unsupported requests, and measures the scheduler delay of a running server.
//!
//! Invariants: no record contains a key or a value; a fast and successful request costs almost nothing.

pub(crate) mod failed_requests;
pub(crate) mod scheduler_delay;
pub(crate) mod slowlog;
pub(crate) mod unsupported;

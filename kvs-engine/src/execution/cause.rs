//! Defines `Cause`, which tells the changes of requests from those of expiries and flushes.

/// What has ended the former value of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// A request has written or removed the key.
    Request,
    /// The request found the key expired.
    Expiry,
    /// The key is removed, because its whole database was flushed.
    Flush,
}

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
    /// The key is removed, because its prefix was flushed. Clients learn of that as of a request's removal.
    PrefixFlush,
}

impl Cause {
    /// Whether a flush has hidden the key before this change.
    #[must_use]
    pub const fn is_flush(self) -> bool {
        matches!(self, Self::Flush | Self::PrefixFlush)
    }
}

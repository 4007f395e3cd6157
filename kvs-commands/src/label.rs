//! Defines `Label`, the name under which the metrics and the logs count a request.

#![expect(missing_docs, reason = "strum generates `into_str` without documentation")]

use strum::{IntoStaticStr, VariantArray};

/// The label `op` of the metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case", const_into_str)]
pub enum Label {
    /// A request that does not access the store.
    Ping,
    Auth,
    Get,
    Exists,
    Length,
    Set,
    /// A conditional set, or a set that returns the old value.
    SetIf,
    Take,
    Remove,
    /// Adds to a number, or appends to a value.
    Add,
    /// Changes a key's expiry time.
    Expire,
    /// Reads a key's expiry time.
    Ttl,
    Batch,
    /// A transaction or a script, which runs several operations atomically, or a `WATCH` command.
    Transaction,
    /// Any other command that reads keys.
    Read,
    /// Any other command that changes keys.
    Write,
    Scan,
    Count,
    Clear,
    Info,
    Backup,
    /// Input that is not a valid request.
    Invalid,
}

impl Label {
    /// The label of the duration histogram. Each histogram adds two dozen series, so some operations share one: `ttl`
    /// uses the label `expire`, and operations such as `ping` and `info` use `other`.
    #[must_use]
    pub const fn duration_label(self) -> &'static str {
        match self {
            Self::Ping | Self::Auth | Self::Count | Self::Clear | Self::Info | Self::Backup | Self::Invalid => "other",
            Self::Ttl => Self::Expire.into_str(),
            _ => self.into_str(),
        }
    }

    /// Whether the operation is fast regardless of the store's size. `auth` is excluded, because the server delays its
    /// response to an unknown token.
    #[must_use]
    pub const fn is_short(self) -> bool {
        !matches!(self, Self::Auth | Self::Scan | Self::Count | Self::Clear | Self::Info | Self::Backup | Self::Invalid)
    }
}

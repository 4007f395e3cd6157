//! Classifies requests by their `OperationName`, which the metrics, the logs and the response queue use.

use kvs_protocol::{Action, Change, Expected, Update, Verb};
use strum::{IntoStaticStr, VariantArray};

/// The operation of a request, as the label `op` of the metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case", const_into_str)]
pub(crate) enum OperationName {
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
    /// A transaction, which runs several operations atomically, or a `WATCH` command.
    Transaction,
    Scan,
    Count,
    Clear,
    Info,
    Backup,
    /// Input that is not a valid request.
    Invalid,
}

impl OperationName {
    /// The label of the duration histogram. Each histogram adds two dozen series, so some operations share one: `ttl`
    /// uses the label `expire`, and operations such as `ping` and `info` use `other`.
    pub(crate) const fn duration_label(self) -> &'static str {
        match self {
            Self::Ping | Self::Auth | Self::Count | Self::Clear | Self::Info | Self::Backup | Self::Invalid => "other",
            Self::Ttl => Self::Expire.into_str(),
            _ => self.into_str(),
        }
    }

    /// Whether the operation is fast regardless of the store's size. `auth` is excluded, because the server delays its
    /// response to an unknown token.
    pub(crate) const fn is_short(self) -> bool {
        !matches!(self, Self::Auth | Self::Scan | Self::Count | Self::Clear | Self::Info | Self::Backup | Self::Invalid)
    }

    pub(crate) fn of(verb: &Verb) -> Self {
        match verb {
            Verb::Ping => Self::Ping,
            Verb::Auth { .. } => Self::Auth,
            Verb::Get { .. } => Self::Get,
            Verb::Exists { .. } => Self::Exists,
            Verb::Length { .. } => Self::Length,
            Verb::Set { .. } => Self::Set,
            Verb::SetIf { .. } => Self::SetIf,
            Verb::Take { .. } => Self::Take,
            Verb::Remove { .. } => Self::Remove,
            Verb::Batch(changes) => {
                let is_conditional = |change: &Change| matches!(change, Change::Update(update) if update.condition != Expected::Anything);
                if changes.iter().any(is_conditional) { Self::Transaction } else { Self::Batch }
            }
            Verb::Update(update) => Self::of_update(update),
            Verb::Transaction { .. } | Verb::Watch { .. } => Self::Transaction,
            Verb::Unwatch => Self::Ping,
            Verb::Scan { .. } | Verb::Keys { .. } => Self::Scan,
            Verb::Count => Self::Count,
            Verb::Clear { .. } | Verb::ClearMatching { .. } => Self::Clear,
            Verb::Info { .. } => Self::Info,
            Verb::Backup => Self::Backup,
        }
    }

    fn of_update(update: &Update) -> Self {
        match update.action {
            Action::Set { .. } if update.condition == Expected::Anything => Self::Set,
            Action::Set { .. } => Self::SetIf,
            Action::Remove => Self::Remove,
            Action::Add { .. } | Action::AddDecimal { .. } | Action::Append { .. } => Self::Add,
            Action::Expire { .. } => Self::Expire,
            Action::ReadExpiry => Self::Ttl,
        }
    }

    /// Whether the request may remove or overwrite the value that it returns. The server sends such a value even if the
    /// memory pool is full, because the client cannot read it again.
    pub(crate) const fn removes_returned_value(self) -> bool {
        matches!(self, Self::SetIf | Self::Take | Self::Transaction)
    }

    /// Whether the request changes the store, and so waits for a commit.
    pub(crate) const fn is_change(self) -> bool {
        let is_of_one_key =
            matches!(self, Self::Set | Self::SetIf | Self::Take | Self::Remove | Self::Add | Self::Expire);
        is_of_one_key || matches!(self, Self::Batch | Self::Transaction)
    }
}

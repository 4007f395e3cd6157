//! Classifies requests by their `OperationName` for the metrics, and computes their size. The module also converts
//! errors of the engine to errors for clients.

use kvs_engine::Error;
use kvs_protocol::{Action, Change, ErrorCode, Expected, Update, Verb, WireError};

use crate::labels::labels;

/// Advice that is appended to the error for a value that is too long.
pub(crate) const VALUE_LIMIT_ADVICE: &str = "; the server's setting maxValueBytes sets this limit";

labels! {
    /// The operation of a request, as the label `op` of the metrics.
    OperationName {
        Ping => "ping",
        Auth => "auth",
        Get => "get",
        Exists => "exists",
        Length => "length",
        Set => "set",
        /// A set with a condition, or one that returns the old value.
        SetIf => "set_if",
        Take => "take",
        Remove => "remove",
        /// Adds to a number, or appends to a value.
        Add => "add",
        /// Changes when a key expires.
        Expire => "expire",
        /// Reads when a key expires.
        Ttl => "ttl",
        Batch => "batch",
        /// A transaction, which runs several operations atomically, or a `WATCH` command.
        Transaction => "transaction",
        Scan => "scan",
        Count => "count",
        Clear => "clear",
        Info => "info",
        Backup => "backup",
        /// Input that is not a valid request.
        Invalid => "invalid",
    }
}

impl OperationName {
    /// The label of the duration histogram. Operations without a key share one histogram, because each histogram adds
    /// two dozen series.
    pub(crate) const fn duration_label(self) -> &'static str {
        match self {
            Self::Ping | Self::Auth | Self::Count | Self::Clear | Self::Info | Self::Backup | Self::Invalid => "other",
            Self::Ttl => Self::Expire.as_str(),
            _ => self.as_str(),
        }
    }

    /// Whether the duration is short regardless of the store's size. `auth` is not short, because the response to an
    /// unknown token is delayed.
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

    /// Whether the request may remove or overwrite the value that it returns. Such a value is sent even if the memory
    /// pool is full.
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

/// Whether the engine's result has a value.
pub(crate) const fn reads_value(verb: &Verb) -> bool {
    match verb {
        Verb::Get { .. } | Verb::Exists { .. } | Verb::Length { .. } | Verb::Take { .. } => true,
        Verb::Transaction { .. } => true,
        Verb::SetIf { old, .. } => *old,
        _ => false,
    }
}

/// Converts an error of the engine for clients.
pub(crate) fn wire_error(error: &Error) -> WireError {
    let mut message = error.to_string();
    // Only the limit for values is configurable, so errors about keys and batches get no advice.
    if matches!(error, Error::TooLarge { what: "value", .. }) {
        message.push_str(VALUE_LIMIT_ADVICE);
    }
    WireError::new(code_of(error), message)
}

/// Maps an error of the engine to the error code that clients receive.
const fn code_of(error: &Error) -> ErrorCode {
    match error {
        Error::KeyNotFound => ErrorCode::KeyNotFound,
        Error::TooLarge { .. } => ErrorCode::TooLarge,
        Error::WrongCursor => ErrorCode::InvalidRequest,
        Error::WrongValue { .. } => ErrorCode::WrongValue,
        Error::NotSupported { .. } => ErrorCode::NotSupported,
        Error::NoSpace => ErrorCode::NoSpace,
        Error::TooManyFiles => ErrorCode::Busy,
        Error::NoLeader => ErrorCode::NoLeader,
        Error::OutcomeUnknown => ErrorCode::OutcomeUnknown,
        Error::Closed => ErrorCode::ShuttingDown,
        Error::Poisoned { .. } => ErrorCode::Poisoned,
        Error::Corruption { .. } => ErrorCode::Corruption,
        Error::Locked { .. }
        | Error::WrongFolder { .. }
        | Error::NotALine { .. }
        | Error::NotInLog { .. }
        | Error::Io { .. }
        | Error::Sled(_) => ErrorCode::Internal,
    }
}

/// The size of the keys and values in a request, in bytes.
pub(crate) fn payload_bytes(verb: &Verb) -> usize {
    match verb {
        Verb::Ping | Verb::Count | Verb::Backup | Verb::Unwatch => 0,
        Verb::Clear { prefix } => prefix.len(),
        Verb::Keys { pattern } | Verb::ClearMatching { pattern } => pattern.held_bytes(),
        Verb::Watch { keys } => keys.iter().map(|key| size_of_val(key) + key.len()).sum(),
        Verb::Update(update) => update_bytes(update),
        Verb::Transaction { conditions, verbs, .. } => {
            let conditions =
                conditions.iter().map(|(key, condition)| size_of::<Update>() + key.len() + expected_bytes(condition));
            let verbs = verbs.iter().map(|verb| size_of::<Verb>() + payload_bytes(verb));
            conditions.sum::<usize>() + verbs.sum::<usize>()
        }
        Verb::Get { key } | Verb::Exists { key } | Verb::Length { key } | Verb::Take { key } | Verb::Remove { key } => {
            key.len()
        }
        Verb::Set { key, value } | Verb::SetIf { key, value, .. } => key.len() + value.len(),
        Verb::Auth { token } => token.as_bytes().len(),
        Verb::Info { section } => section.as_ref().map_or(0, String::len),
        Verb::Scan { prefix, cursor, .. } => prefix.len() + cursor.as_ref().map_or(0, String::len),
        Verb::Batch(changes) => changes
            .iter()
            .map(|change| match change {
                Change::Set { key, value } => size_of::<Change>() + key.len() + value.len(),
                Change::Remove { key } => size_of::<Change>() + key.len(),
                Change::Update(update) => size_of::<Change>() + update_bytes(update),
            })
            .sum(),
    }
}

fn update_bytes(update: &Update) -> usize {
    let value = match &update.action {
        Action::Set { value, .. } | Action::Append { value } => value.len(),
        Action::AddDecimal { by } => by.len(),
        Action::Remove | Action::Add { .. } | Action::Expire { .. } | Action::ReadExpiry => 0,
    };
    size_of::<Update>() + update.key.len() + expected_bytes(&update.condition) + value
}

fn expected_bytes(condition: &Expected) -> usize {
    match condition {
        Expected::Value(value) => value.len(),
        Expected::Anything | Expected::Missing | Expected::Present => 0,
    }
}

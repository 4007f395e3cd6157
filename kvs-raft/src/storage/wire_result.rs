//! Converts the result of an operation to and from `WireResult`. The leader sends this serializable form to the member
//! that forwarded the operation.

use kvs_engine::{Error, Outcome, Result, text};
use kvs_protocol::refusal::Refusal;
use kvs_protocol::shards::Moved;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum WireResult {
    Done,
    Missing,
    Value(#[serde(with = "text")] Vec<u8>),
    Stored(bool),
    Number(i64),
    ExpiresAt(Option<u64>),
    All(Vec<WireResult>),
    KeyNotFound,
    /// The message of an error that the request itself has caused.
    WrongValue(String),
    TooLarge {
        what: String,
        bytes: usize,
        limit_bytes: usize,
    },
    NoSpace,
    NoLeader,
    OutcomeUnknown,
    Failed(String),
}

impl From<Result<Outcome>> for WireResult {
    fn from(result: Result<Outcome>) -> Self {
        match result {
            Ok(Outcome::Done) => Self::Done,
            Ok(Outcome::Value(None)) => Self::Missing,
            Ok(Outcome::Value(Some(value))) => Self::Value(value),
            Ok(Outcome::Stored(stored)) => Self::Stored(stored),
            Ok(Outcome::Number(number)) => Self::Number(number),
            Ok(Outcome::ExpiresAt(time)) => Self::ExpiresAt(time),
            Ok(Outcome::All(results)) => Self::All(results.into_iter().map(Self::from).collect()),
            Err(Error::KeyNotFound) => Self::KeyNotFound,
            Err(
                error @ (Error::WrongValue { .. }
                | Error::WrongType
                | Error::Overtaken
                | Error::Moved { .. }
                | Error::ClusterDown { .. }
                | Error::SlotArriving
                | Error::FlushLater { .. }
                | Error::CrossSlot
                | Error::ReadOnly { .. }),
            ) => Self::WrongValue(error.to_string()),
            Err(Error::TooLarge { what, bytes, limit_bytes }) => {
                Self::TooLarge { what: what.to_string(), bytes, limit_bytes }
            }
            Err(Error::NoSpace) => Self::NoSpace,
            // `Closed` means that the leader stopped before it began the operation, so the client can retry.
            Err(Error::NoLeader | Error::Closed) => Self::NoLeader,
            Err(Error::OutcomeUnknown) => Self::OutcomeUnknown,
            Err(error) => Self::Failed(error.to_string()),
        }
    }
}

impl From<WireResult> for Result<Outcome> {
    fn from(result: WireResult) -> Self {
        match result {
            WireResult::Done => Ok(Outcome::Done),
            WireResult::Missing => Ok(Outcome::Value(None)),
            WireResult::Value(value) => Ok(Outcome::Value(Some(value))),
            WireResult::Stored(stored) => Ok(Outcome::Stored(stored)),
            WireResult::Number(number) => Ok(Outcome::Number(number)),
            WireResult::ExpiresAt(time) => Ok(Outcome::ExpiresAt(time)),
            WireResult::All(results) => Ok(Outcome::All(results.into_iter().map(Self::from).collect())),
            WireResult::KeyNotFound => Err(Error::KeyNotFound),
            WireResult::WrongValue(message) => Err(error_with_message(message)),
            WireResult::TooLarge { what, bytes, limit_bytes } => Err(match what.parse() {
                Ok(what) => Error::TooLarge { what, bytes, limit_bytes },
                Err(_) => {
                    Error::WrongValue { reason: format!("{what} is larger than the limit of {limit_bytes}").into() }
                }
            }),
            WireResult::NoSpace => Err(Error::NoSpace),
            WireResult::NoLeader => Err(Error::NoLeader),
            WireResult::OutcomeUnknown => Err(Error::OutcomeUnknown),
            WireResult::Failed(cause) => Err(match Refusal::of(&cause) {
                Some(Refusal::TooManyFiles) => Error::TooManyFiles,
                Some(Refusal::MissingFiles) => Error::MissingFiles,
                _ => Error::io("the store's leader failed", std::io::Error::other(cause)),
            }),
        }
    }
}

/// Reads the message of a [`WireResult::WrongValue`].
fn error_with_message(message: String) -> Error {
    if let Some(Moved { slot, address }) = Moved::parse(&message) {
        return Error::Moved { slot, address };
    }
    if let Some(reason) = Refusal::ClusterDown.detail(&message) {
        return Error::ClusterDown { reason: reason.to_owned().into() };
    }
    if let Some(reason) = Refusal::ReadOnly.detail(&message) {
        return Error::ReadOnly { reason: reason.to_owned() };
    }
    if let Some(reason) = message.strip_prefix("cannot flush now: ") {
        return Error::FlushLater { reason: reason.to_owned().into() };
    }
    let fixed = [Error::WrongType, Error::CrossSlot, Error::Overtaken];
    fixed.into_iter().find(|error| error.to_string() == message).unwrap_or(Error::WrongValue { reason: message.into() })
}

#[cfg(test)]
mod tests {
    use kvs_engine::Measure;

    use super::*;

    #[test]
    fn results_round_trip_through_json() {
        let results = [
            Ok(Outcome::Done),
            Ok(Outcome::Value(None)),
            Ok(Outcome::Value(Some(vec![b'a', 0xff]))),
            Ok(Outcome::All(vec![Ok(Outcome::Number(-7)), Err(Error::KeyNotFound), Ok(Outcome::ExpiresAt(Some(9)))])),
            Err(Error::wrong_value("value is not a valid float")),
            Err(Error::TooLarge { what: Measure::Value, bytes: 3, limit_bytes: 2 }),
            Err(Error::WrongType),
            Err(Error::Overtaken),
            Err(Error::Moved { slot: 7, address: "::1:4000".into() }),
            Err(Error::ClusterDown { reason: "Hash slot not served".into() }),
            Err(Error::CrossSlot),
            Err(Error::FlushLater { reason: "wait".into() }),
            Err(Error::ReadOnly { reason: "connect to that store".into() }),
            Err(Error::NoSpace),
            Err(Error::TooManyFiles),
            Err(Error::MissingFiles),
            Err(Error::OutcomeUnknown),
        ];
        for result in results {
            let text = serde_json::to_string(&WireResult::from(result.clone())).unwrap();
            let again: Result<Outcome> = serde_json::from_str::<WireResult>(&text).unwrap().into();
            // Errors with the same message are equal, whatever their variants.
            assert_eq!(format!("{again:?}"), format!("{result:?}"), "{text}");
        }
    }
}

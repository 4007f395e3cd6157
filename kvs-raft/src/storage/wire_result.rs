//! Converts the result of an operation to and from `WireResult`. The leader sends this serializable form to the member
//! that forwarded the operation.

use kvs_engine::{Error, Outcome, Result, text};
use kvs_protocol::refusal::Refusal;
use serde::{Deserialize, Serialize};

use crate::base::intern::intern;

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
    WrongValue(String),
    TooLarge { what: String, bytes: usize, limit_bytes: usize },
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
            Err(Error::WrongValue { reason }) => Self::WrongValue(reason.to_owned()),
            Err(Error::TooLarge { what, bytes, limit_bytes }) => {
                Self::TooLarge { what: what.to_owned(), bytes, limit_bytes }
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
            WireResult::WrongValue(reason) => Err(Error::WrongValue { reason: intern(reason) }),
            WireResult::TooLarge { what, bytes, limit_bytes } => {
                Err(Error::TooLarge { what: intern(what), bytes, limit_bytes })
            }
            WireResult::NoSpace => Err(Error::NoSpace),
            WireResult::NoLeader => Err(Error::NoLeader),
            WireResult::OutcomeUnknown => Err(Error::OutcomeUnknown),
            // A variant of its own would be unknown to older members.
            WireResult::Failed(cause) if Refusal::of(&cause) == Some(Refusal::TooManyFiles) => Err(Error::TooManyFiles),
            WireResult::Failed(cause) => Err(Error::io("the store's leader failed", std::io::Error::other(cause))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_round_trip_through_json() {
        let results = [
            Ok(Outcome::Done),
            Ok(Outcome::Value(None)),
            Ok(Outcome::Value(Some(vec![b'a', 0xff]))),
            Ok(Outcome::All(vec![Ok(Outcome::Number(-7)), Err(Error::KeyNotFound), Ok(Outcome::ExpiresAt(Some(9)))])),
            Err(Error::WrongValue { reason: "value is not a valid float" }),
            Err(Error::TooLarge { what: "value", bytes: 3, limit_bytes: 2 }),
            Err(Error::NoSpace),
            Err(Error::TooManyFiles),
            Err(Error::OutcomeUnknown),
        ];
        for result in results {
            let text = serde_json::to_string(&WireResult::from(result.clone())).unwrap();
            let again: Result<Outcome> = serde_json::from_str::<WireResult>(&text).unwrap().into();
            assert_eq!(again, result, "{text}");
        }
    }
}

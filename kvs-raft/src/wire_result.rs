//! `Answer`: the result of an operation, on its way from the leader to the member that forwarded it.

use std::collections::HashSet;
use std::sync::{Mutex, PoisonError};

use kvs_engine::{Error, Outcome, Result, text};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(crate) enum Answer {
    Done,
    Missing,
    Value(#[serde(with = "text")] Vec<u8>),
    Stored(bool),
    Number(i64),
    ExpiresAt(Option<u64>),
    All(Vec<Answer>),
    KeyNotFound,
    WrongValue(String),
    TooLarge { what: String, bytes: usize, limit_bytes: usize },
    NoSpace,
    NoLeader,
    OutcomeUnknown,
    Failed(String),
}

impl From<Result<Outcome>> for Answer {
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
            // The leader stops before it has begun the operation; another member will lead.
            Err(Error::NoLeader | Error::Closed) => Self::NoLeader,
            Err(Error::OutcomeUnknown) => Self::OutcomeUnknown,
            Err(error) => Self::Failed(error.to_string()),
        }
    }
}

impl From<Answer> for Result<Outcome> {
    fn from(answer: Answer) -> Self {
        match answer {
            Answer::Done => Ok(Outcome::Done),
            Answer::Missing => Ok(Outcome::Value(None)),
            Answer::Value(value) => Ok(Outcome::Value(Some(value))),
            Answer::Stored(stored) => Ok(Outcome::Stored(stored)),
            Answer::Number(number) => Ok(Outcome::Number(number)),
            Answer::ExpiresAt(time) => Ok(Outcome::ExpiresAt(time)),
            Answer::All(answers) => Ok(Outcome::All(answers.into_iter().map(Self::from).collect())),
            Answer::KeyNotFound => Err(Error::KeyNotFound),
            Answer::WrongValue(reason) => Err(Error::WrongValue { reason: lasting(reason) }),
            Answer::TooLarge { what, bytes, limit_bytes } => {
                Err(Error::TooLarge { what: lasting(what), bytes, limit_bytes })
            }
            Answer::NoSpace => Err(Error::NoSpace),
            Answer::NoLeader => Err(Error::NoLeader),
            Answer::OutcomeUnknown => Err(Error::OutcomeUnknown),
            Answer::Failed(cause) => Err(Error::io("the store's leader failed", std::io::Error::other(cause))),
        }
    }
}

/// Keeps a text for the rest of the process. The engine has only a few such texts.
fn lasting(text: String) -> &'static str {
    static TEXTS: Mutex<Option<HashSet<&'static str>>> = Mutex::new(None);
    let mut texts = TEXTS.lock().unwrap_or_else(PoisonError::into_inner);
    let texts = texts.get_or_insert_default();
    if let Some(known) = texts.get(text.as_str()) {
        return known;
    }
    let text: &'static str = text.leak();
    texts.insert(text);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_gets_the_same_result_from_each_member() {
        let results = [
            Ok(Outcome::Done),
            Ok(Outcome::Value(None)),
            Ok(Outcome::Value(Some(vec![b'a', 0xff]))),
            Ok(Outcome::All(vec![Ok(Outcome::Number(-7)), Err(Error::KeyNotFound), Ok(Outcome::ExpiresAt(Some(9)))])),
            Err(Error::WrongValue { reason: "value is not a valid float" }),
            Err(Error::TooLarge { what: "value", bytes: 3, limit_bytes: 2 }),
            Err(Error::NoSpace),
            Err(Error::OutcomeUnknown),
        ];
        for result in results {
            let text = serde_json::to_string(&Answer::from(result.clone())).unwrap();
            let again: Result<Outcome> = serde_json::from_str::<Answer>(&text).unwrap().into();
            assert_eq!(again, result, "{text}");
        }
    }
}

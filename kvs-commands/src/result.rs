//! Defines `CommandResult`, the ways in which a command ends. It travels as an [`Outcome`] of the engine, also between
//! members and in the receipts of their log.
//!
//! Invariant: only the two conversions here know the shapes of these outcomes, and a shape never changes.

use std::time::Duration;

use kvs_engine::Outcome;
use kvs_protocol::ErrorCode;

use crate::value::{Failure, Result};
use crate::wait::Wait;

/// How a command has ended.
#[derive(Debug, Clone, PartialEq)]
pub enum CommandResult {
    /// The encoded reply.
    Reply(Vec<u8>),
    /// An error keeps its code, which the metrics need.
    Failed(Failure),
    /// The command has taken a job, which is now [held](crate::holds).
    Held {
        /// The encoded reply.
        reply: Vec<u8>,
        /// The stored key of the queue.
        queue: Vec<u8>,
        /// The field of the hold.
        field: String,
    },
    /// A blocking command has got no element.
    Blocked {
        /// What the client waits for.
        wait: Wait,
        /// Whether the client has left an element to an older waiter. That one may be gone, so the client must soon try
        /// again, even without a change.
        is_yield: bool,
    },
}

impl CommandResult {
    /// Marks a wait as a yield.
    pub(crate) fn yielding(self) -> Self {
        if let Self::Blocked { wait, .. } = self { Self::Blocked { wait, is_yield: true } } else { self }
    }
}

impl From<Result<Vec<u8>>> for CommandResult {
    fn from(reply: Result<Vec<u8>>) -> Self {
        reply.map_or_else(Self::Failed, Self::Reply)
    }
}

impl From<CommandResult> for Outcome {
    #[inline]
    fn from(result: CommandResult) -> Self {
        let bytes = |bytes: Vec<u8>| Self::Value(Some(bytes));
        let all = |parts: Vec<Self>| Self::All(parts.into_iter().map(Ok).collect());
        match result {
            CommandResult::Reply(reply) => bytes(reply),
            CommandResult::Failed(failure) => all(vec![Self::Value(serde_json::to_vec(&failure).ok())]),
            CommandResult::Held { reply, queue, field } => all(vec![bytes(reply), bytes(queue), bytes(field.into())]),
            CommandResult::Blocked { wait, is_yield } => {
                let list = |items: Vec<Vec<u8>>| all(items.into_iter().map(bytes).collect());
                let timeout_us = wait.timeout.map_or(-1, |timeout| timeout.as_micros().try_into().unwrap_or(i64::MAX));
                let mut parts = vec![
                    list(wait.keys),
                    Self::Number(timeout_us),
                    bytes(wait.otherwise),
                    list(wait.retry_with),
                    Self::Stored(wait.wakes_all),
                ];
                parts.extend(is_yield.then_some(Self::Done));
                all(parts)
            }
        }
    }
}

impl From<Outcome> for CommandResult {
    #[inline]
    fn from(outcome: Outcome) -> Self {
        let result = match outcome {
            Outcome::Value(Some(reply)) => return Self::Reply(reply),
            Outcome::All(mut parts) => of_parts(&mut parts),
            _ => None,
        };
        let invalid = || Failure { code: ErrorCode::Internal, text: "ERR the reply is not valid".to_owned() };
        result.unwrap_or_else(|| Self::Failed(invalid()))
    }
}

fn of_parts(parts: &mut [kvs_engine::Result<Outcome>]) -> Option<CommandResult> {
    use Outcome::{All, Done, Number, Stored, Value};
    let list = |items: &mut [kvs_engine::Result<Outcome>]| {
        items.iter_mut().filter_map(|item| if let Ok(Value(bytes)) = item { bytes.take() } else { None }).collect()
    };
    Some(match parts {
        [Ok(Value(Some(json)))] => CommandResult::Failed(serde_json::from_slice(json).ok()?),
        [Ok(Value(reply)), Ok(Value(queue)), Ok(Value(Some(field)))] => CommandResult::Held {
            reply: reply.take()?,
            queue: queue.take()?,
            field: String::from_utf8_lossy(field).into_owned(),
        },
        [
            Ok(All(keys)),
            Ok(Number(timeout_us)),
            Ok(Value(otherwise)),
            Ok(All(words)),
            Ok(Stored(wakes_all)),
            rest @ ..,
        ] => {
            let timeout = u64::try_from(*timeout_us).ok().map(Duration::from_micros);
            let (keys, retry_with) = (list(keys), list(words));
            let wait = Wait { keys, timeout, otherwise: otherwise.take()?, retry_with, wakes_all: *wakes_all };
            CommandResult::Blocked { wait, is_yield: rest.last() == Some(&Ok(Done)) }
        }
        _ => return None,
    })
}

/// The encoded reply in the outcome of a command that neither blocks nor has a hold.
#[inline]
pub(crate) fn reply_of(outcome: Outcome) -> Result<Vec<u8>> {
    match outcome.into() {
        CommandResult::Reply(reply) => Ok(reply),
        CommandResult::Failed(failure) => Err(failure),
        CommandResult::Held { .. } | CommandResult::Blocked { .. } => {
            Err(Failure { code: ErrorCode::Internal, text: "ERR the reply is not valid".to_owned() })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members of 0.10.0 send and expect these shapes.
    #[test]
    fn each_result_keeps_its_shape() {
        use Outcome::{Done, Number, Stored};
        let bytes = |text: &str| Outcome::Value(Some(text.into()));
        let all = |parts: &[Outcome]| Outcome::All(parts.iter().cloned().map(Ok).collect());
        let wait = Wait {
            keys: vec![b"jobs".to_vec()],
            timeout: Some(Duration::from_secs(2)),
            otherwise: b"*-1".to_vec(),
            retry_with: vec![b"xread".to_vec()],
            wakes_all: true,
        };
        let of_wait = [all(&[bytes("jobs")]), Number(2_000_000), bytes("*-1"), all(&[bytes("xread")]), Stored(true)];
        let failure = Failure { code: ErrorCode::Busy, text: "BUSY wait".to_owned() };

        let shapes = [
            (CommandResult::Reply(b"+OK".to_vec()), bytes("+OK")),
            (CommandResult::Failed(failure), all(&[bytes(r#"{"code":"busy","text":"BUSY wait"}"#)])),
            (
                CommandResult::Held {
                    reply: b"+job".to_vec(),
                    queue: b"jobs".to_vec(),
                    field: "1:2:3:left".to_owned(),
                },
                all(&[bytes("+job"), bytes("jobs"), bytes("1:2:3:left")]),
            ),
            (CommandResult::Blocked { wait: wait.clone(), is_yield: false }, all(&of_wait)),
            (CommandResult::Blocked { wait, is_yield: true }, all(&[&of_wait[..], &[Done]].concat())),
        ];
        for (result, outcome) in shapes {
            assert_eq!(Outcome::from(result.clone()), outcome);
            assert_eq!(CommandResult::from(outcome), result);
        }
    }
}

//! Defines `Wait`, the result of a blocking command that has found nothing. It travels as the [`Outcome`] of the engine,
//! so it reaches the client's member from the leader. The connection then waits, and runs the command again.

use std::time::Duration;

use kvs_engine::Outcome;

/// What a blocked connection waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wait {
    /// The stored keys. The command is tried again when one of them changes.
    pub keys: Vec<Vec<u8>>,
    /// How long to wait; `None` for ever.
    pub timeout: Option<Duration>,
    /// The encoded reply after the timeout.
    pub otherwise: Vec<u8>,
    /// The words for the next tries; empty if they are those of the command.
    pub retry_with: Vec<Vec<u8>>,
    /// Whether the command takes nothing away, so that a change serves all waiting clients.
    pub wakes_all: bool,
}

impl Wait {
    pub(crate) fn into_outcome(self) -> Outcome {
        let list =
            |items: Vec<Vec<u8>>| Outcome::All(items.into_iter().map(|it| Ok(Outcome::Value(Some(it)))).collect());
        let timeout_us = self.timeout.map_or(-1, |timeout| timeout.as_micros().try_into().unwrap_or(i64::MAX));
        let fields = [
            list(self.keys),
            Outcome::Number(timeout_us),
            Outcome::Value(Some(self.otherwise)),
            list(self.retry_with),
            Outcome::Stored(self.wakes_all),
        ];
        Outcome::All(fields.map(Ok).into())
    }

    /// Marks the outcome of a wait whose client has [left an element](crate::turns) to an older waiter.
    pub(crate) fn mark_as_yield(mut outcome: Outcome) -> Outcome {
        if let Outcome::All(fields) = &mut outcome {
            fields.push(Ok(Outcome::Done));
        }
        outcome
    }

    /// Whether the client of a wait has left an element to an older waiter. That one may be gone, so the client must
    /// soon try again, even without a change.
    #[must_use]
    pub fn is_yield(outcome: &Outcome) -> bool {
        matches!(outcome, Outcome::All(fields) if fields.last() == Some(&Ok(Outcome::Done)))
    }

    /// Reads the result of a Redis command; `None` if the command has finished.
    #[inline]
    #[must_use]
    pub fn of(outcome: &Outcome) -> Option<Self> {
        use Outcome::{All, Number, Stored, Value};
        let All(fields) = outcome else { return None };
        let [Ok(All(keys)), Ok(Number(timeout_us)), Ok(Value(otherwise)), Ok(All(words)), Ok(Stored(wakes_all)), ..] =
            &fields[..]
        else {
            return None;
        };
        let bytes = |item: &kvs_engine::Result<Outcome>| if let Ok(Value(bytes)) = item { bytes.clone() } else { None };
        Some(Self {
            keys: keys.iter().filter_map(bytes).collect(),
            timeout: u64::try_from(*timeout_us).ok().map(Duration::from_micros),
            otherwise: otherwise.clone()?,
            retry_with: words.iter().filter_map(bytes).collect(),
            wakes_all: *wakes_all,
        })
    }
}

//! Defines `FlushStep`, one request of a server about a [flush](kvs_engine::flushes), and reads its reply.

use std::sync::Arc;

use kvs_engine::Outcome;
use kvs_engine::flushes::FlushState;
use kvs_protocol::resp::Version;

use crate::args::integer;
use crate::batch::Batch;
use crate::command::Command;
use crate::encoding::unwrap;
use crate::lua::Scripts;
use crate::table::flushes::{ALL_DATABASES, BEGIN_FLUSH, END_FLUSH, FLUSH_STATE, PAUSE_FLUSHES, RUNNING, SWEEP_FLUSH};
use crate::value::Result;

/// A request about the flush or the pause `id`. A `database` of `None` stands for all.
#[derive(Debug, Clone, Copy)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum FlushStep<'a> {
    /// Hides the keys with a prefix. It is refused during a pause.
    Begin { id: i64, database: Option<u8>, prefix: &'a [u8] },
    /// Removes the hidden ones among some keys. It is refused if the flush was interrupted. A quiet flush sends no
    /// notification `del`.
    Sweep { id: i64, is_quiet: bool, database: u8, keys: &'a [&'a [u8]] },
    /// Keeps further flushes from beginning, and asks for the state.
    Pause { id: i64, database: Option<u8> },
    /// Ends the flush or the pause.
    End { id: i64 },
    /// Asks for the state.
    State { database: Option<u8> },
}

/// The reply to a [`FlushStep`].
#[derive(Debug, Clone, Copy)]
pub struct FlushReply(i64);

impl FlushStep<'_> {
    /// The batch of the request.
    #[must_use]
    pub fn to_batch(self, scripts: Arc<Scripts>) -> Batch {
        let choice = |database: Option<u8>| database.map_or(ALL_DATABASES.to_owned(), |number| number.to_string());
        let (row, selected, numbers, rest): (_, _, _, &[&[u8]]) = match &self {
            Self::Begin { id, database, prefix } => {
                (BEGIN_FLUSH, 0, vec![id.to_string(), choice(*database)], std::slice::from_ref(prefix))
            }
            Self::Sweep { id, is_quiet, database, keys } => {
                (SWEEP_FLUSH, *database, vec![id.to_string(), u8::from(*is_quiet).to_string()], keys)
            }
            Self::Pause { id, database } => (PAUSE_FLUSHES, 0, vec![id.to_string(), choice(*database)], &[]),
            Self::End { id } => (END_FLUSH, 0, vec![id.to_string()], &[]),
            Self::State { database } => (FLUSH_STATE, 0, vec![choice(*database)], &[]),
        };

        let mut words = vec![row.name.as_bytes()];
        words.extend(numbers.iter().map(String::as_bytes));
        words.extend(rest);
        Batch::of_command(Command::new(row, selected, &words), Version::Two, scripts)
    }
}

impl FlushReply {
    /// Reads the outcome of a step.
    ///
    /// # Errors
    /// The error of the step.
    pub fn of(outcome: Outcome) -> Result<Self> {
        integer(unwrap(outcome)?.trim_ascii_end().strip_prefix(b":").unwrap_or_default()).map(Self)
    }

    /// Whether a `Begin` or a `Sweep` was refused.
    #[must_use]
    pub fn is_refusal(self) -> bool {
        self.0 == 0
    }

    /// The state that a `Pause` or a `State` has asked for.
    #[must_use]
    pub fn state(self) -> FlushState {
        if self.0 == RUNNING { FlushState::Running } else { FlushState::Idle(self.0.cast_unsigned()) }
    }
}

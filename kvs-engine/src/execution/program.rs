//! Defines `Program`, a request whose reads and writes depend on each other in ways that no `Operation` expresses.
//! Redis commands, transactions and scripts are programs.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::error::Result;
use crate::execution::draft::Draft;
use crate::interface::limits::ProgramLimits;
use crate::interface::operation::Outcome;

/// One try of a blocking command whose client takes turns with the clients of other members.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// The id of the client's member.
    pub member: u64,
    /// Why the command is tried.
    pub cause: AttemptCause,
}

/// Asks that a command keep a copy of the job that it takes, until its client has the job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// A number that no other command of the group has.
    pub id: u64,
    /// The positions of the words that name the queues whose jobs are held.
    pub queues: Vec<usize>,
    /// Whether an element of another key is held too, if the command recognizes it as a job.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub recognizes: bool,
}

/// Why a blocking command is tried.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum AttemptCause {
    /// The client has sent it.
    #[default]
    Sent,
    /// One of its keys has changed.
    Woken,
    /// The client has left an element to an older waiter, which has had enough time to take it.
    Overdue,
}

/// Code that runs on a [`Draft`], while no other request can change the keys that it reads. The engine then stores the
/// changes of the draft as one atomic step.
pub trait Program: Send + Sync + 'static {
    /// The keys that the program may read or change; `None` for all keys.
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>>;

    /// Whether the program never changes a key.
    fn is_read_only(&self) -> bool;

    /// The limits of the program's draft.
    fn limits(&self) -> ProgramLimits {
        ProgramLimits::default()
    }

    /// A number for the connection that has sent the program. It is unique among the members of a group.
    fn client(&self) -> Option<u64> {
        None
    }

    /// Sets the [client](Self::client) of a program that another member has forwarded.
    fn set_client(&mut self, _client: u64) {}

    /// Which try of a blocking command the program is; `None` if its client does not take turns.
    fn attempt(&self) -> Option<Attempt> {
        None
    }

    /// Sets the [attempt](Self::attempt).
    fn set_attempt(&mut self, _attempt: Attempt) {}

    /// The [stamps](super::stamps) that a forwarded program carries: one for each watched key of a transaction.
    fn stamps(&self) -> Option<&[u64]> {
        None
    }

    /// Sets the [stamps](Self::stamps).
    fn set_stamps(&mut self, _stamps: Vec<u64>) {}

    /// The hold that the client's member asks for.
    fn hold(&self) -> Option<&Hold> {
        None
    }

    /// Sets the [hold](Self::hold).
    fn set_hold(&mut self, _hold: Hold) {}

    /// Whether the result may depend on the [subscribers](crate::execution::feed::Subscribers) of the group.
    fn counts_subscribers(&self) -> bool {
        false
    }

    /// Computes the result and the changes. A replicated store may discard the draft, and run the program again.
    ///
    /// # Errors
    /// An error goes to the caller. It does not undo the changes of the draft, but a panic does.
    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome>;

    /// The JSON in which a member of a replicated store sends the program to its leader.
    fn to_json(&self) -> Box<RawValue>;

    /// Like [`to_json`](Self::to_json), but passes each *attachment* to `detach` instead: a long text that many programs
    /// share, such as a script, with a name that no other text has.
    fn to_detached_json(&self, _detach: &mut dyn FnMut(&str, &[u8])) -> Box<RawValue> {
        self.to_json()
    }

    /// Returns an [attachment](Self::to_detached_json) to a program that another member has forwarded.
    fn attach(&mut self, _name: String, _text: Arc<[u8]>) {}
}

/// Runs a program. If its changes exceed its limit, the program fails and changes nothing.
///
/// # Errors
/// The error of the program, and [`Error::TooLarge`](crate::Error::TooLarge).
pub(crate) fn run_within_limits(program: &dyn Program, draft: &mut Draft<'_>) -> Result<Outcome> {
    draft.set_program_limits(program.limits());
    let result = program.run(draft);
    draft.check_final_size().and(result)
}

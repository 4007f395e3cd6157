//! Defines `Program`, a request whose reads and writes depend on each other in ways that no `Operation` expresses.
//! Redis commands, transactions and scripts are programs.

use std::any::Any;
use std::borrow::Cow;

use crate::error::Result;
use crate::execution::draft::Draft;
use crate::interface::limits::ProgramLimits;
use crate::interface::operation::Outcome;

/// Code that runs on a [`Draft`], while no other request can change the keys that it reads. The engine then stores the
/// changes of the draft as one atomic step.
///
/// A group forwards programs to its leader. The code that encodes them finds their types through [`Any`].
pub trait Program: Any + Send + Sync {
    /// The keys that the program may read or change; `None` for all keys.
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>>;

    /// Whether the program never changes a key.
    fn is_read_only(&self) -> bool;

    /// The limits of the program's draft.
    fn limits(&self) -> ProgramLimits {
        ProgramLimits::default()
    }

    /// Computes the result and the changes. A replicated store may discard the draft, and run the program again.
    ///
    /// # Errors
    /// An error goes to the caller. It does not undo the changes of the draft, but a panic does.
    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome>;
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

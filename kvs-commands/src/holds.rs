//! Keeps a copy of a job from its pop until its worker has it. This copy is the job's *hold*. `libraries` says what
//! is a job, `take` writes holds, `sweep` returns them, and the server decides when a hold ends.
//!
//! Invariants:
//! * a job leaves its queue and gets its hold in one atomic step, and returns in one;
//! * holds are ordinary keys of the queue's database, so they go wherever the data goes.

mod layout;
mod libraries;
mod popped;
mod record;
pub(crate) mod sweep;
pub(crate) mod take;

pub use layout::{Owner, Queue, Receipt};
pub(crate) use libraries::has_result;
pub use libraries::{has_waiting_jobs, usual_name};
pub use popped::{Evidence, Popped};
pub use record::Record;
pub use sweep::{Fate, Holds, Page};

//! Reads and writes the archive of a store's Raft logs, and chooses what a restore to a time needs. A *timeline* is the
//! log of one group, and the timelines of a shard follow each other in its *history*:
//!
//! ```text
//! archive/shard-0-GROUP/BEGIN                       its place in the history, and the data that it continues
//! archive/shard-0-GROUP/bases/FROM/                 an ordinary backup, with FROM.sha256 beside it
//! archive/shard-0-GROUP/log/HOUR/FIRST-LAST-AT.gz   the entries FIRST to LAST, which are all entries before the time AT
//! archive/shard-0-GROUP/keys/KIND-….gz               which files of a base or of the log have which keys
//! archive/shard-0-GROUP/marks/INDEX.KIND            a complete base, a flush, a change of the slots or of the clock
//! archive/shard-0-GROUP/END                         another timeline has taken over, or a standby may
//! archive/shard-0-GROUP/OUTCOME                     the standby has taken over, or a restore has cancelled that
//! archive/shard-0-GROUP/WINNER                      the id of the standby that may take over
//! archive/shard-0-GROUP/STANDBY.NAME                a standby has followed the timeline, and may write
//! archive/shard-0-GROUP/PROBE.NAME.ID               a hand-over asks that standby whether it can take over
//! archive/shard-0-GROUP/RESPONSE.NAME.ID            the standby can
//! ```
//!
//! Invariants:
//! * A restore gives a state that the store had at the named time, or refuses and names the choices.
//! * An object is never changed. Objects of the log may overlap, and then have the same entries.
//! * The marks of an object of the log are written before it, and the mark of a base after it.
//! * A restore founds a new group, so it never replaces a part of the archive.

pub mod backlog;
pub mod bursts;
mod catalogue;
pub mod changes;
pub mod hints;
mod history;
pub mod keys;
pub mod later;
mod layout;
mod log;
mod point;
pub mod probe;
mod records;
mod spans;
#[cfg(test)]
mod tests;
pub mod time;
mod timeline;
pub mod walk;
mod write;

pub use catalogue::Catalogue;
pub use history::{FOUNDING_INDEX, History};
pub use layout::{Directory, MarkKind, ObjectName, TimelineId};
pub use log::{LogWriter, Skippable, checksum_of_entry, read_available, read_log};
pub use point::{Flushed, Part, Point};
pub use records::{Begin, End, Outcome, Start};
pub use time::Until;
pub use timeline::{Item, Run, Timeline};

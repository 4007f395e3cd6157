//! Reads the archive of a store's Raft logs, and chooses what a restore to a time needs. `kvs-client archive` writes
//! it. Each group of each shard has a *timeline*:
//!
//! ```text
//! archive/shard-0-GROUP/bases/FROM/                 an ordinary backup, with FROM.sha256 beside it
//! archive/shard-0-GROUP/log/HOUR/FIRST-LAST-AT.gz   the entries FIRST to LAST; AT is the time of LAST
//! archive/shard-0-GROUP/marks/INDEX.KIND            a complete base, a flush, or a change of the slots
//! ```
//!
//! Invariants:
//! * An object is never changed. Objects of the log may overlap, and then have the same entries.
//! * The marks of an object of the log are written before it, and the mark of a base after it.
//! * A restore founds a new group, so it never replaces a part of the archive.

mod catalogue;
mod layout;
mod log;
mod point;
#[cfg(test)]
mod tests;
pub mod time;

pub use catalogue::{Catalogue, Item, Run, Timeline};
pub use layout::{Directory, ObjectName, TimelineId};
pub use log::{LogWriter, read_log};
pub use point::{Part, Point};
pub use time::Until;

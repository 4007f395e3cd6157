//! A *key list* says which files of a timeline have which keys, so that a restore of some keys reads only those. The
//! archiver makes the lists from the bytes that it uploads. FORMAT.md has their format.
//!
//! Invariants:
//! * A list covers a file only if it knows the form of each line of that file.
//! * A file that no sound list covers is searched. So a damaged, missing or foreign list costs only time.
//! * A list is deleted before any file that it covers, because it has the names of keys.

mod base;
mod file_keys;
mod forms;
mod list;
mod log;
mod names;
mod ranges;
#[cfg(test)]
mod tests;

pub use base::{BaseLister, ListedLine};
pub use list::KeyList;
pub use log::{LogLister, ObjectKeys};
pub use ranges::KeyRanges;

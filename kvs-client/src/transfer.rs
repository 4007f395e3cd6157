//! The commands that copy keys into a store or out of it: import and export.

pub(crate) mod collection;
pub(crate) mod export;
pub(crate) mod files;
mod held_jobs;
pub(crate) mod import;
mod losses;
pub(crate) mod progress;
pub(crate) mod resume;
mod write_mark;

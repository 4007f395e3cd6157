//! The commands that copy keys into a store or out of it: import and export.

pub(crate) mod collection;
pub(crate) mod export;
pub(crate) mod files;
mod follower;
mod held_jobs;
pub(crate) mod import;
mod losses;
mod presence;
pub(crate) mod progress;
pub(crate) mod resume;
mod write_mark;

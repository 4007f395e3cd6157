//! The commands that copy keys into a store or out of it: import and export.

pub(crate) mod collection;
pub(crate) mod export;
pub(crate) mod files;
pub(crate) mod import;
pub(crate) mod progress;
pub(crate) mod resume;

//! The commands that copy a whole store: import, export and backup.

pub(crate) mod archive;
pub(crate) mod backup;
pub(crate) mod collection;
pub(crate) mod export;
pub(crate) mod files;
pub(crate) mod import;
pub(crate) mod progress;
pub(crate) mod resume;

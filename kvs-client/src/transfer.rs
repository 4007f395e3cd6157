//! The commands that copy the data of a store: import, export, backup and restore.

pub(crate) mod archive;
pub(crate) mod backup;
pub(crate) mod collection;
pub(crate) mod export;
pub(crate) mod files;
pub(crate) mod history;
pub(crate) mod import;
pub(crate) mod progress;
pub(crate) mod restore;
pub(crate) mod resume;
mod server_program;

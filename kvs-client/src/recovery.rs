//! The commands that keep copies of a store and get data back: backup, archive, history, restore and hand-over.

pub(crate) mod archive;
pub(crate) mod backup;
pub(crate) mod history;
pub(crate) mod restore;
pub(crate) mod server_program;

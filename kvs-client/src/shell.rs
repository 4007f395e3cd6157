//! The commands for keys and for the state of a server, on the command line and at the prompt.

pub(crate) mod adopt_shards;
pub(crate) mod bench;
pub(crate) mod command;
pub(crate) mod compact;
pub(crate) mod forfeit;
pub(crate) mod manual;
pub(crate) mod prompt;
pub(crate) mod status;
pub(crate) mod watch;

//! The log and the state of a member: the form of an entry, the Raft log, the vote, the state machine, the store and its
//! snapshots. Nothing here uses the network.

pub(crate) mod backlog;
pub(crate) mod birth;
pub(crate) mod diverged;
pub(crate) mod element;
pub(crate) mod entry;
pub(crate) mod events;
mod json;
pub(crate) mod last_change;
pub(crate) mod leadership;
pub(crate) mod local_state;
pub(crate) mod log;
pub(crate) mod mark;
pub(crate) mod notes;
pub(crate) mod proposal;
pub(crate) mod receipts;
pub(crate) mod snapshot;
pub(crate) mod source;
pub(crate) mod stalls;
pub(crate) mod state;
pub(crate) mod store;
pub(crate) mod types;
pub(crate) mod verify;
pub(crate) mod wire_result;

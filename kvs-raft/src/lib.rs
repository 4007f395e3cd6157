//! Replicates a store across several members with Raft, so that the store survives the loss of a minority of them. A
//! *member* is one server, and the *group* is the Raft cluster that the members form.
//!
//! [`ReplicatedStore`] implements the engine interface. Every member accepts every request, and forwards it to the
//! leader. The leader runs the request, and appends its effects to the log of all members. When a majority has fsynced
//! the entry, each member applies it to its own [`KvStore`](kvs_engine::KvStore).
//!
//! Each member keeps its Raft log and its vote in the subdirectory `raft` of its data directory. It listens for the
//! other members on the TCP port of its configured address. Raft runs on a thread of its own, the *Raft thread*.
//!
//! The openraft crate implements the Raft protocol. No other crate of this project uses openraft's types.

mod busy;
mod collect;
#[cfg(test)]
mod compatibility;
mod confirm;
mod dispatch;
mod election;
mod element;
mod entry;
mod events;
mod founding;
mod frontend;
mod group_id;
mod hand_over;
mod health;
mod keys;
mod leadership;
mod level;
mod liveness;
mod local_state;
mod lock;
mod log;
mod log_compaction;
mod member;
mod membership;
mod node;
mod old_leader;
mod outbox;
mod overlay;
mod panics;
mod peer_server;
mod peers;
mod pending;
#[cfg_attr(test, path = "simulation/platform.rs")]
mod platform;
mod proposal;
mod propose;
mod queue;
mod rebuild;
mod receipts;
mod recover;
mod remote_scan;
mod replicated;
mod round;
mod run;
#[cfg(test)]
mod simulation;
mod snapshot;
mod state;
mod status;
mod store;
mod submit;
mod subscribers;
mod tasks;
mod timing;
mod types;
mod verify;
mod wire_result;
mod work;

#[doc(hidden)]
pub use health::Health;
pub use member::Group;
pub use recover::leave_at_next_start;
pub use replicated::ReplicatedStore;
pub use status::{MemberStatus, Role, Status};
#[doc(hidden)]
pub use verify::verify_member;
#[doc(hidden)]
pub use work::ReadProgram;

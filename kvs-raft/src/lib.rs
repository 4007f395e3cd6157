//! Replication: a store whose members keep the same data, so that it survives the loss of any one of them.
//!
//! [`ReplicatedStore`] is an engine like any other. Every member takes every request, and passes it to the leader. The leader
//! appends it to the log of all members; when most of them have it on their disks, each member applies it to its own
//! [`KvStore`](kvs_engine::KvStore).
//!
//! openraft implements the protocol. No other crate of this project names its types.

mod answer;
mod busy;
mod entry;
mod founding;
mod front;
mod group_id;
mod hand_over;
mod home;
mod leading;
mod log;
#[cfg_attr(test, path = "simulation/machine.rs")]
mod machine;
mod member;
mod members;
mod node;
mod peers;
mod queue;
mod rebuild;
mod recover;
mod replicated;
mod run;
mod shortening;
#[cfg(test)]
mod simulation;
mod snapshot;
mod state;
mod status;
mod store;
mod tasks;
mod types;

pub use member::Group;
pub use recover::leave_at_next_start;
pub use replicated::ReplicatedStore;
pub use status::{MemberStatus, Role, Status};

//! Generates load on a running server from one thread, over TCP, in JSON lines or RESP. In a closed loop, a connection
//! sends the next request after the previous response. In an open loop, requests have a fixed rate, and latency counts
//! from the time at which a request was due. Also measures CPU time and memory of the server process, and
//! can limit that memory with a cgroup. The load overwrites the server's keys of the form `key:000000000000`.
//!
//! Invariants: every server is measured with the same generator. If a request can't be sent when it is due, the delay
//! counts as latency (no coordinated omission). Every wait has a deadline.

pub mod control_group;
mod driver;
mod group;
pub mod histogram;
pub mod keys;
pub mod load;
pub mod outcome;
mod socket;
pub mod watched;
pub mod wire;

pub use control_group::ControlGroup;
pub use histogram::Histogram;
pub use load::{Group, Load, Pace};
pub use outcome::Outcome;
pub use watched::Watched;
pub use wire::{Reply, Wire};

//! The slot of a key, from the source of `kvs-protocol`. The whole crate would add 35 packages to each benchmark.

#[path = "../../../../kvs-protocol/src/shards/slot.rs"]
mod protocol;

pub use protocol::{SLOTS, slot_of};

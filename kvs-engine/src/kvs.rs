//! Implements the `kvs` engine. It stores JSON records in a log on disk, and keeps the position of each key's record in
//! an index in memory.
//!
//! A `set` goes through [`mutate`]: it locks the key's shard in [`index`], appends the [`record`] to the
//! [log](crate::log) and points the index at it. The response waits in the log until the record is durable. A `get`
//! finds the position in the index, reads the line and verifies its checksum; if the record is not durable yet, the
//! response waits too. Operations that depend on the current value go through [`update`]. Meanwhile, [`compaction`]
//! rewrites the segments with the most reclaimable space, and [`expiry`] removes expired keys.

mod backup;
mod batch;
pub(crate) mod checkpoint;
mod compaction;
mod core;
mod expiry;
pub(crate) mod index;
mod location;
mod mutate;
mod prefetch;
mod read;
pub(crate) mod record;
mod replay;
mod scan;
mod show;
mod store;
mod update;
mod verify;

pub use store::KvStore;

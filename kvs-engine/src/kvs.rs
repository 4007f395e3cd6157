//! Implements the `kvs` engine. It stores JSON records in a log on disk, and keeps the position of each key's record in
//! an index in memory.
//!
//! [`store`] is the public handle, and [`core`] passes each operation to a component:
//!
//! | component | work |
//! |---|---|
//! | [`read`] | finds a key in the [`index`], reads its [`record`] from the [log](crate::log) and verifies it |
//! | [`loader`] | reads keys for clients, and keeps the hot ones decoded |
//! | [`mutate`] | locks the key's shard, appends a record and points the index at it |
//! | [`update`] | runs programs, and operations that depend on the current values, under [`key_locks`] |
//! | [`apply`] | stores the changes of a group's committed entries, without a draft |
//! | [`direct_read`] | runs a request that only reads, under [`key_locks`] and without a round |
//! | [`expiry`] | removes expired keys |
//! | [`scrub`] | verifies all segments in the background |
//! | [`walk`] | reads all keys of a store at rest, in the order of its files |
//! | [`compaction`] | rewrites the segments with the most reclaimable space |
//! | [`checkpoint`] | writes the index to disk, so that [`open`] reads only the end of the log |
//! | [`backup`], [`verify`] | copy and check the files of a store |
//!
//! The log holds each [`response`] back until the records that the response depends on are durable.

mod apply;
mod background;
pub mod backup;
mod backup_list;
mod batch;
pub(crate) mod checkpoint;
mod cold;
mod compaction;
mod compaction_trigger;
mod core;
mod direct_read;
pub(crate) mod directory;
mod eviction;
mod expiry;
mod flush_records;
mod flush_sweeper;
mod headroom;
pub(crate) mod index;
mod key_locks;
mod loader;
mod location;
mod lookups;
mod mutate;
mod open;
mod paged;
mod prefetch;
mod queue;
mod rate_limiter;
mod read;
pub(crate) mod record;
mod remains;
mod removals;
mod replay;
mod response;
mod sample;
mod scan;
mod scratch;
mod scrub;
mod sets;
mod show;
mod store;
mod summaries;
mod update;
mod usage;
pub mod verify;
mod waiting;
mod walk;

pub use apply::{Presence, TimedChanges};
pub use scratch::StoredKey;
pub use store::KvStore;

//! Provides the storage engines of Aryavarth KVS, which all implement one trait. This crate has no network code, no
//! async runtime and no metrics library.
//!
//! * [`KvsEngine`] is the trait: an asynchronous `submit` with a completion, and blocking methods based on it.
//! * [`KvStore`] is the engine of this project: a JSON log with checksums, an index in memory, values on disk.
//! * [`SledEngine`] wraps the `sled` crate in the same trait.
//! * [`log::FramedLog`] is the log of `KvStore` as a separate component: appends, reads from a sequence, truncation,
//!   purge.
//! * [`MemoryEngine`] keeps everything in memory. The tests use it as the reference.
//!
//! Keys and values are bytes. A handle is cheap to clone and can be used from any thread. When a call returns, its
//! result is durable, unless another [`SyncPolicy`] is set.
//!
//! | to … | call |
//! |---|---|
//! | open a directory | [`KvStore::open`]; with sizes and a sync policy of your own, [`KvStore::open_with`] |
//! | write and read one key | [`set`](KvsEngine::set), [`get`](KvsEngine::get), [`remove`](KvsEngine::remove), [`take`](KvsEngine::take), [`set_if`](KvsEngine::set_if) |
//! | change several keys together | [`write_batch`](KvsEngine::write_batch); with conditions, [`Operation::Transaction`] |
//! | count, append, expire | [`Operation::Update`] |
//! | find keys by prefix | [`entries`](KvsEngine::entries); page by page, [`scan`](KvsEngine::scan) |
//! | write without waiting | [`submit`](KvsEngine::submit) |
//! | read many keys without copies | [`show_values`](KvsEngine::show_values) |
//! | monitor it | [`stats`](KvsEngine::stats), [`Options::observer`] |
//! | back it up while it serves requests | [`KvStore::backup`]; to restore it, [`backup::restore`] |
//! | check every byte | [`KvStore::verify`]; for a closed directory, [`verify::verify`] |
//! | repair a damaged directory | [`repair::plan`] |
//! | export it as lines of JSON | [`dump::write_lines`] |
//!
//! # Layers
//!
//! Each layer imports only those below it. `error.rs` is below all.
//!
//! | layer | contents |
//! |---|---|
//! | `dump`, `repair` | tools that read a whole store |
//! | `kvs`, `sled`, `memory.rs` | the engines |
//! | `engine`, `log` | the trait of the engines; the write-ahead log |
//! | `options.rs` | the options of a store |
//! | `collection` | hashes, sets, lists, sorted sets and streams |
//! | `execution` | drafts with their trees and strings, programs, rounds and the feed |
//! | `pages` | the stored form of collections |
//! | `interface` | requests, results, limits, databases and statistics |
//! | `storage` | files and directories |
//! | `system` | locks, threads, clocks, and hints to the CPU and the kernel |

#[doc(hidden)]
pub mod collection;
pub mod dump;
// `Store` has its own module, because `use kvs_engine::*` would otherwise make each call of an engine ambiguous.
#[doc(hidden)]
pub mod dynamic {
    pub use crate::engine::Store;
}
mod engine;
mod error;
mod execution;
mod interface;
mod kvs;
pub mod log;
mod memory;
mod options;
mod pages;
pub mod repair;
#[cfg(feature = "sled")]
mod sled;
pub mod storage;
mod system;
#[cfg(fuzzing)]
mod testing {
    pub mod fuzzing;
}

pub use engine::{DiskRead, Entries, KeyIterator, KvsEngine, PlainSet};
pub use error::{Error, Result};
#[doc(hidden)]
pub use execution::cache;
#[doc(hidden)]
pub use execution::draft::{
    CacheUpdate, Change, ChangedKey, Counting, Draft, Effects, Footprint, Held, KeyPage, KnownSource, Listed,
    MemoryBudget, OpenString, Paged, Source, Writing, decimal_sum, version_of,
};
#[doc(hidden)]
pub use execution::expired_fields;
#[doc(hidden)]
pub use execution::feed;
#[doc(hidden)]
pub use execution::flushes;
#[doc(hidden)]
pub use execution::listings::Listing;
#[doc(hidden)]
pub use execution::moving;
#[doc(hidden)]
pub use execution::program::{Attempt, AttemptCause, Hold, Program, run_within_limits};
#[doc(hidden)]
pub use execution::round::{Admission, History, Ran, Round, Work};
#[doc(hidden)]
pub use execution::stamps;
#[doc(hidden)]
pub use execution::step::{Step, Steps};
pub use execution::write_counts::{WriteCounts, WrittenDatabases};
pub use interface::completion::{Complete, Completion};
#[doc(hidden)]
pub use interface::database;
#[doc(hidden)]
pub use interface::kind::{Kind, WRONG_TYPE};
#[doc(hidden)]
pub use interface::lanes;
pub use interface::limits;
pub use interface::limits::Limits;
pub use interface::operation::{Action, Condition, Expected, Expiry, ExpiryCondition, Mutation, Operation, Outcome};
#[doc(hidden)]
pub use interface::reserve_share::ReserveShare;
pub use interface::scan::{Cursor, Entry, Page, Scan};
pub use interface::stats::{NoObserver, Observer, Stats};
pub use interface::text;
#[doc(hidden)]
pub use kvs::record::entry_text;
pub use kvs::{KvStore, backup, verify};
#[doc(hidden)]
pub use kvs::{Presence, TimedChanges};
pub use memory::MemoryEngine;
pub use options::{Options, RemoveExpired, SyncPolicy};
#[doc(hidden)]
pub use pages::head;
#[cfg(feature = "sled")]
pub use sled::SledEngine;
pub use system::clock::Clock;
#[doc(hidden)]
pub use system::deadline;
pub use system::log_throttle::{LogThrottle, LogThrottle as Repeated};
#[doc(hidden)]
pub use system::progress::Progress;
#[doc(hidden)]
pub use system::scheduling::make_thread_patient;
#[doc(hidden)]
pub use system::send_queue::unacknowledged_bytes;
#[cfg(fuzzing)]
pub use testing::fuzzing;

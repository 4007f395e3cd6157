//! Provides the storage engines of Aryavarth KVS, which all implement one trait. This crate has no network code, no
//! async runtime and no metrics library.
//!
//! * [`KvsEngine`] is the trait: `set`, `get` and `remove`, and an asynchronous `submit` with a completion.
//! * [`Backend`] adds what only the server calls.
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
//! | write and read one key | [`set`](KvsEngine::set), [`get`](KvsEngine::get), [`remove`](KvsEngine::remove) |
//! | change several keys together | [`execute`](KvsEngine::execute) with [`Operation::Batch`]; with conditions, [`Operation::Transaction`] |
//! | count, append, expire | [`execute`](KvsEngine::execute) with [`Operation::Update`] |
//! | find keys by prefix | [`scan`](KvsEngine::scan) |
//! | write without waiting | [`submit`](KvsEngine::submit) |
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
//! | `engine.rs`, `backend.rs`, `log` | the traits of the engines; the write-ahead log |
//! | `options.rs` | the options of a store |
//! | `collection` | hashes, sets, lists, sorted sets and streams |
//! | `execution` | drafts with their trees and strings, programs, rounds and the feed |
//! | `pages` | the stored form of collections |
//! | `interface` | requests, results, limits, databases and statistics |
//! | `storage` | files and directories |
//! | `system` | locks, threads, clocks, and hints to the CPU and the kernel |

mod backend;
pub mod collection;
pub mod dump;
mod engine;
// The unit tests can't use these calls from kvs-testing, whose engine is another build of this crate.
#[cfg(test)]
#[path = "../../tests/support/src/engine_calls.rs"]
#[allow(unreachable_pub, dead_code, reason = "the file belongs to kvs-testing")]
mod engine_calls;
#[cfg(test)]
extern crate self as kvs_engine;
mod error;
mod execution;
mod interface;
mod kvs;
pub mod log;
mod memory;
mod options;
pub mod own_programs;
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

pub use backend::{Backend, DiskRead, KeyIterator, PlainSet};
pub use engine::KvsEngine;
pub use error::{Error, Measure, Result};
pub use execution::cache;
pub use execution::draft::{
    CacheUpdate, Change, ChangedKey, Content, ContentChange, Counting, Draft, Effects, Footprint, Held, KeyPage,
    KnownSource, Listed, MemoryBudget, OpenString, Paged, Source, Writing, decimal_sum, version_of,
};
pub use execution::expired_fields;
pub use execution::feed;
pub use execution::flush_step::FlushStep;
pub use execution::flushes;
pub use execution::listings::Listing;
pub use execution::moving;
pub use execution::program::Program;
pub use execution::round::{Admission, History, Ran, Round, Watchers, Work};
pub use execution::run::{Run, Start};
pub use execution::stamps;
pub use execution::step::{Step, Steps};
pub use execution::write_counts::WriteCounts;
pub use execution::write_rules::{Permit, WriteRules};
pub use interface::completion::{Complete, Completion};
pub use interface::database;
pub use interface::kind::Kind;
pub use interface::lanes;
pub use interface::limits;
pub use interface::limits::Limits;
pub use interface::operation::{Action, Condition, Expected, Expiry, ExpiryCondition, Mutation, Operation, Outcome};
pub use interface::reserve_share::ReserveShare;
pub use interface::run::results_of_run;
pub use interface::scan::{Cursor, Entry, Page, Scan};
pub use interface::stats::{NoObserver, Observer, Stats};
pub use interface::text;
pub use kvs::record::entry_text;
pub use kvs::{KvStore, backup, verify};
pub use kvs::{Presence, StoredKey, TimedChanges};
pub use memory::MemoryEngine;
pub use options::{Options, RemoveExpired, SyncPolicy};
pub use pages::head;
#[cfg(feature = "sled")]
pub use sled::SledEngine;
pub use system::clock::Clock;
pub use system::deadline;
pub use system::log_throttle::LogThrottle;
pub use system::progress::Progress;
pub use system::random::random_id;
pub use system::scheduling::make_thread_patient;
#[cfg(fuzzing)]
pub use testing::fuzzing;

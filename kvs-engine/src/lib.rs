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

mod announce;
mod backup_summary;
#[doc(hidden)]
pub mod cache;
mod clock;
#[doc(hidden)]
pub mod collection;
mod completion;
#[doc(hidden)]
pub mod database;
#[doc(hidden)]
pub mod deadline;
mod directory;
mod draft;
pub mod dump;
// `Store` has its own module, because `use kvs_engine::*` would otherwise make each call of an engine ambiguous.
#[doc(hidden)]
pub mod dynamic {
    pub use crate::engine::Store;
}
mod engine;
mod error;
#[doc(hidden)]
pub mod expired_fields;
#[doc(hidden)]
pub mod feed;
#[doc(hidden)]
pub mod head;
mod journal;
mod kind;
mod kvs;
#[doc(hidden)]
pub mod lanes;
pub mod limits;
pub mod log;
mod log_throttle;
mod memory;
#[doc(hidden)]
pub mod moving;
mod node_cache;
mod operation;
mod options;
mod ownership;
mod page_cache;
mod parallel;
mod prefetch;
mod program;
pub mod repair;
mod reserve_share;
mod round;
mod scan;
mod scheduling;
#[cfg(feature = "sled")]
mod sled;
mod stats;
mod step;
pub mod storage;
mod sync;
pub mod text;
#[cfg(fuzzing)]
mod testing {
    pub mod fuzzing;
}
mod threads;

pub use clock::Clock;
pub use completion::{Complete, Completion};
#[doc(hidden)]
pub use draft::{
    CacheUpdate, Change, ChangedKey, Draft, Effects, Held, KeyPage, KnownSource, Listed, Paged, Source, Writing,
    decimal_sum, version_of,
};
pub use engine::{DiskRead, Entries, KeyIterator, KvsEngine, PlainSet};
pub use error::{Error, Result};
#[doc(hidden)]
pub use kind::{Kind, WRONG_TYPE};
pub use kvs::{KvStore, backup, verify};
pub use limits::Limits;
pub use log_throttle::{LogThrottle, LogThrottle as Repeated};
pub use memory::MemoryEngine;
pub use operation::{Action, Condition, Expected, Expiry, ExpiryCondition, Mutation, Operation, Outcome};
pub use options::{Options, RemoveExpired, SyncPolicy};
#[doc(hidden)]
pub use program::{Attempt, AttemptCause, Conversion, Program, run_within_limits};
#[doc(hidden)]
pub use reserve_share::ReserveShare;
#[doc(hidden)]
pub use round::{Admission, History, Ran, Round, Work};
pub use scan::{Cursor, Entry, Page, Scan};
#[doc(hidden)]
pub use scheduling::make_thread_patient;
#[cfg(feature = "sled")]
pub use sled::SledEngine;
pub use stats::{NoObserver, Observer, Stats};
#[doc(hidden)]
pub use step::{Step, Steps};
#[cfg(fuzzing)]
pub use testing::fuzzing;

//! Defines `Fixture`, which the contract tests use to open each engine. Persistent engines get a temporary directory.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_engine::{Backend, Clock, KvStore, MemoryEngine, Options, Result};

/// The location of one store. If the engine is persistent, the data at this location survives a close.
pub(crate) trait Fixture: Sized {
    type Engine: Backend + Clone + std::fmt::Debug;

    /// Creates an empty location for a store.
    fn new() -> Self;

    /// Opens the store with `options`. A fixture may override some options.
    fn try_open_with(&self, options: Options) -> Result<Self::Engine>;

    /// Opens the store with the default options.
    fn try_open(&self) -> Result<Self::Engine> {
        self.try_open_with(Options::default())
    }

    /// Opens the store with a clock that reads its time from `now`.
    fn open_at(&self, now: &Arc<AtomicU64>) -> Self::Engine {
        let now = Arc::clone(now);
        let clock = Clock::new(move || now.load(Ordering::SeqCst));
        self.try_open_with(Options { clock, ..Options::default() }).expect("the store opens")
    }

    fn open(&self) -> Self::Engine {
        self.try_open().expect("the store opens")
    }
}

/// The in-memory engine, which needs no directory.
pub(crate) struct Memory;

impl Fixture for Memory {
    type Engine = MemoryEngine;

    fn new() -> Self {
        Self
    }

    fn try_open_with(&self, options: Options) -> Result<MemoryEngine> {
        Ok(MemoryEngine::with_clock(options.clock))
    }
}

/// The `sled` engine, in a temporary directory that is deleted with the fixture.
#[cfg(feature = "sled")]
pub(crate) struct Sled(tempfile::TempDir);

#[cfg(feature = "sled")]
impl Fixture for Sled {
    type Engine = kvs_engine::SledEngine;

    fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary directory"))
    }

    fn try_open_with(&self, options: Options) -> Result<kvs_engine::SledEngine> {
        kvs_engine::SledEngine::open_with(self.0.path(), options)
    }
}

/// The `kvs` engine, in a temporary directory that is deleted with the fixture.
pub(crate) struct Kvs(tempfile::TempDir);

impl Fixture for Kvs {
    type Engine = KvStore;

    fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary directory"))
    }

    fn try_open_with(&self, options: Options) -> Result<KvStore> {
        KvStore::open_with(self.0.path(), options)
    }
}

/// Like [`Kvs`], but with segments of 64 KiB and a low compaction threshold, so that the store compacts often.
pub(crate) struct KvsSmallSegments(tempfile::TempDir);

impl Fixture for KvsSmallSegments {
    type Engine = KvStore;

    fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary directory"))
    }

    fn try_open_with(&self, options: Options) -> Result<KvStore> {
        let options = Options {
            segment_bytes: 64 * 1024,
            compaction_threshold_bytes: 4 * 1024,
            compaction_dead_percent: 1,
            ..options
        };
        KvStore::open_with(self.0.path(), options)
    }
}

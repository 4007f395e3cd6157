//! `Core` connects the components of an open store. It checks each operation and passes it to the right component. It
//! also holds the lock of the data directory. When a writable store closes, `Core` seals the log and may write a
//! checkpoint before it releases the lock.

use std::ops::Range;
use std::path::PathBuf;
use std::time::Instant;

use kvs_memory::{ACCOUNT, caps};

use super::background::Background;
use super::checkpoint::Start;
use super::checkpoint::checkpointer::Checkpointer;
use super::checkpoint::scheduler::CheckpointScheduler;
use super::cold::{self, ColdRecords};
use super::compaction::Compactor;
use super::compaction_trigger::backlog_bytes;
use super::eviction::Evictor;
use super::expiry::ExpiryRemover;
use super::flush_sweeper::FlushSweeper;
use super::headroom::Headroom;
use super::key_locks::KeyLocks;
use super::mutate::{PENDING, Path, Writer};
use super::queue::RoundQueue;
use super::read::Reader;
use super::record::Write;
use super::response::{StoreLog, respond_when_visible, wait, wait_until_visible};
use super::scrub::Scrubber;
use super::update::Updater;
use super::usage::Usage;
use crate::error::{Error, Result};
use crate::execution::round::Work;
use crate::interface::completion::Completion;
use crate::interface::operation::{Action, Expected, Expiry, Operation, Outcome};
use crate::interface::stats::Stats;
use crate::log::segments::missing::missing_files;
use crate::log::segments::segment::Segment;
use crate::options::Options;
use crate::pages::node_cache::NodeCache;
use crate::system::sync::atomic::{AtomicU64, Ordering};
use crate::system::sync::{Arc, Lock as _, Mutex, StdArc};
use crate::system::threads::Service;

/// Whether a store was opened read-only or for writing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
}

/// The lock that keeps other processes out of the data directory. Dropping the last clone releases the lock.
pub(super) type DirectoryLock = StdArc<dyn Send + Sync>;

/// The components of a store, shared by its handles and threads.
pub(super) struct Core {
    pub(super) reader: Reader,
    pub(super) cold: ColdRecords,
    pub(super) writer: Arc<Writer>,
    pub(super) updater: Updater,
    pub(super) queue: RoundQueue,
    pub(super) remover: ExpiryRemover,
    pub(super) flush_sweeper: FlushSweeper,
    pub(super) compactor: Compactor,
    pub(super) scrubber: Scrubber,
    pub(super) background: Arc<Background>,
    /// Locks the directory against other processes until the store is closed and all copies of the lock are dropped.
    lock: Mutex<Option<DirectoryLock>>,
}

impl Core {
    /// Builds the components from a recovered log and its index. `recovery` has the statistics of the recovery.
    pub(super) fn new(
        log: StoreLog,
        start: Start,
        recovery: Stats,
        options: Options,
        access: Access,
        lock: DirectoryLock,
    ) -> Self {
        let (index, log, background) = (Arc::new(start.index), Arc::new(log), Arc::new(Background::default()));
        let usage = Arc::new(Usage::of(&index, &log.segments.all()));
        let scheduler = Arc::new(CheckpointScheduler::new(
            options.checkpoint_bytes,
            start.last.full_bytes,
            recovery.replayed_bytes,
        ));
        let reader = Reader {
            index: Arc::clone(&index),
            log: Arc::clone(&log),
            clock: options.clock.clone(),
            flushes: Arc::default(),
        };
        let headroom = |cache| Headroom::new(cache, Arc::clone(&log), Arc::clone(&usage), options.segment_bytes);
        let cache_bytes = options.node_cache_bytes.unwrap_or_else(|| caps::HOT_KEYS.under(ACCOUNT.assigned_bytes()));
        let writer = Arc::new(Writer {
            nodes: StdArc::new(NodeCache::new(cache_bytes, cold::read_ahead(&reader))),
            headroom: options.cache.clone().map(headroom),
            reader: reader.clone(),
            key_locks: KeyLocks::new(),
            usage: Arc::clone(&usage),
            checkpoints: Arc::clone(&scheduler),
            background: Arc::clone(&background),
            feed: StdArc::default(),
            #[cfg(test)]
            fault: false.into(),
        });
        let updater = Updater {
            has_journals: options.journals != Some(false),
            writer: Arc::clone(&writer),
            limits: options.limits,
            observer: options.observer.clone(),
            is_read_only: access == Access::Read,
        };
        let remover = ExpiryRemover {
            reader: reader.clone(),
            updater: updater.clone(),
            background: Arc::clone(&background),
            replicate: options.remove_expired.clone(),
            replicate_trim: options.replicate_trim.clone(),
        };
        let checkpointer = Checkpointer {
            index: Arc::clone(&index),
            log: Arc::clone(&log),
            usage: Arc::clone(&usage),
            background: Arc::clone(&background),
            scheduler,
            options: options.clone(),
            last: Mutex::new(start.last),
            parts: AtomicU64::new(0),
        };
        let counters = Mutex::new(recovery);
        let compactor = Compactor {
            index,
            log,
            usage,
            background: Arc::clone(&background),
            checkpointer,
            options,
            counters,
            sealed_at: Mutex::new(None),
        };
        Self {
            scrubber: Scrubber::new(reader.clone(), Arc::clone(&background)),
            reader,
            cold: ColdRecords::new(),
            writer,
            updater,
            queue: RoundQueue::default(),
            remover,
            flush_sweeper: FlushSweeper::default(),
            compactor,
            background,
            lock: Mutex::new(Some(lock)),
        }
    }

    /// Refuses writes to a store that is closed, or that was opened for reading.
    pub(super) fn check_writable(&self) -> Result<()> {
        self.background.check_open()?;
        if self.updater.is_read_only {
            let context = format!("{} was opened for reading", self.reader.log.storage.path("").display());
            return Err(Error::io(context, std::io::ErrorKind::ReadOnlyFilesystem.into()));
        }
        Ok(())
    }

    /// Refuses an operation that is too large, or that the store does not allow at present.
    pub(super) fn check(&self, operation: &Operation) -> Result<()> {
        self.updater.limits.check_operation(operation)?;
        if operation.is_read() { self.background.check_open() } else { self.check_writable() }
    }

    /// Like [`check`](Self::check), for any request.
    pub(super) fn check_work(&self, work: &Work) -> Result<()> {
        match work {
            Work::Operation(operation) => self.check(operation),
            Work::Program(program) if program.is_read_only() => self.background.check_open(),
            Work::Program(_) => self.check_writable(),
        }
    }

    /// Starts an operation. `completion` receives the result once the data is durable. For a write, the caller must
    /// request the commit.
    pub(super) fn begin(&self, operation: Operation, completion: Completion) {
        let mut completion = Some(completion);
        let path = match &operation {
            Operation::Get { key } => return self.get(key, completion.take().expect(PENDING)),
            _ if self.writer.feed.wants_strings() => Ok(Path::Draft),
            Operation::Set { key, value } => {
                self.writer.set(Write::plain(key, Some(value)), Outcome::Done, &mut completion)
            }
            Operation::Update {
                key,
                condition: Expected::Anything,
                action: Action::Set { value, expiry: Expiry::At(at) },
            } if *at > self.reader.clock.now() => {
                let write = Write { expires_at: Some(*at), ..Write::plain(key, Some(value)) };
                self.writer.set(write, Outcome::Stored(true), &mut completion)
            }
            Operation::Remove { key } => self.writer.remove(key, &mut completion),
            Operation::Batch(mutations) => self.writer.batch(mutations, &mut completion),
            _ => Ok(Path::Draft),
        };
        match path {
            Ok(Path::Direct) => {}
            Ok(Path::Draft) => self.updater.run(Work::Operation(operation), completion.take().expect(PENDING)),
            Err(error) => self.writer.refuse(Err(error), completion),
        }
    }

    fn get(&self, key: &[u8], completion: Completion) {
        let log = &self.reader.log;
        match self.writer.loader().get(key) {
            Ok(Some((result, sequence))) => respond_when_visible(log, sequence, result, completion),
            Ok(None) => {
                self.remover.read_and_remove_expired(Operation::Get { key: key.to_vec() }, completion);
                log.commit.request_commit();
            }
            Err(error) => completion.complete(Err(error)),
        }
    }

    /// Runs an operation and blocks until its data is durable. A get of a durable value needs no completion.
    pub(super) fn execute(&self, operation: Operation) -> Result<Outcome> {
        let log = &self.reader.log;
        let Operation::Get { key } = &operation else {
            return wait(log, |completion| self.begin(operation, completion));
        };
        match self.writer.loader().get(key)? {
            Some((result, sequence)) => wait_until_visible(log, sequence).and(result),
            None => wait(log, |completion| self.remover.read_and_remove_expired(operation, completion)),
        }
    }

    /// The number of keys in these spaces of the index. Blocks until their writes are durable.
    pub(super) fn count(&self, spaces: Range<usize>) -> Result<u64> {
        self.background.check_open()?;
        let log = &self.reader.log;
        let keys = spaces.map(|space| self.writer.usage.keys_in(space)).sum();
        wait_until_visible(log, log.commit.appended_sequence()).map(|()| keys)
    }

    /// The loop of the background thread.
    pub(super) fn run_background(&self) {
        let mut next_search = Instant::now();
        // Check for work at once, because a compaction may already be due when the store is opened.
        self.background.wake();
        let mut evictor = self.writer.headroom.as_ref().map(|it| Evictor::new(it, &self.remover, &self.compactor));
        self.compactor.run(|| {
            self.remover.remove_expired(&mut next_search);
            evictor.iter_mut().for_each(Evictor::take_turn);
        });
    }

    /// The loop of the scrub's thread.
    pub(super) fn run_scrub(&self) {
        if let Some(interval) = self.compactor.options.scrub_interval {
            // The only error says that the store closes.
            let _ = self.scrubber.run(interval);
        }
    }

    pub(super) fn is_eviction_blocked(&self) -> bool {
        self.writer.headroom.as_ref().is_some_and(Headroom::is_blocked)
    }

    pub(super) fn stats(&self) -> Stats {
        let Compactor { log, usage, checkpointer, options, counters, .. } = &self.compactor;
        // Read the counters first, so that the sizes include the effect of every counted compaction and checkpoint.
        let (counters, checkpoints) = (*counters.locked(), checkpointer.parts.load(Ordering::Acquire));
        let checkpoint_bytes = checkpointer.last.locked().bytes;
        let segments = log.segments.all();
        let (appended_bytes, syncs) = log.commit.counters();
        let sum = |bytes: fn(&Segment) -> u64| segments.iter().map(|one| bytes(one)).sum::<u64>();
        let live_bytes = sum(|segment| segment.live_bytes.load(Ordering::Relaxed));
        let record_bytes = sum(Segment::record_bytes);
        let dead_bytes = record_bytes.saturating_sub(live_bytes);
        Stats {
            keys: usage.keys(),
            live_bytes: live_bytes.min(record_bytes),
            dead_bytes,
            compaction_backlog_bytes: backlog_bytes(dead_bytes, sum(Segment::kept_bytes), record_bytes, options),
            disk_bytes: sum(Segment::disk_bytes) + log.space.ballast_bytes() + checkpoint_bytes,
            segments: segments.len() as u64,
            damaged_segments: segments.iter().filter(|segment| segment.is_damaged()).count() as u64,
            index_bytes: usage.index_bytes.load(Ordering::Relaxed),
            appended_bytes,
            syncs,
            compacting: usage.is_compacting.load(Ordering::Relaxed),
            read_only: log.space.check_growth() == Err(Error::NoSpace),
            eviction_blocked_by: self.is_eviction_blocked().then_some("cache.onlyExpiring"),
            append_stall_us: log.commit.stall_us(),
            checkpoints,
            collection_bytes: Some(self.writer.nodes.node_and_journal_bytes()),
            resident_bytes: self.writer.nodes.residents.used_bytes() as u64,
            scrubbed_at_ms: self.scrubber.last_end_ms(),
            ..counters
        }
    }

    /// The last steps of closing a sealed log. The store opens without them too.
    fn finish_files(&self) {
        let Reader { log, flushes, .. } = &self.reader;
        if log.segments.has_flush_mark()
            && !flushes.is_running()
            && let Err(error) = log.unmark_flush(log.segments.flush_marks())
        {
            tracing::warn!(%error, "cannot record the end of a flush, so older programs can't open the store");
        }
        self.compactor.checkpointer.write_at_close();
    }

    /// Keeps the directory locked until the result is dropped, even if the store is closed meanwhile. Call this before
    /// accessing files by name. Reads of keys do not need the lock: they use open files, and sealed files are not
    /// overwritten while they are in use.
    ///
    /// # Errors
    /// [`Error::Closed`].
    pub(super) fn hold_directory_lock(&self) -> Result<DirectoryLock> {
        self.lock.locked().clone().filter(|_| !self.background.is_closed()).ok_or(Error::Closed)
    }
}

impl Service for Core {
    const NAME: &'static str = "store";
    /// The files that were missing when the store closed. The list is stored, because other processes may change the
    /// directory afterwards.
    type Sealed = Vec<PathBuf>;

    fn panicked(&self, thread: &str) {
        self.reader.log.commit.poison_by_panic(thread);
    }

    fn stop(&self) {
        self.background.close();
        self.reader.log.close();
    }

    /// Seals the log, writes a checkpoint if needed, and unlocks the directory.
    fn seal(&self) -> Result<Vec<PathBuf>> {
        // Wait for a compaction that runs on a caller's thread: sealing must be the manifest's last change.
        let (log, _running) = (&self.reader.log, self.background.begin_job());
        let sealed = match self.updater.is_read_only {
            true => Ok(()),
            false => log.seal_all().inspect(|()| self.finish_files()),
        };
        let missing = sealed.map(|()| missing_files(&log.segments, |_| false));
        // From here on, only callers of `hold_directory_lock` access the directory.
        drop(self.lock.locked().take());
        missing
    }
}

//! Defines `Core`, the state that the handles and threads of a [`FramedLog`](super::FramedLog) share. `Core` locks the
//! directory, recovers the log, and implements appends and reads.

use super::options::{Entry, LogOptions, ReadLimits};
use super::sparse_index::SparseIndex;
use super::waiters::{DurabilityWaiters, EntryWaiter, Listener};
use crate::error::{Error, Measure, Result};
use crate::interface::limits;
use crate::log::Log;
use crate::log::format::frame::{self, Line};
use crate::log::format::group;
use crate::log::format::manifest::Holds;
use crate::log::lines::Lines;
use crate::log::recovery::checkpoint_state::CheckpointState;
use crate::log::recovery::open::open;
use crate::log::recovery::read_or_create;
use crate::log::space::Purpose;
use crate::storage::Storage;
use crate::storage::directory::lock_to_write;
use crate::system::sync::atomic::{AtomicBool, Ordering};
use crate::system::sync::{Arc, Lock as _, Mutex, PoisonError};
use crate::system::threads::{Job, Service};

/// State shared by handles and threads.
pub(super) struct Core {
    pub(super) log: Log<EntryWaiter>,
    /// This lock is taken after the write buffer's lock. It is never held across I/O.
    pub(super) index: Mutex<SparseIndex>,
    pub(super) waiters: Arc<DurabilityWaiters>,
    payload_bytes: usize,
    purpose: Purpose,
    pub(super) torn_bytes: u64,
    closed: AtomicBool,
    /// Locks the directory against other processes until the log is closed and dropped.
    _lock: Box<dyn Send + Sync>,
}

/// Refuses a payload that can't be stored as one line of the log.
fn check(payload: &[u8], limit_bytes: usize) -> Result<()> {
    limits::check(Measure::Payload, payload.len(), limit_bytes)?;
    if payload.is_empty() {
        return Err(Error::NotALine { offset: 0, reason: "is missing" });
    }
    if group::announced(payload).is_some() {
        return Err(Error::NotALine { offset: 0, reason: "is reserved for the log's own group announcements" });
    }
    // Parsing the JSON would cost more than the append, so only check for bytes that would break the frame.
    if let Some(offset) = payload.iter().position(|byte| *byte < b' ') {
        return Err(Error::NotALine { offset, reason: "is a control character" });
    }
    std::str::from_utf8(payload)
        .map(drop)
        .map_err(|error| Error::NotALine { offset: error.valid_up_to(), reason: "is not UTF-8" })
}

impl Core {
    /// The threads of the log.
    pub(super) const JOBS: [Job<Self>; 2] =
        [("log-commit", Self::run_commits), ("log-segments", |core| core.log.run_segments())];

    /// Opens the log and indexes its entries.
    pub(super) fn open(storage: Arc<dyn Storage>, options: &LogOptions) -> Result<Self> {
        let log_options = options.checked()?;
        let lock = lock_to_write(storage.as_ref())?;
        let manifest = read_or_create(storage.as_ref(), Holds::Entries)?;
        let index: Mutex<Option<SparseIndex>> = Mutex::new(None);
        let no_checkpoint = CheckpointState::default();
        let (log, torn_bytes) =
            open(Arc::clone(&storage), &log_options, manifest, &no_checkpoint, 1, &|_, segment, records| {
                let mut index = index.locked();
                for (offset, line) in records {
                    let index = index.get_or_insert_with(|| SparseIndex::new(line.sequence));
                    if line.sequence != index.next_sequence {
                        let reason = frame::out_of_order(line.sequence, index.next_sequence);
                        return Err(segment.corruption(storage.as_ref(), *offset, line.sequence, reason));
                    }
                    index.add(segment, *offset, line.sequence);
                }
                Ok(())
            })?;
        let index = index.into_inner().unwrap_or_else(PoisonError::into_inner);
        let mut index = index.unwrap_or_else(|| SparseIndex::new(log.commit.appended_sequence() + 1));
        index.rebind(&log.segments.all());
        Ok(Self {
            log,
            index: Mutex::new(index),
            waiters: Arc::default(),
            payload_bytes: options.payload_bytes,
            purpose: if options.uses_reserve { Purpose::Shrink } else { Purpose::Grow },
            torn_bytes,
            closed: AtomicBool::new(false),
            _lock: lock,
        })
    }

    pub(super) fn append(&self, payload: &[u8], listener: Listener) -> Result<u64> {
        check(payload, self.payload_bytes)?;
        let placed = self.log.commit.append(payload, self.purpose, |placed| {
            self.index.locked().add(&placed.segment, placed.offset, placed.sequence);
            EntryWaiter::new(&self.waiters, placed.sequence, listener)
        })?;
        Ok(placed.sequence)
    }

    pub(super) fn when_durable(&self, sequence: u64, listener: Listener) -> Result<()> {
        let number = self.waiters.register(sequence, listener)?;
        // The sequence may have become durable before the waiter was registered. Check for this case under the write
        // buffer's lock. If the sequence is not durable yet, a later commit notifies the waiter.
        if sequence <= self.log.commit.visible_sequence_now() {
            self.waiters.notify_one(number);
        }
        Ok(())
    }

    pub(super) fn read(&self, from: u64, limits: ReadLimits, only_durable: bool) -> Result<Vec<Entry>> {
        if self.closed.load(Ordering::Acquire) {
            return Err(Error::Closed);
        }
        let mut entries = Vec::new();
        let mut bytes = 0;
        let mut next = from;
        // `seen` holds the last sequence to return and the initial value of `index.end_changes`. The read stops if a
        // truncation or a full purge changes `end_changes`.
        let mut seen = None;
        loop {
            let (start, through) = {
                let index = self.index.locked();
                let (through, end_changes) = *seen.get_or_insert_with(|| {
                    let appended = index.next_sequence - 1;
                    let through = if only_durable { self.log.commit.visible_sequence() } else { appended };
                    (through, index.end_changes)
                });
                if next > through || index.end_changes != end_changes {
                    return Ok(entries);
                }
                match index.locate(next) {
                    Some(start) => (start, through),
                    None if entries.is_empty() => {
                        let (first, next) = (index.first_sequence(), index.next_sequence);
                        return Err(Error::NotInLog { sequence: from, first, next });
                    }
                    // The entry was purged meanwhile.
                    None => return Ok(entries),
                }
            };
            let mut lines = Lines::new(&self.log, &start.segment, start.entry);
            while lines.position().sequence <= through.min(start.last) {
                let Line { sequence, payload, .. } = lines.next()?.line;
                if sequence < next {
                    continue;
                }
                bytes += payload.len();
                if !entries.is_empty() && (entries.len() >= limits.records || bytes > limits.bytes) {
                    return Ok(entries);
                }
                entries.push(Entry { sequence: next, payload: payload.to_vec() });
                next += 1;
            }
        }
    }

    fn run_commits(&self) {
        self.log.commit.run();
        if let Some(error) = self.log.commit.poisoned() {
            self.waiters.end(&error);
        }
    }
}

impl Service for Core {
    const NAME: &'static str = "log";
    type Sealed = ();

    fn panicked(&self, thread: &str) {
        self.waiters.end(&self.log.commit.poison_by_panic(thread));
    }

    fn stop(&self) {
        self.closed.store(true, Ordering::Release);
        self.log.close();
    }

    fn seal(&self) -> Result<()> {
        let sealed = self.log.seal_all();
        self.waiters.end(&sealed.clone().err().unwrap_or(Error::Closed));
        sealed
    }
}

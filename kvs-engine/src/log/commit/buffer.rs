//! `WriteBuffer` holds the queued lines and the lines that are being written, together with the waiters for these
//! lines. It does no I/O.
//!
//! Invariants:
//! * chunks are contiguous and in order;
//! * every waiter is in either `waiters` or `batch_waiters`;
//! * a waiter in `batch_waiters` depends only on records up to the end of the group that is being written.

use std::time::{Duration, Instant};

use super::policy::CommitPolicy;
use crate::error::{Error, Result};
use crate::log::format::frame;
use crate::log::preallocation::Preallocation;
use crate::log::segments::segment::{Segment, Unsealed};
use crate::options::SyncPolicy;
use crate::system::sync::Arc;
use crate::system::sync::atomic::{AtomicU64, Ordering};

/// The largest buffer that is kept for the next group, in bytes: nearly every group is smaller.
const MAX_SPARE_BYTES: usize = 512 * 1024;
/// The largest capacity that is preallocated for the waiters of the next group.
const MAX_SPARE_WAITERS: usize = 1024;
/// The unit in which the kernel caches a file, in bytes.
const PAGE_BYTES: u64 = 4096;
/// How many zeros a small group writes ahead in space that is only reserved.
const ZEROS_AHEAD_BYTES: u64 = 256 * 1024;

/// Where a record was appended.
#[derive(Debug, Clone)]
pub(crate) struct Placed {
    /// The segment that contains the record.
    pub(crate) segment: Arc<Segment>,
    /// The offset of the record's line in the segment.
    pub(crate) offset: u64,
    /// The length of the line.
    pub(crate) bytes: u64,
    /// The sequence of the record.
    pub(crate) sequence: u64,
}

/// Lines of one segment that are written together.
#[derive(Debug)]
pub(super) struct Chunk {
    pub(super) segment: Arc<Segment>,
    /// Where the first line goes in the file.
    pub(super) offset: u64,
    /// The lines, followed by `padding` zeros.
    pub(super) bytes: Vec<u8>,
    padding: usize,
}

impl Chunk {
    /// Where the last line ends in the file.
    pub(super) fn end(&self) -> u64 {
        self.offset + self.lines().len() as u64
    }

    fn lines(&self) -> &[u8] {
        &self.bytes[..self.bytes.len() - self.padding]
    }

    /// Appends zeros, which the file has there anyway, so that an fsync needs only one write of the device:
    /// * up to the end of a new page, which the kernel would otherwise read first if it is not cached;
    /// * further ahead in space that a bulk load has reserved, so that the next fsyncs change no metadata.
    fn pad(&mut self, syncs: bool) {
        let (end, segment) = (self.end(), &self.segment);
        let prefers_zeros = syncs && Preallocation::for_groups_of(end - self.offset) == Preallocation::Zeros;
        let mut padded_end = end.next_multiple_of(PAGE_BYTES);
        if prefers_zeros && end > segment.reserved_from.load(Ordering::Relaxed) {
            padded_end += ZEROS_AHEAD_BYTES;
            segment.reserved_from.store(padded_end, Ordering::Relaxed);
        } else if padded_end - self.offset < PAGE_BYTES || self.bytes.len() > MAX_SPARE_BYTES {
            // The last write has cached this page, or growing the buffer would cost more than a read.
            return;
        }
        self.padding = usize::try_from(padded_end.min(segment.capacity) - end).expect("the padding is short");
        self.bytes.resize(self.bytes.len() + self.padding, 0);
    }
}

/// A group of lines that is being committed.
pub(super) struct CommitBatch {
    pub(super) chunks: Arc<Vec<Chunk>>,
    /// Total size of the chunks.
    pub(super) bytes: u64,
    /// The number of records since the last fsync, including records of earlier groups that were not fsynced.
    pub(super) records: u64,
    /// The number of writes in this group; see [`Waiter::writes`](super::Waiter::writes).
    pub(super) writes: u64,
    pub(super) last_sequence: u64,
    /// The writes that the group's fsync covers; `None` if the group is written without an fsync.
    pub(super) to_sync: Option<Unsynced>,
}

/// The writes since the last fsync.
pub(super) struct Unsynced {
    pub(super) bytes: u64,
    pub(super) segments: Vec<Arc<Segment>>,
    /// When the last fsync began.
    since: Instant,
}

impl Unsynced {
    fn new() -> Self {
        Self { bytes: 0, segments: Vec::new(), since: Instant::now() }
    }
}

/// The pending requests to the commit thread, and the state of the waiting threads.
#[derive(Debug, Default)]
pub(super) struct Requests {
    /// Asks the commit thread to write the queue as soon as no group is being written. The thread checks this flag
    /// before it waits, so one wake-up is enough.
    pub(super) commit: bool,
    /// Make everything up to this sequence durable, regardless of the sync policy.
    pub(super) sync_up_to: u64,
    /// While the commit thread delays a group, the delay ends once this many writes are queued. Otherwise `None`.
    pub(super) awaited_writes: Option<u64>,
    /// The commit thread is waiting for work.
    pub(super) is_thread_waiting: bool,
    /// Number of threads that wait for a group to end.
    pub(super) group_waiters: usize,
}

pub(super) struct WriteBuffer<W> {
    /// The reason why the log refuses appends; `None` while it accepts them. After [`Error::Closed`], the closing
    /// thread writes the remaining lines. After [`Error::Poisoned`], no write is acknowledged.
    pub(super) ended: Option<Error>,
    /// Every sequence up to this one is on stable storage; each new manifest records the value. Changed under this
    /// buffer's lock.
    pub(super) synced_sequence: Arc<AtomicU64>,
    pub(super) next_sequence: u64,
    pub(super) active: Unsealed,
    queue: Vec<Chunk>,
    pub(super) queued_bytes: usize,
    /// The emptied buffer of an earlier group, reused because the next group needs about as much memory.
    spare_bytes: Vec<u8>,
    /// Waiters of the next group.
    pub(super) waiters: Vec<W>,
    /// The group that is being written. Readers get its lines from here until the lines are in the file.
    batch: Option<Arc<Vec<Chunk>>>,
    /// Waiters of the group that is being written.
    batch_waiters: Vec<W>,
    /// The last sequence of the most recent group; 0 before the first group.
    pub(super) taken_sequence: u64,
    /// The number of all appended [writes](super::Waiter::writes), and of those in the groups so far.
    pub(super) appended_writes: u64,
    pub(super) taken_writes: u64,
    unsynced: Unsynced,
    pub(super) policy: CommitPolicy,
    pub(super) requests: Requests,
    /// Set while a truncation or purge moves the end of the log.
    pub(super) blocks_appends: bool,
    /// Set while the next start would not find the log.
    pub(super) lacks_files: bool,
}

impl<W> WriteBuffer<W> {
    pub(super) fn new(active: Unsealed, next_sequence: u64, synced_sequence: Arc<AtomicU64>) -> Self {
        Self {
            ended: None,
            synced_sequence,
            next_sequence,
            active,
            queue: Vec::new(),
            queued_bytes: 0,
            spare_bytes: Vec::new(),
            waiters: Vec::new(),
            batch: None,
            batch_waiters: Vec::new(),
            taken_sequence: 0,
            appended_writes: 0,
            taken_writes: 0,
            unsynced: Unsynced::new(),
            policy: CommitPolicy::default(),
            requests: Requests::default(),
            blocks_appends: false,
            lacks_files: false,
        }
    }

    /// Returns an error if the log takes no more appends.
    pub(super) fn check_open(&self) -> Result<()> {
        self.ended.clone().map_or(Ok(()), Err)
    }

    pub(super) fn poisoned(&self) -> Option<Error> {
        self.ended.clone().filter(|error| !matches!(error, Error::Closed))
    }

    pub(super) fn synced_sequence(&self) -> u64 {
        self.synced_sequence.load(Ordering::Relaxed)
    }

    /// Queues one line. The caller has checked that there is room for it.
    pub(super) fn push(&mut self, payload: &[u8]) -> Placed {
        let (sequence, synced_sequence) = (self.next_sequence, self.synced_sequence());
        let active = &mut self.active;
        let (offset, bytes) = (active.contents.bytes, frame::line_bytes(payload));
        if self.queue.last().is_none_or(|chunk| chunk.segment.id != active.segment.id) {
            let bytes = std::mem::take(&mut self.spare_bytes);
            self.queue.push(Chunk { segment: Arc::clone(&active.segment), offset, bytes, padding: 0 });
        }
        let chunk = self.queue.last_mut().expect("the queue has a chunk for the active segment");
        frame::append_line(&mut chunk.bytes, sequence, synced_sequence, payload);
        debug_assert_eq!(chunk.end(), offset + bytes);
        active.contents.add(sequence, bytes);
        debug_assert!(active.has_room(0), "a record never goes beyond the preallocated space");
        active.segment.appended.store(offset + bytes, Ordering::Relaxed);
        self.queued_bytes += payload.len() + frame::OVERHEAD_BYTES;
        self.next_sequence += 1;
        Placed { segment: Arc::clone(&active.segment), offset, bytes, sequence }
    }

    /// Takes the whole queue as one group.
    pub(super) fn begin_commit(&mut self, syncs: bool) -> CommitBatch {
        debug_assert!(!self.is_committing(), "no other group is being written");
        self.queue.iter_mut().for_each(|chunk| chunk.pad(syncs));
        let chunks = Arc::new(std::mem::take(&mut self.queue));
        let bytes = std::mem::take(&mut self.queued_bytes) as u64;
        self.requests.commit = false;
        self.unsynced.bytes += bytes;
        for chunk in chunks.iter() {
            if !self.unsynced.segments.iter().any(|segment| segment.id == chunk.segment.id) {
                self.unsynced.segments.push(Arc::clone(&chunk.segment));
            }
        }
        self.batch = Some(Arc::clone(&chunks));
        self.taken_sequence = self.next_sequence - 1;
        // The next group will have about as many waiters.
        let next_waiters = Vec::with_capacity(self.waiters.len().min(MAX_SPARE_WAITERS));
        self.batch_waiters = std::mem::replace(&mut self.waiters, next_waiters);
        let records = self.taken_sequence - self.synced_sequence();
        let to_sync = syncs.then(|| std::mem::replace(&mut self.unsynced, Unsynced::new()));
        let writes = self.queued_writes();
        self.taken_writes = self.appended_writes;
        CommitBatch { chunks, bytes, records, writes, last_sequence: self.taken_sequence, to_sync }
    }

    /// Ends a group and returns its waiters.
    pub(super) fn finish_commit(&mut self, batch: CommitBatch, is_ok: bool) -> Vec<W> {
        debug_assert!(is_ok || self.poisoned().is_some(), "a failed group has poisoned the log");
        self.batch = None;
        if is_ok && batch.to_sync.is_some() {
            self.synced_sequence.fetch_max(batch.last_sequence, Ordering::Relaxed);
        }
        // Reuse the largest buffer: growing a new one for each group costs as much as filling it. `into_inner`
        // succeeds, because readers access the chunks only under the buffer's lock, which this thread holds.
        let chunks = Arc::into_inner(batch.chunks).unwrap_or_default();
        let largest = chunks.into_iter().map(|chunk| chunk.bytes).max_by_key(Vec::capacity);
        if let Some(mut bytes) = largest.filter(|bytes| bytes.capacity() <= MAX_SPARE_BYTES) {
            bytes.clear();
            self.spare_bytes = bytes;
        }
        std::mem::take(&mut self.batch_waiters)
    }

    /// Registers a waiter for the group that includes this sequence.
    pub(super) fn wait_for(&mut self, sequence: u64, waiter: W) {
        let is_in_batch = self.is_committing() && sequence <= self.taken_sequence;
        let waiters = if is_in_batch { &mut self.batch_waiters } else { &mut self.waiters };
        waiters.push(waiter);
    }

    /// Whether a group is being written.
    pub(super) fn is_committing(&self) -> bool {
        self.batch.is_some()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Number of records that are not part of a group yet.
    pub(super) fn queued_records(&self) -> u64 {
        if self.queue.is_empty() { 0 } else { self.next_sequence - 1 - self.taken_sequence }
    }

    /// Number of [writes](super::Waiter::writes) that are not part of a group yet.
    pub(super) fn queued_writes(&self) -> u64 {
        self.appended_writes - self.taken_writes
    }

    /// Time until the policy's interval requires an fsync; `None` if the policy has no interval or all lines are
    /// fsynced.
    pub(super) fn sync_due_in(&self, sync: SyncPolicy) -> Option<Duration> {
        let SyncPolicy::Interval(interval) = sync else { return None };
        let is_dirty = !self.unsynced.segments.is_empty() || !self.queue.is_empty();
        is_dirty.then(|| interval.saturating_sub(self.unsynced.since.elapsed()))
    }

    /// Returns the buffered bytes of a segment, from `offset` to the end of the chunk that contains this offset.
    pub(super) fn bytes_from(&self, segment: u64, offset: u64) -> Option<&[u8]> {
        let mut chunks = self.batch.iter().flat_map(|chunks| chunks.iter()).chain(&self.queue);
        let chunk =
            chunks.find(|chunk| chunk.segment.id == segment && (chunk.offset..chunk.end()).contains(&offset))?;
        Some(&chunk.lines()[usize::try_from(offset - chunk.offset).expect("an offset into memory")..])
    }

    /// Moves the end of the log. All lines must be written and fsynced.
    pub(super) fn move_end(&mut self, active: Unsealed, next_sequence: u64) {
        self.active = active;
        self.next_sequence = next_sequence;
        // The next sequence may decrease. With the old `taken_sequence`, `queued_records` would underflow.
        self.taken_sequence = next_sequence - 1;
        self.synced_sequence.store(next_sequence - 1, Ordering::Relaxed);
        self.requests.sync_up_to = 0;
        self.unsynced.bytes = 0;
    }
}

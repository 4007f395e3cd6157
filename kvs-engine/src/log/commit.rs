//! `GroupCommit` queues appended lines in memory. One thread at a time writes all queued lines, fsyncs once and
//! completes every waiting request.
//!
//! The lines that are written together are called a group. A blocking caller writes the group on its own thread, unless
//! another thread is already writing a group ([`GroupCommit::commit`]). For non-blocking callers, the log's commit
//! thread writes the group ([`GroupCommit::request_commit`]). Lines that arrive meanwhile form the next group and share
//! one fsync.
//!
//! A failed write or fsync poisons the log: all further writes are refused, and a short-lived thread passes the error
//! to the queued waiters.
//!
//! Submodules:
//! * `policy.rs` decides how long a group grows;
//! * `buffer.rs` stores the lines;
//! * `queue.rs` has the lock and the wake-ups;
//! * `writer.rs` does the I/O.
//!
//! Invariants:
//! * lines reach the file in the order of their sequences, without gaps; lines that take effect together are in one
//!   segment;
//! * a waiter gets `Ok` only after its line, and every line before it, is durable under the sync policy;
//! * after a failed write or fsync no waiter gets `Ok`, and no fsync is retried;
//! * no I/O happens under the lock of the write buffer.

mod buffer;
mod policy;
mod queue;
mod waiter;
mod writer;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use crate::error::{Error, Result};
use crate::interface::completion::Slot;
use crate::interface::stats::{microseconds, observe};
use crate::log::format::{frame, group};
use crate::log::segments::segment::{Segment, Unsealed};
use crate::log::segments::supply::{SegmentSupply, Wanted};
use crate::log::space::{Purpose, SpaceManager};
use crate::options::{Options, SyncPolicy};
use crate::storage::Storage;
use crate::system::sync::atomic::{AtomicU64, Ordering};
use crate::system::sync::{Arc, thread};
pub(crate) use buffer::Placed;
use buffer::WriteBuffer;
use policy::CommitPolicy;
pub(super) use queue::AppendBlock;
use queue::{CommitQueue, Locked};
use waiter::notify_all;
pub(crate) use waiter::{Waiter, run_callback};
use writer::GroupWriter;

pub(crate) struct GroupCommit<W> {
    queue: CommitQueue<W>,
    writer: GroupWriter,
    sync: SyncPolicy,
    space: Arc<SpaceManager>,
    supply: Arc<SegmentSupply>,
    /// Every sequence up to this one is visible to readers.
    visible_sequence: AtomicU64,
    /// Bytes appended since the log was opened.
    appended_bytes: AtomicU64,
    /// See [`stall_us`](Self::stall_us).
    stall_us: AtomicU64,
}

impl<W: Waiter> GroupCommit<W> {
    /// Creates the queue of an open log. The next record goes into the segment `active`. `synced_sequence` is the
    /// sequence of the log's last record.
    pub(super) fn new(
        storage: Arc<dyn Storage>,
        options: &Options,
        space: Arc<SpaceManager>,
        supply: Arc<SegmentSupply>,
        active: Unsealed,
        synced_sequence: Arc<AtomicU64>,
    ) -> Self {
        let last_sequence = synced_sequence.load(Ordering::Relaxed);
        Self {
            queue: CommitQueue::new(WriteBuffer::new(active, last_sequence + 1, synced_sequence)),
            writer: GroupWriter::new(storage, Arc::clone(&options.observer)),
            sync: options.sync,
            space,
            supply,
            visible_sequence: AtomicU64::new(last_sequence),
            appended_bytes: AtomicU64::new(0),
            stall_us: AtomicU64::new(0),
        }
    }

    /// Appends a record and registers its waiter. After releasing its own locks, the caller must call
    /// [`request_commit`](Self::request_commit) or [`commit`](Self::commit). One such call is enough for several
    /// records.
    ///
    /// `waiter` is called under the buffer's lock, with the position of the record, once the record is certain to be
    /// appended. It returns `None` if the caller [waits for a later record](Self::wait_for_sequence) instead.
    ///
    /// # Errors
    /// [`Error::Closed`], [`Error::Poisoned`], [`Error::NoSpace`], [`Error::TooManyFiles`]; in these cases, nothing was
    /// appended.
    pub(crate) fn append<R: Into<Option<W>>>(
        &self,
        payload: &[u8],
        purpose: Purpose,
        waiter: impl FnOnce(&Placed) -> R,
    ) -> Result<Placed> {
        self.append_with(frame::line_bytes(payload), purpose, waiter, |buffer| buffer.push(payload))
    }

    /// As [`append`](Self::append), for several records that take effect atomically. Returns the place of each record,
    /// and the bytes of all new lines.
    ///
    /// # Errors
    /// As [`append`](Self::append).
    pub(crate) fn append_atomic<'p>(
        &self,
        payloads: impl ExactSizeIterator<Item = &'p [u8]> + Clone,
        purpose: Purpose,
        waiter: impl FnOnce() -> W,
    ) -> Result<(Vec<Placed>, u64)> {
        // A single line is atomic by itself, so it needs no announcement line (see `format/group.rs`).
        let announcement = (payloads.len() > 1).then(|| group::announcement(payloads.len()));
        let record_bytes: u64 = payloads.clone().map(frame::line_bytes).sum();
        let bytes = record_bytes + announcement.as_deref().map_or(0, frame::line_bytes);

        let push = |buffer: &mut WriteBuffer<W>| {
            if let Some(announcement) = &announcement {
                buffer.push(announcement);
            }
            payloads.map(|payload| buffer.push(payload)).collect()
        };
        self.append_with(bytes, purpose, |_| waiter(), push).map(|placed| (placed, bytes))
    }

    /// Finds a segment with room for `bytes` bytes and calls `push` to queue them.
    fn append_with<T, R: Into<Option<W>>>(
        &self,
        bytes: u64,
        purpose: Purpose,
        waiter: impl FnOnce(&T) -> R,
        push: impl FnOnce(&mut WriteBuffer<W>) -> T,
    ) -> Result<T> {
        let mut buffer = self.queue.lock();
        let mut has_new_segment = false;
        loop {
            buffer.check_open()?;
            if buffer.lacks_files {
                return Err(Error::MissingFiles);
            }
            // Skip the space check after switching to a new segment. That segment has room for this record, even if the
            // disk is too full to prepare the next segment.
            if !has_new_segment {
                self.space.check(purpose)?;
            }
            if buffer.blocks_appends || CommitPolicy::is_full(buffer.queued_bytes) {
                self.queue.request_commit(&mut buffer);
                let began = Instant::now();
                buffer = self.queue.wait_for_group(buffer);
                self.count_stall(began);
            } else if !buffer.active.has_room(bytes) {
                buffer = self.next_segment(buffer, bytes, purpose)?;
                has_new_segment = true;
            } else {
                break;
            }
        }
        let placed = push(&mut buffer);
        let waiter: Option<W> = waiter(&placed).into();
        buffer.appended_writes += waiter.as_ref().map_or(1, W::writes);
        buffer.waiters.extend(waiter);
        if CommitPolicy::is_large(buffer.queued_records(), buffer.queued_bytes) {
            self.queue.request_commit(&mut buffer);
        }
        drop(buffer);
        self.appended_bytes.fetch_add(bytes, Ordering::Relaxed);
        Ok(placed)
    }

    /// Switches to the prepared segment, or waits for a segment with room for a line of `bytes` bytes.
    fn next_segment<'a>(&'a self, mut buffer: Locked<'a, W>, bytes: u64, purpose: Purpose) -> Result<Locked<'a, W>> {
        if let Some(next) = self.supply.take(bytes) {
            self.supply.retire(std::mem::replace(&mut buffer.active, next));
            return Ok(buffer);
        }
        // Request the commit of the queued lines before waiting, because no other thread is certain to request it.
        self.queue.request_commit(&mut buffer);
        let active = buffer.active.segment.id;
        drop(buffer);
        let began = Instant::now();
        let found = self.supply.wait_for(Wanted { bytes, for_removal: purpose == Purpose::Shrink });
        self.count_stall(began);
        let buffer = self.queue.lock();
        // If the active segment has changed, another waiting append has already switched to a new segment. Ignore any
        // error in `found` then: the caller checks whether the new segment has room.
        if buffer.active.segment.id == active {
            found?;
        }
        Ok(buffer)
    }

    /// Adds the time since `began` to the stall time.
    fn count_stall(&self, began: Instant) {
        self.stall_us.fetch_add(microseconds(began.elapsed()), Ordering::Relaxed);
    }

    /// Switches to the next segment, so that the active one can be sealed. Does nothing if the active segment is empty,
    /// or if there is no space for the next segment.
    pub(super) fn retire_active(&self) {
        let mut buffer = self.queue.lock();
        let active = buffer.active.segment.id;
        while buffer.active.segment.id == active && buffer.active.contents.records > 0 && buffer.check_open().is_ok() {
            let Ok(locked) = self.next_segment(buffer, 0, Purpose::Grow) else { return };
            buffer = locked;
        }
    }

    /// Returns an error if the log takes no more appends.
    pub(super) fn check_open(&self) -> Result<()> {
        self.queue.lock().check_open()
    }

    /// Refuses all appends with [`Error::MissingFiles`], or accepts them again.
    pub(crate) fn set_files_missing(&self, are_missing: bool) {
        self.queue.lock().lacks_files = are_missing;
    }

    /// Whether `segment` is the number of the active segment, which receives the appends.
    pub(crate) fn is_active(&self, segment: u64) -> bool {
        self.queue.lock().active.segment.id == segment
    }

    /// Registers a waiter that is notified when all records up to `sequence` are visible. Returns the waiter if they
    /// are visible already.
    pub(crate) fn wait_for_sequence(&self, sequence: u64, waiter: W) -> Option<W> {
        if sequence <= self.visible_sequence() {
            return Some(waiter);
        }
        let mut buffer = self.queue.lock();
        if let Some(error) = buffer.poisoned() {
            drop(buffer);
            waiter.notify(Err(error));
            return None;
        }
        // Check again under the lock. A committing thread holds this lock while it makes its records visible and takes
        // their waiters. So the committing thread can't miss a waiter that is registered here.
        if sequence <= self.visible_sequence() {
            return Some(waiter);
        }
        buffer.wait_for(sequence, waiter);
        None
    }

    /// Asks the commit thread to make the appended records durable. Non-blocking callers use this method.
    pub(crate) fn request_commit(&self) {
        self.queue.unlock_and_request_commit(self.queue.lock());
    }

    /// Makes the appended records durable on this thread, unless another thread is writing a group. Blocking callers
    /// use this method.
    pub(crate) fn commit(&self) {
        let mut buffer = self.queue.lock();
        if buffer.is_committing() {
            self.queue.request_commit(&mut buffer);
        } else if !buffer.is_empty() && buffer.poisoned().is_none() {
            self.commit_group(buffer, false);
        }
    }

    /// Blocks until `slot` has a result. If the result is not there yet, first commits the queued lines on this thread.
    pub(crate) fn wait_for_result<T>(&self, slot: &Slot<T>) -> Result<T> {
        if !slot.has_result() {
            self.commit();
        }
        slot.wait()
    }

    /// Commits the queued lines as one group and notifies its waiters. Releases the buffer's lock before the I/O.
    fn commit_group(&self, mut buffer: Locked<'_, W>, forces_sync: bool) {
        let is_due = buffer.sync_due_in(self.sync).is_some_and(|time| time.is_zero());
        let batch = buffer.begin_commit(forces_sync || is_due || self.sync == SyncPolicy::Always);
        drop(buffer);

        let started = Instant::now();
        // Convert a panic into an error, or the waiters of this group would wait forever.
        let result = match catch_unwind(AssertUnwindSafe(|| self.writer.write(&batch, &self.space, started))) {
            Ok(written) => written.map_err(|reason| self.poison(reason)),
            Err(_) => Err(self.poison_by_panic("writing the log")),
        };

        let mut buffer = self.queue.lock();
        // Another thread's failed fsync may have poisoned the log meanwhile. After that, no waiter may get `Ok`.
        let result = buffer.poisoned().map_or(result, Err);
        if result.is_ok() {
            batch.chunks.iter().for_each(|chunk| chunk.segment.mark_visible(chunk.end()));
            self.visible_sequence.store(batch.last_sequence, Ordering::Release);
            // Only `SyncPolicy::Always` makes responses wait for an fsync. Under the other policies, a larger group
            // saves nothing.
            if self.sync == SyncPolicy::Always {
                let queued = buffer.queued_writes();
                buffer.policy.record_commit(batch.writes, queued, started.elapsed());
            }
        }
        let waiters = buffer.finish_commit(batch, result.is_ok());
        self.queue.wake_after_group(&buffer);
        drop(buffer);
        observe(self.writer.observer.as_ref(), |observer| observer.answers());
        notify_all(waiters, &result);
        observe(self.writer.observer.as_ref(), |observer| observer.answered());
    }

    /// Makes every record that was appended before this call durable, regardless of the sync policy.
    ///
    /// # Errors
    /// [`Error::Poisoned`].
    pub(crate) fn flush(&self) -> Result<()> {
        let mut buffer = self.queue.lock();
        let last_sequence = buffer.next_sequence - 1;
        loop {
            if let Some(error) = buffer.poisoned() {
                return Err(error);
            }
            // If the log was truncated meanwhile, do not wait for the removed records.
            if buffer.synced_sequence() >= last_sequence.min(buffer.next_sequence - 1) {
                return Ok(());
            }
            if buffer.is_committing() {
                buffer = self.queue.wait_for_group(buffer);
            } else {
                self.commit_group(buffer, true);
                buffer = self.queue.lock();
            }
        }
    }

    /// As [`flush`](Self::flush), but the commit thread does the work. A thread that is changing files in the directory
    /// must use this method, because `flush` could deadlock:
    /// * `flush` runs callbacks on the calling thread;
    /// * a callback drops the store's last handle, which closes the store;
    /// * the close waits for the directory change that the same thread is making.
    ///
    /// # Errors
    /// [`Error::Poisoned`], or [`Error::Closed`] if the log is closed before the fsync.
    pub(crate) fn wait_until_synced(&self) -> Result<()> {
        let mut buffer = self.queue.lock();
        let last_sequence = buffer.next_sequence - 1;
        while buffer.synced_sequence() < last_sequence {
            buffer.check_open()?;
            buffer.requests.sync_up_to = buffer.requests.sync_up_to.max(last_sequence);
            self.queue.wake(&buffer);
            buffer = self.queue.wait_for_group(buffer);
        }
        buffer.poisoned().map_or(Ok(()), Err)
    }

    /// The loop of the commit thread. Ends when the log is closed or poisoned.
    pub(crate) fn run(&self) {
        while let Some((buffer, forces_sync)) = self.queue.next_commit(self.sync) {
            self.commit_group(buffer, forces_sync);
        }
    }

    /// Copies bytes of a segment from the write buffer, starting at `offset`. The copy always includes the whole line
    /// at `offset`. It has at least `least` bytes if that many are buffered. Returns `None` if the bytes are not in the
    /// write buffer.
    pub(crate) fn unwritten_bytes(&self, segment: &Segment, offset: u64, least: usize) -> Option<Vec<u8>> {
        if offset < segment.written.load(Ordering::Acquire) {
            return None;
        }
        let buffer = self.queue.lock();
        let bytes = buffer.bytes_from(segment.id, offset)?;
        let line_bytes = frame::announced_bytes(bytes).unwrap_or(0);
        Some(bytes[..least.max(line_bytes).min(bytes.len())].to_vec())
    }

    /// Every sequence up to this one is visible to readers.
    pub(crate) fn visible_sequence(&self) -> u64 {
        self.visible_sequence.load(Ordering::Acquire)
    }

    /// As [`visible_sequence`](Self::visible_sequence), but reads the value under the buffer's lock. So the waiters for
    /// any higher sequence are notified only after this call.
    pub(crate) fn visible_sequence_now(&self) -> u64 {
        let _buffer = self.queue.lock();
        self.visible_sequence()
    }

    /// The highest sequence that was appended.
    pub(crate) fn appended_sequence(&self) -> u64 {
        self.queue.lock().next_sequence - 1
    }

    /// Number of appended bytes and of fsyncs since the log was opened.
    pub(crate) fn counters(&self) -> (u64, u64) {
        (self.appended_bytes.load(Ordering::Relaxed), self.writer.syncs.load(Ordering::Relaxed))
    }

    /// The total time that appends have waited for room in the queue or for a new segment since the log was opened, in
    /// microseconds.
    pub(crate) fn stall_us(&self) -> u64 {
        self.stall_us.load(Ordering::Relaxed)
    }

    /// The usual number of bytes that one fsync covers; `u64::MAX` if no response waits for an fsync.
    pub(super) fn bytes_per_sync(&self) -> u64 {
        if self.sync == SyncPolicy::Always { self.writer.group_bytes.load(Ordering::Relaxed) } else { u64::MAX }
    }

    /// Blocks appends until the guard is dropped.
    pub(super) fn block_appends(&self) -> AppendBlock<'_, W> {
        AppendBlock::new(&self.queue)
    }

    /// Moves the end of the log to the segment `active` and to `next_sequence`. Call it only while appends are blocked
    /// and everything is durable. `moved` runs before the new end is visible to other threads.
    pub(super) fn move_end(&self, active: Unsealed, next_sequence: u64, moved: impl FnOnce()) {
        let mut buffer = self.queue.lock();
        // An empty group may still be in progress. Wait for that group, because it would publish the old last sequence
        // when it ends.
        while buffer.is_committing() {
            buffer = self.queue.wait_for_group(buffer);
        }
        buffer.move_end(active, next_sequence);
        moved();
        self.visible_sequence.store(next_sequence - 1, Ordering::Release);
    }

    /// Refuses further appends and ends the log's threads, which the caller joins.
    pub(super) fn close(&self) {
        self.queue.lock().ended.get_or_insert(Error::Closed);
        self.supply.end(Error::Closed);
        self.queue.wake_all();
    }

    /// The active segment and its current contents.
    pub(super) fn active(&self) -> Unsealed {
        self.queue.lock().active.clone()
    }

    /// The error that poisoned the log, if it is poisoned.
    pub(crate) fn poisoned(&self) -> Option<Error> {
        self.queue.lock().poisoned()
    }

    /// Stops all writing permanently, and returns the error of the first failure. All later calls return the same
    /// error. Notifies the waiters of the queued lines; the committing thread notifies the waiters of its own group.
    pub(crate) fn poison(&self, reason: String) -> Error {
        let mut buffer = self.queue.lock();
        let error = buffer.poisoned().unwrap_or(Error::Poisoned { reason });
        buffer.ended = Some(error.clone());
        let waiters = std::mem::take(&mut buffer.waiters);
        drop(buffer);
        self.supply.end(error.clone());
        self.queue.wake_all();
        if !waiters.is_empty() {
            // Notify on a separate thread to avoid a deadlock. A callback may drop the store's last handle, which
            // closes the store. Closing blocks until all file operations in the directory have finished, and this
            // thread may be in the middle of such an operation. If no thread can be started, the waiters are dropped,
            // and each of them reports `Closed`.
            let result = Err(error.clone());
            let thread = thread::Builder::new().name("log-notify".to_owned());
            if let Err(error) = thread.spawn(move || notify_all(waiters, &result)) {
                tracing::error!(%error, "could not start a thread to notify waiters that the log is poisoned");
            }
        }
        error
    }

    /// Poisons the log after a panic. `doing` names the step that panicked. Returns the error that all later calls will
    /// get.
    pub(crate) fn poison_by_panic(&self, doing: &str) -> Error {
        self.poison(format!("panic in {doing}; see the log of this process for details"))
    }

    /// Returns a guard that poisons the log if the thread panics while holding it. Use the guard for steps that must be
    /// completed together or not at all.
    pub(crate) fn or_poison(&self, doing: &'static str) -> OrPoison<'_, W> {
        OrPoison { commit: self, doing, was_panicking: thread::panicking() }
    }
}

/// Guard for steps that must be completed together or not at all; see [`GroupCommit::or_poison`].
pub(crate) struct OrPoison<'a, W: Waiter> {
    commit: &'a GroupCommit<W>,
    doing: &'static str,
    /// Whether the thread was already panicking when the guard was created, for example in a `Drop` that writes to the
    /// log. Such a panic does not poison the log.
    was_panicking: bool,
}

impl<W: Waiter> Drop for OrPoison<'_, W> {
    fn drop(&mut self) {
        if thread::panicking() && !self.was_panicking {
            self.commit.poison_by_panic(self.doing);
        }
    }
}

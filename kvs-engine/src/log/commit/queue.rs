//! `CommitQueue` owns the lock of the write buffer, and suspends and wakes the threads that share the buffer. It also
//! decides when the commit thread writes the next group. It does no I/O.
//!
//! Invariant: the commit thread checks for requests under the lock before it waits, so no wake-up is lost.

use std::time::Duration;

use super::buffer::WriteBuffer;
use super::policy::{CommitPolicy, Delay};
use crate::options::SyncPolicy;
use crate::system::sync::{Condvar, Lock as _, Mutex, MutexGuard, PoisonError, thread};

/// The shortest wait of the commit thread between two checks, so that it does not spin while another thread writes.
const SHORTEST_PAUSE: Duration = Duration::from_millis(1);
/// How often the idle commit thread checks for queued lines that have no commit request.
const IDLE_TICK: Duration = Duration::from_secs(1);

pub(super) type Locked<'a, W> = MutexGuard<'a, WriteBuffer<W>>;

pub(super) struct CommitQueue<W> {
    /// The write buffer. Its lock is taken after the shard locks of a store's index; `log.rs` has the log's lock order.
    buffer: Mutex<WriteBuffer<W>>,
    /// Wakes the commit thread.
    work: Condvar,
    /// Notified when a group has ended, when the log is closed or poisoned, and when blocked appends may continue.
    group_ended: Condvar,
}

impl<W> CommitQueue<W> {
    pub(super) fn new(buffer: WriteBuffer<W>) -> Self {
        Self { buffer: Mutex::new(buffer), work: Condvar::new(), group_ended: Condvar::new() }
    }

    pub(super) fn lock(&self) -> Locked<'_, W> {
        self.buffer.locked()
    }

    /// Asks the commit thread to write the queued lines.
    pub(super) fn request_commit(&self, buffer: &mut WriteBuffer<W>) {
        if Self::note_request(buffer) {
            self.work.notify_one();
        }
    }

    /// Like [`request_commit`](Self::request_commit), but releases the lock first. On a busy CPU, the woken thread would
    /// otherwise interrupt the caller, only to wait for its lock.
    pub(super) fn unlock_and_request_commit(&self, mut buffer: Locked<'_, W>) {
        let must_wake = Self::note_request(&mut buffer);
        drop(buffer);
        if must_wake {
            self.work.notify_one();
        }
    }

    /// Records a request for a commit. Returns whether the commit thread must be woken.
    fn note_request(buffer: &mut WriteBuffer<W>) -> bool {
        // While the commit thread waits for more writes, wake it only once: when enough writes or bytes are queued.
        let (writes, bytes) = (buffer.queued_writes(), buffer.queued_bytes);
        let is_complete =
            buffer.requests.awaited_writes.is_some_and(|awaited| CommitPolicy::is_enough(writes, bytes, awaited));
        if buffer.is_empty() || buffer.requests.commit && !is_complete {
            return false;
        }
        buffer.requests.commit = true;
        buffer.requests.awaited_writes = None;
        // If a group is being written, the thread that writes it checks for this request afterwards.
        !buffer.is_committing() && buffer.requests.is_thread_waiting
    }

    /// Wakes the commit thread, but only if it is waiting: `notify_one` costs a system call even if no thread waits.
    pub(super) fn wake(&self, buffer: &WriteBuffer<W>) {
        if buffer.requests.is_thread_waiting {
            self.work.notify_one();
        }
    }

    /// Wakes the threads that wait for the end of a group, and the commit thread if it has more work.
    pub(super) fn wake_after_group(&self, buffer: &WriteBuffer<W>) {
        // Skip `notify_all` if no thread waits, which is the usual case. Its system call would delay the responses.
        if buffer.requests.group_waiters > 0 {
            self.group_ended.notify_all();
        }
        if buffer.requests.commit || buffer.requests.sync_up_to > buffer.synced_sequence() {
            self.wake(buffer);
        }
    }

    /// Wakes all threads, after the log was closed or poisoned.
    pub(super) fn wake_all(&self) {
        self.work.notify_all();
        self.group_ended.notify_all();
    }

    /// Waits until a group has ended, the log is poisoned or closed, or blocked appends may continue.
    pub(super) fn wait_for_group<'a>(&'a self, mut buffer: Locked<'a, W>) -> Locked<'a, W> {
        buffer.requests.group_waiters += 1;
        let mut buffer = self.group_ended.wait(buffer).unwrap_or_else(PoisonError::into_inner);
        buffer.requests.group_waiters -= 1;
        buffer
    }

    /// Blocks the commit thread until it must write a group. Returns the lock, and whether the group must be fsynced
    /// regardless of the sync policy. Returns `None` when the log is closed or poisoned.
    pub(super) fn next_commit(&self, sync: SyncPolicy) -> Option<(Locked<'_, W>, bool)> {
        let mut buffer = self.lock();
        while buffer.ended.is_none() {
            let sync_due_in = buffer.sync_due_in(sync);
            let is_sync_due =
                buffer.requests.sync_up_to > buffer.synced_sequence() || sync_due_in.is_some_and(|time| time.is_zero());
            if !buffer.is_committing() && (buffer.requests.commit || is_sync_due) {
                let (writes, bytes) = (buffer.queued_writes(), buffer.queued_bytes);
                let delay = if is_sync_due { None } else { buffer.policy.delay(writes, bytes) };
                buffer = match delay {
                    Some(Delay::Yield) => {
                        drop(buffer);
                        thread::yield_now();
                        self.lock()
                    }
                    Some(Delay::Wait { writes, time }) => self.wait_for_writes(buffer, writes, time),
                    None => return Some((buffer, is_sync_due)),
                };
                continue;
            }
            let interval = if let SyncPolicy::Interval(interval) = sync { interval } else { IDLE_TICK };
            let pause = sync_due_in.unwrap_or(interval).clamp(SHORTEST_PAUSE, IDLE_TICK);
            let timed_out;
            (buffer, timed_out) = self.wait_for_work(buffer, pause);
            // If no commit was requested during the whole pause, write the queued lines anyway.
            buffer.requests.commit |= timed_out && !buffer.is_empty();
        }
        None
    }

    /// Waits until `writes` writes are queued, so that clients that just received a response can join the next group.
    fn wait_for_writes<'a>(&'a self, mut buffer: Locked<'a, W>, writes: u64, time: Duration) -> Locked<'a, W> {
        let (queued, last_taken) = (buffer.queued_writes(), buffer.taken_writes);
        buffer.requests.awaited_writes = Some(writes);
        (buffer, _) = self.wait_for_work(buffer, time);
        buffer.requests.awaited_writes = None;
        // A blocking caller may have committed the group during the wait. Writes that arrived after that commit missed
        // the group's fsync, so they do not count as a success of the wait.
        let has_committed = buffer.taken_writes != last_taken;
        let last = if has_committed { buffer.taken_writes } else { buffer.appended_writes };
        buffer.policy.record_wait(writes.saturating_sub(queued), last.saturating_sub(last_taken + queued));
        buffer
    }

    /// Waits for a wake-up of the commit thread, for at most `time`; returns whether the wait timed out.
    fn wait_for_work<'a>(&'a self, mut buffer: Locked<'a, W>, time: Duration) -> (Locked<'a, W>, bool) {
        buffer.requests.is_thread_waiting = true;
        let (mut buffer, waited) = self.work.wait_timeout(buffer, time).unwrap_or_else(PoisonError::into_inner);
        buffer.requests.is_thread_waiting = false;
        (buffer, waited.timed_out())
    }
}

/// Blocks appends until it is dropped.
pub(crate) struct AppendBlock<'a, W>(&'a CommitQueue<W>);

impl<'a, W> AppendBlock<'a, W> {
    pub(super) fn new(queue: &'a CommitQueue<W>) -> Self {
        queue.lock().blocks_appends = true;
        Self(queue)
    }
}

impl<W> Drop for AppendBlock<'_, W> {
    fn drop(&mut self) {
        self.0.lock().blocks_appends = false;
        self.0.group_ended.notify_all();
    }
}

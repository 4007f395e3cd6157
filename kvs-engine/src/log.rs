//! Implements the log, which stores payloads, assigns each one a sequence number, and reports when a payload is
//! durable. The log does not interpret the payloads.
//!
//! Each payload is stored as one line of a segment file. `commit` queues lines, writes them in groups and fsyncs once
//! for each group. `segments` manages the files, and `space` decides which appends are accepted while the disk is full.
//! `recovery` opens a log, and `format` defines its bytes. [`FramedLog`] offers the log as a separate component.
//!
//! This file has the steps that need `commit`, `segments` and `space` together: preparing the next segment and sealing
//! the full ones. Sealing truncates a segment after its last record and stores its length in the manifest. These steps
//! also grow and release the ballast file, which reserves space for a full disk.
//!
//! Invariant: a copy of the log is cancelled before the space that it holds makes the log refuse a write.
//!
//! Lock order: `maintenance`, space reservation, manifest, write buffer, segment supply, space state.
//! Only the first three locks are held across I/O.

pub(crate) mod ballast;
pub(crate) mod commit;
pub(crate) mod format;
mod framed;
pub(crate) mod lines;
pub(crate) mod preallocation;
pub(crate) mod recovery;
pub(crate) mod segments;
pub(crate) mod space;

pub use framed::options::{LogOptions, LogStats, ReadLimits};
pub use framed::{Entry, FramedLog};

use crate::error::{Error, Result};
use crate::storage::Storage;
use crate::system::log_throttle::LogThrottle;
use crate::system::sync::{Arc, Lock as _, Mutex};
use commit::{GroupCommit, Waiter};
use format::header::MAX_HEADER_BYTES;
use preallocation::Preallocation;
use segments::SegmentManager;
use segments::segment::{Segment, Unsealed};
use segments::supply::{SegmentSupply, Task, Wanted};
use space::{SpaceManager, SpaceState};

/// An open log, shared by its threads. To shut it down, call [`Log::close`], then [`Log::seal_all`].
pub(crate) struct Log<W> {
    pub(crate) storage: Arc<dyn Storage>,
    pub(crate) commit: GroupCommit<W>,
    pub(crate) segments: SegmentManager,
    pub(crate) space: Arc<SpaceManager>,
    supply: Arc<SegmentSupply>,
    segment_bytes: u64,
    /// This lock is held by the thread that prepares and seals segments, and by callers that seal or truncate the log
    /// themselves. It is taken before every other lock of the log, and is held across I/O.
    maintenance: Mutex<()>,
}

impl<W: Waiter> Log<W> {
    /// Returns `result`. Poisons the log if `result` is an error that leaves the state on disk unknown.
    fn checked<T>(&self, result: Result<T>) -> Result<T> {
        result.map_err(|error| match error {
            Error::Poisoned { reason } => self.commit.poison(reason),
            other => other,
        })
    }

    /// Raises the format version to at least `version`. Call it before appending a payload that needs this version.
    ///
    /// # Errors
    /// As [`replace`](Self::replace).
    pub(crate) fn raise_version(&self, version: u32) -> Result<()> {
        self.checked(self.segments.raise_version(version))
    }

    /// Keeps older programs from opening the log. Call it before appending the record of a flush.
    pub(crate) fn mark_flush(&self) -> Result<()> {
        self.checked(self.segments.mark_flush())
    }

    /// Lets older programs open the log again. `marks` is the value of [`SegmentManager::flush_marks`] at a moment
    /// without a record, and the log must have been fsynced since.
    pub(crate) fn unmark_flush(&self, marks: u64) -> Result<()> {
        self.checked(self.segments.unmark_flush(marks))
    }

    /// The loop of the thread that prepares and seals segments. Ends when the log is closed or poisoned.
    ///
    /// This thread must never take an index lock, or it could deadlock. An append may hold a shard's lock while it
    /// waits for a segment from this thread.
    pub(crate) fn run_segments(&self) {
        let seal_failures = LogThrottle::default();
        while let Some(task) = self.supply.next_task() {
            let _maintenance = self.maintenance.locked();
            match task {
                Task::Prepare(wanted) => self.prepare(wanted),
                Task::Seal => {
                    let Some(retired) = self.supply.retired().into_iter().next() else { continue };
                    // `seal_all` seals the remaining segments when the log is closed.
                    if let Err(error) = self.seal_oldest(&retired)
                        && !matches!(error, Error::Closed)
                        && let Some(failed) = seal_failures.count()
                    {
                        tracing::warn!(%error, failed, segment = retired.segment.id, "sealing a segment failed");
                    }
                }
            }
        }
    }

    /// Prepares the next segment for appends, and updates which appends are accepted.
    fn prepare(&self, wanted: Wanted) {
        self.cancel_copies_for(wanted.bytes);
        let is_ready = self.supply.has_room(wanted.bytes);
        if is_ready && !self.space.is_read_only() {
            if self.segments.is_removed() {
                tracing::error!("the data directory was removed: reads and backups still work");
                self.space.set_state(SpaceState::GrowthRefused(Error::NoSpace));
            }
            self.space.restore_after_loan();
            return self.supply.prepared(Ok(None));
        }
        let usual_capacity = self.segment_bytes.max(MAX_HEADER_BYTES as u64);
        let capacity = wanted.bytes + MAX_HEADER_BYTES as u64;
        let preallocation = match capacity > usual_capacity {
            true => Preallocation::Reserved,
            false => Preallocation::for_groups_of(self.commit.bytes_per_sync()),
        };
        let create = |capacity| match is_ready {
            true => Ok(None),
            false => self.checked(self.segments.create_listed(capacity, preallocation)).map(Some),
        };
        let failed =
            |error| self.checked::<()>(Err(self.segments.failure("reserving space for the ballast file", &error)));

        let space = self.space.lock();
        let ballast = space.restore_ballast().or_else(failed);
        let mut created = ballast.clone().and_then(|()| create(usual_capacity.max(capacity)));
        let refusal = created.as_ref().err().cloned();
        if wanted.for_removal && matches!(refusal, Some(Error::NoSpace)) {
            created = match space.release_for_removals() {
                Ok(bytes) => create(capacity.max(bytes)),
                Err(error) => failed(error).map(|()| None),
            };
        }
        let check_reserve = || self.space.check_reserve(|| self.live_bytes()).err();
        let refusal = refusal.or_else(|| {
            check_reserve()?;
            // Other files may have grown while the segment was created.
            self.cancel_copies_for(0);
            check_reserve()
        });
        let state = match refusal {
            None => SpaceState::Available,
            Some(error) if created.is_err() && (wanted.for_removal || self.space.refuses_removals()) => {
                SpaceState::AllRefused(error)
            }
            Some(error) => SpaceState::GrowthRefused(error),
        };
        // Keep the old state if only an oversized segment for one long line could not be created. Other writes then
        // stay allowed, because there may still be room for a segment of the usual size.
        if ballast.is_err() || created.is_ok() || wanted.for_removal || capacity <= usual_capacity {
            self.space.set_state(state);
        }
        drop(space);
        self.supply.prepared(created);
    }

    /// Cancels copies while the space that they hold is needed for a next segment with room for `bytes`.
    fn cancel_copies_for(&self, bytes: u64) {
        while let stranded_bytes @ 1.. = self.segments.stranded_bytes()
            && self.space.needs_back(stranded_bytes, bytes.max(self.segment_bytes), self.live_bytes())
        {
            self.segments.holds.cancel_largest(&self.segments.view());
        }
    }

    fn live_bytes(&self) -> u64 {
        self.segments.all().iter().map(|segment| segment.estimated_output_bytes()).sum()
    }

    /// See [`ReserveShare::fits`](crate::ReserveShare::fits).
    pub(crate) fn used_quarters(&self, live_bytes: u64) -> Option<u64> {
        self.space.used_quarters(live_bytes, self.segment_bytes)
    }

    /// Fsyncs and seals a segment that takes no more appends.
    fn seal(&self, retired: &Unsealed) -> Result<()> {
        self.commit.wait_until_synced()?;
        self.checked(self.segments.seal(retired))
    }

    /// Seals `oldest`, the oldest retired segment. A retired segment takes no more appends and waits for sealing. After
    /// a failure, the segment thread retries later. The caller must hold `maintenance`.
    fn seal_oldest(&self, oldest: &Unsealed) -> Result<()> {
        let sealed = self.seal(oldest);
        self.supply.sealed(sealed.is_ok());
        sealed
    }

    /// Seals all retired segments, and stops at the first error. The caller must hold `maintenance`.
    fn seal_retired(&self) -> Result<()> {
        self.supply.retired().iter().try_for_each(|oldest| self.seal_oldest(oldest))
    }

    /// The segment that takes the appends.
    pub(crate) fn active(&self) -> Arc<Segment> {
        self.commit.active().segment
    }

    /// Seals the active segment and all earlier ones, so that a compaction can rewrite them. The active segment stays
    /// unsealed if it is empty or if there is no space for the next segment.
    pub(crate) fn seal_active(&self) {
        self.commit.retire_active();
        let _maintenance = self.maintenance.locked();
        // Ignore the error: the segment thread retries the sealing, and reports any failure.
        let _ = self.seal_retired();
    }

    /// Seals the segments with all records so far. Returns the sequence of the last of these records.
    ///
    /// # Errors
    /// [`Error::NoSpace`] if there is no space for the next segment, and the errors of the sealing.
    pub(crate) fn seal_appended(&self) -> Result<u64> {
        let last = self.commit.appended_sequence();
        let active = self.commit.active();
        self.commit.retire_active();
        self.commit.check_open()?;
        if active.contents.records > 0 && self.commit.is_active(active.segment.id) {
            return Err(Error::NoSpace);
        }
        let _maintenance = self.maintenance.locked();
        self.seal_retired().map(|()| last)
    }

    /// Durably replaces a compaction's input segments with its sealed output segment in the manifest. Also assigns a
    /// slot to the output. After this call, the inputs can be deleted.
    ///
    /// # Errors
    /// [`Error::NoSpace`] and [`Error::TooManyFiles`]: nothing changed. [`Error::Poisoned`]: it is unknown whether the
    /// old or the new manifest is on disk.
    pub(crate) fn replace(&self, inputs: &[Arc<Segment>], output: Option<&Arc<Segment>>) -> Result<()> {
        self.checked(self.segments.replace(inputs, output))
    }

    /// Calls `attempt(false)`. If the disk is full, deletes the ballast file to free its space, and calls
    /// `attempt(true)`.
    pub(crate) fn with_ballast<T>(&self, attempt: impl Fn(bool) -> Result<T>) -> Result<T> {
        match attempt(false) {
            Err(Error::NoSpace) => {
                self.space.lend_ballast();
                let result = attempt(true);
                self.space.end_loan();
                self.retry_after_freeing_space();
                result
            }
            result => result,
        }
    }

    /// Immediately retries the steps that failed on a full disk. Call it when space may have been freed.
    pub(crate) fn retry_after_freeing_space(&self) {
        self.supply.retry_now();
    }

    /// If writes are refused, waits until the log has checked again whether there is space.
    pub(crate) fn await_space(&self) {
        if self.space.is_read_only() {
            let _ = self.supply.wait_for(Wanted::default());
        }
    }

    /// Refuses further appends and ends the log's threads, which the caller joins.
    pub(crate) fn close(&self) {
        self.commit.close();
    }

    /// Makes everything durable and seals the log, so that the next open reports any damaged byte as corruption. Call
    /// it only after [`close`](Self::close), and after the log's threads have ended.
    ///
    /// # Errors
    /// [`Error::Poisoned`], or the error of the sealing step that failed. In both cases, the next open recovers the log
    /// as after a crash.
    pub(crate) fn seal_all(&self) -> Result<()> {
        self.commit.flush()?;
        let _maintenance = self.maintenance.locked();
        let mut retired = self.supply.retired();
        retired.push(self.commit.active());
        // The prepared segment is empty, so sealing deletes it.
        retired.extend(self.supply.take_ready());
        retired.iter().try_for_each(|retired| self.seal(retired))
    }
}

#[cfg(test)]
mod tests {
    mod every_bit;
}

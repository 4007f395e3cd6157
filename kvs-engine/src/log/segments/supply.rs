//! `SegmentSupply` provides the next segment for appends, and queues the full ones, called retired, for sealing. It
//! does no I/O: the segment thread prepares and seals the segments
//! ([`Log::run_segments`](crate::log::Log::run_segments)).

use std::collections::VecDeque;
use std::time::Duration;

use super::segment::{Segment, Unsealed};
use crate::error::{Error, Result};
use crate::system::sync::{Arc, Condvar, Lock as _, Mutex, PoisonError};

/// How often the idle segment thread checks for free space and for a removed directory.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// What a waiting append needs from the next segment.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Wanted {
    pub(crate) bytes: u64,
    /// Whether the waiting append is a removal, which may use the ballast.
    pub(crate) for_removal: bool,
}

/// A task for the thread that prepares and seals segments.
pub(crate) enum Task {
    /// Prepare a segment for appends.
    Prepare(Wanted),
    /// Seal the oldest retired segment, then report the result with [`SegmentSupply::sealed`].
    Seal,
}

#[derive(Default)]
pub(crate) struct SegmentSupply {
    /// This lock is taken after the write buffer's lock. It is never held across I/O.
    state: Mutex<State>,
    /// Wakes the segment thread.
    work: Condvar,
    /// Notified when an attempt to prepare a segment has ended.
    attempted: Condvar,
}

#[derive(Default)]
struct State {
    ready: Option<Unsealed>,
    /// What the waiting appends need from the next segment.
    wanted: Option<Wanted>,
    /// Number of attempts to prepare a segment, including the current one. `failure` is the error of the last attempt.
    attempts: u64,
    is_attempting: bool,
    failure: Option<Error>,
    /// Whether the segment thread should retry a failed task, because space may have been freed or time has passed.
    should_retry: bool,
    /// Segments to seal, oldest first.
    retired: VecDeque<Unsealed>,
    /// Whether sealing the oldest retired segment failed and must be retried later.
    is_seal_deferred: bool,
    /// Set when the log is closed or poisoned. All later waits return this error.
    ended: Option<Error>,
}

impl State {
    fn has_room(&self, bytes: u64) -> bool {
        self.ready.as_ref().is_some_and(|ready| ready.has_room(bytes))
    }
}

impl SegmentSupply {
    /// Takes the next segment if it is ready and has room for this many bytes.
    pub(crate) fn take(&self, bytes: u64) -> Option<Unsealed> {
        self.state.locked().ready.take_if(|ready| ready.has_room(bytes)).inspect(|_| self.work.notify_one())
    }

    /// Whether the next segment has room for this many bytes.
    pub(crate) fn has_room(&self, bytes: u64) -> bool {
        self.state.locked().has_room(bytes)
    }

    /// Waits until a segment with enough room is ready, or until the segment thread has tried to prepare one for this
    /// request. If `wanted.bytes` is 0, waits for that attempt even if a segment is ready.
    ///
    /// # Errors
    /// The error from preparing the segment. After the log was closed or poisoned, the error that was passed to `end`.
    pub(crate) fn wait_for(&self, wanted: Wanted) -> Result<()> {
        let mut state = self.state.locked();
        state.wanted = Some(match state.wanted {
            Some(earlier) if earlier.for_removal == wanted.for_removal => {
                Wanted { bytes: wanted.bytes.max(earlier.bytes), ..wanted }
            }
            // A waiting removal takes priority over other requests, because the disk may have space only for removals.
            Some(earlier) if earlier.for_removal => earlier,
            _ => wanted,
        });
        let attempt = state.attempts + 1;
        self.work.notify_one();
        loop {
            if let Some(error) = &state.ended {
                return Err(error.clone());
            }
            if wanted.bytes > 0 && state.has_room(wanted.bytes) {
                return Ok(());
            }
            if state.attempts > attempt || state.attempts == attempt && !state.is_attempting {
                // Another append may have taken the new segment already; the caller then tries again.
                return state.failure.clone().map_or(Ok(()), Err);
            }
            state = self.attempted.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Waits for the segment thread's next task; `None` once the log is closed or poisoned.
    pub(crate) fn next_task(&self) -> Option<Task> {
        let mut state = self.state.locked();
        loop {
            if state.ended.is_some() {
                return None;
            }
            let is_missing = state.ready.is_none() && state.failure.is_none();
            if is_missing || state.wanted.is_some() || state.should_retry {
                state.should_retry = false;
                state.is_attempting = true;
                state.attempts += 1;
                return Some(Task::Prepare(state.wanted.take().unwrap_or_default()));
            }
            if !state.retired.is_empty() && !state.is_seal_deferred {
                return Some(Task::Seal);
            }
            let (next, waited) = self.work.wait_timeout(state, RETRY_INTERVAL).unwrap_or_else(PoisonError::into_inner);
            state = next;
            if waited.timed_out() {
                (state.should_retry, state.is_seal_deferred) = (true, false);
            }
        }
    }

    /// Records the result of an attempt to prepare a segment. The new segment may replace a prepared segment that was
    /// too small. The replaced segment is empty, and joins the `retired` queue.
    pub(crate) fn prepared(&self, created: Result<Option<Arc<Segment>>>) {
        let mut state = self.state.locked();
        state.is_attempting = false;
        state.failure = created.as_ref().err().cloned();
        if let Ok(Some(segment)) = created {
            let too_short = state.ready.replace(Unsealed::empty(segment));
            state.retired.extend(too_short);
        }
        self.attempted.notify_all();
    }

    /// Queues a full segment for sealing. If an earlier sealing failed, also triggers a retry, because under load the
    /// retry timer may never expire.
    pub(crate) fn retire(&self, retired: Unsealed) {
        let mut state = self.state.locked();
        state.retired.push_back(retired);
        state.is_seal_deferred = false;
        drop(state);
        self.work.notify_one();
    }

    /// Records whether the oldest retired segment could be sealed.
    pub(crate) fn sealed(&self, is_sealed: bool) {
        let mut state = self.state.locked();
        state.is_seal_deferred = !is_sealed;
        if is_sealed {
            state.retired.pop_front();
        }
    }

    /// The segments that wait for sealing, oldest first.
    pub(crate) fn retired(&self) -> Vec<Unsealed> {
        self.state.locked().retired.iter().cloned().collect()
    }

    /// Makes the segment thread retry immediately, because space may have been freed.
    pub(crate) fn retry_now(&self) {
        let mut state = self.state.locked();
        (state.should_retry, state.is_seal_deferred) = (true, false);
        self.work.notify_one();
    }

    /// Makes all current and future calls of `wait_for` return `error`.
    pub(crate) fn end(&self, error: Error) {
        self.state.locked().ended = Some(error);
        self.work.notify_all();
        self.attempted.notify_all();
    }

    /// Takes the prepared segment.
    pub(crate) fn take_ready(&self) -> Option<Unsealed> {
        self.state.locked().ready.take()
    }

    /// Drops the retired segments that a truncation removed from the log.
    pub(crate) fn retain(&self, is_kept: impl Fn(&Segment) -> bool) {
        self.state.locked().retired.retain(|retired| is_kept(&retired.segment));
    }
}

//! `CommitPolicy` decides how long a group of records grows before it is written and fsynced. It only computes the
//! delay; `queue.rs` does the waiting.
//!
//! New records wait in a queue while a group is being committed. If the next commit began immediately, it would not
//! include the next requests of the clients that just received a response. The clients would split into two alternating
//! groups, and every request would wait for two fsyncs. So the next group waits briefly for the requests of these
//! clients. This wait is called the commit delay.
//!
//! Invariant: a group is delayed at most once, and for at most half the duration of the last commit.
//!
//! If the delays repeatedly gain no writes, most groups skip the delay.

use std::time::Duration;

use kvs_memory::caps;

/// Once this many records are queued, they are written even if no commit was requested, because a larger group would
/// save very little.
const LARGE_RECORDS: u64 = 64;
/// Once this many bytes are queued, they are written even if no commit was requested. Such a group keeps the disk busy,
/// so it has no commit delay.
pub(super) const LARGE_BYTES: usize = 64 * 1024;
/// The concurrency model tests write little data, so their queue is small enough for one long record to fill it.
const MODEL_QUEUED_BYTES: usize = 1024;
/// A group with this many writes is not delayed. The cost of its fsync is already spread over many writes, and
/// waiting for more clients would take about as long as another fsync.
const ENOUGH_WRITES: u64 = 16;
/// If the last commit took less time than this, the next group is not delayed. Suspending and waking a thread would
/// take at least as long as the delay itself. The concurrency model tests have no clock, so they use zero, which lets
/// any group wait.
const SHORTEST_COMMIT: Duration = Duration::from_micros(if cfg!(shuttle) { 0 } else { 100 });
/// The longest commit delay, however slow the disk is.
const LONGEST_WAIT: Duration = Duration::from_millis(2);
/// Even if no writes arrive during repeated delays, one group in 2^`MAX_MISSES` is still delayed. This probe detects
/// when delays help again.
const MAX_MISSES: u32 = 6;

/// The delay before a group is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Delay {
    /// Yield the CPU once, so that other threads can append more writes to this group. That reduces the number of
    /// fsyncs when appends arrive faster than fsyncs complete. If no other thread needs the CPU, the yield costs only
    /// one system call.
    Yield,
    /// Wait until this many writes are queued, but no longer than `time`.
    Wait { writes: u64, time: Duration },
}

/// Estimates how many clients send their next write as soon as they receive a response.
#[derive(Debug, Default)]
pub(super) struct CommitPolicy {
    /// The size of the next group, in writes, if all clients of the last group write again. `delay` resets it to 0.
    expected: u64,
    /// How long the last group took to write and fsync.
    took: Duration,
    /// The number of commit delays that gained too few writes, minus the number of successful delays; at least 0.
    misses: u32,
    /// Number of upcoming groups that are written without waiting.
    skipped_waits: u32,
    has_yielded: bool,
}

impl CommitPolicy {
    /// Whether the queue is large enough to be written even if no commit was requested.
    pub(super) fn is_large(records: u64, bytes: usize) -> bool {
        records >= LARGE_RECORDS || bytes >= LARGE_BYTES
    }

    /// Whether appends must wait until the queue has been written.
    pub(super) fn is_full(bytes: usize) -> bool {
        bytes > if cfg!(shuttle) { MODEL_QUEUED_BYTES } else { caps::WAITING_RECORDS.bytes() }
    }

    /// Whether a delayed group can stop waiting, because it has `awaited` writes or is large.
    pub(super) fn is_enough(writes: u64, bytes: usize, awaited: u64) -> bool {
        writes >= awaited || bytes >= LARGE_BYTES
    }

    /// Records a finished commit of `writes` writes, which took the time `took`. `queued` is the number of new
    /// writes that arrived during the commit.
    pub(super) fn record_commit(&mut self, writes: u64, queued: u64, took: Duration) {
        self.expected = (writes + queued).min(ENOUGH_WRITES);
        self.took = took;
    }

    /// The delay for the next group, given its size so far; `None` to write the group immediately.
    pub(super) fn delay(&mut self, writes: u64, bytes: usize) -> Option<Delay> {
        self.has_yielded = writes >= LARGE_RECORDS && !self.has_yielded;
        if self.has_yielded {
            return Some(Delay::Yield);
        }
        let expected = std::mem::take(&mut self.expected);
        if writes >= expected || bytes >= LARGE_BYTES || self.took < SHORTEST_COMMIT {
            return None;
        }
        if self.skipped_waits > 0 {
            self.skipped_waits -= 1;
            return None;
        }
        Some(Delay::Wait { writes: expected, time: (self.took / 2).min(LONGEST_WAIT) })
    }

    /// Records the result of a commit delay: the group waited for `missing` writes, and `arrived` writes came. The
    /// delay was successful if `arrived >= missing * 3 / 4`.
    ///
    /// A delay does not help clients that write without waiting for responses, so it must count as a miss for them.
    /// These clients write at a steady rate, and the delay lasts half as long as an fsync. So they deliver only about
    /// half of the missing writes, which is below the threshold.
    pub(super) fn record_wait(&mut self, missing: u64, arrived: u64) {
        if arrived * 4 >= missing * 3 {
            self.misses = self.misses.saturating_sub(1);
        } else {
            self.misses = (self.misses + 1).min(MAX_MISSES);
            self.skipped_waits = (1 << self.misses) - 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOOK: Duration = Duration::from_millis(1);

    #[test]
    fn group_waits_once_for_clients_of_the_previous_group() {
        let mut policy = CommitPolicy::default();
        let wait = |writes, time| Some(Delay::Wait { writes, time });
        assert_eq!(policy.delay(1, 0), None, "no client has received a response yet");
        policy.record_commit(6, 2, TOOK);
        assert_eq!(policy.delay(2, 0), wait(8, TOOK / 2));
        assert_eq!(policy.delay(2, 0), None, "a group waits only once");
        policy.record_commit(1, 0, TOOK);
        assert_eq!(policy.delay(1, 0), None, "there is no other client to wait for");
        policy.record_commit(40, 1, TOOK);
        assert_eq!(policy.delay(1, 0), wait(ENOUGH_WRITES, TOOK / 2));
        policy.record_commit(40, ENOUGH_WRITES, TOOK);
        assert_eq!(policy.delay(ENOUGH_WRITES, 0), None, "enough writes are queued");
        policy.record_commit(6, 2, Duration::from_secs(60));
        assert_eq!(policy.delay(2, 0), wait(8, LONGEST_WAIT));
        policy.record_commit(6, 2, SHORTEST_COMMIT / 2);
        assert_eq!(policy.delay(2, 0), None, "a wait is slower than another fsync");
        policy.record_commit(6, 2, TOOK);
        assert_eq!(policy.delay(2, LARGE_BYTES), None, "a large group is written immediately");
    }

    #[test]
    fn large_group_yields_the_cpu_once() {
        let mut policy = CommitPolicy::default();
        for _ in 0..3 {
            policy.record_commit(100, 100, TOOK);
            assert_eq!([(); 2].map(|()| policy.delay(LARGE_RECORDS, 0)), [Some(Delay::Yield), None]);
        }
    }

    #[test]
    fn few_groups_wait_if_clients_do_not_write_again() {
        let mut policy = CommitPolicy::default();
        // Returns how many of `groups` groups wait. Each group waits for one more write, and `arrived` writes arrive.
        let mut waits = |groups: u32, arrived: u64| {
            let has_waited = |_: &u32| {
                policy.record_commit(1, 1, TOOK);
                let Some(Delay::Wait { writes, .. }) = policy.delay(1, 0) else { return false };
                policy.record_wait(writes - 1, arrived);
                true
            };
            (0..groups).filter(has_waited).count()
        };
        assert_eq!(waits(100, 1), 100);
        let useless = waits(1_000, 0);
        assert!((10..30).contains(&useless), "{useless} of 1000 groups waited without success");
        let again = waits(200, 1);
        assert!(again > 100, "only {again} of 200 groups waited after the clients returned");
    }
}

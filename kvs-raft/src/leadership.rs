//! Tracks whether this member is the leader, because only the leader may serve reads from its own store.
//!
//! Once a leader has applied the first entry of its own term, its store has every acknowledged write. A *direct read*
//! bypasses the log: it fetches the value from the store first, and then confirms that the member is still the leader
//! of that term. The confirmation proves that no other leader accepted a newer write before the value was fetched.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft::Instant as _;

use crate::lock::Lock as _;
use crate::tasks::Instant;

/// A member counts as caught up if it is at most this many log entries behind.
pub(crate) const MAX_LAG_ENTRIES: u64 = 100;
/// A follower treats the leader as unreachable after this long without a message. A leader sends a heartbeat every 60
/// ms.
const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether this member is the leader, and how much of the log it has applied. Operations read this state without a
/// lock.
#[derive(Debug, Default)]
pub(crate) struct Leadership {
    /// The term in which this member was elected; 0 if it is not the leader.
    elected_term: AtomicU64,
    /// The last term in which this member began to transfer leadership.
    handed_over_term: AtomicU64,
    /// The term and the index of the last applied entry.
    applied_term: AtomicU64,
    applied_index: AtomicU64,
    /// When the last message of the leader arrived; `None` if none has arrived.
    last_heartbeat: Mutex<Option<Instant>>,
    has_joined: AtomicBool,
}

impl Leadership {
    /// Records the last entry that this member applied.
    pub(crate) fn record_applied(&self, term: u64, index: u64) {
        self.applied_index.store(index, Ordering::Release);
        self.applied_term.store(term, Ordering::Release);
    }

    /// The index of the last entry that this member applied.
    pub(crate) fn applied_index(&self) -> u64 {
        self.applied_index.load(Ordering::Acquire)
    }

    /// Records a message from the leader, with the leader's commit index.
    pub(crate) fn record_heartbeat(&self, committed: u64) {
        *self.last_heartbeat.locked() = Some(Instant::now());
        self.has_joined.fetch_or(self.applied_index() + MAX_LAG_ENTRIES >= committed, Ordering::Relaxed);
    }

    /// Whether the member has caught up with its group at least once since it started.
    pub(crate) fn has_joined(&self) -> bool {
        self.has_joined.load(Ordering::Relaxed)
    }

    /// Whether a message from the leader arrived within `HEARTBEAT_TIMEOUT`.
    pub(crate) fn has_recent_heartbeat(&self) -> bool {
        self.last_heartbeat.locked().is_some_and(|arrived| arrived.elapsed() < HEARTBEAT_TIMEOUT)
    }

    /// Records the term in which this member is the leader; `None` if it is not the leader.
    pub(crate) fn record_election(&self, term: Option<u64>) {
        if term.is_some() {
            // A leader has all committed entries, so it counts as caught up.
            self.record_heartbeat(0);
        }
        self.elected_term.store(term.unwrap_or(0), Ordering::Release);
    }

    /// The term in which this member is the leader. Returns `None` on a follower, and on a new leader that has not yet
    /// applied an entry of its own term.
    pub(crate) fn leader_term(&self) -> Option<u64> {
        let elected = self.elected_term.load(Ordering::Acquire);
        (elected != 0 && self.applied_term.load(Ordering::Acquire) == elected).then_some(elected)
    }

    /// Sends all further reads of this term through the log, because direct reads can't be confirmed after a leadership
    /// transfer.
    pub(crate) fn disable_direct_reads(&self) {
        self.handed_over_term.store(self.elected_term.load(Ordering::Acquire), Ordering::Release);
    }

    /// Whether reads in this term may access the store directly.
    pub(crate) fn allows_direct_reads(&self, term: u64) -> bool {
        self.handed_over_term.load(Ordering::Acquire) != term
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::platform::simulate;

    #[test]
    fn a_member_has_joined_only_when_it_has_caught_up() {
        let leadership = |applied: u64| {
            let leadership = Leadership::default();
            leadership.record_applied(1, applied);
            leadership.record_heartbeat(5_000);
            (leadership.has_recent_heartbeat(), leadership.has_joined())
        };
        assert_eq!(simulate(0, async { [10, 4_990].map(leadership) }), [(true, false), (true, true)]);
    }
}

//! Tracks whether this member is the leader, because only the leader may serve reads from its own store. Also tracks
//! how much of the log this member has, and has applied.
//!
//! Once a leader has applied the first entry of its own term, its store has every acknowledged write. A *direct read*
//! bypasses the log: a majority confirms that the member is still the leader of that term, and the read then uses the
//! store. The confirmation proves that no other leader had accepted a write when the read arrived.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::base::lock::Lock as _;
use crate::base::tasks::sleep;
use crate::storage::types::EntryId;

/// A member counts as caught up if it is at most this many log entries behind.
pub(crate) const MAX_LAG_ENTRIES: u64 = 100;

/// Whether this member is the leader, and its progress in the log. Operations read this state without a lock.
#[derive(Debug, Default)]
pub(crate) struct Leadership {
    /// The term in which this member was elected; 0 if it is not the leader.
    elected_term: AtomicU64,
    /// The last term in which this member began to transfer leadership.
    handed_over_term: AtomicU64,
    /// The term and the index of the last applied entry.
    applied_term: AtomicU64,
    applied_index: AtomicU64,
    /// The last entry in the log, or else the last purged one.
    logged: Mutex<Option<EntryId>>,
    /// The leader's commit index, as of its last message.
    committed_index: AtomicU64,
    has_joined: AtomicBool,
}

impl Leadership {
    /// Records the last entry that this member applied.
    pub(crate) fn record_applied(&self, term: u64, index: u64) {
        self.applied_index.store(index, Ordering::Release);
        self.applied_term.store(term, Ordering::Release);
    }

    /// The term of the last entry that this member applied.
    pub(crate) fn applied_term(&self) -> u64 {
        self.applied_term.load(Ordering::Acquire)
    }

    /// The index of the last entry that this member applied.
    pub(crate) fn applied_index(&self) -> u64 {
        self.applied_index.load(Ordering::Acquire)
    }

    /// Waits until this member has applied the entry with this index.
    pub(crate) async fn wait_until_applied(&self, index: u64) {
        while self.applied_index() < index {
            sleep(Duration::from_millis(1)).await;
        }
    }

    /// Records the end of the log.
    pub(crate) fn record_logged(&self, last: Option<EntryId>) {
        *self.logged.locked() = last;
    }

    /// The last entry that this member has, in its log or in its store.
    pub(crate) fn last_entry(&self) -> Option<EntryId> {
        let applied = (self.applied_term.load(Ordering::Acquire), self.applied_index());
        (*self.logged.locked()).max((applied.0 > 0).then_some(applied))
    }

    /// Records the commit index of the leader, whose log matches the log of this member.
    pub(crate) fn record_committed(&self, index: u64) {
        self.committed_index.store(index, Ordering::Relaxed);
        self.has_joined.fetch_or(self.lag() <= MAX_LAG_ENTRIES, Ordering::Relaxed);
    }

    /// How many committed entries this follower has not applied yet.
    pub(crate) fn lag(&self) -> u64 {
        self.committed_index.load(Ordering::Relaxed).saturating_sub(self.applied_index())
    }

    /// Whether the member has caught up with its group at least once since it started.
    pub(crate) fn has_joined(&self) -> bool {
        self.has_joined.load(Ordering::Relaxed)
    }

    /// Whether the log has all that the leader of `term` has committed.
    pub(crate) fn has_all_committed(&self, term: u64) -> bool {
        let committed = self.committed_index.load(Ordering::Relaxed);
        self.has_joined() && self.applied_term() == term && self.last_entry().is_some_and(|(_, last)| last >= committed)
    }

    /// Records the term in which this member is the leader; `None` if it is not the leader.
    pub(crate) fn record_election(&self, term: Option<u64>) {
        if term.is_some() {
            // A leader has all committed entries, so it counts as caught up.
            self.record_committed(0);
        }
        self.elected_term.store(term.unwrap_or(0), Ordering::Release);
    }

    /// The term in which this member is the leader. Returns `None` on a follower, and on a new leader that has not yet
    /// applied an entry of its own term.
    pub(crate) fn leader_term(&self) -> Option<u64> {
        let elected = self.elected_term.load(Ordering::Acquire);
        (elected != 0 && self.applied_term.load(Ordering::Acquire) == elected).then_some(elected)
    }

    /// Records that this leader begins to transfer leadership. All further reads of this term go through the log,
    /// because direct reads can't be confirmed after the transfer.
    pub(crate) fn record_hand_over(&self) {
        self.handed_over_term.store(self.elected_term.load(Ordering::Acquire), Ordering::Release);
    }

    /// Whether this member began to transfer leadership in this term.
    pub(crate) fn has_handed_over(&self, term: u64) -> bool {
        self.handed_over_term.load(Ordering::Acquire) == term
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_has_joined_only_when_it_has_caught_up() {
        let has_joined = |applied: u64| {
            let leadership = Leadership::default();
            leadership.record_applied(1, applied);
            leadership.record_committed(5_000);
            leadership.has_joined()
        };
        assert_eq!([10, 4_990].map(has_joined), [false, true]);
    }
}

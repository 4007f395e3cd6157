//! `Leading`: whether this member may answer reads from its own store.
//!
//! A leader has every acknowledged write in its store once it has applied the first entry of its own term. A read takes
//! the value first and then makes sure that the member still leads the same term: so no other member can have accepted a
//! newer write before the value was taken.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use openraft::Instant as _;

use crate::tasks::Instant;

/// A member has caught up if it lacks at most this many entries.
pub(crate) const LAG: u64 = 100;
/// How long a leader may be silent before it counts as lost, in milliseconds. It sends a heartbeat every 60 ms.
const SILENCE_MS: u64 = 1000;

/// The term that this member leads.
#[derive(Debug)]
pub(crate) struct Leading {
    /// The term that this member was elected for; 0 if it does not lead.
    elected: AtomicU64,
    /// The last term in which it began to hand over.
    handed_over: AtomicU64,
    /// The term of the last entry that it applied, and its index.
    applied: AtomicU64,
    index: AtomicU64,
    /// When the leader was last heard, in milliseconds after `began`; 0 if never.
    heard: AtomicU64,
    has_joined: AtomicBool,
    began: Instant,
}

impl Default for Leading {
    fn default() -> Self {
        Self {
            elected: AtomicU64::new(0),
            handed_over: AtomicU64::new(0),
            applied: AtomicU64::new(0),
            index: AtomicU64::new(0),
            heard: AtomicU64::new(0),
            has_joined: AtomicBool::new(false),
            began: Instant::now(),
        }
    }
}

impl Leading {
    /// Reports the last entry that this member applied.
    pub(crate) fn applied(&self, term: u64, index: u64) {
        self.index.store(index, Ordering::Release);
        self.applied.store(term, Ordering::Release);
    }

    /// The index of the last entry that this member applied.
    pub(crate) fn index(&self) -> u64 {
        self.index.load(Ordering::Acquire)
    }

    fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX).max(1)
    }

    /// Reports a message of the leader, with the index of the last entry that it has committed.
    pub(crate) fn heard(&self, committed: u64) {
        self.heard.store(self.now(), Ordering::Relaxed);
        self.has_joined.fetch_or(self.index() + LAG >= committed, Ordering::Relaxed);
    }

    /// Whether the member has caught up with its group at some time after its start.
    pub(crate) fn has_joined(&self) -> bool {
        self.has_joined.load(Ordering::Relaxed)
    }

    /// Whether the leader was heard a moment ago.
    pub(crate) fn hears_leader(&self) -> bool {
        let heard = self.heard.load(Ordering::Relaxed);
        heard > 0 && self.now() - heard < SILENCE_MS
    }

    /// Reports the term that this member leads, or `None` if another one does.
    pub(crate) fn elected(&self, term: Option<u64>) {
        if term.is_some() {
            self.heard(0);
        }
        self.elected.store(term.unwrap_or(0), Ordering::Release);
    }

    /// The term that this member leads, once it has applied an entry of that term.
    pub(crate) fn term(&self) -> Option<u64> {
        let elected = self.elected.load(Ordering::Acquire);
        (elected != 0 && self.applied.load(Ordering::Acquire) == elected).then_some(elected)
    }

    /// Sends all further reads of this term through the log. After a hand-over, they could not be confirmed.
    pub(crate) fn end_reads(&self) {
        self.handed_over.store(self.elected.load(Ordering::Acquire), Ordering::Release);
    }

    /// Whether reads of this term may use the store.
    pub(crate) fn reads_in(&self, term: u64) -> bool {
        self.handed_over.load(Ordering::Acquire) != term
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::simulate;

    #[test]
    fn a_member_has_joined_only_when_it_has_caught_up() {
        let leading = |applied: u64| {
            let leading = Leading::default();
            leading.applied(1, applied);
            leading.heard(5_000);
            (leading.hears_leader(), leading.has_joined())
        };
        assert_eq!(simulate(0, async { [10, 4_990].map(leading) }), [(true, false), (true, true)]);
    }
}

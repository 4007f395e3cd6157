//! Defines `Backlog`, the entries that a follower has received and has not applied yet. A follower takes no further
//! entries while its backlog is full. This limits its memory, and the time until it can serve as the next leader.

use std::collections::VecDeque;

/// Enough for the largest atomic `DEL`, and for other writes meanwhile. At 3,000 reads a second, they take 5 s.
const MAX_ITEMS: usize = 15_000;
/// openraft answers no heartbeat while 1,024 commits wait for the state machine.
const MAX_ENTRIES: usize = 1_000;

#[derive(Default)]
pub(crate) struct Backlog {
    /// The ascending indexes of the entries, each with its number of operations and messages.
    entries: VecDeque<(u64, usize)>,
    items: usize,
}

impl Backlog {
    /// Adds an entry. As in the log, it replaces those from its index on.
    pub(crate) fn push(&mut self, index: u64, items: usize) {
        while let Some((_, replaced)) = self.entries.pop_back_if(|(last, _)| *last >= index) {
            self.items -= replaced;
        }
        self.entries.push_back((index, items));
        self.items += items;
    }

    /// Drops the entries up to `applied_index`, and returns whether the others fill the backlog.
    pub(crate) fn is_full_after(&mut self, applied_index: u64) -> bool {
        while let Some((_, applied)) = self.entries.pop_front_if(|(first, _)| *first <= applied_index) {
            self.items -= applied;
        }
        self.items >= MAX_ITEMS || self.entries.len() >= MAX_ENTRIES
    }
}

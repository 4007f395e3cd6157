//! Gives watchers the values of [paged strings](crate::pages::head::paged_string), whose changes have only a head.
//!
//! A single server joins each watched value during the round. A member joins it after the entry, from its store, and the
//! history of a key finds it in the archived entry. So an entry can have only one value of each such key. A value is
//! *pinned* if it is watched, if a request has stored it whole, or if its event reports an expiry. A request that replaces
//! a pinned value waits for the next round. The event of any other value is replaced by the next one.

use std::cell::OnceCell;

use kvs_memory::caps;

use super::history::{History, KeyStep};
use crate::execution::draft::{Changed, Content, Draft, Slot};
use crate::execution::feed::WatchedKeys;

/// Who reads the events of a round.
#[derive(Clone, Copy)]
pub struct Watchers<'a> {
    /// Whether the changes become one entry of a group's log.
    pub are_of_group: bool,
    /// The round calls this only if it has changed a paged string.
    pub keys: &'a dyn Fn() -> WatchedKeys,
}

/// The rules for the paged strings of one round.
pub(super) struct PagedStrings<'a> {
    watchers: Watchers<'a>,
    watched: OnceCell<WatchedKeys>,
    /// The keys of the last request whose values a single server must join.
    unjoined: Vec<(Slot, Vec<u8>)>,
}

impl<'a> PagedStrings<'a> {
    pub(super) const fn new(watchers: Watchers<'a>) -> Self {
        Self { watchers, watched: OnceCell::new(), unjoined: Vec::new() }
    }

    /// Whether one of the changes would replace a value that the entry must keep.
    #[inline]
    pub(super) fn need_next_round(&self, history: &History, changes: &[Changed<'_>]) -> bool {
        let replaces_value = |changed: &Changed<'_>| {
            let Some(last) = last_paged_change(history, changed.slot) else { return false };
            match changed.content {
                Some(new) if new.is_paged() => last.is_pinned && !has_value_of(last, new),
                _ => true,
            }
        };
        self.watchers.are_of_group && changes.iter().any(replaces_value)
    }

    /// Prepares the history for the change of a paged string. Returns whether its value is pinned.
    pub(super) fn prepare(&mut self, history: &mut History, changed: Changed<'_>, must_stay: bool) -> bool {
        let is_watched = self.watched.get_or_init(self.watchers.keys).contains(changed.key);
        if !self.watchers.are_of_group {
            self.unjoined.extend(is_watched.then(|| (changed.slot, changed.key.to_vec())));
            return false;
        }

        match last_paged_change(history, changed.slot) {
            // Only the expiry differs.
            Some(last) if last.is_pinned => return true,
            Some(_) => drop(history.take_last_change(changed.slot)),
            None => {}
        }
        is_watched || must_stay
    }

    /// Replaces the heads of the last request by their values, as far as the history of watchers can hold them.
    #[inline]
    pub(super) fn join(&mut self, history: &mut History, draft: &mut Draft<'_>) {
        let mut joined_bytes = 0;
        for (slot, key) in self.unjoined.drain(..) {
            if joined_bytes < caps::HISTORY.bytes()
                && let Some(string) = draft.get_between_requests(&key)
            {
                joined_bytes += string.value.len();
                history.amend(slot, string.into());
            }
        }
    }
}

fn last_paged_change(history: &History, slot: Slot) -> Option<&KeyStep> {
    history.last_change(slot).filter(|last| last.content.as_ref().is_some_and(Content::is_paged))
}

fn has_value_of(last: &KeyStep, new: &Content) -> bool {
    last.content.as_ref().is_some_and(|old| old.shares_value_with(new))
}

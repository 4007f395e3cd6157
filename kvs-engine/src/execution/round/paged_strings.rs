//! Gives watchers the values of [paged strings](crate::pages::head::paged_string), whose changes have only a head.
//!
//! A single server joins each value during the round. A member joins it after the entry, from its store. So an entry
//! can have only one value of each such key, and a request that makes a second value waits for the next round. In a group
//! without watchers, the second event replaces the first one instead.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use crate::execution::draft::{Content, ContentChange, Draft};
use crate::execution::feed::HISTORY_BYTES;

/// The paged strings that a round has changed.
pub(super) struct PagedStrings<'a> {
    /// Computes `may_have_watchers`; `None` on a single server.
    ask_group: Option<&'a dyn Fn() -> bool>,
    may_have_watchers: OnceCell<bool>,
    /// In a group, the last head of each key.
    heads: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl<'a> PagedStrings<'a> {
    pub(super) fn of(draft: &Draft<'a>) -> Self {
        Self { ask_group: draft.group_may_have_watchers, may_have_watchers: OnceCell::new(), heads: BTreeMap::new() }
    }

    /// Whether the next event of one of these strings may replace its last one.
    pub(super) fn may_merge(&self) -> bool {
        let Some(ask_group) = self.ask_group.filter(|_| !self.heads.is_empty()) else { return false };
        !self.may_have_watchers.get_or_init(ask_group)
    }

    /// Whether one of these strings gets more than another expiry. With `merges`, only the end of its pages counts.
    pub(super) fn are_replaced_by(&self, changes: &[ContentChange], merges: bool) -> bool {
        let keeps =
            |content: &Content, head: &Vec<u8>| content.is_paged() && (merges || content.to_held(true).value == *head);
        changes.iter().any(|(key, content)| {
            self.heads.get(key).is_some_and(|head| !content.as_ref().is_some_and(|content| keeps(content, head)))
        })
    }

    /// Takes the changes of a request. A single server joins their values, if its watchers need them.
    pub(super) fn add(&mut self, draft: &mut Draft<'_>, changes: &mut [ContentChange]) {
        if self.ask_group.is_some() {
            self.record_heads(changes);
        } else if draft.joins_events {
            join_strings(draft, changes);
        }
    }

    fn record_heads(&mut self, changes: &[ContentChange]) {
        for (key, content) in changes {
            if let Some(head) = content.as_ref().filter(|content| content.is_paged()) {
                self.heads.insert(key.clone(), head.to_held(true).value);
            }
        }
    }
}

/// Replaces the heads of paged strings by their values, as far as the history of watchers can hold them.
fn join_strings(draft: &mut Draft<'_>, changes: &mut [ContentChange]) {
    let mut joined_bytes = 0;
    for (key, content) in changes {
        if content.as_ref().is_some_and(Content::is_paged)
            && joined_bytes < HISTORY_BYTES
            && let Some(string) = draft.get_between_requests(key)
        {
            joined_bytes += string.value.len();
            *content = Some(string.into());
        }
    }
}

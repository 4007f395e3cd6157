//! Defines `Upkeep`, which finds the keys of a draft that no client has written. *Upkeep* is the removal of expired
//! fields, and the renewal of a consumer's idle time. A restore of the changed keys leaves such keys out.
//!
//! Invariant: a key counts only while it has the very head that its upkeep has stored. So each later write ends that,
//! and writes need no code for it.

use std::collections::BTreeMap;

use super::changes::{Changed, Changes};
use super::content::Content;

/// The head after the last upkeep of each key that had no other change before.
#[derive(Default)]
pub(super) struct Upkeep(BTreeMap<Vec<u8>, Content>);

impl Upkeep {
    /// Whether a key has had only upkeep, if it has this content now.
    #[inline]
    pub(super) fn has_made(&self, key: &[u8], content: Option<&Content>) -> bool {
        let Some((recorded, present)) = self.0.get(key).zip(content) else { return false };
        recorded.shares_value_with(present) && recorded.expires_at == present.expires_at
    }

    /// Records that the last change of a key is upkeep. The key must not have been written before.
    pub(super) fn record(&mut self, changes: &Changes, key: &[u8]) {
        if let Some(Some(head)) = changes.get(key) {
            self.0.insert(key.to_vec(), head.clone());
        }
    }

    /// The changed keys that have had only upkeep.
    #[inline]
    pub(super) fn keys(&self, changes: &Changes) -> Vec<Vec<u8>> {
        if self.0.is_empty() {
            return Vec::new();
        }
        let is_upkeep = |changed: &Changed<'_>| self.has_made(changed.key, changed.content);
        changes.all().filter(is_upkeep).map(|changed| changed.key.to_vec()).collect()
    }
}

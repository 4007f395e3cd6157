//! Defines `Changes`, the changed keys of a draft, with an undo log for nested savepoints. A request of a round is the
//! outermost savepoint; a transaction, a script and a command are inside of it.
//!
//! Invariant: from the start of a savepoint on, the undo log has one entry for each key that was changed in the
//! savepoint. So its size does not depend on how often a key changes.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::content::{Content, ContentChange};
use crate::database::is_internal;

/// The new content of a key; `None` removes the key.
struct Version {
    content: Option<Content>,
    /// The number of savepoints that had begun when it was written.
    written_at: u64,
}

/// Where a savepoint began.
#[derive(Clone, Copy)]
pub(super) struct Savepoint {
    undo_length: usize,
    /// The number of the enclosing savepoint.
    outer: u64,
}

#[derive(Default)]
pub(super) struct Changes {
    keys: BTreeMap<Vec<u8>, Version>,
    /// The earlier version of each key; `None` if the key was unchanged.
    undo: Vec<(Vec<u8>, Option<Version>)>,
    /// The keys of [`set_for_request`](Self::set_for_request).
    request_keys: Vec<Vec<u8>>,
    /// The numbers of the latest savepoint, of the innermost open one, and of the request; 0 for none.
    latest: u64,
    innermost: u64,
    request: u64,
    /// The size of all keys and values, and of those that the request has changed, in bytes.
    bytes: usize,
    request_bytes: usize,
}

impl Changes {
    /// The new content of a key; `None` if the key is unchanged.
    pub(super) fn get(&self, key: &[u8]) -> Option<&Option<Content>> {
        self.keys.get(key).map(|version| &version.content)
    }

    /// The changed keys that exist.
    pub(super) fn stored_keys(&self) -> impl Iterator<Item = &[u8]> {
        self.keys.iter().filter(|(_, version)| version.content.is_some()).map(|(key, _)| &key[..])
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn request_bytes(&self) -> usize {
        self.request_bytes
    }

    /// The size of the keys and values that were changed in a savepoint, in bytes.
    pub(super) fn bytes_since(&self, savepoint: Savepoint) -> usize {
        self.undo[savepoint.undo_length..].iter().map(|(key, _)| bytes_of(key.len(), &self.keys[key])).sum()
    }

    /// The keys of clients that were changed in a savepoint, in order. Each comes with whether it existed before; `None`
    /// if only the source knows.
    pub(super) fn keys_since(&self, savepoint: Savepoint) -> Vec<(Vec<u8>, Option<bool>)> {
        let changed = self.undo[savepoint.undo_length..].iter().filter(|(key, _)| !is_internal(key));
        changed.map(|(key, old)| (key.clone(), old.as_ref().map(|old| old.content.is_some()))).collect()
    }

    pub(super) fn set(&mut self, key: Vec<u8>, content: Option<Content>) {
        let version = Version { content, written_at: self.latest };
        let undo_key = (self.innermost > 0).then(|| key.clone());
        let old = self.replace(key, Some(version));
        if let Some(key) = undo_key.filter(|_| precedes(old.as_ref(), self.innermost)) {
            self.undo.push((key, old));
        }
    }

    /// Sets a key that is unchanged so far. Only the undoing of the whole request undoes this change.
    pub(super) fn set_for_request(&mut self, key: Vec<u8>, content: Option<Content>) {
        self.request_keys.push(key.clone());
        self.replace(key, Some(Version { content, written_at: self.request }));
    }

    pub(super) fn begin(&mut self) -> Savepoint {
        self.latest += 1;
        Savepoint { undo_length: self.undo.len(), outer: std::mem::replace(&mut self.innermost, self.latest) }
    }

    /// Ends the innermost savepoint, whose changes then belong to the enclosing one.
    pub(super) fn keep(&mut self, Savepoint { undo_length, outer }: Savepoint) {
        self.undo.extract_if(undo_length.., |(_, old)| !precedes(old.as_ref(), outer)).for_each(drop);
        self.innermost = outer;
    }

    /// Ends a savepoint and all savepoints inside of it, and undoes their changes.
    pub(super) fn roll_back(&mut self, Savepoint { undo_length, outer }: Savepoint) {
        for (key, old) in self.undo.split_off(undo_length).into_iter().rev() {
            self.replace(key, old);
        }
        self.innermost = outer;
    }

    pub(super) fn begin_request(&mut self) {
        self.begin();
        (self.request, self.request_bytes) = (self.latest, 0);
    }

    /// The changes of the request in ascending key order, without those of internal keys.
    pub(super) fn of_request(&self) -> Vec<ContentChange> {
        let keys = self.undo.iter().map(|(key, _)| key).chain(&self.request_keys).filter(|key| !is_internal(key));
        let mut changes: Vec<_> = keys.map(|key| (key.clone(), self.keys[key].content.clone())).collect();
        changes.sort_unstable_by(|one, other| one.0.cmp(&other.0));
        changes
    }

    pub(super) fn keep_request(&mut self) {
        self.undo.clear();
        self.request_keys.clear();
    }

    pub(super) fn roll_back_request(&mut self) {
        self.roll_back(Savepoint { undo_length: 0, outer: 0 });
        for key in std::mem::take(&mut self.request_keys) {
            self.replace(key, None);
        }
    }

    /// The changes in ascending key order.
    pub(super) fn into_sorted(self) -> impl Iterator<Item = ContentChange> {
        self.keys.into_iter().map(|(key, version)| (key, version.content))
    }

    /// Stores or forgets the version of a key, and updates the sizes. Returns the earlier version.
    fn replace(&mut self, key: Vec<u8>, new: Option<Version>) -> Option<Version> {
        let (key_bytes, request) = (key.len(), self.request);
        let sizes = |version: &Option<Version>| {
            let bytes = version.as_ref().map_or(0, |version| bytes_of(key_bytes, version));
            (bytes, if precedes(version.as_ref(), request) { 0 } else { bytes })
        };
        let added = sizes(&new);
        let old = match (self.keys.entry(key), new) {
            (Entry::Occupied(mut entry), Some(new)) => Some(entry.insert(new)),
            (Entry::Occupied(entry), None) => Some(entry.remove()),
            (Entry::Vacant(entry), Some(new)) => {
                entry.insert(new);
                None
            }
            (Entry::Vacant(_), None) => None,
        };
        let removed = sizes(&old);
        self.bytes = self.bytes + added.0 - removed.0;
        self.request_bytes = self.request_bytes + added.1 - removed.1;
        old
    }
}

/// Whether a key had this version before a savepoint began.
fn precedes(version: Option<&Version>, savepoint: u64) -> bool {
    version.map_or(0, |version| version.written_at) < savepoint
}

fn bytes_of(key_bytes: usize, version: &Version) -> usize {
    key_bytes + version.content.as_ref().map_or(0, Content::bytes)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::draft::source::Held;

    /// The length of the value of each key.
    type Model = BTreeMap<u8, usize>;

    /// Sets keys in nested savepoints, some of which are undone. Returns the keys that stay changed.
    fn change(changes: &mut Changes, model: &mut Model, random: &mut fastrand::Rng, depth: u32) -> BTreeSet<u8> {
        let mut changed = BTreeSet::new();
        for _ in 0..random.u32(..5) {
            if depth == 0 || random.bool() {
                let (key, bytes) = (random.u8(..6), random.usize(..100));
                changes.set(vec![key], Some(Held::new(vec![0; bytes], None).into()));
                model.insert(key, bytes);
                changed.insert(key);
                continue;
            }
            let (savepoint, before) = (changes.begin(), model.clone());
            let inner = change(changes, model, random, depth - 1);
            assert_eq!(changes.bytes_since(savepoint), inner.iter().map(|key| 1 + model[key]).sum::<usize>());
            if random.bool() {
                changes.keep(savepoint);
                changed.extend(inner);
            } else {
                changes.roll_back(savepoint);
                *model = before;
            }
        }
        changed
    }

    #[test]
    fn nested_savepoints_match_a_model() {
        let (mut changes, mut model, mut random) = (Changes::default(), Model::new(), fastrand::Rng::with_seed(1));
        for _ in 0..2000 {
            let before = model.clone();
            changes.begin_request();
            let changed = change(&mut changes, &mut model, &mut random, 3);
            assert_eq!(changes.request_bytes(), changed.iter().map(|key| 1 + model[key]).sum::<usize>());
            if random.bool() {
                assert_eq!(Vec::from_iter(changes.of_request().iter().map(|(key, _)| key[0])), Vec::from_iter(changed));
                changes.keep_request();
            } else {
                changes.roll_back_request();
                model = before;
            }
            let lengths = changes.keys.iter().map(|(key, version)| (key[0], bytes_of(0, version)));
            assert_eq!(lengths.collect::<Model>(), model);
            assert_eq!(changes.bytes(), model.len() + model.values().sum::<usize>());
        }
    }
}

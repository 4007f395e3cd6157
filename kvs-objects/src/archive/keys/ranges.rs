//! Defines `KeyRanges`, a set of keys and prefixes that can be compared with the sorted blocks of a list.

use crate::selection::Pattern;

/// Some stored keys.
#[derive(Debug, Clone, Default)]
pub struct KeyRanges {
    /// Sorted by their starts. No two match the same key.
    patterns: Vec<Pattern>,
}

impl KeyRanges {
    /// The keys that match any of these patterns.
    pub fn new(patterns: impl IntoIterator<Item = Pattern>) -> Self {
        let mut patterns = Vec::from_iter(patterns);
        // A prefix comes before the key with the same bytes.
        patterns.sort_unstable_by(|one, other| one.start.cmp(&other.start).then(other.is_prefix.cmp(&one.is_prefix)));
        patterns.dedup_by(|later, earlier| earlier.matches(&later.start));
        Self { patterns }
    }

    /// The keys of both sets.
    #[must_use]
    pub fn union(&self, other: &Self) -> Self {
        Self::new(self.patterns.iter().chain(&other.patterns).cloned())
    }

    /// Whether the set has a key.
    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        self.has_any_of(key, key)
    }

    /// Whether the set has a key from `first` to `last`, both included.
    pub(super) fn has_any_of(&self, first: &[u8], last: &[u8]) -> bool {
        let not_after_last = &self.patterns[..self.patterns.partition_point(|pattern| *pattern.start <= *last)];
        not_after_last.last().is_some_and(|pattern| *pattern.start >= *first || pattern.matches(first))
    }
}

//! Implements the fast path for sets, which stores several strings from the caller's buffer. Each set has its own
//! record, as on the direct path of [`mutate`](super::mutate), but all share one completion.
//!
//! Invariant: the sets that are counted have taken effect in their order, and the others have had no effect.

use super::index::PREFETCHED_KEYS;
use super::mutate::{Path, Writer};
use super::prefetch::hash_and_prefetch;
use super::record::Write;
use super::response::respond_when_visible;
use crate::backend::PlainSet;
use crate::interface::completion::Completion;
use crate::interface::limits::Limits;
use crate::interface::operation::Outcome;

/// Implements [`Backend::enqueue_sets`](crate::Backend::enqueue_sets), for a store that accepts writes.
pub(super) fn enqueue(
    writer: &Writer,
    limits: Limits,
    sets: &[PlainSet<'_>],
    completion_for: &mut dyn FnMut(usize) -> Completion,
) {
    let (reader, mut keys, mut payload) = (&writer.reader, [&[][..]; PREFETCHED_KEYS], Vec::new());
    keys.iter_mut().zip(sets).for_each(|(key, set)| *key = set.key);
    let hashes = hash_and_prefetch(reader, &keys[..sets.len().min(PREFETCHED_KEYS)]);
    let now = std::cell::LazyCell::new(|| reader.clock.now());
    // The caller repeats a set that fails here as an operation, which reports the error.
    let stored = sets.iter().zip(hashes).take_while(|&(&PlainSet { key, value, lifetime_ms }, hash)| {
        let expires_at = lifetime_ms.map(|time| now.saturating_add(time.get()));
        let write = Write { expires_at, ..Write::plain(key, Some(value)) };
        limits.check_key(key).and_then(|()| limits.check_value(value)).is_ok()
            && writer.set_hashed(write, hash, &mut payload, || None) == Ok(Path::Direct)
    });
    if let count @ 1.. = stored.count() {
        let sequence = reader.log.commit.appended_sequence();
        respond_when_visible(&reader.log, sequence, Ok(Outcome::Done), completion_for(count));
    }
}

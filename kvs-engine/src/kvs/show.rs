//! Implements the fast path for gets, which reads several values that are already durable. The caller gets each value
//! by reference, after the record's checksum is verified. This saves a copy, an allocation and a completion. While the
//! caller handles one value, the next records are prefetched.
//!
//! Invariants:
//! * only durable values are passed to the caller;
//! * a later key never sees an older state of the store than an earlier key. The index lookups run ahead of the record
//!   reads, but they keep the order of the keys.

use super::prefetch::{KEYS, hash_and_prefetch, look_up_and_prefetch};
use super::read::{Lookup, Reader};
use super::record::{self, Text};
use crate::database::split;
use crate::kind::Kind;

/// How many records are prefetched ahead of the record that is being read. The number is small, so that the records are
/// still in the cache when they are read.
const AHEAD: usize = 4;

/// Implements [`KvsEngine::show_values`](crate::KvsEngine::show_values).
/// The caller passes only keys within the key size limit.
pub(super) fn show(reader: &Reader, keys: &[&[u8]], show: &mut dyn FnMut(Option<&[u8]>) -> bool) {
    let mut buffer = Vec::new();
    for keys in keys.chunks(KEYS) {
        let hashes = hash_and_prefetch(&reader.index, keys);
        let mut ahead: [Option<Lookup>; AHEAD] = Default::default();
        for place in 0..keys.len() + AHEAD {
            let slot = &mut ahead[place % AHEAD];
            if let Some(lookup) = slot.take()
                && !show_one(reader, keys[place - AHEAD], &lookup, &mut buffer, show)
            {
                return;
            }
            if place < keys.len() {
                *slot = Some(look_up_and_prefetch(reader, hashes[place]));
            }
        }
    }
}

/// Passes the value of a key to `show`; returns whether to continue with the next one.
fn show_one(
    reader: &Reader,
    key: &[u8],
    lookup: &Lookup,
    buffer: &mut Vec<u8>,
    show: &mut dyn FnMut(Option<&[u8]>) -> bool,
) -> bool {
    let Lookup { candidates, removed_at, view } = lookup;
    let visible_sequence = reader.log.commit.visible_sequence();
    let shown = reader.search(key, candidates, view, buffer, |line| {
        let Some(element) = record::last_element(line.payload, key)? else { return Ok(None) };
        let value = element.value.map(Text::to_bytes).transpose()?;
        let is_expired = element.expires_at.is_some_and(|at| at <= reader.clock.now());
        let may_show = line.sequence <= visible_sequence && !is_expired && element.kind == Kind::String;
        Ok(Some(may_show && show(value.as_deref())))
    });
    match shown {
        Ok(Some((_, continues))) => continues,
        // Outside database 0, only a `get` can tell that a key is missing, because the key may have a stray entry.
        Ok(None) => split(key).0 == 0 && *removed_at <= visible_sequence && show(None),
        // The caller falls back to a `get`, which reports the error.
        Err(_) => false,
    }
}

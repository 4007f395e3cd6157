//! Implements the fast path for gets, which reads several values that are already durable. The caller gets each value
//! by reference, after the record's checksum is verified. This saves a copy, an allocation and a completion. The
//! records are prefetched together.
//!
//! Invariants:
//! * only durable values are passed to the caller. On a member of a group, its Raft log has made them durable;
//! * a later key never sees an older state of the store than an earlier key.

use super::index::{KeyHash, PREFETCHED_KEYS};
use super::paged::try_join;
use super::prefetch::hash_and_prefetch;
use super::read::{Lookup, Reader};
use super::record;
use super::update::Updater;
use crate::execution::draft::Held;
use crate::interface::database::split;
use crate::interface::kind::Kind;

/// Implements [`Backend::show_values`](crate::Backend::show_values).
/// The caller passes only keys within the key size limit. A record is durable up to `visible_sequence`.
pub(super) fn show(
    updater: &Updater,
    keys: &[&[u8]],
    visible_sequence: u64,
    show: &mut dyn FnMut(Option<&[u8]>) -> bool,
) {
    let reader = &updater.writer.reader;
    let mut buffers = (Vec::new(), Vec::new());
    for keys in keys.chunks(PREFETCHED_KEYS) {
        for (key, hash) in keys.iter().zip(hash_and_prefetch(reader, keys)) {
            if !show_one(updater, key, hash, visible_sequence, &mut buffers, show) {
                return;
            }
        }
    }
}

/// Passes the value of a key to `show`; returns whether to continue with the next one.
fn show_one(
    updater: &Updater,
    key: &[u8],
    hash: KeyHash,
    visible_sequence: u64,
    (buffer, decoded): &mut (Vec<u8>, Vec<u8>),
    show: &mut dyn FnMut(Option<&[u8]>) -> bool,
) -> bool {
    let reader = &updater.writer.reader;
    let Lookup { candidates, removed_at, view } = &reader.look_up(hash);
    let show_paged = |head: Held, show: &mut dyn FnMut(Option<&[u8]>) -> bool| {
        let Some(string) = try_join(reader, &updater.nodes, key, &head) else { return false };
        let is_newest = candidates.are_unchanged_in(&reader.index.lock(hash), hash);
        is_newest && show(Some(&string.value))
    };

    let shown = reader.search(key, candidates, view, buffer, |line| {
        let Some(element) = record::last_element(line.payload, key)? else { return Ok(None) };
        let value = element.value.map(|value| value.decode(decoded)).transpose()?;
        let is_expired = element.expires_at.is_some_and(|at| at <= reader.clock.now());
        let may_show = line.sequence <= visible_sequence && !is_expired;
        Ok(Some(match value {
            _ if !may_show => false,
            _ if element.kind == Kind::String => show(value),
            Some(head) if element.is_paged() => show_paged(Held::of_kind(element.kind, head.to_vec(), None), show),
            _ => false,
        }))
    });
    match shown {
        Ok(Some((_, continues))) => continues,
        Ok(None) if split(key).0 != 0 => is_missing(reader, key, visible_sequence) && show(None),
        Ok(None) => *removed_at <= visible_sequence && show(None),
        // The caller falls back to a `get`, which reports the error.
        Err(_) => false,
    }
}

/// Whether a key is durably missing. Outside database 0, this needs a second lookup, for the key's stray entry.
fn is_missing(reader: &Reader, key: &[u8], visible_sequence: u64) -> bool {
    let found = reader.find(reader.index.hash(key), key, false);
    found.is_ok_and(|found| found.held.is_none() && found.sequence <= visible_sequence)
}

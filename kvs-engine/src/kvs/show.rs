//! Implements the fast path for gets, which reads several values that are already durable. The caller gets each value
//! by reference, after the record's checksum is verified. This saves a copy, an allocation and a completion. The
//! records are prefetched together.
//!
//! Invariants:
//! * only durable values are passed to the caller. On a member of a group, its Raft log has made them durable;
//! * a later key never sees an older state of the store than an earlier key.

use super::index::{KeyHash, PREFETCHED_KEYS};
use super::loader::Sighting;
use super::mutate::Writer;
use super::paged::try_join;
use super::prefetch::hash_and_prefetch;
use super::read::{Candidates, Found, Indexed, Lookup, Reader};
use super::record;
use crate::execution::draft::{Content, Held};
use crate::interface::database::split;
use crate::interface::kind::Kind;

/// Implements [`Backend::show_values`](crate::Backend::show_values).
/// The caller passes only keys within the key size limit. A record is durable up to `visible_sequence`.
pub(super) fn show(
    writer: &Writer,
    keys: &[&[u8]],
    visible_sequence: u64,
    show: &mut dyn FnMut(Option<&[u8]>) -> bool,
) {
    let reader = &writer.reader;
    let mut buffers = (Vec::new(), Vec::new());
    for keys in keys.chunks(PREFETCHED_KEYS) {
        for (key, hash) in keys.iter().zip(hash_and_prefetch(reader, keys)) {
            if !show_one(writer, key, hash, visible_sequence, &mut buffers, show) {
                return;
            }
        }
    }
}

/// Passes the value of a key to `show`; returns whether to continue with the next one.
fn show_one(
    writer: &Writer,
    key: &[u8],
    hash: KeyHash,
    visible_sequence: u64,
    (buffer, decoded): &mut (Vec<u8>, Vec<u8>),
    show: &mut dyn FnMut(Option<&[u8]>) -> bool,
) -> bool {
    let reader = &writer.reader;
    let flushes = reader.flushes.if_running();
    let may_show = |sequence: u64, expires_at: Option<u64>| {
        let is_expired = expires_at.is_some_and(|at| at <= reader.clock.now());
        let is_hidden = flushes.as_ref().is_some_and(|flushes| flushes.hiding(key, sequence).is_some());
        sequence <= visible_sequence && !is_expired && !is_hidden
    };
    let Lookup { candidates, removed_at, writes, view } = &match reader.look_up_key(hash, key, true) {
        Indexed::Records(lookup) => lookup,
        Indexed::Resident(Found { content: Some(content), candidates, sequence, .. }) => {
            return may_show(sequence, content.expires_at)
                && show_content(writer, key, hash, &candidates, &content, show);
        }
        Indexed::Resident(_) => unreachable!("a resident has a content"),
    };

    let shown = reader.search(key, candidates, view, buffer, |line| {
        let Some(element) = record::last_element(line.payload, key)? else { return Ok(None) };
        let value = element.value.map(|value| value.decode(decoded)).transpose()?;
        let (kind, sequence) = (element.kind, line.sequence);
        if !may_show(sequence, element.expires_at) || kind != Kind::String && !element.is_paged() {
            return Ok(Some(false));
        }
        let Some(value) = value else { return Ok(Some(show(None))) };

        let content = || Content::from(Held::of_kind(kind, value.to_vec(), element.expires_at));
        let sighting = Sighting { key, hash, writes: *writes, sequence, kind, value_bytes: value.len() };
        let resident = writer.loader().offer(&sighting, content);
        Ok(Some(match kind {
            Kind::String => show(Some(value)),
            _ => show_content(writer, key, hash, candidates, &resident.unwrap_or_else(content), show),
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

/// Shows a string in either form. `candidates` are those of the lookup that has found it.
fn show_content(
    writer: &Writer,
    key: &[u8],
    hash: KeyHash,
    candidates: &Candidates,
    content: &Content,
    show: &mut dyn FnMut(Option<&[u8]>) -> bool,
) -> bool {
    if !content.is_paged() {
        return content.kind == Kind::String && show(Some(&content.text()));
    }
    let Some(string) = try_join(writer, key, content) else { return false };
    let is_newest = candidates.are_unchanged_in(&writer.reader.index.lock(hash), hash);
    is_newest && show(Some(&string.value))
}

/// Whether a key is durably missing. Outside database 0, this needs a second lookup, for the key's stray entry.
fn is_missing(reader: &Reader, key: &[u8], visible_sequence: u64) -> bool {
    let found = reader.find(reader.index.hash(key), key, false);
    found.is_ok_and(|found| found.content.is_none() && found.sequence <= visible_sequence)
}

//! Defines `KeyFilter`, which finds the changes of one key, or of the keys with a prefix, in archived entries. It decodes
//! only the operations that may contain such a key.
//!
//! Invariant: a move between shards and the retirement of a journal are not changes.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use kvs_engine::cache::EVICTED_CHANNEL;
use kvs_engine::collection::List;
use kvs_engine::database::is_internal;
use kvs_engine::expired_fields::ENDED_HASH_CHANNEL;
use kvs_engine::flushes::{Flush, is_record};
use kvs_engine::{Draft, Held, Kind, Limits, OpenString, text};
use kvs_protocol::channels::{SWEPT, UPKEEP};

use super::page::Line;
use crate::storage::element::Element;

/// What follows the term in an entry with operations.
const BEFORE_TIME: &str = r#""write":{"at":"#;
/// The start of a key in base64, whose text does not show its prefix.
const BINARY_KEY: &str = r#""key":{"#;

/// A part of the key of a flush's record.
const FLUSH_RECORD: &str = "kvs/page/own/flush/";

/// Changes with their stored keys.
type KeyChanges = Vec<(Vec<u8>, KeyChange)>;

/// The pages in an entry, by their keys.
type Pages = BTreeMap<Vec<u8>, Held>;

/// What an entry does to a key.
pub enum KeyChange {
    /// Stores it with this number of bytes or elements. Only a string has a value, and a paged one at most the
    /// [start](KeyFilter::with_starts) of it.
    Stored(Held, u64),
    /// Removes it for a client.
    Removed,
    /// Removes it after its expiry.
    Expired,
    /// Removes it from the cache.
    Evicted,
    /// Removes it, because an earlier flush has hidden it.
    Swept,
    /// Stores the record of this flush, which may concern any keys.
    FlushBegun(Flush),
    /// Removes the record of a flush.
    FlushEnded,
}

/// Finds the changes of one key, or of the keys with a prefix.
pub struct KeyFilter {
    key: Vec<u8>,
    is_prefix: bool,
    /// The key as an entry has it.
    encoded: String,
    skips_upkeep: bool,
    /// How much of a paged string is joined, in bytes.
    start_bytes: usize,
}

impl KeyFilter {
    /// The filter for a stored key.
    #[must_use]
    pub fn new(key: Vec<u8>) -> Self {
        let encoded = text::serialize(&key, serde_json::value::Serializer).unwrap_or_default().to_string();
        Self { key, is_prefix: false, encoded, skips_upkeep: false, start_bytes: 0 }
    }

    /// The filter for the stored keys with a prefix.
    #[must_use]
    pub fn with_prefix(prefix: Vec<u8>) -> Self {
        let text = prefix.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        let mut encoded = serde_json::Value::from(text).to_string();
        // A longer key continues in place of the closing quote.
        encoded.pop();
        Self { key: prefix, is_prefix: true, encoded, skips_upkeep: false, start_bytes: 0 }
    }

    /// Leaves out the changes that only remove expired fields, or renew a consumer's idle time. A leader of 0.8.0 or older
    /// does not mark these changes, so its entries keep them.
    #[must_use]
    pub fn without_upkeep(self) -> Self {
        Self { skips_upkeep: true, ..self }
    }

    /// Gives a paged string up to this many of its first bytes, if the entry has their pages. That of a `SET` has them.
    #[must_use]
    pub fn with_starts(self, start_bytes: usize) -> Self {
        Self { start_bytes, ..self }
    }

    /// Returns the time of an entry, or 0 if it has none, and its changes of the wanted keys and of the records of flushes.
    ///
    /// # Errors
    /// `InvalidData` if the line is not an entry.
    pub fn read_with_keys(&self, line: &[u8]) -> io::Result<(u64, KeyChanges)> {
        // The error of a parser may quote a value.
        let cause = "an entry can't be decoded; use a server that is as new as the store";
        str::from_utf8(line)
            .ok()
            .and_then(|line| self.decode(line))
            .ok_or_else(|| io::Error::new(ErrorKind::InvalidData, cause))
    }

    fn may_match(&self, text: &str) -> bool {
        text.contains(&self.encoded) || self.is_prefix && text.contains(BINARY_KEY) || text.contains(FLUSH_RECORD)
    }

    fn matches(&self, key: &[u8]) -> bool {
        if self.is_prefix { key.starts_with(&self.key) } else { key == self.key }
    }

    fn decode(&self, line: &str) -> Option<(u64, KeyChanges)> {
        let mut changes = Vec::new();
        if let Some(at) = time_of(line).filter(|_| !self.may_match(line)) {
            return Some((at, changes));
        }
        let Line { write } = serde_json::from_str(line).ok()?;
        let Some(batch) = write.filter(|batch| !batch.raw) else { return Some((0, changes)) };
        let is_reported =
            |channel: &[u8], key: &[u8]| batch.messages.iter().any(|it| it.channel == channel && it.payload == key);
        let upkeep = batch.messages.iter().filter(|it| self.skips_upkeep && it.channel == UPKEEP);
        let skipped = BTreeSet::from_iter(upkeep.map(|it| &it.payload[..]));

        let swept = batch.messages.iter().find(|it| it.channel == SWEPT);
        let swept: Vec<usize> = swept.map_or(Some(Vec::new()), |it| serde_json::from_slice(&it.payload).ok())?;
        let pages = LazyCell::new(|| internal_changes(batch.operations.iter().map(|text| text.get())));

        for (index, text) in batch.operations.iter().enumerate().filter(|(_, it)| self.may_match(it.get())) {
            let element: Element = serde_json::from_str(text.get()).ok()?;
            let is_silent = element.is_silent();
            let Some((key, held)) = element.into_change() else { continue };
            if is_record(&key) {
                let flush = held.and_then(|record| Flush::of_record(&key, &record.value));
                changes.push((key, flush.map_or(KeyChange::FlushEnded, KeyChange::FlushBegun)));
                continue;
            }
            if is_silent || !self.matches(&key) || skipped.contains(&key[..]) {
                continue;
            }
            let has_expired = batch.expired.binary_search(&index).is_ok();
            if has_expired {
                changes.push((key.clone(), KeyChange::Expired));
            }
            let change = match held.filter(|held| held.expires_at.is_none_or(|at| at > batch.at)) {
                None if has_expired => continue,
                None if swept.binary_search(&index).is_ok() => KeyChange::Swept,
                None if is_reported(EVICTED_CHANNEL, &key) => KeyChange::Evicted,
                None if is_reported(ENDED_HASH_CHANNEL, &key) => KeyChange::Expired,
                None => KeyChange::Removed,
                Some(head) if head.is_paged() => {
                    let start = self.start_of(&key, &head, &pages).unwrap_or_default();
                    KeyChange::Stored(Held::new(start, head.expires_at), head.string_length()? as u64)
                }
                Some(mut held) => {
                    let size = match held.kind {
                        Kind::String => held.value.len() as u64,
                        _ => count_elements(&std::mem::take(&mut held.value))?,
                    };
                    KeyChange::Stored(held, size)
                }
            };
            changes.push((key, change));
        }
        Some((batch.at, changes))
    }

    fn start_of(&self, key: &[u8], head: &Held, pages: &LazyCell<Pages, impl FnOnce() -> Pages>) -> Option<Vec<u8>> {
        if self.start_bytes == 0 {
            return None;
        }
        let mut source =
            |wanted: &[u8], _: bool| Ok(if wanted == key { Some(head) } else { BTreeMap::get(pages, wanted) }.cloned());
        OpenString::open(&mut Draft::new(&mut source, Limits::default(), 0), key).ok()?.read(0..self.start_bytes).ok()
    }
}

/// The pages that some operations store.
fn internal_changes<'a>(operations: impl Iterator<Item = &'a str>) -> Pages {
    let changes = operations.filter_map(|text| serde_json::from_str::<Element>(text).ok()?.into_change());
    changes.filter(|(key, _)| is_internal(key)).filter_map(|(key, held)| Some((key, held?))).collect()
}

fn time_of(line: &str) -> Option<u64> {
    line.split_once(',')?.1.strip_prefix(BEFORE_TIME)?.split_once(',')?.0.parse().ok()
}

/// All types count their elements as a list does. Without the journal after its roots, a head opens without a store.
fn count_elements(head: &[u8]) -> Option<u64> {
    let roots = &head[..=head.iter().rposition(|byte| *byte == b']')?];
    let mut source = |_: &[u8], _: bool| Ok(Some(Held::of_kind(Kind::List, roots.to_vec(), None)));
    Some(List::open(&mut Draft::new(&mut source, Limits::default(), 0), b"head").ok()?.len())
}

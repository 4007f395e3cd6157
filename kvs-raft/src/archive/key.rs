//! Defines `KeyFilter`, which finds the changes of one key in archived entries. It decodes only the operations that
//! contain the key's text.
//!
//! Invariant: a move between shards and the retirement of a journal are not changes.

use std::io::{self, ErrorKind};

use kvs_engine::cache::EVICTED_CHANNEL;
use kvs_engine::collection::List;
use kvs_engine::{Draft, Held, Kind, Limits, Step, text};

use super::page::Line;
use crate::storage::element::Element;

/// What follows the term in an entry with operations.
const BEFORE_TIME: &str = r#""write":{"at":"#;

/// What an entry does to a key.
pub enum KeyChange {
    /// Stores it with this number of bytes or elements. Only a string has a value.
    Stored(Held, u64),
    /// Removes it for a client.
    Removed,
    /// Removes it after its expiry.
    Expired,
    /// Removes it from the cache.
    Evicted,
}

/// Finds the changes of one key.
pub struct KeyFilter {
    key: Vec<u8>,
    /// The key as an entry has it.
    encoded: String,
}

impl KeyFilter {
    /// The filter for a stored key.
    #[must_use]
    pub fn new(key: Vec<u8>) -> Self {
        let encoded = text::serialize(&key, serde_json::value::Serializer).unwrap_or_default().to_string();
        Self { key, encoded }
    }

    /// Returns the time of an entry, or 0 if it has none, and its changes of the key.
    ///
    /// # Errors
    /// `InvalidData` if the line is not an entry.
    pub fn read(&self, line: &[u8]) -> io::Result<(u64, Vec<KeyChange>)> {
        // The error of a parser may quote a value.
        let cause = "an entry can't be decoded; use a server that is as new as the store";
        str::from_utf8(line)
            .ok()
            .and_then(|line| self.decode(line))
            .ok_or_else(|| io::Error::new(ErrorKind::InvalidData, cause))
    }

    fn decode(&self, line: &str) -> Option<(u64, Vec<KeyChange>)> {
        let mut changes = Vec::new();
        if let Some(at) = time_of(line).filter(|_| !line.contains(&self.encoded)) {
            return Some((at, changes));
        }
        let Line { write } = serde_json::from_str(line).ok()?;
        let Some(batch) = write.filter(|batch| !batch.raw) else { return Some((0, changes)) };
        let is_evicted = batch.messages.iter().any(|it| it.channel == EVICTED_CHANNEL && it.payload == self.key);
        for (index, text) in batch.operations.iter().enumerate().filter(|(_, it)| it.get().contains(&self.encoded)) {
            let element: Element = serde_json::from_str(text.get()).ok()?;
            let change = element.to_change().filter(|(key, _)| *key == self.key && !element.is_silent());
            let Some((_, held)) = change else { continue };
            let has_expired = batch.expired.binary_search(&index).is_ok();
            changes.extend(has_expired.then_some(KeyChange::Expired));
            changes.push(match held.filter(|held| held.expires_at.is_none_or(|at| at > batch.at)) {
                None if has_expired => continue,
                None if is_evicted => KeyChange::Evicted,
                None => KeyChange::Removed,
                Some(held) => {
                    let size = match element.into_step() {
                        Step::Put(_, head) if head.kind != Kind::String => count_elements(&head.value)?,
                        _ => held.value.len() as u64,
                    };
                    KeyChange::Stored(held, size)
                }
            });
        }
        Some((batch.at, changes))
    }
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

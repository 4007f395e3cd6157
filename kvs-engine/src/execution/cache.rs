//! Defines `Cache`, which names the keys that a store may evict, and `Evict`, the program that removes such keys.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use crate::error::Result;
use crate::execution::draft::Draft;
use crate::execution::program::Program;
use crate::interface::completion::Completion;
use crate::interface::database::{is_internal, split};
use crate::interface::kind::Kind;
use crate::interface::limits::ProgramLimits;
use crate::interface::operation::Outcome;
pub use crate::interface::stats::EvictionCause;
use crate::interface::text::Key;

/// The hidden channel on which an eviction reports each key, so that all members of a group learn of it.
pub const EVICTED_CHANNEL: &[u8] = b"\0kvs/shard/\0evicted";
/// The keys of the replication, which lie in database 0.
const GROUP_PREFIX: &[u8] = b"\0raft/";

/// The keys that a store removes, roughly the oldest first, when its volume or its memory runs short.
#[derive(Clone, Default)]
pub struct Cache {
    /// All keys of these databases.
    pub databases: Vec<u8>,
    /// The keys with one of these prefixes, in any database.
    pub prefixes: Vec<Vec<u8>>,
    /// Which keys without an expiry stay.
    pub unexpiring: Unexpiring,
    /// Selects further keys that stay.
    pub keeps: Option<KeepsKey>,
    /// The size of all live records above which the cache is evicted; `None` to keep a share of the volume free instead.
    pub max_data_bytes: Option<u64>,
    /// Returns the size of the smallest volume among the other members of a group.
    pub smallest_volume_bytes: Option<Arc<dyn Fn() -> Option<u64> + Send + Sync>>,
    /// The number of keys and pages for which the index has memory; `None` for any number.
    pub max_keys: Option<u64>,
    /// Like [`Options::remove_expired`](crate::Options::remove_expired), for evictions.
    pub replicate: Option<ReplicateEviction>,
}

/// What happens to the keys of a [`Cache`] that have no expiry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Unexpiring {
    /// They are evicted like the others.
    #[default]
    Evicted,
    /// They stay, except the strings with one of these prefixes.
    KeptExceptStrings(Vec<Vec<u8>>),
}

impl Unexpiring {
    /// Whether a stored key of this type stays because it has no expiry.
    pub(crate) fn spares(&self, stored: &[u8], kind: Kind, expires_at: Option<u64>) -> bool {
        let Self::KeptExceptStrings(prefixes) = self else { return false };
        let is_excepted = kind == Kind::String && has_prefix(split(stored).1, prefixes);
        expires_at.is_none() && !is_excepted
    }
}

/// See [`Cache::keeps`]. It gets the database, the name and the type of a key.
pub type KeepsKey = Arc<dyn Fn(u8, &[u8], Kind) -> bool + Send + Sync>;

/// See [`Cache::replicate`].
pub type ReplicateEviction = Arc<dyn Fn(Evict, Completion) + Send + Sync>;

impl Cache {
    /// Whether a stored key of this type may be evicted if it has an expiry.
    pub(crate) fn covers(&self, stored: &[u8], kind: Kind) -> bool {
        let (database, key) = split(stored);
        let is_kept = || self.keeps.as_ref().is_some_and(|keeps| keeps(database, key, kind));
        self.has(stored) && !is_kept()
    }

    /// Whether a stored key is named as cache.
    #[must_use]
    pub fn has(&self, stored: &[u8]) -> bool {
        let (database, key) = split(stored);
        let is_named = self.databases.contains(&database) || has_prefix(key, &self.prefixes);
        is_named && !is_internal(stored) && !stored.starts_with(GROUP_PREFIX)
    }
}

fn has_prefix(key: &[u8], prefixes: &[Vec<u8>]) -> bool {
    prefixes.iter().any(|prefix| key.starts_with(prefix))
}

/// Removes keys, and reports each of them on [`EVICTED_CHANNEL`].
#[derive(Debug, Clone)]
pub struct Evict {
    /// The stored keys.
    pub keys: Vec<Vec<u8>>,
    /// The rule of the store that runs the program. A key may have lost its expiry since it was chosen.
    pub unexpiring: Unexpiring,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Json {
    evict: Vec<Key>,
}

impl Evict {
    /// Evicts these stored keys, with or without an expiry.
    #[must_use]
    pub const fn all(keys: Vec<Vec<u8>>) -> Self {
        Self { keys, unexpiring: Unexpiring::Evicted }
    }

    /// Decodes the JSON that members exchange; `None` for another program.
    #[must_use]
    pub fn from_json(json: &RawValue, unexpiring: &Unexpiring) -> Option<Self> {
        let Json { evict } = serde_json::from_str(json.get()).ok()?;
        Some(Self { keys: evict.into_iter().map(|Key(key)| key).collect(), unexpiring: unexpiring.clone() })
    }

    /// The inverse of [`from_json`](Self::from_json).
    pub(crate) fn to_json(&self) -> Box<RawValue> {
        to_raw_value(&Json { evict: self.keys.iter().cloned().map(Key).collect() })
            .expect("keys can be written as JSON")
    }
}

impl Program for Evict {
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        Some(self.keys.iter().map(|key| Cow::Borrowed(&key[..])).collect())
    }

    fn is_read_only(&self) -> bool {
        false
    }

    /// The keys come from one segment, which bounds their size.
    fn limits(&self) -> ProgramLimits {
        ProgramLimits { change_bytes: usize::MAX, ..ProgramLimits::default() }
    }

    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome> {
        for key in &self.keys {
            let is_spared =
                draft.peek(key)?.is_some_and(|held| self.unexpiring.spares(key, held.kind, held.expires_at));
            if !is_spared && draft.remove(key)? {
                draft.publish(EVICTED_CHANNEL.to_vec(), key.clone());
            }
        }
        Ok(Outcome::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::execution::moving::SHARD_KEY;
    use crate::interface::database::{PAGES, stored_key};

    #[test]
    fn only_the_named_keys_of_clients_are_cache() {
        let cache = Cache { databases: vec![3], prefixes: vec![b"view:".to_vec()], ..Cache::default() };
        let has = |database, key: &str| cache.has(&stored_key(database, key.as_bytes()));
        assert!(has(3, "any") && has(0, "view:1") && has(12, "view:1"));
        assert!(!has(0, "any") && !has(13, "any") && !has(0, "a view:1"));
        let first = Cache { databases: vec![0], ..Cache::default() };
        assert!(first.has(b"any") && !first.has(SHARD_KEY) && !first.has(&[PAGES, b"7/0"].concat()));
    }

    #[test]
    fn an_eviction_keeps_its_form_between_members() {
        let json = Evict::all(vec![b"a".to_vec(), vec![0xff]]).to_json();
        assert_eq!(json.get(), r#"{"evict":["a",{"base64":"/w=="}]}"#);
        assert_eq!(Evict::from_json(&json, &Unexpiring::Evicted).unwrap().keys, [b"a".to_vec(), vec![0xff]]);
    }
}

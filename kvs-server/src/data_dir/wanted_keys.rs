//! Defines `WantedKeys`, the stored keys that a scratch store needs for a selection.
//!
//! Invariant: they always include the keys of the group and the records of flushes, which decide what clients see.

use kvs_engine::database::{DATABASES, PAGES, is_internal, split, stored_key};
use kvs_engine::flushes;
use kvs_objects::archive::keys::KeyRanges;
use kvs_objects::selection::{Pattern, Selection};

/// The start of the keys of a group and of a shard.
const GROUP_PREFIX: &[u8] = b"\0raft/";
/// A selection with more collections gets the pages of all collections, because each prefix takes 100 bytes of memory.
const MAX_PAGED_KEYS: usize = 100_000;

pub(super) struct WantedKeys {
    databases: Vec<u8>,
    /// The keys of clients. A short prefix of database 0 also matches other stored keys.
    of_clients: KeyRanges,
    internal: KeyRanges,
}

/// The starts of the keys of the pages that some heads need.
#[derive(Default)]
pub(super) struct Pages {
    prefixes: Vec<Vec<u8>>,
    has_all: bool,
}

impl Pages {
    pub(super) fn add(&mut self, prefix: Vec<u8>) {
        if self.has_all {
            return;
        }
        self.prefixes.push(prefix);
        if self.prefixes.len() > MAX_PAGED_KEYS {
            *self = Self { prefixes: vec![PAGES.to_vec()], has_all: true };
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.prefixes.is_empty()
    }
}

impl WantedKeys {
    /// The selected keys and their holds, with some pages.
    pub(super) fn of(selection: &Selection, pages: Pages) -> Self {
        Self::new(vec![selection.database], &selection.with_holds().patterns, pages)
    }

    /// The keys with the selected names in the other databases.
    pub(super) fn in_other_databases(selection: &Selection) -> Self {
        let databases = (0..DATABASES).filter(|database| *database != selection.database).collect();
        Self::new(databases, &selection.patterns, Pages::default())
    }

    fn new(databases: Vec<u8>, patterns: &[Pattern], pages: Pages) -> Self {
        let in_database = |&database: &u8| {
            patterns.iter().map(move |it| Pattern { start: stored_key(database, &it.start).into_owned(), ..*it })
        };
        let of_clients = KeyRanges::new(databases.iter().flat_map(in_database));
        let prefixes = pages.prefixes.into_iter().chain([GROUP_PREFIX.to_vec(), flushes::RECORDS.to_vec()]);
        let internal = KeyRanges::new(prefixes.map(|start| Pattern { start, is_prefix: true }));
        Self { databases, of_clients, internal }
    }

    pub(super) fn contains(&self, stored: &[u8]) -> bool {
        let is_in_database = || !is_internal(stored) && self.databases.contains(&split(stored).0);
        self.internal.contains(stored) || self.of_clients.contains(stored) && is_in_database()
    }

    /// At least these keys, for a lookup in key lists.
    pub(super) fn ranges(&self) -> KeyRanges {
        self.of_clients.union(&self.internal)
    }
}

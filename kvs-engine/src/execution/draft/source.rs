//! Defines `Source`, from which a draft reads keys.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::content::Content;
use crate::error::{Error, Measure, Result};
use crate::interface::limits::{MAX_LISTED_BYTES, MAX_LISTED_KEYS, check};

/// Stored keys, and the cursor of the next page; 0 after the last page.
pub type KeyPage = (Vec<Vec<u8>>, u64);

/// The keys that a draft reads.
pub trait Source {
    /// Reads a key, even if it has expired. May leave out the [value](super::Held::value) unless `wants_value` is set.
    ///
    /// # Errors
    /// [`Error::Corruption`] and I/O errors.
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Content>>;

    /// Whether any key may be a collection. If not, a draft replaces a key without reading it.
    fn may_have_collections(&self) -> bool {
        true
    }

    /// Passes every stored key of a database to `visit`. May also pass missing keys, keys of other databases, and a key
    /// twice. Only a program that has locked all keys may call it.
    ///
    /// # Errors
    /// [`Error::TooLarge`] if the database has too many keys, and as [`read`](Self::read).
    fn visit_keys(&mut self, _database: u8, _visit: &mut dyn FnMut(&[u8])) -> Result<()> {
        Err(Error::wrong_value("this store can't list its keys inside a transaction or a script"))
    }

    /// About `count` stored keys of a database, from a cursor on; the first cursor is 0. May include missing keys.
    /// `None` if the source can only [visit all keys](Self::visit_keys).
    ///
    /// # Errors
    /// As [`read`](Self::read).
    fn page_of_keys(&mut self, _database: u8, _cursor: u64, _count: usize) -> Result<Option<KeyPage>> {
        Ok(None)
    }

    /// The number of keys in the index of a database, with the expired ones; `None` if the keys must be read. Only a
    /// program that has locked all keys may call it.
    ///
    /// # Errors
    /// As [`read`](Self::read).
    fn count_keys(&mut self, _database: u8) -> Result<Option<u64>> {
        Ok(None)
    }
}

impl<F: FnMut(&[u8], bool) -> Result<Option<C>>, C: Into<Content>> Source for F {
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Content>> {
        Ok(self(key, wants_value)?.map(Into::into))
    }
}

/// A source whose owner knows whether it may have collections.
pub struct KnownSource<F> {
    /// Reads a key, as [`Source::read`] does.
    pub read: F,
    /// See [`Source::may_have_collections`].
    pub may_have_collections: bool,
}

impl<F: Source> Source for KnownSource<F> {
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Content>> {
        self.read.read(key, wants_value)
    }

    fn may_have_collections(&self) -> bool {
        self.may_have_collections
    }
}

/// A source that can also list its keys. It lists each database at most once.
pub struct Listed<S, L> {
    source: S,
    list: L,
    keys: BTreeMap<u8, Vec<Vec<u8>>>,
}

impl<S, L> Listed<S, L> {
    /// `list` returns the keys for [`Source::visit_keys`].
    pub fn new(source: S, list: L) -> Self {
        Self { source, list, keys: BTreeMap::new() }
    }
}

impl<S: Source, L: FnMut(u8) -> Result<Vec<Vec<u8>>>> Source for Listed<S, L> {
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Content>> {
        self.source.read(key, wants_value)
    }

    fn may_have_collections(&self) -> bool {
        self.source.may_have_collections()
    }

    fn visit_keys(&mut self, database: u8, visit: &mut dyn FnMut(&[u8])) -> Result<()> {
        let keys = match self.keys.entry(database) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => place.insert((self.list)(database)?),
        };
        keys.iter().for_each(|key| visit(key));
        Ok(())
    }
}

/// A source that can also list one page of its keys.
pub struct Paged<S, P> {
    /// The keys.
    pub source: S,
    /// Works like [`Source::page_of_keys`].
    pub page: P,
}

impl<S: Source, P: FnMut(u8, u64, usize) -> Result<KeyPage>> Source for Paged<S, P> {
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Content>> {
        self.source.read(key, wants_value)
    }

    fn may_have_collections(&self) -> bool {
        self.source.may_have_collections()
    }

    fn visit_keys(&mut self, database: u8, visit: &mut dyn FnMut(&[u8])) -> Result<()> {
        self.source.visit_keys(database, visit)
    }

    fn page_of_keys(&mut self, database: u8, cursor: u64, count: usize) -> Result<Option<KeyPage>> {
        (self.page)(database, cursor, count).map(Some)
    }
}

/// A source that can also count its keys.
pub struct Counting<S, C> {
    /// The keys.
    pub source: S,
    /// Works like [`Source::count_keys`].
    pub count: C,
}

impl<S: Source, C: FnMut(u8) -> Result<u64>> Source for Counting<S, C> {
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Content>> {
        self.source.read(key, wants_value)
    }

    fn may_have_collections(&self) -> bool {
        self.source.may_have_collections()
    }

    fn visit_keys(&mut self, database: u8, visit: &mut dyn FnMut(&[u8])) -> Result<()> {
        self.source.visit_keys(database, visit)
    }

    fn page_of_keys(&mut self, database: u8, cursor: u64, count: usize) -> Result<Option<KeyPage>> {
        self.source.page_of_keys(database, cursor, count)
    }

    fn count_keys(&mut self, database: u8) -> Result<Option<u64>> {
        (self.count)(database).map(Some)
    }
}

/// Refuses to list a database of this many keys.
pub(crate) fn check_listed(keys: usize) -> Result<()> {
    check(Measure::ListedKeys, keys, MAX_LISTED_KEYS)
}

/// Collects the keys of a database, within the limits of a listing.
pub(crate) fn collect_listed(keys: impl Iterator<Item = Result<Vec<u8>>>) -> Result<Vec<Vec<u8>>> {
    let (mut listed, mut bytes) = (Vec::new(), 0);
    for key in keys {
        let key = key?;
        bytes += key.len();
        listed.push(key);
        check_listed(listed.len()).and(check(Measure::ListOfKeys, bytes, MAX_LISTED_BYTES))?;
    }
    Ok(listed)
}

//! Defines `Source`, from which a draft reads keys, and `Held`, the content of a key.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::error::{Error, Measure, Result};
use crate::interface::kind::Kind;
use crate::interface::limits::{MAX_LISTED_BYTES, MAX_LISTED_KEYS, check};
use crate::pages::head::field_times::{self, FieldTimes};
use crate::pages::head::paged_length;

/// The value and expiry of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Held {
    /// The value. It may be empty if the reader did not request it, unless it has [`FieldTimes`] or
    /// [is paged](Self::is_paged).
    pub value: Vec<u8>,
    /// When the key expires, in milliseconds since 1970; `None` if the key never expires.
    pub expires_at: Option<u64>,
    /// The type of the value.
    pub kind: Kind,
}

impl Held {
    /// A string.
    #[must_use]
    pub fn new(value: Vec<u8>, expires_at: Option<u64>) -> Self {
        Self::of_kind(Kind::String, value, expires_at)
    }

    /// A value of any type.
    #[must_use]
    pub fn of_kind(kind: Kind, value: Vec<u8>, expires_at: Option<u64>) -> Self {
        Self { value, expires_at, kind }
    }

    /// A copy, as [`Source::read`] returns it.
    #[must_use]
    pub fn copy(&self, wants_value: bool) -> Self {
        let has_value = wants_value || self.field_times().is_some() || self.is_paged();
        Self { value: if has_value { self.value.clone() } else { Vec::new() }, ..*self }
    }

    /// Whether this is the head of a string that is stored as a list of its parts. [`Draft::get`](crate::Draft::get)
    /// joins them.
    #[inline]
    #[must_use]
    pub fn is_paged(&self) -> bool {
        paged_length(self.kind, &self.value).is_some()
    }

    /// The type that clients see.
    #[inline]
    #[must_use]
    pub fn client_kind(&self) -> Kind {
        if self.is_paged() { Kind::String } else { self.kind }
    }

    /// The length of a string in either form; `None` for a collection.
    #[must_use]
    pub fn string_length(&self) -> Option<usize> {
        if self.kind == Kind::String { Some(self.value.len()) } else { paged_length(self.kind, &self.value) }
    }

    #[inline]
    pub(crate) fn field_times(&self) -> Option<FieldTimes> {
        FieldTimes::of(self.kind, &self.value)
    }

    /// When the key or the first of its fields expires.
    #[inline]
    #[must_use]
    pub fn first_expiry(&self) -> Option<u64> {
        field_times::first_expiry(self.expires_at, self.field_times())
    }

    /// When the key or the last of its fields expires.
    #[inline]
    #[must_use]
    pub(crate) fn ends_at(&self) -> Option<u64> {
        field_times::ends_at(self.expires_at, self.field_times())
    }

    /// Whether the key, or each of its fields, has expired.
    #[inline]
    pub(crate) fn has_ended(&self, now: u64) -> bool {
        self.ends_at().is_some_and(|at| at <= now)
    }

    pub(crate) fn has_expired_fields(&self, now: u64) -> bool {
        self.field_times().is_some_and(|times| times.first <= now)
    }

    pub(crate) fn is_expired(&self, now: u64) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }
}

/// A key and its new value; `None` removes the key.
pub type Change = (Vec<u8>, Option<Held>);

/// Stored keys, and the cursor of the next page; 0 after the last page.
pub type KeyPage = (Vec<Vec<u8>>, u64);

/// The keys that a draft reads.
pub trait Source {
    /// Reads a key, even if it has expired. May leave out the [value](Held::value) unless `wants_value` is set.
    ///
    /// # Errors
    /// [`Error::Corruption`] and I/O errors.
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>>;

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

impl<F: FnMut(&[u8], bool) -> Result<Option<Held>>> Source for F {
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
        self(key, wants_value)
    }
}

/// A source whose owner knows whether it may have collections.
pub struct KnownSource<F> {
    /// Reads a key, as [`Source::read`] does.
    pub read: F,
    /// See [`Source::may_have_collections`].
    pub may_have_collections: bool,
}

impl<F: FnMut(&[u8], bool) -> Result<Option<Held>>> Source for KnownSource<F> {
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
        (self.read)(key, wants_value)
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
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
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
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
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
    fn read(&mut self, key: &[u8], wants_value: bool) -> Result<Option<Held>> {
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

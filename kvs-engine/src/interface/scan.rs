//! Defines `Scan`, `Page` and `Cursor`. A scan returns all entries whose keys begin with a prefix, one page at a time
//! and in no guaranteed order.
//!
//! The guarantees of a complete scan, for every engine:
//! * a key that exists during the whole scan is returned exactly once, whatever is written or compacted meanwhile. A
//!   key that is overwritten during the scan is returned with a value that it had during that time;
//! * a key that is set or removed during the scan may be returned or not;
//! * a scan returns only durable data, and omits a removed key only once the removal is durable;
//! * a scan is not a snapshot: two entries may come from different moments.
//!
//! [`PageBuilder`] applies the limits of a page, which are the same for every engine.

use std::fmt;
use std::ops::{Bound, ControlFlow};
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;

use crate::error::{Error, Measure, Result};
use crate::interface::database::{split, stored_key};
use crate::interface::kind::Kind;
use crate::interface::limits::{
    self, DEFAULT_PAGE_BYTES, DEFAULT_PAGE_KEYS, MAX_PAGE_BYTES, MAX_PAGE_KEYS, MAX_PAGE_RECORDS,
};

/// The parameters of one page of a scan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scan {
    /// The prefix of the keys; empty for all keys.
    pub prefix: Vec<u8>,
    /// The cursor that the previous page returned; `None` starts the scan.
    pub after: Option<Cursor>,
    /// The maximum number of entries, up to [`MAX_PAGE_KEYS`]; 0 counts as 1.
    pub max_keys: usize,
    /// The limit for the bytes of keys and values, up to [`MAX_PAGE_BYTES`]. A larger single entry is returned as a
    /// page of its own.
    pub max_bytes: usize,
    /// Whether to return the values as well. A scan with values leaves out collections, such as hashes and lists.
    pub values: bool,
    /// Whether only the keys that can be job queues are wanted: lists and sorted sets. The engine may then leave out
    /// other keys, if that saves reads.
    pub only_queues: bool,
}

impl Default for Scan {
    fn default() -> Self {
        Self {
            prefix: Vec::new(),
            after: None,
            max_keys: DEFAULT_PAGE_KEYS,
            max_bytes: DEFAULT_PAGE_BYTES,
            values: true,
            only_queues: false,
        }
    }
}

/// One key that a scan found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: Vec<u8>,
    /// The key's value, if values were requested.
    pub value: Option<Vec<u8>>,
    /// When the key expires, in milliseconds since 1970; `None` if it never does.
    pub expires_at: Option<u64>,
}

/// One page of a scan. An empty page does not mean that the scan is complete, because the engine reads at most
/// `MAX_PAGE_RECORDS` records for a page, and fewer if they are not cached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    /// The entries, in no order.
    pub entries: Vec<Entry>,
    /// Where the next page begins; `None` when the scan is complete.
    pub next: Option<Cursor>,
}

/// A page as an engine reads it: with the type of each key. A collection has no value here.
pub(crate) struct TypedPage {
    pub(crate) entries: Vec<(Entry, Kind)>,
    pub(crate) next: Option<Cursor>,
}

impl TypedPage {
    /// The result of [`KvsEngine::scan`](crate::KvsEngine::scan).
    pub(crate) fn into_page(self, scan: &Scan) -> Page {
        let entries = self.entries.into_iter().filter(|(_, kind)| !scan.values || *kind == Kind::String);
        Page { entries: entries.map(|(entry, _)| entry).collect(), next: self.next }
    }

    /// The result of [`Backend::scan_kinds`](crate::Backend::scan_kinds).
    pub(crate) fn of_database(mut self, database: Option<u8>) -> (Page, Vec<Kind>) {
        if let Some(database) = database {
            let prefix_bytes = stored_key(database, b"").len();
            self.entries.retain(|(entry, _)| split(&entry.key).0 == database);
            self.entries.iter_mut().for_each(|(entry, _)| drop(entry.key.drain(..prefix_bytes)));
        }
        let (entries, kinds) = self.entries.into_iter().unzip();
        (Page { entries, next: self.next }, kinds)
    }

    /// The keys of the entries.
    pub(crate) fn into_keys(self) -> impl Iterator<Item = Vec<u8>> {
        self.entries.into_iter().map(|(entry, _)| entry.key)
    }
}

/// The position at which a scan continues. A cursor is opaque. It is valid only in the engine that created it, and only
/// until the store is closed. As text, it has only letters, digits, `-` and `_`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor(Vec<u8>);

/// The tag byte of a cursor that holds a key. Engines with sorted keys use such cursors.
const AFTER_KEY: u8 = b'k';
/// The tag byte of a cursor that holds a hash. The `kvs` engine uses such cursors, because it scans in hash order.
const AT_HASH: u8 = b'h';
/// The tag byte of a cursor that `from_number` created.
const AT_NUMBER: u8 = b'n';
/// The number of low bits of a numeric cursor that hold the shard and the hash. The higher bits hold part of the
/// fingerprint that identifies the index.
const POSITION_BITS: u32 = 40;
/// The bits of the fingerprint that fit into a numeric cursor. The cursor is limited to 53 bits, because some Redis
/// clients store it as a JavaScript number and would round a larger value.
const FINGERPRINT_MASK: u32 = (1 << (53 - POSITION_BITS)) - 1;
/// Takes the place of the fingerprint in a [random](Cursor::random_number) cursor.
const ANY_INDEX: u64 = 1 << 63;

impl Cursor {
    /// A cursor for [`from_number`](Self::from_number) at a random place of any index. An engine with sorted keys refuses
    /// it.
    #[must_use]
    pub const fn random_number(random: u64) -> u64 {
        ANY_INDEX | random >> (u64::BITS - POSITION_BITS)
    }

    /// The cursor as bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Restores a cursor from the result of [`as_bytes`](Self::as_bytes). The scan validates it.
    #[must_use]
    pub fn from_bytes(bytes: impl Into<Vec<u8>>) -> Self {
        Self(bytes.into())
    }

    /// The cursor as a number between 1 and 2^53 - 1, for protocols with numeric cursors. The number encodes the shard,
    /// the hash and part of the index's fingerprint. Returns `None` if the cursor holds a key instead of a hash, or
    /// if a scan of all stored keys has passed the end of database 0.
    #[must_use]
    pub fn to_number(&self) -> Option<u64> {
        let (fingerprint, shard, bits) = self.hash().ok()?;
        let place = u64::from(shard) << u32::BITS | u64::from(bits);
        let fingerprint = u64::from(fingerprint & FINGERPRINT_MASK);
        (place >> POSITION_BITS == 0).then_some(fingerprint << POSITION_BITS | place).filter(|number| *number != 0)
    }

    /// Restores a cursor from the result of [`to_number`](Self::to_number). The scan validates it.
    #[must_use]
    pub fn from_number(number: u64) -> Self {
        Self([&[AT_NUMBER][..], &number.to_be_bytes()].concat())
    }

    /// The key after which the scan continues.
    fn key(&self) -> Result<&[u8]> {
        self.0.strip_prefix(&[AFTER_KEY]).ok_or(Error::WrongCursor)
    }

    /// Creates a cursor that continues at the hash `bits` in `shard`. `fingerprint` identifies the index.
    pub(crate) fn at_hash(fingerprint: u32, shard: u16, bits: u32) -> Self {
        let shard = shard.to_be_bytes();
        Self([&[AT_HASH][..], &fingerprint.to_be_bytes(), &shard, &bits.to_be_bytes()].concat())
    }

    /// The shard and hash at which a scan of `shards` shards continues. Fails if the cursor comes from an index with
    /// another fingerprint.
    pub(crate) fn position_in(&self, fingerprint: u32, shards: usize) -> Result<(usize, u32)> {
        let (found, shard, bits) = self.hash()?;
        let shard = usize::from(shard);
        let is_number = self.0[0] == AT_NUMBER;
        if is_number && u64::from(found) << POSITION_BITS == ANY_INDEX {
            return Ok((shard % shards, bits));
        }

        let mask = if is_number { FINGERPRINT_MASK } else { u32::MAX };
        if found == fingerprint & mask && shard < shards { Ok((shard, bits)) } else { Err(Error::WrongCursor) }
    }

    /// The fingerprint of the index, and the shard and hash at which the scan continues.
    fn hash(&self) -> Result<(u32, u16, u32)> {
        match *self.0.as_slice() {
            [AT_NUMBER, a, b, c, d, e, f, g, h] => {
                Ok((u32::from_be_bytes([0, a, b, c]), u16::from(d), u32::from_be_bytes([e, f, g, h])))
            }
            [AT_HASH, a, b, c, d, e, f, g, h, i, j] => {
                Ok((u32::from_be_bytes([a, b, c, d]), u16::from_be_bytes([e, f]), u32::from_be_bytes([g, h, i, j])))
            }
            _ => Err(Error::WrongCursor),
        }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&BASE64.encode(&self.0))
    }
}

impl FromStr for Cursor {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        BASE64.decode(text).map(Self).map_err(|_| Error::WrongCursor)
    }
}

impl Scan {
    /// The scan of the stored keys that covers this scan of one database, or of all.
    pub(crate) fn within(&self, database: Option<u8>) -> Self {
        Self { prefix: stored_key(database.unwrap_or(0), &self.prefix).into_owned(), ..self.clone() }
    }

    /// Passes the entries of this page and of all further pages to `visit`.
    pub(crate) fn visit_pages(
        &self,
        read: impl Fn(&Self) -> Result<(Page, Vec<Kind>)>,
        visit: &mut dyn FnMut(Entry, Kind) -> ControlFlow<()>,
    ) -> Result<()> {
        let mut scan = self.clone();
        loop {
            let (page, kinds) = read(&scan)?;
            let flow = page.entries.into_iter().zip(kinds).try_for_each(|(entry, kind)| visit(entry, kind));
            scan.after = page.next;
            if flow.is_break() || scan.after.is_none() {
                return Ok(());
            }
        }
    }

    /// Checks `max_keys` and `max_bytes` against their limits; returns the cursor in `after`.
    pub(crate) fn checked(&self) -> Result<Option<&Cursor>> {
        limits::check(Measure::PageKeys, self.max_keys, MAX_PAGE_KEYS)?;
        limits::check(Measure::Page, self.max_bytes, MAX_PAGE_BYTES)?;
        Ok(self.after.as_ref())
    }

    /// Checks the page limits, and returns where the page begins in an engine with sorted keys. The page usually begins
    /// after the cursor's key. But that key may sort before the prefix, if the previous page used another prefix. The
    /// page then begins at the prefix.
    pub(crate) fn start_bound(&self) -> Result<Bound<Vec<u8>>> {
        let after = self.checked()?.map(Cursor::key).transpose()?.filter(|key| **key >= *self.prefix);
        Ok(after.map_or_else(|| Bound::Included(self.prefix.clone()), |key| Bound::Excluded(key.to_vec())))
    }
}

/// A page that is being built.
pub(crate) struct PageBuilder<'a> {
    scan: &'a Scan,
    entries: Vec<(Entry, Kind)>,
    bytes: usize,
    /// Number of records that were read.
    records: usize,
}

impl<'a> PageBuilder<'a> {
    pub(crate) fn new(scan: &'a Scan) -> Self {
        Self { scan, entries: Vec::with_capacity(scan.max_keys.min(DEFAULT_PAGE_KEYS)), bytes: 0, records: 0 }
    }

    /// How many more keys the page takes.
    pub(crate) const fn room(&self) -> usize {
        self.scan.max_keys.saturating_sub(self.entries.len())
    }

    /// Takes entries that must be on the same page, and counts `records` as read. If the page is full, takes nothing and
    /// returns `false`. An empty page accepts the entries even if they exceed `max_keys` or `max_bytes`.
    pub(crate) fn push_group(&mut self, records: usize, entries: &mut Vec<(Entry, Kind)>) -> bool {
        let bytes_of = |(entry, _): &(Entry, Kind)| entry.key.len() + entry.value.as_ref().map_or(0, Vec::len);
        let bytes = entries.iter().map(bytes_of).sum::<usize>();
        let fits = self.entries.len() + entries.len() <= self.scan.max_keys.max(1)
            && self.bytes + bytes <= self.scan.max_bytes
            || entries.is_empty();
        if self.records >= MAX_PAGE_RECORDS || !fits && !self.entries.is_empty() {
            return false;
        }
        self.records += records;
        self.bytes += bytes;
        self.entries.append(entries);
        true
    }

    pub(crate) fn finish(self, next: Option<Cursor>) -> TypedPage {
        TypedPage { entries: self.entries, next }
    }

    /// Builds the page from sorted entries. The entries must begin at `Scan::start_bound`.
    pub(crate) fn fill_from_sorted<K: AsRef<[u8]>, V: AsRef<[u8]>>(
        mut self,
        entries: impl Iterator<Item = Result<(K, V, Option<u64>, Kind)>>,
    ) -> Result<TypedPage> {
        for entry in entries {
            let (key, value, expires_at, kind) = entry?;
            if !key.as_ref().starts_with(&self.scan.prefix) {
                break;
            }
            let value = (self.scan.values && kind == Kind::String).then(|| value.as_ref().to_vec());
            if !self.push_group(1, &mut vec![(Entry { key: key.as_ref().to_vec(), value, expires_at }, kind)]) {
                let next = self.entries.last().map(|(last, _)| Cursor([&[AFTER_KEY], &last.key[..]].concat()));
                return Ok(self.finish(next));
            }
        }
        Ok(self.finish(None))
    }
}

//! Defines the forms in which members exchange a scan and its page.

use kvs_engine::{Cursor, Entry, Kind, Page, Scan, text};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Bytes(#[serde(with = "text")] Vec<u8>);

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct WireScan {
    pub(crate) database: u8,
    /// The page must include the entries up to this index.
    pub(crate) applied: u64,
    prefix: Bytes,
    after: Option<Bytes>,
    max_keys: usize,
    max_bytes: usize,
    values: bool,
}

impl WireScan {
    pub(crate) fn new(
        database: u8,
        applied: u64,
        Scan { prefix, after, max_keys, max_bytes, values, only_queues: _ }: Scan,
    ) -> Self {
        Self { database, applied, prefix: Bytes(prefix), after: bytes_of(after), max_keys, max_bytes, values }
    }

    pub(crate) fn into_scan(self) -> Scan {
        let Self { prefix: Bytes(prefix), after, max_keys, max_bytes, values, .. } = self;
        Scan { prefix, after: cursor_of(after), max_keys, max_bytes, values, only_queues: false }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WirePage {
    /// The key, the type, the value and the expiry of each entry.
    entries: Vec<(Bytes, String, Option<Bytes>, Option<u64>)>,
    next: Option<Bytes>,
}

impl WirePage {
    pub(crate) fn new((Page { entries, next }, kinds): (Page, Vec<Kind>)) -> Self {
        let encode = |(Entry { key, value, expires_at }, kind): (Entry, Kind)| {
            (Bytes(key), kind.name().to_owned(), value.map(Bytes), expires_at)
        };
        Self { entries: entries.into_iter().zip(kinds).map(encode).collect(), next: bytes_of(next) }
    }

    /// `None` if the page has an unknown type.
    pub(crate) fn into_page(self) -> Option<(Page, Vec<Kind>)> {
        let entries = self.entries.into_iter().map(|(Bytes(key), kind, value, expires_at)| {
            Some((Entry { key, value: value.map(|Bytes(value)| value), expires_at }, Kind::named(kind.as_bytes())?))
        });
        let (entries, kinds) = entries.collect::<Option<(Vec<_>, Vec<_>)>>()?;
        Some((Page { entries, next: cursor_of(self.next) }, kinds))
    }
}

fn bytes_of(cursor: Option<Cursor>) -> Option<Bytes> {
    cursor.map(|cursor| Bytes(cursor.as_bytes().to_vec()))
}

fn cursor_of(bytes: Option<Bytes>) -> Option<Cursor> {
    bytes.map(|Bytes(bytes)| Cursor::from_bytes(bytes))
}

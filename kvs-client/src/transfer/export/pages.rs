//! `Pages`: reads the keys of an export, one database after the other. Each database is scanned twice: with values for
//! its strings, and then without values for its collections.
//!
//! Invariants: databases are read in ascending order. A key that exists with the same type during the whole export is
//! returned exactly once. Without `--db`, database 0 is read even if it is empty, so there is always a page. A cursor
//! never points into a collection.

use kvs_objects::selection::Selection;
use kvs_protocol::{Entry, ErrorCode};

use crate::arguments::Loss;
use crate::connection::databases;
use crate::connection::scan::{Scan, SeenStrings};
use crate::connection::shards::Router;
use crate::error::Error;
use crate::transfer::collection::{ExpiryForm, Part, Reader, StoreEndpoint};
use crate::transfer::losses::Finding;

/// The place at which an export continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Cursor {
    pub(super) database: u8,
    /// Whether the strings of the database are complete.
    pub(super) is_in_collections: bool,
    /// The scan's cursor within the database.
    pub(super) page: String,
}

/// Some keys of one database.
pub(super) enum Page {
    Strings(Vec<Entry>),
    Collections(Vec<Part>),
    /// The keys of collections whose elements are not read.
    LeftOut(Vec<Vec<u8>>),
}

impl Page {
    /// The number of keys that this page completes.
    pub(super) fn keys(&self) -> u64 {
        match self {
            Self::Strings(entries) => entries.len() as u64,
            Self::Collections(parts) => parts.iter().filter(|part| part.is_last).count() as u64,
            Self::LeftOut(_) => 0,
        }
    }
}

/// The pages of an export.
pub(super) struct Pages {
    /// The databases to read, in ascending order; never empty.
    databases: Vec<u8>,
    prefix: Vec<u8>,
    /// The keys to read among those with the prefix; `None` for all.
    pub(super) only: Option<Selection>,
    /// The index in `databases` of the database that `scan` reads.
    current: usize,
    scan: Scan,
    /// Whether `scan` is the second scan of its database.
    is_in_collections: bool,
    strings: SeenStrings,
    store: StoreEndpoint,
    /// `None` if the elements of collections are not read.
    reader: Option<Reader>,
    /// Whether the last page was read.
    is_complete: bool,
    /// The number of keys; `None` with a prefix, because counting those keys would take as long as exporting them.
    pub(super) total: Option<u64>,
}

impl Pages {
    /// Prepares to read the database of `--db`, or else all databases that have keys. Without a `form` for
    /// their expiry, collections are only named.
    pub(super) async fn open(
        session: &mut Router,
        chosen: Option<u8>,
        prefix: Vec<u8>,
        form: Option<ExpiryForm>,
    ) -> Result<Self, Error> {
        let first = chosen.unwrap_or(0);
        let keys = if prefix.is_empty() { Some(databases::count(session, first).await?) } else { None };
        let others = if chosen.is_none() { databases::others(session).await? } else { Vec::new() };
        Ok(Self {
            total: keys.map(|keys| keys + others.iter().map(|(_, keys)| keys).sum::<u64>()),
            databases: std::iter::once(first).chain(others.iter().map(|(database, _)| *database)).collect(),
            scan: Scan::new(first, prefix.clone(), true),
            prefix,
            only: None,
            current: 0,
            is_in_collections: false,
            strings: SeenStrings::default(),
            store: StoreEndpoint::new(session),
            reader: form.map(Reader::new),
            is_complete: false,
        })
    }

    /// The databases that are read.
    pub(super) fn databases(&self) -> &[u8] {
        &self.databases
    }

    /// Reads the next page, and returns it with its database; `None` after the last one.
    pub(super) async fn next(&mut self, session: &mut Router) -> Result<Option<(u8, Page)>, Error> {
        while !self.is_complete {
            let database = self.databases[self.current];
            if let Some(reader) = self.reader.as_mut().filter(|reader| !reader.is_idle()) {
                return Ok(Some((database, Page::Collections(reader.next(&mut self.store).await?))));
            }
            let mut page = self.scan.next_page(session, u64::MAX).await?;
            if let Some((page, only)) = page.as_mut().zip(self.only.as_ref()) {
                page.retain(|entry| only.has(database, &entry.key));
            }
            match page {
                Some(page) if self.is_in_collections => {
                    let keys = self.strings.others(page);
                    let kinds = self.store.kinds(session, database, &keys).await?;
                    let found = keys.into_iter().zip(kinds).filter_map(|(key, kind)| Some((key, kind?)));
                    match &mut self.reader {
                        Some(reader) => reader.begin(database.into(), found.collect()),
                        None => return Ok(Some((database, Page::LeftOut(found.map(|(key, _)| key).collect())))),
                    }
                }
                Some(page) => {
                    self.strings.add(&page);
                    return Ok(Some((database, Page::Strings(page))));
                }
                None if !self.is_in_collections => self.begin_collections(),
                None if self.current + 1 == self.databases.len() => self.is_complete = true,
                None => self.begin(self.current + 1),
            }
        }
        Ok(None)
    }

    /// The start of the next page; `None` between two scans, and while collections of the last page are left.
    pub(super) fn cursor(&self) -> Option<Cursor> {
        let page = self.scan.cursor().filter(|_| self.reader.as_ref().is_none_or(Reader::is_idle))?;
        Some(Cursor { database: self.databases[self.current], is_in_collections: self.is_in_collections, page })
    }

    /// The loss in the collections that were read.
    pub(super) fn loss(&self) -> Option<Finding> {
        Some((Loss::Writes, self.reader.as_ref()?.shifted_lists()?))
    }

    /// Continues at the cursor of an earlier run.
    pub(super) fn seek(&mut self, Cursor { database, is_in_collections, page }: Cursor) {
        // The list lacks the database if its last key was removed since the earlier run.
        let index = self.databases.binary_search(&database).unwrap_or_else(|index| {
            self.databases.insert(index, database);
            index
        });
        self.begin(index);
        if is_in_collections {
            self.begin_collections();
        }
        self.scan.seek(&page);
    }

    /// If an error of [`next`](Self::next) means that the export must start again, returns the cause.
    pub(super) fn interruption(&self, error: &Error) -> Option<&'static str> {
        match error {
            Error::SlotsMoved { .. } => Some("slots moved to another shard"),
            Error::Refused { error, .. } if error.code == ErrorCode::InvalidRequest => {
                self.scan.cursor().map(|_| "the server was restarted")
            }
            _ => None,
        }
    }

    fn begin(&mut self, index: usize) {
        (self.current, self.scan) = (index, Scan::new(self.databases[index], self.prefix.clone(), true));
        (self.is_in_collections, self.strings) = (false, SeenStrings::default());
    }

    fn begin_collections(&mut self) {
        (self.is_in_collections, self.scan) =
            (true, Scan::new(self.databases[self.current], self.prefix.clone(), false));
    }
}

//! `Pages`: reads the entries of an export, one database after the other.
//!
//! Invariants: databases are read in ascending order. A key that exists during the whole export is returned exactly
//! once. Without `--db`, database 0 is read even if it is empty, so there is always a page.

use kvs_protocol::{Entry, ErrorCode};

use crate::databases;
use crate::error::Error;
use crate::scan::Scan;
use crate::session::Session;

/// The place at which an export continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Cursor {
    pub(super) database: u8,
    /// The server's cursor within the database.
    pub(super) page: String,
}

/// The pages of an export.
pub(super) struct Pages {
    /// The databases to read, in ascending order; never empty.
    databases: Vec<u8>,
    prefix: Vec<u8>,
    /// The index in `databases` of the database that `scan` reads.
    current: usize,
    scan: Scan,
    /// The number of keys; `None` with a prefix, because counting those keys would take as long as exporting them.
    pub(super) total: Option<u64>,
}

impl Pages {
    /// Prepares to read the database of `--db`, or else all databases that have keys.
    pub(super) async fn open(session: &mut Session, chosen: Option<u8>, prefix: Vec<u8>) -> Result<Self, Error> {
        let first = chosen.unwrap_or(0);
        let keys = if prefix.is_empty() { Some(databases::count(session, first).await?) } else { None };
        let others = if chosen.is_none() { databases::others(session).await? } else { Vec::new() };
        Ok(Self {
            total: keys.map(|keys| keys + others.iter().map(|(_, keys)| keys).sum::<u64>()),
            databases: std::iter::once(first).chain(others.iter().map(|(database, _)| *database)).collect(),
            scan: Scan::new(first, prefix.clone(), true),
            prefix,
            current: 0,
        })
    }

    /// The databases that are read.
    pub(super) fn databases(&self) -> &[u8] {
        &self.databases
    }

    /// Reads the next page, and returns it with its database; `None` after the last one.
    pub(super) async fn next(&mut self, session: &mut Session) -> Result<Option<(u8, Vec<Entry>)>, Error> {
        loop {
            match self.scan.next_page(session, u64::MAX).await? {
                Some(page) => return Ok(Some((self.databases[self.current], page))),
                None if self.current + 1 == self.databases.len() => return Ok(None),
                None => self.begin(self.current + 1),
            }
        }
    }

    /// The start of the next page; `None` between two databases.
    pub(super) fn cursor(&self) -> Option<Cursor> {
        self.scan.cursor.clone().map(|page| Cursor { database: self.databases[self.current], page })
    }

    /// Continues at the cursor of an earlier run.
    pub(super) fn seek(&mut self, Cursor { database, page }: Cursor) {
        // The list lacks the database if its last key was removed since the earlier run.
        let index = self.databases.binary_search(&database).unwrap_or_else(|index| {
            self.databases.insert(index, database);
            index
        });
        self.begin(index);
        self.scan.cursor = Some(page);
    }

    /// Starts again at the first page.
    pub(super) fn rewind(&mut self) {
        self.begin(0);
    }

    /// Whether an error of [`next`](Self::next) means that the server has restarted, and so refuses the cursor.
    pub(super) fn is_stale(&self, error: &Error) -> bool {
        self.scan.cursor.is_some()
            && matches!(error, Error::Refused { error, .. } if error.code == ErrorCode::InvalidRequest)
    }

    fn begin(&mut self, index: usize) {
        (self.current, self.scan) = (index, Scan::new(self.databases[index], self.prefix.clone(), true));
    }
}

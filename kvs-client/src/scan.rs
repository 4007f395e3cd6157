//! `Scan`: reads all keys with a prefix, page by page.
//!
//! Invariants: a key that exists during the whole scan is returned exactly once. A cursor is valid only in the server
//! process that issued it: if the server restarts, the scan fails instead of skipping keys.

use kvs_protocol::limits::MAX_PAGE_ENTRIES;
use kvs_protocol::{Answer, Entry, Page, Verb};

use crate::databases;
use crate::error::Error;
use crate::session::Session;

/// A scan in progress.
pub(crate) struct Scan {
    database: u8,
    prefix: Vec<u8>,
    values: bool,
    /// The cursor of the next page; `None` before the first page and after the last.
    pub(crate) cursor: Option<String>,
    /// Whether the last page was read.
    is_complete: bool,
}

impl Scan {
    /// Scans the keys with a prefix in a database, with or without their values.
    pub(crate) fn new(database: u8, prefix: Vec<u8>, values: bool) -> Self {
        Self { database, prefix, values, cursor: None, is_complete: false }
    }

    /// Reads the next page, of at most `limit` keys; `None` after the last one. A page can be empty although more pages
    /// follow.
    pub(crate) async fn next_page(&mut self, session: &mut Session, limit: u64) -> Result<Option<Vec<Entry>>, Error> {
        if self.is_complete {
            return Ok(None);
        }
        let limit = u32::try_from(limit).unwrap_or(u32::MAX).clamp(1, MAX_PAGE_ENTRIES);
        let (prefix, cursor) = (self.prefix.clone(), self.cursor.clone());
        let verb = Verb::Scan { prefix, cursor, limit: Some(limit), values: self.values, numbered: false };
        let Answer::Page(Page { entries, cursor }) = session.call_in(self.database, verb).await? else {
            return Err(session.unexpected("scan"));
        };
        self.is_complete = cursor.is_none();
        self.cursor = cursor;
        Ok(Some(entries))
    }

    /// Counts the keys.
    pub(crate) async fn count(mut self, session: &mut Session) -> Result<u64, Error> {
        if self.prefix.is_empty() {
            return databases::count(session, self.database).await;
        }
        let mut count = 0;
        while let Some(page) = self.next_page(session, u64::MAX).await? {
            count += page.len() as u64;
        }
        Ok(count)
    }
}

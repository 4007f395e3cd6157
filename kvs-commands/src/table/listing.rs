//! Implements KEYS and SCAN inside a transaction or a script. These forms lock all keys, and see the earlier changes of
//! their request.
//!
//! Invariant: a cursor is a position in an order of names that every server computes alike.

use std::collections::BTreeSet;

use super::collections::{ScanOptions, cursor, page};
use crate::args::{Args, NO_KEY};
use crate::draft::Draft;
use crate::row::{READ, Row, row};
use crate::value::{Failure, Result, Value};

/// The least size of a page, because each request reads all names of its database. `unpack` accepts a page of this size.
const MIN_PAGE_KEYS: usize = 1000;
/// Added to each position, so that a cursor is neither 0 nor one of an ordinary SCAN.
const FIRST_CURSOR: u64 = 1 << 32;

const ROWS: &[Row] = &[
    row("keys", 2, READ, NO_KEY.and_computed(), keys, "Returns all keys that match a pattern."),
    row("scan", -2, READ, NO_KEY.and_computed(), scan, "Returns a page of the keys."),
];

/// The row that replaces `row` inside a transaction or a script.
pub(crate) fn atomic_form(row: &Row) -> Option<&'static Row> {
    ROWS.iter().find(|atomic| atomic.name == row.name)
}

/// `KEYS pattern`.
fn keys(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (pattern, mut names, mut found) = (args.pattern()?, BTreeSet::new(), Vec::new());
    let matcher = pattern.matcher();
    draft.visit_names(args.database, |name| names.extend(matcher.matches(name).then(|| name.to_vec())))?;
    for name in names {
        found.extend(draft.kind_of(args.database, &name)?.map(|_| name));
    }
    Ok(Value::strings(found))
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`.
fn scan(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (cursor, database) = (cursor(&mut args)?, args.database);
    if cursor != 0 && cursor / FIRST_CURSOR != 1 {
        let failure = Failure::invalid("invalid cursor: it must come from a SCAN in a script or a transaction");
        return Err(Failure { code: kvs_protocol::ErrorCode::NotSupported, ..failure });
    }
    let ScanOptions { pattern, count, kind, .. } = ScanOptions::parse(args)?;
    let (matcher, mut names, mut end) = (pattern.matcher(), BTreeSet::new(), u64::MAX);
    draft.visit_names(database, |name| {
        let position = position_of(name);
        if (cursor..end).contains(&position) && matcher.matches(name) {
            names.insert((position, name.to_vec()));
            // A page never ends at its own cursor, or the scan would not advance.
            if names.len() > count.max(MIN_PAGE_KEYS)
                && let Some(&(last, _)) = names.last()
                && last > cursor
            {
                end = last;
                names.split_off(&(end, Vec::new()));
            }
        }
    })?;
    let mut found = Vec::new();
    for (_, name) in names {
        let is_wanted = |held| kind.is_none_or(|kind| kvs_engine::Kind::named(kind) == Some(held));
        found.extend(draft.kind_of(database, &name)?.is_some_and(is_wanted).then_some(name));
    }
    Ok(page(if end == u64::MAX { 0 } else { end }, found))
}

fn position_of(name: &[u8]) -> u64 {
    FIRST_CURSOR + u64::from(crc32c::crc32c(name))
}

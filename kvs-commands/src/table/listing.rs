//! Implements KEYS and SCAN inside a transaction or a script. These forms lock all keys, and see the earlier changes of
//! their request.
//!
//! With the engine `kvs`, SCAN reads one page of the index. Other engines list all names, and a cursor is then a position
//! in the order of their checksums.

use std::collections::BTreeSet;

use kvs_engine::KeyPage;
use kvs_protocol::resp::Pattern;

use super::collections::{ScanOptions, cursor, page};
use crate::args::{Args, NO_KEY};
use crate::draft::Draft;
use crate::row::{READ, Row, row};
use crate::value::{Failure, Result, Value};

/// The least size of a page, so that a small database needs only one. `unpack` accepts a page of this size.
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
    let ScanOptions { pattern, count, kind, .. } = ScanOptions::parse(args)?;
    let count = count.max(MIN_PAGE_KEYS);
    let (names, next) = match draft.page_of_names(database, cursor, count)? {
        Some(page) => page,
        None => page_of_all(draft, database, cursor, (&pattern, count))?,
    };
    let (matcher, mut found) = (pattern.matcher(), Vec::new());
    for name in names.into_iter().filter(|name| matcher.matches(name)).collect::<BTreeSet<_>>() {
        let is_wanted = |held| kind.is_none_or(|kind| kvs_engine::Kind::named(kind) == Some(held));
        found.extend(draft.kind_of(database, &name)?.is_some_and(is_wanted).then_some(name));
    }
    Ok(page(next, found))
}

/// About `count` names that match, from all names of a database.
fn page_of_all(draft: &mut Draft, database: u8, cursor: u64, (pattern, count): (&Pattern, usize)) -> Result<KeyPage> {
    if cursor != 0 && cursor / FIRST_CURSOR != 1 {
        let failure = Failure::invalid("invalid cursor: it must come from a SCAN in a script or a transaction");
        return Err(Failure { code: kvs_protocol::ErrorCode::NotSupported, ..failure });
    }
    let (matcher, mut names, mut end) = (pattern.matcher(), BTreeSet::new(), u64::MAX);
    draft.visit_names(database, |name| {
        let position = position_of(name);
        if (cursor..end).contains(&position) && matcher.matches(name) {
            names.insert((position, name.to_vec()));
            // A page never ends at its own cursor, or the scan would not advance.
            if names.len() > count
                && let Some(&(last, _)) = names.last()
                && last > cursor
            {
                end = last;
                names.split_off(&(end, Vec::new()));
            }
        }
    })?;
    Ok((names.into_iter().map(|(_, name)| name).collect(), if end == u64::MAX { 0 } else { end }))
}

fn position_of(name: &[u8]) -> u64 {
    FIRST_CURSOR + u64::from(crc32c::crc32c(name))
}

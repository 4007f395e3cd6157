//! Gives the commands that read all keys their forms inside a transaction or a script. These forms lock all keys, and
//! see the earlier changes of their request.
//!
//! With the engine `kvs`, SCAN reads one page of the index. Other engines list all names, and a cursor is then a position
//! in the order of their checksums.

use std::collections::BTreeSet;

use kvs_engine::{Cursor, KeyPage};
use kvs_protocol::resp::Pattern;

use super::collections::{DEFAULT_COUNT, ScanOptions, cursor, page};
use super::random_key::{self, RandomKey};
use super::scripts::ANY_KEY;
use super::{cluster, info};
use crate::args::Args;
use crate::draft::Draft;
use crate::row::{NO_DATABASE, Pace, READ, REPORT, Row, row};
use crate::value::{Failure, Result, Value};

/// The least size of a page, so that a small database needs only one. `unpack` accepts a page of this size.
const MIN_PAGE_KEYS: usize = 1000;
/// Added to each position, so that a cursor is neither 0 nor one of an ordinary SCAN.
const FIRST_CURSOR: u64 = 1 << 32;

const LISTINGS: &[Row] = &[
    row("keys", 2, READ, ANY_KEY, keys, "Returns all keys that match a pattern."),
    row("scan", -2, READ, ANY_KEY, scan, "Returns a page of the keys."),
];

/// The forms that describe a database or the server.
const REPORTS: &[Row] = &[
    row("dbsize", 1, READ, ANY_KEY, dbsize, "Returns the number of keys."),
    row("randomkey", 1, READ, ANY_KEY, randomkey, "Returns a key."),
    // It leaves out the databases of other tokens.
    row("info", -1, REPORT, ANY_KEY, info::on_draft, "Returns information about the server.").needs(NO_DATABASE),
    row("cluster|countkeysinslot", 3, REPORT, ANY_KEY, cluster::count_on_draft, "Counts the keys of a slot."),
    row("cluster|getkeysinslot", 4, REPORT, ANY_KEY, cluster::keys_on_draft, "Returns keys of a slot."),
];

/// The row that replaces `row` inside a transaction or a script.
pub(crate) fn atomic_form(row: &Row) -> Option<&'static Row> {
    if row.pace == Pace::Fast {
        return None;
    }
    LISTINGS.iter().chain(REPORTS).find(|atomic| atomic.name == row.name)
}

/// Whether a row of a batch is an [atomic form](atomic_form) other than `KEYS` and `SCAN`.
pub(crate) fn is_report(row: &Row) -> bool {
    row.keys.are_computed && REPORTS.iter().any(|report| report.name == row.name)
}

/// Whether a row of a transaction reads every key of its database while a flush hides some.
pub(crate) fn reads_every_key(row: &Row) -> bool {
    row.keys.are_computed && matches!(row.name, "dbsize" | "keys")
}

/// `DBSIZE`.
fn dbsize(draft: &mut Draft, args: Args) -> Result<Value> {
    match draft.count_keys(args.database)? {
        Some(keys) => Ok(Value::count(keys)),
        None => Ok(Value::count(draft.measure_database(args.database)?.keys)),
    }
}

/// `RANDOMKEY`.
fn randomkey(draft: &mut Draft, args: Args) -> Result<Value> {
    let database = args.database;
    if draft.rights.limit_keys() || draft.page_of_names(database, 0, 1)?.is_none() {
        let mut choice = RandomKey::default();
        draft.names(database, |_| true)?.into_iter().for_each(|name| choice.offer(name));
        return Ok(choice.into_reply());
    }

    random_key::near(Cursor::random_number(fastrand::u64(..)), |cursor| {
        let (names, next) = draft.page_of_names(database, cursor, DEFAULT_COUNT)?.unwrap_or_default();
        let mut existing = Vec::new();
        for name in names {
            existing.extend(draft.kind_of(database, &name)?.map(|_| name));
        }
        Ok((existing, next))
    })
}

/// `KEYS pattern`.
fn keys(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let pattern = args.pattern()?;
    let matcher = pattern.matcher();
    draft.names(args.database, |name| matcher.matches(name)).map(Value::strings)
}

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`.
fn scan(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (cursor, database) = (cursor(&mut args)?, args.database);
    let ScanOptions { pattern, count, kind, .. } = ScanOptions::parse(args)?;
    let (names, next) = next_page(draft, database, cursor, (&pattern, count.max(MIN_PAGE_KEYS)))?;
    let (matcher, mut found) = (pattern.matcher(), Vec::new());
    for name in names.into_iter().filter(|name| matcher.matches(name)).collect::<BTreeSet<_>>() {
        let is_wanted = |held| kind.is_none_or(|kind| kvs_engine::Kind::named(kind) == Some(held));
        found.extend(draft.kind_of(database, &name)?.is_some_and(is_wanted).then_some(name));
    }
    Ok(page(next, found))
}

/// About `count` names from a cursor on. Some may be missing, or may not match.
fn next_page(draft: &mut Draft, database: u8, cursor: u64, (pattern, count): (&Pattern, usize)) -> Result<KeyPage> {
    match draft.page_of_names(database, cursor, count)? {
        Some(page) => Ok(page),
        None => page_of_all(draft, database, cursor, (pattern, count)),
    }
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

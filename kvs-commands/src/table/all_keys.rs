//! Implements the commands that may visit every key of a database. Other clients are served meanwhile. Each takes effect
//! at one moment, except `SCAN`.

use std::cell::{Cell, RefCell};
use std::sync::{PoisonError, RwLock};

use kvs_engine::{Cursor, Kind, Listing};
use kvs_memory::Loan;
use kvs_protocol::ErrorCode;
use kvs_protocol::resp::Pattern;

use super::collections::{DEFAULT_COUNT, ELEMENT_BYTES, ScanOptions, cursor, page};
use super::random_key::{self, RandomKey};
use crate::args::Args;
use crate::host::Host;
use crate::label::Label::{Clear, Count, Scan};
use crate::limits::KEYS_BYTES;
use crate::row::Pace::AllKeys;
use crate::row::{Permission, READ, REMOVE, Row, group_row};
use crate::scope::Scope;
use crate::value::{Failure, OK, Result, Value};

/// What a short key takes in a reply besides its bytes.
const FRAMING_BYTES: usize = 7;

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    group_row("scan cursor [MATCH pattern] [COUNT count] [TYPE type]", -2, READ, scan, "Returns a page of the keys.")
        .label(Scan).pace(AllKeys),
    group_row("keys pattern", 2, READ, keys, "Returns all keys that match a pattern.").label(Scan).pace(AllKeys),
    group_row("randomkey", 1, READ, randomkey, "Returns a key.").label(Scan).pace(AllKeys),
    group_row("dbsize", 1, READ, dbsize, "Returns the number of keys.").label(Count).pace(AllKeys),
    group_row("flushdb [ASYNC | SYNC]", -1, REMOVE, flushdb, "Removes every key of the database.")
        .label(Clear).pace(AllKeys)
        .needs(Permission::ByWords(|database, _| Scope::database(database).and(Scope::FLUSH))),
    group_row("flushall [ASYNC | SYNC]", -1, REMOVE, flushall, "Removes every key of all databases.")
        .label(Clear).pace(AllKeys).needs(Permission::Fixed(Scope::ALL)),
];

/// `SCAN cursor [MATCH pattern] [COUNT count] [TYPE type]`.
fn scan(host: &dyn Host, mut args: Args) -> Result<Value> {
    let (cursor, database) = (cursor(&mut args)?, args.database);
    let ScanOptions { pattern, count, kind, .. } = ScanOptions::parse(args)?;
    let (keys, next) = host.scan(database, &pattern.prefix(), cursor, count)?;
    let matcher = pattern.matcher();
    let has_kind = |found: Kind| kind.is_none_or(|kind| Kind::named(kind) == Some(found));
    let keys = keys.into_iter().filter(|(key, found)| has_kind(*found) && matcher.matches(key));
    Ok(page(next, keys.map(|(key, _)| key)))
}

/// `KEYS pattern`.
fn keys(host: &dyn Host, mut args: Args) -> Result<Value> {
    /// Several listings can each take a part of the free memory, and all fail. Each then runs again, alone.
    static RUNNING: RwLock<()> = RwLock::new(());

    let pattern = args.pattern()?;
    let list = || list_keys(host, args.database, &pattern);
    let beside_others = RUNNING.read().unwrap_or_else(PoisonError::into_inner);
    let mut listed = list()?;
    drop(beside_others);
    if let Err(TooManyKeys::ForFreeMemory) = listed {
        let _alone = RUNNING.write().unwrap_or_else(PoisonError::into_inner);
        listed = list()?;
    }

    listed.map(Value::strings).map_err(|cause| match cause {
        TooManyKeys::ForReply => {
            let limit_bytes = KEYS_BYTES.min(host.reply_memory_bytes());
            Failure::too_large(format_args!("the matching keys take more than {limit_bytes} bytes; use SCAN"))
        }
        TooManyKeys::ForFreeMemory => Failure::too_large(
            "the matching keys take more than the free memory; use SCAN, or raise the server's memory limit",
        ),
    })
}

#[derive(Clone, Copy)]
enum TooManyKeys {
    ForReply,
    ForFreeMemory,
}

fn list_keys(
    host: &dyn Host,
    database: u8,
    pattern: &Pattern,
) -> Result<std::result::Result<Vec<Vec<u8>>, TooManyKeys>> {
    let (loan, cause) = (RefCell::new(Loan::default()), Cell::new(TooManyKeys::ForReply));
    let fits = |count: usize, bytes: usize| {
        let memory_bytes = bytes + count * ELEMENT_BYTES;
        if bytes + count * FRAMING_BYTES > KEYS_BYTES || memory_bytes > host.reply_memory_bytes() {
            return false;
        }
        loan.borrow_mut().grow_for_reply(memory_bytes).inspect_err(|_| cause.set(TooManyKeys::ForFreeMemory)).is_ok()
    };

    let matcher = pattern.matcher();
    let listing = Listing { database, prefix: &pattern.prefix(), is_wanted: &|key| matcher.matches(key), fits: &fits };
    Ok(host.list_at_once(listing)?.ok_or(cause.get()))
}

/// `RANDOMKEY`.
fn randomkey(host: &dyn Host, args: Args) -> Result<Value> {
    // The permitted keys may be far apart, and short pages would take long to find one.
    if host.rights().limit_keys() {
        return random_of_all(host, args.database);
    }

    let read_page = |cursor| {
        let (keys, next) = host.scan(args.database, b"", cursor, DEFAULT_COUNT)?;
        Ok((keys.into_iter().map(|(key, _)| key).collect(), next))
    };
    match random_key::near(Cursor::random_number(fastrand::u64(..)), read_page) {
        // An engine with sorted keys has no random cursors.
        Err(failure) if failure.code == ErrorCode::InvalidRequest => random_of_all(host, args.database),
        result => result,
    }
}

fn random_of_all(host: &dyn Host, database: u8) -> Result<Value> {
    let mut choice = RandomKey::default();
    host.visit_keys(database, &mut |key| {
        choice.offer(key);
        true
    })?;
    Ok(choice.into_reply())
}

/// `DBSIZE`.
fn dbsize(host: &dyn Host, args: Args) -> Result<Value> {
    Ok(Value::count(host.count(args.database)?))
}

/// `FLUSHDB [ASYNC | SYNC]`.
fn flushdb(host: &dyn Host, mut args: Args) -> Result<Value> {
    skip_mode(&mut args)?;
    host.flush(Some(args.database))?;
    Ok(OK)
}

/// `FLUSHALL [ASYNC | SYNC]`.
fn flushall(host: &dyn Host, mut args: Args) -> Result<Value> {
    skip_mode(&mut args)?;
    host.flush(None)?;
    Ok(OK)
}

fn skip_mode(args: &mut Args) -> Result<()> {
    match args.option().as_deref() {
        None | Some("sync" | "async") => args.end(),
        Some(_) => Err(Failure::syntax()),
    }
}

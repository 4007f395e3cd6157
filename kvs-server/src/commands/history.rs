//! Implements `kvs-server history`, which lists the changes of a key or a prefix from an archive. `kvs-client history`
//! and `kubectl kvs history` run it, and the help shows only them. It is not a variant of the public enum of commands,
//! because programs match that enum exhaustively.
//!
//! Invariant: without `--values`, neither the output nor an error has a value.

use std::ffi::OsString;
use std::io::Write;
use std::ops::RangeInclusive;
use std::path::PathBuf;

use clap::Parser;
use kvs_engine::backup::is_of_group;
use kvs_engine::database::{DATABASES, split, stored_key};
use kvs_engine::flushes::{is_record, is_record_for};
use kvs_engine::{Held, Kind};
use kvs_objects::archive::Catalogue;
use kvs_objects::archive::bursts::Bursts;
use kvs_objects::archive::changes::{Digest, Event, Line, State};
use kvs_objects::archive::hints::Hints;
use kvs_objects::archive::later::{LaterWrites, Query};
use kvs_objects::archive::time::{self, Zone};
use kvs_objects::archive::walk::{Effect, Visit, Walk};
use kvs_objects::origin::Wanted;
use kvs_objects::selection::Pattern;
use kvs_protocol::shards::slot_of;
use kvs_raft::{KeyChange, KeyFilter};

use super::restore::locate;
use super::result::{Verdict, stdout_error, to_json};
use crate::error::ServerError;

/// How much of a string `--values` prints, in bytes.
const MAX_VALUE_BYTES: usize = 1024;
/// The default of `--limit` for a key.
const KEY_LIMIT: usize = 100;
/// The default of `--limit` for a prefix.
const PREFIX_LIMIT: usize = 8;

/// List when a key was created, changed, removed, expired or evicted, from an archive
///
/// The store can run meanwhile. Gaps of the archive and restores are lines of the list. Writes that were committed
/// together appear as one change, and no line names a client.
#[derive(Debug, Parser)]
#[command(
    name = "history",
    hide = true,
    after_help = "Examples:\n  kvs-server history --from /backups queue:mail\n  kvs-server history --from s3://backups/orders cart:7 --since 14:00 --values"
)]
pub(crate) struct History {
    /// The key
    #[arg(required_unless_present = "prefix")]
    key: Option<OsString>,

    /// Sum up the changes of all keys with this prefix instead
    #[arg(long, conflicts_with = "key")]
    prefix: Option<OsString>,

    /// The directory with the archive, or a URL such as s3://BUCKET/PATH, which uses the AWS_* environment variables
    #[arg(long, value_name = "DIR")]
    from: PathBuf,

    /// The database of the key
    #[arg(long, value_name = "NUMBER", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..i64::from(DATABASES)))]
    db: u8,

    /// The first time, such as 14:00 or '2d ago' [default: an hour before --until]
    #[arg(long, value_name = "TIME", value_parser = time::parse)]
    since: Option<u64>,

    /// The last time [default: now]
    #[arg(long, value_name = "TIME", value_parser = time::parse)]
    until: Option<u64>,

    /// Print this many of the newest lines. Of the older ones, ordinary changes are left out [default: 100; with
    /// --prefix, 8 beside one for each kind of change]
    #[arg(long, value_name = "LINES")]
    limit: Option<usize>,

    /// Print the first 1024 bytes of each string, too
    #[arg(long)]
    values: bool,

    /// The key or the prefix is given in hexadecimal digits
    #[arg(long)]
    hex: bool,

    /// The store, if the archive has several
    #[arg(long, value_name = "NAMESPACE/NAME")]
    from_store: Option<String>,

    /// Count the writes of each selected key instead, for the plan of a restore
    #[arg(long, hide = true, value_parser = |text: &str| serde_json::from_str::<Query>(text))]
    later_writes: Option<Query>,

    /// The store that asks. The Job of `kubectl kvs` sets it
    #[arg(long, hide = true)]
    own_store: Option<String>,

    /// If the command fails, write the cause into this file
    #[arg(long, value_name = "FILE")]
    termination_log: Option<PathBuf>,

    /// Print each line as a JSON object
    #[arg(long)]
    json: bool,
}

impl History {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let report =
            |error: &ServerError| self.termination_log.iter().for_each(|path| error.write_termination_log(path));
        let mut lines = self.read().inspect_err(report)?.into_iter();
        lines.try_for_each(|line| writeln!(out, "{line}")).and_then(|()| out.flush()).map_err(stdout_error)?;
        Ok(Verdict::Sound)
    }

    /// Returns the lines to print.
    fn read(&self) -> Result<Vec<String>, ServerError> {
        let target = &locate(&self.from)?;
        let pattern = self.pattern()?;
        let times = time::range(self.since, self.until).map_err(ServerError::Configuration)?;
        let unreadable = |error| ServerError::io(format!("cannot read the archive in {target}"), error);
        let wanted = self.from_store.as_deref().map_or(Wanted::Own(self.own_store.as_deref()), Wanted::Named);
        let catalogue = Catalogue::read(target).map_err(unreadable)?.of_store(wanted);
        let catalogue = catalogue.map_err(|cause| ServerError::Configuration(format!("{target}: {cause}")))?;
        if catalogue.timelines.values().all(|timeline| timeline.runs.is_empty()) {
            return Err(ServerError::Configuration(format!("there is no archive in {target}; check the path")));
        }
        // Passes the changes of the stored keys that a filter finds and `is_wanted` accepts.
        let walk = |filter: KeyFilter, slot, is_wanted: &dyn Fn(u8) -> bool, visit: Visit<'_>| {
            let filter = filter.with_starts(if self.values { MAX_VALUE_BYTES } else { 0 });
            let decode = &|line: &[u8]| {
                let (at, changes) = filter.read_with_keys(line)?;
                let concerns = |key: &[u8]| match is_record(key) {
                    true => is_record_for(key, self.db),
                    false => is_wanted(split(key).0) && !is_of_group(key),
                };
                let wanted = changes.into_iter().filter(|(key, _)| concerns(key));
                Ok((at, wanted.map(|(key, change)| self.effect_of(key, change)).collect()))
            };
            Walk { target, database: self.db, slot, times: times.clone(), decode }
                .run(&catalogue, visit)
                .map_err(unreadable)
        };
        let stored = stored_key(self.db, &pattern.start).into_owned();
        if let Some(query) = &self.later_writes {
            let mut writes = LaterWrites::default();
            let visit = &mut |_, key: &[u8], line| writes.add(query, split(key).1, line);
            walk(KeyFilter::with_prefix(stored).without_upkeep(), None, &|database| database == self.db, visit)?;
            return Ok(vec![to_json(&writes)]);
        }
        let mut lines = if pattern.is_prefix {
            let mut bursts = Bursts::default();
            let visit = &mut |shard, key: &[u8], line| bursts.add(shard, split(key).1, line);
            walk(KeyFilter::with_prefix(stored), None, &|database| database == self.db, visit)?;
            bursts.finish(self.limit.unwrap_or(PREFIX_LIMIT))
        } else {
            let mut digest = Digest::new(self.limit.unwrap_or(KEY_LIMIT));
            walk(KeyFilter::new(stored), Some(slot_of(&pattern.start)), &|_| true, &mut |_, _, line| digest.add(line))?;
            digest.finish().collect()
        };
        if !lines.iter().any(|line| line.event.is_change()) {
            let mut hints = Hints::new(self.db, &pattern);
            walk(KeyFilter::with_prefix(Vec::new()), None, &|_| true, &mut |_, stored, line| {
                if line.event.is_change() {
                    let (database, key) = split(stored);
                    hints.add(database, key);
                }
            })?;
            let hint = outside_of_archive(&lines, &times).map_or_else(|| hints.text(), str::to_owned);
            lines.insert(0, Line { at_ms: *times.start(), event: Event::None { hint } });
        }
        let zone = Zone::local();
        Ok(lines.iter().map(|line| if self.json { to_json(line) } else { line.text(&zone) }).collect())
    }

    fn pattern(&self) -> Result<Pattern, ServerError> {
        let typed = self.key.as_ref().or(self.prefix.as_ref()).map_or(&[][..], |word| word.as_encoded_bytes());
        let start = if self.hex { hex::decode(typed).ok() } else { Some(typed.to_vec()) };
        let invalid = || ServerError::Configuration("with --hex, give two hexadecimal digits for each byte".into());
        Ok(Pattern { start: start.ok_or_else(invalid)?, is_prefix: self.prefix.is_some() })
    }

    fn effect_of(&self, key: Vec<u8>, change: KeyChange) -> Effect {
        let event = match change {
            KeyChange::Stored(Held { kind, value, expires_at, .. }, size) => {
                let start = || value[..value.len().min(MAX_VALUE_BYTES)].escape_ascii().to_string();
                // The entry that changes a part of a paged string, or its expiry, may have only its length.
                let has_start = value.len() as u64 >= size.min(MAX_VALUE_BYTES as u64);
                let value = (self.values && kind == Kind::String && has_start).then(start);
                Event::Written(State { kind: kind.name().to_owned(), size, expires_at_ms: expires_at, value })
            }
            KeyChange::Removed => Event::Removed,
            KeyChange::Expired => Event::Expired,
            KeyChange::Evicted => Event::Evicted,
            KeyChange::Swept => return Effect::Swept(key),
            KeyChange::FlushBegun(flush) => return Effect::FlushBegun(flush.prefix),
            KeyChange::FlushEnded => return Effect::FlushEnded,
        };
        Effect::Change(key, event)
    }
}

/// Explains a history without changes, if the archive has none of the wanted times.
fn outside_of_archive(lines: &[Line], times: &RangeInclusive<u64>) -> Option<&'static str> {
    if lines.is_empty() {
        None
    } else if lines.iter().all(|line| line.event == Event::End && line.at_ms < *times.start()) {
        Some("the archive ends before this time; unless the store has been idle since, check that the archiver runs")
    } else if lines.iter().all(|line| matches!(line.event, Event::Begin { .. }) && line.at_ms > *times.end()) {
        Some("the archive begins after --until; name a later time")
    } else {
        None
    }
}

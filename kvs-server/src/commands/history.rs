//! Implements `kvs-server history`, which lists the changes of one key from an archive. It is not a variant of the
//! public enum of commands, because programs match that enum exhaustively.
//!
//! Invariant: without `--values`, neither the output nor an error has a value.

use std::ffi::OsString;
use std::io::Write;
use std::path::PathBuf;

use clap::Parser;
use kvs_engine::database::{DATABASES, stored_key};
use kvs_engine::{Held, Kind};
use kvs_objects::archive::Catalogue;
use kvs_objects::archive::changes::{Digest, Event, State};
use kvs_objects::archive::time::{self, Zone};
use kvs_objects::archive::walk::Walk;
use kvs_objects::origin::Wanted;
use kvs_protocol::shards::slot_of;
use kvs_raft::{KeyChange, KeyFilter};

use super::restore::locate;
use super::result::{Verdict, stdout_error, to_json};
use crate::error::ServerError;

/// How much of a string `--values` prints, in bytes.
const MAX_VALUE_BYTES: usize = 1024;

/// List when a key was created, changed, removed, expired or evicted, from an archive
///
/// The store can run meanwhile. Gaps of the archive and restores are lines of the list. Writes that were committed
/// together appear as one change, and no line names a client.
#[derive(Debug, Parser)]
#[command(
    name = "history",
    after_help = "Examples:\n  kvs-server history --from /backups queue:mail\n  kvs-server history --from s3://backups/orders cart:7 --since 14:00 --values"
)]
pub(crate) struct History {
    /// The key
    key: OsString,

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

    /// Print this many of the newest lines. Of the older ones, ordinary changes are left out
    #[arg(long, value_name = "LINES", default_value_t = 100)]
    limit: usize,

    /// Print the first 1024 bytes of each string, too
    #[arg(long)]
    values: bool,

    /// The key is given in hexadecimal digits
    #[arg(long)]
    hex: bool,

    /// The store, if the archive has several
    #[arg(long, value_name = "NAMESPACE/NAME")]
    from_store: Option<String>,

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
        let (digest, zone) = (self.read().inspect_err(report)?, Zone::local());
        let mut lines = digest.finish().map(|line| if self.json { to_json(&line) } else { line.text(&zone) });
        lines.try_for_each(|line| writeln!(out, "{line}")).and_then(|()| out.flush()).map_err(stdout_error)?;
        Ok(Verdict::Sound)
    }

    fn read(&self) -> Result<Digest, ServerError> {
        let (target, key) = (&locate(&self.from)?, self.key()?);
        let times = time::range(self.since, self.until).map_err(ServerError::Configuration)?;
        let unreadable = |error| ServerError::io(format!("cannot read the archive in {target}"), error);
        let wanted = self.from_store.as_deref().map_or(Wanted::Own(self.own_store.as_deref()), Wanted::Named);
        let catalogue = Catalogue::read(target).map_err(unreadable)?.of_store(wanted);
        let catalogue = catalogue.map_err(|cause| ServerError::Configuration(format!("{target}: {cause}")))?;
        if catalogue.timelines.values().all(|timeline| timeline.runs.is_empty()) {
            return Err(ServerError::Configuration(format!("there is no archive in {target}; check the path")));
        }
        let (filter, mut digest) = (KeyFilter::new(stored_key(self.db, &key).into()), Digest::new(self.limit));
        let decode = &|line: &[u8]| {
            filter.read(line).map(|(at, changes)| (at, changes.into_iter().map(|it| self.event_of(it)).collect()))
        };
        let walk = Walk { target, database: self.db, slot: slot_of(&key), times, decode };
        walk.run(&catalogue, &mut digest).map(|()| digest).map_err(unreadable)
    }

    fn key(&self) -> Result<Vec<u8>, ServerError> {
        let typed = self.key.as_encoded_bytes();
        let byte = |pair: &[u8]| u8::from_str_radix(str::from_utf8(pair.get(..2)?).ok()?, 16).ok();
        let key = if self.hex { typed.chunks(2).map(byte).collect() } else { Some(typed.to_vec()) };
        key.ok_or_else(|| ServerError::Configuration("with --hex, give two hexadecimal digits for each byte".into()))
    }

    fn event_of(&self, change: KeyChange) -> Event {
        match change {
            KeyChange::Stored(Held { kind, value, expires_at, .. }, size) => {
                let start = || value[..value.len().min(MAX_VALUE_BYTES)].escape_ascii().to_string();
                let value = (self.values && kind == Kind::String).then(start);
                Event::Written(State { kind: kind.name().to_owned(), size, expires_at_ms: expires_at, value })
            }
            KeyChange::Removed => Event::Removed,
            KeyChange::Expired => Event::Expired,
            KeyChange::Evicted => Event::Evicted,
        }
    }
}

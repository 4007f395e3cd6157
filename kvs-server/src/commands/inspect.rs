//! Implements `kvs-server dump`, `scan` and `stats`, which print the entries or statistics of a store. Also implements
//! `flush`, which opens the store for writing, discards an incomplete last write, and fsyncs the data.

use std::collections::BTreeMap;
use std::io::Write;
use std::sync::OnceLock;

use clap::{Args, ValueEnum};
use kvs_engine::Backend;
use kvs_engine::backup::{GROUP_KEYS, is_of_group};
use kvs_engine::database::{OWN, split};
use kvs_engine::moving::SHARD_KEY;
use kvs_objects::marks::Marked;
use kvs_objects::selection::Selection;
use kvs_protocol::queues::queue_of_held;
use kvs_protocol::shards::slot_of;
use serde::de::IgnoredAny;

use super::data_dir::{DataDirArguments, Mode, require_kvs};
use super::losses::{Loss, Losses, conclude, unmatched};
use super::own_key::{owned_slots, read_json};
use super::rdb::{self, Target};
use super::result::{Verdict, stdout_error, succeed, to_json};
use crate::error::ServerError;

/// See [`Command::Dump`](super::Command::Dump).
#[derive(Debug, Args)]
pub struct Dump {
    #[command(flatten)]
    data_dir: DataDirArguments,

    /// The format of the output
    #[arg(long, value_name = "NAME", default_value = "jsonl")]
    format: Format,

    /// The server that will load the RDB file: redis or valkey, or a release such as valkey-9.1.0. The TTLs of hash
    /// fields need it
    #[arg(long, value_name = "SERVER")]
    target: Option<Target>,

    /// Print only the keys that begin with this prefix
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    prefix: String,

    /// Print the entries of a damaged store that `repair` would save. Exit code 65 if data is lost
    #[arg(long, conflicts_with = "prefix")]
    salvage: bool,

    /// Succeed in spite of these losses, separated by commas
    #[arg(long, value_name = "LOSS", value_delimiter = ',')]
    accept_loss: Vec<Loss>,

    /// Print only these keys, without the copies of a move between shards. `kvs-client restore` sets it
    #[arg(long, hide = true, conflicts_with_all = ["prefix", "salvage"])]
    #[arg(value_parser = |text: &str| serde_json::from_str::<Selection>(text))]
    select: Option<Selection>,
}

/// The format of a dump.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// JSON lines, for `kvs-client import`
    Jsonl,
    /// An RDB file, for Redis and Valkey
    Rdb,
}

impl Dump {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        if self.format == Format::Rdb {
            return self.write_rdb(out);
        }
        if self.target.is_some() {
            return Err(ServerError::Configuration("--target needs --format rdb".into()));
        }
        if self.salvage {
            let plan = kvs_engine::repair::plan(require_kvs(self.data_dir.choose()?, "repair")?)?;
            let mut out = Marked::new(out);
            plan.dump(&mut |line| {
                out.write_all(line).map_err(|error| kvs_engine::Error::io("writing the dump", error))
            })?;
            out.finish().map_err(stdout_error)?;
            return Ok(if plan.loses_data() { Verdict::Damaged } else { Verdict::Sound });
        }
        let store = self.data_dir.open(Mode::Read, Some("export"))?;
        if let Some(selection) = &self.select {
            let slots = owned_slots(&*store)?;
            let is_wanted = |database, key: &[u8]| selection.has(database, key) && slots.contains(slot_of(key));
            return print(&*store, &is_wanted, true, None, out);
        }
        match self.prefix.as_bytes() {
            [] => print_all(&*store, &self.accept_loss, out),
            prefix => print_prefix(&*store, prefix, &self.accept_loss, out),
        }
    }

    fn write_rdb(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        if self.salvage || self.select.is_some() {
            let advice =
                "--salvage and --select print only JSON lines; for a damaged store, dump the result of `repair --to`";
            return Err(ServerError::Configuration(advice.into()));
        }
        let losses = rdb::dump(self.data_dir, self.prefix.as_bytes(), self.target.unwrap_or_default(), out)?;
        conclude(losses, &self.accept_loss).map(|()| Verdict::Sound)
    }
}

fn print_all(store: &dyn Backend, accepted: &[Loss], out: &mut dyn Write) -> Result<Verdict, ServerError> {
    let libraries: BTreeMap<String, IgnoredAny> = read_json(store, [OWN, b"functions"].concat())?.unwrap_or_default();
    print_marked(store, &|_, _| true, out)?;

    if !libraries.is_empty() {
        let names = Vec::from_iter(libraries.into_keys()).join(", ");
        let description = format!("the functions of these libraries are not in the dump: {names}; a backup has them");
        conclude(Losses::from([(Loss::Functions, description)]), accepted)?;
    }
    Ok(Verdict::Sound)
}

fn print_prefix(
    store: &dyn Backend,
    prefix: &[u8],
    accepted: &[Loss],
    out: &mut dyn Write,
) -> Result<Verdict, ServerError> {
    let left_out = OnceLock::new();
    let is_wanted = |_, key: &[u8]| {
        let has_prefix = key.starts_with(prefix);
        if !has_prefix && queue_of_held(key).is_some_and(|queue| queue.starts_with(prefix)) {
            left_out.get_or_init(|| key.escape_ascii().to_string());
        }
        has_prefix
    };
    let lines = print_marked(store, &is_wanted, out)?;

    if let Some(key) = left_out.get() {
        let description = format!("--prefix leaves out the held jobs in keys such as {key}; a backup has them");
        conclude(Losses::from([(Loss::HeldJobs, description)]), accepted)?;
    }
    if lines == 0 {
        conclude(Losses::from([unmatched(prefix)]), accepted)?;
    }
    Ok(Verdict::Sound)
}

/// Prints a dump with the marks that show a cut. Returns the number of its lines.
fn print_marked(
    store: &dyn Backend,
    is_wanted: &dyn Fn(u8, &[u8]) -> bool,
    out: &mut dyn Write,
) -> Result<u64, ServerError> {
    let mut out = Marked::new(out);
    print(store, is_wanted, true, None, &mut out)?;
    let lines = out.lines();
    out.finish().map_err(stdout_error)?;
    Ok(lines)
}

/// Prints the keys that `is_wanted` accepts with their databases, and closes the store.
fn print(
    store: &dyn Backend,
    is_wanted: &dyn Fn(u8, &[u8]) -> bool,
    values: bool,
    limit: Option<u64>,
    out: &mut dyn Write,
) -> Result<Verdict, ServerError> {
    let scan = kvs_engine::Scan { values, ..Default::default() };
    // The backup of a replicated store has keys that belong to the replication.
    let is_printed = |stored: &[u8]| {
        let (database, key) = split(stored);
        is_wanted(database, key) && !is_of_group(stored)
    };
    let mut write = |line: &[u8]| out.write_all(line).map_err(stdout_error);
    kvs_engine::dump::for_each_line(store, scan, &is_printed, limit.unwrap_or(u64::MAX), &mut write)?;
    store.close()?;
    Ok(Verdict::Sound)
}

/// See [`Command::Scan`](super::Command::Scan).
#[derive(Debug, Args)]
pub struct Scan {
    #[command(flatten)]
    data_dir: DataDirArguments,

    /// Print only the keys that begin with this prefix
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    prefix: String,

    /// The maximum number of keys to print
    #[arg(long, value_name = "N")]
    limit: Option<u64>,

    /// Print the values, too
    #[arg(long)]
    values: bool,
}

impl Scan {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let store = self.data_dir.open(Mode::Read, Some("scan"))?;
        print(&*store, &|_, key| key.starts_with(self.prefix.as_bytes()), self.values, self.limit, out)
    }
}

/// See [`Command::Stats`](super::Command::Stats).
#[derive(Debug, Args)]
pub struct Stats {
    #[command(flatten)]
    data_dir: DataDirArguments,

    /// Print the statistics as one JSON object
    #[arg(long)]
    json: bool,
}

impl Stats {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let store = self.data_dir.open(Mode::Read, Some("status"))?;
        let mut stats = store.stats();
        stats.keys = count_keys(&*store)?;
        let figures = stats.figures();
        store.close()?;
        let lines: Vec<String> = figures.iter().map(|(name, figure)| format!("{name}: {figure}")).collect();
        succeed(out, &if self.json { to_json(&figures) } else { lines.join("\n") })
    }
}

/// The number of the keys that clients would see.
fn count_keys(store: &dyn Backend) -> Result<u64, ServerError> {
    if store.flushes().is_running_in(None) {
        let scan = kvs_engine::Scan { values: false, ..Default::default() };
        return kvs_engine::dump::for_each_line(store, scan, &|key| !is_of_group(key), u64::MAX, &mut |_| Ok(()));
    }
    let is_stored = |key: &&[u8]| store.value_bytes_at_most(key) > 0;
    Ok(store.stats().keys.saturating_sub(GROUP_KEYS.into_iter().chain([SHARD_KEY]).filter(is_stored).count() as u64))
}

/// See [`Command::Flush`](super::Command::Flush).
#[derive(Debug, Args)]
pub struct Flush {
    #[command(flatten)]
    data_dir: DataDirArguments,
}

impl Flush {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let store = self.data_dir.open(Mode::Write, None)?;
        store.flush()?;
        let torn_bytes = store.stats().torn_bytes;
        store.close()?;
        succeed(out, &format!("durable; {torn_bytes} bytes of an incomplete write were discarded"))
    }
}

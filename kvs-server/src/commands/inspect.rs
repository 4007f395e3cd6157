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
use kvs_objects::selection::Selection;
use kvs_protocol::queues::queue_of_held;
use kvs_protocol::shards::{Slots, slot_of};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::data_dir::{DataDirArguments, Mode, require_kvs};
use super::own_key::read_json;
use super::result::{Verdict, stdout_error, succeed, to_json};
use crate::error::ServerError;

/// See [`Command::Dump`](super::Command::Dump).
#[derive(Debug, Args)]
pub struct Dump {
    #[command(flatten)]
    data_dir: DataDirArguments,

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

/// What a dump may leave out. `kvs-client export` has the same names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Loss {
    /// The libraries of functions
    Functions,
    /// The held jobs of a queue with the prefix
    HeldJobs,
}

/// The part of a shard's record that says which keys are its own.
#[derive(Deserialize)]
struct Owned {
    slots: Slots,
}

impl Dump {
    pub(crate) fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        if self.salvage {
            let plan = kvs_engine::repair::plan(require_kvs(self.data_dir.choose()?, "repair")?)?;
            plan.dump(&mut |line| {
                out.write_all(line).map_err(|error| kvs_engine::Error::io("writing the dump", error))
            })?;
            return Ok(if plan.loses_data() { Verdict::Damaged } else { Verdict::Sound });
        }
        let store = self.data_dir.open(Mode::Read, Some("export"))?;
        if let Some(selection) = &self.select {
            let slots = read_json(&*store, SHARD_KEY.to_vec())?.map_or_else(Slots::all, |Owned { slots }| slots);
            let is_wanted = |database, key: &[u8]| selection.has(database, key) && slots.contains(slot_of(key));
            return print(&*store, &is_wanted, true, None, out);
        }
        match self.prefix.as_bytes() {
            [] => print_all(&*store, &self.accept_loss, out),
            prefix => print_prefix(&*store, prefix, &self.accept_loss, out),
        }
    }
}

fn print_all(store: &dyn Backend, accepted: &[Loss], out: &mut dyn Write) -> Result<Verdict, ServerError> {
    let libraries: BTreeMap<String, IgnoredAny> = read_json(store, [OWN, b"functions"].concat())?.unwrap_or_default();
    let verdict = print(store, &|_, _| true, true, None, out)?;

    if !libraries.is_empty() {
        let names = Vec::from_iter(libraries.into_keys()).join(", ");
        report(Loss::Functions, accepted, format!("the functions of these libraries are not in the dump: {names}"))?;
    }
    Ok(verdict)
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
    let verdict = print(store, &is_wanted, true, None, out)?;

    if let Some(key) = left_out.get() {
        report(Loss::HeldJobs, accepted, format!("--prefix leaves out the held jobs in keys such as {key}"))?;
    }
    Ok(verdict)
}

/// Fails unless the user has accepted the loss.
fn report(loss: Loss, accepted: &[Loss], description: String) -> Result<(), ServerError> {
    if !accepted.contains(&loss) {
        let name = loss.to_possible_value().expect("no value is hidden").get_name().to_owned();
        return Err(ServerError::IncompleteDump { description, loss: name });
    }
    // If standard error is closed, the failure can't be reported.
    let _ = writeln!(std::io::stderr(), "kvs-server: {description}");
    Ok(())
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

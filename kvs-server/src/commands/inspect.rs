//! Implements `kvs-server dump`, `scan` and `stats`, which print the entries or statistics of a store. Also implements
//! `flush`, which opens the store for writing, discards an incomplete last write, and fsyncs the data.

use std::io::Write;

use clap::Args;
use kvs_engine::backup::{GROUP_KEYS, is_of_group};
use kvs_engine::database::split;
use kvs_engine::moving::SHARD_KEY;

use super::data_dir::{DataDirArguments, Mode, require_kvs};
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
        Scan { data_dir: self.data_dir, prefix: self.prefix, limit: None, values: true }.print("export", out)
    }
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
        self.print("scan", out)
    }

    fn print(self, client_command: &'static str, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let store = self.data_dir.open(Mode::Read, Some(client_command))?;
        let scan = kvs_engine::Scan { values: self.values, ..Default::default() };
        // The prefix applies to the keys within each database.
        let has_prefix = |key: &[u8]| split(key).1.starts_with(self.prefix.as_bytes());
        // The backup of a replicated store has keys that belong to the replication.
        let is_wanted = |key: &[u8]| has_prefix(key) && !is_of_group(key);
        let mut write = |line: &[u8]| out.write_all(line).map_err(stdout_error);
        kvs_engine::dump::for_each_line(&*store, scan, &is_wanted, self.limit.unwrap_or(u64::MAX), &mut write)?;
        store.close()?;
        Ok(Verdict::Sound)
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
        let is_stored = |key: &&[u8]| store.value_bytes_at_most(key) > 0;
        stats.keys =
            stats.keys.saturating_sub(GROUP_KEYS.into_iter().chain([SHARD_KEY]).filter(is_stored).count() as u64);
        let figures = stats.figures();
        store.close()?;
        let lines: Vec<String> = figures.iter().map(|(name, figure)| format!("{name}: {figure}")).collect();
        succeed(out, &if self.json { to_json(&figures) } else { lines.join("\n") })
    }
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

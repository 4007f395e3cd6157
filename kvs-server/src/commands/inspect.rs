//! Implements `kvs-server dump`, `scan`, `stats` and `flush`, which open a store and print its entries or statistics.

use std::io::Write;

use clap::Args;
use kvs_engine::{KvsEngine, dump};

use super::data_dir::{DataDirArguments, StoreCommand, require_kvs};
use super::result::{Verdict, print_error, print_json};
use crate::error::ServerError;

/// See [`Verb::Dump`](super::Verb::Dump).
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
            plan.entries(|entry| {
                out.write_all(&dump::line_of(&entry)).map_err(|error| kvs_engine::Error::io("writing the dump", error))
            })?;
            return Ok(if plan.is_sound() { Verdict::Sound } else { Verdict::Damaged });
        }
        self.data_dir.clone().open(self, out)
    }
}

impl StoreCommand for Dump {
    const CLIENT_COMMAND: Option<&'static str> = Some("export");

    fn run_on(self, engine: &impl KvsEngine, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        dump::write_lines(engine, self.prefix.as_bytes(), out)?;
        Ok(Verdict::Sound)
    }
}

/// See [`Verb::Scan`](super::Verb::Scan).
#[derive(Debug, Args)]
pub struct Scan {
    #[command(flatten)]
    pub(super) data_dir: DataDirArguments,

    /// Print only the keys that begin with this prefix
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    prefix: String,

    /// The maximum number of keys to print
    #[arg(long, value_name = "N")]
    limit: Option<usize>,

    /// Print the values, too
    #[arg(long)]
    values: bool,
}

impl StoreCommand for Scan {
    const CLIENT_COMMAND: Option<&'static str> = Some("scan");

    fn run_on(self, engine: &impl KvsEngine, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let (values, prefix) = (self.values, self.prefix.into_bytes());
        let scan = kvs_engine::Scan { prefix, values, ..kvs_engine::Scan::default() };
        for entry in kvs_engine::Entries::new(engine.clone(), scan).take(self.limit.unwrap_or(usize::MAX)) {
            out.write_all(&dump::line_of(&entry?)).map_err(print_error)?;
        }
        Ok(Verdict::Sound)
    }
}

/// See [`Verb::Stats`](super::Verb::Stats).
#[derive(Debug, Args)]
pub struct Stats {
    #[command(flatten)]
    pub(super) data_dir: DataDirArguments,

    /// Print the statistics as one JSON object
    #[arg(long)]
    json: bool,
}

impl StoreCommand for Stats {
    const CLIENT_COMMAND: Option<&'static str> = Some("status");

    fn run_on(self, engine: &impl KvsEngine, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let figures = engine.stats().figures();
        if self.json {
            print_json(out, &figures)?;
            return Ok(Verdict::Sound);
        }
        for (name, figure) in &figures {
            writeln!(out, "{name}: {figure}").map_err(print_error)?;
        }
        Ok(Verdict::Sound)
    }
}

/// See [`Verb::Flush`](super::Verb::Flush).
#[derive(Debug, Args)]
pub struct Flush {
    #[command(flatten)]
    pub(super) data_dir: DataDirArguments,
}

impl StoreCommand for Flush {
    const WRITES: bool = true;

    fn run_on(self, engine: &impl KvsEngine, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        engine.flush()?;
        let torn_bytes = engine.stats().torn_bytes;
        writeln!(out, "durable; {torn_bytes} bytes of an incomplete write were discarded").map_err(print_error)?;
        Ok(Verdict::Sound)
    }
}

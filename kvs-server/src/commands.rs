//! Defines and runs the commands of `kvs-server`, such as `verify` and `backup`, which work on a store that no server
//! has open. The exceptions are `config`, `history` and `recover`, which open no store. If `repair` or `restore` fails, this
//! module writes the cause to the file that `--termination-log` names.
//!
//! Invariants:
//! * without a command, the program starts the server;
//! * the engine's lock prevents a command from changing a store that a server has open;
//! * standard output contains only the result, so it can be piped.

mod backup;
mod batch;
mod config;
mod data_dir;
#[cfg(feature = "replication")]
pub(crate) mod history;
mod inspect;
mod losses;
mod own_key;
mod program;
mod rdb;
#[cfg(feature = "replication")]
mod recover;
mod repair;
mod restore;
mod result;
mod verify;

use std::io::Write;

use clap::Subcommand;

use crate::error::ServerError;

pub use result::Verdict;

/// A command for a data directory that no server has open.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Check every byte of a store, a stopped member or a backup without changing it
    ///
    /// Prints one line for each problem, with its solution. Exit code 0: intact, 65: damaged, 74: the disk can't be
    /// read.
    #[command(
        after_help = "Examples:\n  kvs-server verify --data-dir kvs\n  kvs-server verify --data-dir /backups/monday --json"
    )]
    Verify(verify::Verify),
    /// Report which data of a damaged store can be saved; with --to, save it into a new directory
    ///
    /// Never changes the damaged data; --replace renames its directory. Each key gets the value of its newest intact
    /// record. If a newer record is damaged, an older value or a removed key can come back, and the report lists these
    /// keys. Exit code 0: no data is lost, 65: data is lost.
    #[command(
        after_help = "Examples:\n  kvs-server repair --data-dir kvs\n  kvs-server repair --data-dir kvs --to saved"
    )]
    Repair(repair::Repair),
    /// Back up a store into a directory that can be verified, restored, or opened as a store
    #[command(
        after_help = "Examples:\n  kvs-server backup --data-dir kvs --to /backups/monday\n  kvs-server backup --to snapshot --link"
    )]
    Backup(backup::Backup),
    /// Create a store from a backup or an archive, after checking every byte
    ///
    /// Without --replace, the data directory must be empty or missing, and appears under its name only when it is complete. If the data
    /// directory was already restored from this backup, the command changes nothing, and exits with 1; with --newest or
    /// --standby, it exits with 0. Exit code 65: the backup is damaged.
    #[command(
        after_help = "Examples:\n  kvs-server restore --from /backups/monday --data-dir kvs\n  kvs-server restore --from s3://backups/orders --until 14:02 --data-dir kvs --replace"
    )]
    Restore(restore::Restore),
    /// Recover a replicated store from one member after most members have lost their data
    ///
    /// At its next start, the member leaves its group and starts a new group with its own data. Run this on one member
    /// only, and give all others empty data directories. The command also works while the server runs.
    #[cfg(feature = "replication")]
    #[command(
        after_help = "Examples:\n  kvs-server recover --data-dir kvs\n  kvs-server recover --data-dir /var/lib/kvs/data"
    )]
    Recover(recover::Recover),
    /// Print all entries as JSON lines, which `kvs-client import` reads, or as an RDB file for Redis
    ///
    /// If the output goes to a new file, only the file's owner can read it.
    #[command(
        after_help = "Examples:\n  kvs-server dump --data-dir kvs --prefix user/ | kvs-client import -\n  kvs-server dump --data-dir /backups/monday --format rdb --target valkey > dump.rdb"
    )]
    Dump(inspect::Dump),
    /// Print keys as JSON lines, in no particular order
    #[command(
        after_help = "Examples:\n  kvs-server scan --data-dir kvs --limit 10\n  kvs-server scan --prefix user/ --values"
    )]
    Scan(inspect::Scan),
    /// Apply the changes from standard input atomically: after a crash, the store has all of them or none
    ///
    /// Each line is one change, in the same format as for `kvs-client batch`: {"set":{"key":"k","value":"v"}} or
    /// {"rm":{"key":"k"}}. Exit code 2: a line is invalid, and the store is unchanged.
    #[command(
        after_help = "Examples:\n  kvs-server batch < changes.jsonl\n  kvs-server batch --data-dir /var/lib/kvs/data < changes.jsonl"
    )]
    Batch(batch::Batch),
    /// Print statistics of a store
    #[command(after_help = "Examples:\n  kvs-server stats\n  kvs-server stats --data-dir /var/lib/kvs/data --json")]
    Stats(inspect::Stats),
    /// Check a configuration file, or print the effective settings
    #[command(
        after_help = "Examples:\n  kvs-server config check kvs.yaml\n  kvs-server config print --config kvs.yaml"
    )]
    Config(config::Config),
    /// Recover a store after a crash: open it, make all data durable, and close it
    #[command(after_help = "Examples:\n  kvs-server flush\n  kvs-server flush --data-dir /var/lib/kvs/data")]
    Flush(inspect::Flush),
}

impl Command {
    /// Whether the output is the whole result, so that its reader may leave early, as `head` does.
    #[must_use]
    pub const fn only_prints(&self) -> bool {
        matches!(self, Self::Scan(_) | Self::Stats(_) | Self::Config(_))
    }

    /// Runs the command and writes the result to `out`.
    ///
    /// # Errors
    /// Every [`ServerError`] except [`ServerError::Listen`].
    pub fn run(self, out: &mut dyn Write) -> Result<Verdict, ServerError> {
        let termination_log = match &self {
            Self::Repair(command) => command.termination_log.clone(),
            Self::Restore(command) => command.termination_log.clone(),
            _ => None,
        };
        let result = match self {
            Self::Verify(command) => command.run(out),
            Self::Repair(command) => command.run(out),
            Self::Backup(command) => command.run(out),
            Self::Restore(command) => command.run(out),
            #[cfg(feature = "replication")]
            Self::Recover(command) => command.run(out),
            Self::Dump(command) => command.run(out),
            Self::Scan(command) => command.run(out),
            Self::Batch(command) => command.run(out),
            Self::Stats(command) => command.run(out),
            Self::Config(command) => command.run(out),
            Self::Flush(command) => command.run(out),
        };
        if let (Err(error), Some(path)) = (&result, termination_log) {
            error.write_termination_log(&path);
        }
        let flushed = out.flush().map_err(result::stdout_error);
        result.and_then(|verdict| flushed.map(|()| verdict))
    }
}

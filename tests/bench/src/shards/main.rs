//! Measures a store with 1, 2 and 4 shards beside Valkey Cluster, and prints Markdown tables. `make bench-shards` builds
//! and runs this program.
//!
//! All servers share one machine, so more machines are *emulated*: each server gets the same small share of a core, or a
//! volume of the same small size. This needs root.

mod capacity;
mod cluster;
mod flags;
mod moves;
mod process;
mod slot;
mod throughput;

use std::fs;
use std::process::ExitCode;

use clap::Parser as _;
use kvs_bench::{Result, machine};

use flags::{Flags, Table};

fn main() -> ExitCode {
    match run(&Flags::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("kvs-bench-shards: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(flags: &Flags) -> Result<()> {
    println!("Emulated on one machine: {}.", machine::description());
    for table in &flags.only {
        fs::create_dir_all(&flags.directory)?;
        match table {
            Table::Throughput => throughput::run(flags)?,
            Table::Capacity => capacity::run(flags)?,
            Table::Moves => moves::run(flags)?,
        }
        fs::remove_dir_all(&flags.directory)?;
    }
    Ok(())
}

//! Measures a store with 1, 2 and 4 shards beside Valkey Cluster, and prints Markdown tables. `make bench-shards` builds
//! and runs this program.
//!
//! All servers share one machine, so more machines are *emulated*: each server gets the same small share of a core, or a
//! volume of the same small size. This needs root.

mod capacity;
mod cluster;
mod moves;
mod process;
// The whole crate would add 35 packages to the build of each benchmark.
#[path = "../../../../kvs-protocol/src/shards/slot.rs"]
mod slot;
mod throughput;

use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};
use kvs_bench::{Result, machine};

/// Measures a store with 1, 2 and 4 shards beside Valkey Cluster, on emulated machines.
#[derive(Debug, Parser)]
struct Flags {
    /// The program kvs-server
    #[arg(long, value_name = "FILE")]
    server: PathBuf,
    /// The program valkey-server, version 9 or later
    #[arg(long, value_name = "FILE")]
    valkey: PathBuf,
    /// The directory for the data of the servers, which is deleted after each table.
    #[arg(skip = PathBuf::from("target/bench/shards-data"))]
    directory: PathBuf,
    /// The tables to measure
    #[arg(long, value_delimiter = ',', default_value = "throughput,capacity,moves")]
    only: Vec<Table>,
    /// The members of each shard; for Valkey, a primary and its replicas
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=5))]
    members: u8,
    /// Throughput: the CPU limit of each server
    #[arg(long, default_value_t = 0.1)]
    cores: f64,
    /// Throughput: the number of rounds, in which all stores take turns
    #[arg(long, default_value_t = 3)]
    rounds: u32,
    /// Throughput: the duration of one measurement
    #[arg(long, default_value_t = 3)]
    seconds: u64,
    /// Throughput: discard a measurement during which the machine was busier than this, in percent
    #[arg(long, default_value_t = 90.0)]
    max_busy: f64,
    /// Throughput: the number of keys. Moves: the smaller number of keys; the larger one is ten times as high
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(100..))]
    keys: u64,
    /// Capacity: the size of each volume
    #[arg(long, default_value_t = 256)]
    volume_mib: u64,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Table {
    Throughput,
    Capacity,
    Moves,
}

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

//! The command line of the benchmark.

use std::path::PathBuf;

use clap::{Parser, ValueEnum};

/// Measures a store with 1, 2 and 4 shards beside Valkey Cluster, on emulated machines.
#[derive(Debug, Parser)]
pub struct Flags {
    /// The program kvs-server
    #[arg(long, value_name = "FILE")]
    pub server: PathBuf,
    /// The program valkey-server, version 9 or later
    #[arg(long, value_name = "FILE")]
    pub valkey: PathBuf,
    /// The directory for the data of the servers, which is deleted after each table.
    #[arg(skip = PathBuf::from("target/bench/shards-data"))]
    pub directory: PathBuf,
    /// The tables to measure
    #[arg(long, value_delimiter = ',', default_value = "throughput,capacity,moves")]
    pub only: Vec<Table>,
    /// The members of each shard; for Valkey, a primary and its replicas
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=5))]
    pub members: u8,
    /// Throughput: the CPU limit of each server
    #[arg(long, default_value_t = 0.1)]
    pub cores: f64,
    /// Throughput: the number of rounds, in which all stores take turns
    #[arg(long, default_value_t = 3)]
    pub rounds: u32,
    /// Throughput: the duration of one measurement
    #[arg(long, default_value_t = 8)]
    pub seconds: u64,
    /// Throughput: discard a measurement during which the machine was busier than this, in percent
    #[arg(long, default_value_t = 90.0)]
    pub max_busy: f64,
    /// Moves: the smaller number of keys; the larger one is ten times as high
    #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u64).range(100..))]
    pub keys: u64,
    /// Capacity: the size of each volume
    #[arg(long, default_value_t = 256)]
    pub volume_mib: u64,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum Table {
    Throughput,
    Capacity,
    Moves,
}

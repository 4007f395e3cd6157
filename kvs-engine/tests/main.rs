//! The crate's integration tests, with one module for each subject, linked into one program.

mod backup;
mod bit_flips;
mod clearing;
mod cold_records;
mod collections;
mod contract;
mod crash_states;
mod databases;
mod expiry;
mod format;
mod framed_log;
mod full_disk;
#[path = "support/hooked.rs"]
mod hooked;
mod io_faults;
mod kvs_batches;
mod kvs_checkpoint;
mod kvs_numbers;
mod kvs_recovery;
mod largest;
mod last_handle;
mod linearizability;
mod missing_files;
mod model;
mod open_to_read;
mod panics;
mod plain_sets;
mod races;
mod repair;
mod rounds;
mod support;
mod sync_policies;
mod verify;

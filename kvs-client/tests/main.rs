//! The crate's integration tests, with one module for each subject. The modules form a single test binary, so the
//! linker runs only once.

mod archive;
mod bench;
mod busiest;
mod changes;
mod collections;
mod command_line;
mod cut_exports;
mod databases;
mod document;
mod exit_codes;
mod file_forms;
mod follow;
mod from_redis;
mod import;
#[cfg(feature = "kubernetes")]
mod kubectl;
mod losses;
mod manual;
#[cfg(feature = "object-storage")]
mod object_storage;
mod old_servers;
mod output;
#[cfg(feature = "object-storage")]
mod providers;
mod readme;
mod redis_files;
mod redis_tls;
mod rotation;
mod secrets;
mod security;
mod shard_backups;
mod shards;
mod status;
#[cfg(feature = "kubernetes")]
mod store;
mod support;
mod terminal;
mod to_redis;
mod transfer;
mod tutorial;
mod typed;
mod under_the_hood;
mod watch;

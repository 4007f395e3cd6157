//! The integration tests of this crate, with one module per subject, in one program that is linked only once.

mod access;
mod access_matrix;
mod admin;
mod against_redis;
mod aliases;
#[path = "../../kvs-engine/tests/support/before_each.rs"]
mod before_each;
mod clients;
mod command_line;
mod commands;
mod configuration;
mod connections;
mod durability;
mod faults;
#[path = "../../kvs-engine/tests/support/hooked.rs"]
mod hooked;
mod hostile;
mod limited_tokens;
mod logs;
mod missing_files;
mod ownership;
mod pool;
mod protocol_document;
mod redis_compatibility;
mod requests;
mod resp;
mod restarts;
mod rounds;
mod shard_backups;
mod shards;
mod slow_log;
mod strategies;
mod streamed_backup;
mod support;
mod tls;
mod updates;
mod waiting;

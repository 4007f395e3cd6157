//! The tests with several servers. They are a separate program, because they need two cores for a minute.

mod changes;
mod clients;
mod disks;
mod group;
#[path = "../../../kvs-engine/tests/contract/history.rs"]
#[allow(dead_code, reason = "the engine's tests use the rest")]
mod history;
mod members;
mod network;
mod partitions;
#[path = "../support/mod.rs"]
mod support;

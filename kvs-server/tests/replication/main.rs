//! Replication tests, which start several server processes. They form a separate test binary, because they keep two
//! cores busy for a minute.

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

//! Replication tests, which start several server processes. They form a separate test binary, because they keep two
//! cores busy for a minute.

mod changes;
mod clients;
mod clocks;
mod counting;
mod disks;
mod failovers;
mod group;
#[path = "../../../kvs-engine/tests/contract/history.rs"]
#[allow(dead_code, reason = "the engine's tests use the rest")]
mod history;
mod identity;
mod impairments;
mod large_requests;
mod latency;
mod members;
mod native;
mod network;
mod partitions;
mod pipelines;
mod queues;
mod random_faults;
mod resources;
mod shards;
mod sizes;
mod stores;
#[path = "../support/mod.rs"]
mod support;
mod transfers;
mod upgrades;

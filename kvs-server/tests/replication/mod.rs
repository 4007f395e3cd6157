//! Replication tests, which start several server processes.

mod applications;
mod changes;
mod clients;
mod clocks;
mod counting;
mod disks;
mod failovers;
mod group;
mod identity;
mod impairments;
mod large_requests;
mod latency;
mod members;
mod native;
mod neighbours;
mod network;
mod partitions;
mod pipelines;
mod queues;
mod random_faults;
mod resources;
mod shards;
mod sizes;
mod stores;
mod transfers;
mod upgrades;

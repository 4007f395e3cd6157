//! Code shared by the benchmarks: a client, test data, system statistics, measurements, rows and reports.

pub mod ask;
pub mod data;
pub mod machine;
pub mod measure;
pub mod page_cache;
pub mod report;
pub mod row;
pub mod samples;
pub mod scale;

use std::net::SocketAddr;

/// The result type of the benchmarks. Any error fails the run.
pub type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The flags that make a server a member of the group with these replication addresses. It keeps the default timers.
#[must_use]
pub fn member_flags(own: SocketAddr, peers: impl IntoIterator<Item = SocketAddr>) -> String {
    let peers: Vec<String> = peers.into_iter().map(|peer| peer.to_string()).collect();
    format!("--replication-self {own} --replication-members {}", peers.join(","))
}

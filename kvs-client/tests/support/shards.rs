//! Starts the shards of a store, each with one member.

use std::net::SocketAddr;
use std::path::Path;

use kvs_testing::Group;
use serde_json::Value;

use super::{Server, free_address, until_slowly};

/// The addresses of the shards of a store.
pub struct Shards {
    pub clients: Vec<SocketAddr>,
    peers: Vec<SocketAddr>,
    /// The setting `shards.count`, for the next start of shard 0.
    pub count: usize,
}

impl Shards {
    pub fn new(shards: usize) -> Self {
        let addresses = || (0..shards).map(|_| free_address()).collect();
        Self { clients: addresses(), peers: addresses(), count: shards }
    }

    pub fn start(&self, shard: usize, data: &Path) -> Server {
        self.start_listing(shard, data, &self.clients)
    }

    /// Like [`start`](Self::start), with other addresses for clients in `shards.groups`.
    pub fn start_listing(&self, shard: usize, data: &Path, listed: &[SocketAddr]) -> Server {
        let (addr, peer) = (self.clients[shard], self.peers[shard]);
        let groups: Vec<_> = listed.iter().zip(&self.peers).map(|(addr, peer)| format!("{addr}={peer}")).collect();
        let role = match shard {
            0 => format!("--store shop/orders --shards-count {} --shards-groups {}", self.count, groups.join(",")),
            _ => format!("--store shop/orders-s{shard} --shards-number {shard}"),
        };
        let flags = format!("--addr {addr} {role}");
        Server::start_member(data, &Group::at([peer]), 0, &flags.split(' ').collect::<Vec<_>>())
    }

    /// Gives a shard other addresses, for its next start.
    pub fn move_shard(&mut self, shard: usize) {
        (self.clients[shard], self.peers[shard]) = (free_address(), free_address());
    }

    /// The same store with fewer shards.
    pub fn first(&self, count: usize) -> Self {
        Self { clients: self.clients[..count].to_vec(), peers: self.peers[..count].to_vec(), count }
    }

    /// Starts all shards in `PREFIX0`, `PREFIX1` and so on, and waits until each has its share of the slots.
    pub fn start_all(&self, here: &Path, prefix: &str) -> Vec<Server> {
        let start = |shard| self.start(shard, &here.join(format!("{prefix}{shard}")));
        let servers: Vec<_> = (0..self.clients.len()).map(start).collect();
        servers
            .iter()
            .for_each(|server| until_slowly("each shard has its slots", || self.is_settled(server).then_some(())));
        servers
    }

    /// Whether a server reports that all shards serve their share of the slots.
    pub fn is_settled(&self, server: &Server) -> bool {
        let outcome = server.run(["status", "-o", "json"]);
        let status: Value = serde_json::from_slice(&outcome.output).unwrap_or_default();
        let (info, last) = (&status["info"], format!("shard{}", self.clients.len() - 1));
        outcome.code == Some(0) && info["shards"]["settled"] == true && info[last].is_object()
    }
}

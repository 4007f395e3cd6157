//! Implements `CLUSTER`, from which cluster clients learn where to send their commands.

use kvs_protocol::shards::{SLOTS, slot_of};

use crate::args::Args;
use crate::host::Host;
use crate::row::{INSPECT, Row, host_row, parent_row};
use crate::value::{Failure, Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    parent_row("cluster", &[
        host_row("cluster|info", 2, INSPECT, info, "Returns the state of the shards."),
        host_row("cluster|keyslot", 3, INSPECT, key_slot, "Returns the slot of a key."),
        host_row("cluster|myid", 2, INSPECT, id, "Returns the node id, which all members of a shard share."),
        host_row("cluster|myshardid", 2, INSPECT, id, "Returns the id of the shard, which is its node id."),
        host_row("cluster|nodes", 2, INSPECT, nodes, "Returns one line for each shard."),
        host_row("cluster|replicas", 3, INSPECT, replicas, "Returns nothing, because a shard appears as one node."),
        host_row("cluster|shards", 2, INSPECT, shards, "Returns the slots and the address of each shard."),
        host_row("cluster|slots", 2, INSPECT, slots, "Returns the address of each range of slots."),
    ], "Describes the shards of the store."),
];

/// The shard, as one client sees it.
struct Node {
    id: String,
    host: String,
    port: u16,
}

impl Node {
    /// Clients that also support single servers recognize the error by its exact text.
    fn of(host: &dyn Host) -> Result<Self> {
        let client = host.client();
        let shards = client.shards().ok_or_else(|| Failure::invalid("This instance has cluster support disabled"))?;
        let own = || client.server_address().map(|address| (address.ip().to_string(), address.port()));
        let (host, port) = shards.address.clone().or_else(own).unwrap_or_default();
        Ok(Self { id: shards.node_id.clone(), host, port })
    }
}

/// `CLUSTER INFO`.
fn info(host: &dyn Host, _: Args) -> Result<Value> {
    Node::of(host)?;
    Ok(Value::bytes(format!(
        "cluster_state:ok\r\ncluster_slots_assigned:{SLOTS}\r\ncluster_slots_ok:{SLOTS}\r\ncluster_slots_pfail:0\r\n\
         cluster_slots_fail:0\r\ncluster_known_nodes:1\r\ncluster_size:1\r\ncluster_current_epoch:1\r\n\
         cluster_my_epoch:1\r\n"
    )))
}

/// `CLUSTER KEYSLOT key`.
fn key_slot(host: &dyn Host, mut args: Args) -> Result<Value> {
    Node::of(host).map(|_| Value::count(slot_of(args.word())))
}

/// `CLUSTER MYID` and `CLUSTER MYSHARDID`.
fn id(host: &dyn Host, _: Args) -> Result<Value> {
    Node::of(host).map(|node| Value::bytes(node.id))
}

/// `CLUSTER NODES`. The port of the cluster bus is 0, because there is none.
fn nodes(host: &dyn Host, _: Args) -> Result<Value> {
    let Node { id, host, port } = Node::of(host)?;
    Ok(Value::bytes(format!("{id} {host}:{port}@0 myself,master - 0 0 1 connected 0-{}\n", SLOTS - 1)))
}

/// `CLUSTER REPLICAS id`.
fn replicas(host: &dyn Host, _: Args) -> Result<Value> {
    Node::of(host).map(|_| Value::Array(Vec::new()))
}

/// `CLUSTER SHARDS`.
fn shards(host: &dyn Host, _: Args) -> Result<Value> {
    let Node { id, host, port } = Node::of(host)?;
    let node = Value::fields([
        ("id", Value::bytes(id)),
        ("port", Value::count(port)),
        ("ip", Value::bytes(host.clone())),
        ("endpoint", Value::bytes(host)),
        ("role", Value::bytes("master")),
        ("replication-offset", Value::Integer(0)),
        ("health", Value::bytes("online")),
    ]);
    let slots = Value::Array(vec![Value::Integer(0), Value::count(SLOTS - 1)]);
    Ok(Value::Array(vec![Value::fields([("slots", slots), ("nodes", Value::Array(vec![node]))])]))
}

/// `CLUSTER SLOTS`.
fn slots(host: &dyn Host, _: Args) -> Result<Value> {
    let Node { id, host, port } = Node::of(host)?;
    let node = Value::Array(vec![Value::bytes(host), Value::count(port), Value::bytes(id), Value::Map(Vec::new())]);
    Ok(Value::Array(vec![Value::Array(vec![Value::Integer(0), Value::count(SLOTS - 1), node])]))
}

//! Implements `CLUSTER`, from which cluster clients learn where to send their commands.

use kvs_protocol::shards::{SLOTS, Slots, slot_of, split_address};

use crate::args::Args;
use crate::draft::Draft;
use crate::host::Host;
use crate::limits::MAX_REPLY_BYTES;
use crate::row::{INSPECT, Pace, Permission, REPORT, Row, group_row, parent_row};
use crate::shards::Shards;
use crate::value::{Failure, Result, Value};

#[rustfmt::skip]
pub(super) const ROWS: &[Row] = &[
    parent_row("cluster", &[
        group_row("cluster|countkeysinslot slot", 3, REPORT, count_keys, "Returns the number of keys in a slot.")
            .pace(Pace::AllKeys).needs(Permission::Database),
        group_row("cluster|getkeysinslot slot count", 4, REPORT, keys, "Returns keys of a slot.").pace(Pace::AllKeys)
            .needs(Permission::Database),
        group_row("cluster|info", 2, INSPECT, info, "Returns the state of the shards."),
        group_row("cluster|keyslot key", 3, INSPECT, key_slot, "Returns the slot of a key."),
        group_row("cluster|myid", 2, INSPECT, id, "Returns the node id, which all members of a shard share."),
        group_row("cluster|myshardid", 2, INSPECT, id, "Returns the id of the shard, which is its node id."),
        group_row("cluster|nodes", 2, INSPECT, nodes, "Returns one line for each shard."),
        group_row("cluster|replicas id", 3, INSPECT, replicas, "Returns nothing, because a shard appears as one node."),
        group_row("cluster|shards", 2, INSPECT, shards, "Returns the slots and the address of each shard."),
        group_row("cluster|slots", 2, INSPECT, slots, "Returns the address of each range of slots."),
    ], "Describes the shards of the store."),
];

const INVALID_SLOT: &str = "Invalid slot";
const INVALID_SLOT_OR_COUNT: &str = "Invalid slot or number of keys";

/// One shard, as a client sees it.
struct Node {
    id: String,
    host: String,
    port: u16,
    slots: Slots,
    is_own: bool,
}

/// The shards that own slots or are about to, and the one of this server.
struct Cluster {
    nodes: Vec<Node>,
    epoch: u64,
    /// The number of slots whose shard does not respond.
    failed: u32,
}

/// Clients that also support single servers recognize the error by its exact text.
fn disabled() -> Failure {
    Failure::invalid("This instance has cluster support disabled")
}

impl Cluster {
    fn of(host: &dyn Host) -> Result<Self> {
        let client = host.client();
        let shards = client.shards().ok_or_else(disabled)?;
        let status = shards.current();
        let node = |number, address: &str, slots: &Slots| {
            let arrival = || client.server_address().map(|address| (address.ip().to_string(), address.port()));
            let (host, port) =
                split_address(address).or_else(|| shards.address.clone()).or_else(arrival).unwrap_or_default();
            Node { id: shards.node_id(number), host, port, slots: slots.clone(), is_own: number == status.number }
        };
        let Some(map) = &status.map else {
            return Ok(Self { nodes: vec![node(status.number, "", &status.slots)], epoch: 1, failed: 0 });
        };
        let listed =
            map.shards.iter().filter(|it| it.number < map.count || it.number == status.number || !it.slots.is_empty());
        let nodes = listed.map(|shard| node(shard.number, &shard.address, &shard.slots)).collect();
        Ok(Self { nodes, epoch: map.epoch, failed: map.without_owner.len() })
    }

    /// The nodes, for a client that routes its requests by them. After an error, a client asks another shard, but it
    /// would accept a map without slots.
    fn routes(self) -> Result<Vec<Node>> {
        if self.nodes.iter().all(|node| node.slots.is_empty()) {
            return Err(Failure::new("CLUSTERDOWN this shard has no map of the slots; ask another shard"));
        }
        Ok(self.nodes)
    }
}

/// `CLUSTER INFO`. The state is `ok` while any slot is served, because some clients would otherwise avoid all shards.
fn info(host: &dyn Host, _: Args) -> Result<Value> {
    let Cluster { nodes, epoch, failed } = Cluster::of(host)?;
    let assigned: u32 = nodes.iter().map(|node| node.slots.len()).sum();
    let (served, known) = (assigned.saturating_sub(failed), nodes.len());
    let state = if assigned == u32::from(SLOTS) && served > 0 { "ok" } else { "fail" };
    let size = nodes.iter().filter(|node| !node.slots.is_empty()).count();
    Ok(Value::report(format!(
        "cluster_state:{state}\r\ncluster_slots_assigned:{assigned}\r\ncluster_slots_ok:{served}\r\n\
         cluster_slots_pfail:0\r\ncluster_slots_fail:{failed}\r\ncluster_known_nodes:{known}\r\n\
         cluster_size:{size}\r\ncluster_current_epoch:{epoch}\r\ncluster_my_epoch:{epoch}\r\n"
    )))
}

/// `CLUSTER KEYSLOT key`.
fn key_slot(host: &dyn Host, mut args: Args) -> Result<Value> {
    Cluster::of(host).map(|_| Value::count(slot_of(args.word())))
}

/// `CLUSTER COUNTKEYSINSLOT slot`.
fn count_keys(host: &dyn Host, mut args: Args) -> Result<Value> {
    let slot = slot(host.client().shards(), &mut args, INVALID_SLOT)?;
    let mut count = 0u64;
    host.visit_keys(args.database, &mut |key| {
        count += u64::from(slot_of(&key) == slot);
        true
    })?;
    Ok(Value::count(count))
}

/// `CLUSTER GETKEYSINSLOT slot count`.
fn keys(host: &dyn Host, mut args: Args) -> Result<Value> {
    let slot = slot(host.client().shards(), &mut args, INVALID_SLOT_OR_COUNT)?;
    let count = args.at_least(0, INVALID_SLOT_OR_COUNT)?;
    let (mut keys, mut bytes) = (Vec::new(), 0);
    host.visit_keys(args.database, &mut |key| {
        if slot_of(&key) == slot && count > 0 {
            bytes += size_of::<Value>() + key.len();
            keys.push(key);
        }
        (keys.len() as u64) < count && bytes <= MAX_REPLY_BYTES
    })?;
    if bytes > MAX_REPLY_BYTES { Err(Failure::reply_too_large()) } else { Ok(Value::strings(keys)) }
}

/// `CLUSTER COUNTKEYSINSLOT slot` in a transaction or a script.
pub(super) fn count_on_draft(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let slot = slot(draft.scripts.shards.get().map(AsRef::as_ref), &mut args, INVALID_SLOT)?;
    Ok(Value::count(draft.names(args.database, |name| slot_of(name) == slot)?.len()))
}

/// `CLUSTER GETKEYSINSLOT slot count` in a transaction or a script.
pub(super) fn keys_on_draft(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let slot = slot(draft.scripts.shards.get().map(AsRef::as_ref), &mut args, INVALID_SLOT_OR_COUNT)?;
    let count = args.at_least(0, INVALID_SLOT_OR_COUNT)?;
    let names = draft.names(args.database, |name| slot_of(name) == slot)?;
    Ok(Value::strings(names.into_iter().take(count.try_into().unwrap_or(usize::MAX))))
}

fn slot(shards: Option<&Shards>, args: &mut Args, message: &str) -> Result<u16> {
    shards.ok_or_else(disabled)?;
    u16::try_from(args.integer()?).ok().filter(|slot| *slot < SLOTS).ok_or_else(|| Failure::invalid(message))
}

/// `CLUSTER MYID` and `CLUSTER MYSHARDID`.
fn id(host: &dyn Host, _: Args) -> Result<Value> {
    let own = Cluster::of(host)?.nodes.into_iter().find(|node| node.is_own);
    Ok(own.map_or(Value::Nil, |node| Value::bytes(node.id)))
}

/// `CLUSTER NODES`. The port of the cluster bus is 0, because there is none.
fn nodes(host: &dyn Host, _: Args) -> Result<Value> {
    let Cluster { nodes, epoch, .. } = Cluster::of(host)?;
    let line = |Node { id, host, port, slots, is_own }| {
        let (myself, slots) = (if is_own { "myself," } else { "" }, slots.to_string().replace(',', " "));
        format!("{id} {host}:{port}@0 {myself}master - 0 0 {epoch} connected {slots}").trim_end().to_owned() + "\n"
    };
    Ok(Value::report(nodes.into_iter().map(line).collect::<String>()))
}

/// `CLUSTER REPLICAS id`.
fn replicas(host: &dyn Host, _: Args) -> Result<Value> {
    Cluster::of(host).map(|_| Value::Array(Vec::new()))
}

/// `CLUSTER SHARDS`.
fn shards(host: &dyn Host, _: Args) -> Result<Value> {
    let shard = |Node { id, host, port, slots, .. }| {
        let node = Value::fields([
            ("id", Value::bytes(id)),
            ("port", Value::count(port)),
            ("ip", Value::bytes(host.clone())),
            ("endpoint", Value::bytes(host)),
            ("role", Value::bytes("master")),
            ("replication-offset", Value::Integer(0)),
            ("health", Value::bytes("online")),
        ]);
        let bounds = slots.ranges().into_iter().flat_map(|range| [*range.start(), *range.end()]).map(Value::count);
        Value::fields([("slots", Value::Array(bounds.collect())), ("nodes", Value::Array(vec![node]))])
    };
    Ok(Value::Array(Cluster::of(host)?.routes()?.into_iter().map(shard).collect()))
}

/// `CLUSTER SLOTS`.
fn slots(host: &dyn Host, _: Args) -> Result<Value> {
    let mut ranges = Vec::new();
    for Node { id, host, port, slots, .. } in Cluster::of(host)?.routes()? {
        let node = Value::Array(vec![Value::bytes(host), Value::count(port), Value::bytes(id), Value::Map(Vec::new())]);
        ranges.extend(slots.ranges().into_iter().map(|range| (range.into_inner(), node.clone())));
    }
    ranges.sort_by_key(|(range, _)| *range);
    let entry = |((first, last), node)| Value::Array(vec![Value::count(first), Value::count(last), node]);
    Ok(Value::Array(ranges.into_iter().map(entry).collect()))
}

//! Reads the shards of a store from its KvsStore. The store itself is shard 0, and each further shard is a KvsStore
//! that the operator creates.

use kvs_resources::crd::{ShardOf, ShardStatus};

use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::StoreObject;
use crate::output::print_info;

/// The shards after shard 0 that run while the store runs.
pub(super) fn further(store: &StoreObject, id: &StoreName) -> Vec<StoreName> {
    let Some(status) = &store.status.shards else { return Vec::new() };
    let active = status.stores.iter().filter(|shard| (1..status.active).contains(&shard.number));
    active.map(|shard| StoreName { namespace: id.namespace.clone(), name: shard.name.clone() }).collect()
}

/// The number and the KvsStore of each shard that has volumes, also if it is emptied. A store without shards is shard 0.
pub(super) fn all(store: &StoreObject) -> Vec<(u32, String)> {
    let further = store.status.shards.iter().flat_map(|status| &status.stores).filter(|shard| shard.number > 0);
    let further = further.map(|shard| (shard.number.unsigned_abs(), shard.name.clone()));
    [(0, store.name().to_owned())].into_iter().chain(further).collect()
}

/// Fails for a further shard, for a command that applies to a whole store.
pub(super) fn require_whole(store: &StoreObject, id: &StoreName) -> Result<(), ClusterError> {
    let Some(ShardOf { name: whole, .. }) = &store.spec.shard_of else { return Ok(()) };
    let cause =
        format!("{id} is one shard of the store {whole}; run this command for {whole}, which covers all shards");
    Err(ClusterError::WrongState(cause))
}

/// Tells the user that a command for the members of one group leaves out the further shards.
pub(super) fn note_first_only(store: &StoreObject, id: &StoreName) {
    let names: Vec<String> = further(store, id).into_iter().map(|shard| shard.name).collect();
    if !names.is_empty() {
        print_info(&format!(
            "this covers only shard 0 of {id}; for another shard, give its name: {}",
            names.join(", ")
        ));
    }
}

/// The lines of `status` about shards.
pub(super) fn lines(store: &StoreObject) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(status) = &store.status.shards {
        for ShardStatus { number, name, slots, ready } in &status.stores {
            let state = match ready {
                _ if *number >= status.active => "emptied and hibernated",
                true => "ready",
                false => "not ready or not up to date",
            };
            lines.push(format!("shard    {name} {state}, {slots} slots"));
        }
    }
    if let Some(ShardOf { name, number, .. }) = &store.spec.shard_of {
        lines.push(format!("shard    {number} of the store {name}"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_hibernated_shard_is_listed_but_not_examined() {
        let shard = |number, name, slots| json!({"number": number, "name": name, "slots": slots, "ready": number == 0});
        let stores = [shard(0, "orders", 8192), shard(1, "orders-s1", 8192), shard(2, "orders-s2", 0)];
        let store = StoreObject::new(json!({"status": {"shards": {"count": 2, "active": 2, "stores": stores}}}));
        let names: Vec<String> =
            further(&store, &"shop/orders".parse().unwrap()).iter().map(ToString::to_string).collect();
        assert_eq!(names, ["shop/orders-s1"]);
        let expected = [
            "orders ready, 8192",
            "orders-s1 not ready or not up to date, 8192",
            "orders-s2 emptied and hibernated, 0",
        ];
        assert_eq!(lines(&store), expected.map(|line| format!("shard    {line} slots")));
    }
}

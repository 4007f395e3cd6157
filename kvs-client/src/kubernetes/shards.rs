//! Reads the shards of a store from its KvsStore. The store itself is shard 0, and each further shard is a KvsStore
//! that the operator creates.

use serde_json::Value;

use crate::cluster::{ClusterError, StoreName};
use crate::connection::api_server::name_of;
use crate::output::print_info;

/// The shards after shard 0 that run while the store runs.
pub(super) fn further(store: &Value, id: &StoreName) -> Vec<StoreName> {
    let status = &store["status"]["shards"];
    let numbers = 1..status["active"].as_u64().unwrap_or(1);
    let is_active = |shard: &&Value| shard["number"].as_u64().is_some_and(|number| numbers.contains(&number));
    let names =
        status["stores"].as_array().into_iter().flatten().filter(is_active).filter_map(|it| it["name"].as_str());
    names.map(|name| StoreName { namespace: id.namespace.clone(), name: name.to_owned() }).collect()
}

/// The number and the KvsStore of each shard that has volumes, also if it is emptied. A store without shards is shard 0.
pub(super) fn all(store: &Value) -> Vec<(u32, String)> {
    let listed = store["status"]["shards"]["stores"].as_array().into_iter().flatten();
    let shard = |it: &Value| Some((u32::try_from(it["number"].as_u64()?).ok()?, it["name"].as_str()?.to_owned()));
    [(0, name_of(store).to_owned())]
        .into_iter()
        .chain(listed.filter_map(shard).filter(|(number, _)| *number > 0))
        .collect()
}

/// Fails for a further shard, for a command that applies to a whole store.
pub(super) fn require_whole(store: &Value, id: &StoreName) -> Result<(), ClusterError> {
    let Some(whole) = store["spec"]["shardOf"]["name"].as_str() else { return Ok(()) };
    let cause =
        format!("{id} is one shard of the store {whole}; run this command for {whole}, which covers all shards");
    Err(ClusterError::WrongState(cause))
}

/// Tells the user that a command for the members of one group leaves out the further shards.
pub(super) fn note_first_only(store: &Value, id: &StoreName) {
    let names: Vec<String> = further(store, id).into_iter().map(|shard| shard.name).collect();
    if !names.is_empty() {
        print_info(&format!(
            "this covers only shard 0 of {id}; for another shard, give its name: {}",
            names.join(", ")
        ));
    }
}

/// The lines of `status` about shards.
pub(super) fn lines(store: &Value) -> Vec<String> {
    let status = &store["status"]["shards"];
    let line = |shard: &Value| {
        let state = match shard["ready"] == true {
            _ if shard["number"].as_u64() >= status["active"].as_u64() => "emptied and hibernated",
            true => "ready",
            false => "not ready or not up to date",
        };
        format!("shard    {} {state}, {} slots", shard["name"].as_str().unwrap_or("-"), shard["slots"])
    };
    let whole = store["spec"]["shardOf"]["name"].as_str();
    let whole = whole.map(|whole| format!("shard    {} of the store {whole}", store["spec"]["shardOf"]["number"]));
    status["stores"].as_array().into_iter().flatten().map(line).chain(whole).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_hibernated_shard_is_listed_but_not_examined() {
        let shard = |number, name, slots| json!({"number": number, "name": name, "slots": slots, "ready": number == 0});
        let stores = [shard(0, "orders", 8192), shard(1, "orders-s1", 8192), shard(2, "orders-s2", 0)];
        let store = json!({"status": {"shards": {"count": 2, "active": 2, "stores": stores}}});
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

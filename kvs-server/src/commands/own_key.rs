//! Reads a key that a store keeps for itself. Only a program may name such a key.

use kvs_engine::Backend;
use kvs_engine::moving::SHARD_KEY;
use kvs_protocol::shards::Slots;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::program;
use crate::error::ServerError;

/// The part of a shard's record that says which keys are its own.
#[derive(Deserialize)]
struct Owned {
    slots: Slots,
}

/// The value of a stored key; `None` if the key is missing.
pub(super) fn read_value(store: &dyn Backend, key: Vec<u8>) -> Result<Option<Vec<u8>>, ServerError> {
    Ok(program::read(store, None, move |draft| draft.get(&key))?.map(|held| held.value))
}

/// The JSON under a stored key; `None` if the key is missing.
pub(super) fn read_json<T: DeserializeOwned>(store: &dyn Backend, key: Vec<u8>) -> Result<Option<T>, ServerError> {
    let Some(text) = read_value(store, key)? else { return Ok(None) };
    serde_json::from_slice(&text).map_err(|error| ServerError::io("cannot read a record of the store", error.into()))
}

/// The slots that a store owns. A key in another slot is a copy that a slot migration has not completed or removed.
pub(super) fn owned_slots(store: &dyn Backend) -> Result<Slots, ServerError> {
    Ok(read_json(store, SHARD_KEY.to_vec())?.map_or_else(Slots::all, |Owned { slots }| slots))
}

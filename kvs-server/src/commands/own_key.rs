//! Reads a key that a store keeps for itself. Only a program may name such a key.

use std::borrow::Cow;
use std::sync::mpsc;

use kvs_engine::{Backend, Completion, Draft, Error, Outcome, Program, Work};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use crate::error::ServerError;

/// The JSON under a stored key; `None` if the key is missing.
pub(super) fn read_json<T: DeserializeOwned>(store: &dyn Backend, key: Vec<u8>) -> Result<Option<T>, ServerError> {
    let (sender, receiver) = mpsc::channel();
    store.enqueue(Work::Program(Box::new(Read(key))), Completion::call(move |result| drop(sender.send(result))));
    store.kick();
    let Outcome::Value(Some(text)) = receiver.recv().map_err(|_| Error::Closed)?? else { return Ok(None) };
    serde_json::from_slice(&text).map_err(|error| ServerError::io("cannot read a record of the store", error.into()))
}

struct Read(Vec<u8>);

impl Program for Read {
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        None
    }

    fn is_read_only(&self) -> bool {
        true
    }

    fn run(&self, draft: &mut Draft<'_>) -> kvs_engine::Result<Outcome> {
        Ok(Outcome::Value(draft.get(&self.0)?.map(|held| held.value)))
    }

    /// A command opens no replicated store, so this program is never sent.
    fn to_json(&self) -> Box<RawValue> {
        RawValue::NULL.to_owned()
    }
}

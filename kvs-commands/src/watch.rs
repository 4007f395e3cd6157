//! Defines `WatchedKey`, and the line in which a leader answers the `WATCH` of a member. The line has the version of each
//! key, and then the [stamp](kvs_engine::stamps) of each key.

use crate::args::Args;
use crate::draft::Draft;
use crate::value::{Result, Value};

/// A key as `WATCH` has found it.
#[derive(Debug)]
pub struct WatchedKey {
    /// The stored key.
    pub key: Vec<u8>,
    /// A hash of the key's content.
    pub version: u64,
    /// Any write with a later stamp aborts the transaction.
    pub stamp: u64,
}

/// `WATCH` on the leader of a group.
pub(crate) fn on_leader(draft: &mut Draft, args: Args) -> Result<Value> {
    let mut versions = Vec::new();
    let mut stamps = Vec::new();
    for key in args.keys() {
        stamps.push(draft.watch(&key)?.to_string());
        versions.push(draft.version(&key)?.to_string());
    }
    Ok(Value::Status([versions, stamps].concat().join(" ").into()))
}

/// Reads the encoded reply of [`on_leader`] for these keys.
pub(crate) fn read_reply(reply: &[u8], keys: Vec<Vec<u8>>) -> Option<Vec<WatchedKey>> {
    let line = str::from_utf8(reply).ok()?.strip_prefix('+')?;
    let numbers: Vec<u64> = line.split_ascii_whitespace().map(|number| number.parse().ok()).collect::<Option<_>>()?;
    let (versions, stamps) = numbers.split_at_checked(keys.len())?;

    let mut watched = Vec::new();
    for (position, key) in keys.into_iter().enumerate() {
        let stamp = *stamps.get(position)?;
        watched.push(WatchedKey { key, version: versions[position], stamp });
    }
    Some(watched)
}

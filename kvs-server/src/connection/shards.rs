//! Checks the field `shard` of a JSON request.
//!
//! Invariant: in a store with several shards, a request about all keys runs only if it names this server's shard. So a
//! client without support for shards never takes one shard for the whole store.

use kvs_commands::Shards;
use kvs_protocol::refusal::Refusal;
use kvs_protocol::{ErrorCode, Verb, WireError};

/// Refuses a request that names another shard, or that must name a shard and does not. A store without shards is
/// shard 0.
#[inline]
pub(super) fn check(verb: &Verb, named: Option<u32>, shards: Option<&Shards>) -> Result<(), WireError> {
    let Some(named) = named else {
        if verb.covers_shard() && shards.is_some_and(Shards::is_split) {
            return Err(WireError::refused(ErrorCode::InvalidRequest, Refusal::NeedsShard, ""));
        }
        return Ok(());
    };

    let own = shards.map_or(0, |shards| shards.status().number);
    if own != named {
        let message = format!("this server is in shard {own}, not in shard {named}; check the address");
        return Err(WireError::new(ErrorCode::InvalidRequest, message));
    }
    Ok(())
}

//! Checks the field `shard` of a JSON request.
//!
//! Invariant: in a store with several shards, a request about all keys runs only if it names this server's shard. So a
//! client without support for shards never takes one shard for the whole store.

use kvs_commands::{Request, Shards};
use kvs_protocol::refusal::Refusal;
use kvs_protocol::{ErrorCode, WireError};

use crate::responses::pending::Task;

/// Refuses a request that names another shard, or that must name a shard and does not. A store without shards is
/// shard 0.
#[inline]
pub(super) fn check(task: &Task, named: Option<u32>, shards: Option<&Shards>) -> Result<(), WireError> {
    let covers_shard = || !matches!(task, Task::Run(Request::Verb(verb, _)) if !verb.covers_shard());
    let message = match named {
        None if shards.is_some_and(|shards| covers_shard() && shards.is_split()) => {
            Refusal::NeedsShard.opening().to_owned()
        }
        None => return Ok(()),
        Some(named) => match shards.map_or(0, |shards| shards.status().number) {
            own if own == named => return Ok(()),
            own => format!("this server is in shard {own}, not in shard {named}; check the address"),
        },
    };
    Err(WireError::new(ErrorCode::InvalidRequest, message))
}

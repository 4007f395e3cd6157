//! Finds the jobs that a store holds outside their queues. An RDB file has their keys, but Redis does not return them.

use kvs_engine::collection::Hash;
use kvs_engine::database::{DATABASES, stored_key};
use kvs_engine::{Draft, Error};
use kvs_protocol::queues::{HOLD_INDEX, held_key};

use super::shard::Shard;
use crate::commands::program;
use crate::error::ServerError;

/// Describes the loss if a queue with this prefix has held jobs.
pub(super) fn find(shards: &[Shard], prefix: &[u8]) -> Result<Option<String>, ServerError> {
    for shard in shards {
        for database in 0..DATABASES {
            let queues = program::read(&*shard.store, None, move |draft| queues_with_holds(draft, database))?;
            if let Some(queue) = queues.iter().find(|queue| queue.starts_with(prefix)) {
                return Ok(Some(format!(
                    "queues such as '{}' of database {database} have held jobs, which Redis does not return; stop the \
                     workers, wait until the jobs have returned to their queues, and make a new backup",
                    queue.escape_ascii()
                )));
            }
        }
    }
    Ok(None)
}

fn queues_with_holds(draft: &mut Draft<'_>, database: u8) -> kvs_engine::Result<Vec<Vec<u8>>> {
    let listed = match Hash::open(draft, &stored_key(database, HOLD_INDEX)) {
        Ok(mut index) => index.fields(index.ranks())?,
        Err(Error::WrongType) => Vec::new(),
        Err(error) => return Err(error),
    };

    // A queue stays in the index for some seconds after its last hold.
    let mut queues = Vec::new();
    for queue in listed {
        if draft.peek(&stored_key(database, &held_key(&queue)))?.is_some() {
            queues.push(queue);
        }
    }
    Ok(queues)
}

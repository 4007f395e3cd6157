//! Finds the jobs that a store holds outside their queues while they are on their way to a worker. A copy of a prefix
//! lacks their keys, and neither Redis nor a store with shards returns them.

use kvs_objects::archive::changes::counted;
use kvs_protocol::queues::{HOLD_INDEX, held_key, queue_of_held};
use kvs_protocol::refusal::Refusal;

use super::collection::{Endpoint, Kind, Part, for_each_key};
use super::losses::Finding;
use crate::arguments::Loss;
use crate::connection::redis::Reply;
use crate::error::Error;
use crate::escape::excerpt;

/// Why a copy of a prefix loses held jobs.
pub(super) const OUTSIDE_PREFIX: &str = "--prefix leaves held jobs out";
/// Why a copy into Redis loses them.
pub(super) const IN_REDIS: &str = "Redis does not return held jobs";
const ADVICE: &str = "stop the workers, wait until the jobs have returned to their queues, and copy again";

/// The loss, if a part that goes into a store with shards has held jobs.
pub(super) fn lost_in_shards(part: &Part) -> Option<Finding> {
    let queue = excerpt(queue_of_held(&part.key).filter(|_| part.kind == Kind::Hash)?);
    Some((
        Loss::HeldJobs,
        format!("a store with shards does not return held jobs, such as those of '{queue}'; {ADVICE}"),
    ))
}

/// The loss, if a queue with this prefix has held jobs in a database. `cause` says why the copy loses them.
pub(super) async fn find(
    source: &mut impl Endpoint,
    database: u32,
    prefix: &[u8],
    cause: &str,
) -> Result<Option<Finding>, Error> {
    let mut queues = queues(source, database).await?;
    queues.retain(|queue| queue.starts_with(prefix));

    let keys = Vec::from_iter(queues.iter().map(|queue| held_key(queue)));
    let lengths = for_each_key(source, database, b"HLEN", &keys).await?;
    let counts = Vec::from_iter(lengths.iter().map(|length| length.count().unwrap_or(0) as u64));
    let Some(first) = counts.iter().position(|jobs| *jobs > 0) else { return Ok(None) };

    let jobs = counted(counts.iter().sum(), "held job");
    let queue = excerpt(&queues[first]);
    Ok(Some((
        Loss::HeldJobs,
        format!("database {database} had {jobs}, of queues such as '{queue}', and {cause}; {ADVICE}"),
    )))
}

/// The queues of a database that may have held jobs.
async fn queues(source: &mut impl Endpoint, database: u32) -> Result<Vec<Vec<u8>>, Error> {
    let names = |reply: Option<Reply>| {
        reply.and_then(Reply::into_array).unwrap_or_default().into_iter().filter_map(Reply::into_bytes)
    };

    // Redis has no holds, so it does not matter that its permissions or its cluster may refuse this key.
    let index = source.send(database, &[vec![b"HKEYS".to_vec(), HOLD_INDEX.to_vec()]]).await?.pop();
    if !index.as_ref().and_then(Reply::error).is_some_and(|text| Refusal::Rule.is_quoted_in(text)) {
        return Ok(names(index).collect());
    }

    // A token with `keys` can't read the index, but it finds the holds of its own queues.
    let held = source.send(database, &[vec![b"KEYS".to_vec(), held_key(b"*")]]).await?.pop();
    Ok(names(held).filter_map(|key| queue_of_held(&key).map(<[u8]>::to_vec)).collect())
}

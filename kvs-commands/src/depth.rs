//! Measures a queue of any type for the metrics, with a command that clients can't send.
//!
//! Invariant: a measurement visits no elements, so its time does not grow with the queue.

use kvs_engine::collection::Stream;
use kvs_engine::{Kind, Outcome};
use serde::{Deserialize, Serialize};

use crate::args::{Args, ONE_KEY};
use crate::draft::Draft;
use crate::encoding::unwrap;
use crate::row::{READ, Row, row};
use crate::value::{Result, Value};

/// Clients create groups, and each has two series. So a stream with more groups has only its length.
const MAX_GROUPS: u64 = 32;
/// A group with a longer name is left out.
const MAX_GROUP_NAME_BYTES: usize = 256;

pub(crate) const DEPTH: &Row = &row("depth key", 2, READ, ONE_KEY, depth, "Measures a queue.");

/// How much work waits in a key.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Depth {
    /// The number of elements: 0 for a missing key, and `None` for a string.
    pub length: Option<u64>,
    /// The consumer groups of a stream.
    pub groups: Vec<GroupDepth>,
}

/// How much work waits for a consumer group.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct GroupDepth {
    /// The name of the group.
    pub name: Vec<u8>,
    /// The entries that were delivered, but not acknowledged.
    pub pending: u64,
    /// The entries that were not yet delivered.
    pub lag: u64,
}

impl Depth {
    /// The result of the [batch](Self::batch) that measures a key; `None` if it has failed.
    #[must_use]
    pub fn of(outcome: Outcome) -> Option<Self> {
        serde_json::from_slice(unwrap(outcome).ok()?.strip_prefix(b"+")?).ok()
    }
}

/// `DEPTH key`. The reply is a status with a [`Depth`] in JSON.
fn depth(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let (key, mut groups) = (args.key(), Vec::new());
    let length = match draft.kind(&key)? {
        None => Some(0),
        Some(Kind::String) => None,
        Some(Kind::Hash) => Some(draft.hash(&key)?.len()),
        Some(Kind::List) => Some(draft.list(&key)?.len()),
        Some(Kind::Set) => Some(draft.set(&key)?.len()),
        Some(Kind::SortedSet) => Some(draft.sorted_set(&key)?.len()),
        Some(Kind::Stream) => {
            let mut stream = draft.stream(&key)?;
            groups = groups_of(&mut stream)?;
            Some(stream.len())
        }
    };
    Ok(Value::Status(serde_json::to_string(&Depth { length, groups }).expect("numbers have a JSON form").into()))
}

fn groups_of(stream: &mut Stream) -> Result<Vec<GroupDepth>> {
    if stream.groups().len()? > MAX_GROUPS {
        return Ok(Vec::new());
    }
    let groups = stream.groups().all()?.into_iter().filter(|(name, _)| name.len() <= MAX_GROUP_NAME_BYTES);
    let depths = groups.map(|(name, group)| {
        let pending = stream.groups().count_pending(&name, None)?;
        Ok(GroupDepth { name, pending, lag: stream.len() - stream.count_below(group.last_id, true)? })
    });
    depths.collect()
}

//! Measures a queue of any type for the metrics, with a command that clients can't send.
//!
//! Invariant: a measurement visits at most two elements, so its time does not grow with the queue.

use std::time::Instant;

use crate::result::reply_of;
use kvs_engine::collection::Stream;
use kvs_engine::{Kind, Outcome};
use serde::{Deserialize, Serialize};

use crate::args::{Args, Key, ONE_KEY};
use crate::draft::Draft;
use crate::holds::has_waiting_jobs;
use crate::queue_ages::Backlog;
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
    /// `None` if the key is missing, or has no jobs that wait for a worker.
    #[serde(default)]
    pub backlog: Option<Backlog>,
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
        serde_json::from_slice(reply_of(outcome).ok()?.strip_prefix(b"+")?).ok()
    }
}

/// `DEPTH key`. The reply is a status with a [`Depth`] in JSON.
fn depth(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let key = args.key();
    let mut depth = match draft.kind(&key)? {
        None => Depth { length: Some(0), ..Depth::default() },
        Some(Kind::String) => Depth::default(),
        Some(Kind::Hash) => Depth { length: Some(draft.hash(&key)?.len()), ..Depth::default() },
        Some(Kind::Set) => Depth { length: Some(draft.set(&key)?.len()), ..Depth::default() },
        Some(kind @ (Kind::List | Kind::SortedSet)) => of_sequence(draft, &key, kind)?,
        Some(Kind::Stream) => of_stream(&mut draft.stream(&key)?)?,
    };

    if let Some(backlog) = &mut depth.backlog {
        draft.scripts.queue_ages.add_times(key.stored(), backlog, Instant::now());
    }
    Ok(Value::Status(serde_json::to_string(&depth).expect("numbers have a JSON form").into()))
}

fn of_sequence(draft: &mut Draft, key: &Key, kind: Kind) -> Result<Depth> {
    let length = if kind == Kind::List { draft.list(key)?.len() } else { draft.sorted_set(key)?.len() };
    if !has_waiting_jobs(key.name(), kind) {
        return Ok(Depth { length: Some(length), ..Depth::default() });
    }

    let mut ends = Vec::new();
    for ranks in [0..1, length - 1..length] {
        match kind {
            Kind::List => ends.extend(draft.list(key)?.range(ranks)?),
            _ => ends.extend(draft.sorted_set(key)?.range(ranks)?.into_iter().map(|(member, _)| member)),
        }
    }
    let backlog = Backlog::new(Some((draft.version(key)?, length)), ends);
    Ok(Depth { length: Some(length), groups: Vec::new(), backlog: Some(backlog) })
}

fn of_stream(stream: &mut Stream) -> Result<Depth> {
    let (mut groups, mut fronts) = (Vec::new(), Vec::new());
    let all = if stream.groups().len()? > MAX_GROUPS { Vec::new() } else { stream.groups().all()? };
    for (name, group) in all.into_iter().filter(|(name, _)| name.len() <= MAX_GROUP_NAME_BYTES) {
        let pending = stream.groups().count_pending(&name, None)?;
        let lag = stream.len() - stream.count_below(group.last_id, true)?;
        if lag > 0 {
            fronts.push((name.clone(), group.last_id));
        }
        groups.push(GroupDepth { name, pending, lag });
    }

    let backlog = (!groups.is_empty()).then(|| Backlog::new(None, fronts));
    Ok(Depth { length: Some(stream.len()), groups, backlog })
}

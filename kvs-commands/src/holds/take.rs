//! Holds the job that a command has taken: the element of `BLPOP` or `BRPOP`, or that of a script that *fetches*. Such a
//! script declares one key, removes the lowest member of that key with `ZREM`, and makes this member its whole reply.
//! The receipt travels to the client's member beside the reply.

use kvs_engine::database::{split, stored_key};
use kvs_engine::{Hold, Outcome};
use kvs_protocol::resp::Version;
use kvs_protocol::resp::write::{write_array, write_bulk};

use super::layout::{INDEX, Place, Queue, Receipt};
use super::libraries;
use crate::args::Key;
use crate::command::Command;
use crate::draft::Draft;
use crate::encoding::to_outcome;
use crate::rights::UNLIMITED;
use crate::row::QueueUse;
use crate::value::{Result, Value};

impl Command {
    /// Whether the command is a blocking pop, or a script that may fetch.
    #[inline]
    #[must_use]
    pub fn may_take_job(&self) -> bool {
        if self.row.runs_script() {
            return self.row.is_write() && self.key_positions().count() == 1;
        }
        matches!(self.row.queue_use, Some(QueueUse::PopLeft | QueueUse::PopRight))
    }

    /// Asks for a hold of the job that the command [may take](Self::may_take_job), if it comes from a key that
    /// `is_named`, or if the server `holds_by_default` and the job is that of a known library. Returns whether it has asked.
    pub fn ask_for_hold(
        &mut self,
        holds_by_default: bool,
        is_named: impl Fn(u8, &[u8]) -> bool,
        id: impl FnOnce() -> u64,
    ) -> bool {
        debug_assert!(self.may_take_job(), "other commands get no hold");
        let mut queues: Vec<_> = self.key_positions().filter(|at| is_named(self.database, self.word(*at))).collect();
        if holds_by_default {
            queues.extend(libraries::queues(self));
            queues.sort_unstable();
            queues.dedup();
        }

        self.hold = (!queues.is_empty()).then(|| Box::new(Hold { id: id(), queues }));
        self.hold.is_some()
    }

    /// The same command, which takes its job without a hold.
    #[must_use]
    pub fn without_hold(&self) -> Self {
        let mut command = self.clone();
        command.hold = None;
        command
    }

    /// Whether the encoded reply of a pop has a job for which a hold was asked.
    pub fn has_popped_from_queue(&self, reply: &[u8]) -> bool {
        queues(self).any(|queue| {
            let mut start = Vec::new();
            write_array(&mut start, 2);
            write_bulk(&mut start, &queue.name);
            reply.starts_with(&start)
        })
    }
}

impl Receipt {
    /// Takes the receipt out of the outcome of a command, and leaves the reply.
    pub fn split_off(outcome: &mut Outcome) -> Option<Self> {
        use Outcome::{All, Done, Value};
        let All(parts) = outcome else { return None };
        let [Ok(reply), Ok(Value(Some(key))), Ok(Value(Some(field)))] = &mut parts[..] else { return None };
        let (database, name) = split(key);
        let queue = Queue { database, name: name.to_vec() };
        let receipt = Self { queue, field: String::from_utf8_lossy(field).into_owned() };
        *outcome = std::mem::replace(reply, Done);
        Some(receipt)
    }

    fn attach_to(self, reply: Outcome) -> Outcome {
        let key = stored_key(self.queue.database, &self.queue.name).into_owned();
        Outcome::All([reply, Outcome::Value(Some(key)), Outcome::Value(Some(self.field.into()))].map(Ok).into())
    }
}

/// The stored keys that a command's hold may change.
pub(crate) fn further_keys(command: &Command) -> impl Iterator<Item = Vec<u8>> {
    let names = queues(command).map(|queue| queue.held()).chain(command.hold.iter().map(|_| INDEX.to_vec()));
    names.map(|name| stored_key(command.database, &name).into_owned())
}

/// The outcome of a command that has run. If it has taken a job, holds that job first.
pub(crate) fn finish(command: &Command, result: Result<Value>, draft: &mut Draft, version: Version) -> Outcome {
    let (Some(Hold { id, .. }), Ok(reply)) = (command.hold.as_deref(), &result) else {
        return to_outcome(result, version);
    };
    // If a client has used the name of the hash for another type, the worker still gets its job.
    match draft.atomically(|draft| hold(command, *id, reply, draft)) {
        Ok(Some(receipt)) => receipt.attach_to(to_outcome(result, version)),
        Ok(None) | Err(_) => to_outcome(result, version),
    }
}

fn hold(command: &Command, id: u64, reply: &Value, draft: &mut Draft) -> Result<Option<Receipt>> {
    // A member that has not restarted with the settings of the shards still asks for holds.
    if draft.scripts.is_split() {
        return Ok(None);
    }
    let taken =
        if command.row.runs_script() { removed_job(command, reply, draft)? } else { popped_job(command, reply) };
    let Some(Job { queue, content, place }) = taken else { return Ok(None) };
    let receipt = Receipt::new(queue, draft.now(), id, content, place);
    let queue = &receipt.queue;

    // The index belongs to the server, and no token with `keys` permits it.
    draft.rights = &UNLIMITED;
    draft.may_use_reserve(true);
    draft.hash(&Key::new(queue.database, &queue.held()))?.insert(receipt.field.as_bytes(), content)?;
    let mut index = draft.hash(&Key::new(queue.database, INDEX))?;
    if index.get(&queue.name)?.is_none() {
        index.insert(&queue.name, b"0")?;
    }
    Ok(Some(receipt))
}

struct Job<'a> {
    queue: Queue,
    content: &'a [u8],
    place: Place,
}

fn popped_job<'a>(command: &Command, reply: &'a Value) -> Option<Job<'a>> {
    let Value::Array(items) = reply else { return None };
    let [Value::Bytes(name), Value::Bytes(content)] = &items[..] else { return None };
    let place = if command.row.queue_use == Some(QueueUse::PopRight) { Place::Right } else { Place::Left };
    Some(Job { queue: queues(command).find(|queue| queue.name == *name)?, content, place })
}

fn removed_job<'a>(command: &Command, reply: &'a Value, draft: &mut Draft) -> Result<Option<Job<'a>>> {
    let (Value::Bytes(content), Some(removed)) = (reply, draft.taken.and_then(|taken| taken.members.as_ref())) else {
        return Ok(None);
    };
    let Some(queue) = queues(command).next() else { return Ok(None) };
    let key = Key::new(queue.database, &queue.name);
    let found = removed.take().into_iter().find(|it| it.member == *content && it.stored_key == key.stored());
    let Some(found) = found else { return Ok(None) };

    let is_added_again = draft.sorted_set(&key)?.score(content)?.is_some();
    Ok((!is_added_again).then_some(Job { queue, content, place: Place::Score(found.score) }))
}

/// The keys of a command for which a hold was asked.
fn queues(command: &Command) -> impl Iterator<Item = Queue> {
    let is_asked = |hold: &Hold, position| hold.queues.binary_search(&position).is_ok();
    let positions =
        command.hold.iter().flat_map(move |hold| command.key_positions().filter(move |at| is_asked(hold, *at)));
    positions.map(|position| Queue { database: command.database, name: command.word(position).to_vec() })
}

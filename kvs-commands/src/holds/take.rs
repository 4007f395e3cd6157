//! Holds the job that a command has taken: the single element of a pop, or that of a script that *fetches*. Such a
//! script declares one key, removes the lowest member of that key with `ZREM`, and makes this member its whole reply.
//! The receipt travels to the client's member beside the reply.

use std::borrow::Cow;

use crate::result::CommandResult;
use kvs_engine::Kind;
use kvs_engine::database::stored_key;
use kvs_protocol::forwarded::Hold;
use kvs_protocol::queues::held_key;
use kvs_protocol::resp::Version;

use super::layout::{INDEX, Place, Queue, Receipt};
use super::libraries;
use crate::args::Key;
use crate::command::Command;
use crate::draft::Draft;
use crate::encoding::encode_result;
use crate::rights::UNLIMITED;
use crate::row::QueueUse;
use crate::value::{Failure, Result, Value};

impl Command {
    /// Whether the command pops one element, or is a script that may fetch.
    #[inline]
    #[must_use]
    pub fn may_take_job(&self) -> bool {
        match self.row.queue_use {
            None => self.row.runs_script() && self.row.is_write() && self.key_positions().count() == 1,
            Some(QueueUse::Push) => false,
            Some(_) if self.may_block() => true,
            Some(QueueUse::PopLowest) => matches!(self.words()[..], [_, _] | [_, _, b"1"]),
            Some(QueueUse::PopLeft | QueueUse::PopRight) => self.words().len() == 2,
        }
    }

    /// Whether the command is a pop, and not a script.
    #[must_use]
    pub fn is_pop(&self) -> bool {
        self.row.queue_use.is_some_and(|queue_use| queue_use != QueueUse::Push)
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
        let is_named =
            |at: &usize| is_named(self.database, self.word(*at)) && libraries::fits_name(self, self.word(*at));
        let mut queues: Vec<_> = self.key_positions().filter(is_named).collect();
        if holds_by_default {
            libraries::add_queues(self, &mut queues);
            queues.sort_unstable();
            queues.dedup();
        }
        queues.retain(|at| !libraries::has_tokens(self.word(*at)));

        let is_open = |at| queues.binary_search(&at).is_err() && may_recognize(self, self.word(at));
        let recognizes = holds_by_default && self.key_positions().any(is_open);
        self.hold = (recognizes || !queues.is_empty()).then(|| Box::new(Hold { id: id(), queues, recognizes }));
        self.hold.is_some()
    }

    /// The same command, which takes its job without a hold.
    #[must_use]
    pub fn without_hold(&self) -> Self {
        let mut command = self.clone();
        command.hold = None;
        command
    }

    /// Whether a hold was asked for each element of this key.
    pub(super) fn holds_all_of(&self, key: &[u8]) -> bool {
        let is_asked = |hold: &Hold, position| hold.queues.binary_search(&position).is_ok();
        self.hold
            .as_deref()
            .is_some_and(|hold| self.key_positions().any(|at| self.word(at) == key && is_asked(hold, at)))
    }
}

fn may_recognize(command: &Command, key: &[u8]) -> bool {
    libraries::may_take_unusual_job(command, key) && !libraries::has_tokens(key)
}

/// Adds the stored keys that a command's hold may read or change.
pub(crate) fn add_further_keys(command: &Command, hold: &Hold, keys: &mut Vec<Cow<'_, [u8]>>) {
    let stored = |name: Vec<u8>| match stored_key(command.database, &name) {
        Cow::Borrowed(_) => Cow::Owned(name),
        Cow::Owned(key) => Cow::Owned(key),
    };
    keys.push(stored_key(command.database, INDEX));
    for position in command.key_positions() {
        let key = command.word(position);
        keys.push(stored(held_key(key)));
        if hold.queues.binary_search(&position).is_err() {
            keys.extend(libraries::worker_sets(command, key).map(stored));
        }
    }
}

/// The result of a command that has run. If it has taken a job, holds that job first.
pub(crate) fn finish(command: &Command, result: Result<Value>, draft: &mut Draft, version: Version) -> CommandResult {
    let (Some(hold), Ok(reply)) = (command.hold.as_deref(), &result) else { return encode_result(result, version) };
    let Ok(Some(job)) = job_of(command, hold, reply, draft) else { return encode_result(result, version) };

    // If a client has used the name of the hash for its own data, the worker still gets its job.
    match (draft.atomically(|draft| keep(job, hold.id, draft)), encode_result(result, version)) {
        (Ok(Receipt { queue, field }), CommandResult::Reply(reply)) => {
            CommandResult::Held { reply, queue: stored_key(queue.database, &queue.name).into_owned(), field }
        }
        (_, result) => result,
    }
}

/// The job that a command has taken; `None` if it has found nothing, or another kind of element.
fn job_of<'a>(command: &'a Command, hold: &Hold, reply: &'a Value, draft: &mut Draft) -> Result<Option<Job<'a>>> {
    // A member that has not restarted with the settings of the shards still asks for holds.
    if draft.scripts.is_split() {
        return Ok(None);
    }
    let taken = if command.is_pop() { popped_element(command, reply) } else { removed_member(command, reply, draft)? };
    let Some(job) = taken else { return Ok(None) };

    let is_job = command.holds_all_of(job.queue) || hold.recognizes && is_recognized(command, &job, draft)?;
    Ok(is_job.then_some(job))
}

/// Whether an element from a key with an unusual name is the job of a library.
fn is_recognized(command: &Command, job: &Job, draft: &mut Draft) -> Result<bool> {
    if !may_recognize(command, job.queue) {
        return Ok(false);
    }
    if libraries::is_job(command, job.content) {
        return Ok(true);
    }
    for workers in libraries::worker_sets(command, job.queue) {
        if draft.kind_of(job.database, &workers)? == Some(Kind::Set) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn keep(Job { database, queue, content, place }: Job, id: u64, draft: &mut Draft) -> Result<Receipt> {
    let receipt = Receipt::new(Queue { database, name: queue.to_vec() }, draft.now(), id, content, place);
    let queue = &receipt.queue;

    // The index belongs to the server, and no token with `keys` permits it.
    draft.rights = &UNLIMITED;
    draft.may_use_reserve(true);
    let mut index = draft.hash(&Key::new(queue.database, INDEX))?;
    let is_first = index.get(&queue.name)?.is_none();
    if is_first {
        index.insert(&queue.name, b"0")?;
    }

    let mut held = draft.hash(&Key::new(queue.database, &queue.held()))?;
    if is_first && held.fields(0..held.len().min(1))?.iter().any(|field| Place::of(field).is_none()) {
        return Err(Failure::invalid("the hash belongs to a client"));
    }
    held.insert(receipt.field.as_bytes(), content)?;
    Ok(receipt)
}

struct Job<'a> {
    database: u8,
    queue: &'a [u8],
    content: &'a [u8],
    place: Place,
}

fn popped_element<'a>(command: &'a Command, reply: &'a Value) -> Option<Job<'a>> {
    use Value::{Array, Bytes, Double, Pairs};
    let end = if command.row.queue_use == Some(QueueUse::PopRight) { Place::Right } else { Place::Left };
    let only_key = command.word(1);

    let (queue, content, place) = match reply {
        Bytes(content) => (only_key, content, end),
        Array(items) => match &items[..] {
            [Bytes(key), Bytes(content)] => (&key[..], content, end),
            [Bytes(key), Bytes(content), Double(score)] => (&key[..], content, Place::Score(*score)),
            [Bytes(content), Double(score)] => (only_key, content, Place::Score(*score)),
            _ => return None,
        },
        Pairs(pairs) if let [(Bytes(content), Double(score))] = &pairs[..] => (only_key, content, Place::Score(*score)),
        _ => return None,
    };
    Some(Job { database: command.database, queue, content, place })
}

fn removed_member<'a>(command: &'a Command, reply: &'a Value, draft: &mut Draft) -> Result<Option<Job<'a>>> {
    let (Value::Bytes(content), Some(removed)) = (reply, draft.taken.and_then(|taken| taken.members.as_ref())) else {
        return Ok(None);
    };
    let Some(queue) = command.key_positions().next().map(|position| command.word(position)) else { return Ok(None) };
    let key = Key::new(command.database, queue);
    let found = removed.take().into_iter().find(|it| it.member == *content && it.stored_key == key.stored());
    let Some(found) = found else { return Ok(None) };

    let is_added_again = draft.sorted_set(&key)?.score(content)?.is_some();
    let job = Job { database: command.database, queue, content, place: Place::Score(found.score) };
    Ok((!is_added_again).then_some(job))
}

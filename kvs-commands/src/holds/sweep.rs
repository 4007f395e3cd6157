//! Lists holds and returns their jobs, with commands that clients can't send.

use crate::result::reply_of;
use kvs_engine::{Kind, Outcome};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::layout::{INDEX, IndexEntry, Place, Queue, Receipt};
use super::libraries::Namespaced;
use super::record::Record;
use crate::args::{Args, Key, Keys, NO_KEY};
use crate::draft::Draft;
use crate::row::{READ, REMOVE, Row, row};
use crate::value::{Failure, OK, Result, Value};

/// Other requests wait while a page is read.
const QUEUES_OF_PAGE: usize = 64;
/// A page has at most this many holds of one queue. The others show when these have ended.
const HOLDS_OF_QUEUE: u64 = 10_000;
/// A page shows whether RQ has started a job for at most this many holds of one queue.
const RECORDS_OF_QUEUE: usize = 256;
const COMPUTED: Keys = NO_KEY.and_computed();

pub(crate) const LIST_HOLDS: &Row = &row("listholds cursor", 2, READ, COMPUTED, list_holds, "Lists holds.");
pub(crate) const RETURN_HOLD: &Row =
    &row("returnhold key field abandons", 4, REMOVE, COMPUTED, return_hold, "Returns a held job.");
pub(crate) const INDEX_QUEUE: &Row =
    &row("indexqueue key", 2, REMOVE, COMPUTED, index_queue, "Updates a queue's entry in the index of holds.");

/// Some of the queues in the index of a database.
#[derive(Debug, Serialize, Deserialize)]
pub struct Page {
    /// The holds of each queue.
    pub queues: Vec<Holds>,
    /// The cursor of the next page; 0 after the last one.
    pub next: u64,
}

/// The holds of one queue.
#[derive(Debug, Serialize, Deserialize)]
pub struct Holds {
    /// The queue.
    pub queue: Queue,
    fields: Vec<String>,
    /// The fields of the jobs whose [`Record`] shows their start.
    #[serde(default)]
    started: Vec<String>,
    /// The number of jobs that are held.
    pub held: u64,
    /// The number of jobs that have returned since the queue has entered the index.
    pub returned: u64,
    /// The number of jobs that no longer return.
    pub abandoned: u64,
    /// See [`IndexEntry::has_own_abandoned`].
    #[serde(default)]
    has_own_abandoned: bool,
}

/// What has become of a job that was due to return.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fate {
    /// Its hold had ended meanwhile, or its worker has recorded it.
    Confirmed,
    /// It is in its queue again.
    Returned,
    /// It is in the [key of abandoned jobs](Queue::abandoned).
    Abandoned,
}

impl Page {
    /// Reads the outcome of [`Batch::list_holds`](crate::Batch::list_holds).
    ///
    /// # Errors
    /// The error of the command.
    pub fn of(outcome: Outcome) -> Result<Self> {
        from_reply(outcome)
    }
}

impl Fate {
    /// Reads the outcome of [`Batch::return_hold`](crate::Batch::return_hold).
    ///
    /// # Errors
    /// The error of the command.
    pub fn of(outcome: Outcome) -> Result<Self> {
        from_reply(outcome)
    }
}

impl Holds {
    /// One receipt for each listed hold.
    pub fn receipts(&self) -> impl Iterator<Item = Receipt> {
        self.fields.iter().map(|field| Receipt { queue: self.queue.clone(), field: field.clone() })
    }

    /// The receipts of the jobs that their workers have started.
    pub fn started(&self) -> impl Iterator<Item = Receipt> {
        self.started.iter().map(|field| Receipt { queue: self.queue.clone(), field: field.clone() })
    }

    /// The keys in which the store keeps jobs of the queue. A hash with other fields belongs to a client.
    pub fn used_keys(&self) -> impl Iterator<Item = Vec<u8>> {
        let has_only_holds = self.held > 0 && self.fields.len() as u64 == self.held.min(HOLDS_OF_QUEUE);
        let has_abandoned = self.abandoned > 0 && self.has_own_abandoned;
        has_only_holds.then(|| self.queue.held()).into_iter().chain(has_abandoned.then(|| self.queue.abandoned()))
    }

    /// Whether the index no longer needs the queue.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.fields.is_empty() && self.abandoned == 0
    }

    fn read(draft: &mut Draft, args: &Args, name: &[u8]) -> Result<Self> {
        let queue = Queue { database: args.database, name: name.to_vec() };
        let (held_name, abandoned_name) = (queue.held(), queue.abandoned());
        let (held_key, abandoned_key) = (args.computed_key(&held_name)?, args.computed_key(&abandoned_name)?);

        let (mut held, mut fields) = (0, Vec::new());
        if draft.kind(&held_key)? == Some(Kind::Hash) {
            let mut hash = draft.hash(&held_key)?;
            held = hash.len();
            let found = hash.fields(0..held.min(HOLDS_OF_QUEUE))?.into_iter();
            fields = found.filter(|field| Place::of(field).is_some()).flat_map(String::from_utf8).collect();
        }
        let abandoned = match draft.kind(&abandoned_key)? {
            // Slots move only when the index is gone, and abandoned jobs can stay for ever.
            _ if draft.scripts.is_split() => 0,
            Some(Kind::List) => draft.list(&abandoned_key)?.len(),
            Some(Kind::SortedSet) => draft.sorted_set(&abandoned_key)?.len(),
            _ => 0,
        };
        let IndexEntry { returned, has_own_abandoned } = index_entry(draft, args, name)?;
        Ok(Self { queue, fields, started: Vec::new(), held, returned, abandoned, has_own_abandoned })
    }

    fn with_started(mut self, draft: &mut Draft, args: &Args) -> Result<Self> {
        let may_be_of_rq = |field: &&String| {
            matches!(Place::of(field.as_bytes()), Some(Place::Left)) && Namespaced::of(&self.queue.name).is_some()
        };
        for field in self.fields.iter().filter(may_be_of_rq).take(RECORDS_OF_QUEUE) {
            let job = draft.hash(&args.computed_key(&self.queue.held())?)?.get(field.as_bytes())?;
            if let Some(record) = job.and_then(|job| Record::of(&self.queue.name, &job))
                && record.has_left_queue(self.queue.database, draft)?
            {
                self.started.push(field.clone());
            }
        }
        Ok(self)
    }
}

/// `LISTHOLDS cursor`.
fn list_holds(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let cursor = number(args.word());
    let (listed, next) = draft.hash(&args.computed_key(INDEX)?)?.scan(cursor, QUEUES_OF_PAGE)?;
    let read = |(name, _): &(Vec<u8>, _)| Holds::read(draft, &args, name)?.with_started(draft, &args);
    let queues = listed.iter().map(read).collect::<Result<_>>()?;
    Ok(to_reply(&Page { queues, next }))
}

/// `RETURNHOLD key field (0 | 1)`. A job is also abandoned if its queue has got another type.
fn return_hold(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let queue = Queue { database: args.database, name: args.word().to_vec() };
    let (field, abandons) = (args.word(), args.word() == b"1");
    let place = Place::of(field).ok_or_else(Failure::syntax)?;
    let mut held = draft.hash(&args.computed_key(&queue.held())?)?;
    let Some(job) = held.get(field)? else { return Ok(to_reply(&Fate::Confirmed)) };
    held.remove(field)?;
    if let Some(record) = Record::of(&queue.name, &job)
        && record.has_left_queue(queue.database, draft)?
    {
        return Ok(to_reply(&Fate::Confirmed));
    }

    let key = args.computed_key(&queue.name)?;
    let former_kind = if matches!(place, Place::Score(_)) { Kind::SortedSet } else { Kind::List };
    let mut entry = index_entry(draft, &args, &queue.name)?;
    let fate = if abandons || draft.kind(&key)?.is_some_and(|kind| kind != former_kind) {
        let aside = queue.abandoned();
        let aside = args.computed_key(&aside)?;
        entry.has_own_abandoned |= !draft.exists(&aside)?;
        put(draft, &aside, &job, place)?;
        Fate::Abandoned
    } else {
        put(draft, &key, &job, place)?;
        entry.returned = entry.returned.saturating_add(1);
        Fate::Returned
    };
    draft.hash(&args.computed_key(INDEX)?)?.insert(&queue.name, entry.to_string().as_bytes())?;
    Ok(to_reply(&fate))
}

/// `INDEXQUEUE key`. Adds a queue with holds to the index, and removes an [unused](Holds::is_unused) one.
fn index_queue(draft: &mut Draft, mut args: Args) -> Result<Value> {
    let name = args.word();
    let holds = Holds::read(draft, &args, name)?;

    let mut index = draft.hash(&args.computed_key(INDEX)?)?;
    if holds.is_unused() {
        index.remove(name)?;
    } else if !holds.fields.is_empty() && index.get(name)?.is_none() {
        index.insert(name, b"0")?;
    }
    Ok(OK)
}

fn put(draft: &mut Draft, key: &Key, job: &[u8], place: Place) -> Result<()> {
    let (class, event) = match place {
        Place::Left => {
            draft.list(key)?.insert(0, job)?;
            (b'l', "lpush")
        }
        Place::Right => {
            let mut list = draft.list(key)?;
            list.insert(list.len(), job)?;
            (b'l', "rpush")
        }
        Place::Score(score) => {
            // A job that was scheduled again keeps its new time.
            draft.sorted_set(key)?.update(job, |newer| newer.or(Some(score)))?;
            (b'z', "zadd")
        }
    };
    draft.notify(class, event, key.stored())
}

fn index_entry(draft: &mut Draft, args: &Args, name: &[u8]) -> Result<IndexEntry> {
    Ok(draft.hash(&args.computed_key(INDEX)?)?.get(name)?.map(|value| IndexEntry::of(&value)).unwrap_or_default())
}

fn number(digits: &[u8]) -> u64 {
    str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok()).unwrap_or(0)
}

fn to_reply(value: &impl Serialize) -> Value {
    Value::Bytes(serde_json::to_vec(value).expect("names and numbers have a JSON form"))
}

fn from_reply<T: DeserializeOwned>(outcome: Outcome) -> Result<T> {
    let reply = reply_of(outcome)?;
    // The first line has the length.
    let json = reply.splitn(2, |byte| *byte == b'\n').nth(1).unwrap_or_default();
    serde_json::from_slice(json).map_err(Failure::invalid)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::Batch;
    use crate::testing::connection::{Connection, Route};
    use crate::testing::host::{Store, run_batch};

    #[test]
    fn a_key_of_abandoned_jobs_is_used_only_if_the_store_has_created_it() {
        let store = Store::new();
        let scripts = || Arc::clone(&store.scripts);
        let run = |line: &str| {
            let crate::Request::Command(command) = Connection::new(&store, Route::Direct).accept_line(line).request
            else {
                panic!("not a command: {line}")
            };
            run_batch(&store.engine, Batch::of_command(command, kvs_protocol::resp::Version::Two, scripts())).unwrap();
        };
        run("RPUSH {cart}:abandoned alice");
        for name in ["cart", "mail"] {
            for abandons in [false, true, false] {
                run(&format!("HSET {{{name}}}:held 1:1:1:left job"));
                let receipt = Receipt { queue: Queue { database: 0, name: name.into() }, field: "1:1:1:left".into() };
                run_batch(&store.engine, Batch::return_hold(&receipt, abandons, scripts())).unwrap();
            }
        }

        let page = Page::of(run_batch(&store.engine, Batch::list_holds(0, 0, scripts())).unwrap()).unwrap();
        assert_eq!(page.queues.iter().map(|holds| holds.returned).collect::<Vec<_>>(), [2, 2]);
        assert_eq!(page.queues.iter().flat_map(Holds::used_keys).collect::<Vec<_>>(), [b"{mail}:abandoned"]);
    }
}

//! The programs of the simulation, and clients that move amounts between accounts. The sum of the accounts is always
//! zero, so a reader notices a transfer that is half done, or that has read an outdated balance.

use std::any::Any;
use std::borrow::Cow;
use std::cell::Cell;
use std::time::Duration;

use kvs_engine::collection::{List, Retire, Sweep, rename};
use kvs_engine::flushes::Flush;
use kvs_engine::{Draft, Error, FlushStep, Held, Outcome, Program, Result};
use kvs_protocol::forwarded::ClientContext;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};

use super::chance::{random_below, wait_up_to};
use super::servers::Servers;
use crate::base::platform::spend;
use crate::{Attached, Programs};

pub(super) const ELEMENT_BYTES: u16 = 3_000;
const ACCOUNTS: [&str; 3] = ["account a", "account b", "account c"];

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Script {
    /// Moves one unit between two accounts.
    Transfer(usize, usize),
    /// Returns the sum of the accounts.
    Sum,
    /// Takes this many milliseconds, and then increments and returns the key `count`. It declares no keys.
    Slow(u64),
    /// Takes this many milliseconds, and only reads.
    SlowRead(u64),
    /// Reads a number.
    Read(String),
    /// Sets a key to 1 without reading it, with an expiry.
    Write(String, Option<u64>),
    /// Increments the key `count`, and panics.
    Panic,
    /// Appends an element that needs a page to a list, and publishes this number. Returns the length.
    Push(String, i64),
    /// Removes the first element of a list. Returns its length in bytes; 0 if the list is empty.
    Pop(String),
    /// Publishes a number, although it claims to be read-only.
    Publish(i64),
    /// Frees the pages of a key in the trash.
    Sweep(String),
    /// Retires the journal of a key.
    Retire(String),
    /// Appends this number to a list, in an [`element`]. Returns the length.
    Enqueue(String, i64),
    /// Removes the first element of such a list, and returns its number; 0 if the list is empty.
    Dequeue(String),
    /// Moves a key to another name.
    Rename(String, String),
    /// Does this step of the archive's model, if it is the next one.
    Step(u64),
    /// Begins the flush with this id, of the keys with a prefix. Returns 0 during another flush.
    Flush(u64, String),
}

/// Forwards a [`Script`], and the engine's own programs.
pub(crate) struct Scripts;

impl Programs for Scripts {
    fn encode(&self, program: &dyn Program, _: &mut dyn FnMut(&str, &[u8])) -> (Box<RawValue>, ClientContext) {
        let script = (program as &dyn Any).downcast_ref::<Script>().map(|script| to_raw_value(script).unwrap());
        (script.or_else(|| kvs_engine::own_programs::to_json(program)).unwrap(), ClientContext::default())
    }

    fn decode(&self, json: &RawValue, _: ClientContext, _: Attached) -> std::result::Result<Box<dyn Program>, String> {
        if let Some(step) = FlushStep::from_json(json) {
            return Ok(Box::new(step));
        }
        Ok(Box::new(serde_json::from_str::<Script>(json.get()).map_err(|error| error.to_string())?))
    }

    fn counts_subscribers(&self, program: &dyn Program) -> bool {
        matches!((program as &dyn Any).downcast_ref(), Some(Script::Publish(_)))
    }
}

fn number(draft: &mut Draft<'_>, key: &str) -> Result<i64> {
    Ok(draft.get(key.as_bytes())?.map_or(0, |held| String::from_utf8(held.value).unwrap().parse().unwrap()))
}

fn add(draft: &mut Draft<'_>, key: &str, by: i64) -> Result<i64> {
    let sum = number(draft, key)? + by;
    draft.put(key.into(), Held::new(sum.to_string().into(), None)).map(|()| sum)
}

fn push(draft: &mut Draft<'_>, key: &str) -> Result<i64> {
    let mut list = List::open(draft, key.as_bytes())?;
    list.insert(list.len(), &[b'e'; ELEMENT_BYTES as usize])?;
    Ok(list.len().cast_signed())
}

fn pop(draft: &mut Draft<'_>, key: &str) -> Result<i64> {
    draft.may_use_reserve(true);
    let mut list = List::open(draft, key.as_bytes())?;
    let first = 0..list.len().min(1);
    let bytes = list.range(first.clone())?.concat().len();
    list.remove_range(first).map(|()| bytes.try_into().unwrap())
}

/// Every fourth element needs a page. A few of the others fill a node, and get into the journal.
fn element(number: u64) -> Vec<u8> {
    format!("{number:0$}", if number % 4 == 1 { 600 } else { 300 }).into()
}

fn enqueue(draft: &mut Draft<'_>, key: &str, number: i64) -> Result<i64> {
    let mut list = List::open(draft, key.as_bytes())?;
    list.insert(list.len(), &element(number.unsigned_abs()))?;
    Ok(list.len().cast_signed())
}

fn dequeue(draft: &mut Draft<'_>, key: &str) -> Result<i64> {
    let mut list = List::open(draft, key.as_bytes())?;
    let first = 0..list.len().min(1);
    let number = String::from_utf8(list.range(first.clone())?.concat()).unwrap().trim().parse().unwrap_or(0);
    list.remove_range(first).map(|()| number)
}

fn flush(draft: &mut Draft<'_>, id: u64, prefix: &str) -> Result<i64> {
    if draft.is_flushing(Some(0)) {
        return Ok(0);
    }
    draft.begin_flush(Flush { id, database: Some(0), prefix: prefix.into() }).map(|_| 1)
}

fn publish(draft: &mut Draft<'_>, number: i64) {
    draft.publish(b"channel".into(), number.to_string().into());
}

impl Program for Script {
    fn keys(&self) -> Option<Vec<Cow<'_, [u8]>>> {
        let keys = match self {
            Self::Transfer(from, to) => vec![ACCOUNTS[*from], ACCOUNTS[*to]],
            Self::Sum | Self::SlowRead(_) => ACCOUNTS.to_vec(),
            Self::Read(key) | Self::Write(key, _) | Self::Push(key, _) | Self::Pop(key) | Self::Sweep(key) => {
                vec![key.as_str()]
            }
            Self::Enqueue(key, _) | Self::Dequeue(key) | Self::Retire(key) => vec![key.as_str()],
            Self::Rename(from, to) => vec![from.as_str(), to.as_str()],
            Self::Publish(_) => Vec::new(),
            Self::Slow(_) | Self::Panic | Self::Step(_) | Self::Flush(..) => return None,
        };
        Some(keys.into_iter().map(|key| key.as_bytes().into()).collect())
    }

    fn is_read_only(&self) -> bool {
        matches!(self, Self::Sum | Self::Read(_) | Self::SlowRead(_) | Self::Publish(_))
    }

    fn run(&self, draft: &mut Draft<'_>) -> Result<Outcome> {
        let result = match self {
            Self::Transfer(from, to) => add(draft, ACCOUNTS[*from], -1).and_then(|_| add(draft, ACCOUNTS[*to], 1)),
            Self::Sum => ACCOUNTS.iter().map(|key| number(draft, key)).sum(),
            Self::Slow(milliseconds) => {
                spend(Duration::from_millis(*milliseconds));
                add(draft, "count", 1)
            }
            Self::SlowRead(milliseconds) => {
                spend(Duration::from_millis(*milliseconds));
                Ok(0)
            }
            Self::Read(key) => number(draft, key),
            Self::Write(key, expiry) => draft.put(key.clone().into(), Held::new(b"1".into(), *expiry)).map(|()| 1),
            Self::Panic => panic!("a planted bug after {:?}", add(draft, "count", 1)),
            Self::Push(key, number) => push(draft, key).inspect(|_| publish(draft, *number)),
            Self::Pop(key) => pop(draft, key),
            Self::Publish(number) => {
                publish(draft, *number);
                Ok(0)
            }
            Self::Sweep(key) => Sweep(key.clone().into()).run(draft).map(|_| 0),
            Self::Retire(key) => Retire { key: key.clone().into() }.run(draft).map(|_| 0),
            Self::Enqueue(key, number) => enqueue(draft, key, *number),
            Self::Dequeue(key) => dequeue(draft, key),
            Self::Rename(from, to) => rename(draft, from.as_bytes(), to.as_bytes()).map(|()| 0),
            Self::Step(number) => super::archive::model::step(draft, *number).map(|()| 0),
            Self::Flush(id, prefix) => flush(draft, *id, prefix),
        };
        result.map(Outcome::Number)
    }
}

/// Sends transfers, sums and a few slow programs to random members. Returns the number of sums that it has checked.
pub(super) async fn run_client(servers: &Servers, is_over: &Cell<bool>) -> u64 {
    let mut sums = 0;
    while !is_over.get() {
        let transfer = || Script::Transfer(random_below(ACCOUNTS.len()), random_below(ACCOUNTS.len()));
        let machine = || random_below(servers.listed.get());
        // The requests are in flight together, so they read each other's unapplied effects.
        drop([transfer(), transfer()].map(|transfer| servers.run(machine(), transfer)));
        if random_below(20) == 0 {
            drop(servers.run(machine(), Script::Slow(300)));
        }
        wait_up_to(10).await;
        match servers.run(machine(), Script::Sum).await {
            Some(Ok(Outcome::Number(0))) => sums += 1,
            Some(Err(Error::NoLeader | Error::Closed)) | None => {}
            other => panic!("the sum of the accounts is {other:?}"),
        }
        wait_up_to(500).await;
    }
    sums
}

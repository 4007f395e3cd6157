//! `Digest`: what a key holds, in a form that is equal in Redis and in a store.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::time::{Duration, Instant};

use kvs_protocol::Expiry;

use super::endpoint::{Endpoint, for_each_key};
use super::groups::GroupPart;
use super::kind::Kind;
use super::part::Part;
use super::reader::{ExpiryForm, Reader};
use crate::connection::redis::Reply;
use crate::error::Error;

/// The size of the strings in one pipeline, in bytes.
const PIPELINE_BYTES: usize = 4 * 1024 * 1024;
/// A longer time to live counts as a century, in milliseconds.
const MAX_TTL_MS: u64 = 100 * 365 * 86_400_000;

pub(crate) struct Digest {
    /// The reply to `TYPE`.
    pub(crate) kind: Vec<u8>,
    /// A hash of the value; 0 for the type of a module.
    pub(crate) content: u64,
    pub(crate) expires: Option<Instant>,
}

/// The digest of each key; `None` for a missing one.
pub(crate) async fn digests(
    endpoint: &mut impl Endpoint,
    database: u32,
    keys: &[Vec<u8>],
) -> Result<Vec<Option<Digest>>, Error> {
    let kinds: Vec<_> = for_each_key(endpoint, database, b"TYPE", keys).await?;
    let kinds: Vec<_> = kinds.into_iter().map(|kind| kind.into_bytes().unwrap_or_default()).collect();
    let typed = || keys.iter().cloned().zip(&kinds);
    let strings: Vec<_> = typed().filter(|(_, kind)| *kind == b"string").map(|(key, _)| key).collect();
    let mut found = of_strings(endpoint, database, &strings).await?;
    let (mut reader, mut hashes) = (Reader::new(ExpiryForm::TimeLeft), HashSet::new());
    reader.begin(database, typed().filter_map(|(key, kind)| Some((key, Kind::named(kind)?))).collect());
    while !reader.is_idle() {
        for part in reader.next(endpoint).await? {
            add_part(&part, &mut hashes);
            if part.is_last {
                let content = hashes.drain().fold(hash(part.last_id.map(|id| id.to_string())), u64::wrapping_add);
                let ttl_ms = match part.expiry {
                    Expiry::After(left) => Some(left),
                    // The collection has gone while it was read.
                    Expiry::At(_) => Some(0),
                    _ => None,
                };
                found.insert(part.key, (content, ttl_ms.map(after)));
            }
        }
    }
    let digest = |(key, kind): (&Vec<u8>, Vec<u8>)| {
        let is_of_module = Kind::named(&kind).is_none() && kind != b"string" && kind != b"none";
        let (content, expires) = found.get(key).copied().or(is_of_module.then_some((0, None)))?;
        Some(Digest { kind, content, expires })
    };
    Ok(keys.iter().zip(kinds).map(digest).collect())
}

/// The hash and the expiry of each key that is still there.
async fn of_strings(
    endpoint: &mut impl Endpoint,
    database: u32,
    keys: &[Vec<u8>],
) -> Result<HashMap<Vec<u8>, (u64, Option<Instant>)>, Error> {
    let mut lengths = for_each_key(endpoint, database, b"STRLEN", keys).await?.into_iter();
    let (mut found, mut rest) = (HashMap::new(), keys);
    while !rest.is_empty() {
        let (mut count, mut bytes) = (0, 0);
        while count < rest.len() && bytes < PIPELINE_BYTES {
            (count, bytes) = (count + 1, bytes + lengths.next().and_then(|length| length.count()).unwrap_or(0));
        }
        let keys = rest.split_off(..count).expect("so many keys are left");
        let values = for_each_key(endpoint, database, b"GET", keys).await?;
        for ((key, value), ttl) in keys.iter().zip(values).zip(for_each_key(endpoint, database, b"PTTL", keys).await?) {
            if let Some(value) = value.bytes().filter(|_| ttl != Reply::Number(-2)) {
                found.insert(key.clone(), (hash(value), ttl.count().map(|left| after(left as u64))));
            }
        }
    }
    Ok(found)
}

/// Adds a hash for each element, and for each part of a group. A scan may repeat an element, so they form a set.
fn add_part(part: &Part, hashes: &mut HashSet<u64>) {
    hashes.extend((part.before..).zip(&part.elements).map(|(index, element)| match part.kind {
        Kind::List => hash((index, element)),
        // The servers print a score with different digits.
        Kind::SortedSet => {
            let score = str::from_utf8(&element[1]).ok().and_then(|score| score.parse::<f64>().ok());
            hash((&element[0], score.map(|score| (score + 0.0).to_bits())))
        }
        Kind::Hash | Kind::Set | Kind::Stream => hash(element),
    }));
    if part.kind == Kind::Stream {
        hashes.extend(part.elements.iter().map(|entry| hash(&entry[0])));
    }
    // A copy lacks the pending entries that were deleted from the stream.
    let is_copied = |part: &&GroupPart| match part {
        GroupPart::Pending { id, .. } => hashes.contains(&hash(id.to_string().into_bytes())),
        _ => true,
    };
    let groups: Vec<_> = part.groups.iter().filter(is_copied).collect();
    // The time of a delivery depends on the moment of the read, and only Redis 7 counts the entries that were read.
    hashes.extend(groups.into_iter().map(|part| match part {
        GroupPart::Group { group, last_id, .. } => hash((0, group, last_id.to_string())),
        GroupPart::Consumer { group, consumer } => hash((1, group, consumer)),
        GroupPart::Pending { group, consumer, id, deliveries, .. } => {
            hash((2, group, consumer, id.to_string(), deliveries))
        }
    }));
}

fn after(ttl_ms: u64) -> Instant {
    Instant::now() + Duration::from_millis(ttl_ms.min(MAX_TTL_MS))
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

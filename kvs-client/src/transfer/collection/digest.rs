//! `Digest`: what a key holds, in a form that is equal in Redis and in a store.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::time::{Duration, Instant};

use kvs_protocol::Expiry;

use super::endpoint::Endpoint;
use super::groups::GroupPart;
use super::kind::Kind;
use super::part::Part;
use super::reader::{ExpiryForm, Reader};
use super::strings::Strings;
use crate::error::Error;

/// The steps of progress in one key, so that a bar moves within a large collection.
pub(crate) const KEY_STEPS: u64 = 100;
/// A longer time to live counts as a century, in milliseconds.
const MAX_TTL_MS: u64 = 100 * 365 * 86_400_000;

#[derive(Clone)]
pub(crate) struct Digest {
    /// The reply to `TYPE`.
    pub(crate) kind: String,
    /// A hash of the value; 0 for the type of a module.
    pub(crate) content: u64,
    pub(crate) expires: Option<Instant>,
}

/// The digest of each key; `None` for a missing one. `report` gets the steps so far, after each read.
pub(crate) async fn digests(
    endpoint: &mut impl Endpoint,
    database: u32,
    keys: &[Vec<u8>],
    mut report: impl FnMut(u64),
) -> Result<Vec<Option<Digest>>, Error> {
    let (mut strings, others) = Strings::among(endpoint, database, keys, usize::MAX).await?;
    let (mut found, mut collections) = (HashMap::new(), Vec::new());
    while let Some(texts) = strings.next(endpoint).await? {
        for text in texts {
            let digest = Digest { kind: "string".into(), content: hash(text.value), expires: text.ttl_ms.map(after) };
            found.insert(text.key, digest);
        }
        report(found.len() as u64 * KEY_STEPS);
    }
    for (key, name) in others {
        match Kind::named(name.as_bytes()) {
            Some(kind) => collections.push((key, kind)),
            None => drop(found.insert(key, Digest { kind: name, content: 0, expires: None })),
        }
    }
    let (mut reader, mut hashes) = (Reader::new(ExpiryForm::TimeLeft), HashSet::new());
    reader.begin(database, collections);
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
                found.insert(part.key, Digest { kind: part.kind.name().into(), content, expires: ttl_ms.map(after) });
            }
        }
        report(found.len() as u64 * KEY_STEPS + reader.share_of(KEY_STEPS));
    }
    Ok(keys.iter().map(|key| found.get(key).cloned()).collect())
}

/// Continues a hash of the consumer groups and the last id of a stream. `earlier` is the hash of its earlier parts.
pub(crate) fn hash_of_groups(earlier: u64, part: &Part) -> u64 {
    let last_id = part.last_id.filter(|_| part.is_last).map(|id| hash(id.to_string()));
    let earlier = if part.before == 0 { 0 } else { earlier };
    part.groups.iter().map(hash_of_group).chain(last_id).fold(earlier, u64::wrapping_add)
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
    hashes.extend(groups.into_iter().map(hash_of_group));
}

/// The time of a delivery depends on the moment of the read, and only Redis 7 counts the entries that were read.
fn hash_of_group(part: &GroupPart) -> u64 {
    match part {
        GroupPart::Group { group, last_id, .. } => hash((0, group, last_id.to_string())),
        GroupPart::Consumer { group, consumer } => hash((1, group, consumer)),
        GroupPart::Pending { group, consumer, id, deliveries, .. } => {
            hash((2, group, consumer, id.to_string(), deliveries))
        }
    }
}

fn after(ttl_ms: u64) -> Instant {
    Instant::now() + Duration::from_millis(ttl_ms.min(MAX_TTL_MS))
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

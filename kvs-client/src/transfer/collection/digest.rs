//! `Digest`: what a key holds, in a form that is equal in Redis and in a store.

use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::time::{Duration, Instant};

use kvs_protocol::Expiry;

use super::endpoint::Endpoint;
use super::field_times::expiry_of;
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
    kind: String,
    /// A hash of the value; 0 for the type of a module. That of a collection is a sum, with a term for each element.
    content: u64,
    expires: Option<Instant>,
    /// The time of each field that expires, by its term in `content`.
    field_times: HashMap<u64, Instant>,
    /// When the key or the last of its fields expires.
    ends: Option<Instant>,
}

impl Digest {
    fn new(kind: impl Into<String>, content: u64, ttl_ms: Option<u64>) -> Self {
        let expires = ttl_ms.map(after);
        Self { kind: kind.into(), content, expires, field_times: HashMap::new(), ends: expires }
    }

    pub(crate) fn of_string(value: &[u8], ttl_ms: Option<u64>) -> Self {
        Self::new("string", hash(value), ttl_ms)
    }

    /// Whether both keys have the same type and value, whatever their TTLs.
    pub(crate) fn has_value_of(&self, other: &Self) -> bool {
        self.kind == other.kind && self.content == other.content
    }

    pub(crate) fn is_hash(&self) -> bool {
        self.kind == Kind::Hash.name()
    }

    /// Takes out the fields that are about to expire, and have no time on the other side. They may have gone there.
    fn drop_expiring_fields(&mut self, other: &Self, soon: Instant) {
        let is_excused = |term: &u64, at: &mut Instant| *at < soon && !other.field_times.contains_key(term);
        for (term, _) in self.field_times.extract_if(is_excused) {
            self.content = self.content.wrapping_sub(term);
        }
    }

    fn has_times_of(&self, other: &Self, tolerance: Duration) -> bool {
        let is_close = |one: Option<Instant>, other: Option<Instant>| match (one, other) {
            (Some(one), Some(other)) => one.max(other) - one.min(other) < tolerance,
            _ => one == other,
        };
        is_close(self.expires, other.expires)
            && self.field_times.len() == other.field_times.len()
            && self.field_times.iter().all(|(term, at)| is_close(Some(*at), other.field_times.get(term).copied()))
    }
}

/// How a key of Redis differs from that of the store; `None` if it is equal. Each side is read at another moment, so
/// times may differ by the tolerance, and a key or a field that expires within it may be missing.
pub(crate) fn difference(theirs: Option<Digest>, ours: Option<Digest>, tolerance: Duration) -> Option<&'static str> {
    let soon = Instant::now() + tolerance;
    let lasts = |digest: &Digest| digest.ends.is_none_or(|at| at >= soon);
    let (mut theirs, mut ours) = match (theirs, ours) {
        (Some(theirs), Some(ours)) => (theirs, ours),
        (Some(only), None) if lasts(&only) => return Some("only in Redis"),
        (None, Some(only)) if lasts(&only) => return Some("only in the store"),
        _ => return None,
    };
    theirs.drop_expiring_fields(&ours, soon);
    ours.drop_expiring_fields(&theirs, soon);
    if theirs.kind != ours.kind {
        Some("another type")
    } else if theirs.content != ours.content {
        Some("another value")
    } else if !theirs.has_times_of(&ours, tolerance) {
        Some("another expiry")
    } else {
        None
    }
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
            found.insert(text.key, Digest::of_string(&text.value, text.ttl_ms));
        }
        report(found.len() as u64 * KEY_STEPS);
    }
    for (key, name) in others {
        match Kind::named(name.as_bytes()) {
            Some(kind) => collections.push((key, kind)),
            None => drop(found.insert(key, Digest::new(name, 0, None))),
        }
    }
    let mut reader = Reader::new(ExpiryForm::TimeLeft);
    let mut terms = Terms::default();
    reader.begin(database, collections);
    while !reader.is_idle() {
        for part in reader.next(endpoint).await? {
            if let Some(digest) = terms.complete(&part) {
                found.insert(part.key, digest);
            }
        }
        report(found.len() as u64 * KEY_STEPS + reader.share_of(KEY_STEPS));
    }
    Ok(keys.iter().map(|key| found.get(key).cloned()).collect())
}

/// What the parts of a collection add to its digest.
#[derive(Default)]
pub(crate) struct Terms {
    all: HashSet<u64>,
    field_times: HashMap<u64, Instant>,
}

impl Terms {
    /// Adds a part. After the last one, returns the digest, and is ready for the next collection.
    pub(crate) fn complete(&mut self, part: &Part) -> Option<Digest> {
        self.add(part);
        part.is_last.then(|| std::mem::take(self).into_digest(part))
    }

    fn add(&mut self, part: &Part) {
        add_part(part, &mut self.all);
        if part.kind != Kind::Hash {
            return;
        }
        for element in &part.elements {
            if let Expiry::After(left) = expiry_of(element) {
                self.field_times.insert(hash(&element[..2]), after(left));
            }
        }
    }

    fn into_digest(self, last: &Part) -> Digest {
        let Self { all, field_times } = self;
        let last_field = if field_times.len() == all.len() { field_times.values().max().copied() } else { None };
        let content = all.into_iter().fold(hash(last.last_id.map(|id| id.to_string())), u64::wrapping_add);
        let expires = match last.expiry {
            Expiry::After(left) => Some(after(left)),
            // The collection has gone while it was read.
            Expiry::At(_) => Some(after(0)),
            _ => None,
        };
        let ends = expires.into_iter().chain(last_field).min();
        Digest { kind: last.kind.name().into(), content, expires, field_times, ends }
    }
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
        Kind::Hash => hash(&element[..2]),
        Kind::Set | Kind::Stream => hash(element),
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

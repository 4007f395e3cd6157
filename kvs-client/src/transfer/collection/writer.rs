//! `Writer`: stores collections in a store or in Redis.
//!
//! A collection that fits into one transaction is written directly. A larger one is built under a staging key, which is
//! renamed at the end.
//!
//! Invariants: a key is replaced in one step, or not at all. Each pipeline leaves the same data when it is repeated. A
//! repeated copy begins with an empty staging key, and an abandoned staging key expires.

use std::sync::LazyLock;

use kvs_protocol::Expiry;
use kvs_protocol::limits::MAX_TIME_MS;
use kvs_protocol::refusal::Refusal;
use kvs_protocol::shards::{SLOTS, slot_of};

use super::endpoint::{Command, Endpoint, command, for_each_key, transact};
use super::field_times::{self, expire_fields};
use super::kind::Kind;
use super::part::{Element, PIECE_BYTES, Part, any_expires, split};
use super::sorter::Sorter;
use super::versions::Versions;
use crate::connection::redis::Reply;
use crate::error::Error;
use crate::escape::excerpt;

/// The end of a staging key. Its beginning is the collection's key, so that Redis' permissions for a prefix cover it.
pub(crate) const STAGING_SUFFIX: &[u8] = b".kvs-client-partial";
/// A field of a staged hash that never expires. Without it, the hash would end if its first fields expired early.
const ANCHOR_FIELD: &[u8] = b"\0kvs-client-partial";
/// A staging key expires this long after its last write: a day, because the input can be a slow pipe.
const STAGING_EXPIRY: Expiry = Expiry::After(86_400_000);
/// The size of the elements in one command, in bytes. A store with the lowest `maxValueBytes` accepts it.
const COMMAND_BYTES: usize = 256 * 1024;
/// The limits of a pipeline of small collections. It must be stored within the time limit of one exchange.
const PIPELINE_KEYS: usize = 1_000;
const PIPELINE_BYTES: usize = 4 * 1024 * 1024;
/// The errors that a repeated transaction causes: the stream has the entry or the group already, or the staging key was
/// renamed.
const REPETITIONS: [&str; 3] = ["ERR The ID specified in XADD is equal or smaller", "BUSYGROUP", "ERR no such key"];

/// Stores collections.
pub(crate) struct Writer {
    /// Whether an existing key keeps its value.
    keeps_existing: bool,
    /// The number of collections that were not stored, because their keys existed.
    pub(crate) kept: u64,
    /// The number of keys that a failed pipeline stored after the key that failed.
    pub(crate) stored_after_failure: usize,
    /// With these versions, only an existing key that has changed keeps its value.
    versions: Option<Versions>,
    /// The keys that were not stored, because they had other versions.
    pub(crate) changed_keys: Vec<Vec<u8>>,
    /// Whether a staging key must be in the slot of its collection, because the store has shards.
    pub(crate) keeps_slots: bool,
    /// The length of the longest word that the server is known to accept. A store refuses a longer element than its
    /// `maxValueBytes` only within the transaction, after the old key is removed. So longer words are staged.
    accepted_bytes: usize,
    is_store: bool,
    /// The size of a transaction for a staging key. It shrinks when a store refuses one as too large.
    piece_bytes: usize,
    /// Whether the server may tell the order of a collection's elements.
    has_seeds: bool,
    /// The elements of the staged collection that are not written yet.
    sorter: Option<Sorter>,
    /// What precedes [`STAGING_SUFFIX`].
    staging_id: String,
    /// The database and the staging key of an incomplete collection.
    staged: Option<(u32, Vec<u8>)>,
}

impl Writer {
    pub(crate) const fn for_store(keeps_existing: bool) -> Self {
        Self {
            keeps_existing,
            kept: 0,
            stored_after_failure: 0,
            versions: None,
            changed_keys: Vec::new(),
            keeps_slots: false,
            accepted_bytes: 0,
            is_store: true,
            piece_bytes: PIECE_BYTES,
            has_seeds: true,
            sorter: None,
            staging_id: String::new(),
            staged: None,
        }
    }

    /// Redis refuses a word that is too long before it runs the transaction.
    pub(crate) fn for_redis() -> Self {
        Self { accepted_bytes: usize::MAX, is_store: false, has_seeds: false, ..Self::for_store(false) }
    }

    /// Makes the staging keys unique. A later copy then does not replace an abandoned one.
    pub(crate) fn use_own_staging_keys(&mut self) {
        self.staging_id = format!(".{:08x}", getrandom::u32().expect("the kernel has random numbers"));
    }

    /// Replaces only the keys that still have these versions. Strings must then go through [`write_strings`](Self::write_strings).
    pub(crate) fn require_versions(&mut self, versions: Versions) {
        self.keeps_existing = true;
        self.versions = Some(versions);
    }

    pub(crate) const fn requires_versions(&self) -> bool {
        self.versions.is_some()
    }

    /// Writes strings through staging keys. Each has its key, value and expiry. `written` is as for [`write`](Self::write).
    pub(crate) async fn write_strings(
        &mut self,
        endpoint: &mut impl Endpoint,
        database: u32,
        strings: &[(&[u8], &[u8], Expiry)],
        written: &mut usize,
    ) -> Result<(), Error> {
        for strings in strings.chunks(PIPELINE_KEYS) {
            let transactions = strings.iter().map(|(key, value, expiry)| self.replace_string(key, value, *expiry));
            let outcomes = transact(endpoint, database, transactions.collect()).await?;
            self.count_outcomes(endpoint, strings.iter().map(|(key, ..)| *key).zip(outcomes), written)?;
        }
        Ok(())
    }

    /// The transaction that writes a string.
    fn replace_string(&self, key: &[u8], value: &[u8], expiry: Expiry) -> Vec<Command> {
        let staging_key = self.staging_key_of(key);
        let mut commands = vec![command(&[b"SET", &staging_key, value]), expire(&staging_key, expiry)];
        commands.extend(self.rename(key, &staging_key));
        commands
    }

    /// Removes the staging key of an incomplete collection.
    pub(crate) async fn discard_staged(&mut self, endpoint: &mut impl Endpoint) -> Result<(), Error> {
        let Some((database, key)) = self.staged.take() else { return Ok(()) };
        for_each_key(endpoint, database, b"DEL", &[key]).await.map(drop)
    }

    /// Writes parts, each into its database. `written` must be 0, and counts the parts up to the first that failed.
    pub(crate) async fn write(
        &mut self,
        endpoint: &mut impl Endpoint,
        parts: &[(u32, &Part)],
        written: &mut usize,
    ) -> Result<(), Error> {
        while let Some(&(database, first)) = parts.get(*written) {
            let mut bytes = 0;
            let small = parts[*written..].iter().take(PIPELINE_KEYS).take_while(|(other, part)| {
                let has_room = bytes < PIPELINE_BYTES;
                bytes += part.bytes();
                has_room && *other == database && is_small(part) && longest_word(part) <= self.accepted_bytes
            });
            let transactions: Vec<_> = small.map(|(_, part)| self.replace(part)).collect();
            if transactions.is_empty() {
                self.stage(endpoint, database, first).await?;
                // A word that waits in the sorter is not accepted yet, but its refusal would end the copy.
                self.accepted_bytes = self.accepted_bytes.max(longest_word(first));
                *written += 1;
                continue;
            }
            let outcomes = transact(endpoint, database, transactions).await?;
            let keys = parts[*written..].iter().map(|(_, part)| &part.key[..]);
            self.count_outcomes(endpoint, keys.zip(outcomes), written)?;
        }
        Ok(())
    }

    /// Counts the transactions of a pipeline, each with its key, and returns the first failure.
    fn count_outcomes<'a>(
        &mut self,
        endpoint: &impl Endpoint,
        outcomes: impl Iterator<Item = (&'a [u8], Result<Vec<Reply>, String>)>,
        written: &mut usize,
    ) -> Result<(), Error> {
        let mut result = Ok(());
        for (key, outcome) in outcomes {
            match check(endpoint, outcome) {
                Ok(replies) => {
                    self.count_kept(key, &replies);
                    *(if result.is_ok() { &mut *written } else { &mut self.stored_after_failure }) += 1;
                }
                Err(error) => result = result.and(Err(error)),
            }
        }
        result
    }

    /// The transaction that writes a small collection.
    fn replace(&self, part: &Part) -> Vec<Command> {
        // Only RENAMENX can make a transaction depend on the absence of a key.
        let key = if self.keeps_existing { self.staging_key(part) } else { part.key.clone() };
        let mut commands = vec![command(&[b"DEL", &key])];
        commands.extend(add(part.kind, &key, &part.elements));
        commands.extend(part.groups.iter().map(|group| group.command(&key, self.is_store)));
        commands.extend(complete(part, &key));
        if self.keeps_existing {
            commands.extend(self.rename(&part.key, &key));
        }
        commands
    }

    /// Appends a part of a large collection to the staging key, and renames that key after the last part. Each
    /// transaction is a pipeline of its own: if an earlier one were repeated after the rename, the collection would be
    /// replaced with its end.
    async fn stage(&mut self, endpoint: &mut impl Endpoint, database: u32, part: &Part) -> Result<(), Error> {
        let key = self.staging_key(part);
        self.staged = Some((database, key.clone()));
        match self.sorter.as_mut().filter(|_| part.before > 0) {
            Some(sorter) => {
                if sorter.add(&part.elements) || part.is_last {
                    let elements = sorter.take();
                    self.append(endpoint, database, part, &elements).await?;
                }
            }
            None => {
                self.append(endpoint, database, part, &part.elements).await?;
                self.sorter = self.sorter_for(endpoint, database, part).await?;
            }
        }
        if !part.groups.is_empty() {
            let groups = part.groups.iter().map(|group| group.command(&key, self.is_store));
            run(endpoint, database, groups.chain([expire(&key, STAGING_EXPIRY)]).collect()).await?;
        }
        if part.is_last {
            let mut commands = vec![expire(&key, Expiry::Never)];
            commands.extend(complete(part, &key));
            commands.extend(self.rename_without_anchor(part, &key));
            let replies = run(endpoint, database, commands).await?;
            self.count_kept(&part.key, &replies);
            self.staged = None;
        }
        Ok(())
    }

    /// Adds elements to the staging key, in place of those of `part`.
    async fn append(
        &mut self,
        endpoint: &mut impl Endpoint,
        database: u32,
        part: &Part,
        elements: &[Element],
    ) -> Result<(), Error> {
        let (key, mut length) = (self.staging_key(part), part.before);
        let mut waiting = pieces(part, elements, self.piece_bytes).into_iter();
        while let Some(piece) = waiting.next() {
            let mut commands = match (length, part.kind) {
                (0, _) => vec![command(&[b"DEL", &key])],
                // Removes what an earlier attempt of this transaction has appended.
                (_, Kind::List) => vec![command(&[b"LTRIM", &key, b"0", (length - 1).to_string().as_bytes()])],
                // Its reply shows whether the earlier elements were evicted or flushed meanwhile.
                _ => vec![expire(&key, STAGING_EXPIRY)],
            };
            if any_expires(part.kind, piece) {
                commands.push(command(&[b"HSET", &key, ANCHOR_FIELD, b""]));
            }
            commands.extend(add(part.kind, &key, piece).into_iter().chain([expire(&key, STAGING_EXPIRY)]));
            commands.extend((part.kind == Kind::List).then(|| command(&[b"LLEN", &key])));
            let replies = match run(endpoint, database, commands).await {
                Err(Error::Data(text)) if Refusal::TooManyChanges.is_quoted_in(&text) && piece.len() > 1 => {
                    self.piece_bytes /= 2;
                    waiting = pieces(part, &elements[length - part.before..], self.piece_bytes).into_iter();
                    continue;
                }
                replies => replies?,
            };
            if length > 0 && !piece.is_empty() && replies.first() == Some(&Reply::Number(0)) {
                return Err(Error::Data(format!("'{}' was removed or evicted meanwhile; copy again", excerpt(&key))));
            }
            length += piece.len();
            if part.kind == Kind::List && replies.last().and_then(Reply::count) != Some(length) {
                let key = excerpt(&key);
                return Err(Error::Data(format!("another client has changed '{key}'; copy again, one copy at a time")));
            }
        }
        Ok(())
    }

    /// The sorter for the parts after this one; `None` if their order does not matter, or is not known.
    async fn sorter_for(
        &mut self,
        endpoint: &mut impl Endpoint,
        database: u32,
        part: &Part,
    ) -> Result<Option<Sorter>, Error> {
        if part.is_last || !self.has_seeds || matches!(part.kind, Kind::List | Kind::Stream) {
            return Ok(None);
        }
        let reply = endpoint.send(database, &[command(&[b"OBJECT", b"SEED", &self.staging_key(part)])]).await?.pop();
        self.has_seeds = !matches!(reply, Some(Reply::Error(_)));
        Ok(if let Some(Reply::Number(seed)) = reply {
            Some(Sorter::new(part.kind, seed.cast_unsigned()))
        } else {
            None
        })
    }

    /// The commands that turn the staging key into the collection's key.
    fn rename(&self, key: &[u8], staging_key: &[u8]) -> [Command; 2] {
        let rename = match &self.versions {
            Some(versions) => versions.rename_if_unchanged(staging_key, key),
            None if self.keeps_existing => command(&[b"RENAMENX", staging_key, key]),
            None => command(&[b"RENAME", staging_key, key]),
        };
        [rename, command(&[b"DEL", staging_key])]
    }

    /// Like [`rename`](Self::rename), and removes the [`ANCHOR_FIELD`] of a hash. That may be its last field, so it stays
    /// until an old key is replaced.
    fn rename_without_anchor(&self, part: &Part, staging_key: &[u8]) -> Vec<Command> {
        let mut commands = Vec::from(self.rename(&part.key, staging_key));
        match part.kind {
            Kind::Hash if self.keeps_existing => commands.insert(0, command(&[b"HDEL", staging_key, ANCHOR_FIELD])),
            Kind::Hash => commands.push(command(&[b"HDEL", &part.key, ANCHOR_FIELD])),
            _ => {}
        }
        commands
    }

    /// Counts a collection that was not stored. Its staging key was still there for the final DEL.
    fn count_kept(&mut self, key: &[u8], replies: &[Reply]) {
        if !self.keeps_existing || replies.last() != Some(&Reply::Number(1)) {
            return;
        }
        self.kept += 1;
        if self.versions.as_ref().is_some_and(|versions| versions.has(key)) {
            self.changed_keys.push(key.to_vec());
        }
    }

    pub(crate) fn staging_key(&self, part: &Part) -> Vec<u8> {
        self.staging_key_of(&part.key)
    }

    fn staging_key_of(&self, key: &[u8]) -> Vec<u8> {
        let staging_key = [key, self.staging_id.as_bytes(), STAGING_SUFFIX].concat();
        if !self.keeps_slots || slot_of(&staging_key) == slot_of(key) {
            return staging_key;
        }
        [format!("{{{}}}", TAGS[usize::from(slot_of(key))]).into_bytes(), staging_key].concat()
    }
}

/// For each slot, the lowest number whose digits are in that slot. A key can't be its own hash tag, because it may be
/// empty or contain `}`.
static TAGS: LazyLock<Vec<u32>> = LazyLock::new(|| {
    let (mut tags, mut missing) = (vec![0; SLOTS.into()], SLOTS);
    for number in 1..u32::MAX {
        let tag = &mut tags[usize::from(slot_of(number.to_string().as_bytes()))];
        if *tag == 0 {
            (*tag, missing) = (number, missing - 1);
        }
        if missing == 0 {
            break;
        }
    }
    tags
});

fn longest_word(part: &Part) -> usize {
    part.elements.iter().flatten().map(Vec::len).max().unwrap_or(0)
}

/// Whether a part is a whole collection that fits into one transaction.
fn is_small(part: &Part) -> bool {
    part.before == 0 && part.is_last && pieces(part, &part.elements, PIECE_BYTES).len() == 1
}

/// The elements of each transaction. Each entry of a stream, and each time of a field, is a command of its own, which
/// repeats the key.
fn pieces<'a>(part: &Part, elements: &'a [Element], max_bytes: usize) -> Vec<&'a [Element]> {
    let key_bytes = part.key.len() + STAGING_SUFFIX.len();
    let extra_bytes = match part.kind {
        Kind::Stream => key_bytes,
        kind if any_expires(kind, elements) => key_bytes + field_times::COMMAND_BYTES,
        _ => 0,
    };
    split(elements, max_bytes, extra_bytes)
}

/// The commands that add elements.
fn add(kind: Kind, key: &[u8], elements: &[Element]) -> Vec<Command> {
    let (name, max_bytes): (&[u8], _) = match kind {
        Kind::Hash => (b"HSET", COMMAND_BYTES),
        Kind::List => (b"RPUSH", COMMAND_BYTES),
        Kind::Set => (b"SADD", COMMAND_BYTES),
        Kind::SortedSet => (b"ZADD", COMMAND_BYTES),
        Kind::Stream => (b"XADD", 0),
    };
    let mut commands = Vec::new();
    for run in split(elements, max_bytes, 0).into_iter().filter(|run| !run.is_empty()) {
        let mut words = command(&[name, key]);
        for element in run {
            match kind {
                Kind::SortedSet => words.extend(element.iter().rev().cloned()),
                Kind::Hash => words.extend_from_slice(&element[..2]),
                _ => words.extend_from_slice(element),
            }
        }
        commands.push(words);
        if kind == Kind::Hash {
            commands.extend(expire_fields(key, run));
        }
    }
    commands
}

/// The commands that follow the last element: they set the last id of a stream, and the expiry.
fn complete(part: &Part, key: &[u8]) -> Vec<Command> {
    let (mut commands, mut last_id) = (Vec::new(), part.last_id);
    if part.kind == Kind::Stream && part.end() == 0 {
        // A stream exists without entries, but only XADD creates one.
        commands.push(command(&[b"XADD", key, b"MAXLEN", b"0", b"0-1", b"", b""]));
        last_id.get_or_insert_default();
    }
    commands.extend(last_id.map(|id| command(&[b"XSETID", key, id.to_string().as_bytes()])));
    commands.extend((part.expiry != Expiry::Never).then(|| expire(key, part.expiry)));
    commands
}

fn expire(key: &[u8], expiry: Expiry) -> Command {
    let time = |time: u64| time.min(MAX_TIME_MS).to_string();
    match expiry {
        Expiry::At(at) => command(&[b"PEXPIREAT", key, time(at).as_bytes()]),
        Expiry::After(left) => command(&[b"PEXPIRE", key, time(left).as_bytes()]),
        _ => command(&[b"PERSIST", key]),
    }
}

/// Runs one transaction, and returns its replies.
async fn run(endpoint: &mut impl Endpoint, database: u32, commands: Vec<Command>) -> Result<Vec<Reply>, Error> {
    let outcome = transact(endpoint, database, vec![commands]).await?.remove(0);
    check(endpoint, outcome)
}

/// Returns the replies of a transaction, unless one of its commands has failed.
fn check(endpoint: &impl Endpoint, outcome: Result<Vec<Reply>, String>) -> Result<Vec<Reply>, Error> {
    let replies = outcome.map_err(|text| endpoint.refused(&text))?;
    let is_failure = |text: &&str| !REPETITIONS.iter().any(|start| text.starts_with(start));
    let failure = replies.iter().filter_map(Reply::error).find(is_failure).map(|text| endpoint.refused(text));
    failure.map_or(Ok(replies), Err)
}

//! Applies random entries as a member does, and also one at a time on a draft, as version 0.8.0 does. Both ways must
//! store the same data, and report the same events, results, expiries and moving keys.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use fastrand::Rng;
use kvs_engine::database::{PAGES, TRASH, stored_key};
use kvs_engine::feed::{Cause, Event};
use kvs_engine::{
    Action, Effects, Expected, Held, Kind, KvStore, KvsEngine as _, Mutation, Observer, Operation, Options, Outcome,
    Result, Steps, SyncPolicy,
};
use kvs_protocol::shards::Slots;
use openraft::EntryPayload;

use super::{Position, Write, decode, write};
use crate::base::keys::{POSITION_KEY, RESERVED_PREFIX};
use crate::ownership::tracker::Tracker;
use crate::storage::element::Element;
use crate::storage::local_state::LocalState;
use crate::storage::proposal::{Batch, Message, Proposal};
use crate::storage::store::CurrentStore;
use crate::storage::types::{Entry, LogId};

/// The entries are far in the future, so no store removes an expired key by itself.
const FIRST_TIME: u64 = u64::MAX / 2;
const ENTRIES: u64 = 150;

fn all_keys() -> Vec<Vec<u8>> {
    let names: [&[u8]; 7] = [b"a", b"b", b"", b"\"q\\", "é/😀\n".as_bytes(), b"\xff\0", b"\0kvs"];
    let of_clients = [0, 1, 15].into_iter().flat_map(|number| names.map(|name| stored_key(number, name).into_owned()));
    of_clients.chain([[PAGES, b"7/0"].concat(), [PAGES, b"9/1"].concat(), [TRASH, b"7/0"].concat()]).collect()
}

/// Text, escapes at each place of a block, or bytes that are not UTF-8.
fn random_bytes(random: &mut Rng) -> Vec<u8> {
    let pieces: [&[u8]; 11] =
        [b"plain text", b"v", b"/", "é".as_bytes(), b"\"", b"\\", b"\n", b"\x0b", b"\0", b"\"}}", b"\xff"];
    let pieces = &pieces[..random.usize(1..=pieces.len())];
    let count = if random.u8(..10) == 0 { random.usize(..900) } else { random.usize(..30) };
    (0..count).flat_map(|_| pieces[random.usize(..pieces.len())]).copied().collect()
}

fn random_held(random: &mut Rng, at: u64) -> Held {
    let time = at + random.u64(..12) - 3;
    let (kind, value) = match random.u8(..12) {
        0 => (Kind::List, b"1,7,1,,1[9/0;]+3-5".to_vec()),
        1 => (Kind::Hash, format!("@{time}-{time},2,,0,,0[#@7,1:f,1:v;]0[#7,1:f;]").into_bytes()),
        2 => (Kind::Stream, b"1,,0,0-0,0[]0[7:group g,3:0-0;]".to_vec()),
        3 => (Kind::SortedSet, b"1,9,1,,1[9/1;]".to_vec()),
        5 => (Kind::List, b"$5000,1,7,1,,2[4096@0;904@1;]".to_vec()),
        4 => (Kind::ALL[random.usize(..Kind::ALL.len())], random_bytes(random)),
        _ => (Kind::String, random_bytes(random)),
    };
    Held::of_kind(kind, value, random.bool().then(|| at + random.u64(..12) - 3))
}

fn random_effect(random: &mut Rng, key: Vec<u8>, at: u64) -> Element {
    match random.u8(..20) {
        0 => Element::Operation(Operation::Get { key: POSITION_KEY.to_vec() }),
        1 => Element::retired(key, Some(random_held(random, at))),
        2..10 => Element::of(key, None),
        _ => Element::of(key, Some(random_held(random, at))),
    }
}

/// An operation that only an older leader logs.
fn random_operation(random: &mut Rng, key: Vec<u8>) -> Element {
    Element::Operation(match random.u8(..4) {
        0 => Operation::Update { key, condition: Expected::Anything, action: Action::Add { by: 1 } },
        1 => Operation::Take { key },
        2 => Operation::Get { key },
        _ => Operation::Batch(vec![Mutation::Set { key, value: random_bytes(random) }]),
    })
}

fn random_batch(random: &mut Rng, keys: &[Vec<u8>], index: u64) -> Batch<Element> {
    // The time of an entry may be lower than that of the one before.
    let at = FIRST_TIME + index + random.u64(..4);
    let raw = random.u8(..15) == 0;
    // Few keys make repetitions likely.
    let keys = &keys[random.usize(..keys.len())..];
    let keys = &keys[..random.usize(1..=keys.len())];
    let key = |random: &mut Rng| keys[random.usize(..keys.len())].clone();

    let mut operations = Vec::new();
    for _ in 0..random.usize(..12) {
        let key = key(random);
        operations.push(random_effect(random, key, at));
    }
    if !raw && random.u8(..12) == 0 {
        let key = key(random);
        operations.insert(random.usize(..=operations.len()), random_operation(random, key));
    }

    let expired = (0..operations.len()).filter(|_| random.u8(..8) == 0).collect();
    let mut messages = Vec::new();
    for after in 0..=operations.len() {
        while random.u8(..8) == 0 {
            messages.push(Message { after, channel: b"news".to_vec(), payload: random_bytes(random) });
        }
    }
    Batch { at, max_value_bytes: 1 << 20, operations, expired, messages, raw }
}

/// The proposal of a leader, or what a follower receives from this version or from another writer.
fn random_spelling(random: &mut Rng, batch: Batch<Element>) -> Proposal {
    let text = serde_json::to_string(&batch).unwrap();
    let has_only_effects = batch.operations.iter().all(Element::is_effect);
    let read = Batch::read(serde_json::from_str(&text).unwrap());
    assert!(read.map_or(!has_only_effects, |read| read == batch), "the reader must accept {text}");
    let proposed = Proposal::new(batch);
    assert_eq!(serde_json::to_string(&proposed).unwrap(), text, "the writer must agree with serde");

    let received = match random.u8(..6) {
        0 => return proposed,
        1 => text.replace('é', r"\u00E9").replace('😀', r"\ud83d\ude00").replace('/', r"\/"),
        2 => format!("{:#}", serde_json::from_str::<serde_json::Value>(&text).unwrap()),
        3 => serde_json::from_str::<serde_json::Value>(&text).unwrap().to_string(),
        _ => text,
    };
    serde_json::from_str(&received).unwrap()
}

/// The events of an entry, from the results of its operations on a draft.
fn events_on_draft(batch: Batch<Element>, now: u64, results: &[Result<Outcome>], effects: &Effects) -> Vec<Event> {
    let to_event = |Message { channel, payload, .. }| Event::Message { channel, payload };
    let mut messages = batch.messages.into_iter().peekable();
    let mut events = Vec::new();
    for (index, (element, result)) in batch.operations.into_iter().zip(results).enumerate() {
        events.extend(std::iter::from_fn(|| messages.next_if(|message| message.after <= index)).map(to_event));
        if batch.raw || element.is_silent() {
            continue;
        }
        let (key, held) = element.into_change().unwrap();
        let held = held.filter(|held| held.expires_at.is_none_or(|at| at > now));
        let held =
            held.map(
                |it| if it.client_kind() == Kind::String { it } else { Held::of_kind(it.kind, vec![], it.expires_at) },
            );
        let has_expired = batch.expired.contains(&index) || result.is_err() && effects.expired.contains(&key);
        if result.is_ok() || has_expired {
            events.push(Event::Change { key, held, cause: if has_expired { Cause::Expiry } else { Cause::Request } });
        }
    }
    events.extend(messages.map(to_event));
    events
}

#[derive(Default)]
struct ExpiredKeys(AtomicU64);

impl Observer for ExpiredKeys {
    fn expired(&self, keys: u64) {
        self.0.fetch_add(keys, Ordering::Relaxed);
    }
}

/// A store, and what has been reported about it.
struct Member {
    store: CurrentStore,
    position: Position,
    tracker: Arc<Tracker>,
    expired_keys: Arc<ExpiredKeys>,
    directory: tempfile::TempDir,
}

/// The events of an entry, and the position that its first operation has read.
type Report = (Vec<Event>, Option<Result<Outcome>>);

impl Member {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        let expired_keys = Arc::new(ExpiredKeys::default());
        let observer = Arc::clone(&expired_keys) as _;
        let options = Options { sync: SyncPolicy::Os, observer, segment_bytes: 256 * 1024, ..Options::default() };
        let local = Arc::new(LocalState::new(path.to_owned(), None));
        let store = CurrentStore::open(path, path, options, local, Arc::default()).unwrap();

        let tracker = Arc::new(Tracker::new(Slots::all()));
        *store.ownership.tracker.lock().unwrap() = Arc::downgrade(&tracker);
        Self { store, position: Position::default(), tracker, expired_keys, directory }
    }

    /// Applies the first of some entries, as the state machine does.
    fn apply_first(&mut self, entries: &[Entry]) -> Vec<Report> {
        let written = write(&self.store, decode(&self.store, entries, self.position).unwrap()).unwrap().unwrap();
        self.position = written.last().unwrap().position;
        written.into_iter().map(|written| (written.events, written.results.into_iter().next())).collect()
    }

    fn apply_on_draft(&mut self, entry: &Entry) -> Report {
        let Write { position, steps: Steps(steps, now, limits), .. } =
            Write::of(entry, self.position, |_, _| ()).unwrap();
        let (mut results, mut effects) = self.store.get().apply_steps(steps, now, limits).unwrap();
        self.position = position;
        results.pop();
        effects.changes.retain(|(key, _)| !key.starts_with(RESERVED_PREFIX));
        self.store.ownership.track(|| effects.changes.clone());

        let EntryPayload::Normal(proposal) = &entry.payload else { return (Vec::new(), None) };
        let batch: Batch<Element> = serde_json::from_str(&serde_json::to_string(proposal).unwrap()).unwrap();
        if !batch.operations.iter().all(Element::is_effect) {
            return (self.store.feed.events_of(&effects.changes, &effects.expired, &[]), results.into_iter().next());
        }
        let read_position = batch.operations.first().is_some_and(Element::is_read).then(|| results[0].clone());
        (events_on_draft(batch, position.at, &results, &effects), read_position)
    }

    /// The keys that a move must copy again, and the number of expired keys so far.
    fn take_counts(&self) -> (BTreeSet<Vec<u8>>, u64) {
        (self.tracker.take(), self.expired_keys.0.load(Ordering::Relaxed))
    }

    fn reopen(self) -> (KvStore, tempfile::TempDir) {
        self.store.get().close().unwrap();
        drop(self.store);
        (KvStore::open(self.directory.path()).unwrap(), self.directory)
    }
}

/// All that a store holds, expired keys included, and its number of keys.
fn contents(store: &KvStore, keys: &[Vec<u8>]) -> (Vec<Option<Held>>, u64) {
    let keys = keys.iter().map(Vec::as_slice).chain([POSITION_KEY]);
    let stored: Vec<_> = keys.map(|key| store.read(key, true).unwrap()).collect();
    for held in stored.iter().flatten() {
        assert!(held.kind == Kind::String || store.may_have_collections(), "the format version was raised");
        assert!(held.first_expiry() == held.expires_at || store.may_have_field_times(), "it was raised for fields");
    }
    (stored, store.stats().keys)
}

fn compare(seed: u64) {
    let random = &mut Rng::with_seed(seed);
    let keys = all_keys();
    let mut entries = Vec::new();
    for index in 1..=ENTRIES {
        let batch = random_batch(random, &keys, index);
        let is_blank = index == 1 || random.u8(..30) == 0;
        let payload = if is_blank { EntryPayload::Blank } else { EntryPayload::Normal(random_spelling(random, batch)) };
        entries.push(Entry { log_id: LogId::new_term_index(1, index), payload });
    }

    let [mut member, mut reference] = [(); 2].map(|()| Member::new());
    let mut rest = &entries[..];
    while !rest.is_empty() {
        for report in member.apply_first(&rest[..random.usize(1..=rest.len().min(8))]) {
            let entry = rest.split_off_first().unwrap();
            assert_eq!(report, reference.apply_on_draft(entry), "seed {seed}, entry {}", entry.log_id);
        }
        let [stored, expected] = [&member, &reference].map(|it| contents(&it.store.get(), &keys));
        assert_eq!(stored, expected, "seed {seed}, entry {}", member.position.index);
        assert_eq!(member.take_counts(), reference.take_counts(), "seed {seed}, entry {}", member.position.index);
    }

    let expected = contents(&reference.store.get(), &keys);
    let (reopened, _directory) = member.reopen();
    assert_eq!(contents(&reopened, &keys), expected, "seed {seed}, after a restart");
}

#[test]
fn random_entries_have_the_same_effects_with_and_without_a_draft() {
    (0..kvs_testing::sized(10, 100, 1_000)).for_each(compare);
}

#[test]
fn entries_that_are_applied_together_write_each_key_once() {
    let entry = |index: u64| {
        let operations = vec![Element::of(b"k".to_vec(), Some(Held::new(index.to_string().into_bytes(), None)))];
        let batch = Batch { operations, raw: index == 10, ..Batch::raw([]) };
        Entry { log_id: LogId::new_term_index(1, index), payload: EntryPayload::Normal(Proposal::new(batch)) }
    };
    let entries = Vec::from_iter((1..=11).map(entry));
    let [mut alone, mut together] = [(); 2].map(|()| Member::new());
    for entry in entries.chunks(1) {
        alone.apply_first(entry);
    }

    assert_eq!(together.apply_first(&entries).len(), 10, "a raw entry is the last of its step");
    together.apply_first(&entries[10..]);
    assert_eq!(together.store.get().get("k"), Ok(Some(b"11".into())));
    assert!(together.store.get().stats().appended_bytes < alone.store.get().stats().appended_bytes / 4);
}

#[test]
fn an_entry_that_serde_refuses_is_not_read() {
    let operations = [
        r#"{"set":{"key":"k","value":"\ud800"}}"#,
        r#"{"set":{"key":"k","value":{"base64":"A"}}}"#,
        r#"{"set":{"key":"k","value":"v","new":1}}"#,
        r#"{"put":{"key":"k","type":"new","value":"v"}}"#,
        r#"{"put":{"key":"k","type":"HASH","value":"v"}}"#,
        r#"{"put":{"key":"k","value":"v","expiresAt":1.5}}"#,
        r#"{"put":{"key":"k","value":"v","expiresAt":18446744073709551616}}"#,
        r#"{"put":{"key":"k","value":"v","journal":"new"}}"#,
        r#"{"new":{"key":"k"}}"#,
    ];
    let texts = operations.map(|operation| format!(r#"{{"at":1,"maxValueBytes":9,"operations":[{operation}]}}"#));
    for text in texts.iter().map(String::as_str).chain([r#"{"at":1,"maxValueBytes":9,"operations":[],"new":1}"#]) {
        assert!(serde_json::from_str::<Proposal>(text).unwrap().check().is_err(), "{text}");
    }
}

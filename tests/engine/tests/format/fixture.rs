//! Generates a store fixture, which consists of the store's directory after a process crash and the expected keys and
//! values. The store is generated in memory. Only the ignored test `write_the_fixture` writes to disk: it creates the
//! directory `KVS_FIXTURE_FOLDER` and a `.jsonl` file next to that directory.
//!
//! Invariants: a fixture has
//! - every kind of segment: compacted, sealed, active and prepared;
//! - every kind of record: set, set with expiry, removal, and groups of them;
//! - text, escapes and binary data;
//! - keys in several databases;
//! - every type of collection, with and without pages, a consumer group, and a trash record;
//! - a checkpoint that is older than the log.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use kvs_engine::database::{PAGES, stored_key};
use kvs_engine::moving::{SHARD_KEY, mark_key};
use kvs_engine::storage::{MemoryStorage, Storage};
use kvs_engine::{
    Action, Expected, Expiry, Kind, KvStore, KvsEngine, Limits, Mutation, Operation, Options, Outcome, Step,
};
use kvs_testing::{EngineCalls as _, FlushCalls as _};
use serde::{Deserialize, Serialize};

use crate::contract::collections::{KINDS, contents_of, expire, fill, fill_busily, fill_with_group, filled};
use crate::contract::field_times::fill_with_times;
use crate::format::log;
use crate::paged_strings;

/// How long to wait for the store's background threads.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The expiry time of a fixture's expiring keys, in milliseconds since 1970. This time is in the year 2286.
pub(crate) const EXPIRES_AT: u64 = 10_000_000_000_000;

/// Keys with their values.
pub(crate) type Contents = BTreeMap<Vec<u8>, Held>;

/// A value, and when it expires.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) value: Vec<u8>,
    pub(crate) expires_at: Option<u64>,
    /// Whether `value` is the JSON of a collection's type and elements.
    pub(crate) is_collection: bool,
}

impl Held {
    /// A value that never expires.
    pub(crate) fn new(value: &[u8]) -> Self {
        Self { value: value.to_vec(), expires_at: None, is_collection: false }
    }
}

/// Options with the smallest segments and an early checkpoint. Compactions run only on request.
pub(crate) fn options() -> Options {
    Options {
        segment_bytes: 4 * 1024,
        compaction_threshold_bytes: u64::MAX,
        checkpoint_bytes: 2 * 1024,
        ..Options::default()
    }
}

fn set(store: &KvStore, contents: &mut Contents, key: &[u8], value: &[u8]) {
    store.set(key, value).expect("the directory is in memory");
    contents.insert(key.to_vec(), Held::new(value));
}

/// Sets expiring keys in one atomic operation.
fn set_expiring(store: &KvStore, contents: &mut Contents, entries: &[(&[u8], &[u8])]) {
    let set = |(key, value): &(&[u8], &[u8])| {
        let action = Action::Set { value: value.to_vec(), expiry: Expiry::At(EXPIRES_AT) };
        Operation::Update { key: key.to_vec(), condition: Expected::Anything, action }
    };
    let operations = entries.iter().map(set).collect();
    store
        .execute(Operation::Transaction { conditions: Vec::new(), operations, stops_at_error: false })
        .expect("the directory is in memory");
    let held = |value: &[u8]| Held { expires_at: Some(EXPIRES_AT), ..Held::new(value) };
    contents.extend(entries.iter().map(|(key, value)| (key.to_vec(), held(value))));
}

fn collection(store: &KvStore, contents: &mut Contents, key: &str, kind: Kind, count: u32) {
    fill(store, key.as_bytes(), kind, count);
    contents.insert(key.into(), Held { is_collection: true, ..Held::new(filled(kind, count).to_string().as_bytes()) });
}

fn remove(store: &KvStore, contents: &mut Contents, key: &[u8]) {
    store.remove(key).expect("the key is there");
    contents.remove(key);
}

fn batch(store: &KvStore, contents: &mut Contents, mutations: Vec<Mutation>) {
    for mutation in &mutations {
        match mutation {
            Mutation::Set { key, value } => drop(contents.insert(key.clone(), Held::new(value))),
            Mutation::Remove { key } => drop(contents.remove(key)),
        }
    }
    store.write_batch(mutations).expect("the directory is in memory");
}

/// Writes a store to memory. Returns the directory that a process crash would leave, and the store's contents.
pub(crate) fn write() -> (MemoryStorage, Contents) {
    let disk = MemoryStorage::new();
    let store = KvStore::open_storage(Arc::new(disk.clone()), options()).expect("the directory is empty");
    let mut contents = Contents::new();
    let all_bytes: Vec<u8> = (0..=255).collect();
    set(&store, &mut contents, &stored_key(15, b"key-00"), b"in database 15");
    for number in 0..40 {
        let value = format!("first value of {number} {}", "x".repeat(number));
        set(&store, &mut contents, format!("key-{number:02}").as_bytes(), value.as_bytes());
    }
    set(&store, &mut contents, b"", b"the empty key");
    set(&store, &mut contents, b"the empty value", b"");
    set(&store, &mut contents, b"escapes \" \\ \n \t \x01", b"\"}}\n{\"rm\":{\"key\":\"key-01\"}}\r\x1f\x7f");
    set(&store, &mut contents, "\u{e9}\u{20ac}\u{1f600}".as_bytes(), "\u{fffd}\u{2028}".as_bytes());
    set(&store, &mut contents, b"\xff\xfe", b"text under a key of bytes");
    set(&store, &mut contents, b"bytes under a key of text", &all_bytes);
    set(&store, &mut contents, &all_bytes, b"\x00\x80");
    set_expiring(&store, &mut contents, &[(b"expires", b"alone")]);
    set_expiring(&store, &mut contents, &[(b"expires \xff", b"text"), (b"expires, set twice", &all_bytes)]);
    for number in 0..20 {
        remove(&store, &mut contents, format!("key-{:02}", number * 2).as_bytes());
    }
    let changes = (30..36).map(|number| Mutation::Set {
        key: format!("key-{number}").into(),
        value: format!("from the first batch {number}").into(),
    });
    batch(&store, &mut contents, changes.chain([Mutation::Remove { key: b"key-39".to_vec() }]).collect());
    for kind in KINDS {
        collection(&store, &mut contents, &format!("large {}", kind.name()), kind, 120);
    }
    let stream = fill_with_group(&store, b"with a group", 30).to_string();
    contents.insert(b"with a group".into(), Held { is_collection: true, ..Held::new(stream.as_bytes()) });
    store.compact().expect("the directory is in memory");
    for kind in KINDS {
        collection(&store, &mut contents, &format!("small {}", kind.name()), kind, 2);
    }
    store.execute(expire("small set", EXPIRES_AT)).expect("the directory is in memory");
    contents.entry(b"small set".to_vec()).and_modify(|held| held.expires_at = Some(EXPIRES_AT));
    collection(&store, &mut contents, "a list before", Kind::List, 8);
    set(&store, &mut contents, b"a list before", b"now a string");
    let group = (0..30).map(|number| Mutation::Set { key: format!("group-{number}").into(), value: vec![b'z'; 60] });
    batch(&store, &mut contents, group.collect());
    // Write enough to fill a segment that is sealed and never compacted.
    for number in 10..40 {
        let value = format!("second value of {number} {}", "y".repeat(40));
        set(&store, &mut contents, format!("key-{number:02}").as_bytes(), value.as_bytes());
    }
    set_expiring(&store, &mut contents, &[(b"expires later \"\\", b""), (b"\x80 expires later", b"\xff")]);
    set_expiring(&store, &mut contents, &[(b"expires, set twice", b"last")]);
    set_expiring(&store, &mut contents, &[(&stored_key(1, b"\xff"), b"in database 1")]);
    remove(&store, &mut contents, b"key-01");
    set(&store, &mut contents, b"key-02", b"back again");
    let last = vec![
        Mutation::Set { key: b"\xff\xfe".to_vec(), value: b"\xc3".to_vec() },
        Mutation::Remove { key: b"key-03".to_vec() },
        Mutation::Set { key: b"twice".to_vec(), value: b"lost".to_vec() },
        Mutation::Set { key: b"twice".to_vec(), value: b"last".to_vec() },
    ];
    batch(&store, &mut contents, last);
    await_quiet(&disk);
    (disk.after_kill(), contents)
}

/// Like [`write()`], for a shard in the middle of an import: with a record, and with a marked page that has no head yet.
fn write_shard() -> (MemoryStorage, Contents) {
    let (disk, mut contents) = write();
    let store = KvStore::open_storage(Arc::new(disk.clone()), options()).expect("a store opens after a crash");
    let plan = r#"{"epoch":2,"source":0,"target":1,"slots":"0"}"#;
    let step = format!(r#"{{"importing":{{"id":9,"plan":{plan},"batches":1,"isComplete":false}}}}"#);
    let map = r#"{"epoch":1,"count":2,"shards":[],"isSettled":false}"#;
    let record =
        format!(r#"{{"store":5,"number":1,"group":"8","slots":"1-16383","accepted":1,"step":{step},"map":{map}}}"#);
    set(&store, &mut contents, SHARD_KEY, record.as_bytes());
    let keys = [mark_key(7), [PAGES, format!("{:032x}/0", 7).as_bytes()].concat()];
    let steps = keys.map(|key| Step::Put(key, kvs_engine::Held::new(Vec::new(), None)));
    store
        .apply_steps(steps.into(), 0, Limits::default())
        .and_then(|_| store.flush())
        .expect("the directory is in memory");
    (disk.after_kill(), contents)
}

/// Like [`write_shard`], with a journal for each type of collection.
fn write_journals() -> (MemoryStorage, Contents) {
    let (disk, mut contents) = write_shard();
    let store = KvStore::open_storage(Arc::new(disk.clone()), options()).expect("a store opens after a crash");
    for kind in KINDS {
        let (key, elements) = (format!("busy {}", kind.name()), filled(kind, 160).to_string());
        fill_busily(&store, key.as_bytes(), kind, 160);
        contents.insert(key.into(), Held { is_collection: true, ..Held::new(elements.as_bytes()) });
    }
    store.compact().expect("the directory is in memory");
    (disk.after_kill(), contents)
}

/// Like [`write_journals`], with a small and a large hash whose fields expire.
fn write_field_times() -> (MemoryStorage, Contents) {
    let (disk, mut contents) = write_journals();
    let store = KvStore::open_storage(Arc::new(disk.clone()), options()).expect("a store opens after a crash");
    for (key, expiring) in [("all fields expire", 0..2), ("most fields expire", 3..120)] {
        let elements = fill_with_times(&store, key.as_bytes(), expiring, EXPIRES_AT).to_string();
        contents.insert(key.into(), Held { is_collection: true, ..Held::new(elements.as_bytes()) });
    }
    store.compact().expect("the directory is in memory");
    (disk.after_kill(), contents)
}

/// Like [`write_field_times`], with paged strings: a long one and a short one that expire, and a sparse one whose parts
/// need a node.
pub(crate) fn write_paged_strings() -> (MemoryStorage, Contents) {
    let (disk, mut contents) = write_field_times();
    let store = KvStore::open_storage(Arc::new(disk.clone()), options()).expect("a store opens after a crash");
    for (key, length) in [("paged session", 9_000), ("short paged session", 600)] {
        let session = paged_strings::text(length);
        paged_strings::set_paged(&store, key, &session);
        contents.insert(key.into(), Held { expires_at: Some(EXPIRES_AT), ..Held::new(&session) });
    }

    let mut bitmap = vec![0; 160_001];
    for offset in [160_000, 4_096, 7] {
        paged_strings::write(&store, "paged bitmap", offset, b"\x80").expect("the directory is in memory");
        bitmap[offset] = 0x80;
    }
    contents.insert(b"paged bitmap".into(), Held::new(&bitmap));
    store.compact().expect("the directory is in memory");
    (disk.after_kill(), contents)
}

/// Like [`write_paged_strings`], with a flush whose sweep has not begun. One of its keys has been set again.
pub(crate) fn write_flush() -> (MemoryStorage, Contents) {
    let (disk, mut contents) = write_paged_strings();
    let store = KvStore::open_storage(Arc::new(disk.clone()), options()).expect("a store opens after a crash");
    store.set("flushed string", "hidden").expect("the directory is in memory");
    store.set("flushed and set again", "hidden").expect("the directory is in memory");
    fill(&store, b"flushed list", Kind::List, 3);

    assert_eq!(store.begin_flush(Some(0), "flushed "), Ok(true));
    set(&store, &mut contents, b"flushed and set again", b"after the flush");
    (disk.after_kill(), contents)
}

/// Counts the sections of a checkpoint file: the full checkpoint plus its deltas. Each section ends with a `covered`
/// line.
pub(crate) fn parts_of(checkpoint: &[u8]) -> usize {
    let last_line = b"{\"covered\":{";
    checkpoint.windows(last_line.len()).filter(|bytes| bytes.starts_with(last_line)).count()
}

/// Creates an in-memory backup of the store from [`write()`]. The backup includes `identity.json`, which is not an
/// engine file.
pub(crate) fn write_backup() -> (MemoryStorage, Contents) {
    let (disk, contents) = write();
    disk.create("identity.json").and_then(|file| file.write_at(b"{}", 0)).expect("the directory is in memory");
    let store = KvStore::open_storage(Arc::new(disk), options()).expect("a store opens after a crash");
    let backup = MemoryStorage::new();
    store.backup_storage(&backup, &["identity.json"]).expect("the store is undamaged");
    (backup, contents)
}

/// Waits until the background threads have sealed all full segments and prepared the next one. Works for a store and
/// for a standalone log.
pub(crate) fn await_quiet(disk: &MemoryStorage) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let manifest = manifest_of(disk);
        let segments = manifest["segments"].as_array().expect("a list");
        let count = |wanted: fn(&serde_json::Value) -> bool| segments.iter().filter(|entry| wanted(entry)).count();
        let compacted = count(|entry| entry["sealed"]["compacted_at"].is_u64());
        let sealed = count(|entry| entry["sealed"].is_object()) - compacted;
        let open = count(|entry| entry.get("sealed").is_none());
        let has_checkpoint = disk.list().expect("in memory").iter().any(|name| name == "CHECKPOINT");
        let is_log = manifest["holds"] == "entries";
        if sealed >= 1 && open == 2 && (is_log || compacted >= 1 && has_checkpoint) {
            return;
        }
        assert!(Instant::now() < deadline, "timed out waiting for sealed and prepared segments: {manifest}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// The manifest of a directory, as JSON.
pub(crate) fn manifest_of(disk: &MemoryStorage) -> serde_json::Value {
    let bytes = content_of(disk, "MANIFEST");
    let payload: serde_json::Value = serde_json::from_slice(&bytes[40..]).expect("JSON after the prefix");
    payload["manifest"].clone()
}

/// All bytes of a file.
pub(crate) fn content_of(disk: &MemoryStorage, name: &str) -> Vec<u8> {
    let file = disk.open(name).expect("the file exists");
    let mut bytes = vec![0; usize::try_from(file.length().expect("in memory")).expect("a small file")];
    assert_eq!(file.read_at(&mut bytes, 0).expect("in memory"), bytes.len());
    bytes
}

/// Lists the differences between `store` and the expected `contents`, key by key.
pub(crate) fn differences(store: &KvStore, contents: &Contents) -> Vec<String> {
    let mut found = Vec::new();
    for (key, held) in contents {
        let read_expiry =
            Operation::Update { key: key.clone(), condition: Expected::Anything, action: Action::ReadExpiry };
        let value = match held.is_collection {
            true => Some(contents_of(store, key).to_string().into_bytes()),
            false => store.get(key.clone()).expect("readable"),
        };
        let got = (value, store.execute(read_expiry));
        if got != (Some(held.value.clone()), Ok(Outcome::ExpiresAt(held.expires_at))) {
            found.push(format!("{:?} is {got:?}, not {held:?}", String::from_utf8_lossy(key)));
        }
    }
    let keys = store.stats().keys;
    if keys != contents.len() as u64 {
        found.push(format!("{keys} keys instead of {}", contents.len()));
    }
    found
}

/// A key, its value, its expiry time and whether it is a collection. Older fixtures lack the last fields.
#[derive(Serialize, Deserialize)]
struct Line(Vec<u8>, Vec<u8>, #[serde(default)] Option<u64>, #[serde(default)] bool);

/// Formats keys and values as JSON lines. Bytes are written as numbers, so that parsing does not depend on the engine's
/// code.
pub(crate) fn to_lines(contents: &Contents) -> String {
    let line =
        |(key, held): (&Vec<u8>, &Held)| Line(key.clone(), held.value.clone(), held.expires_at, held.is_collection);
    contents.iter().map(|entry| serde_json::to_string(&line(entry)).expect("numbers") + "\n").collect()
}

/// Parses the result of [`to_lines`].
pub(crate) fn from_lines(text: &str) -> Contents {
    let lines = text.lines().map(|line| serde_json::from_str::<Line>(line).expect("a line of a fixture"));
    lines.map(|Line(key, value, expires_at, is_collection)| (key, Held { value, expires_at, is_collection })).collect()
}

#[test]
fn fixture_contents_survive_a_kill() {
    let (disk, contents) = write();
    let store = KvStore::open_storage(Arc::new(disk), options()).expect("a store opens after a crash");
    assert_eq!(differences(&store, &contents), Vec::<String>::new());
    assert_eq!(from_lines(&to_lines(&contents)), contents);
}

#[test]
#[ignore = "writes the fixture of a new format"]
fn write_the_fixture() {
    let directory = std::env::var_os("KVS_FIXTURE_FOLDER").expect("KVS_FIXTURE_FOLDER is the path of a new directory");
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(directory);
    std::fs::create_dir(&directory).expect("the fixture exists already, and must not be written again");
    let is = |kind: &str| directory.file_name().is_some_and(|name| name.to_string_lossy().starts_with(kind));
    let (disk, lines) = if is("log-") {
        let (disk, entries) = log::write();
        (disk, log::to_lines(&entries))
    } else {
        let (mut disk, mut contents) = if is("backup-") {
            write_backup()
        } else if is("format-") {
            write_flush()
        } else {
            write()
        };
        // Whether the checkpoint ends with a delta depends on timing, so retry until it does.
        while is("checkpoint-") && parts_of(&content_of(&disk, "CHECKPOINT")) < 2 {
            (disk, contents) = write();
        }
        (disk, to_lines(&contents))
    };
    for name in disk.list().expect("in memory") {
        std::fs::write(directory.join(&name), content_of(&disk, &name)).expect("the directory is writable");
    }
    std::fs::write(directory.with_extension("jsonl"), lines).expect("the directory is writable");
}

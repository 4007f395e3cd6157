//! Tests that a store in any earlier format opens with all its data and accepts writes.

use std::path::{Path, PathBuf};

use kvs_engine::backup::restore;
use kvs_engine::log::{Entry, FramedLog};
use kvs_engine::moving::SHARD_KEY;
use kvs_engine::verify::verify;
use kvs_engine::{Kind, KvStore, KvsEngine as _};
use kvs_testing::FlushCalls as _;

use crate::contract::collections::{MANY, contents_of, fill, fill_busily, fill_with_group, filled, sweep};
use crate::contract::field_times::fill_with_times;
use crate::format::fixture::{
    EXPIRES_AT, Held, content_of, differences, from_lines, options, parts_of, write_backup, write_flush,
};
use crate::format::log;
use crate::paged_strings::{set_paged, text};

/// The store fixtures, each with the version of its manifest.
const FORMATS: &[(&str, u32)] = &[
    ("format-1", 1),
    ("format-2", 2),
    ("checkpoint-3", 2),
    ("format-3", 3),
    ("checkpoint-4", 3),
    ("format-4", 4),
    ("format-5", 5),
    ("format-6", 6),
    ("release-a4c32e31", 6),
    ("format-7", 7),
    ("format-8", 8),
    ("release-0f4df981", 8),
    ("format-9", 9),
    ("release-1a017e27", 9),
    ("release-491ec855", 9),
    ("format-10", 10),
    ("release-056f5680", 10),
    ("held-jobs-877e1ac8", 6),
    ("release-877e1ac8", 10),
    ("format-11", 11),
    ("release-cd639b1b", 11),
    ("release-428a19c0", 11),
    ("checkpoint-5", 7),
];

pub(crate) fn directory_of(format: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures").join(format)
}

/// The fixtures with a checkpoint, each with the version of its checkpoint.
const CHECKPOINTS: &[(&str, u32)] = &[
    ("checkpoint-3", 3),
    ("format-3", 3),
    ("checkpoint-4", 4),
    ("format-5", 4),
    ("format-6", 4),
    ("release-a4c32e31", 4),
    ("checkpoint-5", 5),
];

/// The fixtures with a running flush. Their version ends with that flush.
const FLUSHES: &[(&str, u32)] = &[("format-12", 12)];

/// The backup fixtures, each with the version of its `BACKUP` file.
const BACKUPS: &[(&str, u32)] = &[("backup-1", 1)];

/// The fixtures of standalone logs, each with the version of its manifest.
const LOGS: &[(&str, u32)] = &[("log-3", 3)];

/// Reads the expected contents of a fixture from its `.jsonl` file.
pub(crate) fn lines_of(format: &str) -> String {
    std::fs::read_to_string(directory_of(&format!("{format}.jsonl"))).expect("text")
}

/// Copies a fixture to a temporary directory, so that a test can change the files.
pub(crate) fn copy_of(format: &str) -> tempfile::TempDir {
    let copy = tempfile::tempdir().expect("a temporary directory");
    for entry in std::fs::read_dir(directory_of(format)).expect("the fixture is there") {
        let path = entry.expect("readable").path();
        std::fs::copy(&path, copy.path().join(path.file_name().expect("a file"))).expect("a copy");
    }
    copy
}

#[test]
fn every_format_opens_with_all_its_data() {
    for (format, version) in FORMATS {
        let copy = copy_of(format);
        let manifest = std::fs::read_to_string(copy.path().join("MANIFEST")).expect("text");
        assert!(manifest.contains(&format!("\"version\":{version},")), "{format}: {manifest}");
        let mut contents = from_lines(&lines_of(format));
        assert!(contents.len() > 30, "{format} holds {} keys", contents.len());

        let store = KvStore::open_with(copy.path(), options()).expect("an old format opens");
        assert_eq!(differences(&store, &contents), Vec::<String>::new(), "{format}");
        store.set("written by", "this version").expect("the store accepts writes");
        store.compact().expect("the store can be compacted");
        store.close().expect("the store closes");
        drop(store);
        contents.insert(b"written by".to_vec(), Held::new(b"this version"));
        let again = KvStore::open_with(copy.path(), options()).expect("the store reopens");
        assert_eq!(differences(&again, &contents), Vec::<String>::new(), "{format}, again");
    }
}

#[test]
fn every_format_migrates_at_its_first_collection() {
    for (format, version) in FORMATS {
        let copy = copy_of(format);
        let store = KvStore::open_with(copy.path(), options()).expect("an old format opens");
        fill(&store, b"new list", Kind::List, MANY);
        sweep(&store);
        store.close().expect("the store closes");
        let manifest = std::fs::read_to_string(copy.path().join("MANIFEST")).expect("text");
        assert!(manifest.contains(&format!(r#""version":{},"#, version.max(&6))), "{format}: {manifest}");
        assert_eq!(verify(copy.path()).expect("the store is closed").findings, [], "{format}");
        let again = KvStore::open_with(copy.path(), options()).expect("the store reopens");
        assert_eq!(contents_of(&again, b"new list"), filled(Kind::List, MANY), "{format}");
        again.remove("new list").expect("the key is there");
        assert_eq!(differences(&again, &from_lines(&lines_of(format))), Vec::<String>::new(), "{format}");
    }
}

#[test]
fn every_format_migrates_at_its_first_consumer_group() {
    for (format, version) in FORMATS {
        let copy = copy_of(format);
        let store = KvStore::open_with(copy.path(), options()).expect("an old format opens");
        let stream = fill_with_group(&store, b"new stream", MANY);
        store.close().expect("the store closes");
        let manifest = std::fs::read_to_string(copy.path().join("MANIFEST")).expect("text");
        assert!(manifest.contains(&format!(r#""version":{},"#, version.max(&7))), "{format}: {manifest}");
        assert_eq!(verify(copy.path()).expect("the store is closed").findings, [], "{format}");
        let again = KvStore::open_with(copy.path(), options()).expect("the store reopens");
        assert_eq!(contents_of(&again, b"new stream"), stream, "{format}");
        again.remove("new stream").expect("the key is there");
        assert_eq!(differences(&again, &from_lines(&lines_of(format))), Vec::<String>::new(), "{format}");
    }
}

#[test]
fn every_format_migrates_at_the_record_of_a_shard() {
    for (format, version) in FORMATS {
        let (copy, mut contents) = (copy_of(format), from_lines(&lines_of(format)));
        let store = KvStore::open_with(copy.path(), options()).expect("an old format opens");
        store.set(SHARD_KEY, "{}").and_then(|()| store.close()).expect("the store accepts writes");
        let manifest = std::fs::read_to_string(copy.path().join("MANIFEST")).expect("text");
        assert!(manifest.contains(&format!(r#""version":{},"#, version.max(&8))), "{format}: {manifest}");
        contents.insert(SHARD_KEY.to_vec(), Held::new(b"{}"));
        let again = KvStore::open_with(copy.path(), options()).expect("the store reopens");
        assert_eq!(differences(&again, &contents), Vec::<String>::new(), "{format}");
    }
}

#[test]
fn every_format_migrates_at_its_first_journal() {
    for (format, version) in FORMATS {
        let (copy, mut contents) = (copy_of(format), from_lines(&lines_of(format)));
        let store = KvStore::open_with(copy.path(), options()).expect("an old format opens");
        fill_busily(&store, b"new hash", Kind::Hash, MANY);
        store.close().expect("the store closes");
        let manifest = std::fs::read_to_string(copy.path().join("MANIFEST")).expect("text");
        assert!(manifest.contains(&format!(r#""version":{},"#, version.max(&9))), "{format}: {manifest}");
        assert_eq!(verify(copy.path()).expect("the store is closed").findings, [], "{format}");
        let elements = filled(Kind::Hash, MANY).to_string();
        contents.insert(b"new hash".to_vec(), Held { is_collection: true, ..Held::new(elements.as_bytes()) });
        let again = KvStore::open_with(copy.path(), options()).expect("the store reopens");
        assert_eq!(differences(&again, &contents), Vec::<String>::new(), "{format}");
    }
}

#[test]
fn every_format_migrates_at_the_first_time_of_a_field() {
    for (format, version) in FORMATS {
        let copy = copy_of(format);
        let store = KvStore::open_with(copy.path(), options()).expect("an old format opens");
        let elements = fill_with_times(&store, b"new hash", 1..MANY, EXPIRES_AT).to_string();
        store.close().expect("the store closes");
        let manifest = std::fs::read_to_string(copy.path().join("MANIFEST")).expect("text");
        assert!(manifest.contains(&format!(r#""version":{},"#, version.max(&10))), "{format}: {manifest}");
        assert_eq!(verify(copy.path()).expect("the store is closed").findings, [], "{format}");
        let mut contents = from_lines(&lines_of(format));
        contents.insert(b"new hash".to_vec(), Held { is_collection: true, ..Held::new(elements.as_bytes()) });
        let again = KvStore::open_with(copy.path(), options()).expect("the store reopens");
        assert_eq!(differences(&again, &contents), Vec::<String>::new(), "{format}");
    }
}

#[test]
fn every_format_migrates_at_its_first_paged_string() {
    for (format, _) in FORMATS {
        let copy = copy_of(format);
        let store = KvStore::open_with(copy.path(), options()).expect("an old format opens");
        set_paged(&store, "new session", &text(10_000));
        store.close().expect("the store closes");
        let manifest = std::fs::read_to_string(copy.path().join("MANIFEST")).expect("text");
        assert!(manifest.contains(r#""version":11,"#), "{format}: {manifest}");
        assert_eq!(verify(copy.path()).expect("the store is closed").findings, [], "{format}");

        let mut contents = from_lines(&lines_of(format));
        contents.insert(b"new session".to_vec(), Held { expires_at: Some(EXPIRES_AT), ..Held::new(&text(10_000)) });
        let again = KvStore::open_with(copy.path(), options()).expect("the store reopens");
        assert_eq!(differences(&again, &contents), Vec::<String>::new(), "{format}");
    }
}

fn assert_version(directory: &Path, version: u32) {
    let manifest = std::fs::read_to_string(directory.join("MANIFEST")).expect("text");
    assert!(manifest.contains(&format!(r#"{{"manifest":{{"version":{version},"#)), "not {version}: {manifest}");
}

#[test]
fn every_format_migrates_for_the_time_of_a_flush() {
    for (format, version) in FORMATS {
        let copy = copy_of(format);
        let store = KvStore::open_with(copy.path(), options()).expect("an old format opens");
        store.set("flushed", "value").expect("the store accepts writes");
        assert_eq!(store.begin_flush(Some(0), "flushed"), Ok(true), "{format}");
        store.close().expect("the store closes");
        assert_version(copy.path(), 12);

        let again = KvStore::open_with(copy.path(), options()).expect("the store reopens");
        again.finish_flushes().expect("the store accepts removals");
        assert_version(copy.path(), *version.max(&3));
        assert_eq!(differences(&again, &from_lines(&lines_of(format))), Vec::<String>::new(), "{format}");
    }
}

#[test]
fn every_stored_flush_hides_its_keys_and_goes_on() {
    for (format, version) in FLUSHES {
        let copy = copy_of(format);
        assert_version(copy.path(), *version);
        let store = KvStore::open_with(copy.path(), options()).expect("an old format opens");
        assert_eq!(store.get("flushed string"), Ok(None), "{format}");

        store.finish_flushes().expect("the store accepts removals");
        assert_eq!(differences(&store, &from_lines(&lines_of(format))), Vec::<String>::new(), "{format}");
        assert_version(copy.path(), 11);
    }
}

/// Recovery must use a checkpoint in an old format instead of deleting it.
#[test]
fn every_checkpoint_version_shortens_log_replay() {
    for (format, version) in CHECKPOINTS {
        let copy = copy_of(format);
        let checkpoint = std::fs::read(copy.path().join("CHECKPOINT")).expect("the fixture has a checkpoint");
        let head = String::from_utf8_lossy(&checkpoint[..100]).into_owned();
        assert!(head.contains(&format!("{{\"checkpoint\":{{\"version\":{version},")), "{format}: {head}");
        let replayed_bytes = |directory: &Path| {
            let store = KvStore::open_with(directory, options()).expect("an old format opens");
            assert_eq!(differences(&store, &from_lines(&lines_of(format))), Vec::<String>::new(), "{format}");
            store.stats().replayed_bytes
        };
        let with = replayed_bytes(copy.path());
        let without = copy_of(format);
        std::fs::remove_file(without.path().join("CHECKPOINT")).expect("the fixture has a checkpoint");
        let without = replayed_bytes(without.path());
        assert!(with < without, "{format}: {with} bytes were read with the checkpoint, {without} without");
    }
}

/// From version 4 on, a checkpoint can have deltas, which shorten the log replay further.
#[test]
fn deltas_of_an_old_checkpoint_shorten_log_replay() {
    let replayed_bytes = |parts: usize| {
        let copy = copy_of("checkpoint-4");
        let path = copy.path().join("CHECKPOINT");
        let mut checkpoint = std::fs::read(&path).expect("the fixture has a checkpoint");
        while parts_of(&checkpoint) > parts {
            checkpoint.pop();
        }
        std::fs::write(&path, &checkpoint).expect("a copy");
        let store = KvStore::open_with(copy.path(), options()).expect("an old format opens");
        assert_eq!(differences(&store, &from_lines(&lines_of("checkpoint-4"))), Vec::<String>::new(), "{parts} parts");
        store.stats().replayed_bytes
    };
    let (with, without) = (replayed_bytes(usize::MAX), replayed_bytes(1));
    assert!(with < without, "replayed {with} bytes with all checkpoint parts, and {without} with only the first");
}

#[test]
fn every_backup_version_verifies_restores_and_opens() {
    for (backup, version) in BACKUPS {
        let copy = copy_of(backup);
        let list = std::fs::read_to_string(copy.path().join("BACKUP")).expect("text");
        assert!(list.contains(&format!("{{\"backup\":{{\"version\":{version},")), "{backup}: {list}");
        assert_eq!(verify(copy.path()).expect("an old backup is read").findings, [], "{backup}");
        let restored = tempfile::tempdir().expect("a temporary directory");
        restore(copy.path(), restored.path()).expect("an old backup is restored");
        // Open both the restored directory and the backup itself. Opening a backup in place turns it into a store.
        for directory in [restored.path(), copy.path()] {
            let store = KvStore::open_with(directory, options()).expect("an old backup opens");
            assert_eq!(differences(&store, &from_lines(&lines_of(backup))), Vec::<String>::new(), "{backup}");
        }
    }
}

#[test]
fn every_standalone_log_version_opens_with_all_its_entries() {
    for (format, version) in LOGS {
        let copy = copy_of(format);
        let manifest = std::fs::read_to_string(copy.path().join("MANIFEST")).expect("text");
        assert!(manifest.contains(&format!("\"version\":{version},")), "{format}: {manifest}");
        let mut entries = log::from_lines(&lines_of(format));
        assert!(entries.len() > 20, "{format} holds {} entries", entries.len());

        let opened = FramedLog::open(copy.path(), log::options()).expect("an old format opens");
        assert_eq!(log::entries_of(&opened), entries, "{format}");
        let cut = entries.pop().expect("there are entries").sequence;
        opened.truncate_after(cut - 1).expect("the log can be truncated");
        let payload = br#"{"written by":"this version"}"#.to_vec();
        assert_eq!(opened.append(&payload).expect("the log accepts appends"), cut, "{format}");
        opened.close().expect("the log closes");
        drop(opened);
        entries.push(Entry { sequence: cut, payload });
        let again = FramedLog::open(copy.path(), log::options()).expect("the log reopens");
        assert_eq!(log::entries_of(&again), entries, "{format}, again");
    }
}

/// Fails if the file format changed without a version bump, or if a version has no fixture.
#[test]
fn current_format_versions_have_fixtures() {
    let ((store, _), (backup, _), (log, _)) = (write_flush(), write_backup(), log::write());
    for (disk, name, fixtures) in [
        (&store, "MANIFEST", FLUSHES),
        (&store, "CHECKPOINT", CHECKPOINTS),
        (&backup, "BACKUP", BACKUPS),
        (&log, "MANIFEST", LOGS),
    ] {
        let (newest, version) = fixtures.last().expect("the list is not empty");
        let head = String::from_utf8_lossy(&content_of(disk, name)[..100]).into_owned();
        let is_known = head.contains(&format!("\"version\":{version},"));
        assert!(is_known, "{newest} is the newest fixture with a {name}, but the engine writes: {head}");
    }
}

#[test]
fn every_fixture_is_used_by_a_test() {
    let opened = [FORMATS, FLUSHES, CHECKPOINTS, BACKUPS, LOGS].concat();
    for entry in std::fs::read_dir(directory_of("")).expect("the fixtures are there") {
        let path = entry.expect("readable").path();
        let is_opened = opened.iter().any(|(name, _)| path.ends_with(name));
        assert!(is_opened || !path.is_dir(), "no test uses the fixture {}", path.display());
    }
}

/// The store must refuse a newer format, whatever else the manifest contains. The error must name the format version.
#[test]
fn newer_format_is_refused_and_the_error_names_its_version() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let payload = br#"{"manifest":{"version":4000,"and":"what nobody knows yet"}}"#;
    let rest = format!(" {:08x} {:016x} {:04x} ", payload.len(), 1, 0).into_bytes();
    let rest = [&rest[..], payload].concat();
    let line = [format!("{:08x}", crc32c::crc32c(&rest)).as_bytes(), &rest, b"\n"].concat();
    std::fs::write(directory.path().join("MANIFEST"), line).expect("the directory is writable");
    let error = KvStore::open(directory.path()).expect_err("an unknown format is refused");
    assert!(matches!(error, kvs_engine::Error::WrongFolder { .. }), "{error}");
    assert!(error.to_string().contains("format 4000"), "{error}");
}

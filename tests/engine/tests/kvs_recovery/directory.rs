//! Tests the data directory: locking, foreign and missing files, and the contents of the log files. Most tests use a
//! temporary directory on a real disk. One test creates a sparse file of 1 TiB, and one runs `sh`, `grep`, `cut` and
//! `tr`.

use std::sync::Arc;

use kvs_engine::storage::{MemoryStorage, Storage as _};
use kvs_engine::{Error, KvStore, KvsEngine as _, Limits, Options};

use crate::kvs_recovery::{contents, open, options, segments};
use crate::support::wait_until;

/// Another program has created a directory with the name of the first segment. While the store is open, that program
/// also creates files with the names of later segments.
#[test]
fn file_names_that_are_taken_are_skipped() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("00000001.log")).unwrap();
    let store = KvStore::open_with(directory.path(), options()).unwrap();
    // Opening the store creates two segments, so use higher numbers.
    let theirs: Vec<_> = (6..12).map(|number| directory.path().join(format!("{number:08}.log"))).collect();
    theirs.iter().for_each(|path| std::fs::write(path, "theirs").unwrap());
    for round in 0..3 {
        (0..10).for_each(|key| store.set(format!("key-{key}"), format!("{round} {}", "x".repeat(3000))).unwrap());
        store.compact().unwrap();
    }
    assert!(theirs.iter().all(|path| std::fs::read(path).unwrap() == b"theirs"));
    store.close().unwrap();
    drop(store);
    assert_eq!(KvStore::open_with(directory.path(), options()).unwrap().stats().keys, 10);
}

/// The ballast file holds no data, so the store must replace the ballast if the file can't be opened.
#[test]
fn dangling_ballast_symlink_does_not_block_writes() {
    let directory = tempfile::tempdir().unwrap();
    let open = || KvStore::open_with(directory.path(), options());
    let path = directory.path().join("RESERVE.compaction");
    let link = || {
        let _ = std::fs::remove_file(&path);
        std::os::unix::fs::symlink("nowhere", &path).unwrap();
    };
    open().unwrap().close().unwrap();
    link();
    let store = open().unwrap();
    wait_until("the next segment is prepared", || store.stats().segments > 1);
    store.set("key", "value").unwrap();
    store.close().unwrap();
    link();
    let report = kvs_engine::verify::verify(directory.path()).unwrap();
    assert!(report.is_sound() && report.findings.len() == 1, "{report:?}");
    // A directory with the ballast's name may contain a user's files, so the store must not replace that directory.
    std::fs::remove_file(&path).and_then(|()| std::fs::create_dir(&path)).unwrap();
    let error = open().unwrap_err().to_string();
    assert!(error.contains("RESERVE.compaction") && error.contains("move"), "{error}");
}

#[test]
fn a_missing_file_is_corruption() {
    let storage = MemoryStorage::new();
    let store = open(&storage).unwrap();
    store.set("key-1", "value").unwrap();
    store.close().unwrap();
    drop(store);
    for name in segments(&storage).into_iter().chain(["MANIFEST".to_owned()]) {
        let disk = storage.after_kill();
        disk.remove(&name).unwrap();
        // No manifest lists this file, but it may hold the user's only remaining data.
        disk.create("00000099.log").unwrap();
        let left = disk.list().unwrap();
        let error = open(&disk).unwrap_err();
        assert!(matches!(error, Error::Corruption { .. }), "{name}: {error}");
        assert!(error.to_string().contains("missing"), "{name}: {error}");
        assert_eq!(disk.list().unwrap(), left, "{name}: no file of a refused directory may be deleted");
    }
    // Delete all segments and the manifest. The ballast file alone shows that the directory is not new.
    let disk = storage.after_kill();
    segments(&disk).iter().chain([&"MANIFEST".to_owned()]).for_each(|name| disk.remove(name).unwrap());
    let _ = disk.create("RESERVE.compaction");
    let error = open(&disk).unwrap_err();
    assert!(matches!(error, Error::Corruption { .. }), "the directory must not open as an empty store: {error}");
    // In a new directory, another program's file can't be distinguished from a segment with a damaged header. So the
    // store refuses to open, and the user must decide what to do with the file.
    let disk = MemoryStorage::new();
    disk.create("20260131.log").unwrap().write_at(b"a note", 0).unwrap();
    let error = open(&disk).unwrap_err().to_string();
    assert!(error.contains("20260131.log") && error.contains("move"), "{error}");
}

/// The store must report an oversized segment file as damaged, without allocating memory for its contents.
#[test]
fn oversized_sealed_segment_is_corruption() {
    let directory = tempfile::tempdir().unwrap();
    let store = KvStore::open(directory.path()).unwrap();
    store.set("key", "value").unwrap();
    store.close().unwrap();
    drop(store);
    let file = std::fs::OpenOptions::new().write(true).open(directory.path().join("00000001.log")).unwrap();
    file.set_len(1 << 40).unwrap();
    let refused = KvStore::open(directory.path()).unwrap_err();
    assert!(matches!(refused, Error::Corruption { .. }), "{refused}");
}

/// The directory of an open store is moved, and a second store is opened at the old path. This happens if a user
/// restores a backup while the server is running. Each store must use only its own files.
#[test]
fn store_keeps_using_its_directory_after_a_move() {
    let here = tempfile::tempdir().unwrap();
    let path = |name: &str| here.path().join(name);
    let write = |store: &KvStore, word: &str| {
        for number in 0..100 {
            store.set(format!("key-{}", number % 20), format!("{word} {number} {}", "x".repeat(1000))).unwrap();
        }
        store.compact().unwrap();
    };
    let moved = KvStore::open_with(path("data"), options()).unwrap();
    write(&moved, "before");
    std::fs::rename(path("data"), path("moved")).unwrap();
    let other = KvStore::open_with(path("data"), options()).unwrap();
    write(&other, "other");
    let of_other = contents(&other);
    other.close().unwrap();
    drop(other);

    write(&moved, "after");
    let backup = moved.backup_linked(path("backup"), &[]).unwrap();
    assert!(backup.linked_files > 0, "{backup:?}");
    let of_moved = contents(&moved);
    moved.close().unwrap();
    drop(moved);
    for (name, wanted) in [("data", of_other), ("moved", of_moved.clone()), ("backup", of_moved)] {
        let report = kvs_engine::verify::verify(path(name)).unwrap();
        assert!(report.is_sound(), "{name}: {report:?}");
        assert!(contents(&KvStore::open_with(path(name), options()).unwrap()) == wanted, "{name}");
    }
}

#[test]
fn open_directory_cannot_be_opened_again() {
    let directory = tempfile::tempdir().unwrap();
    let store = KvStore::open(directory.path()).unwrap();
    let error = KvStore::open(directory.path()).unwrap_err();
    assert!(matches!(error, Error::Locked { .. }), "{error}");
    drop(store);
    assert!(KvStore::open(directory.path()).is_ok());
}

/// The directory of a sled store must be refused before anything is written to it.
#[test]
fn sled_directory_is_refused_and_left_unchanged() {
    let directory = tempfile::tempdir().unwrap();
    for name in ["conf", "db"] {
        std::fs::write(directory.path().join(name), "precious").unwrap();
    }
    let error = KvStore::open(directory.path()).unwrap_err();
    assert!(matches!(error, Error::WrongFolder { .. }), "{error}");
    assert!(error.to_string().contains("--engine sled"), "{error}");
    let mut names: Vec<_> = std::fs::read_dir(directory.path())
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    assert_eq!(names, ["LOCK", "conf", "db"], "only the lock file may be created");
}

#[test]
fn the_log_can_be_read_with_common_tools() {
    let directory = tempfile::tempdir().unwrap();
    let store = KvStore::open(directory.path()).unwrap();
    store.set("k1", "v1").unwrap();
    store.set("k2", "line\nbreak \"quoted\"").unwrap();
    store.remove("k1").unwrap();
    let script = "grep -a . 00000001.log | cut -d' ' -f5- | tr -d '\\0' | grep -v '\"segment\":'";
    let output = std::process::Command::new("sh").arg("-c").arg(script).current_dir(directory.path()).output().unwrap();
    let lines: Vec<serde_json::Value> = String::from_utf8(output.stdout)
        .unwrap()
        .lines()
        .filter(|line| !line.is_empty())
        .map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{line}: {error}")))
        .collect();
    assert_eq!(
        lines,
        [
            serde_json::json!({"set": {"key": "k1", "value": "v1"}}),
            serde_json::json!({"set": {"key": "k2", "value": "line\nbreak \"quoted\""}}),
            serde_json::json!({"rm": {"key": "k1"}}),
        ]
    );
}

#[test]
fn value_larger_than_a_segment_gets_its_own_segment() {
    let storage = MemoryStorage::new();
    let limits = Limits { value_bytes: 4 * 1024 * 1024, ..Limits::default() };
    let large = Options { limits, ..options() };
    let store = KvStore::open_storage(Arc::new(storage.clone()), large.clone()).unwrap();
    let value: Vec<u8> = (0..3_000_000_u32).map(|number| (number % 251) as u8).collect();
    store.set("key-1", "small").unwrap();
    store.set("large", value.clone()).unwrap();
    store.set("key-2", "small").unwrap();
    assert_eq!(store.get("large").unwrap().as_ref(), Some(&value));
    store.set("key-1", "changed").unwrap();
    store.compact().unwrap();
    let found = KvStore::open_storage(Arc::new(storage.after_kill()), large).unwrap();
    assert_eq!(found.get("large").unwrap(), Some(value));
    assert_eq!(contents(&found).len(), 2);
}

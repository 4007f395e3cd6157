//! Tests that verification reports all damage, and that verification and recovery classify the same states as corrupt.

use crate::support;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use kvs_engine::repair::plan_storage;
use kvs_engine::storage::{MemoryStorage, Storage};
use kvs_engine::verify::{FindingKind, Report, verify, verify_storage};
use kvs_engine::{Backend as _, Error, KvStore, KvsEngine as _, Mutation, Options, SyncPolicy};
use kvs_testing::EngineCalls as _;
use support::{content_of, copy_when_prepared, line, replace};

fn options() -> Options {
    Options { segment_bytes: 4 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() }
}

fn open(disk: &MemoryStorage) -> kvs_engine::Result<KvStore> {
    KvStore::open_storage(Arc::new(disk.clone()), options())
}

/// A store with a compacted segment, a sealed segment and an active segment.
fn written(disk: &MemoryStorage) -> KvStore {
    let store = open(disk).unwrap();
    for number in 0..40 {
        store.set(format!("key-{number}"), format!("value {number} {}", "x".repeat(60))).unwrap();
    }
    for number in 0..20 {
        store.remove(format!("key-{number}")).unwrap();
    }
    store.compact().unwrap();
    for number in 30..65 {
        store.set(format!("key-{number}"), format!("newer {number} {}", "y".repeat(60))).unwrap();
    }
    let batch = ["a", "b"].map(|key| Mutation::Set { key: key.into(), value: b"\xff".to_vec() });
    store.write_batch(batch.to_vec()).unwrap();
    store
}

fn kinds(report: &Report) -> Vec<FindingKind> {
    report.findings.iter().map(|finding| finding.kind).collect()
}

fn length(disk: &MemoryStorage, name: &str) -> u64 {
    disk.open(name).unwrap().length().unwrap()
}

/// Opens a copy of the store. Returns the number of torn bytes, or an error if the store is corrupt.
fn opening(disk: &MemoryStorage) -> Result<u64, ()> {
    match open(&disk.after_kill()) {
        Ok(store) => Ok(store.stats().torn_bytes),
        Err(Error::Corruption { .. }) => Err(()),
        Err(error) => panic!("{error}"),
    }
}

#[test]
fn undamaged_store_verifies_when_open_killed_or_closed() {
    let disk = MemoryStorage::new();
    let store = written(&disk);
    let report = store.verify().unwrap();
    assert!(report.is_sound() && report.findings.is_empty(), "{report:?}");
    assert!(report.records > 50 && report.files >= 4, "{report:?}");
    let locked = verify_storage(&disk).unwrap_err();
    assert!(matches!(locked, Error::Locked { .. }), "{locked}");

    let killed = verify_storage(&disk.after_kill()).unwrap();
    assert!(killed.is_sound(), "{killed:?}");
    let last_sequence = killed.last_sequence;
    store.close().unwrap();
    drop(store);
    let closed = verify_storage(&disk).unwrap();
    assert!(closed.is_sound() && closed.findings.is_empty(), "{closed:?}");
    assert_eq!((closed.records, closed.last_sequence), (report.records, last_sequence));
    let total: u64 = disk.list().unwrap().iter().map(|name| length(&disk, name)).sum();
    assert_eq!(closed.bytes, total, "every byte of every file was read");
}

/// Flips every bit at the start of each file, where the records are, and a sample of the later bits. Verification must
/// report each flip, and must classify the flip as damage if and only if the store can't be opened.
#[test]
fn verification_and_opening_agree_about_every_flipped_bit() {
    for killed in [false, true] {
        let disk = MemoryStorage::new();
        let store = open(&disk).unwrap();
        for number in 0..5 {
            store.set(format!("key-{number}"), format!("value {number}")).unwrap();
        }
        store.remove("key-3").unwrap();
        store.flush().unwrap();
        let disk = if killed {
            // An incomplete file would add a finding to every report, and so hide an unreported flip.
            copy_when_prepared(&disk)
        } else {
            store.close().unwrap();
            disk
        };
        let mut damaged = 0;
        for name in disk.list().unwrap() {
            let bits = length(&disk, &name) * 8;
            let records = if name.ends_with(".log") { 900 * 8 } else { 512 * 8 };
            for bit in (0..bits).filter(|bit| *bit < records || bit % 1009 == 0) {
                disk.flip_bit(&name, bit);
                let report = verify_storage(&disk.after_kill()).unwrap_or_else(|error| panic!("{name} {bit}: {error}"));
                damaged += u32::from(!report.is_sound());
                assert!(!report.findings.is_empty(), "{name} bit {bit} was flipped, and nothing is reported");
                // Open the store only for every 61st bit, because opening takes 100 times as long as verifying.
                if bit % 61 != 0 {
                    disk.flip_bit(&name, bit);
                    continue;
                }
                match opening(&disk) {
                    Err(()) => {
                        assert!(!report.is_sound(), "{name} bit {bit}: the store can't be opened");
                    }
                    Ok(torn_bytes) => {
                        assert!(
                            report.is_sound(),
                            "{name} bit {bit}: the store opens, but verification reports {report:?}"
                        );
                        let torn = kinds(&report).contains(&FindingKind::TornTail);
                        assert_eq!(torn, torn_bytes > 0, "{name} bit {bit}: {report:?}");
                    }
                }
                disk.flip_bit(&name, bit);
            }
        }
        assert!(damaged > 5_000, "only {damaged} flips were reported as damage");
    }
}

/// A faulty disk or a file system repair may overwrite a record with a copy of another record. It may also overwrite
/// the last records with zeros. Every remaining line then has a valid checksum.
#[test]
fn missing_records_are_damage_even_if_all_lines_are_valid() {
    const NAME: &str = "00000001.log";
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    for number in 0..5 {
        store.set(format!("key-{number}"), "value").unwrap();
    }
    let killed = disk.after_kill();
    // Opening the store writes a manifest that marks all recovered records as durable.
    let _opened = open(&killed).unwrap();
    store.close().unwrap();

    let mut content = vec![0; 4 * 1024];
    killed.open(NAME).unwrap().read_at(&mut content, 0).unwrap();
    let ends: Vec<usize> = (1..content.len()).filter(|end| content[end - 1] == b'\n').collect();
    // The first line is the header.
    let (second, third) = (&content[ends[1]..ends[2]], ends[2]);
    let zeros = vec![0; content.len() - third];
    for (case, disk, bytes) in [
        ("closed, the second record twice", &disk, second),
        ("killed, the second record twice", &killed, second),
        ("killed, zeros from the third one on", &killed, &zeros[..]),
    ] {
        let disk = disk.after_kill();
        disk.open(NAME).unwrap().write_at(bytes, third as u64).unwrap();
        let report = verify_storage(&disk.after_kill()).unwrap();
        assert!(!report.is_sound(), "{case}: {report:?}");
        assert_eq!(opening(&disk), Err(()), "{case}");
    }
}

/// The output of a compaction has gaps in its sequence numbers. So if a copy of one record overwrites another record,
/// only the duplicate sequence number reveals the damage.
#[test]
fn duplicate_record_in_a_compacted_file_is_damage() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    // Set one key twice, so that the compaction has space to reclaim.
    (0..10).chain([0]).for_each(|key| store.set(format!("k{key:02}"), "x".repeat(100)).unwrap());
    store.compact().unwrap();
    store.close().unwrap();
    let name = disk.list().unwrap().into_iter().find(|name| name.ends_with(".log")).unwrap();
    let content = content_of(&disk, &name);
    let mut lines: Vec<&[u8]> = content.split_inclusive(|byte| *byte == b'\n').collect();
    // The first record after the header belongs to `k01`.
    lines[5] = lines[2];
    replace(&disk, &name, &lines.concat());
    let report = verify_storage(&disk).unwrap();
    assert_eq!(kinds(&report), [FindingKind::MissingRecords], "{report:?}");
    assert_eq!(opening(&disk), Err(()));
}

/// With `SyncPolicy::Os`, no log line marks an earlier line as durable. The first unsealed segment must still continue
/// the sequence numbers of the sealed segments. A gap there is damage, because a torn write can't cause it.
#[test]
fn wrong_first_sequence_after_a_kill_is_damage() {
    const NAME: &str = "00000001.log";
    let disk = MemoryStorage::new();
    let options = Options { sync: SyncPolicy::Os, segment_bytes: 64 * 1024, ..options() };
    let store = KvStore::open_storage(Arc::new(disk.clone()), options).unwrap();
    (0..100).for_each(|number| store.set(format!("key-{number:02}"), "value").unwrap());
    let killed = disk.after_kill();
    let content = content_of(&killed, NAME);
    // The first line is the header.
    let lines: Vec<&[u8]> = content.split_inclusive(|byte| *byte == b'\n').collect();
    let mut exchanged = lines.clone();
    exchanged.swap(1, 2);
    for (case, lines) in [("removed", [&lines[..1], &lines[2..]].concat()), ("exchanged", exchanged)] {
        let disk = killed.after_kill();
        replace(&disk, NAME, &lines.concat());
        let report = verify_storage(&disk).unwrap();
        assert!(!report.is_sound(), "{case}: {report:?}");
        assert_eq!(opening(&disk), Err(()), "{case}");
    }
}

/// The process crashed partway through writing a multi-line batch. Both verification and recovery must treat the whole
/// batch as torn.
#[test]
fn verification_and_opening_agree_about_a_torn_batch() {
    let disk = MemoryStorage::new();
    let store =
        KvStore::open_storage(Arc::new(disk.clone()), Options { segment_bytes: 16 * 1024, ..options() }).unwrap();
    store.set("before", "stays").unwrap();
    let before = disk.after_kill();
    let batch = (0..60).map(|number| Mutation::Set { key: format!("key-{number}").into(), value: vec![b'v'; 60] });
    store.write_batch(batch.collect()).unwrap();
    let after = disk.after_kill();
    let content = |disk: &MemoryStorage| {
        let mut bytes = vec![0; 16 * 1024];
        disk.open("00000001.log").unwrap().read_at(&mut bytes, 0).unwrap();
        let end = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
        (bytes, end)
    };
    let ((_, start), (new, end)) = (content(&before), content(&after));
    assert!(new[start..end].iter().filter(|byte| **byte == b'\n').count() > 3, "the batch must span several lines");
    for cut in (start + 1..end).step_by(37) {
        let torn = before.after_kill();
        torn.open("00000001.log").unwrap().write_at(&new[start..cut], start as u64).unwrap();
        let report = verify_storage(&torn).unwrap();
        assert!(report.is_sound(), "{report:?}");
        let tail = report
            .findings
            .iter()
            .find(|finding| finding.kind == FindingKind::TornTail)
            .expect("a torn tail is reported");
        assert_eq!((tail.offset, tail.offset + tail.bytes), (start as u64, cut as u64));
        assert_eq!(
            plan_storage(Arc::new(torn.clone())).unwrap().saved_keys,
            1,
            "cut at {cut}: repair saved a partial batch"
        );
        assert_eq!(opening(&torn), Ok(tail.bytes), "cut at {cut}");
    }
}

/// A shortened file counts as damage, not as a torn write, because its missing records may have been acknowledged.
#[test]
fn shortened_file_after_a_kill_is_damage() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    store.set("key", "value").unwrap();
    let killed = disk.after_kill();
    let end = content_of(&killed, "00000001.log").iter().rposition(|byte| *byte != 0).unwrap() as u64 + 1;
    for cut in [end - 1, end - 20] {
        killed.open("00000001.log").unwrap().set_length(cut).unwrap();
        assert!(!verify_storage(&killed).unwrap().is_sound(), "cut at {cut}");
        assert_eq!(opening(&killed), Err(()), "cut at {cut}");
    }
}

/// A line with a valid checksum can still have an invalid record or the wrong sequence number.
#[test]
fn invalid_record_with_a_valid_checksum_is_damage() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    store.set("key", "value").unwrap();
    store.set("key", "newer").unwrap();
    let killed = disk.after_kill();
    let name = "00000001.log";
    let end = content_of(&killed, name).iter().rposition(|byte| *byte != 0).unwrap() as u64 + 1;
    let sound = r#"["key","again"]"#;
    for (sequence, payload) in [
        (3, "nonsense"),
        (3, r#"{"set":{"key":"a","value":1}}"#),
        (3, r#"{"set":{"key":"a","value":"b","more":"c"}}"#),
        (3, r#"["a","b","c"]"#),
        (3, r#"{"rm":{"key64":"!"}}"#),
        (1, sound),
        (2, sound),
        (4, sound),
    ] {
        let copy = killed.after_kill();
        copy.open(name).unwrap().write_at(&line(sequence, payload), end).unwrap();
        let report = verify_storage(&copy).unwrap();
        let damage: Vec<_> = report.findings.iter().filter(|finding| finding.kind.is_damage()).collect();
        assert!(damage.len() == 1 && damage[0].offset == end, "{sequence} {payload}: {report:?}");
        let error = open(&copy).unwrap_err();
        let is_named = matches!(&error, Error::Corruption { offset, .. } if *offset == end);
        assert!(is_named, "{sequence} {payload}: {error}");
    }
    let copy = killed.after_kill();
    copy.open(name).unwrap().write_at(&line(3, sound), end).unwrap();
    assert_eq!(open(&copy).unwrap().get("key").unwrap(), Some(b"again".to_vec()), "a valid line is accepted");
}

#[test]
fn all_damage_is_reported_in_one_run() {
    let disk = MemoryStorage::new();
    let store = written(&disk);
    store.close().unwrap();
    drop(store);
    let names: Vec<String> = disk.list().unwrap().into_iter().filter(|name| name.ends_with(".log")).collect();
    assert!(names.len() >= 3, "{names:?}");
    // Damage two records of one segment and the header of a second segment, and delete a third segment.
    disk.flip_bit(&names[0], 400 * 8);
    disk.flip_bit(&names[0], 1500 * 8);
    disk.flip_bit(&names[1], 10 * 8);
    disk.remove(&names[2]).unwrap();
    let report = verify_storage(&disk).unwrap();
    let files: Vec<_> = report.findings.iter().map(|finding| (finding.kind, finding.file.clone())).collect();
    let path = |place: usize| disk.path(&names[place]);
    assert_eq!(
        files,
        [
            (FindingKind::DamagedRecord, path(0)),
            (FindingKind::DamagedRecord, path(0)),
            (FindingKind::DamagedHeader, path(1)),
            (FindingKind::MissingFile, path(2)),
        ]
    );
    let first = &report.findings[0];
    assert!(first.offset <= 400 && first.offset + first.bytes > 400 && first.bytes < 300, "{first:?}");
    assert!(first.to_string().contains("`repair --dry-run`"), "{first}");
    let json = serde_json::to_value(&report).unwrap();
    assert_eq!(json["findings"][0]["kind"], "damagedRecord");
    assert_eq!(json["findings"][3]["file"], path(2).to_str().unwrap());
}

#[test]
fn orphan_files_and_a_missing_manifest_are_distinguished() {
    let disk = MemoryStorage::new();
    let store = written(&disk);
    store.close().unwrap();
    drop(store);
    disk.create("00000099.log").unwrap();
    disk.create("MANIFEST.new").unwrap();
    disk.create("notes.txt").unwrap();
    for name in ["identity.json", "restored.json", "last-failure.json"] {
        disk.create(name).unwrap();
    }
    let report = verify_storage(&disk).unwrap();
    assert!(report.is_sound());
    assert_eq!(kinds(&report), [FindingKind::LeftOver, FindingKind::LeftOver, FindingKind::UnknownFile]);

    disk.remove("MANIFEST").unwrap();
    let report = verify_storage(&disk).unwrap();
    assert_eq!(kinds(&report)[0], FindingKind::MissingManifest);
    assert!(!report.is_sound() && report.records > 50, "the records must be read without a manifest: {report:?}");
}

/// A user has restored an older manifest, or copied one from another store. The store must not delete the files that
/// this manifest omits.
#[test]
fn mismatched_manifest_loses_no_data() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    store.set("key", "value").unwrap();
    let older = content_of(&disk.after_kill(), "MANIFEST");
    for number in 0..200 {
        store.set(format!("key-{number}"), "x".repeat(60)).unwrap();
    }
    store.close().unwrap();
    drop(store);
    let newest = content_of(&disk, "MANIFEST");
    let other = MemoryStorage::new();
    open(&other).unwrap().close().unwrap();

    for (manifest, reason) in [(older, "outdated"), (content_of(&other, "MANIFEST"), "another")] {
        let names = disk.list().unwrap();
        replace(&disk, "MANIFEST", &manifest);
        let error = open(&disk).unwrap_err();
        assert!(matches!(&error, Error::Corruption { file, .. } if file.ends_with("MANIFEST")), "{error}");
        assert!(error.to_string().contains(reason), "{error}");
        assert_eq!(disk.list().unwrap(), names, "no file may be deleted");
        let report = verify_storage(&disk).unwrap();
        assert_eq!(kinds(&report), [FindingKind::DamagedManifest], "{report:?}");
        let plan = plan_storage(Arc::new(disk.clone())).unwrap();
        assert_eq!((plan.saved_keys, plan.without_manifest), (201, true), "{plan:?}");
    }
    replace(&disk, "MANIFEST", &newest);
    assert_eq!(open(&disk).unwrap().count(None).unwrap(), 201);
}

/// The store must keep a segment file of another store, because the user may still need that file.
#[test]
fn segment_of_another_store_is_not_deleted() {
    let (disk, other) = (MemoryStorage::new(), MemoryStorage::new());
    for disk in [&disk, &other] {
        let store = open(disk).unwrap();
        store.set("key", "value").unwrap();
        store.close().unwrap();
    }
    disk.create("00000099.log").unwrap().write_at(&content_of(&other, "00000001.log"), 0).unwrap();
    let report = verify_storage(&disk).unwrap();
    assert_eq!(kinds(&report), [FindingKind::UnknownFile], "{report:?}");
    assert!(open(&disk).is_ok());
    assert_eq!(content_of(&disk, "00000099.log"), content_of(&other, "00000001.log"));
}

/// Two files that the store did not write are named like segments. One name is a date, and the other is the highest
/// possible segment number.
#[test]
fn foreign_files_are_kept_and_do_not_advance_segment_numbers() {
    let disk = MemoryStorage::new();
    open(&disk).unwrap().close().unwrap();
    let names = ["20260131.log", "4611686018427387904.log"];
    for name in names {
        disk.create(name).unwrap().write_at(b"a note\n", 0).unwrap();
    }
    for number in 0..12 {
        // Two values fill a segment.
        let store = open(&disk).unwrap();
        assert_eq!(store.count(None).unwrap(), number);
        store.set(number.to_string(), "x".repeat(1000)).unwrap();
        store.close().unwrap();
    }
    assert_eq!(kinds(&verify_storage(&disk).unwrap()), [FindingKind::UnknownFile; 2]);
    assert!(names.iter().all(|name| content_of(&disk, name) == b"a note\n"));
    // Empty files are the exception. The store deletes an empty file with a segment name, because a crash can leave
    // such a file behind.
    disk.remove(names[1]).and_then(|()| disk.create(names[1])).unwrap();
    for number in 12..18 {
        open(&disk).unwrap().set(number.to_string(), "x".repeat(1000)).unwrap();
    }
    assert!(disk.open("00000004.log").is_ok(), "{:?}", disk.list());
}

#[test]
fn damage_is_found_while_the_store_serves() {
    let disk = MemoryStorage::new();
    let store = written(&disk);
    store.compact().unwrap();
    let name = disk.list().unwrap().into_iter().find(|name| name.ends_with(".log")).unwrap();
    disk.flip_bit(&name, 300 * 8);
    let report = store.verify().unwrap();
    assert_eq!(kinds(&report), [FindingKind::DamagedRecord], "{report:?}");
    store.set("written", "all the same").unwrap();
    store.close().unwrap();
    assert!(matches!(store.verify(), Err(Error::Closed)));
}

/// Verifies an open store repeatedly during writes, rotation and compaction. Verification must never report a false
/// positive.
#[test]
fn verification_during_writes_and_compactions_reports_nothing() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    let has_verified = AtomicBool::new(false);
    std::thread::scope(|scope| {
        // The writer stops by itself, so the scope ends even if an assertion below fails.
        let writer = scope.spawn(|| {
            while store.stats().compactions < 20 || !has_verified.load(Ordering::Relaxed) {
                (0..300)
                    .for_each(|number| store.set(format!("key-{}", number % 50), format!("value {number}")).unwrap());
                store.compact().unwrap();
            }
        });
        while !writer.is_finished() {
            let report = store.verify();
            has_verified.store(true, Ordering::Relaxed);
            assert!(report.as_ref().is_ok_and(|report| report.findings.is_empty()), "{report:?}");
        }
    });
}

#[test]
fn verification_refuses_a_missing_empty_or_locked_directory() {
    let here = tempfile::tempdir().unwrap();
    let missing = here.path().join("missing");
    assert!(matches!(verify(&missing), Err(Error::Io { .. })));
    assert!(!missing.exists());
    let error = verify(here.path()).unwrap_err();
    assert!(matches!(error, Error::WrongFolder { .. }) && error.to_string().contains("--data-dir"), "{error}");
    assert_eq!(std::fs::read_dir(here.path()).unwrap().count(), 0, "no file is created");

    let directory = here.path().join("store");
    let store = KvStore::open(&directory).unwrap();
    store.set("key", "value").unwrap();
    assert!(matches!(verify(&directory), Err(Error::Locked { .. })), "an open store is locked");
    store.close().unwrap();
    drop(store);
    assert!(verify(&directory).unwrap().is_sound());
}

/// The index can be rebuilt from the log alone. So recovery ignores a damaged checkpoint, but verification reports it.
#[test]
fn damaged_checkpoint_is_reported_and_loses_no_data() {
    let disk = MemoryStorage::new();
    let small = Options { checkpoint_bytes: 1024, ..options() };
    let store = KvStore::open_storage(Arc::new(disk.clone()), small.clone()).unwrap();
    for number in 0..40 {
        store.set(format!("key-{number}"), "x".repeat(60)).unwrap();
    }
    store.close().unwrap();
    drop(store);
    assert!(disk.list().unwrap().contains(&"CHECKPOINT".to_owned()), "{:?}", disk.list());
    assert!(verify_storage(&disk).unwrap().findings.is_empty());
    for bit in (0..length(&disk, "CHECKPOINT") * 8).step_by(7) {
        disk.flip_bit("CHECKPOINT", bit);
        let report = verify_storage(&disk).unwrap();
        assert_eq!(kinds(&report), [FindingKind::DamagedCheckpoint], "bit {bit}");
        let message = report.findings[0].to_string();
        assert!(!report.is_sound() && message.contains(FindingKind::DamagedCheckpoint.remedy()), "{message}");
        assert!(!message.contains("backup"), "no data is lost, so no backup is needed: {message}");
        disk.flip_bit("CHECKPOINT", bit);
    }
    disk.flip_bit("CHECKPOINT", 999);
    let store = KvStore::open_storage(Arc::new(disk), small).unwrap();
    assert_eq!(store.entries("").filter(|entry| entry.is_ok()).count(), 40);
}

/// With `SyncPolicy::Os`, no log line marks an earlier line as durable. But the store fsyncs the log before it writes a
/// checkpoint, so every record that the checkpoint covers was durable. If such a record is missing, recovery,
/// verification and repair must all report damage, not a torn tail.
#[test]
fn damage_before_a_checkpoint_is_not_a_torn_tail() {
    let disk = MemoryStorage::new();
    let (segment_bytes, checkpoint_bytes) = (1024 * 1024, 20_000);
    let options = Options { sync: SyncPolicy::Os, segment_bytes, checkpoint_bytes, ..Options::default() };
    let open = |disk: &MemoryStorage| KvStore::open_storage(Arc::new(disk.clone()), options.clone());
    let store = open(&disk).unwrap();
    for number in 0..400 {
        store.set(format!("key-{number}"), "x".repeat(60)).unwrap();
    }
    let deadline = Instant::now() + Duration::from_secs(30);
    while store.stats().checkpoints == 0 {
        assert!(Instant::now() < deadline, "no checkpoint was written");
        std::thread::sleep(Duration::from_millis(1));
    }
    let killed = disk.after_kill();
    killed.open("00000001.log").unwrap().write_at(&[0; 1024], 4096).unwrap();

    let report = verify_storage(&killed).unwrap();
    assert!(kinds(&report).contains(&FindingKind::DamagedRecord), "{report:?}");
    let plan = plan_storage(Arc::new(killed.clone())).unwrap();
    assert!(plan.saved_keys > 380 && !plan.losses.is_empty(), "{plan:?}");
    drop(plan);
    assert!(matches!(open(&killed), Err(Error::Corruption { .. })), "the store must not open");
}

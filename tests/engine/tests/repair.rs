//! Tests `repair`. It must save every intact record, use the newest record of each key, report losses, and leave the
//! source directory unchanged.

use crate::support;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use kvs_engine::limits::MAX_BATCH_OPERATIONS;
use kvs_engine::repair::{Then, plan_storage};
use kvs_engine::storage::{Fault, FaultKind, FaultyStorage, MemoryStorage, Storage as _};
use kvs_engine::verify::verify_storage;
use kvs_engine::{Error, KvStore, KvsEngine as _, Mutation, Options};
use kvs_testing::EngineCalls as _;
use support::read_only::ReadOnly;
use support::{content_of, replace, wait_until};

use crate::format::fixture::EXPIRES_AT;

fn options() -> Options {
    Options { segment_bytes: 4 * 1024, compaction_threshold_bytes: u64::MAX, ..Options::default() }
}

fn open(disk: &MemoryStorage) -> kvs_engine::Result<KvStore> {
    KvStore::open_storage(Arc::new(disk.clone()), options())
}

type Contents = BTreeMap<Vec<u8>, Vec<u8>>;

fn contents(store: &KvStore) -> Contents {
    store.entries("").map(|entry| entry.unwrap()).map(|entry| (entry.key, entry.value.unwrap())).collect()
}

/// A closed store with several segments, and its contents.
fn written() -> (MemoryStorage, Contents) {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    for number in 0..60 {
        store.set(format!("key-{number:02}"), format!("old {number} {}", "x".repeat(40))).unwrap();
    }
    store.set_until("key-06", format!("old 6 {}", "x".repeat(40)), EXPIRES_AT).unwrap();
    for number in 20..40 {
        store.set(format!("key-{number:02}"), format!("new {number} {}", "y".repeat(40))).unwrap();
    }
    for number in 40..50 {
        store.remove(format!("key-{number:02}")).unwrap();
    }
    let batch = (0..40).map(|number| Mutation::Set { key: format!("b-{number}").into(), value: vec![0xfe; 60] });
    store.write_batch(batch.collect()).unwrap();
    let contents = contents(&store);
    store.close().unwrap();
    (disk, contents)
}

fn segments(disk: &MemoryStorage) -> Vec<String> {
    let mut names = disk.list().unwrap();
    names.retain(|name| name.ends_with(".log"));
    names.sort();
    names
}

/// The first segment that contains `text`, and the offset just after the text.
fn offset_after(disk: &MemoryStorage, text: &str) -> (String, u64) {
    for name in segments(disk) {
        let bytes = content_of(disk, &name);
        if let Some(place) = bytes.windows(text.len()).position(|window| window == text.as_bytes()) {
            return (name, (place + text.len()) as u64);
        }
    }
    panic!("{text} is in no segment");
}

/// Flips a bit in the byte that follows `text`.
fn damage(disk: &MemoryStorage, text: &str) {
    let (name, offset) = offset_after(disk, text);
    disk.flip_bit(&name, offset * 8);
}

fn saved(disk: &MemoryStorage) -> Contents {
    let plan = plan_storage(Arc::new(disk.clone())).unwrap();
    let target = MemoryStorage::new();
    let repaired = plan.save_into_storage(Arc::new(target.clone())).unwrap();
    assert_eq!(repaired.keys, plan.saved_keys);
    assert!(verify_storage(&target).unwrap().findings.is_empty());
    let mut entries = Contents::new();
    plan.entries(|entry| {
        entries.insert(entry.key, entry.value.unwrap());
        Ok(())
    })
    .unwrap();
    let contents = contents(&open(&target).unwrap());
    assert!(contents == entries);
    contents
}

#[test]
fn repair_of_an_undamaged_store_loses_nothing() {
    let (disk, contents) = written();
    let plan = plan_storage(Arc::new(disk.clone())).unwrap();
    assert!(plan.losses.is_empty() && !plan.without_manifest, "{plan:?}");
    assert_eq!(plan.saved_keys, contents.len() as u64);
    drop(plan);
    assert!(saved(&disk) == contents);
    // A repair after a process crash must also lose nothing.
    let store = open(&disk).unwrap();
    store.set("later", "value").unwrap();
    let locked = plan_storage(Arc::new(disk.clone())).unwrap_err();
    assert!(matches!(locked, Error::Locked { .. }), "{locked}");
    // The output of a compaction has a higher file number than the existing files, but contains older records.
    store.compact().unwrap();
    (0..20).for_each(|number| store.set(format!("key-{number:02}"), "newest").unwrap());
    let newest = self::contents(&store);
    assert_eq!(newest.len(), contents.len() + 1);
    assert!(saved(&disk.after_kill()) == newest);
}

/// Also checks that the repair leaves the damaged directory unchanged.
#[test]
fn each_loss_is_reported_with_its_effect_on_the_key() {
    for (text, key, was_removal, then) in [
        (r#""key-05","value":"old"#, "key-05", false, Then::Missing),
        (r#"0,"key":"key-06","value":"old"#, "key-06", false, Then::OlderValue),
        (r#""key-25","value":"old"#, "key-25", false, Then::NothingIsLost),
        (r#""key-25","value":"new"#, "key-25", false, Then::OlderValue),
        (r#"{"rm":{"key":"key-45""#, "key-45", true, Then::RemovedKeyComesBack),
    ] {
        let (disk, contents) = written();
        damage(&disk, text);
        let before: Vec<_> = disk.list().unwrap().iter().map(|name| content_of(&disk, name)).collect();
        let plan = plan_storage(Arc::new(disk.clone())).unwrap();
        assert_eq!(plan.losses.len(), 1, "{plan:?}");
        let loss = &plan.losses[0];
        assert_eq!((loss.keys.len(), loss.others), (1, false), "{loss:?}");
        assert_eq!((loss.keys[0].key.as_str(), loss.keys[0].was_removal, loss.keys[0].then), (key, was_removal, then));
        assert!(loss.first_sequence > 0 && loss.first_sequence == loss.last_sequence, "{loss:?}");
        assert!(loss.finding.bytes > 50 && loss.finding.bytes < 200, "{loss:?}");
        drop(plan);

        let found = saved(&disk);
        let got = found.get(key.as_bytes());
        match then {
            Then::Missing => assert!(got.is_none()),
            Then::NothingIsLost => assert!(got == contents.get(key.as_bytes())),
            Then::OlderValue | Then::RemovedKeyComesBack => assert!(got.is_some_and(|value| value.starts_with(b"old"))),
        }
        let others = |contents: &Contents| contents.iter().filter(|(other, _)| *other != key.as_bytes()).count();
        assert_eq!(others(&found), others(&contents), "every other key is saved");
        let after: Vec<_> = disk.list().unwrap().iter().map(|name| content_of(&disk, name)).collect();
        assert!(before == after, "the damaged directory is unchanged");
    }
}

#[test]
fn lost_binary_keys_are_reported() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    let (changed, removed) = (b"\xff\x00".to_vec(), b"\xfe".to_vec());
    ["old", "new"].into_iter().for_each(|value| store.set(changed.clone(), value).unwrap());
    store.set(removed.clone(), "value").unwrap();
    store.remove(removed).unwrap();
    store.close().unwrap();
    damage(&disk, r#""key64":"/wA=","value":"ne"#);
    damage(&disk, r#"{"rm":{"key64":"/g==""#);
    let plan = plan_storage(Arc::new(disk)).unwrap();
    assert!(plan.losses.iter().all(|loss| !loss.others), "{plan:?}");
    let reported: Vec<_> =
        plan.losses.iter().flat_map(|loss| &loss.keys).map(|key| (key.key.as_str(), key.then)).collect();
    assert_eq!(reported, [("key64:/wA=", Then::OlderValue), ("key64:/g==", Then::RemovedKeyComesBack)]);
}

/// Damage can destroy the key names themselves, so that a repair can't list every lost key. The cases are zeros over
/// several lines, and a flipped bit between the keys of a shared line.
#[test]
fn loss_reports_that_further_keys_are_unreadable() {
    let (zeroed, _) = written();
    let (name, offset) = offset_after(&zeroed, r#""key-05","value":"old"#);
    zeroed.open(&name).unwrap().write_at(&[0; 512], offset).unwrap();

    let batch = support::store_with_a_shared_line();
    let readable = batch.after_kill();
    damage(&readable, r#""a","value":"va"#);
    let plan = plan_storage(Arc::new(readable)).unwrap();
    assert!(plan.losses[0].keys.len() == 3 && !plan.losses[0].others, "only a value is damaged: {plan:?}");
    // Damage the field name before the second key.
    damage(&batch, r#""a","value":"value"}},{"set":{""#);
    for (disk, key) in [(zeroed, "key-05"), (batch, "a")] {
        let plan = plan_storage(Arc::new(disk)).unwrap();
        let loss = &plan.losses[0];
        assert!(plan.losses.len() == 1 && loss.keys[0].key == key && loss.others, "{plan:?}");
    }
}

/// The output of a compaction has gaps in its sequence numbers, so a repair can't count how many records were damaged.
#[test]
fn loss_in_a_compacted_file_reports_that_further_keys_are_unreadable() {
    for filler in [0xff, b'x'] {
        let disk = MemoryStorage::new();
        let store = open(&disk).unwrap();
        // Set one key twice, so that the compaction has space to reclaim.
        (0..10).chain([0]).for_each(|key| store.set(format!("k{key:02}"), "x".repeat(100)).unwrap());
        store.compact().unwrap();
        store.close().unwrap();
        // Overwrite the bytes from the value of `k02` to the value of `k05`.
        let (name, offset) = offset_after(&disk, r#"["k02",""#);
        disk.open(&name).unwrap().write_at(&[filler; 512], offset).unwrap();
        let plan = plan_storage(Arc::new(disk)).unwrap();
        let loss = &plan.losses[0];
        assert!(plan.losses.len() == 1 && loss.keys[0].key == "k02" && loss.others, "{filler:#x}: {plan:?}");
    }
}

/// The output of a compaction has gaps in its sequence numbers, so the number of the damaged record is unknown. But the
/// damaged record is certainly older than the key's current record.
#[test]
fn damaged_overwritten_value_in_a_compacted_file_is_not_a_loss() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    // Set another key twice, so that the compaction has space to reclaim.
    [("key", "v1"), ("other", "1"), ("other", "2")].into_iter().for_each(|(key, value)| store.set(key, value).unwrap());
    store.compact().unwrap();
    store.set("key", "v2").unwrap();
    store.close().unwrap();
    damage(&disk, r#"["key","v"#);
    let plan = plan_storage(Arc::new(disk)).unwrap();
    let reported: Vec<_> =
        plan.losses.iter().flat_map(|loss| &loss.keys).map(|key| (key.key.as_str(), key.then)).collect();
    assert_eq!(reported, [("key", Then::NothingIsLost)], "{plan:?}");
}

/// After a crash, recovery reads the active segment only up to the first damage. A repair must continue past the
/// damage, although it can't predict the sequence numbers of the later records.
#[test]
fn every_damaged_record_is_reported_after_a_kill() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    wait_until("the next segment is prepared", || store.stats().segments > 1);
    let manifest = content_of(&disk.after_kill(), "MANIFEST");
    // Write more records than fit into one file.
    (0..30).for_each(|number| store.set(format!("k{number:02}"), "x".repeat(100)).unwrap());
    let killed = disk.after_kill();
    // Restore the manifest from before the first file was sealed.
    replace(&killed, "MANIFEST", &manifest);
    let keys = ["k02", "k04", "k25"];
    keys.iter().for_each(|key| damage(&killed, &format!(r#""{key}","value":""#)));
    let plan = plan_storage(Arc::new(killed)).unwrap();
    let reported: Vec<_> = plan.losses.iter().flat_map(|loss| &loss.keys).map(|key| key.key.as_str()).collect();
    assert_eq!((plan.losses.len(), &reported[..]), (3, &keys[..]), "{plan:?}");
}

/// Flips single bits throughout the log. The repaired store may lose only the keys of the damaged line.
#[test]
fn one_flipped_bit_loses_at_most_one_line() {
    let (disk, contents) = written();
    for name in segments(&disk) {
        for bit in (0..content_of(&disk, &name).len() as u64 * 8).step_by(1_201) {
            disk.flip_bit(&name, bit);
            let plan = plan_storage(Arc::new(disk.clone())).unwrap();
            assert!(!plan.losses.is_empty(), "{name} bit {bit}");
            let mut differing = contents.clone();
            plan.entries(|entry| {
                let value = entry.value.unwrap();
                if differing.get(&entry.key) == Some(&value) {
                    differing.remove(&entry.key);
                }
                Ok(())
            })
            .unwrap();
            // A line of a batch has about a dozen keys.
            assert!(differing.len() <= 12, "{name} bit {bit}: {} keys differ", differing.len());
            drop(plan);
            disk.flip_bit(&name, bit);
        }
    }
}

#[test]
fn missing_manifest_and_missing_segment_are_reported() {
    let (disk, contents) = written();
    let without = disk.after_kill();
    without.remove("MANIFEST").unwrap();
    let plan = plan_storage(Arc::new(without.clone())).unwrap();
    assert!(plan.without_manifest && !plan.losses.is_empty(), "{plan:?}");
    drop(plan);
    assert!(saved(&without) == contents);

    let without = disk.after_kill();
    without.remove(&segments(&disk)[0]).unwrap();
    let plan = plan_storage(Arc::new(without)).unwrap();
    let loss = &plan.losses[0];
    assert!(loss.others && loss.first_sequence == 1 && loss.last_sequence > 10, "{loss:?}");
    assert!(plan.saved_keys < contents.len() as u64);
}

/// If a file is too short, the missing part is lost. Additional bytes and swapped file names cause no loss.
#[test]
fn truncated_extended_and_swapped_files_are_repaired() {
    let (disk, contents) = written();
    let (first, second) = (content_of(&disk, "00000001.log"), content_of(&disk, "00000002.log"));
    let lines: Vec<&[u8]> = first.split_inclusive(|byte| *byte == b'\n').collect();
    for lacking in [&first[..0], &lines[..10].concat()[..]] {
        let copy = disk.after_kill();
        replace(&copy, "00000001.log", lacking);
        let plan = plan_storage(Arc::new(copy)).unwrap();
        let loss = &plan.losses[0];
        assert!(loss.others && loss.last_sequence > 10, "{loss:?}");
        assert!(plan.saved_keys < contents.len() as u64);
    }
    let copy = disk.after_kill();
    replace(&copy, "00000001.log", &[&first[..], lines[lines.len() - 1]].concat());
    assert!(open(&copy).is_err());
    assert!(saved(&copy) == contents, "the last record exists twice");
    let copy = disk.after_kill();
    replace(&copy, "00000001.log", &second);
    replace(&copy, "00000002.log", &first);
    let error = open(&copy).unwrap_err().to_string();
    assert!(error.contains("00000001.log") && error.contains(r#""id":2"#), "{error}");
    assert!(saved(&copy) == contents, "the names of two files are swapped");
}

/// The highest sequence number of a compacted file may be in the middle of the file. So finding that number does not
/// prove that the file is complete.
#[test]
fn truncated_compacted_file_is_a_loss_even_if_its_highest_sequence_remains() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    let set = |keys: Range<u32>, value: &str| keys.for_each(|key| store.set(format!("k{key:02}"), value).unwrap());
    // Write three files with 23 records each. The compaction merges the live records of the first and the third file.
    set(0..69, &"x".repeat(100));
    set(0..17, "x");
    set(46..63, "x");
    store.compact().unwrap();
    // The merged file has sequence numbers both below and above those of the second file. The next compaction merges
    // these two files.
    set(17..18, "x");
    set(23..40, "x");
    store.compact().unwrap();
    store.close().unwrap();

    let sequence_of = |line: &[u8]| u64::from_str_radix(std::str::from_utf8(&line[18..34]).unwrap(), 16).unwrap();
    let has_newest_within = |name: &String| {
        let content = content_of(&disk, name);
        let sequences: Vec<u64> = content.split_inclusive(|byte| *byte == b'\n').map(sequence_of).collect();
        sequences.last() < sequences.iter().max()
    };
    let name = segments(&disk).into_iter().find(has_newest_within).expect("a file whose sequences are out of order");
    let content = content_of(&disk, &name);
    let lines: Vec<&[u8]> = content.split_inclusive(|byte| *byte == b'\n').collect();
    replace(&disk, &name, &lines[..lines.len() - 3].concat());
    let plan = plan_storage(Arc::new(disk)).unwrap();
    assert!(plan.saved_keys == 66 && plan.losses.len() == 1 && plan.losses[0].others, "{plan:?}");
}

/// A directory, a FIFO or a dangling link has the name of a store file. Repair must report the file and save the rest.
#[test]
fn non_regular_file_is_treated_as_missing() {
    let here = tempfile::tempdir().unwrap();
    let store = KvStore::open_with(here.path(), options()).unwrap();
    // Three values fit into each file.
    (0..12).for_each(|number| store.set(number.to_string(), "x".repeat(1000)).unwrap());
    store.close().unwrap();
    drop(store);
    for name in ["00000001.log", "MANIFEST"] {
        for make in ["mkdir", "mkfifo", "ln -s nowhere"] {
            let script = format!("rm -r {name}; {make} {name}");
            let made = std::process::Command::new("sh").args(["-c", &script]).current_dir(here.path()).status();
            assert!(made.unwrap().success(), "{script}");
            let error = KvStore::open_with(here.path(), options()).unwrap_err();
            assert!(matches!(&error, Error::Corruption { file, .. } if file.ends_with(name)), "{script}: {error}");
            let report = kvs_engine::verify::verify(here.path()).unwrap();
            let mut damage = report.findings.iter().filter(|finding| finding.kind.is_damage());
            assert!(damage.any(|finding| finding.file.ends_with(name)), "{script}: {report:?}");
            let plan = kvs_engine::repair::plan(here.path()).unwrap();
            assert_eq!(plan.saved_keys, 9, "{script}: {plan:?}");
        }
    }
}

/// A file of this store is replaced with the file of the same name from another store.
#[test]
fn records_of_another_store_are_not_saved() {
    let (disk, contents) = written();
    let other = MemoryStorage::new();
    let store = open(&other).unwrap();
    store.set("foreign", "value").unwrap();
    store.close().unwrap();
    drop(store);
    replace(&disk, "00000001.log", &content_of(&other, "00000001.log"));
    assert!(matches!(open(&disk), Err(Error::Corruption { .. })));
    let plan = plan_storage(Arc::new(disk.clone())).unwrap();
    assert_eq!(plan.losses.len(), 1, "{plan:?}");
    let loss = &plan.losses[0];
    assert!(loss.others && loss.first_sequence == 1 && loss.last_sequence > 10, "{loss:?}");
    drop(plan);
    let found = saved(&disk);
    assert!(found.len() > 10 && found.keys().all(|key| contents.contains_key(key)), "{:?}", found.keys());
}

/// A directory without a manifest contains the files of two stores, so a repair can't determine which store to save.
/// Merging them would be wrong, because the newest record of a key could be from the other store.
#[test]
fn files_of_two_stores_without_a_manifest_are_not_merged() {
    let (disk, contents) = written();
    let other = MemoryStorage::new();
    let store = open(&other).unwrap();
    (0..500).for_each(|_| store.set("key-00", "foreign").unwrap());
    store.close().unwrap();
    drop(store);
    disk.remove("MANIFEST").unwrap();
    let foreign = segments(&other).pop().unwrap();
    disk.create("00000099.log").unwrap().write_at(&content_of(&other, &foreign), 0).unwrap();
    let error = plan_storage(Arc::new(disk.clone())).unwrap_err();
    assert!(matches!(error, Error::WrongFolder { .. }) && error.to_string().contains("00000099.log"), "{error}");
    disk.remove("00000099.log").unwrap();
    assert!(saved(&disk) == contents);
}

/// An outdated manifest lists the inputs of a compaction, but not its output.
#[test]
fn all_records_are_saved_despite_an_outdated_manifest() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    let set = |number: u32, value: &str| store.set(format!("key-{number}"), value.repeat(60)).unwrap();
    (0..60).for_each(|number| set(number, "old"));
    (0..60).step_by(2).for_each(|number| set(number, "new"));
    let older = content_of(&disk.after_kill(), "MANIFEST");
    store.compact().unwrap();
    let all = contents(&store);
    store.close().unwrap();
    replace(&disk, "MANIFEST", &older);
    assert!(matches!(open(&disk), Err(Error::Corruption { .. })));
    let plan = plan_storage(Arc::new(disk.clone())).unwrap();
    assert!(plan.without_manifest && !plan.losses.is_empty(), "{plan:?}");
    drop(plan);
    assert!(saved(&disk) == all);
}

/// A damaged checkpoint loses nothing, because the index can be rebuilt from the log.
#[test]
fn damaged_checkpoint_is_not_a_loss() {
    let disk = MemoryStorage::new();
    let policy = Options { checkpoint_bytes: 1, ..options() };
    let store = KvStore::open_storage(Arc::new(disk.clone()), policy).unwrap();
    (0..60).for_each(|number| store.set(format!("key-{number}"), "value").unwrap());
    store.close().unwrap();
    drop(store);
    disk.flip_bit("CHECKPOINT", 8 * 300);
    assert!(!verify_storage(&disk).unwrap().is_sound(), "verification must report the damaged checkpoint");
    let plan = plan_storage(Arc::new(disk.clone())).unwrap();
    assert_eq!((plan.saved_keys, plan.losses.len()), (60, 0), "{plan:?}");
}

/// A repair writes its output to the same volume as the damaged store. That volume may be only slightly larger than the
/// store.
#[test]
fn a_small_store_is_repaired_in_little_space() {
    let disk = MemoryStorage::new();
    let store = KvStore::open_storage(Arc::new(disk.clone()), Options::default()).unwrap();
    store.set("key", "value").unwrap();
    wait_until("the next segment is prepared", || store.stats().segments == 2);
    let killed = disk.after_kill();
    let plan = plan_storage(Arc::new(killed.clone())).unwrap();
    let log_bytes: u64 = segments(&killed).iter().map(|name| killed.open(name).unwrap().length().unwrap()).sum();
    let target = MemoryStorage::new();
    target.set_capacity(Some(log_bytes / 3));
    plan.save_into_storage(Arc::new(target.clone())).unwrap();
    assert_eq!(contents(&open(&target).unwrap()).len(), 1);
}

#[test]
fn read_only_directory_is_repaired_into_another_directory() {
    let (disk, contents) = written();
    damage(&disk, r#""key-05","value":"old"#);
    let disk = Arc::new(ReadOnly(disk));
    assert_eq!(verify_storage(disk.as_ref()).unwrap().findings.len(), 1);
    let plan = plan_storage(disk).unwrap();
    let target = MemoryStorage::new();
    plan.save_into_storage(Arc::new(target.clone())).unwrap();
    assert_eq!(self::contents(&open(&target).unwrap()).len(), contents.len() - 1);
}

/// An interrupted repair must leave a directory that can't be opened, instead of a store with half of the keys.
#[test]
fn incomplete_repair_does_not_open() {
    const EIO: i32 = 5;
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    for number in 0..40 {
        store.set(format!("key-{number}"), vec![b'x'; 100_000]).unwrap();
    }
    store.close().unwrap();
    drop(store);
    let plan = plan_storage(Arc::new(disk)).unwrap();
    let mut refused = 0;
    // Move the fault three storage calls later in each iteration. Stop when a repair finishes before it reaches the
    // fault.
    for call in (2..).step_by(3) {
        let target = MemoryStorage::new();
        let fault = Fault { call, kind: FaultKind::Errno(EIO), for_ever: true };
        let faulty = FaultyStorage::new(Arc::new(target.clone()), Some(fault));
        let done = plan.save_into_storage(Arc::new(faulty.clone()));
        if faulty.calls() <= call {
            assert_eq!(done.unwrap().keys, 40);
            assert_eq!(open(&target.after_power_loss(|| false)).unwrap().stats().keys, 40, "after a power loss");
            break;
        }
        let left = target.after_kill();
        match open(&left) {
            Ok(store) => assert_eq!(store.stats().keys, 40, "call {call}: an incomplete repair opened"),
            Err(error) => {
                let names_repair = matches!(&error, Error::WrongFolder { reason, .. } if reason.contains("repair"));
                assert!(names_repair, "call {call}: {error}");
                // An incomplete store must not be reported as intact, or repaired as if it were complete.
                for refused in [verify_storage(&left).map(drop), plan_storage(Arc::new(left)).map(drop)] {
                    assert_eq!(refused.unwrap_err(), error, "call {call}");
                }
                refused += 1;
            }
        }
    }
    assert!(refused > 3, "only {refused} incomplete repairs were refused");
}

#[test]
fn repair_saves_more_keys_than_fit_in_one_batch() {
    let disk = MemoryStorage::new();
    let store = open(&disk).unwrap();
    let set = |number: usize| Mutation::Set { key: number.to_string().into(), value: vec![b'x'; 50] };
    store.write_batch((0..MAX_BATCH_OPERATIONS).map(set).collect()).unwrap();
    store.set("one", "more").unwrap();
    store.close().unwrap();
    drop(store);
    let plan = plan_storage(Arc::new(disk)).unwrap();
    let repaired = plan.save_into_storage(Arc::new(MemoryStorage::new())).unwrap();
    assert_eq!(repaired.keys, MAX_BATCH_OPERATIONS as u64 + 1);
}

/// While a repair is running, the error from opening its target directory must not advise the user to delete that
/// directory.
#[test]
fn directory_of_a_running_repair_is_reported_as_locked() {
    let target = MemoryStorage::new();
    target.create("UNFINISHED").unwrap();
    let _repair = target.lock().unwrap().unwrap();
    let error = open(&target).unwrap_err();
    assert!(matches!(error, Error::Locked { .. }), "{error}");
}

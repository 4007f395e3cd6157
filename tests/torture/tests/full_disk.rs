//! Tests a full disk. Reads continue, and writes fail with a typed error. Removals and compaction use the space of the
//! ballast file. The store opens after a crash, and resumes writes automatically once space is available. Each
//! test fills its own file system on a loop device, which requires root.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and shows the location")]

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use kvs_engine::{Error, KvStore, KvsEngine as _, Options};
use kvs_torture::judge::probe;
use kvs_torture::{FileSystem, LoopMount, Oracle, Process, Report, Script, Task, is_full, say};

const WORKLOAD: &str = env!("CARGO_BIN_EXE_workload");
const IMAGE_MIB: u64 = 24;
const SEGMENT_BYTES: u64 = 64 * 1024;
/// How many bytes the test leaves free for the store. A filler file takes up the rest of the file system.
const ROOM_BYTES: u64 = 3 << 19;
const VALUE_BYTES: usize = 3_000;
/// How soon writes must resume after space is freed. The store checks for free space once a second.
const RESUME: Duration = Duration::from_secs(10);

fn options() -> Options {
    Options { segment_bytes: SEGMENT_BYTES, compaction_threshold_bytes: u64::MAX, ..Options::default() }
}

fn key(number: u64) -> String {
    format!("key-{number}")
}

fn value(number: u64) -> Vec<u8> {
    let mut value = format!("{number}.").into_bytes();
    value.resize(VALUE_BYTES, b'v');
    value
}

/// Fills a file system with one file, leaving `left_bytes` free. Returns the path of the file.
fn fill_disk(directory: &Path, left_bytes: u64) -> std::path::PathBuf {
    let path = directory.join("filler");
    let file = std::fs::OpenOptions::new().create(true).append(true).open(&path).unwrap();
    let free = rustix::fs::statvfs(directory).unwrap();
    let mut wanted = (free.f_bavail * free.f_frsize).saturating_sub(left_bytes);
    let mut step = wanted;
    // The file system needs some space for itself, so halve the step when an allocation fails.
    while step >= 4096 && wanted > 0 {
        let end = file.metadata().unwrap().len();
        match rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), end, step.min(wanted)) {
            Ok(()) => wanted -= step.min(wanted),
            Err(rustix::io::Errno::NOSPC) => step /= 2,
            Err(error) => panic!("making the disk full: {error}"),
        }
    }
    path
}

/// Writes new keys, starting with key number `from`, until the disk is full. Returns the number of the first refused
/// key.
fn fill(store: &KvStore, from: u64) -> u64 {
    for number in from.. {
        match store.set(key(number), value(number)) {
            Ok(()) => {}
            Err(Error::NoSpace) => return number,
            Err(other) => panic!("a full disk must return NoSpace, not: {other}"),
        }
    }
    unreachable!("every disk fills up")
}

/// Waits until a write is accepted. btrfs reports freed space only after its next commit, which can be 30 s away.
fn wait_until_writable(mount: &LoopMount, store: &KvStore, number: u64) -> Duration {
    rustix::fs::syncfs(std::fs::File::open(mount.directory()).unwrap()).unwrap();
    let began = Instant::now();
    loop {
        match store.set(key(number), value(number)) {
            Ok(()) => return began.elapsed(),
            Err(Error::NoSpace) => {}
            Err(other) => panic!("while the disk is full, writes must return NoSpace, not: {other}"),
        }
        assert!(began.elapsed() < RESUME, "writes are still refused {RESUME:?} after space was freed");
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn check(store: &KvStore, present: std::ops::Range<u64>, removed: &dyn Fn(u64) -> bool) {
    for number in present {
        let found = store.get(key(number)).expect("reads must work on a full disk");
        let wanted = (!removed(number)).then(|| value(number));
        assert_eq!(found, wanted, "key {number}");
    }
}

#[test]
#[ignore = "needs root, to mount file systems"]
fn full_disk_refuses_sets_but_allows_reads_removals_and_compaction() {
    let kinds: &[FileSystem] = if is_full() { &FileSystem::ALL } else { &[FileSystem::Ext4Ordered] };
    for kind in kinds.iter().copied().chain([FileSystem::Btrfs]) {
        let began = Instant::now();
        let mount = LoopMount::new(kind, IMAGE_MIB).unwrap();
        let filler = fill_disk(&mount.directory(), ROOM_BYTES);
        let directory = mount.directory().join("data");
        let store = KvStore::open_with(&directory, options()).unwrap();

        let full_at = fill(&store, 0);
        assert!(full_at > 150, "only {full_at} writes fitted");
        assert!(store.stats().read_only, "the statistics must report read-only mode");
        check(&store, 0..full_at, &|_| false);
        assert!(matches!(store.set(key(0), value(1)), Err(Error::NoSpace)), "an overwrite must be refused too");

        // The store accepts removals, and compaction reclaims their space, using the space of the ballast file.
        let removed = |number: u64| number.is_multiple_of(2);
        for number in (0..full_at).filter(|number| removed(*number)) {
            store.remove(key(number)).unwrap_or_else(|error| panic!("removal {number} on a full disk: {error}"));
        }
        store.compact().expect("a compaction must succeed with the space of the ballast file");
        let after_compaction = wait_until_writable(&mount, &store, full_at);
        check(&store, 0..full_at, &removed);

        // Fill the disk again, now with live data only. Then another program frees space.
        let full_again = fill(&store, full_at);
        fill_disk(&mount.directory(), 0);
        assert!(matches!(store.set(key(full_again), value(0)), Err(Error::NoSpace)));
        check(&store, 0..full_again, &|number| number < full_at && removed(number));
        std::fs::remove_file(&filler).unwrap();
        let after_room = wait_until_writable(&mount, &store, full_again);
        // `read_only` is cleared when the store creates the next segment, shortly after the first accepted write.
        let deadline = Instant::now() + RESUME;
        while store.stats().read_only {
            assert!(Instant::now() < deadline, "the store accepts writes, but still reports read-only mode");
            std::thread::sleep(Duration::from_millis(20));
        }
        store.close().unwrap();
        drop(store);
        let store = KvStore::open_with(&directory, options()).unwrap();
        check(&store, 0..full_again, &|number| number < full_at && removed(number));
        drop(store);
        say(&format!(
            "{}: full after {full_at} writes; service resumed {} ms after a compaction and {} ms after space was made; {:.1} s",
            kind.name(),
            after_compaction.as_millis(),
            after_room.as_millis(),
            began.elapsed().as_secs_f64()
        ));
    }
}

/// On btrfs, overwriting a segment's preallocated zeros can require free space. This happens if the segment was copied,
/// or was written by an older version of the engine.
#[test]
#[ignore = "needs root, to mount file systems"]
fn copied_store_on_a_full_btrfs_refuses_only_sets() {
    let mount = LoopMount::new(FileSystem::Btrfs, IMAGE_MIB).unwrap();
    let (original, directory) = (mount.directory().join("original"), mount.directory().join("data"));
    let store = KvStore::open_with(&original, options()).unwrap();
    (0..5).for_each(|number| store.set(key(number), value(number)).unwrap());
    store.close().unwrap();
    std::fs::create_dir(&directory).unwrap();
    for file in std::fs::read_dir(&original).unwrap().map(Result::unwrap) {
        std::fs::write(directory.join(file.file_name()), std::fs::read(file.path()).unwrap()).unwrap();
    }
    let store = KvStore::open_with(&directory, options()).unwrap();
    store.set(key(5), value(5)).unwrap();
    let filler = fill_disk(&mount.directory(), 0);
    let full_at = fill(&store, 6);
    check(&store, 0..full_at, &|_| false);
    for number in 0..full_at {
        store.remove(key(number)).unwrap_or_else(|error| panic!("removal {number} on a full disk: {error}"));
    }
    std::fs::remove_file(&filler).unwrap();
    wait_until_writable(&mount, &store, full_at);
    store.close().unwrap();
    say(&format!("btrfs, copied: full after {full_at} writes"));
}

#[test]
#[ignore = "needs root, to mount file systems"]
fn store_reopens_after_a_kill_on_a_full_disk() {
    let kills = if is_full() { 100 } else { 6 };
    let began = Instant::now();
    let mount = LoopMount::new(FileSystem::Ext4Ordered, IMAGE_MIB).unwrap();
    fill_disk(&mount.directory(), 240 * 1024);
    let directory = mount.directory().join("data");
    let keys = 1_200;
    let mut oracle = Oracle::new(keys);
    let (mut refused, mut refused_kills) = (0_u64, 0_u64);
    let task = Task {
        writers: 8,
        keys,
        operations: u64::MAX,
        segment_bytes: 16 * 1024,
        threshold_bytes: 8 * 1024,
        checkpoint_bytes: 8 * 1024,
        ..Task::new(&directory, Script::Mixed)
    };
    for kill in 1..=kills {
        let task = Task { run: kill, seed: kill, ..task.clone() };
        let mut process = Process::start(Path::new(WORKLOAD), &task).unwrap();
        oracle.begin(kill);
        let (mut refused_now, mut done) = (0, 0);
        // Run until 20 writes were refused, or until compactions have freed enough space for many writes.
        while refused_now < 20 && done < 3_000 {
            let report =
                process.next_report().unwrap_or_else(|| panic!("kill {kill}: the workload exited before the kill"));
            assert!(!matches!(report, Report::Failed(..) | Report::Trouble(_)), "kill {kill}: {report:?}");
            refused_now += u64::from(matches!(&report, Report::Refused(_, word) if word == "no-space"));
            done += u64::from(matches!(report, Report::Done(_)));
            oracle.check_report(&report).unwrap_or_else(|violation| panic!("kill {kill}: {violation}"));
        }
        process.kill();
        while let Some(report) = process.next_report() {
            oracle.check_report(&report).unwrap_or_else(|violation| panic!("kill {kill}: {violation}"));
        }
        refused += refused_now;
        refused_kills += u64::from(refused_now > 0);
    }
    std::fs::remove_file(mount.directory().join("filler")).unwrap();
    probe(Path::new(WORKLOAD), &task.probe(kills + 1), &mut oracle).unwrap();
    say(&format!(
        "{kills} kills on a full disk, {refused_kills} of them while writes were refused ({refused} refusals), {} acknowledged; {:.1} s",
        oracle.acknowledged,
        began.elapsed().as_secs_f64()
    ));
    assert!(refused_kills * 2 >= kills, "too few kills happened on a full disk");
}

#[test]
#[ignore = "needs root, to mount file systems"]
fn a_backup_on_btrfs_shares_the_blocks_of_its_store() {
    let mount = LoopMount::new(FileSystem::Btrfs, IMAGE_MIB).unwrap();
    let (data, backup) = (mount.directory().join("data"), mount.directory().join("backup"));
    let store = KvStore::open_with(&data, options()).unwrap();
    (0..1_000).for_each(|number| store.set(key(number), value(number)).unwrap());
    let written = store.backup(&backup, &[]).unwrap();
    let usage = Command::new("btrfs").args(["filesystem", "du", "--summarize", "--raw"]).arg(&backup).output().unwrap();
    let usage = String::from_utf8(usage.stdout).unwrap();
    // The backup copies unsealed segments, so some of its bytes may be exclusive (not shared with the store's files).
    let exclusive_bytes: u64 = usage.lines().last().unwrap().split_whitespace().nth(1).unwrap().parse().unwrap();
    assert!(exclusive_bytes < written.bytes / 2, "{} bytes: {usage}", written.bytes);
    drop(store);
    check(&KvStore::open(&backup).unwrap(), 0..1_000, &|_| false);
}

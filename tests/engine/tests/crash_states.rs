//! Simulates a power loss at any point of a small workload. The disk may keep any subset of the unsynced data.
//!
//! Invariants, for every crash state:
//! - The store opens, and has all acknowledged writes and no removed key.
//! - Each batch and each transaction is applied completely or not at all.
//! - If a read reported a key as expired, the key stays missing, even if the clock moves backwards.
//!
//! The test records a workload once, and replays its storage calls one by one. After each call, the test creates crash
//! states: all unsynced changes lost, all kept, one lost, one kept, and random subsets. For some states, the power
//! fails again during recovery. The disk is in memory. A state that fails the check is saved in
//! `target/tmp/crash-state`.

use crate::support;

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_engine::storage::{MemoryStorage, Storage};
use kvs_engine::{KvStore, KvsEngine};
use kvs_testing::sized;
use support::recording::{Note, Player, Promises, Recording, broken_promise};
use support::workload::{EXPIRES_AT, apply, ask, changes, contents, expiring_key, options, options_at};
use support::{Model, Random, content_of, figure, open_with, save_for_debugging};

/// Maximum number of crash states to create after one storage call.
const STATES_PER_CALL: u64 = 12;
/// The power fails again during recovery in one of every `SECOND_CRASHES` crash states.
const SECOND_CRASHES: u64 = 8;
const WRITERS: usize = 3;
const STEPS: u64 = 30;

/// Records a workload: several writers with disjoint keys, compactions, and one reopening of the store. The
/// reopening follows a clean shutdown for even seeds, and a process crash for odd seeds.
fn record_workload(seed: u64) -> Vec<Note> {
    let mut recording = Recording::new(MemoryStorage::new());
    let mut models = vec![Model::new(); WRITERS];
    let now = Arc::new(AtomicU64::new(0));
    for round in 0..2 {
        now.store(0, Ordering::SeqCst);
        let store = KvStore::open_storage(Arc::new(recording.clone()), options_at(&now)).expect("the disk works");
        std::thread::scope(|scope| {
            for (writer, model) in models.iter_mut().enumerate() {
                let (store, recording) = (&store, &recording);
                scope.spawn(move || {
                    let mut random = Random::new(seed * 1_000 + round * 10 + writer as u64);
                    for _ in 0..STEPS {
                        let changes = changes(writer, &mut random, model);
                        recording.note(Note::Asked(writer, changes.clone()));
                        ask(store, &changes).expect("the disk works");
                        recording.note(Note::Returned(writer));
                        apply(model, &changes);
                        if writer == 0 && random.below(8) == 0 {
                            store.compact().expect("the disk works");
                        }
                    }
                });
            }
        });
        expire(&store, &recording, &mut models, &now);
        if seed.is_multiple_of(2) {
            store.close().expect("the disk works");
        } else {
            // Dropping the store closes it cleanly, so continue on a copy from before the drop.
            recording = recording.after_kill();
        }
    }
    recording.notes()
}

/// Advances the clock, and reads the keys that have expired.
fn expire(store: &KvStore, recording: &Recording, models: &mut [Model], now: &AtomicU64) {
    let keys: Vec<_> = models.iter().enumerate().map(|(writer, model)| expiring_key(writer, model)).collect();
    let expired = || keys.iter().enumerate().filter_map(|(writer, key)| Some((writer, key.as_ref()?)));
    expired().for_each(|(writer, key)| recording.note(Note::Asked(writer, vec![(key.clone(), None)])));
    now.store(EXPIRES_AT, Ordering::SeqCst);
    for (writer, key) in expired() {
        assert_eq!(store.get(key.as_str()).expect("the disk works"), None);
        recording.note(Note::Returned(writer));
        models[writer].remove(key);
    }
}

/// Selects the unsynced changes that survive a crash.
#[derive(Debug, Clone, Copy)]
enum Choice {
    Nothing,
    Everything,
    OneLost(u64),
    OneKept(u64),
    /// Keeps each change with this probability, in percent.
    Random(u64),
}

/// Returns the directory after a crash, and the number of unsynced changes that could have been lost.
fn crash(disk: &MemoryStorage, choice: Choice, random: &mut Random) -> (MemoryStorage, u64) {
    let mut asked = 0;
    let state = disk.after_power_loss(|| {
        asked += 1;
        match choice {
            Choice::Nothing => false,
            Choice::Everything => true,
            Choice::OneLost(number) => asked - 1 != number,
            Choice::OneKept(number) => asked - 1 == number,
            Choice::Random(percent) => random.below(100) < percent,
        }
    });
    (state, asked)
}

fn fingerprint(disk: &MemoryStorage) -> u64 {
    let mut hasher = DefaultHasher::new();
    for name in disk.list().expect("the directory is in memory") {
        (&name, content_of(disk, &name)).hash(&mut hasher);
    }
    hasher.finish()
}

/// Opens the store in a crash state, and compares the store's contents with the acknowledged writes.
fn check(state: &MemoryStorage, promises: &Promises, context: &str) {
    let before = state.after_kill();
    let wrong = match open_with(state, &options()).and_then(|store| contents(&store, WRITERS)) {
        Ok(found) => broken_promise(promises, &found),
        Err(error) => Some(error.to_string()),
    };
    if let Some(wrong) = wrong {
        let directory = save_for_debugging(&before, "crash-state");
        panic!("{context}: {wrong}\nthe directory after the crash: {}", directory.display());
    }
}

/// Starts recovery from a crash state, and simulates a second power loss at a random storage call. Then checks the
/// result.
fn check_second_crash(state: &MemoryStorage, promises: &Promises, random: &mut Random, context: &str) {
    let recording = Recording::new(state.after_kill());
    match KvStore::open_storage(Arc::new(recording.clone()), options()) {
        Ok(store) => drop(store),
        Err(error) => panic!("{context}: {error}"),
    }
    let notes = recording.notes();
    let mut player = Player::new(state.after_kill());
    let end = random.index(notes.len() + 1);
    for note in &notes[..end] {
        player.play(note);
    }
    let choice = match random.below(3) {
        0 => Choice::Nothing,
        1 => Choice::Everything,
        _ => Choice::Random(random.below(101)),
    };
    let (again, _) = crash(&player.disk, choice, random);
    check(&again, promises, &format!("{context}, then at call {end} of the recovery {choice:?}"));
}

#[test]
fn acknowledged_writes_survive_every_power_loss_state() {
    let wanted = sized(1_000, 10_000, 100_000);
    let (states, second, workloads) = (AtomicU64::new(0), AtomicU64::new(0), AtomicU64::new(0));
    let (recycled, parts) = (AtomicU64::new(0), AtomicU64::new(0));
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while states.load(Ordering::Relaxed) < wanted {
                    let seed = workloads.fetch_add(1, Ordering::Relaxed);
                    let counted = Counted { second: &second, recycled: &recycled, parts: &parts };
                    check_workload(seed, || states.fetch_add(1, Ordering::Relaxed) < wanted, &counted);
                }
            });
        }
    });
    let recycled = recycled.into_inner();
    assert!(recycled > 0, "no compaction reused a file of the previous one");
    let parts = parts.into_inner();
    assert!(parts > 0, "no delta was appended to a checkpoint");
    figure(&format!(
        "{wanted} states, {} crashes during recovery, {recycled} files reused, {parts} delta writes, \
         {} workloads",
        second.into_inner(),
        workloads.into_inner()
    ));
}

/// Counters over all workloads.
struct Counted<'a> {
    second: &'a AtomicU64,
    /// Number of segment files that were reused for another segment.
    recycled: &'a AtomicU64,
    /// Number of writes that append a delta to an existing checkpoint.
    parts: &'a AtomicU64,
}

/// Creates and checks crash states after the storage calls of a workload, until `go_on` returns `false`.
fn check_workload(seed: u64, go_on: impl Fn() -> bool, counted: &Counted<'_>) {
    let notes = record_workload(seed);
    let mut random = Random::new(seed);
    let mut player = Player::new(MemoryStorage::new());
    let mut checkpoint = None;
    for (number, note) in notes.iter().enumerate() {
        let met = match note {
            Note::Rename(from, _) => from.ends_with(".log").then_some(counted.recycled),
            Note::Write(file, ..) => (checkpoint == Some(*file)).then_some(counted.parts),
            Note::Open(name, file) if name == "CHECKPOINT" => {
                checkpoint = Some(*file);
                None
            }
            _ => None,
        };
        if let Some(met) = met {
            met.fetch_add(1, Ordering::Relaxed);
        }
        // A sample of the calls spreads a few states over several workloads.
        if !player.play(note) || !random.one_in(sized(50, 5, 1)) {
            continue;
        }
        let promises = player.promises();
        let mut seen = HashSet::new();
        let (_, unsynced) = crash(&player.disk, Choice::Everything, &mut random);
        for kind in 0..STATES_PER_CALL.min(2 + 2 * unsynced) {
            let choice = match kind {
                0 => Choice::Nothing,
                1 => Choice::Everything,
                2..=4 => Choice::OneLost(random.below(unsynced)),
                5..=7 => Choice::OneKept(random.below(unsynced)),
                _ => Choice::Random(random.below(101)),
            };
            let (state, _) = crash(&player.disk, choice, &mut random);
            if !seen.insert(fingerprint(&state)) {
                continue;
            }
            let context = format!("workload {seed}, call {number} ({}), {choice:?}", name_of(note));
            if random.below(SECOND_CRASHES) == 0 {
                check_second_crash(&state, &promises, &mut random, &context);
                counted.second.fetch_add(1, Ordering::Relaxed);
            }
            check(&state, &promises, &context);
            if !go_on() {
                return;
            }
        }
    }
}

/// Describes a recorded call, without the data that it wrote.
fn name_of(note: &Note) -> String {
    match note {
        Note::Write(file, offset, bytes) => format!("write of {} bytes at {offset} of file {file}", bytes.len()),
        Note::Asked(writer, _) => format!("writer {writer} submits"),
        other => format!("{other:?}"),
    }
}

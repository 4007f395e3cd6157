//! Simulates a crash at every point of a truncation or purge. Recovery must find the old log or the new log, never a
//! mixture. The disk is in memory. A state that fails the check is saved in `target/tmp/framed_log`.

use std::sync::Arc;

use kvs_engine::Error;
use kvs_engine::log::{Entry, FramedLog};
use kvs_engine::storage::{Fault, FaultKind, FaultyStorage, MemoryStorage};
use kvs_testing::sized;

use crate::framed_log::fixture::{contents, entries, fill, open, open_on, payload, try_open};
use crate::support::recording::{Note, Player, Recording};
use crate::support::{Random, save_for_debugging};

/// A named truncation or purge, to be applied to a log with 30 entries.
type Cut = (&'static str, fn(&FramedLog) -> kvs_engine::Result<()>);

const CUTS: [Cut; 9] = [
    ("truncate the last entry", |log| log.truncate_after(29)),
    ("truncate in the active segment", |log| log.truncate_after(26)),
    ("truncate at a segment boundary", |log| log.truncate_after(21)),
    ("truncate in an early segment", |log| log.truncate_after(9)),
    ("truncate everything", |log| log.truncate_after(0)),
    ("two truncations", |log| log.truncate_after(29).and_then(|()| log.truncate_after(9))),
    ("a purge of whole segments", |log| log.purge_before(16)),
    ("a purge of everything", |log| log.purge_before(31)),
    ("a purge beyond the end", |log| log.purge_before(100)),
];

/// Returns directories that a crash at this moment could leave. They keep all, none or some of the unsynced data.
fn crashes(disk: &MemoryStorage, random: &mut Random) -> Vec<MemoryStorage> {
    let mut disks = vec![disk.after_kill(), disk.after_power_loss(|| false)];
    for _ in 0..sized(1, 3, 20) {
        let kept = random.below(101);
        disks.push(disk.after_power_loss(|| random.below(100) < kept));
    }
    disks
}

/// Asserts that a recovered log still works: an append and a truncation each survive another power loss.
fn assert_still_works(disk: &MemoryStorage, log: FramedLog, found: &[Entry]) {
    let next = log.last_sequence() + 1;
    assert_eq!(log.append(&payload(9, next)).expect("the disk works"), next);
    let grown = [found, &entries(9, next, next)].concat();
    assert_eq!(contents(&open(&disk.after_power_loss(|| false))), grown);
    if next > log.first_sequence() {
        log.truncate_after(next - 2).expect("the disk works");
        let cut = contents(&open(&disk.after_power_loss(|| false)));
        assert_eq!(cut, found[..found.len() - 1]);
    }
}

#[test]
fn crash_during_truncation_or_purge_leaves_the_old_or_the_new_log() {
    let mut states = 0;
    for (case, cut) in CUTS {
        let recording = Recording::new(MemoryStorage::new());
        let log = open_on(Arc::new(recording.clone()));
        fill(&log, 1, 30);
        let old = contents(&log);
        let between = {
            // A crash between two truncations leaves an intermediate log, which is also a valid result.
            let disk = MemoryStorage::new();
            let log = open(&disk);
            fill(&log, 1, 30);
            if case == "two truncations" {
                log.truncate_after(29).unwrap();
            }
            contents(&log)
        };
        recording.note(Note::Asked(0, Vec::new()));
        cut(&log).unwrap();
        recording.note(Note::Returned(0));
        let new = contents(&log);
        let next = log.last_sequence() + 1;
        let after = entries(2, next, next + 9);
        fill(&log, 2, next + 9);
        assert_ne!(old, new);

        let mut player = Player::new(MemoryStorage::new());
        let mut random = Random::new(7);
        let (mut asked, mut returned) = (false, false);
        for (number, note) in recording.notes().iter().enumerate() {
            asked |= matches!(note, Note::Asked(..));
            returned |= matches!(note, Note::Returned(_));
            if !player.play(note) || !asked {
                continue;
            }
            for disk in crashes(&player.disk, &mut random) {
                let copy = disk.after_kill();
                let broken = |what: &str| -> ! {
                    let directory = save_for_debugging(&copy, "framed_log");
                    panic!("{case}, after note {number} ({note:?}): {what}; see {}", directory.display())
                };
                let log = try_open(&disk).unwrap_or_else(|error| broken(&error.to_string()));
                let found = contents(&log);
                let is_new = found.starts_with(&new) && after.starts_with(&found[new.len()..]);
                let is_empty_new = new.is_empty() && log.first_sequence() != next;
                let is_old = !returned && (found == old || found == between);
                if !is_old && (!is_new || is_empty_new) {
                    broken(&format!("found {:?}", found.iter().map(|entry| entry.sequence).collect::<Vec<_>>()));
                }
                assert_still_works(&disk, log, &found);
                states += 1;
            }
        }
    }
    assert!(states > sized(300, 500, 500), "only {states} states");
}

/// Injects an error into each storage call of a truncation or purge, once or permanently. After an error, the log must
/// be in its old or its new state. After success, the log must be in its new state.
#[test]
fn io_error_during_truncation_or_purge_leaves_the_old_or_the_new_log() {
    const EIO: i32 = 5;
    const EINTR: i32 = 4;
    const ENOSPC: i32 = 28;
    let mut errors = 0;
    for (case, cut) in CUTS.into_iter().filter(|(case, _)| *case != "two truncations") {
        let run = |fault: Option<Fault>| {
            let disk = MemoryStorage::new();
            let log = open(&disk);
            fill(&log, 1, 30);
            let old = contents(&log);
            drop(log);
            let faulty = FaultyStorage::new(Arc::new(disk.clone()), fault);
            let Ok(log) = FramedLog::open_storage(Arc::new(faulty.clone()), crate::framed_log::fixture::options())
            else {
                return (disk, faulty.calls(), old.clone(), old, None);
            };
            let result = cut(&log);
            let new = if result.is_ok() { contents(&log) } else { Vec::new() };
            if let Err(error) = &result {
                let found = contents(&log);
                assert!(found == old || log.fatal().is_some(), "{case}, {fault:?}: {error}");
                // A permanent fault can also poison the log through a background thread.
                let is_poisoned = matches!(error, Error::Poisoned { .. });
                let may_differ = fault.is_some_and(|fault| fault.for_ever) && !is_poisoned;
                assert!(log.fatal().is_some() == is_poisoned || may_differ, "{case}, {fault:?}: {error}");
            }
            (disk, faulty.calls(), old, new, Some(result))
        };
        let (_, calls, _, new, _) = run(None);
        let kinds = [EIO, EINTR, ENOSPC].map(FaultKind::Errno).into_iter().chain([FaultKind::ShortWrite]);
        for (first, kind) in (0..).zip(kinds) {
            for for_ever in [false, true] {
                if for_ever && kind == FaultKind::Errno(EINTR) {
                    continue; // No real system interrupts a call forever.
                }
                // In the short version, each call gets one of the four kinds.
                for call in (sized(first, 0, 0)..calls).step_by(sized(4, 1, 1)) {
                    let fault = Fault { call, kind, for_ever };
                    let (disk, _, old, _, result) = run(Some(fault));
                    for disk in [disk.after_power_loss(|| false), disk.after_kill()] {
                        let log = try_open(&disk).unwrap_or_else(|error| panic!("{case}, {fault:?}: {error}"));
                        let found = contents(&log);
                        match &result {
                            Some(Ok(())) => assert_eq!(found, new, "{case}, {fault:?}"),
                            Some(Err(_)) => assert!(found == old || found == new, "{case}, {fault:?}"),
                            None => assert_eq!(found, old, "{case}, {fault:?}"),
                        }
                    }
                    errors += u64::from(matches!(result, Some(Err(_))));
                }
            }
        }
    }
    assert!(errors > sized(15, 100, 100), "only {errors} truncations and purges failed");
}

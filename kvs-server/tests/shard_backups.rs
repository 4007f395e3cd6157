//! `restore` and `verify` with a backup of several shards. The tests of `kvs-client` make such backups of real shards.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::streamed_backup::entries;
use crate::support::{assert_names, command, output};

use std::fs;
use std::path::Path;

use kvs_engine::{KvStore, KvsEngine as _};
use kvs_objects::shards::{Part, PartList};
use tempfile::{TempDir, tempdir};

/// Creates the backup `monday`, in which shards 0 and 1 each have their number as a key, and the ordinary backup `plain`.
fn with_backups() -> TempDir {
    let here = tempdir().unwrap();
    fs::create_dir(here.path().join("monday")).unwrap();
    for (key, backup) in [("0", "monday/shard-0"), ("1", "monday/shard-1"), ("all", "plain")] {
        let store = KvStore::open(here.path().join(key)).unwrap();
        store.set(key, "value").unwrap();
        store.backup(here.path().join(backup), &[]).unwrap();
    }
    let parts = [(0, "0-99"), (1, "100-16383")].map(|(shard, slots)| Part { shard, slots: slots.parse().unwrap() });
    fs::write(here.path().join("monday/BACKUP"), PartList::new(parts.into(), 1).to_text()).unwrap();
    here
}

/// Runs a command line, and asserts its exit code and words of its output.
#[track_caller]
fn expect(here: &Path, line: &str, code: i32, words: &[&str]) {
    let (found, out, err) = output(command().current_dir(here).args(line.split(' ')));
    assert_eq!(found, Some(code), "{line}: {out}{err}");
    assert_names(&(out + &err), words);
}

#[test]
fn each_shard_restores_its_own_part_or_starts_empty() {
    let here = with_backups();
    for (backup, shard, key) in [
        ("monday", 0, Some("0")),
        ("monday", 1, Some("1")),
        ("monday", 2, None),
        ("plain", 0, Some("all")),
        ("plain", 1, None),
    ] {
        let to = format!("{backup}-{shard}");
        let line = format!("restore --from {backup} --shard {shard} --data-dir {to} --termination-log {to}.ended");
        expect(here.path(), &line, 0, &[if key.is_some() { "all verified" } else { "starts empty" }]);
        let keys: Vec<_> = entries(&here.path().join(&to)).into_keys().collect();
        assert_eq!(keys, Vec::from_iter(key.map(str::as_bytes)), "{line}");
        // The shard has started meanwhile, and is a member of its group.
        fs::create_dir(here.path().join(&to).join("raft")).unwrap();
        fs::write(here.path().join(&to).join("raft/member.json"), "").unwrap();
        expect(here.path(), &line.replace(".ended", ".refused"), 1, &["nothing was done"]);
        expect(here.path(), &format!("{line} --store shop/orders"), 0, &["nothing was done"]);
    }
    assert_eq!(fs::read_to_string(here.path().join("monday-0.ended")).unwrap(), "{\"shards\":[0,1]}\n");
    expect(here.path(), "restore --from monday --shard 1 --data-dir monday-0", 1, &["not empty"]);
}

#[test]
fn a_part_is_never_taken_for_the_whole_store() {
    let here = with_backups();
    expect(here.path(), "restore --from monday --data-dir new", 2, &["[0, 1]", "--shard"]);
    expect(here.path(), "restore --from monday/shard-1 --data-dir new", 2, &["--from monday --shard 1"]);
    expect(here.path(), "restore --from monday/shard-1 --shard 1 --data-dir new", 2, &["--from monday --shard 1"]);
    expect(here.path(), "restore --from missing --shard 1 --data-dir new", 1, &["holds no backup", "does not exist"]);
    expect(here.path(), "dump --data-dir monday", 2, &["several shards"]);
    assert!(!here.path().join("new").exists());
    KvStore::open(here.path().join("monday")).expect_err("a program without shards refuses the directory");
}

#[test]
fn damage_in_any_part_is_damage_of_the_backup() {
    let here = with_backups();
    let path = |name| here.path().join("monday").join(name);
    expect(here.path(), "verify --data-dir monday", 0, &["sound", "2 intact records"]);
    fs::write(path("shard-1/00000001.log"), "damaged").unwrap();
    expect(here.path(), "verify --data-dir monday", 65, &["shard-1/00000001.log"]);
    fs::remove_dir_all(path("shard-1")).unwrap();
    expect(here.path(), "verify --data-dir monday", 65, &["shard-1", "missing"]);
    expect(here.path(), "restore --from monday --shard 1 --data-dir new", 65, &["shard-1", "missing"]);
    fs::write(path("BACKUP"), fs::read_to_string(path("BACKUP")).unwrap().replace("0-99", "0-98")).unwrap();
    expect(here.path(), "verify --data-dir monday", 65, &["each slot once"]);
    expect(here.path(), "restore --from monday --shard 0 --data-dir new", 65, &["each slot once"]);
}

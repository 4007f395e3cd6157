//! The commands of `kvs-server`, with real processes: their output, their exit codes, and the files that they must not
//! change.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use kvs_engine::{KvStore, KvsEngine as _, Mutation};
use kvs_testing::EngineCalls as _;
use serde_json::Value;
use support::{Process, Wire, assert_names, command, output};
use tempfile::{TempDir, tempdir};

/// Runs a command. Returns exit code, standard output and standard error.
fn run(here: &Path, arguments: &[&str]) -> (Option<i32>, String, String) {
    output(command().current_dir(here).args(arguments))
}

/// Runs a command that must succeed. Returns its output.
fn succeed(here: &Path, arguments: &[&str]) -> String {
    let (code, out, err) = run(here, arguments);
    assert_eq!((code, err.as_str()), (Some(0), ""), "{arguments:?}: {out}");
    out
}

/// Runs a command that must succeed, with `--json`. Returns its report.
fn report(here: &Path, arguments: &[&str]) -> Value {
    serde_json::from_str(&succeed(here, &[arguments, &["--json"]].concat())).unwrap()
}

/// Creates a temporary directory with a small, cleanly closed store in `./kvs`.
fn with_store() -> TempDir {
    let here = tempdir().unwrap();
    let store = KvStore::open(here.path().join("kvs")).unwrap();
    for number in 0..20 {
        store.set(format!("key-{number:02}"), format!("value {number}")).unwrap();
    }
    store.set("key-00", "newer").unwrap();
    store.remove("key-01").unwrap();
    store.set(b"\xff\x00".to_vec(), b"\x80".to_vec()).unwrap();
    store.set("line\n\"quoted\"", "\u{1f600}\\").unwrap();
    store.write_batch(vec![Mutation::Set { key: "batch".into(), value: "1".into() }]).unwrap();
    kvs_testing::until("the ballast file exists", || here.path().join("kvs/RESERVE.compaction").exists().then_some(()));
    store.close().unwrap();
    here
}

/// The lines of a dump, without its marks, or of a scan.
fn lines(text: &str) -> BTreeMap<String, Value> {
    let text = if text.contains("totalLines") { kvs_testing::unmarked(text) } else { text.to_owned() };
    text.lines().map(|line| (line.to_owned(), serde_json::from_str(line).unwrap())).collect()
}

/// Corrupts the store's only segment by flipping a bit in the byte after `text`.
pub(crate) fn damage(directory: &Path, text: &str) -> PathBuf {
    let path = directory.join("00000001.log");
    let mut bytes = fs::read(&path).unwrap();
    let place = bytes.windows(text.len()).position(|window| window == text.as_bytes()).unwrap();
    bytes[place + text.len()] ^= 1;
    fs::write(&path, bytes).unwrap();
    path
}

/// Every file of a directory with its contents.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    entries.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

#[test]
fn help_lists_every_command_and_each_command_has_help() {
    let here = tempdir().unwrap();
    let help = succeed(here.path(), &["--help"]);
    for name in ["verify", "repair", "backup", "restore", "dump", "scan", "batch", "stats", "flush"] {
        assert!(help.contains(&format!("\n  {name}")), "{name} is missing in {help}");
        assert!(succeed(here.path(), &[name, "--help"]).contains("--data-dir"), "{name}");
    }
    let (code, out, err) = run(here.path(), &["verify", "--frob"]);
    assert_eq!((code, out.as_str()), (Some(2), ""));
    assert!(err.starts_with("kvs-server: ") && err.contains("'--frob'") && err.lines().count() == 1, "{err}");
}

#[test]
fn verify_accepts_an_intact_store_and_changes_nothing() {
    let here = with_store();
    let before = contents(&here.path().join("kvs"));
    let out = succeed(here.path(), &["verify"]);
    assert!(out.starts_with("sound: ") && out.contains("25 intact records"), "{out}");
    let report: Value =
        serde_json::from_str(&succeed(here.path(), &["verify", "--json", "--data-dir", "kvs"])).unwrap();
    assert_eq!((&report["sound"], &report["records"]), (&true.into(), &25.into()));
    let out = succeed(here.path(), &["repair", "--dry-run"]);
    assert_names(&out, &["would save: ", "22 keys", "25 intact records"]);
    assert_eq!(contents(&here.path().join("kvs")), before, "nothing was written");
}

#[test]
fn damage_is_reported_and_repaired_into_a_new_directory() {
    let here = with_store();
    // Damages an overwritten value, the value of a removed key, and the record of that removal.
    for text in [r#""key-00","value":"value 0"#, r#""key-01","value":"value 1"#, r#"{"rm":{"key":"key-01""#] {
        damage(&here.path().join("kvs"), text);
    }
    let before = contents(&here.path().join("kvs"));
    let (code, out, err) = run(here.path(), &["verify"]);
    assert_eq!((code, err.as_str()), (Some(65), ""));
    // The two damaged `set` records are adjacent, so they form one damaged range.
    let is_place = |line: &&str| line.starts_with("damaged: /") && line.contains("/kvs/00000001.log at byte");
    assert_eq!(out.lines().filter(is_place).count(), 2, "{out}");
    assert!(out.contains("restore a backup"), "{out}");
    let report: Value = serde_json::from_str(&run(here.path(), &["verify", "--json"]).1).unwrap();
    assert_eq!(report["findings"].as_array().unwrap().len(), 2);

    let (code, out, _) = run(here.path(), &["repair"]);
    assert_eq!(code, Some(65));
    for names in [
        &["value", r#""key-00""#, "nothing is lost"][..],
        &["value", r#""key-01""#, "missing"],
        &["removal", r#""key-01""#],
        &["--to DIR"],
    ] {
        assert!(support::has_line_with(&out, names), "no line has {names:?}: {out}");
    }
    let (code, out, _) = run(here.path(), &["repair", "--to", "saved", "--json"]);
    assert_eq!(code, Some(65), "the exit code reports lost data");
    let repaired: Value = serde_json::from_str(&out).unwrap();
    assert_eq!((&repaired["repaired"]["keys"], &repaired["savedKeys"]), (&22.into(), &22.into()));
    assert_eq!(contents(&here.path().join("kvs")), before, "the damaged directory is unchanged");

    assert!(succeed(here.path(), &["verify", "--data-dir", "saved"]).starts_with("sound: "));
    let dump = succeed(here.path(), &["dump", "--data-dir", "saved"]);
    assert!(dump.contains(r#"{"key":"key-00","value":"newer"}"#) && !dump.contains("key-01"), "{dump}");
    let (code, salvaged, _) = run(here.path(), &["dump", "--salvage"]);
    assert_eq!((code, lines(&salvaged)), (Some(65), lines(&dump)), "the result is the same without a new directory");
    let (code, _, err) = run(here.path(), &["repair", "--to", "saved"]);
    assert!(code == Some(1) && err.contains("is not empty"), "{err}");
}

#[test]
fn the_repair_report_fits_into_a_termination_message() {
    let here = with_store();
    let report = here.path().join("report");
    let repair = |directory: &str| {
        run(here.path(), &["repair", "--dry-run", "--data-dir", directory, "--termination-log", "report"])
    };
    assert_eq!(repair("kvs").0, Some(0));
    let written: Value = serde_json::from_str(&fs::read_to_string(&report).unwrap()).unwrap();
    assert_eq!((&written["savedKeys"], &written["losses"]), (&22.into(), &serde_json::json!([])));

    // Damages every second record, so that each one is a separate damaged range.
    for number in (0..20).step_by(2) {
        damage(&here.path().join("kvs"), &format!(r#""key-{number:02}","value":"value {number}"#));
    }
    assert_eq!(repair("kvs").0, Some(65));
    let text = fs::read_to_string(&report).unwrap();
    let written: Value = serde_json::from_str(&text).unwrap();
    let (listed, left_out) =
        (written["losses"].as_array().unwrap().len(), written["lossesLeftOut"].as_u64().unwrap_or(0));
    assert!(text.len() <= 4096 && listed > 0, "{} bytes", text.len());
    let all: Value = serde_json::from_str(&run(here.path(), &["repair", "--json"]).1).unwrap();
    assert_eq!(
        u64::try_from(listed).unwrap() + left_out,
        u64::try_from(all["losses"].as_array().unwrap().len()).unwrap()
    );

    assert_eq!(repair("nobody").0, Some(2));
    assert!(fs::read_to_string(&report).unwrap().starts_with("configuration: nobody "));
}

#[test]
fn backup_and_restore_round_trip_and_refuse_invalid_directories() {
    let here = with_store();
    let out = succeed(here.path(), &["backup", "--to", "backup"]);
    assert_names(&out, &["backup: ", "25 records", "sequence 25"]);
    assert!(succeed(here.path(), &["verify", "--data-dir", "backup"]).starts_with("sound: "));
    let out = succeed(here.path(), &["restore", "--from", "backup", "--data-dir", "restored"]);
    assert_names(&out, &["restored: ", "25 records", "sequence 25"]);
    let dump = |directory: &str| lines(&succeed(here.path(), &["dump", "--data-dir", directory]));
    assert_eq!(dump("restored"), dump("kvs"));

    let (code, _, err) = run(here.path(), &["restore", "--from", "backup", "--data-dir", "kvs"]);
    assert!(code == Some(1) && err.contains("is not empty"), "{err}");
    damage(&here.path().join("backup"), r#"value":"value 7"#);
    assert_eq!(run(here.path(), &["verify", "--data-dir", "backup"]).0, Some(65));
    let (code, _, err) = run(here.path(), &["restore", "--from", "backup", "--data-dir", "again"]);
    assert!(code == Some(65) && err.contains("backup/00000001.log"), "{code:?} {err}");
    let (code, _, err) = run(here.path(), &["restore", "--from", "kvs", "--data-dir", "again"]);
    assert!(code == Some(1) && err.contains("BACKUP"), "{err}");
    assert!(
        !here.path().join("again").exists() && !here.path().join("again.restoring").exists(),
        "a failed restore leaves no files"
    );
}

/// Writing to a backup would make it impossible to restore.
#[test]
fn commands_read_a_backup_and_refuse_to_write_it() {
    let here = with_store();
    succeed(here.path(), &["backup", "--to", "b"]);
    let before = contents(&here.path().join("b"));
    for arguments in [&["flush"], &["batch"]] {
        let (code, out, err) = run(here.path(), &[arguments, &["--data-dir", "b"][..]].concat());
        assert_eq!((code, out.as_str()), (Some(2), ""), "{arguments:?}: {err}");
        assert!(err.contains(" b ") && err.contains("backup") && err.contains("`restore`"), "{arguments:?}: {err}");
    }
    for arguments in [&["dump"][..], &["dump", "--salvage"], &["scan", "--values"]] {
        let of_backup = succeed(here.path(), &[arguments, &["--data-dir", "b"]].concat());
        assert_eq!(lines(&of_backup), lines(&succeed(here.path(), &["dump"])), "{arguments:?}");
    }
    assert!(succeed(here.path(), &["stats", "--data-dir", "b"]).contains("keys: 22\n"));
    succeed(here.path(), &["backup", "--data-dir", "b", "--to", "other"]);
    assert_eq!(contents(&here.path().join("b")), before);
    for backup in ["b", "other"] {
        succeed(here.path(), &["restore", "--from", backup, "--data-dir", &format!("restored-{backup}")]);
    }
}

#[test]
fn backups_can_be_stored_inside_the_data_directory() {
    let here = with_store();
    for day in ["kvs/BACKUP/monday", "kvs/BACKUP/tuesday"] {
        succeed(here.path(), &["backup", "--to", day]);
    }
}

#[test]
fn repair_replace_swaps_in_the_repaired_store() {
    let here = with_store();
    let (kvs, damaged) = (here.path().join("kvs"), here.path().join("kvs.damaged"));
    let out = succeed(here.path(), &["repair", "--replace"]);
    assert!(out.starts_with("would save: ") && !out.contains("--to"), "the store is intact: {out}");
    damage(&kvs, r#""key-05","value":"value 5"#);
    fs::write(kvs.join("identity.json"), IDENTITY).unwrap();
    let mut before = contents(&kvs);
    // The repair does not keep the old ballast file, because a full volume has no room for two.
    assert!(before.remove(&kvs.join("RESERVE.compaction")).is_some());
    // Simulate the leftovers of a repair that was killed.
    fs::create_dir(here.path().join("kvs.repairing")).unwrap();
    fs::write(here.path().join("kvs.repairing/00000001.log"), "half").unwrap();
    fs::write(here.path().join("kvs.repairing/UNFINISHED"), "").unwrap();
    let (code, out, err) = run(here.path(), &["repair", "--replace"]);
    assert!(!here.path().join("kvs.damaged.1").exists(), "an unfinished copy is deleted");
    assert_eq!(code, Some(65), "the exit code reports lost data: {err}");
    assert!(out.contains("key-05") && support::has_line_with(&out, &["saved: ", "21 keys", "./kvs"]), "{out}");
    let kept = contents(&damaged);
    let names = |files: &BTreeMap<PathBuf, Vec<u8>>| {
        files.iter().map(|(path, bytes)| (path.file_name().unwrap().to_owned(), bytes.clone())).collect::<Vec<_>>()
    };
    assert_eq!(names(&kept), names(&before), "the damaged data is complete");
    assert!(succeed(here.path(), &["verify"]).starts_with("sound: "));
    assert_eq!(fs::read_to_string(kvs.join("identity.json")).unwrap(), IDENTITY, "the identity is unchanged");

    // Simulates a repair that was killed before its second rename. The next repair completes that rename.
    fs::rename(&damaged, here.path().join("kvs.repairing")).unwrap();
    succeed(here.path(), &["repair", "--replace"]);
    assert_eq!(contents(&damaged).len(), before.len());
    damage(&kvs, r#""key-06","value":"value 6"#);
    let (code, _, err) = run(here.path(), &["repair", "--replace"]);
    assert!(code == Some(2) && err.contains("kvs.damaged"), "{err}");
}

#[test]
fn a_repair_that_loses_nothing_exits_with_0() {
    let here = with_store();
    damage(&here.path().join("kvs"), r#""key-00","value":"value 0"#);
    assert_eq!(run(here.path(), &["verify"]).0, Some(65));
    assert_names(&succeed(here.path(), &["dump", "--salvage"]), &["newer"]);
    for arguments in [&["repair"][..], &["repair", "--replace"]] {
        let out = succeed(here.path(), arguments);
        assert!(out.starts_with("damaged: ") && out.contains("nothing is lost"), "{out}");
    }
    succeed(here.path(), &["verify"]);
}

#[test]
fn a_second_repair_keeps_the_damaged_data_of_an_interrupted_one() {
    let here = with_store();
    let path = |name: &str| here.path().join(name);
    let original = fs::read(damage(&path("kvs"), r#""key-05","value":"value 5"#)).unwrap();
    run(here.path(), &["repair", "--replace"]);
    // The repair was killed after the swap, and the repaired store is damaged too.
    fs::rename(path("kvs.damaged"), path("kvs.repairing")).unwrap();
    damage(&path("kvs"), "value 6");
    let (code, _, err) = run(here.path(), &["repair", "--replace"]);
    assert!(code == Some(65) && err.contains("kvs.damaged.1"), "{err}");
    assert_eq!(fs::read(path("kvs.damaged.1/00000001.log")).unwrap(), original);
}

#[test]
fn no_server_starts_between_the_two_renames_of_a_repair() {
    let here = with_store();
    fs::rename(here.path().join("kvs"), here.path().join("kvs.repairing")).unwrap();
    fs::create_dir(here.path().join("kvs.damaged")).unwrap();
    let (code, _, err) = run(here.path(), &["--addr", "127.0.0.1:0"]);
    assert!(code == Some(2) && err.contains("repair --replace"), "{err}");
    succeed(here.path(), &["repair", "--replace"]);
    assert_eq!(report(here.path(), &["verify"])["records"], 25);
}

#[cfg(feature = "replication")]
#[test]
fn a_stopped_member_is_verified_and_gets_the_advice_for_members() {
    let here = tempdir().unwrap();
    let flags = kvs_testing::Group::at([format!("localhost:{}", kvs_testing::free_address().port())]).flags(0);
    let server = Process::start(here.path(), &Vec::from_iter(flags.iter().map(String::as_str)));
    let set = r#"{"set":{"key":"k","value":"marker"}}"#;
    support::until("the member leads", || (Wire::connect(server.addr).ask(set) == r#"{"ok":null}"#).then_some(()));
    assert_eq!(run(here.path(), &["verify"]).0, Some(1), "the member runs");
    server.stop();
    let out = succeed(here.path(), &["verify"]);
    assert!(out.starts_with("sound: "), "{out}");

    let (code, _, err) = run(here.path(), &["restore", "--from", "b"]);
    assert!(code == Some(2) && err.contains("stop all members") && err.contains("--replace"), "{err}");
    for (file, text) in [("00000001.log", "marker"), ("raft/log/00000001.log", "marker"), ("raft/member.json", "node")]
    {
        let path = here.path().join("kvs").join(file);
        let intact = fs::read(&path).unwrap();
        let mut bytes = intact.clone();
        bytes[intact.windows(text.len()).position(|window| window == text.as_bytes()).unwrap()] ^= 1;
        fs::write(&path, bytes).unwrap();
        let (code, out, _) = run(here.path(), &["verify"]);
        assert!(code == Some(65) && support::has_line_with(&out, &[file, "new copy"]), "{file}: {out}");
        fs::write(&path, intact).unwrap();
    }
}

#[test]
fn repair_does_not_count_the_keys_of_the_replication() {
    let here = tempdir().unwrap();
    let store = KvStore::open(here.path().join("kvs")).unwrap();
    for key in kvs_engine::backup::GROUP_KEYS.into_iter().chain([&b"own"[..]]) {
        store.set(key.to_vec(), "1").unwrap();
    }
    store.close().unwrap();
    let report = report(here.path(), &["repair", "--to", "saved"]);
    assert_eq!((&report["savedKeys"], &report["repaired"]["keys"]), (&1.into(), &1.into()));
}

#[test]
fn only_the_owner_can_read_a_backup_or_a_dump() {
    let here = with_store();
    succeed(here.path(), &["backup", "--to", "copy"]);
    let dump = fs::File::create(here.path().join("copy/dump")).unwrap();
    dump.set_permissions(fs::Permissions::from_mode(0o644)).unwrap();
    assert!(command().current_dir(here.path()).arg("dump").stdout(dump).status().unwrap().success());
    for path in contents(&here.path().join("copy")).keys() {
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600, "{}", path.display());
    }
}

const IDENTITY: &str = "{\"version\":1,\"engine\":\"kvs\",\"storeId\":\"00\",\"nodeId\":\"01\"}";

#[test]
fn an_interrupted_restore_starts_over_and_a_completed_one_is_skipped() {
    let here = with_store();
    let restore = ["restore", "--from", "backup", "--data-dir", "volume/data", "--store", "shop/copy"];
    succeed(here.path(), &["backup", "--to", "backup"]);
    // Simulate the leftovers of a restore that was killed before its last step.
    fs::create_dir_all(here.path().join("volume/data.restoring")).unwrap();
    fs::write(here.path().join("volume/data.restoring/00000001.log"), "half").unwrap();
    assert_eq!(report(here.path(), &restore)["records"], 25);
    let identity = fs::read_to_string(here.path().join("volume/data/identity.json")).unwrap();
    assert!(identity.contains(r#""store":"shop/copy""#), "{identity}");
    assert_eq!(fs::read_dir(here.path().join("volume")).unwrap().count(), 1);

    let store = KvStore::open(here.path().join("volume/data")).unwrap();
    store.set("since", "then").unwrap();
    store.close().unwrap();
    let (code, out, err) = run(here.path(), &[&restore[..], &["--json"]].concat());
    assert_eq!((code, out.as_str()), (Some(1), "{\"restoredBefore\":true}\n"));
    assert_names(&err, &["volume/data", "already", "--replace"]);
    let in_pod = [&restore[..], &["--termination-log", "end"]].concat();
    assert_names(&succeed(here.path(), &in_pod), &["volume/data", "already"]);
    assert!(succeed(here.path(), &["dump", "--data-dir", "volume/data"]).contains("since"));
    assert!(
        succeed(here.path(), &["verify", "--data-dir", "volume/data"]).starts_with("sound: "),
        "verify accepts restored.json"
    );

    // A different backup of the same store is refused.
    succeed(here.path(), &["backup", "--data-dir", "volume/data", "--to", "other"]);
    let (code, _, err) = run(here.path(), &["restore", "--from", "other", "--data-dir", "volume/data"]);
    assert!(code == Some(1) && err.contains("is not empty"), "{err}");
}

#[test]
fn a_fifo_in_place_of_a_file_does_not_block_a_restore() {
    let here = with_store();
    succeed(here.path(), &["backup", "--to", "backup"]);
    // Each iteration replaces one more file with a FIFO. The restore opens the last file of the list first, so it
    // always fails on the FIFO of the current iteration. `data.restoring` simulates an interrupted restore.
    fs::create_dir(here.path().join("data.restoring")).unwrap();
    for name in ["data.restoring/LOCK", "backup.sha256", "backup/BACKUP"] {
        let _ = fs::remove_file(here.path().join(name));
        assert!(std::process::Command::new("mkfifo").arg(here.path().join(name)).status().unwrap().success());
        let (code, _, err) = run(here.path(), &["restore", "--from", "backup", "--data-dir", "data"]);
        assert!(code == Some(74) && err.contains("move it away"), "{name}: {code:?} {err}");
    }
}

/// The restore cannot rename a directory over a mount point, so it must move the files into the mount point.
#[test]
fn a_backup_is_restored_into_the_root_of_a_volume() {
    let here = with_store();
    let (volume, within) = (here.path().join("volume"), here.path().join("volume/.restoring"));
    let restore = ["restore", "--from", "backup", "--data-dir", "volume"];
    let dump = |directory: &str| lines(&succeed(here.path(), &["dump", "--data-dir", directory]));
    succeed(here.path(), &["backup", "--to", "backup"]);
    fs::create_dir_all(volume.join("lost+found")).unwrap();
    // Simulate the leftovers of a restore that was killed.
    fs::create_dir(&within).unwrap();
    fs::write(within.join("00000001.log"), "half").unwrap();
    fs::write(within.join("restored.json"), "{").unwrap();
    // Simulate the leftovers of a restore that was killed before `volume` existed.
    let beside = here.path().join("volume.restoring");
    fs::create_dir(&beside).unwrap();
    fs::write(beside.join("00000001.log"), "half").unwrap();
    assert_eq!(report(here.path(), &restore)["records"], 25);
    assert!(volume.join("lost+found").is_dir() && !within.exists() && !beside.exists());
    assert_eq!(dump("volume"), dump("kvs"));

    // Simulates a restore that was killed before it had moved all files.
    fs::create_dir(&within).unwrap();
    for name in ["MANIFEST", "restored.json"] {
        fs::rename(volume.join(name), within.join(name)).unwrap();
    }
    assert_eq!(run(here.path(), &["dump", "--data-dir", "volume"]).0, Some(65), "an incomplete store does not open");
    succeed(here.path(), &restore);
    assert!(!within.exists());
    assert_eq!(dump("volume"), dump("kvs"));

    // Simulates a restore that was killed before it moved restored.json. Then a user deleted all files except the
    // hidden ones.
    fs::create_dir(&within).unwrap();
    fs::rename(volume.join("restored.json"), within.join("restored.json")).unwrap();
    for entry in fs::read_dir(&volume).unwrap().map(Result::unwrap).filter(|entry| entry.path().is_file()) {
        fs::remove_file(entry.path()).unwrap();
    }
    assert_eq!(report(here.path(), &restore)["records"], 25);
    assert_eq!(dump("volume"), dump("kvs"));
}

/// `backup.sha256`, next to the backup, lists the checksums of its files. `--sha256` is the checksum of that list.
#[test]
fn a_backup_with_wrong_checksums_is_not_restored() {
    let here = with_store();
    succeed(here.path(), &["backup", "--to", "backup"]);
    let shell = |script: &str| {
        let output = std::process::Command::new("sh").arg("-c").arg(script).current_dir(here.path()).output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    shell("sha256sum backup/* | grep -v LOCK > backup.sha256");
    let sum = shell("sha256sum backup.sha256")[..64].to_owned();
    let restore = ["restore", "--from", "backup", "--data-dir", "data", "--sha256", &sum, "--termination-log", "end"];
    let refused = |names: &[&str]| {
        let (code, out, err) = run(here.path(), &restore);
        assert_eq!((code, out.as_str()), (Some(65), ""), "{err}");
        assert_names(&err, names);
        assert!(!here.path().join("data").exists());
        assert!(fs::read_to_string(here.path().join("end")).unwrap().starts_with("backupDamaged: "));
    };
    shell("mv backup.sha256 elsewhere");
    refused(&["backup.sha256", "missing"]);
    shell("sed s/00000001.log/00000002.log/ elsewhere > backup.sha256");
    refused(&["backup.sha256", &sum]);
    shell("cp elsewhere backup.sha256; cp backup/BACKUP list; echo >> backup/BACKUP");
    refused(&["backup/BACKUP", "SHA-256"]);
    shell("mv list backup/BACKUP");
    succeed(here.path(), &restore);
    shell("rm -r backup backup.sha256");
    assert!(run(here.path(), &restore).2.contains("already restored"), "with the checksum, the backup is not needed");
    let (code, _, err) = run(here.path(), &["restore", "--from", "b", "--data-dir", "d", "--sha256", "ABC"]);
    assert!(code == Some(2) && err.contains("--sha256") && err.contains("64"), "{err}");
}

#[test]
fn verify_reports_a_corrupt_identity_file() {
    let here = with_store();
    fs::write(here.path().join("kvs/identity.json"), "{\"version\":1").unwrap();
    let (code, _, err) = run(here.path(), &["verify"]);
    assert!(code == Some(65) && err.contains("identity.json"), "{code:?} {err}");
}

/// A store without a manifest is damaged. The error must not say that the directory contains no store.
#[test]
fn a_store_without_its_manifest_is_damaged() {
    let here = with_store();
    fs::remove_file(here.path().join("kvs/MANIFEST")).unwrap();
    for arguments in [&["verify"][..], &["repair"], &["dump"], &["backup", "--to", "b"]] {
        let (code, out, err) = run(here.path(), arguments);
        assert_eq!(code, Some(65), "{arguments:?}: {err}");
        assert_names(&[out, err].concat(), &["manifest", "missing"]);
    }
}

/// The backup includes `identity.json`, so a restored store keeps its ids.
#[test]
fn commands_refuse_a_directory_in_use_and_a_server_serves_a_restored_store() {
    let here = tempdir().unwrap();
    let server = Process::start(here.path(), &["--store", "default/a"]);
    let mut client = Wire::connect(server.addr);
    assert_eq!(client.ask(r#"{"set":{"key":"k","value":"v"}}"#), r#"{"ok":null}"#);
    for (arguments, beside) in [
        (&["verify"][..], ""),
        (&["repair"], ""),
        (&["backup", "--to", "b"], "`kvs-client backup`"),
        (&["dump"], "`kvs-client export`"),
        (&["scan"], "`kvs-client scan`"),
        (&["batch"], "`kvs-client batch`"),
        (&["stats"], "`kvs-client status`"),
        (&["flush"], ""),
    ] {
        let (code, out, err) = run(here.path(), arguments);
        assert_eq!((code, out.as_str()), (Some(1), ""), "{arguments:?}");
        assert!(err.contains("in use"), "{arguments:?}: {err}");
        assert!(err.contains(beside) && err.contains("kvs-client") != beside.is_empty(), "{arguments:?}: {err}");
    }
    assert_eq!(client.ask(r#"{"get":{"key":"k"}}"#), r#"{"ok":"v"}"#, "the server still responds");
    drop(client);
    server.stop();
    succeed(here.path(), &["backup", "--to", "b"]);
    succeed(here.path(), &["restore", "--from", "b", "--data-dir", "r"]);
    let identity = |directory: &str| fs::read_to_string(here.path().join(directory).join("identity.json")).unwrap();
    assert_eq!(identity("r"), identity("kvs"));
    let server = Process::start(here.path(), &["--store", "default/a", "--data-dir", "r"]);
    assert_eq!(Wire::connect(server.addr).ask(r#"{"get":{"key":"k"}}"#), r#"{"ok":"v"}"#);
}

#[test]
fn dump_scan_stats_and_flush_work_on_both_engines() {
    for engine in ["kvs", "sled"] {
        let here = tempdir().unwrap();
        let server = Process::start(here.path(), &["--engine", engine]);
        let mut client = Wire::connect(server.addr);
        for (key, value) in [("a", "1"), ("b", "\\u00e9"), ("ab", "\\n")] {
            client.ask(&format!(r#"{{"set":{{"key":"{key}","value":"{value}"}}}}"#));
        }
        client.ask(r#"{"set":{"key64":"/w==","value64":"gA=="}}"#);
        drop(client);
        server.stop();
        let dump: Vec<String> = lines(&succeed(here.path(), &["dump"])).into_keys().collect();
        let all = [
            r#"{"key":"a","value":"1"}"#,
            r#"{"key":"ab","value":"\n"}"#,
            "{\"key\":\"b\",\"value\":\"\u{e9}\"}",
            r#"{"key64":"/w==","value64":"gA=="}"#,
        ];
        assert_eq!(dump, all, "{engine}");
        assert_eq!(lines(&succeed(here.path(), &["dump", "--prefix", "a"])).len(), 2);
        assert_eq!(succeed(here.path(), &["scan", "--prefix", "ab"]), "{\"key\":\"ab\"}\n");
        assert_eq!(succeed(here.path(), &["scan", "--values", "--limit", "3"]).lines().count(), 3);
        assert!(succeed(here.path(), &["flush"]).starts_with("durable; 0 bytes"));
        let stats: Value = serde_json::from_str(&succeed(here.path(), &["stats", "--json"])).unwrap();
        assert_eq!(stats["keys"].as_u64(), (engine == "kvs").then_some(4), "{engine}");
        assert!(succeed(here.path(), &["stats"]).contains("diskBytes: "));
        assert_eq!(run(here.path(), &["verify"]).0, Some(0), "{engine}");
        let report: Value = serde_json::from_str(&succeed(here.path(), &["verify", "--json"])).unwrap();
        assert_eq!(report[if engine == "kvs" { "sound" } else { "readable" }], true, "{report}");
    }
}

#[test]
fn a_batch_from_standard_input_is_atomic() {
    let here = with_store();
    let batch = |lines: &str| {
        fs::write(here.path().join("lines"), lines).unwrap();
        output(
            command().current_dir(here.path()).arg("batch").stdin(fs::File::open(here.path().join("lines")).unwrap()),
        )
    };
    let (set, remove) = (r#"{"set":{"key":"key-02","value":"changed"}}"#, r#"{"rm":{"key":"key-03"}}"#);
    let long = format!(r#"{{"set":{{"key64":"/w==","value":"{}"}}}}"#, "v".repeat(2_000_000));
    let done = batch(&format!("{set}\n\n{remove}\r\n{{\"rm\":{{\"key\":\"nobody\"}}}}\n{long}"));
    assert_eq!(done, (Some(0), "durable: 4 changes\n".into(), String::new()));
    let dump = lines(&succeed(here.path(), &["dump"]));
    assert!(dump.contains_key(r#"{"key":"key-02","value":"changed"}"#), "{:?}", dump.keys());
    assert!(dump.keys().any(|line| line.len() > 2_000_000) && !dump.keys().any(|line| line.contains("key-03")));

    let removals = r#"{"rm":{"key":"key-04"}}"#.to_owned() + "\n";
    for (lines, code, cause) in [
        (format!("{removals}{{\"get\":{{\"key\":\"k\"}}}}\n"), 2, "standard input:2: expected {\"set\""),
        (format!("{removals}{{\"rm\":"), 2, "standard input:2: "),
        (removals.repeat(10_001), 1, "10000"),
    ] {
        let (found, out, err) = batch(&lines);
        assert_eq!((found, out.as_str()), (Some(code), ""), "{err}");
        assert!(err.contains(cause) && !err.contains("connection"), "{err}");
    }
    assert!(lines(&succeed(here.path(), &["dump"])) == dump, "nothing was changed");
}

/// A pipe closes early in a command such as `kvs-server scan | head -1`.
#[test]
fn a_closed_output_pipe_is_not_an_error() {
    let here = with_store();
    let mut child = command()
        .current_dir(here.path())
        .arg("scan")
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}

#[test]
fn a_dump_into_a_closed_pipe_is_not_whole() {
    let (_, closed) = std::io::pipe().unwrap();
    let ended = command().current_dir(with_store().path()).arg("dump").stdout(closed).output().unwrap();
    assert_eq!(ended.status.code(), Some(74), "{ended:?}");
}

#[test]
fn a_closed_output_pipe_does_not_hide_damage() {
    let here = with_store();
    damage(&here.path().join("kvs"), "value 7");
    for name in ["verify", "repair"] {
        let (_, closed) = std::io::pipe().unwrap();
        let ended = command().current_dir(here.path()).arg(name).stdout(closed).output().unwrap();
        assert_eq!(ended.status.code(), Some(74), "{ended:?}");
    }
}

#[test]
fn a_dump_of_a_prefix_without_a_match_fails() {
    let here = with_store();
    let (code, _, err) = run(here.path(), &["dump", "--prefix", "kye"]);
    assert!(code == Some(1) && err.ends_with("--accept-loss empty\n"), "{err}");
    assert_eq!(run(here.path(), &["dump", "--prefix", "kye", "--accept-loss", "empty"]).0, Some(0));
}

#[test]
fn a_directory_without_a_store_is_reported_and_left_unchanged() {
    let here = tempdir().unwrap();
    fs::create_dir(here.path().join("empty")).unwrap();
    for name in ["verify", "repair", "dump", "scan", "batch", "stats", "flush"] {
        for directory in ["missing", "empty"] {
            let (code, out, err) = run(here.path(), &[name, "--data-dir", directory]);
            assert!(code.is_some_and(|code| code == 1 || code == 2) && out.is_empty(), "{name} {directory}: {code:?}");
            assert!(err.contains(directory) && err.contains("--data-dir"), "{name} {directory}: {err}");
        }
    }
    assert!(!here.path().join("missing").exists());
    assert_eq!(fs::read_dir(here.path().join("empty")).unwrap().count(), 0);
}

/// Commands ignore the environment variables of the server and the client, except those that select the data directory.
#[test]
fn commands_ignore_unrelated_environment_variables() {
    let here = with_store();
    let mut command = command();
    let variables = [("KVS_DATA_DIR", "kvs"), ("KVS_POOL", "rayon"), ("KVS_ADDR", "store.example:4000")];
    command.current_dir(here.path()).envs(variables).arg("verify");
    let (code, out, err) = output(&mut command);
    assert!(code == Some(0) && out.starts_with("sound: "), "{out}{err}");
}

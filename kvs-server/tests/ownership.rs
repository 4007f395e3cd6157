//! Tests commands that an administrator runs on a data directory owned by a service user. Read-only commands must
//! change no file. All other commands must give new files to the directory's owner. The tests of file ownership need
//! root; for any other user, they pass without checking anything.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use crate::support;

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use kvs_engine::{KvStore, KvsEngine as _};
use rustix::process::geteuid;
use support::{Process, Wire, command, output, until};
use tempfile::{TempDir, tempdir};

/// The user and the group that the data directory belongs to.
const SERVICE: (u32, u32) = (61_001, 61_002);
/// The id of a user who owns none of the test's files.
const VISITOR: u32 = 61_003;
/// Every read-only command.
const READING: [&[&str]; 7] = [
    &["stats"],
    &["scan"],
    &["dump"],
    &["dump", "--salvage"],
    &["verify"],
    &["repair"],
    &["backup", "--to", "../backup"],
];

/// A directory and all files and directories in it.
fn all_in(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let within = entries.flat_map(|path| if path.is_dir() { all_in(&path) } else { vec![path] });
    std::iter::once(directory.to_owned()).chain(within).collect()
}

/// The metadata and contents of all files in a directory, without access times.
fn state(directory: &Path) -> BTreeMap<PathBuf, (Vec<u64>, Vec<u8>)> {
    let state = |path: PathBuf| {
        let found = path.symlink_metadata().unwrap();
        let times = [found.mtime(), found.mtime_nsec(), found.ctime(), found.ctime_nsec()].map(i64::cast_unsigned);
        let owner = [found.ino(), found.uid().into(), found.gid().into(), found.mode().into()];
        let bytes = if path.is_file() { fs::read(&path).unwrap() } else { Vec::new() };
        (path, ([times, owner].concat(), bytes))
    };
    all_in(directory).into_iter().map(state).collect()
}

fn give_to_service(directory: &Path) {
    all_in(directory).iter().for_each(|path| chown(path, Some(SERVICE.0), Some(SERVICE.1)).unwrap());
}

fn assert_service_owns(directory: &Path, what: &str) {
    for path in all_in(directory) {
        let found = path.symlink_metadata().unwrap();
        assert_eq!((found.uid(), found.gid()), SERVICE, "{what}: {} has another owner", path.display());
    }
}

/// Runs a server to create a store in `data/<engine>`. Then kills the server if `is_killed` is set, and otherwise shuts
/// it down cleanly.
fn with_data(is_killed: bool, engine: &str) -> TempDir {
    let here = tempdir().unwrap();
    let data = here.path().join("data");
    fs::create_dir(&data).unwrap();
    let server = Process::start(&data, &["--engine", engine]);
    let mut client = Wire::connect(server.addr);
    for number in 0..20 {
        client.ask(&format!(r#"{{"set":{{"key":"key-{number}","value":"value"}}}}"#));
    }
    drop(client);
    if is_killed {
        server.kill()
    } else {
        drop(server.stop())
    }
    here
}

fn run(data: &Path, command: &mut Command) -> String {
    let (code, out, err) = output(command.current_dir(data));
    assert_eq!(code, Some(0), "{command:?}: {err}");
    out
}

#[test]
fn commands_that_read_change_no_file_in_the_data_directory() {
    for is_killed in [false, true] {
        let here = with_data(is_killed, "kvs");
        let data = here.path().join("data");
        // A restored store has no lock file yet.
        fs::remove_file(data.join("kvs/LOCK")).unwrap();
        let before = state(&data);
        for arguments in READING {
            run(&data, command().args(arguments));
            assert!(state(&data) == before, "{arguments:?} changed a file; killed: {is_killed}");
        }
        let backup = KvStore::open(here.path().join("backup")).unwrap();
        assert_eq!(backup.stats().keys, 20, "killed: {is_killed}");
    }
}

/// With hard links, `shred` or `chown -R` on an old backup would also change the store.
#[test]
fn a_backup_uses_hard_links_only_on_request() {
    let here = tempdir().unwrap();
    let options = kvs_engine::Options { segment_bytes: 4096, ..kvs_engine::Options::default() };
    let store = KvStore::open_with(here.path().join("kvs"), options).unwrap();
    (0..200).for_each(|number| store.set(format!("key-{number}"), "x".repeat(100)).unwrap());
    store.close().unwrap();
    for (arguments, is_linked) in [(&["--to", "copy"][..], false), (&["--to", "links", "--link"], true)] {
        let out = run(here.path(), command().arg("backup").args(arguments).arg("--json"));
        let backup: serde_json::Value = serde_json::from_str(&out).unwrap();
        let files = all_in(&here.path().join(arguments[1])).into_iter().filter(|path| path.is_file());
        let linked = files.filter(|path| path.metadata().unwrap().nlink() > 1).count() as u64;
        assert_eq!(backup["linked_files"], linked, "{arguments:?}");
        assert_eq!(linked > 2, is_linked, "{arguments:?}: {linked} links");
        run(here.path(), command().args(["verify", "--data-dir", arguments[1]]));
    }
}

#[test]
fn read_permission_is_enough_for_commands_that_read() {
    let here = with_data(true, "kvs");
    let data = here.path().join("data");
    for path in all_in(&data) {
        let mode = if path.is_dir() { 0o555 } else { 0o444 };
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }
    // Root can write regardless of permissions, so root runs the commands as `VISITOR`. Copy the program, because that
    // user may have no access to the build directory.
    let program = here.path().join("kvs-server");
    // Another process writes the copy. If this one did, the child of a parallel test could inherit the open file, and
    // the kernel would refuse to run it.
    assert!(Command::new("cp").arg(env!("CARGO_BIN_EXE_kvs-server")).arg(&program).status().unwrap().success());
    fs::set_permissions(here.path(), fs::Permissions::from_mode(0o777)).unwrap();
    let visit = |arguments: &[&str]| {
        let mut command = Command::new(&program);
        command.args(arguments).env_clear();
        if geteuid().is_root() {
            command.uid(VISITOR).gid(VISITOR);
        }
        output(command.current_dir(&data))
    };
    for arguments in READING {
        let (code, _, err) = visit(arguments);
        assert_eq!((code, err.contains("ermission")), (Some(0), false), "{arguments:?}: {err}");
    }
    let (code, _, err) = visit(&["flush"]);
    assert!(code == Some(74) && err.contains("`dump`"), "{code:?} {err}");
    for path in all_in(&data).iter().filter(|path| path.is_dir()) {
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }
}

/// The service user can replace any file of its directory by a link to a file of root.
#[test]
#[ignore = "needs root"]
fn root_does_not_write_through_links_in_the_data_directory() {
    for (name, content) in
        [("identity.json.new", Some("root's")), ("RESERVE.compaction", Some("root's")), ("LOCK", None)]
    {
        let here = with_data(false, "kvs");
        let (data, target) = (here.path().join("data"), here.path().join("target"));
        give_to_service(&data);
        content.into_iter().for_each(|content| fs::write(&target, content).unwrap());
        let link = data.join("kvs").join(name);
        let _ = fs::remove_file(&link);
        std::os::unix::fs::symlink(&target, &link).unwrap();
        if content.is_some() {
            // The server adds the store's name to its identity, and fills the ballast before its second segment.
            let server = Process::start(&data, &["--store", "default/a"]);
            until("the ballast is filled", || (server.metric("kvs_engine_segments") > 1.0).then_some(()));
            server.stop();
        } else {
            assert_ne!(output(command().current_dir(&data).arg("flush")).0, Some(0));
        }
        assert!(fs::read(&target).ok().as_deref() == content.map(str::as_bytes), "{name}: the target was written");
    }
}

#[test]
#[ignore = "needs root"]
fn files_that_root_writes_belong_to_the_owner_of_the_data_directory() {
    for engine in ["kvs", "sled"] {
        let here = with_data(true, engine);
        let data = here.path().join("data");
        // Remove the files that only the first start creates, so that the next start must create them again.
        for name in ["LOCK", "identity.json"] {
            fs::remove_file(data.join(engine).join(name)).unwrap();
        }
        give_to_service(&data);
        for arguments in [&["flush"][..], &["stats"], &["batch"]] {
            run(&data, command().args(arguments));
            assert_service_owns(&data, &format!("{engine} {arguments:?}"));
        }
        let server = Process::start(&data, &["--engine", engine]);
        let value = "x".repeat(100_000);
        let mut client = Wire::connect(server.addr);
        let mut set = |number| client.ask(&format!(r#"{{"set":{{"key":"large-{number}","value":"{value}"}}}}"#));
        for number in 0..100 {
            set(number);
        }
        // sled creates files in the background, and the server corrects their owner at the next commit.
        let created = all_in(&data);
        set(100);
        server.kill();
        for (path, found) in created.iter().filter_map(|path| Some((path, path.symlink_metadata().ok()?))) {
            assert_eq!((found.uid(), found.gid()), SERVICE, "{engine} server: {}", path.display());
        }
        if engine == "kvs" {
            assert_service_owns(&data, "kvs server");
        }
    }
}

#[test]
#[ignore = "needs root"]
fn restored_and_repaired_files_belong_to_the_owner_of_the_directory() {
    let here = with_data(false, "kvs");
    let data = here.path().join("data");
    give_to_service(&data);
    for arguments in [
        &["backup", "--to", "backups/monday"][..],
        &["restore", "--from", "backups/monday", "--data-dir", "new/restored"],
        &["restore", "--from", "backups/monday", "--data-dir", "copy", "--store", "shop/copy"],
        &["repair", "--to", "saved"],
    ] {
        run(&data, command().args(arguments));
        assert_service_owns(&data, &format!("{arguments:?}"));
    }

    // The parent of the data directory belongs to root, like /var/lib.
    chown(&data, Some(0), Some(0)).unwrap();
    for arguments in [
        &["restore", "--from", "backups/monday", "--data-dir", "restored"][..],
        &["restore", "--from", "backups/monday", "--data-dir", "further/restored"],
        &["repair", "--to", "repaired"],
    ] {
        run(&data, command().args(arguments));
        assert_service_owns(
            &data.join(arguments[arguments.len() - 1]),
            &format!("{arguments:?} beside directories of root"),
        );
    }
    fs::create_dir(data.join("of-root")).unwrap();
    run(&data, command().args(["restore", "--from", "backups/monday", "--data-dir", "of-root"]));
    assert!(
        all_in(&data.join("of-root")).iter().all(|path| path.metadata().unwrap().uid() == 0),
        "an existing directory keeps its owner"
    );
    let kvs = data.join("kvs");
    fs::set_permissions(&kvs, fs::Permissions::from_mode(0o750)).unwrap();
    let log = kvs.join("00000001.log");
    let mut bytes = fs::read(&log).unwrap();
    let place = bytes.windows(5).position(|window| window == b"key-7").unwrap();
    bytes[place] ^= 1;
    fs::write(&log, bytes).unwrap();
    assert_eq!(output(command().current_dir(&data).args(["repair", "--replace", "--data-dir", "kvs"])).0, Some(65));
    assert_service_owns(&kvs, "repair --replace");
    assert_eq!(kvs.metadata().unwrap().mode() & 0o777, 0o750);
    assert_service_owns(&data.join("kvs.damaged"), "the damaged data");
}

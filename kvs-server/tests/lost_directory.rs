//! A server starts on a path that has had a store, and finds it empty.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use kvs_testing::resp::{Client, bulk, ok};
use tempfile::{TempDir, tempdir};

use crate::support::{self, Process, output, until};

/// A machine with a home directory, and a disk that can be away.
struct Machine(TempDir);

impl Machine {
    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn command(&self, flags: &[&str]) -> Command {
        let mut command = support::command();
        command.current_dir(self.0.path()).env_remove("XDG_STATE_HOME").env("HOME", self.path("home"));
        command.args(flags);
        command
    }

    /// A server on loopback, as our systemd unit starts it.
    fn service(&self, flags: &[&str]) -> Command {
        let mut command = self.command(&[&["--addr", "127.0.0.1:0"], flags].concat());
        command.env("KVS_STATE_DIR", self.path("state"));
        command
    }

    fn rename(&self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).unwrap();
    }
}

fn connect(server: &Process) -> Client {
    Client::connect(([127, 0, 0, 1], server.addr.port()).into())
}

fn write_and_stop(command: &mut Command) {
    let server = Process::spawn(command);
    until("the server accepts a write", || (connect(&server).run("SET invoice 41") == ok()).then_some(()));
    server.stop();
}

/// Returns the file that the refusal names.
fn assert_refused(command: &mut Command) -> PathBuf {
    let (code, _, log) = output(command);
    assert!(code == Some(74) && log.contains("lost") && log.contains("restore a backup"), "{code:?}: {log}");
    let (_, named) = log.rsplit_once("delete ").unwrap();
    Path::new(&named[..named.find(".json").unwrap()]).with_extension("json")
}

#[test]
fn a_server_refuses_its_empty_path_until_the_disk_is_back_or_the_record_is_deleted() {
    let machine = Machine(tempdir().unwrap());
    let server = |data| machine.command(&["--addr", "0.0.0.0:0", "--allow-unauthenticated", "--data-dir", data]);
    write_and_stop(&mut server("disk/kvs"));

    machine.rename("disk", "away");
    for spelling in ["disk/kvs", "./disk/kvs/"] {
        assert_refused(&mut server(spelling));
        assert!(!machine.path("disk").exists());
    }
    write_and_stop(&mut server("another path"));

    machine.rename("away", "disk");
    let back = Process::spawn(&mut server("disk/kvs"));
    assert_eq!(connect(&back).run("GET invoice"), bulk("41"));
    back.stop();

    machine.rename("disk", "away");
    fs::remove_file(assert_refused(&mut server("disk/kvs"))).unwrap();
    write_and_stop(&mut server("disk/kvs"));
}

#[test]
fn a_lost_default_directory_of_sled_does_not_become_one_of_kvs() {
    let machine = Machine(tempdir().unwrap());
    write_and_stop(&mut machine.service(&["--engine", "sled"]));
    machine.rename("sled", "away");
    assert_refused(&mut machine.service(&[]));
}

#[test]
fn a_server_on_loopback_or_without_a_place_to_remember_starts_empty() {
    let machine = Machine(tempdir().unwrap());
    let on_loopback = || machine.command(&["--addr", "127.0.0.1:0"]);
    let in_container = || {
        let mut command = machine.command(&["--addr", "0.0.0.0:0", "--allow-unauthenticated"]);
        command.env("HOME", "/proc/no such home");
        command
    };
    for mut command in [on_loopback(), on_loopback(), in_container(), in_container()] {
        write_and_stop(&mut command);
        fs::remove_dir_all(machine.path("kvs")).unwrap();
    }
    assert!(!machine.path("home").exists());
}

#[test]
fn a_group_that_has_lost_all_directories_refuses_each_start() {
    let machine = Machine(tempdir().unwrap());
    let flags = kvs_testing::Group::of(1).flags(0);
    let member = || machine.service(&Vec::from_iter(flags.iter().map(String::as_str)));

    // A single server without keys may become a group.
    Process::spawn(&mut machine.service(&[])).stop();
    write_and_stop(&mut member());

    machine.rename("kvs", "away");
    assert_refused(&mut member());
    fs::remove_file(assert_refused(&mut member())).unwrap();
    write_and_stop(&mut member());
}

#[test]
fn a_mistyped_or_empty_variable_for_the_data_directory_is_refused() {
    let machine = Machine(tempdir().unwrap());
    for (name, value) in [("KVS_DATADIR", "disk"), ("KVS_DATA_DIR", "")] {
        let (code, _, log) = output(machine.service(&[]).env(name, value));
        assert!(code == Some(2) && log.contains("KVS_DATA_DIR"), "{code:?}: {log}");
    }
}

#[test]
fn a_directory_with_only_the_remains_of_a_store_is_refused() {
    let machine = Machine(tempdir().unwrap());
    for engine in ["kvs", "sled"] {
        let server = || machine.command(&["--addr", "127.0.0.1:0", "--engine", engine, "--data-dir", engine]);
        write_and_stop(&mut server());
        let is_data = |path: &PathBuf| {
            path.ends_with("db") || path.ends_with("MANIFEST") || path.extension() == Some("log".as_ref())
        };
        let files = fs::read_dir(machine.path(engine)).unwrap().map(|file| file.unwrap().path());
        files.filter(is_data).for_each(|file| fs::remove_file(file).unwrap());

        let (code, _, log) = output(&mut server());
        assert!(code == Some(74) && log.contains("are missing in"), "{engine}, {code:?}: {log}");
    }
}

//! Tests what other releases do beside this one, and with its files. `changes.rs` upgrades under writes.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::replication::clients::command;
use crate::replication::group::{MEMBERS, Members, poll, previous_program, server_program};
use crate::replication::hot_keys::{Commands, server_with_cache};
use crate::replication::impairments::{Impairment, impair};
use crate::replication::stores::store_of;
use crate::support::output;
use kvs_testing::resp::{self, Client, Reply, bulk, ok};

/// The server of the release before the previous one.
fn too_old_program() -> PathBuf {
    std::env::var_os("KVS_SERVER_TOO_OLD").expect("KVS_SERVER_TOO_OLD is set; see tests/bin/test-long").into()
}

fn start_with(members: &mut Members, program: PathBuf, numbers: impl IntoIterator<Item = usize>) {
    members.program = program;
    for number in numbers {
        members.start_one(number);
    }
}

fn stop_all(members: &Members) {
    for number in 0..MEMBERS {
        members.take(number).stop();
    }
}

fn wait_until_refused(members: &Members, new: usize, old: usize) {
    let refusal = format!("{} runs a release before", members.name(old));
    poll("the new member reports the old one", || members.warnings(new).contains(&refusal).then_some(()));
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_group_that_is_too_old_is_upgraded_only_with_all_members_stopped() {
    let mut members = Members::new(tempfile::tempdir().unwrap(), None, MEMBERS);
    start_with(&mut members, too_old_program(), 0..MEMBERS);
    members.wait_until_whole();
    command(&members, 0, &["SET", "key", "old"]);

    // A rolling upgrade ends at its first member, which can go back.
    members.take(0).stop();
    members.program = server_program();
    let (code, _, log) = output(&mut members.command(0));
    let last_line = log.lines().last().unwrap();
    assert!(code == Some(74) && last_line.contains("versions.md#older-stores"), "{code:?}: {log}");
    start_with(&mut members, too_old_program(), [0]);
    members.wait_until_whole();

    // A new member that has started before the old ones takes no part in their group.
    stop_all(&members);
    start_with(&mut members, server_program(), [0]);
    let last_entry = members.status(0)["lastEntry"].clone();
    start_with(&mut members, too_old_program(), [1, 2]);
    command(&members, 1, &["SET", "key", "beside a new member"]);
    wait_until_refused(&members, 0, 1);
    assert_eq!(members.status(0)["lastEntry"], last_entry);
    assert!(!members.is_ready(0));

    // An old member takes no part in a new group.
    stop_all(&members);
    start_with(&mut members, server_program(), [0, 1]);
    command(&members, 0, &["HSET", "hash", "field", "new"]);
    start_with(&mut members, too_old_program(), [2]);
    wait_until_refused(&members, 0, 2);

    members.take(2).stop();
    start_with(&mut members, server_program(), [2]);
    members.wait_until_whole();
    for number in 0..MEMBERS {
        assert_eq!(command(&members, number, &["GET", "key"]), bulk("beside a new member"));
        assert_eq!(command(&members, number, &["HGET", "hash", "field"]), bulk("new"));
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn the_previous_release_reads_changes_and_verifies_the_pages_of_hot_keys() {
    let (reference, _) = server_with_cache(Some(0));
    let mut members = store_of(1, &[]);
    let mut commands = Commands::new();

    for program in [server_program(), previous_program()].into_iter().cycle().take(6) {
        members.program = program;
        members.start_all();
        commands.compare(&[reference.addr, members.addrs[0]], 300, 12);
        members.take(0).stop();

        for program in [server_program(), previous_program()] {
            let (code, report, _) = output(Command::new(program).arg("verify").arg("--data-dir").arg(members.data(0)));
            assert_eq!(code, Some(0), "{report}");
        }
    }
}

const REFUSAL: &str = "BUSY cannot flush now: a member still runs 0.10.0; try again when all members are upgraded";

fn flush(members: &Members, number: usize) -> Reply {
    Client::connect(members.addrs[number]).run("FLUSHALL")
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_group_refuses_flushes_while_a_member_runs_the_previous_release() {
    let mut members = Members::new(tempfile::tempdir().unwrap(), None, MEMBERS);
    start_with(&mut members, previous_program(), 0..MEMBERS);
    members.wait_until_whole();
    command(&members, 0, &["SET", "key", "old"]);

    let [old, first, second] = members.by_role();
    for number in [first, second] {
        members.take(number).stop();
        start_with(&mut members, server_program(), [number]);
        members.wait_until_connected();
    }
    assert_eq!(members.leader(), old);
    let refusal = Reply::Error(REFUSAL.to_owned());
    assert_eq!(flush(&members, first), refusal);

    members.take(old).stop();
    start_with(&mut members, previous_program(), [old]);
    members.wait_until_connected();
    assert_ne!(members.leader(), old);
    for number in 0..MEMBERS {
        assert_eq!(flush(&members, number), refusal, "through member {number}");
        assert_eq!(command(&members, number, &["GET", "key"]), bulk("old"));
    }

    // A member that is down forbids no flush. If it returns during the sweep, it catches up afterwards.
    command(&members, first, &["EVAL", "for key = 1, 9000 do redis.call('SET', key, 1) end", "0"]);
    members.take(old).stop();
    impair(&members, &[Impairment::FsyncMs([300; MEMBERS])]);
    std::thread::scope(|scope| {
        scope.spawn(|| poll("the flush succeeds", || (flush(&members, first) == ok()).then_some(())));
        poll("the flush has begun", || (command(&members, first, &["EXISTS", "1"]) == Reply::Number(0)).then_some(()));
        members.start_one(old);
        command(&members, first, &["SET", "later", "new"]);
        assert_eq!(command(&members, old, &["EXISTS", "1", "9000"]), Reply::Number(0));
    });
    impair(&members, &[]);
    members.wait_until_whole();
    assert_eq!(command(&members, old, &["KEYS", "*"]), Reply::Array(vec![bulk("later")]));

    stop_all(&members);
    members.start_all();
    for number in 0..MEMBERS {
        assert_eq!(command(&members, number, &["KEYS", "*"]), Reply::Array(vec![bulk("later")]));
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn the_previous_release_opens_a_store_only_after_its_flush_has_ended() {
    for engine in ["kvs", "sled"] {
        let mut members = store_of(1, &["--engine", engine]);
        members.start_all();
        let mut client = Client::connect(members.addrs[0]);
        client.ask(&["EVAL", "for key = 1, 5000 do redis.call('SET', key, 1) end", "0"]);

        impair(&members, &[Impairment::FsyncMs([300; MEMBERS])]);
        client.send(resp::command(&["FLUSHALL"]));
        poll("the flush is in the files", || has_flush_mark(&members.data(0)).then_some(()));
        members.take(0).kill();
        impair(&members, &[]);

        members.program = previous_program();
        let (code, _, log) = output(&mut members.command(0));
        assert!(code != Some(0) && ["format 12", "a-flush-needs"].iter().any(|it| log.contains(it)), "{log}");

        start_with(&mut members, server_program(), [0]);
        poll("a flush succeeds", || (flush(&members, 0) == ok()).then_some(()));
        members.take(0).stop();
        start_with(&mut members, previous_program(), [0]);
        assert_eq!(command(&members, 0, &["DBSIZE"]), Reply::Number(0));
    }
}

fn has_flush_mark(data: &Path) -> bool {
    let manifest = std::fs::read_to_string(data.join("MANIFEST")).unwrap_or_default();
    manifest.contains(r#""version":12"#) || data.join("a-flush-needs-a-newer-version.log").exists()
}

//! Tests that `status` and `check` name what a store lacks while it serves.
#![allow(clippy::unwrap_used, reason = "a panic fails the test and names the line")]

use std::path::Path;
use std::process::Command;

use kvs_testing::resp::{Client, ok};
use kvs_testing::{Group, ServerProcess, Timers, clean_command};
use tempfile::tempdir;

use crate::support::{Server, programs, server, until_slowly};

fn member(here: &Path, group: &Group, number: usize, flags: &[&str]) -> Server {
    Server::start_member(&here.join(number.to_string()), group, number, flags)
}

fn wait_for_status(server: &Server, verdict: &str, words: &str) {
    until_slowly(words, || {
        let status = server.run(["status"]);
        (status.code == Some(0) && status.text().starts_with(verdict) && status.text().contains(words)).then_some(())
    });
}

#[test]
fn each_member_names_a_lost_one() {
    let group = Group::of(3);
    let here = tempdir().unwrap();
    let [first, second, lost] = [0, 1, 2].map(|number| member(here.path(), &group, number, &[]));
    wait_for_status(&second, "ok: ", "members 3");
    lost.kill();
    let warning = format!("warning: {} does not respond", group.peer(2));
    for server in [&first, &second] {
        wait_for_status(server, "degraded: ", &warning);
        assert!(server.run(["check"]).errors.contains(&warning));
    }
}

#[test]
fn a_missing_archive_and_missing_files_are_named() {
    let ((alone, directory), here) = (server(), tempdir().unwrap());
    std::fs::remove_file(directory.path().join("data/00000001.log")).unwrap();
    let archived = member(here.path(), &Group::of(1), 0, &["--replication-archived"]);
    wait_for_status(&archived, "degraded: ", "warning: the archiver");
    wait_for_status(&alone, "degraded: ", "warning: data files are missing");
}

#[test]
fn a_leader_that_has_just_lost_both_followers_is_not_ok() {
    let group = Group::of(3).with_timers(Timers::Production);
    let here = tempdir().unwrap();
    let mut members = Vec::from([0, 1, 2].map(|number| member(here.path(), &group, number, &[])));
    for server in &members {
        wait_for_status(server, "ok: ", "members 3");
    }
    let is_leader = |member: &Server| member.run(["status"]).text().contains("role leader");
    let leader = members.remove(until_slowly("a member leads", || members.iter().position(is_leader)));
    members.into_iter().for_each(Server::kill);
    let outcome = leader.run(["status", "--timeout", "12"]);
    assert!(outcome.code != Some(0) && !outcome.text().starts_with("ok"), "{}", outcome.text());
    let text = until_slowly("the member has no leader", || {
        Some(leader.run(["status"]).text().to_owned()).filter(|text| text.contains("no leader until a majority"))
    });
    assert!(!text.contains("role leader") && !text.contains("null"), "{text}");
}

#[test]
fn a_redis_command_is_sent_again_until_the_group_has_a_leader() {
    let group = Group::of(3).with_timers(Timers::Production);
    let here = tempdir().unwrap();
    let first = member(here.path(), &group, 0, &[]);
    std::thread::scope(|scope| {
        let command = scope.spawn(|| first.run(["redis", "INCR", "visits", "--timeout", "60"]));
        // A member refuses a command after 3 s without a leader.
        let refused = first.run(["redis", "GET", "visits", "--timeout", "4"]);
        assert_ne!(refused.code, Some(0));
        let _others = [1, 2].map(|number| member(here.path(), &group, number, &[]));
        assert_eq!(command.join().unwrap().text(), "1\n");
    });
}

#[test]
fn the_slow_disk_of_a_follower_is_a_cause_and_the_requests_of_status_are_not_listed() {
    let group = Group::of(3);
    let here = tempdir().unwrap();
    let library = here.path().join("disk.so");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../kvs-monitoring/tests/support/disk.c");
    assert!(Command::new("cc").args(["-shared", "-fPIC", source, "-o"]).arg(&library).status().unwrap().success());
    let fault = |number: usize| here.path().join(format!("fault-{number}"));
    let members = [0, 1, 2].map(|number| {
        let mut command = clean_command(programs().join("kvs-server"));
        command.args(group.flags(number)).args(["--addr", "127.0.0.1:0", "--limits-slow-request-ms", "1"]);
        command.arg("--data-dir").arg(here.path().join(number.to_string()));
        let process = ServerProcess::spawn(command.env("LD_PRELOAD", &library).env("DISK_FAULT", fault(number)));
        Server { addr: process.addr, process }
    });
    wait_for_status(&members[0], "ok: ", "members 3");

    let is_leader = |member: &Server| member.run(["status"]).text().contains("role leader");
    let leader = until_slowly("a member leads", || members.iter().position(is_leader));
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    for follower in followers {
        std::fs::write(fault(follower), "slow 150\n").unwrap();
    }

    let causes = followers.map(|follower| format!("cause: the disk of {} had", group.peer(follower)));
    let list = until_slowly("both disks are named", || {
        members[leader].succeed("set key value");
        members[leader].succeed("status");
        Some(members[leader].print("status --slow")).filter(|list| causes.iter().all(|cause| list.contains(cause)))
    });
    assert!(list.contains(" set ok ") && !list.contains(" count ") && !list.contains(" info "), "{list}");
}

#[test]
fn a_refused_reload_is_named_until_the_file_is_valid() {
    let here = tempdir().unwrap();
    let file = here.path().join("kvs.yaml");
    std::fs::write(&file, "").unwrap();
    let server = Server::start_with(&here.path().join("data"), &[Path::new("--config"), &file]);

    std::fs::write(&file, "log: {level: loud}").unwrap();
    wait_for_status(&server, "degraded: ", "warning: changed settings");

    std::fs::write(&file, "log: {level: info}").unwrap();
    wait_for_status(&server, "ok: ", "server: ");
}

#[test]
fn a_cache_that_is_full_of_keys_without_an_expiry_names_its_setting() {
    let here = tempdir().unwrap();
    let flags = ["--cache-databases=0", "--cache-max-data-bytes=33554432"];
    let server = Server::start_with(&here.path().join("data"), &flags);
    let mut client = Client::connect(server.addr);
    let page = "x".repeat(1_000_000);

    for key in 0..36 {
        assert_eq!(client.ask(&["SET", &key.to_string(), &page]), ok());
    }
    wait_for_status(&server, "degraded: ", "cache.onlyExpiring");

    assert_eq!(client.run("FLUSHDB"), ok());
    wait_for_status(&server, "ok: ", "server: ");
}

//! Follows the steps of the changelog's "Before you upgrade" that concern servers, from the previous release. Each test
//! also leaves out the steps, to show that they are needed.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::clean_command;
use kvs_testing::resp::Reply::{Array, Number};
use kvs_testing::resp::{Client, bulk, ok};

use crate::replication::clients::command;
use crate::replication::group::{MEMBERS, Members, poll, previous_program, server_program};
use crate::replication::stores::store_of;
use crate::support::{assert_names, output};

const TOKEN: &str = "the-token-of-an-upgraded-store";

/// Starts a store of the previous release.
fn previous_store(count: usize, arguments: &[&'static str]) -> Members {
    let mut members = store_of(count, arguments);
    members.program = previous_program();
    members.start_all();
    members
}

/// Upgrades the members one at a time, and gives them further arguments.
fn upgrade(members: &mut Members, added: &[&'static str]) {
    members.program = server_program();
    members.arguments.extend(added);
    for number in 0..MEMBERS {
        members.take(number).stop();
        members.start_one(number);
        members.wait_until_whole();
    }
}

fn assert_start_is_refused(members: &Members, names: &[&str]) {
    let (code, _, log) = output(&mut members.command(0));
    assert_ne!(code, Some(0), "{log}");
    assert_names(&log, names);
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn each_refused_setting_is_named_until_its_step_is_taken_during_an_upgrade() {
    let mut members = store_of(1, &["--auth-tokens=tokens", "--redeliver=off"]);
    let token_file = members.directory.path().join("tokens");
    let write_token = |fields| {
        std::fs::write(&token_file, format!("tokens: [{{name: app, role: write, token: {TOKEN}{fields}}}]")).unwrap();
    };
    let ask = |members: &Members, line| {
        let mut client = Client::connect(members.addrs[0]);
        assert_eq!(client.ask(&["AUTH", TOKEN]), ok());
        client.run(line)
    };

    write_token("");
    members.program = previous_program();
    members.start_all();
    assert_eq!(ask(&members, "SET session ann"), ok());
    members.take(0).stop();

    members.program = server_program();
    assert_start_is_refused(&members, &["redeliver", "none"]);
    members.arguments = vec!["--auth-tokens=tokens", "--redeliver=none"];
    write_token(", keys: [session]");
    members.start_all();
    assert_eq!(ask(&members, "GET session"), bulk("ann"));
    members.take(0).stop();

    // Before a rollback, the token must lose its new field.
    members.program = previous_program();
    assert_start_is_refused(&members, &["auth-tokens"]);
    write_token("");
    members.start_all();
    assert_eq!(ask(&members, "GET session"), bulk("ann"));
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_named_store_stays_open_to_the_network_with_its_step_during_an_upgrade() {
    let accepts = |program, step: &[&str]| {
        let settings = ["config", "print", "--addr=0.0.0.0:4000", "--store=shop/orders"];
        output(clean_command(program).args(settings).args(step)).0 == Some(0)
    };
    assert!(accepts(previous_program(), &[]));
    assert!(!accepts(server_program(), &[]));
    assert!(accepts(server_program(), &["--allow-unauthenticated"]));
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_mistyped_protection_is_refused_until_its_step_is_taken_during_an_upgrade() {
    // A server that accepts its settings exits because of its directory.
    let accepts = |program, name| {
        let (_, _, log) = output(clean_command(program).arg("--data-dir=/dev/null/data").env(name, "false"));
        log.contains("/dev/null/data")
    };
    assert!(accepts(previous_program(), "KVS_ALOW_FLUSH"));
    assert!(!accepts(server_program(), "KVS_ALOW_FLUSH"));
    assert!(accepts(server_program(), "KVS_ALLOW_FLUSH"));
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_list_that_looks_like_a_queue_stays_unheld_with_its_step_during_an_upgrade() {
    for (step, holds) in [(&["--redeliver=none"][..], 0), (&[], 1)] {
        let mut members = previous_store(MEMBERS, &[]);
        command(&members, 0, &["LPUSH", "queue:permits", "permit"]);
        upgrade(&mut members, step);

        let mut worker = Client::connect(members.addrs[0]);
        assert_eq!(worker.run("BRPOP queue:permits 2"), Array(vec![bulk("queue:permits"), bulk("permit")]));
        assert_eq!(command(&members, 1, &["EXISTS", "{queue:permits}:held"]), Number(holds), "{step:?}");
    }
}

#[test]
#[ignore = "slow; make test-long SUITE=upgrades runs it"]
fn a_cache_without_expiries_is_still_evicted_with_its_step_during_an_upgrade() {
    let page = "x".repeat(1_000_000);
    for (step, survivors) in [(&["--cache-only-expiring=false"][..], 0), (&[], 1)] {
        let mut members = previous_store(MEMBERS, &["--cache-databases=0", "--cache-max-data-bytes=33554432"]);
        command(&members, 0, &["SET", "forever", "page"]);
        upgrade(&mut members, step);

        for key in 0..36 {
            command(&members, 0, &["SET", &key.to_string(), &page, "EX", "3600"]);
        }
        poll("the oldest entries are evicted", || (command(&members, 0, &["EXISTS", "0"]) == Number(0)).then_some(()));
        assert_eq!(command(&members, 0, &["EXISTS", "forever"]), Number(survivors), "{step:?}");
    }
}

//! Three replicating servers, some of which are killed or paused while clients write.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use kvs_protocol::ErrorCode;
use kvs_testing::sized;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::replication::clients::{Client, ask, work_during};
use crate::replication::group::{MEMBERS, Members, poll};
use crate::support::document::assert_documented;
use crate::support::{Wire, code_of, output, say, until};

/// The time between two faults.
const CALM: Duration = Duration::from_millis(2_500);
/// How long a killed or paused member stays down. An election usually takes less time than this.
const AWAY: Duration = Duration::from_millis(2_000);

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn three_members_stay_linearizable_while_members_are_killed_and_paused() {
    let members = Members::start_with_production_timers();
    let wanted = sized(2_000, 15_000, 500_000);
    let (mut kills, mut pauses) = (0, 0);
    work_during(&members, |histories| {
        for round in 0.. {
            std::thread::sleep(CALM);
            if !histories.are_below(wanted) && kills >= 2 && pauses >= 1 {
                return;
            }
            let leader = members.leader();
            if round % 3 == 2 {
                members.with(leader, |process| process.signal(Signal::STOP));
                std::thread::sleep(AWAY);
                members.with(leader, |process| process.signal(Signal::CONT));
                pauses += 1;
            } else {
                let killed = if round % 3 == 0 { leader } else { (leader + 1) % MEMBERS };
                members.take(killed).kill();
                std::thread::sleep(AWAY);
                members.start_one(killed);
                kills += 1;
            }
            until("the member is back", || members.is_ready(leader).then_some(()));
        }
    });
    say(&format!("{kills} members killed, {pauses} stopped"));
}

/// Repeats a set until it succeeds. A busy machine causes elections, during which a set may fail.
fn set_until_acknowledged(client: &mut Wire) {
    until("a set succeeds", || (client.ask(r#"{"set":{"key":"k","value":"v"}}"#) == "{\"ok\":null}").then_some(()));
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_member_without_a_leader_returns_outcome_unknown_or_no_leader() {
    let members = Members::start_with_production_timers();
    let set = json!({"set": {"key": "k", "value": "v"}}).to_string();
    let mut attempts = 0;
    let (mut client, other) = until("the leader is killed while a forwarded set is pending", || {
        attempts += 1;
        let key = format!("forwarded-{attempts}");
        let leader = members.leader();
        let (last, other) = ((leader + 1) % MEMBERS, (leader + 2) % MEMBERS);
        let mut client = Wire::connect(members.addrs[last]);
        set_until_acknowledged(&mut client);
        let process = members.take(leader);
        process.signal(Signal::STOP);
        client.send(format!("{}\n", json!({"set": {"key": key, "value": "v"}})));
        // No metric shows that the member has forwarded the set. If the member is slower than this sleep, or the leader
        // has changed, the set has a known outcome and the attempt is repeated.
        std::thread::sleep(Duration::from_millis(100));
        // With a new leader, the member would learn the outcome.
        members.with(other, |server| server.signal(Signal::STOP));
        process.kill();
        let response = client.line().unwrap();
        members.with(other, |server| server.signal(Signal::CONT));
        if response == "{\"ok\":null}" || code_of(&response) == "no_leader" {
            members.start_one(leader);
            members.wait_until_ready();
            let get = json!({"get": {"key": key}}).to_string();
            let value = until("a get succeeds", || Some(client.ask(&get)).filter(|found| found.starts_with("{\"ok\"")));
            assert_eq!(value == r#"{"ok":"v"}"#, response == r#"{"ok":null}"#, "{value} after {response}");
            return None;
        }
        assert_documented(&response, ErrorCode::OutcomeUnknown);
        Some((client, other))
    });

    until("the remaining members accept writes", || client.ask(&set).contains("ok").then_some(()));
    members.take(other).kill();
    let refused = until("the last member reports that there is no leader", || {
        Some(client.ask(&set)).filter(|response| response.contains("no_leader"))
    });
    assert_documented(&refused, ErrorCode::NoLeader);
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_member_is_not_ready_while_it_has_no_leader() {
    // The remaining member is first the former leader, and then a follower.
    let members = Members::start_with_production_timers();
    for place in [0, 1] {
        let last = (members.leader() + place) % MEMBERS;
        let others = [1, 2].map(|step| (last + step) % MEMBERS);
        others.iter().for_each(|number| members.take(*number).kill());
        let gauge = || members.with(last, |process| process.metric("kvs_ready"));
        poll("the last member is not ready", || (!members.is_ready(last) && gauge() == 0.0).then_some(()));
        assert_eq!(members.admin(last, "/livez").0, 200, "a restart would not bring a leader back");
        assert_eq!(members.status(last)["leader"], Value::Null);
        members.start_one(others[0]);
        poll("the member is ready again", || (members.is_ready(last) && gauge() == 1.0).then_some(()));
        members.start_one(others[1]);
        members.wait_until_whole();
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn a_new_disk_becomes_a_voter_while_another_of_five_members_is_down() {
    let members = Members::new(tempfile::tempdir().unwrap(), None, 5);
    members.start_all();
    members.wait_until_whole();
    ask(&members, 0, &json!({"set": {"key": "old", "value": "kept"}}));
    let leader = members.leader();
    let [down, replaced] = [1, 2].map(|step| (leader + step) % 5);
    members.take(down).kill();
    members.take(replaced).kill();
    members.replace_disk(replaced, tempfile::tempdir().unwrap());
    members.start_one(replaced);
    members.wait_until_whole();

    // The three remaining members have a majority only if the new disk votes.
    members.take(leader).kill();
    ask(&members, replaced, &json!({"set": {"key": "new", "value": "v"}}));
    assert_eq!(ask(&members, replaced, &json!({"get": {"key": "old"}})), "kept");
}

#[test]
fn metrics_show_the_leader_and_the_lag_of_followers() {
    let members = Members::start();
    let metric = |number, series: &str| members.with(number, |one| one.metric(&format!("kvs_replication_{series}")));
    let of = |number| ["members", "leader"].map(|name| metric(number, name));
    let expected = [[3.0, 1.0], [3.0, 0.0], [3.0, 0.0]];
    // A busy machine causes elections, so each poll determines the leader again.
    let [first, lost, second] = until("all members report three voters and one leader", || {
        let leader = members.leader();
        let numbers = [leader, (leader + 1) % MEMBERS, (leader + 2) % MEMBERS];
        (numbers.map(of) == expected).then_some(numbers)
    });

    members.take(lost).kill();
    let mut client = Wire::connect(members.addrs[first]);
    for _ in 0..5 {
        set_until_acknowledged(&mut client);
    }
    let scrape = |number: usize| members.admin(number, "/metrics").1;
    let lacks = |text: &str, number: usize| {
        let series = format!("kvs_replication_missing_entries{{member=\"{}\"}} ", members.peers[number]);
        text.lines().find_map(|line| line.strip_prefix(&series)).map(|value| value.parse::<u64>().unwrap())
    };
    until("only the leader reports the lag, and only the killed member lags", || {
        [(first, second), (second, first)].into_iter().find(|&(leader, follower)| {
            let text = scrape(leader);
            text.lines().any(|line| line == "kvs_replication_leader 1")
                && lacks(&text, lost).is_some_and(|entries| entries >= 5)
                && lacks(&text, follower) == Some(0)
                && !scrape(follower).contains("kvs_replication_missing_entries")
        })
    });
}

/// A client that resumes an import compares the id, and may reach another member than before.
#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn all_members_report_the_same_store_id() {
    let members = Members::start();
    let ids = |number: usize| {
        let info: Value = serde_json::from_str(&Wire::connect(members.addrs[number]).ask(r#"{"info":{}}"#)).unwrap();
        let status = members.admin(number, "/status").1;
        [info["ok"]["server"]["storeId"].clone(), serde_json::from_str::<Value>(&status).unwrap()["storeId"].clone()]
    };
    let mut seen: Vec<Value> = (0..MEMBERS).flat_map(ids).collect();
    for number in 0..MEMBERS {
        members.take(number).kill();
        members.start_one(number);
        members.wait_until_ready();
        seen.extend(ids(number));
    }
    assert!(seen[0].is_string() && seen.iter().all(|id| *id == seen[0]), "{seen:?}");
}

#[test]
fn a_member_writes_no_core_dump_with_the_shared_secret() {
    let members = Members::new(tempfile::tempdir().unwrap(), None, MEMBERS);
    members.start_one(0);
    let member = members.take(0);
    let limits = std::fs::read_to_string(format!("/proc/{}/limits", member.pid())).unwrap();
    let core = limits.lines().find_map(|line| line.strip_prefix("Max core file size")).unwrap();
    assert!(matches!(core.split_whitespace().nth(1), Some("0" | "1")), "the hard limit is not lowered: {core}");
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn replicated_data_cannot_be_opened_without_replication() {
    let members = Members::start();
    members.take(1).stop();
    for arguments in [&["--data-dir", "1", "--addr", "127.0.0.1:0"][..], &["dump", "--data-dir", "1"]] {
        let (code, _, error) = output(crate::support::command().current_dir(&members.directory).args(arguments));
        assert!(code == Some(2) && error.contains("replicated store"), "{code:?}: {error}");
    }
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn recover_restarts_a_group_from_its_last_member() {
    let members = Members::start();
    let ask = |request: Value| until("a request succeeds", || Client::new(&members, 0).ask(&request));
    ask(json!({"set": {"key": "k", "value": "v"}}));
    let last = members.leader();
    (0..MEMBERS).for_each(|number| members.take(number).kill());
    for lost in (0..MEMBERS).filter(|number| *number != last) {
        std::fs::remove_dir_all(members.directory.path().join(lost.to_string())).unwrap();
    }
    let mut recover = crate::support::command();
    let (code, _, error) =
        output(recover.current_dir(&members.directory).args(["recover", "--data-dir", &last.to_string()]));
    assert_eq!(code, Some(0), "{error}");
    (0..MEMBERS).for_each(|number| members.start_one(number));
    members.wait_until_ready();
    assert_eq!(ask(json!({"get": {"key": "k"}})), "v");
}

/// Runs the first shell example of docs/high-availability.md in bash. The example's fixed ports on 127.0.0.1 must be
/// free.
#[test]
#[ignore = "needs openssl"]
fn the_documented_commands_start_three_members() {
    let page = include_str!("../../../docs/high-availability.md");
    let (_, rest) = page.split_once("```sh\n").unwrap();
    let (commands, _) = rest.split_once("```").unwrap();
    let programs = Path::new(env!("CARGO_BIN_EXE_kvs-server")).parent().unwrap();
    assert!(programs.join("kvs-client").exists(), "build the client first, with `cargo build`");
    let directory = tempfile::tempdir().unwrap();
    let mut shell = Command::new("bash");
    shell.args(["-c", &format!("trap 'kill $(jobs -p)' EXIT\n{commands}")]).current_dir(&directory);
    shell.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap()));
    let (code, printed, error) = output(&mut shell);
    assert_eq!((code, printed.as_str()), (Some(0), "hello\n"), "{error}");
}

//! Runs the files of `kvs-commands/transcripts` on three members, with the two connections on different members. The
//! replies must be those of one server. `kvs-commands/src/tests/transcripts.rs` describes the format, and which
//! sections are skipped.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::BTreeSet;

use kvs_testing::resp::{Client, Reply, ok};
use kvs_testing::sized;
use kvs_testing::transcript::{CONNECTIONS, Section, command_of, fits, is_reply, line_of, sections};

use crate::replication::group::{MEMBERS, Members};
use crate::support::until;

/// A channel on which a message marks the end of a section.
const END: &str = "end-of-section";
/// The commands whose replies depend on other connections. Each must be in a section with both connections.
#[rustfmt::skip]
const SHARED: [&str; 17] = [
    "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE", "PUBLISH", "SPUBLISH",
    "PUBSUB CHANNELS", "PUBSUB NUMSUB", "PUBSUB NUMPAT", "PUBSUB SHARDCHANNELS", "PUBSUB SHARDNUMSUB", "WATCH",
    "CLIENT LIST", "CLIENT KILL", "CLIENT UNBLOCK",
];

fn uses_both_connections(section: &Section) -> bool {
    section.commands().any(|(index, _)| index == 1)
}

/// Whether a reply is a time to live that is at most the expected one. The clock of real members advances.
fn is_remaining_time(command: &str, expected: &str, reply: &str) -> bool {
    let (Ok(expected), Ok(reply)) = (expected.parse::<u64>(), reply.parse::<u64>()) else { return false };
    (command.starts_with("TTL ") || command.starts_with("PTTL ")) && reply <= expected && reply > 0
}

/// The connection that gets an expected line, and the line without its notes. `sender` has sent the last command.
fn recipient(line: &str, sender: usize) -> (usize, &str) {
    for (index, (name, _)) in CONNECTIONS.iter().enumerate() {
        if let Some(message) = line.strip_prefix(&format!("{name}: ")) {
            return (index, message);
        }
    }
    match line.strip_prefix("(blocks for ") {
        Some(rest) => (sender, rest.split_once(") ").unwrap().1),
        None => (sender, line),
    }
}

fn next_line(client: &mut Client) -> String {
    client.frame().map_or_else(|| "(closed)".to_owned(), |frame| line_of(&frame))
}

/// Waits until each member has applied the earlier messages, so that a new subscription gets none of them.
fn catch_up(cleaners: &mut [Client; MEMBERS]) {
    for cleaner in cleaners {
        cleaner.run("DBSIZE");
    }
}

/// Runs a section. The error is its first difference.
fn replay(section: &Section, clients: &mut [Client; 2], cleaners: &mut [Client; MEMBERS]) -> Result<(), String> {
    let mut last_command = (0, "");
    for line in section.text.lines() {
        if let Some((index, command)) = command_of(line) {
            if command.contains("SUBSCRIBE") && !command.contains("UNSUBSCRIBE") {
                catch_up(cleaners);
            }
            clients[index].send(format!("{command}\r\n"));
            last_command = (index, command);
        } else if is_reply(line) && line != "(blocks)" {
            let (sender, command) = last_command;
            let (index, expected) = recipient(line, sender);
            let reply = next_line(&mut clients[index]);
            if !fits(expected, &reply) && !is_remaining_time(command, expected, &reply) {
                return Err(format!("> {command}\n- {expected}\n+ {reply}"));
            }
        }
    }
    Ok(())
}

/// Checks that no message is left for a connection.
fn expect_end(client: &mut Client, publisher: &mut Client) -> Result<(), String> {
    client.send(format!("SUBSCRIBE {END}\r\n"));
    let confirmation = next_line(client);
    publisher.run(&format!("PUBLISH {END} now"));
    for line in [confirmation, next_line(client)] {
        if !line.contains(END) {
            return Err(format!("+ {line}"));
        }
    }
    Ok(())
}

/// Removes what earlier sections have left, as far as a section could notice it. `cleaners` has a connection to each
/// member.
fn prepare(section: &Section, cleaners: &mut [Client; MEMBERS]) {
    if section.text.contains("SCRIPT") {
        for cleaner in &mut *cleaners {
            assert_eq!(cleaner.run("SCRIPT FLUSH"), ok());
        }
    }
    let [cleaner, ..] = cleaners;
    until("the earlier connections are gone", || {
        let Reply::Bulk(list) = cleaner.run("CLIENT LIST") else { return None };
        String::from_utf8(list).unwrap().lines().all(|line| line.contains(" name=cleaner ")).then_some(())
    });
    let mut wait_for = |line, reply| until(line, || (cleaner.run(line) == reply).then_some(()));
    if section.text.contains("PUB") {
        wait_for("PUBSUB CHANNELS", Reply::Array(Vec::new()));
        wait_for("PUBSUB SHARDCHANNELS", Reply::Array(Vec::new()));
        wait_for("PUBSUB NUMPAT", Reply::Number(0));
    }
    if section.text.contains("FUNCTION") {
        wait_for("FUNCTION FLUSH", ok());
    }
    wait_for("FLUSHALL", ok());
}

/// Runs sections on a new group, and returns the differences. A group can't be used twice, because nothing undoes the
/// first `CONFIG SET`. `roles` has the member of each connection, as an index of `Members::by_role`.
fn differences(sections: &[&Section], roles: [usize; 2]) -> Vec<String> {
    let mut members = Members::new(tempfile::tempdir().unwrap(), None, MEMBERS);
    // The limit of the test's host appears in errors.
    members.arguments = vec!["--max-value-bytes", "1048576"];
    members.start_all();
    members.wait_until_connected();
    let numbers = members.by_role();
    let mut cleaners = numbers.map(|number| Client::connect(members.addrs[number]));
    for cleaner in &mut cleaners {
        assert_eq!(cleaner.run("CLIENT SETNAME cleaner"), ok());
    }
    let mut differences = Vec::new();
    for section in sections {
        // A missing reply ends the test with a panic that lacks the section.
        eprintln!("{}", section.name);
        prepare(section, &mut cleaners);
        let mut clients = roles.map(|role| Client::connect(members.addrs[numbers[role]]));
        let mut result = replay(section, &mut clients, &mut cleaners);
        if section.text.contains("SUBSCRIBE") {
            result = result.and_then(|()| clients.iter_mut().try_for_each(|it| expect_end(it, &mut cleaners[0])));
        }
        if let Err(difference) = result {
            differences.push(format!("{}, with the roles {roles:?}\n{difference}", section.name));
        }
    }
    differences
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn three_members_reply_as_in_the_transcripts() {
    let sections = sections();
    let all: Vec<_> = sections.iter().filter(|section| section.runs_on_members()).collect();
    assert!(all.len() * 100 > sections.len() * 85, "only {} of {} sections run", all.len(), sections.len());
    let shared: Vec<_> = all.iter().copied().filter(|section| uses_both_connections(section)).collect();
    let commands: BTreeSet<_> = shared.iter().flat_map(|section| section.commands()).map(|(_, line)| line).collect();
    for name in SHARED {
        assert!(commands.iter().any(|line| line.starts_with(name)), "no section with two connections runs {name}");
    }

    let mut found = differences(&all, [1, 2]);
    for roles in [[0, 1], [1, 0]] {
        found.extend(differences(sized(&shared, &all, &all), roles));
    }
    assert!(found.is_empty(), "{} differences:\n{}", found.len(), found.join("\n"));
}

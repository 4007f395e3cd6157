//! Tests what idle clients cost a single server, a follower and its leader: CPU time, and registered memory.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::net::SocketAddr;
use std::time::Duration;

use kvs_testing::resp::Reply::{self, Array, Nil, Number};
use kvs_testing::resp::{Client, bulk, command, error, is_error, is_error_with, ok};

use crate::replication::group::{MEMBERS, Members, poll};
use crate::replication::stores::{follower, store_of};
use crate::support::{Process, Wire, code_of, has_line_with, until};

/// A limit of 32 MiB leaves 8 MiB for registrations, and 4 MiB on a member.
const LITTLE_MEMORY: [&str; 2] = ["--memory-limit-bytes", "33554432"];

fn on_one_server_and_a_follower(arguments: &[&'static str], test: impl Fn(&Members, SocketAddr)) {
    for count in [1, MEMBERS] {
        eprintln!("{count} servers");
        let members = store_of(count, arguments);
        members.start_all();
        test(&members, members.addrs[follower(&members)]);
    }
}

/// A command with `count` names that begin with `prefix`, between its first and its last words.
fn with_names(first: &[&str], prefix: &str, count: usize, last: &[&str]) -> Vec<String> {
    let names = (0..count).map(|number| format!("{prefix}:{number}"));
    first.iter().map(ToString::to_string).chain(names).chain(last.iter().map(ToString::to_string)).collect()
}

/// The last confirmation of a `SUBSCRIBE`, or its error.
fn subscribe(client: &mut Client, words: &[String]) -> Reply {
    let first = client.ask(words);
    if error(&first).is_some() {
        return first;
    }
    (2..words.len()).map(|_| client.reply().unwrap()).last().unwrap_or(first)
}

/// Subscribes new clients until the server has room for no further 100 channels.
fn use_up_registrations(addr: SocketAddr) -> Vec<Client> {
    let mut clients = Vec::new();
    for channels in [2_000, 100] {
        loop {
            assert!(clients.len() < 100, "no subscription is refused");
            let mut client = Client::connect(addr);
            let reply = subscribe(&mut client, &with_names(&["SUBSCRIBE"], &clients.len().to_string(), channels, &[]));
            if error(&reply).is_some() {
                assert!(is_refusal(&reply), "{reply:?}");
                break;
            }
            clients.push(client);
        }
    }
    clients
}

fn is_refusal(reply: &Reply) -> bool {
    is_error_with(reply, &["of all clients", "memory limit"])
}

/// The CPU time of all threads of a server.
fn cpu_time(server: &Process) -> Duration {
    let threads = std::fs::read_dir(format!("/proc/{}/task", server.pid())).unwrap();
    let statistics =
        threads.filter_map(|thread| std::fs::read_to_string(thread.unwrap().path().join("schedstat")).ok());
    Duration::from_nanos(statistics.map(|line| line.split(' ').next().unwrap().parse::<u64>().unwrap()).sum())
}

#[test]
fn idle_clients_in_any_state_keep_no_core_busy() {
    const WATCHED_TIME: Duration = Duration::from_secs(1);
    on_one_server_and_a_follower(&[], |members, addr| {
        let long = "x".repeat(900_000);
        let inputs = [
            command(&with_names(&["BLPOP"], "jobs", 1_000, &["0"])),
            command(&with_names(&["SUBSCRIBE"], "news", 1_000, &[])),
            [command(&["CLIENT", "TRACKING", "ON"]), command(&with_names(&["MGET"], "page", 1_000, &[]))].concat(),
            command(&with_names(&["WATCH"], "stock", 1_000, &[])),
            [command(&["MULTI"]), command(&["SET", "report", &long])].concat(),
            command(&["ECHO", &long])[..100_000].to_vec(),
            command(&["ECHO", &long]),
            b"{\"watch\":{\"prefix\":\"stock\"}}\n".to_vec(),
        ];
        let mut clients = Vec::new();
        for input in inputs {
            clients.push(Client::connect(addr));
            clients.last_mut().unwrap().send(input);
        }
        // The connections free their buffers after a second.
        std::thread::sleep(WATCHED_TIME);

        let of_all = || (0..members.addrs.len()).map(|number| members.with(number, cpu_time)).sum::<Duration>();
        until("the servers are idle", || {
            let before = of_all();
            std::thread::sleep(WATCHED_TIME);
            (of_all().saturating_sub(before) < WATCHED_TIME / 4).then_some(())
        });
    });
}

#[test]
fn registrations_beyond_the_total_are_refused_and_other_clients_are_served() {
    on_one_server_and_a_follower(&LITTLE_MEMORY, |_, addr| {
        let subscribers = use_up_registrations(addr);
        let mut client = Client::connect(addr);
        let long = "k".repeat(200);

        let prefixes: Vec<String> =
            (0..200).flat_map(|number| ["PREFIX".to_owned(), format!("{long}{number}")]).collect();
        let tracking = [with_names(&["CLIENT", "TRACKING", "ON", "BCAST"], "", 0, &[]), prefixes].concat();
        let large =
            [tracking, with_names(&["BLPOP"], "jobs", 200, &["0.01"]), with_names(&["WATCH"], "stock", 1_000, &[])];
        for words in &large {
            let reply = client.ask(words);
            assert!(is_refusal(&reply), "{}: {reply:?}", words[0]);
        }
        assert_eq!(client.run("CLIENT GETREDIR"), Number(-1), "the refused client does not track");
        assert_eq!(client.run("MULTI"), ok());
        assert!(is_error(&client.run("EXEC"), "EXECABORT"), "a refused WATCH protects nothing");
        let watch = format!(r#"{{"watch":{{"prefix":"{}"}}}}"#, "k".repeat(60_000));
        assert_eq!(code_of(&Wire::connect(addr).ask(&watch)), "too_large");

        assert_eq!(client.ask(&["SET", "report", &"x".repeat(200_000)]), ok());
        assert_eq!(client.run("WATCH a b c"), ok());
        assert_eq!(client.run("BRPOP critical default low 0.01"), Nil);
        assert_eq!(
            Client::connect(addr).run("SUBSCRIBE news"),
            Array(vec![bulk("subscribe"), bulk("news"), Number(1)])
        );

        subscribers.into_iter().for_each(Client::disconnect);
        for words in &large {
            until("the memory has returned", || error(&client.ask(words)).is_none().then_some(()));
        }
    });
}

#[test]
fn a_leader_forgets_the_waiters_that_have_disconnected_from_a_follower() {
    let members = store_of(MEMBERS, &["--log-level", "info,kvs_server::handler::members=debug"]);
    members.start_all();
    let (leader, follower) = (members.leader(), follower(&members));
    let wait = |prefix, keys| {
        let mut client = Client::connect(members.addrs[follower]);
        client.send(command(&with_names(&["BLPOP"], prefix, keys, &["0"])));
        client
    };
    let await_blocked = |count: usize| {
        let line = format!("kvs_blocked_clients {count}\n");
        poll("the follower counts its waiters", || members.admin(follower, "/metrics").1.contains(&line).then_some(()));
    };

    let departing = wait("departing", 500);
    await_blocked(1);
    departing.disconnect();
    await_blocked(0);

    let _staying = wait("staying", 700);
    poll("the leader has only the places of the client that stays", || {
        has_line_with(&members.with(leader, Process::log), &["forgot the blocked", "\"places\":700"]).then_some(())
    });
}

#[test]
fn a_name_that_a_client_registers_twice_counts_once() {
    on_one_server_and_a_follower(&LITTLE_MEMORY, |_, addr| {
        let channels = with_names(&["SUBSCRIBE"], "own", 1_000, &[]);
        let mut subscriber = Client::connect(addr);
        let confirmation = subscribe(&mut subscriber, &channels);
        let _others = use_up_registrations(addr);
        assert_eq!(subscribe(&mut subscriber, &channels), confirmation);

        let mut client = Client::connect(addr);
        assert_eq!(client.ask(&[&["BLPOP"][..], &["jobs"; 300], &["0.01"]].concat()), Nil);
        assert_eq!(client.ask(&[&["WATCH"][..], &["stock"; 5_000]].concat()), ok());
        assert_eq!(Client::connect(addr).run("SET stock 1"), ok());
        assert_eq!(client.run("WATCH stock"), ok());
        assert_eq!(client.run("MULTI"), ok());
        assert_eq!(client.run("EXEC"), Nil, "the first WATCH of the key counts");
    });
}

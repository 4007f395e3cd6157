//! `busiest` and `status --watch` find the load on any member and any shard.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::net::SocketAddr;
use std::thread;

use kvs_testing::Group;
use kvs_testing::resp::Client;
use serde_json::Value;

use crate::support::shards::Shards;
use crate::support::{Server, server, until_slowly};

/// Runs a command of the client, while a connection with the name `hammer` repeats these lines.
fn print_under_load(asked: &Server, line: &str, loaded: SocketAddr, lines: &[&str]) -> String {
    let mut client = Client::connect(loaded);
    client.run("CLIENT SETNAME hammer");
    thread::scope(|scope| {
        let printing = scope.spawn(|| asked.print(line));
        while !printing.is_finished() {
            lines.iter().for_each(|line| drop(client.run(line)));
        }
        printing.join().unwrap()
    })
}

fn json_under_load(asked: &Server, line: &str, loaded: SocketAddr, lines: &[&str]) -> Value {
    serde_json::from_str(&print_under_load(asked, &format!("{line} -o json"), loaded, lines)).unwrap()
}

#[test]
fn the_busiest_keys_are_listed_without_values() {
    let (server, _data_dir) = server();
    let script = "EVAL redis.call('get',KEYS[1]) 2 job unread secret";
    let lines = ["GET flags:checkout", "MGET flags:checkout cart:1", "ECHO secret", "secret", script];
    let text = print_under_load(&server, "busiest --seconds 1", server.addr, &lines);
    let after = |title: &str| text.lines().skip_while(|line| !line.ends_with(title)).nth(1).unwrap();
    assert!(after("KEY").ends_with(" 0  flags:checkout") && after("CLIENT").ends_with(" name=hammer"), "{text}");
    assert!(["cart:1", "job", "mget", "(unknown)"].iter().all(|name| text.contains(name)), "{text}");
    assert!(!text.contains("secret") && !text.contains("unread"), "{text}");
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn the_load_on_another_member_is_found() {
    let (here, group) = (tempfile::tempdir().unwrap(), Group::of(3));
    let start = |number: usize| Server::start_member(&here.path().join(number.to_string()), &group, number, &[]);
    let [asked, loaded, _third] = [0, 1, 2].map(start);
    until_slowly("the group is ready", || (loaded.run(["count"]).code == Some(0)).then_some(()));

    // A busy machine may let a member miss a sample.
    until_slowly("the key is the busiest", || {
        let report = json_under_load(&asked, "busiest --seconds 1", loaded.addr, &["GET hot"]);
        (report["keys"][0]["key"] == "hot" && report["clients"][0]["name"] == "hammer").then_some(())
    });
    until_slowly("the total includes the loaded member", || {
        let activity = json_under_load(&asked, "status --watch --count 1", loaded.addr, &["GET hot"]);
        let members = activity["members"].as_array().unwrap();
        let rate = members.iter().find(|member| member["address"] == group.peer(1))?["donePerSecond"].as_f64()?;
        (rate > 20.0 && activity["requestsPerSecond"]["done"].as_f64()? >= rate).then_some(())
    });
}

#[test]
#[ignore = "needs several servers and much time; make test-all runs it"]
fn the_load_on_another_shard_is_found() {
    let here = tempfile::tempdir().unwrap();
    let shards = Shards::new(2).start_all(here.path(), "shard");
    let report = json_under_load(&shards[0], "busiest --seconds 1", shards[1].addr, &["GET hot"]);
    assert_eq!([&report["keys"][0]["key"], &report["commands"][0]["command"]], ["hot", "get"]);
}

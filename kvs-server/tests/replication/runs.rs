//! Pipelined short writes form a run, which is no transaction: each keeps its own result, rights and statistics.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

use kvs_testing::resp::Reply::{self, Bulk, Number};
use kvs_testing::resp::{Client, bulk, command, error, is_error, ok};

use crate::replication::group::MEMBERS;
use crate::replication::neighbours::on_volumes;
use crate::replication::stores::{follower, on_each_store, store_of};

/// Sends the commands in one write, and returns their replies. An error is cut to its first word.
fn pipeline(client: &mut Client, lines: &[impl AsRef<str>]) -> Vec<Reply> {
    let commands = lines.iter().flat_map(|line| command(&Vec::from_iter(line.as_ref().split(' '))));
    client.send(Vec::from_iter(commands));

    let shorten = |reply: Reply| error(&reply).map(|text| bulk(text.split(' ').next().unwrap())).unwrap_or(reply);
    lines.iter().map(|_| shorten(client.reply().unwrap())).collect()
}

#[test]
fn each_command_of_a_run_has_its_own_result_and_statistics() {
    on_each_store(&[], |members, number| {
        let mut client = Client::connect(members.addrs[number]);
        let lines = ["HSET user name ann", "LPUSH user job", "INCR visits", "HINCRBY user name 1", "LPUSH jobs a b"];
        let replies = [Number(1), bulk("WRONGTYPE"), Number(1), bulk("ERR"), Number(2)];
        assert_eq!(pipeline(&mut client, &lines), replies);
        assert_eq!(client.run("HGET user name"), bulk("ann"));
        let lines = ["SADD tags a", "SADD tags a b c", "SADD user a", "SADD tags a", "DEL tags jobs", "DEL visits"];
        let replies = [Number(1), Number(2), bulk("WRONGTYPE"), Number(0), Number(2), Number(1)];
        assert_eq!(pipeline(&mut client, &lines), replies);

        let Bulk(text) = client.run("INFO commandstats") else { panic!("INFO has failed") };
        let text = String::from_utf8(text).unwrap();
        for (name, calls, failed) in [("hset", 1, 0), ("lpush", 2, 1), ("incr", 1, 0), ("sadd", 4, 1), ("del", 2, 0)] {
            let line = text.lines().find(|line| line.starts_with(&format!("cmdstat_{name}:calls={calls},")));
            assert!(line.is_some_and(|line| line.contains(&format!("failed_calls={failed}"))), "{name}: {text}");
        }
    });
}

#[test]
fn a_forbidden_command_among_others_is_refused_alone() {
    let token = "token-of-the-web-shop";
    let members = store_of(1, &["--auth-tokens=tokens"]);
    let tokens = format!("tokens: [{{name: shop, role: write, token: {token}, keys: ['shop:*'], commands: [-incr]}}]");
    std::fs::write(members.directory.path().join("tokens"), tokens).unwrap();
    members.start_all();
    let mut client = Client::connect(members.addrs[0]);
    assert_eq!(client.ask(&["AUTH", token]), ok());

    let lines = ["SADD shop:a 1", "SADD mail:a 1", "SADD shop:a 2", "SADD shop:a 3 4", "INCR shop:n", "DEL shop:n"];
    let replies = [Number(1), bulk("NOPERM"), Number(1), Number(2), bulk("NOPERM"), Number(0)];
    assert_eq!(pipeline(&mut client, &lines), replies);
}

#[test]
fn a_run_that_fills_several_rounds_keeps_its_order_and_survives_a_kill() {
    for count in [1, MEMBERS] {
        let members = store_of(count, &[]);
        members.start_all();
        let number = follower(&members);
        let mut client = Client::connect(members.addrs[number]);
        assert_eq!(client.ask(&["SET", "copy:0", &"x".repeat(200_000)]), ok());

        let steps =
            |copy| [format!("COPY copy:{} copy:{copy}", copy - 1), "INCR copies".into(), "SADD copies 1".into()];
        let replies = |copy| [Number(1), Number(copy), bulk("WRONGTYPE")];
        let lines = Vec::from_iter((1..=20).flat_map(steps));
        assert_eq!(pipeline(&mut client, &lines), Vec::from_iter((1..=20).flat_map(replies)));

        drop(members.take(number));
        members.start_one(number);
        members.wait_until_ready();
        let mut client = Client::connect(members.addrs[number]);
        assert_eq!([client.run("STRLEN copy:20"), client.run("GET copies")], [Number(200_000), bulk("20")]);
    }
}

#[test]
#[ignore = "needs root, to mount file systems"]
fn a_full_volume_refuses_only_the_commands_of_a_run_that_need_space() {
    let (members, disks) = on_volumes(1, 64, &[]);
    let mut client = Client::connect(members.addrs[0]);
    assert_eq!(client.run("SADD tags a b"), Number(2));
    let page = "x".repeat(200_000);
    let mut replies = (0..).map(|key: u32| client.ask(&["SET", &key.to_string(), &page]));
    assert!(is_error(&replies.find(|reply| *reply != ok()).unwrap(), "MISCONF"));

    let lines = ["SREM tags a", "COPY 0 copy", "SREM tags b", "COPY 1 copy"];
    assert_eq!(pipeline(&mut client, &lines), [Number(1), bulk("MISCONF"), Number(1), bulk("MISCONF")]);
    assert_eq!(client.run("EXISTS tags copy"), Number(0));
    drop((members, disks));
}
